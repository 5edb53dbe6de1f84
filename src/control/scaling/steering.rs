//! What an operation shares with its caller while it runs.

use tokio_util::sync::CancellationToken;

use super::run::lock::UrgentChange;
use super::{ReversibleRemovals, WaitingResize};
use crate::model::cluster::SeriesPosition;

/// The default lets an operation run without any influence.
#[derive(Clone, Default)]
pub struct Steering {
    pub(crate) resize: WaitingResize,
    pub(crate) reversible: ReversibleRemovals,
    pub(crate) urgent: UrgentChange,
    /// Cancelled when the operation releases the lock before its end, or opens it and needs no more
    /// steering. The caller may wait for that.
    pub(crate) unlocked: CancellationToken,
    /// The place of the operation in its series.
    pub(crate) position: Option<SeriesPosition>,
    /// The name of the clone whose replacement the operation is a step of.
    pub(crate) replaced: Option<String>,
}

impl Steering {
    pub(crate) fn with_resize(resize: &WaitingResize) -> Self {
        Self { resize: resize.clone(), ..Self::default() }
    }

    /// Keeps what waits for any operation, and drops what belongs to the last one.
    pub(crate) fn for_next_operation(&self) -> Self {
        Self { urgent: self.urgent.clone(), ..Self::with_resize(&self.resize) }
    }
}
