//! Connects the queue of confirmed changes to the cluster task: tells the queue what has happened,
//! and carries out the actions that it returns. While a change waits, this module also preempts the
//! local operation if the change is urgent, or writes a lock request for other machines.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::ClusterTask;
use super::queue::{Action, Lane};
use super::replacement::RunningReplacement;
use crate::control::next::may_follow;
use crate::control::scaling::{Change, Kind, Operation, OperationEnd, Outdated, Resize};
use crate::control::worker::command::WaitingChange;
use crate::control::worker::control_loop::at_start::ClusterAtStart;
use crate::control::worker::control_loop::event::EventKind;
use crate::control::worker::control_loop::start_time::StartTime;
use crate::control::worker::control_loop::state::ClusterState;
use crate::control::worker::controller::runner::Cancellation;
use crate::control::worker::driver::renewed_tag::{RenewedTag, TagKind};
use crate::model::cluster::{Advice, DropletId, Urgency, advise};
use crate::model::findings::Level;
use crate::model::policy::Warnings;
use crate::util::text::capitalize;

/// How long autoscaling holds back, so that a replacement that has just started can take the lock.
const HEAD_START: Duration = Duration::from_secs(20);

impl ClusterTask<'_> {
    /// Starts a change that the user has confirmed, or lets it wait.
    pub(super) fn request_change(&mut self, change: WaitingChange) {
        self.publish_queue();
        let warnings = self.warnings(&change).unwrap_or_default();
        let start = self.state.start_time(&change);
        let actions = self.persistent.queue.confirm(change, warnings, &start);
        self.carry_out(actions);
        self.schedule();
    }

    pub(super) fn request_resize(&mut self, resize: Resize) {
        if let Some(refusal) = self.shared.refusal.clone() {
            self.log_refusal(&resize.operation(), refusal);
            return;
        }
        self.notice_taken_resize();

        let actions = self.persistent.queue.wait(resize.operation().into(), Warnings::default());
        self.persistent.resize.replace(Some(resize));
        self.carry_out(actions);
        self.start_due(Lane::Resize);
        if self.operation.is_none() {
            self.refresh_soon();
        }
    }

    pub(super) fn withdraw(&mut self, lane: Lane) {
        self.notice_taken_resize();
        let action = self.persistent.queue.cancel(lane, Cancellation::Withdrawn);
        if action.is_none() {
            self.log(too_late());
        }
        self.carry_out(action);
    }

    pub(super) fn withdraw_detach(&mut self, id: DropletId) {
        match self.persistent.queue.detach_of(id).map(|entry| entry.lane) {
            Some(lane) => self.withdraw(lane),
            None => self.log(too_late()),
        }
    }

    pub(super) fn give_up_queue(&mut self, why: Cancellation) {
        let actions = self.persistent.queue.give_up(why);
        self.carry_out(actions);
        self.shared.update(self.index, |published| published.clone_from(&self.state));
    }

    /// Starts the change that waits in a lane, if nothing is in its way. If its plan has gained a
    /// warning since the confirmation, the change is cancelled instead, and the user has to confirm
    /// it again.
    pub(super) fn start_due(&mut self, lane: Lane) {
        self.publish_queue();
        let Some(entry) = self.persistent.queue.due(lane).cloned() else { return };
        if self.is_observation_outdated() {
            return;
        }
        let recovery = match self.state.start_time(&entry.change) {
            StartTime::Now => None,
            StartTime::AfterRecovery(recovery) => Some(recovery),
            _ => return,
        };

        let mut warnings = self.warnings(&entry.change).unwrap_or_default();
        warnings.0.retain(|new| !entry.accepted.iter().any(|old| old.covers(new)));
        let action = if warnings.is_empty() {
            if matches!(entry.change, WaitingChange::Replacement(_)) {
                self.persistent.head_start_until = Some(Instant::now() + HEAD_START);
            }
            self.persistent.queue.start_due(lane, recovery)
        } else {
            let (verb, object) = entry.change.action(self.state.observation());
            let name = capitalize(&verb.ongoing(&object));
            let text = advise!(
                "{name} has to be confirmed again: {}",
                Advice::join(warnings.iter(), "; ")
            );
            self.log(notice(Level::Warning, text));
            self.state.unconfirmed = Some(Arc::new(entry.change));
            self.persistent.queue.cancel(lane, Cancellation::Unconfirmed)
        };
        self.carry_out(action);
    }

    /// Tells the queue that an operation has ended, and carries out the resulting actions.
    pub(super) fn review_queue(&mut self, end: &OperationEnd) {
        let is_stopped = self.shared.stopped.is_cancelled();
        let obstacle = |change: &WaitingChange| {
            let operation = change.operation()?;
            if !operation.kind().is_of_release() && !may_follow(operation, &end.state) {
                return Some(Cancellation::FailedRecovery);
            }
            if is_stopped { Some(Cancellation::Exit) } else { None }
        };

        let mut actions = self.persistent.queue.end_operation(end.was_locked_out(), &obstacle);
        // Another process has already reached the requested droplet count. The temporary limits
        // that the user has confirmed to keep that count still have to be written.
        if let [Action::EndResize(resize), ..] = &actions[..]
            && matches!(end.outdated(), Some(Outdated::Reached { .. }))
        {
            self.persistent.resize.replace(None);
            self.keep_count(resize);
            actions.remove(0);
        }
        self.carry_out(actions);
    }

    /// Carries out the queue's actions, and publishes the changes that are still waiting.
    pub(super) fn carry_out(&mut self, actions: impl IntoIterator<Item = Action>) {
        for action in actions {
            match action {
                Action::Run(WaitingChange::Operation(operation)) if self.operation.is_some() => {
                    self.start_beside_open_lock(*operation);
                }
                Action::Run(WaitingChange::Operation(operation)) => self.start(*operation),
                Action::Run(WaitingChange::Replacement(it)) => self.start_replacement(it),
                Action::Recover(recovery) => self.start(recovery),
                Action::Cancel(change, why) => self.cancel(&change, why),
                Action::EndResize(resize) => {
                    self.persistent.resize.replace(None);
                    self.log(EventKind::OperationDropped(resize.change.kind()));
                }
            }
        }
        self.publish_queue();
    }

    pub(super) fn publish_queue(&mut self) {
        self.notice_taken_resize();
        self.persistent.queue.review(|change| awaits_clones(change, &self.state));
        self.state.being_replaced = self.persistent.replacement.as_ref().map(|it| it.droplet.id);
        self.state.workload.queue = self.persistent.queue.clone();
        self.state.workload.is_replacement_starting = self.has_head_start()
            && self.persistent.replacement.as_ref().is_some_and(RunningReplacement::is_starting);
        self.needs_publish = true;
    }

    /// Records a confirmed change that will not start, and reports it.
    pub(super) fn cancel(&mut self, change: &WaitingChange, why: Cancellation) {
        // The running operation can take over the resize at any moment. If it already has, it is
        // too late to cancel the resize.
        if let Some(resize) = change.resize()
            && self.persistent.resize.replace(None).is_none()
        {
            if why == Cancellation::Withdrawn {
                self.log(too_late());
            }
            return self.keep_count(resize);
        }

        let droplet = change.droplet().and_then(|id| self.state.observation()?.droplet(id));
        self.runner.record_cancellation(change.kind(), droplet, why);
        let event = match (why, change.awaited_snapshot()) {
            // The caller reports these cancellations itself, because it knows the details.
            (Cancellation::Unconfirmed | Cancellation::FailedSnapshot, _) => return,
            (Cancellation::Withdrawn, _) => {
                let (verb, object) = change.action(self.state.observation());
                notice(Level::Info, format!("A change was withdrawn: {}", verb.imperative(&object)))
            }
            (Cancellation::Crash, _) | (_, None) => EventKind::OperationDropped(change.kind()),
            (_, Some(deployment)) => {
                let name = &deployment.snapshot;
                let text =
                    format!("Snapshot {name} is still taken and billed, but no longer released");
                notice(Level::Warning, text)
            }
        };
        self.log(event);
    }

    fn notice_taken_resize(&mut self) {
        if self.persistent.resize.get().is_none()
            && let Some(change) = self.persistent.queue.take(Lane::Resize)
            && let Some(resize) = change.resize()
        {
            self.keep_count(resize);
        }
    }

    /// Writes the temporary limits that keep the droplet count of a started resize, unless someone
    /// has set other limits meanwhile.
    fn keep_count(&mut self, resize: &Resize) {
        let Some(limits) = resize.keep else { return };
        let Some(observation) = self.state.observation() else { return };

        if observation.temporary_limits().is_some() || limits.until <= observation.at {
            self.log(EventKind::OperationDropped(Kind::Limit));
            return;
        }
        self.run_beside(Operation::requested(Change::Limit(Some(limits))));
    }

    /// Returns true if the observation predates the last operation's end, and so may not show it.
    pub(super) fn is_observation_outdated(&self) -> bool {
        self.observed_at < self.operation_ended_at
    }

    pub(super) fn has_head_start(&self) -> bool {
        self.persistent.head_start_until.is_some_and(|until| Instant::now() < until)
    }

    /// Returns the new clones that a queued change waits for, because the change would take the
    /// cluster below its minimum without them.
    pub(super) fn needed_clones(&self) -> Vec<DropletId> {
        for entry in self.persistent.queue.others() {
            if let Some(StartTime::AfterAddition(clones)) =
                self.state.wait_for_clones(&entry.change)
            {
                return clones;
            }
        }
        Vec::new()
    }

    /// Returns the warnings that the confirmation dialog would show now. Returns `None` if the plan
    /// is refused, because the operation reports that itself.
    fn warnings(&self, change: &WaitingChange) -> Option<Warnings> {
        // A release and a resize are never confirmed again, because their operations check the
        // cluster themselves.
        if change.kind().whole() == Kind::Deploy || !change.may_wait() {
            return None;
        }
        // Never ask the user to confirm a detach again. The droplet may be failing requests, so no
        // warning is worth the delay.
        if change.taken_out().is_some() {
            return None;
        }
        let at_start = ClusterAtStart::new(&self.state, change)?;
        match change {
            WaitingChange::Operation(it) => Some(at_start.plan(&it.change).ok()?.warnings),
            WaitingChange::Replacement(replacement) => {
                let plan = at_start.plan_replacement(replacement.droplet).ok()?;
                let mut warnings = plan.summary().warnings;
                warnings.extend(replacement.difference_to(&plan).map(str::to_owned));
                Some(warnings)
            }
        }
    }

    /// Returns the urgency to announce for the waiting changes. While the lock's holder only waits
    /// and lets some others run, the urgency is lowered if the changes need that holder to end.
    /// Preempting an addition would not let them start any sooner.
    fn urgency_of_queue(&self) -> Urgency {
        let urgency = self.persistent.queue.urgency();
        let Some(observation) = self.state.observation() else { return urgency };
        let may_end_lock = urgency == Urgency::Rollback
            && !observation.is_rollback_behind_open_lock(&self.state.spec);
        if observation.open_lock().is_none() || may_end_lock {
            return urgency;
        }
        self.persistent.queue.urgency_beside_open_lock()
    }

    /// Tells the holder of the lock that a change is waiting: directly if that is this task's own
    /// operation, and otherwise with a lock request, which is a tag on the base droplet.
    pub(super) fn announce_waiting(&mut self) {
        let queue = &self.persistent.queue;
        let needs_lock = queue.needs_lock();
        let urgency = self.urgency_of_queue();
        self.controls.handle.urgent.set(urgency);

        let is_behind_others = self.state.is_locked_by_others() || queue.was_locked_out;
        let is_starting = queue.is_starting() || self.has_head_start();
        // Also withdraw the lock request during an API outage, because the change could not start
        // even if the lock became free.
        if self.retry_at.is_some() || (!needs_lock && !is_starting) {
            self.persistent.waiting_tag = None;
            return;
        }

        let is_written =
            self.persistent.waiting_tag.as_ref().is_some_and(|(_, written)| *written == urgency);
        let base = self.state.observation().and_then(|observation| observation.base);
        if needs_lock
            && is_behind_others
            && !is_written
            && let Some(base) = base
        {
            let guard = self.write_waiting_tag(base, urgency);
            self.persistent.waiting_tag = Some((guard, urgency));
        }
    }

    /// Writes a lock request, and renews it until the guard is dropped. The spawned task keeps the
    /// state's publisher alive, so that a stop waits until the tag is deleted.
    fn write_waiting_tag(&self, base: DropletId, urgency: Urgency) -> DropGuard {
        let shared = Arc::clone(&self.shared);
        let kind = TagKind::LockRequest(urgency);
        let waiting_tag = RenewedTag::new(kind, &self.runner, base, shared.stopped.clone());
        let ended: CancellationToken = shared.stopped.child_token();
        let guard = ended.clone().drop_guard();
        tokio::spawn(async move {
            waiting_tag.during(ended.cancelled()).await;
            drop(shared);
        });
        guard
    }
}

/// Returns true if a change waits for clones. A resize also counts as waiting until the cluster has
/// been read for the first time.
fn awaits_clones(change: &WaitingChange, state: &ClusterState) -> bool {
    let is_unread = change.resize().is_some() && state.observation().is_none();
    is_unread || state.wait_for_clones(change).is_some()
}

fn too_late() -> EventKind {
    notice(Level::Warning, "Too late to withdraw: nothing is waiting any more")
}

pub(super) fn notice(level: Level, text: impl Into<Advice>) -> EventKind {
    EventKind::Finding { level, droplet: None, text: text.into() }
}
