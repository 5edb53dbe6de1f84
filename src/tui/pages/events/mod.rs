//! The page of events. It lists everything that happened, newest first, below charts of the traffic
//! and the droplets in the same period. It opens on the last incident, and the charts' cursor and
//! the selected event move together.

mod headline;
mod recorded;
mod rows;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Padding, Paragraph};
use serde_json::json;

use self::headline::headline;
use self::recorded::{all_events, all_rows, last_rows};
use self::rows::{EventRow, Place, fold};
use crate::config::keymap::{KeyAction, PageName};
use crate::control::recording::restore_advice;
use crate::control::recording::{Incident, Playback};
use crate::control::worker::Event;
use crate::model::cluster::{Advice, DropletId};
use crate::model::findings::Level;
use crate::tui::export::report::markdown;
use crate::tui::export::{Records, Report};
use crate::tui::overlays::{EventDetails, Filter};
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::{
    RowSelection, Timeline, draw_moment, draw_notes, draw_placeholder, note, panel, sample_near,
    wrap,
};

use crate::util::amount::plural;
use crate::util::text::contains_ignoring_case;

#[derive(Default)]
pub struct EventsPage {
    selection: RowSelection,
    timeline: Timeline,
    /// Whether the user has moved the selection. Until then, the page shows the last incident.
    has_moved: bool,
    /// A week has thousands of rows, which only change with the state, the recording or the filter.
    cache: RefCell<Option<CachedRows>>,
}

/// Rows, and what they were made from.
struct CachedRows {
    rows: Rc<[EventRow]>,
    generation: u64,
    replay: Option<Arc<Playback>>,
    filter: String,
}

impl CachedRows {
    fn new(context: &Context) -> Self {
        let mut rows = all_rows(context);
        if context.filter.trim().is_empty() {
            rows = fold(rows, incidents(context));
        } else {
            rows.retain(|row| row.events().any(|event| matches(event, context)));
        }

        Self {
            rows: rows.into(),
            generation: context.state.generation,
            replay: context.recorded.map(|past| Arc::clone(&past.replay)),
            filter: context.filter.to_owned(),
        }
    }

    fn is_current(&self, context: &Context) -> bool {
        let replay = context.recorded.map(|past| Arc::as_ptr(&past.replay));
        self.generation == context.state.generation
            && self.replay.as_ref().map(Arc::as_ptr) == replay
            && self.filter == context.filter
    }
}

/// What one line of the list shows of its row.
enum RowPart {
    Whole,
    First(Line<'static>),
    Second(Line<'static>),
}

/// The minimum page height at which the timeline is shown.
const MIN_HEIGHT: u16 = 15;
const TALL: u16 = 32;

const MIN_HEIGHT_WITH_BORDER: u16 = 7;

/// On a narrower page, the headline of an incident gets three rows.
const MIN_WIDTH_WITH_TWO_ROWS: u16 = 100;

/// From this width on, a droplet is shown beside the events.
const WIDE: u16 = 110;

const NO_EVENTS: &str = "Nothing has happened since the start";

/// Other pages show a few events, and look through this many recorded ones for each frame.
const RECENT_EVENTS: usize = 100;

/// Returns the last events of some kind in one line each, the newest first.
pub fn last_event_lines(
    context: &Context,
    (width, count): (u16, u16),
    is_shown: impl Fn(&Event) -> bool,
) -> Vec<Line<'static>> {
    let rows = last_rows(context, RECENT_EVENTS, |_| true);
    rows.iter()
        .filter(|row| is_shown(&row.event))
        .take(count.into())
        .map(|row| row.line(context, width))
        .collect()
}

/// Draws the last events of some kind, in a panel if there is room for its border.
pub fn draw_last_events(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    is_shown: impl Fn(&Event) -> bool,
) {
    let has_border = area.height >= MIN_HEIGHT_WITH_BORDER;
    let block = if has_border {
        panel(context.theme(), "Events".bold())
    } else {
        Block::new().padding(Padding::horizontal(1))
    };

    let inner = block.inner(area);
    let is_empty = Cell::new(true);
    let all = last_rows(context, RECENT_EVENTS, |event| {
        is_empty.set(false);
        is_shown(event)
    });
    let rows = collapse_incidents(all, inner.height.into(), context);

    let mut lines = Vec::new();
    for row in rows.iter().take(inner.height.into()) {
        // In a panel too low for a border, each event is cut to one row, so that several fit.
        let may_wrap = has_border && row.end().is_none();
        let uncut = row.line_without_author(context, u16::MAX);
        if may_wrap && uncut.width() > inner.width.into() {
            lines.extend(wrap(&uncut, inner.width));
        } else {
            lines.push(row.line(context, inner.width));
        }
    }
    if is_empty.get() && lines.is_empty() {
        lines.push(Line::styled(NO_EVENTS, context.theme().label));
    }
    frame.render_widget(Paragraph::new(lines).block(block), area);
}

/// Shrinks each incident that has ended to its title. One that goes on keeps its rows.
fn collapse_incidents(rows: Vec<EventRow>, max_rows: usize, context: &Context) -> Vec<EventRow> {
    let all = incidents(context);
    let ended = &all[..all.iter().rposition(|it| !it.is_ongoing).map_or(0, |last| last + 1)];
    // Each title takes a row, so older incidents cannot be visible.
    let newest = &ended[ended.len().saturating_sub(max_rows)..];
    let folded = fold(rows, newest);
    folded.into_iter().filter(|row| !matches!(row.place, Place::Within(_))).collect()
}

fn incidents<'a>(context: &Context<'a>) -> &'a [Incident] {
    context.recorded.map_or(&[], |past| &past.incidents)
}

