//! Calculates the past load of a cluster. It only depends on what the API returns now, so a new
//! observer gets the same result as one that has run for an hour.

use std::collections::BTreeMap;
use std::iter;
use std::time::Duration;

use jiff::Timestamp;

use crate::control::observe::Samples;
use crate::control::observe::health::Graded;
use crate::io::cloud::Window;
use crate::model::cluster::{
    Estimate, LoadSample, Member, Metric, Observation, Role, Sample, ScalingRecord, Scope, Timing,
    elapsed, median, quantile,
};
use crate::model::policy::cap_load_averages;
use crate::model::policy::rule::target::is_saturated;

/// Returns the load in each step between two times. Droplets that were deleted since count as
/// serving, but their data is missing.
pub fn calculate(
    observation: &Observation,
    samples: &Samples,
    records: &[ScalingRecord],
    metrics: &[Metric],
    step: Duration,
    window: Window,
) -> Vec<LoadSample> {
    let members = observation
        .members
        .iter()
        .map(|member| CheckedMember { member, results: samples.checks.grades(&member.droplet) });
    let past = Past {
        observation,
        samples,
        records: if observation.load_balancer.is_some() { records } else { &[] },
        members: members.collect(),
        healthy_counts: samples.checks.count_healthy(),
        preparation_time: observation.preparation_time(),
        step,
    };

    let mut loads = Vec::new();
    for at in samples.times(window.start, window.end) {
        loads.extend(past.load(at, metrics, step, &loads));
    }
    loads
}

/// Returns samples that only have the number of droplets, up to where the metrics begin.
pub fn counts_before(samples: &Samples, end: Timestamp) -> Vec<LoadSample> {
    let counts = samples.healthy_counts.samples().iter().take_while(|count| count.at <= end);
    let without_metrics = |count: &Sample| LoadSample {
        at: count.at,
        serving: count.value,
        reporting: 0,
        missing: 0,
        values: BTreeMap::new(),
    };
    counts.map(without_metrics).collect()
}

/// How far the work may be from what was expected of it, before that expectation counts as wrong.
const TOLERANCE: f64 = 1.1;

/// How many earlier samples are used to estimate the CPU work per request.
const REFERENCE_SAMPLES: usize = 5;

/// A clone is warming up if it exceeds all older droplets by this factor within its first steps.
const WARM_UP_EXCESS: f64 = 1.25;
const WARM_UP_STEPS: u32 = 4;

/// A droplet with the results of its health check.
struct CheckedMember<'a> {
    member: &'a Member,
    results: Vec<Graded>,
}

struct Past<'a> {
    observation: &'a Observation,
    samples: &'a Samples,
    /// The scaling records, the newest last. Empty for queue workers, which leave long after the
    /// record of their removal.
    records: &'a [ScalingRecord],
    members: Vec<CheckedMember<'a>>,
    /// The number of healthy droplets at each time, including those that were deleted since.
    healthy_counts: BTreeMap<Timestamp, usize>,
    preparation_time: Duration,
    step: Duration,
}

