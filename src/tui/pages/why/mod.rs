//! Why the cluster has this many droplets, what would change that, and what autoscaling saves. It
//! also lists all problems.

mod costs;
mod needs;
mod ruler;
mod what_if;

use ratatui::Frame;
use ratatui::buffer::Buffer;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Paragraph, Widget};
use serde_json::json;

use super::events::last_event_lines;
use crate::config::keymap::KeyAction;
use crate::control::scaling::Kind;
use crate::control::worker::{Event, EventKind};
use crate::model::findings::Level;
use crate::model::policy::{Rule, ScalingAction};
use crate::tui::export::Records;
use crate::tui::headline::{self, News, Viewpoint, describe_reason};
use crate::tui::overlays::auto_hint;
use crate::tui::status::connection_problem;
use crate::tui::tab::Tab;
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{
    ChartSubject, Charts, PAGE_ROWS, TimeCursor, draw_notes, indented, note, panel, rows_of,
    scrollbar, scrolled, wrap,
};

/// The minimum page width at which two panels with short lines share a row.
const MEDIUM: u16 = 80;
const WIDE: u16 = 110;

/// The border and the padding of a panel.
const AROUND_TEXT: u16 = 4;

/// The minimum height of the chart, in rows.
const MIN_CHART: u16 = 7;
const MIN_HEIGHT_WITH_CHART: u16 = 16;
const MIN_HEIGHT_WITH_TALL_CHART: u16 = 28;

/// On a tall page, the chart takes all but this many rows.
const MAX_PANEL_ROWS: u16 = 26;

/// The columns of the corners, and of the spaces around a panel's title.
const AROUND_TITLE: usize = 4;

const BORDER_ROWS: u16 = 2;
const MIN_CHANGES: u16 = 3;

#[derive(Default)]
pub struct WhyPage {
    scroll: u16,
    cursor: TimeCursor,
}

/// A text with a border. Without lines, it leaves its room to the others.
#[derive(Default)]
struct Panel {
    title: String,
    note: String,
    /// The panel's area within the whole scrollable page. `placed` sets it.
    place: Rect,
    lines: Vec<Line<'static>>,
}

impl Panel {
    fn new(title: &str, lines: Vec<Line<'static>>) -> Self {
        Self { title: title.to_owned(), lines, ..Self::default() }
    }

    /// Wraps the text to a width, and makes the panel as tall as that needs.
    fn placed(self, x: u16, y: u16, width: u16) -> Self {
        let text_width = width.saturating_sub(AROUND_TEXT);
        let lines: Vec<Line> = self.lines.iter().flat_map(|line| wrap(line, text_width)).collect();
        let place = Rect::new(x, y, width, rows_of(&lines).saturating_add(BORDER_ROWS));
        Self { place, lines, ..self }
    }
}

fn chart_subject(context: &Context) -> ChartSubject {
    ChartSubject::traffic(context).unwrap_or(ChartSubject::Droplets)
}

fn problem_list(page: &WhyPage, context: &Context) -> Panel {
    let mut lines = Vec::new();
    if let Some(error) = connection_problem(context.cluster) {
        let symbol = context.theme().mark(Level::Error);
        lines.push(context.highlight(vec![symbol, context.complete(error).into()]));
    }

    let named = headline::named(Viewpoint::of_page(page, Tab::Why, context));
    for news in News::all(context) {
        lines.push(news.line(&news.message, context, |key| named.target(key, page, context)));
    }
    Panel::new("Problems", lines)
}

fn last_changes(context: &Context, count: u16, width: u16) -> Panel {
    let is_change = |event: &Event| match &event.kind {
        EventKind::OperationStarted { kind, .. } => kind.direction() != ScalingAction::NoChange,
        EventKind::Recorded(entry) => {
            entry.task().is_some_and(|task| Kind::from(task).direction() != ScalingAction::NoChange)
        }
        kind => matches!(kind, EventKind::ServingChanged { .. }),
    };
    Panel::new("Last changes", last_event_lines(context, (width, count), is_change))
}

/// Returns the panels below the chart, with their places on a page of any height.
fn arrange(page: &WhyPage, context: &Context, Rect { width, height, .. }: Rect) -> Vec<Panel> {
    let text_width = |width: u16| width.saturating_sub(AROUND_TEXT);
    let half = if width >= WIDE { width * 9 / 16 } else { (width / 2).saturating_sub(1) };
    let mut panels = Vec::new();
    add_row(&mut panels, [problem_list(page, context), Panel::default()], width, width);

    if let Some(decision) = context.cluster.decision() {
        let ruler = ruler::panel(context, decision, text_width(width));
        add_row(&mut panels, [ruler, Panel::default()], width, width);

        let needs = needs::panel(context, decision, text_width(half));
        let fits_half = needs.lines.iter().all(|line| line.width() <= text_width(half).into());
        if width >= MEDIUM && fits_half && context.capacity().is_some() {
            let what_if = what_if::panel(context, text_width(width - half));
            add_row(&mut panels, [needs, what_if], half, width);
        } else {
            let needs = needs::panel(context, decision, text_width(width));
            let what_if = what_if::panel(context, text_width(width));
            add_row(&mut panels, [what_if, needs], width, width);
        }
    }

    let left_width = if width >= WIDE { half } else { width };
    let free_rows = height.saturating_sub(total_height(&panels) + BORDER_ROWS);
    let changes = last_changes(context, free_rows.max(MIN_CHANGES), text_width(left_width));
    add_row(&mut panels, [changes, costs::panel(context)], left_width, width);

    // The last row of panels reaches the end of the page.
    let bottom = total_height(&panels);
    for panel in panels.iter_mut().filter(|panel| panel.place.bottom() == bottom) {
        panel.place.height += height.saturating_sub(bottom);
    }
    panels
}

