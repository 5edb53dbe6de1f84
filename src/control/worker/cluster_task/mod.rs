//! The task of one cluster: refreshes it, runs one operation at a time, and publishes changes.
//! Requests to the cloud run as separate jobs, so that commands are handled immediately.

mod fast_path;
mod operations;
mod schedule;
mod snapshot;

use std::mem;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use fast_path::FastPath;
use futures::future::OptionFuture;
use jiff::Timestamp;
use operations::mark_crashed;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::changes::Changes;
use super::detail_schedule::DetailSchedule;
use super::operation::OperationRunner;
use super::presence::announce;
use super::start::Shared;
use super::{
    ClusterController, ClusterSetup, ClusterState, Command, ConnectionState, DropletDetail,
    Evaluation, EventKind, Outage, PastMetrics, detail, event,
};
use crate::control::scaling::{ConfirmedRelease, Operation, OperationState, Reporter};
use crate::control::setup::SetupError;
use crate::io::cloud::{CloudError, TagSummary};
use crate::model::cluster::{
    Bill, DropletId, INVOICE_INTERVAL, Image, InvoiceItem, Metric, Observation, ScalingRecord,
};
use crate::model::findings::Level;
use crate::model::policy::{Policy, ScalingMode};

/// What survives a crash of the task: pending commands, the view state that they set, and the
/// configured policy.
pub(super) struct Inbox {
    pub commands: mpsc::UnboundedReceiver<Command>,
    /// The configured policy. The published one only has the limits that apply now.
    pub policy: Arc<Policy>,
    /// Whether this is the cluster that is shown.
    pub is_focused: bool,
    /// The droplet whose details are shown.
    pub inspected: Option<DropletId>,
    /// A confirmed operation that waits for another one.
    pub queued: Option<Operation>,
    /// Whether a person has started or rolled back a release here. Then it continues without
    /// autoscaling, too.
    pub has_requested_release: bool,
}

enum ClusterJob {
    Refreshed(Box<ClusterController>, Result<Evaluation, CloudError>),
    CleanedUp(Box<ClusterController>),
    FetchedDetail(DropletDetail),
    ReadScalings(Result<Vec<TagSummary>, CloudError>),
    ReadInvoice(Result<Vec<InvoiceItem>, CloudError>),
    RanBeside(Box<OperationState>),
    TookSnapshot(String, Result<Image, SetupError>),
}

pub(super) struct ClusterTask<'a> {
    shared: Arc<Shared>,
    index: usize,
    inbox: &'a mut Inbox,
    state: ClusterState,
    /// Whether `state` has changed since it was last published.
    needs_publish: bool,
    changes: Changes,
    /// `None` while a job is using it.
    controller: Option<Box<ClusterController>>,
    runner: OperationRunner,
    jobs: JoinSet<ClusterJob>,
    refresh_started: Instant,
    last_refresh: Instant,
    next_refresh: Instant,
    /// The time of the next attempt during an outage.
    retry_at: Option<Instant>,
    must_refresh: bool,
    must_clear_name_cache: bool,
    outage: Outage,
    /// The last scaling that had a record when the records were read.
    recorded_until: Option<Timestamp>,
    /// The invoice, if the token may read it, and when to read it again.
    invoice: (Option<Vec<InvoiceItem>>, Option<Instant>),
    history_range: Duration,
    samples_revision: Option<u64>,
    operation: Option<JoinHandle<OperationState>>,
    /// A confirmed release whose snapshot is being taken.
    awaiting_snapshot: Option<ConfirmedRelease>,
    /// A changed configuration, which waits for the end of the operation.
    new_setup: Option<ClusterSetup>,
    reporter: Reporter,
    progress: mpsc::UnboundedReceiver<OperationState>,
    details: DetailSchedule,
    fast_path: Option<FastPath>,
}

