//! The task of one cluster: refreshes it, runs one operation at a time, and publishes changes.
//! Requests to the cloud run as separate jobs, so that commands are handled immediately.

mod arrivals;
mod fast_path;
mod operations;
mod put_back;
pub(super) mod queue;
mod reload;
mod replacement;
mod schedule;
mod series;
mod snapshot;
mod waiting;
mod workflow;

use std::mem;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use arrivals::PendingAddition;
use fast_path::FastPath;
use futures::future::OptionFuture;
use operations::{OperationControls, mark_crashed};
use queue::{Lane, Queue};
use reload::NewSetup;
use replacement::RunningReplacement;
use schedule::PAUSE_CHECK_INTERVAL;
use series::RunningSeries;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinError, JoinHandle, JoinSet};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::changes::{Changes, find_ends};
use super::detail_schedule::DetailSchedule;
use super::event::EventKind;
use super::outage::Outage;
use super::start::{ClusterSetup, Shared};
use super::start_time::Workload;
use super::state::{ClusterState, ConnectionState, DropletDetail, PastMetrics};
use super::{detail, event};
use crate::control::scaling::{
    OperationEnd, OperationHandle, OperationState, Reporter, WaitingResize,
};
use crate::control::worker::command::Command;
use crate::control::worker::controller::Controller;
use crate::control::worker::controller::evaluation::Evaluation;
use crate::control::worker::controller::heartbeat::{Autoscaling, announce};
use crate::control::worker::controller::runner::{Cancellation, OperationRunner};
use crate::io::cloud::{CloudError, CloudErrorKind};
use crate::io::live::LoadWatch;
use crate::model::cluster::{
    Advice, Bill, DropletId, INVOICE_INTERVAL, Image, InvoiceItem, Metric, Observation, Urgency,
};
use crate::model::findings::Level;
use crate::model::policy::{Assessment, Policy, ScalingMode};

/// The state that survives a restart of the task, after a crash or a reload: pending commands,
/// confirmed work, the view settings and the configured policy. It is only kept in memory.
pub(super) struct PersistentState {
    commands: mpsc::UnboundedReceiver<Command>,
    /// The policy as configured. The published policy has the limits that currently apply instead.
    pub policy: Arc<Policy>,
    /// The newest configuration. A running series or replacement gets a reload from here, without
    /// waiting for the task to restart.
    newest_setup: watch::Sender<ClusterSetup>,
    /// Whether this cluster is the one on the screen.
    is_focused: bool,
    /// The droplet whose details are shown.
    inspected: Option<DropletId>,
    queue: Queue,
    /// A copy of the queued resize that is shared with the running operation. An operation that
    /// applies the resize removes it from here.
    resize: WaitingResize,
    /// The guard of the tag that asks other machines to yield the lock to a waiting change, and the
    /// urgency in that tag. Dropping the guard deletes the tag.
    waiting_tag: Option<(DropGuard, Urgency)>,
    head_start_until: Option<Instant>,
    pending_additions: Vec<PendingAddition>,
    replacement: Option<RunningReplacement>,
    series: Option<RunningSeries>,
    /// Whether a person has started or rolled back a release in this process. Such a release
    /// continues even if autoscaling is off.
    has_requested_release: bool,
}

impl PersistentState {
    pub fn new(
        commands: mpsc::UnboundedReceiver<Command>,
        setup: &ClusterSetup,
        is_focused: bool,
    ) -> Self {
        Self {
            commands,
            policy: Arc::clone(&setup.policy),
            newest_setup: watch::Sender::new(setup.clone()),
            is_focused,
            inspected: None,
            queue: Queue::default(),
            resize: WaitingResize::default(),
            waiting_tag: None,
            head_start_until: None,
            pending_additions: Vec::new(),
            replacement: None,
            series: None,
            has_requested_release: false,
        }
    }
}

