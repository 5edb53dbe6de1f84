//! The state that the control loop publishes: everything that a screen shows. Large parts are
//! shared, so that publishing does not copy them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::account::AccountOverview;
use super::cluster_task::queue::Lane;
use super::event::Event;
use super::outage::Retry;
use super::series_state::SeriesState;
use super::start_time::Workload;
use crate::control::next::{Attempts, Goal, Next, Situation, next, outlook};
use crate::control::observe::Samples;
use crate::control::scaling::{Change, Deployment, OperationState, Plan, PlanOptions, host_name};
use crate::control::worker::command::WaitingChange;
use crate::control::worker::controller::evaluation::{Decided, Evaluation};
use crate::io::cloud::{CloudError, CloudErrorKind, DropletAction, Usage};
use crate::model::cluster::{
    Advice, Bill, ClusterSpec, DropletId, Group, LabelledSeries, Metric, Observation, Problem,
    Sample, ScalingReason, ScalingRecord, Series, Unit,
};
use crate::model::findings::{
    CauseHistory, Finding, LikelyCause, LoadText, Notice, NoticeKind, ProblemList, WatchedProblems,
    describe_missing_errors,
};
use crate::model::policy::{
    Assessment, Decision, Evidence, Explanation, Past, Policy, Refusal, Ruler,
};
use crate::util::advice::CommandFlags;
use crate::util::text::clean;

/// Everything that a screen shows.
#[derive(Debug, Clone)]
pub struct AppState {
    /// The configured clusters, in the order of the configuration. Only empty if there is an
    /// account.
    pub clusters: Vec<ClusterState>,
    /// The whole account, if it can be watched.
    pub account: Option<Arc<AccountOverview>>,
    /// The API requests of this process.
    pub usage: Usage,
    /// How far the server's clock is ahead of the local one, once that is known.
    pub clock_offset: Option<SignedDuration>,
    /// Whether the program was started with `--read-only`.
    pub read_only: bool,
    /// Whether the program was started with `--dry-run`.
    pub dry_run: bool,
    pub demo: bool,
    /// A counter that rises each time the state is published.
    pub generation: u64,
}

impl AppState {
    /// Returns a cluster by its index. The account and its groups follow the configured ones.
    pub(crate) fn cluster(&self, index: usize) -> &ClusterState {
        if let Some(account) = &self.account
            && let Some(place) = index.checked_sub(self.clusters.len())
            && let Some(watched) = account.watched.get(place)
        {
            return watched;
        }
        &self.clusters[index]
    }

    /// Returns the index of the whole account.
    pub(crate) fn account_index(&self) -> Option<usize> {
        self.account.as_ref().map(|_| self.clusters.len())
    }

    /// Returns the reason why nothing may be changed, if there is one.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        Refusal::from_flags(self.read_only, self.dry_run)
    }
}

