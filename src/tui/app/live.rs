//! Starts and stops the live samples, and passes them to the pages.

use super::App;
use super::past::Present;
use crate::control::worker::ClusterState;
use crate::io::live::LiveBatch;
use crate::tui::feeds::live_feed::LiveRequest;
use crate::tui::live::Live;
use crate::tui::tab::Tab;
use crate::tui::view::{Effect, Task};

impl App {
    /// Adds the samples of some seconds.
    pub fn add_live(&mut self, batches: Vec<LiveBatch>) {
        // While a recording plays, new samples are kept for the return to the present.
        if let Some(Present(live_before_replay)) = &mut self.present {
            if let Some(live) = live_before_replay {
                for batch in batches {
                    live.receive(batch);
                }
            }
            return;
        }

        let is_paused = self.shared.is_paused;
        self.change_live(|live, cluster| {
            for batch in batches {
                live.receive(batch);
            }
            if !is_paused {
                live.show_newest(cluster);
            }
        });
        // The request only changes once a second, so that scrolling does not log in to each droplet
        // that passes.
        self.request_live();
    }

    pub(super) fn start_live(&mut self) {
        if self.shared.live.is_none() {
            self.set_paused(false);
            self.shared.live = Some(Live::default());
            self.request_live();
        }
    }

    pub(super) fn stop_live(&mut self) -> Vec<Effect> {
        self.stop_playing();
        let text = if self.shared.live.take().is_some() {
            "Stopped reading live metrics"
        } else {
            "Live metrics are not being read"
        };
        if self.tab() == Tab::Live {
            self.go_home();
        }
        self.request_live();
        vec![Effect::info(text)]
    }

    /// Discards the live samples. Reading only restarts if the `live` setting is on and the cluster
    /// is a configured one, because it logs in to the droplets.
    pub(super) fn reset_live(&mut self) {
        self.stop_playing();
        let may_log_in = self.shared.options.is_live && self.page_context().cluster.group.is_none();
        self.shared.live = may_log_in.then(Live::default);
        self.request_live();
    }

    pub(super) fn move_live(&mut self, seconds: i64) {
        self.set_paused(true);
        self.change_live(|live, cluster| live.move_by(seconds, cluster));
    }

    pub(super) fn change_live(&mut self, change: impl FnOnce(&mut Live, &ClusterState)) {
        if let Some(live) = &mut self.shared.live {
            change(live, self.shared.state.cluster(self.shared.settings.cluster));
        }
    }

    fn needed_live_samples(&self) -> Option<LiveRequest> {
        let live = self.shared.live.as_ref()?;
        let view = &self.page()?.view;

        let mut urgent = Vec::from_iter(view.droplet());
        urgent.extend(live.anomalies.iter().map(|(id, _)| *id));
        urgent.extend(view.visible_droplets());
        Some(LiveRequest { cluster: self.shared.settings.cluster, urgent })
    }

    fn request_live(&mut self) {
        let request = self.needed_live_samples();
        if request != self.live_request {
            self.live_request.clone_from(&request);
            self.tasks.push(Task::ReadLive(request));
        }
    }
}
