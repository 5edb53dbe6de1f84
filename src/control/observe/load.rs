//! Calculates the past load of a cluster. It only depends on what the API returns now, so a new
//! observer gets the same result as one that has run for an hour.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::Samples;
use crate::model::cluster::{Estimate, LoadSample, Member, Metric, Observation, Scope, Series};
use crate::model::policy::target::is_saturated;

/// Returns the load in each step between two times. Droplets that were deleted since count as
/// serving, but their data is missing.
pub fn calculate(
    observation: &Observation,
    samples: &Samples,
    metrics: &[Metric],
    step: Duration,
    (since, until): (Timestamp, Timestamp),
) -> Vec<LoadSample> {
    let members =
        observation.members.iter().map(|member| (member, samples.checks.results(&member.droplet)));
    let past = Past {
        observation,
        samples,
        members: members.collect(),
        healthy_counts: samples.checks.count_healthy(),
    };

    let mut loads = Vec::new();
    for at in samples.times(since, until) {
        loads.extend(past.load(at, metrics, step, &loads));
    }
    loads
}

/// How far the work may be from what was expected of it, before that expectation counts as wrong.
const TOLERANCE: f64 = 1.1;

/// How many earlier samples tell the work that a request causes.
const REFERENCE_SAMPLES: usize = 5;

/// A droplet with the results of its health check.
type CheckedMember<'a> = (&'a Member, Option<&'a Series>);

struct Past<'a> {
    observation: &'a Observation,
    samples: &'a Samples,
    members: Vec<CheckedMember<'a>>,
    /// The number of healthy droplets at each time, including those that were deleted since.
    healthy_counts: BTreeMap<Timestamp, usize>,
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
        // Without health checks, the number of droplets before the last scaling is unknown.
        if !self.healthy_counts.contains_key(&at)
            && self.observation.last_scaled_at().is_some_and(|scaled_at| at < scaled_at)
        {
            return None;
        }
        let count = self.count(at);
        let read: Vec<_> =
            self.members.iter().filter(|m| m.0.is_sampled && self.served(m, at)).collect();
        // A droplet that joined during the step would lower the mean.
        let settled: Vec<_> =
            read.iter().copied().filter(|member| self.served(member, start)).collect();
        let measured = if settled.is_empty() { &read } else { &settled };
        let is_whole = self.members.iter().all(|(member, _)| member.is_sampled);
        let estimate = |metric: &Metric| {
            let estimate = match metric.scope() {
                Scope::Droplet => {
                    let values: Vec<f64> =
                        measured.iter().filter_map(|(m, _)| self.value(m, *metric, at)).collect();
                    Estimate::from_sample(&values, if is_whole { 0 } else { count })?
                }
                Scope::Own => return None,
                Scope::LoadBalancer => Estimate::exact(self.samples.balancer(*metric)?.at(at)?),
            };
            estimate.value.is_finite().then_some((*metric, estimate))
        };
        let mut values: BTreeMap<Metric, Estimate> = metrics.iter().filter_map(estimate).collect();

        let serving = self.mean_count(start, at, &values, earlier);
        if let Some(total) = values.remove(&Metric::Requests)
            && serving > 0.0
        {
            values.insert(Metric::Requests, Estimate::exact(total.value / serving));
        }

        let is_known = |member: &Member, metric: &Metric| {
            metric.scope() != Scope::Droplet || self.value(member, *metric, at).is_some()
        };
        let reporting =
            read.iter().filter(|(m, _)| metrics.iter().all(|metric| is_known(m, metric))).count();
        let missing = read.len() - reporting;
        (!values.is_empty()).then_some(LoadSample { at, serving, reporting, missing, values })
    }

    /// Estimates how many droplets shared the work of a step.
    ///
    /// Health checks only tell the numbers at both ends. Their middle would turn droplets that
    /// joined late into work that does not exist, so the number that explains the sample comes
    /// first.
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
        match self.explaining_count(at, values, earlier) {
            Some(count)
                if fewest > 0.0 && (fewest / TOLERANCE..=most * TOLERANCE).contains(&count) =>
            {
                count.clamp(fewest, most)
            }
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
        let (&metric, mean) =
            values.get_key_value(&Metric::Cpu).or(values.get_key_value(&Metric::Load))?;
        if is_saturated(metric, mean.value) {
            return None;
        }
        if metric == Metric::Cpu
            && let Some(work) = self.work_by_requests(at, earlier)
        {
            return Some(work / mean.value);
        }
        Some(total_work(earlier.last()?, metric)? / mean.value)
    }

    /// Returns the CPU usage that the requests of a step have probably caused, on all droplets.
    fn work_by_requests(&self, at: Timestamp, earlier: &[LoadSample]) -> Option<f64> {
        let requests = self.samples.balancer(Metric::Requests)?;
        let rate = |at| requests.at(at).filter(|rate| *rate > 0.0);

        let per_request =
            |sample: &LoadSample| Some(total_work(sample, Metric::Cpu)? / rate(sample.at)?);
        let mut ratios: Vec<f64> =
            earlier.iter().rev().filter_map(per_request).take(REFERENCE_SAMPLES).collect();
        ratios.sort_by(f64::total_cmp);
        let median = ratios.get(ratios.len() / 2)?;
        Some(median * rate(at)?)
    }

    fn value(&self, member: &Member, metric: Metric, at: Timestamp) -> Option<f64> {
        self.samples.droplet(member.droplet.id, metric)?.at(at)
    }

    fn count(&self, at: Timestamp) -> usize {
        let count_members = || self.members.iter().filter(|member| self.served(member, at)).count();
        self.healthy_counts.get(&at).copied().unwrap_or_else(count_members)
    }

    /// Returns true if a droplet was serving at a time. If there are no health checks from that
    /// time, a droplet that serves now is assumed to have served since its creation.
    fn served(&self, (member, checks): &CheckedMember<'_>, at: Timestamp) -> bool {
        if self.healthy_counts.contains_key(&at) {
            checks.and_then(|checks| checks.at(at)).is_some_and(|result| result > 0.0)
        } else {
            member.serves() && member.droplet.created_at < at
        }
    }
}

/// Returns the sum of a metric over all droplets, unless saturation hides a part of it.
fn total_work(sample: &LoadSample, metric: Metric) -> Option<f64> {
    let mean = sample.values.get(&metric)?.value;
    if is_saturated(metric, mean) { None } else { Some(mean * sample.serving) }
}
