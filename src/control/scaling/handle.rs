//! What an operation shares with its caller while it runs.

use tokio_util::sync::CancellationToken;

use super::run::lock::UrgentChange;
use super::{ReversibleRemovals, WaitingResize};
use crate::model::cluster::SeriesPosition;

/// Lets the caller change, cancel or preempt a running operation. With the default, nothing does.
#[derive(Clone, Default)]
pub struct OperationHandle {
    pub(crate) resize: WaitingResize,
    pub(crate) reversible: ReversibleRemovals,
    pub(crate) urgent: UrgentChange,
    /// Cancelled once the caller may start other work, because the operation has released its lock
    /// early, or has opened it and can no longer be changed.
    pub(crate) unlocked: CancellationToken,
    /// The place of the operation in its series.
    pub(crate) position: Option<SeriesPosition>,
    /// The name of the clone whose replacement the operation is a step of.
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
