//! Records what the operation would leave behind if it ended at this moment. A stop drops the
//! operation's future at any `await`, so steps note here beforehand what the scaler has to clean up
//! and report.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use super::locked;
use crate::control::scaling::droplet::recheck::FailingDroplet;
use crate::control::scaling::result::{Done, summarize};
use crate::control::scaling::{OperationState, Outcome, ServerErrors};
use crate::model::cluster::{DropletId, Message};

/// What would remain of the work on a clone if the operation ended now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leftover {
    /// The create request was sent, and there is no response yet.
    Requested,
    /// The droplet was created, but lists are updated late, so other controllers may not see it.
    Created(DropletId),
    /// The clone or its tags have changed, and other controllers can see that.
    Visible,
}

/// What to clean up and report if the operation ends now. An `index` is the position of a droplet
/// in the operation.
#[derive(Default)]
pub struct Checkpoint {
    leftovers: Mutex<BTreeMap<usize, Leftover>>,
    /// The results of the droplets whose change is made, and which only wait for their check.
    unchecked: Mutex<BTreeMap<usize, Done>>,
    /// The droplets that have to stay outside the load balancer after an interruption.
    failing_droplets: Mutex<Vec<FailingDroplet>>,
    /// What an interruption reports in place of the usual advice.
    interruption: Mutex<Option<Message>>,
    /// What the load balancer's responses have shown, if the operation has read them.
    server_errors: Mutex<Option<ServerErrors>>,
    /// Whether the operation has stored the verdict of a release.
    has_judged: AtomicBool,
}

impl Checkpoint {
    pub fn leftover(&self, index: usize) -> Option<Leftover> {
        locked(&self.leftovers).get(&index).copied()
    }

    pub(super) fn set_leftover(&self, index: usize, leftover: Option<Leftover>) {
        let mut all = locked(&self.leftovers);
        match leftover {
            Some(leftover) => all.insert(index, leftover),
            None => all.remove(&index),
        };
    }

    pub fn has_changed_nothing(&self) -> bool {
        locked(&self.leftovers).is_empty()
    }

    /// Returns the new droplets that lists may still lack, or `None` while the ID of one is unknown.
    pub(super) fn unlisted_droplets(&self) -> Option<Vec<DropletId>> {
        let mut created = Vec::new();
        for leftover in locked(&self.leftovers).values() {
            match leftover {
                Leftover::Requested => return None,
                Leftover::Created(id) => created.push(*id),
                Leftover::Visible => {}
            }
        }
        Some(created)
    }

    pub(super) fn set_unchecked(&self, index: usize, done: Done) {
        locked(&self.unchecked).insert(index, done);
    }

    /// Returns the outcome of an interrupted operation that has made all its changes, unless anything
    /// suggests that a droplet does not work.
    pub fn outcome_if_stopped(&self, state: &OperationState) -> Option<Outcome> {
        let has_seen_errors = locked(&self.interruption).is_some();
        if has_seen_errors || !state.awaits_checks() {
            return None;
        }

        let unchecked = locked(&self.unchecked);
        let mut results = Vec::new();
        for (index, clone) in state.clones.iter().enumerate() {
            results.push(Ok(match &clone.outcome {
                None => unchecked.get(&index)?.clone(),
                Some(Outcome::Done(message)) => Done::sentence(message),
                Some(Outcome::Refused(_) | Outcome::Failed(_)) => return None,
            }));
        }
        Some(summarize(&results))
    }

    pub fn add_failing(&self, droplet: FailingDroplet) {
        locked(&self.failing_droplets).push(droplet);
    }

    /// Returns true if the droplet was noted as failing.
    pub fn remove_failing(&self, index: usize) -> bool {
        let mut failing = locked(&self.failing_droplets);
        let Some(position) = failing.iter().position(|droplet| droplet.index == index) else {
            return false;
        };
        failing.remove(position);
        true
    }

    pub fn take_failing(&self) -> Vec<FailingDroplet> {
        mem::take(&mut *locked(&self.failing_droplets))
    }

    pub fn interruption(&self) -> Option<Message> {
        locked(&self.interruption).clone()
    }

    pub fn set_interruption(&self, message: Option<Message>) {
        *locked(&self.interruption) = message;
    }

    pub fn server_errors(&self) -> Option<ServerErrors> {
        locked(&self.server_errors).clone()
    }

    pub fn set_server_errors(&self, errors: ServerErrors) {
        *locked(&self.server_errors) = Some(errors);
    }

    pub fn has_judged(&self) -> bool {
        self.has_judged.load(Ordering::Relaxed)
    }

    pub fn set_judged(&self) {
        self.has_judged.store(true, Ordering::Relaxed);
    }
}
