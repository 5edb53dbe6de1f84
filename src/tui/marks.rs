//! The droplets that a person has marked, and those that a reboot or a command is meant for.

use std::collections::{BTreeMap, VecDeque};

use super::view::Context;
use crate::control::worker::series::{RollingWork, SeriesDroplet, in_rolling_order};
use crate::model::cluster::{DropletId, Observation, Role};

/// The marked droplets of a cluster, with their names. A mark outlasts its droplet, because a command
/// would otherwise turn to all droplets.
pub type Marks = BTreeMap<DropletId, String>;

static NO_MARKS: Marks = Marks::new();

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DropletChoice {
    /// All droplets that dropscale manages.
    All,
    Marked(Vec<SeriesDroplet>),
    /// These droplets, in this order.
    Named(Vec<SeriesDroplet>),
}

impl DropletChoice {
    /// Returns the marked droplets, or else all.
    pub fn of_marks(context: &Context) -> Self {
        let marks = context.marks().iter();
        let marked: Vec<SeriesDroplet> =
            marks.map(|(&id, name)| SeriesDroplet { id, name: name.clone() }).collect();
        if marked.is_empty() { Self::All } else { Self::Marked(marked) }
    }

    /// Returns the droplets in the order of a series. Those that are gone come last.
    pub(super) fn in_order(
        &self,
        work: &RollingWork,
        observation: &Observation,
    ) -> Vec<SeriesDroplet> {
        let members = observation.members.iter();
        match self {
            Self::All => in_rolling_order(work, members.filter(|it| it.role != Role::Guest)),
            Self::Named(droplets) => droplets.clone(),
            Self::Marked(droplets) => {
                let mut gone: BTreeMap<DropletId, &SeriesDroplet> =
                    droplets.iter().map(|droplet| (droplet.id, droplet)).collect();
                let present = members.filter(|it| gone.remove(&it.droplet.id).is_some());
                let mut ordered = in_rolling_order(work, present);
                ordered.extend(gone.into_values().cloned());
                ordered
            }
        }
    }
}

/// What the start of a droplet's row says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowMark {
    Done,
    Current,
    /// It is marked, or waits for its step.
    Marked,
}

impl<'a> Context<'a> {
    pub(crate) fn marks(&self) -> &'a Marks {
        self.settings.marks.get(&self.settings.cluster).unwrap_or(&NO_MARKS)
    }

    /// Returns true if these droplets are marked, and no others.
    pub(super) fn are_marked(&self, droplets: &VecDeque<SeriesDroplet>) -> bool {
        let marks = self.marks();
        marks.len() == droplets.len() && droplets.iter().all(|it| marks.contains_key(&it.id))
    }

    /// Returns true if there are marks, and no series shows its own in their place.
    pub(super) fn uses_marks(&self) -> bool {
        !self.marks().is_empty() && self.cluster.running_series().is_none()
    }

    pub(super) fn has_row_marks(&self) -> bool {
        !self.marks().is_empty() || self.cluster.running_series().is_some()
    }

    pub(super) fn row_mark(&self, id: DropletId) -> Option<RowMark> {
        let has_droplet = |droplet: &SeriesDroplet| droplet.id == id;
        if let Some(running) = self.cluster.running_series() {
            if running.series.done.iter().any(has_droplet) {
                return Some(RowMark::Done);
            }
            if running.is_at(id) {
                return Some(RowMark::Current);
            }
            if running.series.waiting.iter().any(has_droplet) {
                return Some(RowMark::Marked);
            }
        }
        self.marks().contains_key(&id).then_some(RowMark::Marked)
    }
}
