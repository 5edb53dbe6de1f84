//! The task that watches the account and its groups, while one of them has the focus. It has no
//! controller and no way to start an operation. `requests` decides what is read, and `state` has
//! what is published.
//!
//! A group is published as a `ClusterState`, so every page can show it. A group cannot be changed:
//! commands get no `Session` for it, and without a configuration the HTTP client only sends GET
//! requests. `observe::Allowance` limits how many of the visible droplets have their metrics
//! fetched.

mod requests;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

pub use state::{AccountOverview, AccountSetup};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::changes::Changes;
use super::cluster_task::resume_crash;
use super::detail_schedule::DetailSchedule;
use super::event;
use super::event::EventKind;
use super::outage::Outage;
use super::state::{AppState, ConnectionState, DropletDetail, PastMetrics};
use crate::control::backtest::savings::{NoEstimate, Savings};
use crate::control::next::Situation;
use crate::control::observe::{Allowance, Gap, MetricResponses, WatchedMetrics, listing_requests};
use crate::control::worker::command::Command;
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{DropletId, Group, GroupId, PoolEvent, Resources, Timing};
use crate::model::findings::{Level, Notice, WatchedProblems};

/// How often the task checks for due requests. It is also the shortest time between two batches of
/// metric requests, so that scrolling through the droplets causes few requests.
const TICK: Duration = Duration::from_secs(1);

/// The index of the whole account among the watched groups.
const WHOLE_ACCOUNT: usize = 0;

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
    /// The group's notices at the last refresh, so that each one is only reported once.
    notices: Vec<Notice>,
    pool_history: Vec<PoolEvent>,
    /// The size of the pool when its history was requested.
    pool_size: Option<usize>,
}

impl GroupMemory {
    /// Returns an event for each new notice about the droplets of an Autoscale Pool. All other
    /// events of a pool come from its history.
    fn find_unhealthy_members(&mut self, notices: &[Notice]) -> Vec<EventKind> {
        let known = mem::replace(&mut self.notices, notices.to_vec());
        let new = notices.iter().filter(|it| !it.findings.is_empty() && !known.contains(it));
        new.map(|it| EventKind::Finding {
            level: it.level,
            droplet: it.droplet,
            text: it.what.clone(),
        })
        .collect()
    }
}

pub(super) struct AccountTask {
    cloud: Arc<dyn Cloud>,
    publisher: watch::Sender<Arc<AppState>>,
    state: AccountOverview,
    needs_publish: bool,
    timing: Timing,
    /// The index that commands use for the whole account, which follows the configured clusters.
    /// Subtracting this offset from a command's index gives the index in `state.watched`.
    offset: usize,
    focus: Option<usize>,
    shown_droplets: Vec<DropletId>,
    shown_groups: Vec<usize>,
    /// Whether the interface has reported which rows it shows.
    knows_screen: bool,
    inspected: Option<DropletId>,
    range: Duration,
    metrics: WatchedMetrics,
    listing_gaps: Vec<Gap>,
    allowance: Allowance,
    jobs: JoinSet<AccountJob>,
    /// When the next listing and the next batch of metrics are due. `None` while that job runs.
    next_listing: Option<Instant>,
    next_batch: Option<Instant>,
    estimating: BTreeSet<GroupId>,
    memories: BTreeMap<usize, GroupMemory>,
    details: DetailSchedule,
    outage: Outage,
}

impl AccountTask {
    pub fn new(
        cloud: Arc<dyn Cloud>,
        publisher: watch::Sender<Arc<AppState>>,
        setup: AccountSetup,
        focus: Option<usize>,
    ) -> Self {
        let initial = Arc::clone(&publisher.borrow());
        // The groups of the account are numbered after the configured clusters.
        let offset = initial.clusters.len();
        let range = initial.cluster(offset).history.range;
        let now = Instant::now();

        Self {
            cloud,
            publisher,
            state: AccountOverview::new(&setup, range),
            needs_publish: false,
            offset,
            focus: focus.and_then(|index| index.checked_sub(offset)),
            shown_droplets: Vec::new(),
            shown_groups: Vec::new(),
            knows_screen: false,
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
            // Handle pending commands first, because they may change what has to be read.
            if commands.is_empty()
                && let Some(focus) = self.focus
            {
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
                Some(job) = self.jobs.join_next() => match job {
                    Ok(job) => self.handle_job(job),
                    Err(error) => resume_crash(error),
                },
                () = sleep(TICK), if self.focus.is_some() => {}
            }
        }
    }

