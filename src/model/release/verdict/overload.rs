//! Keeps the load from being blamed on a version. A bad sample only counts if the old droplets had
//! room at its time, if they got no more requests than when they had room, or if it points to the
//! version whatever the load. A good sample counts at any load.

use jiff::Timestamp;

use super::CHECKS;
use super::baseline::Baseline;
use crate::model::cluster::{LoadSample, Member, Metric, Responses, elapsed};
use crate::model::policy::evidence::levels::{BUSY_PERCENT, CROWDED_PERCENT, NEVER_IDLE_PERCENT};
use crate::model::policy::rule::target::is_saturated;
use crate::model::policy::usage_of_smallest;
use crate::model::release::Rollout;
use crate::model::release::step::pace::NOISE_PERCENT;

/// If new droplets are full while the old ones stay below this, the version needs more CPU.
const ROOMY_CPU_PERCENT: f64 = BUSY_PERCENT;

/// How many steps older than the responses a sample of the CPU usage may be to explain them.
const STALE_CPU_STEPS: u32 = 3;

/// The lowest CPU usage that reflects the requests. Below it, most is the system's own work.
const TELLING_CPU_PERCENT: f64 = 10.0;

/// A droplet that handles its requests does at least this share of another one's work.
const LEAST_SHARE_OF_WORK: f64 = 0.8;

/// How many samples of an overload a release waits through, which is an hour by default.
pub(super) const LONGEST_OVERLOAD_STEPS: usize = 30;

/// The samples of a trial, divided by what they say about the version.
#[derive(Debug, Default)]
pub(crate) struct SortedSamples {
    pub counted: Vec<Responses>,
    /// The times of the bad samples that the load explains.
    pub overloaded: Vec<Timestamp>,
    /// Whether the new droplets' whole share has failed in a sample that counts, and ever since.
    /// Errors that began before an overload are still those of the version.
    pub is_share_failing: bool,
}

impl SortedSamples {
    pub fn ends_with_overload(&self) -> bool {
        self.overloaded.last().copied() > self.counted.last().map(|sample| sample.at)
    }

    /// Returns for how many more samples a release waits for the overload to end.
    pub fn steps_left_to_wait(&self) -> usize {
        LONGEST_OVERLOAD_STEPS.saturating_sub(self.overloaded.len())
    }

    pub fn is_overload_lasting(&self) -> bool {
        self.ends_with_overload() && self.steps_left_to_wait() == 0
    }

    pub fn overloaded_since(&self, start: Timestamp) -> usize {
        self.overloaded.iter().filter(|at| **at >= start).count()
    }
}

/// How busy the old droplets were during a trial.
pub(crate) struct CanaryLoad<'a> {
    rollout: &'a Rollout<'a>,
    baseline: &'a Baseline<'a>,
    /// The number of new droplets, if those are full while the old ones have room.
    full_new_droplets: Option<f64>,
    has_full_old_droplet: bool,
    old_mean_percent: Option<f64>,
    /// The share of the droplets that were replaced although an overload left the canary unchecked.
    unchecked_share: f64,
}

impl<'a> CanaryLoad<'a> {
    pub fn new(rollout: &'a Rollout<'a>, baseline: &'a Baseline<'a>) -> Self {
        let (new, old): (Vec<&Member>, Vec<&Member>) =
            rollout.observation.serving().partition(|member| rollout.brings_version(member));
        let new_usages = cpu_readings(&new);
        let old_usages = cpu_readings(&old);

        let are_new_full = mean(&new_usages).is_some_and(is_full);
        let have_old_room = mean(&old_usages).is_some_and(|percent| percent <= ROOMY_CPU_PERCENT);
        Self {
            rollout,
            baseline,
            full_new_droplets: (are_new_full && have_old_room).then_some(new.len() as f64),
            unchecked_share: unchecked_share(rollout, new.len(), old.len()),
            old_mean_percent: mean(&old_usages).map(|percent| usage_of_smallest(percent, &old)),
            has_full_old_droplet: old_usages.into_iter().any(is_full),
        }
    }

