//! Runs operations that a person has asked for. What was interrupted is finished first, unless it is
//! stuck and takes up no room that is needed, or is an automatic addition in the way of an urgent change.

use jiff::Timestamp;

use super::finish::{self, recover_first};
use super::{Attempts, Delay, Next, NextOperation, Situation};
use crate::control::scaling::{
    Change, Kind, Operation, OperationState, Outcome, RollingTask, Selection,
};
use crate::model::cluster::{DropletId, ToAdvice};

/// After this many operations, a clone that is to be discarded is left to a person.
const MAX_DISCARD_OPERATIONS: usize = 5;

/// Returns true if a requested operation may start after this recovery. If the recovery was
/// refused, another controller was faster, or the next operation is refused for the same reason.
pub fn allows_next(recovery: &OperationState) -> bool {
    recovery.was_refused_at_start() || recovery.outcome.as_ref().is_some_and(Outcome::is_done)
}

/// Like [`allows_next`], but the operation also goes on beside droplets on which the recovery has
/// failed. They are set aside now.
pub(crate) fn may_follow(operation: &Operation, recovery: &OperationState) -> bool {
    allows_next(recovery) || (!finish::has_failed_at_start(recovery) && !is_rolling_step(operation))
}

/// Returns true for a step of a series, which must not take out more droplets after a failure.
fn is_rolling_step(operation: &Operation) -> bool {
    matches!(operation.change, Change::RebootInSeries(..) | Change::Roll(_))
}

pub(super) fn next(operation: &Operation, situation: Situation<'_>, attempts: &Attempts) -> Next {
    // Other limits, a pause and another version are the way out of a recovery that keeps failing.
    let is_way_out = matches!(operation.kind().whole(), Kind::Limit | Kind::Deploy)
        || operation.kind().is_of_pause();
    let goes_beside = situation.observation.is_only_stuck() && !is_rolling_step(operation);
    if goes_beside
        && attempts.operations.is_empty()
        && situation.retry().comes_first(&operation.change)
    {
        return Next::Do(Operation::retry(None).into());
    }

    let replaces_recovery = matches!(&operation.change, Change::Down(Selection::Droplets(ids))
        if situation.observation.replaces_recovery(ids));
    let recovers_first = attempts.operations.is_empty()
        && !situation.goes_before_addition(&operation.change)
        && !is_unhindered_detach(operation, situation)
        && !replaces_recovery
        && !is_way_out
        && !goes_beside
        && !operation.kind().is_recovery();
    if recovers_first && let Some(recovery) = recover_first(situation.observation) {
        return recovery;
    }
    Next::Do(operation.clone().into())
}

/// Returns true if a detach skips the recovery, which could take minutes. The recovery still comes
/// first if the detach's droplet is unfinished, or if the minimum needs an unfinished droplet.
fn is_unhindered_detach(operation: &Operation, situation: Situation<'_>) -> bool {
    let Change::Detach(id) = operation.change else { return false };
    let is_unfinished = situation.observation.unfinished().any(|member| member.droplet.id == id);
    !is_unfinished && situation.plan(operation).is_ok()
}

pub(super) fn roll(task: &RollingTask, situation: Situation<'_>) -> Next {
    let observation = situation.observation;
    let mut task = task.clone();
    // Scaling may have removed some of the droplets.
    task.droplets.retain(|id| observation.member(*id).is_some());
    if task.droplets.is_empty() {
        return Next::Done;
    }
    if let Some(wait) = situation.wait_for_lock() {
        return wait;
    }

    let operation = finish::recovery(observation, None)
        .unwrap_or_else(|| Operation::requested(Change::Roll(task)));
    match situation.plan(&operation) {
        Ok(plan) => Next::Do(NextOperation {
            announcement: Some(plan.text.to_advice()),
            ..operation.into()
        }),
        Err(refusal) => Next::Blocked(refusal.into()),
    }
}

pub(super) fn discard(
    id: DropletId,
    expected_until: Timestamp,
    situation: Situation<'_>,
    attempts: &Attempts,
) -> Next {
    let observation = situation.observation;
    if attempts.operations.len() >= MAX_DISCARD_OPERATIONS {
        return Next::Done;
    }
    if observation.member(id).is_none() {
        let may_appear = attempts.operations.is_empty() && observation.at < expected_until;
        return if may_appear { Next::Wait(Delay::Arrival(vec![id])) } else { Next::Done };
    }

    let earlier_work = finish::next(&[id], situation);
    if earlier_work != Next::Done {
        return earlier_work;
    }
    if let Some(wait) = situation.wait_for_lock() {
        return wait;
    }
    if !observation.is_only_stuck()
        && let Some(recovery) = recover_first(observation)
    {
        return recovery;
    }

    let removal = Operation::requested(Change::Down(Selection::Droplets(vec![id])));
    Next::Do(removal.into())
}
