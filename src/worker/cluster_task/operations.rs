//! Runs the operations of a cluster, one at a time.

use std::sync::Arc;

use jiff::Timestamp;
use tokio::task::JoinError;

use super::ClusterTask;
use crate::cloud::Cloud;
use crate::cluster::DropletId;
use crate::policy::Refusal;
use crate::scaling::{Change, OperationKind, OperationState, Order, Outcome, has_unfinished, unfinished_clones};
use crate::worker::allows_next;
use crate::worker::{ClusterState, Evaluation, EventKind};

impl<C: Cloud> ClusterTask<'_, C> {
    /// Runs an operation that the user has confirmed. Finishes an interrupted operation first.
    pub(super) fn run_requested(&mut self, order: Order) {
        let is_deployment = order.kind() == OperationKind::DEPLOY;
        // Autoscaling would often be in the way of a release, so that waits.
        let is_refused = self.operation.is_some() && !(is_deployment && self.queued.is_none());
        let running = || is_refused.then_some(Refusal::InFlight { host: None, lock_expires_in: None });
        if let Some(refusal) = self.shared.refusal.clone().or_else(running) {
            return self.log_refusal(&order, refusal);
        }
        self.inbox.has_requested_release |= is_deployment;
        if self.operation.is_some() || (is_deployment && self.is_locked_by_others()) {
            self.queue(order);
        } else if !is_deployment
            && self.state.observation.as_ref().is_some_and(|observation| has_unfinished(observation))
        {
            self.queue(order);
            self.start(Order::requested(Change::Recover));
        } else {
            self.start(order);
        }
    }

    fn queue(&mut self, order: Order) {
        (self.state.queued, self.needs_publish) = (order.operation(), true);
        self.queued = Some(order);
    }

    fn take_queued(&mut self) -> Option<Order> {
        self.state.queued = None;
        self.queued.take()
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
        let Some(operation) = evaluation.due_operation(&self.state.spec) else { return false };
        let refusal = self.state.plan(&operation.change).and_then(Result::err);
        let order = Order::from(operation);
        match refusal {
            Some(refusal) => self.log_refusal(&order, refusal),
            None => self.start(order),
        }
        true
    }

    /// Without autoscaling, only what a person has requested here is continued: a release, a clone that took long to create,
    /// and one that had to finish its jobs.
    pub(super) fn continue_requested(&mut self, evaluation: &Evaluation) {
        let ready = unfinished_clones(&evaluation.observation);
        let is_idle = |id: &DropletId| evaluation.observation.droplet(*id).is_some_and(|it| it.finishing().is_some());
        let has_drained =
            ready.iter().any(is_idle) && evaluation.observation.backoff(&self.state.spec.timing).is_none();
        if self
            .state
            .operation
            .as_ref()
            .is_some_and(|last| has_drained || last.left_to_cloud().any(|id| ready.contains(&id)))
        {
            self.start(Order::requested(Change::Recover));
        } else if self.inbox.has_requested_release
            && let Some(plan) = evaluation.plan_requested_release(&self.state.spec)
        {
            self.start(Order::requested(plan.change));
        }
    }

    fn log_refusal(&mut self, order: &Order, refusal: Refusal) {
        let (kind, droplet) = (order.kind(), order.intent.droplet());
        self.log(EventKind::OperationRefused { kind, droplet, refusal });
    }

    fn start(&mut self, order: Order) {
        let (droplet, reason) = (order.intent.droplet(), order.reason());
        // The results of its steps tell the story of a release.
        if !order.kind().is_of_release() {
            self.log(EventKind::OperationStarted { kind: order.kind(), droplet, reason });
        }
        let runner = self.runner.fork();
        let (shared, report) = (Arc::clone(&self.shared), Arc::clone(&self.reporter));
        // Not one of `jobs`, so that it continues if this task crashes.
        self.operation = Some(tokio::spawn(async move {
            let mut stopped = shared.stopped.clone();
            let stop = async { drop(stopped.wait_for(|stopped| *stopped).await) };
            runner.run(order, report, stop).await
        }));
        self.schedule();
    }

    pub(super) fn handle_progress(&mut self, operation: OperationState) {
        operation.droplets().for_each(|droplet| self.changes.ignore(droplet));
        self.state.operation = Some(Arc::new(operation));
        self.needs_publish = true;
    }

    pub(super) fn handle_operation_end(&mut self, result: Result<OperationState, JoinError>) {
        self.operation = None;
        let mut queued = self.take_queued();
        let mut was_refused = false;
        match result {
            Ok(operation) => {
                if let Some(outcome) = operation.outcome.clone() {
                    if !matches!(outcome, Outcome::Refused(_)) {
                        *self.state.operation_counts.entry((operation.kind.key, outcome.is_done())).or_default() += 1;
                    }
                    self.log(EventKind::OperationEnded { kind: operation.kind, droplet: operation.droplet(), outcome });
                }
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
