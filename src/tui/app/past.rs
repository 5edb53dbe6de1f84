//! Passes the recording to the pages, and plays its live samples.

use super::App;
use crate::model::cluster::DropletId;
use crate::model::findings::Level;
use crate::tui::feeds::replay_feed::{RecordedPast, ReplayRequest};
use crate::tui::live::Live;
use crate::tui::pages;
use crate::tui::tab::Tab;

/// The current live samples, if any, which are set aside while a recording plays.
pub(super) struct Present(pub Option<Live>);

impl App {
    /// Says that [`Self::set_past`] will be called.
    pub fn expect_past(&mut self) {
        self.shared.expects_past = true;
    }

    /// Shows a newer state of the recording.
    pub fn set_past(&mut self, past: RecordedPast) {
        self.unshown_past = Some(past);
        self.show_newest_past();
    }

    /// Shows the newest recording, unless the overview is frozen and its charts must not change.
    pub(super) fn show_newest_past(&mut self) {
        let is_frozen = self.shared.is_paused && self.tab() == Tab::Overview;
        if !is_frozen && let Some(past) = self.unshown_past.take() {
            self.shared.past = Some(past);
        }
    }

    pub(in crate::tui) fn replay_request(&self) -> ReplayRequest {
        let moment = self.page().and_then(|page| page.view.moment(&self.page_context()));
        let settings = &self.shared.settings;
        ReplayRequest {
            cluster: settings.cluster,
            is_observed: self.latest.cluster(settings.cluster).observation().is_some(),
            range: settings.range,
            moment: moment.map(jiff::Timestamp::as_second),
        }
    }

    /// Opens the live page with the recorded samples of a second, without logging in to droplets.
    pub(super) fn play(&mut self, second: i64, droplet: Option<DropletId>) {
        let context = self.page_context();
        let Some(live) =
            context.recorded.and_then(|past| Live::recorded(&past.live, second, context.cluster))
        else {
            return self.toast(Level::Info, "No live metrics were recorded then");
        };

        let selected = droplet.or_else(|| self.selected_droplet());
        self.shared.is_paused = true;
        self.present = Some(Present(self.shared.live.replace(live)));
        let view = pages::open(Tab::Live, &self.page_context(), selected);
        self.replace_tab(Tab::Live, view);
    }

    pub(super) fn is_playing(&self) -> bool {
        self.present.is_some()
    }

    /// Stops playing a recording. Returns false if none was playing.
    pub(super) fn stop_playing(&mut self) -> bool {
        let Some(Present(live)) = self.present.take() else { return false };
        self.shared.live = live;
        self.shared.is_paused = false;
        true
    }
}
