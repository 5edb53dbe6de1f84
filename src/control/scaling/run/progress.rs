//! Keeps the [`OperationState`] private, so that its changes are reported to the operation's
//! caller. Steps read it through this module, and change it through `DropletWork`.

use std::sync::{Arc, Mutex};

use jiff::Timestamp;

use super::locked;
use crate::control::scaling::{CloneProgress, OperationState, Outcome, Phase};
use crate::model::cluster::{DropletId, ReleaseRecord};

/// Receives the progress of an operation.
pub type Reporter = Arc<dyn Fn(&OperationState) + Send + Sync>;

/// Receives what `clone.prepare` has written for a clone. Unlike progress, that must not be shown
/// anywhere.
pub type OutputRecorder = Arc<dyn Fn(&OperationState, &CloneProgress, &str) + Send + Sync>;

pub struct OperationProgress {
    state: Mutex<OperationState>,
    report: Reporter,
    record_output: Option<OutputRecorder>,
}

impl OperationProgress {
    pub fn new(
        state: OperationState,
        report: Reporter,
        record_output: Option<OutputRecorder>,
    ) -> Self {
        Self { state: Mutex::new(state), report, record_output }
    }

    /// Reads the state without copying it. `read` must not use `self`, whose mutex is held meanwhile.
    pub fn inspect<T>(&self, read: impl FnOnce(&OperationState) -> T) -> T {
        read(&locked(&self.state))
    }

    pub fn clones(&self) -> Vec<CloneProgress> {
        locked(&self.state).clones.clone()
    }

    pub fn clone_count(&self) -> usize {
        locked(&self.state).clones.len()
    }

    /// Returns the droplets that the operation works on, as far as their IDs are known.
    pub fn droplets(&self) -> Vec<DropletId> {
        locked(&self.state).droplets().collect()
    }

    pub fn started_at(&self) -> Timestamp {
        locked(&self.state).started_at
    }

    /// Returns the running phase of the droplet at this position.
    pub(super) fn phase_of(&self, index: usize) -> Option<Phase> {
        Some(locked(&self.state).clones.get(index)?.current()?.phase)
    }

    /// Changes the progress and reports it.
    pub(super) fn update(&self, change: impl FnOnce(&mut OperationState)) {
        let mut state = locked(&self.state);
        change(&mut state);
        (self.report)(&state);
    }

    /// Marks all work as a part of this release. The next update reports that.
    pub fn join_release(&self, release: &ReleaseRecord) {
        for clone in &mut locked(&self.state).clones {
            clone.part_of = Some(release.operation());
        }
    }

    /// Passes a hook's output for the droplet at this position on to the history file. Returns false
    /// if there is no output or no such file.
    pub fn record_output(&self, index: usize, output: &str) -> bool {
        let Some(record) = &self.record_output else { return false };
        if output.trim().is_empty() {
            return false;
        }

        let state = locked(&self.state);
        let Some(clone) = state.clones.get(index) else { return false };
        record(&state, clone, output);
        true
    }

    /// Ends all phases and the operation, and returns the final state.
    pub fn end(&self, outcome: Outcome, now: Timestamp) -> OperationState {
        self.update(|state| {
            tracing::debug!(nonce = %state.nonce, ?outcome, "operation ends");
            for clone in &mut state.clones {
                clone.end_phase(now);
            }
            state.outcome = Some(outcome);
            state.ended_at = Some(now);
        });
        locked(&self.state).clone()
    }
}
