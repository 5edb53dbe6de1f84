//! Reads a cluster with as few requests as possible. Droplets and load balancer are read at each refresh, metrics only when
//! the API can have new samples, and names are looked up rarely. Independent requests run in parallel.
//!
//! `schedule` decides which metrics are due, and `sampling` for which droplets. `job` fetches them, `convert` turns the API's
//! series into metrics, and `samples` keeps them. `health` reads the health checks, `history` calculates the past load.
//! `resolve` finds the resources that the configuration names, and `budget` limits how often detail pages are updated.
//!
//! `account` lists a whole account, `watched` reads the metrics of its groups, and `allowance` limits the requests of both.

mod account;
mod account_tags;
mod allowance;
mod assemble;
mod budget;
mod convert;
mod creation;
pub(crate) mod health;
mod history;
mod job;
mod memory;
mod past;
mod resolve;
mod samples;
mod sampling;
mod schedule;
mod trial;
mod watched;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{self, OptionFuture};
use futures::stream::{self, StreamExt};
use jiff::Timestamp;

use crate::cloud::{Cloud, CloudError, Window};
use crate::cluster::{
    ClusterSpec, Droplet, DropletId, Health, LoadSample, LostTags, Member, Metric, Observation, Problem, Reading,
    Responses, Role, Scope, Series, elapsed, legacy,
};
use crate::policy::FORECAST_RANGE;
use crate::policy::target::LOOKBACK_STEPS;

pub(crate) use account::{Gap, listing_requests, read_account};
use account_tags::AccountTags;
pub(crate) use allowance::Allowance;
use assemble::{assemble, read_release};
pub use budget::{detail_interval, steps_per_reading};
use creation::CreationTime;
use health::{Checked, HealthChecks};
use job::{Fetched, Job, Span};
use memory::MemoryTotals;
pub use past::{Capacity, PastTraffic, read_past_traffic};
use resolve::NameCache;
pub use resolve::find_image;
pub use samples::Samples;
use schedule::FetchSchedule;
use trial::TrialReader;
pub(crate) use watched::{Interest, MetricResponses, WatchedMetrics};

/// Requests for metrics that run in parallel. With fewer, the first refresh of a cluster would take many round trips.
const PARALLEL_REQUESTS: usize = 48;

/// How often clones are searched for that only a tag of the first release leads to.
const LEGACY_SEARCH_INTERVAL: Duration = Duration::from_secs(3600);

/// The metrics to fetch.
#[derive(Debug, Clone, Default)]
pub struct MetricSelection {
    /// Metrics that decisions depend on.
    pub essential: Vec<Metric>,
    /// Metrics that are only displayed. They are fetched as far as the request budget allows.
    pub shown: Vec<Metric>,
    /// How much history is fetched and kept.
    pub range: Duration,
    /// How much history of the health checks is fetched.
    pub health_range: Duration,
    /// Whether to read the requests of the last two weeks.
    pub has_forecast: bool,
}

/// Reads one cluster repeatedly.
pub struct Observer<C> {
    cloud: Arc<C>,
    spec: Arc<ClusterSpec>,
    selection: MetricSelection,
    names: NameCache,
    tags: AccountTags,
    base: Option<DropletId>,
    /// Whether the list of droplets may take several requests. At first that is unknown.
    is_large: bool,
    next_legacy_search: Option<Timestamp>,
    creation_time: CreationTime,
    schedule: FetchSchedule,
    samples: Samples,
    /// The requests per second of the last two weeks, for the forecast.
    requests: Arc<Series>,
    memory: MemoryTotals,
    health: BTreeMap<DropletId, Checked>,
    /// Whether the last health checks named none of the droplets.
    is_health_unknown: bool,
    trial: TrialReader,
}

impl<C: Cloud> Observer<C> {
    /// An observer of this cluster.
    #[must_use]
    pub fn new(cloud: Arc<C>, spec: Arc<ClusterSpec>, selection: MetricSelection) -> Self {
        Self {
            cloud,
            spec,
            schedule: FetchSchedule::default(),
            samples: Samples::default(),
            requests: Arc::default(),
            memory: MemoryTotals::default(),
            names: NameCache::default(),
            tags: AccountTags::default(),
            base: None,
            is_large: true,
            next_legacy_search: None,
            creation_time: CreationTime::default(),
            health: BTreeMap::new(),
            is_health_unknown: false,
            trial: TrialReader::default(),
            selection,
        }
    }

