//! Starts a confirmed resize when its turn has come. An addition rarely waits here, because a
//! running scale-up takes it over.

use std::mem;

use super::ClusterTask;
use crate::control::next::may_follow;
use crate::control::scaling::{
    Change, Operation, OperationEnd, OperationKind, Outdated, Resize, Selection, WaitingResize,
};
use crate::control::worker::EventKind;
use crate::control::worker::operation::Cancellation;
use crate::model::cluster::{Observation, TemporaryLimits};
use crate::model::findings::Level;

#[derive(Default)]
pub(in crate::control::worker) struct ResizeQueue {
    pub waiting: WaitingResize,
    /// The limits to write as soon as an operation has taken the waiting resize.
    keep: Option<TemporaryLimits>,
    attempt: Attempt,
}

/// What was last started for the waiting resize.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Attempt {
    #[default]
    Nothing,
    /// An interrupted operation is being resumed first.
    Recovering,
    Recovered,
    /// The resize's own operation is locking the cluster.
    Locking,
}

impl ResizeQueue {
    pub fn withdraw(&mut self) -> Option<Resize> {
        let resize = self.waiting.replace(None)?;
        self.keep = None;
        Some(resize)
    }
}

impl ClusterTask<'_> {
    pub(super) fn request_resize(&mut self, resize: Resize) {
        if let Some(refusal) = self.shared.refusal.clone() {
            self.log_refusal(&resize.operation(), refusal);
            return;
        }
        self.keep_started_resize();

        let queue = &mut self.inbox.resize;
        queue.keep = resize.keep;
        queue.attempt = Attempt::Nothing;
        queue.waiting.replace(Some(resize));

        self.publish_queue();
        self.start_resize();
        if self.operation.is_none() {
            self.refresh_soon();
        }
    }

    pub(super) fn withdraw_resize(&mut self) {
        let resize = self.inbox.resize.withdraw();
        if let Some(Resize { change, .. }) = &resize {
            self.record_cancellation(change.kind(), change.droplet(), Cancellation::Withdrawn);
        }
        self.report_withdrawal(resize.map(|resize| resize.change.kind().name));
    }

    /// Reports what was withdrawn. `None` if nothing was waiting.
    pub(super) fn report_withdrawal(&mut self, name: Option<&str>) {
        let event = match name {
            Some(name) => notice(Level::Info, format!("{name} was withdrawn")),
            None => notice(
                Level::Warning,
                "Too late to withdraw: nothing is waiting any more".to_owned(),
            ),
        };
        self.log(event);
        self.publish_queue();
    }

    /// Reports a resize that will not start.
    pub(super) fn drop_resize(&mut self) {
        if let Some(resize) = self.inbox.resize.withdraw() {
            self.log(EventKind::OperationDropped(resize.change.kind()));
            self.publish_queue();
        }
    }

    /// Starts the waiting resize if nothing is in its way.
    pub(super) fn start_resize(&mut self) {
        let Some(resize) = self.inbox.resize.waiting.get() else { return };
        let Some(observation) = &self.state.observation else { return };
        let is_busy = self.operation.is_some() || self.is_locked_by_others();
        if is_busy || self.is_observation_outdated() || awaits_creation(&resize, observation) {
            return;
        }

        let operation = resize.operation();
        if self.inbox.resize.attempt != Attempt::Recovered
            && let Some(recovery) = self.recovery_before(&operation)
        {
            self.inbox.resize.attempt = Attempt::Recovering;
            self.start(recovery);
            return;
        }
        self.inbox.resize.attempt = Attempt::Locking;
        self.start(operation);
    }

    pub(super) fn does_resize_need_lock(&self) -> bool {
        let Some(resize) = self.inbox.resize.waiting.get() else { return false };
        self.state.observation.as_ref().is_some_and(|seen| !awaits_creation(&resize, seen))
    }

    /// Returns true if the observation predates the last operation's end, and so may not show it.
    pub(super) fn is_observation_outdated(&self) -> bool {
        self.observed_at < self.operation_ended_at
    }

    /// Decides whether the resize goes on waiting after an operation has ended.
    pub(super) fn review_resize(&mut self, end: &OperationEnd) {
        match mem::take(&mut self.inbox.resize.attempt) {
            Attempt::Nothing | Attempt::Recovered => {}
            _ if end.was_locked_out() => {}
            Attempt::Recovering if self.may_resize_after(end) => {
                self.inbox.resize.attempt = Attempt::Recovered;
            }
            // Others have added the droplets, and the person still wants to keep those.
            Attempt::Locking if matches!(end.outdated(), Some(Outdated::Reached { .. })) => {
                self.inbox.resize.waiting.replace(None);
            }
            Attempt::Recovering | Attempt::Locking => self.drop_resize(),
        }
    }

    fn may_resize_after(&self, recovery: &OperationEnd) -> bool {
        let waiting = self.inbox.resize.waiting.get();
        waiting.is_some_and(|resize| may_follow(&resize.operation(), &recovery.state))
    }

    /// Writes the limits of a resize that has started, unless somebody has set others meanwhile.
    pub(super) fn keep_started_resize(&mut self) {
        if self.inbox.resize.waiting.get().is_some() {
            return;
        }
        let Some(limits) = self.inbox.resize.keep.take() else { return };
        let Some(observation) = &self.state.observation else { return };

        if observation.temporary_limits().is_some() || limits.until <= observation.at {
            self.log(EventKind::OperationDropped(OperationKind::LIMIT));
            return;
        }
        self.run_beside(Operation::requested(Change::Limit(Some(limits))));
    }
}

/// Returns true if a resize removes a clone that is still being created, and cannot be deleted yet.
fn awaits_creation(resize: &Resize, observation: &Observation) -> bool {
    let Change::Down(Selection::Droplets(ids)) = &resize.change else { return false };
    observation.being_created().any(|clone| ids.contains(&clone.droplet.id))
}

fn notice(level: Level, text: String) -> EventKind {
    EventKind::Finding { level, droplet: None, text }
}
