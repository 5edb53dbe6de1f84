//! Writes records from its own thread, so that a slow disk does not delay scaling. If the journal
//! cannot be written, records are lost, which is reported once.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use super::{Author, Contents, Record, file, read};
use crate::util::writer::WriterThread;

/// The number of records that can wait for a slow disk.
const QUEUE_LENGTH: usize = 1024;

/// The longest time to wait for the disk when the program ends.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// Writes records to the journal file.
pub struct JournalWriter {
    path: PathBuf,
    author: Author,
    /// The writing thread, which starts with the first record.
    thread: OnceLock<Option<WriterThread<String>>>,
    error: Arc<Mutex<WriteError>>,
}

#[derive(Default)]
enum WriteError {
    #[default]
    None,
    New(String),
    Reported,
}

impl JournalWriter {
    /// A writer for the journal in this folder. The file is created with the first record.
    pub fn new(folder: &Path, author: Author) -> Self {
        Self { path: file::path(folder), author, thread: OnceLock::new(), error: Arc::default() }
    }

    /// Reads the journal that this writer appends to.
    pub fn read(&self) -> io::Result<Contents> {
        read(self.path.parent().unwrap_or(Path::new("")))
    }

    /// Waits up to half a second until all records are written.
    pub fn flush(&self) {
        if let Some(Some(thread)) = self.thread.get() {
            thread.flush(FLUSH_TIMEOUT);
        }
    }

    fn start_thread(&self) -> Option<WriterThread<String>> {
        let path = self.path.clone();
        let error = Arc::clone(&self.error);
        let mut is_first_line = true;
        let started = WriterThread::start("journal", QUEUE_LENGTH, move |line: String| {
            if is_first_line {
                file::make_folder_private(&path);
                is_first_line = false;
            }
            if let Err(reason) = file::append(&path, &line) {
                set_error(&error, &path, &reason);
            }
        });

        if let Err(reason) = &started {
            set_error(&self.error, &self.path, reason);
        }
        started.ok()
    }

    /// Queues a record. Never blocks.
    pub fn write(&self, record: Record) {
        let Ok(line) = serde_json::to_string(&Record { who: self.author.clone(), ..record }) else {
            return;
        };
        let Some(thread) = self.thread.get_or_init(|| self.start_thread()) else { return };

        let is_queued = thread.send(line);
        if !is_queued {
            set_error(&self.error, &self.path, &"the disk is too slow");
        }
    }

    /// Returns why records are lost, once.
    pub(crate) fn take_error(&self) -> Option<String> {
        let mut error = self.error.lock().unwrap_or_else(PoisonError::into_inner);
        let WriteError::New(text) = &mut *error else { return None };
        let text = std::mem::take(text);
        *error = WriteError::Reported;
        Some(text)
    }
}

impl Drop for JournalWriter {
    fn drop(&mut self) {
        self.flush();
    }
}

fn set_error(error: &Mutex<WriteError>, path: &Path, reason: &impl std::fmt::Display) {
    let mut error = error.lock().unwrap_or_else(PoisonError::into_inner);
    if matches!(*error, WriteError::None) {
        let path = path.display();
        *error = WriteError::New(format!(
            "cannot write the history file {path}: {reason}. Scaling continues without it. To \
             turn it off, set `journal = false`"
        ));
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::control::journal::RecordKind;
    use crate::control::scaling::Kind;
    use crate::model::policy::{Decision, Reason, ScalingAction};

    fn record(serving: usize) -> Record {
        let decision = Decision {
            at: Timestamp::from_second(1_763_985_600).unwrap(),
            wanted: ScalingAction::Up,
            action: ScalingAction::Up,
            reason: Reason::BelowMinimum { min: 2 },
            blocked_by: Vec::new(),
            rules: Vec::new(),
            forecast: None,
            current: 1,
            desired: 2,
            count: 1,
            serving,
        };
        Record::from_decision("web", &decision, &decision.explain(None), Kind::Up)
    }

    /// `flush` gives up sooner than a busy machine may need.
    fn wait_until_written(writer: &JournalWriter) {
        let thread = writer.thread.get().unwrap().as_ref().unwrap();
        thread.flush(Duration::from_secs(300));
    }

    #[test]
    fn records_can_be_read_with_their_author() {
        let home = tempfile::tempdir().unwrap();
        let author = Author::for_this_process(Some("ann"), "r1".to_owned());
        let writer = JournalWriter::new(home.path(), author.clone());
        assert_eq!(read(home.path()).unwrap().records, []);
        (0..20).for_each(|serving| writer.write(record(serving)));
        wait_until_written(&writer);
        let journal = read(home.path()).unwrap();
        assert_eq!((journal.records.len(), journal.damaged, writer.take_error()), (20, 0, None));
        assert_eq!(
            (journal.records[0].event, &journal.records[0].who),
            (RecordKind::Evaluation, &author)
        );
        assert_eq!(journal.records[0], Record { who: author, ..record(0) });
    }

    #[test]
    fn a_slow_disk_is_not_blamed_on_the_folder() {
        let writer = JournalWriter::new(Path::new("/state"), Author::default());
        set_error(&writer.error, &writer.path, &"the disk is too slow");
        let text = writer.take_error().unwrap();
        assert!(
            text.starts_with(
                "cannot write the history file /state/journal.jsonl: the disk is too slow. "
            ),
            "{text}"
        );
    }

    #[test]
    fn a_journal_that_cannot_be_written_is_reported_once() {
        let home = tempfile::tempdir().unwrap();
        // A file cannot contain a folder.
        std::fs::write(home.path().join("file"), "").unwrap();
        let writer = JournalWriter::new(&home.path().join("file/dropscale"), Author::default());
        writer.write(record(0));
        wait_until_written(&writer);
        assert!(
            writer.take_error().is_some_and(|text| text.contains("cannot write the history file"))
        );
        writer.write(record(1));
        wait_until_written(&writer);
        assert_eq!(writer.take_error(), None);
    }
}
