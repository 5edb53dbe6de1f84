//! Chooses what belongs to the reader's cluster. Clusters of different accounts can have the same
//! name, and output can contain secrets.

use std::collections::BTreeSet;
use std::path::Path;

use super::CloudHistory;
use crate::app::program::console::Console;
use crate::config::Config;
use crate::control::journal::{Record, SERVICE_FOLDER};
use crate::control::recording::{RecordedPeriod, RecordingKey, count_accounts};
use crate::model::cluster::plural;

/// What is known about the reader's cluster.
pub struct Identity {
    account: Option<String>,
    /// `None` without the cloud, if this machine knows only one account with such a cluster.
    droplets: Option<BTreeSet<u64>>,
    is_offline: bool,
    /// One record for each droplet and account in the history file.
    droplet_records: Vec<Record>,
}

impl Identity {
    /// `records` are those with the cluster's name.
    pub fn new(
        cloud: &CloudHistory,
        records: &[Record],
        folder: &Path,
        config: Option<&Config>,
    ) -> Self {
        let (account, is_offline) =
            (cloud.account.clone(), cloud.droplets.is_none() && cloud.account.is_none());
        let in_journal = records
            .iter()
            .filter_map(|record| record.account.as_ref())
            .collect::<BTreeSet<_>>()
            .len();
        let in_recording =
            config.map_or(0, |config| count_accounts(&folders(folder), key(config, None)));
        let own_records =
            records.iter().filter(|record| account.is_some() && record.account == account);
        let droplets = (cloud.droplets.iter().flatten().map(|(id, _)| id.0))
            .chain(cloud.actions.iter().filter_map(|action| Some(action.droplet?.0)))
            .chain(own_records.filter_map(|record| record.droplet));
        let is_only_one = is_offline && in_journal.max(in_recording) <= 1;

        let mut seen = BTreeSet::new();
        let mut droplet_records = Vec::new();
        for record in records {
            if seen.insert((record.droplet, &record.account)) {
                droplet_records.push(record.clone());
            }
        }
        Self {
            droplets: (!is_only_one).then(|| droplets.collect()),
            account,
            is_offline,
            droplet_records,
        }
    }

    /// Reads this user's recording from a second on, and that of the service if it may be read.
    pub fn read_recording(
        &mut self,
        folder: &Path,
        config: &Config,
        start: i64,
        console: Console,
    ) -> RecordedPeriod {
        let mut recording = RecordedPeriod::without_charts();
        match &self.droplets {
            Some(_) if self.is_offline => {
                console.warn(
                    "leaving out the recording and the output of hooks, because several accounts \
                     have this cluster",
                );
                return recording;
            }
            Some(droplets) => {
                recording.identify(droplets.iter().copied());
                recording.identify_by_history(&self.droplet_records, self.account.as_deref());
            }
            None => {}
        }
        // Each folder can identify files of the other one. No line is read twice.
        for folder in folders(folder).repeat(2) {
            // The journal in the same folder has reported why it cannot be read.
            let _ = recording.read(folder, key(config, self.account.as_deref()), [start, i64::MAX]);
        }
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
        self.droplets.iter_mut().for_each(|droplets| droplets.extend(recording.droplets.keys()));
        recording
    }

    /// Old records have no account, and are shown. The output of a hook needs more than that.
    pub fn may_show(&self, record: &Record) -> bool {
        let Some(droplets) = self.droplets.as_ref().filter(|_| record.has_output()) else {
            return self
                .account
                .as_ref()
                .zip(record.account.as_ref())
                .is_none_or(|(own, other)| own == other);
        };
        (record.account == self.account && !self.is_offline)
            || record.droplet.is_some_and(|id| droplets.contains(&id))
    }
}

fn folders(own: &Path) -> [&Path; 2] {
    [own, Path::new(SERVICE_FOLDER)]
}

fn key(config: &Config, account: Option<&str>) -> RecordingKey {
    RecordingKey::new(&config.api_url.to_string(), &config.cluster().spec.name, account)
}
