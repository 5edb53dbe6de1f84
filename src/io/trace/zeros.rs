//! Skips the zero bytes in a log. After `copytruncate`, a server that writes on at its old position
//! leaves as many of them at the start as the log had bytes. A crash leaves some in the middle.

use std::ffi::CStr;
use std::io::{self, BufRead, BufReader, Read};

const CHUNK_BYTES: usize = 64 * 1024;
static ZEROS: [u8; CHUNK_BYTES] = [0; CHUNK_BYTES];

/// The most zero bytes of a file. The limit ends the reading of a device such as `/dev/zero`.
const MAX_ZEROS_GIB: u64 = 4;

/// Returns a decoded file without its zero bytes.
pub fn skip_zeros(input: impl Read) -> impl Read {
    let input = BufReader::with_capacity(CHUNK_BYTES, input);
    WithoutZeros { input, is_in_line: false, skipped_bytes: 0 }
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
