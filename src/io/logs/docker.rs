//! Joins the parts into which Docker's JSON file splits a long line. Only the last part ends in a newline.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::{Map, Value};

/// Docker cuts a line after this many bytes.
const PART_BYTES: usize = 16 * 1024;

/// The length of the shortest text that counts as a part. A character can be split or replaced.
const MIN_PART_BYTES: usize = 16_000;

/// The most bytes that are kept before the last part of a line.
const MAX_JOINED_BYTES: usize = 1 << 20;

/// The lines that still lack their last part.
#[derive(Default)]
pub(crate) struct SplitLines {
    /// The first record of each line with all its text so far, by its file and its stream. The parts
    /// of standard output and standard error can alternate.
    unfinished: BTreeMap<(String, String), Map<String, Value>>,
}

impl SplitLines {
    /// Returns the whole line that this record ends, or `None` if a further part follows. Any other
    /// line is returned as it is.
    pub fn join<'a>(&mut self, file: &str, line: &'a str) -> Option<Cow<'a, str>> {
        if self.unfinished.is_empty() && line.len() < MIN_PART_BYTES {
            return Some(line.into());
        }
        let Some((stream, mut record)) = parse_record(line) else { return Some(line.into()) };
        let part = text_of(&mut record)?;
        // Other programs write such records for whole lines of any length, but without their newline.
        let is_unfinished = !part.ends_with('\n')
            && part.len() >= MIN_PART_BYTES
            && part.chars().count() <= PART_BYTES;

        let key = (file.to_owned(), stream);
        if let Some(mut first) = self.unfinished.remove(&key) {
            let text = text_of(&mut first)?;
            if text.len() < MAX_JOINED_BYTES || !is_unfinished {
                text.push_str(part);
            }
            record = first;
        }
        if is_unfinished {
            self.unfinished.insert(key, record);
            return None;
        }
        Some(Value::Object(record).to_string().into())
    }

    /// Removes the lines whose last part has not been written. Returns each with its file.
    pub fn take_unfinished(&mut self) -> Vec<(String, String)> {
        let lines = std::mem::take(&mut self.unfinished).into_iter();
        lines.map(|((file, _), record)| (file, Value::Object(record).to_string())).collect()
    }
}

/// Returns the stream and the fields of one of Docker's records.
fn parse_record(line: &str) -> Option<(String, Map<String, Value>)> {
    if !line.starts_with(r#"{"log":"#) {
        return None;
    }
    let mut record: Map<String, Value> = serde_json::from_str(line).ok()?;
    text_of(&mut record)?;
    Some((record.get("stream")?.as_str()?.to_owned(), record))
}

fn text_of(record: &mut Map<String, Value>) -> Option<&mut String> {
    match record.get_mut("log")? {
        Value::String(text) => Some(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn record(text: &str, stream: &str) -> String {
        json!({ "log": text, "stream": stream, "time": "1970-01-01T00:00:07Z" }).to_string()
    }

    #[test]
    fn only_the_parts_of_one_stream_in_one_file_are_joined() {
        let part = "x".repeat(PART_BYTES);
        let mut lines = SplitLines::default();
        assert_eq!(lines.join("a", &record(&part, "stdout")), None);
        assert_eq!(lines.join("a", &record(&part, "stdout")), None);
        for (file, other) in [("a", record("b\n", "stderr")), ("b", record("b\n", "stdout"))] {
            assert_eq!(lines.join(file, &other).unwrap(), other);
        }
        let whole = record(&format!("{part}{part}end\n"), "stdout");
        assert_eq!(lines.join("a", &record("end\n", "stdout")).unwrap(), whole);
        assert!(lines.take_unfinished().is_empty());
    }

    #[test]
    fn a_whole_line_needs_no_newline() {
        for length in [10, PART_BYTES + 1] {
            let whole = record(&"x".repeat(length), "stdout");
            assert_eq!(SplitLines::default().join("a", &whole).unwrap(), whole);
        }
    }

    #[test]
    fn a_line_without_its_last_part_is_not_lost() {
        let part = record(&"x".repeat(PART_BYTES), "stdout");
        let mut lines = SplitLines::default();
        assert_eq!(lines.join("a", &part), None);
        assert_eq!(lines.take_unfinished(), [("a".to_owned(), part)]);
    }
}
