//! How the responses were before a release, and whether later ones are worse. The load balancer
//! reports only the sum of all droplets, so a change is attributed to the new ones according to
//! their share of the traffic.

mod load;
mod updated_base;
mod usual;

pub(super) use load::load_of;
use load::{
    RISEN_LOAD, TimeAtLoad, known_good_load_of, quick_time_ms, successes_per_droplet,
    times_at_loads,
};
pub(crate) use usual::usual_errors_below;
pub(super) use usual::{DEVIATIONS, chance};
use usual::{EarlierSamples, LEVEL_SAMPLES, MOST_USUAL_RISE, UsualValue};

use crate::model::cluster::{Observation, ReleaseFailure, Responses, Trial, last, quantile};
use crate::model::policy::ReleasePolicy;
use crate::model::release::Rollout;

/// With this much more successful traffic, overload can explain errors and slowness.
const MORE_TRAFFIC: f64 = 1.3;

/// By how much, relative to the new droplets' share, errors can differ from it and still match it.
pub(super) const MATCH: f64 = 0.15;

/// By this share, the requests of a steady site differ from one sample to the next.
const TRAFFIC_NOISE: f64 = 0.05;

/// The smallest slowdown and rise of client errors that can count against a version.
const LEAST_SLOWDOWN_MS: f64 = 25.0;
const LEAST_CLIENT_ERRORS: f64 = 0.1;

/// Returns the share of the requests that fail, among those that would have succeeded before.
pub(super) fn newly_failing(sample: &Responses, errors_before: f64) -> f64 {
    (sample.error_share() - errors_before) / (1.0 - errors_before)
}

/// The responses before a release, with which those of the new version are compared.
pub(crate) struct Baseline<'a> {
    observation: &'a Observation,
    limits: &'a ReleasePolicy,
    is_at_canary: bool,
    /// The share of the traffic that the new version gets.
    pub share: f64,
    errors: Option<UsualValue>,
    /// The errors without those of an overload that lasted until the new version served.
    errors_before_overload: Option<UsualValue>,
    client_errors: Option<UsualValue>,
    p95_ms: Option<UsualValue>,
    /// Successful responses per sample.
    successes: Option<f64>,
    /// Responses per sample, right before the release.
    requests: Option<f64>,
    /// Responses per sample for each droplet.
    load: Option<f64>,
    /// The highest load per droplet that was fine, unless it is so low that a scanner distorts it.
    known_good_load: Option<f64>,
    /// The successes for each droplet in an overload before the trial, if old droplets were added since.
    capacity_before_growth: Option<f64>,
    quick_ms: Option<f64>,
    times: Vec<TimeAtLoad>,
    /// All earlier responses together.
    total: Option<Responses>,
}

