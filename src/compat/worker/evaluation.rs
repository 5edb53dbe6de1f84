//! The released [`Evaluation`], which has no place for the diagnosis.

use std::sync::Arc;

use crate::compat::scaling::{Change, Operation, Plan};
use crate::control::next::{
    Attempts, Goal, Next, Situation, decided_change, due_operation, next, release_operation,
};
use crate::control::worker as program;
use crate::model::cluster::{ClusterSpec, Observation};
use crate::model::findings::Finding;
use crate::model::policy::{Decision, Policy};

/// A cluster at one moment, and what to do about it.
#[derive(Debug, Clone)]
pub struct Evaluation {
    pub observation: Arc<Observation>,
    pub decision: Arc<Decision>,
    pub findings: Arc<Vec<Finding>>,
    /// The policy with the limits that apply now.
    pub policy: Arc<Policy>,
}

impl Evaluation {
    /// Converts the program's evaluation. Its diagnosis is dropped, but has shaped the decision.
    pub(super) fn describing(evaluation: program::Evaluation) -> Self {
        let program::Evaluation { observation, decision, findings, policy, .. } = evaluation;
        Self { observation, decision, findings, policy }
    }

    fn situation<'a>(&'a self, spec: &'a ClusterSpec) -> Situation<'a> {
        Situation { observation: &self.observation, spec, policy: &self.policy }
    }

    /// Returns the change that the decision asks for.
    pub fn change(&self) -> Option<Change> {
        Change::describing(decided_change(&self.decision)?)
    }

    /// Returns the operation that autoscaling runs now. Unfinished operations come first, but not
    /// during a pause or backoff.
    pub fn due_operation(&self, spec: &ClusterSpec) -> Option<Operation> {
        Operation::describing(due_operation(&self.decision, self.situation(spec))?)
    }

    /// Returns the next step of the running release for autoscaling. Old droplets stay while more
    /// are about to be added.
    pub fn release_step(&self, spec: &ClusterSpec) -> Option<Change> {
        Change::describing(release_operation(&self.decision, self.situation(spec))?.change)
    }

    /// Plans the next step of the running release for the one who requested it, without
    /// autoscaling.
    pub fn plan_requested_release(&self, spec: &ClusterSpec) -> Option<Plan> {
        let situation = self.situation(spec);
        let Next::Do(step) = next(&Goal::Release(None), situation, &Attempts::default()) else {
            return None;
        };
        Some(Plan::describing(situation.plan(&step.operation).ok()?, &Change::Replace))
    }
}
