//! Records the load balancer's metrics. DigitalOcean keeps them too, but describing an incident
//! must not depend on a request to the API.

use std::collections::BTreeMap;

use super::RecordedPeriod;
use crate::control::worker::PastMetrics;
use crate::model::cluster::{Metric, Sample, Series};

/// The distance within which a recorded sample takes precedence over one from the API, which can be
/// a mean over a long time.
const NEAR_S: i64 = 120;

/// Returns the errors, the response time, and the requests of all droplets together.
pub(super) fn of_history(history: &PastMetrics) -> Vec<(Metric, Series)> {
    let mut traffic = Vec::new();
    for metric in [Metric::Errors, Metric::ResponseTime] {
        if let Some(series) = history.cluster.get(&metric) {
            traffic.push((metric, series.clone()));
        }
    }
    if let Some(per_droplet) = history.cluster.get(&Metric::Requests) {
        traffic.push((Metric::Requests, total_requests(per_droplet, history.serving.samples())));
    }
    traffic
}

/// Multiplies each sample by the number of droplets that were serving then.
fn total_requests(per_droplet: &Series, counts: &[Sample]) -> Series {
    Series::new(per_droplet.samples().iter().filter_map(|sample| {
        let count = counts[..counts.partition_point(|count| count.at <= sample.at)].last()?;
        Some(Sample { value: sample.value * count.value, ..*sample })
    }))
}

/// Returns what was recorded, and in its gaps what the API knows.
pub(super) fn combine(
    recording: &RecordedPeriod,
    history: &PastMetrics,
) -> BTreeMap<Metric, Series> {
    let mut all = recording.traffic.clone();
    for (metric, from_api) in of_history(history) {
        let recorded = recording.traffic.get(&metric).map_or_default(Series::samples);
        let missing = from_api.samples().iter().filter(|sample| is_missing(sample, recorded));
        all.entry(metric).or_default().merge(missing.copied());
    }
    all
}

/// Returns true if a sample of the API is newer than all recorded ones, or far from them.
fn is_missing(sample: &Sample, recorded: &[Sample]) -> bool {
    let (before, after) = recorded.split_at(recorded.partition_point(|other| other.at < sample.at));
    let Some(next) = after.first() else { return true };
    let is_far = |other: &Sample| (other.at.as_second() - sample.at.as_second()).abs() >= NEAR_S;
    is_far(next) && before.last().is_none_or(is_far)
}
