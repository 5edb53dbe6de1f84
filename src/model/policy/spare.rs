//! Says whether a cluster can spare some droplets: how busy the processors of the rest would be.
//!
//! Releases, series and the plans for single droplets all ask this, and differ in what they do with
//! the answer. Being above a target, or slow, is no overload.

use std::fmt;

use super::Policy;
use super::estimate::SharedLoad;
use super::target::is_saturated;
use crate::model::cluster::{DropletId, Member, Metric, Observation, elapsed, plural};

/// From this CPU usage on, responses get slow, and a small rise makes requests fail.
pub(crate) const TIGHT_CPU_PERCENT: f64 = 90.0;
const FULL_CPU_PERCENT: f64 = 100.0;

/// A droplet's readings show its share of the traffic once it has run for this many steps.
const SETTLING_STEPS: u32 = 5;

/// The CPU usage behind a load balancer, before and after some droplets leave.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct RemainingLoad {
    /// The mean over the droplets that serve now.
    pub now_percent: f64,
    /// That of the smallest droplets that remain. Above 100, requests fail.
    pub after_percent: f64,
    /// How many droplets would still serve.
    pub remaining: usize,
}

impl RemainingLoad {
    /// Returns `None` without a load balancer or fresh data, and if none of these droplets serves,
    /// or no other one.
    pub fn without(
        leaving: &[DropletId],
        observation: &Observation,
        policy: &Policy,
    ) -> Option<Self> {
        // Queue workers are meant to use their processors fully.
        observation.load_balancer.as_ref()?;
        let (going, staying): (Vec<&Member>, Vec<&Member>) =
            observation.serving().partition(|member| leaving.contains(&member.droplet.id));
        if going.is_empty() || staying.is_empty() {
            return None;
        }

        let measured = SharedLoad::measure(Metric::Cpu, observation, policy)?;
        let now_percent = measured.mean_with(going.len() + staying.len()).min(FULL_CPU_PERCENT);
        let usual_percent = match usage_beside_runaway(&going, &staying, observation, policy) {
            Some(percent) => percent * size_factor(&staying, &staying),
            None => {
                measured.mean * size_factor(&observation.serving().collect::<Vec<_>>(), &staying)
            }
        };
        let mut after_percent = usual_percent * measured.serving / staying.len() as f64;

        // Full processors hide a part of the load, so droplets that came since may not be enough.
        if is_saturated(Metric::Cpu, measured.mean) {
            after_percent = after_percent.max(measured.mean);
        }
        Some(Self { now_percent, after_percent, remaining: staying.len() })
    }

    pub fn is_tight(&self) -> bool {
        self.after_percent >= TIGHT_CPU_PERCENT
    }

    pub fn is_overloaded(&self) -> bool {
        self.after_percent >= FULL_CPU_PERCENT
    }

    /// Returns how many more droplets would have to remain so that none is overloaded.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a small count")]
    pub fn missing_droplets(&self) -> usize {
        let full_droplets = self.after_percent * self.remaining as f64 / FULL_CPU_PERCENT;
        (full_droplets as usize + 1).saturating_sub(self.remaining)
    }

    /// Returns the warning for a plan, if the remaining droplets would be too busy.
    pub fn warning(&self) -> Option<String> {
        if self.is_overloaded() {
            return Some(format!("requests may fail: {self}"));
        }
        self.is_tight().then(|| format!("responses may get slow: {self}"))
    }

    /// Describes it in a clause without a capital letter or full stop.
    pub fn describe(&self) -> String {
        self.to_string()
    }
}

impl fmt::Display for RemainingLoad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let now = Metric::Cpu.format(self.now_percent);
        let rest = plural(self.remaining, "droplet");
        if self.is_overloaded() {
            write!(f, "CPU is {now} now, and {rest} would be overloaded")
        } else {
            let after = Metric::Cpu.format(self.after_percent);
            write!(f, "CPU is {now} now, and would be {after} on {rest}")
        }
    }
}

/// Returns the mean of the staying droplets if the only full droplet leaves. All get the same share
/// of the requests, so what fills that one leaves with it.
fn usage_beside_runaway(
    going: &[&Member],
    staying: &[&Member],
    observation: &Observation,
    policy: &Policy,
) -> Option<f64> {
    let usage = |member: &Member| {
        let reading = member.readings.get(&Metric::Cpu)?;
        let is_fresh = reading.age(observation.at) <= policy.stale_after;
        let age = elapsed(observation.booted_at(member), reading.at);
        let is_settled = age >= policy.metrics_step * SETTLING_STEPS;
        (is_fresh && is_settled).then_some(reading.value)
    };
    let is_full = |percent: &f64| is_saturated(Metric::Cpu, *percent);

    let [runaway] = going else { return None };
    let others: Vec<f64> = staying.iter().map(|member| usage(member)).collect::<Option<_>>()?;
    if !is_full(&usage(runaway)?) || others.iter().any(is_full) {
        return None;
    }
    Some(others.iter().sum::<f64>() / others.len() as f64)
}

/// Returns how much busier than the mean of `measured` the smallest staying droplet is.
fn size_factor(measured: &[&Member], staying: &[&Member]) -> f64 {
    let slowness = |member: &&Member| 1.0 / f64::from(member.droplet.size.vcpus.max(1));
    let mean = measured.iter().map(slowness).sum::<f64>() / measured.len() as f64;
    staying.iter().map(slowness).fold(0.0, f64::max) / mean
}

/// Returns the CPU usage of the smallest of these droplets, given their mean.
pub(crate) fn usage_of_smallest(mean_percent: f64, droplets: &[&Member]) -> f64 {
    if droplets.is_empty() { mean_percent } else { mean_percent * size_factor(droplets, droplets) }
}
