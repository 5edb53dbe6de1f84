//! Tells typed commands from pasted text. GNU screen does not mark its paste, so only the timing and
//! the keys themselves are left to go by.

use std::time::{Duration, Instant};

use crossterm::event::KeyCode;

use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};

/// Keys belong to one burst unless there is a longer pause between them.
const MAX_PAUSE: Duration = Duration::from_millis(60);

/// Quick fingers press two keys at almost the same time.
const MIN_TEXT_KEYS: usize = 3;

/// A script may repeat `y` until it takes effect. Ordinary text never repeats a letter this often.
const MIN_CONFIRMATION_REPEATS: usize = 8;

/// Characters that arrive without a pause.
#[derive(Debug)]
pub struct Burst {
    /// When it is over, unless another key arrives.
    pub ends_at: Instant,
    last_key: KeyCode,
    keys: usize,
    /// How many keys followed the first one that changes something.
    keys_after_change: usize,
    is_one_key_repeated: bool,
    /// Whether the last key has confirmed a dialog, or only repeats the one that did.
    ends_with_confirmation: bool,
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
    pub fn new(key: KeyCode, at: Instant) -> Self {
        Self {
            ends_at: at,
            last_key: key,
            keys: 0,
            keys_after_change: 0,
            is_one_key_repeated: true,
            ends_with_confirmation: false,
            stage: Stage::Start,
        }
    }

    /// Adds a key with the meaning that it has where it is pressed.
    pub fn add(&mut self, key: KeyCode, at: Instant, meaning: (KeyContext, Option<KeyAction>)) {
        self.count(key, at);
        let (context, action) = meaning;
        self.ends_with_confirmation = action == Some(KeyAction::Accept);
        self.stage = self.stage.after(context, action);
    }

    pub fn add_after_change(&mut self, key: KeyCode, at: Instant) {
        self.ends_with_confirmation &= key == self.last_key;
        self.count(key, at);
        self.keys_after_change += 1;
        if self.repeats_confirmation() {
            self.ends_at = at;
        }
    }

    fn repeats_confirmation(&self) -> bool {
        self.ends_with_confirmation && self.keys_after_change >= MIN_CONFIRMATION_REPEATS
    }

    fn count(&mut self, key: KeyCode, at: Instant) {
        self.ends_at = at + MAX_PAUSE;
        self.keys += 1;
        self.is_one_key_repeated &= key == self.last_key;
        self.last_key = key;
    }

    /// Returns true if different keys have arrived that do not spell one command.
    pub fn may_be_text(&self) -> bool {
        self.stage == Stage::Unrelated && !self.is_one_key_repeated
    }

    /// Returns true if the whole burst is text. An addition may be followed by one key, such as
    /// Enter. Other changes may not, because "dye" and "bye" are words.
    pub fn is_text(&self, only_adds: bool) -> bool {
        let goes_on =
            self.keys_after_change > usize::from(only_adds) && !self.repeats_confirmation();
        self.keys >= MIN_TEXT_KEYS && (self.stage == Stage::Unrelated || goes_on)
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
