//! What one command leaves for the next, so that looking twice does not cost twice the requests.

use std::sync::Arc;

use jiff::Timestamp;

use super::ClusterObserver;
use super::schedule::is_same_step;
use crate::io::cloud::Window;
use crate::model::cluster::{DropletId, Metric, Observation, Series};

#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct CachedMetrics {
    /// The requests that the forecast needs, as far as they have been read.
    pub requests: Arc<Series>,
    /// Up to this time, the API has no other samples of requests.
    pub complete_until: Option<Timestamp>,
    /// The metrics that are only displayed. Those of the policy are always read again.
    pub shown: Vec<CachedSeries>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CachedSeries {
    pub droplet: DropletId,
    pub metric: Metric,
    pub fetched_at: Timestamp,
    pub series: Series,
}

impl ClusterObserver {
    pub(crate) fn with_cache(self, cache: CachedMetrics) -> Self {
        let mut observer = self.with_requests(Arc::unwrap_or_clone(cache.requests));
        if let Some(until) = cache.complete_until {
            // A young load balancer has periods without samples, which stay empty.
            let known = Window { start: Timestamp::MIN, end: until };
            observer.schedule.set_known_requests(Some(known));
        }
        observer.cached_series = cache.shown;
        observer
    }

    pub(crate) fn to_cache(&self, observation: &Observation) -> CachedMetrics {
        let mut shown = Vec::new();
        for droplet in observation.members.iter().map(|member| member.droplet.id) {
            for metric in Metric::ALL {
                if self.is_only_shown(metric)
                    && let Some(fetched_at) = self.schedule.droplet_fetched_at(droplet, metric)
                    && let Some(series) = self.samples.droplet(droplet, metric)
                    && !series.is_empty()
                {
                    shown.push(CachedSeries {
                        droplet,
                        metric,
                        fetched_at,
                        series: series.clone(),
                    });
                }
            }
        }

        let complete_until = self.schedule.forecast_known_until(&self.spec.timing);
        CachedMetrics { requests: Arc::clone(&self.requests), complete_until, shown }
    }

    /// Takes over the cached series for which the API has no newer sample yet.
    pub(super) fn restore_cached_series(&mut self, now: Timestamp) {
        for CachedSeries { droplet, metric, fetched_at, series } in
            std::mem::take(&mut self.cached_series)
        {
            if self.is_only_shown(metric) && is_same_step(fetched_at, now, &self.spec.timing) {
                self.samples.add_droplet(droplet, metric, series.samples().to_vec(), fetched_at);
                self.schedule.set_droplet_fetched_at(droplet, metric, fetched_at);
            }
        }
    }

    fn is_only_shown(&self, metric: Metric) -> bool {
        let has_source =
            |metrics: &[Metric]| metrics.iter().any(|other| other.source() == metric.source());
        has_source(&self.selection.shown) && !has_source(&self.selection.essential)
    }
}
