//! The last 15 minutes of a cluster, and the second of them that is shown.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::{Gauge, LiveBatch, LiveSample, LiveUpdate};
use crate::io::ssh::{MAX_STREAMS, SshError, check_running};
use crate::model::cluster::{Droplet, DropletId, Member};

pub const KEPT_S: i64 = 15 * 60;
/// A sample counts as current for this long, because responses can be late.
const CURRENT_S: i64 = 3;

/// The samples of one droplet, the oldest first.
#[derive(Debug, Clone)]
pub struct Track {
    /// The droplet as it was last seen.
    pub(crate) member: Arc<Member>,
    samples: VecDeque<LiveSample>,
    /// The seconds in which a process was killed for lack of memory. They are kept separately,
    /// because they are rare and are looked up every second.
    oom_kills: Vec<i64>,
    error: Option<SshError>,
    /// The first and the last second of the latest period in which the droplet was being read.
    read_since: i64,
    read_until: i64,
}

impl Track {
    /// Returns the samples of this many seconds up to `end`, the newest first.
    pub fn before(&self, end: i64, seconds: i64) -> impl Iterator<Item = &LiveSample> + Clone {
        self.samples
            .range(..self.count_until(end))
            .rev()
            .take_while(move |sample| sample.second > end - seconds)
    }

    /// Returns the number of samples up to this second.
    fn count_until(&self, end: i64) -> usize {
        // With at most one sample per second, the index can be calculated unless there are gaps.
        let later =
            self.samples.back().map_or(0, |last| usize::try_from(last.second - end).unwrap_or(0));
        let least = self.samples.len().saturating_sub(later);
        let is_exact = self.samples.get(least).is_none_or(|next| next.second > end);
        if is_exact { least } else { self.samples.partition_point(|sample| sample.second <= end) }
    }

    /// Returns the last second up to `end` in which a process was killed for lack of memory.
    pub(super) fn last_oom_kill(&self, end: i64) -> Option<i64> {
        self.oom_kills.iter().rev().copied().find(|second| *second <= end)
    }

    fn push(&mut self, sample: LiveSample) {
        if self.samples.back().is_some_and(|last| last.second >= sample.second) {
            return;
        }
        if sample.get(Gauge::OomKills).is_some_and(|kills| kills > 0.0) {
            self.oom_kills.push(sample.second);
        }
        self.samples.push_back(sample);
    }

    /// Returns why a droplet that is being read has no current sample.
    fn explain_silence(&self) -> Silence {
        if let Some(error) = &self.error {
            return Silence::Failed(error.clone());
        }
        if let Some(last) = self.samples.back()
            && last.second >= self.read_since
        {
            let silent_for = Duration::from_secs(self.read_until.abs_diff(last.second));
            return Silence::Failed(SshError::NoResponse(silent_for));
        }
        Silence::Connecting
    }

    fn forget_before(&mut self, second: i64) {
        while self.samples.front().is_some_and(|first| first.second < second) {
            self.samples.pop_front();
        }
        self.oom_kills.retain(|kill| *kill >= second);
    }

    /// Returns a value of exactly this second.
    pub(crate) fn value(&self, gauge: Gauge, second: i64) -> Option<f64> {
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
    pub(crate) tracks: BTreeMap<DropletId, Track>,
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
            self.update_track(update, second);
        }
        self.second = second;
        self.newest = second;

        for track in self.tracks.values_mut() {
            track.forget_before(second - KEPT_S);
        }
        self.tracks.retain(|_, track| track.read_until == second || !track.samples.is_empty());
    }

    fn update_track(&mut self, LiveUpdate { member, samples, error }: LiveUpdate, second: i64) {
        let track = self.tracks.entry(member.droplet.id).or_insert_with(|| Track {
            member: Arc::clone(&member),
            samples: VecDeque::new(),
            oom_kills: Vec::new(),
            error: None,
            read_since: second,
            read_until: second,
        });

        let was_in_previous_batch = track.read_until == self.newest;
        if !was_in_previous_batch {
            track.read_since = second;
        }
        track.read_until = second;
        track.member = member;
        track.error = error;
        for sample in samples {
            track.push(sample);
        }
    }

    /// Shows this second, or the nearest one that has samples.
    pub fn show(&mut self, second: i64) {
        self.second = second.max(self.oldest().unwrap_or(self.newest)).min(self.newest);
    }

    pub(crate) fn oldest(&self) -> Option<i64> {
        self.tracks.values().filter_map(|track| Some(track.samples.front()?.second)).min()
    }

    pub(crate) fn newest(&self) -> i64 {
        self.newest
    }

    /// Returns true if newer samples than the shown ones exist.
    pub(crate) fn is_past(&self) -> bool {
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

        match track {
            Some(track) if track.read_until == self.newest => Err(track.explain_silence()),
            _ if self.is_full => Err(Silence::LeftOut),
            _ => Err(Silence::Connecting),
        }
    }

    /// Returns the values of the serving droplets in a second.
    pub fn serving(&self, gauge: Gauge, second: i64) -> impl Iterator<Item = f64> {
        self.tracks.values().filter_map(move |track| {
            track.at(second).filter(|sample| sample.is_serving)?.get(gauge)
        })
    }

    /// Returns the highest value in each column of a chart that ends with the shown second. Columns
    /// are aligned to the clock, so that they keep their height while the chart moves.
    pub(crate) fn peaks(
        &self,
        count: u16,
        column_s: i64,
        value: impl Fn(i64) -> Option<f64>,
    ) -> Vec<Option<f64>> {
        let last_column = self.second.div_euclid(column_s);
        let first_column = last_column + 1 - i64::from(count);

        let mut peaks = Vec::new();
        for column in first_column..=last_column {
            let start = (column * column_s).max(self.newest - KEPT_S);
            let end = ((column + 1) * column_s).min(self.second + 1);
            peaks.push((start..end).filter_map(&value).reduce(f64::max));
        }
        peaks
    }

    pub fn samples(&self) -> impl Iterator<Item = (&Track, &LiveSample)> {
        self.tracks.values().filter_map(|track| Some((track, track.at(self.second)?)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::cluster::Role;

    proptest! {
        #[test]
        fn samples_are_found_across_gaps(
            seconds in prop::collection::btree_set(0_i64..40, 0..40),
            end in -2_i64..44,
        ) {
            let member = Arc::new(Member::new(Droplet::example(1, "web001"), Role::Clone, true));
            let sample = |second: &i64| LiveSample::new(*second, 1.0, None, Arc::default());
            let samples = seconds.iter().map(sample).collect();
            let mut timeline = Timeline::default();
            let updates = vec![LiveUpdate { member, samples, error: None }];
            timeline.add(LiveBatch { second: 40, updates });
            let found = timeline.tracks[&DropletId(1)].before(end, 10).map(|sample| sample.second);
            prop_assert!(found.eq(seconds.range(end - 9..=end).rev().copied()));
        }
    }
}
