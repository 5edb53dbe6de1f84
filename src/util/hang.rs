//! Runs file operations with a timeout. On a network drive they can hang for hours and cannot be
//! interrupted, so each runs on a thread of its own, which is abandoned after the timeout.

use std::io::{self, ErrorKind};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

/// The timeout for reading or writing a small file.
pub const FILE_LIMIT: Duration = Duration::from_secs(3);

/// How long a hanging call blocks further calls with its name, so that threads don't pile up.
const RETRY_AFTER: Duration = Duration::from_secs(300);

struct HangingCall {
    name: String,
    since: Instant,
    thread: JoinHandle<()>,
}

fn hanging_calls() -> MutexGuard<'static, Vec<HangingCall>> {
    static CALLS: Mutex<Vec<HangingCall>> = Mutex::new(Vec::new());
    let mut calls = CALLS.lock().unwrap_or_else(PoisonError::into_inner);
    calls.retain(|call| !call.thread.is_finished() && call.since.elapsed() < RETRY_AFTER);
    calls
}

/// Returns the result of a call that may hang, without holding up other tasks. `name` identifies
/// the call, such as by its path.
pub async fn unless_hanging<T: Send + 'static>(
    name: String,
    limit: Duration,
    call: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let runtime = Handle::current();
    let in_runtime = move || {
        let _context = runtime.enter();
        call()
    };
    spawn_blocking(move || block_unless_hanging(name, limit, in_runtime)).await?
}

/// Like [`unless_hanging`], but blocks the caller until the limit.
pub fn block_unless_hanging<T: Send + 'static>(
    name: String,
    limit: Duration,
    call: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let timed_out = || io::Error::new(ErrorKind::TimedOut, "the file system does not respond");
    if hanging_calls().iter().any(|call| call.name == name) {
        return Err(timed_out());
    }

    let (sender, receiver) = sync_channel(1);
    let thread = thread::Builder::new().name("file".to_owned()).spawn(move || {
        let _ = sender.send(call());
    })?;

    match receiver.recv_timeout(limit) {
        Ok(result) => Ok(result),
        Err(RecvTimeoutError::Timeout) => {
            hanging_calls().push(HangingCall { name, since: Instant::now(), thread });
            Err(timed_out())
        }
        Err(RecvTimeoutError::Disconnected) => Err(io::Error::other("internal error")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_hangs_is_not_repeated_and_holds_up_no_other() {
        let (_release, blocked) = sync_channel::<()>(0);
        let hung = block_unless_hanging("a".to_owned(), Duration::ZERO, move || blocked.recv());
        assert_eq!(hung.unwrap_err().kind(), ErrorKind::TimedOut);
        let results =
            ["a", "b"].map(|name| block_unless_hanging(name.to_owned(), RETRY_AFTER, || 7).ok());
        assert_eq!(results, [None, Some(7)]);
    }
}