enum ClusterJob {
    Refreshed(Box<Controller>, Result<Evaluation, CloudError>),
    CleanedUp(Box<Controller>),
    FetchedDetail(DropletDetail),
    ReadLock { needs_refresh: bool },
    ReadInvoice(Result<Vec<InvoiceItem>, CloudError>),
    TookSnapshot(String, Result<Image, Advice>),
}

pub(super) struct ClusterTask<'a> {
    shared: Arc<Shared>,
    index: usize,
    persistent: &'a mut PersistentState,
    state: ClusterState,
    /// Whether `state` has changed since it was last published.
    needs_publish: bool,
    changes: Changes,
    /// The controller, or `None` while a job is using it.
    controller: Option<Box<Controller>>,
    runner: OperationRunner,
    jobs: JoinSet<ClusterJob>,
    refresh_started: Instant,
    last_refresh: Instant,
    next_refresh: Instant,
    /// The time of the next attempt during an outage.
    retry_at: Option<Instant>,
    must_refresh: bool,
    must_clear_name_cache: bool,
    next_lock_read: Instant,
    /// When to check next whether the running refresh waits for the API's request limit.
    next_pause_check: Option<Instant>,
    outage: Outage,
    /// The invoice, if the token may read it.
    invoice: Option<Vec<InvoiceItem>>,
    next_invoice_read: Option<Instant>,
    history_range: Duration,
    samples_revision: Option<u64>,
    operation: Option<JoinHandle<OperationEnd>>,
    controls: OperationControls,
    /// A stop only interrupts the running operation once this token is cancelled. That happens when
    /// this task has handled its last command or is dropped, so a last command, such as putting a
    /// clone back, can still reach the operation.
    may_interrupt: DropGuard,
    operation_ended_at: Instant,
    /// The start of the last refresh that has succeeded.
    observed_at: Instant,
    /// Operations that run alongside `operation`: pauses, changes of the limits, a detach that runs
    /// while `operation` only waits, and earlier operations that are themselves only waiting.
    beside: JoinSet<Result<OperationState, JoinError>>,
    /// A changed configuration, which waits for the end of all operations.
    new_setup: Option<NewSetup>,
    reporter: Reporter,
    progress: mpsc::UnboundedReceiver<OperationState>,
    details: DetailSchedule,
    fast_path: Option<FastPath>,
}

impl<'a> ClusterTask<'a> {
    /// Starts from the last published state. The first refresh starts after `delay`.
    pub fn new(
        shared: Arc<Shared>,
        index: usize,
        persistent: &'a mut PersistentState,
        delay: Duration,
    ) -> Self {
        let mut state = shared.state.borrow().clusters[index].clone();
        mark_crashed(&mut state, shared.cloud.clock().now());
        state.workload = Workload::default();

        let range = state.history.range;
        let may_upgrade = shared.refusal.is_none();
        let mut controller =
            shared.controller(&state.spec, &persistent.policy, range).with_upgrade(may_upgrade);
        controller.observer = controller.observer.with_checks_beside_refresh();
        if let Some(cache) = &shared.cache {
            controller = controller.with_shared_cache(Arc::clone(cache));
        }

        let (progress_sender, progress) = mpsc::unbounded_channel();
        let reporter = Arc::new(move |operation: &OperationState| {
            // Sending fails if this task has crashed.
            let _ = progress_sender.send(operation.clone());
        });

        let start = Instant::now() + delay;
        Self {
            index,
            needs_publish: true,
            changes: Changes::default(),
            runner: controller.runner(),
            controller: Some(Box::new(controller)),
            jobs: JoinSet::new(),
            refresh_started: start,
            last_refresh: start,
            next_refresh: start,
            retry_at: None,
            must_refresh: false,
            must_clear_name_cache: false,
            next_lock_read: start,
            next_pause_check: None,
            outage: Outage::default(),
            invoice: None,
            next_invoice_read: None,
            history_range: range,
            samples_revision: None,
            operation: None,
            controls: OperationControls::new(
                None,
                OperationHandle::with_resize(&persistent.resize),
            ),
            may_interrupt: CancellationToken::new().drop_guard(),
            operation_ended_at: start,
            observed_at: start,
            beside: JoinSet::new(),
            new_setup: None,
            reporter,
            progress,
            details: DetailSchedule::new(persistent.inspected, range, start),
            fast_path: None,
            persistent,
            state,
            shared,
        }
    }

