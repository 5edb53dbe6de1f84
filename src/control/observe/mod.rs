//! Reads a cluster with as few requests as possible. Droplets and load balancer are read at each
//! refresh, metrics only when the API can have new samples, and names are looked up rarely.
//! Independent requests run in parallel.
//!
//! An observation consists of `resources`, their `health` and their `metrics`, for which `fetch`
//! plans the requests. `release` adds what a release needs. `account` lists a whole account, and
//! `past` reads the traffic for a backtest.

mod account;
mod fetch;
pub(crate) mod health;
pub(crate) mod metrics;
mod past;
mod release;
mod resources;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub(crate) use account::allowance::Allowance;
pub(crate) use account::watched::{Interest, MetricResponses, WatchedMetrics};
pub(crate) use account::{Gap, listing_requests, read_account};
pub(crate) use fetch::budget::{detail_interval, steps_per_reading};
pub use fetch::cached::CachedMetrics;
pub(crate) use fetch::cached::{
    CacheOwner, CachedFirewalls, CachedResponse, CachedSeries, CachedStatus,
};
use fetch::failing::FailingSources;
use fetch::schedule::FetchSchedule;
use futures::future::BoxFuture;
use health::Checked;
pub(crate) use health::grade::Grade;
use health::own_check::OwnChecks;
use jiff::Timestamp;
pub(crate) use metrics::counts::Counts;
use metrics::memory::MemoryTotals;
pub(crate) use metrics::samples::Samples;
pub(crate) use past::imbalance::Imbalance;
pub(crate) use past::responses::read_recent_responses;
pub(crate) use past::{PastLoad, PastTraffic, read_traffic};
use release::canary::CanaryReader;
use release::rebuild::RebuildCheck;
use release::snapshot_request::SnapshotCheck;
pub(crate) use release::snapshots::{
    SnapshotUsesError, read_snapshot_uses, read_unneeded_snapshots,
};
use resources::account_tags::AccountTags;
pub(crate) use resources::certificates::CertificateWatch;
pub(crate) use resources::creation::CreationTime;
use resources::other_droplets::OtherDroplets;
pub(crate) use resources::read::ReadError;
use resources::resolve::NameCache;
pub use resources::resolve::find_image;
pub(crate) use resources::unwritten::UnwrittenTags;
use resources::used_numbers::UsedNumbers;

use self::metrics::own;
use crate::config::ReloadedSettings;
use crate::io::cloud::{Cloud, CloudError, ConsistentCloud, TagSummary, Window};
use crate::io::hook::Hooks;
use crate::model::cluster::{
    ClusterSpec, DropletId, Metric, Observation, Responses, ScalingRecord, Series,
};
use crate::model::policy::ReleasePolicy;

/// Requests for metrics that run in parallel. With fewer, the first refresh of a cluster would take
/// many round trips.
const PARALLEL_REQUESTS: usize = 48;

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
pub struct Observer {
    cloud: Arc<ConsistentCloud>,
    pub hooks: Arc<dyn Hooks>,
    pub reloaded: ReloadedSettings,
    pub(crate) unwritten: UnwrittenTags,
    spec: Arc<ClusterSpec>,
    selection: MetricSelection,
    names: NameCache,
    tags: AccountTags,
    /// The numbers of the clones that this observer and its forks have seen or found in records.
    used_numbers: Arc<Mutex<UsedNumbers>>,
    base: Option<DropletId>,
    /// Whether the list of droplets may take several requests. At first that is unknown.
    is_large: bool,
    next_legacy_search: Option<Timestamp>,
    other_droplets: Option<OtherDroplets>,
    creation_time: CreationTime,
    rebuild: RebuildCheck,
    snapshot: SnapshotCheck,
    schedule: FetchSchedule,
    failing: FailingSources,
    samples: Box<Samples>,
    /// The requests per second of the last two weeks, for the forecast.
    requests: Arc<Series>,
    /// The cluster that an earlier command's cache is about, until the first refresh checks it.
    cache_owner: Option<CacheOwner>,
    cached_series: Vec<CachedSeries>,
    cached_policy_series: Vec<CachedSeries>,
    /// The last response for each metric of the load balancer, also from an earlier command.
    responses: Vec<CachedResponse>,
    memory: MemoryTotals,
    health: BTreeMap<DropletId, Checked>,
    own_checks: OwnChecks,
    missing_preparation_tag: Option<String>,
    canary: Box<CanaryReader>,
    custom_metrics: Vec<own::CustomMetricReader>,
}

