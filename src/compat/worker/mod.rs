//! Watches clusters and scales them. [`start`] runs the loop of the service and the terminal
//! interface, and a [`Controller`] makes single steps.

mod controller;
mod start;

pub use controller::Controller;
pub(super) use start::convert;
pub use start::{Command, Handle, start};

use super::scaling::{Change, Operation, Plan};
use crate::control::next::{
    Attempts, Goal, Next, decided_change, due_operation, next, release_operation,
};
#[doc(hidden)]
pub use crate::control::worker::{AccountSetup, AccountState};
pub use crate::control::worker::{
    AppState, ClusterSetup, ClusterState, ConnectionState, DemoCommand, DetailSeries,
    DropletDetail, Evaluation, Event, EventKind, FileSystem, Outage, PastMetrics, Quantity,
    ReleaseEnd, ReleaseError, Retry, Setup, cluster_flag,
};
#[doc(hidden)]
pub use crate::control::{next::allows_next, worker::PastMetrics as History};
use crate::model::cluster::ClusterSpec;
use crate::model::policy::Refusal;

impl ClusterState {
    /// Plans a change that a person may request now.
    pub fn plan(&self, change: &Change) -> Option<Result<Plan, Refusal>> {
        Some(self.plan_change(&change.clone().into())?.map(|plan| Plan::describing(plan, change)))
    }
}

impl Evaluation {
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
