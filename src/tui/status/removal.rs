//! A scale-down that was confirmed in this terminal. Behind a load balancer, the user can take back
//! the removal of each clone until its shutdown.

use crate::control::scaling::{Change, CloneProgress, Phase, Selection};
use crate::model::cluster::DropletId;
use crate::tui::view::Context;

pub struct OwnRemoval<'a>(Vec<LeavingClone<'a>>);

pub struct LeavingClone<'a> {
    pub id: DropletId,
    pub name: &'a str,
    pub stage: RemovalStage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RemovalStage {
    /// The scale-down has not started.
    Waiting,
    Reversible,
    TooLate,
    /// The clone is being put back, or its removal has failed.
    Stopped,
}

impl<'a> OwnRemoval<'a> {
    pub fn find(context: &Context<'a>) -> Option<Self> {
        if !context.cluster.spec.has_load_balancer() {
            return None;
        }
        let mut clones = started_clones(context);
        clones.extend(waiting_clones(context));
        if clones.is_empty() { None } else { Some(Self(clones)) }
    }

    pub fn clones(&self) -> impl Iterator<Item = &LeavingClone<'a>> {
        self.0.iter()
    }

    /// Returns this clone, and those that can only be withdrawn together with it.
    pub fn returning_with(&self, id: DropletId) -> Vec<DropletId> {
        let waiting = self.clones().filter(|clone| clone.stage == RemovalStage::Waiting);
        let ids: Vec<DropletId> = waiting.map(|clone| clone.id).collect();
        if ids.contains(&id) { ids } else { vec![id] }
    }

    pub fn droplets(&self) -> Vec<DropletId> {
        self.clones().map(|clone| clone.id).collect()
    }

    /// Returns true if this clone is on its way out.
    pub fn removes(&self, id: DropletId) -> bool {
        self.clones().any(|clone| clone.id == id && clone.stage != RemovalStage::Stopped)
    }

    pub fn count_reversible(&self) -> usize {
        self.clones().filter(|clone| clone.stage == RemovalStage::Reversible).count()
    }
}

fn started_clones<'a>(context: &Context<'a>) -> Vec<LeavingClone<'a>> {
    let Some(operation) = context.cluster.running() else { return Vec::new() };
    if context.own_removals.get(&context.settings.cluster) != Some(&operation.nonce) {
        return Vec::new();
    }
    let clones = operation.clones.iter().filter_map(|clone| {
        let name = clone.name.as_deref()?;
        Some(LeavingClone { id: clone.droplet?, name, stage: RemovalStage::of(clone) })
    });
    clones.collect()
}

fn waiting_clones<'a>(context: &Context<'a>) -> Vec<LeavingClone<'a>> {
    let Some(Change::Down(Selection::Droplets(ids))) = context.cluster.waiting_resize() else {
        return Vec::new();
    };
    let clones = ids.into_iter().map(|id| {
        let name = context.current_droplet(id).map_or("a new clone", |droplet| &droplet.name);
        LeavingClone { id, name, stage: RemovalStage::Waiting }
    });
    clones.collect()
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
