//! Makes the words and files of a case from a line of text.

use std::path::Path;

use jiff::{SignedDuration, Timestamp};

use crate::Result;

const ESCAPES: [(&str, &str); 9] = [
    ("\\n", "\n"),
    ("\\r", "\r"),
    ("\\t", "\t"),
    ("\\e", "\x1b"),
    ("{up}", "\x1b[A"),
    ("{down}", "\x1b[B"),
    ("{ctrl-c}", "\x03"),
    ("{nbsp}", "\u{a0}"),
    ("{bom}", "\u{feff}"),
];

const TABLE_START: &str = "2026-03-14T09:00:00Z";
const TABLE_ROWS: i32 = 90;

pub fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()).into())
}

/// Returns the first word and the rest.
pub fn split_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

pub fn unescape(text: &str) -> String {
    ESCAPES.iter().fold(text.to_owned(), |text, (escape, meaning)| text.replace(escape, meaning))
}

/// Keeps the first line of a template, and repeats the others with each row's time and numbers.
pub fn table(template: &str, step: SignedDuration) -> Result<String> {
    let (titles, row) = template.split_once('\n').ok_or("a table needs `TITLES\\nROW`")?;
    let mut table = if titles.is_empty() { String::new() } else { format!("{titles}\n") };

    let start: Timestamp = TABLE_START.parse()?;
    let mut total = 0;
    for index in 0..TABLE_ROWS {
        let elapsed = step * index;
        let number = 100 + index * 37 % 60;
        total += number;

        let row = jiff::fmt::strtime::format(row, start + elapsed)?
            .replace("{row}", &index.to_string())
            .replace("{seconds}", &elapsed.as_secs().to_string())
            .replace("{n}", &number.to_string())
            .replace("{rising}", &(100 + index).to_string())
            .replace("{total}", &total.to_string());
        table.extend([&row, "\n"]);
    }
    Ok(table)
}
