//! The rows of a list of events. An operation is one row, and an incident has its rows below a
//! heading.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::recorded::{heading, is_of_final_logs, steps};
use crate::control::recording::Incident;
use crate::control::scaling::{Kind, Outcome};
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::{Advice, DropletId, ScalingRecord};
use crate::model::policy::ScalingAction;
use crate::tui::format::{clock_or_day, fit};
use crate::tui::view::Context;
use crate::tui::widgets::{shorten, wrap};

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

/// What a row says.
struct Wording<'a> {
    /// The event whose symbol the row has.
    marked_by: &'a Event,
    text: Advice,
    /// What is added if there is room.
    extra: String,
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

    fn wording(&self, context: &Context) -> Wording<'_> {
        let start = &self.event;
        let (EventKind::OperationStarted { kind, reason, .. }, Some(end)) =
            (&start.kind, &self.end)
        else {
            // The row is a single event. A recovery mostly follows a harmless interruption.
            let text = match &start.kind {
                EventKind::OperationStarted { kind, .. } if *kind == Kind::Recover => {
                    "Continuing an earlier operation".into()
                }
                _ => start.text(),
            };
            return Wording { marked_by: start, text, extra: String::new() };
        };
        let EventKind::OperationEnded { outcome: Outcome::Done(result), .. } = &end.kind else {
            // The operation has not succeeded, and its end says why.
            return Wording { marked_by: end, text: end.text(), extra: String::new() };
        };

        let sentence = |text: Advice| text.into_sentence(context.cluster.observation());
        if matches!(kind.whole(), Kind::Up | Kind::Down) {
            Wording { marked_by: start, text: sentence(reason.clone()), extra: result.plain() }
        } else if *kind == Kind::Recover {
            // A recovery's reason names unfinished work, which would contradict its result.
            Wording { marked_by: end, text: sentence(result.into()), extra: String::new() }
        } else {
            Wording { marked_by: end, text: sentence(result.into()), extra: reason.plain() }
        }
    }

    /// Returns the row's time, symbol and text in at most `width` columns, and notes that its events
    /// are in sight.
    pub fn line(&self, context: &Context, width: u16) -> Line<'static> {
        let theme = context.theme();
        context.targets.borrow_mut().events.extend(self.events().map(|event| event.id));
        let Wording { marked_by, text, extra } = self.wording(context);
        let mut line = self.prefix(marked_by, context);

        let count =
            if self.event.count > 1 { format!(" ×{}", self.event.count) } else { String::new() };
        let free_width = usize::from(width).saturating_sub(line.width() + count.width());
        let is_heading = matches!(self.place, Place::Heading(_));
        let text = context.complete(text.cleaned());
        let text = context.highlight(if is_heading { text.bold() } else { text.into() });
        let text = shorten(text, free_width, theme);

        // If the extra text fits, it takes the place of the count.
        let gap = "  ";
        let width_with_extra = text.width() + gap.len() + extra.width();
        let shows_extra = !extra.is_empty() && width_with_extra <= free_width;
        let suffix = if shows_extra { format!("{gap}{}", fit(&extra, free_width)) } else { count };

        line.spans.extend(text.spans);
        line.spans.extend(context.highlight(Span::styled(suffix, theme.label)).spans);
        line
    }

    /// Returns two lines for a failed operation that does not fit in one, because its reason comes last.
    pub fn wrapped_failure(&self, context: &Context, width: u16) -> Option<[Line<'static>; 2]> {
        let end = self.end.as_ref().unwrap_or(&self.event);
        let has_failed =
            matches!(end.kind, EventKind::OperationEnded { outcome: Outcome::Failed(_), .. });
        if !has_failed || self.event.count > 1 {
            return None;
        }

        let theme = context.theme();
        let mut first = self.prefix(end, context);
        let free_width = usize::from(width).saturating_sub(first.width());
        let mut text = context.highlight(context.complete(end.text()));
        // `wrap` would take the first span for a label, and indent the rest by its width.
        text.spans.insert(0, Span::raw(""));
        let wrapped = wrap(&text, u16::try_from(free_width).ok()?);
        let [start, rest @ ..] = &wrapped[..] else { return None };
        if rest.is_empty() {
            return None;
        }

        let mut second = Line::from(" ".repeat(first.spans.first()?.width()));
        if matches!(self.place, Place::Within(_)) {
            second.push_span(Span::styled("│ ", theme.border));
        }
        second.push_span(" ".repeat(first.width().saturating_sub(second.width())));
        let rest: Line = rest.iter().flat_map(|line| line.spans.clone()).collect();
        second.spans.extend(shorten(rest, free_width, theme).spans);
        first.spans.extend(start.spans.clone());
        Some([first, second])
    }

    /// Returns what stands before the text: the time and the symbol.
    fn prefix(&self, marked_by: &Event, context: &Context) -> Line<'static> {
        let theme = context.theme();
        let (symbol, style) = symbol(context, marked_by);

        let time = clock_or_day(self.event.at, context.now, &context.options.zone);
        let mut line = Line::from(Span::styled(format!("{time} "), theme.label));
        if matches!(self.place, Place::Within(_)) {
            line.push_span(Span::styled("│ ", theme.border));
        }
        line.push_span(Span::styled(format!("{symbol} "), style));
        line
    }
}

