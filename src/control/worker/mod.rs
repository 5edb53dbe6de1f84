//! Watches the configured clusters and scales them. Each folder serves one kind of caller:
//!
//! - `control_loop` serves the interface and the service, which run until they are stopped.
//!   They send it the messages in `command`.
//! - `driver` serves the commands, which work towards one goal, such as a finished release, and
//!   then exit.
//! - `series` reboots droplets or runs a command on them in turn, for both kinds of callers.
//! - `controller` reads a cluster, decides and runs operations, for the control loop and the
//!   driver.

mod command;
mod control_loop;
mod controller;
mod driver;
pub mod series;

pub use command::{Command, ConfirmedReplacement, ConfirmedSeries};
pub(crate) use command::{DemoCommand, WaitingChange};
pub use control_loop::account::AccountSetup;
pub(crate) use control_loop::event::Topic;
pub use control_loop::event::{Event, EventKind, EventSource};
pub(crate) use control_loop::expected::ExpectedCluster;
pub(crate) use control_loop::outage::Outage;
pub(crate) use control_loop::review::{Review, Reviews, start_reviews};
pub(crate) use control_loop::series_state::SeriesPreview;
pub use control_loop::series_state::{SeriesEnd, SeriesState};
pub(crate) use control_loop::shared_cache::{CacheStore, SharedCache};
pub(crate) use control_loop::start::start_with_cache;
pub use control_loop::start::{ClusterSetup, Handle, Setup, start};
pub(crate) use control_loop::start_time::{StartTime, Workload};
pub(crate) use control_loop::state::cluster_flag;
pub use control_loop::state::{
    AppState, ClusterState, ConnectionState, DropletDetail, PastMetrics, Quantity,
};
pub use controller::Controller;
#[cfg(test)]
pub(crate) use controller::evaluation::Decided;
pub use controller::evaluation::Evaluation;
pub use controller::heartbeat::Autoscaling;
pub(crate) use driver::DriverError;
pub(crate) use driver::busy::LONGEST_WAIT;
pub use driver::release::{ReleaseEnd, ReleaseError};
pub use driver::replacement::Replacement;
pub use driver::{Driver, cancelled_by};
