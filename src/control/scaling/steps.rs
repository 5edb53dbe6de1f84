//! An operation as people watch it, in the interface and in commands: a few words for each droplet.

use std::time::Duration;

use jiff::Timestamp;

use super::{CloneProgress, Kind, OperationState, Outcome, Phase, PhaseState};
use crate::model::cluster::{ClusterSpec, CurrentWork, DropletStatus, Member, Task, WorkKind};
use crate::model::policy::ScalingAction;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DropletStep {
    pub state: StepState,
    /// The step's label, such as `booting` while the step runs, and `booted` otherwise.
    pub word: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StepState {
    Pending,
    Running,
    Done,
    /// The operation has ended before this step did.
    Unfinished,
    Failed,
}

impl Kind {
    /// Returns the usual duration of the operation, or zero if it has no fixed phases.
    pub(crate) fn expected_duration(self, spec: &ClusterSpec) -> Duration {
        self.phases().iter().map(|phase| phase.expected(spec)).sum()
    }

    /// Returns how long the phases before this one usually take.
    pub(crate) fn expected_before(self, end: Phase, spec: &ClusterSpec) -> Duration {
        let earlier = self.phases().iter().take_while(|phase| **phase != end);
        earlier.map(|phase| phase.expected(spec)).sum()
    }

    /// Returns how long the operation usually holds the lock.
    pub(crate) fn expected_lock(self, spec: &ClusterSpec) -> Duration {
        match self {
            Kind::Attach => self.expected_before(Phase::Health, spec),
            Kind::PowerOn => self.expected_before(Phase::Boot, spec),
            _ => self.expected_duration(spec),
        }
    }
}

impl OperationState {
    pub(crate) fn steps_of(&self, clone: &CloneProgress) -> Vec<DropletStep> {
        let planned = self.planned_phases(clone);
        let current = clone.current().map(|phase| phase.phase);
        let reached = planned.iter().rposition(|phase| has_entered(&clone.phases, *phase));
        let failed = self.failed_phase(clone, planned);
        let unfinished = self.unfinished_phase(clone);
        let is_done = clone.outcome.as_ref().is_some_and(Outcome::is_done);
        let has_ended_well = is_done && reached.is_some() && unfinished.is_none();

        let mut steps = Vec::new();
        for (position, phase) in planned.iter().enumerate() {
            let Some((completed, running)) = self.words_of(*phase) else { continue };
            let was_entered = has_entered(&clone.phases, *phase);
            let is_after_failure = failed.is_some_and(|failed| position > failed);
            let is_passed = has_ended_well || reached.is_some_and(|reached| position < reached);

            let (state, word) = if failed == Some(position) {
                (StepState::Failed, running)
            } else if current == Some(*phase) {
                (StepState::Running, running)
            } else if unfinished == Some(*phase) {
                (StepState::Unfinished, running)
            } else if was_entered && !is_after_failure {
                (StepState::Done, completed)
            } else if is_passed && !is_after_failure {
                // This droplet does not need the step, or an earlier operation has made it.
                continue;
            } else {
                (StepState::Pending, completed)
            };
            steps.push(DropletStep { state, word });
        }

        // Also show a running phase that is not in the plan, which cleans up after a failed step.
        if let Some(phase) = current
            && !matches!(phase, Phase::Lock | Phase::Cleanup)
            && !planned.contains(&phase)
        {
            steps.push(DropletStep { state: StepState::Running, word: self.describe(phase) });
        }
        steps
    }

    /// Like [`Phase::words`], but the main phase of an operation uses that operation's verb.
    fn words_of(&self, phase: Phase) -> Option<(&'static str, &'static str)> {
        match (self.kind, phase) {
            (Kind::Attach, Phase::Attach) => Some(("put back", "putting back")),
            (Kind::Roll, Phase::Command) => Some(("ran", "running")),
            _ => phase.words(),
        }
    }

    /// Returns the position of the planned phase in which the work on a droplet has ended badly.
    fn failed_phase(&self, clone: &CloneProgress, planned: &[Phase]) -> Option<usize> {
        let is_unplanned =
            |state: &PhaseState| state.phase.words().is_some() && !planned.contains(&state.phase);
        let mut undone_from = clone.phases.iter().position(is_unplanned);
        // After a failed reboot, the droplet joins again as a part of the clean-up.
        if matches!(self.kind, Kind::Reboot | Kind::PowerCycle) {
            undone_from = clone.phases.windows(2).position(|pair| {
                pair[0].phase == Phase::Cleanup && pair[1].phase.words().is_some()
            });
        }

        let has_failed = matches!(clone.outcome, Some(Outcome::Failed(_) | Outcome::Refused(_)));
        let attempted = match undone_from {
            Some(position) => &clone.phases[..position],
            None if has_failed => &clone.phases[..],
            None => return None,
        };
        planned.iter().rposition(|phase| has_entered(attempted, *phase))
    }

    /// Returns the phase that a droplet was in when the operation was interrupted, or when it left
    /// a new clone for a later operation to finish.
    fn unfinished_phase(&self, clone: &CloneProgress) -> Option<Phase> {
        let has_ended_early = self.outcome.as_ref().is_some_and(|outcome| !outcome.is_done());
        let was_interrupted = has_ended_early && clone.outcome.is_none();
        if was_interrupted || (self.kind.is_scaling() && clone.is_on_its_way()) {
            Some(clone.phases.last()?.phase)
        } else {
            None
        }
    }

    /// Returns a clone's expected phases. In a release or recovery, its first phase decides them.
    fn planned_phases(&self, clone: &CloneProgress) -> &'static [Phase] {
        if !self.kind.phases().is_empty() {
            return self.kind.phases();
        }
        let first = clone.phases.iter().find(|state| state.phase.words().is_some());
        let Some(PhaseState { phase, .. }) = first else { return &[] };
        if Kind::Up.phases().contains(phase) { Kind::Up.phases() } else { Kind::Down.phases() }
    }
}

