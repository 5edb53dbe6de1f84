//! The task that watches the account and its groups, while one of them has the focus. It has no
//! controller and no way to start an operation. `requests` decides what is read, and `state` has
//! what is published.

mod requests;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
pub use state::{AccountSetup, AccountState};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep};

use super::changes::Changes;
use super::detail_schedule::DetailSchedule;
use super::{
    AppState, ClusterState, Command, ConnectionState, DropletDetail, EventKind, Outage,
    PastMetrics, event,
};
use crate::control::backtest::savings::{NoEstimate, Savings};
use crate::control::next::Situation;
use crate::control::observe::{Allowance, Gap, MetricResponses, WatchedMetrics, listing_requests};
use crate::io::cloud::{CloudError, DynCloud};
use crate::model::cluster::{DropletId, Group, GroupId, PoolEvent, Resources, Timing};
use crate::model::findings::{Level, watched_findings};
use crate::util::sort::Sort;

/// How often the task checks what is due. It also is the shortest time between two batches, so that
/// scrolling costs little.
const TICK: Duration = Duration::from_secs(1);

enum AccountJob {
    Listed(Result<(Resources, Vec<Gap>), CloudError>),
    ReadTeam(Option<String>),
    Measured(MetricResponses),
    Estimated(GroupId, Result<Savings, NoEstimate>),
    ReadPoolHistory(usize, Result<Vec<PoolEvent>, CloudError>),
    FetchedDetail(DropletDetail),
}

/// What is remembered about a group that has had the focus.
#[derive(Default)]
struct GroupMemory {
    changes: Changes,
    pool_history: Vec<PoolEvent>,
    /// The size of the pool when its history was requested.
    pool_size: Option<usize>,
}

pub(super) struct AccountTask {
    cloud: Arc<dyn DynCloud>,
    publisher: watch::Sender<Arc<AppState>>,
    state: AccountState,
    needs_publish: bool,
    timing: Timing,
    /// The index of the account among the clusters. All other indices here count from it.
    offset: usize,
    focus: Option<usize>,
    shown_droplets: Vec<DropletId>,
    shown_groups: Vec<usize>,
    inspected: Option<DropletId>,
    range: Duration,
    metrics: WatchedMetrics,
    listing_gaps: Vec<Gap>,
    allowance: Allowance,
    jobs: JoinSet<AccountJob>,
    /// `None` while that job is running.
    next_listing: Option<Instant>,
    next_batch: Option<Instant>,
    estimating: BTreeSet<GroupId>,
    memories: BTreeMap<usize, GroupMemory>,
    details: DetailSchedule,
    outage: Outage,
}

impl AccountTask {
    pub fn new(
        cloud: Arc<dyn DynCloud>,
        publisher: watch::Sender<Arc<AppState>>,
        setup: AccountSetup,
        focus: Option<usize>,
    ) -> Self {
        let initial = Arc::clone(&publisher.borrow());
        let offset = initial.clusters.len();
        let (range, now) = (initial.cluster(offset).history.range, Instant::now());
        Self {
            cloud,
            publisher,
            state: AccountState::new(&setup, range),
            needs_publish: false,
            offset,
            focus: focus.and_then(|index| index.checked_sub(offset)),
            shown_droplets: Vec::new(),
            shown_groups: Vec::new(),
            inspected: None,
            range,
            metrics: WatchedMetrics::new(setup.timing.clone()),
            timing: setup.timing,
            listing_gaps: Vec::new(),
            allowance: Allowance::default(),
            jobs: JoinSet::new(),
            next_listing: Some(now),
            next_batch: Some(now),
            estimating: BTreeSet::new(),
            memories: BTreeMap::new(),
            details: DetailSchedule::new(None, range, now),
            outage: Outage::default(),
        }
    }

