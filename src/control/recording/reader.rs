//! Reads the entries of a period, even while they are being written. Damaged lines are skipped.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::RecordedCause;
use super::entry::{
    FinalLogs, RecordedDroplet, RecordedEntry, RecordedEvent, RecordedRefresh, RecordedRelease,
    time,
};
use super::files::{self, RecordedFile, RecordingKey};
use super::owner::OwnDroplets;
use crate::control::journal::Record;
use crate::io::live::{LiveBatch, LiveSample, LiveUpdate, StoredSample};
use crate::model::cluster::{Member, Metric, Sample, Series};

/// The length above which a line counts as damaged, which limits the memory for reading it.
const MAX_LINE_BYTES: u64 = 1 << 20;

/// The size above which a file counts as damaged and is not read. The busiest hour of a cluster
/// takes less than half of this size.
const MAX_FILE_BYTES: u64 = 200_000_000;

const LIVE: &[u8] = br#"{"live":"#;
pub(super) const DROPLET: &[u8] = br#"{"droplet":"#;
pub(super) const FINAL_LOGS: &[u8] = br#"{"last_words":"#;

/// The prefix of the lines with droplet metrics, which only charts need.
const FOR_CHARTS: &[u8] = br#"{"metrics":"#;

/// The samples of each droplet, and those of the load balancer.
type NewSamples = BTreeMap<(Option<u64>, Metric), Vec<Sample>>;

/// What was recorded of a cluster, without the live samples.
#[derive(Debug, Default)]
pub struct RecordedPeriod {
    pub droplets: BTreeMap<u64, RecordedDroplet>,
    pub(super) refreshes: BTreeMap<i64, RecordedRefresh>,
    pub(super) metrics: BTreeMap<(u64, Metric), Series>,
    /// The metrics of the load balancer.
    pub(super) traffic: BTreeMap<Metric, Series>,
    /// The releases, by the second at which they started.
    pub(super) releases: BTreeMap<i64, RecordedRelease>,
    /// The likely causes, by the second at which they were named.
    pub(super) causes: BTreeMap<i64, Vec<RecordedCause>>,
    /// The events, each with the ID of the process that recorded it.
    pub events: Vec<(Arc<str>, RecordedEvent)>,
    /// The final logs of failed clones.
    pub final_logs: Vec<FinalLogs>,
    /// The number of lines that could not be parsed.
    pub damaged: usize,
    /// The files that are too long to be read.
    pub oversized: BTreeSet<PathBuf>,
    /// How far each file was read.
    offsets: BTreeMap<PathBuf, u64>,
    /// The droplets known to be in the cluster. If `None`, files are selected by their names alone.
    own_droplets: Option<OwnDroplets>,
    skips_charts: bool,
}

impl RecordedPeriod {
    /// Returns an empty period that skips the metrics of droplets when it reads files.
    pub(crate) fn without_charts() -> Self {
        Self { skips_charts: true, ..Self::default() }
    }

    /// Notes that `droplets` belong to the cluster. Later reads skip every file that neither has
    /// the cluster's account nor shares a droplet with the cluster.
    pub fn identify(&mut self, droplets: impl IntoIterator<Item = u64>) {
        self.own_droplets.get_or_insert_default().ids.extend(droplets);
    }

    /// Finds the cluster's earlier droplets in the history file. Call [`Self::identify`] first.
    pub(crate) fn identify_by_history(&mut self, records: &[Record], account: Option<&str>) {
        self.own_droplets.get_or_insert_default().add_history(records, account);
    }

    /// Counts the droplets whose final logs were left out because their account is unknown.
    pub(crate) fn count_hidden_final_logs(&self) -> usize {
        self.own_droplets.as_ref().map_or(0, OwnDroplets::count_hidden_final_logs)
    }

