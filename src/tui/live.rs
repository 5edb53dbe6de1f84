//! The live samples that pages show, and those that wait for the end of a pause.

use std::collections::VecDeque;

use jiff::Timestamp;

use crate::control::worker::ClusterState;
use crate::io::live::{Anomaly, KEPT_S, LiveBatch, Timeline, find_anomalies};
use crate::model::cluster::DropletId;

/// The live samples of the selected cluster.
pub struct Live {
    pub timeline: Timeline,
    /// What is odd in the shown second.
    pub anomalies: Vec<(DropletId, Anomaly)>,
    /// The scale of charts. A character has two dots side by side.
    pub seconds_per_dot: i64,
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
    pub fn recorded(batches: &[LiveBatch], second: i64, cluster: &ClusterState) -> Option<Self> {
        let mut live = Self {
            recorded: batches.iter().map(|batch| batch.second).collect(),
            ..Self::default()
        };
        // With a later second, all of them are in the past.
        let end = LiveBatch { second: batches.last()?.second + 1, updates: Vec::new() };
        batches.iter().cloned().chain([end]).for_each(|batch| live.timeline.add(batch));
        live.timeline.show(second);
        live.move_by(0, cluster);
        Some(live)
    }

    pub(crate) fn is_recorded(&self) -> bool {
        !self.recorded.is_empty()
    }

    pub fn receive(&mut self, batch: LiveBatch) {
        self.waiting
            .drain(..self.waiting.partition_point(|older| older.second < batch.second - KEPT_S));
        self.waiting.push_back(batch);
    }

    pub fn show_newest(&mut self, cluster: &ClusterState) {
        self.move_by(i64::MAX, cluster);
    }

    /// Shows an earlier or a later second, also one that has arrived during the pause.
    pub fn move_by(&mut self, seconds: i64, cluster: &ClusterState) {
        let second = self.timeline.second.saturating_add(seconds);
        // A recording has long gaps, which are skipped.
        let place = if seconds > 0 {
            self.recorded.partition_point(|it| *it < second)
        } else {
            self.recorded.partition_point(|it| *it <= second).saturating_sub(1)
        };
        let second = self.recorded.get(place).or(self.recorded.last()).copied().unwrap_or(second);
        let due = self.waiting.partition_point(|batch| batch.second <= second);
        // After a long pause, the next second that was kept is much later.
        let due =
            if second > self.timeline.newest() { due.max(1).min(self.waiting.len()) } else { due };
        let due: Vec<LiveBatch> = self.waiting.drain(..due).collect();
        let second = due.last().map_or(second, |batch| batch.second);
        for batch in due {
            self.timeline.add(batch);
        }
        self.timeline.show(second);
        self.anomalies =
            find_anomalies(&self.timeline, cluster.spec.timing.boot, cluster.policy.warn_disk);
    }

    /// Returns the time of the shown second, once there is one.
    pub fn moment(&self) -> Option<Timestamp> {
        Timestamp::from_second(self.timeline.second).ok().filter(|_| self.timeline.second > 0)
    }

    pub fn anomalies_of(&self, id: DropletId) -> impl Iterator<Item = &Anomaly> {
        self.anomalies.iter().filter(move |(other, _)| *other == id).map(|(_, anomaly)| anomaly)
    }
}
