//! Describes a period without incidents, including what was not measured in it.

use super::coverage::Coverage;
use super::harm::NOTICED_MS;
use super::phrase::{length, percent};
use crate::control::recording::Playback;
use crate::control::worker::ClusterState;
use crate::model::cluster::Metric;

pub struct Calm {
    /// Whether the recording, the health checks and the traffic metrics cover the whole period.
    pub is_complete: bool,
    pub details: String,
}

/// Describes the period from the start of a recording until now.
pub fn describe_calm(playback: &Playback, cluster: &ClusterState, period: [i64; 2]) -> Calm {
    let [_, now] = period;
    let coverage = Coverage::new(playback, &cluster.policy, now);
    let balancer = cluster.observation().and_then(|seen| seen.load_balancer.as_ref());
    let has_traffic = balancer.is_some_and(|balancer| balancer.forwards_http)
        || !coverage.samples(Metric::Errors).is_empty();

    let mut sentences = Vec::new();
    sentences.extend(describe_gap("Nothing was recorded", playback.unrecorded_s(period)));
    sentences.extend(describe_gap("Health checks were missing", coverage.unchecked_s(period)));
    if has_traffic {
        let errors_s = coverage.unmeasured_s(Metric::Errors, period);
        let times_s = coverage.unmeasured_s(Metric::ResponseTime, period);
        sentences.extend(describe_gap("Errors were not measured", errors_s));
        sentences.extend(describe_gap("Response times were not measured", times_s));
    }
    let is_complete = sentences.is_empty();

    let errors = coverage.peak(Metric::Errors, period).filter(|peak| *peak > coverage.error_limit);
    if is_complete {
        let no_errors = if has_traffic && errors.is_none() { "no lasting errors and " } else { "" };
        sentences
            .push(format!("The recording starts then, and shows {no_errors}no failed droplet."));
    }
    if let Some(peak) = errors {
        sentences.push(format!("Errors reached {}.", percent(peak)));
    }
    if let Some(peak) = coverage.peak(Metric::ResponseTime, period)
        && peak >= NOTICED_MS
    {
        sentences.push(format!("Response times reached {}.", Metric::ResponseTime.format(peak)));
    }
    Calm { is_complete, details: sentences.join(" ") }
}

fn describe_gap(what: &str, seconds: i64) -> Option<String> {
    (seconds > 0).then(|| format!("{what} for {} of it.", length(seconds)))
}