impl Past<'_> {
    fn load(
        &self,
        at: Timestamp,
        metrics: &[Metric],
        step: Duration,
        earlier: &[LoadSample],
    ) -> Option<LoadSample> {
        let start = at.checked_sub(step).ok()?;
        // Without health checks or a record, the number of droplets before a scaling is unknown.
        let precedes_scaling =
            self.observation.last_scaled_at().is_some_and(|scaled_at| at < scaled_at);
        if precedes_scaling
            && !self.healthy_counts.contains_key(&at)
            && self.records_after(at).is_empty()
        {
            return None;
        }

        let sampled: Vec<_> = self
            .members
            .iter()
            .filter(|checked| checked.member.is_sampled && self.served(checked, at))
            .collect();
        // A droplet that joined during the step would lower the mean.
        let settled: Vec<_> =
            sampled.iter().copied().filter(|checked| self.served(checked, start)).collect();
        let measured = if settled.is_empty() { &sampled } else { &settled };

        let reported = self.estimates(metrics, measured, start, at);
        let serving = match self.count_beside_full_droplet(&sampled, measured, at) {
            Some(count) => count,
            None => self.mean_count(start, at, &reported, earlier),
        };
        let values = Self::with_requests_per_droplet(reported, serving);
        if values.is_empty() {
            return None;
        }

        let reporting =
            sampled.iter().filter(|checked| self.reports_all(checked.member, metrics, at)).count();
        Some(LoadSample { at, serving, reporting, missing: sampled.len() - reporting, values })
    }

    /// The load balancer reports the requests of all droplets together. If none serves, the
    /// requests per droplet are unknown.
    fn with_requests_per_droplet(
        mut values: BTreeMap<Metric, Estimate>,
        serving: f64,
    ) -> BTreeMap<Metric, Estimate> {
        let Some(total) = values.remove(&Metric::Requests) else { return values };
        if serving > 0.0 {
            values.insert(Metric::Requests, Estimate::exact(total.value / serving));
        }
        values
    }

    /// Returns the value of each metric that is known at a time.
    fn estimates(
        &self,
        metrics: &[Metric],
        measured: &[&CheckedMember<'_>],
        start: Timestamp,
        at: Timestamp,
    ) -> BTreeMap<Metric, Estimate> {
        let mut estimates = BTreeMap::new();
        for &metric in metrics {
            let estimate = match metric.scope() {
                Scope::Droplet => self.estimate_mean(metric, measured, start, at),
                Scope::LoadBalancer => {
                    let value = self.samples.balancer(metric).and_then(|series| series.at(at));
                    value.map(Estimate::exact)
                }
                Scope::Own => None,
            };
            if let Some(estimate) = estimate
                && estimate.value.is_finite()
            {
                estimates.insert(metric, estimate);
            }
        }
        estimates
    }

    fn estimate_mean(
        &self,
        metric: Metric,
        measured: &[&CheckedMember<'_>],
        start: Timestamp,
        at: Timestamp,
    ) -> Option<Estimate> {
        let value_of =
            |it: &&CheckedMember<'_>| self.value_without_warm_up(it.member, measured, metric, at);
        let mut values: Vec<f64> = measured.iter().filter_map(value_of).collect();
        if metric == Metric::Load && self.observation.load_balancer.is_some() {
            cap_load_averages(&mut values);
        }
        if !self.reads_all() {
            return Estimate::from_sample(&values, self.count(at));
        }

        // Deleted droplets have no samples. They count as usual ones, because the mean of the rest
        // would give them a part of one droplet's own work. While connections stay on the older
        // droplets, even the median is too high.
        let deleted = self.count(start).min(self.count(at)).saturating_sub(measured.len());
        if let Some(usual) = quantile(values.iter().copied(), 25) {
            values.extend(iter::repeat_n(usual, deleted));
        }
        // There is no larger population, and so no margin of error.
        Estimate::from_sample(&values, 0)
    }

    /// A new clone gets no more requests than the others. If it is far busier, it is filling its caches,
    /// and counts like the busiest of them. A release has to see what its new version needs.
    fn value_without_warm_up(
        &self,
        member: &Member,
        measured: &[&CheckedMember<'_>],
        metric: Metric,
        at: Timestamp,
    ) -> Option<f64> {
        let value = self.value(member, metric, at)?;
        let is_new = |it: &Member| elapsed(self.assumed_start(it), at) < self.step * WARM_UP_STEPS;
        let is_balanced =
            self.observation.load_balancer.is_some() && self.observation.releasing.is_none();
        if !is_balanced || !matches!(metric, Metric::Cpu | Metric::Load) || !is_new(member) {
            return Some(value);
        }

        let others = measured.iter().map(|checked| checked.member);
        let peers =
            others.filter(|it| !is_new(it) && it.droplet.size.vcpus <= member.droplet.size.vcpus);
        match peers.filter_map(|peer| self.value(peer, metric, at)).reduce(f64::max) {
            Some(busiest) if value > busiest * WARM_UP_EXCESS => Some(busiest),
            _ => Some(value),
        }
    }

    fn reads_all(&self) -> bool {
        self.members.iter().all(|checked| checked.member.is_sampled)
    }

    /// Returns how many droplets a single full CPU stands for, while new ones are not in the mean.
    /// They may be idle, as beside a backup, so they only count once they have shown much work.
    fn count_beside_full_droplet(
        &self,
        sampled: &[&CheckedMember<'_>],
        measured: &[&CheckedMember<'_>],
        at: Timestamp,
    ) -> Option<f64> {
        let usages = |droplets: &[&CheckedMember<'_>]| -> Vec<f64> {
            droplets.iter().filter_map(|it| self.value(it.member, Metric::Cpu, at)).collect()
        };
        let [usage] = usages(measured)[..] else { return None };
        let has_new_droplets = sampled.len() > 1 && sampled.len() == self.count(at);
        if !is_saturated(Metric::Cpu, usage) || !has_new_droplets {
            return None;
        }
        let busy = usages(sampled).into_iter().filter(|other| *other >= usage / 2.0);
        Some(busy.sum::<f64>() / usage)
    }

    fn reports_all(&self, member: &Member, metrics: &[Metric], at: Timestamp) -> bool {
        metrics
            .iter()
            .filter(|metric| metric.scope() == Scope::Droplet)
            .all(|metric| self.value(member, *metric, at).is_some())
    }

    /// Estimates how many droplets shared the work of a step.
    ///
    /// Health checks only give the counts at the start and the end of the step. Their midpoint
    /// overstates the work if droplets joined late. So it is only the fallback, for when the
    /// measured load implies no plausible count.
    fn mean_count(
        &self,
        start: Timestamp,
        at: Timestamp,
        values: &BTreeMap<Metric, Estimate>,
        earlier: &[LoadSample],
    ) -> f64 {
        let before = self.count(start);
        let after = self.count(at);
        if before == after {
            return after as f64;
        }

        let fewest = before.min(after) as f64;
        let most = before.max(after) as f64;
        let plausible = fewest / TOLERANCE..=most * TOLERANCE;
        match self.explaining_count(at, values, earlier) {
            Some(count) if fewest > 0.0 && plausible.contains(&count) => count.clamp(fewest, most),
            _ => fewest.midpoint(most),
        }
    }

    /// Returns the number of droplets among which the expected work gives the measured mean.
    fn explaining_count(
        &self,
        at: Timestamp,
        values: &BTreeMap<Metric, Estimate>,
        earlier: &[LoadSample],
    ) -> Option<f64> {
        let metric = if values.contains_key(&Metric::Cpu) { Metric::Cpu } else { Metric::Load };
        let mean = values.get(&metric)?;
        if is_saturated(metric, mean.value) {
            return None;
        }

        if metric == Metric::Cpu
            && let Some(work) = self.work_by_requests(at, earlier)
        {
            return Some(work / mean.value);
        }
        let previous = earlier.last()?;
        let previous_work = total_work(previous, metric)?;
        Some(previous_work * self.growth_of_requests(previous.at, at) / mean.value)
    }

    /// Returns by which factor the requests have clearly risen, or else 1. Taking the work for steady
    /// would explain a spike by the droplets that have left.
    fn growth_of_requests(&self, earlier: Timestamp, at: Timestamp) -> f64 {
        let rate = |at| self.samples.balancer(Metric::Requests)?.at(at).filter(|rate| *rate > 0.0);
        match (rate(earlier), rate(at)) {
            (Some(before), Some(now)) if now > before * TOLERANCE => now / before,
            _ => 1.0,
        }
    }

    /// Returns the CPU usage that the requests of a step have probably caused, on all droplets.
    fn work_by_requests(&self, at: Timestamp, earlier: &[LoadSample]) -> Option<f64> {
        let requests = self.samples.balancer(Metric::Requests)?;
        let rate = |at| requests.at(at).filter(|rate| *rate > 0.0);

        let per_request =
            |sample: &LoadSample| Some(total_work(sample, Metric::Cpu)? / rate(sample.at)?);
        let ratios = earlier.iter().rev().filter_map(per_request).take(REFERENCE_SAMPLES);
        Some(median(ratios)? * rate(at)?)
    }

    fn value(&self, member: &Member, metric: Metric, at: Timestamp) -> Option<f64> {
        self.samples.droplet(member.droplet.id, metric)?.at(at)
    }

    /// Returns the number of serving droplets. Only the scaling records know those that were deleted,
    /// if their health is missing or lingers.
    fn count(&self, at: Timestamp) -> usize {
        if let Some(&reported) = self.healthy_counts.get(&at) {
            return self.most_after_removal(at).map_or(reported, |most| reported.min(most));
        }

        let present = self.members.iter().filter(|member| self.served(member, at)).count();
        let later = self.records_after(at);
        let Some(next) = later.first() else { return present };
        let removed: usize = later.iter().map(|record| record.from.saturating_sub(record.to)).sum();
        next.from.clamp(present, present + removed)
    }

    /// Returns the records that have had no effect by this time. Droplets leave a moment after theirs.
    fn records_after(&self, at: Timestamp) -> &[ScalingRecord] {
        let first = self.records.partition_point(|record| elapsed(record.at, at) > self.step / 4);
        &self.records[first..]
    }

    /// Returns how many droplets can have served, if some were removed shortly before this time.
    fn most_after_removal(&self, at: Timestamp) -> Option<usize> {
        let earlier = &self.records[..self.records.len() - self.records_after(at).len()];
        let removal = earlier.last().filter(|record| record.to < record.from)?;
        if elapsed(removal.at, at) > self.step * Timing::LONGEST_DELAY_STEPS {
            return None;
        }

        // The removal may have failed, and a release has more droplets than its records count.
        let staying = self.members.iter().filter(|it| it.member.attached && self.served(it, at));
        Some(staying.count().max(removal.to))
    }

    /// Returns true if a droplet was serving at a time. If there are no health checks from that
    /// time, a droplet that serves now is assumed to have served since it could be ready.
    fn served(&self, checked: &CheckedMember<'_>, at: Timestamp) -> bool {
        if self.healthy_counts.contains_key(&at) {
            let index = checked.results.binary_search_by_key(&at, |result| result.at);
            index.is_ok_and(|index| checked.results[index].grade.is_healthy())
        } else {
            let member = checked.member;
            let serves = member.serves() || self.observation.serves_while_stuck(member);
            serves && self.assumed_start(member) < at
        }
    }

    /// Estimates when a droplet started to serve, erring on the late side. A clone that is counted
    /// before it has joined would multiply the load of the others, and cause needless additions.
    fn assumed_start(&self, member: &Member) -> Timestamp {
        let observation = self.observation;
        if member.role != Role::Clone || observation.load_balancer.is_none() {
            return member.droplet.created_at;
        }
        let booted_at = observation.booted_at(member);
        booted_at.checked_add(self.preparation_time + self.step).unwrap_or(booted_at)
    }
}

/// Returns the sum of a metric over all droplets, unless saturation hides a part of it.
fn total_work(sample: &LoadSample, metric: Metric) -> Option<f64> {
    let mean = sample.values.get(&metric)?.value;
    if is_saturated(metric, mean) { None } else { Some(mean * sample.serving) }
}