fn matches(event: &Event, context: &Context) -> bool {
    let wanted = context.filter.trim().to_lowercase();
    wanted.is_empty() || contains_ignoring_case(&event.text().plain(), &wanted)
}

/// Returns the moment that shows a row best.
fn moment_of(row: &EventRow, context: &Context) -> Timestamp {
    match row.place {
        Place::Heading(index) => {
            incidents(context).get(index).map_or(row.event.at, |incident| incident.worst_at)
        }
        Place::Alone | Place::Within(_) => row.at(),
    }
}

impl EventsPage {
    /// Starts at the cursor, if there is one.
    pub fn new(context: &Context) -> Self {
        let mut page = Self::default();
        if context.settings.cursor.is_some() {
            page.move_cursor(context.settings.cursor, &Context { filter: "", ..*context });
        }
        page
    }

    fn rows(&self, context: &Context) -> Rc<[EventRow]> {
        if let Some(cached) = &*self.cache.borrow()
            && cached.is_current(context)
        {
            return Rc::clone(&cached.rows);
        }

        let fresh = CachedRows::new(context);
        let rows = Rc::clone(&fresh.rows);
        self.cache.replace(Some(fresh));
        rows
    }

    fn selected(&self, context: &Context) -> Option<EventRow> {
        if let Some(heading) = self.opening_incident(context) {
            return Some(heading);
        }
        self.rows(context).iter().find(|row| Some(row.event.id) == self.selection.id()).cloned()
    }

    /// Returns the heading of the last incident, until the user moves away from it.
    fn opening_incident(&self, context: &Context) -> Option<EventRow> {
        if self.has_moved {
            return None;
        }
        self.rows(context).iter().find(|row| matches!(row.place, Place::Heading(_))).cloned()
    }

    /// Selects the last incident, with as many of its rows on the screen as fit, or else the newest row.
    fn show_last_incident(&mut self, context: &Context, ids: &[u64], height: u16) {
        let Some(heading) = self.opening_incident(context) else {
            // Otherwise new rows would appear above the screen of a page that nobody touches.
            if !self.has_moved
                && let Some(newest) = ids.first()
            {
                self.selection.select(*newest);
            }
            return;
        };
        // Selecting the incident's last row first scrolls that row into view.
        if let Some(last) =
            self.rows(context).iter().rfind(|row| row.incident() == heading.incident())
        {
            self.selection.select(last.event.id);
            self.selection.visible_rows(ids, height.into());
        }
        self.selection.select(heading.event.id);
    }

    /// Returns the moment that is shown, unless that is the present.
    fn cursor(&self, context: &Context) -> Option<Timestamp> {
        if let Some(cursor) = context.settings.cursor {
            return Some(cursor);
        }
        self.opening_incident(context).map(|heading| moment_of(&heading, context))
    }

