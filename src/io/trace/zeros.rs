//! Skips the zero bytes in a log. After `copytruncate`, a server that writes on at its old position
//! leaves as many of them at the start as the log had bytes. A crash leaves some in the middle.

use std::ffi::CStr;
use std::io::{self, BufRead, BufReader, Cursor, Read};

const CHUNK_BYTES: usize = 64 * 1024;
static ZEROS: [u8; CHUNK_BYTES] = [0; CHUNK_BYTES];

/// The most zero bytes of a file. The limit ends the reading of a device such as `/dev/zero`.
const MAX_ZEROS_GIB: u64 = 4;

/// Returns the input without its zero bytes, unless it is in UTF-16 or no text at all.
pub fn skip_zeros<'a>(mut input: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut head = Vec::new();
    input.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut head)?;
    let is_utf16 = matches!(
        head[..],
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 1..=0xff, 0, ..] | [1..=0xff, 0, ..]
    );
    // Text has no control characters, except for spacing and colours.
    let is_binary = head.iter().any(|byte| matches!(byte, 0x01..=0x06 | 0x0e..=0x1a | 0x1c..=0x1f));

    let whole_input = Cursor::new(head).chain(input);
    if is_utf16 || is_binary {
        return Ok(Box::new(whole_input));
    }
    let input = BufReader::with_capacity(CHUNK_BYTES, whole_input);
    Ok(Box::new(WithoutZeros { input, is_in_line: false, skipped_bytes: 0 }))
}

struct WithoutZeros<R> {
    input: BufReader<R>,
    is_in_line: bool,
    skipped_bytes: u64,
}

impl<R: Read> Read for WithoutZeros<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(first) = buffer.first_mut() else { return Ok(0) };
        let skipped_before = self.skipped_bytes;
        while self.input.fill_buf()?.starts_with(&[0]) {
            self.skip_buffered_zeros()?;
        }

        // Unlike a stray zero, a run of them has replaced the rest of its line, and another line follows.
        if self.is_in_line && self.skipped_bytes - skipped_before > 1 {
            self.is_in_line = false;
            *first = b'\n';
            return Ok(1);
        }

        let bytes = self.input.buffer();
        let bytes = &bytes[..bytes.len().min(buffer.len())];
        // This search is fast enough for huge logs, even in a build that is not optimised.
        let text = CStr::from_bytes_until_nul(bytes).map_or(bytes, CStr::to_bytes);
        let length = text.len();
        buffer[..length].copy_from_slice(text);
        if let Some(last) = text.last() {
            self.is_in_line = *last != b'\n';
        }
        self.input.consume(length);
        Ok(length)
    }
}

impl<R: Read> WithoutZeros<R> {
    fn skip_buffered_zeros(&mut self) -> io::Result<()> {
        let bytes = self.input.buffer();
        let count = if ZEROS.starts_with(bytes) {
            bytes.len()
        } else {
            bytes.iter().take_while(|byte| **byte == 0).count()
        };
        self.input.consume(count);

        self.skipped_bytes += count as u64;
        if self.skipped_bytes > MAX_ZEROS_GIB << 30 {
            return Err(io::Error::other(format!(
                "it has more than {MAX_ZEROS_GIB} GiB of zero bytes. Remove them with `tr -d '\\0'`"
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_zeros_are_refused() {
        let input = BufReader::with_capacity(CHUNK_BYTES, io::repeat(0));
        let skipped_bytes = (MAX_ZEROS_GIB << 30) - 1_000_000;
        let error = WithoutZeros { input, is_in_line: false, skipped_bytes }.read(&mut [0; 9]);
        assert!(error.unwrap_err().to_string().starts_with("it has more than 4 GiB of zero bytes"));
    }
}
