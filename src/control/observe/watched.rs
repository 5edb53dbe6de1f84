//! The metrics of watched groups. Unlike a cluster, they decide nothing, so only what someone looks
//! at is read.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future;
use jiff::Timestamp;

use super::health::Checked;
use super::job::{self, Fetched, Job, Span};
use super::memory::MemoryTotals;
use super::schedule::DISK_STEPS;
use super::{Allowance, Gap, Samples, convert};
use crate::io::cloud::{CloudError, DynCloud, Usage, Window};
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, Group, Health, LoadBalancerId, Member, Metric, Observation,
    PoolEvent, Resources, Responses, Role, Scope, Source, Timing, elapsed,
};
use crate::util::sort::Sort;

/// The first window has at least this many steps, to tell a silent agent from a missing one.
const MIN_STEPS: u32 = 15;

/// What someone looks at, the most important first.
#[derive(Debug, Default)]
pub struct Interest {
    /// `None` stands for the health checks.
    pub balancers: Vec<(LoadBalancerId, Option<Metric>)>,
    pub droplets: Vec<(DropletId, Metric)>,
    /// How far back their history goes.
    pub range: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum SeriesKey {
    Balancer(LoadBalancerId, Option<Metric>),
    Droplet(DropletId, Metric),
}

/// When a series was last requested, and the period that is complete.
#[derive(Debug, Clone, Copy)]
struct Coverage {
    tried_at: Timestamp,
    known: Option<Window>,
}

/// Requests that are sent together.
pub struct MetricBatch {
    jobs: Vec<(SeriesKey, Window, Job)>,
    /// Whether something that is due had to be left out.
    pub is_cut_short: bool,
}

pub struct MetricResponses(Vec<(SeriesKey, Window, Job, Result<Fetched, CloudError>)>);

impl MetricBatch {
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    /// Sends all requests at once. The allowance keeps them few.
    pub async fn fetch(self, cloud: &dyn DynCloud) -> MetricResponses {
        let fetch = |(key, window, job)| async move {
            let response = job::fetch(cloud, &job).await;
            (key, window, job, response)
        };
        MetricResponses(future::join_all(self.jobs.into_iter().map(fetch)).await)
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
        let (coverage, droplets, balancers, memory) = Default::default();
        Self { timing, coverage, droplets, balancers, memory, gap: None }
    }

    /// Returns what is due, as far as it is allowed: first load balancers, then what was never
    /// read, then the oldest. `all` is the whole account.
    pub fn due(
        &mut self,
        interest: &Interest,
        all: &Observation,
        now: Timestamp,
        allowance: &mut Allowance,
        usage: Usage,
    ) -> MetricBatch {
        let balancers =
            interest.balancers.iter().map(|(id, metric)| SeriesKey::Balancer(id.clone(), *metric));
        let keys = balancers
            .chain(interest.droplets.iter().map(|(id, metric)| SeriesKey::Droplet(*id, *metric)));
        let is_forbidden = self.gap.as_ref().is_some_and(Gap::is_forbidden);
        let mut due: Vec<_> = keys
            .filter(|_| !is_forbidden)
            .filter_map(|key| Some((self.window(&key, interest.range, now)?, key)))
            .collect();
        let is_row = |key: &SeriesKey| matches!(key, SeriesKey::Droplet(..));
        due.stable_sort_by_key(|(_, key)| {
            (is_row(key), self.coverage.get(key).map(|coverage| coverage.tried_at))
        });
        let (count, mut requests) = (due.len(), 0.0);
        // One request for each size of droplet may be added below.
        let [for_new, for_updates] =
            [false, true].map(|is_update| allowance.available(usage, is_update) - 4.0);
        let mut chosen = Vec::new();
        for (window, key) in due {
            let Some(job) = job_for(&key, window) else { continue };
            requests += job.requests();
            if requests
                > if is_row(&key) && self.coverage.contains_key(&key) {
                    for_updates
                } else {
                    for_new
                }
            {
                break;
            }
            self.coverage
                .entry(key.clone())
                .or_insert(Coverage { tried_at: now, known: None })
                .tried_at = now;
            chosen.push(((key, window), job));
        }
        let (keys, mut jobs): (Vec<_>, Vec<_>) = chosen.into_iter().unzip();
        self.memory.request(&mut jobs, all);
        if !jobs.is_empty() {
            allowance.spend(jobs.iter().map(Job::requests).sum(), usage);
        }
        MetricBatch {
            is_cut_short: jobs.len() < count,
            jobs: keys
                .into_iter()
                .zip(jobs)
                .map(|((key, window), job)| (key, window, job))
                .collect(),
        }
    }

