//! Finds the clones of version `2f7c62e`. That version recognised them by name, so only its history
//! file distinguishes them from other people's droplets.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{Record, RecordKind};
use crate::control::scaling::Kind;
use crate::model::cluster::{Droplet, DropletId, Nonce};

/// The kind of record that is written when a clone is adopted.
const ADOPT: &str = "adopt";

/// The phases that only version `2f7c62e` recorded. Later versions renamed them.
const LEGACY_PHASES: [&str; 2] = ["claim", "settle"];

/// Returns the droplets that version `2f7c62e` created, except those that were adopted before.
pub(super) fn clones(records: &[Record]) -> BTreeSet<DropletId> {
    let additions: BTreeSet<_> = records
        .iter()
        .filter(|record| is_legacy_addition(record))
        .map(|record| &record.operation)
        .collect();

    let created = droplets(records.iter().filter(|record| additions.contains(&record.operation)));
    let adopted = droplets(records.iter().filter(|record| record.kind.as_deref() == Some(ADOPT)));
    created.difference(&adopted).copied().collect()
}

fn is_legacy_addition(record: &Record) -> bool {
    let is_addition = record.operation_kind() == Some(Kind::Up) && record.operation.is_some();
    is_addition && record.phase.as_deref().is_some_and(|phase| LEGACY_PHASES.contains(&phase))
}

fn droplets<'a>(records: impl Iterator<Item = &'a Record>) -> BTreeSet<DropletId> {
    records.filter_map(|record| record.droplet).map(DropletId).collect()
}

/// The record of an adopted clone.
pub(super) fn adoption(cluster: &str, droplet: &Droplet, nonce: &Nonce, at: Timestamp) -> Record {
    Record {
        operation: Some(nonce.clone()),
        kind: Some(ADOPT.to_owned()),
        reason: Some("created by an earlier version".to_owned()),
        droplet: Some(droplet.id.0),
        droplet_name: Some(droplet.name.clone()),
        outcome: Some("done".to_owned()),
        text: Some(format!("adopted {}", droplet.name)),
        ..Record::new(at, cluster, RecordKind::Ended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clones_that_2f7c62e_added_are_found_and_only_once() {
        let record = |operation: &str, kind: &str, phase: &str, droplet: Option<u64>| -> Record {
            let text = format!(
                r#"{{"journal":1,"at":"2025-11-24T12:00:00Z","cluster":"web","event":"phase_begun",
                "operation":"{operation}","kind":"{kind}","phase":"{phase}"}}"#
            );
            Record { droplet, ..serde_json::from_str(&text).unwrap() }
        };
        let mut records = vec![
            record("a", "up", "claim", None),
            record("a", "up", "boot", Some(1)),
            record("b", "up", "settle", Some(2)),
            record("c", "down", "settle", Some(3)),
            record("d", "up", "lock", None),
            record("d", "up", "boot", Some(4)),
        ];
        assert_eq!(clones(&records), BTreeSet::from([DropletId(1), DropletId(2)]));
        records.push(record("e", ADOPT, "", Some(1)));
        assert_eq!(clones(&records), BTreeSet::from([DropletId(2)]));
    }
}
