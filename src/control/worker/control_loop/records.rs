//! The cluster's past as every machine can read it: the ledger of operations, and the number of
//! serving droplets according to the load balancer's metrics.

use std::time::Duration;

use super::event::{Event, EventKind, MAX_LAG};
use super::state::ClusterState;
use crate::model::cluster::{Sample, Task, elapsed};
use crate::model::ledger::{Entry, Ledger, Progress, Records};

/// The load balancer's samples show the effect of an operation within this time after its end.
const SAMPLE_DELAY: Duration = Duration::from_secs(600);

impl ClusterState {
    pub(crate) fn ledger(&self) -> Ledger {
        Ledger::new(match self.observation() {
            Some(observation) => Records::of(observation, &self.log),
            None => Records { scalings: self.log.to_vec(), ..Records::default() },
        })
    }

    /// Returns the changes in the number of serving droplets before the first refresh, oldest
    /// first. Changes that a recorded operation explains are left out, because its entry says more.
    pub(crate) fn earlier_changes(&self, ledger: &Ledger) -> Vec<Event> {
        let mut all: Vec<Event> = changes(self.history.serving_before_start()).collect();
        all.retain(|change| {
            let precedes_events = self.events.first().is_none_or(|first| change.at < first.at);
            precedes_events && !ledger.entries().iter().any(|entry| may_cause(entry, change))
        });
        all
    }
}

/// Returns true if an operation can have changed the number of serving droplets in this way.
fn may_cause(entry: &Entry, change: &Event) -> bool {
    let EventKind::ServingChanged { from, to } = change.kind else { return false };
    let fits = match entry.task() {
        None => true,
        Some(Task::Add) => from < to || entry.has_failed(),
        Some(Task::Remove) => to < from,
        Some(_) => from.abs_diff(to) <= entry.droplets.len(),
    };
    let ended_at = match entry.progress {
        Progress::Running => change.at,
        Progress::Unknown => entry.started_at,
        Progress::Ended(end) => end.at,
    };
    // Accept an operation that started up to `MAX_LAG` after the sample's timestamp, because the
    // sample covers a period and not only that instant.
    fits && elapsed(change.at, entry.started_at) <= MAX_LAG
        && elapsed(ended_at, change.at) <= SAMPLE_DELAY
}

/// Returns an event for each change in the droplet count. Changes are not merged, so that an event
/// stays the same when old samples are dropped or new ones arrive.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "numbers of droplets")]
fn changes(counts: &[Sample]) -> impl Iterator<Item = Event> {
    counts.windows(2).filter_map(|pair| {
        let from = pair[0].value as usize;
        let to = pair[1].value as usize;
        if from == to {
            return None;
        }

        let at = pair[1].at;
        // Use the time in milliseconds as the ID. It cannot collide with ordinary events, whose IDs
        // count up from zero.
        let id = at.as_millisecond().unsigned_abs();
        Some(Event::new(id, at, EventKind::ServingChanged { from, to }))
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn a_past_change_stays_when_older_samples_are_forgotten_and_newer_ones_arrive() {
        let counts = [6.0, 5.0, 4.0, 3.0]
            .into_iter()
            .zip(0..)
            .map(|(value, minute)| Sample { at: at(minute * 60), value });
        let counts: Vec<Sample> = counts.collect();
        let [before, after] = [&counts[..3], &counts[1..]]
            .map(|counts| changes(counts).find(|event| event.at == at(120)));
        assert!(before.is_some() && before == after, "{before:?}, {after:?}");
    }
}
