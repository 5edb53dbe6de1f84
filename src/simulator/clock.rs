//! The clock of the simulation.

use jiff::Timestamp;
use tokio::time::Instant;

use crate::io::cloud::Clock;

/// A clock that follows tokio's time, which tests can pause and advance.
#[derive(Debug, Clone, Copy)]
pub struct TokioClock {
    epoch: Timestamp,
    started_at: Instant,
}

impl TokioClock {
    /// Returns a clock that shows `epoch` now.
    pub fn starting_at(epoch: Timestamp) -> Self {
        Self { epoch, started_at: Instant::now() }
    }
}

impl Clock for TokioClock {
    fn now(&self) -> Timestamp {
        self.epoch.checked_add(self.started_at.elapsed()).unwrap_or(self.epoch)
    }
}
