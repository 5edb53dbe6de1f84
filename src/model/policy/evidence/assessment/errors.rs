//! What `warn_errors` means. One sample above it shows on screen, and only lasting errors are a
//! finding, which sends an alert.

use std::time::Duration;

use crate::model::cluster::{FEW_ERRORS, Observation, Responses, Timing, elapsed};
use crate::model::policy::Policy;
use crate::model::policy::diagnosis::{Evidence, LoadDiagnosis, TroubleSign};

/// Harm lasts once this many samples in a row show it.
pub(crate) const LASTING_SAMPLES: usize = 3;

/// On a quiet site, this many errors in a row are enough, within this time.
const ERRORS_IN_A_ROW: f64 = 4.0;
const QUIET_ERRORS_PERIOD: Duration = Duration::from_secs(3600);

/// The server errors of the last samples, compared with `warn_errors`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum ErrorLevel {
    /// There are no recent responses, or too few for their share to mean anything.
    Unknown,
    /// The errors are within the limit, or there is no limit.
    Tolerated,
    High {
        percent: f64,
    },
    Lasting {
        percent: f64,
        mean_percent: f64,
    },
}

impl ErrorLevel {
    pub fn of(observation: &Observation, timing: &Timing, policy: &Policy) -> Self {
        let Some(limit_percent) = policy.warn_errors else { return Self::Tolerated };
        let recent = observation.recent_responses(timing).unwrap_or_default();
        let (Some(newest), Some(sum)) = (recent.last(), Responses::sum(recent)) else {
            return Self::Unknown;
        };

        let is_high = |step: &Responses| step.error_share() > limit_percent / 100.0;
        if !is_high(newest) {
            return Self::Tolerated;
        }

        let percent = newest.error_share() * 100.0;
        let are_many = recent.len() == LASTING_SAMPLES && sum.server_errors >= FEW_ERRORS;
        if recent.iter().all(is_high) && (are_many || has_every_request_failed(observation)) {
            return Self::Lasting { percent, mean_percent: sum.error_share() * 100.0 };
        }
        if newest.server_errors >= FEW_ERRORS { Self::High { percent } } else { Self::Unknown }
    }
}

/// Returns true if the two newest samples exceed `warn_errors`. A restart or a cron job spoils only one.
pub(crate) fn are_errors_high_twice(
    observation: &Observation,
    timing: &Timing,
    policy: &Policy,
) -> bool {
    let Some(limit_percent) = policy.warn_errors else { return false };
    let [.., before, newest] = observation.recent_responses(timing).unwrap_or_default() else {
        return false;
    };
    [before, newest].iter().all(|step| step.error_share() > limit_percent / 100.0)
}

/// Returns true if a quiet site has failed all of its last requests. It would take hours to collect
/// the usual number of errors in three samples.
fn has_every_request_failed(observation: &Observation) -> bool {
    let newest_first = observation.responses.iter().flatten().rev();
    let failed: Vec<&Responses> = newest_first
        .take_while(|step| step.server_errors >= step.all)
        .take_while(|step| elapsed(step.at, observation.at) <= QUIET_ERRORS_PERIOD)
        .collect();
    let errors: f64 = failed.iter().map(|step| step.server_errors).sum();
    failed.len() >= LASTING_SAMPLES && errors.round() >= ERRORS_IN_A_ROW
}

/// Returns true if unusual errors go on, and would exceed `warn_errors` without the droplets that were
/// added since they began. One droplet then probably fails as before.
pub(super) fn are_diluted(diagnosis: &LoadDiagnosis, evidence: Evidence<'_>) -> bool {
    let Evidence { observation, policy, .. } = evidence;
    let Some(limit_percent) = policy.warn_errors else { return false };
    let Some(trouble) = &diagnosis.visitors.harm else { return false };
    if trouble.has_ended || trouble.symptom != TroubleSign::Errors {
        return false;
    }

    let older = observation.serving().filter(|it| it.droplet.created_at < trouble.started_at);
    let growth = observation.serving().count() as f64 / older.count().max(1) as f64;
    growth > 1.0 && trouble.error_share * growth * 100.0 > limit_percent
}
