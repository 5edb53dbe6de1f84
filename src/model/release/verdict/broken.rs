//! Recognises a canary that fails every request, as soon as it has served for one whole sample. The
//! load balancer only counts the errors of all droplets together, so they have to begin with the
//! canary, and have the size of its share of the traffic. In an overload, that size also tells new
//! droplets that hang, in any batch.

use super::baseline::{Baseline, DEVIATIONS, MATCH, chance, load_of, newly_failing};
use super::overload::CanaryLoad;
use super::{CHECKS, since_joining};
use crate::model::cluster::{ReleaseFailure, Responses, Trial, elapsed, last};
use crate::model::release::Rollout;

/// The fewest old droplets that are needed to tell a broken canary from a short outage of all.
const LEAST_OLD_DROPLETS: usize = 3;

/// A stricter [`MATCH`], for errors that a short outage could also explain.
const EXACT_MATCH: f64 = 0.02;

/// A stricter [`MATCH`], for errors that an overload could also explain.
const LASTING_MATCH: f64 = 0.05;

/// An outage of all droplets for half a step leaves at least this share of errors in two samples
/// together. With three old droplets, so does a canary that joins early in a step.
const SHORT_OUTAGE: f64 = 0.45;

impl Rollout<'_> {
    /// Returns the errors of a canary that has failed every request of its first two samples. It
    /// served only during a part of the first one.
    pub(super) fn broken_canary(
        &self,
        responses: &[Responses],
        trial: &Trial,
        baseline: &Baseline<'_>,
    ) -> Option<ReleaseFailure> {
        let [first, complete] = responses else { return None };
        let previous = trial.between.last().or(trial.before.last())?;
        let old_droplets = self.observation.serving().filter(|member| member.replaces.is_none());
        if !self.is_at_canary() || old_droplets.count() < LEAST_OLD_DROPLETS {
            return None;
        }

        let are_consecutive =
            elapsed(previous.at, complete.at) <= self.spec.timing.metrics_step * 2;
        let began_with_canary = baseline.compare(&[*previous]).is_none()
            && baseline.is_clearly_worse(first)
            && baseline.is_clearly_worse(complete);
        if !are_consecutive || !began_with_canary {
            return None;
        }
        let failure = baseline.compare(&[*complete])?;
        let ReleaseFailure::Errors { before, .. } = failure else { return None };

        let first_share = newly_failing(first, before);
        let complete_share = newly_failing(complete, before);
        let requests = first_share * first.all + complete_share * complete.all;
        let has_enough_requests = requests >= self.policy.release.min_requests.unwrap_or(1.0);
        if has_enough_requests && are_errors_of_canary(first_share, complete_share, baseline.share)
        {
            return Some(failure);
        }
        None
    }

    /// Returns the errors if they have matched the new droplets' share in each of the last whole
    /// samples. A version that hangs looks like an overload otherwise, and a real overload only
    /// passes through that share.
    pub(super) fn hanging_droplets(
        &self,
        trial: &Trial,
        baseline: &Baseline<'_>,
        load: &CanaryLoad<'_>,
    ) -> Option<ReleaseFailure> {
        let limits = &self.policy.release;
        let whole_samples = last(since_joining(&trial.since, trial).get(1..)?, CHECKS);
        let sum = Responses::sum(whole_samples)?;
        let is_enough = whole_samples.len() >= CHECKS
            && sum.server_errors >= limits.min_requests.unwrap_or(1.0);
        if limits.error_rise.is_none() || !is_enough {
            return None;
        }
        // A batch's share is large, so a real overload often matches it. But then all droplets work.
        if !self.is_at_canary() && load.do_new_ones_work() {
            return None;
        }

        let before = baseline.errors_when_calm();
        let new_droplets = baseline.share * self.observation.serving().count() as f64;
        for sample in whole_samples {
            // Autoscaling may have changed the share since.
            let share = new_droplets * load_of(sample, self.observation) / sample.all;
            let tolerance =
                (DEVIATIONS * chance(share, sample.all) / share).clamp(LASTING_MATCH, MATCH);
            let deviation = newly_failing(sample, before) / share - 1.0;
            if deviation.abs() > tolerance || load.were_all_saturated(sample) {
                return None;
            }
        }
        Some(ReleaseFailure::Errors { before, since: sum.error_share() })
    }
}

fn are_errors_of_canary(first_share: f64, complete_share: f64, canary_share: f64) -> bool {
    let deviation = |share: f64| share / canary_share - 1.0;
    if first_share + complete_share >= SHORT_OUTAGE {
        // An outage hardly ever divides so evenly between two samples.
        return deviation(first_share).abs() <= EXACT_MATCH
            && deviation(complete_share).abs() <= EXACT_MATCH;
    }
    deviation(first_share) <= MATCH && deviation(complete_share).abs() <= MATCH
}
