//! The two ways to stop a driver.
//!
//! Only `now` interrupts a running operation, including the recovery of another process's work.
//! `after_step` ends waits and prevents further operations, except for those that complete the
//! current step.

use tokio_util::sync::CancellationToken;

use super::Driver;

#[derive(Clone)]
pub(crate) struct StopRequest {
    /// Interrupts the running operation.
    pub now: CancellationToken,
    /// Lets the current step finish, and prevents further steps. Cancelling `now` cancels this
    /// token too.
    pub after_step: CancellationToken,
}

impl StopRequest {
    pub fn new(now: CancellationToken) -> Self {
        Self { after_step: now.child_token(), now }
    }
}

impl Driver<'_> {
    /// Returns the token that ends the present wait, and keeps the next operation from starting.
    pub(super) fn wait_token(&self) -> CancellationToken {
        if self.is_ending_step { self.stop.now.clone() } else { self.stop.after_step.clone() }
    }
}
