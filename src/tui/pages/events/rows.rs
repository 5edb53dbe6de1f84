//! The rows of a list of events. An incident has its rows below a heading.

use std::cmp::Reverse;

use jiff::Timestamp;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::recorded::{heading, is_of_final_logs, steps};
use crate::control::recording::Incident;
use crate::control::scaling::{Kind, Outcome};
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::{Advice, DropletId, Task, ToAdvice, advise};
use crate::model::findings::Level;
use crate::model::ledger::{Entry, Length};
use crate::model::policy::ScalingAction;
use crate::tui::format::{clock_or_day, fit};
use crate::tui::view::Context;
use crate::tui::widgets::{shorten, wrap};

/// The width of the authors' column, which fits `autoscaling on` with a short name of a machine.
const AUTHOR_WIDTH: usize = 24;

/// On a wide screen, the authors' column starts here, so that it stays near the text.
const MAX_AUTHOR_COLUMN: usize = 100;

const GAP: &str = "  ";

#[derive(Debug, Clone)]
pub struct EventRow {
    pub event: Event,
    /// The other events of the operation that `event` records or starts.
    pub details: Vec<Event>,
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

impl<'a> Wording<'a> {
    fn new(marked_by: &'a Event, text: Advice) -> Self {
        Self { marked_by, text, extra: String::new() }
    }
}

fn outcome(event: &Event) -> Option<&Outcome> {
    if let EventKind::OperationEnded { outcome, .. } = &event.kind { Some(outcome) } else { None }
}

impl EventRow {
    pub fn new(event: Event) -> Self {
        Self::with_details(event, Vec::new())
    }

    pub fn with_details(event: Event, details: Vec<Event>) -> Self {
        Self { event, details, place: Place::Alone }
    }

    pub fn incident(&self) -> Option<usize> {
        match self.place {
            Place::Alone => None,
            Place::Heading(index) | Place::Within(index) => Some(index),
        }
    }

    pub fn events(&self) -> impl Iterator<Item = &Event> {
        [&self.event].into_iter().chain(&self.details)
    }

    pub fn droplet(&self) -> Option<DropletId> {
        let final_logs = self.details.iter().find(|event| is_of_final_logs(event));
        self.event.kind.droplet().or_else(|| final_logs.or(self.end())?.kind.droplet())
    }

    /// Returns the time of the event, which is the start of an operation.
    pub fn at(&self) -> Timestamp {
        self.event.at
    }

    pub fn entry(&self) -> Option<&Entry> {
        if let EventKind::Recorded(entry) = &self.event.kind { Some(entry) } else { None }
    }

    /// Returns the end that the operation has reported itself. Those of recoveries follow it.
    pub fn end(&self) -> Option<&Event> {
        self.details.iter().find(|event| outcome(event).is_some())
    }

    /// Like [`Self::end`], but a recovery that has had something to do knows more.
    fn last_end(&self) -> Option<&Event> {
        let is_result = |event: &&Event| outcome(event).is_some() && event.level() != Level::Info;
        self.details.iter().rfind(is_result).or(self.end())
    }

    /// Returns the detail that says what is wrong with a recorded operation. The record of a release says
    /// that itself.
    fn problem(&self, entry: &Entry) -> Option<&Event> {
        entry.task()?;
        if entry.end().is_some() && entry.level() >= Level::Warning {
            // A recovery that gives a clone up succeeds, and its result says why it did so.
            let is_scaling = entry.task().is_some_and(Task::is_scaling);
            return self.last_end().filter(|end| is_scaling || end.level() >= Level::Warning);
        }

        let is_news = |event: &&Event| event.level() != Level::Info && !is_of_final_logs(event);
        let last = self.details.iter().rfind(is_news)?;
        // What an operation reports after its record, such as a limit that has cut it short, still counts.
        let is_over = entry.end().is_some_and(|end| last.at < end.at || last.operation.is_none());
        if last.level() >= Level::Warning && !is_over { Some(last) } else { None }
    }

    fn wording(&self, context: &Context, length: Length) -> Wording<'_> {
        let Some(entry) = self.entry() else { return self.wording_without_record(context) };
        let Some(problem) = self.problem(entry) else {
            return Wording::new(&self.event, entry.describe(length).into());
        };
        let why = outcome(problem).map_or_else(|| problem.text(), Outcome::text);
        let marked_by = if entry.level() >= Level::Warning { &self.event } else { problem };
        Wording::new(marked_by, advise!("{}: {}", entry.describe(Length::WithoutReason), why))
    }

    /// Returns the whole row as one event, for a report.
    pub fn summary(&self, context: &Context) -> Event {
        let Wording { marked_by, mut text, extra } = self.wording(context, Length::Full);
        if let Some(entry) = self.entry() {
            text = advise!("{} (by {})", text, entry.author());
        } else if !extra.is_empty() {
            text = advise!("{} ({})", text, extra);
        }
        let kind = EventKind::Finding { level: marked_by.level(), droplet: self.droplet(), text };
        Event::new(self.event.id, self.at(), kind)
    }

    fn wording_without_record(&self, context: &Context) -> Wording<'_> {
        let start = &self.event;
        let (EventKind::OperationStarted { kind, reason, .. }, Some(end)) =
            (&start.kind, self.last_end())
        else {
            // A recovery mostly follows a harmless interruption.
            let text = match &start.kind {
                EventKind::OperationStarted { kind, .. } if *kind == Kind::Recover => {
                    "Continuing an earlier operation".into()
                }
                _ => start.text(),
            };
            return Wording::new(start, text);
        };
        let Some(Outcome::Done(result)) = outcome(end) else {
            // The operation has not succeeded, and its end says why.
            return Wording::new(end, end.text());
        };

