//! Tells commands from pasted text in which every key means something, such as "way". GNU screen does
//! not mark its paste, so only the timing and the order of the keys are left to go by.

use std::time::{Duration, Instant};

use crossterm::event::KeyCode;

use super::press::Press;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};

/// Keys belong to one burst unless there is a longer pause between them.
pub const MAX_PAUSE: Duration = Duration::from_millis(60);

/// The fewest keys in a burst that count as text. Fast typists can press two almost at once.
const MIN_TEXT_KEYS: usize = 3;

/// Characters that arrive without a pause.
#[derive(Debug)]
pub struct Burst {
    /// When it is over, unless another key arrives.
    pub ends_at: Instant,
    /// Whether one of its keys changes something.
    pub has_change: bool,
    first_key: KeyCode,
    keys: usize,
    /// How many keys followed the first one that changes something.
    keys_after_change: usize,
    is_one_key_repeated: bool,
    stage: Stage,
}

/// How far the keys spell one command: moves to a droplet, a key of the page, and keys of its dialog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Start,
    Selecting,
    Command,
    Unrelated,
}

impl Burst {
    pub fn new(first: Press) -> Self {
        Self {
            ends_at: first.at,
            has_change: false,
            first_key: first.key.code,
            keys: 0,
            keys_after_change: 0,
            is_one_key_repeated: true,
            stage: Stage::Start,
        }
    }

    pub fn add(&mut self, press: Press) {
        self.prolong(press.at);
        self.keys += 1;
        self.is_one_key_repeated &= press.key.code == self.first_key;
        if self.has_change {
            self.keys_after_change += 1;
        } else {
            self.stage = self.stage.after(press.context, press.action);
        }
    }

    pub fn prolong(&mut self, at: Instant) {
        self.ends_at = at + MAX_PAUSE;
    }

    /// Returns true if different keys have arrived that do not spell one command.
    pub fn may_be_text(&self) -> bool {
        self.stage == Stage::Unrelated && !self.is_one_key_repeated
    }

    /// Returns true if it changes something, but is text. An addition may be followed by one key.
    /// Other changes may not, because "dye" and "bye" are words.
    pub fn has_changed_as_text(&self, only_adds: bool) -> bool {
        let goes_on = self.keys_after_change > usize::from(only_adds);
        self.has_change && self.keys >= MIN_TEXT_KEYS && (self.stage == Stage::Unrelated || goes_on)
    }
}

impl Stage {
    fn after(self, context: KeyContext, action: Option<KeyAction>) -> Self {
        use KeyAction::{Down, First, Last, Up};

        if self == Self::Unrelated {
            return self;
        }
        if context != KeyContext::Page {
            let is_of_dialog = !matches!(action, None | Some(First | Last));
            let belongs = is_of_dialog || context == KeyContext::Text;
            return if belongs { Self::Command } else { Self::Unrelated };
        }

        let is_move = matches!(action, Some(Up | Down | First | Last));
        match self {
            Self::Start | Self::Selecting if is_move => Self::Selecting,
            Self::Start => Self::Command,
            Self::Selecting if action.is_some_and(is_about_selection) => Self::Command,
            _ => Self::Unrelated,
        }
    }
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
