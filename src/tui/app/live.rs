//! Starts and stops the live samples, and passes them to the pages.

use super::App;
use super::past::Present;
use crate::control::worker::ClusterState;
use crate::io::live::LiveBatch;
use crate::model::findings::Level;
use crate::tui::live::Live;
use crate::tui::live_feed::LiveRequest;
use crate::tui::tab::Tab;
use crate::tui::view::{Effect, Task};

impl App {
    /// Adds the samples of some seconds.
    pub fn add_live(&mut self, batches: Vec<LiveBatch>) {
        if let Some(Present(live)) = &mut self.present {
            if let Some(live) = live {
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
        // Once a second, so that scrolling does not log in to each droplet that passes.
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
        vec![Effect::Toast(Level::Info, text.to_owned())]
    }

    /// Forgets the samples. Only the setting allows logins before the live page is opened, and only
    /// to configured clusters.
    pub(super) fn reset_live(&mut self) {
        self.stop_playing();
        self.shared.live = (self.shared.options.is_live && self.context().cluster.group.is_none())
            .then(Live::default);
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

    fn request_live(&mut self) {
        let request = self.shared.live.as_ref().zip(self.page()).map(|(live, page)| {
            let odd = live.anomalies.iter().map(|(id, _)| *id);
            let urgent = page
                .view
                .droplet()
                .into_iter()
                .chain(odd)
                .chain(page.view.visible_droplets())
                .collect();
            LiveRequest { cluster: self.shared.settings.cluster, urgent }
        });
        if request != self.live_request {
            self.live_request.clone_from(&request);
            self.tasks.push(Task::ReadLive(request));
        }
    }
}
