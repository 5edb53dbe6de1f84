//! Who may be at fault for server errors. The load balancer only counts them for all droplets
//! together, so a verdict says no more than when they rose.

use std::time::Duration;

use jiff::Timestamp;

use super::baseline::usual_errors_below;
use crate::model::cluster::{
    FEW_ERRORS, Member, Observation, RETIRED_TAG, ReleaseFailure, ReleaseRecord, ReleaseState,
    Responses, Role, Verdict, last,
};

/// Droplets do not get exactly equal shares, so errors must exceed theirs by this factor.
const FAR_MORE: f64 = 1.5;

/// A share of errors that is this much lower than an earlier one is falling.
const FALLING: f64 = 0.9;

/// Returns the rise in errors that the newest sample shows, if that is clear. Errors that have
/// lasted long before `started_at`, or are falling, are not the work of an update that was just
/// installed.
pub(crate) fn find_rise(samples: &[Responses], started_at: Timestamp) -> Option<ReleaseFailure> {
    let (newest, earlier) = samples.split_last()?;
    let before_start = &earlier[..earlier.partition_point(|sample| sample.at <= started_at)];
    let since = newest.error_share();

    let is_falling = last(earlier, 3).iter().any(|sample| since < sample.error_share() * FALLING);
    if is_falling || newest.server_errors < FEW_ERRORS {
        return None;
    }
    let before = usual_errors_below(newest, before_start)?;
    Some(ReleaseFailure::Errors { before, since })
}

/// The shares of server errors for which a version was rejected.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RejectingErrors {
    before: f64,
    since: f64,
}

/// What the responses say since the droplets of a rejected version have left.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum ResponsesAfterRollback {
    /// There is no sample of that time yet.
    Unknown,
    Ended,
    /// This share of the responses still fails.
    Lasting(f64),
}

impl RejectingErrors {
    pub fn of(record: &ReleaseRecord, observation: &Observation) -> Option<Self> {
        if observation.is_withdrawn(record) {
            return None;
        }
        match record.verdict {
            Some(Verdict::Fails(ReleaseFailure::Errors { before, since })) => {
                Some(Self { before, since })
            }
            _ => None,
        }
    }

    /// Tells whether the errors have outlasted the version, which no longer served at `left_at`. A
    /// sample covers the step before its time.
    pub fn after_rollback(
        self,
        samples: &[Responses],
        left_at: Timestamp,
        step: Duration,
    ) -> ResponsesAfterRollback {
        let Some(newest) = samples.last() else { return ResponsesAfterRollback::Unknown };
        if newest.error_share() < self.before.midpoint(self.since) {
            ResponsesAfterRollback::Ended
        } else if newest.at - step >= left_at {
            ResponsesAfterRollback::Lasting(newest.error_share())
        } else {
            ResponsesAfterRollback::Unknown
        }
    }
}

impl ResponsesAfterRollback {
    /// Returns a further sentence for the end of a release. Empty unless the errors last.
    pub fn remark(self) -> String {
        let Self::Lasting(share) = self else { return String::new() };
        format!(
            ". The version may be innocent: {:.1}% of all responses are still server errors \
             without it",
            share * 100.0
        )
    }
}

/// Says in a further sentence that a version cannot have caused all the errors that rejected it.
/// Otherwise it is empty.
pub(crate) fn remark_on_share(record: &ReleaseRecord, observation: &Observation) -> String {
    let Some(RejectingErrors { before, since }) = RejectingErrors::of(record, observation) else {
        return String::new();
    };
    let Some(share) = largest_share(record, observation) else { return String::new() };

    let most_it_can_cause = share * (1.0 - before);
    if since - before <= most_it_can_cause * FAR_MORE {
        return String::new();
    }
    format!(
        ". The version may be innocent, because it only got about {:.0}% of the requests",
        share * 100.0
    )
}

/// Returns the largest share of the requests that the version of a release can have had.
fn largest_share(record: &ReleaseRecord, observation: &Observation) -> Option<f64> {
    // After a later batch, nothing tells how many of its clones have been removed already.
    let is_rolled_back = observation.release.as_ref()?.state == ReleaseState::Rejected;
    let is_first_verdict = record.number <= record.id + 1;
    if is_rolled_back && !is_first_verdict {
        return None;
    }

    let runs_it = |member: &&Member| observation.image_of(member) == Some(record.version.image);
    let clones = observation.members.iter().filter(|member| member.role == Role::Clone);
    let has_served = |base: &Member| {
        base.attached || (base.droplet.has_tag(RETIRED_TAG) && !record.returns_base)
    };
    let base = observation.base_member().filter(runs_it).filter(|base| has_served(base));
    let mut suspects = clones.filter(runs_it).count().max(1);
    if base.is_some() {
        suspects += 1;
    }

    let others = observation
        .serving()
        .filter(|member| !runs_it(member) && member.droplet.created_at <= record.at)
        .count();
    Some(suspects as f64 / (suspects + others) as f64)
}
