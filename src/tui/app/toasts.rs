//! Short messages in the footer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::App;
use crate::control::worker::{AppState, EventKind};
use crate::model::findings::Level;
use crate::tui::frame::Toast;

/// How long a message stays.
const TOAST_DURATION: Duration = Duration::from_secs(6);

impl App {
    /// Shows a message for every new event that matters.
    pub(super) fn report_events(&mut self, before: &AppState) {
        let latest = Arc::clone(&self.latest);
        // The overview lists the events and the problems itself, unless it is paused.
        let is_overview = self.is_home();
        let least = if is_overview { Level::Warning } else { Level::Done };
        for (index, (cluster, before)) in latest.clusters.iter().zip(&before.clusters).enumerate() {
            let known = before.events.last().map(|event| event.id);
            let is_new =
                |event: &&crate::control::worker::Event| known.is_none_or(|known| event.id > known);
            let matters = |event: &&crate::control::worker::Event| {
                event.level() >= least || matches!(event.kind, EventKind::Autoscaling { .. })
            };
            for event in cluster.events.iter().filter(is_new).filter(matters) {
                let is_here = index == self.shared.settings.cluster;
                if is_here && is_overview && !self.shared.is_paused && cluster.is_ongoing(event) {
                    continue;
                }
                let prefix =
                    if is_here { String::new() } else { format!("{}: ", cluster.spec.name) };
                let text =
                    if is_here { self.context().complete(&event.text()) } else { event.text() };
                self.toast(event.level(), format!("{prefix}{text}"));
            }
        }
    }

    /// Shows a short message.
    pub fn toast(&mut self, level: Level, text: impl Into<String>) {
        self.toasts.push(Toast {
            level,
            text: text.into(),
            until: Instant::now() + TOAST_DURATION,
        });
    }
}
