//! The removals that a person can still take back. The control loop shares them with its running
//! operation. They are only kept in memory. A clone keeps its draining tag until it is back, so if
//! the process is killed before that, a recovery finishes the removal.

use std::collections::BTreeMap;

use tokio::sync::watch;

use crate::model::cluster::DropletId;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reversal {
    Possible,
    Requested,
    /// The shutdown has started.
    TooLate,
}

#[derive(Clone, Default)]
pub(crate) struct ReversibleRemovals(watch::Sender<BTreeMap<DropletId, Reversal>>);

impl ReversibleRemovals {
    pub(super) fn allow(&self, id: DropletId) {
        self.0.send_modify(|removals| {
            removals.insert(id, Reversal::Possible);
        });
    }

    /// Asks to put a clone back. Returns `None` if the clone has no removal that can be cancelled.
    pub fn request(&self, id: DropletId) -> Option<Reversal> {
        self.decide(id, Reversal::Requested)
    }

    /// Call this right before the shutdown. Returns false if the removal was taken back.
    pub(super) fn commit(&self, id: DropletId) -> bool {
        self.decide(id, Reversal::TooLate) != Some(Reversal::Requested)
    }

    /// Forgets a removal that has ended before the clone's shutdown, so that later requests to
    /// cancel it are refused.
    pub(super) fn end(&self, id: DropletId) {
        self.0.send_modify(|removals| {
            if removals.get(&id) != Some(&Reversal::TooLate) {
                removals.remove(&id);
            }
        });
    }

    pub fn has_request(&self) -> bool {
        self.0.borrow().values().any(|reversal| *reversal == Reversal::Requested)
    }

    pub(super) fn is_requested(&self, id: DropletId) -> bool {
        self.0.borrow().get(&id) == Some(&Reversal::Requested)
    }

    pub(super) async fn wait_for_request(&self, id: DropletId) {
        let mut changes = self.0.subscribe();
        while !self.is_requested(id) {
            // The channel cannot close, because `self` is a sender.
            let _ = changes.changed().await;
        }
    }

    /// Stores the first decision about a clone, ignores later ones, and returns the stored one.
    fn decide(&self, id: DropletId, decision: Reversal) -> Option<Reversal> {
        let mut first = None;
        self.0.send_modify(|removals| {
            let Some(reversal) = removals.get_mut(&id) else { return };
            if *reversal == Reversal::Possible {
                *reversal = decision;
            }
            first = Some(*reversal);
        });
        first
    }
}
