//! How the responses were before a release, and whether later ones are worse. The load balancer
//! reports only the sum of all droplets, so a change is attributed to the new ones according to
//! their share of the traffic.

use super::Rollout;
use super::verdict::CHECKS;
use crate::model::cluster::{
    ReleaseFailure, ReleaseKind, ReleaseRecord, Responses, Role, Trial, last, quantile,
};
use crate::model::policy::ReleasePolicy;

/// The level before a release is the median of this many samples.
const LEVEL_SAMPLES: usize = 9;

/// How many standard deviations of the usual variation a change must exceed.
const DEVIATIONS: f64 = 4.0;

/// However much the share of server errors has varied, a larger rise is not usual.
const MOST_USUAL_RISE: f64 = 0.1;

/// With this much more successful traffic, overload can explain errors and slowness.
const MORE_TRAFFIC: f64 = 1.3;

/// Smaller changes are not gross, whatever the share of the new droplets.
const LEAST_SLOWDOWN_MS: f64 = 25.0;
const LEAST_CLIENT_ERRORS: f64 = 0.1;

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
        let was_tried = |step: &Responses, [record, next]: [&ReleaseRecord; 2]| {
            let is_bad = record.has_failed()
                || record.kind != ReleaseKind::Release
                || next.kind == ReleaseKind::Cancel;
            is_bad && (record.at..=record.ended_at().unwrap_or(next.at)).contains(&step.at)
        };
        let records = &rollout.observation.release_records;
        let is_calm = |step: &Responses| {
            !records.windows(2).any(|pair| was_tried(step, [&pair[0], &pair[1]]))
        };
        let mut all = [&trial.before[..], &trial.between].concat();
        all.dedup_by_key(|step| step.at);
        let (latest, now) = (last(&all, CHECKS).to_vec(), last(&trial.since, CHECKS).to_vec());
        Self { calm: all.into_iter().filter(is_calm).collect(), latest, now, old_share }
    }

    /// Medians ignore a past incident. One that lasts until the new version serves sets the level.
    fn usual(
        &self,
        value: fn(&Responses) -> Option<f64>,
        chance: impl Fn(f64) -> f64,
    ) -> Option<UsualValue> {
        let values: Vec<f64> = self.calm.iter().filter_map(value).collect();
        let levels = [
            quantile(last(&values, LEVEL_SAMPLES).to_vec(), 50),
            quantile(self.latest.iter().filter_map(value), 0),
        ];
        let level = levels.into_iter().flatten().max_by(f64::total_cmp)?;
        let median = quantile(values.iter().copied(), 50).unwrap_or(level);
        // The factors turn both into standard deviations. The first sees slow waves, the second
        // frequent bursts.
        let spread =
            quantile(values.iter().map(|value| (value - median).abs()), 50).unwrap_or(0.0) * 1.48;
        let jumps = quantile(values.windows(2).map(|pair| (pair[1] - pair[0]).abs()), 75)
            .unwrap_or(0.0)
            * 0.62;
        let variation =
            (spread.max(jumps).powi(2) - (2.0 * chance(median)).powi(2)).max(0.0).sqrt();
        let usual = median + DEVIATIONS * (variation + chance(median));
        let incident = self.incident(last(&values, 2), usual, value);
        Some(UsualValue {
            level: incident.map_or(level, |incident| incident.max(level)),
            variation,
        })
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
        let (level, now) = (first.max(second), quantile(self.now.iter().filter_map(value), 50)?);
        (first.min(second) > usual && now >= level * self.old_share / 2.0).then_some(level)
    }
}

/// The standard deviation of a share among this many requests. One error more or less is always
/// chance.
fn chance(share: f64, requests: f64) -> f64 {
    (share * (1.0 - share) * requests).max(1.0).sqrt() / requests
}

/// What responses are compared with.
pub(super) struct Baseline<'a> {
    limits: &'a ReleasePolicy,
    is_trial: bool,
    /// The share of the traffic that the new version gets.
    pub share: f64,
    errors: Option<UsualValue>,
    client_errors: Option<UsualValue>,
    p95_ms: Option<UsualValue>,
    /// Successful responses per sample.
    successes: Option<f64>,
}