    /// Returns an observer for an operation. It shares the cached names and health.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self {
            cloud: Arc::clone(&self.cloud),
            spec: Arc::clone(&self.spec),
            schedule: FetchSchedule::default(),
            samples: Samples::default(),
            names: self.names.fork(),
            tags: self.tags.clone(),
            base: self.base,
            requests: Arc::default(),
            memory: MemoryTotals::default(),
            is_large: self.is_large,
            next_legacy_search: self.next_legacy_search,
            creation_time: self.creation_time,
            health: self.health.clone(),
            is_health_unknown: false,
            trial: self.trial.clone(),
            selection: MetricSelection::default(),
        }
    }

    /// Starts with these requests, which an earlier observer has read.
    #[must_use]
    pub fn with_requests(mut self, requests: Series) -> Self {
        self.schedule.set_known_requests(requests.samples().first().zip(requests.last()).map(|(a, b)| (a.at, b.at)));
        Self { requests: Arc::new(requests), ..self }
    }

    /// The same observer with another handle to the account.
    #[must_use]
    pub fn with_cloud(self, cloud: Arc<C>) -> Self {
        Self { cloud, ..self }
    }

    /// The history that has been fetched.
    #[must_use]
    pub fn samples(&self) -> &Samples {
        &self.samples
    }

    /// Changes how much history is fetched and kept, from the next refresh on.
    pub fn set_range(&mut self, range: Duration) {
        if range > self.selection.range {
            self.schedule.widen(self.selection.range, &self.spec.timing);
        }
        self.selection.range = range;
        // The number of serving droplets is displayed over the same time.
        self.selection.health_range = self.selection.health_range.max(range);
    }

    /// How much history is kept.
    #[must_use]
    pub fn range(&self) -> Duration {
        self.selection.range
    }

    /// Changes which metrics are fetched only for display, from the next refresh on.
    pub fn set_shown(&mut self, shown: Vec<Metric>) {
        self.selection.shown = shown;
    }

    /// Looks up load balancer and snapshot by name again at the next refresh.
    pub fn clear_name_cache(&mut self) {
        self.names = NameCache::default();
        self.tags.expire();
    }

    /// Reads droplets, tags and load balancer, without metrics.
    pub async fn read(&mut self) -> Result<Observation, CloudError> {
        let (cloud, spec) = (Arc::clone(&self.cloud), Arc::clone(&self.spec));
        let droplets = Box::pin(read_droplets(&*cloud, &spec, self.is_large));
        let leaving_tag = legacy::leaving_tag(&spec.tag);
        let is_search_due = self.next_legacy_search.is_none_or(|next| cloud.clock().now() >= next);
        let leaving = OptionFuture::from(is_search_due.then(|| cloud.droplets(&leaving_tag)));
        let resolved = Box::pin(self.names.resolve(&*cloud, &spec));
        let tags =
            OptionFuture::from(self.tags.is_due(cloud.clock().now()).then(|| self.tags.try_read(&*cloud, &spec)));
        let (droplets, leaving, resolved, tags) = future::join4(droplets, leaving, resolved, tags).await;
        let mut droplets = droplets?;
        if let Some(leaving) = leaving.transpose()? {
            if leaving.is_empty() {
                self.next_legacy_search = cloud.clock().now().checked_add(LEGACY_SEARCH_INTERVAL).ok();
            }
            add_missing(&mut droplets, leaving);
        }
        self.is_large = droplets.len() > Observation::DROPLETS_PER_REQUEST;
        let resolved = resolved?;
        if self.tags.compare(&droplets, &spec) && tags.is_none() {
            self.tags.try_read(&*cloud, &spec).await;
        }
        let mut observation = assemble(&spec, cloud.clock().now(), droplets, resolved);
        if !self.tags.is_known() && may_have_lost_release(&observation) {
            self.tags.read(&*cloud, &spec).await?;
        }
        (self.base, observation.requests_left) = (observation.base, Some(cloud.usage().hour_left));
        let unused = self.tags.unused();
        observation.lost = LostTags::find(&unused, &observation, &spec);
        if observation.lost != LostTags::default() {
            // It can be settled without a change on the base droplet.
            self.tags.expire();
        }
        read_release(&mut observation, &unused, &spec);
        Box::pin(self.names.resolve_version(&*cloud, &spec, &mut observation)).await?;
        self.fill_in_health(&mut observation);
        Ok(observation)
    }

    /// Reads what the start of a release is checked against: also all sizes and images, and the account's other droplets.
    pub async fn read_for_release(&mut self) -> Result<Observation, CloudError> {
        self.names = self.names.fork();
        let mut observation = self.read_with_health().await?;
        let cloud = &*self.cloud;
        let (sizes, images, droplets) =
            future::join3(cloud.sizes(), cloud.private_images(), cloud.all_droplets()).await;
        let window = Window { start: observation.at - self.spec.timing.metrics_step * 5, end: observation.at };
        // Only the plan needs them, so that going back works without.
        observation.responses =
            trial::read_responses(cloud, &observation, window, self.spec.timing.metrics_step, false).await.ok();
        observation.clone_sizes = resolve::or_none(sizes)?;
        observation.snapshots = resolve::merge(&observation.snapshots, resolve::or_none(images)?);
        let members: BTreeSet<DropletId> = observation.members.iter().map(|member| member.droplet.id).collect();
        observation.other_droplets = Some(droplets?.iter().filter(|droplet| !members.contains(&droplet.id)).count());
        Ok(observation)
    }

    /// Like [`Self::read`], with current health checks, for removals. If the token may not read them, the last known ones
    /// count.
    pub async fn read_with_health(&mut self) -> Result<Observation, CloudError> {
        let mut observation = self.read().await?;
        if let Some(balancer) = &observation.load_balancer {
            let droplets: Vec<&Droplet> = observation.members.iter().map(|m| &m.droplet).collect();
            let step = self.spec.timing.metrics_step;
            match health::fetch(&*self.cloud, &balancer.id, &droplets, step).await {
                Ok(health) => self.health = health,
                Err(error) if error.is_transient() => return Err(error),
                Err(_) => {}
            }
            self.fill_in_health(&mut observation);
            match Box::pin(self.trial.read(&*self.cloud, &observation, &self.spec)).await {
                Ok(trial) => observation.trial = trial,
                Err(error) if error.is_transient() => return Err(error),
                Err(_) => {}
            }
        }
        Ok(observation)
    }

    /// Reads everything, including metrics that can have new samples.
    pub async fn observe(&mut self) -> Result<Observation, CloudError> {
        let observation = self.read().await?;
        self.measure(observation).await
    }

    /// The base droplet of the last refresh.
    pub(crate) fn base(&self) -> Option<DropletId> {
        self.base
    }

    /// Reads these metrics once, for the droplets of an observation.
    pub(crate) async fn measure_once(
        &self,
        observation: Observation,
        essential: Vec<Metric>,
    ) -> Result<Observation, CloudError> {
        Self { selection: MetricSelection { essential, ..MetricSelection::default() }, ..self.fork() }
            .measure(observation)
            .await
    }

    async fn measure(&mut self, mut observation: Observation) -> Result<Observation, CloudError> {
        if self.selection.has_forecast || observation.being_created().next().is_some() {
            observation.creation_time = self.creation_time.read(&*self.cloud, &observation).await;
        }
        let mut jobs = self.schedule.due(&mut observation, &self.selection, &self.spec.timing, self.cloud.usage());
        self.memory.request(&mut jobs, &observation);
        let now = observation.at;
        let cloud = &*self.cloud;
        let mut responses: Vec<_> = stream::iter(jobs.into_iter().enumerate())
            .map(|(turn, job)| async move { (turn, job::fetch(cloud, &job).await, job) })
            .buffer_unordered(PARALLEL_REQUESTS)
            .collect()
            .await;
        // The reported error must not depend on which request finished first.
        responses.sort_by_key(|(turn, ..)| *turn);
        let mut failures = Vec::new();
        for (_, response, job) in responses {
            match response {
                Ok(series) => self.store(&job, &series, &observation, now),
                Err(error) => failures.push((job, error)),
            }
        }
        if let Some((_, error)) = failures.iter().find(|(_, error)| error.is_unauthorized()) {
            return Err(error.clone());
        }
        observation.problems.extend(metrics_unread(&failures, &observation));
        observation.problems.extend(no_http_metrics(&self.selection.essential, &observation));
        // Right after all droplets were replaced, only the results of the old ones are known.
        let is_old = |member: &Member| elapsed(member.droplet.created_at, now) > schedule::HOUR;
        if self.is_health_unknown && observation.serving().any(is_old) {
            let error = "its health checks name no droplet of the cluster, so their health is unknown".to_owned();
            observation.problems.push(Problem::MetricsUnread { sources: vec!["the load balancer".to_owned()], error });
        }
        let needed = schedule::decision_range(&self.spec.timing);
        let kept = needed.max(self.selection.range).max(self.selection.health_range);
        self.samples.forget_before(now.checked_sub(kept).unwrap_or(now));
        if let Some(until) = self.schedule.requests_known_until(&self.spec.timing) {
            self.samples.fill_in_idle_times(until);
        }
        self.fill_in(&mut observation);
        match Box::pin(self.trial.read(&*self.cloud, &observation, &self.spec)).await {
            Ok(trial) => observation.trial = trial,
            Err(error) => {
                let sources = vec!["the load balancer".to_owned()];
                observation.problems.push(Problem::MetricsUnread { sources, error: error.to_string() });
            }
        }
        Ok(observation)
    }

    /// Stores the response to a job.
    fn store(&mut self, job: &Job, series: &Fetched, observation: &Observation, now: Timestamp) {
        self.schedule.done(job, now);
        let samples = &mut self.samples;
        match job {
            Job::Droplet { id, metrics, .. } => {
                let Some(member) = observation.member(*id) else { return };
                self.memory.add(&member.droplet.size, series);
                let size = self.memory.reported(&member.droplet.size);
                for metric in metrics {
                    samples.add_droplet(*id, *metric, convert::droplet(*metric, series, &size), now);
                }
            }
            Job::LoadBalancer { metric, span: Span::Window(_), .. } => {
                Arc::make_mut(&mut self.requests).merge(convert::load_balancer(*metric, series));
            }
            Job::LoadBalancer { metric: Metric::Errors, .. } => {
                samples.add_responses(Responses::read(series.balancer(), &[], self.spec.timing.metrics_step));
            }
            Job::LoadBalancer { metric, .. } => {
                samples.add_balancer(*metric, convert::load_balancer(*metric, series));
            }
            Job::Health { span, .. } => {
                let droplets: Vec<&Droplet> = observation.members.iter().map(|m| &m.droplet).collect();
                if *span == Span::Past {
                    // Coarse results can miss a recovery. They only tell how many droplets there were.
                    let mut past = HealthChecks::default();
                    past.add(series.balancer(), &droplets);
                    samples.add_past_serving_counts(past.count_healthy());
                    return;
                }
                let is_known = samples.checks.add(series.balancer(), &droplets);
                self.is_health_unknown = !is_known;
                samples.add_past_serving_counts(samples.checks.count_healthy());
                self.health = samples.checks.latest(&droplets, now, self.spec.timing.metrics_step);
            }
        }
    }

    /// Adds the health checks to an observation. A clone that is being added has no health yet.
    fn fill_in_health(&self, observation: &mut Observation) {
        for member in &mut observation.members {
            let checked = self.health.get(&member.droplet.id).filter(|_| !member.is_pending());
            member.health = checked.map_or(Health::Unknown, |checked| checked.health);
            member.failing_since = checked.and_then(|checked| checked.failing_since);
        }
    }

    /// Adds metrics and health to an observation. Samples from before the last scaling say nothing about the cluster as it
    /// is now, so they are left out.
    fn fill_in(&mut self, observation: &mut Observation) {
        let now = observation.at;
        let timing = &self.spec.timing;
        let window = timing.metrics_window;
        let since = now.checked_sub(window * 2).unwrap_or(now).max(observation.last_scaled_at().unwrap_or_default());
        self.fill_in_health(observation);
        for member in &mut observation.members {
            let id = member.droplet.id;
            member.readings = self.samples.droplet_means(id, since, window);
            member.last_sample = self.samples.last_agent_sample(id);
            member.metrics_fetched_at = self.samples.fetched_at(id);
        }
        let serving = observation.serving().count();
        self.samples.record_serving_count(now, serving);
        observation.cluster_readings = self.samples.cluster_means(since, window, serving);
        observation.responses.clone_from(&self.samples.responses);
        // Errors matter right after scaling, too.
        if let Some(newest) = observation.recent_responses(timing).and_then(<[_]>::last).copied() {
            observation
                .cluster_readings
                .insert(Metric::Errors, Reading { value: newest.error_share() * 100.0, at: newest.at });
        }
        observation.history = self.calculate_history(observation);
        if self.selection.has_forecast {
            self.update_requests(now);
            observation.requests = Arc::clone(&self.requests);
        }
    }

    /// Adds the latest requests to those of the last two weeks.
    fn update_requests(&mut self, now: Timestamp) {
        let needed = schedule::decision_range(&self.spec.timing);
        let before = |time: Duration| now.checked_sub(time).unwrap_or(now);
        let latest = self.samples.balancer(Metric::Requests).map(|series| series.after(before(needed)));
        // Like in the history, later samples may not have reached another observer.
        let until = before(self.spec.timing.metrics_step / 2);
        let latest = latest.into_iter().flatten().filter(|sample| sample.at <= until);
        let requests = Arc::make_mut(&mut self.requests);
        requests.merge(latest.copied());
        requests.forget_before(before(FORECAST_RANGE + needed));
    }

    /// Returns the past load.
    fn calculate_history(&self, observation: &Observation) -> Vec<LoadSample> {
        let (now, step) = (observation.at, self.spec.timing.metrics_step);
        let before = |duration| now.checked_sub(duration).unwrap_or(now);
        // Later samples may not have reached an observer that runs already.
        let range = (before(step * LOOKBACK_STEPS), before(step / 2));
        history::calculate(observation, &self.samples, &self.selection.essential, step, range)
    }
}

