//! What was done during an incident. dropscale only gets the credit if one of its operations was
//! recorded at that time.

use jiff::Timestamp;

use super::coverage::LAG_STEPS;
use super::episode::{Ending, Episode};
use super::{ANOMALY_STEPS, Group, LONG_STEPS, RecordedFacts};
use crate::control::recording::{Lane, LaneState};
use crate::control::scaling::Kind;
use crate::model::findings::Level;

/// The periods in which operations were running.
pub struct Operations {
    adding: Periods,
    removing: Periods,
}

impl Operations {
    pub fn new(facts: &RecordedFacts) -> Self {
        Self { adding: Periods::new(facts, Kind::Up), removing: Periods::new(facts, Kind::Down) }
    }
}

/// The start and end of each operation of one kind, the earliest first.
struct Periods(Vec<[i64; 2]>);

impl Periods {
    fn new(facts: &RecordedFacts, kind: Kind) -> Self {
        let is_of_kind =
            |key: &str| [Some(kind), Some(Kind::Recover)].contains(&Kind::from_key(key));

        let mut periods = Vec::<[i64; 2]>::new();
        for event in &facts.events {
            let is_start = event.operation.as_ref().is_some_and(|(key, _)| is_of_kind(key));
            let is_end = event.ended.as_ref().is_some_and(|(key, _)| is_of_kind(key));
            if is_start {
                // This end is a guess, since the real one is missing after a kill, and in the
                // recordings of 0.3.0.
                periods.push([event.at, event.at + facts.join_s()]);
            } else if is_end && let Some([_, end]) = periods.last_mut() {
                // Only the next refresh notices a deletion.
                *end = event.at + facts.step_s;
            }
        }
        Self(periods)
    }

    fn contain(&self, at: i64) -> bool {
        // An operation can follow so closely that it starts before the result of the previous one
        // is seen.
        self.overlap([at, at + 1])
    }

    fn overlap(&self, [from, to]: [i64; 2]) -> bool {
        let Self(periods) = self;
        let started = &periods[..periods.partition_point(|[start, _]| *start <= to)];
        started.last().is_some_and(|[_, end]| from <= *end)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// dropscale removed the droplet.
    Removed,
    /// The droplet was deleted, and the recording does not show who did it.
    Deleted,
    OutOfService,
}

/// A droplet that the cluster lost.
pub struct Departure<'a> {
    pub lane: &'a Lane,
    pub at: i64,
    /// Whether `at` is exact. If not, the droplet left during the gap in the recording before `at`.
    pub is_time_known: bool,
    pub fate: Fate,
}

pub struct Response<'a> {
    /// The droplets that stood out, those with final logs first.
    pub suspects: Vec<u64>,
    pub added: Vec<&'a Lane>,
    /// The droplets that the cluster lost during the incident or shortly before it.
    pub departures: Vec<Departure<'a>>,
    /// Whether no droplet came or went. Another machine may scale without a recorded operation.
    pub is_idle: bool,
}

impl<'a> Response<'a> {
    pub fn new(
        facts: &RecordedFacts<'a>,
        operations: &Operations,
        group: &Group,
        period: [i64; 2],
    ) -> Self {
        let suspects = suspects(facts, group);
        let added = added(facts, operations, period);
        let departures = departures(facts, operations, &suspects, period);

        let is_rolled_back = group.rejected_releases().next().is_some();
        let is_idle =
            departures.is_empty() && !is_rolled_back && !may_have_scaled(facts, operations, period);
        Self { suspects, added, departures, is_idle }
    }

    pub fn count_deleted_since(&self, start: i64) -> usize {
        let deletions = self.departures.iter().filter(|it| it.fate != Fate::OutOfService);
        deletions.filter(|deletion| deletion.at >= start).count()
    }

