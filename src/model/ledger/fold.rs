//! Adds what one machine knows to the entries that all machines have.

use std::collections::HashMap;
use std::slice;
use std::sync::Arc;

use super::{Entry, Ledger};
use crate::model::cluster::Nonce;

/// An event, or a line of the history file.
pub(crate) trait Detail: Clone {
    /// Returns the operation that has reported this of itself.
    fn operation(&self) -> Option<&Nonce>;

    /// Returns the operations that this is a part of. A recovery can continue several.
    fn part_of(&self) -> &[Nonce];
}

/// All that is known about one operation, or a single detail that belongs to none.
#[derive(Debug)]
pub(crate) struct Group<D> {
    /// `None` if the tags have no record of the operation.
    pub entry: Option<Arc<Entry>>,
    /// These keep the order in which they were given.
    pub details: Vec<D>,
}

impl Ledger {
    /// Returns one group for each entry, followed by those without one, in the order of their details.
    pub(crate) fn fold<D: Detail>(&self, details: &[D]) -> Vec<Group<D>> {
        let continued = find_continued(details);
        let entries = self.entries.iter().cloned().map(Some);
        let mut groups: Vec<Group<D>> =
            entries.map(|entry| Group { entry, details: Vec::new() }).collect();

        let mut unrecorded = HashMap::<&Nonce, usize>::new();
        for detail in details {
            let mut positions = Vec::new();
            for id in self.owners(detail, &continued) {
                if let Some(position) = self.positions.get(id) {
                    positions.push(*position);
                } else if detail.operation().is_some() {
                    positions.push(*unrecorded.entry(id).or_insert_with(|| add_group(&mut groups)));
                } else {
                    // Without a record, an observer has no row for the operation, so its effect needs one.
                    positions.clear();
                    break;
                }
            }
            if positions.is_empty() {
                positions.push(add_group(&mut groups));
            }

            positions.sort_unstable();
            positions.dedup();
            for position in positions {
                groups[position].details.push(detail.clone());
            }
        }
        groups
    }

    /// Returns the IDs of the operations that a detail belongs to.
    fn owners<'a, D: Detail>(
        &self,
        detail: &'a D,
        continued: &'a HashMap<&Nonce, &[Nonce]>,
    ) -> &'a [Nonce] {
        let Some(own) = detail.operation() else { return detail.part_of() };
        // A recovery that puts droplets back has a record, and so an entry of its own.
        if self.positions.contains_key(own) {
            return slice::from_ref(own);
        }
        if !detail.part_of().is_empty() {
            return detail.part_of();
        }
        continued.get(own).copied().unwrap_or(slice::from_ref(own))
    }
}

/// Returns what each operation has last said that it continues. It only knows that once it has the lock.
fn find_continued<D: Detail>(details: &[D]) -> HashMap<&Nonce, &[Nonce]> {
    let mut continued = HashMap::new();
    for detail in details {
        if let Some(own) = detail.operation()
            && !detail.part_of().is_empty()
        {
            continued.insert(own, detail.part_of());
        }
    }
    continued
}

fn add_group<D>(groups: &mut Vec<Group<D>>) -> usize {
    groups.push(Group { entry: None, details: Vec::new() });
    groups.len() - 1
}