    /// Moves the cursor, and selects the last event before it.
    fn move_cursor(&mut self, cursor: Option<Timestamp>, context: &Context) -> Vec<Effect> {
        self.has_moved = true;
        let rows = self.rows(context);
        let earlier =
            rows.iter().rev().filter(|row| cursor.is_none_or(|at| moment_of(row, context) <= at));
        // Of those with the same time, this is the highest one in the list.
        if let Some(row) = earlier.max_by_key(|row| moment_of(row, context)) {
            self.selection.select(row.event.id);
        }
        vec![Effect::SetCursor(cursor)]
    }

    fn follow_selection(&mut self, context: &Context) -> Vec<Effect> {
        self.has_moved = true;
        vec![Effect::SetCursor(self.selected(context).map(|row| moment_of(&row, context)))]
    }

    /// Returns the incident of the selected row, or else the last one.
    fn incident<'a>(&self, context: &Context<'a>) -> Option<&'a Incident> {
        let index = self.selected(context).and_then(|row| row.incident());
        index.and_then(|index| incidents(context).get(index)).or(incidents(context).last())
    }

    /// Returns true while the incident lasts, or visitors suffer from one that is not recorded yet.
    fn has_present_trouble(&self, context: &Context) -> bool {
        context.harm().is_some() || self.incident(context).is_some_and(|it| it.is_ongoing)
    }

    /// Returns the droplet that is worth a panel at the cursor, and that moment.
    fn subject(&self, context: &Context) -> Option<(DropletId, Timestamp)> {
        let past = context.recorded?;
        let at = self.cursor(context)?;

        // The droplets of the selected row come first, if anything was recorded of them.
        let mut candidates = Vec::new();
        if let Some(row) = self.selected(context) {
            if moment_of(&row, context) == at {
                candidates.extend(row.droplet());
            }
            if let Some(index) = row.incident()
                && let Some(incident) = past.incidents.get(index)
            {
                candidates.extend(incident.droplets.iter().copied());
            }
        }
        for id in candidates {
            if sample_near(past, at, Some(id)).is_some() || past.final_logs(id).is_some() {
                return Some((id, at));
            }
        }

        // A sample from before an incident says nothing about that incident.
        let (busiest, sample) = sample_near(past, at, None)?;
        let since_sample = sample.second + 1..=at.as_second();
        let is_outdated = past.incidents.iter().any(|it| since_sample.contains(&it.at.as_second()));
        if is_outdated { None } else { Some((busiest, at)) }
    }

    /// Returns the droplet whose final logs stand for the incident on which the page has opened.
    /// While anything is still wrong, the logs of the present matter more.
    fn kept_droplet(&self, context: &Context) -> Option<DropletId> {
        self.opening_incident(context)?;
        let problems = context.problems();
        let has_suspect =
            problems.iter().any(|it| it.droplet.is_some() && it.level >= Level::Warning);
        if has_suspect || self.has_present_trouble(context) {
            return None;
        }
        let (id, _) = self.subject(context)?;
        context.final_logs(id).map(|_| id)
    }

    /// Returns the effect that plays the recorded sample at the cursor.
    fn play(&self, context: &Context) -> Option<Effect> {
        let (droplet, at) = self.subject(context)?;
        let (_, sample) = sample_near(context.recorded?, at, Some(droplet))?;
        Some(Effect::Play(sample.second, Some(droplet)))
    }

    /// Draws all but the list of events, and returns its area.
    fn draw_around(&mut self, frame: &mut Frame, area: Rect, context: &Context) -> Rect {
        let text = headline(context, self.incident(context));
        let rows = if area.width >= MIN_WIDTH_WITH_TWO_ROWS { 2 } else { 3 };
        let rest = draw_notes(frame, area, context, rows, &text);

        let cursor = self.cursor(context);
        self.timeline.show(context, self.shown_moment(context));
        let max_timeline_height = Self::max_timeline_height(area.height, rows);
        let heights = [
            Constraint::Length(self.timeline.height(context, max_timeline_height)),
            Constraint::Fill(1),
        ];
        let [timeline, below] = Layout::vertical(heights).areas(rest);

        let subject = self.subject(context);
        let marked = match subject {
            Some((id, _)) => Some(id),
            None if cursor.is_some() => self.selected(context).and_then(|row| row.droplet()),
            None => None,
        };
        self.timeline.draw(frame, timeline, context, marked);

        let (Some(past), Some(subject)) = (context.recorded, subject) else { return below };
        let Some(layout) = Self::layout_with_panel(area) else { return below };
        let [list, panel] = layout.areas(below);
        draw_moment(frame, panel, context, past, subject);
        list
    }

    /// Draws the visible part of the list, in which a row can take two lines.
    fn draw_rows(&mut self, frame: &mut Frame, area: Rect, context: &Context, rows: &[EventRow]) {
        let mut lines = Vec::with_capacity(rows.len());
        for row in rows {
            match row.wrapped_failure(context, area.width) {
                Some([first, second]) => {
                    lines.push((row, RowPart::First(first)));
                    lines.push((row, RowPart::Second(second)));
                }
                None => lines.push((row, RowPart::Whole)),
            }
        }
        let ids: Vec<u64> = lines.iter().map(|(row, _)| row.event.id).collect();

        self.show_last_incident(context, &ids, area.height);
        for (place, index) in self.selection.place(frame, area, context, &ids) {
            let (row, part) = &lines[index];
            // This also notes that the events of the row are in sight.
            let whole = row.line(context, place.width);
            let line = match part {
                RowPart::First(first) if place.bottom() < area.bottom() => first,
                RowPart::Second(second) => second,
                // On the last line of the list, an ellipsis shows that a wrapped row goes on.
                RowPart::Whole | RowPart::First(_) => &whole,
            };
            frame.render_widget(line, place);
            if self.selection.id() == Some(row.event.id) {
                frame.buffer_mut().set_style(place, context.theme().selected);
            }
        }
    }

    /// The timeline may take a little more than half of the rows below the headline.
    fn max_timeline_height(page_height: u16, headline_height: u16) -> u16 {
        if page_height < MIN_HEIGHT { 0 } else { (page_height - headline_height) * 9 / 16 }
    }

    /// Returns the layout of the list and the panel of a moment, if the page has room for both.
    fn layout_with_panel(page: Rect) -> Option<Layout> {
        if page.width >= WIDE {
            Some(Layout::horizontal([Constraint::Fill(4), Constraint::Fill(3)]))
        } else if page.height >= TALL {
            Some(Layout::vertical([Constraint::Fill(1); 2]))
        } else {
            None
        }
    }

    fn open_selected(&self, context: &Context) -> Vec<Effect> {
        let Some(row) = self.selected(context) else { return Vec::new() };
        let details = match row.place {
            Place::Heading(index) => {
                let Some(incident) = incidents(context).get(index) else { return Vec::new() };
                let [from, to] = incident.period.map(Timestamp::as_second);
                let events = all_events(context)
                    .into_iter()
                    .rev()
                    .filter(|event| (from..=to + 1).contains(&event.at.as_second()));
                EventDetails::of_incident(
                    row.event,
                    restore_advice(&incident.headline()),
                    events.collect(),
                )
            }
            Place::Alone | Place::Within(_) => EventDetails::new(row.event, row.details),
        };
        vec![Effect::overlay(details)]
    }
}