    /// Adds what is new in the hours of a period. Returns true if there was anything.
    pub fn read(
        &mut self,
        state_folder: &Path,
        key: RecordingKey,
        period: [i64; 2],
    ) -> io::Result<bool> {
        let mut files = files::find(state_folder, key, period)?;
        if let Some(own_droplets) = &mut self.own_droplets {
            own_droplets.ids.extend(self.droplets.keys());
            own_droplets.select(&mut files, key);
        }

        let mut has_news = false;
        let mut samples = NewSamples::new();
        for file in files {
            has_news |= self.read_file(file, &mut samples);
        }

        for ((droplet, metric), series) in samples {
            match droplet {
                Some(id) => self.metrics.entry((id, metric)).or_default().merge(series),
                None => self.traffic.entry(metric).or_default().merge(series),
            };
        }
        Ok(has_news)
    }

    /// Adds the lines that are new in a file. Returns true if there were any.
    fn read_file(&mut self, file: RecordedFile, samples: &mut NewSamples) -> bool {
        if is_oversized(&file.path) {
            self.oversized.insert(file.path.clone());
        }

        let run = Arc::from(file.run);
        let start = self.offsets.get(&file.path).copied().unwrap_or(0);
        let end = read_lines(&file.path, start, |line| {
            let is_skipped = self.skips_charts && line.starts_with(FOR_CHARTS);
            if !is_skipped && !line.starts_with(LIVE) {
                self.add(line, &run, samples);
            }
        });
        self.offsets.insert(file.path, end);
        end > start
    }

    fn add(&mut self, line: &[u8], run: &Arc<str>, samples: &mut NewSamples) {
        match serde_json::from_slice(line) {
            Ok(RecordedEntry::Droplet(droplet)) => {
                self.droplets.insert(droplet.id, droplet);
            }
            Ok(RecordedEntry::Seen(refresh)) => {
                self.refreshes.insert(refresh.at, refresh);
            }
            Ok(RecordedEntry::Metrics { droplet, at, values }) => {
                add_samples(samples, Some(droplet), at, values);
            }
            Ok(RecordedEntry::Traffic { at, values }) => add_samples(samples, None, at, values),
            Ok(RecordedEntry::Release(release)) => self.add_release(release),
            Ok(RecordedEntry::Cause(cause)) => self.add_cause(cause),
            Ok(RecordedEntry::Event(event)) => self.events.push((Arc::clone(run), event)),
            Ok(RecordedEntry::FinalLogs(final_logs)) => self.final_logs.push(final_logs),
            Ok(RecordedEntry::Live(..)) => {}
            // A later version may have written an unknown kind of entry.
            Err(error) if error.is_data() => {}
            Err(_) => self.damaged += 1,
        }
    }

    /// Adds a cause, in place of one that has the same second and source.
    pub fn add_cause(&mut self, cause: RecordedCause) {
        let known = self.causes.entry(cause.at).or_default();
        known.retain(|other| other.source != cause.source);
        known.push(cause);
    }

    /// Keeps the last result, with the time of the process that saw it first.
    fn add_release(&mut self, release: RecordedRelease) {
        // A release on trial has no `decided_at`, which counts as the earliest.
        let is_better = match self.releases.get(&release.at) {
            None => true,
            Some(known) if known.result == release.result => release.decided_at < known.decided_at,
            Some(known) => release.decided_at > known.decided_at,
        };
        if is_better {
            self.releases.insert(release.at, release);
        }
    }

    /// Returns the events that the process `own_run` has not reported, the oldest first. If two
    /// processes reported the same event, only the first report is returned.
    pub fn events_without(&self, own_run: &str) -> Vec<RecordedEvent> {
        let mut all: Vec<&(Arc<str>, RecordedEvent)> = self.events.iter().collect();
        all.sort_by_key(|(_, event)| event.at);

        let mut distinct = Vec::<DistinctEvent>::new();
        let mut last_by_text = BTreeMap::<&str, usize>::new();
        for (run, event) in all {
            let is_own = **run == *own_run;
            if let Some(&index) = last_by_text.get(event.text.as_str())
                && distinct[index].is_repeated_by(run, event)
            {
                distinct[index].is_own |= is_own;
                continue;
            }
            last_by_text.insert(&event.text, distinct.len());
            distinct.push(DistinctEvent { event, first_run: run, is_own });
        }

        distinct.retain(|distinct| !distinct.is_own);
        distinct.into_iter().map(|distinct| distinct.event.clone()).collect()
    }
}