    fn window(&self, key: &SeriesKey, range: Duration, now: Timestamp) -> Option<Window> {
        let step = self.timing.metrics_step;
        let before = |at: Timestamp, time| at.checked_sub(time).unwrap_or(at);
        let is_disk = matches!(key, SeriesKey::Droplet(_, Metric::Disk));
        let start =
            before(now, if is_disk { step * MIN_STEPS } else { range.max(step * MIN_STEPS) });
        let start = match self.coverage.get(key) {
            None => start,
            Some(Coverage { known: Some(known), tried_at })
                if known.start > start && *tried_at <= known.end =>
            {
                start
            }
            Some(Coverage { known, tried_at }) => {
                let interval = if is_disk && known.is_some() { step * DISK_STEPS } else { step };
                // Rates need the sample before, and samples can be late.
                let continued = known
                    .filter(|known| known.start <= start)
                    .map_or(start, |known| before(known.end, step * 3).max(start));
                Some(continued).filter(|_| elapsed(*tried_at, now) >= interval)?
            }
        };
        // The API may count its steps from the start of the window.
        let step_s = i64::try_from(step.as_secs()).unwrap_or(i64::MAX).max(1);
        Some(Window {
            start: Timestamp::from_second(start.as_second().div_euclid(step_s) * step_s).ok()?,
            end: now,
        })
    }

