//! Compares the requests for each droplet with those before a release, because more load can explain
//! worse responses.

use super::Baseline;
use super::usual::LEVEL_SAMPLES;
use crate::model::cluster::{FEW_ERRORS, LoadSample, Observation, Responses, last, quantile};
use crate::model::policy::rule::target::LOOKBACK_STEPS;
use crate::model::policy::{is_far_slower, is_mostly_served, known_good_load};
use crate::model::release::Rollout;

/// Droplets with up to this many times as many requests have a similar load.
const SIMILAR_LOAD: f64 = 1.3;

/// The factor by which the requests per droplet must rise to count as more than noise.
pub(super) const RISEN_LOAD: f64 = 1.1;

/// A load that is at least this share of another one counts as the same load.
const SAME_LOAD: f64 = 0.95;

/// Droplets that fail their check in turns still give this share of the usual successful responses.
/// If a version breaks what all droplets share, hardly any request succeeds.
const LEAST_SERVED_WHILE_OVERRUN: f64 = 0.2;

/// A queue of requests makes responses at least this many times slower.
const QUEUEING_SLOWDOWN: f64 = 3.0;

/// The response time of an earlier sample, at its responses for each droplet.
pub(super) struct TimeAtLoad {
    load: f64,
    p95_ms: f64,
}

impl Baseline<'_> {
    pub fn has_load_risen(&self, step: &Responses) -> bool {
        self.load.is_some_and(|usual| load_of(step, self.observation) > usual * RISEN_LOAD)
    }

    /// Returns true if each droplet gets clearly more requests than are known to be fine.
    pub fn is_load_untried(&self, step: &Responses) -> bool {
        self.load_factor(step).is_some_and(|factor| factor > RISEN_LOAD)
    }

    /// Returns true if requests have queued and failed at more requests for each droplet than are
    /// known to be fine. Quick errors come from the version at any load.
    pub fn is_overloaded(&self, step: &Responses) -> bool {
        if !self.have_queued(step) {
            return false;
        }
        let Some(factor) = self.load_factor(step) else { return false };
        // Just above that load, only the requests beyond it may fail.
        let is_only_rest_failing = factor > 1.0 && factor * (1.0 - step.error_share()) >= SAME_LOAD;
        step.server_errors >= FEW_ERRORS && (factor > RISEN_LOAD || is_only_rest_failing)
    }

    /// Returns true if an overload can still be going on. Its queue may remain although nothing fails,
    /// and once most droplets fail their check, the errors are quick.
    pub fn is_still_overloaded(&self, step: &Responses) -> bool {
        let least_factor = if self.have_queued(step) { SAME_LOAD } else { RISEN_LOAD };
        self.load_factor(step).is_some_and(|factor| factor >= least_factor)
    }

    /// Returns true if a sample has so many requests that health checks may wait in their queue.
    pub fn has_too_many_requests(&self, step: &Responses) -> bool {
        // The mean of the step in which an overload starts or ends is below the known-good load.
        let have_requests_risen = self.requests.is_some_and(|usual| step.all > usual * RISEN_LOAD);
        have_requests_risen || self.is_still_overloaded(step)
    }

    pub fn still_serves(&self, step: &Responses) -> bool {
        self.traffic(step.successes()) >= LEAST_SERVED_WHILE_OVERRUN
    }

    pub fn have_queued(&self, step: &Responses) -> bool {
        match step.p95_ms.zip(self.quick_ms) {
            Some((p95_ms, quick_ms)) => is_far_slower(p95_ms, quick_ms),
            // If no droplet passes its check, no response has a time.
            None => {
                step.successes() <= 0.0 && (self.are_checks_failing() || self.lacks_droplets(step))
            }
        }
    }

    /// Returns the successes for each droplet in an overload, if the old version has gained droplets
    /// since. The canary must not get the credit for their work.
    pub(super) fn find_capacity_before_growth(
        &self,
        earlier: &[Responses],
        rollout: &Rollout<'_>,
    ) -> Option<f64> {
        let observation = self.observation;
        let first_at = earlier.first()?.at;
        let mut old_droplets = observation.serving().filter(|it| !rollout.brings_version(it));
        if !self.is_at_canary || !old_droplets.any(|it| observation.booted_at(it) > first_at) {
            return None;
        }
        let overloaded = earlier.iter().filter(|sample| self.is_overloaded(sample));
        overloaded.map(|sample| successes_per_droplet(sample, observation)).reduce(f64::min)
    }

    /// Returns the load of a sample as a multiple of the known-good one.
    fn load_factor(&self, step: &Responses) -> Option<f64> {
        // Droplets that fail their check still count, or a broken canary would raise the load.
        let load = if self.are_checks_failing() {
            let in_rotation = self.observation.members.iter().filter(|it| it.is_in_rotation());
            step.all / in_rotation.count() as f64
        } else {
            load_of(step, self.observation)
        };
        Some(load / self.known_good_load?)
    }

    /// Returns true if no droplet served during a step, which shows as a gap in the load history.
    fn lacks_droplets(&self, step: &Responses) -> bool {
        let history = measured_history(self.observation);
        let next = history.partition_point(|load| load.at < step.at);
        next > 0 && history.get(next).is_some_and(|load| load.at > step.at)
    }

    fn are_checks_failing(&self) -> bool {
        let mut members = self.observation.members.iter();
        members.any(|member| member.is_in_rotation() && !member.serves())
    }

    /// Returns true if a sample is slow, and no earlier one had nearly as many requests for each
    /// droplet.
    pub fn is_slow_at_untried_load(&self, step: &Responses) -> bool {
        let (Some(usual_load), Some(usual), Some(p95_ms)) = (self.load, self.p95_ms, step.p95_ms)
        else {
            return false;
        };
        let load = load_of(step, self.observation);
        let is_untried = load > usual_load * SIMILAR_LOAD && self.time_at(load).is_none();
        let slowdown = self.limits.slowdown.unwrap_or(QUEUEING_SLOWDOWN).min(QUEUEING_SLOWDOWN);
        is_untried && p95_ms > usual.level * slowdown
    }

    /// Returns the median response time of the earlier samples with a similar load.
    pub(super) fn time_at(&self, load: f64) -> Option<f64> {
        let similar = load / SIMILAR_LOAD..=load * SIMILAR_LOAD;
        let times = self.times.iter().filter(|time| similar.contains(&time.load));
        quantile(times.map(|time| time.p95_ms), 50)
    }
}

