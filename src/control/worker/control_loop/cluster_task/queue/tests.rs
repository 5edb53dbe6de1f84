//! Checks the queue's invariants for every sequence of up to six events.

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::control::scaling::Change;
use crate::model::cluster::{DropletId, Release, ReleaseState, Version};
use crate::model::release::{Deployment, NOT_TAKEN};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Event {
    ConfirmResize,
    ConfirmChange,
    ConfirmDetach,
    ConfirmRelease,
    ConfirmReleaseWithSnapshot,
    Withdraw(Lane),
    EndSnapshot,
    /// A refresh shows a free cluster, in which an earlier operation may be unfinished.
    Refresh {
        needs_recovery: bool,
    },
    /// A refresh shows that the waiting changes cannot start before new clones serve.
    AwaitClones,
    /// The running operation locks the cluster and succeeds.
    Succeed,
    Fail,
    LoseLock,
    GiveUp(Cancellation),
}

const EVENTS: [Event; 18] = [
    Event::ConfirmResize,
    Event::ConfirmChange,
    Event::ConfirmDetach,
    Event::ConfirmRelease,
    Event::ConfirmReleaseWithSnapshot,
    Event::Withdraw(Lane::Resize),
    Event::Withdraw(Lane::Change),
    Event::EndSnapshot,
    Event::Refresh { needs_recovery: false },
    Event::Refresh { needs_recovery: true },
    Event::AwaitClones,
    Event::Succeed,
    Event::Fail,
    Event::LoseLock,
    Event::GiveUp(Cancellation::Exit),
    Event::GiveUp(Cancellation::CrashedOperation),
    Event::GiveUp(Cancellation::Crash),
    Event::GiveUp(Cancellation::Reconfigured),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Running {
    Nothing,
    Other,
    /// The operation of the change with this number.
    Change(u64),
}

/// A queue with a minimal model of `ClusterTask` around it. Each change contains a number that
/// identifies it.
#[derive(Clone)]
struct World {
    queue: Queue,
    running: Running,
    awaits_clones: bool,
    /// The changes that have neither run nor been cancelled, and whether each is a resize.
    open: BTreeMap<u64, bool>,
}

fn number_of(change: &WaitingChange) -> u64 {
    match &change.operation().unwrap().change {
        Change::Up(count) => *count as u64,
        Change::Attach(id) | Change::Detach(id) => id.0,
        Change::Deploy(deployment) => deployment.snapshot.parse().unwrap(),
        other => panic!("{other:?}"),
    }
}

fn release(number: u64, lacks_snapshot: bool) -> WaitingChange {
    let version = |image| Version { image, size: String::new() };
    let deployment = Deployment {
        release: Release {
            number: 1,
            state: ReleaseState::Trial,
            in_use: version(1),
            other: version(if lacks_snapshot { NOT_TAKEN } else { 2 }),
            has_extra: false,
        },
        snapshot: number.to_string(),
        is_from_base: true,
        is_fresh: true,
        is_strict: false,
        is_resumed: false,
        retires_base: None,
        prefers_retirement: false,
        inherits_extra: false,
    };
    Operation::requested(Change::Deploy(deployment)).into()
}

impl World {
    fn close(&mut self, number: u64) {
        assert!(self.open.remove(&number).is_some(), "law 1: change {number} has ended twice");
    }

    fn confirm(&mut self, is_resize: bool) -> u64 {
        let adjusted = self.open.iter().find(|(_, is_open_resize)| is_resize && **is_open_resize);
        let unused = || (1..9).find(|number| !self.open.contains_key(number)).unwrap();
        let number = adjusted.map_or_else(unused, |(number, _)| *number);
        self.open.insert(number, is_resize);
        number
    }

    fn request(&mut self, change: WaitingChange) {
        let actions = if self.running == Running::Nothing && !self.awaits_clones {
            self.queue.start_now(change, Warnings::default(), None)
        } else {
            self.queue.wait(change, Warnings::default())
        };
        self.carry_out(actions);
    }

    fn carry_out(&mut self, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            match action {
                Action::Run(change) => self.start(Running::Change(number_of(&change))),
                Action::Recover(_) => self.start(Running::Other),
                Action::EndResize(resize) => self.close(resize.count as u64),
                Action::Cancel(change, _) => {
                    // If a cancelled resize already has a running operation, that operation
                    // continues without it.
                    if self.running == Running::Change(number_of(&change)) {
                        self.running = Running::Other;
                    }
                    self.close(number_of(&change));
                }
            }
        }
    }

    fn start(&mut self, running: Running) {
        assert_eq!(self.running, Running::Nothing, "two operations run at once");
        self.running = running;
    }

    fn refresh(&mut self, needs_recovery: bool) {
        self.queue.review(|_| self.awaits_clones);
        for lane in self.queue.lanes_in_turn() {
            if self.running == Running::Nothing && self.queue.due(lane).is_some() {
                assert!(self.queue.delays_autoscaling(), "law 3, with outdated data");
                let recovery = needs_recovery.then(|| Operation::requested(Change::Recover));
                let action = self.queue.start_due(lane, recovery);
                self.carry_out(action);
            }
        }

        if self.running == Running::Nothing {
            let in_snapshot = usize::from(self.queue.get(Lane::Snapshot).is_some());
            assert!(self.awaits_clones || self.open.len() == in_snapshot, "law 3");
            self.start(Running::Other);
        }
    }

    fn end_operation(&mut self, event: Event) {
        match self.running {
            Running::Nothing => return,
            Running::Change(number) if event != Event::LoseLock => {
                let is_resize = self.open[&number];
                if !is_resize || event == Event::Succeed {
                    self.close(number);
                }
                if is_resize && event == Event::Succeed {
                    self.queue.take(Lane::Resize).unwrap();
                }
            }
            Running::Change(_) | Running::Other => {}
        }

        self.running = Running::Nothing;
        let obstacle = (event == Event::Fail).then_some(Cancellation::FailedRecovery);
        let actions = self.queue.end_operation(event == Event::LoseLock, &|_| obstacle);
        self.carry_out(actions);
    }

    fn give_up(&mut self, why: Cancellation) {
        if why == Cancellation::Reconfigured && self.running != Running::Nothing {
            return;
        }
        let actions = self.queue.give_up(why);
        self.carry_out(actions);
        // An operation that was running records its own end.
        if let Running::Change(number) = self.running {
            self.close(number);
        }
        self.running = Running::Nothing;
        assert!(why != Cancellation::Exit || self.open.is_empty(), "law 1: {:?}", self.open);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::ConfirmResize => {
                let number = self.confirm(true);
                if self.running == Running::Change(number) {
                    self.running = Running::Other;
                }
                let count = usize::try_from(number).unwrap();
                let resize = Resize { count, change: Change::Up(count), keep: None };
                assert_eq!(self.queue.wait(resize.operation().into(), Warnings::default()), []);
            }
            Event::ConfirmChange => {
                let change = Change::Attach(DropletId(self.confirm(false)));
                self.request(Operation::requested(change).into());
            }
            Event::ConfirmDetach => {
                let open_before = self.open.len();
                let change = Change::Detach(DropletId(self.confirm(false)));
                self.request(Operation::requested(change).into());
                assert_eq!(self.open.len(), open_before + 1, "a detach has cancelled a change");
            }
            Event::ConfirmRelease => {
                let change = release(self.confirm(false), false);
                self.request(change);
            }
            Event::ConfirmReleaseWithSnapshot => {
                let change = release(self.confirm(false), true);
                let actions = self.queue.wait(change, Warnings::default());
                self.carry_out(actions);
            }
            Event::EndSnapshot => {
                if let Some(change) = self.queue.take(Lane::Snapshot) {
                    self.request(release(number_of(&change), false));
                }
            }
            Event::Withdraw(lane) => {
                let action = self.queue.cancel(lane, Cancellation::Withdrawn);
                self.carry_out(action);
            }
            Event::Refresh { needs_recovery } => {
                self.awaits_clones = false;
                self.refresh(needs_recovery);
            }
            Event::AwaitClones => {
                self.awaits_clones = true;
                self.refresh(false);
            }
            Event::Succeed | Event::Fail | Event::LoseLock => self.end_operation(event),
            Event::GiveUp(why) => self.give_up(why),
        }
    }

    fn check(&self) {
        let held: BTreeSet<u64> =
            self.queue.entries.values().map(|it| number_of(&it.change)).collect();
        assert_eq!(held, self.open.keys().copied().collect(), "law 1: a change is lost");
        let does_any_wait = self.open.keys().any(|number| self.running != Running::Change(*number));
        assert!(!does_any_wait || self.queue.changes().next().is_some(), "law 2");
    }

    /// Returns a key that contains all state on which later events depend.
    fn key(&self) -> String {
        let describe = |(lane, entry): (&Lane, &Entry)| {
            (*lane, entry.waits_for, entry.change.kind().key(), number_of(&entry.change))
        };
        let entries: Vec<_> = self.queue.entries.iter().map(describe).collect();
        format!("{entries:?} {:?} {}", self.running, self.awaits_clones)
    }
}

/// Two sequences of events that lead to the same state behave alike from then on, so the test
/// explores each state only once.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_laws_of_the_queue_hold_for_every_sequence_of_six_events() {
    let start = World {
        queue: Queue::default(),
        running: Running::Nothing,
        awaits_clones: false,
        open: BTreeMap::new(),
    };
    let mut seen = BTreeSet::from([start.key()]);
    let mut worlds = vec![start];
    for _ in 0..6 {
        for world in std::mem::take(&mut worlds) {
            for event in EVENTS {
                let mut next = world.clone();
                next.handle(event);
                next.check();
                if seen.insert(next.key()) {
                    worlds.push(next);
                }
            }
        }
    }
    assert!(seen.len() > 200, "{}", seen.len());
}
