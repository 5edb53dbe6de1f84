//! Everything that happened, the newest first, below the traffic and the droplets of the same time.
//! It opens on the last incident. The selected event and the cursor move together.

mod headline;
mod recorded;
mod rows;

use std::cell::RefCell;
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
use self::recorded::{all_events, last_events};
use self::rows::{EventRow, Place, fold, join_operations};
use crate::config::keymap::KeyAction;
use crate::control::recording::{Incident, Playback};
use crate::control::worker::Event;
use crate::model::cluster::{DropletId, plural};
use crate::tui::export::Records;
use crate::tui::overlays::{EventDetails, Filter};
use crate::tui::report::markdown;
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::{
    RowSelection, Timeline, draw_moment, indented, note, panel, rows_of, sample_near, wrap,
};
use crate::util::text::{add_flags, contains_ignoring_case};

#[derive(Default)]
pub struct EventsPage {
    selection: RowSelection,
    timeline: Timeline,
    /// Until then, the page stays on the last incident. The other tabs get no cursor from that.
    has_moved: bool,
    /// A week has thousands of rows, which only change with the state, the recording or the filter.
    cache: RefCell<Option<(Source, Rc<[EventRow]>)>>,
}

/// What rows are made from.
struct Source {
    generation: u64,
    replay: Option<Arc<Playback>>,
    filter: String,
}

/// From this height on, there is room for the timeline, and from this one on for a droplet below
/// the events.
const MIN_HEIGHT: u16 = 17;
const TALL: u16 = 32;

const MIN_HEIGHT_WITH_BORDER: u16 = 7;
const MAX_HEADLINE_ROWS: u16 = 4;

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
    let rows = join_operations(last_events(context, RECENT_EVENTS));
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
    let (inner, events) = (block.inner(area), last_events(context, RECENT_EVENTS));
    let is_empty = events.is_empty();
    let mut rows = join_operations(events.into_iter().filter(is_shown));
    // While an incident goes on, its rows are the news. Afterwards, its title is enough.
    if let Some(last) = incidents(context).iter().rfind(|incident| !incident.is_ongoing) {
        rows = fold(rows, std::slice::from_ref(last));
        rows.retain(|row| !matches!(row.place, Place::Within(_)));
    }
    let line = |row: &EventRow| {
        // A few rows are better spent on several events than on one.
        let may_wrap = has_border && row.end.is_none();
        wrap(&row.line(context, if may_wrap { u16::MAX } else { inner.width }), inner.width)
    };
    let mut lines: Vec<Line> = rows.iter().take(inner.height.into()).flat_map(line).collect();
    if is_empty && lines.is_empty() {
        lines.push(Line::styled(NO_EVENTS, context.theme().label));
    }
    frame.render_widget(Paragraph::new(lines).block(block), area);
}

fn incidents<'a>(context: &Context<'a>) -> &'a [Incident] {
    context.recorded.map_or(&[], |past| &past.incidents)
}

fn matches(event: &Event, context: &Context) -> bool {
    let wanted = context.filter.trim().to_lowercase();
    wanted.is_empty() || contains_ignoring_case(&event.text(), &wanted)
}

