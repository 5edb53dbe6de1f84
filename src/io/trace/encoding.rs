//! Refuses a table whose meaning depends on characters that were lost because it is not in UTF-8.

use super::options::TraceError;
use super::table::{TraceRow, TraceTable};
use super::title::Meaning;

const LOST: char = char::REPLACEMENT_CHARACTER;

/// Fails if a title means one thing with a letter in place of each lost character, and another with
/// a space. `requests per second` with no-break spaces would otherwise lose its unit.
pub fn check_encoding(head: &[TraceRow]) -> Result<(), TraceError> {
    let Some(table) = TraceTable::find_dated(head) else { return Ok(()) };
    let is_unclear = |title: &str| {
        title.contains(LOST) && Meaning::of(title) != Meaning::of(&title.replace(LOST, " "))
    };
    match table.titles.iter().find(|row| row.cells.iter().any(is_unclear)) {
        Some(row) => Err(not_utf8(row)),
        None => Ok(()),
    }
}

/// Names the encoding as the cause of an error, if a cell with digits has lost a character.
pub fn blame_encoding(error: TraceError, head: &[TraceRow]) -> TraceError {
    let is_damaged =
        |cell: &str| cell.contains(LOST) && cell.contains(|c: char| c.is_ascii_digit());
    head.iter().find(|row| row.cells.iter().any(is_damaged)).map_or(error, not_utf8)
}

fn not_utf8(row: &TraceRow) -> TraceError {
    TraceError::at(row.line, "a character is not in UTF-8. Save the file as UTF-8")
}