impl<'a> Baseline<'a> {
    pub fn new(trial: &Trial, rollout: &Rollout<'a>) -> Self {
        let serving = || rollout.observation.serving();
        let new_droplets = serving().filter(|member| rollout.brings_version(member)).count();
        let share = new_droplets.max(1) as f64 / serving().count().max(1) as f64;

        let samples = EarlierSamples::new(trial, rollout, 1.0 - share);
        let requests = quantile(samples.calm.iter().map(|step| step.all), 50).unwrap_or(1.0);
        let chance_of_share = |share| chance(share, requests);
        let no_chance = |_| 0.0;
        let observation = rollout.observation;
        let loads = last(&samples.calm, LEVEL_SAMPLES).iter().map(|it| load_of(it, observation));
        let until_start = samples.calm.partition_point(|sample| sample.at <= rollout.record.at);
        let before_release = &samples.calm[..until_start];
        let mut baseline = Self {
            observation,
            limits: &rollout.policy.release,
            is_at_canary: rollout.is_at_canary(),
            share,
            errors: samples.usual(|step| Some(step.error_share()), chance_of_share),
            errors_before_overload: None,
            client_errors: samples
                .usual(|step| Some(step.client_errors / step.all), chance_of_share),
            p95_ms: samples.usual(|step| step.p95_ms, no_chance),
            successes: samples
                .usual(|step| Some(step.successes()), no_chance)
                .map(|usual| usual.level),
            requests: quantile(last(before_release, LEVEL_SAMPLES).iter().map(|it| it.all), 50),
            load: quantile(loads, 50),
            known_good_load: known_good_load_of(before_release, observation)
                .filter(|load| *load >= rollout.spec.timing.metrics_step.as_secs_f64()),
            capacity_before_growth: None,
            quick_ms: quick_time_ms(before_release),
            times: times_at_loads(&samples.calm, observation),
            total: Responses::sum(&samples.calm),
        };

        if samples.latest.iter().any(|sample| baseline.is_overloaded(sample)) {
            baseline.capacity_before_growth =
                baseline.find_capacity_before_growth(&samples.latest, rollout);
            let mut unqueued = samples;
            unqueued.calm.retain(|sample| !baseline.have_queued(sample));
            unqueued.latest.clear();
            baseline.errors_before_overload =
                unqueued.usual(|step| Some(step.error_share()), chance_of_share);
        } else if let Some(earlier) = samples.before_update_of_base(rollout) {
            baseline.errors = earlier.usual(|step| Some(step.error_share()), chance_of_share);
        }
        baseline
    }

    /// The share of server errors among all earlier responses. On a quiet site, most samples have
    /// none, so their median says little.
    pub fn overall_error_share(&self) -> f64 {
        let overall = self.total.map_or(0.0, |total| total.error_share());
        overall.max(self.errors_before().unwrap_or(0.0))
    }

    /// The share of server errors before the release, and before any overload that it began in.
    pub fn errors_when_calm(&self) -> f64 {
        self.errors_before_overload.or(self.errors).unwrap_or_default().level
    }

    /// The share of server errors before, if there were requests.
    pub fn errors_before(&self) -> Option<f64> {
        self.errors.map(|usual| usual.level)
    }

    /// Returns how these samples, taken together, are worse than the baseline, if they are.
    pub fn compare(&self, steps: &[Responses]) -> Option<ReleaseFailure> {
        let sum = Responses::sum(steps)?;
        self.check_errors(&sum).or_else(|| self.deterioration(steps))
    }

    /// Like [`Self::compare`], but errors above `max_errors` only count if they have risen.
    pub fn deterioration(&self, steps: &[Responses]) -> Option<ReleaseFailure> {
        if let Some(failure) = self.rise_of_errors(steps) {
            return Some(failure);
        }

        let sum = Responses::sum(steps)?;
        let traffic = self.traffic(sum.successes() / steps.len() as f64);
        if let Some(failure) = self.check_client_errors(&sum, traffic) {
            return Some(failure);
        }
        let loads = steps.iter().map(|step| load_of(step, self.observation));
        self.check_time(&sum, traffic, quantile(loads, 50)?)
    }

    /// Returns the server errors of a sample that the load explains, if they are clearly more than
    /// before. Those of an earlier overload already rise and fall with the traffic.
    pub fn rise_in_overload(&self, sample: &Responses) -> Option<ReleaseFailure> {
        let began_in_overload = self.errors_before_overload.is_some();
        let before = self.errors_before().unwrap_or(0.0);
        if began_in_overload && newly_failing(sample, before) < TRAFFIC_NOISE {
            return None;
        }
        self.rise_of_errors(&[*sample])
    }

    fn rise_of_errors(&self, steps: &[Responses]) -> Option<ReleaseFailure> {
        let sum = Responses::sum(steps)?;
        let usual = self.errors.unwrap_or_default();
        self.have_errors_risen(&sum, usual)
            .then(|| ReleaseFailure::Errors { before: usual.level, since: sum.error_share() })
    }