    /// Runs until all command senders are dropped, and then returns `None`. After a reload, returns
    /// the new configuration as soon as no operation runs, so that the caller can restart the task
    /// with it. `restart` says why the previous task has ended.
    pub async fn run(mut self, restart: Option<Cancellation>) -> Option<ClusterSetup> {
        if let Some(why) = restart {
            self.give_up_queue(why);
        }
        loop {
            if mem::take(&mut self.needs_publish) {
                self.announce_waiting();
                self.shared.update(self.index, |published| published.clone_from(&self.state));
            }
            if let Some(setup) = self.take_due_setup() {
                return Some(setup);
            }

            let is_operating = self.operation.is_some();
            let operation_end = OptionFuture::from(self.operation.as_mut());
            let load_watch = self.fast_path.as_mut().map(|fast_path| &mut fast_path.watch);
            let replacement_event =
                self.persistent.replacement.as_mut().map(|it| it.workflow.events.recv());
            let series_event = self.persistent.series.as_mut().map(|it| it.workflow.events.recv());
            let unlocked = &self.controls.handle.unlocked;
            let detail_due = self.details.due();
            tokio::select! {
                // Poll in order, so that an operation's progress is handled before its end.
                biased;
                command = self.persistent.commands.recv() => {
                    let Some(command) = command else {
                        self.exit().await;
                        return None;
                    };
                    self.handle_command(command);
                }
                Some(progress) = self.progress.recv() => self.handle_progress(progress),
                Some(result) = operation_end => self.handle_operation_end(result),
                () = unlocked.cancelled(), if is_operating => self.continue_beside(),
                Some(event) = OptionFuture::from(replacement_event) => {
                    self.handle_replacement_event(event);
                }
                Some(event) = OptionFuture::from(series_event) => self.handle_series_event(event),
                Some(result) = self.beside.join_next() => self.handle_end_beside(result),
                Some(job) = self.jobs.join_next() => match job {
                    Ok(job) => self.handle_job(job),
                    Err(error) => resume_crash(error),
                },
                () = sleep_until(self.next_refresh), if self.controller.is_some() => self.refresh(),
                Some(()) = OptionFuture::from(self.next_pause_check.map(sleep_until)) => {
                    self.check_pause();
                }
                Some(load) = OptionFuture::from(load_watch.map(LoadWatch::next)) => {
                    self.handle_live_load(load);
                }
                Some(()) = OptionFuture::from(detail_due.map(sleep_until)) => self.fetch_detail(),
            }
        }
    }

