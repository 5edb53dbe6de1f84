//! Puts the lines of all droplets in the order of their time stamps.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use super::LogLine;

/// How long a line waits for older ones from slow droplets.
pub const MERGE_DELAY: Duration = Duration::from_secs(1);

/// A time stamp, and a number that keeps lines with the same one in their order.
type MergeKey = (Timestamp, u64);

/// Holds lines back for a moment, so that those of all droplets can be sorted by time.
#[derive(Default)]
pub struct Merger {
    lines: BTreeMap<MergeKey, LogLine>,
    arrivals: VecDeque<(Instant, MergeKey)>,
    count: u64,
}

impl Merger {
    pub fn add(&mut self, line: LogLine) {
        self.count += 1;
        self.arrivals.push_back((Instant::now(), (line.at, self.count)));
        self.lines.insert((line.at, self.count), line);
    }

    /// Removes the lines that have waited this long, and all older ones.
    pub fn take(&mut self, delay: Duration) -> Vec<LogLine> {
        let due = self.arrivals.partition_point(|(arrival, _)| arrival.elapsed() >= delay);
        let Some((at, number)) = self.arrivals.drain(..due).map(|(_, key)| key).max() else {
            return Vec::new();
        };
        let later = self.lines.split_off(&(at, number + 1));
        mem::replace(&mut self.lines, later).into_values().collect()
    }
}