/// Adds two panels side by side, or one below the other if the left one has the whole width.
fn add_row(panels: &mut Vec<Panel>, [left, right]: [Panel; 2], left_width: u16, width: u16) {
    if left_width == width || left.lines.is_empty() || right.lines.is_empty() {
        for panel in [left, right].into_iter().filter(|panel| !panel.lines.is_empty()) {
            panels.push(panel.placed(0, total_height(panels), width));
        }
        return;
    }

    let y = total_height(panels);
    let mut left = left.placed(0, y, left_width);
    let mut right = right.placed(left_width, y, width - left_width);
    let tallest = left.place.height.max(right.place.height);
    left.place.height = tallest;
    right.place.height = tallest;
    panels.extend([left, right]);
}

fn total_height(panels: &[Panel]) -> u16 {
    panels.last().map_or(0, |panel| panel.place.bottom())
}

impl WhyPage {
    /// Draws the part of the panels that is scrolled to.
    fn draw_panels(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        context: &Context,
        panels: Vec<Panel>,
    ) {
        let theme = context.theme();
        let total = total_height(&panels);
        let mut page = Buffer::empty(Rect::new(0, 0, area.width, total));
        for Panel { title, note: text, place, lines } in panels {
            let (title, note) = (title.bold(), note(Span::styled(text, theme.label)));
            let has_room = title.width() + note.width() + AROUND_TITLE <= place.width.into();
            let mut block = panel(theme, title);
            if has_room {
                block = block.title(note);
            }
            Paragraph::new(lines).block(block).render(place, &mut page);
        }

        self.scroll = self.scroll.min(total.saturating_sub(area.height));
        let visible =
            page.content.into_iter().skip(usize::from(self.scroll) * usize::from(area.width));
        for (position, cell) in area.positions().zip(visible) {
            frame.buffer_mut()[position] = cell;
        }
        scrollbar(
            frame,
            theme,
            indented(area),
            self.scroll.into(),
            area.height.into(),
            total.into(),
        );
    }
}

impl View for WhyPage {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        vec![
            KeyAction::Limits.hint(),
            auto_hint(context.cluster),
            (KeyAction::Up, "scroll"),
            (KeyAction::Down, "scroll"),
            (KeyAction::Left, "cursor"),
            (KeyAction::Right, "cursor"),
            KeyAction::ShorterRange.hint(),
            KeyAction::LongerRange.hint(),
            KeyAction::Export.hint(),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        if matches!(action, KeyAction::Left | KeyAction::Right) {
            let at = self.cursor.moved(action, chart_subject(context), context);
            return Some(vec![Effect::SetCursor(at)]);
        }
        self.scroll = scrolled(self.scroll, action, PAGE_ROWS)?;
        Some(Vec::new())
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        let Target::Time(at) = target else { return Vec::new() };
        vec![Effect::SetCursor(Some(self.cursor.peak_near(at, chart_subject(context), context)))]
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let decision = context.cluster.decision()?;
        let row = |rule: &Rule| {
            let [value, down, up, target] =
                [rule.value, rule.down, rule.up, rule.target].map(|value| json!(value));
            vec![json!(decision.at), json!(rule.metric), value, down, up, target, json!(rule.vote)]
        };
        let names = ["at", "metric", "value", "scale_down", "scale_up", "target", "vote"];
        Some(("decision".to_owned(), Records::new(names, decision.rules.iter().map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let reason = Vec::from_iter(describe_reason(context).map(Line::from));
        let reason_rows = if area.width >= WIDE { 1 } else { 2 };
        let below = draw_notes(frame, area, context, reason_rows, &reason);

        // The panels scroll if they need more than the chart leaves.
        let chart_rows = match area.height {
            MIN_HEIGHT_WITH_TALL_CHART.. => {
                (below.height / 3).max(below.height.saturating_sub(MAX_PANEL_ROWS))
            }
            MIN_HEIGHT_WITH_CHART.. => MIN_CHART,
            _ => 0,
        };
        let [chart, rest] =
            Layout::vertical([Constraint::Length(chart_rows), Constraint::Fill(1)]).areas(below);
        if !chart.is_empty() {
            let values = Charts::new(context).draw(frame, chart, chart_subject(context));
            self.cursor.place(context, values);
        }
        self.draw_panels(frame, rest, context, arrange(self, context, rest));
    }
}