    /// Stores responses, and forgets what is older than `range`.
    pub fn store(
        &mut self,
        MetricResponses(responses): MetricResponses,
        resources: &Resources,
        range: Duration,
    ) {
        self.gap = None;
        for (key, window, job, response) in responses {
            match (response, self.coverage.get_mut(&key)) {
                (Ok(fetched), Some(coverage)) => {
                    let start = coverage
                        .known
                        .filter(|known| known.end >= window.start)
                        .map_or(window.start, |known| known.start.min(window.start));
                    coverage.known = Some(Window { start, ..window });
                    self.add(&job, &fetched, resources, window.end);
                }
                // It was deleted a moment ago.
                (Err(error), _) if !error.is_not_found() => {
                    self.gap.get_or_insert(Gap { part: Gap::METRICS, error: Some(error) });
                }
                _ => {}
            }
        }
        let kept = range.max(self.timing.metrics_step * (MIN_STEPS + DISK_STEPS));
        let from = resources.at.checked_sub(kept).unwrap_or(resources.at);
        self.balancers
            .values_mut()
            .chain([&mut self.droplets])
            .for_each(|samples| samples.forget_before(from));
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
                    self.droplets.add_droplet(
                        *id,
                        *metric,
                        convert::droplet(*metric, fetched, &size),
                        now,
                    );
                }
            }
            Job::LoadBalancer { id, metric, .. } => {
                let samples = self.balancers.entry(id.clone()).or_default();
                match metric {
                    Metric::Errors => {
                        samples.add_responses(Responses::read(
                            fetched.balancer(),
                            &[],
                            self.timing.metrics_step,
                        ));
                    }
                    _ => samples.add_balancer(*metric, convert::load_balancer(*metric, fetched)),
                }
            }
            Job::Health { id, .. } => {
                let droplets: Vec<&Droplet> = resources.droplets.values().collect();
                self.balancers
                    .entry(id.clone())
                    .or_default()
                    .checks
                    .add(fetched.balancer(), &droplets);
            }
        }
    }

    /// Returns the results of all health checks that were read. A droplet that fails any of them is
    /// unhealthy.
    pub fn health(&self, resources: &Resources) -> BTreeMap<DropletId, Checked> {
        let of_pools = resources.pools.iter().flat_map(|pool| &pool.members);
        let of_pools = of_pools.map(|(id, health)| {
            (*id, Checked { health: *health, at: resources.at, failing_since: None })
        });
        let of_balancers = resources.balancers.iter().filter_map(|balancer| {
            let droplets: Vec<&Droplet> =
                balancer.members.iter().filter_map(|id| resources.droplets.get(id)).collect();
            // They may be read as rarely as other metrics.
            Some(self.balancers.get(&balancer.id)?.checks.latest(
                &droplets,
                resources.at,
                self.timing.metrics_step * 3,
            ))
        });
        let mut all: Vec<(DropletId, Checked)> = of_pools.chain(of_balancers.flatten()).collect();
        all.stable_sort_by_key(|(_, checked)| {
            (checked.health == Health::Unhealthy, checked.health == Health::Healthy)
        });
        all.into_iter().collect()
    }

    /// Returns a group as a cluster. All its running droplets count as serving, unless they fail a
    /// health check.
    pub fn observation(
        &self,
        group: &Group,
        resources: &Resources,
        health: &BTreeMap<DropletId, Checked>,
    ) -> Observation {
        let window = self.timing.metrics_window;
        let since =
            resources.at.checked_sub(self.timing.metrics_silent * 2).unwrap_or(resources.at);
        let member = |id: &DropletId| {
            // A droplet that has been off the screen for a long time counts as unread, not as
            // silent.
            let (checked, metrics_fetched_at) =
                (health.get(id), self.droplets.fetched_at(*id).filter(|at| *at >= since));
            Some(Member {
                health: checked.map_or(Health::Unknown, |checked| checked.health),
                failing_since: checked.and_then(|checked| checked.failing_since),
                is_sampled: metrics_fetched_at.is_some(),
                readings: self.droplets.droplet_means(*id, since, window),
                last_sample: self.droplets.last_agent_sample(*id),
                metrics_fetched_at,
                ..Member::new(resources.droplets.get(id)?.clone(), Role::Guest, true)
            })
        };
        let members = group.members.iter().filter_map(member).collect();
        let mut observation = Observation {
            members,
            load_balancer: group.balancer.clone(),
            ..Observation::empty(resources.at)
        };
        if let Some(samples) =
            group.balancer.as_ref().and_then(|balancer| self.balancers.get(&balancer.id))
        {
            observation.cluster_readings =
                samples.cluster_means(since, window, observation.serving().count());
            observation.responses.clone_from(&samples.responses);
        }
        observation
    }

    /// Returns the history of a group's metrics, and of its number of droplets.
    pub fn samples(&self, observation: &Observation, pool_history: &[PoolEvent]) -> Samples {
        let of_balancer = observation
            .load_balancer
            .as_ref()
            .and_then(|balancer| self.balancers.get(&balancer.id));
        let mut samples = of_balancer.cloned().unwrap_or_default();
        samples.copy_droplets(
            &self.droplets,
            observation.members.iter().map(|member| member.droplet.id),
        );
        let of_pool = || {
            pool_history
                .iter()
                .filter(|event| !event.has_failed)
                .map(|event| (event.at, event.to))
                .collect()
        };
        samples.add_past_serving_counts(
            of_balancer.map_or_else(of_pool, |known| known.checks.count_healthy()),
        );
        samples.record_serving_count(observation.at, observation.serving().count());
        samples
    }
}

fn job_for(key: &SeriesKey, window: Window) -> Option<Job> {
    let span = Span::Recent;
    Some(match key {
        SeriesKey::Balancer(id, None) => {
            Job::Health { id: id.clone(), window, span, serving: Vec::new() }
        }
        SeriesKey::Balancer(id, Some(metric)) => {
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
    /// Adds these metrics of the droplets that are running, one metric after the other.
    pub fn add_droplets(&mut self, resources: &Resources, ids: &[DropletId], metrics: &[Metric]) {
        let is_running = |id: &&DropletId| {
            resources.droplets.get(id).is_some_and(|it| it.status == DropletStatus::Active)
        };
        let metrics = metrics.iter().filter(|metric| metric.scope() == Scope::Droplet);
        for wanted in
            metrics.flat_map(|metric| ids.iter().filter(is_running).map(|id| (*id, *metric)))
        {
            if !self.droplets.contains(&wanted) {
                self.droplets.push(wanted);
            }
        }
    }

    /// Adds the health checks of a group's load balancer, and these metrics if it has them.
    pub fn add_balancer(&mut self, group: &Group, metrics: &[Metric]) {
        let Some(balancer) = group.balancer.as_ref().filter(|_| !group.members.is_empty()) else {
            return;
        };
        let metrics = metrics
            .iter()
            .filter(|metric| balancer.forwards_http && metric.scope() == Scope::LoadBalancer)
            .copied()
            .map(Some);
        self.balancers
            .extend([None].into_iter().chain(metrics).map(|metric| (balancer.id.clone(), metric)));
    }
}