/// Returns the droplets with the cluster's tag, and its clones without it, which are still billed.
async fn read_droplets(cloud: &impl Cloud, spec: &ClusterSpec, is_large: bool) -> Result<Vec<Droplet>, CloudError> {
    let ownership = spec.ownership_tag();
    let tagged = cloud.droplets(&spec.tag);
    let (mut droplets, clones) = if is_large {
        // The list of clones takes several requests, and is only needed if some clones are not in the first list.
        let (tagged, clones) = future::try_join(tagged, cloud.count_tagged(&ownership)).await?;
        let known = tagged.iter().filter(|droplet| droplet.is_owned(spec)).count();
        (tagged, if clones == known as u64 { Vec::new() } else { cloud.droplets(&ownership).await? })
    } else {
        future::try_join(tagged, cloud.droplets(&ownership)).await?
    };
    add_missing(&mut droplets, clones);
    Ok(droplets)
}

/// Returns true if there is no release, although a clone does not have the configured snapshot.
fn may_have_lost_release(observation: &Observation) -> bool {
    let configured = observation.snapshot.as_ref().map(|image| image.id);
    let is_other = |member: &Member| member.role == Role::Clone && observation.image_of(member) != configured;
    observation.release.is_none() && observation.members.iter().any(is_other)
}

