//! The confirmed changes that have not run yet. This is a state machine without a clock or I/O:
//! `ClusterTask` tells it what has happened, and carries out the [`Action`]s that it answers with.
//! Whether a change has to wait at all is a question for `start_time`.
//!
//! Each [`Lane`] has at most one entry, so a number of droplets and another change wait side by side.
//!
//! | what happens | a number of droplets (`u`, `d`) | another change (such as `D`) | a release that needs a snapshot |
//! |---|---|---|---|
//! | It is confirmed | Adjusts the number that waits. | Starts if nothing is in its way. Otherwise it waits, and supersedes the change that waits. | Waits for its snapshot, and supersedes any release that waits. |
//! | Any other release is confirmed | | | Is superseded. |
//! | It waits for | the creation of a clone that it removes, and its turn | new clones that the minimum needs, and its turn | its snapshot, and then like another change |
//! | The cluster is free | Starts second, but an addition starts before a later change that is not urgent, such as `b`, or that needs it. | Otherwise starts first, unless its plan has gained a warning. | |
//! | An earlier operation is unfinished | A recovery runs first. It then waits for its turn again. | A recovery runs first. It follows at once. | |
//! | That recovery fails on its droplets | Goes on beside them. | Goes on beside them. | |
//! | That recovery fails before it works on any | Is cancelled. | Is cancelled. | |
//! | Another machine gets the lock first | Waits again. | Waits again, unless another change waits by now. | |
//! | It is withdrawn | Is cancelled, until its operation has locked the cluster. | Is cancelled, until it has started. | |
//! | An operation crashes | Is cancelled. | Is cancelled. | Stays. |
//! | The task crashes | Is cancelled. | Stays, unless it has started. | Is cancelled. |
//! | The configuration changes | Stays. | Stays. | Is cancelled. |
//! | dropscale exits, as when its terminal is lost | Is cancelled. | Is cancelled. | Is cancelled. |
//!
//! Every cancellation is recorded in the history. Autoscaling starts nothing while a change only waits
//! for its turn. While the API cannot be read, nothing starts, and nothing is cancelled. A scaling that
//! the service's URL has asked for only waits for a recovery, because its caller expects an answer.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::control::scaling::{Kind, Operation, Resize};
use crate::control::worker::command::WaitingChange;
use crate::control::worker::control_loop::start_time::StartTime;
use crate::control::worker::controller::runner::Cancellation;
use crate::model::cluster::Urgency;
use crate::model::policy::Warnings;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Resize,
    Change,
    Snapshot,
    /// A change other than a resize, whose operation or recovery is running.
    Started,
}

/// What an entry waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    Snapshot,
    Clones,
    /// The end of the running operation, here or on another machine.
    Turn,
    /// Like `Turn`, for a resize that needs no further recovery.
    TurnAfterRecovery,
    /// The end of the recovery that was started for it.
    Recovery,
    /// Its own operation is locking the cluster, and another machine can still be faster.
    Lock,
}

#[derive(Debug, Clone)]
pub struct Entry {
    pub change: WaitingChange,
    /// The warnings that the plan had when it was confirmed.
    pub accepted: Warnings,
    waits_for: Wait,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    Run(WaitingChange),
    /// Run this recovery first.
    Recover(Operation),
    Cancel(WaitingChange, Cancellation),
    /// The operation of a resize has ended without taking it, and has reported why.
    EndResize(Resize),
}

/// Says why a change cannot follow the operation that has just ended.
type Obstacle<'a> = &'a dyn Fn(&WaitingChange) -> Option<Cancellation>;

#[derive(Debug, Clone, Default)]
pub struct Queue {
    entries: BTreeMap<Lane, Entry>,
    /// Whether the last operation was that of a change, and has lost the lock to another machine.
    pub was_locked_out: bool,
    /// Whether the change that waits was confirmed after the addition that waits, and yields to it.
    is_addition_first: bool,
}

impl Queue {
    /// Starts a confirmed change, or lets it wait. A number of droplets always waits for fresh data.
    pub fn confirm(
        &mut self,
        change: WaitingChange,
        accepted: Warnings,
        start: &StartTime,
    ) -> Vec<Action> {
        match start {
            _ if change.resize().is_some() => self.wait(change, accepted),
            StartTime::Now => self.start_now(change, accepted, None),
            StartTime::AfterRecovery(first) => {
                self.start_now(change, accepted, Some(first.clone()))
            }
            StartTime::AfterChange(earlier) if self.addition() == Some(earlier) => {
                let actions = self.wait(change, accepted);
                self.is_addition_first = true;
                actions
            }
            _ => self.wait(change, accepted),
        }
    }