impl<'a> ClusterTask<'a> {
    /// Starts from the last published state. The first refresh starts after `delay`.
    pub fn new(shared: Arc<Shared>, index: usize, inbox: &'a mut Inbox, delay: Duration) -> Self {
        let mut state = shared.state.borrow().clusters[index].clone();
        let (cloud, nonces, journal_writer) =
            (Arc::clone(&shared.cloud), Arc::clone(&shared.nonces), shared.journal_writer.clone());
        mark_crashed(&mut state, cloud.clock().now());
        snapshot::forget_release(&mut state, cloud.clock().now());
        let (spec, policy, range) =
            (Arc::clone(&state.spec), Arc::clone(&inbox.policy), state.history.range);
        let controller = ClusterController::new(
            cloud,
            Arc::clone(&shared.hooks),
            spec,
            policy,
            &[],
            range,
            nonces,
        );
        let controller =
            controller.with_journal(journal_writer).with_upgrade(shared.refusal.is_none());
        let controller = Box::new(controller.with_checks_beside_refresh());
        let (sender, progress) = mpsc::unbounded_channel();
        let start = Instant::now() + delay;
        Self {
            index,
            needs_publish: true,
            changes: Changes::default(),
            runner: controller.runner(),
            controller: Some(controller),
            jobs: JoinSet::new(),
            refresh_started: start,
            last_refresh: start,
            next_refresh: start,
            retry_at: None,
            must_refresh: false,
            must_clear_name_cache: false,
            outage: Outage::default(),
            recorded_until: None,
            invoice: (None, None),
            history_range: range,
            samples_revision: None,
            operation: None,
            awaiting_snapshot: None,
            new_setup: None,
            reporter: Arc::new(move |state: &OperationState| {
                // Fails if this task has crashed.
                let _ = sender.send(state.clone());
            }),
            progress,
            details: DetailSchedule::new(inbox.inspected, range, start),
            fast_path: None,
            inbox,
            state,
            shared,
        }
    }