/// Returns the symbol and style of an event. Scaling gets arrows, so that it stands out.
fn symbol(context: &Context, event: &Event) -> (&'static str, Style) {
    let theme = context.theme();
    match &event.kind {
        EventKind::OperationStarted { kind, .. } if kind.direction() == ScalingAction::Up => {
            ("▲", theme.capacity)
        }
        EventKind::OperationStarted { kind, .. } if kind.direction() == ScalingAction::Down => {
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
    let newest_first: Vec<Event> = events.into_iter().collect();

    let mut rows = Vec::<EventRow>::new();
    let mut row_of_running = BTreeMap::<Kind, usize>::new();
    for event in newest_first.into_iter().rev() {
        if let EventKind::OperationEnded { kind, .. } = &event.kind
            && let Some(index) = row_of_running.remove(&kind.whole())
        {
            rows[index].end = Some(event);
            continue;
        }

        if let EventKind::OperationStarted { kind, .. } = &event.kind {
            row_of_running.insert(kind.whole(), rows.len());
        }
        rows.push(EventRow::new(event));
    }

    rows.reverse();
    rows
}

/// Puts the rows of each incident below its heading. Its steps replace the findings that say the
/// same.
pub fn fold(rows: Vec<EventRow>, incidents: &[Incident]) -> Vec<EventRow> {
    let mut all = Vec::with_capacity(rows.len());
    for row in rows {
        let second = row.event.at.as_second();
        let started = incidents.partition_point(|it| it.period[0].as_second() <= second);
        // A finding can come after the end of its incident, and even within the next one.
        let mut recent = incidents[..started].iter().rev().take(2);
        if !is_of_final_logs(&row.event) && recent.any(|it| it.retells(&row.event)) {
            continue;
        }

        let place = match incidents[..started].last() {
            Some(latest) if second <= latest.period[1].as_second() + 1 => {
                Place::Within(started - 1)
            }
            _ => Place::Alone,
        };
        all.push(EventRow { place, ..row });
    }
    for (index, incident) in incidents.iter().enumerate() {
        all.push(EventRow { place: Place::Heading(index), ..EventRow::new(heading(incident)) });
        for step in steps(incident) {
            all.push(EventRow { place: Place::Within(index), ..EventRow::new(step) });
        }
    }

    // The newest comes first. An incident is sorted as one block, with its heading on top.
    all.sort_by_key(|row| {
        let block_time = row.incident().map_or(row.event.at, |index| incidents[index].at);
        let is_heading = matches!(row.place, Place::Heading(_));
        Reverse((block_time.as_second(), row.incident(), is_heading, row.event.at.as_second()))
    });
    all
}
