//! Notices traffic that has vanished. After an outage, everyone returns at once, and a forecast
//! that plans for little reserve must not have removed the droplets. That hold is cheap, so one sample
//! starts it. Waking a person takes more evidence, which is [`LostTraffic`].
//!
//! If the samples stop altogether, the report waits twelve minutes for late ones. A restart forgets
//! a fall that is more than about an hour old.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::Evidence;
use crate::model::cluster::{Observation, Responses, Sample, Series, elapsed, quantile};
use crate::model::policy::rule::forecast::{MIN_OCCURRENCES, Moment, moments};
use crate::model::policy::{ForecastMode, Policy};

const HOUR: Duration = Duration::from_secs(3600);

/// A fall below this share of the hour before may be an outage. A fall to a third is ordinary when
/// an event ends.
const FALLEN_SHARE: f64 = 0.25;

/// Above this share of the usual requests, a fall is only the end of a flood.
const USUAL_SHARE: f64 = 0.5;

/// The lowest request rate whose loss counts as an outage. Less traffic comes and goes by chance.
const LEAST_RATE: f64 = 1.0;

/// A fall is reported once this many samples in a row are low or absent.
const LOW_STEPS: u32 = 3;

/// The factor by which traffic must exceed its rate during an outage to count as having returned.
const RETURN_FACTOR: f64 = 2.0;

#[derive(Debug, Clone, Copy)]
pub struct Outage {
    /// The time of the newest sample that shows the fall.
    at: Timestamp,
    /// The requests per second in the hour before, and after the fall.
    pub rate_before: f64,
    pub rate: f64,
    pub hold_ends_at: Timestamp,
    /// Whether the samples have stopped. DigitalOcean has none without requests, but the metric may
    /// also be missing.
    pub is_silent: bool,
}

impl Outage {
    pub(super) fn find(evidence: Evidence<'_>) -> Option<Self> {
        let Evidence { observation, policy, .. } = evidence;
        if policy.forecast != ForecastMode::Full {
            return None;
        }

        let requests = &*observation.requests;
        let last_hour = requests.after(observation.at.checked_sub(HOUR).ok()?);
        let mut next_at = observation.at;
        for sample in last_hour.iter().rev() {
            if let Some(outage) = Self::of_silence(sample.at, next_at, evidence) {
                return Some(outage);
            }
            if let Some(outage) = Self::at(*sample, requests, policy)
                && !have_visitors_stayed(sample.at, evidence)
            {
                return Some(outage);
            }
            next_at = sample.at;
        }
        None
    }

    /// Returns the outage that a gap in the samples shows, from `last_at` until `end`.
    fn of_silence(last_at: Timestamp, end: Timestamp, evidence: Evidence<'_>) -> Option<Self> {
        let Evidence { observation, spec, policy, .. } = evidence;
        if elapsed(last_at, end) <= spec.timing.longest_sample_delay() {
            return None;
        }

        let requests = &*observation.requests;
        let at = last_at.checked_add(policy.metrics_step).ok()?;
        let has_responses =
            observation.responses.as_ref()?.iter().any(|it| at < it.at && it.at < end);
        if has_responses
            || usual_rate_of_next_hour(requests, at, policy).is_some_and(|rate| rate < LEAST_RATE)
        {
            return None;
        }
        let outage = Self::at(Sample { at, value: 0.0 }, requests, policy)?;
        Some(Self { is_silent: true, hold_ends_at: last_at.checked_add(HOUR).ok()?, ..outage })
    }

    fn at(sample: Sample, requests: &Series, policy: &Policy) -> Option<Self> {
        let share = share_of_hour_before(requests, sample);
        if share >= FALLEN_SHARE || hourly_mean(requests, sample.at) < LEAST_RATE {
            return None;
        }

        let earlier = earlier_samples(requests, sample.at, policy);
        let as_deep = earlier.iter().filter(|(_, then)| {
            share_of_hour_before(requests, *then) <= share
                && hourly_mean(requests, then.at) >= LEAST_RATE
        });
        let is_rare = as_deep.count() < MIN_OCCURRENCES;
        let is_usual_level =
            usual_rate(&earlier).is_some_and(|it| sample.value >= it * USUAL_SHARE);
        if !is_rare || is_usual_level {
            return None;
        }
        Some(Self {
            at: sample.at,
            rate_before: hourly_mean(requests, sample.at),
            rate: sample.value,
            hold_ends_at: sample.at.checked_add(HOUR).ok()?,
            is_silent: false,
        })
    }
}

/// An outage that has lasted, at a time that usually has visitors. It is only found for about an hour,
/// so the alert keeps a copy to detect its end.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LostTraffic {
    pub outage: Outage,
    /// The requests per second that the hour of the fall usually has.
    usual_rate: f64,
}

