//! Decides whether to scale: an [`Observation`](crate::model::cluster::Observation) and a
//! [`Policy`] give a [`Decision`]. Pure functions without I/O or clock.

mod decide;
mod decision;
mod estimate;
mod evaluate;
mod explain;
mod explain_need;
mod forecast;
mod in_vain;
mod limits;
mod quiet;
mod refusal;
mod schedule;
mod stepwise;
mod surge;
pub mod target;
mod thresholds;
mod trend;

pub use decide::decide;
pub use decision::{Decision, Need, Projected, Reason, Rule, ScalingAction, Vote};
pub(crate) use estimate::{LoadEstimate, LoadLevel};
pub(crate) use explain::Explanation;
pub(crate) use forecast::capped_cpu_targets;
pub use forecast::{FORECAST_RANGE, Forecast, forecast};
pub(crate) use in_vain::BusyBase;
pub use refusal::{NotChanged, NotReleased, NotRemovable, Refusal};
pub use schedule::{Limits, Schedule, ScheduleEntry, SchedulePeriod};
pub use surge::Surge;
pub use thresholds::{ForecastMode, Policy, ReleasePolicy, ScalingMode, Thresholds};
