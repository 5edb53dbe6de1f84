//! The rows of a list of events. An operation is one row, and an incident has its rows below a
//! heading.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::Timestamp;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::recorded::{heading, is_of_final_logs, steps};
use crate::control::recording::Incident;
use crate::control::scaling::{OperationKind, Outcome};
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::{DropletId, ScalingRecord};
use crate::model::policy::ScalingAction;
use crate::tui::format::{clock_or_day, fit};
use crate::tui::view::Context;
use crate::util::sort::Sort;

#[derive(Debug, Clone)]
pub struct EventRow {
    pub event: Event,
    /// The end of the operation that `event` starts.
    pub end: Option<Event>,
    pub place: Place,
}

/// Where a row stands, with the index of its incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Alone,
    Heading(usize),
    Within(usize),
}

impl EventRow {
    pub fn new(event: Event) -> Self {
        Self { event, end: None, place: Place::Alone }
    }

    pub fn incident(&self) -> Option<usize> {
        match self.place {
            Place::Alone => None,
            Place::Heading(index) | Place::Within(index) => Some(index),
        }
    }

    pub fn events(&self) -> impl Iterator<Item = &Event> {
        [&self.event].into_iter().chain(&self.end)
    }

    pub fn droplet(&self) -> Option<DropletId> {
        self.events().find_map(|event| event.kind.droplet())
    }

    /// Returns the symbol, the text, and what is added if there is room.
    fn parts(&self, context: &Context) -> ((&'static str, Style), String, &str) {
        let (EventKind::OperationStarted { kind, reason, .. }, Some(end)) =
            (&self.event.kind, &self.end)
        else {
            return (symbol(context, &self.event), self.event.text(), "");
        };
        match &end.kind {
            EventKind::OperationEnded { outcome: Outcome::Done(result), .. } => {
                if [OperationKind::UP, OperationKind::DOWN].contains(kind) {
                    (symbol(context, &self.event), context.sentence(reason), result)
                } else {
                    (symbol(context, end), context.sentence(result), reason)
                }
            }
            _ => (symbol(context, end), end.text(), ""),
        }
    }

    /// Returns its time, symbol and text in at most this many columns.
    pub fn line(&self, context: &Context, width: u16) -> Line<'static> {
        let (theme, ((symbol, style), text, rest)) = (context.theme(), self.parts(context));
        let time = clock_or_day(self.event.at, context.now, &context.options.zone);
        let mut line = Line::from(Span::styled(format!("{time} "), theme.label));
        if matches!(self.place, Place::Within(_)) {
            line.push_span(Span::styled("│ ", theme.border));
        }
        line.push_span(Span::styled(format!("{symbol} "), style));
        let count =
            if self.event.count > 1 { format!(" ×{}", self.event.count) } else { String::new() };
        let room = usize::from(width).saturating_sub(line.width() + count.width());
        let text = fit(&context.complete(&text), room);
        let has_rest = !rest.is_empty() && text.width() + rest.width() + 2 <= room;
        line.push_span(if matches!(self.place, Place::Heading(_)) {
            text.bold()
        } else {
            text.into()
        });
        line.push_span(Span::styled(
            if has_rest { format!("  {}", fit(rest, room)) } else { count },
            theme.label,
        ));
        line
    }
}

/// Scaling has its own symbols, so that it stands out.
fn symbol(context: &Context, event: &Event) -> (&'static str, Style) {
    let theme = context.theme();
    match &event.kind {
        EventKind::OperationStarted { kind, .. } if kind.direction == ScalingAction::Up => {
            ("▲", theme.capacity)
        }
        EventKind::OperationStarted { kind, .. } if kind.direction == ScalingAction::Down => {
            ("▼", theme.capacity)
        }
        EventKind::Scaled(ScalingRecord { from, to, .. })
        | EventKind::ServingChanged { from, to } => {
            (if to > from { "▲" } else { "▼" }, theme.capacity)
        }
        _ => theme.level(event.level()),
    }
}

/// Joins the end of each operation to its start. Events and rows are the newest first.
pub fn join_operations(events: impl IntoIterator<Item = Event>) -> Vec<EventRow> {
    let (mut rows, mut ends) = (Vec::<Option<EventRow>>::new(), BTreeMap::<&str, usize>::new());
    for event in events {
        let end = match &event.kind {
            EventKind::OperationStarted { kind, .. } => {
                ends.remove(kind.key).and_then(|index| rows[index].take())
            }
            EventKind::OperationEnded { kind, .. } => {
                ends.insert(kind.key, rows.len());
                None
            }
            _ => None,
        };
        rows.push(Some(EventRow { end: end.map(|row| row.event), ..EventRow::new(event) }));
    }
    rows.into_iter().flatten().collect()
}

/// Puts the rows of each incident below its heading. Its steps replace the findings that say the
/// same in more words.
pub fn fold(rows: Vec<EventRow>, incidents: &[Incident]) -> Vec<EventRow> {
    let within = |at: Timestamp| {
        let index = incidents
            .partition_point(|it| it.period[0].as_second() <= at.as_second())
            .checked_sub(1)?;
        (at.as_second() <= incidents[index].period[1].as_second() + 1).then_some(index)
    };
    let mut all = Vec::with_capacity(rows.len());
    for row in rows {
        let (event, index) = (&row.event, within(row.event.at));
        let is_finding = matches!(
            event.kind,
            EventKind::Finding { .. }
                | EventKind::FindingResolved { .. }
                | EventKind::Recommendation { .. }
        );
        let is_told =
            index.is_some_and(|index| incidents[index].tells_of(event.at, event.kind.droplet()));
        if !is_finding || !is_told || is_of_final_logs(event) {
            all.push(EventRow { place: index.map_or(Place::Alone, Place::Within), ..row });
        }
    }
    for (index, incident) in incidents.iter().enumerate() {
        all.push(EventRow { place: Place::Heading(index), ..EventRow::new(heading(incident)) });
        all.extend(
            steps(incident)
                .into_iter()
                .map(|step| EventRow { place: Place::Within(index), ..EventRow::new(step) }),
        );
    }
    all.stable_sort_by_key(|row| {
        let (at, index) = (row.event.at.as_second(), row.incident());
        let position = index.map_or(at, |index| incidents[index].at.as_second());
        Reverse((position, index, matches!(row.place, Place::Heading(_)), at))
    });
    all
}