        let sentence = |text: Advice| text.into_sentence(context.cluster.observation());
        if matches!(kind.whole(), Kind::Up | Kind::Down) {
            let extra = context.complete(result.to_advice());
            Wording { marked_by: start, text: sentence(reason.clone()), extra }
        } else if *kind == Kind::Recover {
            // A recovery's reason names unfinished work, which would contradict its result.
            Wording::new(end, sentence(result.into()))
        } else {
            Wording {
                marked_by: end,
                text: sentence(result.into()),
                extra: context.complete(reason),
            }
        }
    }

    /// Returns the row in at most `width` columns, with its author if there is room.
    pub fn line(&self, context: &Context, width: u16) -> Line<'static> {
        let mut line = self.line_without_author(context, width);
        let Some(entry) = self.entry() else { return line };

        let author = entry.author();
        let width = usize::from(width);
        let column = width.saturating_sub(AUTHOR_WIDTH.max(author.width())).min(MAX_AUTHOR_COLUMN);
        let start = column.max(line.width() + GAP.len());
        if start + author.width() <= width {
            line.push_span(" ".repeat(start - line.width()));
            line.spans.extend(context.highlight(Span::styled(author, context.theme().label)).spans);
        }
        line
    }

    /// Returns the row's time, symbol and text in at most `width` columns, and notes that its events
    /// are in sight.
    pub fn line_without_author(&self, context: &Context, width: u16) -> Line<'static> {
        let theme = context.theme();
        context.targets.borrow_mut().events.extend(self.events().map(|event| event.id));
        let Wording { marked_by, mut text, extra } = self.wording(context, Length::Full);
        let mut line = self.prefix(marked_by, context);

        let count =
            if self.event.count > 1 { format!(" ×{}", self.event.count) } else { String::new() };
        let free_width = usize::from(width).saturating_sub(line.width() + count.width());
        // The reason of a scaling matters more than the names of its droplets.
        if self.entry().is_some() && text.plain().width() > free_width {
            text = self.wording(context, Length::Short).text;
        }

        let is_heading = matches!(self.place, Place::Heading(_));
        let text = context.complete(text.cleaned());
        let text = context.highlight(if is_heading { text.bold() } else { text.into() });
        let text = shorten(text, free_width, theme);

        // If the extra text fits, it takes the place of the count.
        let width_with_extra = text.width() + GAP.len() + extra.width();
        let shows_extra = !extra.is_empty() && width_with_extra <= free_width;
        let suffix = if shows_extra { format!("{GAP}{}", fit(&extra, free_width)) } else { count };

        line.spans.extend(text.spans);
        line.spans.extend(context.highlight(Span::styled(suffix, theme.label)).spans);
        line
    }

    /// Returns two lines for a failed operation that does not fit in one, because its reason comes last.
    pub fn wrapped_failure(&self, context: &Context, width: u16) -> Option<[Line<'static>; 2]> {
        let last = self.last_end().unwrap_or(&self.event);
        let has_failed = match self.entry() {
            Some(entry) if entry.task().is_none() => entry.has_failed(),
            Some(entry) => self.problem(entry).is_some_and(|it| it.level() == Level::Error),
            None => matches!(outcome(last), Some(Outcome::Failed(_))),
        };
        if !has_failed || self.event.count > 1 {
            return None;
        }

        let theme = context.theme();
        let Wording { marked_by, text, .. } = self.wording(context, Length::Full);
        let mut first = self.prefix(marked_by, context);
        let free_width = usize::from(width).saturating_sub(first.width());
        let mut text = context.highlight(context.complete(text.cleaned()));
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

        let time = clock_or_day(self.at(), context.now, &context.options.zone);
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
        EventKind::Recorded(entry)
            if let Some(task @ (Task::Add | Task::Remove)) = entry.task()
                && entry.level() == Level::Info =>
        {
            (if task == Task::Add { "▲" } else { "▼" }, theme.capacity)
        }
        EventKind::ServingChanged { from, to } => {
            (if to > from { "▲" } else { "▼" }, theme.capacity)
        }
        _ => theme.level(event.level()),
    }
}

/// Puts the rows of each incident below its heading. Its steps replace the findings that say the
/// same, but the row of a release replaces the step for its start.
pub fn fold(rows: Vec<EventRow>, incidents: &[Incident]) -> Vec<EventRow> {
    let releases = rows.iter().filter(|row| row.entry().is_some_and(|it| it.task().is_none()));
    let release_starts: Vec<Timestamp> = releases.map(EventRow::at).collect();

    let mut all = Vec::with_capacity(rows.len());
    for row in rows {
        let second = row.at().as_second();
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
            if step.level() == Level::Info && release_starts.contains(&step.at) {
                continue;
            }
            all.push(EventRow { place: Place::Within(index), ..EventRow::new(step) });
        }
    }

    // The newest comes first. An incident is sorted as one block, with its heading on top.
    all.sort_by_key(|row| {
        let block_time = row.incident().map_or(row.at(), |index| incidents[index].at);
        let is_heading = matches!(row.place, Place::Heading(_));
        Reverse((block_time.as_second(), row.incident(), is_heading, row.at().as_second()))
    });
    all
}
