//! Fetched metric samples.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::counts::Counts;
use super::form::Defect;
use crate::control::observe::health::HealthChecks;
use crate::model::cluster::{
    DropletId, DropletSeries, Metric, NextSample, Reading, Responses, Sample, Series, Source,
    Timing, WorkRecord, last,
};
use crate::model::policy::RESPONSE_STEPS;

/// Below this rate, a gap in the samples can mean that the traffic has ended. At a higher rate, a
/// gap means missing data.
const FADED_REQUESTS_PER_SECOND: f64 = 1.0;

const KEPT_RESPONSES: usize = RESPONSE_STEPS as usize;

/// The samples of all droplets and of the load balancer.
#[derive(Debug, Clone, Default)]
pub struct Samples {
    droplets: BTreeMap<DropletId, BTreeMap<Metric, Series>>,
    /// The load balancer's metrics. [`Metric::Requests`] is the total over all droplets.
    balancer: BTreeMap<Metric, Series>,
    /// The user's own metrics, as their sources report them.
    own: BTreeMap<Metric, Series>,
    pub(crate) checks: HealthChecks,
    /// The first health result of each droplet that has returned to the load balancer.
    pub(crate) returns: BTreeMap<DropletId, Timestamp>,
    pub(crate) counts: Counts,
    /// The CPU time that the host of each droplet has taken lately.
    pub(crate) stolen_percents: BTreeMap<DropletId, f64>,
    pub(super) cpu_defect: Option<Defect>,
    /// The last responses of the load balancer, once they were read.
    pub(crate) responses: Option<Vec<Responses>>,
    /// The share of each step's server errors that are unanswered requests.
    pub(crate) unanswered_shares: Arc<Series>,
    /// The response times, kept for as long as the responses.
    response_times: Series,
    /// The number of healthy droplets, kept for as long as the responses.
    pub(super) healthy_counts: Series,
    serving_counts: Series,
    first_refresh: Option<Timestamp>,
    pub(super) next: Option<NextSample>,
    /// The removals of the clones whose responses can still be in the newest sample.
    pub(super) removals: BTreeMap<DropletId, WorkRecord>,
    /// When the metrics of each droplet's agent were last fetched.
    fetched_at: BTreeMap<DropletId, Timestamp>,
    revision: u64,
}

impl Samples {
    pub(crate) fn add_droplet(
        &mut self,
        id: DropletId,
        metric: Metric,
        samples: Vec<Sample>,
        now: Timestamp,
    ) {
        if is_from_agent(metric) && metric != Metric::Disk {
            self.fetched_at.insert(id, now);
        }
        let changed =
            self.droplets.entry(id).or_default().entry(metric).or_default().merge(samples);
        if changed {
            self.revision += 1;
        }
    }

    pub(crate) fn copy_droplets(&mut self, from: &Self, ids: impl Iterator<Item = DropletId>) {
        self.droplets.extend(ids.filter_map(|id| Some((id, from.droplets.get(&id)?.clone()))));
    }

    pub(crate) fn add_balancer(&mut self, metric: Metric, samples: Vec<Sample>) {
        if metric == Metric::Requests
            && let Some(newest) = samples.last()
        {
            self.correct_idle_times(*newest);
        }
        if metric == Metric::ResponseTime {
            self.response_times.merge(samples.iter().copied());
            if let Some(oldest) = last(self.response_times.samples(), KEPT_RESPONSES).first() {
                self.response_times.forget_before(oldest.at);
            }
        }
        let changed = self.balancer.entry(metric).or_default().merge(samples);
        if changed {
            self.revision += 1;
        }
    }

    pub(super) fn add_own(&mut self, metric: Metric, samples: Vec<Sample>) {
        let changed = self.own.entry(metric).or_default().merge(samples);
        if changed {
            self.revision += 1;
        }
    }

    pub(crate) fn own(&self, metric: Metric) -> &[Sample] {
        self.own.get(&metric).map_or_default(Series::samples)
    }

