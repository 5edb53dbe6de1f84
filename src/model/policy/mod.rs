//! Decides whether to scale: an [`Observation`](crate::model::cluster::Observation) and a
//! [`Policy`] give a [`Decision`]. Pure functions without I/O or clock.
//!
//! Each folder has one job:
//!
//! - `evidence` finds out what the samples show, such as errors, slow responses or one busy
//!   droplet.
//! - `rule` turns the samples and that evidence into a number of droplets. To learn why a droplet
//!   was added, start at `rule::decide`.
//! - `words` explains a decision to people. No decision reads it.
//!
//! If the diagnosis has corrected the droplet count, the explanation comes from
//! `findings::load::reason` instead.
//!
//! The files in this folder have the inputs (`thresholds` and `schedule`) and the results
//! (`decision`, `refusal` and `warning`).

mod decision;
pub(crate) mod evidence;
mod refusal;
pub(crate) mod rule;
mod schedule;
mod thresholds;
mod warning;
mod words;

pub use decision::{Decision, Reason, ScalingAction};
pub(crate) use decision::{Need, Projected, Rule, Vote};
pub(crate) use evidence::assessment::{
    Assessment, CapacityEstimate, CapacitySource, CpuLine, CpuPoint, ErrorLevel, ErrorReport, Fit,
    Harm, Hold, HoldCause, HoldEnd, LASTING_SAMPLES, NEWS_INTERVAL, Recurrence, RecurringErrors,
    Ruler, Side,
};
pub(crate) use evidence::diagnosis::{
    CLEARLY_MORE, Evidence, LoadDiagnosis, LoadSource, LostTraffic, Past, RESPONSE_STEPS,
    cap_load_averages, diagnose, is_far_slower, is_mostly_served, known_good_load,
};
pub(crate) use evidence::estimate::{LoadEstimate, LoadLevel, droplets_as_planned};
pub(crate) use evidence::spare::{RemainingLoad, ServingLoad, usage_of_smallest};
pub use refusal::{Holder, NotChanged, NotReleased, NotRemovable, Refusal};
pub use rule::decide::decide;
pub(crate) use rule::decide::decide_after;
pub use rule::forecast::{FORECAST_RANGE, Forecast};
pub(crate) use rule::forecast::{capped_cpu_targets, forecast};
pub use rule::surge::Surge;
pub use rule::target;
pub(crate) use rule::unknown_source::has_load_just_fallen;
pub(crate) use schedule::Schedule;
pub use schedule::{Limits, ScheduleEntry, SchedulePeriod};
pub(crate) use thresholds::ReleasePolicy;
pub use thresholds::{ForecastMode, Policy, ScalingMode, SnapshotRetention, Thresholds};
pub(crate) use warning::{Strain, Warning, WarningKind, Warnings};
pub(crate) use words::capacity::{format_estimate, format_rate, format_requests};
pub(crate) use words::explain::{Explanation, NAME_WIDTH, first_fitting};
pub(crate) use words::explain_need::explain_wait;
pub(crate) use words::unused_forecast::UnusedForecast;
