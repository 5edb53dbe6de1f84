//! Watches clusters and scales them. [`start`] runs the loop of the service and the terminal interface, and a [`Controller`] makes
//! single steps.

mod controller;

pub use controller::Controller;

use crate::control::next::{Attempts, Goal, Next, due_order, next, release_order};
use crate::control::scaling::{Change, Operation, Plan};
pub use crate::control::worker::*;
#[doc(hidden)]
pub use crate::control::{next::allows_next, worker::PastMetrics as History};
use crate::model::cluster::ClusterSpec;

impl Evaluation {
    /// Returns the operation that autoscaling runs now. Unfinished operations come first, but not during a pause or backoff.
    pub fn due_operation(&self, spec: &ClusterSpec) -> Option<Operation> {
        due_order(&self.decision, self.situation(spec))?.operation()
    }

    /// Returns the next step of the running release for autoscaling. Old droplets stay while more are about to be added.
    pub fn release_step(&self, spec: &ClusterSpec) -> Option<Change> {
        Some(release_order(&self.decision, self.situation(spec))?.operation()?.change)
    }

    /// Plans the next step of the running release for the one who requested it, without autoscaling.
    pub fn plan_requested_release(&self, spec: &ClusterSpec) -> Option<Plan> {
        let situation = self.situation(spec);
        let Next::Do(step) = next(&Goal::Release(None), situation, &Attempts::default()) else { return None };
        situation.plan(&step.order).ok()
    }
}
