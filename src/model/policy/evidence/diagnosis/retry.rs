//! What all trials share: their steps, what counts as help, and the waits after those that did not help.

use std::time::Duration;

use jiff::Timestamp;

use super::Evidence;
use crate::model::cluster::{DropletId, ScalingReason, elapsed};
use crate::model::policy::rule::stepwise::HELPED;

pub const FIRST_WAIT: Duration = Duration::from_mins(15);
const WAITS: [Duration; 3] = [FIRST_WAIT, Duration::from_mins(30), Duration::from_secs(3600)];

/// Failed trials that are further apart belong to different periods of trouble.
const MAX_GAP: Duration = Duration::from_hours(2);

/// An addition is judged by this many samples.
pub const JUDGED_STEPS: usize = 2;

/// The share of their ideal effect that new droplets must have to count as helpful. Fewer requests
/// make any droplet a little better, even if the cause is elsewhere.
pub const LEAST_EFFECT: f64 = 0.4;

/// Returns true if a value has fallen enough, with new droplets that get this share of the requests.
pub fn has_fallen(before: f64, after: f64, share: f64) -> bool {
    after <= before * (1.0 - HELPED.max(LEAST_EFFECT * share))
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialStep {
    /// One clone may be added.
    Due,
    /// This clone has not shown its effect yet.
    Running {
        name: String,
    },
    /// This clone did not help, and has to leave.
    Failed {
        id: DropletId,
        name: String,
    },
    Waiting {
        until: Timestamp,
    },
}

impl TrialStep {
    /// Returns whether the next trial is due. Trials from before the trouble don't count.
    pub(super) fn next(trouble_since: Option<Timestamp>, evidence: Evidence<'_>) -> Self {
        let Evidence { observation, policy, past, .. } = evidence;
        let failures = past.records.iter().rev().filter(|record| {
            record.scaling_reason() == ScalingReason::DidNotHelp
                && record.at <= observation.at
                && trouble_since.is_none_or(|since| record.at >= since)
        });

        let mut times: Vec<Timestamp> = Vec::new();
        for failure in failures.take(WAITS.len()) {
            if times.last().is_some_and(|later| elapsed(failure.at, *later) > policy.paced(MAX_GAP))
            {
                break;
            }
            times.push(failure.at);
        }

        let Some(&last_failure) = times.first() else { return Self::Due };
        Self::after(last_failure, WAITS[times.len() - 1], evidence)
    }

    pub(super) fn after(failed_at: Timestamp, wait: Duration, evidence: Evidence<'_>) -> Self {
        match failed_at.checked_add(evidence.policy.paced(wait)) {
            Ok(until) if until > evidence.observation.at => Self::Waiting { until },
            _ => Self::Due,
        }
    }
}
