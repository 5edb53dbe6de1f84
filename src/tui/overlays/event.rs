//! An event, an operation or an incident with its full text.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::text::{Line, Span};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::{Advice, DropletId};
use crate::model::ledger::Length;
use crate::tui::format::{clock, date};
use crate::tui::pages::DropletPage;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{PAGE_ROWS, fact, scrolled, text_overlay};

pub struct EventDetails {
    event: Event,
    title: &'static str,
    text: Advice,
    /// The details of an operation, or all events of an incident.
    related: Vec<Event>,
    scroll: u16,
}

impl EventDetails {
    pub fn new(event: Event, mut details: Vec<Event>) -> Self {
        details.sort_by_key(|detail| detail.at);
        let text = match &event.kind {
            EventKind::Recorded(entry) => entry.describe(Length::Full).into(),
            kind => kind.text(),
        };
        Self { title: "Event", text, event, related: details, scroll: 0 }
    }

    pub fn of_incident(heading: Event, headline: Advice, events: Vec<Event>) -> Self {
        Self { event: heading, title: "Incident", text: headline, related: events, scroll: 0 }
    }

    /// Returns the droplet of the event, if it still exists.
    fn droplet(&self, context: &Context) -> Option<DropletId> {
        let id = match (self.event.kind.droplet(), &self.related[..]) {
            (Some(id), _) => id,
            (None, [end] | [_, end]) => end.kind.droplet()?,
            (None, _) => return None,
        };
        context.current_droplet(id).map(|droplet| droplet.id)
    }

    fn lines(&self, context: &Context) -> Vec<Line<'static>> {
        let theme = context.theme();
        let mut lines = vec![fact(theme, "Time", date(self.event.at, &context.options.zone))];
        if let EventKind::Recorded(entry) = &self.event.kind {
            if let Some(end) = entry.end() {
                lines.push(fact(theme, "Ended", date(end.at, &context.options.zone)));
            }
            lines.push(fact(theme, "By", entry.author()));
        }
        if self.event.count > 1 {
            lines.push(fact(
                theme,
                "Repeated",
                format!("{} times, most recently at this time", self.event.count),
            ));
        }
        if let Some(id) = self.droplet(context)
            && let Some(droplet) = context.current_droplet(id)
        {
            lines.push(fact(theme, "Droplet", format!("{} ({id})", droplet.name)));
        }

        lines.push(Line::default());
        let text = context.complete(&self.text);
        lines.push(Line::from(vec![theme.mark(self.event.level()), text.into()]));

        if !self.related.is_empty() {
            lines.push(Line::default());
        }
        for event in &self.related {
            let time =
                Span::styled(format!("{} ", clock(event.at, &context.options.zone)), theme.label);
            let mut text = context.complete(event.text());
            if matches!(event.kind, EventKind::OperationStarted { .. }) && self.has_counts() {
                text = without_counts(&text);
            }
            lines.push(Line::from(vec![time, text.into()]));
        }
        lines.into_iter().map(|line| context.highlight(line)).collect()
    }

    /// Returns true if the text counts the droplets itself. It counts all of them, while the reason of
    /// a start only counts those that serve.
    fn has_counts(&self) -> bool {
        self.text.plain().contains(" → ")
    }
}

/// Removes a clause such as `6 → 8: `.
fn without_counts(text: &str) -> String {
    let is_number = |word: &str| word.parse::<usize>().is_ok();
    let has_counts = |clause: &&str| {
        clause.split_once(" → ").is_some_and(|(from, to)| is_number(from) && is_number(to))
    };
    text.split(": ").filter(|clause| !has_counts(clause)).collect::<Vec<_>>().join(": ")
}

impl View for EventDetails {
    fn key_context(&self) -> KeyContext {
        KeyContext::List
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        let mut hints = Vec::new();
        if self.droplet(context).is_some() {
            hints.push((KeyAction::Open, "show droplet"));
        }
        hints.push((KeyAction::Back, "close"));
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        if action != KeyAction::Open {
            self.scroll = scrolled(self.scroll, action, PAGE_ROWS)?;
            return Some(Vec::new());
        }
        Some(match self.droplet(context) {
            Some(id) => vec![Effect::Close, Effect::Open(Box::new(DropletPage::new(id)))],
            None => vec![Effect::Close],
        })
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        text_overlay(frame, area, context, self.title, &self.lines(context), &mut self.scroll);
    }
}
