//! The confirmed changes that have not run yet. This is a state machine without a clock or I/O:
//! `ClusterTask` tells it what has happened, and carries out the [`Action`]s that it returns.
//! `start_time` decides whether a change has to wait at all.
//!
//! Each [`Lane`] holds at most one entry, so a resize and another change can wait side by side.
//! Every detach (`D`) has its own lane. A detach follows the rules for another change, but starts
//! before that change, and only supersedes a change for the same droplet.
//!
//! | what happens | a resize (`u`, `d`) | another change (such as `b`) | a release that needs a snapshot |
//! |---|---|---|---|
//! | It is confirmed | Replaces the waiting resize. | Starts if nothing is in its way. Otherwise it waits, and supersedes the change that waits. | Waits for its snapshot, and supersedes any release that waits. |
//! | Any other release is confirmed | | | Is superseded. |
//! | It waits for | the creation of a clone that it removes, and its turn | new clones that the minimum needs, and its turn | its snapshot, and then like another change |
//! | The cluster is free | Starts after the other change. But an addition starts first if that change was confirmed later, and either is not urgent or needs the new clones. | Starts first, apart from that exception. Is cancelled if its plan has gained a warning. | |
//! | An earlier operation is unfinished | A recovery runs first. The resize then waits for its turn again. | A recovery runs first. The change follows at once. | |
//! | That recovery fails on its droplets | Runs anyway. | Runs anyway. | |
//! | That recovery fails before it works on any droplet | Is cancelled. | Is cancelled. | |
//! | Another machine gets the lock first | Waits again. | Waits again, unless another change waits by now. | |
//! | It is withdrawn | Is cancelled, unless its operation has locked the cluster. | Is cancelled, unless it has started. | |
//! | An operation crashes | Is cancelled. | Is cancelled. | Stays. |
//! | The task crashes | Is cancelled. | Stays, unless it has started. | Is cancelled. |
//! | The configuration changes | Stays. | Stays. | Is cancelled. |
//! | dropscale exits, as when its terminal is lost | Is cancelled. | Is cancelled. | Is cancelled. |
//!
//! Every cancellation is recorded in the history file. Autoscaling starts nothing while a change
//! only waits for its turn. While the API cannot be read, nothing starts, and nothing is cancelled.
//! A scaling that was requested through the service's URL waits for nothing but a recovery, because
//! its caller expects an answer.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::control::scaling::{Deployment, Kind, Operation, Resize};
use crate::control::worker::command::WaitingChange;
use crate::control::worker::control_loop::start_time::StartTime;
use crate::control::worker::controller::runner::Cancellation;
use crate::model::cluster::{DropletId, Urgency};
use crate::model::policy::Warnings;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Resize,
    /// A detach. The number gives the order in which the detaches were confirmed.
    Detach(u64),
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
    /// Like `Turn`, for a resize that has already waited for a recovery. It then starts without
    /// another recovery.
    TurnAfterRecovery,
    /// The end of the recovery that finishes an interrupted operation before this entry can run.
    Recovery,
    /// The lock. The entry's operation has started to acquire it, but another machine can still get
    /// it first.
    Lock,
}

#[derive(Debug, Clone)]
pub struct Entry {
    pub change: WaitingChange,
    /// The warnings that the plan had when it was confirmed.
    pub accepted: Warnings,
    waits_for: Wait,
    /// The lane in which the change waits, and to which it returns if another machine gets the lock
    /// first.
    pub lane: Lane,
    /// Whether the change was confirmed after the waiting addition, and so starts after it.
    follows_addition: bool,
}

