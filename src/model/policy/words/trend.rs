//! What has changed before a scaling. It only chooses words: no decision reads it.

use crate::model::cluster::{Observation, last};
use crate::model::policy::{Need, ScalingAction};

/// How many samples are compared, which is about half an hour of the API's metrics.
const SAMPLES: usize = 16;

/// The smallest factor that counts as a rise or a fall. A smaller change may be noise.
const MIN_FACTOR: f64 = 1.1;

#[derive(Clone, Copy)]
pub(super) enum Trend {
    /// The requests have moved to this rate, and far enough to account for the load.
    Requests(f64),
    /// Only the metric itself is known to have moved.
    Metric,
}

impl Trend {
    pub fn find(need: &Need, direction: ScalingAction, observation: &Observation) -> Option<Self> {
        let mut means = Vec::new();
        let mut loads = Vec::new();
        for sample in &observation.history {
            if let Some(mean) = sample.values.get(&need.metric) {
                means.push(mean.value);
                loads.push(mean.value * sample.serving);
            }
        }

        if let Some(rate) =
            causing_request_rate(need, last(&loads, SAMPLES), direction, observation)
        {
            return Some(Self::Requests(rate));
        }
        let has_metric_moved = factor(last(&means, SAMPLES), direction).is_some();
        has_metric_moved.then_some(Self::Metric)
    }
}

/// Returns the newest request rate, if its change accounts for that of the loads.
fn causing_request_rate(
    need: &Need,
    loads: &[f64],
    direction: ScalingAction,
    observation: &Observation,
) -> Option<f64> {
    // A queue has nothing to do with requests.
    if need.metric.own_kind().is_some() {
        return None;
    }
    let newest_rate = observation.requests.at(need.at)?;

    let samples = observation.requests.samples();
    let until_need = &samples[..samples.partition_point(|sample| sample.at <= need.at)];
    let rates: Vec<f64> = last(until_need, SAMPLES).iter().map(|sample| sample.value).collect();
    let request_factor = factor(&rates, direction)?;
    let load_factor = if need.is_shared() { factor(loads, direction)? } else { 1.0 };

    // Requests must explain at least the square root of the change, so that a little more traffic
    // is not blamed for a runaway program.
    let is_cause = request_factor * request_factor >= load_factor;
    is_cause.then_some(newest_rate)
}

/// Returns by which factor the last value has risen or fallen, unless that is noise or it has
/// turned back since.
fn factor(values: &[f64], direction: ScalingAction) -> Option<f64> {
    let (now, earlier) = values.split_last()?;
    let since = |then: &f64| {
        let ratio = now.max(0.01) / then.max(0.01);
        if direction == ScalingAction::Up { ratio } else { 1.0 / ratio }
    };
    let unbroken = earlier.iter().rev().map(since).take_while(|factor| *factor > 1.0 / MIN_FACTOR);
    unbroken.reduce(f64::max).filter(|factor| *factor >= MIN_FACTOR)
}