    pub(crate) fn add_responses(&mut self, fetched: Vec<Responses>) {
        let error_percentages =
            fetched.iter().map(|step| Sample { at: step.at, value: step.error_share() * 100.0 });
        self.add_balancer(Metric::Errors, error_percentages.collect());

        // A step that was fetched again replaces the known one.
        let known = self.responses.take().unwrap_or_default();
        let by_time: BTreeMap<Timestamp, Responses> =
            known.into_iter().chain(fetched).map(|step| (step.at, step)).collect();
        let steps: Vec<Responses> = by_time.into_values().collect();
        self.responses = Some(last(&steps, KEPT_RESPONSES).to_vec());
    }

    /// Derives the responses from the counts again, and checks the health against them.
    pub(super) fn review_counts(&mut self, now: Timestamp, timing: &Timing) {
        self.responses = None;
        if self.counts.defect().is_some() {
            self.balancer.remove(&Metric::Errors);
            return;
        }

        self.counts.set_times(&self.response_times);
        let responses = self.counts.complete_responses(now, timing);
        self.unanswered_shares = Arc::new(self.counts.unanswered_shares(&responses));
        self.checks.compare_with(&self.counts);
        if self.checks.defect() == Some(Defect::Contradicted) {
            self.healthy_counts.retain(|count| count.value > 0.0);
            self.serving_counts.retain(|count| count.value > 0.0);
        }
        self.add_responses(responses);
    }

    /// Returns the responses of each step, with the response time where it is known.
    pub(super) fn timed_responses(&self) -> Option<Vec<Responses>> {
        let with_time =
            |step: &Responses| Responses { p95_ms: self.response_times.at(step.at), ..*step };
        Some(self.responses.as_ref()?.iter().map(with_time).collect())
    }

    /// Adds zeros for the times without requests, for which DigitalOcean reports no samples. A gap
    /// can also mean that the metrics do not work. So it counts only if a droplet was reported as
    /// healthy at that time, and if the traffic had faded before.
    pub(super) fn fill_in_idle_times(&mut self, until: Timestamp) {
        for (at, healthy) in self.checks.count_healthy() {
            let is_missing = self.balancer.values().all(|series| series.at(at).is_none());
            if at <= until && healthy > 0 && is_missing && self.had_traffic_faded(at) {
                self.add_zeros(at);
            }
        }
    }

    /// Removes the zeros that were filled in after a busy sample, because the data was only late.
    fn correct_idle_times(&mut self, requests: Sample) {
        let Some(known) = self.balancer(Metric::Requests) else { return };
        let is_newest = known.after(requests.at).iter().all(|later| later.value <= 0.0);
        if is_newest && requests.value >= FADED_REQUESTS_PER_SECOND {
            for (_, series) in self.balancer.iter_mut().filter(|(it, _)| **it != Metric::Errors) {
                series.retain(|sample| sample.at <= requests.at || sample.value > 0.0);
            }
        }
    }

    fn had_traffic_faded(&self, at: Timestamp) -> bool {
        let Some(requests) = self.balancer(Metric::Requests) else { return false };
        let samples = requests.samples();
        let earlier = &samples[..samples.partition_point(|sample| sample.at < at)];
        earlier.last().is_some_and(|sample| sample.value < FADED_REQUESTS_PER_SECOND)
    }

    fn add_zeros(&mut self, at: Timestamp) {
        for (metric, series) in &mut self.balancer {
            if *metric == Metric::Errors {
                continue;
            }
            let changed = series.merge([Sample { at, value: 0.0 }]);
            if changed {
                self.revision += 1;
            }
        }
    }

    pub(crate) fn first_refresh(&self) -> Option<Timestamp> {
        self.first_refresh
    }

    pub(crate) fn record_serving_count(&mut self, at: Timestamp, serving: usize) {
        if self.first_refresh.is_none() {
            self.first_refresh = Some(at);
        }

        let value = serving as f64;
        let is_new =
            self.serving_counts.last().is_none_or(|last| last.value.total_cmp(&value).is_ne());
        self.serving_counts.merge([Sample { at, value }]);
        if is_new {
            self.revision += 1;
        }
    }

