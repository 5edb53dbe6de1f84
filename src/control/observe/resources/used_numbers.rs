//! The numbers that clones have had, which new clones avoid for a day. They come from the records
//! in the account's tags, and from the droplets of earlier reads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{ScalingRecord, Task, WorkRecord, clone_number, elapsed};

/// How long after its last use a number is not given to another clone.
const REUSE_DELAY: Duration = Duration::from_hours(24);

/// When each number was last used by a clone.
#[derive(Debug, Default)]
pub struct UsedNumbers {
    last_use: BTreeMap<u32, Timestamp>,
}

impl UsedNumbers {
    /// Notes that a droplet had this name at that time.
    pub fn note_name(&mut self, prefix: &str, name: &str, at: Timestamp) {
        if let Some(number) = clone_number(prefix, name) {
            self.note_number(number, at);
        }
    }

    pub fn note_scaling(&mut self, prefix: &str, record: &ScalingRecord) {
        for name in &record.droplets {
            self.note_name(prefix, name, record.at);
        }
    }

    pub fn note_work(&mut self, prefix: &str, record: &WorkRecord) {
        let Some(first) = clone_number(prefix, &record.name) else { return };
        let at = record.end.map_or(record.at, |end| end.at);

        // A record only names its first droplet. An addition has taken the lowest free numbers, so
        // those that follow were either its own or in use. If it has created nothing, it has used
        // no number, and its retries keep the name.
        let count = if record.task == Task::Add { record.droplets.len() } else { 1 };
        for number in (first..=u32::MAX).take(count) {
            self.note_number(number, at);
        }
    }

    fn note_number(&mut self, number: u32, at: Timestamp) {
        let last_use = self.last_use.entry(number).or_insert(at);
        *last_use = at.max(*last_use);
    }

    /// Returns the numbers that were used in the day before `now`.
    pub fn recent(&self, now: Timestamp) -> BTreeSet<u32> {
        let recent = self.last_use.iter().filter(|(_, at)| elapsed(**at, now) < REUSE_DELAY);
        recent.map(|(number, _)| *number).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::{DropletId, Nonce};

    #[test]
    fn an_addition_has_used_as_many_numbers_as_it_has_created_clones() {
        let at = Timestamp::from_second(1_780_000_000).unwrap();
        let used_by = |task, name: &str, droplets| {
            let record = WorkRecord {
                name: name.to_owned(),
                droplets: (0..droplets).map(DropletId).collect(),
                ..WorkRecord::new(at, Nonce::new(1), task, "vm")
            };
            let mut used = UsedNumbers::default();
            used.note_work("web", &record);
            Vec::from_iter(used.recent(at))
        };
        assert_eq!(used_by(Task::Add, "web004", 3), [4, 5, 6]);
        assert_eq!(used_by(Task::Add, "web004", 0), [0; 0]);
        assert_eq!(used_by(Task::Remove, "web004", 3), [4]);
        assert_eq!(used_by(Task::Reboot, "web-1", 1), [0; 0]);
        assert_eq!(used_by(Task::Add, "web4294967295", 2), [u32::MAX]);
    }
}
