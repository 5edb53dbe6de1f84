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
    searched: BTreeMap<PathBuf, SearchedFile>,
    /// The droplets that have final logs in the searched files.
    with_final_logs: BTreeSet<u64>,
    /// The droplets that the history file gives to a known account other than the reader's.
    foreign: BTreeSet<u64>,
    /// The droplets whose final logs name no base droplet, as in 0.3.0.
    without_base: BTreeSet<u64>,
    /// The droplets whose history records have no account, if the reader's account is unknown too.
    without_account: BTreeSet<u64>,
}

#[derive(Debug, Default)]
struct SearchedFile {
    /// How far the file was searched.
    offset: u64,
    droplets: BTreeSet<u64>,
}

impl OwnDroplets {
    /// Adds what the history file says. Without `account:read`, a record of one of the cluster's
    /// droplets tells the account.
    pub fn add_history(&mut self, records: &[Record], account: Option<&str>) {
        let reader_account = account.or_else(|| self.find_account(records));

        for record in records {
            let Some(id) = record.droplet else { continue };
            match (record.account.as_deref(), reader_account) {
                (Some(recorded), Some(reader)) if recorded == reader => {
                    self.ids.insert(id);
                }
                (Some(_), Some(_)) => {
                    self.foreign.insert(id);
                }
                (None, _) if account.is_none() => {
                    self.without_account.insert(id);
                }
                _ => {}
            }
        }
    }

    /// Returns the account that the history file names for one of the cluster's droplets.
    fn find_account<'a>(&self, records: &'a [Record]) -> Option<&'a str> {
        records
            .iter()
            .filter(|record| record.droplet.is_some_and(|id| self.ids.contains(&id)))
            .find_map(|record| record.account.as_deref())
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
        // Final logs without a base droplet count if this machine has handled their droplet, since
        // nothing else can identify them. The output of hooks is shown on the same evidence.
        self.ids.extend(self.without_base.intersection(&self.without_account));

        self.add_connected_droplets(files, key);
        files.retain(|file| self.owns(file, key));
    }

    /// Adds the droplets in the cluster's files. Each can lead to further files, so this repeats
    /// until nothing is new.
    fn add_connected_droplets(&mut self, files: &[RecordedFile], key: RecordingKey) {
        loop {
            let count_before = self.ids.len();
            // The newest files are the most likely ones to name a current droplet.
            for file in files.iter().rev() {
                if self.owns(file, key)
                    && let Some(searched) = self.searched.get(&file.path)
                {
                    self.ids.extend(&searched.droplets);
                }
            }
            if self.ids.len() == count_before {
                return;
            }
        }
    }

    fn owns(&self, file: &RecordedFile, key: RecordingKey) -> bool {
        let shares_droplet = |searched: &SearchedFile| !searched.droplets.is_disjoint(&self.ids);
        key.is_certain_of(file) || self.searched.get(&file.path).is_some_and(shares_droplet)
    }

    /// Notes the droplets in the lines that are new in a file.
    fn search(&mut self, file: &RecordedFile) {
        let searched = self.searched.entry(file.path.clone()).or_default();
        searched.offset = read_lines(&file.path, searched.offset, |line| {
            if !line.starts_with(DROPLET) && !line.starts_with(FINAL_LOGS) {
                return;
            }

            match serde_json::from_slice(line) {
                Ok(RecordedEntry::Droplet(droplet)) => {
                    searched.droplets.insert(droplet.id);
                }
                Ok(RecordedEntry::FinalLogs(final_logs)) => {
                    searched.droplets.insert(final_logs.droplet);
                    self.with_final_logs.insert(final_logs.droplet);
                    if let Some(base) = final_logs.base {
                        searched.droplets.insert(base);
                    } else {
                        self.without_base.insert(final_logs.droplet);
                    }
                }
                _ => {}
            }
        });
    }
}
