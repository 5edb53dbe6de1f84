//! The rows of a list of events. An incident has its rows below a heading.

use std::cmp::Reverse;

use jiff::Timestamp;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::recorded::{heading, is_of_final_logs, steps};
use crate::control::recording::Incident;
use crate::control::scaling::{Kind, Outcome};
use crate::control::worker::{Event, EventKind, Topic};
use crate::model::cluster::{Advice, DropletId, ScalingRecord, advise};
use crate::model::findings::Level;
use crate::model::policy::ScalingAction;
use crate::tui::format::{clock_or_day, fit};
use crate::tui::view::Context;
use crate::tui::widgets::{shorten, wrap};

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
        Self { event, details: Vec::new(), place: Place::Alone }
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
        self.event.kind.droplet().or_else(|| self.end()?.kind.droplet())
    }

    /// Returns the time that the row's words are about.
    pub fn at(&self) -> Timestamp {
        match self.end() {
            Some(end) if !self.is_record() && !self.tells_start() => end.at,
            _ => self.event.at,
        }
    }

    pub fn is_record(&self) -> bool {
        matches!(
            self.event.kind,
            EventKind::Scaled(_) | EventKind::Worked { .. } | EventKind::Released { .. }
        )
    }

    /// Returns true for an operation that continues another one.
    pub fn is_recovery(&self) -> bool {
        let EventKind::OperationStarted { kind, .. } = self.event.kind else { return false };
        // The recording calls the removal of idle queue workers a scale-down.
        kind.is_recovery() || self.event.topic == Some(Topic::Removal)
    }

    /// Returns the end that the operation has reported itself. Those of recoveries follow it.
    pub fn end(&self) -> Option<&Event> {
        self.details.iter().find(|event| outcome(event).is_some())
    }

    pub fn outcome(&self) -> Option<&Outcome> {
        outcome(self.end()?)
    }

    /// Returns true for a scaling without a record that has succeeded. Its row is about its start.
    fn tells_start(&self) -> bool {
        let EventKind::OperationStarted { kind, .. } = self.event.kind else { return false };
        matches!(kind.whole(), Kind::Up | Kind::Down)
            && self.outcome().is_some_and(Outcome::is_done)
    }

    /// Returns the detail that says what is wrong with the operation, unless that has been resolved.
    fn problem(&self) -> Option<&Event> {
        // The clone that a warning was about may also have been confirmed or deleted since.
        let is_news_of_clone = |event: &Event| {
            let has_warned = |other: &Event| {
                matches!(other.kind, EventKind::Finding { level: Level::Warning, .. })
                    && other.kind.droplet() == event.kind.droplet()
            };
            matches!(event.kind, EventKind::Finding { .. })
                && event.topic == Some(Topic::Addition)
                && self.details.iter().any(has_warned)
        };
        let results = self
            .details
            .iter()
            .filter(|event| event.level() != Level::Info || is_news_of_clone(event));
        let last = results.max_by_key(|event| event.at)?;
        let is_addition = matches!(&self.event.kind, EventKind::Scaled(it) if it.is_addition());
        let is_undone = is_addition && last.topic == Some(Topic::Removal);
        (last.level() >= Level::Warning || is_undone).then_some(last)
    }

    /// Returns true if the record itself has the reason of a failure.
    fn is_failed_release(&self) -> bool {
        matches!(self.event.kind, EventKind::Released { level: Level::Error, .. })
    }

    /// Returns what the operation is known to have done to its droplets.
    fn last_result(&self, context: &Context) -> String {
        for event in self.details.iter().rev() {
            let EventKind::OperationEnded { kind, droplet, outcome } = &event.kind else {
                continue;
            };
            // One recovery can finish the clones of several scale-ups, also those that had to wait.
            if *kind == Kind::Preempted || (*kind == Kind::Recover && droplet.is_none()) {
                break;
            }
            if outcome.is_done() {
                return context.complete(outcome.text());
            }
        }

        // A deletion can be seen after the next scale-down has started, so only arrivals are certain.
        let arrivals =
            self.details.iter().filter(|it| matches!(it.kind, EventKind::DropletsAdded { .. }));
        arrivals.map(|event| event.text().plain()).collect::<Vec<_>>().join(", ")
    }

    fn wording(&self, context: &Context) -> Wording<'_> {
        if !self.is_record() {
            return self.wording_without_record(context);
        }

        let text = self.event.text();
        let is_work = matches!(self.event.kind, EventKind::Worked { .. });
        if self.is_failed_release() {
            return Wording::new(&self.event, text);
        }
        if let Some(problem) = self.problem() {
            let why = outcome(problem).map_or_else(|| problem.text(), Outcome::text);
            let marked_by = if is_work { &self.event } else { problem };
            return Wording::new(marked_by, advise!("{}: {}", text, why));
        }
        // The operation's own end or a recovery knows more than a record without a good result.
        let is_complete = is_work && self.event.level() == Level::Done;
        let is_release = matches!(self.event.kind, EventKind::Released { .. });
        let extra =
            if is_complete || is_release { String::new() } else { self.last_result(context) };
        Wording { marked_by: &self.event, text, extra }
    }

    fn wording_without_record(&self, context: &Context) -> Wording<'_> {
        let start = &self.event;
        let (EventKind::OperationStarted { kind, reason, .. }, Some(end)) =
            (&start.kind, self.problem().or(self.end()))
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
        if self.tells_start() {
            Wording {
                marked_by: start,
                text: sentence(reason.clone()),
                extra: self.last_result(context),
            }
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

    /// Returns the row's time, symbol and text in at most `width` columns, and notes that its events
    /// are in sight.
    pub fn line(&self, context: &Context, width: u16) -> Line<'static> {
        let theme = context.theme();
        context.targets.borrow_mut().events.extend(self.events().map(|event| event.id));
        let Wording { marked_by, mut text, extra } = self.wording(context);
        let mut line = self.prefix(marked_by, context);

        let count =
            if self.event.count > 1 { format!(" ×{}", self.event.count) } else { String::new() };
        let free_width = usize::from(width).saturating_sub(line.width() + count.width());
        // The reason of a scaling matters more than the names of its droplets.
        if let EventKind::Scaled(record) = &self.event.kind
            && self.problem().is_none()
            && text.plain().width() > free_width
        {
            text = record.to_string().into();
        }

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
        let last = self.problem().unwrap_or(&self.event);
        let has_failed =
            matches!(outcome(last), Some(Outcome::Failed(_))) || self.is_failed_release();
        if !has_failed || self.event.count > 1 {
            return None;
        }

        let theme = context.theme();
        let Wording { marked_by, text, .. } = self.wording(context);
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
        EventKind::Scaled(ScalingRecord { from, to, .. })
        | EventKind::ServingChanged { from, to } => {
            (if to > from { "▲" } else { "▼" }, theme.capacity)
        }
        _ => theme.level(event.level()),
    }
}

/// Puts the rows of each incident below its heading. Its steps replace the findings that say the
/// same, but the row of a release replaces the step for its start.
pub fn fold(rows: Vec<EventRow>, incidents: &[Incident]) -> Vec<EventRow> {
    let releases = rows.iter().filter(|row| matches!(row.event.kind, EventKind::Released { .. }));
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