/// Returns the moment that shows a row best.
fn moment_of(row: &EventRow, context: &Context) -> Timestamp {
    match row.place {
        Place::Heading(index) => {
            incidents(context).get(index).map_or(row.event.at, |incident| incident.worst_at)
        }
        Place::Alone | Place::Within(_) => row.event.at,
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
        let (generation, replay) =
            (context.state.generation, context.recorded.map(|past| &past.replay));
        let is_current = |source: &Source| {
            (source.generation, source.replay.as_ref().map(Arc::as_ptr), &*source.filter)
                == (generation, replay.map(Arc::as_ptr), context.filter)
        };
        let mut cache = self.cache.borrow_mut();
        cache.take_if(|(source, _)| !is_current(source));
        let (_, rows) = cache.get_or_insert_with(|| {
            let mut rows = join_operations(all_events(context));
            if context.filter.trim().is_empty() {
                rows = fold(rows, incidents(context));
            } else {
                rows.retain(|row| row.events().any(|event| matches(event, context)));
            }
            (
                Source { generation, replay: replay.cloned(), filter: context.filter.to_owned() },
                rows.into(),
            )
        });
        Rc::clone(rows)
    }

    fn selected(&self, context: &Context) -> Option<EventRow> {
        let rows = self.rows(context);
        let last_incident =
            rows.iter().find(|row| !self.has_moved && matches!(row.place, Place::Heading(_)));
        last_incident
            .or_else(|| rows.iter().find(|row| Some(row.event.id) == self.selection.id()))
            .cloned()
    }

    /// Selects the last incident, with as many of its rows on the screen as fit.
    fn show_last_incident(&mut self, context: &Context, ids: &[u64], height: u16) {
        let Some(heading) =
            self.selected(context).filter(|row| !self.has_moved && row.incident().is_some())
        else {
            return;
        };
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
        let opened =
            || self.selected(context).filter(|row| !self.has_moved && row.incident().is_some());
        context.settings.cursor.or_else(|| Some(moment_of(&opened()?, context)))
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

    /// Returns the droplet that is worth a panel at the cursor, and that moment.
    fn subject(&self, context: &Context) -> Option<(DropletId, Timestamp)> {
        let (past, at, row) = (context.recorded?, self.cursor(context)?, self.selected(context));
        let named =
            row.as_ref().filter(|row| moment_of(row, context) == at).and_then(EventRow::droplet);
        let suspects = row
            .and_then(|row| incidents(context).get(row.incident()?))
            .into_iter()
            .flat_map(|it| &it.droplets);
        let has_record = |id: &DropletId| {
            sample_near(past, at, Some(*id)).is_some() || past.final_logs(*id).is_some()
        };
        let busiest = || Some(sample_near(past, at, None)?.0);
        Some((named.into_iter().chain(suspects.copied()).find(has_record).or_else(busiest)?, at))
    }

    /// Returns the effect that plays the recorded sample at the cursor.
    fn play(&self, context: &Context) -> Option<Effect> {
        let (droplet, at) = self.subject(context)?;
        Some(Effect::Play(
            sample_near(context.recorded?, at, Some(droplet))?.1.second,
            Some(droplet),
        ))
    }

    /// Draws all but the list of events, and returns its area.
    fn draw_around(&mut self, frame: &mut Frame, area: Rect, context: &Context) -> Rect {
        let text =
            headline(context, self.incident(context)).map(|line| wrap(&line, indented(area).width));
        let (text, subject) = (text.unwrap_or_default(), self.subject(context));
        let rows = rows_of(&text).min(MAX_HEADLINE_ROWS);
        self.timeline.show(context, self.cursor(context));
        let room = if area.height < MIN_HEIGHT { 0 } else { (area.height - rows) * 9 / 16 };
        let heights = [
            Constraint::Length(rows),
            Constraint::Length(self.timeline.height(context, room)),
            Constraint::Fill(1),
        ];
        let [top, timeline, below] = Layout::vertical(heights).areas(area);
        frame.render_widget(Paragraph::new(text), indented(top));
        let marked = subject.map(|(id, _)| id).or_else(|| {
            self.selected(context)?.droplet().filter(|_| self.cursor(context).is_some())
        });
        self.timeline.draw(frame, timeline, context, marked);
        let Some((past, subject)) = context.recorded.zip(subject) else { return below };
        let [list, panel] = match area {
            _ if area.width >= WIDE => {
                Layout::horizontal([Constraint::Fill(4), Constraint::Fill(3)]).areas(below)
            }
            _ if area.height >= TALL => Layout::vertical([Constraint::Fill(1); 2]).areas(below),
            _ => return below,
        };
        draw_moment(frame, panel, context, past, subject);
        list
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
                    .filter(|it| (from..=to + 1).contains(&it.at.as_second()));
                EventDetails::of_incident(row.event, incident.headline(), events.collect())
            }
            Place::Alone | Place::Within(_) => EventDetails::new(row.event, row.end),
        };
        vec![Effect::Show(Box::new(details))]
    }
}