    /// Returns the time of the first refresh without each deleted suspect, and the suspect's ID.
    pub fn deletions(&self) -> impl Iterator<Item = (i64, Option<u64>)> {
        let lanes = self
            .departures
            .iter()
            .map(|departure| departure.lane)
            .filter(|lane| self.suspects.contains(&lane.droplet.id));
        lanes.filter_map(|lane| Some((lane.gone_by?.as_second(), Some(lane.droplet.id))))
    }
}

/// Returns the droplets that dropscale added within a period.
fn added<'a>(
    facts: &RecordedFacts<'a>,
    operations: &Operations,
    [start, end]: [i64; 2],
) -> Vec<&'a Lane> {
    facts
        .playback
        .lanes
        .iter()
        .filter(|lane| (start..=end).contains(&lane.droplet.created_at))
        .filter(|lane| operations.adding.contain(lane.droplet.created_at))
        .collect()
}

fn departures<'a>(
    facts: &RecordedFacts<'a>,
    operations: &Operations,
    suspects: &[u64],
    [start, end]: [i64; 2],
) -> Vec<Departure<'a>> {
    let earliest = start - ANOMALY_STEPS * facts.step_s;

    let mut departures = Vec::new();
    for lane in &facts.playback.lanes {
        // The deletion of a suspect belongs to the incident even if it comes much later.
        let is_suspect = suspects.contains(&lane.droplet.id);
        let latest = if is_suspect { end + LONG_STEPS * facts.step_s } else { end };

        if let Some(deletion) = deletion(facts, operations, lane, [earliest, latest]) {
            departures.push(deletion);
        } else if !is_suspect && let Some(absence) = absence(lane, [earliest, end]) {
            departures.push(absence);
        }
    }
    departures
}

/// Returns the droplets that left the load balancer just when some errors ended.
pub fn taken_out_at_end<'a>(
    facts: &RecordedFacts<'a>,
    group: &Group,
    errors: &Episode,
) -> Vec<&'a Lane> {
    if errors.ending != Ending::Seen || group.rejected_releases().next().is_some() {
        return Vec::new();
    }
    // A droplet that left when the errors started may have caused them, so it does not count.
    let earliest = (errors.end - LAG_STEPS * facts.step_s).max(errors.start + facts.step_s);
    let period = [earliest, errors.end + facts.step_s];

    let has_failed = |lane: &Lane| {
        group
            .episodes
            .iter()
            .any(|it| it.droplet == Some(lane.droplet.id) && it.is_failed_droplet())
    };
    let lanes = facts.playback.lanes.iter();
    lanes.filter(|lane| absence(lane, period).is_some() && !has_failed(lane)).collect()
}

/// Returns the droplets that were added, or started or stopped to serve, while some errors lasted.
pub fn changed_during<'a>(
    facts: &RecordedFacts<'a>,
    errors: &Episode,
) -> impl Iterator<Item = &'a Lane> {
    // A change is seen up to a step late, and one at the start of the errors is no response.
    let seen = errors.start + facts.step_s..=errors.end + facts.step_s;
    let lasted = errors.start..=errors.end;

    facts.playback.lanes.iter().filter(move |lane| {
        let is_change = |pair: &[([Timestamp; 2], LaneState)]| {
            let ([at, _], after) = pair[1];
            let (_, before) = pair[0];
            (before == LaneState::Serving) != (after == LaneState::Serving)
                && seen.contains(&at.as_second())
        };
        lasted.contains(&lane.droplet.created_at)
            || lane.gone_by.is_some_and(|at| seen.contains(&at.as_second()))
            || lane.spans.windows(2).any(is_change)
    })
}

/// Returns true if an operation ran, a droplet was created, or the recording could have missed
/// that.
fn may_have_scaled(facts: &RecordedFacts, operations: &Operations, [start, end]: [i64; 2]) -> bool {
    if operations.adding.overlap([start, end]) || operations.removing.overlap([start, end]) {
        return true;
    }

    let lag_s = LAG_STEPS * facts.step_s;
    let is_new = |lane: &Lane| (start - lag_s..=end).contains(&lane.droplet.created_at);
    if facts.playback.lanes.iter().any(is_new) {
        return true;
    }

    // A change in the last moments is only seen afterwards.
    let needed_until = facts.now.min(end + lag_s).max(start);
    facts.playback.unrecorded_s([start, needed_until]) != 0
}

