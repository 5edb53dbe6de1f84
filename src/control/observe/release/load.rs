//! Reads the CPU usage by which a release is paced and judged, where autoscaling does not read it
//! anyway.

use std::collections::BTreeMap;

use futures::future;
use jiff::Timestamp;

use crate::control::observe::Samples;
use crate::control::observe::fetch::job::{self, Job, Span};
use crate::control::observe::fetch::schedule::before;
use crate::control::observe::health::OUTAGE_PATIENCE;
use crate::control::observe::metrics::{convert, load};
use crate::io::cloud::{Cloud, CloudError, Window};
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, DropletSeries, LoadBalancerSeries, LoadSample, Member, Metric,
    Observation, Reading, ReleaseState, Sample, elapsed,
};
use crate::model::policy::Policy;
use crate::model::policy::evidence::levels::BUSY_PERCENT;
use crate::model::policy::rule::target::LOOKBACK_STEPS;
use crate::model::release::Rollout;

/// How many droplets are sampled, so that a long release leaves API requests for scaling.
const MOST_DROPLETS: usize = 8;

/// If two sampled droplets of a large cluster would stay below this CPU usage, the others are not
/// read. That saves the API requests that limit the speed of such a release.
const SURELY_CALM_PERCENT: f64 = BUSY_PERCENT;

/// Reads and caches the CPU usage for a release. Operations get a copy, so that they plan with the
/// same load that triggered them.
#[derive(Debug, Clone, Default)]
pub struct ReleaseLoadReader {
    last: Option<CpuUsage>,
    calm_at: Option<Timestamp>,
    failing_since: Option<Timestamp>,
}

#[derive(Debug, Clone)]
struct CpuUsage {
    read_at: Timestamp,
    history: Vec<LoadSample>,
    readings: BTreeMap<DropletId, Reading>,
}

impl ReleaseLoadReader {
    /// Adds the CPU usage to an observation if the release depends on it. A temporary error fails
    /// this call at first. If the error lasts, the release continues without the CPU usage.
    pub async fn fill_in(
        &mut self,
        cloud: &dyn Cloud,
        observation: &mut Observation,
        spec: &ClusterSpec,
    ) -> Result<(), CloudError> {
        let now = observation.at;
        if observation.history.iter().any(|sample| sample.values.contains_key(&Metric::Cpu)) {
            self.last = Some(CpuUsage::of(observation));
            return Ok(());
        }

        let policy = Policy::default();
        let Some(rollout) = Rollout::running(observation, spec, &policy) else { return Ok(()) };
        if !rollout.depends_on_load() {
            return Ok(());
        }

        let interval = spec.timing.metrics_step / 2;
        let is_large = observation.serving().count() > MOST_DROPLETS;
        if self.last.is_none() && is_large && !rollout.has_worse_responses() {
            if self.calm_at.is_some_and(|at| elapsed(at, now) < interval) {
                return Ok(());
            }
            if is_surely_calm(cloud, observation, spec).await {
                self.calm_at = Some(now);
                return Ok(());
            }
        }

        if self.last.as_ref().is_none_or(|last| elapsed(last.read_at, now) >= interval) {
            match read(cloud, observation, spec).await {
                Ok(usage) => *self = Self { last: Some(usage), ..Self::default() },
                Err(error) => self.tolerate(error, now)?,
            }
        }
        if let Some(usage) = &self.last {
            usage.add_to(observation);
        }
        Ok(())
    }

    fn tolerate(&mut self, error: CloudError, now: Timestamp) -> Result<(), CloudError> {
        let failing_since = *self.failing_since.get_or_insert(now);
        if error.is_transient() && elapsed(failing_since, now) < OUTAGE_PATIENCE {
            return Err(error);
        }
        Ok(())
    }
}

impl CpuUsage {
    fn of(observation: &Observation) -> Self {
        let reading = |it: &Member| Some((it.droplet.id, *it.readings.get(&Metric::Cpu)?));
        Self {
            read_at: observation.at,
            history: observation.history.clone(),
            readings: observation.members.iter().filter_map(reading).collect(),
        }
    }