/// Adds the droplets that are not in the list yet.
fn add_missing(droplets: &mut Vec<Droplet>, others: Vec<Droplet>) {
    let known: BTreeSet<DropletId> = droplets.iter().map(|d| d.id).collect();
    droplets.extend(others.into_iter().filter(|d| !known.contains(&d.id)));
}

/// Reports the droplets whose metrics could not be read.
fn metrics_unread(failures: &[(Job, CloudError)], observation: &Observation) -> Option<Problem> {
    let (_, error) = failures.first()?;
    let mut sources: Vec<String> = failures.iter().map(|(job, _)| job.source(observation)).collect();
    let mut known = BTreeSet::new();
    sources.retain(|source| known.insert(source.clone()));
    Some(Problem::MetricsUnread { sources, error: error.to_string() })
}

/// Reports the metrics that the load balancer cannot measure.
fn no_http_metrics(essential: &[Metric], observation: &Observation) -> Option<Problem> {
    let balancer = observation.load_balancer.as_ref().filter(|balancer| !balancer.forwards_http)?;
    let metrics: Vec<Metric> =
        essential.iter().copied().filter(|metric| metric.scope() == Scope::LoadBalancer).collect();
    (!metrics.is_empty()).then(|| Problem::NoHttpMetrics { name: balancer.name.clone(), metrics })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cloud::CloudErrorKind;
    use crate::cluster::LoadBalancerId;

    #[test]
    fn failed_metrics_are_reported_by_droplet_with_the_first_error() {
        let now = Timestamp::UNIX_EPOCH;
        let window = Window { start: now, end: now };
        let job = |id| Job::Droplet {
            id: DropletId(id),
            metrics: vec![Metric::Load],
            series: &[],
            window,
            span: Span::Recent,
        };
        let error = CloudError {
            kind: CloudErrorKind::Temporary,
            request: "GET /v2/monitoring".to_owned(),
            status: Some(503),
            message: "busy".to_owned(),
        };
        let health =
            Job::Health { id: LoadBalancerId("lb".to_owned()), window, span: Span::Recent, serving: Vec::new() };
        let jobs = [job(7), job(7), health, job(8), job(9), job(10)];
        let failures: Vec<_> = jobs.into_iter().map(|job| (job, error.clone())).collect();
        let report = |failures| metrics_unread(failures, &Observation::empty(now)).map(|problem| problem.to_string());
        assert_eq!(report(&[]), None);
        let text = report(&failures).unwrap();
        assert!(text.starts_with("cannot read metrics of droplet 7, the load balancer … droplet 10: "), "{text}");
        assert!(text.contains("busy"), "{text}");
    }
}
