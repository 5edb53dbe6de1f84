//! Runs the operations of a cluster, one at a time.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::task::JoinError;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::queue::Lane;
use super::{ClusterTask, resume_crash};
use crate::control::next::{BlockReason, Goal, Next};
use crate::control::scaling::{
    Change, Kind, Operation, OperationEnd, OperationHandle, OperationState, Outcome, Outdated,
    Reporter,
};
use crate::control::worker::command::WaitingChange;
use crate::control::worker::control_loop::event::EventKind;
use crate::control::worker::control_loop::start_time::RunningDetach;
use crate::control::worker::control_loop::state::ClusterState;
use crate::control::worker::controller::evaluation::Evaluation;
use crate::control::worker::controller::runner::Cancellation;
use crate::control::worker::driver::cancelled_by;
use crate::model::cluster::{Advice, ClusterSpec, DropletId, Lock, Nonce, Observation, Work};
use crate::model::policy::Refusal;
use crate::model::release::Deployment;

/// How long a pause, a change of limits or the cancellation of a clone's removal may continue after
/// a stop. They get this time because no other machine would finish them. The terminal interface
/// waits only a little longer for the result.
const STOP_GRACE: Duration = Duration::from_millis(1200);

/// What the control loop shares with the running operation, or with the last one.
pub(super) struct OperationControls {
    pub handle: OperationHandle,
    /// Dropping this guard silences the operation's progress reports. It is dropped when the next
    /// operation starts, even if the earlier operation is still waiting in the background.
    progress_guard: DropGuard,
    is_setting_limits: bool,
    /// The release that the operation starts, if a snapshot was taken for it. If the start fails,
    /// the error says how to release that snapshot later.
    pub unreleased: Option<Deployment>,
}

impl OperationControls {
    pub fn new(change: Option<&Change>, handle: OperationHandle) -> Self {
        let unreleased = match change {
            Some(Change::Deploy(deployment)) if deployment.is_fresh => Some(deployment.clone()),
            _ => None,
        };
        Self {
            handle,
            progress_guard: CancellationToken::new().drop_guard(),
            is_setting_limits: change.is_some_and(|it| it.kind().whole() == Kind::Limit),
            unreleased,
        }
    }
}

