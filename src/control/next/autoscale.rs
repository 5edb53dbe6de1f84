//! One round of autoscaling: unfinished operations come first, then more droplets, then a running
//! release, then fewer droplets.

use std::sync::Arc;

use super::finish::{self, ask_workers, clones_to_drain, recovery};
use super::{Attempts, BlockReason, Delay, Next, NextOperation, Situation, release};
use crate::control::scaling::{Change, Operation, Plan, Selection};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{DropletId, Member, Observation, OperationTag, short_list};
use crate::model::policy::{BusyBase, Decision, Refusal, ScalingAction, ScalingMode};
use crate::model::release::{Rollout, StepAction};

pub(super) fn next(
    decision: &Arc<Decision>,
    situation: Situation<'_>,
    attempts: &Attempts,
) -> Next {
    if situation.policy.mode == ScalingMode::Advise {
        return Next::Done;
    }
    let due = due_operation(decision, situation).map(|operation| {
        let is_removal = operation.kind().direction == ScalingAction::Down;
        situation
            .wait_for_checks()
            .filter(|_| is_removal)
            .unwrap_or_else(|| situation.attempt(operation))
    });
    if due.is_none() && is_held_by_base(decision, situation) {
        return Next::Blocked(BlockReason::BusyBase);
    }
    let answer =
        due.or_else(|| ask_workers(situation, attempts)).or_else(|| blocked_change(decision));
    answer.unwrap_or_else(|| under_way(situation))
}

/// Returns what comes next for autoscaling, to show it. The drain commands run beside it.
pub(crate) fn outlook(decision: &Arc<Decision>, situation: Situation<'_>) -> Next {
    next(decision, situation, &Attempts::WHILE_DRAINING)
}

/// Returns true if a decision would add clones for work that only reaches the base droplet.
pub(crate) fn is_held_by_base(decision: &Decision, situation: Situation<'_>) -> bool {
    decision.action == ScalingAction::Up
        && BusyBase::find(situation.observation, situation.policy)
            .is_some_and(|busy| busy.is_only_cause(decision))
}

/// Says why the change that the metrics ask for is not made. There is none to make at the minimum,
/// for example.
fn blocked_change(decision: &Decision) -> Option<Next> {
    let refusals = &decision.blocked_by;
    let needs_person = |refusal: &&Refusal| {
        refusal.needs_attention()
            || matches!(
                refusal,
                Refusal::MassFailure(_) | Refusal::DrainStuck { .. } | Refusal::NoDrainCommand
            )
    };
    match refusals.iter().find(needs_person) {
        Some(refusal) => Some(Next::Blocked(refusal.clone().into())),
        None if refusals.iter().all(Refusal::is_temporary) => {
            refusals.first().map(|refusal| Next::Wait(Delay::Autoscaling(refusal.clone())))
        }
        None => None,
    }
}

/// Says what the release, or an earlier operation, is waiting for.
fn under_way(situation: Situation<'_>) -> Next {
    let Situation { observation, spec, .. } = situation;
    let droplets: Vec<DropletId> =
        observation.members.iter().map(|member| member.droplet.id).collect();
    let answers = [release::next(None, situation), finish::next(&droplets, situation)];
    match answers.into_iter().find(|answer| *answer != Next::Done) {
        // It was not due.
        Some(Next::Do(_) | Next::Blocked(BlockReason::Refused(Some(_), _))) => {
            let refusal = Refusal::of_pause_or_backoff(observation, spec).next();
            refusal.map_or(Next::Done, |refusal| Next::Wait(Delay::Autoscaling(refusal)))
        }
        answer => answer.unwrap_or(Next::Done),
    }
}

/// Returns the change that a decision asks for.
pub(crate) fn decided_change(decision: &Decision) -> Option<Change> {
    let count = decision.change();
    match decision.action {
        ScalingAction::Up => Some(Change::Up(count)),
        ScalingAction::Down => Some(Change::Down(match decision.target() {
            Some(droplet) => Selection::Droplets(vec![droplet]),
            None => Selection::Count(count),
        })),
        ScalingAction::NoChange => None,
    }
}

