//! Watches clusters and scales them. [`start`] runs the loop of the service and the terminal
//! interface, and a [`Controller`] makes single steps.

mod account;
mod controller;
mod evaluation;
mod start;
mod state;

#[doc(hidden)]
pub use account::AccountState;
pub use controller::Controller;
pub use evaluation::Evaluation;
pub(super) use start::convert;
pub use start::{Command, Handle, start};
pub(super) use state::convert_states;
pub use state::{AppState, ClusterState, cluster_flag};

#[doc(hidden)]
pub use crate::control::worker::AccountSetup;
pub use crate::control::worker::{
    ClusterSetup, ConnectionState, DemoCommand, DetailSeries, DropletDetail, Event, EventKind,
    FileSystem, Outage, PastMetrics, Quantity, ReleaseEnd, ReleaseError, Retry, Setup,
};
#[doc(hidden)]
pub use crate::control::{next::allows_next, worker::PastMetrics as History};
