//! Everything that happened, the newest first, below charts and droplets of the same time. The selected event and the cursor move together.

mod recorded;

use std::borrow::Cow;

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Padding, Paragraph};
use recorded::{all_events, subject};
use serde_json::json;

use crate::config::keymap::KeyAction;
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::{DropletId, Metric, ScalingRecord};
use crate::model::policy::ScalingAction;
use crate::tui::export::Records;
use crate::tui::format::{clock_or_day, fit};
use crate::tui::overlays::{EventDetails, Filter};
use crate::tui::report::markdown;
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::{
    ChartSubject, Charts, RowSelection, TimeCursor, draw_lanes, draw_moment, note, panel, sample_near, value,
    visible_lanes, wrap,
};
use crate::util::text::{add_flags, contains_ignoring_case};

pub struct EventsPage {
    selection: RowSelection,
    cursor: TimeCursor,
}

/// From this height on, there is room for charts.
const MIN_HEIGHT: u16 = 20;

/// The rows of a chart at least.
const CHART: u16 = 6;

const MIN_HEIGHT_WITH_BORDER: u16 = 7;

/// From this width on, a droplet is shown beside the events.
const WIDE: u16 = 110;

const NO_EVENTS: &str = "Nothing has happened since the start";

/// Returns an event in one line: time, symbol and text.
pub fn event_line(context: &Context, event: &Event, width: u16) -> Line<'static> {
    let theme = context.theme();
    let (symbol, style) = symbol(context, event);
    let count = if event.count > 1 { format!(" ×{}", event.count) } else { String::new() };
    let room = usize::from(width).saturating_sub(11 + count.len());
    Line::from(vec![
        Span::styled(format!("{} ", clock_or_day(event.at, context.now, &context.options.zone)), theme.label),
        Span::styled(format!("{symbol} "), style),
        fit(&context.complete(&event.text()), room).into(),
        Span::styled(count, theme.label),
    ])
}

/// Draws the last events of some kind, in a panel if there is room for its border.
pub fn draw_last_events(frame: &mut Frame, area: Rect, context: &Context, is_shown: impl Fn(&Event) -> bool) {
    let has_border = area.height >= MIN_HEIGHT_WITH_BORDER;
    let block =
        if has_border { panel(context.theme(), "Events".bold()) } else { Block::new().padding(Padding::horizontal(1)) };
    let inner = block.inner(area);
    let events = context.cluster.all_events().filter(|event| is_shown(event)).take(inner.height.into());
    // A few rows are better spent on several events than on one.
    let lines = events.map(|event| event_line(context, &event, if has_border { u16::MAX } else { inner.width }));
    let mut lines: Vec<Line> = lines.flat_map(|line| wrap(&line, inner.width)).collect();
    if context.cluster.all_events().next().is_none() {
        lines.push(Line::styled(NO_EVENTS, context.theme().label));
    }
    frame.render_widget(Paragraph::new(lines).block(block), area);
}

/// Scaling has its own symbols, so that it stands out.
fn symbol(context: &Context, event: &Event) -> (&'static str, Style) {
    let theme = context.theme();
    match &event.kind {
        EventKind::OperationStarted { kind, .. } if kind.direction == ScalingAction::Up => ("▲", theme.capacity),
        EventKind::OperationStarted { kind, .. } if kind.direction == ScalingAction::Down => ("▼", theme.capacity),
        EventKind::Scaled(ScalingRecord { from, to, .. }) | EventKind::ServingChanged { from, to } => {
            (if to > from { "▲" } else { "▼" }, theme.capacity)
        }
        _ => theme.level(event.level()),
    }
}

fn matching<'a>(context: &'a Context) -> impl Iterator<Item = Cow<'a, Event>> {
    let wanted = context.filter.trim().to_lowercase();
    all_events(context)
        .into_iter()
        .filter(move |event| wanted.is_empty() || contains_ignoring_case(&event.text(), &wanted))
}

