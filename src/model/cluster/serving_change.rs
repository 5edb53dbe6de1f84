//! Samples arrive minutes late, so the newest one can describe droplets that have changed since. This
//! module finds that change, which puts errors and slow responses into the past tense in every output.
//! It only affects words: no decision and no alert waits for it.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    DropletId, Member, Observation, ReleaseState, Responses, Stage, Task, Timing, WorkRecord,
    WorkResult,
};
use crate::util::text::fit_name;

const MAX_NAME_WIDTH: usize = 24;

/// The trouble was there before a change if an earlier sample has at least this share of it.
const EARLIER_SHARE: f64 = 0.5;

/// A change of the serving droplets that the newest sample does not wholly follow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServingChange {
    movement: Movement,
    /// Whether requests already failed before the change. If not, the change may be the cause.
    follows_trouble: bool,
}

/// Droplets that have left or joined together.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Movement {
    /// When the load balancer has followed the change, as far as that can be estimated.
    at: Timestamp,
    direction: Direction,
    first_name: String,
    count: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    Left,
    Joined,
}

impl ServingChange {
    /// Returns the last change by any machine, unless the newest sample lies entirely after it.
    pub fn find(observation: &Observation, timing: &Timing) -> Option<Self> {
        let samples = observation.recent_responses(timing)?;
        let newest = samples.last()?;

        let records = observation.seen_removals.iter().chain(observation.work_records.iter());
        let records = records.chain(observation.scaling_work.iter());
        let recorded =
            records.filter_map(|record| Movement::of_record(record, observation, timing));
        let running = [Direction::Left, Direction::Joined]
            .map(|direction| Movement::in_progress(direction, observation, timing));
        let movement = recorded.chain(running.into_iter().flatten()).max_by_key(|it| it.at)?;
        if newest.at > movement.at + timing.metrics_step {
            return None;
        }

        let earlier = samples.iter().rfind(|sample| sample.at <= movement.at);
        let follows_trouble = earlier.is_some_and(|earlier| is_nearly_as_bad(earlier, newest));
        Some(Self { movement, follows_trouble })
    }

    /// Returns the words that date a figure, such as `before web003 left`.
    pub fn describe_time(&self) -> String {
        let conjunction = if self.follows_trouble { "before" } else { "when" };
        let verb = match self.movement.direction {
            Direction::Left => "left",
            Direction::Joined => "joined",
        };
        format!("{conjunction} {} {verb}", self.movement.names())
    }

    /// Returns the words for the samples that follow the change, such as `without web003`.
    pub fn describe_result(&self) -> String {
        let preposition = match self.movement.direction {
            Direction::Left => "without",
            Direction::Joined => "with",
        };
        format!("{preposition} {}", self.movement.names())
    }

    pub fn at(&self) -> Timestamp {
        self.movement.at
    }
}

impl Movement {
    fn of_record(record: &WorkRecord, observation: &Observation, timing: &Timing) -> Option<Self> {
        let first = *record.droplets.first()?;
        let result = record.end.map(|end| end.result);
        let is_done = matches!(result, Some(WorkResult::Done | WorkResult::Unchecked));
        let has_disappeared = observation.member(first).is_none();
        let is_outside = observation.member(first).is_some_and(|member| !member.attached);

        let (direction, at) = match record.task {
            Task::Remove if !has_disappeared || was_taken_out(first, observation) => return None,
            Task::Detach if !is_done && !is_outside => return None,
            Task::Reboot | Task::PowerCycle | Task::Command
                if result == Some(WorkResult::Refused) =>
            {
                return None;
            }
            Task::Remove | Task::Detach | Task::Reboot | Task::PowerCycle | Task::Command => {
                (Direction::Left, record.at + time_to_leave(timing))
            }
            Task::Add | Task::Attach | Task::PowerOn if is_done => {
                if observation.member(first).is_none_or(|it| is_on_trial(it, observation)) {
                    return None;
                }
                // The work ends with a health result, which is about a step late.
                (Direction::Joined, record.at.max(record.end?.at - timing.metrics_step))
            }
            Task::Attach if result.is_none() && !is_outside => {
                (Direction::Joined, observation.at.min(record.at + timing.health))
            }
            _ => return None,
        };
        Some(Self { at, direction, first_name: record.name.clone(), count: record.droplets.len() })
    }

    /// Returns the clones that have moved in an addition or a removal that has no record yet.
    fn in_progress(
        direction: Direction,
        observation: &Observation,
        timing: &Timing,
    ) -> Option<Self> {
        let moved_at = |clone: &Member| match (direction, clone.stage()) {
            (Direction::Left, Stage::Leaving | Stage::Abandoned)
                if !clone.attached && !was_taken_out(clone.droplet.id, observation) =>
            {
                Some(clone.droplet.draining()?.at + time_to_leave(timing))
            }
            (Direction::Joined, Stage::Joining)
                if clone.attached && !is_on_trial(clone, observation) =>
            {
                // No sample shows that the clone serves. After this time, it probably never will.
                let latest =
                    observation.booted_at(clone) + observation.preparation_time() + timing.health;
                Some(observation.at.min(latest))
            }
            _ => None,
        };

        let clones = observation.members.iter();
        let moved: Vec<(&Member, Timestamp)> =
            clones.filter_map(|clone| Some((clone, moved_at(clone)?))).collect();
        let at = moved.iter().map(|(_, at)| *at).max()?;
        let first_name = moved.first()?.0.droplet.name.clone();
        Some(Self { at, direction, first_name, count: moved.len() })
    }

    fn names(&self) -> String {
        let first = fit_name(&self.first_name, MAX_NAME_WIDTH);
        if self.count > 1 { format!("{first} and {} more", self.count - 1) } else { first }
    }
}

/// Returns the time from the start of an operation until its droplet gets no more requests.
fn time_to_leave(timing: &Timing) -> Duration {
    timing.metrics_step / 4
}

/// Returns true if the last work on a droplet has taken it out, so that its removal changes nothing.
fn was_taken_out(id: DropletId, observation: &Observation) -> bool {
    let last = observation.work_records.iter().rfind(|record| record.droplets.contains(&id));
    last.is_some_and(|record| {
        record.task == Task::Detach && record.end.is_some_and(|end| end.result == WorkResult::Done)
    })
}

/// Returns true for a clone of a version that is new or was rejected. It is more likely to cause
/// errors than to end them.
fn is_on_trial(member: &Member, observation: &Observation) -> bool {
    let Some(release) = &observation.release else { return false };
    let new =
        if release.state == ReleaseState::Accepted { &release.in_use } else { &release.other };
    observation.releasing.is_some() && observation.image_of(member) == Some(new.image)
}

fn is_nearly_as_bad(earlier: &Responses, newest: &Responses) -> bool {
    let is_as_slow = match (earlier.p95_ms, newest.p95_ms) {
        (Some(earlier_ms), Some(newest_ms)) => earlier_ms >= newest_ms * EARLIER_SHARE,
        _ => true,
    };
    is_as_slow && earlier.error_share() >= newest.error_share() * EARLIER_SHARE
}
