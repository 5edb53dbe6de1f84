//! Recognises text at any pace. Keys are text from the first one that means nothing, or from their
//! second word, until there is a pause.

use std::time::{Duration, Instant};

use super::press::Press;
use super::word::WORD_PAUSE;
use crate::config::keymap::{KeyAction, KeyOperation};

/// Text ends after a pause of this length.
const PAUSE: Duration = Duration::from_secs(1);

/// The keys since the last pause.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Typing {
    last: Option<Press>,
    /// Whether the last key was a single space after other keys. Two spaces only freeze the display
    /// and let it go on.
    pub has_ended_word: bool,
    /// Whether any key has done more than move the cursor or mark a droplet.
    has_other_keys: bool,
    pub is_text: bool,
    /// Whether the warning about text was shown.
    pub was_refused: bool,
    /// Whether the last change that these keys have made was sent.
    pub has_sent_change: bool,
}

impl Typing {
    pub fn advance_to(&mut self, time: Instant) {
        if self.last.is_some_and(|last| last.at + PAUSE <= time) {
            *self = Self::default();
        }
    }

    pub fn last_key_at(&self) -> Option<Instant> {
        self.last.map(|last| last.at)
    }

    pub fn add(&mut self, press: Press) {
        if self.has_ended_word && !press.is_space() && !self.continues_marking(press) {
            self.is_text = true;
        }
        self.has_other_keys |= !press.is_move() && press.action != Some(KeyAction::Mark);

        let follows_word = self.last.is_some_and(|last| !last.is_space());
        // In a dialog or with the user's own binding, a space can be part of a command.
        let is_harmless = matches!(press.action, Some(KeyAction::Pause | KeyAction::Mark));
        self.has_ended_word = follows_word && press.is_space() && is_harmless;
        self.last = Some(press);
    }

    /// Returns true for a key that fits after moves and marks, such as the last of `j j b`.
    fn continues_marking(&self, press: Press) -> bool {
        let uses_marks = matches!(
            press.action,
            Some(KeyAction::Palette | KeyAction::Operate(KeyOperation::Reboot))
        );
        let has_marked = self.last.is_some_and(|last| last.action == Some(KeyAction::Mark));
        has_marked && !self.has_other_keys && (press.is_move() || uses_marks)
    }

    /// Returns true for the key that marks, if it is only the space after a word.
    pub fn is_space_in_text(&self, press: Press) -> bool {
        let follows_letter =
            |last: Press| last.edits_word() && !last.is_move() && press.at < last.at + WORD_PAUSE;
        press.action == Some(KeyAction::Mark)
            && (self.is_text || self.last.is_some_and(follows_letter))
    }
}