impl EventsPage {
    /// Starts at the cursor.
    pub fn new(context: &Context) -> Self {
        let mut page = Self { selection: RowSelection::default(), cursor: TimeCursor::default() };
        if context.settings.cursor.is_some() {
            page.move_cursor(context.settings.cursor, &Context { filter: "", ..*context });
        }
        page
    }

    fn selected<'a>(&self, context: &'a Context) -> Option<Cow<'a, Event>> {
        all_events(context).into_iter().find(|event| Some(event.id) == self.selection.id())
    }

    /// Moves the cursor, and selects the last event before it.
    fn move_cursor(&mut self, cursor: Option<Timestamp>, context: &Context) -> Vec<Effect> {
        if let Some(event) = matching(context).find(|event| cursor.is_none_or(|at| event.at <= at)) {
            self.selection.select(event.id);
        }
        vec![Effect::SetCursor(cursor)]
    }

    fn follow_selection(&self, context: &Context) -> Vec<Effect> {
        vec![Effect::SetCursor(self.selected(context).map(|event| event.at))]
    }

    /// Draws what DigitalOcean keeps when droplets are deleted: their number, and the metrics of the load balancer.
    fn draw_charts(&mut self, frame: &mut Frame, area: Rect, context: &Context, has_lanes: bool) {
        let is_known = |metric: &Metric| value::series(context.cluster, *metric, None).is_some();
        let metrics = [Metric::Errors, Metric::ResponseTime, Metric::Cpu].into_iter().filter(is_known).take(2);
        let droplets = (!has_lanes).then_some(ChartSubject::Droplets);
        let subjects =
            ChartSubject::traffic(context).into_iter().chain(droplets).chain(metrics.map(ChartSubject::Metric));
        let rows = if has_lanes { CHART - 1 } else { CHART };
        let subjects: Vec<ChartSubject> = subjects.take((area.height / rows).into()).collect();
        let places = Layout::vertical(vec![Constraint::Fill(1); subjects.len()]).split(area);
        for (subject, place) in subjects.into_iter().zip(places.iter()) {
            let values = Charts::new(context).draw(frame, *place, subject);
            self.cursor.place(context, values);
        }
    }

    fn subject(&self, context: &Context) -> Option<(Option<DropletId>, Timestamp)> {
        subject(context, self.selected(context).as_deref())
    }

    /// Returns the effect that plays the recorded sample at the cursor.
    fn play(&self, context: &Context) -> Option<Effect> {
        let (droplet, at) = self.subject(context).filter(|_| context.settings.cursor.is_some())?;
        Some(Effect::Play(sample_near(context.recorded?, at, droplet)?.1.second, droplet))
    }

    /// Draws all but the list of events, and returns its area.
    fn draw_around(&mut self, frame: &mut Frame, area: Rect, context: &Context) -> Rect {
        let lanes = context.recorded.map_or(0, |past| visible_lanes(&past.replay, context).len());
        let moment = self.subject(context).and_then(|(droplet, at)| Some((droplet?, at)));
        let is_stacked = moment.is_some() && area.width < WIDE;
        let top = match area.height {
            ..MIN_HEIGHT => 0,
            height if is_stacked => height * 2 / 7,
            height => height * 3 / 5,
        };
        let lanes = if lanes == 0 {
            0
        } else {
            u16::try_from(lanes + 2).unwrap_or(u16::MAX).min(top.saturating_sub(CHART).min(top / 2).max(CHART)).min(top)
        };
        let charts = if top - lanes >= CHART { top - lanes } else { 0 };
        let [charts, lanes, below] =
            Layout::vertical([Constraint::Length(charts), Constraint::Length(lanes), Constraint::Fill(1)]).areas(area);
        self.draw_charts(frame, charts, context, !lanes.is_empty());
        let Some(past) = context.recorded else { return below };
        if !lanes.is_empty() {
            let values = draw_lanes(frame, lanes, context, past, moment.map(|(id, _)| id));
            self.cursor.place(context, values);
        }
        let Some(moment) = moment else { return below };
        let layout = if is_stacked { Layout::vertical } else { Layout::horizontal };
        let [list, panel] = layout([Constraint::Fill(1); 2]).areas(below);
        draw_moment(frame, panel, context, past, moment);
        list
    }

    fn open_selected(&self, context: &Context) -> Vec<Effect> {
        let event = self.selected(context).map(Cow::into_owned);
        event.map(|event| Effect::Show(Box::new(EventDetails::new(event)))).into_iter().collect()
    }
}

