//! Starts a confirmed change when its turn has come, before autoscaling's next operation. Meanwhile it
//! asks the operation that runs here to step aside, or tells other machines that a person waits.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::ClusterTask;
use crate::control::scaling::{Change, Kind, OperationEnd};
use crate::control::worker::driver::hold::HoldWriter;
use crate::control::worker::operation::Cancellation;
use crate::control::worker::{EventKind, WaitingChange};
use crate::model::cluster::{DropletId, Urgency};
use crate::model::findings::Level;
use crate::model::policy::{Warning, Warnings};

/// How long autoscaling holds back, so that a replacement that has just started can take the lock.
const HEAD_START: Duration = Duration::from_secs(20);

/// Holds the confirmed change that waits for its turn. A resize waits in `ResizeQueue` instead.
#[derive(Default)]
pub(in crate::control::worker) struct ChangeQueue {
    waiting: Option<Confirmed>,
    /// The change whose operation is running. It waits again if another machine is faster.
    started: Option<Confirmed>,
    was_locked_out: bool,
    head_start_until: Option<Instant>,
    /// The tag for other machines, and its urgency. Dropping this deletes the tag.
    hold: Option<(DropGuard, Urgency)>,
}

#[derive(Clone)]
struct Confirmed {
    change: WaitingChange,
    /// The warnings that the plan had when it was confirmed.
    warnings: Warnings,
}

impl ChangeQueue {
    pub fn get(&self) -> Option<&WaitingChange> {
        self.waiting.as_ref().map(|confirmed| &confirmed.change)
    }

    pub fn withdraw(&mut self) -> Option<WaitingChange> {
        self.waiting.take().map(|confirmed| confirmed.change)
    }

    pub fn forget_started(&mut self) {
        self.started = None;
    }

    pub fn has_head_start(&self) -> bool {
        self.head_start_until.is_some_and(|until| Instant::now() < until)
    }
}

