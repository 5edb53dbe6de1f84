//! The last 15 minutes of a cluster, and the second of them that is shown.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::{Gauge, LiveBatch, LiveSample};
use crate::cluster::{Droplet, DropletId, Member};
use crate::ssh::{MAX_STREAMS, SshError, check_running};

pub const KEPT_S: i64 = 15 * 60;
/// A sample counts as current for this long, because responses can be late.
const CURRENT_S: i64 = 3;

/// The samples of one droplet, the oldest first.
#[derive(Debug, Clone)]
pub struct Track {
    /// The droplet as it was last seen.
    pub member: Arc<Member>,
    samples: VecDeque<LiveSample>,
    error: Option<SshError>,
    /// The first and the last second since it was last chosen to be read.
    read: (i64, i64),
}

impl Track {
    /// Returns the samples of this many seconds up to `end`, the newest first.
    pub fn before(&self, end: i64, seconds: i64) -> impl Iterator<Item = &LiveSample> + Clone {
        let count = self.samples.partition_point(|sample| sample.second <= end);
        self.samples.range(..count).rev().take_while(move |sample| sample.second > end - seconds)
    }

    /// Returns a value of exactly this second.
    pub fn value(&self, gauge: Gauge, second: i64) -> Option<f64> {
        self.before(second, 1).next()?.get(gauge)
    }

    pub(super) fn at(&self, second: i64) -> Option<&LiveSample> {
        self.before(second, CURRENT_S).next()
    }
}

/// Why a droplet has no sample.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Silence {
    #[error("connecting")]
    Connecting,
    #[error("not read: {MAX_STREAMS} droplets at most")]
    LeftOut,
    #[error("no sample of this moment")]
    Gap,
    #[error(transparent)]
    Failed(#[from] SshError),
}

/// The samples of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    pub tracks: BTreeMap<DropletId, Track>,
    /// The second that is shown.
    pub second: i64,
    newest: i64,
    is_full: bool,
}

impl Timeline {
    /// Adds a second, and shows it.
    pub fn add(&mut self, LiveBatch { second, updates }: LiveBatch) {
        self.is_full = updates.len() >= MAX_STREAMS;
        for update in updates {
            let known = self.tracks.remove(&update.member.droplet.id);
            let since = known.as_ref().filter(|track| track.read.1 == self.newest).map_or(second, |track| track.read.0);
            let mut samples = known.map(|track| track.samples).unwrap_or_default();
            for sample in update.samples {
                if samples.back().is_none_or(|last| last.second < sample.second) {
                    samples.push_back(sample);
                }
            }
            let track = Track { member: update.member, samples, error: update.error, read: (since, second) };
            self.tracks.insert(track.member.droplet.id, track);
        }
        (self.second, self.newest) = (second, second);
        self.tracks.retain(|_, track| {
            track.samples.drain(..track.samples.partition_point(|sample| sample.second < second - KEPT_S));
            track.read.1 == second || !track.samples.is_empty()
        });
    }

    /// Shows this second, or the nearest one that has samples.
    pub fn show(&mut self, second: i64) {
        let oldest = self.tracks.values().filter_map(|track| Some(track.samples.front()?.second)).min();
        self.second = second.max(oldest.unwrap_or(self.newest)).min(self.newest);
    }

    pub fn newest(&self) -> i64 {
        self.newest
    }

    /// Returns true if newer samples than the shown ones exist.
    pub fn is_past(&self) -> bool {
        self.second < self.newest
    }

    /// Returns the sample of a droplet, or why it has none.
    pub fn sample(&self, droplet: &Droplet) -> Result<&LiveSample, Silence> {
        let track = self.tracks.get(&droplet.id);
        if let Some(sample) = track.and_then(|track| track.at(self.second)) {
            return Ok(sample);
        }
        if self.is_past() {
            return Err(Silence::Gap);
        }
        check_running(droplet)?;
        let unread = if self.is_full { Silence::LeftOut } else { Silence::Connecting };
        let track = track.filter(|track| track.read.1 == self.newest).ok_or(unread)?;
        let last = track.samples.back().filter(|last| last.second >= track.read.0);
        let late = last.map(|last| SshError::NoResponse(Duration::from_secs(self.newest.abs_diff(last.second))));
        Err(track.error.clone().or(late).map_or(Silence::Connecting, Silence::Failed))
    }

    /// Returns the values of the serving droplets in a second.
    pub fn serving(&self, gauge: Gauge, second: i64) -> impl Iterator<Item = f64> {
        self.tracks.values().filter_map(move |track| track.at(second).filter(|sample| sample.is_serving)?.get(gauge))
    }

    /// Returns the highest value in each column of a chart that ends with the shown second. Columns are aligned to the clock, so
    /// that they keep their height while the chart moves.
    pub fn peaks(&self, count: u16, column_s: i64, value: impl Fn(i64) -> Option<f64>) -> Vec<Option<f64>> {
        let last = self.second.div_euclid(column_s);
        let peak = |column: i64| {
            let seconds = (column * column_s).max(self.newest - KEPT_S)..((column + 1) * column_s).min(self.second + 1);
            seconds.filter_map(&value).reduce(f64::max)
        };
        (last + 1 - i64::from(count)..=last).map(peak).collect()
    }

    /// Returns the droplets that have a sample.
    pub fn samples(&self) -> impl Iterator<Item = (&Track, &LiveSample)> {
        self.tracks.values().filter_map(|track| Some((track, track.at(self.second)?)))
    }
}
