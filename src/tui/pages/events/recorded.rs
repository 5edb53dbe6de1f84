//! What the recording adds to the page of events.

use std::borrow::Cow;
use std::cmp::Reverse;

use jiff::Timestamp;

use crate::control::recording::restore_advice;
use crate::control::recording::{FinalLogs, Incident, IncidentStep, RecordedEvent, time};
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::DropletId;
use crate::model::findings::Level;
use crate::tui::view::Context;

/// A change in the number of droplets belongs to an operation that has started this long before.
const SAME_CHANGE_S: i64 = 600;

/// The highest bits keep these ids apart from each other, and from those of the control loop's
/// events.
const RECORDED: u64 = 0b100 << 61;
const FINAL_LOGS: u64 = 0b101 << 61;
const HEADING: u64 = 0b110 << 61;
const STEP: u64 = 0b111 << 61;

/// Returns the events of this process and the recorded ones, the newest first.
pub fn all_events(context: &Context) -> Vec<Event> {
    last_events(context, usize::MAX)
}

/// Like [`all_events`], with at most this many recorded ones.
pub fn last_events(context: &Context, count: usize) -> Vec<Event> {
    let mut events: Vec<Event> = context.cluster.all_events().map(Cow::into_owned).collect();
    events.retain(|event| !event.kind.is_outlook());
    let Some(replay) = context.recorded.map(|past| &past.replay) else { return events };

    let operations = replay.events.iter().filter(|event| event.operation.is_some());
    let starts: Vec<i64> = operations.map(|event| event.at).collect();
    events.retain(|event| !repeats_operation(event, &starts));

    let newest = replay.events[replay.events.len().saturating_sub(count)..].iter();
    events.extend(assign_ids(RECORDED, newest.map(RecordedEvent::restore)));
    let final_logs = replay
        .final_logs
        .iter()
        .map(|logs| Event::new(0, time(logs.at), describe_final_logs(logs)));
    events.extend(assign_ids(FINAL_LOGS, final_logs));

    events.sort_by_key(|event| Reverse(event.at.as_second()));
    events
}

pub fn is_count_change(event: &Event) -> bool {
    matches!(event.kind, EventKind::ServingChanged { .. })
}

/// Returns true for a change of the droplet count that a recorded operation already explains.
fn repeats_operation(event: &Event, starts: &[i64]) -> bool {
    if !is_count_change(event) {
        return false;
    }
    let at = event.at.as_second();
    let earlier = &starts[..starts.partition_point(|start| *start <= at)];
    earlier.last().is_some_and(|start| at - start <= SAME_CHANGE_S)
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

fn describe_final_logs(logs: &FinalLogs) -> EventKind {
    let level = if logs.log.is_empty() { Level::Warning } else { Level::Info };
    EventKind::Finding {
        level,
        droplet: Some(DropletId(logs.droplet)),
        text: restore_advice(&logs.summary()),
    }
}
