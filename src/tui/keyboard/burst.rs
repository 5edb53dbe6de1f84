//! Recognises pasted text that only begins like a command, such as "y = 3". GNU screen does not mark
//! its paste, so only the timing of the keys is left to go by.

use std::time::{Duration, Instant};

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
    keys: usize,
    /// How many keys followed the first one that changes something.
    keys_after_change: usize,
}

impl Burst {
    pub fn new(at: Instant) -> Self {
        Self { ends_at: at, has_change: false, keys: 0, keys_after_change: 0 }
    }

    pub fn add_key(&mut self, at: Instant) {
        self.prolong(at);
        self.keys += 1;
        if self.has_change {
            self.keys_after_change += 1;
        }
    }

    pub fn prolong(&mut self, at: Instant) {
        self.ends_at = at + MAX_PAUSE;
    }

    /// Returns true if the burst goes on after its change. An addition may be followed by one key.
    pub fn has_changed_as_text(&self, only_adds: bool) -> bool {
        self.keys >= MIN_TEXT_KEYS && self.keys_after_change > usize::from(only_adds)
    }
}
