//! Reads the user's own metrics at each refresh, and adds them to the past load.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future;
use jiff::Timestamp;

use super::{ClusterObserver, schedule};
use crate::io::cloud::Window;
use crate::io::sources::{self, SampleSource, SourceError, SourceValue};
use crate::model::cluster::{
    Estimate, LoadSample, Metric, MetricOrigin, Observation, Problem, Reading, Sample, elapsed,
};
use crate::util::sort::Sort;

/// The most samples that are requested of the past.
const MAX_PAST_SAMPLES: u32 = 3000;

/// One of the user's metrics, with its last result.
pub(super) struct CustomMetricReader {
    metric: Metric,
    source: Arc<dyn SampleSource>,
    last: Option<(Timestamp, Result<SourceValue, SourceError>)>,
    /// How much of its past has been requested.
    known_range: Duration,
    /// The last time at which two readings in a row had failed or had a warning.
    gap_until: Option<Timestamp>,
}

fn is_reliable(result: &Result<SourceValue, SourceError>) -> bool {
    result.as_ref().is_ok_and(|value| value.warning.is_none())
}

impl ClusterObserver {
    /// Reads these metrics, too.
    pub(crate) fn with_custom_metrics(self, origins: &BTreeMap<Metric, MetricOrigin>) -> Self {
        let reader = |(metric, origin): (&Metric, _)| {
            let source = sources::open(*metric, origin, Arc::clone(&self.hooks));
            CustomMetricReader {
                metric: *metric,
                source,
                last: None,
                known_range: Duration::ZERO,
                gap_until: None,
            }
        };
        Self { own: origins.iter().map(reader).collect(), ..self }
    }

    /// Asks the sources. Refreshes during an operation come too often for that.
    pub(super) async fn read_custom_metrics(&mut self, now: Timestamp) {
        let timing = &self.spec.timing;
        let range = self.selection.range.max(schedule::decision_range(timing));
        let is_due = |reader: &&mut CustomMetricReader| {
            reader.last.as_ref().is_none_or(|(at, _)| elapsed(*at, now) >= timing.poll / 2)
        };
        let reads = self.own.iter_mut().filter(is_due).map(|reader| async move {
            let result = reader.source.current().await;
            let mut samples = Vec::new();
            if result.is_ok() && reader.known_range < range {
                let window = Window { start: now.checked_sub(range).unwrap_or(now), end: now };
                samples =
                    reader.source.past(window, timing.poll.max(range / MAX_PAST_SAMPLES)).await;
                samples.retain(|sample| sample.at < now);
                reader.known_range = range;
            }
            samples.extend(result.iter().map(|result| Sample { at: now, value: result.value }));
            if !is_reliable(&result)
                && reader.last.as_ref().is_some_and(|(_, last)| !is_reliable(last))
            {
                reader.gap_until = Some(now);
            }
            reader.last = Some((now, result));
            (reader.metric, samples)
        });
        for (metric, samples) in future::join_all(reads).await {
            self.samples.add_own(metric, samples);
        }
    }

    /// Adds the metrics whose last reading has succeeded. The others are unknown at once, whatever
    /// was known before.
    pub(super) fn fill_in_custom_metrics(&self, observation: &mut Observation) {
        // The length of a queue is known even if no worker passes its check.
        let suspects = observation.mass_failure().filter(|_| observation.is_check_suspect());
        let serving =
            suspects.map_or_else(|| observation.serving().count(), |all| all.checked) as f64;
        for CustomMetricReader { metric, last, gap_until, .. } in &self.own {
            let Some((at, result)) = last else { continue };
            let error = result
                .as_ref()
                .map_or_else(|error| Some(error.to_string()), |it| it.warning.clone());
            let is_complete = error.is_none();
            observation.problems.extend(
                error.map(|error| Problem::OwnMetric { name: metric.key().to_owned(), error }),
            );
            let Some(SourceValue { value, .. }) = result.as_ref().ok().filter(|_| serving > 0.0)
            else {
                continue;
            };
            let value = if metric.is_total() { value / serving } else { *value };
            observation.cluster_readings.insert(*metric, Reading { value, at: *at });
            // While the warnings last, their values can still add droplets.
            let gap_until = gap_until.filter(|_| is_complete);
            let samples =
                self.unbroken_samples(*metric).iter().filter(|sample| Some(sample.at) > gap_until);
            let loads = samples.map(|sample| self.own_load(*metric, *sample, serving));
            observation.history.extend(
                loads.map(|load| LoadSample { missing: usize::from(!is_complete), ..load }),
            );
        }
        observation.history.stable_sort_by_key(|sample| sample.at);
    }

    /// Returns the samples since the last gap. What was needed during a gap is unknown.
    fn unbroken_samples(&self, metric: Metric) -> &[Sample] {
        let (samples, timing) = (self.samples.own(metric), &self.spec.timing);
        let is_gap = |pair: &[Sample]| {
            elapsed(pair[0].at, pair[1].at) > timing.metrics_window.max(timing.poll * 6)
        };
        &samples[samples.windows(2).rposition(is_gap).map_or(0, |last_before| last_before + 1)..]
    }

    fn own_load(
        &self,
        metric: Metric,
        Sample { at, value }: Sample,
        serving_now: f64,
    ) -> LoadSample {
        let count = |at| self.samples.serving_count_at(at).unwrap_or(serving_now);
        // A mean needs time to show that droplets were added.
        let earlier = at.checked_sub(self.spec.timing.metrics_step).unwrap_or(at);
        let serving =
            if metric.is_total() { count(at) } else { f64::midpoint(count(earlier), count(at)) };
        let value = if metric.is_total() { value / serving } else { value };
        LoadSample {
            at,
            serving,
            reporting: 1,
            missing: 0,
            values: [(metric, Estimate::exact(value))].into(),
        }
    }
}
