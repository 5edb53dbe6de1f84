//! The form that we expect of the API's metrics. The observer asks whether a source has ever had it,
//! and `doctor --report` whether it has it now.

use std::ops::Range;

use crate::model::cluster::{LabelledSeries, Problem};

/// The plausible ratio of responses to requests. A counter or another unit is far outside it.
pub const RESPONSES_PER_REQUEST: Range<f64> = 0.5..2.0;
pub const FULL_HEALTH_PERCENT: f64 = 100.0;

/// Why a source is unknown, although the API answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Defect {
    #[error("DigitalOcean returns no samples, although there is traffic")]
    NoSamples,
    #[error("they name no droplet of the cluster")]
    NoDroplet,
    #[error("they have values above 100")]
    NoPercentage,
    #[error("they say that no droplet serves, although requests succeed")]
    Contradicted,
    #[error("they have no label such as `5xx`")]
    NoStatus,
    #[error("they do not add up to the requests")]
    NoRates,
    #[error("they do not add up to the requests, most of which seem to be unanswered")]
    MostlyUnanswered,
    #[error("the samples do not count the seconds of the mode `idle`")]
    NoIdleTime,
}

impl Defect {
    pub fn problem(self, source: &str) -> Problem {
        Problem::MetricsUnread { sources: vec![source.to_owned()], error: self.to_string() }
    }
}

/// Returns the idle time among the CPU's series. Without it, every droplet would seem to be full.
pub fn idle_time(cpu: &[LabelledSeries]) -> Option<&LabelledSeries> {
    cpu.iter().find(|series| series.labels.get("mode").is_some_and(|mode| mode == "idle"))
}
