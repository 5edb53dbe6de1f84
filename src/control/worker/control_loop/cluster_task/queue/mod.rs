//! The confirmed changes that have not run yet. This is a state machine without a clock or I/O:
//! `ClusterTask` tells it what has happened, and carries out the [`Action`]s that it answers with.
//! Whether a change has to wait at all is a question for `start_time`.
//!
//! Each [`Lane`] has at most one entry, so a number of droplets and another change wait side by side.
//! Every take-out (`D`) has a lane of its own. It follows the rules for another change, but goes before
//! that change, and only supersedes one for the same droplet.
//!
//! | what happens | a number of droplets (`u`, `d`) | another change (such as `b`) | a release that needs a snapshot |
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

use crate::control::scaling::{Deployment, Kind, Operation, Resize};
use crate::control::worker::command::WaitingChange;
use crate::control::worker::control_loop::start_time::StartTime;
use crate::control::worker::controller::runner::Cancellation;
use crate::model::cluster::{DropletId, Urgency};
use crate::model::policy::Warnings;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    Resize,
    /// The take-outs are numbered in the order of their confirmation.
    TakeOut(u64),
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
    /// The lane in which it waits, and to which it returns if it loses the lock.
    pub lane: Lane,
    /// Whether it was confirmed after the addition that waits, and yields to it.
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
    /// How many take-outs have been confirmed.
    take_outs: u64,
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
                let entry = self.new_entry(change, accepted);
                self.insert(Entry { follows_addition: true, ..entry })
            }
            _ => self.wait(change, accepted),
        }
    }

    /// Lets a confirmed change wait.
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
            self.take_outs += 1;
            (Lane::TakeOut(self.take_outs), Wait::Turn)
        } else {
            (Lane::Change, Wait::Turn)
        };
        let follows_addition = lane == Lane::Change && self.addition_ahead_of(&change).is_some();
        Entry { change, accepted, waits_for, lane, follows_addition }
    }

    fn insert(&mut self, entry: Entry) -> Vec<Action> {
        let mut actions = self.supersede(&entry.change);
        // Such a rollback only cancels the release that waits for this snapshot.
        if entry.change.awaited_snapshot().is_some_and(Deployment::is_rollback) {
            return actions;
        }

        if entry.lane != Lane::Resize {
            actions.extend(self.cancel(entry.lane, Cancellation::Superseded));
        } else if self.addition().is_none() {
            // Only an addition that is adjusted keeps its place.
            for earlier in self.entries.values_mut() {
                earlier.follows_addition = false;
            }
        }
        self.entries.insert(entry.lane, entry);
        actions
    }

    /// Starts a confirmed change that has nothing to wait for, except perhaps this recovery.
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

        // A take-out beside an open lock leaves the entry to the change that has started earlier.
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

    /// Removes a take-out from the queue once it runs in its own task, which waits for the lock.
    pub fn continue_beside(&mut self, take_out: &Operation) {
        if self
            .entries
            .get(&Lane::Started)
            .is_some_and(|it| it.change.operation() == Some(take_out))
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
        let is_taken_out = entry.change.droplet().and_then(|id| self.take_out_of(id)).is_some();
        if is_taken_out || self.entries.contains_key(&entry.lane) {
            return Some(Action::Cancel(entry.change, Cancellation::Superseded));
        }
        self.entries
            .insert(entry.lane, Entry { waits_for: Wait::Turn, follows_addition: false, ..entry });
        None
    }

    /// Cancels the entry of a lane, unless that is a change whose own operation is running.
    pub fn cancel(&mut self, lane: Lane, why: Cancellation) -> Option<Action> {
        self.get(lane)?;
        Some(Action::Cancel(self.take(lane)?, why))
    }

    /// Cancels whatever does not survive an exit, a crash or a new configuration.
    pub fn give_up(&mut self, why: Cancellation) -> Vec<Action> {
        let is_lost = |lane: &Lane| match why {
            Cancellation::Reconfigured => *lane == Lane::Snapshot,
            Cancellation::Crash => !matches!(lane, Lane::TakeOut(_) | Lane::Change),
            Cancellation::CrashedOperation => *lane != Lane::Snapshot,
            _ => true,
        };
        let lanes: Vec<Lane> = self.entries.keys().copied().filter(is_lost).collect();
        let actions = lanes.into_iter().filter_map(|lane| self.cancel(lane, why)).collect();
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
        self.entries.get(&lane).filter(|entry| entry.is_due())
    }

    /// Returns the take-outs in their order, and then the other change that is no number of droplets.
    pub fn others(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.range(Lane::TakeOut(0)..=Lane::Change).map(|(_, entry)| entry)
    }

    /// Returns the lanes whose changes may start next, in the order in which to try them.
    pub fn lanes_in_turn(&self) -> Vec<Lane> {
        self.others().map(|entry| entry.lane).chain([Lane::Resize]).collect()
    }

    pub fn take_out_of(&self, id: DropletId) -> Option<&Entry> {
        self.others().find(|entry| entry.change.taken_out() == Some(id))
    }

    /// Returns the waiting change that starts before this one, which may be waiting itself.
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
        let take_outs = earlier.filter(|it| it.lane != Lane::Change && it.is_due() && !yields(it));
        take_outs.last().map(|entry| &entry.change)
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
        let entries = self.entries.get(&Lane::Started).into_iter().chain(self.others());
        let entries = entries.chain(self.entries.get(&Lane::Resize));
        entries.filter(|it| it.waits_for != Wait::Lock).map(|it| &it.change)
    }

    /// Returns all changes that wait, starting with the number of droplets.
    pub fn changes(&self) -> impl Iterator<Item = &WaitingChange> {
        self.entries.keys().filter_map(|lane| self.get(*lane))
    }

    /// Returns true while a change waits for nothing but the lock. One that waits for a new clone must
    /// not hold up the operation that adds it.
    pub fn needs_lock(&self) -> bool {
        let resize = self.entries.get(&Lane::Resize);
        self.others().any(Entry::is_due) || resize.is_some_and(|it| it.waits_for != Wait::Clones)
    }

    /// Returns the highest urgency of the changes that wait for nothing but the lock.
    pub fn urgency(&self) -> Urgency {
        let due = self.others().filter(|entry| entry.is_due());
        due.map(|entry| entry.change.urgency()).max().unwrap_or_default()
    }

    /// Like [`Self::urgency`], while a lock is open. A change that cannot pass that lock would gain
    /// nothing if an addition stepped aside.
    pub fn urgency_beside_open_lock(&self) -> Urgency {
        let can_pass =
            |entry: &Entry| entry.change.operation().is_some_and(Operation::passes_open_lock);
        if self.others().any(|it| it.is_due() && can_pass(it)) {
            Urgency::Now
        } else {
            Urgency::Next
        }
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
