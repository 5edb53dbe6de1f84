//! Draws less often while a key repeats. SSH buffers whatever it gets, so on a slow link a frame for
//! every repetition would still be arriving long after the key is released.

use std::time::{Duration, Instant};

use crossterm::event::KeyEvent;

/// The assumed throughput of a slow link: three quarters of 256 kbit/s.
const BYTES_PER_SECOND: f64 = 24_000.0;

/// The longest gap between repeats of a key. The slowest usual rate is ten keys a second.
const MAX_REPEAT_PAUSE: Duration = Duration::from_millis(150);

#[derive(Debug, Default)]
pub struct Pace {
    last_key: Option<(KeyEvent, Instant)>,
    is_repeating: bool,
    /// When a slow link has carried the last frame.
    link_free_at: Option<Instant>,
}

impl Pace {
    pub fn record_key(&mut self, key: KeyEvent, at: Instant) {
        self.is_repeating = self
            .last_key
            .is_some_and(|(last, last_at)| last == key && at <= last_at + MAX_REPEAT_PAUSE);
        self.last_key = Some((key, at));
    }

    pub fn record_frame(&mut self, bytes: usize, at: Instant) {
        if bytes > 0 {
            self.link_free_at = Some(at + Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND));
        }
    }

    /// Returns the earliest time for the next frame, if there is a limit.
    pub fn next_frame_at(&self) -> Option<Instant> {
        if !self.is_repeating {
            return None;
        }
        let (_, pressed_at) = self.last_key?;
        Some(self.link_free_at?.min(pressed_at + MAX_REPEAT_PAUSE))
    }
}
