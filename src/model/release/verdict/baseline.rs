//! How the responses were before a release, and whether later ones are worse. The load balancer
//! reports only the sum of all droplets, so a change is attributed to the new ones according to
//! their share of the traffic.

use jiff::Timestamp;

use super::CHECKS;
use crate::model::cluster::{
    FEW_ERRORS, LoadSample, Observation, ReleaseFailure, ReleaseKind, ReleaseRecord, Responses,
    Trial, last, quantile,
};
use crate::model::policy::target::LOOKBACK_STEPS;
use crate::model::policy::{ReleasePolicy, is_far_slower, is_mostly_served, known_good_load};
use crate::model::release::Rollout;

/// The level before a release is the median of this many samples.
const LEVEL_SAMPLES: usize = 9;

/// How many standard deviations of the usual variation a change must exceed.
pub(super) const DEVIATIONS: f64 = 4.0;

/// However much the share of server errors has varied, a larger rise is not usual.
const MOST_USUAL_RISE: f64 = 0.1;

/// With this much more successful traffic, overload can explain errors and slowness.
const MORE_TRAFFIC: f64 = 1.3;

/// Droplets with up to this many times as many requests have a similar load.
const SIMILAR_LOAD: f64 = 1.3;

/// From this factor on, a rise in the requests for each droplet is no noise.
const RISEN_LOAD: f64 = 1.1;

/// From this share of a load on, the difference is noise.
const SAME_LOAD: f64 = 0.95;

/// Droplets that fail their check in turns still give this share of the usual successful responses.
/// If a version breaks what all droplets share, hardly any request succeeds.
const LEAST_SERVED_WHILE_OVERRUN: f64 = 0.2;

/// A queue of requests makes responses at least this many times slower.
const QUEUEING_SLOWDOWN: f64 = 3.0;

/// By how much, relative to the new droplets' share, errors can differ from it and still match it.
pub(super) const MATCH: f64 = 0.15;

/// Smaller changes are not gross, whatever the share of the new droplets.
const LEAST_SLOWDOWN_MS: f64 = 25.0;
const LEAST_CLIENT_ERRORS: f64 = 0.1;

/// These factors turn the two measures of variation into standard deviations.
const SPREAD_TO_DEVIATION: f64 = 1.48;
const JUMP_TO_DEVIATION: f64 = 0.62;

/// A value before the release.
#[derive(Debug, Clone, Copy, Default)]
struct UsualValue {
    level: f64,
    /// The standard deviation, without what chance explains.
    variation: f64,
}

/// The samples that a baseline is made of.
struct EarlierSamples {
    /// Without the times of versions that were rolled back.
    calm: Vec<Responses>,
    /// The last ones before the new version served.
    latest: Vec<Responses>,
    /// The last ones since then.
    now: Vec<Responses>,
    /// The share of the traffic that the old droplets get.
    old_share: f64,
}

impl EarlierSamples {
    fn new(trial: &Trial, rollout: &Rollout<'_>, old_share: f64) -> Self {
        let mut earlier = [&trial.before[..], &trial.between].concat();
        earlier.dedup_by_key(|step| step.at);
        let latest = last(&earlier, CHECKS).to_vec();

        earlier.retain(|step| {
            !may_bad_version_have_served(step.at, &rollout.observation.release_records)
        });
        Self { calm: earlier, latest, now: last(&trial.since, CHECKS).to_vec(), old_share }
    }

    /// Returns the level and variation of a value before the release. Medians keep a past incident
    /// out of it. An incident that still goes on raises the level, so that the release is not
    /// blamed.
    fn usual(
        &self,
        value: fn(&Responses) -> Option<f64>,
        chance: impl Fn(f64) -> f64,
    ) -> Option<UsualValue> {
        let values: Vec<f64> = self.calm.iter().filter_map(value).collect();
        let recent_level = self.recent_level(&values, value)?;

        let median = quantile(values.iter().copied(), 50).unwrap_or(recent_level);
        let variation = variation_beyond_chance(&values, median, chance(median));

        let highest_usual = median + DEVIATIONS * (variation + chance(median));
        let level = match self.incident(last(&values, 2), highest_usual, value) {
            Some(incident_level) => incident_level.max(recent_level),
            None => recent_level,
        };
        Some(UsualValue { level, variation })
    }

