//! Collects the events and the rows of a cluster: from the ledger, this process and the recording.

use std::cmp::Reverse;
use std::sync::Arc;

use jiff::Timestamp;

use super::rows::EventRow;
use crate::control::recording::restore_advice;
use crate::control::recording::{FinalLogs, Incident, IncidentStep, RecordedEvent, time};
use crate::control::worker::{Event, EventKind, Topic};
use crate::model::cluster::DropletId;
use crate::model::findings::Level;
use crate::model::ledger::{Entry, Group, Ledger};
use crate::tui::view::Context;

/// The highest bits keep these ids apart from each other, and from those of the control loop's
/// events.
const ENTRY: u64 = 0b011 << 61;
const RECORDED: u64 = 0b100 << 61;
const FINAL_LOGS: u64 = 0b101 << 61;
const HEADING: u64 = 0b110 << 61;
const STEP: u64 = 0b111 << 61;

/// Returns one row for each operation and for each other event, the newest first. It reads at most
/// `max_recorded` events of the recording, and leaves out the events that are not `is_shown`.
pub fn last_rows(
    context: &Context,
    max_recorded: usize,
    is_shown: impl Fn(&Event) -> bool,
) -> Vec<EventRow> {
    let ledger = context.cluster.ledger();
    let mut events = collect_events(context, &ledger, max_recorded);
    events.retain(is_shown);

    // The id follows from the start, so that a row stays selected when it moves to its failure.
    let starts = ledger.entries().iter().map(|it| Event { at: it.started_at, ..entry_event(it) });
    let mut entry_events = assign_ids(ENTRY, starts);
    let mut rows = Vec::new();
    for Group { entry, details } in ledger.fold(&events) {
        if let Some(entry) = entry {
            let Some(event) = entry_events.pop() else { continue };
            rows.push(EventRow::with_details(Event { at: entry.listed_at(), ..event }, details));
        } else {
            rows.extend(rows_without_record(details));
        }
    }
    rows.sort_by_key(|row| row.at().as_second());
    rows.reverse();
    rows
}

pub fn all_rows(context: &Context) -> Vec<EventRow> {
    last_rows(context, usize::MAX, |_| true)
}

/// Returns the operations and all of their details as single events, the newest first.
pub fn all_events(context: &Context) -> Vec<Event> {
    let ledger = context.cluster.ledger();
    let mut events = collect_events(context, &ledger, usize::MAX);
    events.extend(ledger.entries().iter().map(entry_event));
    events.reverse();
    events.sort_by_key(|event| Reverse(event.at.as_second()));
    events
}

fn entry_event(entry: &Arc<Entry>) -> Event {
    Event::new(0, entry.listed_at(), EventKind::Recorded(Arc::clone(entry)))
}

/// Returns the events of this process and the recorded ones, the oldest first.
fn collect_events(context: &Context, ledger: &Ledger, max_recorded: usize) -> Vec<Event> {
    let mut events = context.cluster.earlier_changes(ledger);
    events.extend(context.cluster.events.iter().filter(|it| !it.kind.is_outlook()).cloned());

    if let Some(past) = context.recorded {
        let recorded = &past.replay.events;
        let newest = recorded[recorded.len().saturating_sub(max_recorded)..].iter();
        events.extend(assign_ids(RECORDED, newest.map(RecordedEvent::restore)).into_iter().rev());
        let final_logs = past.replay.final_logs.iter().map(|logs| final_logs_event(logs, ledger));
        events.extend(assign_ids(FINAL_LOGS, final_logs).into_iter().rev());
    }
    events.sort_by_key(|event| event.at.as_second());
    events
}

/// An operation without a record has the row of its start. A postponed attempt has changed nothing, and
/// gets none.
fn rows_without_record(mut events: Vec<Event>) -> Vec<EventRow> {
    if events.iter().any(|event| event.topic == Some(Topic::Postponement)) {
        return Vec::new();
    }
    if events.first().is_some_and(|first| matches!(first.kind, EventKind::OperationStarted { .. }))
    {
        let start = events.remove(0);
        return vec![EventRow::with_details(start, events)];
    }
    events.into_iter().map(EventRow::new).collect()
}

/// Returns true if the event says that the final logs of a droplet were kept.
pub fn is_of_final_logs(event: &Event) -> bool {
    const SOURCE_BITS: u64 = 0b111 << 61;
    event.id & SOURCE_BITS == FINAL_LOGS
}

/// Returns the title of an incident as an event. It sums up the changes that are folded into it.
pub fn heading(incident: &Incident) -> Event {
    let level = incident.level;
    let droplet = incident.droplets.first().copied();
    let kind = EventKind::Finding { level, droplet, text: restore_advice(&incident.summary()) };
    Event::new(id(HEADING, incident.at, 0), incident.at, kind)
}

/// Returns the steps of an incident as events, the newest first.
pub fn steps(incident: &Incident) -> Vec<Event> {
    let steps = incident.steps.iter().map(|&IncidentStep { at, level, droplet, ref text }| {
        Event::new(0, at, EventKind::Finding { level, droplet, text: restore_advice(text) })
    });
    assign_ids(STEP, steps)
}

/// Gives ids to events in the order of their time, and returns the newest first.
fn assign_ids(source: u64, events: impl Iterator<Item = Event>) -> Vec<Event> {
    let mut all = Vec::<Event>::new();
    let mut place = 0;
    for event in events {
        let at = event.at;
        place = if all.last().is_some_and(|last| last.at == at) { place + 1 } else { 0 };
        all.push(Event { id: id(source, at, place), ..event });
    }
    all.reverse();
    all
}

/// Builds an event id. `place` distinguishes events that have the same time.
fn id(source: u64, at: Timestamp, place: u64) -> u64 {
    source | (at.as_millisecond().unsigned_abs() + place)
}

fn final_logs_event(logs: &FinalLogs, ledger: &Ledger) -> Event {
    let level = if logs.log.is_empty() { Level::Warning } else { Level::Info };
    let droplet = DropletId(logs.droplet);
    let text = restore_advice(&logs.summary());
    let kind = EventKind::Finding { level, droplet: Some(droplet), text };
    let part_of = Vec::from_iter(ledger.remover(droplet).map(|removal| removal.id.clone()));
    Event { part_of, ..Event::new(0, time(logs.at), kind) }
}
