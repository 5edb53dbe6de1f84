//! Arranges a recording for the screen: a lane for each droplet, and the means of the cluster with
//! its deleted droplets.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::entry::{LaneState, LastWords, RecordedDroplet, RecordedEvent, time};
use super::{RecordedPeriod, traffic};
use crate::control::worker::PastMetrics;
use crate::model::cluster::{DropletId, Metric, Sample, Scope, Series};
use crate::util::sort::Sort;

/// A recorded sample counts for this long. Charts of long periods have other times than the
/// recording.
const SAMPLE_VALID_S: i64 = 150;

/// The past of a cluster.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Playback {
    /// The oldest first.
    pub lanes: Vec<Lane>,
    /// The periods in which a process has recorded.
    pub covered: Vec<[Timestamp; 2]>,
    /// The recorded periods in which the health of some droplet was unknown, in seconds.
    pub unchecked: Vec<[i64; 2]>,
    /// The means over all droplets, if any was deleted.
    pub means: BTreeMap<Metric, Series>,
    /// The errors, the response time and all requests of the load balancer.
    pub traffic: BTreeMap<Metric, Series>,
    /// Those of other processes, the oldest first.
    pub events: Vec<RecordedEvent>,
    /// The oldest first.
    pub last_words: Vec<LastWords>,
}

/// The life of a droplet.
#[derive(Debug, Clone, PartialEq)]
pub struct Lane {
    pub droplet: RecordedDroplet,
    pub spans: Vec<([Timestamp; 2], LaneState)>,
    /// When it was first missed.
    pub gone_by: Option<Timestamp>,
    pub cpu: Series,
}

impl Lane {
    /// Returns the worst condition within a period, if it was seen then.
    pub fn condition(&self, from: Timestamp, to: Timestamp) -> Option<LaneState> {
        let later = &self.spans[self.spans.partition_point(|([_, end], _)| *end <= from)..];
        later
            .iter()
            .take_while(|([start, _], _)| *start < to)
            .map(|(_, condition)| *condition)
            .max()
    }
}

impl Playback {
    /// `history` is what the API still knows.
    pub fn new(recording: &RecordedPeriod, history: &PastMetrics, own_run: &str) -> Self {
        let mut last_words = recording.last_words.clone();
        last_words.stable_sort_by_key(|words| words.at);
        let (lanes, covered) = lanes(recording);
        let has_deleted = lanes.iter().any(|lane| lane.gone_by.is_some());
        let metrics = history
            .cluster
            .iter()
            .filter(|(metric, _)| has_deleted && metric.scope() == Scope::Droplet);
        let means = metrics
            .map(|(metric, series)| (*metric, mean(*metric, series, recording, history)))
            .collect();
        let traffic = traffic::combine(recording, history);
        Self {
            lanes,
            covered,
            unchecked: unchecked(recording),
            means,
            traffic,
            events: recording.events_without(own_run),
            last_words,
        }
    }

    pub fn covers(&self, at: Timestamp) -> bool {
        self.covered
            .get(self.covered.partition_point(|[_, end]| *end < at))
            .is_some_and(|[start, _]| *start <= at)
    }

    /// Returns how many seconds of a period no process has recorded.
    pub(crate) fn unrecorded_s(&self, [from, to]: [i64; 2]) -> i64 {
        let later =
            &self.covered[self.covered.partition_point(|[_, end]| end.as_second() < from)..];
        let parts = later
            .iter()
            .map(|part| part.map(Timestamp::as_second))
            .take_while(|[start, _]| *start < to);
        to - from - parts.map(|[start, end]| end.min(to) - start.max(from)).sum::<i64>()
    }

    pub fn lane(&self, id: DropletId) -> Option<&Lane> {
        self.lanes.iter().find(|lane| lane.droplet.id == id.0)
    }
}

fn unchecked(recording: &RecordedPeriod) -> Vec<[i64; 2]> {
    let mut periods = Vec::<[i64; 2]>::new();
    let next_times = recording.refreshes.keys().skip(1).copied().chain([i64::MAX]);
    for (refresh, next) in recording.refreshes.values().zip(next_times) {
        if refresh.unchecked.is_empty() {
            continue;
        }
        let end = refresh.until.min(next);
        match periods.last_mut() {
            Some([_, last]) if *last == refresh.at => *last = end,
            _ => periods.push([refresh.at, end]),
        }
    }
    periods
}

