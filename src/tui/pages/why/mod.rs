//! Why the cluster has this many droplets, what would change that, and what autoscaling saves. It
//! also lists all problems.

mod conditions;
mod costs;
mod needs;

use ratatui::Frame;
use ratatui::buffer::Buffer;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Paragraph, Widget};
use serde_json::json;

use super::events::last_event_lines;
use crate::config::keymap::KeyAction;
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::plural;
use crate::model::policy::{Decision, Reason, Rule, ScalingAction};
use crate::tui::export::Records;
use crate::tui::status::{connection_problem, problems};
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{
    Autoscaler, Charts, TimeCursor, indented, note, panel, rows_of, scrollbar, wrap,
};

/// From this width on, two panels are in a row.
const WIDE: u16 = 110;

/// The border and the padding of a panel.
const AROUND_TEXT: u16 = 4;

/// The rows of the chart at least, and those of a page that has room for it.
const MIN_CHART: u16 = 7;
const MIN_HEIGHT_WITH_CHART: u16 = 18;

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
    lines: Vec<Line<'static>>,
}

impl Panel {
    fn new(title: &str, lines: Vec<Line<'static>>) -> Self {
        Self { title: title.to_owned(), note: String::new(), lines }
    }
}

/// Returns the verdict and its reason, and what a running operation is doing.
fn headline(context: &Context, width: u16) -> Vec<Line<'static>> {
    let mut autoscaler = Autoscaler::new(context);
    let decision = context.cluster.decision.as_deref().filter(|_| autoscaler.is_steady);
    if let Some(Decision { serving, .. }) = decision.filter(|decision| is_right(decision)) {
        autoscaler.title = format!(
            "{} {} right",
            plural(*serving, "droplet"),
            if *serving == 1 { "is" } else { "are" }
        );
        autoscaler.style = context.theme().ok;
    }
    // Panels have these.
    autoscaler.problems.clear();
    autoscaler.lines.truncate(usize::from(!autoscaler.shows_limits));
    [autoscaler.headline(width)].into_iter().chain(autoscaler.body(width)).collect()
}

/// Returns true if the droplets that serve are known to be enough.
fn is_right(decision: &Decision) -> bool {
    let is_known = matches!(
        decision.reason,
        Reason::Target { .. } | Reason::Between | Reason::NotAllCalm { .. }
    );
    let mut needs = decision.rules.iter().filter_map(|rule| rule.need);
    let is_short = needs.any(|need| {
        need.explain_patience().is_some()
            || (need.is_shared() && need.plain_count() > decision.current)
    });
    is_known
        && !is_short
        && decision.wanted == ScalingAction::NoChange
        && decision.serving == decision.current
}

fn problem_list(context: &Context) -> Panel {
    let problems = connection_problem(context.cluster).into_iter().chain(problems(context));
    let problem = |(level, text): (_, String)| {
        let (symbol, style) = context.theme().level(level);
        Line::from(vec![Span::styled(format!("{symbol} "), style), context.complete(&text).into()])
    };
    Panel::new("Problems", problems.map(problem).collect())
}

fn last_changes(context: &Context, count: u16, width: u16) -> Panel {
    let is_change = |event: &Event| match &event.kind {
        EventKind::OperationStarted { kind, .. } => kind.direction != ScalingAction::NoChange,
        kind => matches!(kind, EventKind::Scaled(_) | EventKind::ServingChanged { .. }),
    };
    Panel::new("Last changes", last_event_lines(context, (width, count), is_change))
}

