//! An operation as people watch it, in the interface and in commands: a few words for each droplet.

use std::time::Duration;

use jiff::Timestamp;

use super::{CloneProgress, OperationKind, OperationState, Outcome, Phase, PhaseState};
use crate::model::cluster::{DropletStatus, Lock, Member, OperationTag, Stage, Timing};
use crate::model::policy::ScalingAction;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DropletStep {
    pub state: StepState,
    /// Such as `booting` while it runs, and `booted` otherwise.
    pub word: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StepState {
    Pending,
    Running,
    Done,
    Failed,
}

impl OperationKind {
    /// Returns how long it usually takes. Zero if that depends on what is unfinished.
    pub(crate) fn expected_duration(&self, timing: &Timing) -> Duration {
        self.phases.iter().map(|phase| phase.expected(timing)).sum()
    }
}

impl OperationState {
    pub(crate) fn steps_of(&self, clone: &CloneProgress) -> Vec<DropletStep> {
        let planned = self.planned_phases(clone);
        let failed = failed_phase(clone, planned);
        let current = clone.current().map(|phase| phase.phase);

        // A recovery starts in the middle, so what comes before has been done by others.
        let reached = planned.iter().rposition(|phase| has_entered(clone, *phase));
        let mut steps = Vec::new();
        for (position, phase) in planned.iter().enumerate() {
            let Some((completed, running)) = phase.words() else { continue };
            let is_before_end = reached.is_some_and(|reached| position <= reached);
            let is_after_failure = failed.is_some_and(|failed| position > failed);

            steps.push(if failed == Some(position) {
                DropletStep { state: StepState::Failed, word: running }
            } else if current == Some(*phase) {
                DropletStep { state: StepState::Running, word: running }
            } else if is_before_end && !is_after_failure {
                DropletStep { state: StepState::Done, word: completed }
            } else {
                DropletStep { state: StepState::Pending, word: completed }
            });
        }

        // A phase outside of the plan cleans up after a failed step.
        if let Some(phase) = current
            && !matches!(phase, Phase::Lock | Phase::Cleanup)
            && !planned.contains(&phase)
        {
            steps.push(DropletStep { state: StepState::Running, word: self.describe(phase) });
        }
        steps
    }

    /// A release and a recovery have no fixed phases, so the first one tells what they do.
    fn planned_phases(&self, clone: &CloneProgress) -> &'static [Phase] {
        if !self.kind.phases.is_empty() {
            return self.kind.phases;
        }
        let first = clone.phases.iter().find(|state| state.phase.words().is_some());
        let Some(PhaseState { phase, .. }) = first else { return &[] };
        if OperationKind::UP.phases.contains(phase) {
            OperationKind::UP.phases
        } else {
            OperationKind::DOWN.phases
        }
    }
}

fn has_entered(clone: &CloneProgress, phase: Phase) -> bool {
    phase.words().is_some() && clone.phases.iter().any(|state| state.phase == phase)
}

/// Returns the position of the planned phase in which the work on a droplet has ended badly.
fn failed_phase(clone: &CloneProgress, planned: &[Phase]) -> Option<usize> {
    let mut entered =
        clone.phases.iter().map(|state| state.phase).filter(|phase| phase.words().is_some());
    let is_undoing = entered.any(|phase| !planned.contains(&phase));
    let has_failed = matches!(clone.outcome, Some(Outcome::Failed(_) | Outcome::Refused(_)));
    if !is_undoing && !has_failed {
        return None;
    }
    planned.iter().rposition(|phase| has_entered(clone, *phase))
}

/// Reconstructs an operation of another machine from its lock and the state of its droplets.
pub(crate) fn reconstruct(lock: &Lock, members: &[Member]) -> OperationState {
    let mut added = Vec::new();
    let mut removed = Vec::new();
    for member in members {
        match member.stage() {
            Stage::Creating | Stage::Joining => {
                if !is_left_to_cloud(member) {
                    added.push(member);
                }
            }
            Stage::Abandoned => {
                if is_left_to_cloud(member) {
                    removed.push(member);
                } else {
                    added.push(member);
                }
            }
            Stage::Leaving => removed.push(member),
            Stage::InService | Stage::Out(_) | Stage::Off | Stage::Finishing => {}
        }
    }

    let (kind, affected) = if !added.is_empty() {
        (OperationKind::UP, added)
    } else if !removed.is_empty() {
        (OperationKind::DOWN, removed)
    } else {
        (OperationKind::RECOVER, Vec::new())
    };
    let tags = affected
        .iter()
        .filter_map(|member| member.droplet.pending().or_else(|| member.droplet.draining()));
    let started_at = tags.map(|tag| tag.at).min().unwrap_or(lock.at);

    let mut clones: Vec<CloneProgress> =
        affected.iter().map(|member| clone_progress(kind, member, started_at)).collect();
    if clones.is_empty() {
        clones.push(CloneProgress::default());
    }
    let nonce = lock.nonce.clone();
    let reason = String::new();
    OperationState { nonce, kind, reason, started_at, clones, outcome: None, ended_at: None }
}

/// Returns true for a clone that was left to DigitalOcean, so that no machine works on it.
fn is_left_to_cloud(member: &Member) -> bool {
    member.droplet.tags.iter().any(|tag| OperationTag::parse_adding(tag).is_some())
}

fn clone_progress(kind: &OperationKind, member: &Member, started_at: Timestamp) -> CloneProgress {
    let status = member.droplet.status;
    let current = if kind.direction == ScalingAction::Down {
        if member.attached {
            Phase::Detach
        } else if status == DropletStatus::Active {
            Phase::Drain
        } else {
            Phase::Delete
        }
    } else if status == DropletStatus::New {
        Phase::Boot
    } else if member.attached {
        Phase::Health
    } else {
        Phase::Attach
    };

    let state = |phase, ended_at| PhaseState { phase, started_at, ended_at, note: None };
    let completed = kind.phases.iter().take_while(|phase| **phase != current);
    let phases = completed
        .map(|phase| state(*phase, Some(started_at)))
        .chain([state(current, None)])
        .collect();
    let droplet = Some(member.droplet.id);
    let name = Some(member.droplet.name.clone());
    CloneProgress { droplet, name, phases, outcome: None }
}
