//! Reads what a droplet writes. However much that is, only a limited amount is kept.

use std::mem;

use memchr::memchr;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::task::coop::consume_budget;

use super::last_state::last_states;
use crate::util::text::escape;

/// The most bytes that are kept of an output, or of one line.
pub(crate) const MAX_KIB: usize = 256;
const MAX_BYTES: usize = MAX_KIB * 1024;

/// How much of the end of a longer output is kept as well.
const END_BYTES: usize = 8 * 1024;

/// How much is read at once, which is as much as a pipe holds.
const BUFFER_BYTES: usize = 64 * 1024;

/// The start of an output.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Captured {
    bytes: Vec<u8>,
    /// The last bytes of an output that was too long to keep.
    end: Vec<u8>,
    /// How many bytes followed the part that was kept.
    pub skipped_bytes: usize,
}

impl Captured {
    /// Returns the lines, with their control characters escaped.
    pub fn lines(&self) -> Vec<String> {
        String::from_utf8_lossy(&self.bytes).lines().map(|line| escape(line).into_owned()).collect()
    }

    /// Returns what a terminal would finally show of each line, without control sequences. Every line
    /// has a line end.
    pub fn last_states(&self) -> String {
        last_states(&String::from_utf8_lossy(&self.bytes))
    }

    /// Returns the last few kilobytes of the output.
    pub(super) fn end(&self) -> String {
        let known = [&self.bytes[..], &self.end].concat();
        String::from_utf8_lossy(&known[known.len().saturating_sub(END_BYTES / 2)..]).into_owned()
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        let kept = bytes.len().min(MAX_BYTES - self.bytes.len());
        self.bytes.extend_from_slice(&bytes[..kept]);
        self.skipped_bytes += bytes.len() - kept;
        self.end.extend_from_slice(&bytes[kept..]);
        self.end.drain(..self.end.len().saturating_sub(END_BYTES));
    }

    /// Removes everything up to and including the first occurrence of `text`, if there is one.
    pub(super) fn remove_through(&mut self, text: &str) {
        if let Some(at) = self.bytes.windows(text.len()).position(|part| part == text.as_bytes()) {
            self.edit(|known| drop(known.drain(..at + text.len())));
        }
    }

    /// Removes the messages that `ssh` appends after a lost connection. They are recognised by the
    /// carriage return at the end of each line.
    pub(super) fn remove_messages_of_ssh(&mut self) {
        self.edit(|known| {
            while let Some(rest) = known.strip_suffix(b"\r\n") {
                let previous_newline = rest.iter().rposition(|byte| *byte == b'\n');
                known.truncate(previous_newline.map_or(0, |newline| newline + 1));
            }
        });
    }

    /// Applies a change to the kept start and end of the output, as if they were one buffer.
    fn edit<T>(&mut self, change: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        let mut known = [&self.bytes[..], &self.end].concat();
        let result = change(&mut known);
        *self = Self { skipped_bytes: self.skipped_bytes - self.end.len(), ..Self::default() };
        self.push(&known);
        result
    }

    /// Removes the last part of the output that `parse` recognises, and returns its value. `parse`
    /// gets the output from some position on, and returns the length and value of a match there.
    pub(super) fn take_last<T>(
        &mut self,
        parse: impl Fn(&[u8]) -> Option<(usize, T)>,
    ) -> Option<T> {
        self.edit(|known| {
            for start in (0..known.len()).rev() {
                if let Some((length, value)) = parse(&known[start..]) {
                    known.drain(start..start + length);
                    return Some(value);
                }
            }
            None
        })
    }
}

/// Reads an output line by line. A read that is cancelled loses nothing.
pub struct LineReader {
    input: BufReader<Box<dyn AsyncRead + Send + Unpin>>,
    line: Captured,
    was_cut: bool,
}

impl LineReader {
    pub fn new(input: impl AsyncRead + Send + Unpin + 'static) -> Self {
        let input: Box<dyn AsyncRead + Send + Unpin> = Box::new(input);
        Self {
            input: BufReader::with_capacity(BUFFER_BYTES, input),
            line: Captured::default(),
            was_cut: false,
        }
    }

    /// Returns the next line without its end, or `None` at the end of the output.
    pub async fn next(&mut self) -> Option<String> {
        self.next_part(usize::MAX).await
    }

    /// Returns the next line if it has been read already, which saves the cost of waiting.
    pub(crate) fn next_buffered(&mut self) -> Option<String> {
        if !self.line.bytes.is_empty() {
            return None;
        }
        let bytes = self.input.buffer();
        let newline = memchr(b'\n', bytes)?;
        let line = to_text(bytes[..newline].to_vec());
        self.input.consume(newline + 1);
        self.was_cut = false;
        Some(line)
    }

    /// Like [`Self::next`], but does not wait for the end of a line that is longer than this.
    pub(crate) async fn next_part(&mut self, enough_bytes: usize) -> Option<String> {
        // Yield now and then, so that a flood of output does not starve the other droplets.
        consume_budget().await;
        loop {
            let bytes = self.input.fill_buf().await.unwrap_or_default();
            let has_ended = bytes.is_empty();
            if has_ended && self.line.bytes.is_empty() {
                return None;
            }

            if let Some(newline) = memchr(b'\n', bytes) {
                self.line.push(&bytes[..newline]);
                self.input.consume(newline + 1);
                return Some(self.take_line());
            }

            self.line.push(bytes);
            let length = bytes.len();
            self.input.consume(length);
            if has_ended || self.line.bytes.len() > enough_bytes {
                return Some(self.take_line());
            }
        }
    }

    /// Returns true if the last line was too long, and has lost its end.
    pub(crate) fn was_cut(&self) -> bool {
        self.was_cut
    }

    fn take_line(&mut self) -> String {
        self.was_cut = self.line.skipped_bytes > 0;
        to_text(mem::take(&mut self.line).bytes)
    }

    /// Reads the rest of the output.
    pub(super) async fn capture(&mut self, captured: &mut Captured) {
        while let Ok(bytes @ [_, ..]) = self.input.fill_buf().await {
            let length = bytes.len();
            captured.push(bytes);
            self.input.consume(length);
        }
    }
}

fn to_text(mut line: Vec<u8>) -> String {
    line.pop_if(|last| *last == b'\r');
    // The strict conversion is several times quicker.
    String::from_utf8(line)
        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    #[tokio::test]
    async fn any_bytes_become_lines_of_a_limited_length() {
        let bytes = [b"one\r\n\n\xff\n", &vec![b'x'; MAX_BYTES * 2][..], b"\nlast"].concat();
        let mut reader = LineReader::new(Cursor::new(bytes));
        for expected in ["one", "", "\u{fffd}", &"x".repeat(MAX_BYTES), "last"] {
            assert_eq!(reader.next().await.unwrap(), expected);
            assert_eq!(reader.was_cut(), expected.len() == MAX_BYTES);
        }
        assert_eq!(reader.next().await, None);
    }
}