    fn publish(&self) {
        self.publisher.send_modify(|state| {
            let state = Arc::make_mut(state);
            state.account = Some(Arc::new(self.state.clone()));
            state.usage = self.cloud.usage();
            state.clock_offset = self.cloud.clock().offset();
            state.generation += 1;
        });
    }

    /// Converts an index among all clusters to one among the watched groups.
    fn place_of(&self, cluster: usize) -> Option<usize> {
        let place = cluster.checked_sub(self.offset)?;
        (place < self.state.watched.len()).then_some(place)
    }

    fn watches(&self, cluster: usize) -> bool {
        self.place_of(cluster).is_some()
    }

    /// Handles the commands for watched groups, and ignores those for configured clusters.
    fn handle_command(&mut self, command: Command) {
        match command {
            Command::Focus { cluster } => {
                self.focus = self.place_of(cluster);
                self.rebuild();
            }
            Command::Show { droplets, groups } => {
                self.shown_groups =
                    groups.into_iter().filter_map(|group| self.place_of(group)).collect();
                self.shown_droplets = droplets;
                self.knows_screen = true;
            }
            Command::Refresh { cluster } if self.watches(cluster) => {
                if let Some(next_listing) = &mut self.next_listing {
                    *next_listing = Instant::now();
                }
                self.metrics.gap = None;
                self.state.savings.retain(|_, savings| savings.is_ok());
            }
            Command::Range { cluster, range } if self.watches(cluster) => {
                self.range = range;
                self.details.set_range(range);
            }
            Command::Inspect { cluster, droplet } if self.watches(cluster) => {
                self.inspected = droplet;
                let detail = self.details.inspect(droplet);
                self.show_detail(detail);
            }
            Command::ReportConfiguration { cluster, problem } if self.watches(cluster) => {
                self.state.warnings.push(problem.plain());
                self.needs_publish = true;
            }
            _ => {}
        }
    }