/// Everything that a screen shows about one cluster.
#[derive(Debug, Clone)]
pub struct ClusterState {
    pub spec: Arc<ClusterSpec>,
    /// The name of this machine.
    pub(crate) host: Arc<str>,
    /// The group of droplets, if this is a watched group instead of a configured cluster. `spec`
    /// then has only a name, and nothing can be planned or run.
    pub(crate) group: Option<Arc<Group>>,
    /// The scaling policy with the limits that apply now, and with the schedule of future limits.
    pub policy: Arc<Policy>,
    pub auto: bool,
    pub connection: ConnectionState,
    pub history: Arc<PastMetrics>,
    /// The running operation, or the last one.
    pub operation: Option<Arc<OperationState>>,
    /// How many operations have succeeded (true) or failed (false), by the key of their kind.
    pub operation_counts: BTreeMap<(&'static str, bool), u64>,
    /// The most recent events, oldest first.
    pub events: Arc<Vec<Event>>,
    /// The scaling records of all machines, the newest last.
    pub log: Arc<Vec<ScalingRecord>>,
    /// What the cluster costs this month. It is only calculated while the cluster has the focus.
    pub(crate) bill: Option<Bill>,
    /// Details of the droplet that was inspected last.
    pub detail: Option<Arc<DropletDetail>>,
    /// The time of the next refresh, by the server's clock.
    pub next_refresh: Option<Timestamp>,
    /// The end of the wait, while the next data waits for the API's request limit.
    pub paused_until: Option<Timestamp>,
    /// The result of the last successful refresh. A group that is only watched has no evaluation.
    pub evaluation: Option<Evaluation>,
    /// The result of the last refresh of a watched group, which has no `evaluation`.
    pub(crate) group_report: Option<GroupReport>,
    /// Why metrics that decisions depend on are missing.
    pub(crate) metrics_outage: Option<Problem>,
    /// What the control loop has started, and the confirmed changes that wait.
    pub(crate) workload: Workload,
    /// The clone that this process is replacing. It is stored here because the replacement's
    /// reservation only appears at the next refresh.
    pub(crate) being_replaced: Option<DropletId>,
    /// The running series of this process, or its last one.
    pub series: Option<Arc<SeriesState>>,
    /// The last change that was not started because its plan gained a warning while it waited. The
    /// user has to confirm it again.
    pub(crate) unconfirmed: Option<Arc<WaitingChange>>,
}

/// A watched group at one moment. Nothing is decided about such a group.
#[derive(Debug, Clone)]
pub(crate) struct GroupReport {
    pub observation: Arc<Observation>,
    pub assessment: Arc<Assessment>,
    pub findings: Arc<Vec<Finding>>,
    /// The problems that `findings` does not contain.
    pub notices: Arc<Vec<Notice>>,
}

impl ClusterState {
    /// Returns the state of a cluster that has not been read yet.
    pub(super) fn new(spec: Arc<ClusterSpec>, policy: Arc<Policy>, range: Duration) -> Self {
        Self {
            spec,
            host: host_name(),
            group: None,
            policy,
            auto: false,
            connection: ConnectionState::Starting,
            history: Arc::new(PastMetrics { range, ..PastMetrics::default() }),
            operation: None,
            operation_counts: BTreeMap::new(),
            events: Arc::default(),
            log: Arc::default(),
            bill: None,
            detail: None,
            next_refresh: None,
            paused_until: None,
            evaluation: None,
            group_report: None,
            being_replaced: None,
            series: None,
            metrics_outage: None,
            workload: Workload::default(),
            unconfirmed: None,
        }
    }

    /// Returns what the last successful refresh has read.
    pub fn observation(&self) -> Option<&Observation> {
        match &self.evaluation {
            Some(evaluation) => Some(&evaluation.observation),
            None => Some(&self.group_report.as_ref()?.observation),
        }
    }

    /// Returns the decision of autoscaling, even if it is off.
    pub fn decision(&self) -> Option<&Decision> {
        Some(&self.evaluation.as_ref()?.decision)
    }

    pub fn findings(&self) -> &[Finding] {
        match (&self.evaluation, &self.group_report) {
            (Some(evaluation), _) => &evaluation.findings,
            (None, Some(report)) => &report.findings,
            (None, None) => &[],
        }
    }

    /// Returns the operation of this process that is running.
    pub fn running(&self) -> Option<&OperationState> {
        self.operation.as_deref().filter(|operation| operation.outcome.is_none())
    }

    /// Returns true if any confirmed change has not started yet.
    pub fn has_waiting_change(&self) -> bool {
        self.workload.queue.changes().next().is_some()
    }

    /// Returns the last change in the queue that waits for its turn, not counting a resize.
    pub(crate) fn waiting_change(&self) -> Option<&WaitingChange> {
        self.workload.queue.others().next_back().map(|entry| &entry.change)
    }

    pub(crate) fn waiting_detach(&self, id: DropletId) -> Option<&WaitingChange> {
        self.workload.queue.detach_of(id).map(|entry| &entry.change)
    }

    /// Returns true if a change to this droplet is waiting. A waiting scale-down does not count.
    pub(crate) fn has_waiting_change_of(&self, id: DropletId) -> bool {
        self.workload.queue.others().any(|entry| entry.change.droplet() == Some(id))
    }

    /// Returns the changes of all operations that are confirmed but have not started yet.
    pub(crate) fn waiting_operations(&self) -> impl Iterator<Item = &Change> {
        self.workload.queue.changes().filter_map(WaitingChange::operation).map(|it| &it.change)
    }