/// An event that several processes may have reported.
struct DistinctEvent<'a> {
    event: &'a RecordedEvent,
    first_run: &'a str,
    /// Whether the reading process has reported the event too.
    is_own: bool,
}

impl DistinctEvent<'_> {
    fn is_repeated_by(&self, run: &str, later: &RecordedEvent) -> bool {
        const SAME_EVENT_S: i64 = 300;

        // Only one process runs an operation, and the next clone gets the name of a removed one.
        let is_of_operation = later.operation.is_some() || later.ended.is_some();
        !is_of_operation
            && run != self.first_run
            && later.at.saturating_sub(self.event.at) < SAME_EVENT_S
    }
}

/// Adds the values of one moment to a droplet's samples, or the load balancer's for `None`.
fn add_samples(
    samples: &mut NewSamples,
    droplet: Option<u64>,
    at: i64,
    values: BTreeMap<String, f64>,
) {
    for (key, value) in values {
        if let Some(metric) = Metric::from_key(&key) {
            samples.entry((droplet, metric)).or_default().push(Sample { at: time(at), value });
        }
    }
}

/// Returns the live samples of a period, by second.
pub fn read_live(state_folders: &[PathBuf], key: RecordingKey, period: [i64; 2]) -> Vec<LiveBatch> {
    let mut live = RecordedLive::default();
    for folder in state_folders {
        for file in files::find(folder, key, period).unwrap_or_default() {
            read_lines(&file.path, 0, |line| live.add(line, period));
        }
    }
    live.into_batches()
}

#[derive(Default)]
struct RecordedLive {
    members: BTreeMap<u64, Arc<Member>>,
    /// The samples, by their second and the ID of their droplet.
    samples: BTreeMap<(i64, u64), StoredSample>,
}

impl RecordedLive {
    fn add(&mut self, line: &[u8], [from, to]: [i64; 2]) {
        if !line.starts_with(LIVE) && !line.starts_with(DROPLET) {
            return;
        }

        match serde_json::from_slice(line) {
            Ok(RecordedEntry::Droplet(droplet)) => {
                self.members.insert(droplet.id, Arc::new(droplet.to_member()));
            }
            Ok(RecordedEntry::Live(id, sample)) if (from..=to).contains(&sample.second()) => {
                self.samples.entry((sample.second(), id)).or_insert(sample);
            }
            _ => {}
        }
    }

    fn into_batches(self) -> Vec<LiveBatch> {
        let mut previous = BTreeMap::<u64, LiveSample>::new();
        let mut by_second = BTreeMap::<i64, Vec<LiveUpdate>>::new();
        for ((second, id), stored) in self.samples {
            let Some(member) = self.members.get(&id) else { continue };
            let sample = stored.restore(previous.get(&id));
            previous.insert(id, sample.clone());

            let update =
                LiveUpdate { member: Arc::clone(member), samples: vec![sample], error: None };
            by_second.entry(second).or_default().push(update);
        }
        by_second.into_iter().map(|(second, updates)| LiveBatch { second, updates }).collect()
    }
}

fn is_oversized(path: &Path) -> bool {
    path.metadata().is_ok_and(|about| about.len() > MAX_FILE_BYTES)
}

/// Calls `receive` for each complete line after `offset`, and returns the offset after the last
/// one. A file that is missing or too large counts as having no new lines.
pub(super) fn read_lines(path: &Path, mut offset: u64, mut receive: impl FnMut(&[u8])) -> u64 {
    if is_oversized(path) {
        return offset;
    }
    let Ok(mut file) = open_at(path, offset) else { return offset };

    let mut line = Vec::new();
    loop {
        line.clear();
        let read = file.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line);
        let length = read.unwrap_or(0) as u64;
        // An overlong line is passed on in pieces. An unfinished one waits for the next call.
        let is_complete = line.ends_with(b"\n") || length >= MAX_LINE_BYTES;
        if !is_complete {
            return offset;
        }

        offset += length;
        if line != b"\n" {
            receive(&line);
        }
    }
}

fn open_at(path: &Path, offset: u64) -> io::Result<BufReader<File>> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(offset))?;
    Ok(BufReader::new(file))
}