fn lanes(recording: &RecordedPeriod) -> (Vec<Lane>, Vec<[Timestamp; 2]>) {
    let lane = |(id, droplet): (&u64, &RecordedDroplet)| {
        let cpu = recording.metrics.get(&(*id, Metric::Cpu)).cloned().unwrap_or_default();
        (*id, Lane { droplet: droplet.clone(), spans: Vec::new(), gone_by: None, cpu })
    };
    let mut lanes: BTreeMap<u64, Lane> = recording.droplets.iter().map(lane).collect();
    let (mut covered, mut present) = (Vec::<[Timestamp; 2]>::new(), BTreeSet::new());
    let next_times = recording.refreshes.keys().skip(1).copied().chain([i64::MAX]);
    for (refresh, next) in recording.refreshes.values().zip(next_times) {
        let [start, end] = [refresh.at, refresh.until.min(next)].map(time);
        match covered.last_mut() {
            Some([_, last]) if *last == start => *last = end,
            _ => covered.push([start, end]),
        }
        let before = std::mem::take(&mut present);
        for (condition, id) in refresh
            .droplets
            .iter()
            .flat_map(|(condition, ids)| ids.iter().map(move |id| (*condition, *id)))
        {
            let Some(lane) = lanes.get_mut(&id) else { continue };
            present.insert(id);
            lane.gone_by = None;
            match lane.spans.last_mut() {
                Some(([_, last], same)) if *last == start && *same == condition => *last = end,
                _ => lane.spans.push(([start, end], condition)),
            }
        }
        for id in before.difference(&present) {
            lanes.entry(*id).and_modify(|lane| lane.gone_by = Some(start));
        }
    }
    // A command records only the final logs of a clone.
    for words in &recording.last_words {
        lanes.entry(words.droplet).and_modify(|lane| {
            lane.gone_by = lane.gone_by.or(lane.spans.is_empty().then(|| time(words.at)))
        });
    }
    let mut lanes: Vec<Lane> = lanes.into_values().collect();
    lanes.stable_sort_by_key(|lane| (!lane.droplet.is_base, lane.droplet.created_at));
    (lanes, covered)
}

/// Returns the mean at the times of `known`, with the droplets that only the recording has.
fn mean(
    metric: Metric,
    known: &Series,
    recording: &RecordedPeriod,
    history: &PastMetrics,
) -> Series {
    let times: Vec<Timestamp> = known.samples().iter().map(|sample| sample.at).collect();
    let mut sums = vec![(0.0, 0.0); times.len()];
    let ids: BTreeSet<u64> =
        recording.droplets.keys().copied().chain(history.droplets.keys().map(|id| id.0)).collect();
    for id in ids {
        let from_api =
            history.droplets.get(&DropletId(id)).and_then(|metrics| metrics.get(&metric));
        let recorded =
            recording.metrics.get(&(id, metric)).map(Series::samples).unwrap_or_default();
        let ends = from_api
            .map(Series::samples)
            .into_iter()
            .chain([recorded])
            .flat_map(|it| it.first().into_iter().chain(it.last()));
        let Some((first, last)) =
            ends.clone().map(|it| it.at).min().zip(ends.map(|it| it.at).max())
        else {
            continue;
        };
        for index in
            times.partition_point(|at| *at < first)..times.partition_point(|at| *at <= last)
        {
            let at = times[index];
            let before = recorded[..recorded.partition_point(|sample| sample.at <= at)].last();
            let recent =
                before.filter(|sample| at.as_second() - sample.at.as_second() < SAMPLE_VALID_S);
            if let Some(value) =
                from_api.and_then(|series| series.at(at)).or(recent.map(|sample| sample.value))
            {
                sums[index] = (sums[index].0 + value, sums[index].1 + 1.0);
            }
        }
    }
    Series::new(
        times
            .into_iter()
            .zip(sums)
            .filter(|(_, (_, count))| *count > 0.0)
            .map(|(at, (sum, count))| Sample { at, value: sum / count }),
    )
}