    /// Returns the confirmed addition or removal that has not started.
    pub(crate) fn waiting_resize(&self) -> Option<Change> {
        let is_resize = |change: &&Change| matches!(change, Change::Up(_) | Change::Down(_));
        self.waiting_operations().find(is_resize).cloned()
    }

    /// Returns the confirmed release whose snapshot is being taken.
    pub(crate) fn release_after_snapshot(&self) -> Option<&Deployment> {
        self.workload.queue.get(Lane::Snapshot)?.awaited_snapshot()
    }

    /// Returns the name of the snapshot that is being taken for a confirmed release.
    pub(crate) fn awaited_snapshot(&self) -> Option<&str> {
        Some(&self.release_after_snapshot()?.snapshot)
    }

    /// Plans a manual change on the last observation. The lock of our own last operation is
    /// ignored, because the observation may predate that operation's end.
    pub fn plan_change(&self, change: &Change) -> Option<Result<Plan, Refusal>> {
        let Situation { observation, spec, policy } = self.situation()?;
        let own_nonce = self.operation.as_ref().map(|operation| &operation.nonce);
        let options = PlanOptions { own: own_nonce, force: true };
        Some(change.plan(observation, spec, policy, options))
    }

    /// Returns the next thing to do for a goal, or `None` until the cluster has been read.
    pub(crate) fn next(&self, goal: &Goal) -> Option<Next> {
        Some(next(goal, self.situation()?, &Attempts::WHILE_DRAINING))
    }

    /// Returns what autoscaling does next, or would if it were on.
    pub(crate) fn outlook(&self) -> Option<Next> {
        Some(outlook(&self.evaluation.as_ref()?.decision, self.situation()?))
    }

    /// Returns a remark on what autoscaling does next, if [`Self::outlook`] says more than the
    /// decision does.
    pub(crate) fn remark(&self) -> Option<Advice> {
        self.outlook()?.remark(self.situation()?)
    }

    pub(crate) fn situation(&self) -> Option<Situation<'_>> {
        let is_only_watched = self.group.is_some();
        if is_only_watched {
            return None;
        }
        let observation = self.observation()?;
        Some(Situation { observation, spec: &self.spec, policy: &self.policy })
    }

    /// Returns the reason for a decision, naming the droplets that have caused it.
    pub(crate) fn why(&self, decision: &Decision) -> String {
        self.explanation(decision).cause.plain()
    }

    pub(crate) fn explanation(&self, decision: &Decision) -> Explanation {
        match &self.evaluation {
            Some(evaluation) => {
                LoadText { decision, ..evaluation.load_text() }.explain(self.observation())
            }
            None => decision.explain(self.observation()),
        }
    }

    pub(crate) fn assessment(&self) -> Option<&Assessment> {
        match &self.evaluation {
            Some(evaluation) => Some(&evaluation.assessment),
            None => Some(&self.group_report.as_ref()?.assessment),
        }
    }

    pub(crate) fn cause(&self) -> Option<&LikelyCause> {
        self.evaluation.as_ref()?.cause()
    }

    pub(crate) fn ruler(&self) -> Option<&Ruler> {
        let Evaluation { decision, diagnosis, assessment, ruler, .. } = self.evaluation.as_ref()?;
        let evidence = self.evidence(self.observation()?);
        let capacity = assessment.capacity.as_ref();
        ruler.get_or_init(|| Ruler::new(capacity, decision, diagnosis, evidence)).as_ref()
    }

    fn evidence<'a>(&'a self, observation: &'a Observation) -> Evidence<'a> {
        let unanswered_shares = self.evaluation.as_ref().map(|it| it.unanswered_shares.samples());
        Evidence {
            observation,
            spec: &self.spec,
            policy: &self.policy,
            past: Past {
                droplets: &self.history.droplets,
                records: &self.log,
                unanswered_shares: unanswered_shares.unwrap_or_default(),
                ..Past::UNKNOWN
            },
        }
    }

