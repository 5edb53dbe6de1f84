//! The two ways to stop a driver.
//!
//! A running operation only obeys `now`, also if it is the recovery of somebody else's work. Every wait
//! and every start of an operation obeys `after_step`, unless it belongs to the end of a step.

use tokio_util::sync::CancellationToken;

use super::Driver;

#[derive(Clone)]
pub(crate) struct StopRequest {
    /// Interrupts the running operation.
    pub now: CancellationToken,
    /// Lets the present step end, and keeps any other from starting. `now` cancels this too.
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