    /// Lets a confirmed change wait.
    pub fn wait(&mut self, change: WaitingChange, accepted: Warnings) -> Vec<Action> {
        let mut actions = self.supersede_releases(&change);
        let (lane, waits_for) = match change.awaited_snapshot() {
            // Such a rollback only cancels the release that waits for this snapshot.
            Some(deployment) if deployment.is_rollback() => return actions,
            Some(_) => (Lane::Snapshot, Wait::Snapshot),
            None if change.resize().is_some() => (Lane::Resize, Wait::Turn),
            None => (Lane::Change, Wait::Turn),
        };

        match lane {
            Lane::Change => self.is_addition_first = self.addition_ahead_of(&change).is_some(),
            // An addition keeps its place while it is only adjusted.
            Lane::Resize => self.is_addition_first &= self.addition().is_some(),
            Lane::Snapshot | Lane::Started => {}
        }
        if lane != Lane::Resize {
            actions.extend(self.cancel(lane, Cancellation::Superseded));
        }
        self.entries.insert(lane, Entry { change, accepted, waits_for });
        actions
    }

    /// Starts a confirmed change that has nothing to wait for, except perhaps this recovery.
    fn start_now(
        &mut self,
        change: WaitingChange,
        accepted: Warnings,
        recovery: Option<Operation>,
    ) -> Vec<Action> {
        let mut actions = self.supersede_releases(&change);
        actions.push(self.start(Entry { change, accepted, waits_for: Wait::Turn }, recovery));
        actions
    }

    /// Starts the entry that [`Self::due`] has returned.
    pub fn start_due(&mut self, lane: Lane, recovery: Option<Operation>) -> Option<Action> {
        let entry = self.entries.remove(&lane)?;
        Some(self.start(entry, recovery))
    }

    fn start(&mut self, entry: Entry, recovery: Option<Operation>) -> Action {
        let (waits_for, action) = match recovery {
            Some(recovery) if entry.waits_for != Wait::TurnAfterRecovery => {
                (Wait::Recovery, Action::Recover(recovery))
            }
            _ => (Wait::Lock, Action::Run(entry.change.clone())),
        };

        // A replacement needs no entry, because its driver waits for the lock.
        if entry.change.operation().is_some() {
            let lane = if entry.change.resize().is_some() { Lane::Resize } else { Lane::Started };
            self.entries.insert(lane, Entry { waits_for, ..entry });
        }
        action
    }

    fn supersede_releases(&mut self, new: &WaitingChange) -> Vec<Action> {
        let is_release = |change: &WaitingChange| change.kind().whole() == Kind::Deploy;
        let lanes: &[Lane] = match new.awaited_snapshot() {
            Some(deployment) if !deployment.is_rollback() => {
                &[Lane::Snapshot, Lane::Started, Lane::Change]
            }
            _ => &[Lane::Snapshot],
        };

        let mut actions = Vec::new();
        for &lane in lanes {
            if is_release(new) && self.get(lane).is_some_and(is_release) {
                actions.extend(self.cancel(lane, Cancellation::Superseded));
            }
        }
        actions
    }

    /// Notes which of the waiting changes have to wait for clones.
    pub fn review(&mut self, awaits_clones: impl Fn(&WaitingChange) -> bool) {
        for entry in self.entries.values_mut() {
            entry.waits_for = match entry.waits_for {
                Wait::Turn | Wait::TurnAfterRecovery | Wait::Clones
                    if awaits_clones(&entry.change) =>
                {
                    Wait::Clones
                }
                Wait::Clones => Wait::Turn,
                other => other,
            };
        }
    }

    /// Removes an entry that has nothing to wait for here any more: an operation has taken the resize,
    /// the snapshot has ended, or a change has locked the cluster and released it again.
    pub fn take(&mut self, lane: Lane) -> Option<WaitingChange> {
        self.entries.remove(&lane).map(|entry| entry.change)
    }

    /// Handles the end of any operation.
    pub fn end_operation(&mut self, was_locked_out: bool, obstacle: Obstacle<'_>) -> Vec<Action> {
        let resize = self.review_resize(was_locked_out, obstacle);
        resize.into_iter().chain(self.review_started(was_locked_out, obstacle)).collect()
    }

    fn review_resize(&mut self, was_locked_out: bool, obstacle: Obstacle<'_>) -> Option<Action> {
        let entry = self.entries.get_mut(&Lane::Resize)?;
        entry.waits_for = match entry.waits_for {
            Wait::Recovery | Wait::Lock if was_locked_out => Wait::Turn,
            Wait::Recovery => match obstacle(&entry.change) {
                Some(why) => return self.cancel(Lane::Resize, why),
                None => Wait::TurnAfterRecovery,
            },
            Wait::Lock => {
                return Some(Action::EndResize(self.take(Lane::Resize)?.resize()?.clone()));
            }
            Wait::TurnAfterRecovery => Wait::Turn,
            other => other,
        };
        None
    }

