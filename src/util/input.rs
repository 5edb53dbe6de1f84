//! Decodes files in UTF-8, UTF-16 or Windows-1252 while they are read, and limits their size.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// How much of a file is read to find out its format.
const HEAD_BYTES: u64 = 64 * 1024;

pub struct Text<R> {
    /// The first lines of the file, from which its format can be detected.
    pub head: String,
    pub reader: R,
}

impl<R: Read> Text<R> {
    /// Converts line ends to LF if the file uses only CR.
    pub fn with_line_feeds(self) -> Text<impl Read> {
        let lines = self.head.trim_end();
        let has_only_cr = lines.contains('\r') && !lines.contains('\n');
        let head = if has_only_cr { self.head.replace('\r', "\n") } else { self.head };
        Text { head, reader: LineFeedReader { input: self.reader, has_only_cr } }
    }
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

pub fn decode(mut input: impl Read) -> io::Result<Text<impl Read>> {
    let mut raw_head = Vec::new();
    input.by_ref().take(HEAD_BYTES).read_to_end(&mut raw_head)?;
    let encoding = detect_encoding(&raw_head);
    let whole_input = Cursor::new(raw_head).chain(input);
    let mut reader = DecodeReaderBytesBuilder::new()
        .encoding(Some(encoding))
        .bom_override(true)
        .build(whole_input);

    let mut head = Vec::new();
    reader.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    if head.contains(&0) {
        return Err(io::Error::other(
            "this is not a text file. Save a spreadsheet as CSV, and unpack a compressed file",
        ));
    }

    Ok(Text {
        head: String::from_utf8_lossy(complete_lines(&head)).into_owned(),
        reader: Cursor::new(head).chain(reader),
    })
}

/// Leaves out the last line of a file's head if it may have been cut off.
fn complete_lines(head: &[u8]) -> &[u8] {
    let is_whole_file = (head.len() as u64) < HEAD_BYTES;
    if !is_whole_file && let Some(end) = head.iter().rposition(|byte| *byte == b'\n') {
        return &head[..end];
    }
    head
}

/// Returns the encoding of a file without a byte-order mark.
fn detect_encoding(head: &[u8]) -> &'static Encoding {
    let is_utf8 = match std::str::from_utf8(head) {
        Ok(_) => true,
        // The head may end in the middle of a character.
        Err(error) => error.error_len().is_none(),
    };
    match head {
        [0, low, ..] if *low != 0 => UTF_16BE,
        [low, 0, ..] if *low != 0 => UTF_16LE,
        _ if is_utf8 => UTF_8,
        _ => WINDOWS_1252,
    }
}

/// Reads a file that a person has written, of 1 MiB at most.
pub fn read_small_file(path: &Path) -> io::Result<String> {
    io::read_to_string(decode(LimitedReader::new(File::open(path)?, 1, 1))?.reader)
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

    fn text(bytes: &[u8]) -> String {
        let mut decoded = String::new();
        decode(bytes).unwrap().reader.read_to_string(&mut decoded).unwrap();
        decoded
    }

    #[test]
    fn all_encodings_give_the_same_text() {
        let expected = "Zugriffe für web\n1";
        let utf_16 = |order: fn(u16) -> [u8; 2], mark: &str| -> Vec<u8> {
            format!("{mark}{expected}").encode_utf16().flat_map(order).collect()
        };
        for bytes in [
            b"Zugriffe f\xc3\xbcr web\n1".to_vec(),
            b"\xef\xbb\xbfZugriffe f\xc3\xbcr web\n1".to_vec(),
            b"Zugriffe f\xfcr web\n1".to_vec(),
            utf_16(u16::to_le_bytes, "\u{feff}"),
            utf_16(u16::to_be_bytes, "\u{feff}"),
            utf_16(u16::to_le_bytes, ""),
            utf_16(u16::to_be_bytes, ""),
        ] {
            assert_eq!(text(&bytes), expected, "{bytes:?}");
        }
    }

    #[test]
    fn a_long_file_is_complete() {
        let long = "2026-03-02 00:00,1813\n".repeat(10_000);
        let head = decode(long.as_bytes()).unwrap().head;
        assert!(head.ends_with("1813") && head.len() < long.len());
        assert_eq!(text(long.as_bytes()), long);
    }

    #[test]
    fn other_files_are_rejected() {
        for bytes in [&b"PK\x03\x04\x14\x00\x06\x00"[..], b"\x1f\x8b\x08\x00\x00\x00\x00\x00"] {
            assert!(decode(bytes).is_err());
        }
    }
}
