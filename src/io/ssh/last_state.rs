//! Works out what a terminal would finally show of each line of an output. Programs such as `apt`
//! and `curl` draw their progress by writing a line again and again.
//!
//! Each line is parsed alone, so that no sequence can hide or change another line, such as an error
//! message. Colours and all other sequences are dropped.

use anstyle_parse::{DefaultCharAccumulator, Params, Parser, Perform};

use crate::util::text::{escape, plain_bytes};

const BELL: u8 = 0x07;
const BACKSPACE: u8 = 0x08;
/// These two choose a character set. `tput sgr0` writes the second one for some terminals.
const SHIFT_OUT: u8 = 0x0e;
const SHIFT_IN: u8 = 0x0f;

/// Returns the last state of each line, with its line end. Tabs are the only other control
/// characters in it.
pub(super) fn last_states(output: &str) -> String {
    let mut text = String::with_capacity(output.len());
    let mut rest = output;
    while !rest.is_empty() {
        // Plain lines are copied all at once, because there can be very many.
        let plain_end = rest[..plain_bytes(rest)].rfind('\n').map_or(0, |at| at + 1);
        text.push_str(&rest[..plain_end]);
        rest = &rest[plain_end..];

        let start = text.len();
        let (line, after) = rest.split_once('\n').unwrap_or((rest, ""));
        push_last_state(&mut text, line);
        // What follows the last line end is often only a reset of the colours.
        if line.len() < rest.len() || text.len() > start {
            text.push('\n');
        }
        rest = after;
    }
    text
}

fn push_last_state(text: &mut String, written: &str) {
    let mut parser = Parser::<DefaultCharAccumulator>::new();
    let mut row = Row::default();
    for byte in written.bytes() {
        parser.advance(&mut row, byte);
    }
    let shown: String = row.cells.into_iter().collect();
    text.push_str(escape(&shown).trim_end_matches(' '));
}

/// One row of a terminal that is wide enough for any line.
#[derive(Default)]
struct Row {
    cells: Vec<char>,
    cursor: usize,
}

impl Perform for Row {
    fn print(&mut self, character: char) {
        if let Some(cell) = self.cells.get_mut(self.cursor) {
            *cell = character;
            self.cursor += 1;
            return;
        }

        // A gap of any width becomes one space, so that a few bytes cannot fill the memory.
        if self.cursor > self.cells.len() {
            self.cells.push(' ');
        }
        self.cells.push(character);
        self.cursor = self.cells.len();
    }

    fn execute(&mut self, byte: u8) {
        match byte {
            b'\r' => self.cursor = 0,
            BACKSPACE => self.cursor = self.cursor.saturating_sub(1),
            BELL | SHIFT_OUT | SHIFT_IN => {}
            // These separate words, like the zero bytes of `find -print0`, so they stay visible.
            _ => self.print(byte.into()),
        }
    }

    fn csi_dispatch(&mut self, params: &Params, intermediates: &[u8], is_cut: bool, action: u8) {
        if is_cut || !intermediates.is_empty() {
            return;
        }
        let number = params.iter().flatten().next().map_or(0, |number| usize::from(*number));
        let columns = number.max(1);
        match (action, number) {
            // Moves the cursor to the right, to the left, or to a column.
            (b'C', _) => self.cursor = self.cursor.saturating_add(columns),
            (b'D', _) => self.cursor = self.cursor.saturating_sub(columns),
            (b'G', _) => self.cursor = columns - 1,
            // Erases from the cursor on, up to the cursor, or the whole line.
            (b'K' | b'J', 0) => self.cells.truncate(self.cursor),
            (b'K', 1) if self.cursor >= self.cells.len() => self.cells.clear(),
            (b'K', 2) => self.cells.clear(),
            _ => {}
        }
    }
}
