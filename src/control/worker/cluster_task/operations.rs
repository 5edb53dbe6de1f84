//! Runs the operations of a cluster, one at a time.

use std::sync::Arc;

use jiff::Timestamp;
use tokio::task::JoinError;

use super::{ClusterJob, ClusterTask};
use crate::control::next::{BlockReason, Goal, Next, allows_next};
use crate::control::scaling::{
    Change, ConfirmedRelease, Operation, OperationKind, OperationState, Outcome, Reporter,
};
use crate::control::worker::{ClusterState, Evaluation, EventKind};
use crate::model::policy::Refusal;

impl ClusterTask<'_> {
    /// Runs an operation that the user has confirmed. Finishes an interrupted operation first.
    pub(super) fn run_requested(&mut self, operation: Operation) {
        if operation.kind().is_of_pause() && self.shared.refusal.is_none() {
            return self.run_beside(operation);
        }
        let is_deployment = operation.kind() == OperationKind::DEPLOY;
        if let Change::Deploy(deployment) = &operation.change
            && deployment.lacks_snapshot()
            && self.shared.refusal.is_none()
        {
            return self.request_snapshot(ConfirmedRelease {
                deployment: deployment.clone(),
                approved_snapshots: operation.approved_snapshots,
            });
        }
        // Autoscaling would often be in the way of a release, so that waits.
        let is_refused =
            self.operation.is_some() && !(is_deployment && self.inbox.queued.is_none());
        let running =
            || is_refused.then_some(Refusal::InFlight { host: None, lock_expires_in: None });
        if let Some(refusal) = self.shared.refusal.clone().or_else(running) {
            return self.log_refusal(&operation, refusal);
        }
        if is_deployment {
            self.cancel_snapshot();
        }
        self.inbox.has_requested_release |= is_deployment;
        if self.operation.is_some() || (is_deployment && self.is_locked_by_others()) {
            self.queue(operation);
        } else if let Some(recovery) = self.recovery_before(&operation) {
            self.queue(operation);
            self.start(recovery);
        } else {
            self.start(operation);
        }
    }

    /// Runs what needs no lock. It does not become the last operation, whose droplets are looked
    /// after without autoscaling, too.
    fn run_beside(&mut self, operation: Operation) {
        let running = self.run_operation(operation, Arc::new(|_| {}));
        self.jobs.spawn(async move { ClusterJob::RanBeside(Box::new(running.await)) });
    }

    /// Returns the work of an operation. It holds on to the published state, because a stop of the
    /// worker waits until nothing does.
    fn run_operation(
        &self,
        operation: Operation,
        report: Reporter,
    ) -> impl Future<Output = OperationState> + use<> {
        let (runner, shared) = (self.runner.fork(), Arc::clone(&self.shared));
        async move {
            let state = runner.run(operation, report, shared.stopped.clone()).await;
            drop(shared);
            state
        }
    }

    fn recovery_before(&self, operation: &Operation) -> Option<Operation> {
        match self.state.next(&Goal::Request(operation.clone()))? {
            Next::Do(first) if first.operation != *operation => Some(first.operation),
            _ => None,
        }
    }

    fn queue(&mut self, operation: Operation) {
        self.inbox.queued = Some(operation);
        self.publish_queue();
    }

    fn take_queued(&mut self) -> Option<Operation> {
        self.inbox.queued.take().inspect(|_| self.publish_queue())
    }

    pub(super) fn publish_queue(&mut self) {
        let release = || self.awaiting_snapshot.clone().map(Operation::from);
        self.state.set_queued(self.inbox.queued.clone().or_else(release));
        self.needs_publish = true;
    }

    /// Reports a confirmed operation that will not start, because the worker ends.
    pub(super) fn drop_queued(&mut self) {
        if let Some(operation) = self.take_queued() {
            self.log(EventKind::OperationDropped(operation.kind()));
            self.shared.update(self.index, |published| published.clone_from(&self.state));
        }
    }

    fn is_locked_by_others(&self) -> bool {
        let lock = self.state.observation.as_ref().and_then(|observation| observation.lock());
        lock.is_some_and(|lock| {
            self.state.operation.as_ref().is_none_or(|own| own.nonce != lock.nonce)
        })
    }

    /// Starts a release that has waited for the operation of another machine.
    pub(super) fn run_queued(&mut self) {
        if self.operation.is_none()
            && !self.is_locked_by_others()
            && let Some(operation) = self.take_queued()
        {
            self.start(operation);
        }
    }

    /// Runs the operation that is due, or reports why it is refused. Returns false if none is due.
    pub(super) fn run_due(&mut self, evaluation: &Evaluation) -> bool {
        match self.state.next(&evaluation.goal()) {
            Some(Next::Do(due)) => self.start(due.operation),
            Some(Next::Blocked(BlockReason::Refused(Some(operation), refusal))) => {
                self.log_refusal(&operation, refusal);
            }
            Some(Next::Wait(_) | Next::Blocked(_) | Next::Done) | None => return false,
        }
        true
    }

    /// Without autoscaling, only what a person has requested here is continued: a clone that took
    /// long to create, a worker that had to finish its jobs, and a release.
    pub(super) fn continue_requested(&mut self, evaluation: &Evaluation) {
        let (observation, spec) = (&evaluation.observation, &self.state.spec);
        let finish = self.state.operation.as_ref().map(|last| {
            let workers =
                observation.members.iter().filter(|member| member.droplet.finishing().is_some());
            let workers = workers.filter(|_| observation.backoff(&spec.timing).is_none());
            Goal::Finish(
                workers.map(|member| member.droplet.id).chain(last.left_to_cloud()).collect(),
            )
        });
        let release = self.inbox.has_requested_release.then_some(Goal::Release(None));
        let due =
            finish.into_iter().chain(release).find_map(|goal| match self.state.next(&goal)? {
                Next::Do(due) => {
                    evaluation.situation(spec).plan(&due.operation).is_ok().then_some(due.operation)
                }
                Next::Wait(_) | Next::Blocked(_) | Next::Done => None,
            });
        if let Some(operation) = due {
            self.start(operation);
        }
    }

    fn log_refusal(&mut self, operation: &Operation, refusal: Refusal) {
        let (kind, droplet) = (operation.kind(), operation.change.droplet());
        self.log(EventKind::OperationRefused { kind, droplet, refusal });
    }

    fn start(&mut self, operation: Operation) {
        let (droplet, reason) = (operation.change.droplet(), operation.reason());
        self.changes.is_release_own |= operation.kind() == OperationKind::DEPLOY;
        // The results of its steps tell the story of a release.
        if !operation.kind().is_of_release() {
            self.log(EventKind::OperationStarted { kind: operation.kind(), droplet, reason });
        }
        let running = self.run_operation(operation, Arc::clone(&self.reporter));
        // Not one of `jobs`, so that it continues if this task crashes.
        self.operation = Some(tokio::spawn(running));
        self.schedule();
    }

    pub(super) fn handle_progress(&mut self, operation: OperationState) {
        operation.droplets().for_each(|droplet| self.changes.ignore(droplet));
        self.state.operation = Some(Arc::new(operation));
        self.needs_publish = true;
    }

    /// Counts and logs an operation that has ended. The two parts of a worker's removal are one.
    pub(super) fn record_end(&mut self, operation: &OperationState) {
        let Some(outcome) = operation.outcome.clone() else { return };
        let is_counted = match outcome {
            Outcome::Done(_) => !operation.kind.removes_idle(),
            Outcome::Refused(_) => false,
            Outcome::Failed(_) => true,
        };
        if is_counted {
            *self
                .state
                .operation_counts
                .entry((operation.kind.key, outcome.is_done()))
                .or_default() += 1;
        }
        let is_waiting = outcome.is_done() && operation.left_finishing().next().is_some();
        let record =
            self.state.observation.as_ref().and_then(|observation| observation.release_record());
        let kind = match operation.kind {
            _ if is_waiting => OperationKind::START_DRAINING,
            kind if kind == OperationKind::REPLACE && record.is_some_and(|it| it.has_failed()) => {
                OperationKind::GO_BACK
            }
            kind => kind,
        };
        self.changes.is_release_own &= kind != OperationKind::DEPLOY || outcome.is_done();
        self.log(EventKind::OperationEnded { kind, droplet: operation.droplet(), outcome });
    }

    pub(super) fn handle_operation_end(&mut self, result: Result<OperationState, JoinError>) {
        self.operation = None;
        let mut queued = self.take_queued();
        let mut was_refused = false;
        match result {
            Ok(operation) => {
                self.record_end(&operation);
                let next =
                    queued.take_if(|next| next.kind().is_of_release() || allows_next(&operation));
                was_refused = matches!(operation.outcome, Some(Outcome::Refused(_)));
                self.handle_progress(operation);
                if let Some(next) = next {
                    return self.start(next);
                }
            }
            Err(error) => {
                mark_crashed(&mut self.state, self.shared.cloud.clock().now());
                self.log(EventKind::OperationCrashed(error.to_string()));
            }
        }
        if let Some(operation) = queued {
            self.log(EventKind::OperationDropped(operation.kind()));
        }
        // Autoscaling would immediately start the refused operation again.
        self.must_refresh |= !was_refused;
        self.schedule();
    }
}

/// Marks an operation as failed if its task crashed before it could report the result.
pub(super) fn mark_crashed(state: &mut ClusterState, now: Timestamp) {
    let Some(operation) = state.operation.as_mut().filter(|operation| operation.outcome.is_none())
    else {
        return;
    };
    let operation = Arc::make_mut(operation);
    let text = "Internal error. Check the cluster after the next refresh";
    operation.outcome = Some(Outcome::Failed(text.to_owned()));
    operation.ended_at = Some(now);
    operation.clones.iter_mut().for_each(|clone| clone.end_phase(now));
}
