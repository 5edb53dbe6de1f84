//! What was done during an incident. dropscale only gets the credit if one of its operations was
//! recorded at that time.

use super::coverage::LAG_STEPS;
use super::{ANOMALY_STEPS, Evidence, Group, LONG_STEPS};
use crate::control::recording::{Lane, LaneState};
use crate::control::scaling::OperationKind;

/// The periods in which operations were running.
pub struct Operations {
    adding: Periods,
    removing: Periods,
}

impl Operations {
    pub fn new(evidence: &Evidence) -> Self {
        Self {
            adding: Periods::new(evidence, OperationKind::UP),
            removing: Periods::new(evidence, OperationKind::DOWN),
        }
    }
}

/// The earliest first.
struct Periods(Vec<[i64; 2]>);

impl Periods {
    fn new(evidence: &Evidence, kind: &OperationKind) -> Self {
        let scales = |key: &str| key == kind.key || key == OperationKind::RECOVER.key;
        let mut all = Vec::<[i64; 2]>::new();
        for event in &evidence.events {
            if event.operation.as_ref().is_some_and(|(key, _)| scales(key)) {
                // The end is missing after a kill, and in the recordings of 0.3.0.
                all.push([event.at, event.at + evidence.join_s()]);
            } else if let Some([_, end]) = all.last_mut()
                && event.ended.as_ref().is_some_and(|(key, _)| scales(key))
            {
                // The next refresh notices a deletion.
                *end = event.at + evidence.step_s;
            }
        }
        Self(all)
    }

    fn contain(&self, at: i64) -> bool {
        // An operation can follow so closely that it starts before the result of the previous one
        // is seen.
        self.0[..self.0.partition_point(|[start, _]| *start <= at + 1)]
            .last()
            .is_some_and(|[_, end]| at <= *end)
    }

    fn overlap(&self, [from, to]: [i64; 2]) -> bool {
        self.0[..self.0.partition_point(|[start, _]| *start <= to)]
            .last()
            .is_some_and(|[_, end]| from <= *end)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// By dropscale.
    Removed,
    /// It is not known by whom.
    Deleted,
    OutOfService,
}

/// A droplet that the cluster lost.
pub struct Departure<'a> {
    pub lane: &'a Lane,
    pub at: i64,
    /// Otherwise, it happened in the gap before.
    pub is_time_known: bool,
    pub fate: Fate,
}

pub struct Response<'a> {
    /// The droplets that stood out, those with kept log lines first.
    pub suspects: Vec<u64>,
    pub added: Vec<&'a Lane>,
    /// Those during the incident, and shortly before it.
    pub departures: Vec<Departure<'a>>,
    /// Whether no droplet came or went. Another machine may scale without a recorded operation.
    pub is_idle: bool,
}

impl<'a> Response<'a> {
    pub fn new(
        evidence: &Evidence<'a>,
        operations: &Operations,
        group: &Group,
        [start, end]: [i64; 2],
    ) -> Self {
        let suspects = suspects(evidence, group);
        let earliest = start - ANOMALY_STEPS * evidence.step_s;
        let is_rolled_back = group.rejected_releases().next().is_some();

        let mut added = Vec::new();
        let mut departures = Vec::new();
        let mut has_changed =
            operations.adding.overlap([start, end]) || operations.removing.overlap([start, end]);
        for lane in &evidence.playback.lanes {
            let created_at = lane.droplet.created_at;
            if (start - LAG_STEPS * evidence.step_s..=end).contains(&created_at) {
                has_changed = true;
                if created_at >= start && operations.adding.contain(created_at) {
                    added.push(lane);
                }
            }

            let is_suspect = suspects.contains(&lane.droplet.id);
            let latest = if is_suspect { end + LONG_STEPS * evidence.step_s } else { end };
            if let Some(deletion) = deletion(evidence, operations, lane, [earliest, latest]) {
                departures.push(deletion);
            } else if !is_suspect {
                departures.extend(absence(lane, [earliest, end]));
            }
        }

        // A change in the last moments is only seen afterwards.
        let is_recorded = evidence
            .playback
            .unrecorded_s([start, evidence.now.min(end + LAG_STEPS * evidence.step_s).max(start)])
            == 0;
        let is_idle = is_recorded && !has_changed && !is_rolled_back && departures.is_empty();
        Self { suspects, added, departures, is_idle }
    }

    /// Returns when each deleted suspect was first missed.
    pub fn deletions(&self) -> impl Iterator<Item = (i64, Option<u64>)> {
        let lanes = self
            .departures
            .iter()
            .map(|it| it.lane)
            .filter(|it| self.suspects.contains(&it.droplet.id));
        lanes.filter_map(|it| Some((it.gone_by?.as_second(), Some(it.droplet.id))))
    }
}

fn suspects(evidence: &Evidence, group: &Group) -> Vec<u64> {
    let start = group.first.start;
    let words = &evidence.playback.last_words;
    let later = &words[words.partition_point(|it| it.at < start)..];
    let kept = later.iter().take_while(|it| it.at <= group.end + evidence.join_s());
    let failed =
        group.episodes.iter().filter(|it| it.is_problem(evidence.step_s) && it.start >= start);

    let mut suspects = Vec::new();
    for id in
        kept.map(|it| it.droplet).chain(failed.chain(&group.episodes).filter_map(|it| it.droplet))
    {
        if !suspects.contains(&id) {
            suspects.push(id);
        }
    }
    suspects
}

fn deletion<'a>(
    evidence: &Evidence,
    operations: &Operations,
    lane: &'a Lane,
    [from, to]: [i64; 2],
) -> Option<Departure<'a>> {
    let gone_at = lane.gone_by?.as_second();
    let seen_until = lane.spans.last().map_or(gone_at, |([_, end], _)| end.as_second());
    // A removal takes a droplet out of service some time before it deletes it.
    let at = match lane.spans[..] {
        [.., ([_, served_until], _), ([left, _], LaneState::Outside)]
            if served_until == left
                && gone_at - left.as_second() <= LAG_STEPS * evidence.step_s =>
        {
            left.as_second()
        }
        _ => gone_at,
    };
    if seen_until < from || at > to {
        return None;
    }

    let last_refresh = evidence.recording.refreshes.range(..gone_at).next_back();
    let is_removed = match last_refresh.and_then(|(_, it)| it.removing.as_ref()) {
        Some(ids) => ids.contains(&lane.droplet.id),
        None => operations.removing.contain(gone_at),
    };
    if is_removed {
        return Some(Departure {
            lane,
            at,
            is_time_known: seen_until == gone_at,
            fate: Fate::Removed,
        });
    }
    Some(Departure { lane, at: gone_at, is_time_known: seen_until == gone_at, fate: Fate::Deleted })
}

/// Returns when a droplet stopped serving within a period, as after `detach` or for a reboot.
fn absence(lane: &Lane, [from, to]: [i64; 2]) -> Option<Departure<'_>> {
    lane.spans.windows(2).rev().find_map(|pair| {
        let [([_, served_until], LaneState::Serving), ([left, _], LaneState::Outside)] = pair
        else {
            return None;
        };
        if served_until.as_second() < from || left.as_second() > to {
            return None;
        }
        Some(Departure {
            lane,
            at: left.as_second(),
            is_time_known: served_until == left,
            fate: Fate::OutOfService,
        })
    })
}
