//! Drops the rest of a long paste that the terminal does not mark. Each of its keys would otherwise act
//! on the screen, and Ctrl-C would wait for them all.

use std::time::Instant;

use crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};

use super::Input;
use super::burst::MAX_PAUSE;

/// How many keys of a paste are handled. They fill any text field, and are recognised as text.
const MAX_KEYS: usize = 2000;

/// The fewest keys in one read that count as pasted. A key that is held down arrives in smaller ones.
const MIN_KEYS_IN_READ: usize = 16;

const CTRL_C: Event = Event::Key(KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL));

/// The pasted keys since the last pause.
#[derive(Debug, Default)]
pub struct Flood {
    keys: usize,
    last_read_at: Option<Instant>,
}

impl Flood {
    /// Removes the keys of a read that continues a long paste.
    pub fn limit(&mut self, input: &mut Input) {
        if self.last_read_at.is_some_and(|at| at + MAX_PAUSE <= input.at) {
            self.keys = 0;
        }
        self.last_read_at = Some(input.at);

        if self.keys >= MAX_KEYS {
            input.events.retain(|event| *event == CTRL_C);
        } else if input.events.len() >= MIN_KEYS_IN_READ {
            self.keys += input.events.len();
        }
    }
}
