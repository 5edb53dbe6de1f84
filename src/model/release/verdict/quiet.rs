//! Server errors on a site with so few requests that no single sample proves anything. They are
//! added up over the whole trial instead.

use jiff::Timestamp;

use super::CHECKS;
use super::baseline::{Baseline, DEVIATIONS};
use crate::model::cluster::{FEW_ERRORS, ReleaseFailure, Responses};

/// The counts are derived from rates, so a whole error can arrive as a little less than one.
const ONE_ERROR: f64 = 0.9;

/// Errors of at least this share of the new droplets' requests are worth waiting for more.
const SUSPICIOUS_SHARE: f64 = 0.2;

/// Errors of at least this share reject the version if they keep coming, even if they are few.
const BROKEN_SHARE: f64 = 0.5;

pub(super) struct ScatteredErrors {
    pub first_at: Timestamp,
    pub failure: ReleaseFailure,
    /// How many errors the site would have had without the release, and how many more it had.
    usual: f64,
    additional: f64,
    samples_with_errors: usize,
    requests_to_new_droplets: f64,
}

impl ScatteredErrors {
    /// Returns `None` unless the samples have at least one error more than is usual.
    pub fn find(samples: &[Responses], baseline: &Baseline<'_>) -> Option<Self> {
        let sum = Responses::sum(samples)?;
        let before = baseline.overall_error_share();
        let usual = before * sum.all;
        let additional = sum.server_errors - usual;
        if sum.server_errors < ONE_ERROR || additional < ONE_ERROR / 2.0 {
            return None;
        }

        let with_errors = || samples.iter().filter(|sample| sample.server_errors > 0.0);
        Some(Self {
            first_at: with_errors().next()?.at,
            failure: ReleaseFailure::Errors { before, since: sum.error_share() },
            usual,
            additional,
            samples_with_errors: with_errors().count(),
            requests_to_new_droplets: sum.all * baseline.share,
        })
    }

    pub fn are_suspicious(&self) -> bool {
        let are_repeated = self.samples_with_errors > 1 && self.are_beyond_chance();
        are_repeated || self.additional >= self.requests_to_new_droplets * SUSPICIOUS_SHARE
    }

    /// Returns true if the errors reject the version. They must come from several samples, because
    /// one visitor can cause several errors at once.
    pub fn are_conclusive(&self) -> bool {
        let enough = FEW_ERRORS.min(self.requests_to_new_droplets * BROKEN_SHARE);
        self.samples_with_errors >= CHECKS && self.are_beyond_chance() && self.additional >= enough
    }

    fn are_beyond_chance(&self) -> bool {
        let by_chance = DEVIATIONS * self.usual.sqrt();
        self.additional >= by_chance.max(CHECKS as f64 * ONE_ERROR)
    }
}