    pub fn sort(&self, samples: &[Responses]) -> SortedSamples {
        let mut sorted = SortedSamples::default();
        for sample in samples {
            sorted.is_share_failing &= self.baseline.errors_reach_share(sample);
            let is_good = self.is_good(sample);
            let was_overloaded = sorted.ends_with_overload();

            let is_explained = || {
                let goes_on = was_overloaded && self.baseline.is_still_overloaded(sample);
                self.explains(sample) || (goes_on && !self.points_to_version(sample))
            };
            if is_good || sorted.is_share_failing || !is_explained() {
                sorted.is_share_failing |= !is_good && self.baseline.errors_match_share(sample);
                sorted.counted.push(*sample);
            } else {
                sorted.overloaded.push(sample.at);
            }
        }
        sorted
    }

    /// Returns true if a bad sample points to the new version rather than to the load. Any of these
    /// signs is enough:
    ///
    /// - Successful responses have fallen by about the share of the droplets that were replaced.
    /// - The new droplets' processors are full, while those of the old droplets have room.
    /// - About as many requests fail as the new droplets receive, while the old droplets cope.
    pub fn points_to_version(&self, sample: &Responses) -> bool {
        if self.baseline.has_lost_share(sample, self.unchecked_share) {
            return true;
        }
        let Some(old_percent) = self.old_usage_around(sample.at) else { return false };
        if self.full_new_droplets.is_some() && old_percent < CROWDED_PERCENT {
            return true;
        }

        // The old droplets' processors have room, but the application's workers are all busy.
        if old_percent < CROWDED_PERCENT && self.baseline.is_overloaded(sample) {
            return false;
        }

        let was_calm = self.rollout.usage_at_start().is_some_and(|it| it < CROWDED_PERCENT);
        let have_old_coped =
            !is_full(old_percent) || (was_calm && self.baseline.is_as_fast(sample));
        have_old_coped && self.baseline.errors_match_share(sample)
    }

    fn is_good(&self, sample: &Responses) -> bool {
        let are_old_full = self.old_usage_around(sample.at).is_some_and(is_full);
        let is_overloaded = are_old_full || self.baseline.is_overloaded(sample);
        if is_overloaded && self.baseline.may_hide_failing_share(sample) {
            return false;
        }
        // Several samples that are hardly worse can be suspicious together.
        self.baseline.compare(&[*sample; CHECKS]).is_none()
    }

    fn explains(&self, sample: &Responses) -> bool {
        if self.points_to_version(sample) {
            return false;
        }
        let are_old_crowded =
            self.old_usage_around(sample.at).is_some_and(|percent| self.lacks_room(percent));
        if are_old_crowded && self.can_traffic_crowd(sample) {
            return true;
        }
        // A droplet with a job of its own is the first to fail when it gets more requests.
        if self.has_full_old_droplet && self.baseline.has_load_risen(sample) {
            return true;
        }
        // Once droplets fail their check in turns, even a load that was fine overruns the others.
        if self.baseline.has_too_many_requests(sample)
            && self.baseline.have_queued(sample)
            && self.rollout.have_old_ones_failed(sample.at)
        {
            return true;
        }
        // Many applications are full before their processors are.
        self.baseline.is_overloaded(sample) || self.baseline.is_slow_at_untried_load(sample)
    }

    /// Returns true if each droplet gets more requests, or had hardly any room before the release.
    /// Otherwise it is the version that makes the old droplets work harder.
    fn can_traffic_crowd(&self, sample: &Responses) -> bool {
        let had_room =
            self.rollout.usage_at_start().is_some_and(|percent| percent < ROOMY_CPU_PERCENT);
        !had_room || self.baseline.has_load_risen(sample) || self.baseline.is_load_untried(sample)
    }

    /// Returns true if the processors had no moment left, so that every droplet had to drop requests.
    pub fn were_all_saturated(&self, sample: &Responses) -> bool {
        self.old_usage_around(sample.at).is_some_and(|percent| percent >= NEVER_IDLE_PERCENT)
    }