    fn handle_job(&mut self, job: AccountJob) {
        match job {
            AccountJob::Listed(Ok((resources, gaps))) => self.handle_listing(resources, gaps),
            AccountJob::Listed(Err(error)) => self.handle_listing_error(&error),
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

    fn handle_listing(&mut self, resources: Resources, gaps: Vec<Gap>) {
        let requests = listing_requests(&resources);
        self.allowance.spend(requests.into(), self.cloud.usage());
        // Each request adds half a poll interval, so that large accounts are listed less often.
        let interval = (self.timing.poll * requests / 2).max(self.min_listing_interval());
        self.next_listing = Some(Instant::now() + interval);
        self.outage.end(resources.at);

        self.state.resources = Arc::new(resources);
        self.listing_gaps = gaps;
        self.regroup();
    }

    fn handle_listing_error(&mut self, error: &CloudError) {
        let now = self.cloud.clock().now();
        let usage = self.cloud.usage();
        self.allowance.spend(listing_requests(&self.state.resources).into(), usage);

        let retry = self.outage.fail(error, now, usage, self.min_listing_interval());
        self.next_listing = Some(Instant::now() + retry.delay);
        for cluster in &mut self.state.watched {
            cluster.connection = ConnectionState::failing(error, &retry, now);
        }
    }

    fn min_listing_interval(&self) -> Duration {
        self.timing.poll * 2
    }

    /// Updates the groups from the latest listing. A group that no longer exists keeps its index,
    /// without any droplets.
    fn regroup(&mut self) {
        // Each listed group is removed from this map, which leaves the groups that no longer exist.
        let mut unlisted = self.places_by_group();

        self.state.listed.clear();
        for group in self.state.resources.groups() {
            let place = match unlisted.remove(&group.id) {
                Some(place) => place,
                None => self.add_group(group.clone()),
            };
            self.state.listed.push(place);
            self.update_group(place, group);
        }

        for (id, place) in unlisted {
            self.update_group(place, self.state.resources.group(&id));
        }
    }

    fn places_by_group(&self) -> BTreeMap<GroupId, usize> {
        let groups = self.state.watched.iter().filter_map(|cluster| cluster.group.as_ref());
        groups.enumerate().map(|(place, group)| (group.id.clone(), place)).collect()
    }

    /// Starts to watch a group, and returns its index.
    fn add_group(&mut self, group: Group) -> usize {
        self.state.watched.push(state::watch(group, &self.timing, self.range));
        self.state.watched.len() - 1
    }

    fn update_group(&mut self, place: usize, group: Group) {
        let updated = state::watch(group, &self.timing, self.range);
        let cluster = &mut self.state.watched[place];
        cluster.spec = updated.spec;
        cluster.policy = updated.policy;
        cluster.group = updated.group;
        cluster.connection = ConnectionState::Live;
    }

    /// Updates the state of each group from the latest listing and metrics. Only the group with the
    /// focus gets a history and events.
    fn rebuild(&mut self) {
        self.needs_publish = true;
        if !self.state.was_listed() {
            return;
        }

        let AccountOverview { watched, resources, gaps, .. } = &mut self.state;
        *gaps = self.listing_gaps.iter().chain(&self.metrics.gap).cloned().collect();
        let health = self.metrics.health(resources);

        let mut group_errors = Vec::new();
        for (index, cluster) in watched.iter_mut().enumerate() {
            let Some(group) = &cluster.group else { continue };
            let observation = self.metrics.observation(group, resources, &health);
            let WatchedProblems { findings, notices } = WatchedProblems::find(
                group,
                resources,
                &observation,
                &cluster.spec,
                &cluster.policy,
            );
            group_errors.extend(Notice::of_group_errors(group, &findings));

            if self.focus == Some(index) {
                let memory = self.memories.entry(index).or_default();
                let samples = self.metrics.samples(&observation, &memory.pool_history);
                cluster.history = Arc::new(PastMetrics::new(&samples, self.range));

                let situation = Situation {
                    observation: &observation,
                    spec: &cluster.spec,
                    policy: &cluster.policy,
                };
                for event in memory.changes.find_watched(situation, &findings) {
                    event::record(cluster, observation.at, event);
                }
                for event in memory.find_unhealthy_members(&notices) {
                    event::record(cluster, observation.at, event);
                }
            } else {
                cluster.history = Arc::default();
            }

            cluster.report_on_group(observation, WatchedProblems { findings, notices });
        }
        if let Some(report) = &mut watched[WHOLE_ACCOUNT].group_report {
            Arc::make_mut(&mut report.notices).extend(group_errors);
        }
    }

    fn add_pool_history(&mut self, index: usize, history: Result<Vec<PoolEvent>, CloudError>) {
        let memory = self.memories.entry(index).or_default();
        let cluster = &mut self.state.watched[index];
        let mut history = match history {
            Ok(history) => history,
            Err(error) => {
                let text = format!("Cannot read the history of the pool: {error}");
                let kind =
                    EventKind::Finding { level: Level::Info, droplet: None, text: text.into() };
                event::record(cluster, self.cloud.clock().now(), kind);
                return;
            }
        };

        history.sort();
        for entry in &history {
            let is_known = memory.pool_history.binary_search(entry).is_ok();
            if is_known {
                continue;
            }
            let level = if entry.has_failed { Level::Error } else { Level::Info };
            let kind = EventKind::Finding { level, droplet: None, text: entry.to_string().into() };
            event::record(cluster, entry.at, kind);
        }
        memory.pool_history = history;
    }

    fn show_detail(&mut self, detail: Option<Arc<DropletDetail>>) {
        if detail.is_some()
            && let Some(index) = self.focus
        {
            self.state.watched[index].detail = detail;
            self.needs_publish = true;
        }
    }
}
