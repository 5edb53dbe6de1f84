//! What a recording has measured and missed. Check here before reporting that something did not
//! happen.

use std::collections::BTreeSet;

use crate::control::recording::Playback;
use crate::model::cluster::{Metric, Sample, Series};
use crate::model::policy::Policy;

/// The share of errors that is worth a mention if `warn_errors` is off.
const USUAL_ERROR_PERCENT: f64 = 5.0;
/// The error percentage above which a site has an outage, whatever `warn_errors` is set to.
pub const OUTAGE_PERCENT: f64 = 50.0;

/// How many metric steps can pass between taking a sample and reading it from the API.
pub const LAG_STEPS: i64 = 2;

#[derive(Clone, Copy)]
pub struct Coverage<'a> {
    playback: &'a Playback,
    pub step_s: i64,
    pub error_limit: f64,
    now: i64,
}

impl<'a> Coverage<'a> {
    pub fn new(playback: &'a Playback, policy: &Policy, now: i64) -> Self {
        let step_s = i64::try_from(policy.metrics_step.as_secs()).unwrap_or(0).clamp(1, 86_400);
        let error_limit = policy.warn_errors.unwrap_or(USUAL_ERROR_PERCENT).min(OUTAGE_PERCENT);
        Self { playback, step_s, error_limit, now }
    }

    pub fn samples(&self, metric: Metric) -> &'a [Sample] {
        self.playback.traffic.get(&metric).map_or_default(Series::samples)
    }

    pub fn samples_within(&self, metric: Metric, [from, to]: [i64; 2]) -> &'a [Sample] {
        let all = self.samples(metric);
        let later = &all[all.partition_point(|sample| sample.at.as_second() < from)..];
        &later[..later.partition_point(|sample| sample.at.as_second() <= to)]
    }

    pub fn peak(&self, metric: Metric, period: [i64; 2]) -> Option<f64> {
        self.samples_within(metric, period).iter().map(|sample| sample.value).reduce(f64::max)
    }

    /// Returns true if samples up to this moment may still arrive.
    pub fn awaits_samples(&self, metric: Metric, until: i64) -> bool {
        let Some(last) = self.samples(metric).last() else { return false };
        let next_at = last.at.as_second() + self.step_s;
        next_at <= until && self.now - next_at <= LAG_STEPS * self.step_s
    }

    /// Returns for how many seconds of a period samples are missing that should have arrived.
    pub fn unmeasured_s(&self, metric: Metric, [from, to]: [i64; 2]) -> i64 {
        let tolerance_s = self.step_s / 2;
        let mut missing_s = 0;
        let mut known_until = from;

        // A sample stands for one step, so one from just before the period counts, too.
        for at in self.measured_times(metric, [from - self.step_s, to]) {
            let gap_s = at - known_until;
            if gap_s > tolerance_s {
                missing_s += gap_s;
            }
            known_until = at + self.step_s;
        }

        if known_until < to && !self.awaits_samples(metric, to) {
            missing_s += to - known_until;
        }
        missing_s
    }

    /// Returns the times with a sample, and those without requests, when there is nothing to
    /// measure.
    fn measured_times(&self, metric: Metric, period: [i64; 2]) -> BTreeSet<i64> {
        let requests = self.samples_within(Metric::Requests, period);
        let idle = requests.iter().filter(|sample| sample.value <= 0.0);
        let samples = self.samples_within(metric, period).iter().chain(idle);
        samples.map(|sample| sample.at.as_second()).collect()
    }

    /// Returns for how many recorded seconds of a period the health of some droplet was unknown.
    pub fn unchecked_s(&self, [from, to]: [i64; 2]) -> i64 {
        let mut total_s = 0;
        for &[start, end] in &self.playback.unchecked {
            // A gap shorter than one step cannot hide the result of a health check.
            let is_lasting = self.now.min(end) - start > self.step_s;
            let overlap_s = to.min(end) - from.max(start);
            if is_lasting && overlap_s > 0 {
                total_s += overlap_s;
            }
        }
        total_s
    }
}
