//! Reads the user's own metrics at each refresh, and adds them to the past load.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future;
use jiff::Timestamp;

use crate::control::observe::Observer;
use crate::control::observe::fetch::schedule;
use crate::io::cloud::Window;
use crate::io::sources::{self, SampleSource, SourceError, SourceValue};
use crate::model::cluster::{
    Estimate, LoadSample, Metric, MetricOrigin, Observation, Problem, Reading, Sample, Timing,
    elapsed,
};

/// The most samples that are requested of the past.
const MAX_PAST_SAMPLES: u32 = 3000;

/// Samples that are at most this many refreshes apart have no gap between them.
const MAX_MISSED_POLLS: u32 = 6;

/// One of the user's metrics, with its last result.
pub(crate) struct CustomMetricReader {
    metric: Metric,
    source: Arc<dyn SampleSource>,
    last: Option<LastReading>,
    /// How much of the metric's history has been requested.
    known_range: Duration,
    /// The last time at which two readings in a row had failed or had a warning.
    gap_until: Option<Timestamp>,
}

struct LastReading {
    at: Timestamp,
    result: Result<SourceValue, SourceError>,
}

impl CustomMetricReader {
    fn is_due(&self, now: Timestamp, timing: &Timing) -> bool {
        self.last.as_ref().is_none_or(|last| elapsed(last.at, now) >= timing.poll / 2)
    }

    /// Returns the current value, after those of the past `range` if they were not read before.
    async fn read(&mut self, now: Timestamp, range: Duration, timing: &Timing) -> Vec<Sample> {
        let result = self.source.current().await;

        let mut samples = Vec::new();
        if let Ok(current) = &result {
            if self.known_range < range {
                let window = Window { start: schedule::before(now, range), end: now };
                let step = timing.poll.max(range / MAX_PAST_SAMPLES);
                samples = self.source.past(window, step).await;
                samples.retain(|sample| sample.at < now);
                self.known_range = range;
            }
            samples.push(Sample { at: now, value: current.value });
        }

        self.remember(result, now);
        samples
    }

    fn remember(&mut self, result: Result<SourceValue, SourceError>, now: Timestamp) {
        // One bad reading is tolerated. Two in a row are a gap, and earlier samples no longer
        // count.
        let was_unreliable = self.last.as_ref().is_some_and(|last| !is_reliable(&last.result));
        if was_unreliable && !is_reliable(&result) {
            self.gap_until = Some(now);
        }
        self.last = Some(LastReading { at: now, result });
    }

    fn problem(&self, text: String) -> Problem {
        Problem::OwnMetric { name: self.metric.key().to_owned(), error: text }
    }

    fn per_droplet(&self, value: f64, serving: f64) -> f64 {
        if self.metric.is_total() { value / serving } else { value }
    }
}

fn is_reliable(result: &Result<SourceValue, SourceError>) -> bool {
    result.as_ref().is_ok_and(|value| value.warning.is_none())
}

impl Observer {
    /// Returns an observer that also reads these custom metrics.
    pub(crate) fn with_custom_metrics(self, origins: &BTreeMap<Metric, MetricOrigin>) -> Self {
        let readers = origins.iter().map(|(metric, origin)| CustomMetricReader {
            metric: *metric,
            source: sources::open(origin, Arc::clone(&self.hooks)),
            last: None,
            known_range: Duration::ZERO,
            gap_until: None,
        });
        Self { custom_metrics: readers.collect(), ..self }
    }

    /// Reads the sources that are due. Refreshes during an operation come too often to read all.
    pub(crate) async fn read_custom_metrics(&mut self, now: Timestamp) {
        let timing = &self.spec.timing;
        let range = self.selection.range.max(schedule::decision_range(timing));

        let due = self.custom_metrics.iter_mut().filter(|reader| reader.is_due(now, timing));
        let reads = due.map(|reader| async move {
            let samples = reader.read(now, range, timing).await;
            (reader.metric, samples)
        });
        for (metric, samples) in future::join_all(reads).await {
            self.samples.add_own(metric, samples);
        }
    }

    /// Adds the metrics whose last reading has succeeded. The others are unknown at once, whatever
    /// was known before.
    pub(super) fn fill_in_custom_metrics(&self, observation: &mut Observation) {
        let serving = match observation.mass_failure() {
            // The length of a queue is known even if no queue worker passes its check.
            Some(failure) if observation.is_check_suspect() => failure.checked as f64,
            _ => observation.serving().count() as f64,
        };

        for reader in &self.custom_metrics {
            let Some(last) = &reader.last else { continue };
            match &last.result {
                Ok(current) => {
                    if let Some(warning) = &current.warning {
                        observation.problems.push(reader.problem(warning.clone()));
                    }
                    if serving > 0.0 {
                        let value = reader.per_droplet(current.value, serving);
                        let reading = Reading { value, at: last.at };
                        observation.cluster_readings.insert(reader.metric, reading);
                        observation.history.extend(self.past_loads(reader, current, serving));
                    }
                }
                Err(error) => observation.problems.push(reader.problem(error.to_string())),
            }
        }
        observation.history.sort_by_key(|sample| sample.at);
    }

    fn past_loads(
        &self,
        reader: &CustomMetricReader,
        current: &SourceValue,
        serving_now: f64,
    ) -> Vec<LoadSample> {
        let samples = self.unbroken_samples(reader.metric);
        let loads = samples.iter().map(|sample| self.own_load(reader.metric, *sample, serving_now));

        if current.warning.is_some() {
            // While the warnings last, the values count as incomplete, but can still add droplets.
            return loads.map(|load| LoadSample { missing: 1, ..load }).collect();
        }
        loads.filter(|load| reader.gap_until.is_none_or(|gap_end| load.at > gap_end)).collect()
    }

    /// Returns the samples since the last gap. What was needed during a gap is unknown.
    fn unbroken_samples(&self, metric: Metric) -> &[Sample] {
        let timing = &self.spec.timing;
        let longest_pause = timing.metrics_window.max(timing.poll * MAX_MISSED_POLLS);
        let samples = self.samples.own(metric);
        let mut runs =
            samples.chunk_by(|sample, next| elapsed(sample.at, next.at) <= longest_pause);
        runs.next_back().unwrap_or_default()
    }

    fn own_load(
        &self,
        metric: Metric,
        Sample { at, value }: Sample,
        serving_now: f64,
    ) -> LoadSample {
        let count_at = |time| self.samples.serving_count_at(time).unwrap_or(serving_now);
        let (serving, per_droplet) = if metric.is_total() {
            (count_at(at), value / count_at(at))
        } else {
            // A mean needs time to show that droplets were added.
            let earlier = schedule::before(at, self.spec.timing.metrics_step);
            (f64::midpoint(count_at(earlier), count_at(at)), value)
        };

        LoadSample {
            at,
            serving,
            reporting: 1,
            missing: 0,
            values: [(metric, Estimate::exact(per_droplet))].into(),
        }
    }
}
