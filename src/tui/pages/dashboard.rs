//! The first page: what the autoscaler is doing, the number of droplets and the metrics over time, the droplets, and the last
//! events. In a small terminal the less important panels disappear. The page of all droplets is the same without everything else.

use std::collections::BTreeSet;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::chart::ChartPage;
use super::droplet::{DropletPage, copyable_texts};
use super::events::event_line;
use crate::cluster::{DropletId, Metric};
use crate::keymap::KeyAction;
use crate::tui::export::Records;
use crate::tui::overlays::{Filter, choose_columns, choose_sorting};
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::{Autoscaler, Charts, DropletTable, RowSelection, droplet_records, panel, value, wrap};

/// From this size on, the events are beside the droplets.
const WIDE: (u16, u16) = (160, 34);

/// From this height on, there are empty rows between the panels.
const SPACIOUS: u16 = 30;

/// The rows of a chart at least: 8 for the values, the title and the times.
const MIN_CHART: u16 = 10;

/// The width of a chart at least.
const MIN_CHART_WIDTH: u16 = 24;

/// The space between charts.
const SPACING: u16 = 2;

/// Charts that are taller than this are divided into two rows.
const TALL_CHART: u16 = 15;

/// The rows of the last events at least.
const MIN_EVENTS: u16 = 4;

/// The most rows for what the autoscaler is doing, in a small and in a tall terminal.
const MAX_STATUS: [u16; 2] = [5, 8];

/// The dashboard.
#[derive(Default)]
pub struct Dashboard {
    selection: RowSelection,
    /// Whether the droplets fill the page.
    is_list: bool,
}

/// The areas of the panels. Those without room are empty.
#[derive(Default)]
struct Areas {
    status: Rect,
    charts: Rect,
    droplets: Rect,
    events: Rect,
}

impl Areas {
    /// `status` is the number of lines about the autoscaler, and `table` the height of the whole table.
    fn new(area: Rect, status: u16, table: u16) -> Self {
        let is_spacious = area.height >= SPACIOUS;
        let status = status.min(MAX_STATUS[usize::from(is_spacious)]);
        let left = area.height.saturating_sub(status + 3 * u16::from(is_spacious));
        let charts = if left >= MIN_CHART + 4 { MIN_CHART } else { 0 };
        let is_wide = area.width >= WIDE.0 && area.height >= WIDE.1;
        let events = if left >= charts + MIN_EVENTS + 4 && !is_wide { MIN_EVENTS } else { 0 };
        // Charts and events share the rows that the droplets do not need.
        let droplets = table.min(left - charts - events).min(left.max(8) * 3 / 5);
        let spare = left - charts - events - droplets;
        let charts = if charts == 0 || is_wide { charts } else { charts + spare * 2 / 3 };
        let rows = [
            Constraint::Length(status),
            if is_wide { Constraint::Fill(1) } else { Constraint::Length(charts) },
            if charts == 0 { Constraint::Fill(1) } else { Constraint::Length(droplets) },
            if is_wide || charts == 0 { Constraint::Length(0) } else { Constraint::Fill(1) },
        ];
        let [status, charts, droplets, events] = Layout::vertical(rows).spacing(u16::from(is_spacious)).areas(area);
        if !is_wide {
            return Self { status, charts, droplets, events };
        }
        let [droplets, events] =
            Layout::horizontal([Constraint::Fill(3), Constraint::Fill(2)]).spacing(3).areas(droplets);
        Self { status, charts, droplets, events }
    }
}

impl Dashboard {
    /// The page of all droplets.
    #[must_use]
    pub fn list() -> Self {
        Self { is_list: true, ..Self::default() }
    }

    fn open_selected(&self) -> Vec<Effect> {
        let page = self.droplet().map(|id| Effect::Open(Box::new(DropletPage::new(id))));
        page.into_iter().collect()
    }
}

