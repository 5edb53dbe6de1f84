//! Reads how the droplets of a new version do behind the load balancer.

use std::time::Duration;

use futures::future;
use jiff::Timestamp;

use super::health::HealthChecks;
use crate::cloud::{Cloud, CloudError, Window};
use crate::cluster::{Droplet, LabelledSeries, LoadBalancerSeries, Observation, Sample, Series, Trial};

/// The share of errors before the trial is measured over this many steps.
const STEPS_BEFORE: u32 = 5;

/// Returns `None` unless new droplets of a release serve beside those that they replace.
pub async fn read(cloud: &impl Cloud, observation: &Observation, step: Duration) -> Result<Option<Trial>, CloudError> {
    if observation.replacements().any(|new| new.is_unfinished() || !observation.is_extra(new)) {
        return Ok(None);
    }
    let new: Vec<&Droplet> = observation.replacements().map(|member| &member.droplet).collect();
    let Some((balancer, created_at)) =
        observation.load_balancer.as_ref().zip(new.iter().map(|droplet| droplet.created_at).min())
    else {
        return Ok(None);
    };
    let start = created_at.checked_sub(step * STEPS_BEFORE).unwrap_or(created_at);
    let window = Window { start, end: observation.at };
    let series = |series| cloud.load_balancer_series(&balancer.id, series, window);
    let (checks, responses, times) = future::try_join3(
        series(LoadBalancerSeries::HealthChecks),
        series(LoadBalancerSeries::Responses),
        series(LoadBalancerSeries::ResponseTimeP95),
    )
    .await?;
    let mut health = HealthChecks::default();
    health.add(&checks, &new);
    let passed = |droplet: &Droplet| {
        let results = health.results(droplet).map(Series::samples).unwrap_or_default();
        results.iter().rev().take_while(|result| result.value > 0.0).collect::<Vec<&Sample>>()
    };
    let joined_at = new.iter().filter_map(|droplet| passed(droplet).last().map(|first| first.at)).max();
    let is_before = |at: Timestamp| at < created_at;
    let is_since = |at: Timestamp| joined_at.is_some_and(|joined_at| at > joined_at);
    Ok(Some(Trial {
        passed_checks: new.iter().map(|droplet| (droplet.id, passed(droplet).len())).collect(),
        errors_before: share_of_errors(&responses, is_before),
        errors_since: share_of_errors(&responses, is_since),
        response_time_before: mean_response_time(&times, is_before),
        response_time_since: mean_response_time(&times, is_since),
    }))
}

/// Returns the mean of response times in seconds, in milliseconds.
fn mean_response_time(times: &[LabelledSeries], is_wanted: impl Fn(Timestamp) -> bool) -> Option<f64> {
    let samples = times.iter().flat_map(|series| &series.samples).filter(|sample| is_wanted(sample.at));
    let values: Vec<f64> = samples.map(|sample| sample.value * 1000.0).collect();
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

/// Returns the share of server errors in the responses at these times. There is one series for each class of status codes.
fn share_of_errors(responses: &[LabelledSeries], is_wanted: impl Fn(Timestamp) -> bool) -> Option<f64> {
    let (mut all, mut errors) = (0.0, 0.0);
    for series in responses {
        let count: f64 = series.samples.iter().filter(|sample| is_wanted(sample.at)).map(|sample| sample.value).sum();
        all += count;
        if series.labels.values().any(|code| code.len() == 3 && code.starts_with('5')) {
            errors += count;
        }
    }
    (all > 0.0).then_some(errors / all)
}
