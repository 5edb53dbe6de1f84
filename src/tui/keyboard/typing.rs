//! Recognises text at any pace. Keys are text from the first one that means nothing, or from their
//! second word, until there is a pause.

use std::time::{Duration, Instant};

use super::press::Press;
use crate::config::keymap::KeyAction;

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
        if self.has_ended_word && !press.is_space() {
            self.is_text = true;
        }

        let follows_word = self.last.is_some_and(|last| !last.is_space());
        // In a dialog or with the user's own binding, a space can be part of a command.
        let only_freezes = press.is_space() && press.action == Some(KeyAction::Pause);
        self.has_ended_word = follows_word && only_freezes;
        self.last = Some(press);
    }
}
