//! Asks again when a confirmed number of droplets was not started.

use super::App;
use crate::control::worker::{AppState, Command, EventKind};
use crate::tui::overlays::ResizeDialog;
use crate::tui::view::Task;

impl App {
    pub(super) fn remember_resize(&mut self, task: &Task) {
        if let Task::Send(Command::Resize { cluster, resize: Some(resize) }) = task {
            self.confirmed_resizes.insert(*cluster, resize.clone());
        }
    }

    /// Reopens the dialog, unless the user is busy with something else. A toast reports it anyway.
    pub(super) fn ask_again(&mut self, before: &AppState) {
        let index = self.shared.settings.cluster;
        let Some(confirmed) = self.confirmed_resizes.get(&index) else { return };
        let Some(before) = before.clusters.get(index) else { return };

        let last_known = before.events.last().map(|event| event.id);
        let context = self.context();
        let was_dropped = context.cluster.events.iter().any(|event| {
            let is_new = last_known.is_none_or(|id| event.id > id);
            is_new && event.kind == EventKind::OperationDropped(confirmed.change.kind())
        });
        if was_dropped
            && self.overlay.is_none()
            && let Some(dialog) = ResizeDialog::again(confirmed, &context)
        {
            self.set_overlay(Some(Box::new(dialog)));
        }
    }
}