/// Returns the operation that is due. Unfinished operations are not continued during a pause or
/// backoff.
pub(crate) fn due_operation(
    decision: &Arc<Decision>,
    situation: Situation<'_>,
) -> Option<Operation> {
    let Situation { observation, spec, .. } = situation;
    if let Some(operation) = recovery(observation, Some(decision)) {
        return Refusal::of_pause_or_backoff(observation, spec)
            .next()
            .is_none()
            .then_some(operation);
    }
    let change = match decided_change(decision) {
        Some(_) if is_held_by_base(decision, situation) => {
            release_operation(decision, situation)?.change
        }
        Some(up @ Change::Up(_)) if can_scale_up(situation) => up,
        change => {
            release_operation(decision, situation).map(|operation| operation.change).or(change)?
        }
    };
    Some(Operation {
        change,
        decision: Some(Arc::clone(decision)),
        why: Some(decision.explain(Some(observation))),
        shortfall: None,
        approved_snapshots: Vec::new(),
    })
}

/// Returns the next step of the running release. Old droplets stay while more are about to be
/// added.
pub(crate) fn release_operation(
    decision: &Decision,
    situation: Situation<'_>,
) -> Option<Operation> {
    let Situation { observation, spec, policy } = situation;
    let Next::Do(NextOperation { operation, step, .. }) = release::next(None, situation) else {
        return None;
    };
    let is_short = || {
        let is_cooldown =
            decision.blocked_by.iter().all(|refusal| matches!(refusal, Refusal::Cooldown { .. }));
        let are_good =
            Rollout::running(observation, spec, policy).is_some_and(|rollout| rollout.is_judged());
        let is_needed =
            decision.wanted == ScalingAction::Up && !is_held_by_base(decision, situation);
        is_needed && is_cooldown && are_good && can_scale_up(situation)
    };
    let is_delayed = observation.pause().is_some()
        || (matches!(step, Some(StepAction::Remove(_))) && is_short());
    (!is_delayed).then_some(operation)
}

fn can_scale_up(situation: Situation<'_>) -> bool {
    situation.plan(&Operation::requested(Change::Up(1))).is_ok()
}

/// Plans what one round would do if every finishing clone turned out to be idle.
pub(crate) fn plan_dry_run(
    decision: &Arc<Decision>,
    situation: Situation<'_>,
) -> Option<Result<Plan, Refusal>> {
    let plan = |situation: Situation<'_>| match next(decision, situation, &Attempts::default()) {
        Next::Do(NextOperation { operation, .. })
        | Next::Blocked(BlockReason::Refused(Some(operation), _)) => {
            Some(situation.plan(&operation))
        }
        Next::Wait(_) | Next::Blocked(_) | Next::Done => None,
    };
    let workers = clones_to_drain(situation.observation, situation.spec);
    let planned = plan(situation).or_else(|| {
        let (observation, reports) = report_idle(situation.observation, &workers);
        let planned = plan(Situation { observation: &observation, ..situation })?;
        Some(planned.map(|plan| Plan { requests: [reports, plan.requests].concat(), ..plan }))
    })?;
    let running: Vec<&Member> = workers.into_iter().filter(|clone| !clone.is_off()).collect();
    Some(planned.map(|mut plan| {
        if !running.is_empty() {
            let names = short_list(&running, |clone| clone.droplet.name.clone());
            plan.warnings.push(format!(
                "{names} must be idle to be removed. A dry run does not run `clone.drain`"
            ));
        }
        plan
    }))
}

/// Returns the cluster after the drain command has reported these workers idle, and the requests
/// for that.
fn report_idle(observation: &Observation, workers: &[&Member]) -> (Observation, Vec<ApiRequest>) {
    let (mut drained, mut requests) = (observation.clone(), Vec::new());
    for Member { droplet, .. } in
        drained.members.iter_mut().filter(|member| workers.contains(&&**member))
    {
        let report = droplet
            .finishing()
            .map(|asked| OperationTag { at: observation.at, ..asked }.draining());
        droplet.tags.extend(report);
        requests.extend(ApiRequest::add_tag("<draining>", droplet.id));
    }
    (drained, requests)
}
