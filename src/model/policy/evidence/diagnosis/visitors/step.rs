//! The responses of each step of the metrics, with the number of droplets that gave them.

use std::ops::RangeInclusive;

use jiff::Timestamp;

use super::Evidence;
use super::trouble::TroubleSign;
use crate::model::cluster::{FEW_RESPONSES, Observation, Responses};

/// How many steps of responses and health checks are read: six hours of trouble, and the six hours
/// before it.
pub(crate) const RESPONSE_STEPS: u32 = 360;

/// The factor by which one load has to exceed another to be clearly higher. Less may be noise,
/// or a few minutes of normal growth.
pub(crate) const CLEARLY_MORE: f64 = 1.15;

/// The largest factor between two values that still counts as noise.
pub(crate) const NOISE: f64 = 1.05;

/// Below this many requests per second for each droplet, one scanner can multiply the load.
pub(super) const LEAST_LOAD: f64 = 1.0;

/// How many samples must reach a load to prove it good. The highest may be a mild overload.
const KNOWN_GOOD_RANK: usize = 3;

/// The largest error share at which a load can count as served, however usual the errors are.
pub(super) const MAX_GOOD_ERROR_SHARE: f64 = 0.2;

#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent marks")]
pub(super) struct TrafficStep {
    pub at: Timestamp,
    pub responses: Responses,
    /// The responses per second, and those among them that are no server errors.
    pub rate: f64,
    pub successes: f64,
    /// The mean number of droplets that passed their health check, if it is known.
    pub serving: Option<f64>,
    /// The most droplets that may have served. Dividing by this never overstates their load.
    most_serving: Option<f64>,
    pub is_in_release: bool,
    pub symptom: Option<TroubleSign>,
    /// Whether the step is in a period of trouble, which includes good steps between bad ones.
    pub is_in_trouble: bool,
    pub is_in_burst: bool,
    /// Whether the step is slow, but maybe by chance. It then proves neither trouble nor a good load.
    pub is_briefly_slow: bool,
}

impl TrafficStep {
    pub fn error_share(&self) -> f64 {
        self.responses.error_share()
    }

    pub fn served_share(&self) -> f64 {
        1.0 - self.error_share()
    }

    pub fn is_failing(&self) -> bool {
        self.symptom == Some(TroubleSign::Errors)
    }

    pub fn load(&self) -> Option<f64> {
        Some(self.rate / self.serving?)
    }

    /// Returns the requests per second that each droplet has served at least, in trouble or not.
    pub fn served_load(&self) -> Option<f64> {
        Some(self.successes / self.most_serving?)
    }

    pub fn p95_ms(&self) -> Option<f64> {
        telling_p95_ms(&self.responses)
    }

    pub fn misses(&self, target_ms: Option<f64>) -> bool {
        self.p95_ms().zip(target_ms).is_some_and(|(p95_ms, target_ms)| p95_ms > target_ms)
    }

    /// Returns the requests per second for each droplet, if the step proves that they were served.
    pub fn good_load(&self) -> Option<f64> {
        if self.is_in_trouble
            || self.is_in_burst
            || self.is_briefly_slow
            || self.is_in_release
            || !is_mostly_served(&self.responses)
        {
            return None;
        }
        Some(self.rate / self.most_serving?)
    }
}

/// Returns the response time, unless there were too few responses.
pub(super) fn telling_p95_ms(responses: &Responses) -> Option<f64> {
    responses.p95_ms.filter(|_| responses.all >= FEW_RESPONSES)
}

/// Returns true if a sample has few enough errors to count for the known-good load.
pub(crate) fn is_mostly_served(responses: &Responses) -> bool {
    responses.error_share() <= MAX_GOOD_ERROR_SHARE
}

/// Returns the highest load that these loads without trouble vouch for.
pub(crate) fn known_good_load(mut loads: Vec<f64>) -> Option<f64> {
    loads.sort_by(|left, right| right.total_cmp(left));
    loads.get(KNOWN_GOOD_RANK - 1).copied()
}

pub(super) fn read(evidence: Evidence<'_>) -> Vec<TrafficStep> {
    let Evidence { observation, spec, .. } = evidence;
    let step = spec.timing.metrics_step;
    // Like in the history, a later sample may not have reached a service that runs already.
    let until = observation.at - step / 2;
    let until = observation.history.last().map_or(until, |newest| newest.at.max(until));
    let releases = release_periods(evidence);

    let mut history = observation.history.iter().peekable();
    let mut steps = Vec::new();
    for responses in observation.responses.iter().flatten().filter(|it| it.at <= until) {
        let at = responses.at;
        while history.next_if(|sample| sample.at < at).is_some() {}
        steps.push(TrafficStep {
            at,
            responses: *responses,
            rate: responses.all / step.as_secs_f64(),
            successes: (responses.all - responses.server_errors) / step.as_secs_f64(),
            serving: history.peek().filter(|sample| sample.at == at).map(|sample| sample.serving),
            most_serving: None,
            is_in_release: releases.iter().any(|period| period.contains(&at)),
            symptom: None,
            is_in_trouble: false,
            is_in_burst: false,
            is_briefly_slow: false,
        });
    }
    fill_in_most_serving(&mut steps, observation);
    steps
}

/// Sets `most_serving` from each step and its neighbours, since a mean hides when droplets joined.
fn fill_in_most_serving(steps: &mut [TrafficStep], observation: &Observation) {
    let serving_now = observation.serving().count() as f64;
    for index in 0..steps.len() {
        let Some(serving) = steps[index].serving else { continue };
        let previous = steps[..index].last().and_then(|step| step.serving);
        let next = steps.get(index + 1).map_or(Some(serving_now), |step| step.serving);
        let most = serving.max(previous.unwrap_or(0.0)).max(next.unwrap_or(0.0));
        if most > 0.0 {
            steps[index].most_serving = Some(whole_droplets(most));
        }
    }
}

pub(super) fn differ(left: f64, right: f64, factor: f64) -> bool {
    left.max(right) > left.min(right) * factor
}

/// Rounds a mean number of droplets up, unless it only differs by a rounding error.
pub(super) fn whole_droplets(mean: f64) -> f64 {
    (mean - 0.01).ceil()
}

/// Returns the times of the samples that a release or a rollback may have touched.
fn release_periods(evidence: Evidence<'_>) -> Vec<RangeInclusive<Timestamp>> {
    let Evidence { observation, spec, .. } = evidence;
    // A record has its duration in whole minutes, and a sample covers the step before it.
    let aftermath = spec.timing.metrics_step * 2;

    let records = &observation.release_records;
    let mut periods = Vec::new();
    for (index, record) in records.iter().enumerate() {
        let next_start = records.get(index + 1).map(|next| next.at);
        let ended_at = record.ended_at().or(next_start).unwrap_or(record.at);
        periods.push(record.at..=ended_at.checked_add(aftermath).unwrap_or(Timestamp::MAX));
    }
    if observation.releasing.is_some() {
        let started_at = observation.release_record().map_or(Timestamp::MIN, |record| record.at);
        periods.push(started_at..=Timestamp::MAX);
    }
    periods
}

/// Returns the start of the last release that has changed the size of the clones.
pub(super) fn resized_at(observation: &Observation) -> Timestamp {
    if observation.is_resized()
        && let Some(record) = observation.release_record()
    {
        return record.at;
    }
    let mut pairs = observation.release_records.windows(2);
    let change = pairs.rfind(|pair| pair[0].version.size != pair[1].version.size);
    change.map_or(Timestamp::MIN, |pair| pair[1].at)
}