/// Returns each droplet that stood out once, the most important first.
fn suspects(facts: &RecordedFacts, group: &Group) -> Vec<u64> {
    let final_logs = &facts.playback.final_logs;
    let first = final_logs.partition_point(|logs| logs.at < group.first.start);
    let with_final_logs = final_logs[first..]
        .iter()
        .take_while(|logs| logs.at <= group.end + facts.join_s())
        .map(|logs| logs.droplet);
    let with_problems = group.problems(facts.step_s).filter_map(|problem| problem.droplet);
    let mentioned = group.episodes.iter().filter_map(|episode| episode.droplet);

    let mut suspects = Vec::new();
    for id in with_final_logs.chain(with_problems).chain(mentioned) {
        if !suspects.contains(&id) {
            suspects.push(id);
        }
    }
    suspects
}

fn deletion<'a>(
    facts: &RecordedFacts,
    operations: &Operations,
    lane: &'a Lane,
    [from, to]: [i64; 2],
) -> Option<Departure<'a>> {
    let gone_at = lane.gone_by?.as_second();
    let seen_until = lane.spans.last().map_or(gone_at, |([_, end], _)| end.as_second());
    // A removal takes a droplet out of service some time before it deletes it.
    let left_at = match left_service_at(lane) {
        Some(left_at) if gone_at - left_at <= LAG_STEPS * facts.step_s => left_at,
        _ => gone_at,
    };
    if seen_until < from || left_at > to {
        return None;
    }

    let last_refresh = facts.recording.refreshes.range(..gone_at).next_back();
    let is_by_dropscale = match last_refresh.and_then(|(_, refresh)| refresh.removing.as_ref()) {
        Some(ids) => ids.contains(&lane.droplet.id),
        None => operations.removing.contain(gone_at),
    };

    let is_time_known = seen_until == gone_at;
    if is_by_dropscale {
        return Some(Departure { lane, at: left_at, is_time_known, fate: Fate::Removed });
    }
    Some(Departure { lane, at: gone_at, is_time_known, fate: Fate::Deleted })
}

/// Returns when a droplet was seen to leave service for good.
fn left_service_at(lane: &Lane) -> Option<i64> {
    let [.., ([_, served_until], _), ([left_at, _], last_state)] = lane.spans[..] else {
        return None;
    };
    let was_seen_leaving = last_state == LaneState::Outside && served_until == left_at;
    was_seen_leaving.then(|| left_at.as_second())
}

/// Returns when a droplet stopped serving within a period, as after `detach` or for a reboot.
fn absence(lane: &Lane, [from, to]: [i64; 2]) -> Option<Departure<'_>> {
    for pair in lane.spans.windows(2).rev() {
        let ([_, served_until], state_before) = pair[0];
        let ([left_at, _], state_after) = pair[1];
        let has_left = state_before == LaneState::Serving && state_after == LaneState::Outside;
        let is_within = served_until.as_second() >= from && left_at.as_second() <= to;

        if has_left && is_within {
            return Some(Departure {
                lane,
                at: left_at.as_second(),
                is_time_known: served_until == left_at,
                fate: Fate::OutOfService,
            });
        }
    }
    None
}

pub fn count_taken_out(facts: &RecordedFacts<'_>, [start, end]: [i64; 2]) -> usize {
    let events = facts.events.iter();
    let done =
        events.filter(|event| event.level == Level::Done && (start..=end).contains(&event.at));
    let ends = done.filter_map(|event| event.ended.as_ref());
    ends.filter(|(key, _)| Kind::from_key(key) == Some(Kind::Detach)).count()
}
