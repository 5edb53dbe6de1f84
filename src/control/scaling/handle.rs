//! What an operation shares with its caller while it runs.

use tokio_util::sync::CancellationToken;

use super::run::lock::UrgentChange;
use super::{ReversibleRemovals, WaitingResize};
use crate::model::cluster::SeriesPosition;

/// Lets the caller change, cancel or preempt a running operation. The default handle is not
/// connected to any caller, so the operation runs undisturbed.
#[derive(Clone, Default)]
pub struct OperationHandle {
    pub(crate) resize: WaitingResize,
    pub(crate) reversible: ReversibleRemovals,
    pub(crate) urgent: UrgentChange,
    /// Signals that the caller may start other work. Either the operation has released its lock
    /// early, or it lets urgent work run while it waits (an open lock) and a person can no longer
    /// extend or cancel it.
    pub(crate) unlocked: CancellationToken,
    /// The operation's position in its series, such as a reboot of several droplets in turn.
    pub(crate) position: Option<SeriesPosition>,
    /// The name of the clone that is being replaced, if the operation is a step of a replacement.
    pub(crate) replaced: Option<String>,
}

impl OperationHandle {
    pub(crate) fn with_resize(resize: &WaitingResize) -> Self {
        Self { resize: resize.clone(), ..Self::default() }
    }

    /// Returns a copy that keeps the waiting resize and urgent change, and resets what belongs to
    /// the previous operation.
    pub(crate) fn for_next_operation(&self) -> Self {
        Self { urgent: self.urgent.clone(), ..Self::with_resize(&self.resize) }
    }
}