    fn review_started(&mut self, was_locked_out: bool, obstacle: Obstacle<'_>) -> Option<Action> {
        let started = self.entries.remove(&Lane::Started);
        if let Some(entry) = started.clone().filter(|it| it.waits_for == Wait::Recovery) {
            return Some(match obstacle(&entry.change) {
                Some(why) => Action::Cancel(entry.change, why),
                None => self.start(entry, None),
            });
        }

        let loser = started.filter(|it| was_locked_out && it.change.may_wait());
        self.was_locked_out = loser.is_some();
        let entry = loser?;
        if self.entries.contains_key(&Lane::Change) {
            return Some(Action::Cancel(entry.change, Cancellation::Superseded));
        }
        self.is_addition_first = false;
        self.entries.insert(Lane::Change, Entry { waits_for: Wait::Turn, ..entry });
        None
    }

    /// Cancels the entry of a lane, unless that is a change whose own operation is running.
    pub fn cancel(&mut self, lane: Lane, why: Cancellation) -> Option<Action> {
        self.get(lane)?;
        Some(Action::Cancel(self.take(lane)?, why))
    }

    /// Cancels whatever does not survive an exit, a crash or a new configuration.
    pub fn give_up(&mut self, why: Cancellation) -> Vec<Action> {
        let lanes: &[Lane] = match why {
            Cancellation::Reconfigured => &[Lane::Snapshot],
            Cancellation::Crash => &[Lane::Started, Lane::Snapshot, Lane::Resize],
            Cancellation::CrashedOperation => &[Lane::Resize, Lane::Change, Lane::Started],
            _ => &[Lane::Resize, Lane::Change, Lane::Started, Lane::Snapshot],
        };
        let actions = lanes.iter().filter_map(|lane| self.cancel(*lane, why)).collect();
        // An operation that is still running can no longer report its end to this task.
        self.entries.remove(&Lane::Started);
        actions
    }

    /// Returns the change that waits in a lane. One whose own operation is running does not wait,
    /// except for a resize, which can be adjusted until the cluster is locked.
    pub fn get(&self, lane: Lane) -> Option<&WaitingChange> {
        let entry = self.entries.get(&lane)?;
        let is_running = lane == Lane::Started && entry.waits_for == Wait::Lock;
        if is_running { None } else { Some(&entry.change) }
    }

    /// Returns the entry of a lane if it can start as soon as the cluster is free.
    pub fn due(&self, lane: Lane) -> Option<&Entry> {
        let entry = self.entries.get(&lane)?;
        matches!(entry.waits_for, Wait::Turn | Wait::TurnAfterRecovery).then_some(entry)
    }

    /// Returns the waiting change that starts before this one, which may be waiting itself.
    pub fn ahead_of(&self, change: &WaitingChange) -> Option<&WaitingChange> {
        if let Some(started) = self.get(Lane::Started) {
            return Some(started);
        }
        if let Some(resize) = change.resize() {
            if resize.is_addition() && self.is_addition_first && self.addition().is_some() {
                return None;
            }
            return self.due(Lane::Change).map(|entry| &entry.change);
        }
        if self.get(Lane::Change) == Some(change) {
            return if self.is_addition_first { self.addition() } else { None };
        }
        self.addition_ahead_of(change)
    }

    /// Returns the waiting addition, if a new change yields to it. The addition may be meant to make
    /// room for that change.
    fn addition_ahead_of(&self, new: &WaitingChange) -> Option<&WaitingChange> {
        if new.urgency() == Urgency::Next { self.addition() } else { None }
    }

    pub fn addition(&self) -> Option<&WaitingChange> {
        self.get(Lane::Resize).filter(|change| change.resize().is_some_and(Resize::is_addition))
    }

    /// Returns the changes that another one can still overtake.
    pub fn in_turn(&self) -> impl Iterator<Item = &WaitingChange> {
        let entries = [Lane::Change, Lane::Resize].map(|lane| self.entries.get(&lane));
        entries.into_iter().flatten().filter(|it| it.waits_for != Wait::Lock).map(|it| &it.change)
    }

    /// Returns all changes that wait, starting with the number of droplets.
    pub fn changes(&self) -> impl Iterator<Item = &WaitingChange> {
        self.entries.keys().filter_map(|lane| self.get(*lane))
    }

    /// Returns true while a change waits for nothing but the lock. One that waits for a new clone must
    /// not hold up the operation that adds it.
    pub fn needs_lock(&self) -> bool {
        let resize = self.entries.get(&Lane::Resize);
        self.due(Lane::Change).is_some() || resize.is_some_and(|it| it.waits_for != Wait::Clones)
    }

    /// Returns true while a change has started that would wait again if it lost the lock.
    pub fn is_starting(&self) -> bool {
        self.entries.get(&Lane::Started).is_some_and(|entry| entry.change.may_wait())
    }

    /// Returns true if the running operation is for a change that waits again if it loses the lock.
    pub fn outlasts_lost_lock(&self) -> bool {
        let is_started = |entry: &Entry| matches!(entry.waits_for, Wait::Recovery | Wait::Lock);
        self.is_starting() || self.entries.get(&Lane::Resize).is_some_and(is_started)
    }

    /// Returns true if autoscaling has to wait until fresh data shows whether a change can start.
    pub fn delays_autoscaling(&self) -> bool {
        self.needs_lock() || self.entries.contains_key(&Lane::Resize)
    }
}