impl ClusterTask<'_> {
    /// Starts a change that the user has confirmed, or lets it wait.
    pub(super) fn request_change(&mut self, change: WaitingChange) {
        let is_blocked = self.is_blocked(&change);
        let confirmed = Confirmed { warnings: self.warnings(&change), change };
        if !is_blocked {
            self.start_change(confirmed);
            return;
        }

        if let Some(replaced) = self.inbox.changes.waiting.replace(confirmed) {
            let change = replaced.change;
            self.cancel(change.kind(), change.droplet(), Cancellation::Superseded);
        }
        self.publish_queue();
        self.schedule();
    }

    pub(super) fn withdraw_change(&mut self) {
        let change = self.inbox.changes.withdraw();
        if let Some(change) = &change {
            self.record_cancellation(change.kind(), change.droplet(), Cancellation::Withdrawn);
        }
        self.report_withdrawal(change.map(|change| change.name()));
    }

    /// Starts the waiting change if nothing is in its way.
    pub(super) fn start_waiting_change(&mut self) {
        let Some(change) = self.inbox.changes.get() else { return };
        if self.is_blocked(change) || self.is_observation_outdated() {
            return;
        }
        let Some(confirmed) = self.inbox.changes.waiting.take() else { return };

        let mut warnings = self.warnings(&confirmed.change);
        warnings.0.retain(|new| !confirmed.warnings.iter().any(|old| old.covers(new)));
        if warnings.is_empty() {
            if matches!(confirmed.change, WaitingChange::Replacement(_)) {
                self.inbox.changes.head_start_until = Some(Instant::now() + HEAD_START);
            }
            self.start_change(confirmed);
        } else {
            let name = confirmed.change.name();
            let text = format!("{name} has to be confirmed again: {}", warnings.texts().join("; "));
            self.log(EventKind::Finding { level: Level::Warning, droplet: None, text });
            let change = confirmed.change;
            self.record_cancellation(change.kind(), change.droplet(), Cancellation::Unconfirmed);
            self.state.unconfirmed = Some(Arc::new(change));
        }
        self.publish_queue();
    }

    fn start_change(&mut self, confirmed: Confirmed) {
        match confirmed.change.clone() {
            WaitingChange::Operation(operation) => {
                self.inbox.changes.started = Some(confirmed);
                self.start_after_recovery(*operation);
            }
            WaitingChange::Replacement(replacement) => self.start_replacement(replacement),
        }
    }

    /// Decides whether a change waits again after its operation, or the recovery before it.
    pub(super) fn review_change(&mut self, end: &OperationEnd) {
        if self.inbox.queued.is_some() {
            return;
        }
        let queue = &mut self.inbox.changes;
        let started = queue.started.take();
        queue.was_locked_out = started.is_some() && end.was_locked_out();
        if queue.was_locked_out && queue.waiting.is_none() {
            queue.waiting = started;
        }
    }

    fn is_blocked(&self, change: &WaitingChange) -> bool {
        self.operation.is_some() || self.is_locked_by_others() || !self.needed_by(change).is_empty()
    }

    /// Returns the new clones without which the minimum refuses the waiting change.
    pub(super) fn needed_clones(&self) -> Vec<DropletId> {
        self.inbox.changes.get().map(|change| self.needed_by(change)).unwrap_or_default()
    }

    fn needed_by(&self, change: &WaitingChange) -> Vec<DropletId> {
        match (change, self.state.situation()) {
            (WaitingChange::Operation(operation), Some(situation)) => {
                situation.needed_clones(&operation.change)
            }
            _ => Vec::new(),
        }
    }

    /// Returns what the dialog would warn of now. A refusal is left to the operation.
    fn warnings(&self, change: &WaitingChange) -> Warnings {
        let Some(situation) = self.state.situation() else { return Warnings::default() };
        match change {
            WaitingChange::Operation(operation) if operation.kind().id() == Kind::Deploy => {
                // Each step of a release checks the cluster itself.
                Warnings::default()
            }
            WaitingChange::Operation(operation) => {
                let Ok(mut plan) = situation.plan_in_turn(&operation.change) else {
                    return Warnings::default();
                };
                plan.warnings.extend(self.limit_warning(&operation.change));
                plan.warnings
            }
            WaitingChange::Replacement(replacement) => {
                let Ok(plan) = situation.plan_replacement_in_turn(replacement.droplet) else {
                    return Warnings::default();
                };
                let mut warnings = plan.summary().warnings;
                warnings.extend(replacement.difference_to(&plan).map(str::to_owned));
                warnings
            }
        }
    }

    fn limit_warning(&self, change: &Change) -> Option<Warning> {
        let absent = change.absent_droplet()?;
        self.state.assessment()?.limit_warning(&[absent], self.state.observation.as_ref()?)
    }

    /// Returns true while a change or a resize waits for nothing but the lock. A change that waits
    /// for a new clone must not hold up the operation that adds it.
    pub(super) fn needs_lock(&self) -> bool {
        let has_change = self.inbox.changes.get().is_some() && self.needed_clones().is_empty();
        has_change || self.does_resize_need_lock()
    }

    /// Tells the holder of the lock who waits for it.
    pub(super) fn announce_waiting(&mut self) {
        let needs_lock = self.needs_lock();
        let urgency = match self.inbox.changes.get() {
            Some(change) if needs_lock => change.urgency(),
            _ => Urgency::Next,
        };
        self.urgent.set(urgency);

        let is_behind_others = self.is_locked_by_others() || self.inbox.changes.was_locked_out;
        let queue = &mut self.inbox.changes;
        let is_starting = queue.started.is_some() || queue.has_head_start();
        // Without current data, the change could not start when the lock is free.
        if self.retry_at.is_some() || (!needs_lock && !is_starting) {
            queue.hold = None;
            return;
        }

        let is_written = queue.hold.as_ref().is_some_and(|(_, written)| *written == urgency);
        let base = self.state.observation.as_ref().and_then(|observation| observation.base);
        if needs_lock
            && is_behind_others
            && !is_written
            && let Some(base) = base
        {
            let guard = self.write_hold(base, urgency);
            self.inbox.changes.hold = Some((guard, urgency));
        }
    }

    /// Writes the tag of a waiting person, and keeps it until the guard is dropped. The task keeps
    /// the state's publisher alive, so that a stop waits until the tag is deleted.
    fn write_hold(&self, base: DropletId, urgency: Urgency) -> DropGuard {
        let shared = Arc::clone(&self.shared);
        let hold =
            HoldWriter::of_waiting_person(&self.runner, base, urgency, shared.stopped.clone());
        let ended: CancellationToken = shared.stopped.child_token();
        let guard = ended.clone().drop_guard();
        tokio::spawn(async move {
            hold.during(ended.cancelled()).await;
            drop(shared);
        });
        guard
    }
}
