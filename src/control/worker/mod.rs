//! Watches the configured clusters and scales them. Commands come in through a channel, and the
//! latest [`AppState`] goes out through another. Nothing here knows how it is displayed.
//!
//! [`start()`] runs one `cluster_task` per cluster. `controller` reads a cluster and decides, and
//! `operation` runs operations. `driver` is the loop of the commands, and `release` uses it for a
//! whole release. `changes` finds what is worth an [`Event`], `detail` fetches more about the
//! droplet that is shown, and `review` what changes rarely. `learned_limit` stores where the application
//! is full, and `upgrade` adopts clones of version
//! `2f7c62e`.

mod account;
mod changes;
mod cluster_task;
mod command;
mod controller;
mod detail;
mod detail_schedule;
mod drains;
mod driver;
mod error_watch;
mod evaluation;
mod event;
mod expected;
mod learned_limit;
mod operation;
mod outage;
mod overdue;
mod presence;
mod release;
mod review;
mod shared_cache;
mod start;
mod state;
mod substitute;
mod upgrade;
mod upkeep;

#[doc(hidden)]
pub use account::{AccountOverview, AccountSetup};
pub(crate) use command::WaitingChange;
pub use command::{Command, ConfirmedReplacement, DemoCommand};
pub(crate) use controller::ClusterController;
#[doc(hidden)]
pub use driver::reboots::RebootSeries;
#[doc(hidden)]
pub use driver::replacement::Replacement;
pub(crate) use driver::{Driver, DriverError, cancelled_by};
pub(crate) use evaluation::{Decided, Evaluation};
pub(crate) use event::Topic;
pub use event::{Event, EventKind, Witness};
pub(crate) use expected::ExpectedCluster;
pub use outage::{Outage, Retry};
pub(crate) use presence::Autoscaling;
pub use release::{ReleaseEnd, ReleaseError};
pub(crate) use review::{Review, Reviews, start_reviews};
pub(crate) use shared_cache::{CacheStore, SharedCache};
pub(crate) use start::start_with_cache;
pub use start::{ClusterSetup, Handle, Setup, start};
pub use state::{
    AppState, ClusterState, ConnectionState, DetailSeries, DropletDetail, FileSystem, PastMetrics,
    Quantity, cluster_flag,
};
