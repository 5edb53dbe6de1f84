//! The live samples that pages show, and those that wait for the end of a pause.

use std::collections::VecDeque;

use jiff::Timestamp;

use crate::control::worker::ClusterState;
use crate::io::live::{Anomaly, KEPT_S, LiveBatch, Timeline, find_anomalies};
use crate::model::cluster::DropletId;

/// The live samples of the selected cluster.
pub struct Live {
    pub(crate) timeline: Timeline,
    /// What is odd in the shown second.
    pub(crate) anomalies: Vec<(DropletId, Anomaly)>,
    /// The scale of charts. A character has two dots side by side.
    pub(crate) seconds_per_dot: i64,
    waiting: VecDeque<LiveBatch>,
    /// The seconds that have samples, if they are from the recording.
    recorded: Vec<i64>,
}

impl Default for Live {
    fn default() -> Self {
        Self {
            timeline: Timeline::default(),
            anomalies: Vec::new(),
            seconds_per_dot: 1,
            waiting: VecDeque::new(),
            recorded: Vec::new(),
        }
    }
}

impl Live {
    /// Shows a second of recorded samples.
    pub(crate) fn recorded(
        batches: &[LiveBatch],
        second: i64,
        cluster: &ClusterState,
    ) -> Option<Self> {
        let mut live = Self {
            recorded: batches.iter().map(|batch| batch.second).collect(),
            ..Self::default()
        };
        // An empty batch at the end makes all recorded seconds count as the past.
        let last = batches.last()?;
        let end = LiveBatch { second: last.second + 1, updates: Vec::new() };
        for batch in batches {
            live.timeline.add(batch.clone());
        }
        live.timeline.add(end);

        live.timeline.show(second);
        // Moving by nothing finds the anomalies of that second.
        live.move_by(0, cluster);
        Some(live)
    }

    pub(crate) fn is_recorded(&self) -> bool {
        !self.recorded.is_empty()
    }

    pub fn receive(&mut self, batch: LiveBatch) {
        let expired = self.waiting.partition_point(|older| older.second < batch.second - KEPT_S);
        self.waiting.drain(..expired);
        self.waiting.push_back(batch);
    }

    pub(crate) fn show_newest(&mut self, cluster: &ClusterState) {
        self.move_by(i64::MAX, cluster);
    }

    /// Shows an earlier or a later second, also one that has arrived during the pause.
    pub(crate) fn move_by(&mut self, seconds: i64, cluster: &ClusterState) {
        let wanted = self.second_after(seconds);
        let mut due_count = self.waiting.partition_point(|batch| batch.second <= wanted);
        // A long pause leaves a gap between the timeline and the waiting batches. A move into that
        // gap jumps to the first batch after it.
        let is_in_gap =
            wanted > self.timeline.newest() && due_count == 0 && !self.waiting.is_empty();
        if is_in_gap {
            due_count = 1;
        }

        let due: Vec<LiveBatch> = self.waiting.drain(..due_count).collect();
        let shown = due.last().map_or(wanted, |batch| batch.second);
        for batch in due {
            self.timeline.add(batch);
        }
        self.timeline.show(shown);
        self.anomalies =
            find_anomalies(&self.timeline, cluster.spec.timing.boot, cluster.policy.warn_disk);
    }

    /// Returns where a move by `seconds` ends. A recording has long gaps, which are skipped.
    fn second_after(&self, seconds: i64) -> i64 {
        let wanted = self.timeline.second.saturating_add(seconds);
        let Some(&last) = self.recorded.last() else { return wanted };
        let index = if seconds > 0 {
            self.recorded.partition_point(|second| *second < wanted)
        } else {
            self.recorded.partition_point(|second| *second <= wanted).saturating_sub(1)
        };
        self.recorded.get(index).copied().unwrap_or(last)
    }

    /// Returns the time of the shown second, once there is one.
    pub(crate) fn moment(&self) -> Option<Timestamp> {
        if self.timeline.second <= 0 {
            return None;
        }
        Timestamp::from_second(self.timeline.second).ok()
    }

    /// Returns true if a droplet has a sample of the shown second.
    pub(crate) fn has_samples(&self) -> bool {
        self.timeline.samples().next().is_some()
    }

    /// Returns the last second that was recorded or has been shown.
    pub(crate) fn newest_second(&self) -> i64 {
        self.recorded.last().copied().unwrap_or(self.timeline.newest())
    }

    pub(crate) fn anomalies_of(&self, id: DropletId) -> impl Iterator<Item = &Anomaly> {
        self.anomalies.iter().filter(move |(other, _)| *other == id).map(|(_, anomaly)| anomaly)
    }
}
