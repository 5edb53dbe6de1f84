//! Names, finds and prunes the files of recordings. Each file holds one hour of one cluster from
//! one process, so writers never conflict, and a reader opens only the hours that it needs.
//!
//! If two configurations share the folder, the smaller limit wins.

use std::collections::BTreeSet;
use std::fs;
use std::hash::Hasher;
use std::io;
use std::path::{Path, PathBuf};

/// The folder of recordings within the state folder. `v1` is the version of the format.
const FOLDER: &str = "recording/v1";

pub const HOUR_S: i64 = 3600;

const RESERVE_BYTES: u64 = 500_000_000;

/// The limits on the age and size of the recordings of all clusters together.
#[derive(Debug, Clone, Copy)]
pub struct RecordingLimits {
    pub hours: i64,
    pub bytes: u64,
    /// Nothing is written to a disk that has less than this left.
    pub reserve_bytes: u64,
}

impl RecordingLimits {
    pub fn new(days: usize, megabytes: usize) -> Self {
        let hours = i64::try_from(days).unwrap_or(i64::MAX).saturating_mul(24);
        Self {
            hours,
            bytes: (megabytes as u64).saturating_mul(1_000_000),
            reserve_bytes: RESERVE_BYTES,
        }
    }
}

/// Distinguishes the recorded files of one cluster from those of other clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordingKey {
    cluster: u64,
    /// The hash of the account's ID, or 0 if the account is unknown.
    account: u64,
}

impl RecordingKey {
    pub fn new(api_url: &str, cluster: &str, account: Option<&str>) -> Self {
        Self { cluster: hash(&format!("{api_url} {cluster}")), account: account.map_or(0, hash) }
    }

    /// Returns true if a file is known to be from the same account.
    pub(super) fn is_certain_of(self, file: &RecordedFile) -> bool {
        self.account != 0 && self == file.key
    }

    fn matches(self, other: Self) -> bool {
        self.cluster == other.cluster
            && (self.account == other.account || self.account == 0 || other.account == 0)
    }
}

fn hash(text: &str) -> u64 {
    let mut hasher = fnv::FnvHasher::default();
    hasher.write(text.as_bytes());
    hasher.finish()
}

pub fn folder(state_folder: &Path) -> PathBuf {
    state_folder.join(FOLDER)
}

/// `hour` counts from 1970. `run` is the random ID of the process that writes.
pub fn file_name(hour: i64, key: RecordingKey, run: &str) -> String {
    format!("{hour}-{:016x}-{:016x}-{run}.jsonl", key.cluster, key.account)
}

pub struct RecordedFile {
    pub path: PathBuf,
    pub hour: i64,
    key: RecordingKey,
    pub run: String,
}

/// Counts the known accounts that have files of a cluster with this name.
pub fn count_accounts(state_folders: &[&Path], key: RecordingKey) -> usize {
    let folders: Vec<PathBuf> = state_folders.iter().map(|state| folder(state)).collect();
    let files = folders.iter().filter_map(|folder| list(folder).ok()).flatten();
    let keys = files
        .map(|file| file.key)
        .filter(|other| other.cluster == key.cluster && other.account != 0);
    keys.collect::<BTreeSet<_>>().len()
}

/// Lists the recorded files in a folder, unsorted. Files with other names are skipped.
fn list(folder: &Path) -> io::Result<impl Iterator<Item = RecordedFile> + use<>> {
    Ok(fs::read_dir(folder)?.flatten().filter_map(|entry| parse_entry(&entry)))
}

/// The reverse of [`file_name`]. Returns `None` for anything but a file with such a name.
fn parse_entry(entry: &fs::DirEntry) -> Option<RecordedFile> {
    let name = entry.file_name().into_string().ok()?;
    let mut parts = name.strip_suffix(".jsonl")?.splitn(4, '-');
    let hour = parts.next()?.parse().ok()?;
    let cluster = u64::from_str_radix(parts.next()?, 16).ok()?;
    let account = u64::from_str_radix(parts.next()?, 16).ok()?;
    let run = parts.next()?.to_owned();

    if !entry.file_type().ok()?.is_file() {
        return None;
    }
    Some(RecordedFile { path: entry.path(), hour, key: RecordingKey { cluster, account }, run })
}

/// Returns the files of a cluster that concern a period, the oldest first.
pub fn find(
    state_folder: &Path,
    key: RecordingKey,
    [from, to]: [i64; 2],
) -> io::Result<Vec<RecordedFile>> {
    let all = match list(&folder(state_folder)) {
        Ok(all) => all,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };

    let hours = from.div_euclid(HOUR_S)..=to.div_euclid(HOUR_S);
    let mut files: Vec<RecordedFile> =
        all.filter(|file| hours.contains(&file.hour) && file.key.matches(key)).collect();
    files.sort_by(|left, right| (left.hour, &left.run).cmp(&(right.hour, &right.run)));
    Ok(files)
}

/// Deletes expired files, and then the oldest ones until another `room_bytes` fit within the size
/// limit.
pub fn prune(
    folder: &Path,
    retention: RecordingLimits,
    now_hour: i64,
    room_bytes: u64,
) -> io::Result<()> {
    let mut files: Vec<RecordedFile> = list(folder)?.collect();
    files.sort_by_key(|file| std::cmp::Reverse(file.hour));

    let mut total_bytes = room_bytes;
    for file in files {
        let length = fs::metadata(&file.path).map_or(0, |metadata| metadata.len());
        // A damaged file of any size must not push the older ones out.
        let is_too_long = length > retention.bytes;
        if !is_too_long {
            total_bytes += length;
        }

        let is_too_old = file.hour <= now_hour - retention.hours;
        if is_too_long || is_too_old || total_bytes > retention.bytes {
            // Another process may have deleted the file already.
            let _ = fs::remove_file(&file.path);
        }
    }
    Ok(())
}