impl LostTraffic {
    pub(super) fn find(outage: Outage, evidence: Evidence<'_>) -> Option<Self> {
        let Evidence { observation, policy, .. } = evidence;
        let requests = &*observation.requests;
        let is_high = |sample: &&Sample| sample.value >= outage.rate_before * FALLEN_SHARE;
        let last_high = requests.samples().iter().rfind(is_high)?;
        let newest_at = requests.last()?.at;
        let is_still_silent = newest_at < outage.at;
        if !is_still_silent && elapsed(last_high.at, newest_at) < policy.metrics_step * LOW_STEPS {
            return None;
        }

        let usual_rate = usual_rate_of_next_hour(requests, outage.at, policy)
            .or_else(|| usual_rate(&earlier_samples(requests, outage.at, policy)))
            .unwrap_or(outage.rate_before);
        if usual_rate < LEAST_RATE || outage.rate >= usual_rate * USUAL_SHARE {
            return None;
        }
        Some(Self { outage, usual_rate })
    }

    pub fn is_silent(&self) -> bool {
        self.outage.is_silent
    }

    /// Returns true if the traffic has fallen again since `earlier`, or this fall is over an hour
    /// later.
    pub fn is_further_fall(&self, earlier: &Self) -> bool {
        let left = earlier.outage.rate;
        let is_deeper = left >= LEAST_RATE && self.outage.rate < left * FALLEN_SHARE;
        is_deeper || elapsed(earlier.outage.at, self.outage.at) > HOUR
    }

    /// Returns true if the newest sample has a good part of the traffic that its time of day should
    /// have. A night, in which little is usual, must not pass for that.
    pub fn has_returned(&self, observation: &Observation, policy: &Policy) -> bool {
        let Outage { at, rate_before, rate, .. } = self.outage;
        let Some(newest) = observation.requests.after(at).last() else { return false };
        let usual_now = usual_rate_of_next_hour(&observation.requests, newest.at, policy);

        // The day may have been quieter than most, such as a Sunday.
        let share_of_usual = (rate_before / self.usual_rate).min(1.0);
        let expected = usual_now.unwrap_or(self.usual_rate) * share_of_usual;
        newest.value >= expected.max(LEAST_RATE) * USUAL_SHARE
            && newest.value >= rate * RETURN_FACTOR
    }
}

/// Returns true if only failing requests have vanished, such as those of bots or retries.
fn have_visitors_stayed(at: Timestamp, evidence: Evidence<'_>) -> bool {
    let all = evidence.observation.responses.as_deref().unwrap_or_default();
    let Some(now) = all.iter().find(|responses| responses.at == at) else { return false };
    let before = all.iter().filter(|it| it.at < at && elapsed(it.at, at) <= HOUR * 2);
    let most = before.map(Responses::successes).reduce(f64::max);
    most.is_some_and(|most| now.successes() >= most * FALLEN_SHARE)
}

/// Returns the mean of the hour that ends at a sample.
fn hourly_mean(requests: &Series, end: Timestamp) -> f64 {
    let later = requests.after(end.checked_sub(HOUR).unwrap_or(end));
    let hour = &later[..later.partition_point(|sample| sample.at <= end)];
    hour.iter().map(|sample| sample.value).sum::<f64>() / hour.len().max(1) as f64
}

fn share_of_hour_before(requests: &Series, sample: Sample) -> f64 {
    let before = hourly_mean(requests, sample.at);
    if before > 0.0 { sample.value / before } else { 1.0 }
}

/// Returns the samples of the moments that the forecast compares this time with.
fn earlier_samples(requests: &Series, at: Timestamp, policy: &Policy) -> Vec<(Moment, Sample)> {
    let step_s = policy.metrics_step.as_secs().cast_signed().max(1);
    let sample_of = |moment: Moment| {
        let then = at.checked_sub(SignedDuration::from_secs(moment.steps_back * step_s)).ok()?;
        Some((moment, Sample { at: then, value: requests.at(then)? }))
    };
    moments(at, step_s, policy).into_iter().filter_map(sample_of).collect()
}

/// Returns the median at this time of day. On the first day, the quietest hour stands in.
fn usual_rate(earlier: &[(Moment, Sample)]) -> Option<f64> {
    let same_time = earlier.iter().filter(|(moment, _)| moment.is_same_time_of_day);
    quantile(same_time.map(|(_, sample)| sample.value), 50)
        .or_else(|| earlier.iter().map(|(_, sample)| sample.value).reduce(f64::min))
}

/// Returns the median of the hour after this time on earlier days, if there are any.
fn usual_rate_of_next_hour(requests: &Series, at: Timestamp, policy: &Policy) -> Option<f64> {
    let step_s = policy.metrics_step.as_secs().cast_signed().max(1);
    let known_since = requests.samples().first()?.at;

    let mut rates = Vec::new();
    for moment in moments(at, step_s, policy) {
        let start = at.checked_sub(SignedDuration::from_secs(moment.steps_back * step_s)).ok()?;
        if moment.is_same_time_of_day && start >= known_since {
            let hour = requests.after(start).iter().take_while(|it| elapsed(start, it.at) <= HOUR);
            // An hour without requests has no samples.
            rates.push(quantile(hour.map(|sample| sample.value), 50).unwrap_or(0.0));
        }
    }
    quantile(rates, 50)
}
