//! Calculates the past load of a cluster. It only depends on what the API returns now, so a new observer gets the same
//! result as one that has run for an hour.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::Samples;
use crate::model::cluster::{Estimate, LoadSample, Member, Metric, Observation, Scope, Series};

/// Returns the load in each step between two times. Droplets that were deleted since count as serving, but their data is
/// missing.
pub fn calculate(
    observation: &Observation,
    samples: &Samples,
    metrics: &[Metric],
    step: Duration,
    (since, until): (Timestamp, Timestamp),
) -> Vec<LoadSample> {
    let members = observation.members.iter().map(|member| (member, samples.checks.results(&member.droplet)));
    let past =
        Past { observation, samples, members: members.collect(), healthy_counts: samples.checks.count_healthy() };
    samples.times(since, until).into_iter().filter_map(|at| past.load(at, metrics, step)).collect()
}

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
    fn load(&self, at: Timestamp, metrics: &[Metric], step: Duration) -> Option<LoadSample> {
        let start = at.checked_sub(step).ok()?;
        // Without health checks, the number of droplets before the last scaling is unknown.
        if !self.healthy_counts.contains_key(&at)
            && self.observation.last_scaled_at().is_some_and(|scaled_at| at < scaled_at)
        {
            return None;
        }
        let count = self.count(at);
        let serving = (self.count(start) + count) as f64 / 2.0;
        let read: Vec<_> = self.members.iter().filter(|m| m.0.is_sampled && self.served(m, at)).collect();
        // A droplet that joined during the step would lower the mean.
        let settled: Vec<_> = read.iter().copied().filter(|member| self.served(member, start)).collect();
        let measured = if settled.is_empty() { &read } else { &settled };
        let is_whole = self.members.iter().all(|(member, _)| member.is_sampled);
        let estimate = |metric: &Metric| {
            let estimate = match metric.scope() {
                Scope::Droplet => {
                    let values: Vec<f64> = measured.iter().filter_map(|(m, _)| self.value(m, *metric, at)).collect();
                    Estimate::from_sample(&values, if is_whole { 0 } else { count })?
                }
                Scope::Own => return None,
                Scope::LoadBalancer => {
                    let value = self.samples.balancer(*metric)?.at(at)?;
                    Estimate::exact(if *metric == Metric::Requests { value / serving } else { value })
                }
            };
            estimate.value.is_finite().then_some((*metric, estimate))
        };
        let values: BTreeMap<Metric, Estimate> = metrics.iter().filter_map(estimate).collect();
        let is_known = |member: &Member, metric: &Metric| {
            metric.scope() != Scope::Droplet || self.value(member, *metric, at).is_some()
        };
        let reporting = read.iter().filter(|(m, _)| metrics.iter().all(|metric| is_known(m, metric))).count();
        let missing = read.len() - reporting;
        (!values.is_empty()).then_some(LoadSample { at, serving, reporting, missing, values })
    }

    fn value(&self, member: &Member, metric: Metric, at: Timestamp) -> Option<f64> {
        self.samples.droplet(member.droplet.id, metric)?.at(at)
    }

    fn count(&self, at: Timestamp) -> usize {
        let count_members = || self.members.iter().filter(|member| self.served(member, at)).count();
        self.healthy_counts.get(&at).copied().unwrap_or_else(count_members)
    }

    /// Returns true if a droplet was serving at a time. If there are no health checks from that time, a droplet that serves now is
    /// assumed to have served since its creation.
    fn served(&self, (member, checks): &CheckedMember<'_>, at: Timestamp) -> bool {
        if self.healthy_counts.contains_key(&at) {
            checks.and_then(|checks| checks.at(at)).is_some_and(|result| result > 0.0)
        } else {
            member.serves() && member.droplet.created_at < at
        }
    }
}
