//! Finds out which account a file belongs to. Clusters of different accounts can have the same name, and the account is missing if the token may not read
//! it, and in the final logs of 0.3.0. But the ID of a droplet is unique, and a file has the droplets of only one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::entry::RecordedEntry;
use super::files::{RecordedFile, RecordingKey};
use super::reader::{DROPLET, FINAL_LOGS, read_lines};

/// What is known to belong to the reader's cluster.
#[derive(Debug, Default)]
pub(super) struct OwnDroplets {
    pub ids: BTreeSet<u64>,
    /// How far each file was searched, and the droplets that it names.
    searched: BTreeMap<PathBuf, (u64, BTreeSet<u64>)>,
}

impl OwnDroplets {
    /// Keeps the files that have the reader's account, or share a droplet with its cluster.
    pub fn select(&mut self, files: &mut Vec<RecordedFile>, key: RecordingKey) {
        if files.iter().all(|file| key.is_certain_of(file)) {
            return;
        }
        for file in &*files {
            self.search(file);
        }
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
            match (line.starts_with(DROPLET) || line.starts_with(FINAL_LOGS)).then(|| serde_json::from_slice(line)) {
                Some(Ok(RecordedEntry::Droplet(droplet))) => _ = ids.insert(droplet.id),
                Some(Ok(RecordedEntry::LastWords(words))) => ids.extend(words.base.into_iter().chain([words.droplet])),
                _ => {}
            }
        });
    }
}
