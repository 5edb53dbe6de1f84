//! The cache that one command leaves for the next, so that the same data is not fetched twice.

use std::mem;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::job::{Fetched, Job, Span};
use super::schedule::{before, decision_range, is_same_step};
use super::unnamed_cache;
use crate::control::observe::Observer;
use crate::control::observe::resources::creation::CreationTime;
use crate::io::cloud::{Cloud, Window};
use crate::model::cluster::{
    DropletId, Firewall, LabelledSeries, LoadBalancerId, Metric, Observation, Series, Timing,
    elapsed,
};

/// Identifies the cluster that a cache is about. Its names do not, because another team can use the
/// same ones, and not every token may read the account.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct CacheOwner {
    base: Option<DropletId>,
    /// Tells base droplets with the same ID apart, because simulated accounts repeat their IDs.
    base_created_at: Option<Timestamp>,
    balancer: Option<String>,
}

impl CacheOwner {
    fn of(observation: &Observation) -> Self {
        Self {
            base: observation.base,
            base_created_at: observation.base_member().map(|base| base.droplet.created_at),
            balancer: observation.load_balancer.as_ref().map(|balancer| balancer.id.0.clone()),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct CachedMetrics {
    /// `None` if the cache is empty, so that there is nothing to check.
    pub(crate) owner: Option<CacheOwner>,
    /// The requests that the forecast needs, as far as they have been read.
    pub requests: Arc<Series>,
    /// Up to this time, the API has no other samples of requests.
    pub complete_until: Option<Timestamp>,
    /// The metrics that are only displayed.
    pub(crate) shown: Vec<CachedSeries>,
    /// Data that only `status` reuses. A command that changes something fetches it again.
    pub(crate) status: Option<CachedStatus>,
}

impl CachedMetrics {
    /// Returns when a series was last read from the API.
    pub(crate) fn last_fetch(&self) -> Option<Timestamp> {
        let mut times: Vec<Timestamp> = self.shown.iter().map(|series| series.fetched_at).collect();
        if let Some(status) = &self.status {
            times.extend(status.series.iter().map(|series| series.fetched_at));
            times.extend(status.responses.iter().map(|response| response.fetched_at));
        }
        times.into_iter().max()
    }

    /// Drops the requests. Those read without a forecast cover too short a time for a later one.
    pub(crate) fn forget_requests(&mut self) {
        self.requests = Arc::default();
        self.complete_until = None;
    }
}

/// The inputs of a decision that the control loop also fetches only once per step. Droplets, tags
/// and health checks are always fetched again.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CachedStatus {
    pub at: Timestamp,
    /// The metrics of the policy.
    pub series: Vec<CachedSeries>,
    pub responses: Vec<CachedResponse>,
    pub creation_time: CreationTime,
    pub next_legacy_search: Option<Timestamp>,
    pub firewalls: Option<CachedFirewalls>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CachedFirewalls {
    pub read_at: Timestamp,
    pub of_base: Vec<Firewall>,
}

/// The recent samples of a load balancer's metric, as the API has returned them.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CachedResponse {
    pub balancer: LoadBalancerId,
    pub metric: Metric,
    /// The start of the window that was requested.
    pub since: Timestamp,
    pub fetched_at: Timestamp,
    pub series: Vec<LabelledSeries>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CachedSeries {
    pub droplet: DropletId,
    pub metric: Metric,
    pub fetched_at: Timestamp,
    pub series: Series,
    /// The CPU time that the droplet's host has taken. Only set for the CPU metric.
    pub stolen_percent: Option<f64>,
}

impl Observer {
    pub(crate) fn with_cache(self, cache: CachedMetrics) -> Self {
        let mut observer = self.with_requests(Arc::unwrap_or_clone(cache.requests));
        if let Some(until) = cache.complete_until {
            // A young load balancer has periods without samples, which stay empty.
            let known = Window { start: Timestamp::MIN, end: until };
            observer.schedule.set_known_requests(Some(known));
        }
        observer.cache_owner = cache.owner;
        observer.cached_series = cache.shown;
        if let Some(status) = cache.status {
            observer.restore_status(status);
        }
        observer
    }

    /// Forgets the cache if the first observation shows that it is about another cluster. Returns
    /// true in that case, because the observation may have used it. Of a cache that names no
    /// cluster, only the requests can be kept.
    pub(crate) async fn forget_foreign_cache(&mut self, observation: &Observation) -> bool {
        let Some(owner) = self.cache_owner.clone() else { return false };
        if owner == CacheOwner::of(observation) {
            self.cache_owner = None;
            return false;
        }

        let are_requests_ours = owner == CacheOwner::default()
            && unnamed_cache::is_confirmed(&self.requests, &*self.cloud, observation).await;
        if !are_requests_ours {
            self.requests = Arc::default();
            self.schedule.set_known_requests(None);
        }
        // A refresh that is cancelled before this line leaves the check to the next one.
        self.cache_owner = None;
        self.cached_series.clear();
        self.cached_policy_series.clear();
        self.responses.clear();
        self.creation_time = CreationTime::default();
        self.next_legacy_search = None;
        self.clear_name_cache();
        true
    }

    fn restore_status(&mut self, status: CachedStatus) {
        let now = self.cloud.clock().now();
        if let Some(CachedFirewalls { read_at, of_base }) = status.firewalls
            && is_same_step(read_at, now, &self.spec.timing)
        {
            self.names.firewalls.restore(of_base, read_at);
        }
        if is_same_step(status.at, now, &self.spec.timing) {
            self.creation_time = status.creation_time;
            self.next_legacy_search = status.next_legacy_search;
        }
        self.cached_policy_series = status.series;
        self.responses = status.responses;
    }

    pub(crate) fn to_cache(&self, observation: &Observation) -> CachedMetrics {
        let status = CachedStatus {
            at: observation.at,
            series: self.fetched_series(observation, |metric| self.is_essential(metric)),
            responses: self.responses.clone(),
            creation_time: self.creation_time,
            next_legacy_search: self.next_legacy_search,
            firewalls: self.sound_firewalls(observation),
        };
        CachedMetrics {
            owner: Some(CacheOwner::of(observation)),
            requests: Arc::clone(&self.requests),
            complete_until: self.schedule.forecast_known_until(&self.spec.timing),
            shown: self.fetched_series(observation, |metric| self.is_only_shown(metric)),
            status: Some(status),
        }
    }

    /// A firewall with a problem is always read again, so that its repair shows at once.
    fn sound_firewalls(&self, observation: &Observation) -> Option<CachedFirewalls> {
        let balancer = observation.load_balancer.as_ref();
        let of_base = observation.firewalls.clone();
        let are_sound = of_base.iter().all(|firewall| firewall.covers_clones(&self.spec, balancer));
        // A later command would take a cached empty list for an account without firewalls.
        let is_known = observation.firewall_list.is_known();
        if observation.base.is_none() || !is_known || !are_sound || self.names.firewalls.has_problem
        {
            return None;
        }
        Some(CachedFirewalls { read_at: self.names.firewalls.read_at()?, of_base })
    }

    /// Returns the series to cache, even empty ones: droplets without an agent also cost requests.
    fn fetched_series(
        &self,
        observation: &Observation,
        is_wanted: impl Fn(Metric) -> bool,
    ) -> Vec<CachedSeries> {
        // An interface may keep a week, and no command needs that.
        let since = before(observation.at, decision_range(&self.spec.timing));
        let mut fetched = Vec::new();
        for metric in Metric::ALL.into_iter().filter(|metric| is_wanted(*metric)) {
            for droplet in observation.members.iter().map(|member| member.droplet.id) {
                if let Some(fetched_at) = self.schedule.droplet_fetched_at(droplet, metric) {
                    let mut series =
                        self.samples.droplet(droplet, metric).cloned().unwrap_or_default();
                    series.forget_before(since);
                    let stolen_percent = if metric == Metric::Cpu {
                        self.samples.stolen_percents.get(&droplet).copied()
                    } else {
                        None
                    };
                    fetched.push(CachedSeries {
                        droplet,
                        metric,
                        fetched_at,
                        series,
                        stolen_percent,
                    });
                }
            }
        }
        fetched
    }

    /// Restores the cached series for which the API has no newer sample yet.
    pub(crate) fn restore_cached_series(&mut self, now: Timestamp) {
        let mut usable = mem::take(&mut self.cached_series);
        usable.retain(|cached| self.is_only_shown(cached.metric));
        let of_policy = mem::take(&mut self.cached_policy_series);
        usable.extend(of_policy.into_iter().filter(|cached| self.is_essential(cached.metric)));
        usable.retain(|cached| cached.is_current(now, &self.spec.timing));

        for CachedSeries { droplet, metric, fetched_at, series, stolen_percent } in usable {
            if let Some(percent) = stolen_percent {
                self.samples.stolen_percents.insert(droplet, percent);
            }
            self.samples.add_droplet(droplet, metric, series.samples().to_vec(), fetched_at);
            self.schedule.set_droplet_fetched_at(droplet, metric, fetched_at);
        }
    }

    /// Returns the response to a job and its time, if the API has no newer sample yet.
    pub(crate) fn cached_response(
        &self,
        job: &Job,
        now: Timestamp,
    ) -> Option<(Fetched, Timestamp)> {
        let Job::LoadBalancer { id, metric, window, span: Span::Recent, .. } = job else {
            return None;
        };
        let cached = self.responses.iter().find(|cached| cached.metric == *metric)?;
        let covers_job = cached.balancer == *id && cached.since <= window.start;
        if !covers_job || !is_same_step(cached.fetched_at, now, &self.spec.timing) {
            return None;
        }
        Some((Fetched::of_balancer(cached.series.clone()), cached.fetched_at))
    }

    pub(crate) fn keep_response(&mut self, job: &Job, response: &Fetched, now: Timestamp) {
        let Job::LoadBalancer { id, metric, window, span: Span::Recent, .. } = job else { return };
        self.responses.retain(|cached| cached.metric != *metric);
        self.responses.push(CachedResponse {
            balancer: id.clone(),
            metric: *metric,
            since: window.start,
            fetched_at: now,
            series: response.balancer().to_vec(),
        });
    }

    fn is_essential(&self, metric: Metric) -> bool {
        has_source(&self.selection.essential, metric)
    }

    pub(crate) fn reads(&self, metric: Metric) -> bool {
        self.is_essential(metric) || self.is_only_shown(metric)
    }

    fn is_only_shown(&self, metric: Metric) -> bool {
        has_source(&self.selection.shown, metric) && !self.is_essential(metric)
    }
}

impl CachedSeries {
    fn is_current(&self, now: Timestamp, timing: &Timing) -> bool {
        // Disks fill slowly and take the most requests, so a new step does not outdate them at once.
        let is_recent_disk = self.metric == Metric::Disk
            && self.fetched_at <= now
            && elapsed(self.fetched_at, now) < timing.metrics_step / 2;
        is_recent_disk || is_same_step(self.fetched_at, now, timing)
    }
}

fn has_source(metrics: &[Metric], metric: Metric) -> bool {
    metrics.iter().any(|other| other.source() == metric.source())
}
