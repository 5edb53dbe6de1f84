//! Reads whether visitors got errors while the rehearsal's clone was removed. We assume that a load
//! balancer lets a removed droplet finish its requests, but have no source for that.

use std::ops::Range;

use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use crate::control::observe::Observer;
use crate::control::scaling::ResponseWatch;
use crate::io::cloud::Cloud;
use crate::model::cluster::{FEW_RESPONSES, Observation, Responses, Timing, last};
use crate::model::release::verdict::CHECKS;
use crate::model::release::{JUDGED_STEPS, usual_errors_below};

/// What the samples that cover a removal say about server errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RemovalErrors {
    NotRisen,
    Risen,
    TooFewRequests,
    /// The samples are late, missing or unreadable.
    Unknown,
}

impl RemovalErrors {
    /// Returns the value in JSON.
    pub fn word(self) -> &'static str {
        match self {
            Self::NotRisen => "not_risen",
            Self::Risen => "risen",
            Self::TooFewRequests => "too_few_requests",
            Self::Unknown => "unknown",
        }
    }
}

/// Waits for the samples that cover a removal, for as long as new ones keep arriving.
pub async fn read_removal_errors(
    observer: &Observer,
    observation: &Observation,
    removal: Range<Timestamp>,
    timing: &Timing,
) -> RemovalErrors {
    let mut newest_at = None;
    let mut news_at = Instant::now();
    loop {
        let is_last = news_at.elapsed().div_duration_f64(timing.metrics_step) >= CHECKS as f64;
        match observer.read_counts(observation, JUDGED_STEPS).await {
            Ok(counts) => {
                let now = observer.cloud().clock().now();
                let mut samples = counts.complete_responses(now, timing);
                if let Some(until) = counts.requests_until(now, timing) {
                    samples.retain(|sample| sample.at <= until);
                }
                if let Some(errors) = judge(&samples, &removal) {
                    return errors;
                }

                let newest = samples.last();
                if newest.map(|sample| sample.at) > newest_at {
                    newest_at = newest.map(|sample| sample.at);
                    news_at = Instant::now();
                } else if is_last || !counts.has_traffic(now, timing) {
                    let is_busy = counts.requests_until(now, timing).is_some()
                        || newest.is_some_and(|sample| sample.all >= FEW_RESPONSES);
                    return if is_busy {
                        RemovalErrors::Unknown
                    } else {
                        RemovalErrors::TooFewRequests
                    };
                }
            }
            Err(error) if is_last || !error.is_transient() => return RemovalErrors::Unknown,
            Err(_) => {}
        }
        sleep(ResponseWatch::interval(timing)).await;
    }
}

/// Compares the samples that cover a removal with earlier ones. Returns `None` until the last of them
/// has arrived. A removal only cuts the few requests that are in flight, so any rise counts that
/// chance does not explain, however small its share.
fn judge(samples: &[Responses], removal: &Range<Timestamp>) -> Option<RemovalErrors> {
    let (before, since) = samples.split_at(samples.partition_point(|it| it.at <= removal.start));
    let last_covering = since.iter().position(|sample| sample.at >= removal.end)?;
    let covering = &since[..=last_covering];

    let recent_peak = last(before, CHECKS).iter().map(Responses::error_share).fold(0.0, f64::max);
    let has_risen = |sample: &Responses| {
        sample.error_share() > recent_peak && usual_errors_below(sample, before).is_some()
    };
    if covering.iter().any(has_risen) {
        return Some(RemovalErrors::Risen);
    }
    if covering.iter().map(|sample| sample.all).sum::<f64>() < FEW_RESPONSES {
        return Some(RemovalErrors::TooFewRequests);
    }
    if before.is_empty() {
        return Some(RemovalErrors::Unknown);
    }
    Some(RemovalErrors::NotRisen)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges a removal in the two samples after the first ten, which have the usual errors.
    fn judged(all: f64, usual_errors: f64, later_errors: &[f64]) -> Option<RemovalErrors> {
        let at = |second| Timestamp::from_second(second).unwrap();
        let errors = [&[usual_errors; 10], later_errors].concat();
        let sample = |(step, server_errors): (i64, f64)| Responses {
            at: at(step * 120),
            all,
            server_errors,
            ..Responses::default()
        };
        judge(&(1..).zip(errors).map(sample).collect::<Vec<_>>(), &(at(1290)..at(1370)))
    }

    #[test]
    fn a_few_cut_requests_count_on_a_site_without_errors() {
        assert_eq!(judged(5000.0, 0.0, &[8.0, 0.0]), Some(RemovalErrors::Risen));
        assert_eq!(judged(5000.0, 0.0, &[0.0, 8.0]), Some(RemovalErrors::Risen));
    }

    #[test]
    fn usual_errors_and_later_ones_are_not_blamed_on_the_removal() {
        assert_eq!(judged(5000.0, 0.0, &[1.0, 0.0]), Some(RemovalErrors::NotRisen));
        assert_eq!(judged(5000.0, 50.0, &[60.0, 55.0]), Some(RemovalErrors::NotRisen));
        assert_eq!(judged(5000.0, 0.0, &[0.0, 0.0, 900.0]), Some(RemovalErrors::NotRisen));
    }

    #[test]
    fn good_news_needs_enough_requests_and_the_last_sample() {
        assert_eq!(judged(10.0, 0.0, &[0.0, 0.0]), Some(RemovalErrors::TooFewRequests));
        assert_eq!(judged(5000.0, 0.0, &[0.0]), None);
    }
}
