//! The tests that start real servers on this machine: `sshd`, load balancers, web servers, Redis,
//! PostgreSQL, Celery and Prometheus. They are ignored, because a fresh machine has none of these.

mod account;
mod busy_release;
mod celery;
mod drain;
mod fast_path;
mod first_minute;
pub mod fleet;
mod haproxy;
mod interface;
mod local_hooks;
mod log_summary;
mod logs;
mod postgres;
mod prepare;
mod probe;
mod queue;
mod real_requests;
mod recording;
mod release_script;
mod route;
mod run;
mod survey;
mod top;
mod web_servers;

use std::env;
use std::path::PathBuf;

/// Returns the absolute path of an installed server.
fn find_server(name: &str) -> PathBuf {
    let folders = env::var_os("PATH").unwrap();
    // Often only root has the `sbin` beside each `bin` in its path.
    env::split_paths(&folders)
        .flat_map(|folder| [folder.with_file_name("sbin"), folder])
        .map(|folder| folder.join(name))
        .find(|path| path.is_absolute() && path.is_file())
        .unwrap_or_else(|| panic!("{name} is not installed"))
}