    /// Runs until all command senders are dropped.
    pub async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        loop {
            if let Some(focus) = self.focus.filter(|_| commands.is_empty()) {
                self.start_due_jobs(focus);
            }
            if mem::take(&mut self.needs_publish) {
                self.publish();
            }
            tokio::select! {
                biased;
                command = commands.recv() => match command {
                    Some(command) => self.handle_command(command),
                    None => return,
                },
                Some(job) = self.jobs.join_next() => match job.map_err(JoinError::try_into_panic) {
                    Ok(job) => self.handle_job(job),
                    Err(Ok(panic)) => resume_unwind(panic),
                    Err(Err(_cancelled)) => {}
                },
                () = sleep(TICK), if self.focus.is_some() => {}
            }
        }
    }

    fn publish(&self) {
        self.publisher.send_modify(|state| {
            let state = Arc::make_mut(state);
            state.account = Some(Arc::new(self.state.clone()));
            (state.usage, state.clock_offset) = (self.cloud.usage(), self.cloud.clock().offset());
            state.generation += 1;
        });
    }

    /// It gets all commands. Those that change something are only for configured clusters.
    fn handle_command(&mut self, command: Command) {
        let own = |index: usize| {
            index.checked_sub(self.offset).filter(|index| *index < self.state.watched.len())
        };
        match command {
            Command::Focus { cluster } => {
                self.focus = own(cluster);
                self.rebuild();
            }
            Command::Show { droplets, groups } => {
                (self.shown_groups, self.shown_droplets) =
                    (groups.into_iter().filter_map(own).collect(), droplets);
            }
            Command::Refresh { cluster } if own(cluster).is_some() => {
                self.next_listing = self.next_listing.map(|_| Instant::now());
                self.metrics.gap = None;
                self.state.savings.retain(|_, savings| savings.is_ok());
            }
            Command::Range { cluster, range } if own(cluster).is_some() => {
                self.range = range;
                self.details.set_range(range);
            }
            Command::Inspect { cluster, droplet } if own(cluster).is_some() => {
                self.inspected = droplet;
                let detail = self.details.inspect(droplet);
                self.show_detail(detail);
            }
            Command::ReportConfiguration { cluster, problem } if own(cluster).is_some() => {
                self.state.warnings.push(problem);
                self.needs_publish = true;
            }
            _ => {}
        }
    }

    fn handle_job(&mut self, job: AccountJob) {
        match job {
            AccountJob::Listed(Ok((resources, gaps))) => {
                let requests = listing_requests(&resources);
                self.allowance.spend(requests.into(), self.cloud.usage());
                self.next_listing = Some(Instant::now() + self.timing.poll * requests.max(4) / 2);
                self.outage.end(resources.at);
                let ids = resources.balancers.iter().map(|balancer| &balancer.id);
                self.state.balancer_billing =
                    ids.map(|id| (id.clone(), self.cloud.load_balancer_billing(id))).collect();
                (self.state.resources, self.listing_gaps) = (Arc::new(resources), gaps);
                self.regroup();
            }
            AccountJob::Listed(Err(error)) => {
                let (now, usage) = (self.cloud.clock().now(), self.cloud.usage());
                self.allowance.spend(listing_requests(&self.state.resources).into(), usage);
                let retry = self.outage.fail(&error, now, usage, self.timing.poll * 2);
                self.next_listing = Some(Instant::now() + retry.delay);
                for cluster in &mut self.state.watched {
                    cluster.connection = ConnectionState::failing(&error, &retry, now);
                }
            }
            AccountJob::ReadTeam(team) => self.state.team = team,
            AccountJob::Measured(responses) => {
                self.metrics.store(responses, &self.state.resources, self.range);
                self.next_batch = Some(Instant::now() + TICK);
            }
            AccountJob::Estimated(id, savings) => {
                self.estimating.remove(&id);
                self.state.savings.insert(id, Arc::new(savings));
            }
            AccountJob::ReadPoolHistory(index, history) => self.add_pool_history(index, history),
            AccountJob::FetchedDetail(detail) => {
                let detail = self.details.finish(detail, &self.timing, self.cloud.usage());
                self.show_detail(detail);
            }
        }
        self.rebuild();
    }

    /// Groups the new resources. A group that is gone keeps its place, without droplets.
    fn regroup(&mut self) {
        let AccountState { watched, listed, resources, .. } = &mut self.state;
        let groups = resources.groups();
        let id = |cluster: &ClusterState| Some(cluster.group.as_ref()?.id.clone());
        let mut places: BTreeMap<GroupId, usize> = watched.iter().filter_map(id).zip(0..).collect();
        let place = |group: &Group| {
            places.remove(&group.id).unwrap_or_else(|| {
                watched.push(state::watch(group.clone(), &self.timing, self.range));
                watched.len() - 1
            })
        };
        *listed = groups.iter().map(place).collect();
        let unlisted = places.iter().map(|(id, place)| (*place, resources.group(id)));
        for (place, group) in listed.iter().copied().zip(groups).chain(unlisted) {
            let ClusterState { spec, policy, group, .. } =
                state::watch(group, &self.timing, self.range);
            let cluster = &mut watched[place];
            (cluster.spec, cluster.policy, cluster.group, cluster.connection) =
                (spec, policy, group, ConnectionState::Live);
        }
    }

    /// Combines the groups with their metrics. Only the one with the focus gets a history and
    /// events.
    fn rebuild(&mut self) {
        let AccountState { watched, resources, gaps, .. } = &mut self.state;
        self.needs_publish = true;
        if resources.at == Timestamp::default() {
            return;
        }
        *gaps = self.listing_gaps.iter().chain(&self.metrics.gap).cloned().collect();
        let health = self.metrics.health(resources);
        for (index, cluster) in watched.iter_mut().enumerate() {
            let Some(group) = &cluster.group else { continue };
            let observation = self.metrics.observation(group, resources, &health);
            let findings = watched_findings(&observation, &cluster.spec, &cluster.policy);
            cluster.history = Arc::default();
            if self.focus == Some(index) {
                let memory = self.memories.entry(index).or_default();
                cluster.history = Arc::new(PastMetrics::new(
                    &self.metrics.samples(&observation, &memory.pool_history),
                    self.range,
                ));
                let situation = Situation {
                    observation: &observation,
                    spec: &cluster.spec,
                    policy: &cluster.policy,
                };
                for kind in memory.changes.find_watched(situation, &findings) {
                    event::record(cluster, observation.at, kind);
                }
            }
            (cluster.observation, cluster.findings) =
                (Some(Arc::new(observation)), Arc::new(findings));
        }
    }

    fn add_pool_history(&mut self, index: usize, history: Result<Vec<PoolEvent>, CloudError>) {
        let (memory, cluster) =
            (self.memories.entry(index).or_default(), &mut self.state.watched[index]);
        let mut report = |at, level, text| {
            event::record(cluster, at, EventKind::Finding { level, droplet: None, text })
        };
        match history {
            Ok(mut history) => {
                history.stable_sort();
                for event in
                    history.iter().filter(|event| memory.pool_history.binary_search(event).is_err())
                {
                    report(
                        event.at,
                        if event.has_failed { Level::Error } else { Level::Info },
                        event.to_string(),
                    );
                }
                memory.pool_history = history;
            }
            Err(error) => {
                report(
                    self.cloud.clock().now(),
                    Level::Info,
                    format!("Cannot read the history of the pool: {error}"),
                );
            }
        }
    }

    fn show_detail(&mut self, detail: Option<Arc<DropletDetail>>) {
        if let Some(index) = self.focus.filter(|_| detail.is_some()) {
            self.state.watched[index].detail = detail;
            self.needs_publish = true;
        }
    }
}
