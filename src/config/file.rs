//! Reads text files, and finds places in them.

use std::fs::File;
use std::io::Read;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::permissions::refuse_if_writable;
use super::problem::{ConfigError, Origin, Place};
use crate::util::input::decode;
use crate::util::sandbox::explain_io;
use crate::util::text::is_safe;

/// Reads a text file, unless other users can change it. `max_bytes` also protects against endless
/// devices such as `/dev/zero`.
pub fn read_text(path: &Path, max_bytes: u64) -> Result<String, String> {
    let file = File::open(path).map_err(|error| explain_io(&error))?;
    refuse_if_writable(path, &file)?;

    let mut bytes = Vec::new();
    let length =
        file.take(max_bytes + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if length as u64 > max_bytes {
        return Err(format!("it is larger than {} KiB", max_bytes / 1024));
    }

    let text = std::io::read_to_string(decode(&*bytes)).map_err(|error| error.to_string())?;
    // A command or a name that has lost a letter would do something else.
    if text.contains(char::REPLACEMENT_CHARACTER) && str::from_utf8(&bytes).is_err() {
        return Err("it is not UTF-8 text. Save it as UTF-8".to_owned());
    }
    Ok(text)
}

/// The text of a configuration file.
#[derive(Clone)]
pub struct SourceFile<'a> {
    name: Arc<str>,
    text: &'a str,
    /// The byte offset of each line, so that large files are not scanned again for each setting.
    line_starts: Arc<[usize]>,
}

impl<'a> SourceFile<'a> {
    pub fn new(name: &str, text: &'a str) -> Self {
        let ends = text.match_indices('\n').map(|(end, _)| end + 1);
        Self { name: name.into(), text, line_starts: std::iter::once(0).chain(ends).collect() }
    }

    /// Returns the file, line and column at which a span starts.
    pub fn origin(&self, span: &Range<usize>) -> Origin {
        let line = self.line(span);
        let start = self.line_starts[line - 1];
        let column =
            self.text.get(start..span.start).map_or(0, |before| before.chars().count()) + 1;
        Origin::File(Place { file: Arc::clone(&self.name), line, column })
    }

    /// Returns the parser's message, which unlike the whole error does not quote the file.
    pub fn describe(&self, error: &toml::de::Error) -> ConfigError {
        let span = error.span().unwrap_or_default();
        let mut text = format!("invalid TOML: {}", error.message());

        let line_start = self.line_starts[self.line(&span) - 1];
        let mut setting = self.text[line_start..].chars().take_while(|c| !"#\n".contains(*c));
        if let Some(advice) = setting.find_map(advice_for_pasted) {
            text = format!("{text}. {advice}");
        }
        ConfigError { origin: Some(self.origin(&span)), text: text.into() }
    }

    fn line(&self, span: &Range<usize>) -> usize {
        self.line_starts.partition_point(|start| *start <= span.start)
    }
}

/// Names a character that word processors and web pages insert, and that is hard to see.
fn advice_for_pasted(c: char) -> Option<String> {
    if "“”„‘’".contains(c) {
        return Some("Replace the curly quotes with straight ones".to_owned());
    }
    if !c.is_ascii() && (c.is_whitespace() || !is_safe(c)) {
        return Some(format!("Remove the invisible character U+{:04X}", u32::from(c)));
    }
    None
}
