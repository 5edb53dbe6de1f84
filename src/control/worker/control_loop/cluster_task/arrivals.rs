//! Tracks new clones that are still starting after their operation has ended. The scale-up is only
//! counted as a success or a failure once their outcome is known.

use super::ClusterTask;
use crate::control::scaling::{Kind, OperationState, Outcome};
use crate::model::cluster::{Arrival, DropletId, Observation};

pub struct PendingAddition {
    clones: Vec<DropletId>,
    /// Whether the scale-up that created these clones is still to be counted as a success or a
    /// failure, depending on whether they enter service.
    decides_result: bool,
}

impl ClusterTask<'_> {
    /// Remembers the clones that were still starting when an operation ended. Returns true if the
    /// operation can only be counted as a success or a failure once their outcome is known.
    pub(super) fn await_arrivals(&mut self, operation: &OperationState) -> bool {
        let clones = operation.on_their_way();
        if clones.is_empty() {
            return false;
        }
        let decides_result =
            operation.kind == Kind::Up && operation.outcome.as_ref().is_some_and(Outcome::is_done);
        self.persistent.pending_additions.push(PendingAddition { clones, decides_result });
        decides_result
    }

    pub(super) fn pending_clones(&self) -> Vec<DropletId> {
        self.persistent
            .pending_additions
            .iter()
            .flat_map(|addition| addition.clones.clone())
            .collect()
    }

    pub(super) fn count_arrivals(&mut self, observation: &Observation) {
        if self.is_observation_outdated() {
            return;
        }
        for addition in std::mem::take(&mut self.persistent.pending_additions) {
            let arrivals: Vec<Arrival> =
                addition.clones.iter().map(|id| observation.arrival(*id)).collect();
            if arrivals.contains(&Arrival::Pending) {
                self.persistent.pending_additions.push(addition);
            } else if addition.decides_result {
                let counter = (Kind::Up.key(), !arrivals.contains(&Arrival::Failed));
                *self.state.operation_counts.entry(counter).or_default() += 1;
            }
        }
    }
}