    /// Runs until all command senders are dropped, or until it can be restarted with the
    /// configuration that it returns.
    pub async fn run(mut self) -> Option<ClusterSetup> {
        loop {
            if mem::take(&mut self.needs_publish) {
                self.shared.update(self.index, |published| published.clone_from(&self.state));
            }
            if self.operation.is_none() && self.new_setup.is_some() {
                return self.new_setup;
            }
            tokio::select! {
                // The progress of an operation must come before its end.
                biased;
                command = self.inbox.commands.recv() => {
                    let Some(command) = command else {
                        self.drop_queued();
                        self.announce(false).await;
                        return None;
                    };
                    self.handle_command(command);
                }
                Some(progress) = self.progress.recv() => self.handle_progress(progress),
                Some(result) = OptionFuture::from(self.operation.as_mut()) => self.handle_operation_end(result),
                Some(job) = self.jobs.join_next() => self.handle_job(job),
                () = sleep_until(self.next_refresh), if self.controller.is_some() => self.refresh(),
                Some(load) = OptionFuture::from(self.fast_path.as_mut().map(|it| it.watch.next())) => {
                    self.handle_live_load(load);
                }
                Some(()) = OptionFuture::from(self.details.due().map(sleep_until)) => self.fetch_detail(),
            }
        }
    }

    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Refresh { .. } => {
                self.must_clear_name_cache = true;
                self.refresh_soon();
            }
            Command::Auto { on, .. } => self.set_autoscaling(on),
            Command::Run { operation, .. } => self.run_requested(operation),
            Command::Focus { cluster } => {
                self.inbox.is_focused = cluster == self.index;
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
                self.inbox.inspected = droplet;
                let detail = self.details.inspect(droplet);
                self.show_detail(detail);
            }
            Command::Configure { setup, .. } => {
                self.new_setup = Some(setup);
                self.log(EventKind::Configured);
            }
            Command::ReportConfiguration { problem, .. } => {
                self.log(EventKind::ConfigurationProblem(problem));
            }
            Command::Show { .. } | Command::Demo(_) => {}
        }
    }

    fn set_autoscaling(&mut self, on: bool) {
        match self.shared.refusal.clone().filter(|_| on) {
            Some(refusal) => self.log(EventKind::AutoscalingRefused(refusal)),
            None if on == self.state.auto => {}
            None => {
                if !on {
                    tokio::spawn(self.announce(false));
                }
                self.state.auto = on;
                self.log(EventKind::Autoscaling { on });
                self.refresh_soon();
            }
        }
    }

    /// Tells other machines whether this one scales the cluster, if autoscaling is on here.
    fn announce(&self, is_on: bool) -> impl Future<Output = ()> + Send + use<> {
        let is_scaling = self.state.auto
            && self.shared.refusal.is_none()
            && self.state.policy.mode != ScalingMode::Advise;
        let observation = self.state.observation.clone().filter(|_| is_scaling);
        let (cloud, spec, policy) = (
            Arc::clone(&self.shared.cloud),
            Arc::clone(&self.state.spec),
            Arc::clone(&self.inbox.policy),
        );
        async move {
            if let Some(observation) = observation {
                announce(&*cloud, &spec, &policy, &observation, is_on).await;
            }
        }
    }

    fn wanted_metrics(&self) -> Vec<Metric> {
        if self.inbox.is_focused {
            return Metric::ALL.to_vec();
        }
        let mut metrics = Metric::WATCHED.to_vec();
        let balancer = self.state.observation.as_ref().and_then(|it| it.load_balancer.as_ref());
        // Without these, the recording could not tell slow responses or a rise in traffic.
        if balancer.is_some_and(|it| it.forwards_http) {
            metrics.extend([Metric::Requests, Metric::ResponseTime]);
        }
        metrics
    }

    fn refresh(&mut self) {
        let Some(mut controller) = self.controller.take() else { return };
        (self.must_refresh, self.refresh_started) = (false, Instant::now());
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

    fn handle_job(&mut self, job: Result<ClusterJob, JoinError>) {
        match job {
            Ok(ClusterJob::Refreshed(controller, result)) => {
                self.last_refresh = Instant::now();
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
            Ok(ClusterJob::CleanedUp(controller)) => self.controller = Some(controller),
            Ok(ClusterJob::FetchedDetail(detail)) => {
                let usage = self.shared.cloud.usage();
                let detail = self.details.finish(detail, &self.state.spec.timing, usage);
                self.show_detail(detail);
            }
            // The next scaling leads to another attempt.
            Ok(ClusterJob::ReadScalings(tags)) => {
                let tags = tags.unwrap_or_default();
                let records = ScalingRecord::parse_all(
                    &self.state.spec.clone_prefix,
                    tags.iter().map(|tag| tag.name.as_str()),
                );
                if records != *self.state.log {
                    self.state.log = Arc::new(records);
                    self.needs_publish = true;
                }
            }
            Ok(ClusterJob::ReadInvoice(invoice)) => {
                self.invoice.0 = invoice.ok();
                self.update_bill();
            }
            Ok(ClusterJob::RanBeside(operation)) => {
                self.record_end(&operation);
                self.refresh_soon();
            }
            Ok(ClusterJob::TookSnapshot(name, result)) => self.handle_snapshot(&name, result),
            // Cancelled jobs are ignored. A crashed one crashes this task, which then restarts.
            Err(error) => {
                if let Ok(panic) = error.try_into_panic() {
                    resume_unwind(panic)
                }
            }
        }
    }

    fn handle_evaluation(
        &mut self,
        mut controller: Box<ClusterController>,
        evaluation: &Evaluation,
    ) {
        let observation = &evaluation.observation;
        self.retry_at = None;
        self.state.connection = ConnectionState::Live;
        if let Some(after) = self.outage.end(observation.at) {
            self.log(EventKind::Reconnected { after });
        }
        let decision = &evaluation.decision;
        tracing::debug!(
            cluster = self.state.spec.name,
            "{} of {} serving. {decision}",
            decision.serving,
            decision.count
        );
        let is_autoscaling = self.state.auto && self.shared.refusal.is_none();
        let mut events = self.changes.find(evaluation, &self.state.spec, is_autoscaling);
        events.extend(self.changes.check_clock(self.shared.cloud.clock().offset()));
        events.extend(self.changes.check_requests(self.shared.cloud.usage()));
        let error = self.shared.journal_writer.as_ref().and_then(|writer| writer.take_error());
        events.extend(error.map(|text| EventKind::Finding {
            level: Level::Warning,
            droplet: None,
            text,
        }));
        for event in events {
            self.log(event);
        }
        self.state.observation = Some(Arc::clone(observation));
        self.state.policy = Arc::clone(&evaluation.policy);
        self.state.decision = Some(Arc::clone(&evaluation.decision));
        self.state.findings = Arc::clone(&evaluation.findings);
        self.update_history(&controller);
        self.update_fast_path();
        self.read_scalings(observation.last_scaled_at().unwrap_or_default());
        self.read_invoice();
        tokio::spawn(self.announce(true));
        let may_change = is_autoscaling && evaluation.policy.mode != ScalingMode::Advise;
        controller.demand_preparation(observation).filter(|_| may_change).map(tokio::spawn);
        // Without autoscaling, what a person has started here continues.
        if may_change || self.state.operation.is_some() {
            controller.start_drains(observation);
        }
        self.run_queued();
        if self.operation.is_none() && !may_change {
            self.continue_requested(evaluation);
        }
        if may_change && self.operation.is_none() && !self.run_due(evaluation) {
            // A separate job, so that this refresh is published first.
            let observation = Arc::clone(observation);
            self.jobs.spawn(async move {
                controller.clean_up(&observation).await;
                ClusterJob::CleanedUp(controller)
            });
        } else {
            self.controller = Some(controller);
        }
    }

    /// Reads the scaling records at the start, and after others have scaled the cluster.
    fn read_scalings(&mut self, last_scaled_at: Timestamp) {
        // Old markers are deleted.
        if self.operation.is_some()
            || self.recorded_until.is_some_and(|known| last_scaled_at <= known)
        {
            return;
        }
        self.recorded_until = Some(last_scaled_at);
        let cloud = Arc::clone(&self.shared.cloud);
        self.jobs.spawn(async move { ClusterJob::ReadScalings(cloud.tags().await) });
    }

    /// Calculates the bill, and reads the invoice if it can be a new one.
    fn read_invoice(&mut self) {
        if !self.inbox.is_focused {
            return;
        }
        self.update_bill();
        if self.invoice.1.is_none_or(|next| Instant::now() >= next) {
            self.invoice.1 = Some(Instant::now() + INVOICE_INTERVAL);
            let cloud = Arc::clone(&self.shared.cloud);
            self.jobs.spawn(async move { ClusterJob::ReadInvoice(cloud.invoice().await) });
        }
    }

    fn update_bill(&mut self) {
        let billing = |id: &_| self.shared.cloud.load_balancer_billing(id);
        let bill = |seen: &Arc<Observation>| {
            Bill::calculate(seen, &self.state.spec, self.invoice.0.as_deref(), billing)
        };
        self.state.bill = self.state.observation.as_ref().map(bill);
        self.needs_publish = true;
    }

    fn update_history(&mut self, controller: &ClusterController) {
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
        if retry.is_new {
            self.log(EventKind::Disconnected(error.clone()));
        }
    }

    fn fetch_detail(&mut self) {
        let cloud = Arc::clone(&self.shared.cloud);
        let notice = self.details.start(cloud.usage(), |droplet, range, before| {
            self.jobs.spawn(async move {
                ClusterJob::FetchedDetail(
                    detail::fetch(&*cloud, droplet, range, before.as_deref()).await,
                )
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

    fn log(&mut self, kind: EventKind) {
        event::record(&mut self.state, self.shared.cloud.clock().now(), kind);
        self.needs_publish = true;
    }
}
