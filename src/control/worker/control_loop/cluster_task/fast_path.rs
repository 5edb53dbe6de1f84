//! Watches the live samples while autoscaling is on, and refreshes the cluster at once when they
//! show a surge.

use std::sync::Arc;

use super::ClusterTask;
use crate::io::live::LoadWatch;
use crate::model::cluster::LiveLoad;
use crate::model::policy::Surge;

/// The state of the fast path, which reads live samples of the load to notice a surge between two
/// refreshes.
pub(super) struct FastPath {
    pub watch: LoadWatch,
    pub latest: Option<LiveLoad>,
    has_refreshed_for_surge: bool,
}

impl ClusterTask<'_> {
    /// Starts or stops live sampling, and tells the sampler which droplets serve.
    pub(super) fn update_fast_path(&mut self) {
        let is_enabled = self.state.auto && self.persistent.policy.fast_path;
        if is_enabled
            && let Some(source) = &self.shared.live
            && let Some(observation) = self.state.observation()
        {
            let fast_path = self.fast_path.get_or_insert_with(|| {
                let clock = Arc::new(self.shared.cloud.clock().clone());
                let watch = LoadWatch::new(Arc::clone(source), clock);
                FastPath { watch, latest: None, has_refreshed_for_surge: false }
            });
            fast_path.watch.set_cluster(observation);
        } else {
            self.fast_path = None;
        }
    }

    pub(super) fn handle_live_load(&mut self, load: LiveLoad) {
        let Some(fast_path) = &mut self.fast_path else { return };
        let has_surge = Surge::find(&load, load.sampled).is_some();
        fast_path.latest = Some(load);

        // Limit the extra refreshes, so that a load that hovers around the surge threshold does not
        // use up the API's rate limit.
        let timing = &self.state.spec.timing;
        let since_refresh = self.last_refresh.elapsed();
        let may_refresh = self.retry_at.is_none() && since_refresh >= timing.step_poll;
        let is_new_surge = has_surge && !fast_path.has_refreshed_for_surge;
        let has_calmed_down = !has_surge && since_refresh >= timing.poll / 2;

        if is_new_surge && may_refresh {
            fast_path.has_refreshed_for_surge = true;
            self.refresh_soon();
        } else if has_calmed_down {
            fast_path.has_refreshed_for_surge = false;
        }
    }
}
