//! The limit of open files. Each SSH connection takes three or four, and macOS only allows 256
//! unless a program asks for more.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Enough open files for the live metrics, logs and hooks of several clusters. macOS accepts it.
const WANTED: u64 = 8192;

/// Raises the soft limit as far as the hard one allows.
pub fn raise_limit() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.map_or(WANTED, |hard| hard.min(WANTED));
    if limit.current.is_some_and(|soft| soft < wanted) {
        // If this fails, the connections beyond the limit name the cause.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), ..limit });
    }
}
