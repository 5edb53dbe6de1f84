//! A key, with the meaning that it has where it is pressed.

use std::time::Instant;

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::App;

#[derive(Debug, Clone, Copy)]
pub struct Press {
    pub key: KeyEvent,
    pub at: Instant,
    pub context: KeyContext,
    pub action: Option<KeyAction>,
}

impl Press {
    pub fn new(key: KeyEvent, at: Instant, app: &mut App) -> Self {
        let (context, action) = app.meaning_of(&key);
        Self { key, at, context, action }
    }

    /// Returns true for characters, and for unbound keys such as those that edit a shell's line.
    pub fn occurs_in_text(self) -> bool {
        let is_character =
            matches!(self.key.code, KeyCode::Char(_) | KeyCode::Enter | KeyCode::Tab);
        let is_unbound = self.action.is_none() && !self.is_escape();
        (self.is_plain() && is_character) || is_unbound || self.key == super::LINE_FEED
    }

    /// Returns true for a key that continues a word, or erases its last letter.
    pub fn edits_word(self) -> bool {
        match self.character() {
            Some(character) => character.is_alphanumeric() || "'-_.".contains(character),
            None => self.key.code == KeyCode::Backspace,
        }
    }

    pub fn character(self) -> Option<char> {
        match self.key.code {
            KeyCode::Char(character) if self.is_plain() => Some(character),
            _ => None,
        }
    }

    fn is_plain(self) -> bool {
        (self.key.modifiers - KeyModifiers::SHIFT).is_empty()
    }

    pub fn is_in_dialog(self) -> bool {
        matches!(self.context, KeyContext::Dialog | KeyContext::Number)
    }

    /// Returns true for the key of a dialog's button that makes a change.
    pub fn is_answer(self) -> bool {
        use KeyAction::{Accept, PauseAuto, Withdraw};
        self.is_in_dialog() && matches!(self.action, Some(Accept | PauseAuto | Withdraw))
    }

    pub fn is_tick(self) -> bool {
        self.action == Some(KeyAction::Tick)
    }

    /// Returns true for a key that moves a selection or a number by one step.
    pub fn is_step(self) -> bool {
        use KeyAction::{Decrease, Down, Increase, Up};
        matches!(self.action, Some(Up | Down | Increase | Decrease))
    }

    /// Returns true for a key that moves the cursor of a list.
    pub fn is_move(self) -> bool {
        self.is_step() || matches!(self.action, Some(KeyAction::First | KeyAction::Last))
    }

    /// Returns true for Escape, or an unbound key with alt, which is how tmux sends Escape and a key.
    pub fn is_escape(self) -> bool {
        let has_alt = self.key.modifiers.contains(KeyModifiers::ALT);
        self.key.code == KeyCode::Esc || (has_alt && self.action.is_none())
    }

    pub fn means_nothing(self) -> bool {
        self.action.is_none() && self.context != KeyContext::Text
    }

    pub fn is_space(self) -> bool {
        self.key.code == KeyCode::Char(' ')
    }

    pub fn is_enter(self) -> bool {
        self.key.code == KeyCode::Enter
    }
}
