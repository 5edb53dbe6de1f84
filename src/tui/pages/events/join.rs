//! Makes one row of each operation. Its record in the tags is the row, so all machines show the same
//! one. What a process has reported of the operation, or has seen of its effects, becomes a detail.
//! An operation without a record has a row wherever its own events are known.

use std::slice;

use jiff::Timestamp;

use super::rows::EventRow;
use crate::control::scaling::{Kind, Outcome};
use crate::control::worker::{Event, EventKind, Topic};
use crate::model::cluster::DropletId;
use crate::model::findings::Level;

/// A record has whole seconds, and its time is read apart from that of the events.
const TOLERANCE_S: i64 = 2;

/// An operation writes its record within this time, and others see its effects within this time
/// after its end.
const MAX_DELAY_S: i64 = 600;

/// A later operation can finish a scaling this long after its start, because queue workers finish
/// their jobs first.
const LONGEST_SCALING_S: i64 = 86_400;

/// What a row says about its operation, in seconds since 1970.
struct Summary<'a> {
    kind: Kind,
    started_at: i64,
    ended_at: Option<i64>,
    /// The droplets that are known. The records of scalings and releases have no IDs.
    droplets: &'a [DropletId],
    is_done: bool,
}

impl<'a> Summary<'a> {
    fn of(row: &'a EventRow) -> Option<Self> {
        let at = row.event.at.as_second();
        match &row.event.kind {
            EventKind::Scaled(record) => Some(Self {
                kind: if record.is_addition() { Kind::Up } else { Kind::Down },
                started_at: at,
                ended_at: None,
                droplets: &[],
                is_done: false,
            }),
            EventKind::Worked { record, .. } => Some(Self {
                kind: Kind::from(record.task).whole(),
                started_at: record.at.as_second(),
                ended_at: record.end.as_ref().map(|end| end.at.as_second()),
                droplets: &record.droplets,
                is_done: row.event.level() == Level::Done,
            }),
            EventKind::Released { ended_at, .. } => Some(Self {
                kind: Kind::Deploy,
                started_at: at,
                ended_at: ended_at.map(Timestamp::as_second),
                droplets: &[],
                is_done: false,
            }),
            EventKind::OperationStarted { kind, droplet, .. } => Some(Self {
                kind: kind.whole(),
                started_at: at,
                ended_at: row.end().map(|end| end.at.as_second()),
                droplets: droplet.as_ref().map_or(&[], slice::from_ref),
                is_done: matches!(row.outcome(), Some(Outcome::Done(_))),
            }),
            _ => None,
        }
    }

    /// Returns true if this operation has written the record.
    fn has_written(&self, record: &Self) -> bool {
        let ended_at = self.ended_at.unwrap_or(self.started_at + MAX_DELAY_S);
        let period = self.started_at - TOLERANCE_S..=ended_at + TOLERANCE_S;
        self.kind == record.kind
            && period.contains(&record.started_at)
            && record.may_concern(self.droplets.first().copied())
    }

    fn may_concern(&self, droplet: Option<DropletId>) -> bool {
        self.droplets.is_empty() || droplet.is_none_or(|id| self.droplets.contains(&id))
    }

