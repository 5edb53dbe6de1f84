//! The metrics of watched groups. No decision depends on them, so only the metrics on the screen
//! are fetched, and the errors of the other load balancers.
//!
//! With more than 64 load balancers, reading all of them takes so long that their errors are unknown
//! for a part of the time.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future;
use jiff::Timestamp;

use crate::control::observe::fetch::job::{self, Fetched, Job, Span};
use crate::control::observe::fetch::schedule::{DISK_STEPS, before};
use crate::control::observe::health::Checked;
use crate::control::observe::metrics::convert;
use crate::control::observe::metrics::memory::MemoryTotals;
use crate::control::observe::{Allowance, Gap, Samples};
use crate::io::cloud::{Cloud, CloudError, Usage, Window};
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, Group, Health, LoadBalancerId, Member, Metric, Observation,
    PoolEvent, Resources, Responses, Role, Scope, Source, Timing, elapsed,
};
use crate::model::policy::LASTING_SAMPLES;

/// The first window has at least this many steps, to tell a silent agent from a missing one.
const MIN_STEPS: u32 = 15;

/// The requests that a batch leaves for the total memory, which takes one for each size of droplet.
const MEMORY_REQUESTS: f64 = 4.0;

/// How many load balancer series have priority in each step, once for those on the screen and once
/// for those off it. A higher number would leave no requests for the droplets.
const BALANCER_SERIES_PER_STEP: usize = 16;

/// After this many steps, the errors of a load balancer must be read again. Much later, they would be
/// too old to count.
const MAX_WAITING_STEPS: u32 = 4;

/// The rate of requests from which a load balancer without droplets has more than scanners.
const VISITORS_PER_SECOND: f64 = 1.0;

/// The series that the screen needs, the most important first.
#[derive(Debug, Default)]
pub struct Interest {
    series: Vec<SeriesKey>,
    /// The errors of the load balancers that are not on the screen.
    off_screen: Vec<SeriesKey>,
    /// How much history is fetched.
    pub range: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum SeriesKey {
    Health(LoadBalancerId),
    Balancer(LoadBalancerId, Metric),
    Droplet(DropletId, Metric),
}

impl SeriesKey {
    fn is_of_droplet(&self) -> bool {
        matches!(self, Self::Droplet(..))
    }
}

struct SeriesRequest {
    key: SeriesKey,
    window: Window,
    job: Job,
    /// Whether the request has priority: its load balancer is on the screen, or is overdue.
    is_urgent: bool,
}

struct SeriesResponse {
    request: SeriesRequest,
    result: Result<Fetched, CloudError>,
}

/// When a series was last requested, and the period that is complete.
#[derive(Debug, Clone, Copy)]
struct Coverage {
    tried_at: Timestamp,
    known: Option<Window>,
}

impl Coverage {
    /// Extends the known period by a fetched window, or replaces it if there is a gap between them.
    fn add(&mut self, window: Window) {
        let start = match self.known {
            Some(known) if known.end >= window.start => known.start.min(window.start),
            _ => window.start,
        };
        self.known = Some(Window { start, end: window.end });
    }
}

/// Requests that are sent together.
pub struct MetricBatch {
    requests: Vec<SeriesRequest>,
    /// Whether something that is due had to be left out.
    pub is_cut_short: bool,
}

pub struct MetricResponses(Vec<SeriesResponse>);

impl MetricBatch {
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Sends all requests at once. The allowance keeps them few.
    pub async fn fetch(self, cloud: &dyn Cloud) -> MetricResponses {
        let responses = self.requests.into_iter().map(|request| async move {
            let result = job::fetch(cloud, &request.job).await;
            SeriesResponse { request, result }
        });
        MetricResponses(future::join_all(responses).await)
    }
}

/// The samples of an account, and when they are due again.
pub struct WatchedMetrics {
    timing: Timing,
    coverage: BTreeMap<SeriesKey, Coverage>,
    droplets: Samples,
    balancers: BTreeMap<LoadBalancerId, Samples>,
    memory: MemoryTotals,
    /// The failure of the last batch. If a scope is missing, nothing is requested until this is
    /// cleared.
    pub gap: Option<Gap>,
}

impl WatchedMetrics {
    pub fn new(timing: Timing) -> Self {
        Self {
            timing,
            coverage: BTreeMap::new(),
            droplets: Samples::default(),
            balancers: BTreeMap::new(),
            memory: MemoryTotals::default(),
            gap: None,
        }
    }