impl View for Dashboard {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        let back = (self.is_list || !context.filter.is_empty())
            .then_some((KeyAction::Back, if context.filter.is_empty() { "back" } else { "clear filter" }));
        let hints: &[Hint] = if self.is_list {
            &[
                (KeyAction::Open, "details"),
                (KeyAction::Filter, "filter"),
                (KeyAction::Sort, "sort"),
                (KeyAction::Ssh, "ssh"),
                (KeyAction::Logs, "logs"),
            ]
        } else {
            let auto = if context.cluster.auto { "stop auto" } else { "start auto" };
            &[
                (KeyAction::Operate("up"), "scale up"),
                (KeyAction::Operate("down"), "scale down"),
                (KeyAction::ToggleAuto, auto),
                (KeyAction::Page("why"), "why"),
                (KeyAction::Page("events"), "events"),
                (KeyAction::Logs, "logs"),
                (KeyAction::Page("droplets"), "droplets"),
                (KeyAction::Page("chart"), "chart"),
                (KeyAction::ShorterRange, ""),
                (KeyAction::LongerRange, "time range"),
            ]
        };
        back.into_iter().chain(hints.iter().copied()).collect()
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let ids = DropletTable::new(context).ids();
        self.selection.update(&ids);
        match action {
            KeyAction::Open => Some(self.open_selected()),
            KeyAction::Filter => Some(vec![Effect::Show(Box::new(Filter::new(context)))]),
            KeyAction::Sort => Some(vec![Effect::Show(Box::new(choose_sorting(context)))]),
            KeyAction::Columns => Some(vec![Effect::Show(Box::new(choose_columns()))]),
            _ => self.selection.handle_key(action, &ids).then(Vec::new),
        }
    }

    fn click(&mut self, target: Target, _context: &Context) -> Vec<Effect> {
        match target {
            Target::Row(id) if self.selection.select(id) => self.open_selected(),
            Target::Column(column) => vec![Effect::Sort(column)],
            Target::Chart(metric) => vec![Effect::Open(Box::new(ChartPage::new(metric)))],
            _ => Vec::new(),
        }
    }

    fn droplet(&self) -> Option<DropletId> {
        self.selection.id().map(DropletId)
    }

    fn log_scope(&self, _context: &Context) -> LogScope {
        LogScope { droplet: self.droplet().filter(|_| self.is_list), ..LogScope::default() }
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        let member = self.droplet().and_then(|id| context.cluster.observation.as_ref()?.member(id));
        // The address, or the name as long as there is none.
        member.map(copyable_texts).into_iter().flatten().take(1).collect()
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        Some(("droplets".to_owned(), droplet_records(context)))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let table = DropletTable::new(context);
        if self.is_list {
            return table.draw(frame, area, &mut self.selection);
        }
        let lines = status_lines(&Autoscaler::new(context), area.width);
        let areas = Areas::new(area, u16::try_from(lines.len()).unwrap_or(u16::MAX), table.height());
        frame.render_widget(Paragraph::new(lines), areas.status);
        draw_charts(frame, areas.charts, context);
        table.draw(frame, areas.droplets, &mut self.selection);
        draw_events(frame, areas.events, context);
    }
}

/// Returns what the autoscaler is doing, why, and all problems.
fn status_lines(autoscaler: &Autoscaler, width: u16) -> Vec<Line<'static>> {
    let headline = autoscaler.headline(width);
    let indented = autoscaler.body(width).into_iter().map(|mut line| {
        line.spans.insert(0, "  ".into());
        line
    });
    std::iter::once(headline).chain(indented).collect()
}

/// Returns the metrics that are a problem, then those that decide about scaling, and then others.
fn charted_metrics(context: &Context) -> Vec<Metric> {
    let cluster = context.cluster;
    let problems = cluster.findings.iter().filter_map(|finding| finding.kind.metric());
    let mut decisive: Vec<Metric> = cluster.policy.metrics().collect();
    decisive.sort_by_key(|metric| *metric != Metric::Cpu);
    let others = [Metric::Cpu, Metric::Errors, Metric::ResponseTime, Metric::Requests, Metric::Load, Metric::Memory];
    let others = others.into_iter().filter(|metric| value::series(cluster, *metric, None).is_some());
    let mut shown = BTreeSet::new();
    problems.chain(decisive).chain(others).filter(|metric| shown.insert(*metric)).collect()
}

/// Draws the number of droplets, and as many metrics as there is room for.
fn draw_charts(frame: &mut Frame, area: Rect, context: &Context) {
    if area.height < 4 {
        return;
    }
    let metrics = charted_metrics(context);
    let rows = if area.height >= 2 * TALL_CHART { 2 } else { 1 };
    let columns = usize::from(area.width / MIN_CHART_WIDTH).clamp(1, 3);
    let mut all = std::iter::once(None).chain(metrics.into_iter().map(Some)).take(columns * rows);
    let charts = Charts::new(context);
    let fullest = context.cluster.observation.as_ref().and_then(|seen| Some(seen.fullest_disk()?.0));
    for row in Layout::vertical(vec![Constraint::Fill(1); rows]).spacing(1).split(area).iter() {
        let shown: Vec<Option<Metric>> = all.by_ref().take(columns).collect();
        let places = Layout::horizontal(vec![Constraint::Fill(1); shown.len()]).spacing(SPACING).split(*row);
        for (metric, place) in shown.into_iter().zip(places.iter()) {
            match metric {
                // The mean would hide one full disk.
                Some(Metric::Disk) => charts.metric(frame, *place, Metric::Disk, fullest),
                Some(metric) => charts.metric(frame, *place, metric, None),
                None => charts.serving(frame, *place),
            };
        }
    }
}

/// Draws the last events, without what the page shows above.
fn draw_events(frame: &mut Frame, area: Rect, context: &Context) {
    if area.height < 2 {
        return;
    }
    let block = panel(context.theme(), "Events");
    let inner = block.inner(area);
    let events = context.cluster.all_events().filter(|event| !context.cluster.is_ongoing(event));
    let events = events.take(inner.height.into()).map(|event| event_line(context, &event, u16::MAX));
    let mut lines: Vec<Line> = events.flat_map(|line| wrap(&line, inner.width)).collect();
    if lines.is_empty() {
        lines.push(Line::from(Span::styled("Nothing has happened since the start", context.theme().label)));
    }
    let height = u16::try_from(lines.len() + 1).unwrap_or(u16::MAX).min(area.height);
    frame.render_widget(Paragraph::new(lines).block(block), Rect { height, ..area });
}