    /// Returns true if a row is an effect of this operation, or a recovery that continues it.
    fn explains(&self, row: &EventRow) -> bool {
        let at = row.event.at.as_second();
        if at < self.started_at - TOLERANCE_S {
            return false;
        }

        // The next scale-up can start before the clones of this one have arrived.
        if let Some(scaled_at) = row.event.scaled_at {
            let distance_s = (scaled_at.as_second() - self.started_at).abs();
            return self.kind == Kind::Up && distance_s <= TOLERANCE_S;
        }

        let topic = row.event.topic;
        if matches!(self.kind, Kind::Up | Kind::Down) {
            let own_topic = if self.kind == Kind::Up { Topic::Addition } else { Topic::Removal };
            // Only a failed addition has droplets, which are deleted again.
            let is_undoing = topic == Some(Topic::Removal)
                && row.droplet().is_some_and(|id| self.droplets.contains(&id));
            let is_own = topic == Some(own_topic) || is_undoing;
            return is_own && at - self.started_at <= LONGEST_SCALING_S;
        }

        if self.kind == Kind::Deploy {
            let is_step = matches!(
                topic,
                Some(Topic::ReleaseStart | Topic::ReleaseStep | Topic::ReleaseFailure)
            );
            return is_step && self.ended_at.is_none_or(|end| at - end <= MAX_DELAY_S);
        }

        let is_recent = at - self.ended_at.unwrap_or(self.started_at) <= MAX_DELAY_S;
        match topic {
            Some(Topic::Pause) => return self.kind == Kind::Pause && is_recent,
            Some(Topic::PauseEnd) => return self.kind == Kind::Resume && is_recent,
            Some(Topic::Limits) => return self.kind == Kind::Limit && is_recent,
            _ => {}
        }

        if self.droplets.is_empty() || !self.may_concern(row.droplet()) {
            return false;
        }
        match (topic, row.event.level()) {
            // An interface that opens later finds the droplet outside, too.
            (Some(Topic::TakeOut), Level::Info | Level::Warning) if self.kind == Kind::Detach => {
                true
            }
            (Some(Topic::TakeOut), Level::Info) => !self.is_done && self.kind != Kind::Attach,
            (Some(Topic::TakeOut), Level::Done) => self.kind == Kind::Attach && is_recent,
            (Some(Topic::Power), Level::Done) => self.kind == Kind::PowerOn && is_recent,
            (Some(Topic::Return), _) => !self.is_done || is_recent,
            (Some(Topic::FailedRecovery), _) => {
                self.kind == Kind::Recover && !self.is_done && is_recent && row.droplet().is_some()
            }
            _ => false,
        }
    }
}

/// Returns the rows of these events. Events and rows are the newest first.
pub fn join_operations(events: impl IntoIterator<Item = Event>) -> Vec<EventRow> {
    let mut oldest_first: Vec<Event> = events.into_iter().collect();
    oldest_first.reverse();

    let rows = join_ends(oldest_first);
    let rows = absorb(rows, find_records);
    let mut rows = absorb(rows, find_causes);
    rows.sort_by_key(|row| row.at().as_second());
    rows.reverse();
    rows
}

/// Joins the end of each operation to its start. A postponed attempt has changed nothing, and gets no row.
fn join_ends(events: Vec<Event>) -> Vec<EventRow> {
    let mut rows = Vec::<EventRow>::new();
    let mut running = Vec::<usize>::new();
    for event in events {
        if let Some(place) = running.iter().rposition(|&start| ends(&event, &rows[start].event)) {
            rows[running.remove(place)].details.push(event);
            continue;
        }

        if matches!(event.kind, EventKind::OperationStarted { .. }) {
            running.push(rows.len());
        }
        rows.push(EventRow::new(event));
    }
    rows.retain(|row| row.events().all(|event| event.topic != Some(Topic::Postponement)));
    rows
}

fn ends(end: &Event, start: &Event) -> bool {
    let (EventKind::OperationEnded { kind, droplet, .. }
    | EventKind::OperationPostponed { kind, droplet }) = &end.kind
    else {
        return false;
    };
    let EventKind::OperationStarted { kind: started, droplet: named, .. } = &start.kind else {
        return false;
    };
    // The checks of several droplets can overlap.
    let is_same_droplet = droplet.is_none() || named.is_none() || droplet == named;
    kind.whole() == started.whole() && is_same_droplet
}

/// Turns rows into details. `find_owners` returns for each row the index of the one that takes it.
fn absorb(
    mut rows: Vec<EventRow>,
    find_owners: fn(&[EventRow]) -> Vec<Option<usize>>,
) -> Vec<EventRow> {
    let owners = find_owners(&rows);
    for (index, owner) in owners.iter().enumerate() {
        if let Some(owner) = *owner {
            let events: Vec<Event> = rows[index].events().cloned().collect();
            rows[owner].details.extend(events);
        }
    }
    rows.into_iter().zip(owners).filter(|(_, owner)| owner.is_none()).map(|(row, _)| row).collect()
}

