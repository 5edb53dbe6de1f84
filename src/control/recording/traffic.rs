//! The load balancer's metrics. DigitalOcean keeps them, too, but an incident must be told without
//! a request.

use std::collections::BTreeMap;

use super::RecordedPeriod;
use crate::control::worker::PastMetrics;
use crate::model::cluster::{Metric, Sample, Series};

/// A recorded sample takes precedence over those of the API that are closer, which can be means of
/// a long time.
const NEAR_S: i64 = 120;

/// Returns the errors, the response time, and the requests of all droplets together.
pub(super) fn of_history(history: &PastMetrics) -> impl Iterator<Item = (Metric, Series)> {
    let counts = history.serving.samples();
    let total = move |sample: &Sample| {
        let count = counts[..counts.partition_point(|count| count.at <= sample.at)].last()?;
        Some(Sample { value: sample.value * count.value, ..*sample })
    };
    [Metric::Errors, Metric::ResponseTime, Metric::Requests].into_iter().filter_map(move |metric| {
        let series = history.cluster.get(&metric)?;
        let is_shared = metric == Metric::Requests;
        Some((
            metric,
            if is_shared {
                Series::new(series.samples().iter().filter_map(total))
            } else {
                series.clone()
            },
        ))
    })
}

/// Returns what was recorded, and in its gaps what the API knows.
pub(super) fn combine(
    recording: &RecordedPeriod,
    history: &PastMetrics,
) -> BTreeMap<Metric, Series> {
    let mut all = recording.traffic.clone();
    for (metric, from_api) in of_history(history) {
        let recorded = recording.traffic.get(&metric).map(Series::samples).unwrap_or_default();
        let is_missing = |sample: &&Sample| {
            let (before, after) =
                recorded.split_at(recorded.partition_point(|it| it.at < sample.at));
            let is_near = |it: &Sample| (it.at.as_second() - sample.at.as_second()).abs() < NEAR_S;
            after.is_empty() || !before.last().into_iter().chain(after.first()).any(is_near)
        };
        all.entry(metric).or_default().merge(from_api.samples().iter().filter(is_missing).copied());
    }
    all
}