fn has_entered(phases: &[PhaseState], phase: Phase) -> bool {
    phase.words().is_some() && phases.iter().any(|state| state.phase == phase)
}

impl From<WorkKind> for Kind {
    fn from(kind: WorkKind) -> Self {
        match kind {
            WorkKind::Task(task) | WorkKind::AfterTask(task) => task.into(),
            WorkKind::Replace => Self::Replacement,
            WorkKind::Unknown => Self::Recover,
        }
    }
}

/// Builds the state of another process's operation from the cluster's tags. Only clones that are
/// being added or removed get phases, because the tags don't show the steps of other work.
pub(crate) fn reconstruct(work: &CurrentWork<'_>) -> OperationState {
    let kind = Kind::from(work.kind);
    let started_at = work.started_at;
    let mut clones = Vec::new();
    for member in &work.droplets {
        let clone = clone_progress(kind, member, started_at);
        match work.kind {
            WorkKind::Task(Task::Add | Task::Remove) => clones.push(clone),
            WorkKind::Task(_) | WorkKind::AfterTask(_) | WorkKind::Replace => {
                clones.push(CloneProgress { phases: Vec::new(), ..clone });
            }
            WorkKind::Unknown => {}
        }
    }
    if clones.is_empty() {
        clones.push(CloneProgress::default());
    }
    let nonce = work.nonce.clone();
    let reason = String::new();
    OperationState { nonce, kind, reason, started_at, clones, outcome: None, ended_at: None }
}

fn clone_progress(kind: Kind, member: &Member, started_at: Timestamp) -> CloneProgress {
    let status = member.droplet.status;
    let current = if kind.direction() == ScalingAction::Down {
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
    let completed = kind.phases().iter().take_while(|phase| **phase != current);
    let phases = completed
        .map(|phase| state(*phase, Some(started_at)))
        .chain([state(current, None)])
        .collect();
    let droplet = Some(member.droplet.id);
    let name = Some(member.droplet.name.clone());
    CloneProgress { droplet, name, phases, ..CloneProgress::default() }
}

#[cfg(test)]
mod tests {
    use Phase::{Attach, Boot, Cleanup, Create, Delete, Detach, Drain, Health};

    use super::*;
    use crate::model::cluster::Nonce;

    /// Returns the steps that are shown for a droplet after an operation. An `outcome` of `None`
    /// means that the operation was interrupted.
    fn row(kind: Kind, phases: &[Phase], outcome: Option<Outcome>) -> String {
        let at = Timestamp::UNIX_EPOCH;
        let mut clone = CloneProgress { outcome: outcome.clone(), ..CloneProgress::default() };
        for phase in phases {
            clone.enter(*phase, at);
        }
        clone.end_phase(at);
        let state = OperationState {
            nonce: Nonce::new(1),
            kind,
            reason: String::new(),
            started_at: at,
            clones: Vec::new(),
            outcome: outcome.or(Some(Outcome::Failed("".into()))),
            ended_at: Some(at),
        };

        let describe = |step: DropletStep| {
            let symbol = match step.state {
                StepState::Pending => '○',
                StepState::Running => '●',
                StepState::Done => '✓',
                StepState::Unfinished => '!',
                StepState::Failed => '✗',
            };
            format!("{symbol} {}", step.word)
        };
        state.steps_of(&clone).into_iter().map(describe).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_a_phase_that_was_completed_has_a_tick() {
        let done = || Some(Outcome::Done("".into()));
        let failed = || Some(Outcome::Failed("".into()));
        let up = Kind::Up;
        let reboot = Kind::Reboot;

        let booting = "✓ created ! booting ○ joined ○ healthy";
        assert_eq!(row(up, &[Create, Boot], None), booting);
        assert_eq!(row(up, &[Create, Boot], done()), booting);
        assert_eq!(
            row(up, &[Create, Boot, Attach, Health, Cleanup], None),
            "✓ created ✓ booted ✓ joined ✓ healthy"
        );
        assert_eq!(
            row(up, &[Create, Boot, Detach, Delete], None),
            "✓ created ✗ booting ○ joined ○ healthy"
        );
        assert_eq!(
            row(up, &[Create, Boot, Health, Cleanup], done()),
            "✓ created ✓ booted ✓ healthy"
        );

        assert_eq!(row(reboot, &[Boot], done()), "✓ booted");
        assert_eq!(
            row(reboot, &[Detach, Drain, Boot, Cleanup, Attach, Cleanup], failed()),
            "✓ taken out ✓ drained ✗ booting ○ joined ○ healthy"
        );
        assert_eq!(
            row(reboot, &[Detach, Drain, Boot, Attach, Health, Cleanup], failed()),
            "✓ taken out ✓ drained ✓ booted ✓ joined ✗ checking health"
        );
    }
}
