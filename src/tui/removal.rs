//! A scale-down that was confirmed in this terminal. Behind a load balancer, the user can take back
//! the removal of each clone until its shutdown.

use super::view::Context;
use crate::control::scaling::{CloneProgress, OperationState, Phase};
use crate::model::cluster::DropletId;

pub struct OwnRemoval<'a>(&'a OperationState);

pub struct LeavingClone<'a> {
    pub id: DropletId,
    pub name: &'a str,
    pub stage: RemovalStage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RemovalStage {
    Reversible,
    TooLate,
    /// The clone is being put back, or its removal has failed.
    Stopped,
}

impl<'a> OwnRemoval<'a> {
    pub fn find(context: &Context<'a>) -> Option<Self> {
        let operation = context.cluster.running()?;
        let is_own = context.own_removals.get(&context.settings.cluster) == Some(&operation.nonce);
        (is_own && context.cluster.spec.has_load_balancer()).then_some(Self(operation))
    }

    pub fn clones(&self) -> impl Iterator<Item = LeavingClone<'a>> {
        self.0.clones.iter().filter_map(|clone| {
            let name = clone.name.as_deref()?;
            Some(LeavingClone { id: clone.droplet?, name, stage: RemovalStage::of(clone) })
        })
    }

    pub fn droplets(&self) -> Vec<DropletId> {
        self.0.droplets().collect()
    }

    /// Returns true if this clone is on its way out.
    pub fn removes(&self, id: DropletId) -> bool {
        self.clones().any(|clone| clone.id == id && clone.stage != RemovalStage::Stopped)
    }

    pub fn count_reversible(&self) -> usize {
        self.clones().filter(|clone| clone.stage == RemovalStage::Reversible).count()
    }
}

impl RemovalStage {
    fn of(clone: &CloneProgress) -> Self {
        let has_entered = |phase| clone.phases.iter().any(|state| state.phase == phase);
        if has_entered(Phase::Shutdown) || has_entered(Phase::Delete) {
            return Self::TooLate;
        }
        if has_entered(Phase::Attach) || clone.outcome.is_some() {
            return Self::Stopped;
        }
        Self::Reversible
    }
}
