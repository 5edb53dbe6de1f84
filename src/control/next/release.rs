//! Starts a release and follows it. `model::release` decides, and this turns its steps into
//! operations.

use super::finish::recovery;
use super::{BlockReason, Delay, Next, NextOperation, Situation};
use crate::control::scaling::{Change, ConfirmedRelease, Operation};
use crate::model::cluster::{Advice, Observation, Verdict};
use crate::model::policy::{NotReleased, Refusal};
use crate::model::release::{
    Deployment, NextStep, PacedStep, ReleaseStart, Rollout, StepAction, next_paced_step,
};

pub(super) fn start(confirmed: &ConfirmedRelease, situation: Situation<'_>) -> Next {
    match confirmed.deployment.check(situation.observation, situation.spec, situation.policy) {
        Ok(ReleaseStart::Write(_)) => {
            let operation = Operation::from(confirmed.clone());
            situation.wait_for_lock().unwrap_or(Next::Do(operation.into()))
        }
        Ok(_) => Next::Done,
        // The clone that is being added may be the one that the release lacks.
        Err(refusal @ Refusal::NotReleased(NotReleased::Blocked { .. }))
            if situation.observation.is_trying_clone() =>
        {
            situation.wait_for_lock().unwrap_or_else(|| Next::Blocked(refusal.into()))
        }
        Err(refusal) => Next::Blocked(refusal.into()),
    }
}

/// Like [`next`], for a person's command or interface. Neither knows whether a scale-up is due.
pub(super) fn follow(wanted: Option<&Deployment>, situation: Situation<'_>) -> Next {
    match next(wanted, situation) {
        Next::Do(due)
            if due.step == Some(StepAction::Recover)
                && situation.observation.leaves_retry_to_autoscaling() =>
        {
            Next::Blocked(BlockReason::LocksStay)
        }
        answer => answer,
    }
}

pub(super) fn next(wanted: Option<&Deployment>, situation: Situation<'_>) -> Next {
    let Situation { observation, spec, policy } = situation;
    if let Some(wanted) = wanted
        && let Some(running) = Rollout::running(observation, spec, policy)
        && !wanted.is_part_of(&running)
    {
        return Next::Done;
    }

    let paced = next_paced_step(observation, spec, policy, None);
    let announcement = || Some(paced.describe(observation, spec));
    match paced.clone() {
        PacedStep::Go(NextStep::Do(step)) if is_quick(&step) => attempt_step(step, None, situation),
        PacedStep::Go(NextStep::Do(step)) | PacedStep::Forced(step, _) => {
            attempt_step(step, announcement(), situation)
        }
        PacedStep::Go(NextStep::Wait(waiting)) => Next::Wait(Delay::Release(waiting)),
        PacedStep::Go(NextStep::Blocked(blockage)) => Next::Blocked(BlockReason::Release(blockage)),
        PacedStep::Go(NextStep::Ended) => Next::Done,
        PacedStep::Postponed(wait) => Next::Wait(Delay::Load(wait)),
    }
}

fn attempt_step(step: StepAction, announcement: Option<Advice>, situation: Situation<'_>) -> Next {
    if let Some(wait) = situation.wait_for_rollback().or_else(|| situation.wait_for_checks()) {
        return wait;
    }
    let operation = operation_for(&step, situation.observation);
    Next::Do(NextOperation { operation, step: Some(step), announcement })
}

fn operation_for(step: &StepAction, observation: &Observation) -> Operation {
    if *step == StepAction::Recover
        && let Some(operation) = recovery(observation, None)
    {
        return operation;
    }
    Operation::requested(Change::ReleaseStep)
}

/// Returns true for steps that need no announcement, because their result says enough.
fn is_quick(step: &StepAction) -> bool {
    matches!(
        step,
        StepAction::Judge(_) | StepAction::Keep(_) | StepAction::Restore | StepAction::Finish
    )
}

impl NextOperation {
    /// Returns true if the operation accepts a new version as the one in use.
    pub fn accepts_version(&self) -> bool {
        let Some(StepAction::Judge(verdict)) = &self.step else { return false };
        !matches!(verdict, Verdict::Fails(_))
    }
}
