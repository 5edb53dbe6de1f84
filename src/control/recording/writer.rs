//! Appends entries from its own thread. If the disk is slow, full or missing, they are lost, which
//! is reported once.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use rustix::fs::{OFlags, statvfs};

use super::RecordedCause;
use super::entry::RecordedEntry;
use super::files::{self, HOUR_S, RecordingKey, RecordingLimits};
use crate::util::writer::WriterThread;

/// How many batches can wait for a slow disk before further ones are lost.
const QUEUE_LENGTH: usize = 256;

/// The files are pruned whenever the size limit divided by this number has been written.
const PARTS_OF_LIMIT: u64 = 100;

/// How many causes are kept in memory. That is several hours of watching requests fail.
const MAX_WITHHELD_CAUSES: usize = 1000;

/// Entries, each with the time that decides about its file.
pub(super) type Entries = Vec<(i64, RecordedEntry)>;

/// Entries of one cluster that are written together. `now` decides which of them have expired.
#[derive(Debug)]
struct Batch {
    key: RecordingKey,
    now: i64,
    entries: Entries,
}

/// The number of batches that could not be written, and the latest reason.
#[derive(Debug, Default)]
struct Losses {
    batches: AtomicU64,
    /// Why the last batch was lost.
    problem: Mutex<Option<String>>,
}

/// Writes the recordings of this process.
#[derive(Debug)]
pub struct Recorder {
    state_folder: PathBuf,
    api_url: String,
    run: String,
    retention: RecordingLimits,
    /// The writer thread, which starts when the first entry is recorded.
    thread: OnceLock<Option<WriterThread<Batch>>>,
    losses: Arc<Losses>,
    /// The causes that were only written without their private parts, the oldest first.
    withheld: Mutex<VecDeque<(RecordingKey, RecordedCause)>>,
    /// The local time at the start, which no later change of a clock affects.
    started_at: i64,
    started: Instant,
    waits_for_disk: bool,
}

impl Recorder {
    /// Creates a recorder. `run` names this process, and must be unique and safe in a file name.
    pub fn new(state_folder: &Path, api_url: &str, run: &str, retention: RecordingLimits) -> Self {
        Self {
            state_folder: state_folder.to_owned(),
            api_url: api_url.to_owned(),
            run: run.to_owned(),
            retention,
            thread: OnceLock::new(),
            losses: Arc::default(),
            withheld: Mutex::default(),
            started_at: Timestamp::now().as_second(),
            started: Instant::now(),
            waits_for_disk: false,
        }
    }

    /// Waits for the disk instead of losing entries. In virtual time, any disk is too slow.
    pub(crate) fn lossless(self) -> Self {
        Self { waits_for_disk: true, ..self }
    }

    pub fn key(&self, cluster: &str, account: Option<&str>) -> RecordingKey {
        RecordingKey::new(&self.api_url, cluster, account)
    }

    pub(crate) fn state_folder(&self) -> &Path {
        &self.state_folder
    }

    pub(crate) fn run(&self) -> &str {
        &self.run
    }

    /// Says why entries are being lost.
    pub fn problem(&self) -> Option<String> {
        self.losses.problem().clone()
    }

    pub(super) fn lost_batches(&self) -> u64 {
        self.losses.batches.load(Ordering::Relaxed)
    }

    /// Queues entries, and only blocks if [lossless](Self::lossless). `now` is the server's time.
    pub(super) fn append(&self, key: RecordingKey, now: i64, entries: Entries) {
        if entries.is_empty() {
            return;
        }

        // Use the earlier of the two clocks, so that one wrong clock cannot make files expire.
        let local_now = self.started_at.saturating_add_unsigned(self.started.elapsed().as_secs());
        let batch = Batch { key, now: now.min(local_now), entries };

        let is_queued = match self.thread.get_or_init(|| self.start_thread()) {
            Some(thread) if self.waits_for_disk => thread.send_or_wait(batch),
            Some(thread) => thread.send(batch),
            None => false,
        };
        if !is_queued {
            self.losses.report("the disk is too slow");
        }
    }

    /// Keeps a cause that must not be written, so that this process can still show it.
    pub(super) fn withhold(&self, key: RecordingKey, cause: RecordedCause) {
        let mut withheld = self.withheld.lock().unwrap_or_else(PoisonError::into_inner);
        if withheld.len() == MAX_WITHHELD_CAUSES {
            withheld.pop_front();
        }
        withheld.push_back((key, cause));
    }

    /// Returns the causes of a cluster whose private parts only this process knows.
    pub fn withheld_causes(&self, key: RecordingKey) -> Vec<RecordedCause> {
        let withheld = self.withheld.lock().unwrap_or_else(PoisonError::into_inner);
        withheld.iter().filter(|(of, _)| *of == key).map(|(_, cause)| cause.clone()).collect()
    }

