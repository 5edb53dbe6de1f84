//! Wraps the text of the pane. A command can write millions of lines, so a line is only laid out
//! while it is on the screen.

use std::sync::Arc;

use ratatui::text::Line;

use super::ink::InkedText;
use crate::tui::Theme;
use crate::tui::widgets::wrap;

/// A longer line counts as several, because a frame would take too long to wrap it.
const MAX_LINE_BYTES: usize = 4096;

/// A text, and the byte at which each of its lines starts.
#[derive(Default)]
pub struct IndexedText {
    text: InkedText,
    starts: Vec<usize>,
}

impl IndexedText {
    pub fn new(text: Arc<String>) -> Self {
        let mut starts = Vec::new();
        let mut start = 0;
        while start < text.len() {
            starts.push(start);
            start += line_bytes(&text[start..]);
        }
        Self { text: InkedText::new(text), starts }
    }

    pub fn line_count(&self) -> usize {
        self.starts.len()
    }

    /// Returns the position after the last row.
    pub fn end(&self) -> Position {
        Position { line: self.line_count(), row: 0 }
    }
}

/// Returns the length of the first line, with its end.
fn line_bytes(text: &str) -> usize {
    // An iterator would be too slow for a million lines in our lightly optimised builds.
    let bytes = text.as_bytes();
    let mut length = 0;
    while length < bytes.len() {
        length += 1;
        if bytes[length - 1] == b'\n' {
            break;
        }
        if length > MAX_LINE_BYTES {
            // Before an escape character, the cut cannot split the code of a colour.
            let part = &text[..text.floor_char_boundary(MAX_LINE_BYTES)];
            let after_word = part.rfind(' ').map(|space| space + 1);
            let cut = after_word.max(part.rfind('\x1b'));
            return cut.filter(|cut| *cut > MAX_LINE_BYTES / 2).unwrap_or(part.len());
        }
    }
    length
}

/// One of the rows into which a line is wrapped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub line: usize,
    row: usize,
}

/// The rows of a text at one width.
pub struct Rows<'a> {
    pub text: &'a IndexedText,
    pub width: u16,
    pub theme: &'a Theme,
}

impl Rows<'_> {
    fn of_line(&self, line: usize) -> Vec<Line<'static>> {
        let IndexedText { text, starts } = self.text;
        let end = starts.get(line + 1).copied().unwrap_or(text.len());
        wrap(&text.line(starts[line]..end, self.theme), self.width)
    }

    /// Returns up to `count` rows from a position on, and the position after them.
    pub fn starting_at(&self, mut at: Position, count: usize) -> (Vec<Line<'static>>, Position) {
        let mut rows = Vec::new();
        while rows.len() < count && at.line < self.text.line_count() {
            let of_line = self.of_line(at.line);
            // In a pane that has become wider, the line has fewer rows.
            let first = at.row.min(of_line.len() - 1);
            let end = of_line.len().min(first + count - rows.len());
            rows.extend_from_slice(&of_line[first..end]);
            at = if end < of_line.len() {
                Position { line: at.line, row: end }
            } else {
                Position { line: at.line + 1, row: 0 }
            };
        }
        (rows, at)
    }

    /// Returns the position `count` rows further down, or the end.
    pub fn below(&self, at: Position, count: usize) -> Position {
        self.starting_at(at, count).1
    }

    /// Returns the position `count` rows further up, or the start.
    pub fn above(&self, at: Position, count: usize) -> Position {
        let Position { mut line, mut row } = at.min(self.text.end());
        while row < count && line > 0 {
            line -= 1;
            row += self.of_line(line).len();
        }
        Position { line, row: row.saturating_sub(count) }
    }
}

impl Position {
    /// Returns the number of lines that start before this position.
    pub fn started_lines(self) -> usize {
        self.line + usize::from(self.row > 0)
    }
}