    /// Returns what is due, as far as it is allowed: first the load balancers on the screen, then
    /// what was never read, then the oldest. `all` is the whole account.
    pub fn due(
        &mut self,
        interest: &Interest,
        all: &Observation,
        now: Timestamp,
        allowance: &mut Allowance,
        usage: Usage,
    ) -> MetricBatch {
        if self.gap.as_ref().is_some_and(Gap::is_forbidden) {
            return MetricBatch { requests: Vec::new(), is_cut_short: false };
        }

        let due = self.due_requests(interest, now);
        let due_count = due.len();
        let mut requests = self.select_allowed(due, now, allowance, usage);
        self.memory.request(requests.iter_mut().map(|request| &mut request.job), all);

        if !requests.is_empty() {
            allowance.spend(requests.iter().map(|request| request.job.requests()).sum(), usage);
        }
        MetricBatch { is_cut_short: requests.len() < due_count, requests }
    }

    fn due_requests(&self, interest: &Interest, now: Timestamp) -> Vec<SeriesRequest> {
        let balancer_series = interest.series.iter().filter(|key| !key.is_of_droplet());
        let balancer_steps = steps_for(balancer_series.count()).min(MAX_WAITING_STEPS);
        let longest_wait =
            self.timing.metrics_step * steps_for(interest.off_screen.len()).max(MAX_WAITING_STEPS);

        let mut due = Vec::new();
        let mut add_if_due = |key: &SeriesKey, steps, is_urgent| {
            if let Some(window) = self.window(key, interest.range, steps, now)
                && let Some(job) = job_for(key, window)
            {
                due.push(SeriesRequest { key: key.clone(), window, job, is_urgent });
            }
        };
        for key in &interest.series {
            let is_urgent = !key.is_of_droplet();
            add_if_due(key, if is_urgent { balancer_steps } else { 1 }, is_urgent);
        }
        for key in &interest.off_screen {
            let coverage = self.coverage.get(key);
            let is_overdue = coverage.is_some_and(|it| elapsed(it.tried_at, now) >= longest_wait);
            add_if_due(key, 1, is_overdue);
        }

        due.sort_by_cached_key(|request| {
            let tried_at = self.coverage.get(&request.key).map(|coverage| coverage.tried_at);
            (!request.is_urgent, tried_at)
        });
        due
    }

    /// Returns the first requests, as far as the allowance goes, and marks them as tried.
    fn select_allowed(
        &mut self,
        due: Vec<SeriesRequest>,
        now: Timestamp,
        allowance: &Allowance,
        usage: Usage,
    ) -> Vec<SeriesRequest> {
        let limit_for_new = allowance.available(usage) - MEMORY_REQUESTS;
        let limit_for_updates = allowance.available_for_updates(usage) - MEMORY_REQUESTS;

        let mut allowed = Vec::new();
        let mut cost = 0.0;
        for request in due {
            let is_update = !request.is_urgent && self.coverage.contains_key(&request.key);
            let limit = if is_update { limit_for_updates } else { limit_for_new };
            cost += request.job.requests();
            if cost > limit {
                break;
            }

            let known = self.coverage.get(&request.key).and_then(|coverage| coverage.known);
            self.coverage.insert(request.key.clone(), Coverage { tried_at: now, known });
            allowed.push(request);
        }
        allowed
    }

    /// Returns the window to fetch, if a series that is read once in this many steps is due.
    fn window(
        &self,
        key: &SeriesKey,
        range: Duration,
        steps: u32,
        now: Timestamp,
    ) -> Option<Window> {
        let start = self.due_start(key, range, steps, now)?;

        // The API may count its steps from the start of the window.
        let unit_s = i64::try_from(self.timing.metrics_step.as_secs()).unwrap_or(i64::MAX).max(1);
        let aligned = Timestamp::from_second(start.as_second().div_euclid(unit_s) * unit_s).ok()?;
        Some(Window { start: aligned, end: now })
    }

    fn due_start(
        &self,
        key: &SeriesKey,
        range: Duration,
        steps: u32,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let step = self.timing.metrics_step;
        let is_disk = matches!(key, SeriesKey::Droplet(_, Metric::Disk));
        let length = if is_disk { step * MIN_STEPS } else { range.max(step * MIN_STEPS) };
        let full_start = before(now, length);

        let Some(coverage) = self.coverage.get(key) else { return Some(full_start) };
        let since_attempt = elapsed(coverage.tried_at, now);
        let Some(known) = coverage.known else {
            // All attempts have failed so far.
            return (since_attempt >= step).then_some(full_start);
        };

        let interval = if is_disk { step * DISK_STEPS } else { step * steps };
        let is_due = since_attempt >= interval;
        if known.start > full_start {
            // A longer history is fetched at once, unless the last attempt has failed.
            let has_succeeded = coverage.tried_at <= known.end;
            return (has_succeeded || is_due).then_some(full_start);
        }

        let continued_start =
            before(known.end, self.timing.longest_sample_delay() + step).max(full_start);
        is_due.then_some(continued_start)
    }

