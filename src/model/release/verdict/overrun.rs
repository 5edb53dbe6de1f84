//! A release during an overload that the CPU usage does not show, because the application's workers
//! are full first. Droplets then fail their health check whichever version they run, and taking any
//! out would make it worse.
//!
//! A new droplet that is the only one to keep failing its check still rejects the version, even if the
//! overload is the cause.

use std::time::Duration;

use jiff::Timestamp;

use super::baseline::Baseline;
use super::overload::LONGEST_OVERLOAD_STEPS;
use super::{passed_checks, response_lag};
use crate::model::cluster::{FEW_ERRORS, Health, Member, Responses, elapsed, last};
use crate::model::release::Rollout;

/// How many of the last samples of responses can explain a failed health check.
const RECENT_STEPS: usize = 2;

/// A new droplet can be the first to fail by chance. After this many samples of an overload, the
/// others have to have failed too.
const CHANCE_STEPS: usize = 3;

impl Rollout<'_> {
    /// Returns true if the load may explain why a new droplet fails its health check.
    pub(super) fn is_overrun(&self, clone: &Member) -> bool {
        let observation = self.observation;
        let Some(trial) = &observation.trial else { return false };
        let failing_time = elapsed(clone.failing_since.unwrap_or(observation.at), observation.at);
        if failing_time >= self.duration_of_steps(LONGEST_OVERLOAD_STEPS) {
            return false;
        }

        let samples = [&trial.between[..], &trial.since].concat();
        let recent = last(&samples, RECENT_STEPS);

        // The responses of that time may be late. Meanwhile, the failing clone gets no requests.
        let newest_at = recent.last().map(|sample| sample.at);
        if newest_at.is_some() && newest_at < clone.failing_since {
            return failing_time < self.duration_of_steps(response_lag(trial) + 1);
        }

        // While most droplets fail their check, requests fail without waiting.
        let baseline = Baseline::new(trial, self);
        let is_overrun = |sample: &Responses| {
            let is_bad = baseline.have_queued(sample) || sample.server_errors >= FEW_ERRORS;
            is_bad && baseline.has_too_many_requests(sample)
        };
        let still_serves = recent.iter().any(|sample| baseline.still_serves(sample));
        if !still_serves || !recent.iter().any(is_overrun) {
            return false;
        }
        let start = samples.iter().position(is_overrun).unwrap_or_default();
        samples.len() - start <= CHANCE_STEPS || self.have_old_ones_failed(samples[start].at)
    }

    /// Returns true if a droplet of the old version has failed its check at this time, or later.
    pub(super) fn have_old_ones_failed(&self, since: Timestamp) -> bool {
        let observation = self.observation;
        let Some(trial) = &observation.trial else { return false };
        let Some(newest) = trial.since.last().or(trial.between.last()) else { return false };

        let time_to_serve = observation.preparation_time() + self.duration_of_steps(2);
        let has_failed = |member: &Member| {
            let was_serving = observation.booted_at(member) + time_to_serve <= since;
            let passing_time = self.duration_of_steps(passed_checks(member, observation));
            member.health == Health::Unhealthy
                || (was_serving && passing_time <= elapsed(since, newest.at))
        };

        let in_rotation = observation.members.iter().filter(|member| member.is_in_rotation());
        in_rotation.filter(|member| !self.brings_version(member)).any(has_failed)
    }

    /// Returns for how much longer droplets stay because requests queue and fail, which the CPU usage
    /// may not show. The whole release waits for an hour at most.
    pub(crate) fn time_left_in_overload(&self) -> Duration {
        let Some(trial) = &self.observation.trial else { return Duration::ZERO };
        let baseline = Baseline::new(trial, self);
        let is_overloaded = |sample: &Responses| baseline.is_overloaded(sample);
        if !last(&trial.since, RECENT_STEPS).iter().any(is_overloaded) {
            return Duration::ZERO;
        }
        let waited_steps = trial.since.iter().filter(|sample| is_overloaded(sample)).count();
        self.duration_of_steps(LONGEST_OVERLOAD_STEPS.saturating_sub(waited_steps))
    }
}
