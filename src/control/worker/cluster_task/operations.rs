//! Runs the operations of a cluster, one at a time.

use std::sync::Arc;

use jiff::Timestamp;
use tokio::task::JoinError;

use super::{ClusterJob, ClusterTask};
use crate::control::next::{Goal, Next, Obstacle, allows_next};
use crate::control::scaling::{Change, Intent, Operation, OperationKind, OperationState, Order, Outcome, Reporter};
use crate::control::worker::{ClusterState, Evaluation, EventKind};
use crate::model::policy::Refusal;

impl ClusterTask<'_> {
    /// Runs an operation that the user has confirmed. Finishes an interrupted operation first.
    pub(super) fn run_requested(&mut self, order: Order) {
        if order.kind().is_of_pause() && self.shared.refusal.is_none() {
            return self.run_beside(order);
        }
        let is_deployment = order.kind() == OperationKind::DEPLOY;
        if let Intent::Change(Change::Deploy(deployment)) = &order.intent
            && deployment.lacks_snapshot()
            && self.shared.refusal.is_none()
        {
            return self.request_snapshot(deployment.clone());
        }
        // Autoscaling would often be in the way of a release, so that waits.
        let is_refused = self.operation.is_some() && !(is_deployment && self.queued.is_none());
        let running = || is_refused.then_some(Refusal::InFlight { host: None, lock_expires_in: None });
        if let Some(refusal) = self.shared.refusal.clone().or_else(running) {
            return self.log_refusal(&order, refusal);
        }
        if is_deployment {
            self.cancel_snapshot();
        }
        self.inbox.has_requested_release |= is_deployment;
        if self.operation.is_some() || (is_deployment && self.is_locked_by_others()) {
            self.queue(order);
        } else if let Some(recovery) = self.recovery_before(&order) {
            self.queue(order);
            self.start(recovery);
        } else {
            self.start(order);
        }
    }

    /// Runs what needs no lock. It does not become the last operation, whose droplets are looked after without autoscaling, too.
    fn run_beside(&mut self, order: Order) {
        let running = self.run_order(order, Arc::new(|_| {}));
        self.jobs.spawn(async move { ClusterJob::RanBeside(Box::new(running.await)) });
    }

    /// Returns the work of an operation. It holds on to the published state, because a stop of the worker waits until nothing does.
    fn run_order(&self, order: Order, report: Reporter) -> impl Future<Output = OperationState> + use<> {
        let (runner, shared) = (self.runner.fork(), Arc::clone(&self.shared));
        async move {
            let operation = runner.run(order, report, shared.stopped.clone()).await;
            drop(shared);
            operation
        }
    }

    fn recovery_before(&self, order: &Order) -> Option<Order> {
        match self.state.next(&Goal::Request(order.clone()))? {
            Next::Do(first) if first.order != *order => Some(first.order),
            _ => None,
        }
    }

    fn queue(&mut self, order: Order) {
        self.queued = Some(order);
        self.publish_queue();
    }

    fn take_queued(&mut self) -> Option<Order> {
        self.queued.take().inspect(|_| self.publish_queue())
    }

    pub(super) fn publish_queue(&mut self) {
        let release = || Some(Operation::requested(Change::Deploy(self.awaiting_snapshot.clone()?)));
        (self.state.queued, self.needs_publish) =
            (self.queued.as_ref().and_then(Order::operation).or_else(release), true);
    }

    fn is_locked_by_others(&self) -> bool {
        let lock = self.state.observation.as_ref().and_then(|observation| observation.lock());
        lock.is_some_and(|lock| self.state.operation.as_ref().is_none_or(|own| own.nonce != lock.nonce))
    }

    /// Starts a release that has waited for the operation of another machine.
    pub(super) fn run_queued(&mut self) {
        if self.operation.is_none()
            && !self.is_locked_by_others()
            && let Some(order) = self.take_queued()
        {
            self.start(order);
        }
    }

    /// Runs the operation that is due, or reports why it is refused. Returns false if none is due.
    pub(super) fn run_due(&mut self, evaluation: &Evaluation) -> bool {
        match self.state.next(&evaluation.goal()) {
            Some(Next::Do(due)) => self.start(due.order),
            Some(Next::Blocked(Obstacle::Refused(Some(order), refusal))) => self.log_refusal(&order, refusal),
            Some(Next::Wait(_) | Next::Blocked(_) | Next::Done) | None => return false,
        }
        true
    }

    /// Without autoscaling, only what a person has requested here is continued: a clone that took long to create, a worker that had to
    /// finish its jobs, and a release.
    pub(super) fn continue_requested(&mut self, evaluation: &Evaluation) {
        let (observation, spec) = (&evaluation.observation, &self.state.spec);
        let finish = self.state.operation.as_ref().map(|last| {
            let workers = observation.members.iter().filter(|member| member.droplet.finishing().is_some());
            let workers = workers.filter(|_| observation.backoff(&spec.timing).is_none());
            Goal::Finish(workers.map(|member| member.droplet.id).chain(last.left_to_cloud()).collect())
        });
        let release = self.inbox.has_requested_release.then_some(Goal::Release(None));
        let due = finish.into_iter().chain(release).find_map(|goal| match self.state.next(&goal)? {
            Next::Do(due) => evaluation.situation(spec).plan(&due.order).is_ok().then_some(due.order),
            Next::Wait(_) | Next::Blocked(_) | Next::Done => None,
        });
        if let Some(order) = due {
            self.start(order);
        }
    }

    fn log_refusal(&mut self, order: &Order, refusal: Refusal) {
        let (kind, droplet) = (order.kind(), order.intent.droplet());
        self.log(EventKind::OperationRefused { kind, droplet, refusal });
    }

    fn start(&mut self, order: Order) {
        let (droplet, reason) = (order.intent.droplet(), order.reason());
        self.changes.is_release_own |= order.kind() == OperationKind::DEPLOY;
        // The results of its steps tell the story of a release.
        if !order.kind().is_of_release() {
            self.log(EventKind::OperationStarted { kind: order.kind(), droplet, reason });
        }
        let running = self.run_order(order, Arc::clone(&self.reporter));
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
            *self.state.operation_counts.entry((operation.kind.key, outcome.is_done())).or_default() += 1;
        }
        let is_waiting = outcome.is_done() && operation.left_finishing().next().is_some();
        let record = self.state.observation.as_ref().and_then(|observation| observation.release_record());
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
                let next = queued.take_if(|next| next.kind().is_of_release() || allows_next(&operation));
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
    let Some(operation) = state.operation.as_mut().filter(|operation| operation.outcome.is_none()) else { return };
    let operation = Arc::make_mut(operation);
    let text = "Internal error. Check the cluster after the next refresh";
    operation.outcome = Some(Outcome::Failed(text.to_owned()));
    operation.ended_at = Some(now);
    operation.clones.iter_mut().for_each(|clone| clone.end_phase(now));
}