impl Entry {
    fn is_due(&self) -> bool {
        matches!(self.waits_for, Wait::Turn | Wait::TurnAfterRecovery)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    Run(WaitingChange),
    /// Run this recovery first.
    Recover(Operation),
    Cancel(WaitingChange, Cancellation),
    /// Drop this resize. Its operation has ended without applying it, and has already reported why.
    EndResize(Resize),
}

/// Returns why a change cannot follow the operation that has just ended, or `None` if it can.
type Obstacle<'a> = &'a dyn Fn(&WaitingChange) -> Option<Cancellation>;

#[derive(Debug, Clone, Default)]
pub struct Queue {
    entries: BTreeMap<Lane, Entry>,
    /// Whether the last operation belonged to a confirmed change, and found that another machine
    /// had taken the lock first.
    pub was_locked_out: bool,
    /// How many detaches have been confirmed. This count numbers their lanes.
    detaches: u64,
}

impl Queue {
    /// Starts a confirmed change, or queues it. A resize is always queued, because it has to start
    /// from fresh data.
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
                let entry = self.new_entry(change, accepted);
                self.insert(Entry { follows_addition: true, ..entry })
            }
            _ => self.wait(change, accepted),
        }
    }

    /// Queues a confirmed change.
    pub fn wait(&mut self, change: WaitingChange, accepted: Warnings) -> Vec<Action> {
        let entry = self.new_entry(change, accepted);
        self.insert(entry)
    }

    fn new_entry(&mut self, change: WaitingChange, accepted: Warnings) -> Entry {
        let (lane, waits_for) = if change.awaited_snapshot().is_some() {
            (Lane::Snapshot, Wait::Snapshot)
        } else if change.resize().is_some() {
            (Lane::Resize, Wait::Turn)
        } else if change.taken_out().is_some() {
            self.detaches += 1;
            (Lane::Detach(self.detaches), Wait::Turn)
        } else {
            (Lane::Change, Wait::Turn)
        };
        let follows_addition = lane == Lane::Change && self.addition_ahead_of(&change).is_some();
        Entry { change, accepted, waits_for, lane, follows_addition }
    }

    fn insert(&mut self, entry: Entry) -> Vec<Action> {
        let mut actions = self.supersede(&entry.change);
        // Rolling back a release whose snapshot is still being taken only cancels that release, so
        // there is nothing to queue.
        if entry.change.awaited_snapshot().is_some_and(Deployment::is_rollback) {
            return actions;
        }

        if entry.lane != Lane::Resize {
            actions.extend(self.cancel(entry.lane, Cancellation::Superseded));
        } else if self.addition().is_none() {
            // A new resize starts after the changes that are already waiting. A resize that
            // replaces a waiting addition skips this, and so keeps that addition's place in the
            // order.
            for earlier in self.entries.values_mut() {
                earlier.follows_addition = false;
            }
        }
        self.entries.insert(entry.lane, entry);
        actions
    }

    /// Starts a confirmed change that does not have to wait for its turn. If there is a `recovery`,
    /// that runs first.
    fn start_now(
        &mut self,
        change: WaitingChange,
        accepted: Warnings,
        recovery: Option<Operation>,
    ) -> Vec<Action> {
        let mut actions = self.supersede(&change);
        let entry = self.new_entry(change, accepted);
        actions.push(self.start(entry, recovery));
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

        // A detach can run while another change has started and only waits. The detach must not
        // overwrite that change's `Started` entry.
        let is_beside =
            entry.change.taken_out().is_some() && self.entries.contains_key(&Lane::Started);
        // A replacement needs no entry, because its driver waits for the lock.
        if entry.change.operation().is_some() && !is_beside {
            let lane = if entry.change.resize().is_some() { Lane::Resize } else { Lane::Started };
            self.entries.insert(lane, Entry { waits_for, ..entry });
        }
        action
    }

    /// Cancels the waiting changes that a new one contradicts or repeats.
    fn supersede(&mut self, new: &WaitingChange) -> Vec<Action> {
        let Some(id) = new.taken_out() else { return self.supersede_releases(new) };
        let of_droplet = self.entries.iter().filter(|(_, it)| it.change.droplet() == Some(id));
        let lanes: Vec<Lane> =
            of_droplet.map(|(lane, _)| *lane).filter(|it| *it != Lane::Resize).collect();

        let mut actions = Vec::new();
        for lane in lanes {
            actions.extend(self.cancel(lane, Cancellation::Superseded));
        }
        actions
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

    /// Updates which entries wait for new clones. An entry that no longer does waits for its turn
    /// again.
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

    /// Removes an entry that no longer needs the queue: a resize that an operation has taken over,
    /// a release whose snapshot is finished, or a change whose operation has moved to the
    /// background.
    pub fn take(&mut self, lane: Lane) -> Option<WaitingChange> {
        self.entries.remove(&lane).map(|entry| entry.change)
    }

    /// Removes a detach from the queue once it runs in its own task, which waits for the lock
    /// itself.
    pub fn continue_beside(&mut self, detach: &Operation) {
        if self.entries.get(&Lane::Started).is_some_and(|it| it.change.operation() == Some(detach))
        {
            self.entries.remove(&Lane::Started);
        }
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
        let is_taken_out = entry.change.droplet().and_then(|id| self.detach_of(id)).is_some();
        if is_taken_out || self.entries.contains_key(&entry.lane) {
            return Some(Action::Cancel(entry.change, Cancellation::Superseded));
        }
        self.entries
            .insert(entry.lane, Entry { waits_for: Wait::Turn, follows_addition: false, ..entry });
        None
    }

    /// Cancels the entry of a lane. Does nothing if the entry is a change other than a resize, and
    /// its own operation is already running.
    pub fn cancel(&mut self, lane: Lane, why: Cancellation) -> Option<Action> {
        self.get(lane)?;
        Some(Action::Cancel(self.take(lane)?, why))
    }

    /// Cancels the entries that do not survive an exit, a crash or a new configuration. The table
    /// at the top of this module lists them.
    pub fn give_up(&mut self, why: Cancellation) -> Vec<Action> {
        let is_lost = |lane: &Lane| match why {
            Cancellation::Reconfigured => *lane == Lane::Snapshot,
            Cancellation::Crash => !matches!(lane, Lane::Detach(_) | Lane::Change),
            Cancellation::CrashedOperation => *lane != Lane::Snapshot,
            _ => true,
        };
        let lanes: Vec<Lane> = self.entries.keys().copied().filter(is_lost).collect();
        let actions = lanes.into_iter().filter_map(|lane| self.cancel(lane, why)).collect();
        // Forget the started change too. Its operation may still be running, but can no longer
        // report its end to this task.
        self.entries.remove(&Lane::Started);
        actions
    }

    /// Returns the change that waits in a lane. A change whose own operation is running no longer
    /// counts as waiting. A resize is the exception, because it can be adjusted until its operation
    /// has locked the cluster.
    pub fn get(&self, lane: Lane) -> Option<&WaitingChange> {
        let entry = self.entries.get(&lane)?;
        let is_running = lane == Lane::Started && entry.waits_for == Wait::Lock;
        if is_running { None } else { Some(&entry.change) }
    }

    /// Returns the entry of a lane if it can start as soon as the cluster is free.
    pub fn due(&self, lane: Lane) -> Option<&Entry> {
        self.entries.get(&lane).filter(|entry| entry.is_due())
    }

    /// Returns the waiting detaches in the order of their confirmation, followed by the entry of
    /// `Lane::Change`.
    pub fn others(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.range(Lane::Detach(0)..=Lane::Change).map(|(_, entry)| entry)
    }

    /// Returns the lanes whose changes may start next, in the order in which to try them.
    pub fn lanes_in_turn(&self) -> Vec<Lane> {
        self.others().map(|entry| entry.lane).chain([Lane::Resize]).collect()
    }

    pub fn detach_of(&self, id: DropletId) -> Option<&Entry> {
        self.others().find(|entry| entry.change.taken_out() == Some(id))
    }

    /// Returns the waiting change that starts before `change`, if any. `change` may be new, or
    /// already in the queue.
    pub fn ahead_of(&self, change: &WaitingChange) -> Option<&WaitingChange> {
        if let Some(started) = self.get(Lane::Started)
            && change.taken_out().is_none()
        {
            return Some(started);
        }
        let yields = |entry: &Entry| entry.follows_addition && self.addition().is_some();
        if let Some(resize) = change.resize() {
            let is_first = |it: &&Entry| it.is_due() && !(resize.is_addition() && yields(it));
            return self.others().rfind(is_first).map(|entry| &entry.change);
        }

        match self.others().find(|entry| entry.change == *change) {
            Some(own) if yields(own) => return self.addition(),
            None if self.addition_ahead_of(change).is_some() => return self.addition(),
            _ => {}
        }
        let earlier = self.others().take_while(|entry| entry.change != *change);
        let detaches = earlier.filter(|it| it.lane != Lane::Change && it.is_due() && !yields(it));
        detaches.last().map(|entry| &entry.change)
    }

    /// Returns the waiting addition if a new change has to start after it. The user may have
    /// requested the addition so that the cluster can spare a droplet for that change.
    fn addition_ahead_of(&self, new: &WaitingChange) -> Option<&WaitingChange> {
        if new.urgency() == Urgency::Next { self.addition() } else { None }
    }

    pub fn addition(&self) -> Option<&WaitingChange> {
        self.get(Lane::Resize).filter(|change| change.resize().is_some_and(Resize::is_addition))
    }

    /// Returns the waiting changes that a new change can still overtake, because their operations
    /// have not started to acquire the lock.
    pub fn in_turn(&self) -> impl Iterator<Item = &WaitingChange> {
        let entries = self.entries.get(&Lane::Started).into_iter().chain(self.others());
        let entries = entries.chain(self.entries.get(&Lane::Resize));
        entries.filter(|it| it.waits_for != Wait::Lock).map(|it| &it.change)
    }

    /// Returns all waiting changes, starting with the resize.
    pub fn changes(&self) -> impl Iterator<Item = &WaitingChange> {
        self.entries.keys().filter_map(|lane| self.get(*lane))
    }

    /// Returns true while a change waits for nothing but the lock. A change that waits for a new
    /// clone does not count, because it must not hold up the operation that adds the clone.
    pub fn needs_lock(&self) -> bool {
        let resize = self.entries.get(&Lane::Resize);
        self.others().any(Entry::is_due) || resize.is_some_and(|it| it.waits_for != Wait::Clones)
    }

    /// Returns the highest urgency of the changes that wait for nothing but the lock.
    pub fn urgency(&self) -> Urgency {
        let due = self.others().filter(|entry| entry.is_due());
        due.map(|entry| entry.change.urgency()).max().unwrap_or_default()
    }

    /// Like [`Self::urgency`], while the operation that has the lock only waits and lets some
    /// others run. Only a change that may run then, such as a detach, is urgent. Any other change
    /// has to wait for that operation, even if an addition is preempted.
    pub fn urgency_beside_open_lock(&self) -> Urgency {
        let can_pass =
            |entry: &Entry| entry.change.operation().is_some_and(Operation::passes_open_lock);
        if self.others().any(|it| it.is_due() && can_pass(it)) {
            Urgency::Now
        } else {
            Urgency::Next
        }
    }

    /// Returns true if a change has started that would be queued again if another machine got the
    /// lock first.
    pub fn is_starting(&self) -> bool {
        self.entries.get(&Lane::Started).is_some_and(|entry| entry.change.may_wait())
    }

    /// Returns true if the running operation belongs to a change or a resize that would be queued
    /// again if another machine got the lock first.
    pub fn outlasts_lost_lock(&self) -> bool {
        let is_started = |entry: &Entry| matches!(entry.waits_for, Wait::Recovery | Wait::Lock);
        self.is_starting() || self.entries.get(&Lane::Resize).is_some_and(is_started)
    }

    /// Returns true if autoscaling has to wait until fresh data shows whether a change can start.
    pub fn delays_autoscaling(&self) -> bool {
        self.needs_lock() || self.entries.contains_key(&Lane::Resize)
    }
}