    /// Waits up to `longest` for all entries to be written.
    pub fn flush(&self, longest: Duration) {
        if let Some(Some(thread)) = self.thread.get() {
            thread.flush(longest);
        }
    }

    pub(crate) fn finish(&self) {
        if let Some(Some(thread)) = self.thread.get() {
            thread.finish();
        }
    }

    fn start_thread(&self) -> Option<WriterThread<Batch>> {
        let losses = Arc::clone(&self.losses);
        let mut appender = Appender {
            folder: files::folder(&self.state_folder),
            run: self.run.clone(),
            retention: self.retention,
            pruned_in: 0,
            unchecked_bytes: 0,
            is_torn: false,
        };

        let write = move |batch| appender.write(&batch, &losses);
        WriterThread::start("recording", QUEUE_LENGTH, write).ok()
    }
}

impl Losses {
    fn problem(&self) -> MutexGuard<'_, Option<String>> {
        self.problem.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a lost batch. Only the first one of a series is logged.
    fn report(&self, reason: &str) {
        self.batches.fetch_add(1, Ordering::Relaxed);
        let previous = self.problem().replace(reason.to_owned());
        if previous.is_none() {
            tracing::warn!("Nothing is recorded: {reason}. Scaling continues");
        }
    }
}

struct Appender {
    folder: PathBuf,
    run: String,
    retention: RecordingLimits,
    /// The hour in which the files were last pruned. `unchecked_bytes` were written since then.
    pruned_in: i64,
    unchecked_bytes: u64,
    /// Whether a file may end within a line.
    is_torn: bool,
}

impl Appender {
    fn write(&mut self, batch: &Batch, losses: &Losses) {
        match self.append(batch) {
            Ok(()) => *losses.problem() = None,
            Err(error) => {
                self.is_torn = true;
                losses.report(&format!("cannot write to {}: {error}", self.folder.display()));
            }
        }
    }

    fn append(&mut self, batch: &Batch) -> io::Result<()> {
        let now_hour = batch.now.div_euclid(HOUR_S);
        let texts = self.serialize_by_hour(&batch.entries, now_hour)?;
        let bytes = texts.values().map(|text| text.len() as u64).sum();
        self.make_room(now_hour, bytes)?;

        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
        let mut options = OpenOptions::new();
        options.append(true).create(true).mode(0o600).custom_flags(flags.bits().cast_signed());
        for (hour, text) in texts {
            let path = self.folder.join(files::file_name(hour, batch.key, &self.run));
            options.open(path)?.write_all(&text)?;
        }
        Ok(())
    }

    fn serialize_by_hour(
        &self,
        entries: &Entries,
        now_hour: i64,
    ) -> io::Result<BTreeMap<i64, Vec<u8>>> {
        let mut texts = BTreeMap::<i64, Vec<u8>>::new();
        for (at, entry) in entries {
            let hour = at.div_euclid(HOUR_S);
            let is_expired = hour <= now_hour - self.retention.hours;
            if is_expired {
                continue;
            }

            let text = texts.entry(hour).or_default();
            if text.is_empty() && self.is_torn {
                // A failed write may have left half a line, which must not damage the next one.
                text.push(b'\n');
            }
            serde_json::to_writer(&mut *text, entry)?;
            text.push(b'\n');
        }
        Ok(texts)
    }

    fn make_room(&mut self, now_hour: i64, bytes: u64) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;

        self.prune_if_due(now_hour, bytes)?;
        self.require_free_space(bytes)
    }

    fn prune_if_due(&mut self, now_hour: i64, bytes: u64) -> io::Result<()> {
        let bytes_between_checks = self.retention.bytes / PARTS_OF_LIMIT;
        self.unchecked_bytes += bytes;
        if self.pruned_in != now_hour || self.unchecked_bytes > bytes_between_checks {
            // A few other processes can each write as much before their next check.
            let room_bytes = bytes + 4 * bytes_between_checks;
            files::prune(&self.folder, self.retention, now_hour, room_bytes)?;
            self.pruned_in = now_hour;
            self.unchecked_bytes = 0;
        }

        Ok(())
    }

    fn require_free_space(&self, bytes: u64) -> io::Result<()> {
        let disk = statvfs(&self.folder)?;
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        if free_bytes < self.retention.reserve_bytes.saturating_add(bytes) {
            let reserve_mb = self.retention.reserve_bytes / 1_000_000;
            let text = format!("the disk has less than {reserve_mb} MB left");
            return Err(io::Error::new(io::ErrorKind::StorageFull, text));
        }
        Ok(())
    }
}
