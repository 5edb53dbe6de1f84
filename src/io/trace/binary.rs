//! Recognises files that are not text. An archive can hold a readable table, and `cat access.log*` joins
//! text and compressed files, so a part of such a file could pass for all of its traffic.

use super::options::TraceError;

/// How the files of gzip, ZIP, zstd, xz and bzip2 start, once they are decoded as UTF-8.
const GZIP: &str = "\x1f\u{fffd}\x08";
const SIGNATURES: [&str; 5] =
    [GZIP, "PK\x03\x04", "(\u{fffd}/\u{fffd}", "\u{fffd}7zXZ", "BZh91AY&SY"];

/// Fails unless a file starts like text. In compressed data, a tenth of the bytes are control
/// characters, while a log has only a few besides those for spacing and colours.
pub fn check_head(head: &str) -> Result<(), TraceError> {
    let controls =
        head.matches(|c| matches!(c, '\x01'..='\x06' | '\x0e'..='\x1a' | '\x1c'..='\x1f'));
    if has_signature(head) || controls.count() * 50 > head.chars().count() {
        return Err(TraceError::new(
            "this is not a text file. Save a spreadsheet as CSV, and unpack a compressed file",
        ));
    }
    Ok(())
}

/// Fails if a compressed file starts in this line.
pub fn check_line(text: &str, line: u64) -> Result<(), TraceError> {
    // The text before it may lack its last line end. Only gzip's signature is certain enough there.
    let has_gzip = text.as_bytes().contains(&0x1f) && text.contains(GZIP);
    if has_signature(text) || has_gzip {
        let problem = "compressed data starts here. Always unpack a compressed file before you \
                       append it";
        return Err(TraceError::at(line, problem));
    }
    Ok(())
}

fn has_signature(text: &str) -> bool {
    SIGNATURES.iter().any(|signature| text.starts_with(signature))
}
