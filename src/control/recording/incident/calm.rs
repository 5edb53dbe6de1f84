//! What a recording without incidents can tell.

use super::coverage::Coverage;
use super::harm::NOTICED_MS;
use super::phrase::{length, percent};
use crate::control::recording::Playback;
use crate::control::worker::ClusterState;
use crate::model::cluster::Metric;

pub struct Calm {
    /// Whether everything was examined over the whole period.
    pub is_complete: bool,
    pub story: String,
}

/// Describes the period from the start of a recording until now.
pub fn describe_calm(playback: &Playback, cluster: &ClusterState, period: [i64; 2]) -> Calm {
    let coverage = Coverage::new(playback, &cluster.policy, period[1]);
    let balancer = cluster.observation.as_ref().and_then(|it| it.load_balancer.as_ref());
    let has_traffic =
        balancer.is_some_and(|it| it.forwards_http) || !coverage.samples(Metric::Errors).is_empty();

    let mut missing = vec![
        ("Nothing was recorded", playback.unrecorded_s(period)),
        ("Health checks were missing", coverage.unchecked_s(period)),
    ];
    if has_traffic {
        missing.push(("Errors were not measured", coverage.unmeasured_s(Metric::Errors, period)));
        missing.push((
            "Response times were not measured",
            coverage.unmeasured_s(Metric::ResponseTime, period),
        ));
    }
    missing.retain(|(_, seconds)| *seconds > 0);
    let mut sentences: Vec<String> = missing
        .iter()
        .map(|(what, seconds)| format!("{what} for {} of it.", length(*seconds)))
        .collect();

    let is_complete = missing.is_empty();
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
    Calm { is_complete, story: sentences.join(" ") }
}