impl View for EventsPage {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        let droplet = self.kept_droplet(context).or(self.log_scope(context).droplet);
        let has_final_logs = droplet.is_some_and(|id| context.final_logs(id).is_some());
        let mut hints = vec![
            (KeyAction::Logs, if has_final_logs { "final logs" } else { KeyAction::Logs.label() }),
            (KeyAction::Open, "details"),
            KeyAction::Export.hint(),
            (KeyAction::Left, "earlier"),
            KeyAction::ShorterRange.hint(),
            KeyAction::LongerRange.hint(),
            KeyAction::Filter.hint(),
            KeyAction::Copy.hint(),
        ];
        if self.play(context).is_some() {
            hints.insert(0, (KeyAction::Page(PageName::Live), "replay live"));
        }
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let ids: Vec<u64> = self.rows(context).iter().map(|row| row.event.id).collect();
        if let Some(row) = self.selected(context) {
            self.selection.select(row.event.id);
        }
        self.selection.update(&ids);

        match action {
            KeyAction::Open => Some(self.open_selected(context)),
            // Without a recorded moment, the key opens the present.
            KeyAction::Page(PageName::Live) => self.play(context).map(|effect| vec![effect]),
            KeyAction::Logs => {
                let droplet = Some(self.kept_droplet(context)?);
                Some(vec![Effect::ShowLogs(LogScope { droplet, ..LogScope::default() })])
            }
            KeyAction::Filter => Some(vec![Effect::overlay(Filter::new(context))]),
            KeyAction::Left | KeyAction::Right => {
                let cursor =
                    self.timeline.moved(self.cursor(context), action == KeyAction::Right, context);
                let worst = cursor.map(|at| self.timeline.worst_near(at, context));
                Some(self.move_cursor(worst, context))
            }
            _ => {
                let has_moved = self.selection.handle_key(action, &ids);
                if has_moved { Some(self.follow_selection(context)) } else { None }
            }
        }
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(id) if self.selection.select(id) => self.open_selected(context),
            Target::Row(_) => self.follow_selection(context),
            Target::Time(at) => {
                self.move_cursor(Some(self.timeline.worst_near(at, context)), context)
            }
            _ => Vec::new(),
        }
    }

    fn log_scope(&self, context: &Context) -> LogScope {
        let at_cursor = LogScope { moment: context.settings.cursor, ..LogScope::default() };
        // The row on which the page has opened is not the person's choice.
        if !self.has_moved && context.filter.is_empty() {
            return at_cursor;
        }
        let Some(row) = self.selected(context) else { return at_cursor };
        let moment = moment_of(&row, context);
        let is_between_events = context.settings.cursor.is_some_and(|at| at != moment);
        if is_between_events {
            return at_cursor;
        }

        let mut droplet = row.droplet();
        if droplet.is_none()
            && let Some((shown, _)) = self.subject(context)
            && context.final_logs(shown).is_some()
        {
            droplet = Some(shown);
        }
        LogScope { droplet, moment: Some(moment), ..LogScope::default() }
    }

    fn shown_moment(&self, context: &Context) -> Option<Timestamp> {
        // While trouble lasts, its worst moment would only repeat the present.
        if self.has_present_trouble(context) {
            context.settings.cursor
        } else {
            self.cursor(context)
        }
    }

    fn moment(&self, context: &Context) -> Option<Timestamp> {
        self.cursor(context)
    }

    fn report(&self, context: &Context) -> Option<Report> {
        let rows: Vec<Event> = all_rows(context).iter().map(|row| row.summary(context)).collect();
        let text = markdown(context, self.timeline.period(context), self.incident(context), &rows);
        let is_of_incident = self.selected(context).is_some_and(|row| row.incident().is_some());
        Some(Report { text, is_of_incident })
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        let Some(row) = self.selected(context) else { return Vec::new() };
        let text = match (row.place, self.incident(context)) {
            (Place::Heading(_), Some(incident)) => restore_advice(&incident.headline()),
            _ => Advice::join(row.events().map(Event::text), ". "),
        };
        vec![("event", text.with_flags(&context.command_flags()).plain())]
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let row = |event: Event| {
            vec![json!(event.at), json!(event.level()), json!(event.text()), json!(event.count)]
        };
        let events = all_events(context).into_iter().filter(|event| matches(event, context));
        Some(("events".to_owned(), Records::new(["at", "level", "text", "count"], events.map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        let rows = self.rows(context);
        let area = self.draw_around(frame, area, context);

        let filter = context.filter.trim();
        let title = if filter.is_empty() {
            "Events".to_owned()
        } else {
            format!("Events matching {filter:?}")
        };
        let count = match incidents(context).len() {
            _ if context.is_loading_past() => "loading".to_owned(),
            count @ 1.. if filter.is_empty() => plural(count, "incident"),
            _ => rows.len().to_string(),
        };
        let block = panel(theme, title.bold()).title(note(Span::styled(count, theme.label)));
        let inner = block.inner(area);
        frame.render_widget(block, area);

        self.draw_rows(frame, inner, context, &rows);
        if rows.is_empty() && !context.is_loading_past() {
            let text = if filter.is_empty() { NO_EVENTS } else { "No event matches the filter" };
            draw_placeholder(frame, inner, theme, text);
        }
    }
}