    pub fn has_more_errors(&self, steps: &[Responses]) -> bool {
        Responses::sum(steps).is_some_and(|sum| self.check_errors(&sum).is_some())
    }

    /// Returns true if about as many requests fail as the new droplets get.
    pub fn errors_match_share(&self, step: &Responses) -> bool {
        (self.failing_part_of_share(step) - 1.0).abs() <= MATCH
    }

    /// Like [`Self::errors_match_share`], and also true if more fail.
    pub fn errors_reach_share(&self, step: &Responses) -> bool {
        self.failing_part_of_share(step) >= 1.0 - MATCH
    }

    fn failing_part_of_share(&self, step: &Responses) -> f64 {
        let usual = self.errors_beside_overload(step).or(self.errors).unwrap_or_default();
        newly_failing(step, usual.level) / self.share
    }

    /// Returns true if errors that are no worse than before could still be the new droplets' whole
    /// share. In an overloaded cluster, those fail the requests that others would have failed.
    pub fn may_hide_failing_share(&self, step: &Responses) -> bool {
        let have_successes_risen = self.traffic(step.successes()) > 1.0 + self.share / 2.0;
        let is_rise_of_others = self.capacity_before_growth.is_some_and(|capacity| {
            successes_per_droplet(step, self.observation) < capacity * (1.0 - self.share / 2.0)
        });
        self.errors_can_be_share(step) && (!have_successes_risen || is_rise_of_others)
    }

    /// Returns true if the successes have fallen by about the share of the droplets that were replaced.
    pub fn has_lost_share(&self, step: &Responses, replaced_share: f64) -> bool {
        let lost_share = 1.0 - self.traffic(step.successes());
        self.errors_can_be_share(step)
            && (lost_share - replaced_share).abs() < replaced_share * MATCH
    }

    /// Returns false if so few requests fail that the new droplets must have answered some of theirs.
    pub fn errors_can_be_share(&self, step: &Responses) -> bool {
        step.error_share() >= self.share * (1.0 - MATCH)
    }

    /// Returns true if a sample is worse, and overload cannot be the reason: that needs more
    /// traffic, and makes responses slower.
    pub fn is_clearly_worse(&self, step: &Responses) -> bool {
        let is_worse = self.compare(std::slice::from_ref(step)).is_some();
        is_worse && (self.is_as_fast(step) || self.traffic(step.successes()) < MORE_TRAFFIC)
    }

    pub fn is_as_fast(&self, step: &Responses) -> bool {
        match (step.p95_ms, self.p95_ms) {
            (Some(now), Some(usual)) => now < usual.level * MORE_TRAFFIC,
            _ => false,
        }
    }

    /// How many times as many responses succeed as before.
    fn traffic(&self, successes: f64) -> f64 {
        self.successes.filter(|before| *before >= 1.0).map_or(1.0, |before| successes / before)
    }

    fn check_errors(&self, sum: &Responses) -> Option<ReleaseFailure> {
        // Without earlier requests, every error counts.
        let usual = self.errors_beside_overload(sum).or(self.errors).unwrap_or_default();
        if self.have_errors_risen(sum, usual) || self.exceeds_max_errors(sum, usual.level) {
            return Some(ReleaseFailure::Errors { before: usual.level, since: sum.error_share() });
        }
        None
    }

    /// Returns the usual errors from before an overload, if the current errors match the canary's
    /// share. Otherwise the errors of an overload that has ended could hide a broken canary.
    fn errors_beside_overload(&self, sum: &Responses) -> Option<UsualValue> {
        let usual = self.errors_before_overload?;
        let is_share_failing = (newly_failing(sum, usual.level) / self.share - 1.0).abs() <= MATCH;
        (self.is_at_canary && is_share_failing && !self.have_queued(sum)).then_some(usual)
    }

