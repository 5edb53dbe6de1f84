//! Finds the droplets that are clearly busier than the others. All get the same share of the
//! requests, so the difference is a job of their own.

use super::levels::NOTABLE_EXCESS_PERCENT;
use crate::model::cluster::{DropletId, Member, Metric, Observation, elapsed};
use crate::model::policy::Policy;
use crate::model::policy::rule::target::is_saturated;

/// A droplet's readings show its share of the traffic once it has run for this many steps.
const SETTLING_STEPS: u32 = 5;

pub(super) struct DropletWithJob {
    pub id: DropletId,
    pub percent: f64,
    /// The CPU usage that the droplet's share of the requests explains.
    pub requests_percent: f64,
}

impl DropletWithJob {
    pub fn is_full(&self) -> bool {
        is_saturated(Metric::Cpu, self.percent)
    }
}

pub(super) struct UnevenLoad<'a> {
    /// The droplets that are clearly busier than the others, the busiest last.
    pub with_jobs: Vec<DropletWithJob>,
    /// The other droplets whose CPU usage is known, and their mean.
    pub others: Vec<&'a Member>,
    pub others_percent: f64,
}

impl<'a> UnevenLoad<'a> {
    /// Finds the droplets with jobs. `None` if several are full, which suggests high traffic.
    pub fn find(observation: &'a Observation, policy: &Policy) -> Option<Self> {
        let with_usage = |member| Some((member, settled_usage(member, observation, policy)?));
        let mut usages: Vec<(&Member, f64)> =
            observation.serving().filter_map(with_usage).collect();
        usages.sort_by(|(_, left), (_, right)| left.total_cmp(right));

        let (_busiest, rest) = usages.split_last()?;
        let (_, second_percent) = *rest.last()?;
        if is_saturated(Metric::Cpu, second_percent) {
            return None;
        }
        // A droplet that was just out for a reboot reads too low, so the higher median counts.
        let (median, median_percent) = rest[rest.len() / 2];

        let mut with_jobs = Vec::new();
        let mut others = Vec::new();
        let mut others_sum = 0.0;
        for (member, percent) in usages {
            let requests_percent = median_percent * size_factor(&[median], &[member]);
            if percent - requests_percent >= NOTABLE_EXCESS_PERCENT {
                with_jobs.push(DropletWithJob { id: member.droplet.id, percent, requests_percent });
            } else {
                others.push(member);
                others_sum += percent;
            }
        }
        Some(Self { with_jobs, others_percent: others_sum / others.len() as f64, others })
    }
}

fn settled_usage(member: &Member, observation: &Observation, policy: &Policy) -> Option<f64> {
    let reading = member.readings.get(&Metric::Cpu)?;
    let is_fresh = reading.age(observation.at) <= policy.stale_after;
    let age = elapsed(observation.booted_at(member), reading.at);
    let is_settled = age >= policy.metrics_step * SETTLING_STEPS;
    (is_fresh && is_settled).then_some(reading.value)
}

/// Returns how much busier than the mean of `measured` the smallest staying droplet is.
pub(super) fn size_factor(measured: &[&Member], staying: &[&Member]) -> f64 {
    let slowness = |member: &&Member| 1.0 / f64::from(member.droplet.size.vcpus.max(1));
    let mean = measured.iter().map(slowness).sum::<f64>() / measured.len() as f64;
    staying.iter().map(slowness).fold(0.0, f64::max) / mean
}
