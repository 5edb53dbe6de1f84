//! A queue worker is removed in two operations: one marks it, and a later one deletes it after its
//! last job. That is one scale-down.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::control::journal::{Record, RecordKind};
use crate::control::scaling::{Kind, Phase};

/// Finds the operations that only delete queue workers. It remembers those that have not ended, for
/// the next records.
#[derive(Default)]
pub struct LaterDeletions {
    /// The droplets that a scale-down has marked.
    marked: BTreeSet<u64>,
    /// What each running scale-down has done so far, by its ID.
    running: BTreeMap<String, ScaleDown>,
}

#[derive(PartialEq, Eq)]
enum ScaleDown {
    /// The scale-down has marked a droplet, or deleted one that was not marked.
    StartsRemoval,
    /// The scale-down has only deleted droplets that earlier scale-downs marked.
    LaterDeletion,
}

impl LaterDeletions {
    /// Gives the records of later deletions the kind of a recovery, as in 0.2.0, so that each
    /// scale-down is counted once.
    pub fn rename(&mut self, records: &mut [Record]) {
        let later_deletions = self.track_all(records);
        for record in records {
            if record.operation.as_ref().is_some_and(|id| later_deletions.contains(id)) {
                record.kind = Some(Kind::Recover.key().to_owned());
            }
        }
    }

    /// Follows the scale-downs in the records. Returns the IDs of those that end as later
    /// deletions.
    fn track_all(&mut self, records: &[Record]) -> BTreeSet<String> {
        let mut later_deletions = BTreeSet::new();
        for record in records {
            let Some(id) = &record.operation else { continue };
            if record.operation_kind() != Some(Kind::Down) {
                continue;
            }

            self.track(id, record);
            if record.event == RecordKind::Ended {
                let ended = self.running.remove(id);
                if ended == Some(ScaleDown::LaterDeletion) {
                    later_deletions.insert(id.clone());
                }
            }
        }
        later_deletions
    }

    /// Notes whether a step of a scale-down starts a removal or continues an earlier one.
    fn track(&mut self, operation: &str, record: &Record) {
        let Some(droplet) = record.droplet else { return };
        if is_phase(record, Phase::Mark) {
            self.marked.insert(droplet);
            self.running.insert(operation.to_owned(), ScaleDown::StartsRemoval);
        } else if is_phase(record, Phase::Delete) {
            if self.marked.contains(&droplet) {
                // A scale-down that has also started a removal still counts as one.
                self.running.entry(operation.to_owned()).or_insert(ScaleDown::LaterDeletion);
            } else {
                self.running.insert(operation.to_owned(), ScaleDown::StartsRemoval);
            }
        }
    }
}

pub fn is_phase(record: &Record, phase: Phase) -> bool {
    record.phase.as_deref().is_some_and(|name| json!(phase) == name)
}
