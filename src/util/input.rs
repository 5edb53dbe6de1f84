//! Decodes files to UTF-8 text while they are read: also UTF-16 and the code page of Windows.
//! Limits protect against endless ones.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use encoding_rs_io::DecodeReaderBytesBuilder;

/// How much of a file is read to find out its format.
const HEAD_BYTES: u64 = 64 * 1024;

pub struct Text<R> {
    /// Its first lines.
    pub head: String,
    pub reader: R,
}

pub fn decode(mut input: impl Read) -> io::Result<Text<impl Read>> {
    let mut bytes = Vec::new();
    input.by_ref().take(HEAD_BYTES).read_to_end(&mut bytes)?;
    let encoding = detect_encoding(&bytes);
    let bytes = Cursor::new(bytes).chain(input);
    let mut reader =
        DecodeReaderBytesBuilder::new().encoding(Some(encoding)).bom_override(true).build(bytes);
    let mut head = Vec::new();
    reader.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    if head.contains(&0) {
        return Err(io::Error::other(
            "this is not a text file. Save a spreadsheet as CSV, and unpack a compressed file",
        ));
    }
    let is_complete = (head.len() as u64) < HEAD_BYTES;
    let end =
        head.iter().rposition(|byte| *byte == b'\n').filter(|_| !is_complete).unwrap_or(head.len());
    Ok(Text {
        head: String::from_utf8_lossy(&head[..end]).into_owned(),
        reader: Cursor::new(head).chain(reader),
    })
}

/// Returns the encoding of a file without a byte-order mark.
fn detect_encoding(head: &[u8]) -> &'static Encoding {
    let is_cut = |error: std::str::Utf8Error| error.error_len().is_none();
    match head {
        [0, low, ..] if *low != 0 => UTF_16BE,
        [low, 0, ..] if *low != 0 => UTF_16LE,
        _ if std::str::from_utf8(head).map_or_else(is_cut, |_| true) => UTF_8,
        _ => WINDOWS_1252,
    }
}

/// Reads a file that a person has written, of 1 MiB at most.
pub fn read_small_file(path: &Path) -> io::Result<String> {
    io::read_to_string(decode(LimitedReader::new(File::open(path)?, 1, 1))?.reader)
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
        let after_end = buffer[..count].iter().rev().position(|byte| b"\r\n".contains(byte));
        (self.bytes, self.line_bytes) =
            (self.bytes.saturating_add(count), after_end.unwrap_or(self.line_bytes + count));
        for (what, bytes, mib) in
            [("it", self.bytes, self.max_mib), ("a line", self.line_bytes, self.max_line_mib)]
        {
            if bytes.div_ceil(1 << 20) > mib {
                return Err(io::Error::other(format!("{what} is larger than {mib} MiB")));
            }
        }
        Ok(count)
    }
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
