//! Reads a cluster with as few requests as possible.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

pub use crate::control::observe::{
    Capacity, MetricSelection, PastTraffic, Samples, detail_interval, find_image, steps_per_reading,
};
use crate::control::observe::{ClusterObserver, read_traffic};
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{ClusterSpec, Metric, Observation, Series};

/// Reads one cluster repeatedly.
pub struct Observer<C>(pub(crate) ClusterObserver, PhantomData<Arc<C>>);

impl<C: Cloud> Observer<C> {
    pub fn new(cloud: Arc<C>, spec: Arc<ClusterSpec>, selection: MetricSelection) -> Self {
        let hooks = cloud.hooks();
        let settings = cloud.cluster_settings();
        Self(ClusterObserver::new(cloud, hooks, settings, spec, selection), PhantomData)
    }

    /// Returns an observer for an operation. It shares the cached names and health.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self(self.0.fork(), PhantomData)
    }

    /// Starts with these requests, which an earlier observer has read.
    #[must_use]
    pub fn with_requests(self, requests: Series) -> Self {
        Self(self.0.with_requests(requests), PhantomData)
    }

    /// The same observer with another handle to the account.
    #[must_use]
    pub fn with_cloud(self, cloud: Arc<C>) -> Self {
        Self(self.0.with_cloud(cloud), PhantomData)
    }

    /// The history that has been fetched.
    pub fn samples(&self) -> &Samples {
        self.0.samples()
    }

    /// Changes how much history is fetched and kept, from the next refresh on.
    pub fn set_range(&mut self, range: Duration) {
        self.0.set_range(range);
    }

    /// How much history is kept.
    pub fn range(&self) -> Duration {
        self.0.range()
    }

    /// Changes which metrics are fetched only for display, from the next refresh on.
    pub fn set_shown(&mut self, shown: Vec<Metric>) {
        self.0.set_shown(shown);
    }

    /// Looks up load balancer and snapshot by name again at the next refresh.
    pub fn clear_name_cache(&mut self) {
        self.0.clear_name_cache();
    }

    /// Reads everything, including metrics that can have new samples.
    pub async fn observe(&mut self) -> Result<Observation, CloudError> {
        self.0.observe().await
    }

    /// Reads droplets, tags and load balancer, without metrics.
    pub async fn read(&mut self) -> Result<Observation, CloudError> {
        self.0.read().await
    }

    /// Reads what the start of a release is checked against: also all sizes and images, and the
    /// account's other droplets.
    pub async fn read_for_release(&mut self) -> Result<Observation, CloudError> {
        self.0.read_for_release().await
    }

    /// Like [`Self::read`], with the current health checks.
    pub async fn read_with_health(&mut self) -> Result<Observation, CloudError> {
        self.0.read_with_health().await
    }
}

/// Reads the traffic of this much time before an observation.
pub async fn read_past_traffic(
    cloud: &impl Cloud,
    observation: &Observation,
    spec: &ClusterSpec,
    range: Duration,
) -> Result<PastTraffic, CloudError> {
    Ok(read_traffic(cloud, observation, spec, range).await?.traffic)
}