    /// Stores responses, and forgets what is older than `range`.
    pub fn store(
        &mut self,
        MetricResponses(responses): MetricResponses,
        resources: &Resources,
        range: Duration,
    ) {
        self.gap = None;
        for SeriesResponse { request, result } in responses {
            match result {
                Ok(fetched) => {
                    let Some(coverage) = self.coverage.get_mut(&request.key) else { continue };
                    coverage.add(request.window);
                    self.add(&request.job, &fetched, resources, request.window.end);
                }
                // The droplet or load balancer was deleted a moment ago.
                Err(error) if error.is_not_found() => {}
                Err(error) => {
                    if self.gap.is_none() {
                        self.gap = Some(Gap { part: Gap::METRICS, error: Some(error) });
                    }
                }
            }
        }

        let kept = range.max(self.timing.metrics_step * (MIN_STEPS + DISK_STEPS));
        self.forget_before(before(resources.at, kept));
    }

    fn forget_before(&mut self, from: Timestamp) {
        for samples in self.balancers.values_mut() {
            samples.forget_before(from);
        }
        self.droplets.forget_before(from);

        self.coverage.retain(|_, coverage| coverage.tried_at >= from);
        for known in self.coverage.values_mut().filter_map(|coverage| coverage.known.as_mut()) {
            known.start = known.start.max(from);
        }
    }

    fn add(&mut self, job: &Job, fetched: &Fetched, resources: &Resources, now: Timestamp) {
        match job {
            Job::Droplet { id, metrics, .. } => {
                let Some(droplet) = resources.droplets.get(id) else { return };
                self.memory.add(&droplet.size, fetched);
                let size = self.memory.reported(&droplet.size);
                for metric in metrics {
                    let values = convert::droplet(*metric, fetched, &size);
                    self.droplets.add_droplet(*id, *metric, values, now);
                }
            }
            Job::LoadBalancer { id, metric, .. } => {
                let samples = self.balancers.entry(id.clone()).or_default();
                match metric {
                    Metric::Errors => {
                        let step = self.timing.metrics_step;
                        samples.add_responses(Responses::read(fetched.balancer(), &[], step));
                    }
                    _ => samples.add_balancer(*metric, convert::load_balancer(*metric, fetched)),
                }
            }
            Job::Health { id, .. } => {
                let droplets: Vec<&Droplet> = resources.droplets.values().collect();
                let samples = self.balancers.entry(id.clone()).or_default();
                samples.checks.add(fetched.balancer(), &droplets);
            }
        }
    }

    /// Returns the results of all health checks that were read. A droplet that fails any of them is
    /// unhealthy.
    pub fn health(&self, resources: &Resources) -> BTreeMap<DropletId, Checked> {
        let mut results = Vec::new();
        for (id, member) in resources.pools.iter().flat_map(|pool| &pool.members) {
            results.push((
                *id,
                Checked {
                    health: member.health,
                    at: resources.at,
                    failing_since: None,
                    is_unsteady: false,
                },
            ));
        }

        // Results count for longer here, because they may be read as rarely as other metrics.
        let step = self.timing.metrics_step * 3 / 2;
        for balancer in &resources.balancers {
            let Some(samples) = self.balancers.get(&balancer.id) else { continue };
            let droplets: Vec<&Droplet> =
                balancer.members.iter().filter_map(|id| resources.droplets.get(id)).collect();
            results.extend(samples.checks.latest(&droplets, resources.at, step));
        }

        // The map keeps the last result of each droplet, so failures have to come last.
        results.sort_by_key(|(_, checked)| match checked.health {
            Health::Unknown => 0,
            Health::Healthy => 1,
            Health::Unhealthy => 2,
        });
        results.into_iter().collect()
    }

    /// Returns a group as a cluster. All its running droplets count as serving, unless they fail a
    /// health check.
    pub fn observation(
        &self,
        group: &Group,
        resources: &Resources,
        health: &BTreeMap<DropletId, Checked>,
    ) -> Observation {
        let since = before(resources.at, self.timing.metrics_silent * 2);
        let members = group
            .members
            .iter()
            .filter_map(|id| resources.droplets.get(id))
            .map(|droplet| self.member(droplet, health.get(&droplet.id), since))
            .collect();
        let mut observation = Observation {
            members,
            load_balancer: group.balancer.clone(),
            ..Observation::empty(resources.at)
        };

        if let Some(samples) = self.balancer_samples(&observation) {
            let serving = observation.serving().count();
            observation.cluster_readings =
                samples.cluster_means(since, self.timing.metrics_window, serving);
            observation.responses.clone_from(&samples.responses);
        }
        if self.is_forgotten_balancer(&observation) {
            observation.responses = Some(Vec::new());
        }
        observation
    }

