//! Watches the live samples while autoscaling is on, and refreshes the cluster at once when they
//! show a surge.

use std::sync::Arc;

use super::ClusterTask;
use crate::io::live::LoadWatch;
use crate::model::cluster::LiveLoad;
use crate::model::policy::Surge;

/// The samples of a running fast path.
pub(super) struct FastPath {
    pub watch: LoadWatch,
    pub latest: Option<LiveLoad>,
    had_surge: bool,
}

impl ClusterTask<'_> {
    /// Starts or stops the samples, and tells them which droplets serve.
    pub(super) fn update_fast_path(&mut self) {
        let source =
            self.shared.live.as_ref().filter(|_| self.state.auto && self.inbox.policy.fast_path);
        let Some((source, observation)) = source.zip(self.state.observation.as_ref()) else {
            self.fast_path = None;
            return;
        };
        let start = || {
            let watch =
                LoadWatch::new(Arc::clone(source), Arc::new(self.shared.cloud.clock().clone()));
            FastPath { watch, latest: None, had_surge: false }
        };
        self.fast_path.get_or_insert_with(start).watch.set_cluster(observation);
    }

    pub(super) fn handle_live_load(&mut self, load: LiveLoad) {
        let Some(fast_path) = &mut self.fast_path else { return };
        let has_surge = Surge::find(&load, load.sampled).is_some();
        fast_path.latest = Some(load);
        // A load around the trigger must not use up the API's requests.
        let may_refresh = self.retry_at.is_none()
            && self.last_refresh.elapsed() >= self.state.spec.timing.step_poll;
        if has_surge && !fast_path.had_surge && may_refresh {
            fast_path.had_surge = true;
            self.refresh_soon();
        } else {
            fast_path.had_surge &=
                has_surge || self.last_refresh.elapsed() < self.state.spec.timing.poll / 2;
        }
    }
}