impl View for EventsPage {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        let play = self.play(context).map(|_| (KeyAction::Page("live"), "live then"));
        let usual = [
            (KeyAction::Open, "details"),
            (KeyAction::Logs, "logs"),
            (KeyAction::Left, "cursor"),
            (KeyAction::ShorterRange, ""),
            (KeyAction::LongerRange, "time range"),
            (KeyAction::Filter, "filter"),
            (KeyAction::Copy, "copy"),
            (KeyAction::Export, "save"),
        ];
        play.into_iter().chain(usual).collect()
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let ids: Vec<u64> = matching(context).map(|event| event.id).collect();
        self.selection.update(&ids);
        match action {
            KeyAction::Open => Some(self.open_selected(context)),
            // Without a cursor, the key opens the present.
            KeyAction::Page("live") => self.play(context).map(|effect| vec![effect]),
            KeyAction::Filter => Some(vec![Effect::Show(Box::new(Filter::new(context)))]),
            KeyAction::Left | KeyAction::Right => Some(self.move_cursor(self.cursor.moved(action, context), context)),
            _ => self.selection.handle_key(action, &ids).then(|| self.follow_selection(context)),
        }
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(id) if self.selection.select(id) => self.open_selected(context),
            Target::Row(_) => self.follow_selection(context),
            Target::Time(at) => self.move_cursor(Some(at), context),
            _ => Vec::new(),
        }
    }

    fn log_scope(&self, context: &Context) -> LogScope {
        // The cursor can also be between two events.
        match self.selected(context).filter(|event| context.settings.cursor.is_none_or(|at| at == event.at)) {
            Some(event) => LogScope { droplet: event.kind.droplet(), moment: Some(event.at), ..LogScope::default() },
            None => LogScope { moment: context.settings.cursor, ..LogScope::default() },
        }
    }

    fn moment(&self, context: &Context) -> Option<Timestamp> {
        self.subject(context).map(|(_, at)| at)
    }

    fn report(&self, context: &Context) -> Option<String> {
        Some(markdown(context, all_events(context).iter().map(Cow::as_ref)))
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        self.selected(context)
            .map(|event| ("event", add_flags(&event.text(), &context.command_flags())))
            .into_iter()
            .collect()
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let row =
            |event: Cow<Event>| vec![json!(event.at), json!(event.level()), json!(event.text()), json!(event.count)];
        let records = Records::new(["at", "level", "text", "count"], matching(context).map(row));
        Some(("events".to_owned(), records))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        let events: Vec<Cow<Event>> = matching(context).collect();
        let ids: Vec<u64> = events.iter().map(|event| event.id).collect();
        let area = self.draw_around(frame, area, context);
        let filter = context.filter.trim();
        let title = if filter.is_empty() { "Events".to_owned() } else { format!("Events matching {filter:?}") };
        let block = panel(theme, title.bold()).title(note(Span::styled(events.len().to_string(), theme.label)));
        let inner = block.inner(area);
        frame.render_widget(block, area);
        for (row, index) in self.selection.place(frame, inner, context, &ids) {
            frame.render_widget(event_line(context, &events[index], row.width), row);
            if self.selection.id() == Some(ids[index]) {
                frame.buffer_mut().set_style(row, theme.selected);
            }
        }
        if events.is_empty() {
            let text = if filter.is_empty() { NO_EVENTS } else { "No event matches the filter" };
            frame.render_widget(Line::styled(text, theme.label).centered(), inner);
        }
    }
}
