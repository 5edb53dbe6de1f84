//! Cancels the removal of a clone that the user wants to keep, whether its scale-down is waiting or
//! already running.

use super::ClusterTask;
use super::queue::Lane;
use crate::control::scaling::{Change, OperationEnd, Reversal, Selection};
use crate::control::worker::control_loop::event::EventKind;
use crate::model::cluster::DropletId;
use crate::model::findings::Level;

impl ClusterTask<'_> {
    pub(super) fn put_back(&mut self, ids: &[DropletId]) {
        let waiting = match self.persistent.resize.get().map(|resize| resize.change) {
            Some(Change::Down(Selection::Droplets(waiting))) => waiting,
            _ => Vec::new(),
        };
        if ids.iter().any(|id| waiting.contains(id)) {
            self.withdraw(Lane::Resize);
        }
        for id in ids.iter().filter(|id| !waiting.contains(id)) {
            self.reverse_removal(*id);
        }
    }

    fn reverse_removal(&mut self, id: DropletId) {
        let name = self.name_in_operation(id).unwrap_or_else(|| format!("droplet {id}"));
        let reversal = self.controls.handle.reversible.request(id);
        let text = match reversal {
            Some(Reversal::Possible | Reversal::Requested) => format!("Putting {name} back"),
            Some(Reversal::TooLate) => format!("It is too late for {name}: its shutdown has begun"),
            None => format!("Cannot put {name} back: no scale-down of yours is draining it"),
        };

        let is_accepted = reversal == Some(Reversal::Requested);
        let level = if is_accepted { Level::Info } else { Level::Warning };
        self.log(EventKind::Finding { level, droplet: Some(id), text: text.into() });
    }

    fn name_in_operation(&self, id: DropletId) -> Option<String> {
        let clones = &self.state.operation.as_ref()?.clones;
        clones.iter().find(|clone| clone.droplet == Some(id))?.name.clone()
    }

    /// Logs a cancelled removal as a success, although its outcome is a refusal.
    pub(super) fn record_taken_back(&mut self, end: &OperationEnd) {
        let Some(outcome) = &end.state.outcome else { return };
        let text = outcome.text();
        self.log(EventKind::Finding { level: Level::Done, droplet: end.state.droplet(), text });
        self.must_refresh = true;
    }
}
