//! Waiting for what another process does.

use std::time::{Duration, Instant};

/// Lets a loop wait before it checks its condition again. A loop that spins would take the
/// processor from what it waits for.
pub fn pause() {
    std::thread::sleep(Duration::from_millis(5));
}

/// Waits until a condition holds, and fails after a minute.
#[track_caller]
pub fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline, "no {what}");
        pause();
    }
}
