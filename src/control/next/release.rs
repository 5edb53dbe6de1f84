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
    let running = || Rollout::running(observation, spec, policy);
    if wanted.is_some_and(|wanted| running().is_some_and(|running| !wanted.is_part_of(&running))) {
        return Next::Done;
    }
    match next_step(observation, spec, policy, None) {
        NextStep::Do(step) => situation.wait_for_checks().unwrap_or_else(|| {
            Next::Do(NextOperation {
                operation: operation_for(&step, observation),
                announcement: is_announced(&step)
                    .then(|| NextStep::Do(step.clone()).describe(observation, spec)),
                step: Some(step),
            })
        }),
        NextStep::Wait(waiting) => Next::Wait(Delay::Release(waiting)),
        NextStep::Blocked(blockage) => Next::Blocked(BlockReason::Release(blockage)),
        NextStep::Ended => Next::Done,
    }
}

fn operation_for(step: &StepAction, observation: &Observation) -> Operation {
    let recovery = recovery(observation, None).filter(|_| *step == StepAction::Recover);
    recovery.unwrap_or_else(|| Operation::requested(Change::Replace))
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
        matches!(&self.step, Some(StepAction::Judge(verdict)) if !matches!(verdict, Verdict::Fails(_)))
    }
}
