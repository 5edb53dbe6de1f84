//! The loop of the interface and the service. Commands come in through a channel, and the
//! latest `state` goes out through another. Nothing here knows how that state is displayed.
//!
//! - `start` runs one `cluster_task` for each cluster, and one task for the `account`.
//! - `changes` turns what is new in a refresh into an `event`, and `outage` decides when to retry a
//!   failed refresh.
//! - `detail` fetches more about the droplet that is shown, as often as `detail_schedule` allows.
//! - `review` reads certificates and snapshots now and then, and `shared_cache` shares the metrics
//!   with commands.
//! - `start_time` says when a confirmed change would start. `expected` predicts the cluster after
//!   the running work, and `at_start` plans a change on that prediction.
//! - `substitute` keeps advice from suggesting a replacement that is not needed.
//! - `series_state` has the progress of a series, and `records` the cluster's past operations.

pub mod account;
mod at_start;
mod changes;
mod cluster_task;
mod detail;
mod detail_schedule;
pub mod event;
pub mod expected;
pub mod outage;
pub mod records;
pub mod review;
pub mod series_state;
pub mod shared_cache;
pub mod start;
pub mod start_time;
pub mod state;
mod substitute;
