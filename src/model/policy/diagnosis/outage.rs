//! Notices traffic that has vanished. After an outage, everyone returns at once, and a forecast
//! that plans for little reserve must not have removed the droplets.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::Evidence;
use crate::model::cluster::{Responses, Sample, Series, elapsed, quantile};
use crate::model::policy::forecast::{MIN_OCCURRENCES, Moment, moments};
use crate::model::policy::{ForecastMode, Policy};

const HOUR: Duration = Duration::from_secs(3600);

/// A fall below this share of the hour before may be an outage. A fall to a third is ordinary when
/// an event ends.
const FALLEN_SHARE: f64 = 0.25;

/// Above this share of the usual requests, a fall is only the end of a flood.
const USUAL_SHARE: f64 = 0.5;

/// Fewer requests per second come and go by chance.
const LEAST_RATE: f64 = 1.0;

#[derive(Debug, Clone, Copy)]
pub struct Outage {
    /// The requests per second in the hour before, and after the fall.
    pub rate_before: f64,
    pub rate: f64,
    pub hold_ends_at: Timestamp,
    /// Whether the requests have risen clearly since then.
    pub has_ended: bool,
}

impl Outage {
    pub(super) fn find(evidence: Evidence<'_>) -> Option<Self> {
        let Evidence { observation, policy, .. } = evidence;
        if policy.forecast != ForecastMode::Full {
            return None;
        }

        let requests = &*observation.requests;
        let last_hour = requests.after(observation.at.checked_sub(HOUR).ok()?);
        last_hour.iter().rev().find_map(|sample| {
            Self::at(*sample, requests, policy)
                .filter(|_| !have_visitors_stayed(sample.at, evidence))
        })
    }

    fn at(sample: Sample, requests: &Series, policy: &Policy) -> Option<Self> {
        let share = share_of_hour_before(requests, sample);
        if share >= FALLEN_SHARE || hourly_mean(requests, sample.at) < LEAST_RATE {
            return None;
        }

        let earlier = earlier_samples(requests, sample.at, policy);
        let as_deep =
            earlier.iter().filter(|(_, then)| share_of_hour_before(requests, *then) <= share);
        let is_rare = as_deep.count() < MIN_OCCURRENCES;
        let is_usual_level =
            usual_rate(&earlier).is_some_and(|it| sample.value >= it * USUAL_SHARE);
        if !is_rare || is_usual_level {
            return None;
        }
        Some(Self {
            rate_before: hourly_mean(requests, sample.at),
            rate: sample.value,
            hold_ends_at: sample.at.checked_add(HOUR).ok()?,
            has_ended: requests.last()?.value >= hourly_mean(requests, sample.at) * USUAL_SHARE,
        })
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