impl ClusterTask<'_> {
    /// Runs an operation that the user has confirmed, as soon as its turn has come.
    pub(super) fn run_requested(&mut self, operation: Operation) {
        if let Some(refusal) = self.shared.refusal.clone() {
            self.log_refusal(&operation, refusal);
            return;
        }
        let kind = operation.kind();
        if kind.is_of_pause() || (kind.whole() == Kind::Limit && self.operation.is_some()) {
            self.run_beside(operation);
            return;
        }

        let change = WaitingChange::from(operation.clone());
        let awaits_snapshot = change.awaited_snapshot().is_some();
        if !awaits_snapshot && !change.may_wait() && self.operation.is_some() {
            self.log_refusal(&operation, Refusal::Busy);
            return;
        }

        if kind.whole() == Kind::Deploy {
            self.halt_series_for_release();
        }
        if awaits_snapshot {
            self.request_snapshot(change);
        } else {
            self.persistent.has_requested_release |= kind == Kind::Deploy;
            self.request_change(change);
        }
    }

    /// Runs an operation that needs no lock, alongside any other. It is not stored in
    /// `state.operation`, because `requested_goals` uses that field to decide which work to
    /// continue while autoscaling is off.
    pub(super) fn run_beside(&mut self, operation: Operation) {
        let runner = self.runner.fork();
        let stopped = self.shared.stopped.clone();
        let overdue = async move {
            stopped.cancelled().await;
            sleep(STOP_GRACE).await;
        };

        self.beside.spawn(async move {
            let run =
                |stop| runner.run(operation, OperationHandle::default(), Arc::new(|_| {}), stop);
            Ok(cancelled_by(overdue, run).await.state)
        });
    }

    /// Runs a detach while the current operation has opened its lock, which means that it only
    /// waits and lets a detach run. The waiting operation remains the current one, because the user
    /// can still extend or cancel it.
    pub(super) fn start_beside_open_lock(&mut self, operation: Operation) {
        self.persistent.queue.continue_beside(&operation);
        // The detach may take several attempts, each with its own operation ID. So no start is
        // logged, only the end of the last attempt.
        let droplet = operation.change.droplet();

        let runner = self.runner.fork();
        let stopped = self.shared.stopped.clone();
        let pause = self.state.spec.timing.step_poll;
        let deadline = Instant::now() + Lock::LONGEST_WAIT;
        let task = self.beside.spawn(async move {
            loop {
                let handle = OperationHandle::default();
                let report = Arc::new(|_: &OperationState| {});
                let end =
                    runner.fork().run(operation.clone(), handle, report, stopped.clone()).await;
                // Retry if the lock was unavailable. The other operation may just have ended its
                // wait, and locked the cluster again to make a change.
                if !end.was_locked_out() || Instant::now() >= deadline {
                    return Ok(end.state);
                }
                let _ = timeout(pause, stopped.cancelled()).await;
            }
        });

        if let Some(droplet) = droplet {
            self.changes.ignore(droplet);
            self.state.workload.detaches.push(RunningDetach { droplet, task });
        }
    }

    /// Moves the running operation to the background, so that the next operation can start. The
    /// operation must have released its lock, or opened it to let urgent work run while it waits.
    pub(super) fn continue_beside(&mut self) {
        let Some(running) = self.operation.take() else { return };
        self.beside.spawn(async move { Ok(running.await?.state) });
        if let Some(current) = self.state.workload.current.take()
            && let Some(shown) = &self.state.operation
            && shown.kind.whole() == current.kind().whole()
        {
            self.state.workload.checks.push(Arc::clone(shown));
        }
        self.persistent.queue.take(Lane::Started);
        self.publish_queue();
        self.operation_ended_at = Instant::now();
        self.refresh_soon();
    }

    /// Returns true if a scale-up is due, and could run while this task's scale-down only waits.
    /// The scale-down is moved to the background only in that case, because the user can no longer
    /// cancel it there.
    pub(super) fn is_removal_in_the_way(&self, evaluation: &Evaluation) -> bool {
        let is_removing =
            self.state.workload.current.as_ref().is_some_and(|it| it.kind() == Kind::Down);
        if !is_removing
            || !self.state.is_lock_open()
            || self.controls.handle.reversible.has_request()
        {
            return false;
        }
        let next = self.state.next(&evaluation.goal());
        matches!(next, Some(Next::Do(due)) if due.operation.passes_open_lock())
    }

    pub(super) fn handle_end_beside(
        &mut self,
        result: Result<Result<OperationState, JoinError>, JoinError>,
    ) {
        self.state.workload.detaches.retain(|detach| !detach.task.is_finished());
        match result {
            Ok(Ok(operation)) => {
                self.state.workload.checks.retain(|check| check.nonce != operation.nonce);
                self.record_end(&operation, false);
                if self.state.running().is_some_and(|shown| shown.nonce == operation.nonce) {
                    self.handle_progress(operation);
                }
            }
            Ok(Err(error)) | Err(error) => resume_crash(error),
        }
        self.refresh_soon();
    }

    /// After a stop, waits for the short operations that are allowed to finish (see `STOP_GRACE`),
    /// and publishes their results.
    pub(super) async fn finish_brief_work(&mut self) {
        let is_brief =
            self.controls.is_setting_limits || self.controls.handle.reversible.has_request();
        if is_brief && let Some(mut operation) = self.operation.take() {
            let in_time = timeout(STOP_GRACE, &mut operation).await;
            self.may_interrupt.token().cancel();
            let result = if let Ok(result) = in_time {
                result
            } else {
                self.publish_progress();
                operation.await
            };
            self.handle_operation_end(result);
            self.shared.update(self.index, |published| published.clone_from(&self.state));
        }
        self.may_interrupt.token().cancel();

        while let Some(result) = self.beside.join_next().await {
            self.handle_end_beside(result);
            self.shared.update(self.index, |published| published.clone_from(&self.state));
        }
    }

    /// Publishes the progress so far, in case the program exits before the operation has ended.
    fn publish_progress(&mut self) {
        while let Ok(progress) = self.progress.try_recv() {
            self.handle_progress(progress);
        }
        self.shared.update(self.index, |published| published.clone_from(&self.state));
    }

    /// Returns a future that runs an operation. The future keeps the state's publisher alive, so
    /// that stopping the control loop waits for the operation.
    fn run_operation(
        &self,
        operation: Operation,
        nonce: Nonce,
        report: Reporter,
    ) -> impl Future<Output = OperationEnd> + use<> {
        let runner = self.runner.fork_for(nonce);
        let handle = self.controls.handle.clone();
        let shared = Arc::clone(&self.shared);
        let may_interrupt = self.may_interrupt.token().clone();
        async move {
            let interrupted = async {
                shared.stopped.cancelled().await;
                may_interrupt.cancelled().await;
            };
            let run = |stop| runner.run(operation, handle, report, stop);
            let end = cancelled_by(interrupted, run).await;
            drop(shared);
            end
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

    /// Continues the work that the user has requested in this process, while autoscaling is off:
    /// new clones that are still starting, queue workers that are finishing their jobs, and a
    /// release.
    ///
    /// After a successful manual scaling, this also retries droplets whose recovery has failed.
    /// After a detach, it resumes an interrupted `up` that the detach ran ahead of.
    pub(super) fn continue_requested(&mut self, evaluation: &Evaluation) {
        for goal in self.requested_goals(&evaluation.observation) {
            if let Some(Next::Do(due)) = self.state.next(&goal)
                && evaluation.situation(&self.state.spec).plan(&due.operation).is_ok()
            {
                self.start(due.operation);
                return;
            }
        }
    }

    fn requested_goals(&self, observation: &Observation) -> Vec<Goal> {
        let mut goals = vec![Goal::Arrival([self.pending_clones(), self.needed_clones()].concat())];

        if let Some(last_operation) = &self.state.operation {
            let mut unfinished = Vec::new();
            if observation.delay(Work::Recovery, &self.state.spec.timing).is_none() {
                let queue_workers = observation
                    .members
                    .iter()
                    .filter(|member| member.droplet.finishing().is_some());
                unfinished.extend(queue_workers.map(|member| member.droplet.id));
            }
            goals.push(Goal::Finish(unfinished));

            if has_scaled(last_operation) && observation.is_only_stuck() {
                goals.push(Goal::Request(Operation::retry(None)));
            }
            if has_passed_addition(last_operation, observation, &self.state.spec) {
                goals.push(Goal::Request(Operation::continuation()));
            }
        }

        if self.persistent.has_requested_release {
            goals.push(Goal::Release(None));
        }
        goals
    }

    pub(super) fn log_refusal(&mut self, operation: &Operation, refusal: Refusal) {
        // The recovery had nothing to do, which is no failure.
        if refusal == Refusal::NothingToFinish {
            return;
        }
        let kind = operation.kind();
        let droplet = operation.change.droplet();
        self.log(EventKind::OperationRefused { kind, droplet, refusal });
    }

    pub(super) fn start(&mut self, operation: Operation) {
        let kind = operation.kind();
        if kind == Kind::Deploy {
            self.changes.is_release_own = true;
            // A series can have started while the release was waiting.
            self.halt_series_for_release();
        }
        let nonce = (self.runner.nonces)();
        // A release only logs the results of its steps.
        if !kind.is_of_release() {
            self.log_start(&nonce, kind, operation.change.droplet(), operation.reason());
        }

        let handle = self.controls.handle.for_next_operation();
        self.controls = OperationControls::new(Some(&operation.change), handle);
        let reporter = self.reporter_with_cause(operation.cause().plain());
        self.state.workload.current = Some(operation.clone());
        let running = self.run_operation(operation, nonce, reporter);
        // The operation is not one of `jobs`, so that it continues if this task crashes.
        self.operation = Some(tokio::spawn(running));
        self.schedule();
    }

    pub(super) fn log_start(
        &mut self,
        nonce: &Nonce,
        kind: Kind,
        droplet: Option<DropletId>,
        reason: Advice,
    ) {
        let start = EventKind::OperationStarted { kind, droplet, reason };
        self.log(start.of_operation(nonce).part_of(self.expected_origins(kind)));
    }

    /// Returns the IDs of the earlier operations that an operation of this kind would continue,
    /// according to the last refresh.
    fn expected_origins(&self, kind: Kind) -> Vec<Nonce> {
        let Some(seen) = self.state.observation() else { return Vec::new() };
        if kind.is_release_step() {
            return Vec::from_iter(seen.release_record().map(|release| release.operation()));
        }
        if !kind.is_recovery() {
            return Vec::new();
        }

        let mut droplets = seen.next_to_recover();
        if droplets.is_empty() {
            // A replacement reads the cluster on its own schedule. It can therefore start the
            // recovery that puts its new clone into service before this task has seen that the
            // clone is ready.
            droplets.extend(seen.members.iter().find(|member| member.is_being_added()));
        }
        droplets.into_iter().filter_map(|member| seen.unfinished_operation(member)).collect()
    }

    /// Returns a reporter that replaces the full reason of a running operation with the shorter
    /// `cause`. The full reason contains droplet counts that soon become outdated, and the screen
    /// shows the current counts anyway.
    fn reporter_with_cause(&self, cause: String) -> Reporter {
        let report = Arc::clone(&self.reporter);
        let superseded = self.controls.progress_guard.token().clone();
        Arc::new(move |state: &OperationState| {
            // Drop the report, because the screen may be showing the next operation by now.
            if superseded.is_cancelled() {
                return;
            }
            if state.outcome.is_some() {
                report(state);
            } else {
                report(&OperationState { reason: cause.clone(), ..state.clone() });
            }
        })
    }

    pub(super) fn handle_progress(&mut self, operation: OperationState) {
        for droplet in operation.droplets() {
            self.changes.ignore(droplet);
        }
        self.state.operation = Some(Arc::new(operation));

        // Publish the queue too, because the operation may just have taken over the waiting resize.
        self.publish_queue();
    }

    /// Counts and logs an operation that has ended. Removing a queue worker takes two operations,
    /// which count as one.
    pub(super) fn record_end(&mut self, operation: &OperationState, was_preempted: bool) {
        let Some(outcome) = operation.outcome.clone() else { return };
        // A recovery only starts if the last refresh allows it, so something else was faster. An
        // obstacle that lasts is reported after the next refresh.
        if operation.kind.is_recovery() && operation.was_refused_at_start() {
            let event = EventKind::OperationPostponed { kind: operation.kind, droplet: None };
            self.log(event.of_operation(&operation.nonce));
            return;
        }

        let is_counted = match outcome {
            Outcome::Done(_) => operation.kind != Kind::RemoveIdle,
            Outcome::Refused(_) => false,
            Outcome::Failed(_) => true,
        };
        let is_open = self.await_arrivals(operation);
        if is_counted && !is_open {
            let counter = (operation.kind.key(), outcome.is_done());
            *self.state.operation_counts.entry(counter).or_default() += 1;
        }

        let mut kind = self.logged_kind(operation, &outcome);
        if kind == Kind::Up && was_preempted && !operation.on_their_way().is_empty() {
            kind = Kind::Preempted;
        }
        if kind == Kind::Deploy && !outcome.is_done() {
            self.changes.is_release_own = false;
        }
        let end = EventKind::OperationEnded { kind, droplet: operation.droplet(), outcome };
        let mut origins = operation.part_of();
        if origins.is_empty() && kind.is_release_step() {
            // The step has ended before it got the lock, so it does not know which release it
            // belongs to.
            origins = self.expected_origins(kind);
        }
        self.log(end.of_operation(&operation.nonce).part_of(origins));
    }

    /// Returns the kind under which an operation's end is logged. It differs from the operation's
    /// own kind if queue workers are left finishing their jobs, or if a release step belongs to a
    /// rollback.
    fn logged_kind(&self, operation: &OperationState, outcome: &Outcome) -> Kind {
        let waits_for_jobs = outcome.is_done() && operation.left_finishing().next().is_some();
        if waits_for_jobs {
            return Kind::StartDraining;
        }

        if operation.kind.is_release_step()
            && let Some(observation) = self.state.observation()
            && let Some(release) = observation.release_record()
            && release.has_failed()
        {
            return Kind::RollBack;
        }
        operation.kind
    }

    pub(super) fn handle_operation_end(&mut self, result: Result<OperationEnd, JoinError>) {
        self.operation = None;
        let droplet = self.state.workload.current.take().and_then(|it| it.change.droplet());
        self.operation_ended_at = Instant::now();
        match result {
            Ok(mut end) => {
                self.advise_on_snapshot(&mut end);
                self.continue_after(&end, droplet);
            }
            Err(error) => {
                mark_crashed(&mut self.state, self.shared.cloud.clock().now());
                self.log(EventKind::OperationCrashed(error.to_string()));
                self.give_up_queue(Cancellation::CrashedOperation);
                self.refresh_soon();
            }
        }
    }

    fn continue_after(&mut self, end: &OperationEnd, droplet: Option<DropletId>) {
        if end.was_taken_back() {
            self.record_taken_back(end);
        } else if end.was_locked_out() && self.persistent.queue.outlasts_lost_lock() {
            let event = EventKind::OperationPostponed { kind: end.state.kind, droplet };
            self.log(event.of_operation(&end.state.nonce));
        } else if end.outdated() != Some(&Outdated::Withdrawn) {
            self.record_end(&end.state, end.was_preempted);
        }
        let had_resize = self.persistent.resize.get().is_some();
        self.handle_progress(end.state.clone());
        self.review_queue(end);
        if self.operation.is_some() {
            return;
        }

        // Do not refresh right after a refusal, because that would start the refused operation
        // again. The exception is a confirmed change that is waiting and could start now.
        let was_refused = matches!(end.state.outcome, Some(Outcome::Refused(_)));
        let is_person_waiting = had_resize || self.persistent.queue.others().next().is_some();
        if !was_refused || (is_person_waiting && !end.was_locked_out()) {
            self.must_refresh = true;
        }
        self.schedule();
    }
}

/// Returns true if a scaling or a recovery has fully succeeded. Recoveries that have failed earlier
/// are then tried again. Because that takes a success, failing retries cannot form a loop.
fn has_scaled(operation: &OperationState) -> bool {
    matches!(operation.kind, Kind::Up | Kind::Down | Kind::Recover)
        && operation.outcome.as_ref().is_some_and(Outcome::is_done)
        && operation.on_their_way().is_empty()
}

/// Returns true if `operation` is a successful detach that ran ahead of an interrupted `up`, and no
/// other process will finish that `up`.
fn has_passed_addition(
    operation: &OperationState,
    observation: &Observation,
    spec: &ClusterSpec,
) -> bool {
    let is_done = operation.outcome.as_ref().is_some_and(Outcome::is_done);
    if operation.kind != Kind::Detach || !is_done {
        return false;
    }
    let clones = observation.unattended_requested_clones(spec);
    clones.iter().any(|clone| clone.droplet.created_at <= operation.started_at)
}

/// Marks an operation as failed if its task crashed before it could report the result.
pub(super) fn mark_crashed(state: &mut ClusterState, now: Timestamp) {
    let Some(operation) = &mut state.operation else { return };
    if operation.outcome.is_some() {
        return;
    }

    let operation = Arc::make_mut(operation);
    let text = "Internal error. Check the cluster after the next refresh";
    operation.outcome = Some(Outcome::Failed(text.into()));
    operation.ended_at = Some(now);
    for clone in &mut operation.clones {
        clone.end_phase(now);
    }
}
