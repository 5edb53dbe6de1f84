//! Watches clusters and scales them. [`start`] runs the loop of the service and the terminal
//! interface, and a [`Controller`] makes single steps.

mod controller;
mod evaluation;
mod start;

pub use controller::Controller;
pub use evaluation::Evaluation;
pub(super) use start::convert;
pub use start::{Command, Handle, start};

use super::scaling::{Change, Plan};
#[doc(hidden)]
pub use crate::control::worker::{AccountSetup, AccountState};
pub use crate::control::worker::{
    AppState, ClusterSetup, ClusterState, ConnectionState, DemoCommand, DetailSeries,
    DropletDetail, Event, EventKind, FileSystem, Outage, PastMetrics, Quantity, ReleaseEnd,
    ReleaseError, Retry, Setup, cluster_flag,
};
#[doc(hidden)]
pub use crate::control::{next::allows_next, worker::PastMetrics as History};
use crate::model::policy::Refusal;

impl ClusterState {
    /// Plans a change that a person may request now.
    pub fn plan(&self, change: &Change) -> Option<Result<Plan, Refusal>> {
        Some(self.plan_change(&change.clone().into())?.map(|plan| Plan::describing(plan, change)))
    }
}