/// Finds the record of each operation that a process has reported.
fn find_records(rows: &[EventRow]) -> Vec<Option<usize>> {
    let records = summarize(rows, EventRow::is_record);
    let mut owners = vec![None; rows.len()];
    for (index, operation) in summarize(rows, |row| !row.is_record() && may_have_record(row)) {
        let record = records.iter().find(|(_, record)| operation.has_written(record));
        owners[index] = record.map(|(owner, _)| *owner);
    }
    owners
}

/// Finds the last operation that explains each effect and each recovery.
fn find_causes(rows: &[EventRow]) -> Vec<Option<usize>> {
    let operations = summarize(rows, |row| row.is_record() || may_have_effects(row));
    let mut owners: Vec<_> = rows.iter().map(|row| find_cause(row, &operations)).collect();
    for (index, row) in rows.iter().enumerate() {
        let Some(owner) = owners[index] else { continue };
        if level_of(row) < Level::Warning {
            continue;
        }
        if let Some(end) = (index + 1..rows.len()).find(|later| resolves(&rows[*later], row)) {
            // Another scaling may have started by then, whose row would hide that the problem is over.
            owners[end] = Some(owner);
        } else if row.event.topic.is_some_and(Topic::is_of_scaling)
            && (row.droplet().is_none() || row.droplet() != rows[owner].droplet())
        {
            // The record of a scaling has no IDs, so the problem may be that of an earlier one.
            owners[index] = None;
        }
    }
    owners
}

fn find_cause(row: &EventRow, operations: &[(usize, Summary<'_>)]) -> Option<usize> {
    let topic = row.event.topic?;
    let place = operations.iter().rposition(|(_, operation)| operation.explains(row))?;

    // A droplet that was put back since has been taken out by somebody who leaves no record.
    let has_put_back = |(_, later): &(usize, Summary<'_>)| {
        matches!(later.kind, Kind::Attach | Kind::Recover)
            && later.may_concern(row.droplet())
            && later.is_done
            && later.ended_at.is_some_and(|end| end < row.event.at.as_second())
    };
    let is_new_take_out =
        topic == Topic::TakeOut && operations[place + 1..].iter().any(has_put_back);
    if is_new_take_out { None } else { Some(operations[place].0) }
}

fn level_of(row: &EventRow) -> Level {
    row.end().unwrap_or(&row.event).level()
}

/// Returns true if a later row says that a problem is over, or that its droplet is gone.
fn resolves(later: &EventRow, problem: &EventRow) -> bool {
    let is_same_droplet = later.droplet().zip(problem.droplet()).is_none_or(|(a, b)| a == b);
    let is_end = match later.event.kind {
        // The recording restores the end of a problem as a finding.
        EventKind::FindingResolved { .. } | EventKind::Finding { level: Level::Done, .. } => true,
        EventKind::Finding { level: Level::Info, .. } => {
            later.event.topic.is_some_and(Topic::is_of_scaling)
        }
        _ => later.is_recovery() && level_of(later) == Level::Done,
    };
    is_end && is_same_droplet && later.event.topic == problem.event.topic
}

/// Of the recoveries, only those that put droplets back have a record.
fn may_have_record(row: &EventRow) -> bool {
    !row.is_recovery() || row.event.topic == Some(Topic::Return)
}

fn may_have_effects(row: &EventRow) -> bool {
    !row.is_recovery() && matches!(row.outcome(), None | Some(Outcome::Done(_)))
}

/// Returns the chosen rows that stand for an operation, with their indexes, by their start.
fn summarize(rows: &[EventRow], is_chosen: fn(&EventRow) -> bool) -> Vec<(usize, Summary<'_>)> {
    let chosen = rows.iter().enumerate().filter(|(_, row)| is_chosen(row));
    let mut summaries: Vec<_> =
        chosen.filter_map(|(index, row)| Some((index, Summary::of(row)?))).collect();
    summaries.sort_by_key(|(_, summary)| summary.started_at);
    summaries
}
