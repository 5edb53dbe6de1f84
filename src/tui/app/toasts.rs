//! Short messages in the footer.

use std::sync::Arc;
use std::time::Duration;

use super::App;
use crate::control::scaling::{Kind, Outcome};
use crate::control::worker::{
    AppState, ClusterState, Event, EventKind, EventSource, Topic, cluster_flag,
};
use crate::model::cluster::{Advice, ToAdvice};
use crate::model::findings::Level;
use crate::tui::frame::Toast;
use crate::tui::status::repeats_problem;
use crate::tui::tab::Tab;
use crate::tui::view::View;

const TOAST_DURATION: Duration = Duration::from_secs(6);

fn matters(event: &Event, min_level: Level) -> bool {
    event.level() >= min_level || matches!(event.kind, EventKind::Autoscaling { .. })
}

/// Returns an event's text. A finished recovery only shows its result, as its name sounds alarming.
fn describe(event: &Event) -> Advice {
    match &event.kind {
        EventKind::OperationEnded { kind, outcome: Outcome::Done(result), .. }
            if *kind == Kind::Recover =>
        {
            result.to_advice()
        }
        _ => event.text(),
    }
}

/// Returns true if an event can be the answer to a key.
fn is_answer(event: &Event) -> bool {
    matches!(
        event.kind,
        EventKind::Autoscaling { .. }
            | EventKind::AutoscalingRefused(_)
            | EventKind::OperationRefused { .. }
            | EventKind::OperationEnded { outcome: Outcome::Refused(_), .. }
    )
}

/// Returns true for an event that the headline, the Release tab or an operation tells in its own words.
fn is_told(event: &Event, cluster: &ClusterState, tab: Tab) -> bool {
    let is_release_step = cluster.event_source(event) == Some(EventSource::Actor);
    let is_in_headline = matches!(event.topic, Some(Topic::Errors | Topic::ReleaseFailure));
    let is_effect =
        matches!(event.kind, EventKind::FindingResolved { .. }) && !event.part_of.is_empty();
    is_in_headline
        || is_effect
        || cluster.is_ongoing(event)
        || (is_release_step && tab == Tab::Release)
        || repeats_problem(event, cluster)
}

impl App {
    /// Shows a message for every new event that matters.
    pub(super) fn report_events(&mut self, before: &AppState) {
        let latest = Arc::clone(&self.latest);
        // The overview shows the effect of good news itself.
        let min_level = if self.is_home() { Level::Warning } else { Level::Done };

        for (index, (cluster, before)) in latest.clusters.iter().zip(&before.clusters).enumerate() {
            let last_known = before.events.last().map(|event| event.id);
            for event in cluster.events.iter() {
                let is_new = last_known.is_none_or(|id| event.id > id);
                if !is_new || !matters(event, min_level) {
                    continue;
                }

                if index != self.shared.settings.cluster {
                    let text = describe(event).with_flags(&cluster_flag(&latest, cluster));
                    let text =
                        format!("{}: {}", cluster.spec.name, self.page_context().complete(text));
                    self.toast(event.level(), text);
                } else if self.shared.is_paused || !is_told(event, cluster, self.tab()) {
                    let text = self.page_context().complete(describe(event));
                    let id = if is_answer(event) { None } else { Some(event.id) };
                    self.add_toast(event.level(), text, false, id);
                }
            }
        }
    }

    /// Shows a short message.
    pub(crate) fn toast(&mut self, level: Level, text: impl Into<String>) {
        self.add_toast(level, text.into(), false, None);
    }

    /// Shows a warning that disappears with the open dialog.
    pub(in crate::tui) fn warn_in_dialog(&mut self, text: String) {
        let is_of_dialog = true;
        self.add_toast(Level::Warning, text, is_of_dialog, None);
    }

    pub(super) fn add_toast(
        &mut self,
        level: Level,
        text: String,
        is_of_dialog: bool,
        event: Option<u64>,
    ) {
        let until = self.instant() + TOAST_DURATION;
        self.dismiss_toast(&text);
        self.toasts.push(Toast { level, text, until, is_of_dialog, event });
    }

    pub(in crate::tui) fn dismiss_toast(&mut self, text: &str) {
        self.toasts.retain(|toast| toast.text != text);
    }

    /// Opens or closes an overlay, and removes the messages about the previous one.
    pub(super) fn set_overlay(&mut self, overlay: Option<Box<dyn View>>) {
        self.overlay = overlay;
        self.toasts.retain(|toast| !toast.is_of_dialog);
    }
}
