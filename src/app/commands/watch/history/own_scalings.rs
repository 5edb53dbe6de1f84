//! Finds the scalings in the history file, whose records in the tags then need no second row. A scaling
//! record has no ID, so they are matched by their time.

use std::collections::BTreeMap;

use crate::control::journal::Record;
use crate::control::scaling::Kind;
use crate::model::cluster::ScalingRecord;

pub struct OwnScaling {
    is_addition: bool,
    first_step_s: i64,
    /// An operation can end in the second of its start, and a killed one has no end.
    last_step_s: i64,
    has_droplets: bool,
    is_refused: bool,
}

impl OwnScaling {
    /// `records` must be sorted, oldest first.
    pub fn find_all(records: &[Record]) -> Vec<Self> {
        let mut by_id = BTreeMap::new();
        for record in records {
            let Some(kind @ (Kind::Up | Kind::Down)) = record.operation_kind() else { continue };
            let Some(id) = &record.operation else { continue };
            let second = record.at.as_second();
            let scaling = by_id.entry(id).or_insert(Self {
                is_addition: kind == Kind::Up,
                first_step_s: second,
                last_step_s: second,
                has_droplets: false,
                is_refused: false,
            });
            scaling.last_step_s = second;
            scaling.has_droplets |= record.droplet.is_some();
            scaling.is_refused |= record.outcome.as_deref() == Some("refused");
        }
        by_id.into_values().collect()
    }

    pub fn has_written(&self, record: &ScalingRecord) -> bool {
        // An attempt that another machine has beaten to the lock runs in the same second as the winner.
        let has_lost_lock = self.is_refused && !self.has_droplets;
        !has_lost_lock
            && self.is_addition == record.is_addition()
            && (self.first_step_s..=self.last_step_s).contains(&record.at.as_second())
    }
}