impl View for EventsPage {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        let play = self.play(context).map(|_| (KeyAction::Page("live"), "replay"));
        let is_kept =
            self.log_scope(context).droplet.is_some_and(|id| context.kept_lines(id).is_some());
        let usual = [
            (KeyAction::Logs, if is_kept { "final logs" } else { "logs" }),
            (KeyAction::Open, "details"),
            (KeyAction::Left, "earlier"),
            (KeyAction::ShorterRange, ""),
            (KeyAction::LongerRange, "zoom"),
            (KeyAction::Export, "save"),
            (KeyAction::Filter, "filter"),
            (KeyAction::Copy, "copy"),
        ];
        play.into_iter().chain(usual).collect()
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
            KeyAction::Page("live") => self.play(context).map(|effect| vec![effect]),
            KeyAction::Filter => Some(vec![Effect::Show(Box::new(Filter::new(context)))]),
            KeyAction::Left | KeyAction::Right => {
                let cursor =
                    self.timeline.moved(self.cursor(context), action == KeyAction::Right, context);
                Some(self.move_cursor(cursor, context))
            }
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
        let row = self
            .selected(context)
            .filter(|row| context.settings.cursor.is_none_or(|at| at == moment_of(row, context)));
        let Some(row) = row else {
            return LogScope { moment: context.settings.cursor, ..LogScope::default() };
        };
        let shown = || {
            self.subject(context).map(|(id, _)| id).filter(|id| context.kept_lines(*id).is_some())
        };
        LogScope {
            droplet: row.droplet().or_else(shown),
            moment: Some(moment_of(&row, context)),
            ..LogScope::default()
        }
    }

    fn moment(&self, context: &Context) -> Option<Timestamp> {
        self.cursor(context)
    }

    fn report(&self, context: &Context) -> Option<String> {
        Some(markdown(
            context,
            self.timeline.period(context),
            self.incident(context),
            &all_events(context),
        ))
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        let Some(row) = self.selected(context) else { return Vec::new() };
        let text = match (row.place, self.incident(context)) {
            (Place::Heading(_), Some(incident)) => incident.headline(),
            _ => row.events().map(Event::text).collect::<Vec<_>>().join(". "),
        };
        vec![("event", add_flags(&text, &context.command_flags()))]
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let row = |event: Event| {
            vec![json!(event.at), json!(event.level()), json!(event.text()), json!(event.count)]
        };
        let events = all_events(context).into_iter().filter(|event| matches(event, context));
        Some(("events".to_owned(), Records::new(["at", "level", "text", "count"], events.map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let (theme, rows) = (context.theme(), self.rows(context));
        let ids: Vec<u64> = rows.iter().map(|row| row.event.id).collect();
        let area = self.draw_around(frame, area, context);
        let filter = context.filter.trim();
        let title = if filter.is_empty() {
            "Events".to_owned()
        } else {
            format!("Events matching {filter:?}")
        };
        let count = match incidents(context).len() {
            count @ 1.. if filter.is_empty() => plural(count, "incident"),
            _ => rows.len().to_string(),
        };
        let block = panel(theme, title.bold()).title(note(Span::styled(count, theme.label)));
        let inner = block.inner(area);
        frame.render_widget(block, area);
        self.show_last_incident(context, &ids, inner.height);
        for (place, index) in self.selection.place(frame, inner, context, &ids) {
            frame.render_widget(rows[index].line(context, place.width), place);
            if self.selection.id() == Some(ids[index]) {
                frame.buffer_mut().set_style(place, theme.selected);
            }
        }
        if rows.is_empty() {
            let text = if filter.is_empty() { NO_EVENTS } else { "No event matches the filter" };
            frame.render_widget(Line::styled(text, theme.label).centered(), inner);
        }
    }
}