    /// Adds the CPU usage to an observation, and keeps the other samples, which autoscaling needs.
    fn add_to(&self, observation: &mut Observation) {
        for member in &mut observation.members {
            if let Some(reading) = self.readings.get(&member.droplet.id) {
                member.readings.entry(Metric::Cpu).or_insert(*reading);
            }
        }

        if observation.history.is_empty() {
            observation.history.clone_from(&self.history);
            return;
        }
        for sample in &mut observation.history {
            if let Some(same) = self.history.iter().find(|other| other.at == sample.at)
                && let Some(cpu) = same.values.get(&Metric::Cpu)
            {
                sample.values.insert(Metric::Cpu, *cpu);
            }
        }
    }
}

async fn read(
    cloud: &dyn Cloud,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Result<CpuUsage, CloudError> {
    let now = observation.at;
    let step = spec.timing.metrics_step;
    let window = Window { start: before(now, step * LOOKBACK_STEPS), end: now };
    let chosen = Observation { members: choose(observation), ..observation.clone() };
    let droplets: Vec<&Droplet> = chosen.members.iter().map(|member| &member.droplet).collect();

    // The health checks tell how many droplets have shared the load at each time.
    let mut samples = Samples::default();
    if let Some(balancer) = &observation.load_balancer {
        let series = LoadBalancerSeries::HealthChecks;
        let checks = cloud.load_balancer_series(&balancer.id, series, window).await?;
        samples.checks.add(&checks, &droplets);
    }

    let reads = droplets.iter().map(|droplet| read_cpu(cloud, droplet, window));
    let mut readings = BTreeMap::new();
    for (droplet, usage) in droplets.iter().zip(future::try_join_all(reads).await?) {
        if let Some(newest) = usage.last() {
            readings.insert(droplet.id, Reading { value: newest.value, at: newest.at });
        }
        samples.add_droplet(droplet.id, Metric::Cpu, usage, now);
    }

    let history = load::calculate(&chosen, &samples, &[], &[Metric::Cpu], step, window);
    Ok(CpuUsage { read_at: now, history, readings })
}

/// Returns true if the oldest and the newest droplet, which represent both versions, would have
/// plenty of spare CPU without the droplets that the release is replacing.
async fn is_surely_calm(cloud: &dyn Cloud, observation: &Observation, spec: &ClusterSpec) -> bool {
    let now = observation.at;
    let window = Window { start: before(now, spec.timing.metrics_step * 3), end: now };
    let serving = observation.serving().count();
    let remaining = serving.saturating_sub(observation.replacements().count());
    let limit_percent = SURELY_CALM_PERCENT * remaining as f64 / serving as f64;

    let oldest = observation.serving().next();
    let newest = observation.replacements().last().or_else(|| observation.serving().last());
    for member in oldest.into_iter().chain(newest) {
        let Ok(usage) = read_cpu(cloud, &member.droplet, window).await else { return false };
        if usage.last().is_none_or(|sample| sample.value >= limit_percent) {
            return false;
        }
    }
    true
}

pub(crate) async fn read_cpu(
    cloud: &dyn Cloud,
    droplet: &Droplet,
    window: Window,
) -> Result<Vec<Sample>, CloudError> {
    let job = Job::Droplet {
        id: droplet.id,
        metrics: Vec::new(),
        series: &[DropletSeries::Cpu],
        window,
        span: Span::Recent,
    };
    let fetched = job::fetch(cloud, &job).await?;
    Ok(convert::droplet(Metric::Cpu, &fetched, &droplet.size))
}

/// Returns serving droplets of all ages. The old ones know the load before the release, and a canary
/// shows what the new version needs.
fn choose(observation: &Observation) -> Vec<Member> {
    let distance = observation.serving().count().div_ceil(MOST_DROPLETS).max(1);
    let is_at_canary =
        observation.release.as_ref().is_some_and(|it| it.state == ReleaseState::Trial);

    let mut chosen = Vec::new();
    for (index, member) in observation.serving().enumerate() {
        if index % distance == 0 || (is_at_canary && member.replaces.is_some()) {
            chosen.push(Member { is_sampled: true, ..member.clone() });
        }
    }
    chosen
}
