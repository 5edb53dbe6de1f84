//! What has changed before a scaling. It only chooses words: no decision reads it.

use super::{Need, ScalingAction};
use crate::model::cluster::{LoadSample, Observation, last};

/// The samples that are compared: half an hour of the API's.
const SAMPLES: usize = 16;

/// A smaller change may be noise.
const MIN_FACTOR: f64 = 1.1;

pub(super) enum Trend {
    /// The requests have moved to this rate, and far enough to account for the load.
    Requests(f64),
    /// Only the metric itself is known to have moved.
    Metric,
}

impl Trend {
    pub fn find(need: &Need, direction: ScalingAction, observation: &Observation) -> Option<Self> {
        let value =
            |sample: &LoadSample| Some((sample.values.get(&need.metric)?.value, sample.serving));
        let known: Vec<(f64, f64)> = observation.history.iter().filter_map(value).collect();
        let (means, loads): (Vec<f64>, Vec<f64>) =
            last(&known, SAMPLES).iter().map(|(mean, serving)| (*mean, mean * serving)).unzip();
        let requests = observation.requests.samples();
        let requests =
            last(&requests[..requests.partition_point(|sample| sample.at <= need.at)], SAMPLES);
        let rates: Vec<f64> = requests.iter().map(|sample| sample.value).collect();
        let load = if need.is_shared() { factor(&loads, direction) } else { Some(1.0) };
        // A runaway program must not be blamed on a little more traffic. A queue has nothing to do
        // with requests.
        let is_cause = need.metric.own_kind().is_none()
            && factor(&rates, direction)
                .zip(load)
                .is_some_and(|(requests, load)| requests * requests >= load);
        match requests.last() {
            Some(newest) if is_cause && newest.at == need.at => Some(Self::Requests(newest.value)),
            _ => factor(&means, direction).map(|_| Self::Metric),
        }
    }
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