    async fn exit(&mut self) {
        self.give_up_queue(Cancellation::Exit);
        let mut announcement = None;
        if !self.shared.handed_over.is_cancelled() {
            announcement = Some(self.announce(Autoscaling::Off));
        }
        tokio::join!(OptionFuture::from(announcement), async {
            self.finish_brief_work().await;
            self.follow_series_to_end().await;
        });
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Refresh { .. } => {
                self.must_clear_name_cache = true;
                self.refresh_soon();
            }
            Command::ReadLock { .. } => self.read_lock(),
            Command::Auto { on, .. } => self.set_autoscaling(on),
            Command::Run { operation, .. } => self.run_requested(operation),
            Command::Resize { resize: Some(resize), .. } => self.request_resize(resize),
            Command::Resize { resize: None, .. } => self.withdraw(Lane::Resize),
            Command::Withdraw { .. } => self.withdraw(Lane::Change),
            Command::WithdrawDetach { droplet, .. } => self.withdraw_detach(droplet),
            Command::Replace { confirmed, .. } => self.request_replacement(confirmed),
            Command::Series { confirmed, .. } => self.start_series(&confirmed),
            Command::StopSeries { .. } => self.halt_series(),
            Command::PutBack { droplets, .. } => self.put_back(&droplets),
            Command::Focus { cluster } => {
                self.persistent.is_focused = cluster == self.index;
                self.schedule();
            }
            Command::Range { range, .. } => {
                if range != self.history_range {
                    self.history_range = range;
                    self.details.set_range(range);
                    self.refresh_soon();
                }
            }
            Command::Inspect { droplet, .. } => {
                self.persistent.inspected = droplet;
                let detail = self.details.inspect(droplet);
                self.show_detail(detail);
            }
            Command::Configure { setup, waiting, .. } => self.configure(setup, waiting),
            Command::ReportConfiguration { problem, .. } => {
                self.log(EventKind::ConfigurationProblem(problem));
            }
            Command::Show { .. } | Command::Demo(_) => {}
        }
    }

    fn set_autoscaling(&mut self, on: bool) {
        if on && let Some(refusal) = self.shared.refusal.clone() {
            self.log(EventKind::AutoscalingRefused(refusal));
            return;
        }
        if on == self.state.auto {
            return;
        }

        // Tell other machines before `state.auto` changes, because `announce` does nothing once
        // autoscaling is off.
        if !on {
            tokio::spawn(self.announce(Autoscaling::Off));
        }
        self.state.auto = on;
        self.log(EventKind::Autoscaling { on });
        self.refresh_soon();
    }

    fn is_autoscaling(&self) -> bool {
        self.state.auto && self.shared.refusal.is_none()
    }

    /// Returns true if autoscaling is on here, and does more than give advice.
    fn may_scale(&self) -> bool {
        self.is_autoscaling() && self.state.policy.mode != ScalingMode::Advise
    }

    /// Tells other machines whether this one scales the cluster, if autoscaling is on here.
    fn announce(&self, autoscaling: Autoscaling) -> impl Future<Output = ()> + Send + use<> {
        let may_scale = self.may_scale();
        let observation = self.state.evaluation.as_ref().map(|it| Arc::clone(&it.observation));
        let cloud = Arc::clone(&self.shared.cloud);
        let spec = Arc::clone(&self.state.spec);
        let policy = Arc::clone(&self.runner.policy);
        let host = Arc::clone(&self.shared.host);
        let unwritten = self.runner.observer.unwritten.clone();

        async move {
            if may_scale && let Some(observation) = observation {
                announce(&*cloud, &host, &unwritten, &spec, &policy, &observation, autoscaling)
                    .await;
            }
        }
    }

    fn wanted_metrics(&self) -> Vec<Metric> {
        if self.persistent.is_focused {
            return Metric::ALL.to_vec();
        }

        let mut metrics = Metric::WATCHED.to_vec();
        if self.state.spec.has_load_balancer() {
            metrics.extend(Assessment::METRICS.iter().filter(|it| !Metric::WATCHED.contains(it)));
        }
        if self.state.evaluation.as_ref().is_some_and(Evaluation::needs_suspects) {
            metrics.extend(Assessment::METRICS_OF_SUSPECTS);
        }
        metrics
    }

    fn refresh(&mut self) {
        let Some(mut controller) = self.controller.take() else { return };
        self.must_refresh = false;
        self.refresh_started = Instant::now();
        self.next_pause_check = Some(self.refresh_started + PAUSE_CHECK_INTERVAL);

        controller.is_scaler = self.may_scale();
        controller.live = self.fast_path.as_ref().and_then(|fast_path| fast_path.latest.clone());
        controller.show(&self.wanted_metrics(), self.history_range);
        if mem::take(&mut self.must_clear_name_cache) {
            controller.clear_name_cache();
        }

        self.jobs.spawn(async move {
            let result = controller.evaluate().await;
            ClusterJob::Refreshed(controller, result)
        });
    }

    fn handle_job(&mut self, job: ClusterJob) {
        match job {
            ClusterJob::Refreshed(controller, result) => self.handle_refresh(controller, result),
            ClusterJob::CleanedUp(controller) => self.controller = Some(controller),
            ClusterJob::FetchedDetail(detail) => {
                let usage = self.shared.cloud.usage();
                let detail = self.details.finish(detail, &self.state.spec.timing, usage);
                self.show_detail(detail);
            }
            ClusterJob::ReadLock { needs_refresh } => {
                if needs_refresh {
                    self.refresh_soon();
                }
            }
            ClusterJob::ReadInvoice(invoice) => {
                self.invoice = invoice.ok();
                self.update_bill();
            }
            ClusterJob::TookSnapshot(name, result) => self.handle_snapshot(&name, result),
        }
    }

    fn handle_refresh(
        &mut self,
        controller: Box<Controller>,
        result: Result<Evaluation, CloudError>,
    ) {
        self.last_refresh = Instant::now();
        self.next_pause_check = None;
        self.state.paused_until = None;
        self.runner = controller.runner();

        match result {
            Ok(evaluation) => self.handle_evaluation(controller, &evaluation),
            Err(error) => {
                self.controller = Some(controller);
                self.handle_refresh_error(&error);
            }
        }

        self.needs_publish = true;
        self.schedule();
    }

    fn handle_evaluation(&mut self, controller: Box<Controller>, evaluation: &Evaluation) {
        let observation = &evaluation.observation;
        self.retry_at = None;
        self.observed_at = self.refresh_started;
        self.state.connection = ConnectionState::Live;
        if let Some(after) = self.outage.end(observation.at) {
            self.log(EventKind::Reconnected { after });
        }
        self.log_changes(evaluation);
        self.count_arrivals(observation);

        self.state.evaluation = Some(evaluation.clone());
        self.state.policy = Arc::clone(&evaluation.policy);
        // Publish the schedule too, because the interface shows upcoming limits.
        Arc::make_mut(&mut self.state.policy).schedule = controller.policy.explicit_schedule();
        if self.state.log != *controller.observer.records() {
            self.state.log = Arc::clone(controller.observer.records());
        }

        self.state.metrics_outage = controller.observer.metrics_outage(observation);

        self.update_history(&controller);
        self.update_fast_path();
        self.read_invoice();
        tokio::spawn(self.announce(Autoscaling::On));

        self.start_due_work(controller, evaluation);
    }

    fn log_changes(&mut self, evaluation: &Evaluation) {
        let decision = &evaluation.decision;
        tracing::debug!(
            cluster = self.state.spec.name,
            "{} of {} serving. {}",
            decision.serving,
            decision.count,
            decision.sentence(&evaluation.explanation()).plain()
        );

        let is_autoscaling = self.is_autoscaling();
        for event in self.changes.find(evaluation, &self.state.spec, is_autoscaling) {
            self.log(event);
        }

        for event in find_ends(&self.state, evaluation) {
            self.log(event);
        }

        let mut events = Vec::new();
        events.extend(self.changes.check_clock(self.shared.cloud.clock().offset()));
        events.extend(self.changes.check_requests(self.shared.cloud.usage()));
        if let Some(writer) = &self.shared.journal_writer
            && let Some(text) = writer.take_error()
        {
            events.push(EventKind::Finding {
                level: Level::Warning,
                droplet: None,
                text: text.into(),
            });
        }

        for event in events {
            self.log(event);
        }
    }

    /// Starts the drain commands and the next operation. If autoscaling has nothing to do, it
    /// cleans up instead.
    fn start_due_work(&mut self, mut controller: Box<Controller>, evaluation: &Evaluation) {
        let observation = &evaluation.observation;
        let may_scale = self.may_scale();
        if may_scale && let Some(demand) = controller.demand_preparation(observation) {
            tokio::spawn(demand);
        }
        if may_scale {
            controller.watch_hook(observation);
        }
        // With autoscaling off, still run the drain commands if the user has started an operation
        // in this process, because it may have left queue workers finishing their jobs.
        if may_scale || self.state.operation.is_some() {
            controller.start_drains(observation);
        }

        for lane in self.persistent.queue.lanes_in_turn() {
            self.start_due(lane);
        }
        let is_waiting = self.persistent.queue.delays_autoscaling();
        let is_person_next =
            (is_waiting && self.is_observation_outdated()) || self.has_head_start();
        if may_scale && !is_person_next && self.is_removal_in_the_way(evaluation) {
            self.continue_beside();
        }
        if self.operation.is_some() || is_person_next {
            self.controller = Some(controller);
            return;
        }
        if !may_scale {
            self.continue_requested(evaluation);
            self.controller = Some(controller);
            return;
        }

        let was_operation_due = self.run_due(evaluation);
        if was_operation_due {
            self.controller = Some(controller);
        } else {
            self.start_clean_up(controller, Arc::clone(observation));
        }
    }

    /// Cleans up in a separate job, so that the refresh is published first.
    fn start_clean_up(&mut self, mut controller: Box<Controller>, observation: Arc<Observation>) {
        self.jobs.spawn(async move {
            controller.store_limit().await;
            controller.protect_open_clones(&observation).await;
            controller.clean_up(&observation).await;
            ClusterJob::CleanedUp(controller)
        });
    }

    /// Calculates the bill, and reads the invoice again once per `INVOICE_INTERVAL`.
    fn read_invoice(&mut self) {
        if !self.persistent.is_focused {
            return;
        }
        self.update_bill();
        if self.next_invoice_read.is_none_or(|next| Instant::now() >= next) {
            self.next_invoice_read = Some(Instant::now() + INVOICE_INTERVAL);
            let cloud = Arc::clone(&self.shared.cloud);
            self.jobs.spawn(async move { ClusterJob::ReadInvoice(cloud.invoice().await) });
        }
    }

    fn update_bill(&mut self) {
        self.state.bill = self
            .state
            .observation()
            .map(|observation| Bill::new(observation, &self.state.spec, self.invoice.as_deref()));
        self.needs_publish = true;
    }

    fn update_history(&mut self, controller: &Controller) {
        let (samples, range) = controller.history();
        if self.samples_revision == Some(samples.revision()) && self.state.history.range == range {
            return;
        }
        self.samples_revision = Some(samples.revision());
        self.state.history = Arc::new(PastMetrics::new(samples, range));
    }

    fn handle_refresh_error(&mut self, error: &CloudError) {
        let cloud = &self.shared.cloud;
        let now = cloud.clock().now();
        let retry = self.outage.fail(error, now, cloud.usage(), self.state.spec.timing.poll);
        self.retry_at = Some(Instant::now() + retry.delay);
        self.state.connection = ConnectionState::failing(error, &retry, now);
        if matches!(error.kind, CloudErrorKind::RateLimited { .. }) {
            self.state.paused_until = now.checked_add(retry.delay).ok();
        }
        if retry.is_new {
            self.log(EventKind::Disconnected(error.clone()));
        }
    }

    fn fetch_detail(&mut self) {
        let cloud = Arc::clone(&self.shared.cloud);
        let notice = self.details.start(cloud.usage(), |droplet, range, before| {
            self.jobs.spawn(async move {
                let fetched = detail::fetch(&*cloud, droplet, range, before.as_deref()).await;
                ClusterJob::FetchedDetail(fetched)
            })
        });
        self.show_detail(notice);
    }

    /// Publishes details of a droplet, if there are new ones.
    fn show_detail(&mut self, detail: Option<Arc<DropletDetail>>) {
        if detail.is_some() && detail != self.state.detail {
            self.state.detail = detail;
            self.needs_publish = true;
        }
    }

    fn log(&mut self, event: impl Into<event::NewEvent>) {
        event::record(&mut self.state, self.shared.cloud.clock().now(), event);
        self.needs_publish = true;
    }
}

/// Passes the panic of a job on to the task that started it. A cancelled job is ignored.
pub(super) fn resume_crash(error: JoinError) {
    if let Ok(panic) = error.try_into_panic() {
        resume_unwind(panic);
    }
}
