//! Says whether a cluster can spare some droplets: how busy the processors of the rest would be.
//!
//! Releases, series and the plans for single droplets all ask this, and differ in what they do with
//! the answer. Being above a target, or slow, is no overload.

use std::fmt;

use super::Policy;
use super::diagnosis::HARMLESS_ERROR_SHARE;
use super::estimate::SharedLoad;
use super::target::is_saturated;
use crate::model::cluster::{DropletId, FEW_ERRORS, Member, Metric, Observation, elapsed, plural};
use crate::util::sort::Sort;

/// From this CPU usage on, responses get slow, and a small rise makes requests fail.
pub(crate) const TIGHT_CPU_PERCENT: f64 = 90.0;
const FULL_CPU_PERCENT: f64 = 100.0;

/// A full processor reads a little less than 100%.
const FULL_READING_PERCENT: f64 = 98.0;

/// Equal droplets differ by less than this, so more than that is a job of the droplet's own.
const LEAST_JOB_PERCENT: f64 = 15.0;

/// A droplet's readings show its share of the traffic once it has run for this many steps.
const SETTLING_STEPS: u32 = 5;

/// The CPU usage behind a load balancer, before and after some droplets leave.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct RemainingLoad {
    /// The mean over the droplets that serve now.
    pub now_percent: f64,
    /// That of the busiest droplet that remains. Above 100, requests fail.
    pub after_percent: f64,
    /// The same if all work were shared alike, which can be compared with an earlier mean.
    pub shared_percent: f64,
    /// The part of `after_percent` that is a job of that droplet, so no other one can take it.
    job_percent: f64,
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
        let serving: Vec<&Member> = observation.serving().collect();
        let growth = measured.serving / staying.len() as f64;
        let shared_percent = measured.mean * size_factor(&serving, &staying) * growth;
        let mut load = Self {
            now_percent,
            after_percent: shared_percent,
            shared_percent,
            job_percent: 0.0,
            remaining: staying.len(),
        };

        if let Some(busiest) = BusiestDroplet::find(&serving, observation, policy) {
            let is_staying = !leaving.contains(&busiest.id);
            let is_full = is_saturated(Metric::Cpu, busiest.percent);
            let by_requests =
                busiest.others_percent * size_factor(&busiest.others, &staying) * growth;

            if is_full && !(is_staying && do_requests_fail(observation, policy)) {
                // A runaway program leaves with its droplet, and a backup gives way to requests.
                return Some(Self {
                    after_percent: by_requests,
                    shared_percent: by_requests,
                    ..load
                });
            }
            if is_staying {
                let with_job = busiest.percent + busiest.usual_percent * (growth - 1.0);
                let least = if is_full { FULL_CPU_PERCENT } else { 0.0 };
                if with_job.max(least) > load.after_percent {
                    load.after_percent = with_job.max(least);
                    load.job_percent = busiest.percent - busiest.usual_percent;
                }
            }
        }

        // Full processors hide a part of the load, so droplets that came since may not be enough.
        if is_saturated(Metric::Cpu, measured.mean) {
            let is_full = measured.mean >= FULL_READING_PERCENT;
            let least = if is_full { FULL_CPU_PERCENT } else { measured.mean };
            load.after_percent = load.after_percent.max(least);
            load.shared_percent = load.shared_percent.max(least);
        }
        Some(load)
    }

    /// Returns it with this many times the CPU usage afterwards.
    pub fn scaled(self, factor: f64) -> Self {
        Self { after_percent: self.after_percent * factor, ..self }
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
        let shared_work = (self.after_percent - self.job_percent) * self.remaining as f64;
        let full_droplets = shared_work / (FULL_CPU_PERCENT - self.job_percent);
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
        let after = Metric::Cpu.format(self.after_percent);
        let has_job = self.job_percent > 0.0 && self.remaining > 1;
        let droplets = if has_job { format!("the busiest of {rest}") } else { rest };
        if self.is_overloaded() {
            write!(f, "CPU is {now} now, and {droplets} would be overloaded")
        } else {
            write!(f, "CPU is {now} now, and would be {after} on {droplets}")
        }
    }
}

/// A droplet that is clearly busier than the others. All get the same share of the requests, so the
/// difference is work of its own.
struct BusiestDroplet<'a> {
    id: DropletId,
    percent: f64,
    /// What its share of the requests needs of its processors.
    usual_percent: f64,
    /// The other droplets whose usage is known, and their mean.
    others: Vec<&'a Member>,
    others_percent: f64,
}

impl<'a> BusiestDroplet<'a> {
    fn find(serving: &[&'a Member], observation: &Observation, policy: &Policy) -> Option<Self> {
        let with_usage = |member: &&'a Member| {
            let reading = member.readings.get(&Metric::Cpu)?;
            let is_fresh = reading.age(observation.at) <= policy.stale_after;
            let age = elapsed(observation.booted_at(member), reading.at);
            let is_settled = age >= policy.metrics_step * SETTLING_STEPS;
            (is_fresh && is_settled).then_some((*member, reading.value))
        };
        let mut usages: Vec<(&Member, f64)> = serving.iter().filter_map(with_usage).collect();
        usages.stable_sort_by(|(_, left), (_, right)| left.total_cmp(right));
        let (busiest, percent) = usages.pop()?;
        let (_, second_percent) = *usages.last()?;
        if is_saturated(Metric::Cpu, second_percent) {
            return None;
        }

        // A droplet that was just out for a reboot reads too low, so the higher median counts.
        let (median, median_percent) = usages[usages.len() / 2];
        let usual_percent = median_percent * size_factor(&[median], &[busiest]);
        if percent - usual_percent < LEAST_JOB_PERCENT {
            return None;
        }

        let sum: f64 = usages.iter().map(|(_, percent)| percent).sum();
        Some(Self {
            id: busiest.droplet.id,
            percent,
            usual_percent,
            others_percent: sum / usages.len() as f64,
            others: usages.into_iter().map(|(member, _)| member).collect(),
        })
    }
}

/// Returns true if the newest responses are known, and have more than a few server errors.
fn do_requests_fail(observation: &Observation, policy: &Policy) -> bool {
    let of_trial = observation.trial.as_ref().and_then(|trial| trial.since.last());
    let of_cluster = observation.responses.as_ref().and_then(|responses| responses.last());
    of_trial.or(of_cluster).is_some_and(|newest| {
        elapsed(newest.at, observation.at) <= policy.stale_after
            && newest.server_errors >= FEW_ERRORS
            && newest.error_share() > HARMLESS_ERROR_SHARE
    })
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
