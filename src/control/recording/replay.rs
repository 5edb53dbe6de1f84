//! Arranges a recording for the screen: a lane for each droplet, and the means of the cluster with
//! its deleted droplets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use super::entry::{FinalLogs, LaneState, RecordedDroplet, RecordedEvent, RecordedRefresh, time};
use super::{RecordedPeriod, traffic};
use crate::control::worker::PastMetrics;
use crate::model::cluster::{DropletId, Metric, Sample, Scope, Series};

/// How long a recorded sample stays valid. Charts of long periods ask for times that lie between
/// the recorded samples.
const SAMPLE_VALID_S: i64 = 150;

/// The past of a cluster.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Playback {
    /// The life of each droplet, oldest first.
    pub lanes: Vec<Lane>,
    /// The periods in which a process has recorded.
    pub(crate) covered: Vec<[Timestamp; 2]>,
    /// The recorded periods in which the health of some droplet was unknown, in seconds.
    pub(crate) unchecked: Vec<[i64; 2]>,
    /// The means over the droplets in the load balancer, if any was deleted or outside it.
    pub means: BTreeMap<Metric, Series>,
    /// The errors, the response time and all requests of the load balancer.
    pub traffic: BTreeMap<Metric, Series>,
    /// The events that other processes recorded, oldest first.
    pub events: Vec<RecordedEvent>,
    /// The final logs of droplets, oldest first.
    pub final_logs: Vec<FinalLogs>,
}

/// The life of a droplet.
#[derive(Debug, Clone, PartialEq)]
pub struct Lane {
    pub droplet: RecordedDroplet,
    pub spans: Vec<([Timestamp; 2], LaneState)>,
    /// The time by which the droplet was gone, usually that of the first refresh without it.
    pub gone_by: Option<Timestamp>,
    pub cpu: Series,
}

impl Lane {
    /// Returns the droplet's worst state within a period, or `None` if it was not recorded then.
    pub fn condition(&self, from: Timestamp, to: Timestamp) -> Option<LaneState> {
        let later = &self.spans[self.spans.partition_point(|([_, end], _)| *end <= from)..];
        later
            .iter()
            .take_while(|([start, _], _)| *start < to)
            .map(|(_, condition)| *condition)
            .max()
    }

    fn was_outside(&self) -> bool {
        self.spans.iter().any(|(_, state)| *state == LaneState::Outside)
    }

    fn is_outside_at(&self, at: Timestamp) -> bool {
        self.condition(at, at + Duration::from_secs(1)) == Some(LaneState::Outside)
    }

    /// Notes that the droplet was seen in a state, which may continue its last span.
    fn add_span(&mut self, [start, end]: [Timestamp; 2], state: LaneState) {
        self.gone_by = None;
        if let Some(([_, last_end], last_state)) = self.spans.last_mut()
            && *last_end == start
            && *last_state == state
        {
            *last_end = end;
        } else {
            self.spans.push(([start, end], state));
        }
    }
}

impl Playback {
    /// Arranges a recording for display, together with the metrics that the API still has.
    pub fn new(recording: &RecordedPeriod, history: &PastMetrics, own_run: &str) -> Self {
        let mut final_logs = recording.final_logs.clone();
        final_logs.sort_by_key(|logs| logs.at);

        let lanes = lanes(recording);
        let has_absent = lanes.iter().any(|lane| lane.gone_by.is_some() || lane.was_outside());
        let mut means = BTreeMap::new();
        for (&metric, series) in &history.cluster {
            if has_absent && metric.scope() == Scope::Droplet {
                means.insert(metric, mean(metric, series, &lanes, recording, history));
            }
        }

        Self {
            lanes,
            covered: covered(recording),
            unchecked: unchecked(recording),
            means,
            traffic: traffic::combine(recording, history),
            events: recording.events_without(own_run),
            final_logs,
        }
    }

    pub fn covers(&self, at: Timestamp) -> bool {
        self.covered
            .get(self.covered.partition_point(|[_, end]| *end < at))
            .is_some_and(|[start, _]| *start <= at)
    }

    /// Returns how many seconds of a period no process has recorded.
    pub(crate) fn unrecorded_s(&self, [from, to]: [i64; 2]) -> i64 {
        let first = self.covered.partition_point(|[_, end]| end.as_second() < from);
        let mut recorded_s = 0;
        for period in &self.covered[first..] {
            let [start, end] = period.map(Timestamp::as_second);
            if start >= to {
                break;
            }
            recorded_s += end.min(to) - start.max(from);
        }
        to - from - recorded_s
    }

    pub fn lane(&self, id: DropletId) -> Option<&Lane> {
        self.lanes.iter().find(|lane| lane.droplet.id == id.0)
    }
}

/// Returns each refresh with the period that it stands for, which the next refresh cuts short.
fn refresh_periods(
    recording: &RecordedPeriod,
) -> impl Iterator<Item = (&RecordedRefresh, [i64; 2])> {
    let next_times = recording.refreshes.keys().skip(1).copied().chain([i64::MAX]);
    let refreshes = recording.refreshes.values().zip(next_times);
    refreshes.map(|(refresh, next_at)| (refresh, [refresh.at, refresh.until.min(next_at)]))
}

fn join_adjacent<T: PartialEq>(periods: impl Iterator<Item = [T; 2]>) -> Vec<[T; 2]> {
    let mut joined = Vec::<[T; 2]>::new();
    for [start, end] in periods {
        match joined.last_mut() {
            Some([_, last_end]) if *last_end == start => *last_end = end,
            _ => joined.push([start, end]),
        }
    }
    joined
}