    /// Returns true if the old droplets were full, even if an idle canary lowers the mean.
    pub fn were_crowded(&self, sample: &Responses) -> bool {
        let least_percent = CROWDED_PERCENT * (1.0 - self.baseline.share);
        self.has_full_old_droplet
            && self.old_usage_around(sample.at).is_some_and(|percent| percent >= least_percent)
    }

    /// Returns true if the old droplets work as hard as before they shared their requests, so that
    /// their workers are the limit. Behind a full database, the new droplets take over some work.
    pub fn is_work_unchanged(&self) -> bool {
        let (Some(before), Some(now)) = (self.rollout.usage_at_start(), self.old_mean_percent)
        else {
            return false;
        };
        before >= TELLING_CPU_PERCENT && (now / before - 1.0).abs() < self.baseline.share / 2.0
    }

    /// Returns true if the new droplets do about as much work as the old ones. Those that hang do not.
    pub fn do_new_ones_work(&self) -> bool {
        let (new, old): (Vec<&Member>, Vec<&Member>) =
            self.rollout.observation.serving().partition(|it| self.rollout.brings_version(it));
        mean_work(&new)
            .zip(mean_work(&old))
            .is_some_and(|(new, old)| new >= old * LEAST_SHARE_OF_WORK)
    }

    /// Returns true if this CPU usage means full, or crowded and busier than before the release.
    fn lacks_room(&self, percent: f64) -> bool {
        let is_as_before =
            self.rollout.usage_at_start().is_some_and(|before| percent <= before + NOISE_PERCENT);
        is_full(percent) || (percent >= CROWDED_PERCENT && !is_as_before)
    }

    /// Returns the highest CPU usage of the old droplets in a step and its neighbours. The mean of
    /// the step in which an overload starts or ends does not show it.
    fn old_usage_around(&self, at: Timestamp) -> Option<f64> {
        let step = self.rollout.spec.timing.metrics_step;
        let history = &self.rollout.observation.history;
        let is_near = |sample: &&LoadSample| elapsed(sample.at.min(at), sample.at.max(at)) <= step;
        let near = history.iter().filter(is_near).filter_map(|sample| self.old_usage(sample));
        if let Some(highest) = near.reduce(f64::max) {
            return Some(highest);
        }

        // The CPU usage can arrive later than the responses, and does not go back as far.
        let is_usable = |sample: &&LoadSample| elapsed(sample.at, at) <= step * STALE_CPU_STEPS;
        history.iter().filter(is_usable).find_map(|sample| self.old_usage(sample))
    }

    fn old_usage(&self, sample: &LoadSample) -> Option<f64> {
        let mean_percent = sample.values.get(&Metric::Cpu)?.value;
        match self.full_new_droplets {
            Some(new) if sample.serving >= new + 1.0 => {
                Some((mean_percent * sample.serving - 100.0 * new) / (sample.serving - new))
            }
            _ => Some(mean_percent),
        }
    }
}

fn unchecked_share(rollout: &Rollout<'_>, new_droplets: usize, old_droplets: usize) -> f64 {
    let observation = rollout.observation;
    if !observation.caveats(&rollout.record).was_overloaded {
        return 0.0;
    }
    let replaced = new_droplets.saturating_sub(observation.replacements().count());
    replaced as f64 / (replaced + old_droplets).max(1) as f64
}

fn is_full(percent: f64) -> bool {
    is_saturated(Metric::Cpu, percent)
}

fn cpu_readings(members: &[&Member]) -> Vec<f64> {
    members.iter().filter_map(|member| Some(member.readings.get(&Metric::Cpu)?.value)).collect()
}

/// Returns the mean CPU usage in percent of one vCPU, because a release can change the size.
fn mean_work(members: &[&Member]) -> Option<f64> {
    let work = |member: &&Member| {
        Some(member.readings.get(&Metric::Cpu)?.value * f64::from(member.droplet.size.vcpus))
    };
    mean(&members.iter().filter_map(work).collect::<Vec<_>>())
}

fn mean(values: &[f64]) -> Option<f64> {
    if values.is_empty() { None } else { Some(values.iter().sum::<f64>() / values.len() as f64) }
}
