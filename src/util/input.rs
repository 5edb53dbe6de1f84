//! Decodes files while they are read, and limits their size.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

use encoding_rs::UTF_8;
use encoding_rs_io::DecodeReaderBytesBuilder;

/// How much of a file is read to find out its format. If that has few line ends, more is read.
const HEAD_BYTES: usize = 64 * 1024;
const HEAD_LINE_ENDS: usize = 20;
const MAX_HEAD_BYTES: usize = 1024 * 1024;

/// Converts a file with a byte-order mark to UTF-8. In other files, each byte that is not UTF-8
/// becomes U+FFFD.
pub fn decode(input: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().encoding(Some(UTF_8)).bom_override(true).build(input)
}

pub struct Text<R> {
    /// The first lines of the file, from which its format can be detected.
    pub head: String,
    pub reader: R,
}

/// Reads the head of a decoded file. Its line ends become LF if it uses only CR.
pub fn read_head(mut input: impl Read) -> io::Result<Text<impl Read>> {
    let mut bytes = Vec::new();
    let mut line_ends = 0;
    let mut is_whole_file = false;
    while !is_whole_file && line_ends < HEAD_LINE_ENDS && bytes.len() < MAX_HEAD_BYTES {
        let start = bytes.len();
        let count = input.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut bytes)?;
        line_ends += bytes[start..].iter().filter(|byte| matches!(byte, b'\r' | b'\n')).count();
        is_whole_file = count < HEAD_BYTES;
    }
    let complete = if is_whole_file { &bytes[..] } else { without_last_line(&bytes) };
    let mut head = String::from_utf8_lossy(complete).into_owned();

    let lines = head.trim_end();
    let has_only_cr = lines.contains('\r') && !lines.contains('\n');
    if has_only_cr {
        head = head.replace('\r', "\n");
    }

    let reader = LineFeedReader { input: Cursor::new(bytes).chain(input), has_only_cr };
    Ok(Text { head, reader })
}

/// Leaves out the last line of a file's head, which may have been cut off.
fn without_last_line(head: &[u8]) -> &[u8] {
    head.iter().rposition(|byte| *byte == b'\n').map_or(head, |end| &head[..end])
}

struct LineFeedReader<R> {
    input: R,
    has_only_cr: bool,
}

impl<R: Read> Read for LineFeedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        if self.has_only_cr {
            for byte in buffer[..count].iter_mut().filter(|byte| **byte == b'\r') {
                *byte = b'\n';
            }
        }
        Ok(count)
    }
}

/// Reads a file that a person has written, of 1 MiB at most.
pub fn read_small_file(path: &Path) -> io::Result<String> {
    io::read_to_string(decode(LimitedReader::new(File::open(path)?, 1, 1)))
}

/// Replaces each lone CR with LF. Some programs for the Mac end their lines with only CR.
pub fn unify_line_ends(text: &str) -> String {
    let parts: Vec<String> = text.split("\r\n").map(|part| part.replace('\r', "\n")).collect();
    parts.join("\r\n")
}

/// Fails when its input, or a line of it, gets too long.
pub struct LimitedReader<R> {
    input: R,
    max_mib: usize,
    max_line_mib: usize,
    bytes: usize,
    line_bytes: usize,
}

impl<R> LimitedReader<R> {
    pub fn new(input: R, max_mib: usize, max_line_mib: usize) -> Self {
        Self { input, max_mib, max_line_mib, bytes: 0, line_bytes: 0 }
    }
}

impl<R: Read> Read for LimitedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.bytes = self.bytes.saturating_add(count);
        match buffer[..count].iter().rposition(|byte| b"\r\n".contains(byte)) {
            Some(line_end) => self.line_bytes = count - (line_end + 1),
            None => self.line_bytes += count,
        }

        check_size("it", self.bytes, self.max_mib)?;
        check_size("a line", self.line_bytes, self.max_line_mib)?;
        Ok(count)
    }
}

fn check_size(what: &str, bytes: usize, max_mib: usize) -> io::Result<()> {
    const MIB: usize = 1 << 20;
    if bytes.div_ceil(MIB) > max_mib {
        return Err(io::Error::other(format!("{what} is larger than {max_mib} MiB")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_file_is_complete() {
        let long = "2026-03-02 00:00,1813\n".repeat(10_000);
        let Text { head, reader } = read_head(long.as_bytes()).unwrap();
        assert!(head.ends_with("1813") && head.len() < long.len());
        assert_eq!(io::read_to_string(reader).unwrap(), long);
    }
}
