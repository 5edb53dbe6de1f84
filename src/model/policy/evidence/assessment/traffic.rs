//! The requests per second of the whole cluster. Some policies only read the responses, which then
//! stand in for the requests.

use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{Responses, Sample, elapsed};
use crate::model::policy::evidence::diagnosis::Evidence;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Traffic {
    pub rate: f64,
    /// The highest rate that was read, and how far back that reading goes.
    pub peak_rate: f64,
    pub period: Duration,
}

impl Traffic {
    /// Reads the current and the peak rate. Returns `None` without a fresh count of all requests.
    pub(super) fn read(evidence: Evidence<'_>) -> Option<Self> {
        let observation = evidence.observation;
        let requests = observation.requests.samples().iter().copied();
        let responses = observation.responses.iter().flatten().map(|step| to_rate(step, evidence));

        let newest = [observation.requests.last(), responses.clone().next_back()];
        let now = newest.into_iter().flatten().find(|sample| evidence.is_fresh(sample.at))?;
        if !evidence.counts_requests() || observation.errored_balancer().is_some() {
            return None;
        }

        let mut peak_rate = now.value;
        let mut start = now.at;
        for sample in requests.chain(responses) {
            peak_rate = peak_rate.max(sample.value);
            start = start.min(sample.at);
        }
        Some(Self { rate: now.value, peak_rate, period: elapsed(start, observation.at) })
    }
}

pub(super) fn rate_at(at: Timestamp, evidence: Evidence<'_>) -> Option<f64> {
    if let Some(rate) = evidence.observation.requests.at(at) {
        return Some(rate);
    }
    let responses = evidence.observation.responses.as_ref()?;
    let index = responses.binary_search_by_key(&at, |step| step.at).ok()?;
    Some(to_rate(&responses[index], evidence).value)
}

fn to_rate(step: &Responses, evidence: Evidence<'_>) -> Sample {
    Sample { at: step.at, value: step.all / evidence.spec.timing.metrics_step.as_secs_f64() }
}
