//! Starts a release and follows it. `release::next_step` decides, and this turns its steps into
//! operations.

use super::finish::recovery;
use super::{BlockReason, Delay, Next, NextOperation, Situation};
use crate::control::scaling::{Change, ConfirmedRelease, Operation};
use crate::model::cluster::{Observation, Verdict};
use crate::model::release::{Deployment, NextStep, ReleaseStart, Rollout, StepAction, next_step};

pub(super) fn start(confirmed: &ConfirmedRelease, situation: Situation<'_>) -> Next {
    match confirmed.deployment.check(situation.observation, situation.spec, situation.policy) {
        Ok(ReleaseStart::Write(_)) => {
            let operation = Operation::from(confirmed.clone());
            situation.wait_for_lock().unwrap_or(Next::Do(operation.into()))
        }
        Ok(_) => Next::Done,
        Err(refusal) => Next::Blocked(refusal.into()),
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

    match next_step(observation, spec, policy, None) {
        NextStep::Do(step) => attempt_step(step, situation),
        NextStep::Wait(waiting) => Next::Wait(Delay::Release(waiting)),
        NextStep::Blocked(blockage) => Next::Blocked(BlockReason::Release(blockage)),
        NextStep::Ended => Next::Done,
    }
}

fn attempt_step(step: StepAction, situation: Situation<'_>) -> Next {
    let Situation { observation, spec, .. } = situation;
    if let Some(wait) = situation.wait_for_checks() {
        return wait;
    }

    let operation = operation_for(&step, observation);
    let mut announcement = None;
    if is_announced(&step) {
        announcement = Some(NextStep::Do(step.clone()).describe(observation, spec));
    }
    Next::Do(NextOperation { operation, step: Some(step), announcement })
}

fn operation_for(step: &StepAction, observation: &Observation) -> Operation {
    if *step == StepAction::Recover
        && let Some(operation) = recovery(observation, None)
    {
        return operation;
    }
    Operation::requested(Change::Replace)
}

/// Returns false for steps that are quick, so that their result says enough.
fn is_announced(step: &StepAction) -> bool {
    !matches!(
        step,
        StepAction::Judge(_) | StepAction::Keep(_) | StepAction::Restore | StepAction::Finish
    )
}

impl NextOperation {
    /// Returns true if it makes a new version the one in use.
    pub fn accepts_version(&self) -> bool {
        let Some(StepAction::Judge(verdict)) = &self.step else { return false };
        !matches!(verdict, Verdict::Fails(_))
    }
}