    /// Returns true for a load balancer with neither droplets nor visitors. It answers scanners with
    /// errors, which are no outage.
    fn is_forgotten_balancer(&self, observation: &Observation) -> bool {
        let Some(balancer) = &observation.load_balancer else { return false };
        let Some(recent) = observation.recent_responses(&self.timing) else { return false };

        let least = VISITORS_PER_SECOND * self.timing.metrics_step.as_secs_f64();
        let has_visitors =
            recent.iter().filter(|step| step.all >= least).count() >= LASTING_SAMPLES;
        balancer.members.is_empty() && observation.members.is_empty() && !has_visitors
    }

    fn member(&self, droplet: &Droplet, checked: Option<&Checked>, since: Timestamp) -> Member {
        // A droplet that has been off the screen for a long time counts as unread, not as silent.
        let metrics_fetched_at = self.droplets.fetched_at(droplet.id).filter(|at| *at >= since);
        let is_attached = true;

        Member {
            health: checked.map_or(Health::Unknown, |checked| checked.health),
            failing_since: checked.and_then(|checked| checked.failing_since),
            is_sampled: metrics_fetched_at.is_some(),
            readings: self.droplets.droplet_means(droplet.id, since, self.timing.metrics_window),
            last_sample: self.droplets.last_agent_sample(droplet.id),
            metrics_fetched_at,
            ..Member::new(droplet.clone(), Role::Guest, is_attached)
        }
    }

    fn balancer_samples(&self, observation: &Observation) -> Option<&Samples> {
        self.balancers.get(&observation.load_balancer.as_ref()?.id)
    }

    /// Returns the history of a group's metrics, and of its number of droplets.
    pub fn samples(&self, observation: &Observation, pool_history: &[PoolEvent]) -> Samples {
        let balancer_samples = self.balancer_samples(observation);
        let mut samples = balancer_samples.cloned().unwrap_or_default();
        let ids = observation.members.iter().map(|member| member.droplet.id);
        samples.copy_droplets(&self.droplets, ids);

        let past_counts = if let Some(balancer_samples) = balancer_samples {
            balancer_samples.checks.count_healthy()
        } else {
            let events = pool_history.iter().filter(|event| !event.has_failed);
            events.map(|event| (event.at, event.to)).collect()
        };
        samples.add_past_serving_counts(past_counts);
        samples.record_serving_count(observation.at, observation.serving().count());
        samples
    }
}

/// Returns how many steps it takes to read this many series of load balancers.
fn steps_for(series_count: usize) -> u32 {
    u32::try_from(series_count.div_ceil(BALANCER_SERIES_PER_STEP)).unwrap_or(u32::MAX)
}

fn job_for(key: &SeriesKey, window: Window) -> Option<Job> {
    let span = Span::Recent;
    Some(match key {
        SeriesKey::Health(id) => Job::Health { id: id.clone(), window, span, serving: Vec::new() },
        SeriesKey::Balancer(id, metric) => {
            let Source::LoadBalancer([series, ..]) = metric.source() else { return None };
            Job::LoadBalancer { id: id.clone(), metric: *metric, series: *series, window, span }
        }
        SeriesKey::Droplet(id, metric) => {
            let Source::Droplet(series) = metric.source() else { return None };
            // All metrics of the same series come with one request.
            let metrics =
                Metric::ALL.into_iter().filter(|other| other.source() == metric.source()).collect();
            Job::Droplet { id: *id, metrics, series, window, span }
        }
    })
}

impl Interest {
    pub fn new(range: Duration) -> Self {
        Self { range, ..Self::default() }
    }

    /// Adds these metrics of the droplets that are running, one metric after the other.
    pub fn add_droplets(&mut self, resources: &Resources, ids: &[DropletId], metrics: &[Metric]) {
        for metric in metrics.iter().filter(|metric| metric.scope() == Scope::Droplet) {
            for droplet in ids.iter().filter_map(|id| resources.droplets.get(id)) {
                let key = SeriesKey::Droplet(droplet.id, *metric);
                if droplet.status == DropletStatus::Active && !self.series.contains(&key) {
                    self.series.push(key);
                }
            }
        }
    }

    /// Adds the errors of a load balancer that is not on the screen, so that its outage is noticed.
    pub fn add_off_screen(&mut self, group: &Group) {
        if let Some(balancer) = &group.balancer
            && group.counts_responses()
        {
            self.off_screen.push(SeriesKey::Balancer(balancer.id.clone(), Metric::Errors));
        }
    }

    /// Adds the health checks of a group's load balancer, and these metrics if it has them.
    pub fn add_balancer(&mut self, group: &Group, metrics: &[Metric]) {
        let Some(balancer) = &group.balancer else { return };
        if !group.members.is_empty() {
            self.series.push(SeriesKey::Health(balancer.id.clone()));
        }
        if group.counts_responses() {
            for metric in metrics.iter().filter(|metric| metric.scope() == Scope::LoadBalancer) {
                self.series.push(SeriesKey::Balancer(balancer.id.clone(), *metric));
            }
        }
    }
}
