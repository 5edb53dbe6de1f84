//! The rule that keeps words from changing anything: the keys of a change must be a word of their own.
//!
//! `dy` removes a clone, but the same keys do nothing in "tidy", where other letters come first, or in
//! "dye", where another letter follows. This file follows a word up to its change, and `held` waits
//! for the word's end.

use std::time::Duration;

use crossterm::event::KeyCode;

use super::burst::MAX_PAUSE;
use super::press::Press;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};

/// The pause that separates two words: twice the gap between keys at 40 words a minute.
pub const WORD_PAUSE: Duration = Duration::from_millis(600);

/// The keys since the start of the current word.
#[derive(Debug, Default)]
pub struct Word {
    last: Option<Press>,
    spelling: Spelling,
}

/// How far the keys of a word spell one command.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Spelling {
    #[default]
    Empty,
    /// The keys have only moved the selection, as in `jj`.
    Selection,
    /// The keys are this key of a command, and what adjusts or answers its dialog, as in `jjddy`.
    Command(KeyCode),
    /// The open dialog asks about something that was entered in a text field, such as the palette.
    EnteredCommand,
    /// The keys spell something else, and may change nothing.
    Other,
}

impl Word {
    /// Adds a key. Returns true if that key may make a change.
    pub fn add(&mut self, press: Press) -> bool {
        if self.ends_before(press) {
            self.spelling = Spelling::Empty;
        }
        self.last = Some(press);

        let before = self.spelling;
        self.spelling = before.after(press);
        if press.is_answer() { before != Spelling::Other } else { self.spelling != Spelling::Other }
    }

    /// Records that a text field has opened a dialog, which can then be answered at once.
    pub fn enter_command(&mut self) {
        self.spelling = Spelling::EnteredCommand;
    }

    pub fn is_entered_command(&self) -> bool {
        self.spelling == Spelling::EnteredCommand
    }

    fn ends_before(&self, press: Press) -> bool {
        let Some(last) = self.last else { return true };
        let pause = press.at.saturating_duration_since(last.at);
        // Keys such as Enter and `:` separate words too, unless they are pasted. In a dialog they do
        // not, because the answer has to belong to the key that has opened the dialog.
        let has_separator = !last.edits_word() || !press.edits_word();
        if has_separator && press.context == KeyContext::Page {
            return pause >= MAX_PAUSE;
        }
        pause >= WORD_PAUSE
    }
}

impl Spelling {
    fn after(self, press: Press) -> Self {
        let key = press.key.code;
        if self == Self::Command(key) {
            return self;
        }
        if press.context != KeyContext::Page {
            return match self {
                Self::Empty => Self::Command(key),
                Self::Command(_) if !fits_overlay(press) => Self::Other,
                _ => self,
            };
        }

        match self {
            Self::Empty | Self::Selection if press.is_move() => Self::Selection,
            Self::Empty => Self::Command(key),
            Self::Selection if press.action.is_some_and(is_about_selection) => Self::Command(key),
            _ => Self::Other,
        }
    }
}

/// Returns true for a key that can follow the first key of a command without spelling a word.
fn fits_overlay(press: Press) -> bool {
    let is_letter = press.character().is_some_and(char::is_alphabetic);
    !is_letter
        || press.context == KeyContext::Text
        || press.is_step()
        || press.action == Some(KeyAction::Accept)
}

fn is_about_selection(action: KeyAction) -> bool {
    match action {
        KeyAction::Operate(operation) => operation != KeyOperation::Up,
        KeyAction::Replace | KeyAction::Ssh | KeyAction::CrashDroplet | KeyAction::BreakDroplet => {
            true
        }
        _ => false,
    }
}
