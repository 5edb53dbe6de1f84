//! Reads the account's snapshots again while a line of the palette names one. The control loop keeps
//! that list for minutes, and a CI job may have added to it since.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::suggestions::names_snapshot;
use crate::control::worker::Command;
use crate::model::cluster::{Image, elapsed};
use crate::tui::status::is_disconnected;
use crate::tui::view::{Context, Effect};

/// However fast a person types, the snapshots are read at most this often.
const MIN_READ_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct SnapshotLookup {
    asked_at: Option<Timestamp>,
    /// The list that was known at that time, until a newer one has arrived.
    outdated: Option<Arc<[Image]>>,
}

impl SnapshotLookup {
    /// Asks for the snapshots if this line names one, unless that has just happened.
    pub fn ask(&mut self, line: &str, context: &Context) -> Vec<Effect> {
        let is_recent =
            self.asked_at.is_some_and(|at| elapsed(at, context.now) < MIN_READ_INTERVAL);
        if is_recent || !names_snapshot(line) || context.cluster.group.is_some() {
            return Vec::new();
        }

        self.asked_at = Some(context.now);
        self.outdated = context.cluster.observation().map(|seen| Arc::clone(&seen.snapshots));
        // A frozen display would never show the answer.
        vec![Effect::Unpause, Command::Refresh { cluster: context.settings.cluster }.into()]
    }

    /// Returns true once, when the answer has arrived.
    pub fn take_answer(&mut self, context: &Context) -> bool {
        let Some(observation) = context.cluster.observation() else { return false };
        self.outdated.take_if(|known| !Arc::ptr_eq(known, &observation.snapshots)).is_some()
    }

    /// Returns the denial of a name, or why it is too early for that.
    pub fn qualify<'a>(&self, denial: &'a str, context: &Context) -> &'a str {
        if self.outdated.is_none() {
            denial
        } else if is_disconnected(context.cluster) {
            "The snapshots cannot be read at the moment"
        } else {
            "Looking for that snapshot …"
        }
    }
}