impl Observer {
    pub fn new(
        cloud: Arc<dyn Cloud>,
        hooks: Arc<dyn Hooks>,
        spec: Arc<ClusterSpec>,
        selection: MetricSelection,
    ) -> Self {
        Self {
            cloud: Arc::new(ConsistentCloud::new(cloud, &spec.timing)),
            hooks,
            reloaded: ReloadedSettings::default(),
            unwritten: UnwrittenTags::default(),
            spec,
            schedule: FetchSchedule::default(),
            failing: FailingSources::default(),
            samples: Box::default(),
            requests: Arc::default(),
            cache_owner: None,
            cached_series: Vec::new(),
            cached_policy_series: Vec::new(),
            responses: Vec::new(),
            memory: MemoryTotals::default(),
            names: NameCache::default(),
            tags: AccountTags::default(),
            used_numbers: Arc::default(),
            base: None,
            is_large: true,
            next_legacy_search: None,
            other_droplets: None,
            creation_time: CreationTime::default(),
            rebuild: RebuildCheck::default(),
            snapshot: SnapshotCheck::default(),
            health: BTreeMap::new(),
            own_checks: OwnChecks::default(),
            missing_preparation_tag: None,
            custom_metrics: Vec::new(),
            canary: Box::default(),
            selection,
        }
    }