/// Returns the panels below the chart, with their places on a page of any height.
fn arrange(context: &Context, Rect { width, height, .. }: Rect) -> Vec<(Rect, Panel)> {
    let left = if width >= WIDE { width * 5 / 8 } else { width };
    let (text_width, decision) =
        (left.saturating_sub(AROUND_TEXT), context.cluster.decision.as_deref());
    let needs =
        decision.map(|decision| needs::panel(context, decision, text_width)).unwrap_or_default();
    let right = if left < width { (width - left).saturating_sub(AROUND_TEXT) } else { text_width };
    let conditions =
        decision.map(|decision| conditions::panel(context, decision, right)).unwrap_or_default();
    let changes = last_changes(context, (height / 6).max(3), text_width);
    let pairs = [
        [problem_list(context), Panel::default()],
        [needs, conditions],
        [changes, costs::panel(context)],
    ];
    let (mut placed, mut y) = (Vec::new(), 0);
    for mut pair in pairs {
        let is_split = left < width && pair.iter().all(|panel| !panel.lines.is_empty());
        let columns = if is_split { [(0, left), (left, width - left)] } else { [(0, width); 2] };
        for (panel, (_, width)) in pair.iter_mut().zip(columns) {
            panel.lines = panel
                .lines
                .iter()
                .flat_map(|line| wrap(line, width.saturating_sub(AROUND_TEXT)))
                .collect();
        }
        let tallest = rows_of(&pair[0].lines).max(rows_of(&pair[1].lines));
        for (panel, (x, width)) in
            pair.into_iter().zip(columns).filter(|(panel, _)| !panel.lines.is_empty())
        {
            let area = Rect::new(
                x,
                y,
                width,
                if is_split { tallest } else { rows_of(&panel.lines) }.saturating_add(2),
            );
            y = if is_split && x == 0 { y } else { area.bottom() };
            placed.push((area, panel));
        }
    }
    placed
}

impl WhyPage {
    /// Draws the part of the panels that is scrolled to.
    fn draw_panels(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        context: &Context,
        panels: Vec<(Rect, Panel)>,
    ) {
        let (theme, total) =
            (context.theme(), panels.last().map_or(0, |(place, _)| place.bottom()));
        let mut page = Buffer::empty(Rect::new(0, 0, area.width, total));
        for (place, Panel { title, note: text, lines }) in panels {
            let block = panel(theme, title.bold()).title(note(Span::styled(text, theme.label)));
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
            (KeyAction::Limits, "limits"),
            (KeyAction::ToggleAuto, if context.cluster.auto { "stop auto" } else { "start auto" }),
            (KeyAction::Down, "scroll"),
            (KeyAction::Left, "cursor"),
            (KeyAction::ShorterRange, ""),
            (KeyAction::LongerRange, "time range"),
            (KeyAction::Export, "save"),
        ]
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        self.scroll = match action {
            KeyAction::Left | KeyAction::Right => {
                return Some(vec![Effect::SetCursor(self.cursor.moved(action, context))]);
            }
            KeyAction::Up => self.scroll.saturating_sub(1),
            KeyAction::Down => self.scroll.saturating_add(1),
            KeyAction::PageUp => self.scroll.saturating_sub(10),
            KeyAction::PageDown => self.scroll.saturating_add(10),
            KeyAction::First => 0,
            KeyAction::Last => u16::MAX,
            _ => return None,
        };
        Some(Vec::new())
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        if let Target::Time(at) = target { vec![Effect::SetCursor(Some(at))] } else { Vec::new() }
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        let decision = context.cluster.decision.as_deref()?;
        let row = |rule: &Rule| {
            let [value, down, up, target] =
                [rule.value, rule.down, rule.up, rule.target].map(|value| json!(value));
            vec![json!(decision.at), json!(rule.metric), value, down, up, target, json!(rule.vote)]
        };
        let names = ["at", "metric", "value", "scale_down", "scale_up", "target", "vote"];
        Some(("decision".to_owned(), Records::new(names, decision.rules.iter().map(row))))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let (headline, panels) = (headline(context, indented(area).width), arrange(context, area));
        let text = panels.last().map_or(0, |(place, _)| place.bottom());
        let spare = area.height.saturating_sub(rows_of(&headline)).saturating_sub(text);
        let chart = if spare >= MIN_CHART || area.height >= MIN_HEIGHT_WITH_CHART {
            spare.max(MIN_CHART)
        } else {
            0
        };
        let heights = [
            Constraint::Length(rows_of(&headline)),
            Constraint::Length(chart),
            Constraint::Fill(1),
        ];
        let [top, chart, rest] = Layout::vertical(heights).areas(area);
        frame.render_widget(Paragraph::new(headline), indented(top));
        if !chart.is_empty() {
            self.cursor.place(context, Charts::new(context).demand(frame, chart));
        }
        self.draw_panels(frame, rest, context, panels);
    }
}