fn covered(recording: &RecordedPeriod) -> Vec<[Timestamp; 2]> {
    join_adjacent(refresh_periods(recording).map(|(_, period)| period.map(time)))
}

fn unchecked(recording: &RecordedPeriod) -> Vec<[i64; 2]> {
    let unchecked = refresh_periods(recording).filter(|(refresh, _)| !refresh.unchecked.is_empty());
    join_adjacent(unchecked.map(|(_, period)| period))
}

/// Returns the lane of the base droplet, and then the others by their creation.
fn lanes(recording: &RecordedPeriod) -> Vec<Lane> {
    let mut lanes = BTreeMap::new();
    for (&id, droplet) in &recording.droplets {
        let cpu = recording.metrics.get(&(id, Metric::Cpu)).cloned().unwrap_or_default();
        lanes.insert(id, Lane { droplet: droplet.clone(), spans: Vec::new(), gone_by: None, cpu });
    }
    add_refreshes(&mut lanes, recording);

    // A command records no refreshes, so only the final logs show when its clone was removed.
    for final_logs in &recording.final_logs {
        if let Some(lane) = lanes.get_mut(&final_logs.droplet)
            && lane.spans.is_empty()
            && lane.gone_by.is_none()
        {
            lane.gone_by = Some(time(final_logs.at));
        }
    }

    let mut lanes: Vec<Lane> = lanes.into_values().collect();
    lanes.sort_by_key(|lane| (!lane.droplet.is_base, lane.droplet.created_at));
    lanes
}

/// Adds the states of each droplet to its lane, and the time of the first refresh without it.
fn add_refreshes(lanes: &mut BTreeMap<u64, Lane>, recording: &RecordedPeriod) {
    let mut present_before = BTreeSet::new();
    for (refresh, period) in refresh_periods(recording) {
        let mut present = BTreeSet::new();
        for (&state, ids) in &refresh.droplets {
            for id in ids {
                let Some(lane) = lanes.get_mut(id) else { continue };
                lane.add_span(period.map(time), state);
                present.insert(*id);
            }
        }

        for id in present_before.difference(&present) {
            if let Some(lane) = lanes.get_mut(id) {
                lane.gone_by = Some(time(refresh.at));
            }
        }
        present_before = present;
    }
}

/// Returns the mean at the times of `known`, with the droplets that only the recording has, and
/// without those that were outside the load balancer.
fn mean(
    metric: Metric,
    known: &Series,
    lanes: &[Lane],
    recording: &RecordedPeriod,
    history: &PastMetrics,
) -> Series {
    let mut ids: BTreeSet<u64> = recording.droplets.keys().copied().collect();
    ids.extend(history.droplets.keys().map(|id| id.0));

    let mut totals: Vec<Total> =
        known.samples().iter().map(|sample| Total { at: sample.at, sum: 0.0, count: 0 }).collect();
    let lanes: BTreeMap<u64, &Lane> = lanes.iter().map(|lane| (lane.droplet.id, lane)).collect();
    for id in ids {
        let lane = lanes.get(&id).copied();
        DropletValues::new(id, metric, recording, history).add_to(&mut totals, lane);
    }

    totals.retain(|total| total.count > 0);
    Series::new(totals.iter().map(Total::mean))
}

/// The values of all droplets at one time.
struct Total {
    at: Timestamp,
    sum: f64,
    count: u32,
}

impl Total {
    fn mean(&self) -> Sample {
        Sample { at: self.at, value: self.sum / f64::from(self.count) }
    }
}

/// One metric of one droplet, from both the API and the recording.
struct DropletValues<'a> {
    from_api: Option<&'a Series>,
    recorded: &'a [Sample],
}

impl<'a> DropletValues<'a> {
    fn new(
        id: u64,
        metric: Metric,
        recording: &'a RecordedPeriod,
        history: &'a PastMetrics,
    ) -> Self {
        Self {
            from_api: history.droplets.get(&DropletId(id)).and_then(|all| all.get(&metric)),
            recorded: recording.metrics.get(&(id, metric)).map_or_default(Series::samples),
        }
    }

    fn add_to(&self, totals: &mut [Total], lane: Option<&Lane>) {
        let Some([first_at, last_at]) = self.period() else { return };
        let start = totals.partition_point(|total| total.at < first_at);
        for total in totals[start..].iter_mut().take_while(|total| total.at <= last_at) {
            let is_outside = lane.is_some_and(|lane| lane.is_outside_at(total.at));
            if !is_outside && let Some(value) = self.at(total.at) {
                total.sum += value;
                total.count += 1;
            }
        }
    }

    /// Returns the times of the first and the last sample.
    fn period(&self) -> Option<[Timestamp; 2]> {
        let sources = [self.from_api.map_or_default(Series::samples), self.recorded];
        let first_at = sources.iter().filter_map(|samples| Some(samples.first()?.at)).min()?;
        let last_at = sources.iter().filter_map(|samples| Some(samples.last()?.at)).max()?;
        Some([first_at, last_at])
    }

    fn at(&self, at: Timestamp) -> Option<f64> {
        if let Some(value) = self.from_api.and_then(|series| series.at(at)) {
            return Some(value);
        }

        let count_until = self.recorded.partition_point(|sample| sample.at <= at);
        let latest = self.recorded[..count_until].last()?;
        let is_recent = at.as_second() - latest.at.as_second() < SAMPLE_VALID_S;
        is_recent.then_some(latest.value)
    }
}
