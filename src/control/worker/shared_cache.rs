//! Lets a control loop share its metrics with the commands that run beside it. Otherwise an open
//! interface and the first `status` would together use up the requests of a minute.

use std::mem;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::task::spawn_blocking;

use super::ClusterController;
use crate::control::observe::CachedMetrics;
use crate::model::cluster::ClusterSpec;
use crate::model::policy::ForecastMode;

/// Where the metrics of each cluster are kept. Both calls may block for some seconds.
pub(crate) trait CacheStore: Send + Sync {
    fn load(&self, spec: &ClusterSpec) -> CachedMetrics;

    fn save(&self, spec: &ClusterSpec, metrics: CachedMetrics);
}

#[derive(Clone)]
pub(crate) struct SharedCache(Arc<dyn CacheStore>);

impl SharedCache {
    pub(crate) fn new(store: impl CacheStore + 'static) -> Self {
        Self(Arc::new(store))
    }

    /// Gives a controller the cached traffic for its forecast, and saves what it reads from now on.
    /// The other cached metrics are not loaded, because they cover less time than the charts.
    pub(super) fn attach(&self, controller: ClusterController) -> ClusterController {
        let spec = Arc::clone(&controller.spec);
        let mut cached = CachedMetrics::default();
        let has_forecast = controller.policy.forecast != ForecastMode::Off;
        if has_forecast {
            cached = CachedMetrics { shown: Vec::new(), status: None, ..self.0.load(&spec) };
        }

        let store = Arc::clone(&self.0);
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

            // A slow disk must not delay the decision.
            let store = Arc::clone(&store);
            let spec = Arc::clone(&spec);
            spawn_blocking(move || store.save(&spec, metrics));
        };
        controller.with_cache(cached, Arc::new(save))
    }
}
