//! Whether errors fit a version in time. A version cannot cause errors before its release, nor after
//! its last droplet has left.

use crate::model::cluster::{Member, Observation, ReleaseRecord, Responses, Role, Task, elapsed};
use crate::model::policy::Policy;

/// Errors that were there before a release are its fault too, once it has raised them by this factor.
const WORSE_FACTOR: f64 = 1.5;

/// For how many steps after a droplet has left the newest sample can still have its responses.
const TRACE_STEPS: u32 = 2;

/// Returns true if the present errors have gone on since before a release, and have hardly risen.
pub(super) fn do_errors_predate(
    record: &ReleaseRecord,
    observation: &Observation,
    policy: &Policy,
) -> bool {
    let Some(limit_percent) = policy.warn_errors else { return false };
    let samples = observation.responses.as_deref().unwrap_or_default();
    let Some(newest) = samples.last() else { return false };

    let is_high = |step: &&Responses| step.error_share() > limit_percent / 100.0;
    let unbroken = samples.iter().rev().take_while(is_high);
    let before = unbroken.filter(|step| step.at <= record.at);
    let highest_share = before.map(Responses::error_share).reduce(f64::max);
    highest_share.is_some_and(|share| newest.error_share() < share * WORSE_FACTOR)
}

/// Returns true if the errors of the newest sample can come from the version of the last release,
/// which was rejected.
pub(crate) fn may_rejected_version_be_to_blame(observation: &Observation, policy: &Policy) -> bool {
    let Some(record) = observation.release_record() else { return false };
    if do_errors_predate(&record, observation, policy) {
        return false;
    }

    let runs_version = |member: &Member| {
        // In a renewal, the old clones have the same snapshot.
        let is_new = member.role == Role::Base || member.droplet.created_at >= record.at;
        is_new && observation.image_of(member) == Some(record.version.image)
    };
    if observation.members.iter().any(|member| member.attached && runs_version(member)) {
        return true;
    }

    // The record of a release only has its duration in minutes, but those of its steps are exact.
    let release = record.operation();
    let steps = observation.scaling_work.iter().filter(|work| work.nonce == release);
    let removals = steps.filter(|work| work.task == Task::Remove);
    let removed_at = removals.map(|work| work.end.map_or(observation.at, |end| end.at)).max();
    let Some(left_at) = removed_at.or(record.ended_at()) else { return true };

    let newest = observation.responses.as_deref().and_then(<[Responses]>::last);
    newest.is_some_and(|step| elapsed(left_at, step.at) <= policy.metrics_step * TRACE_STEPS)
}
