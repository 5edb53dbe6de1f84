//! A worker is removed in two operations: one marks it, and a later one deletes it after its last
//! job. That is one scale-down.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::control::journal::{Record, RecordKind};
use crate::control::scaling::{OperationKind, Phase};

/// Finds the operations that only delete workers. It remembers those that have not ended, for the
/// next records.
#[derive(Default)]
pub struct LaterDeletions {
    /// The droplets that a scale-down has marked.
    marked: BTreeSet<u64>,
    /// For each scale-down, whether it has only continued others so far.
    running: BTreeMap<String, bool>,
}

impl LaterDeletions {
    /// Gives their records the kind of a recovery, as in 0.2.0, so that each scale-down is counted
    /// once.
    pub fn rename(&mut self, records: &mut [Record]) {
        let mut found = BTreeSet::new();
        for record in
            records.iter().filter(|record| record.kind.as_deref() == Some(OperationKind::DOWN.key))
        {
            let Some(id) = &record.operation else { continue };
            match record.droplet {
                Some(droplet) if is_phase(record, Phase::Mark) => {
                    self.marked.insert(droplet);
                    self.running.insert(id.clone(), false);
                }
                Some(droplet) if is_phase(record, Phase::Delete) => {
                    *self.running.entry(id.clone()).or_insert(true) &=
                        self.marked.contains(&droplet);
                }
                _ => {}
            }
            if record.event == RecordKind::Ended && self.running.remove(id) == Some(true) {
                found.insert(id.clone());
            }
        }
        for record in records
            .iter_mut()
            .filter(|it| it.operation.as_ref().is_some_and(|id| found.contains(id)))
        {
            record.kind = Some(OperationKind::RECOVER.key.to_owned());
        }
    }
}

pub fn is_phase(record: &Record, phase: Phase) -> bool {
    record.phase.as_deref().is_some_and(|name| json!(phase) == name)
}