/// Returns the responses of a sample for each droplet that served. The nearest known counts stand
/// in for an unknown one.
pub(crate) fn load_of(sample: &Responses, observation: &Observation) -> f64 {
    let history = measured_history(observation);
    let next = history.partition_point(|load| load.at < sample.at);
    let is_older = history.first().is_some_and(|oldest| sample.at < oldest.at);
    let droplets = if is_older {
        // The oldest count alone may be that of a moment in which droplets were missing.
        quantile(history.iter().take(LEVEL_SAMPLES).map(|load| load.serving), 50)
    } else {
        history.get(next).or(history.last()).map(|load| load.serving)
    };
    sample.all / droplets.unwrap_or_else(|| observation.serving().count() as f64).max(1.0)
}

pub(super) fn successes_per_droplet(sample: &Responses, observation: &Observation) -> f64 {
    load_of(sample, observation) * sample.successes() / sample.all
}

/// Returns the load history without its older part, which only has droplet counts. Not every
/// machine reads that part, and all must reach the same verdict.
fn measured_history(observation: &Observation) -> &[LoadSample] {
    let history = &observation.history;
    &history[history.partition_point(|sample| sample.values.is_empty())..]
}

/// Returns the most responses for each droplet that the last of these samples have shown to be fine.
pub(super) fn known_good_load_of(samples: &[Responses], observation: &Observation) -> Option<f64> {
    let quick_ms = quick_time_ms(samples);
    let is_good = |sample: &&Responses| {
        let is_slow =
            sample.p95_ms.zip(quick_ms).is_some_and(|(ms, quick)| is_far_slower(ms, quick));
        is_mostly_served(sample) && !is_slow
    };
    let loads = |samples: &[Responses]| {
        samples.iter().filter(is_good).map(|sample| load_of(sample, observation)).collect()
    };

    // The counts of older samples are guesses, which only a long release or overload relies on.
    let recent = last(samples, LOOKBACK_STEPS as usize);
    let oldest_count_at = measured_history(observation).first().map(|sample| sample.at);
    let counted = &recent
        [recent.partition_point(|sample| oldest_count_at.is_some_and(|at| sample.at < at))..];
    [counted, recent, samples].into_iter().find_map(|samples| known_good_load(loads(samples)))
}

/// Returns the response time of good moments. The cluster may have been overloaded for long.
pub(super) fn quick_time_ms(samples: &[Responses]) -> Option<f64> {
    quantile(samples.iter().filter_map(|sample| sample.p95_ms), 10)
}

/// Returns the samples for which the number of droplets is known.
pub(super) fn times_at_loads(samples: &[Responses], observation: &Observation) -> Vec<TimeAtLoad> {
    let Some(oldest) = measured_history(observation).first() else { return Vec::new() };
    let known = samples.iter().filter(|sample| sample.at >= oldest.at);
    known
        .filter_map(|it| Some(TimeAtLoad { load: load_of(it, observation), p95_ms: it.p95_ms? }))
        .collect()
}