    /// Evaluates a cluster without a controller, from the history and the policy of this state.
    pub(crate) fn evaluate(
        &mut self,
        observation: &Arc<Observation>,
        decision: Arc<Decision>,
        findings: Arc<Vec<Finding>>,
    ) {
        let evidence = self.evidence(observation);
        let decided = Decided {
            observation: Arc::clone(observation),
            diagnosis: evidence.diagnose(),
            decision,
            findings,
            policy: Arc::clone(&self.policy),
            spec: &self.spec,
            past: evidence.past,
            stolen_percents: &BTreeMap::new(),
        };
        self.evaluation = Some(Evaluation::new(decided, &mut CauseHistory::default()));
    }

    /// Recalculates the evaluation after this state or its observation was modified. The decision
    /// and the findings stay as they are.
    pub fn assess(&mut self) {
        if let Some(Evaluation { observation, decision, findings, .. }) = self.evaluation.clone() {
            self.evaluate(&observation, decision, findings);
        }
    }

    /// Assesses a watched group, and stores that with its problems.
    pub(super) fn report_on_group(&mut self, observation: Observation, problems: WatchedProblems) {
        let evidence = self.evidence(&observation);
        let assessment = Assessment::new(&evidence.diagnose(), evidence, &BTreeMap::new());
        self.group_report = Some(GroupReport {
            observation: Arc::new(observation),
            assessment: Arc::new(assessment),
            findings: Arc::new(problems.findings),
            notices: Arc::new(problems.notices),
        });
    }

    /// Returns the cluster's problems. The caller passes in the notices about certificates, because
    /// `review` reads those separately.
    pub(crate) fn problems(&self, certificates: &[Notice]) -> ProblemList {
        if let Some(evaluation) = &self.evaluation {
            return evaluation.shown_problems(certificates, self.auto);
        }
        let notices = [self.group_notices(), certificates].concat();
        ProblemList::without_evaluation(self.findings(), notices)
    }

    pub(crate) fn group_notices(&self) -> &[Notice] {
        self.group_report.as_ref().map_or(&[], |report| &report.notices)
    }

    /// Explains why the server errors of a watched group are unknown. Returns `None` if they are
    /// known.
    pub(crate) fn describe_missing_errors(&self) -> Option<&'static str> {
        describe_missing_errors(self.group.as_ref()?, self.observation()?, &self.spec.timing)
    }

    /// Returns true if the average load is below its target, so that a scale-up would only add
    /// headroom for peaks.
    pub(crate) fn only_lacks_reserve(&self) -> bool {
        let Some(Evaluation { diagnosis, decision, .. }) = &self.evaluation else { return false };
        diagnosis.scaling_reason(decision, None) == ScalingReason::MoreReserve
    }

    /// Returns true if another machine should have added a droplet minutes ago.
    pub(crate) fn is_scale_up_overdue(&self) -> bool {
        let Some(evaluation) = &self.evaluation else { return false };
        !self.auto && evaluation.problems.iter().any(|problem| problem.kind == NoticeKind::Overdue)
    }

    /// Describes a refusal, naming the droplets that have caused it.
    pub(crate) fn explain(&self, refusal: &Refusal) -> Advice {
        if let Refusal::MassFailure(failure) = refusal
            && self.cause().is_some_and(|cause| cause.explains_checks)
        {
            return failure.describe_count().into();
        }
        match self.observation() {
            Some(observation) => refusal.explanation(observation),
            None => refusal.message(),
        }
    }

    /// Returns true while an operation of this process is running.
    pub fn is_operating(&self) -> bool {
        self.running().is_some()
    }
}

/// Whether the cluster could be read at the last refresh.
#[derive(Debug, Clone, PartialEq)]
pub enum ConnectionState {
    /// The first refresh is still running.
    Starting,
    Live,
    /// The last refresh failed, so older data is shown.
    Failing {
        /// The time of the first failed refresh in a row.
        since: Timestamp,
        /// The cause and what to do.
        error: String,
        kind: CloudErrorKind,
        /// The time of the next refresh.
        retry_at: Timestamp,
    },
}

impl ConnectionState {
    pub(super) fn failing(error: &CloudError, retry: &Retry, now: Timestamp) -> Self {
        let retry_at = now.checked_add(retry.delay).unwrap_or(now);
        Self::Failing {
            since: retry.since,
            error: clean(&error.explain()).into_owned(),
            kind: error.kind.clone(),
            retry_at,
        }
    }
}

