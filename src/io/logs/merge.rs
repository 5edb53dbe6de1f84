//! Puts the lines of all droplets in the order of their time stamps.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::LogLine;

/// How long a line waits for older ones from slow droplets.
pub const MERGE_DELAY: Duration = Duration::from_secs(1);

/// Holds lines back for a moment, so that those of all droplets can be sorted by time.
#[derive(Default)]
pub struct Merger {
    lines: Vec<LogLine>,
    /// When lines have arrived, and the time stamp of the newest among them.
    arrivals: VecDeque<(Instant, Timestamp)>,
}

impl Merger {
    pub fn add(&mut self, mut lines: Vec<LogLine>) {
        let Some(newest) = lines.iter().map(|line| line.at).max() else { return };
        self.arrivals.push_back((Instant::now(), newest));
        if self.lines.is_empty() {
            self.lines = lines;
        } else {
            self.lines.append(&mut lines);
        }
    }

    /// Removes the lines that have waited this long, and all older ones.
    pub fn take(&mut self, delay: Duration) -> Vec<LogLine> {
        let due = self.arrivals.partition_point(|(arrival, _)| arrival.elapsed() >= delay);
        let Some(newest) = self.arrivals.drain(..due).map(|(_, at)| at).max() else {
            return Vec::new();
        };
        self.lines.sort_by_key(|line| line.at);
        let later = self.lines.split_off(self.lines.partition_point(|line| line.at <= newest));
        mem::replace(&mut self.lines, later)
    }
}
