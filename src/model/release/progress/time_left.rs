//! The clock of a running release. It follows from the cluster, so every screen shows the same.

use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{elapsed, format_duration, round_estimate};
use crate::model::release::step::batches::removal_duration;
use crate::model::release::{NextStep, PacedStep, Rollout, StepAction, Waiting, next_paced_step};

/// How long a release still takes, as of one observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeLeft {
    /// The rest of the running step. It counts down between two observations.
    current: Duration,
    /// The time for the later steps. It does not count down, even if the running step is late.
    later: Duration,
}

impl TimeLeft {
    /// Returns `about 6m left`, for a moment this long after the observation.
    pub fn describe(self, passed: Duration) -> Option<String> {
        let left = self.current.saturating_sub(passed) + self.later;
        if left.is_zero() {
            return None;
        }
        Some(format!("about {} left", format_duration(round_estimate(left))))
    }
}

impl Rollout<'_> {
    /// Estimates the time until the end. `None` during a wait with no known end.
    pub fn time_left(&self) -> Option<TimeLeft> {
        if self.is_waiting_indefinitely() {
            return None;
        }
        let now = self.observation.at;
        let removal = removal_duration(&self.spec.timing);
        let trial = self.round_duration().saturating_sub(removal);
        let later = self.duration_of(self.later_rounds());

        let step = self.step();
        if matches!(step, NextStep::Wait(Waiting::Start(_) | Waiting::Verdict))
            && let Some(started_at) = self.batch_started_at()
        {
            let current = trial.saturating_sub(elapsed(started_at, now));
            return Some(TimeLeft { current, later: later + removal });
        }
        if let Some(started_at) = self.removal_started_at() {
            let current = removal.saturating_sub(elapsed(started_at, now));
            return Some(TimeLeft { current, later });
        }

        // A machine does not read the cluster during its own step, so a due step counts as started.
        let can_start = self.observation.lock().is_none();
        Some(match step {
            NextStep::Do(StepAction::Add { .. }) if can_start => {
                TimeLeft { current: trial, later: later.saturating_sub(trial) }
            }
            NextStep::Do(StepAction::Remove(_) | StepAction::Discard(_)) if can_start => {
                TimeLeft { current: removal, later }
            }
            _ if self.observation.replacements().next().is_some() => {
                TimeLeft { current: Duration::ZERO, later: later + removal }
            }
            _ => TimeLeft { current: Duration::ZERO, later },
        })
    }

    fn is_waiting_indefinitely(&self) -> bool {
        matches!(
            next_paced_step(self.observation, self.spec, self.policy, None),
            PacedStep::Postponed(_)
                | PacedStep::Go(
                    NextStep::Blocked(_)
                        | NextStep::Wait(Waiting::Pause(_) | Waiting::Doubt(_) | Waiting::Jobs(_))
                )
        )
    }

    /// Returns when the batch's newest droplet was created, because a batch is judged as a whole.
    fn batch_started_at(&self) -> Option<Timestamp> {
        self.observation.replacements().map(|clone| clone.droplet.created_at).max()
    }

    fn removal_started_at(&self) -> Option<Timestamp> {
        let observation = self.observation;
        let moved = observation.unfinished().filter(|clone| observation.is_moved_by_release(clone));
        moved.filter_map(|clone| clone.droplet.draining()).map(|operation| operation.at).max()
    }
}