    /// Returns the median of the last calm values, or the lowest of the latest if that is higher.
    fn recent_level(
        &self,
        calm_values: &[f64],
        value: fn(&Responses) -> Option<f64>,
    ) -> Option<f64> {
        let calm_median = quantile(last(calm_values, LEVEL_SAMPLES).to_vec(), 50);
        let latest_minimum = quantile(self.latest.iter().filter_map(value), 0);
        match (calm_median, latest_minimum) {
            (Some(median), Some(minimum)) => Some(median.max(minimum)),
            (Some(only), None) | (None, Some(only)) => Some(only),
            (None, None) => None,
        }
    }

    /// Returns the level of an incident that began minutes before the new version served, as long
    /// as the old droplets seem to have it. The first of the two samples may show only a part of
    /// it. One alone does not count: the health check may be reported late.
    fn incident(
        &self,
        values: &[f64],
        usual: f64,
        value: fn(&Responses) -> Option<f64>,
    ) -> Option<f64> {
        let &[first, second] = values else { return None };
        let level = first.max(second);
        let now = quantile(self.now.iter().filter_map(value), 50)?;
        let are_both_unusual = first.min(second) > usual;
        let is_lasting = now >= level * self.old_share / 2.0;
        (are_both_unusual && is_lasting).then_some(level)
    }
}

/// Returns true during an earlier release that failed or was cancelled, a rollback or a repair.
fn may_bad_version_have_served(at: Timestamp, records: &[ReleaseRecord]) -> bool {
    records.iter().zip(records.iter().skip(1)).any(|(record, next)| {
        let is_bad = record.has_failed()
            || record.kind != ReleaseKind::Release
            || next.kind == ReleaseKind::Cancel;
        let ended_at = record.ended_at().unwrap_or(next.at);
        is_bad && (record.at..=ended_at).contains(&at)
    })
}

/// Estimates the standard deviation of values, without what chance explains.
fn variation_beyond_chance(values: &[f64], median: f64, chance: f64) -> f64 {
    // The distances from the median show slow waves.
    let distances = values.iter().map(|value| (value - median).abs());
    let by_spread = quantile(distances, 50).unwrap_or(0.0) * SPREAD_TO_DEVIATION;
    // The jumps between neighbours show frequent bursts.
    let jumps = values.windows(2).map(|pair| (pair[1] - pair[0]).abs());
    let by_jumps = quantile(jumps, 75).unwrap_or(0.0) * JUMP_TO_DEVIATION;

    let variance = by_spread.max(by_jumps).powi(2) - (2.0 * chance).powi(2);
    variance.max(0.0).sqrt()
}

/// The standard deviation of a share among this many requests. One error more or less is always
/// chance.
pub(super) fn chance(share: f64, requests: f64) -> f64 {
    (share * (1.0 - share) * requests).max(1.0).sqrt() / requests
}

/// Returns the usual share of server errors, if the sample clearly has more than the earlier ones.
pub(super) fn usual_errors_below(sample: &Responses, earlier: &[Responses]) -> Option<f64> {
    let shares: Vec<f64> = earlier.iter().map(Responses::error_share).collect();
    let level = quantile(last(&shares, LEVEL_SAMPLES).to_vec(), 50)?;
    let by_chance = chance(level, sample.all);
    let variation = variation_beyond_chance(&shares, level, by_chance);

    let usual_rise = DEVIATIONS * by_chance + (DEVIATIONS * variation).min(MOST_USUAL_RISE);
    (sample.error_share() - level > usual_rise).then_some(level)
}

/// Returns the share of the requests that fail, among those that would have succeeded before.
pub(super) fn newly_failing(sample: &Responses, errors_before: f64) -> f64 {
    (sample.error_share() - errors_before) / (1.0 - errors_before)
}