    /// Returns an observer for an operation. It shares the cached names and health.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self {
            cache_owner: None,
            cached_series: Vec::new(),
            cached_policy_series: Vec::new(),
            responses: Vec::new(),
            cloud: Arc::clone(&self.cloud),
            hooks: Arc::clone(&self.hooks),
            reloaded: self.reloaded.clone(),
            unwritten: self.unwritten.clone(),
            spec: Arc::clone(&self.spec),
            schedule: FetchSchedule::default(),
            failing: FailingSources::default(),
            samples: Box::default(),
            names: self.names.fork(),
            tags: self.tags.clone(),
            used_numbers: Arc::clone(&self.used_numbers),
            base: self.base,
            requests: Arc::default(),
            memory: MemoryTotals::default(),
            is_large: self.is_large,
            next_legacy_search: self.next_legacy_search,
            other_droplets: None,
            creation_time: self.creation_time,
            // An operation must not act on an old answer.
            rebuild: RebuildCheck::default(),
            snapshot: self.snapshot,
            health: self.health.clone(),
            own_checks: self.own_checks.fork(),
            missing_preparation_tag: None,
            custom_metrics: Vec::new(),
            canary: self.canary.clone(),
            selection: MetricSelection::default(),
        }
    }

    /// Follows reloads of the configuration, as do the operations that use this observer.
    #[must_use]
    pub fn with_reloaded(self, reloaded: ReloadedSettings) -> Self {
        Self { reloaded, ..self }
    }

    /// Starts with these requests, which an earlier observer has read.
    #[must_use]
    pub(crate) fn with_requests(mut self, requests: Series) -> Self {
        let known = match (requests.samples().first(), requests.last()) {
            (Some(first), Some(last)) => Some(Window { start: first.at, end: last.at }),
            _ => None,
        };
        self.schedule.set_known_requests(known);
        Self { requests: Arc::new(requests), ..self }
    }

    /// Sets whether the policy has targets, which need a longer history of the droplet count.
    #[must_use]
    pub fn with_targets(mut self, has_targets: bool) -> Self {
        self.schedule.has_targets = has_targets;
        self
    }

    /// Lets a release go on without error counts, if its rules do not compare them.
    #[must_use]
    pub(crate) fn with_release_policy(mut self, policy: &ReleasePolicy) -> Self {
        self.canary.are_errors_optional = policy.error_rise.is_none();
        self
    }

    /// Returns true if most errors of the running release are unanswered requests.
    pub(crate) fn are_release_errors_unanswered(&self) -> bool {
        self.canary.are_errors_unanswered
    }

    /// Returns the responses of the running release, if it leaves requests unanswered that a
    /// crawler could explain too.
    pub(crate) fn doubted_release_responses(&self) -> Option<Responses> {
        self.canary.doubted_responses
    }

    /// The same observer with another handle to the account.
    #[must_use]
    pub(crate) fn with_cloud(self, cloud: Arc<dyn Cloud>) -> Self {
        Self { cloud: Arc::new(self.cloud.with_client(cloud)), ..self }
    }

    /// Returns the same observer, with reads that reflect the writes made through `cloud`.
    pub(crate) fn with_writes_of(self, cloud: Arc<ConsistentCloud>) -> Self {
        Self { cloud, ..self }
    }

    /// The handle to write through, so that this observer and its forks see the changes.
    pub(crate) fn cloud(&self) -> &Arc<ConsistentCloud> {
        &self.cloud
    }

    /// The history that has been fetched.
    pub fn samples(&self) -> &Samples {
        &self.samples
    }

    /// The scaling records of all machines, the newest last.
    pub(crate) fn records(&self) -> &Arc<Vec<ScalingRecord>> {
        self.tags.records()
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

    pub fn range(&self) -> Duration {
        self.selection.range
    }

    /// Changes which metrics are fetched only for display, from the next refresh on.
    pub fn set_shown(&mut self, shown: Vec<Metric>) {
        self.selection.shown = shown;
    }

    /// Adds a metric to those for display. Returns false if it was among them.
    pub(crate) fn add_shown(&mut self, metric: Metric) -> bool {
        if self.selection.shown.contains(&metric) {
            return false;
        }
        self.selection.shown.push(metric);
        true
    }

    /// Records that visitors get errors, so that the disks are read again in case one is full.
    pub(crate) fn note_errors(&mut self, at: Timestamp) {
        self.schedule.note_errors(at, &self.spec.timing);
    }

    /// Adds a metric to those that decisions depend on, so that the history has it.
    pub(crate) fn add_essential(&mut self, metric: Metric) {
        if !self.selection.essential.contains(&metric) {
            self.selection.essential.push(metric);
        }
    }

    /// Returns the account's tags, if a refresh has read them a moment ago.
    pub(crate) fn fresh_tags(&self, now: Timestamp) -> Option<&[TagSummary]> {
        self.tags.fresh_list(now)
    }

    /// Looks up load balancer and snapshot by name again at the next refresh.
    pub(crate) fn clear_name_cache(&mut self) {
        self.names = NameCache::default();
        self.tags.expire();
    }

    /// Reads everything, including metrics that can have new samples.
    pub fn observe(&mut self) -> BoxFuture<'_, Result<Observation, CloudError>> {
        Box::pin(async move {
            let start = self.cloud.clock().now();
            let mut observation = self.read().await?;
            if Box::pin(self.forget_foreign_cache(&observation)).await {
                observation = self.read().await?;
            }
            Box::pin(self.tags.catch_up(&self.cloud, &self.spec, &mut observation, start)).await;
            Box::pin(self.run_own_checks(&mut observation)).await;
            // The checks can take long, and the decision needs current values.
            Box::pin(self.read_custom_metrics(observation.at)).await;
            self.measure(observation).await
        })
    }

    /// Returns true if a droplet misses too many health checks to take another one's place.
    pub(crate) fn is_unsteady(&self, id: DropletId) -> bool {
        self.health.get(&id).is_some_and(|checked| checked.is_unsteady)
    }

    /// The base droplet of the last refresh.
    pub(crate) fn base(&self) -> Option<DropletId> {
        self.base
    }
}
