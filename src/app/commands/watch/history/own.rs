//! Chooses what belongs to the reader's cluster. Clusters of different accounts can have the same
//! name, and output can contain secrets.

use std::collections::BTreeSet;
use std::path::Path;

use super::CloudHistory;
use crate::app::program::console::Console;
use crate::config::Config;
use crate::control::journal::{Record, SERVICE_FOLDER};
use crate::control::recording::{RecordedPeriod, RecordingKey, count_accounts};
use crate::util::amount::plural;

/// What is known about the reader's cluster.
pub struct Identity {
    account: Option<String>,
    /// The droplets known to be in the reader's account. `None` accepts all droplets, which happens
    /// offline on a machine that knows at most one account with such a cluster.
    droplets: Option<BTreeSet<u64>>,
    is_offline: bool,
    /// One record for each droplet and account in the history file.
    droplet_records: Vec<Record>,
}

impl Identity {
    /// Identifies the reader's account and droplets. `records` must all have the cluster's name.
    pub fn new(
        cloud: &CloudHistory,
        records: &[Record],
        folder: &Path,
        config: Option<&Config>,
    ) -> Self {
        let is_offline = cloud.droplets.is_none() && cloud.account.is_none();
        let known_accounts = count_known_accounts(records, folder, config);
        // Offline, everything on a machine with a single account is taken to be from that account.
        let accepts_all = is_offline && known_accounts <= 1;
        let droplets = if accepts_all { None } else { Some(droplets_of_account(cloud, records)) };

        let mut seen = BTreeSet::new();
        let mut droplet_records = Vec::new();
        for record in records {
            if seen.insert((record.droplet, &record.account)) {
                droplet_records.push(record.clone());
            }
        }
        Self { account: cloud.account.clone(), droplets, is_offline, droplet_records }
    }

    /// Returns true if several accounts have this cluster, and the cloud cannot say which is meant.
    fn is_ambiguous(&self) -> bool {
        self.is_offline && self.droplets.is_some()
    }

    /// Reads the user's recording, and the service's if permitted, from the Unix time `start` on.
    pub fn read_recording(
        &mut self,
        folder: &Path,
        config: &Config,
        start: i64,
        console: Console,
    ) -> RecordedPeriod {
        let mut recording = RecordedPeriod::without_charts();
        if self.is_ambiguous() {
            console.warn(
                "leaving out the recording and the output of hooks, because several accounts have \
                 this cluster",
            );
            return recording;
        }
        if let Some(droplets) = &self.droplets {
            recording.identify(droplets.iter().copied());
            recording.identify_by_history(&self.droplet_records, self.account.as_deref());
        }

        // Each folder can identify files of the other one, so both get a second pass. No line is
        // read twice.
        for folder in folders(folder).repeat(2) {
            // The journal in the same folder has reported why it cannot be read.
            let _ = recording.read(folder, key(config, self.account.as_deref()), [start, i64::MAX]);
        }

        self.warn_about_omissions(&recording, console);
        if let Some(droplets) = &mut self.droplets {
            droplets.extend(recording.droplets.keys());
        }
        recording
    }

    fn warn_about_omissions(&self, recording: &RecordedPeriod, console: Console) {
        let hidden = recording.count_hidden_final_logs();
        if hidden > 0 {
            let droplets = plural(hidden, "droplet");
            let cause = if self.account.is_none() {
                ". To tell accounts apart, the token needs account:read"
            } else {
                ""
            };
            console.warn(&format!(
                "leaving out the final logs of {droplets}, which may be from another \
                 account{cause}"
            ));
        }

        for file in &recording.oversized {
            console.warn(&format!(
                "skipping {}, which is too long and must be damaged",
                file.display()
            ));
        }
    }

    /// Returns true if a record may be shown. Old records without an account may, but the output of
    /// a hook must be known to come from the reader's account or droplets.
    pub fn may_show(&self, record: &Record) -> bool {
        if record.has_output()
            && let Some(droplets) = &self.droplets
        {
            let is_of_account = !self.is_offline && record.account == self.account;
            let is_of_known_droplet = record.droplet.is_some_and(|id| droplets.contains(&id));
            return is_of_account || is_of_known_droplet;
        }

        match (&self.account, &record.account) {
            (Some(reader), Some(writer)) => reader == writer,
            _ => true,
        }
    }
}

/// Counts the accounts in which this machine has seen a cluster of this name.
fn count_known_accounts(records: &[Record], folder: &Path, config: Option<&Config>) -> usize {
    let in_journal: BTreeSet<_> =
        records.iter().filter_map(|record| record.account.as_ref()).collect();
    let in_recording =
        config.map_or(0, |config| count_accounts(&folders(folder), key(config, None)));
    in_journal.len().max(in_recording)
}

/// Returns the droplets that are known to belong to the reader's account.
fn droplets_of_account(cloud: &CloudHistory, records: &[Record]) -> BTreeSet<u64> {
    let mut droplets = BTreeSet::new();
    if let Some(existing) = &cloud.droplets {
        droplets.extend(existing.keys().map(|id| id.0));
    }
    droplets.extend(cloud.actions.iter().filter_map(|action| action.droplet).map(|id| id.0));
    if cloud.account.is_some() {
        let of_account = records.iter().filter(|record| record.account == cloud.account);
        droplets.extend(of_account.filter_map(|record| record.droplet));
    }
    droplets
}

fn folders(user_folder: &Path) -> [&Path; 2] {
    [user_folder, Path::new(SERVICE_FOLDER)]
}

fn key(config: &Config, account: Option<&str>) -> RecordingKey {
    RecordingKey::new(&config.api_url.to_string(), &config.cluster().spec.name, account)
}
