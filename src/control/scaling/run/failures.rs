//! Collects the failures of an operation. When the operation ends, `backoff` turns them into the
//! delay before the next attempt.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use super::locked;
use crate::control::scaling::Change;
use crate::control::scaling::result::OperationError;
use crate::model::cluster::{FailedAttempt, FailureClass, Timing};

/// How long a retried operation keeps repeating a step, in multiples of `step_poll`.
const RETRY_POLLS: u32 = 2;

/// What a step means for the backoff of its release.
#[derive(Debug, Clone, Copy)]
pub enum StepResult {
    MadeProgress,
    LostDroplet(FailureClass),
}

/// A failure of the work on one droplet.
#[derive(Debug, Clone)]
pub struct FailedWork {
    /// The position of the droplet in the operation.
    pub index: usize,
    pub attempt: FailedAttempt,
    pub task: FailedTask,
}

/// What was to be done with a droplet, which decides the backoff that its failure starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailedTask {
    Addition,
    /// That includes the undoing of an addition.
    Removal,
    /// A recovery was to put the droplet back after a reboot or a command.
    Return,
}

impl FailedTask {
    /// Returns the task that is assumed for a failure of this change, unless its work names another.
    pub fn of(change: &Change) -> Self {
        if matches!(change, Change::Up(_)) { Self::Addition } else { Self::Removal }
    }
}

pub struct FailureLog {
    failures: Mutex<Vec<FailedWork>>,
    /// The last error of a change that the operation has left to a later clean-up.
    ignored_error: Mutex<Option<OperationError>>,
    release_result: OnceLock<StepResult>,
    /// Whether the operation retries a removal or recovery that has failed before.
    is_retry: AtomicBool,
    patience_of_retry: Duration,
}

impl FailureLog {
    pub fn new(is_retry: bool, timing: &Timing) -> Self {
        Self {
            failures: Mutex::default(),
            ignored_error: Mutex::default(),
            release_result: OnceLock::new(),
            is_retry: AtomicBool::new(is_retry),
            patience_of_retry: timing.step_poll * RETRY_POLLS,
        }
    }

    pub(super) fn record(&self, failure: FailedWork) {
        locked(&self.failures).push(failure);
    }

    /// Returns true if the work on the droplet at this position has failed.
    pub(super) fn has_failed(&self, index: usize) -> bool {
        locked(&self.failures).iter().any(|failure| failure.index == index)
    }

    /// Returns the failures in the order in which they happened.
    pub fn all(&self) -> Vec<FailedWork> {
        locked(&self.failures).clone()
    }

    /// Notes an error after which the operation continues.
    pub(super) fn ignore(&self, error: OperationError) {
        *locked(&self.ignored_error) = Some(error);
    }

    pub fn ignored_error(&self) -> Option<OperationError> {
        locked(&self.ignored_error).clone()
    }

    /// Decides whether the backoff of the release ends or grows. Only the first call counts.
    pub fn set_release_result(&self, result: StepResult) {
        let _ = self.release_result.set(result);
    }

    pub fn release_result(&self) -> Option<StepResult> {
        self.release_result.get().copied()
    }

    pub(super) fn set_retry(&self, is_retry: bool) {
        self.is_retry.store(is_retry, Ordering::Relaxed);
    }

    /// Returns how long a step may be repeated. A retry gives up soon, because it holds the lock
    /// that an addition may be waiting for.
    pub fn patience(&self, usual: Duration) -> Duration {
        if self.is_retry.load(Ordering::Relaxed) {
            return usual.min(self.patience_of_retry);
        }
        usual
    }
}
