//! Decides whether to scale: an [`Observation`](crate::model::cluster::Observation) and a
//! [`Policy`] give a [`Decision`]. Pure functions without I/O or clock.

mod assessment;
mod common_step;
mod decide;
mod decision;
pub(crate) mod diagnosis;
mod due;
mod estimate;
mod evaluate;
mod explain;
mod explain_need;
mod forecast;
pub(crate) mod levels;
mod limits;
mod quiet;
mod refusal;
mod request_cost;
mod schedule;
mod spare;
mod stepwise;
mod surge;
pub mod target;
mod thresholds;
mod trend;
mod uneven;
mod unknown_source;
mod unused_forecast;

pub(crate) use assessment::{
    Assessment, CapacityEstimate, CapacitySource, CpuLine, CpuPoint, ErrorLevel, Fit, Harm, Hold,
    HoldEnd, LASTING_SAMPLES, Ruler, Side, are_errors_high_twice, format_estimate, format_rate,
};
pub use decide::decide;
pub(crate) use decide::decide_after;
pub use decision::{Decision, Need, Projected, Reason, Rule, ScalingAction, Vote};
pub(crate) use diagnosis::{
    CLEARLY_MORE, Cause, Diagnosis, Evidence, LostTraffic, Past, RESPONSE_STEPS, cap_load_averages,
    diagnose, is_far_slower, is_mostly_served, known_good_load,
};
pub(crate) use estimate::{LoadEstimate, LoadLevel, droplets_as_planned};
pub(crate) use explain::{Explanation, NAME_WIDTH, first_fitting};
pub(crate) use explain_need::explain_wait;
pub(crate) use forecast::capped_cpu_targets;
pub use forecast::{FORECAST_RANGE, Forecast, forecast};
pub use refusal::{NotChanged, NotReleased, NotRemovable, Refusal};
pub use schedule::{Limits, Schedule, ScheduleEntry, SchedulePeriod};
pub(crate) use spare::{RemainingLoad, usage_of_smallest};
pub use surge::Surge;
pub use thresholds::{ForecastMode, Policy, ReleasePolicy, ScalingMode, Thresholds};
pub(crate) use unused_forecast::UnusedForecast;
