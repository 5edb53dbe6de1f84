//! Follows a confirmed number of droplets: recognises its operation, and asks again if it was not
//! started.

use std::sync::Arc;

use super::App;
use crate::control::scaling::{Change, Kind, Selection};
use crate::control::worker::{AppState, Command, EventKind};
use crate::tui::overlays::{Confirm, Question, ResizeDialog};
use crate::tui::view::Task;

impl App {
    pub(super) fn remember_resize(&mut self, task: &Task) {
        let Task::Send(Command::Resize { cluster, resize }) = task else { return };
        match resize {
            Some(resize) => self.confirmed_resizes.insert(*cluster, resize.clone()),
            None => self.confirmed_resizes.remove(cluster),
        };
    }

    /// Forgets a withdrawn removal, because autoscaling may choose the same clones later.
    pub(in crate::tui) fn forget_withdrawn(&mut self, sent: &Command) {
        if let Command::PutBack { cluster, droplets } = sent
            && let Some(confirmed) = self.confirmed_resizes.get(cluster)
            && let Change::Down(Selection::Droplets(ids)) = &confirmed.change
            && ids.iter().all(|id| droplets.contains(id))
        {
            self.confirmed_resizes.remove(cluster);
        }
    }

    /// Recognises a confirmed removal by its clones, because the published state of an operation
    /// does not say who has started it.
    pub(super) fn find_own_removals(&mut self) {
        for (index, cluster) in self.latest.clusters.iter().enumerate() {
            let Some(operation) = cluster.running() else { continue };
            let Some(confirmed) = self.confirmed_resizes.get(&index) else { continue };
            let removal = Change::Down(Selection::Droplets(operation.droplets().collect()));
            if operation.kind == Kind::Down && confirmed.change == removal {
                self.confirmed_resizes.remove(&index);
                self.shared.own_removals.insert(index, operation.nonce.clone());
            }
        }
    }

    /// Reopens the dialog, unless the user is busy with something else. A toast reports it anyway.
    pub(super) fn ask_again(&mut self, before: &AppState) {
        let index = self.shared.settings.cluster;
        let Some(before) = before.clusters.get(index) else { return };
        if let Some(change) = &self.page_context().cluster.unconfirmed
            && !before.unconfirmed.as_ref().is_some_and(|known| Arc::ptr_eq(known, change))
            && self.overlay.is_none()
        {
            let dialog = Confirm::again(Question::from(&**change), self.instant());
            self.set_overlay(Some(Box::new(dialog)));
        }

        let Some(confirmed) = self.confirmed_resizes.get(&index) else { return };

        let last_known = before.events.last().map(|event| event.id);
        let context = self.page_context();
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