    /// Remembers the counts of the health checks, whose results are forgotten sooner.
    pub(super) fn keep_healthy_counts(&mut self) {
        let counts = self.checks.count_healthy().into_iter();
        self.healthy_counts.merge(counts.map(|(at, count)| Sample { at, value: count as f64 }));
        if let Some(oldest) = last(self.healthy_counts.samples(), KEPT_RESPONSES).first() {
            self.healthy_counts.forget_before(oldest.at);
        }
    }

    /// Adds the numbers of healthy droplets before the first refresh to the serving counts.
    pub(crate) fn add_past_serving_counts(&mut self, healthy: BTreeMap<Timestamp, usize>) {
        let is_past = |at: &Timestamp| self.first_refresh.is_none_or(|first| *at < first);
        let past = healthy.into_iter().filter(|(at, _)| is_past(at));
        self.serving_counts.merge(past.map(|(at, count)| Sample { at, value: count as f64 }));
    }

    pub(crate) fn forget_before(&mut self, from: Timestamp) {
        let droplets = self.droplets.values_mut().flat_map(BTreeMap::values_mut);
        for series in droplets.chain(self.balancer.values_mut()).chain(self.own.values_mut()) {
            series.forget_before(from);
        }
        self.serving_counts.forget_before(from);
        self.checks.forget_before(from);

        self.droplets.retain(|_, metrics| metrics.values().any(|series| !series.is_empty()));
        self.stolen_percents.retain(|id, _| self.droplets.contains_key(id));
        self.fetched_at.retain(|_, fetched_at| *fetched_at >= from);
    }

    pub(crate) fn droplet(&self, id: DropletId, metric: Metric) -> Option<&Series> {
        self.droplets.get(&id)?.get(&metric)
    }

    pub(crate) fn balancer(&self, metric: Metric) -> Option<&Series> {
        self.balancer.get(&metric)
    }

    /// Returns the times of all samples after `since`, up to `until`.
    pub(crate) fn times(&self, since: Timestamp, until: Timestamp) -> BTreeSet<Timestamp> {
        let droplets = self.droplets.values().flat_map(BTreeMap::values);
        let mut times = BTreeSet::new();
        let mut previous: &[Sample] = &[];
        for series in droplets.chain(self.balancer.values()) {
            let samples = series.after(since);
            // Most series have the same times, and comparing them is cheaper than sorting them.
            let known = samples.iter().zip(previous).take_while(|(new, old)| new.at == old.at);
            let new = &samples[known.count()..];
            times.extend(new.iter().map(|sample| sample.at).filter(|at| *at <= until));
            previous = samples;
        }
        times
    }

    /// Returns the recent mean of each metric of a droplet.
    pub(crate) fn droplet_means(
        &self,
        id: DropletId,
        since: Timestamp,
        window: Duration,
    ) -> BTreeMap<Metric, Reading> {
        let Some(metrics) = self.droplets.get(&id) else { return BTreeMap::new() };

        let mut readings = BTreeMap::new();
        for (metric, series) in metrics {
            let reading = match metric {
                // The disk is read rarely, and scaling does not change its usage.
                Metric::Disk => {
                    series.last().map(|sample| Reading { value: sample.value, at: sample.at })
                }
                _ => series.recent_mean(since, window),
            };
            if let Some(reading) = reading {
                readings.insert(*metric, reading);
            }
        }
        readings
    }

    /// When the metrics of a droplet's agent were last fetched, even if the response was empty.
    pub(crate) fn fetched_at(&self, id: DropletId) -> Option<Timestamp> {
        self.fetched_at.get(&id).copied()
    }

    /// The time of the newest sample from a droplet's agent.
    pub(crate) fn last_agent_sample(&self, id: DropletId) -> Option<Timestamp> {
        let metrics = self.droplets.get(&id)?.iter().filter(|(metric, _)| is_from_agent(**metric));
        metrics.filter_map(|(_, series)| series.last()).map(|sample| sample.at).max()
    }