    /// Returns true if errors rose by more than is usual, and by more than `error_rise` allows.
    fn have_errors_risen(&self, sum: &Responses, usual: UsualValue) -> bool {
        let Some(allowed_points) = self.limits.error_rise else { return false };

        let rise = sum.error_share() - usual.level;
        let rise_by_chance = DEVIATIONS * chance(usual.level, sum.all);
        let rise_by_variation = (DEVIATIONS * usual.variation).min(MOST_USUAL_RISE);
        let is_unusual = rise > rise_by_chance + rise_by_variation;

        let allowed_share = usual.level + allowed_points / 100.0;
        is_unusual && self.error_share_of_new_droplets(sum, usual.level) > allowed_share
    }

    fn exceeds_max_errors(&self, sum: &Responses, share_before: f64) -> bool {
        // The absolute limit only applies to the canary. Later, the errors of a droplet that is not
        // replaced would seem to be those of the new ones.
        if !self.is_at_canary {
            return false;
        }
        let Some(max_percent) = self.limits.max_errors else { return false };

        let canary_share = self.error_share_of_new_droplets(sum, share_before);
        let has_several_errors = sum.server_errors >= 2.0;
        let is_too_high = sum.error_share().min(canary_share) > max_percent / 100.0;
        // A version that halves the errors is a repair, and may stay above the limit.
        let keeps_most_errors = canary_share > share_before / 2.0;
        has_several_errors && is_too_high && keeps_most_errors
    }

    /// Returns the error share of the new droplets, assuming that they cause the whole rise.
    fn error_share_of_new_droplets(&self, sum: &Responses, share_before: f64) -> f64 {
        let rise = sum.error_share() - share_before;
        share_before + rise / self.share
    }

    pub fn client_errors_before(&self) -> Option<f64> {
        self.client_errors.map(|usual| usual.level)
    }

    /// Returns the rise in the share of client errors, if it exceeds their usual variation.
    pub fn unusual_client_errors(&self, sum: &Responses) -> Option<f64> {
        let UsualValue { level, variation } = self.client_errors?;
        let rise = sum.client_errors / sum.all - level;
        (rise > DEVIATIONS * (chance(level, sum.all) + variation)).then_some(rise)
    }

    /// Returns client errors that are too many, provided that the version causes them.
    pub fn gross_client_errors(&self, sum: &Responses) -> Option<ReleaseFailure> {
        let before = self.client_errors_before()?;
        let rise = self.unusual_client_errors(sum)?;
        let allowed_rise = self.limits.client_error_rise? / 100.0 * self.share * (1.0 - before);
        let is_gross = rise > allowed_rise.max(LEAST_CLIENT_ERRORS);
        is_gross.then_some(ReleaseFailure::ClientErrors { before, since: before + rise })
    }

    /// Returns a failure if client errors have replaced successful responses. A broken version does
    /// that, whereas a scanner only adds client errors to the traffic.
    fn check_client_errors(&self, sum: &Responses, traffic: f64) -> Option<ReleaseFailure> {
        let has_lost_successes = traffic < 1.0 - self.unusual_client_errors(sum)? / 2.0;
        if has_lost_successes { self.gross_client_errors(sum) } else { None }
    }

    fn check_time(&self, sum: &Responses, traffic: f64, load: f64) -> Option<ReleaseFailure> {
        let UsualValue { level, variation } = self.p95_ms?;
        let is_busier = self.load.is_some_and(|usual| load > usual * RISEN_LOAD);
        let before_ms = match self.time_at(load) {
            Some(similar_ms) if is_busier => similar_ms.max(level),
            _ => level,
        };
        let since_ms = sum.p95_ms?;
        let is_slow = since_ms > before_ms * self.limits.slowdown? * traffic.max(1.0);
        let is_clear = since_ms - before_ms > LEAST_SLOWDOWN_MS.max(DEVIATIONS * variation);
        (is_slow && is_clear).then_some(ReleaseFailure::Slow { before_ms, since_ms })
    }
}
