//! Reads the journal files. Damaged lines, which a crash or a full disk cut off, are skipped and
//! counted.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use super::{Record, file};

/// The start of each line.
const LINE_START: &str = "{\"journal\":";

/// The most that is read of one file. Files are rotated far earlier, so a longer one is damaged.
const MAX_READ_BYTES: u64 = 16 << 20;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Contents {
    /// The records, oldest first.
    pub records: Vec<Record>,
    /// How many lines are damaged.
    pub damaged: usize,
}

/// Reads the journal in this folder. A missing journal is empty.
pub fn read(folder: &Path) -> io::Result<Contents> {
    let mut contents = Contents::default();
    for path in file::all(&file::path(folder)) {
        let mut bytes = Vec::new();
        match File::open(&path).and_then(|file| file.take(MAX_READ_BYTES).read_to_end(&mut bytes)) {
            Ok(_) => contents.add(&String::from_utf8_lossy(&bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    contents.records.sort_by_key(|record| record.at);
    Ok(contents)
}

/// Returns true if the journal in this folder drops its oldest records to make room for new ones.
pub(crate) fn is_full(folder: &Path) -> bool {
    file::is_full(&file::path(folder))
}

/// Reads what is appended to a journal.
#[derive(Debug)]
pub struct Tail {
    path: PathBuf,
    position: u64,
}

impl Tail {
    /// Starts at the end of the journal in this folder.
    pub fn new(folder: &Path) -> Self {
        let path = file::path(folder);
        Self { position: fs::metadata(&path).map_or(0, |metadata| metadata.len()), path }
    }

    /// Returns the records since the last call.
    pub fn read(&mut self) -> io::Result<Vec<Record>> {
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            file => file?,
        };
        if file.metadata()?.len() < self.position {
            // A new file was started.
            self.position = 0;
        }

        file.seek(SeekFrom::Start(self.position))?;
        let mut bytes = Vec::new();
        file.take(MAX_READ_BYTES).read_to_end(&mut bytes)?;
        // The last line may not be complete yet.
        let Some(last_newline) = bytes.iter().rposition(|byte| *byte == b'\n') else {
            return Ok(Vec::new());
        };
        bytes.truncate(last_newline + 1);
        self.position += bytes.len() as u64;

        let mut contents = Contents::default();
        contents.add(&String::from_utf8_lossy(&bytes));
        Ok(contents.records)
    }
}

impl Contents {
    fn add(&mut self, text: &str) {
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            if let Ok(record) = serde_json::from_str(line) {
                self.records.push(record);
                continue;
            }
            self.damaged += 1;

            // Another process may have appended a complete line to the damaged one.
            let complete = line
                .match_indices(LINE_START)
                .skip(1)
                .find_map(|(at, _)| serde_json::from_str(&line[at..]).ok());
            self.records.extend(complete);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::journal::RecordKind;

    const LINE: &str =
        r#"{"journal":1,"at":"2025-11-24T12:00:00Z","cluster":"web","event":"note"}"#;

    #[test]
    fn appended_lines_are_read_once_even_from_a_new_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = file::path(folder.path());
        let write = |text: &str| fs::write(&path, text).unwrap();
        let mut tail = Tail::new(folder.path());
        assert_eq!(tail.read().unwrap().len(), 0, "there is no journal yet");
        write(&format!("{LINE}\n{}", &LINE[..30]));
        assert_eq!(tail.read().unwrap().len(), 1, "the second line is not complete");
        write(&format!("{LINE}\n{LINE}\n"));
        assert_eq!((tail.read().unwrap().len(), tail.read().unwrap().len()), (1, 0));
        write(&format!("{LINE}\n"));
        assert_eq!(tail.read().unwrap().len(), 1, "a new file was started");
    }

    #[test]
    fn damaged_lines_are_counted_and_unknown_values_are_accepted() {
        let newer = r#"{"journal":9,"at":"2025-11-24T12:00:01Z","cluster":"web","event":"moon","phase":"x","new":[1]}"#;
        let mut contents = Contents::default();
        contents.add(&format!(
            "{LINE}\n{}\n\nnot at all\n{newer}\n{}{LINE}\n",
            &LINE[..30],
            &LINE[..20]
        ));
        let events: Vec<RecordKind> = contents.records.iter().map(|record| record.event).collect();
        assert_eq!(
            (events, contents.damaged),
            (vec![RecordKind::Note, RecordKind::Unknown, RecordKind::Note], 3)
        );
    }
}
