//! The pauses between the attempts of a request that keeps failing.

use std::time::Duration;

use crate::model::cluster::Timing;

/// The longest pause, in multiples of `step_poll`.
const LONGEST_PAUSE_POLLS: u32 = 6;

/// A pause that doubles with each failure in a row. It can be long, because the client has already
/// retried each request.
pub struct RetryPause {
    next: Duration,
    longest: Duration,
}

impl RetryPause {
    pub fn new(timing: &Timing) -> Self {
        Self { next: timing.step_poll, longest: timing.step_poll * LONGEST_PAUSE_POLLS }
    }

    pub fn after_failure(&mut self) -> Duration {
        let pause = self.next;
        self.next = (pause * 2).min(self.longest);
        pause
    }
}