impl<'a> Baseline<'a> {
    pub fn new(trial: &Trial, rollout: &Rollout<'a>) -> Self {
        let serving = || rollout.observation.serving();
        let new = serving()
            .filter(|member| member.role == Role::Clone && rollout.has_target(member))
            .count();
        let share = new.max(1) as f64 / serving().count().max(1) as f64;
        let samples = EarlierSamples::new(trial, rollout, 1.0 - share);
        let requests = quantile(samples.calm.iter().map(|step| step.all), 50).unwrap_or(1.0);
        Self {
            limits: &rollout.policy.release,
            is_trial: rollout.is_trial(),
            share,
            errors: samples.usual(|step| Some(step.error_share()), |share| chance(share, requests)),
            client_errors: samples
                .usual(|step| Some(step.client_errors / step.all), |share| chance(share, requests)),
            p95_ms: samples.usual(|step| step.p95_ms, |_| 0.0),
            successes: samples
                .usual(|step| Some(step.successes()), |_| 0.0)
                .map(|usual| usual.level),
        }
    }

    /// The share of server errors before, if there were requests.
    pub fn errors_before(&self) -> Option<f64> {
        self.errors.map(|usual| usual.level)
    }

    /// Returns in what these samples are worse together.
    pub fn compare(&self, steps: &[Responses]) -> Option<ReleaseFailure> {
        let sum = Responses::sum(steps)?;
        let traffic = self.traffic(sum.successes() / steps.len() as f64);
        self.check_errors(&sum)
            .or_else(|| self.check_client_errors(&sum, traffic))
            .or_else(|| self.check_time(&sum, traffic))
    }

    /// Returns true if a sample is worse, and overload cannot be the reason: that needs more
    /// traffic, and makes responses slower.
    pub fn is_clearly_worse(&self, step: &Responses) -> bool {
        let is_as_fast = step
            .p95_ms
            .zip(self.p95_ms)
            .is_some_and(|(now, usual)| now < usual.level * MORE_TRAFFIC);
        self.compare(std::slice::from_ref(step)).is_some()
            && (is_as_fast || self.traffic(step.successes()) < MORE_TRAFFIC)
    }

    /// How many times as many responses succeed as before.
    fn traffic(&self, successes: f64) -> f64 {
        self.successes.filter(|before| *before >= 1.0).map_or(1.0, |before| successes / before)
    }

    fn check_errors(&self, sum: &Responses) -> Option<ReleaseFailure> {
        // Without earlier requests, every error counts.
        let (UsualValue { level: before, variation }, since) =
            (self.errors.unwrap_or_default(), sum.error_share());
        let of_new = before + (since - before) / self.share;
        let is_clear = since - before
            > DEVIATIONS * chance(before, sum.all) + (DEVIATIONS * variation).min(MOST_USUAL_RISE);
        let has_risen = self
            .limits
            .error_rise
            .is_some_and(|points| is_clear && of_new > before + points / 100.0);
        // Later, the errors of a droplet that is not replaced would seem to be those of the new
        // ones.
        let most = self.limits.max_errors.filter(|_| self.is_trial && sum.server_errors >= 2.0);
        let is_too_high = most
            .is_some_and(|percent| since.min(of_new) > percent / 100.0 && of_new > before / 2.0);
        (has_risen || is_too_high).then_some(ReleaseFailure::Errors { before, since })
    }

    /// A scanner adds client errors to the traffic. A broken version turns successful requests into
    /// them.
    fn check_client_errors(&self, sum: &Responses, traffic: f64) -> Option<ReleaseFailure> {
        let (UsualValue { level: before, variation }, since) =
            (self.client_errors?, sum.client_errors / sum.all);
        let least = (self.limits.client_error_rise? / 100.0 * self.share * (1.0 - before))
            .max(LEAST_CLIENT_ERRORS);
        let is_gross =
            since - before > least.max(DEVIATIONS * (chance(before, sum.all) + variation));
        (is_gross && traffic < 1.0 - (since - before) / 2.0)
            .then_some(ReleaseFailure::ClientErrors { before, since })
    }

    fn check_time(&self, sum: &Responses, traffic: f64) -> Option<ReleaseFailure> {
        let (UsualValue { level: before_ms, variation }, since_ms) = (self.p95_ms?, sum.p95_ms?);
        let is_slow = since_ms > before_ms * self.limits.slowdown? * traffic.max(1.0);
        let is_clear = since_ms - before_ms > LEAST_SLOWDOWN_MS.max(DEVIATIONS * variation);
        (is_slow && is_clear).then_some(ReleaseFailure::Slow { before_ms, since_ms })
    }
}
