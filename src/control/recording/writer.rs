//! Appends entries from its own thread. If the disk is slow, full or missing, they are lost, which
//! is reported once.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use rustix::fs::{OFlags, statvfs};

use super::entry::RecordedEntry;
use super::files::{self, HOUR_S, RecordingKey, RecordingLimits};
use crate::util::writer::WriterThread;

/// The batches that can wait for a slow disk.
const QUEUE_LENGTH: usize = 256;

/// The size of all files is checked whenever this part of the limit was written.
const PARTS_OF_LIMIT: u64 = 100;

/// Entries, each with the time that decides about its file.
pub(super) type Entries = Vec<(i64, RecordedEntry)>;

/// Entries with their cluster and the time.
type Batch = (RecordingKey, i64, Entries);

/// What was not written.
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
    /// It starts with the first entry.
    thread: OnceLock<Option<WriterThread<Batch>>>,
    losses: Arc<Losses>,
    /// The local time at the start, which no later change of a clock affects.
    started: (i64, Instant),
}

impl Recorder {
    /// `run` has to be unique, and safe in the name of a file.
    pub fn new(state_folder: &Path, api_url: &str, run: &str, retention: RecordingLimits) -> Self {
        let (state_folder, api_url, run) =
            (state_folder.to_owned(), api_url.to_owned(), run.to_owned());
        let started = (Timestamp::now().as_second(), Instant::now());
        Self {
            state_folder,
            api_url,
            run,
            retention,
            thread: OnceLock::new(),
            losses: Arc::default(),
            started,
        }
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
        self.losses.problem.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn lost_batches(&self) -> u64 {
        self.losses.batches.load(Ordering::Relaxed)
    }

    /// Never blocks. `now` is the server's time.
    pub(super) fn append(&self, key: RecordingKey, now: i64, entries: Entries) {
        // A file is only old if both clocks say so.
        let now =
            now.min(self.started.0.saturating_add_unsigned(self.started.1.elapsed().as_secs()));
        let thread = || self.thread.get_or_init(|| self.start_thread()).as_ref();
        if !entries.is_empty() && !thread().is_some_and(|thread| thread.send((key, now, entries))) {
            self.losses.report(Some("the disk is too slow".to_owned()));
        }
    }

    /// Waits up to `longest` for all entries to be written.
    pub fn flush(&self, longest: Duration) {
        self.thread.get().into_iter().flatten().for_each(|thread| thread.flush(longest));
    }

    fn start_thread(&self) -> Option<WriterThread<Batch>> {
        let (folder, run, losses) =
            (files::folder(&self.state_folder), self.run.clone(), Arc::clone(&self.losses));
        let mut appender = Appender {
            folder,
            run,
            retention: self.retention,
            pruned_in: 0,
            unchecked_bytes: 0,
            is_torn: false,
        };
        let write =
            move |(key, now, entries): Batch| {
                let result = appender.append(key, now.div_euclid(HOUR_S), &entries);
                appender.is_torn |= result.is_err();
                losses.report(result.err().map(|error| {
                    format!("cannot write to {}: {error}", appender.folder.display())
                }));
            };
        WriterThread::start("recording", QUEUE_LENGTH, write).ok()
    }
}

impl Losses {
    fn report(&self, new: Option<String>) {
        self.batches.fetch_add(new.is_some().into(), Ordering::Relaxed);
        let old = std::mem::replace(
            &mut *self.problem.lock().unwrap_or_else(PoisonError::into_inner),
            new.clone(),
        );
        if let (None, Some(why)) = (old, new) {
            tracing::warn!("Nothing is recorded: {why}. Scaling continues");
        }
    }
}

struct Appender {
    folder: PathBuf,
    run: String,
    retention: RecordingLimits,
    /// The hour of the last check of all files, and what was written since.
    pruned_in: i64,
    unchecked_bytes: u64,
    /// Whether a file may end within a line.
    is_torn: bool,
}

impl Appender {
    fn append(&mut self, key: RecordingKey, now_hour: i64, entries: &Entries) -> io::Result<()> {
        let mut texts = BTreeMap::<i64, Vec<u8>>::new();
        for (at, entry) in
            entries.iter().filter(|(at, _)| at.div_euclid(HOUR_S) > now_hour - self.retention.hours)
        {
            let start = || if self.is_torn { b"\n".to_vec() } else { Vec::new() };
            let text = texts.entry(at.div_euclid(HOUR_S)).or_insert_with(start);
            serde_json::to_writer(&mut *text, entry)?;
            text.push(b'\n');
        }
        self.make_room(now_hour, texts.values().map(|text| text.len() as u64).sum())?;
        let mut options = OpenOptions::new();
        options
            .append(true)
            .create(true)
            .mode(0o600)
            .custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed());
        for (hour, text) in texts {
            options
                .open(self.folder.join(files::file_name(hour, key, &self.run)))?
                .write_all(&text)?;
        }
        Ok(())
    }

    fn make_room(&mut self, now_hour: i64, bytes: u64) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        let part = self.retention.bytes / PARTS_OF_LIMIT;
        self.unchecked_bytes += bytes;
        if self.pruned_in != now_hour || self.unchecked_bytes > part {
            // A few other processes can write their parts meanwhile.
            files::prune(&self.folder, self.retention, now_hour, bytes + 4 * part)?;
            (self.pruned_in, self.unchecked_bytes) = (now_hour, 0);
        }
        let disk = statvfs(&self.folder)?;
        if disk.f_bavail.saturating_mul(disk.f_frsize)
            < self.retention.reserve_bytes.saturating_add(bytes)
        {
            let text = format!(
                "the disk has less than {} MB left",
                self.retention.reserve_bytes / 1_000_000
            );
            return Err(io::Error::new(io::ErrorKind::StorageFull, text));
        }
        Ok(())
    }
}