/// Returns the responses of a sample for each droplet that served. The nearest known counts stand
/// in for an unknown one.
pub(super) fn load_of(sample: &Responses, observation: &Observation) -> f64 {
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

/// Leaves out the older counts. Only some machines read those, and all must reach the same verdict.
fn measured_history(observation: &Observation) -> &[LoadSample] {
    let history = &observation.history;
    &history[history.partition_point(|sample| sample.values.is_empty())..]
}

/// Returns the most responses for each droplet that the last of these samples have shown to be fine.
fn known_good_load_of(samples: &[Responses], observation: &Observation) -> Option<f64> {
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
    let counted = &recent[recent.partition_point(|sample| Some(sample.at) < oldest_count_at)..];
    [counted, recent, samples].into_iter().find_map(|samples| known_good_load(loads(samples)))
}

/// Returns the response time of good moments. The cluster may have been overloaded for long.
fn quick_time_ms(samples: &[Responses]) -> Option<f64> {
    quantile(samples.iter().filter_map(|sample| sample.p95_ms), 10)
}

/// The response time of an earlier sample, at its responses for each droplet.
struct TimeAtLoad {
    load: f64,
    p95_ms: f64,
}

/// Returns the samples for which the number of droplets is known.
fn times_at_loads(samples: &[Responses], observation: &Observation) -> Vec<TimeAtLoad> {
    let Some(oldest) = measured_history(observation).first() else { return Vec::new() };
    let known = samples.iter().filter(|sample| sample.at >= oldest.at);
    known
        .filter_map(|it| Some(TimeAtLoad { load: load_of(it, observation), p95_ms: it.p95_ms? }))
        .collect()
}

/// What responses are compared with.
pub(crate) struct Baseline<'a> {
    observation: &'a Observation,
    limits: &'a ReleasePolicy,
    is_trial: bool,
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
    /// The most of those that were fine, unless they are so few that one scanner multiplies them.
    known_good_load: Option<f64>,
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
            is_trial: rollout.is_trial(),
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
            quick_ms: quick_time_ms(before_release),
            times: times_at_loads(&samples.calm, observation),
            total: Responses::sum(&samples.calm),
        };

        if samples.latest.iter().any(|sample| baseline.is_overloaded(sample)) {
            let mut unqueued = samples;
            unqueued.calm.retain(|sample| !baseline.have_queued(sample));
            unqueued.latest.clear();
            baseline.errors_before_overload =
                unqueued.usual(|step| Some(step.error_share()), chance_of_share);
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

    /// Returns in what these samples are worse together.
    pub fn compare(&self, steps: &[Responses]) -> Option<ReleaseFailure> {
        let sum = Responses::sum(steps)?;
        self.check_errors(&sum).or_else(|| self.deterioration(steps))
    }

    /// Like [`Self::compare`], but errors above `max_errors` only count if they have risen.
    pub fn deterioration(&self, steps: &[Responses]) -> Option<ReleaseFailure> {
        let sum = Responses::sum(steps)?;
        let usual = self.errors.unwrap_or_default();
        if self.have_errors_risen(&sum, usual) {
            return Some(ReleaseFailure::Errors { before: usual.level, since: sum.error_share() });
        }

        let traffic = self.traffic(sum.successes() / steps.len() as f64);
        if let Some(failure) = self.check_client_errors(&sum, traffic) {
            return Some(failure);
        }
        let loads = steps.iter().map(|step| load_of(step, self.observation));
        self.check_time(&sum, traffic, quantile(loads, 50)?)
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
        newly_failing(step, self.errors_before().unwrap_or(0.0)) / self.share
    }

    /// Returns true if errors that are no worse than before could still be the new droplets' whole
    /// share. In an overloaded cluster, those fail the requests that others would have failed.
    pub fn may_hide_failing_share(&self, step: &Responses) -> bool {
        let have_successes_risen = self.traffic(step.successes()) > 1.0 + self.share / 2.0;
        step.error_share() >= self.share * (1.0 - MATCH) && !have_successes_risen
    }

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

    /// The history has no sample of a step in which no droplet served.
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
    fn time_at(&self, load: f64) -> Option<f64> {
        let similar = load / SIMILAR_LOAD..=load * SIMILAR_LOAD;
        let times = self.times.iter().filter(|time| similar.contains(&time.load));
        quantile(times.map(|time| time.p95_ms), 50)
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

    /// An overload that has ended must not hide a broken canary. Other errors may be those of a version
    /// that came during the overload, so nothing is known to compare them with.
    fn errors_beside_overload(&self, sum: &Responses) -> Option<UsualValue> {
        let usual = self.errors_before_overload?;
        let is_share_failing = (newly_failing(sum, usual.level) / self.share - 1.0).abs() <= MATCH;
        (self.is_trial && is_share_failing && !self.have_queued(sum)).then_some(usual)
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
        if !self.is_trial {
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

    /// A scanner adds client errors to the traffic. A broken version turns successful requests into
    /// them.
    fn check_client_errors(&self, sum: &Responses, traffic: f64) -> Option<ReleaseFailure> {
        let UsualValue { level: before, variation } = self.client_errors?;
        let since = sum.client_errors / sum.all;
        let rise = since - before;

        let allowed_rise = self.limits.client_error_rise? / 100.0 * self.share * (1.0 - before);
        let usual_rise = DEVIATIONS * (chance(before, sum.all) + variation);
        let is_gross = rise > allowed_rise.max(LEAST_CLIENT_ERRORS).max(usual_rise);
        let has_lost_successes = traffic < 1.0 - rise / 2.0;
        (is_gross && has_lost_successes).then_some(ReleaseFailure::ClientErrors { before, since })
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
