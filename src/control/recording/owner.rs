//! Finds out which account a file belongs to. Clusters of different accounts can have the same
//! name, and the account is missing if the token may not read it, and in the final logs of 0.3.0.
//! But the ID of a droplet is unique, and a file has the droplets of only one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::entry::RecordedEntry;
use super::files::{RecordedFile, RecordingKey};
use super::reader::{DROPLET, FINAL_LOGS, read_lines};
use crate::control::journal::Record;

/// What is known to belong to the reader's cluster.
#[derive(Debug, Default)]
pub(super) struct OwnDroplets {
    pub ids: BTreeSet<u64>,
    /// How far each file was searched, and the droplets that it names.
    searched: BTreeMap<PathBuf, (u64, BTreeSet<u64>)>,
    /// The droplets whose final logs are in those files.
    with_final_logs: BTreeSet<u64>,
    /// The droplets that the history file gives to a known account other than the reader's.
    foreign: BTreeSet<u64>,
    /// The droplets whose final logs name no base droplet, as in 0.3.0.
    without_base: BTreeSet<u64>,
    /// The droplets that this machine has handled with a token that knew no account either.
    without_account: BTreeSet<u64>,
}

impl OwnDroplets {
    /// Adds what the history file says. Without `account:read`, a record of one of the cluster's
    /// droplets tells the account.
    pub fn add_history(&mut self, records: &[Record], account: Option<&str>) {
        let mut own_records =
            records.iter().filter(|record| record.droplet.is_some_and(|id| self.ids.contains(&id)));
        let own_account =
            account.or_else(|| own_records.find_map(|record| record.account.as_deref()));

        for record in records {
            match (record.account.as_deref(), own_account) {
                (Some(recorded), Some(own)) if recorded == own => self.ids.extend(record.droplet),
                (Some(_), Some(_)) => self.foreign.extend(record.droplet),
                (None, _) if account.is_none() => self.without_account.extend(record.droplet),
                _ => {}
            }
        }
    }

    /// Counts the droplets whose final logs were left out although they may be the reader's.
    pub fn count_hidden_final_logs(&self) -> usize {
        self.with_final_logs.difference(&self.ids).filter(|id| !self.foreign.contains(id)).count()
    }

    /// Keeps the files that have the reader's account, or share a droplet with its cluster.
    pub fn select(&mut self, files: &mut Vec<RecordedFile>, key: RecordingKey) {
        if files.iter().all(|file| key.is_certain_of(file)) {
            return;
        }
        for file in &*files {
            self.search(file);
        }
        // Nothing else can identify these logs. The output of hooks is shown on the same evidence.
        self.ids.extend(self.without_base.intersection(&self.without_account));
        let named = |file: &RecordedFile| self.searched.get(&file.path).map(|(_, ids)| ids);
        let is_own = |file: &RecordedFile, own: &BTreeSet<u64>| {
            key.is_certain_of(file) || named(file).is_some_and(|ids| !ids.is_disjoint(own))
        };
        loop {
            let before = self.ids.len();
            // The newest files are the most likely ones to name a current droplet.
            for file in files.iter().rev() {
                if is_own(file, &self.ids) {
                    self.ids.extend(named(file).into_iter().flatten());
                }
            }
            if self.ids.len() == before {
                return files.retain(|file| is_own(file, &self.ids));
            }
        }
    }

    fn search(&mut self, file: &RecordedFile) {
        let (offset, ids) = self.searched.entry(file.path.clone()).or_default();
        *offset = read_lines(&file.path, *offset, |line| {
            match (line.starts_with(DROPLET) || line.starts_with(FINAL_LOGS))
                .then(|| serde_json::from_slice(line))
            {
                Some(Ok(RecordedEntry::Droplet(droplet))) => _ = ids.insert(droplet.id),
                Some(Ok(RecordedEntry::LastWords(words))) => {
                    ids.extend(words.base.into_iter().chain([words.droplet]));
                    self.with_final_logs.insert(words.droplet);
                    if words.base.is_none() {
                        self.without_base.insert(words.droplet);
                    }
                }
                _ => {}
            }
        });
    }
}
