//! What the recording adds to the page of events.

use std::borrow::Cow;
use std::cmp::Reverse;

use jiff::Timestamp;

use crate::control::recording::{LastWords, RecordedEvent};
use crate::control::scaling::OperationKind;
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::DropletId;
use crate::model::findings::Level;
use crate::tui::view::Context;
use crate::tui::widgets::sample_near;
use crate::util::sort::Sort;

/// A change in the number of droplets belongs to an operation that has started this long before.
const SAME_CHANGE_S: i64 = 600;

/// Returns the events of this process and the recorded ones, the newest first.
pub fn all_events<'a>(context: &'a Context) -> Vec<Cow<'a, Event>> {
    let Some(replay) = context.recorded.map(|past| &past.replay) else { return context.cluster.all_events().collect() };
    let starts: Vec<i64> =
        replay.events.iter().filter(|event| event.operation.is_some()).map(|event| event.at).collect();
    let is_repeated = |event: &Event| {
        let at = event.at.as_second();
        let is_change = matches!(event.kind, EventKind::Scaled(_) | EventKind::ServingChanged { .. });
        is_change
            && starts[..starts.partition_point(|start| *start <= at)]
                .last()
                .is_some_and(|start| at - start <= SAME_CHANGE_S)
    };
    let mut recorded: Vec<RecordedEvent> =
        replay.events.iter().cloned().chain(replay.last_words.iter().map(as_event)).collect();
    recorded.stable_sort_by_key(|event| event.at);
    let seconds = recorded.chunk_by(|a, b| a.at == b.at);
    let recorded =
        seconds.flat_map(|events| events.iter().enumerate().filter_map(|(place, event)| restore(event, place)));
    let own = context.cluster.all_events().filter(|event| !is_repeated(event));
    let mut all: Vec<Cow<Event>> = own.chain(recorded.rev().map(Cow::Owned)).collect();
    all.stable_sort_by_key(|event| Reverse(event.at.as_second()));
    all
}

fn as_event(words: &LastWords) -> RecordedEvent {
    RecordedEvent {
        at: words.at,
        level: Level::Warning,
        text: words.summary(),
        droplet: Some(words.droplet),
        operation: None,
    }
}

/// `place` tells the events of one second apart.
fn restore(event: &RecordedEvent, place: usize) -> Option<Event> {
    let (at, droplet) = (Timestamp::from_second(event.at).ok()?, event.droplet.map(DropletId));
    let kind = match event.operation.as_ref().map(|(key, reason)| (OperationKind::find(key), reason)) {
        Some((Some(kind), reason)) => EventKind::OperationStarted { kind, droplet, reason: reason.clone() },
        _ => EventKind::Finding { level: event.level, droplet, text: event.text.clone() },
    };
    // No other event has the highest bit.
    Some(Event { id: (1 << 63) | (at.as_millisecond().unsigned_abs() + place as u64), at, kind, count: 1 })
}

/// Returns the moment whose programs are shown, and its droplet if one is worth a panel. Without a cursor, that is the last clone
/// that has failed.
pub fn subject(context: &Context, selected: Option<&Event>) -> Option<(Option<DropletId>, Timestamp)> {
    let past = context.recorded?;
    let Some(at) = context.settings.cursor else {
        let words = past.replay.last_words.last()?;
        return Some((Some(DropletId(words.droplet)), Timestamp::from_second(words.at).ok()?));
    };
    let named = selected.filter(|event| event.at == at).and_then(|event| event.kind.droplet());
    let has_record = |id: &DropletId| {
        sample_near(past, at, Some(*id)).is_some() || past.replay.last_words.iter().any(|it| it.droplet == id.0)
    };
    // The panel stays while the cursor moves, if the cluster has any to show.
    let last = || {
        past.replay
            .last_words
            .iter()
            .min_by_key(|words| words.at.abs_diff(at.as_second()))
            .map(|words| DropletId(words.droplet))
    };
    Some((named.filter(has_record).or_else(|| Some(sample_near(past, at, None)?.0)).or_else(last), at))
}
