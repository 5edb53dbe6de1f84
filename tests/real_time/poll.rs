//! Waiting for what another process does.

use std::time::Duration;

/// Lets a loop wait before it checks its condition again. A loop that spins would take the processor from what it waits for.
pub fn pause() {
    std::thread::sleep(Duration::from_millis(5));
}
