//! Finishes what outlasts an operation: it was interrupted, DigitalOcean is still creating a clone,
//! or a worker has jobs.

use std::sync::Arc;

use super::{Attempts, BlockReason, Delay, Next, NextOperation, Situation};
use crate::control::scaling::{
    Change, Operation, OperationKind, has_unfinished, unfinished_clones,
};
use crate::model::cluster::{ClusterSpec, DropletId, Member, Observation, Stage};
use crate::model::findings::{Finding, FindingKind, findings};
use crate::model::policy::{Decision, Refusal};

/// Returns the operation that continues earlier ones, if one can. Every recovery starts here.
pub(super) fn recovery(
    observation: &Observation,
    decision: Option<&Arc<Decision>>,
) -> Option<Operation> {
    let is_idle =
        |clone: &Member| clone.stage() == Stage::Leaving && clone.droplet.finishing().is_some();
    let are_idle = observation.unfinished().all(is_idle);
    let change = if are_idle { Change::RemoveIdle } else { Change::Recover };
    has_unfinished(observation)
        .then(|| Operation { decision: decision.cloned(), ..Operation::requested(change) })
}

/// Like [`recovery`], before another operation that a person has asked for.
pub(super) fn recover_first(observation: &Observation) -> Option<Next> {
    let announcement = Some("Resuming an earlier operation first".to_owned());
    Some(Next::Do(NextOperation { announcement, ..recovery(observation, None)?.into() }))
}

/// Returns the finishing clones that are removed as soon as they are idle.
pub(crate) fn clones_to_drain<'a>(
    observation: &'a Observation,
    spec: &ClusterSpec,
) -> Vec<&'a Member> {
    let can_ask = |member: &&Member| {
        !member.droplet.is_kept(spec) && (member.is_off() || !spec.clone.drain.is_empty())
    };
    let is_allowed = observation.require_known_tags().is_ok();
    observation.finishing().filter(|_| is_allowed).filter(can_ask).collect()
}

/// Waits for the drain command, for goals that ask each worker only once.
pub(super) fn ask_workers(situation: Situation<'_>, attempts: &Attempts) -> Option<Next> {
    let workers = ids(clones_to_drain(situation.observation, situation.spec));
    (!attempts.has_asked_workers && !workers.is_empty())
        .then_some(Next::Wait(Delay::DrainCommand(workers)))
}

fn ids<'a>(members: impl IntoIterator<Item = &'a Member>) -> Vec<DropletId> {
    members.into_iter().map(|member| member.droplet.id).collect()
}

/// Follows these droplets until no operation has anything to do with them.
pub(super) fn next(droplets: &[DropletId], situation: Situation<'_>) -> Next {
    let Situation { observation, spec, policy } = situation;
    let own = |members: Vec<DropletId>| {
        members.into_iter().filter(|id| droplets.contains(id)).collect::<Vec<_>>()
    };
    let [ready, created, finishing] = [
        ids(observation.unfinished()),
        ids(observation.being_created()),
        ids(observation.finishing()),
    ]
    .map(own);
    if ready.is_empty() && created.is_empty() && finishing.is_empty() {
        return Next::Done;
    }
    // Such a tag blocks every operation, so the wait would never end.
    if let Err(problem) = observation.require_known_tags() {
        return Next::Blocked(Refusal::from(problem).into());
    }
    if !ready.is_empty() {
        let operation = recovery(observation, None).map(|operation| situation.attempt(operation));
        return operation.or_else(|| situation.wait_for_lock()).unwrap_or(Next::Done);
    }
    let is_stuck = |finding: &Finding| {
        matches!(finding.kind, FindingKind::NotDrained(_))
            && finding.droplet.is_some_and(|id| finishing.contains(&id))
    };
    match findings(observation, spec, policy).into_iter().find(is_stuck) {
        Some(finding) => Next::Blocked(BlockReason::NotDrained(finding)),
        None if finishing.is_empty() => Next::Wait(Delay::Creation(created)),
        None => Next::Wait(Delay::Jobs(finishing)),
    }
}

/// Tries once for each droplet, and waits for no job.
pub(super) fn repair(situation: Situation<'_>, attempts: &Attempts) -> Next {
    let (observation, operations) = (situation.observation, &attempts.operations);
    // A refusal at the start applies to all droplets.
    let is_tried = |id: &DropletId| {
        operations.iter().any(|operation| {
            operation.was_refused_at_start() || operation.droplets().any(|it| it == *id)
        })
    };
    let has_failed_at_start =
        operations.iter().any(|it| it.droplets().next().is_none() && !super::allows_next(it));
    if has_failed_at_start {
        return Next::Done;
    }
    if let Some(operation) =
        recovery(observation, None).filter(|_| !unfinished_clones(observation).iter().all(is_tried))
    {
        return Next::Do(operation.into());
    }
    let is_restored = operations.iter().any(|operation| operation.kind == OperationKind::REPLACE);
    if !observation.lost.restorable.is_empty() && !is_restored {
        return Next::Do(Operation::requested(Change::Replace).into());
    }
    let created: Vec<DropletId> =
        ids(observation.being_created()).into_iter().filter(|id| !is_tried(id)).collect();
    ask_workers(situation, attempts).unwrap_or_else(|| next(&created, situation))
}