    /// Returns the recent mean of each metric of the load balancer. Requests are divided by the
    /// number of serving droplets.
    pub(crate) fn cluster_means(
        &self,
        since: Timestamp,
        window: Duration,
        serving: usize,
    ) -> BTreeMap<Metric, Reading> {
        let mut readings = BTreeMap::new();
        for (metric, series) in &self.balancer {
            let Some(mut reading) = series.recent_mean(since, window) else { continue };
            if *metric == Metric::Requests {
                if serving == 0 {
                    continue;
                }
                reading.value /= serving as f64;
            }
            readings.insert(*metric, reading);
        }
        readings
    }

    /// Increases whenever samples change.
    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    pub fn droplets(&self) -> &BTreeMap<DropletId, BTreeMap<Metric, Series>> {
        &self.droplets
    }

    /// The number of serving droplets at each refresh. Before the first one, it comes from the
    /// health checks.
    pub fn serving_counts(&self) -> &Series {
        &self.serving_counts
    }

    /// Returns one series per metric: the mean over all droplets with a sample, or the load
    /// balancer's value.
    pub fn cluster_series(&self) -> BTreeMap<Metric, Series> {
        let mut cluster = BTreeMap::new();
        for metric in Metric::ALL {
            if let Some(series) = self.mean_of_droplets(metric) {
                cluster.insert(metric, series);
            }
        }

        for (metric, series) in self.balancer.iter().chain(&self.own) {
            let samples =
                series.samples().iter().filter_map(|sample| self.per_droplet(*metric, *sample));
            cluster.insert(*metric, Series::new(samples));
        }
        cluster
    }

    fn mean_of_droplets(&self, metric: Metric) -> Option<Series> {
        let all_series = self.droplets.values().filter_map(|metrics| metrics.get(&metric));
        let mut samples: Vec<Sample> = all_series.flat_map(Series::samples).copied().collect();
        if samples.is_empty() {
            return None;
        }

        // Each droplet's samples are already in order, which makes this sort fast.
        samples.sort_by_key(|sample| sample.at);
        Some(Series::new(samples.chunk_by(|sample, next| sample.at == next.at).map(mean)))
    }

    /// Divides a total by the number of droplets that were serving. Other values stay as they are.
    fn per_droplet(&self, metric: Metric, sample: Sample) -> Option<Sample> {
        if !metric.is_total() {
            return Some(sample);
        }
        Some(Sample { value: sample.value / self.serving_count_at(sample.at)?, ..sample })
    }

    /// Returns the number of droplets that were serving at a time. For times before the first
    /// refresh, counts the droplets that have a sample.
    pub(super) fn serving_count_at(&self, at: Timestamp) -> Option<f64> {
        let counts = self.serving_counts.samples();
        let earlier = &counts[..counts.partition_point(|count| count.at <= at)];
        let count = match earlier.last() {
            Some(latest) => latest.value,
            None => self.count_droplets_with_sample(at) as f64,
        };
        (count > 0.0).then_some(count)
    }

    fn count_droplets_with_sample(&self, at: Timestamp) -> usize {
        self.droplets
            .values()
            .filter(|metrics| metrics.values().any(|series| has_sample(series, at)))
            .count()
    }
}

fn has_sample(series: &Series, at: Timestamp) -> bool {
    series.samples().binary_search_by_key(&at, |sample| sample.at).is_ok()
}

/// Returns the mean of samples with the same time. There must be at least one.
fn mean(samples: &[Sample]) -> Sample {
    let sum: f64 = samples.iter().map(|sample| sample.value).sum();
    Sample { at: samples[0].at, value: sum / samples.len() as f64 }
}

/// Returns true if a metric needs the agent on the droplet. DigitalOcean measures bandwidth outside
/// the droplet.
fn is_from_agent(metric: Metric) -> bool {
    match metric.source() {
        Source::Droplet(series) => !series.contains(&DropletSeries::PublicOutbound),
        Source::LoadBalancer(_) | Source::Own => false,
    }
}
