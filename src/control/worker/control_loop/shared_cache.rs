//! Lets a control loop share its metrics with commands that run at the same time. Otherwise, an
//! open interface and the first `status` would together use up the API's rate limit for a minute.

use std::mem;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::task::spawn_blocking;

use crate::control::observe::CachedMetrics;
use crate::control::worker::controller::Controller;
use crate::model::cluster::ClusterSpec;
use crate::model::policy::ForecastMode;

/// Stores the cached metrics of each cluster. Both methods may block for some seconds.
pub(crate) trait CacheStore: Send + Sync {
    fn load(&self, spec: &ClusterSpec) -> CachedMetrics;

    fn save(&self, spec: &ClusterSpec, metrics: CachedMetrics);
}

pub(crate) type SharedCache = Arc<dyn CacheStore>;

impl Controller {
    /// Loads the cached traffic for the forecast, and saves what the controller reads from now on.
    /// The other cached metrics are not loaded, because they cover less time than the charts.
    pub(super) fn with_shared_cache(self, store: SharedCache) -> Self {
        let spec = Arc::clone(&self.spec);
        let mut cached = CachedMetrics::default();
        let has_forecast = self.policy.forecast != ForecastMode::Off;
        if has_forecast {
            cached = CachedMetrics { shown: Vec::new(), status: None, ..store.load(&spec) };
        }

        let saved_fetch = Mutex::new(None);
        let save = move |mut metrics: CachedMetrics| {
            let mut saved_fetch = saved_fetch.lock().unwrap_or_else(PoisonError::into_inner);
            let last_fetch = metrics.last_fetch();
            if mem::replace(&mut *saved_fetch, last_fetch) == last_fetch {
                return;
            }
            if !has_forecast {
                metrics.forget_requests();
            }

            // Save on another thread, so that a slow disk does not delay the scaling decision.
            let store = Arc::clone(&store);
            let spec = Arc::clone(&spec);
            spawn_blocking(move || store.save(&spec, metrics));
        };
        self.with_cache(cached, Arc::new(save))
    }
}
