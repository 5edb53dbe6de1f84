//! The first page: what the autoscaler is doing, the number of droplets and the metrics over time, the droplets, and the last
//! events. In a small terminal the less important panels disappear. In a large one, each droplet has a panel.

use std::collections::BTreeSet;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::chart::{LargeChart, first_metric};
use super::droplets::DropletList;
use super::events::event_line;
use crate::cluster::{DropletId, Metric};
use crate::keymap::KeyAction;
use crate::tui::export::Records;
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::live::notices;
use crate::tui::widgets::{Autoscaler, Charts, DropletTable, PanelGrid, draw_program_totals, panel, value, wrap};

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

/// The most rows for what is odd in the live samples.
const MAX_NOTICES: usize = 2;

/// From this height on, a wide page has panels.
const MIN_HEIGHT_WITH_PANELS: u16 = 48;

/// The rows for the status and the charts, and at least for the events.
const ABOVE_PANELS: u16 = 20;
const BELOW_PANELS: u16 = 10;

/// The overview.
pub struct Overview {
    droplets: DropletList,
    enlarged: Option<Enlarged>,
}

/// A panel that fills the page.
enum Enlarged {
    Droplets,
    Chart(LargeChart),
}

/// The areas of the panels. Those without room are empty.
#[derive(Default)]
struct Areas {
    status: Rect,
    charts: Rect,
    droplets: Rect,
    events: Rect,
    programs: Rect,
}

impl Areas {
    /// The status takes its rows from the charts, so that the panels stay where they are.
    fn with_panels(area: Rect, status: u16, grid: PanelGrid, has_programs: bool) -> Self {
        let status = status.min(MAX_STATUS[1]);
        let rows = [status, ABOVE_PANELS - status - 1, grid.height()]
            .map(Constraint::Length)
            .into_iter()
            .chain([Constraint::Fill(1)]);
        let [status, charts, droplets, bottom] = Layout::vertical(rows).spacing(1).areas(area);
        let programs = if has_programs { Constraint::Fill(2) } else { Constraint::Length(0) };
        let [events, programs] =
            Layout::horizontal([Constraint::Fill(3), programs]).spacing(3 * u16::from(has_programs)).areas(bottom);
        Self { status, charts, droplets, events, programs }
    }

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
            return Self { status, charts, droplets, events, programs: Rect::ZERO };
        }
        let [droplets, events] =
            Layout::horizontal([Constraint::Fill(3), Constraint::Fill(2)]).spacing(3).areas(droplets);
        Self { status, charts, droplets, events, programs: Rect::ZERO }
    }
}

/// Returns the panels of a large page, unless the user has chosen columns or a filter.
fn panel_grid(area: Rect, context: &Context, count: usize) -> Option<PanelGrid> {
    let is_large = area.width >= WIDE.0 && area.height >= MIN_HEIGHT_WITH_PANELS;
    let has_panels = is_large && context.settings.columns.is_none() && context.filter.is_empty();
    has_panels.then(|| PanelGrid::new(count, area.width, area.height - ABOVE_PANELS - BELOW_PANELS))?
}

impl Overview {
    #[must_use]
    pub fn new(selected: Option<DropletId>) -> Self {
        Self { droplets: DropletList::new(selected), enlarged: None }
    }

    /// Returns the panel that gets the keys.
    fn focused(&mut self) -> &mut dyn View {
        match &mut self.enlarged {
            Some(Enlarged::Chart(chart)) => chart,
            Some(Enlarged::Droplets) | None => &mut self.droplets,
        }
    }

    fn enlarged(&self) -> Option<&dyn View> {
        self.enlarged.as_ref().map(|enlarged| match enlarged {
            Enlarged::Droplets => &self.droplets as &dyn View,
            Enlarged::Chart(chart) => chart,
        })
    }
}

impl View for Overview {
    fn title(&self, context: &Context) -> Option<String> {
        Some(self.enlarged()?.title(context).unwrap_or_else(|| "Droplets".to_owned()))
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        if let Some(enlarged) = self.enlarged() {
            return enlarged.hints(context);
        }
        let is_watched = context.cluster.group.is_some();
        let auto = if context.cluster.auto { "stop auto" } else { "start auto" };
        let hints = [
            (KeyAction::Operate("up"), "scale up"),
            (KeyAction::Operate("down"), "scale down"),
            (KeyAction::ToggleAuto, auto),
            (KeyAction::Open, "details"),
            (KeyAction::Page("clusters"), "clusters"),
            (KeyAction::Account, "account"),
            (KeyAction::Page("droplets"), "droplets"),
            (KeyAction::Page("chart"), "chart"),
            (KeyAction::ShorterRange, ""),
            (KeyAction::LongerRange, "time range"),
        ];
        let is_useful = |(action, _): &Hint| match action {
            KeyAction::Page("clusters") => context.state.clusters.len() > 1,
            KeyAction::Account => !is_watched && context.state.account.is_some(),
            action => !is_watched || !action.needs_configuration(),
        };
        hints.into_iter().filter(is_useful).collect()
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        self.enlarged = match (action, &self.enlarged) {
            (KeyAction::Page("droplets"), Some(Enlarged::Droplets))
            | (KeyAction::Page("chart"), Some(Enlarged::Chart(_))) => None,
            (KeyAction::Page("droplets"), _) => Some(Enlarged::Droplets),
            (KeyAction::Page("chart"), _) => Some(Enlarged::Chart(LargeChart::new(first_metric(context)))),
            _ => return self.focused().handle_key(action, context),
        };
        Some(Vec::new())
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        let Target::Chart(metric) = target else { return self.focused().click(target, context) };
        self.enlarged = Some(Enlarged::Chart(LargeChart::new(metric)));
        Vec::new()
    }

    fn log_scope(&self, context: &Context) -> LogScope {
        let all = LogScope { moment: context.settings.cursor, ..LogScope::default() };
        self.enlarged().map_or(all, |enlarged| enlarged.log_scope(context))
    }

    fn droplet(&self) -> Option<DropletId> {
        self.droplets.droplet()
    }

    fn visible_droplets(&self) -> Vec<DropletId> {
        self.droplets.visible_droplets()
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        self.enlarged().unwrap_or(&self.droplets).copy(context)
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        self.enlarged().unwrap_or(&self.droplets).export(context)
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        if self.enlarged.is_some() {
            return self.focused().draw(frame, area, context);
        }
        let table = DropletTable::new(context);
        let mut lines = status_lines(&Autoscaler::new(context), area.width);
        lines.extend(notices(context, None, MAX_NOTICES));
        let status = u16::try_from(lines.len()).unwrap_or(u16::MAX);
        let grid = panel_grid(area, context, table.count());
        let areas = match grid {
            Some(grid) => Areas::with_panels(area, status, grid, context.live.is_some()),
            None => Areas::new(area, status, table.height()),
        };
        frame.render_widget(Paragraph::new(lines), areas.status);
        draw_charts(frame, areas.charts, context);
        match grid {
            Some(grid) => self.droplets.draw_panels(frame, areas.droplets, context, grid),
            None => self.droplets.draw_rows(frame, areas.droplets, &table),
        }
        draw_events(frame, areas.events, context);
        draw_program_totals(frame, areas.programs, context);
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
    // Only load balancers and pools know how many droplets they had.
    let has_count =
        context.cluster.group.as_ref().is_none_or(|group| group.balancer.is_some() || group.pool().is_some());
    let mut all = has_count.then_some(None).into_iter().chain(metrics.into_iter().map(Some)).take(columns * rows);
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