/// Returns the `--cluster` flag that a suggested command needs to select this cluster, or no flags
/// if none is needed.
pub fn cluster_flag(state: &AppState, cluster: &ClusterState) -> CommandFlags {
    let is_needed =
        if cluster.group.is_some() { state.clusters.is_empty() } else { state.clusters.len() > 1 };
    if is_needed {
        CommandFlags::one("cluster", &cluster.spec.name)
    } else {
        CommandFlags::default()
    }
}

/// The past values of a cluster's metrics, for charts.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PastMetrics {
    /// Each metric of the load balancer, and the means over all droplets.
    pub cluster: BTreeMap<Metric, Series>,
    /// Each metric of each droplet.
    pub droplets: BTreeMap<DropletId, BTreeMap<Metric, Series>>,
    /// The number of serving droplets.
    pub serving: Series,
    /// The time of this process's first refresh. From then on, `serving` has this process's own
    /// counts. Earlier values count the droplets that passed the health check, which can include
    /// clones that were still being added.
    pub first_refresh: Option<Timestamp>,
    /// The period that the series cover.
    pub range: Duration,
}

impl PastMetrics {
    pub(super) fn new(samples: &Samples, range: Duration) -> Self {
        Self {
            cluster: samples.cluster_series(),
            droplets: samples.droplets().clone(),
            serving: samples.serving_counts().clone(),
            first_refresh: samples.first_refresh(),
            range,
        }
    }

    pub(super) fn serving_before_start(&self) -> &[Sample] {
        let counts = self.serving.samples();
        let is_past = |count: &Sample| self.first_refresh.is_none_or(|first| count.at < first);
        &counts[..counts.partition_point(is_past)]
    }
}

/// The details of one droplet that are only fetched while it is inspected.
#[derive(Debug, Clone, PartialEq)]
pub struct DropletDetail {
    pub droplet: DropletId,
    /// The droplet's last actions, newest first.
    pub actions: Vec<DropletAction>,
    /// The time at which the actions were fetched, if they ever were.
    pub actions_at: Option<Timestamp>,
    /// Series that are not among the metrics of the cluster.
    pub series: Vec<DetailSeries>,
    /// Errors of the last fetch. Older data is kept.
    pub problems: Vec<String>,
}

impl DropletDetail {
    /// Returns the details of a droplet for which nothing has been fetched yet.
    pub fn empty(droplet: DropletId) -> Self {
        Self {
            droplet,
            actions: Vec::new(),
            actions_at: None,
            series: Vec::new(),
            problems: Vec::new(),
        }
    }

    pub(crate) fn series_of(&self, quantity: Quantity) -> impl Iterator<Item = &LabelledSeries> {
        self.series
            .iter()
            .filter(move |group| group.quantity == quantity)
            .flat_map(|group| &group.all)
    }

    /// Returns the file systems whose size and free space are known.
    pub fn file_systems(&self) -> Vec<FileSystem> {
        self.series_of(Quantity::DiskSize).filter_map(|sizes| self.file_system(sizes)).collect()
    }

    fn file_system(&self, sizes: &LabelledSeries) -> Option<FileSystem> {
        let free_space =
            self.series_of(Quantity::FreeDisk).find(|series| series.labels == sizes.labels)?;
        let free = free_space.samples.last()?.value;
        let size = sizes.samples.last()?.value;
        let path = sizes.labels.get("mountpoint").cloned().unwrap_or_default();
        Some(FileSystem { path, used: size - free, size })
    }
}

/// A quantity that is only fetched with the details of a droplet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quantity {
    /// The free space of each file system.
    FreeDisk,
    DiskSize,
    /// Total, unused and cached memory.
    Memory,
    /// Inbound traffic, public and private.
    Inbound,
}

/// A file system and its last known values, in GB.
#[derive(Debug, Clone, PartialEq)]
pub struct FileSystem {
    /// The directory where it is mounted.
    pub path: String,
    pub used: f64,
    pub size: f64,
}

/// Series of the same quantity.
#[derive(Debug, Clone, PartialEq)]
pub struct DetailSeries {
    pub quantity: Quantity,
    pub unit: Unit,
    /// The period that the series cover.
    pub range: Duration,
    /// The series, with labels that distinguish them.
    pub all: Vec<LabelledSeries>,
}
