//! Recognises a version whose pages are missing, although reloads or rising traffic keep up the
//! successful responses, as they do beside a scanner. The client errors of a version begin with its
//! canary, and follow its share of the traffic. Those of a scanner only do so by chance.
//!
//! A canary that lacks only some of its pages can still pass for a scanner. And a steady scanner
//! rejects a good version if it starts with the canary and happens to match its share.

use super::baseline::{Baseline, DEVIATIONS, MATCH, chance, load_of};
use super::evidence::ResponseVerdict;
use super::{CHECKS, since_joining};
use crate::model::cluster::{Responses, Trial, last, quantile};
use crate::model::release::Rollout;

/// How many whole samples of client errors must match the canary's share to rule out a scanner.
const LASTING_SAMPLES: usize = 5;

/// A stricter [`MATCH`], for client errors that a scanner could also explain.
const CLOSE_MATCH: f64 = 0.04;

/// The factor by which unusual client errors must grow from the canary to a batch to be blamed on
/// the version. The errors of a scanner would not grow with the number of new droplets.
const TELLING_GROWTH: f64 = 2.0;

/// The smallest rise in the share of client errors that the result of a release mentions.
const NOTABLE_RISE: f64 = 0.02;

impl Rollout<'_> {
    /// Returns `None` unless the new droplets' share of the requests seems to go to client errors.
    pub(super) fn missing_pages(
        &self,
        responses: &[Responses],
        trial: &Trial,
        baseline: &Baseline<'_>,
    ) -> Option<ResponseVerdict> {
        // New droplets serve only during a part of their first sample.
        let whole_samples = since_joining(responses, trial).get(1..)?;
        let failure = baseline.gross_client_errors(whole_samples.last()?)?;
        let before = baseline.client_errors_before()?;
        let previous = trial.between.last().or(trial.before.last())?;
        if baseline.unusual_client_errors(previous).is_some() {
            return None;
        }

        let sum = Responses::sum(whole_samples)?;
        if sum.client_errors < self.policy.release.min_requests.unwrap_or(1.0) {
            return None;
        }
        if !self.is_at_canary() {
            let follows_share = whole_samples.len() >= CHECKS - 1
                && self.has_grown_with_share(responses.get(1..CHECKS)?, &sum, baseline)?;
            return follows_share.then_some(ResponseVerdict::Against(failure));
        }

        let by_chance = DEVIATIONS * chance(baseline.share, sum.all) / baseline.share;
        let deviation = (self.missing_part_of_canary(whole_samples, before)? - 1.0).abs();
        if baseline.unusual_client_errors(whole_samples.first()?).is_none()
            || deviation > by_chance.clamp(CLOSE_MATCH, MATCH)
        {
            return None;
        }
        if whole_samples.len() < LASTING_SAMPLES {
            return Some(ResponseVerdict::Doubt(failure));
        }
        Some(ResponseVerdict::Against(failure))
    }

    /// Returns whether a batch, with far more requests, misses the same part of them as the canary.
    fn has_grown_with_share(
        &self,
        of_canary: &[Responses],
        of_batch: &Responses,
        baseline: &Baseline<'_>,
    ) -> Option<bool> {
        let before = baseline.client_errors_before()?;
        let canary_sum = Responses::sum(of_canary)?;
        let growth = baseline.unusual_client_errors(of_batch)?
            / baseline.unusual_client_errors(&canary_sum)?;

        let part_of_batch = newly_missing(of_batch, before) / baseline.share;
        let matches = |sample: &[Responses]| {
            self.missing_part_of_canary(sample, before)
                .is_some_and(|part| (part / part_of_batch - 1.0).abs() <= MATCH)
        };
        Some(growth >= TELLING_GROWTH && of_canary.chunks(1).all(matches))
    }

    /// Returns the new client errors as a multiple of one droplet's requests. Autoscaling may have
    /// changed those from sample to sample.
    fn missing_part_of_canary(&self, samples: &[Responses], before: f64) -> Option<f64> {
        let part =
            |it: &Responses| newly_missing(it, before) * it.all / load_of(it, self.observation);
        quantile(last(samples, LASTING_SAMPLES).iter().map(part), 50)
    }

    /// Returns the highest share of client errors since the version serves, if it stands out.
    pub(super) fn peak_of_client_errors(&self) -> Option<f64> {
        let trial = self.observation.trial.as_ref()?;
        let baseline = Baseline::new(trial, self);
        let sums = trial.since.windows(CHECKS).filter_map(Responses::sum);
        let rise = sums.filter_map(|sum| baseline.unusual_client_errors(&sum)).reduce(f64::max)?;
        if rise < NOTABLE_RISE {
            return None;
        }
        Some(baseline.client_errors_before()? + rise)
    }
}

/// Returns the share of client errors among the requests that would have had none before.
fn newly_missing(sample: &Responses, before: f64) -> f64 {
    (sample.client_errors / sample.all - before) / (1.0 - before)
}
