//! Waiting for what another process does.

use std::time::{Duration, Instant};

/// How long a test waits for a condition. It only ends a test that has failed, so it is far longer
/// than anything takes on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(300);

/// Waits until a condition holds, and fails after [`PATIENCE`].
#[track_caller]
pub fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < deadline, "no {what}");
        // A loop that spins would take the processor from what it waits for.
        std::thread::sleep(Duration::from_millis(5));
    }
}
