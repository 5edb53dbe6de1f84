//! Says whether a cluster can spare some droplets: how busy the processors of the rest would be.
//!
//! Releases, series and the plans for single droplets all ask this, and differ in what they do with
//! the answer. Being above a target, or slow, is no overload.

use super::diagnosis::fails_more_than_on_good_days;
use super::estimate::SharedLoad;
use super::levels::{NEVER_IDLE_PERCENT, OVERLOADED_PERCENT};
use super::uneven::{DropletWithJob, UnevenLoad, size_factor};
use crate::model::cluster::{DropletId, Member, Metric, Observation, elapsed};
use crate::model::policy::Policy;
use crate::model::policy::rule::target::is_saturated;

const FULL_CPU_PERCENT: f64 = 100.0;

/// The CPU usage behind a load balancer, before and after some droplets leave.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct RemainingLoad {
    /// The mean over the droplets that serve now.
    pub now_percent: f64,
    /// The usage of the busiest droplet that remains. Above 100, requests fail.
    pub after_percent: f64,
    /// The usage if all work were shared alike, which can be compared with an earlier mean.
    pub shared_percent: f64,
    /// The part of `after_percent` that is a job of that droplet, so no other one can take it.
    pub job_percent: f64,
    /// How many droplets would still serve.
    pub remaining: usize,
}

/// The load of the serving droplets, measured once for estimates about many of them.
pub(crate) struct ServingLoad<'a> {
    observation: &'a Observation,
    serving: Vec<&'a Member>,
    measured: SharedLoad,
    uneven: Option<UnevenLoad<'a>>,
    are_visitors_fine: bool,
}

impl<'a> ServingLoad<'a> {
    /// Returns `None` without a load balancer or fresh data.
    pub fn measure(observation: &'a Observation, policy: &Policy) -> Option<Self> {
        // Queue workers are meant to use their processors fully.
        observation.load_balancer.as_ref()?;
        Some(Self {
            observation,
            serving: observation.serving().collect(),
            measured: SharedLoad::measure(Metric::Cpu, observation, policy)?,
            uneven: UnevenLoad::find(observation, policy),
            are_visitors_fine: !do_requests_fail(observation, policy),
        })
    }

    /// Estimates the mean CPU usage of this many droplets.
    pub fn mean_with(&self, droplets: usize) -> f64 {
        self.measured.mean_with(droplets)
    }

    /// Estimates the CPU usage without the `leaving` droplets. Returns `None` if none or all of the
    /// serving droplets leave.
    pub fn without(&self, leaving: &[DropletId]) -> Option<RemainingLoad> {
        let Self { observation, serving, measured, .. } = self;
        let mut staying = serving.clone();
        staying.retain(|member| !leaving.contains(&member.droplet.id));
        if staying.len() == serving.len() || staying.is_empty() {
            return None;
        }

        let now_percent = measured.mean_with(serving.len()).min(FULL_CPU_PERCENT);
        let growth = measured.serving / staying.len() as f64;
        let shared_percent = measured.mean * size_factor(serving, &staying) * growth;
        let mut load = RemainingLoad {
            now_percent,
            after_percent: shared_percent,
            shared_percent,
            job_percent: 0.0,
            remaining: staying.len(),
        };

        if let Some(uneven) = &self.uneven {
            // A runaway program leaves with its droplet, and a backup gives way to requests.
            let is_harmless = |droplet: &&DropletWithJob| {
                droplet.is_full() && (leaving.contains(&droplet.id) || self.are_visitors_fine)
            };
            let (harmless, lasting): (Vec<_>, Vec<_>) =
                uneven.with_jobs.iter().partition(is_harmless);

            if !harmless.is_empty() {
                let usual_percent = uneven.others_percent * size_factor(&uneven.others, &staying);
                load.shared_percent = usual_percent * growth;
                load.after_percent = load.shared_percent;
            }
            for droplet in lasting.into_iter().filter(|it| !leaving.contains(&it.id)) {
                load.include_job(droplet, growth);
            }
        }

        // Full processors hide a part of the load, so droplets that came since may not be enough.
        if is_saturated(Metric::Cpu, measured.mean) {
            let is_full = measured.mean >= NEVER_IDLE_PERCENT;
            let least = if is_full { FULL_CPU_PERCENT } else { measured.mean };
            load.after_percent = load.after_percent.max(least);
            load.shared_percent = load.shared_percent.max(least);
        }
        if were_as_many_just_full(staying.len(), observation) {
            load.after_percent = load.after_percent.max(FULL_CPU_PERCENT);
            load.shared_percent = load.shared_percent.max(FULL_CPU_PERCENT);
        }
        Some(load)
    }
}

impl RemainingLoad {
    /// Estimates the CPU usage without the `leaving` droplets, as [`ServingLoad`] does.
    pub fn without(
        leaving: &[DropletId],
        observation: &Observation,
        policy: &Policy,
    ) -> Option<Self> {
        ServingLoad::measure(observation, policy)?.without(leaving)
    }

    /// Raises the estimate if a droplet with a job would be the busiest. The job does not grow.
    fn include_job(&mut self, droplet: &DropletWithJob, growth: f64) {
        let job_percent = droplet.percent - droplet.requests_percent;
        let mut after_percent = droplet.requests_percent * growth + job_percent;
        if droplet.is_full() {
            after_percent = after_percent.max(FULL_CPU_PERCENT);
        }
        if after_percent > self.after_percent {
            self.after_percent = after_percent;
            self.job_percent = job_percent;
        }
    }

    /// Returns a copy with `after_percent` multiplied by `factor`.
    pub fn scaled(self, factor: f64) -> Self {
        Self { after_percent: self.after_percent * factor, ..self }
    }

    pub fn is_tight(&self) -> bool {
        self.after_percent >= OVERLOADED_PERCENT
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
}

/// Returns true if droplets joined during the newest sample, and at least this many were full before.
/// That sample mixes both times, so it understates the work.
fn were_as_many_just_full(droplets: usize, observation: &Observation) -> bool {
    let newest_first = observation.history.iter().rev();
    let mut usages = newest_first.filter_map(|it| Some((it.serving, it.values.get(&Metric::Cpu)?)));
    let (Some((serving, _)), Some((serving_before, before))) = (usages.next(), usages.next())
    else {
        return false;
    };
    serving > serving_before
        && before.value >= NEVER_IDLE_PERCENT
        && droplets as f64 <= serving_before
}

/// Returns true if the newest responses are known, and have more errors than the site always has.
fn do_requests_fail(observation: &Observation, policy: &Policy) -> bool {
    let of_trial = observation.trial.as_ref().and_then(|trial| trial.since.last());
    let all = observation.responses.as_deref().unwrap_or_default();
    of_trial.or(all.last()).is_some_and(|newest| {
        elapsed(newest.at, observation.at) <= policy.stale_after
            && fails_more_than_on_good_days(newest, all)
    })
}

/// Returns the CPU usage of the smallest of these droplets, given their mean.
pub(crate) fn usage_of_smallest(mean_percent: f64, droplets: &[&Member]) -> f64 {
    if droplets.is_empty() { mean_percent } else { mean_percent * size_factor(droplets, droplets) }
}
