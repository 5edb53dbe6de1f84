//! The first tab: what the autoscaler is doing, traffic, droplets and metrics over time, each
//! droplet, and the last events. In a small terminal the less important panels disappear. In a
//! large one, each droplet has a panel.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::Line;
use ratatui::widgets::Paragraph;

use super::chart::{LargeChart, first_metric};
use super::droplets::DropletList;
use super::events::draw_last_events;
use crate::config::keymap::{KeyAction, KeyOperation, PageName};
use crate::model::cluster::DropletId;
use crate::tui::export::Records;
use crate::tui::live::Live;
use crate::tui::overlays::auto_hint;
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::live::notices;
use crate::tui::widgets::{
    Autoscaler, DropletTable, PanelGrid, describe_limits, draw_program_totals, draw_story,
    indented, rows_of,
};

/// From this size on, the events are beside the droplets.
const WIDE: u16 = 160;
const TALL: u16 = 34;

/// A lower table would leave the events beside it too few rows.
const MIN_ROWS_BESIDE_EVENTS: u16 = 8;

/// The most rows for what the autoscaler is doing, as a part of the page.
const STATUS_PART: u16 = 4;

/// With fewer rows below the status, there are no charts.
const MIN_HEIGHT_WITH_CHARTS: u16 = 10;

/// The most rows for what is odd in the live samples.
const MAX_NOTICES: usize = 2;

/// From this height on, a wide page has panels.
const MIN_HEIGHT_WITH_PANELS: u16 = 48;

/// The rows at least for the status and the charts, and those for the events.
const ABOVE_PANELS: u16 = 22;
const BELOW_PANELS: u16 = 9;

pub struct Overview {
    droplets: DropletList,
    enlarged: Option<Enlarged>,
}

/// A panel that fills the page.
enum Enlarged {
    Droplets,
    Chart(LargeChart),
}

/// The areas below the status. Those without room are empty.
struct Areas {
    charts: Rect,
    droplets: Rect,
    events: Rect,
    programs: Rect,
}

impl Areas {
    fn with_panels(area: Rect, grid: PanelGrid, has_programs: bool) -> Self {
        let rows = [
            Constraint::Fill(1),
            Constraint::Length(grid.height()),
            Constraint::Length(BELOW_PANELS),
        ];
        let [charts, droplets, bottom] = Layout::vertical(rows).areas(area);
        let programs = if has_programs { Constraint::Fill(2) } else { Constraint::Length(0) };
        let [events, programs] = Layout::horizontal([Constraint::Fill(3), programs]).areas(bottom);
        Self { charts, droplets, events, programs }
    }

    /// Gives the table and the events as many of their rows as fit, and the charts the rest.
    fn new(area: Rect, table_rows: u16, event_count: u16) -> Self {
        if area.width >= WIDE && area.height >= TALL && table_rows >= MIN_ROWS_BESIDE_EVENTS {
            return Self::side_by_side(area, table_rows);
        }

        let (min_charts, wanted_events) = match area.height {
            28.. => (14, 4),
            23.. => (10, 2),
            15.. => (10, 0),
            MIN_HEIGHT_WITH_CHARTS.. => (6, 0),
            _ => (0, 0),
        };
        let min_events = event_count.min(wanted_events);
        let room = area.height - min_charts - min_events;
        let droplet_rows = table_rows.min(room);

        // Spare rows let the events grow to two, or further if there are no charts to use them.
        let has_charts = min_charts > 0;
        let spare_rows = room - droplet_rows;
        let offered_rows = if has_charts { spare_rows.min(2) } else { spare_rows };
        let event_rows = min_events.max(offered_rows);

        let heights =
            [Constraint::Fill(1), Constraint::Length(droplet_rows), Constraint::Length(event_rows)];
        let [charts, droplets, events] = Layout::vertical(heights).areas(area);
        Self { charts, droplets, events, programs: Rect::ZERO }
    }

    fn side_by_side(area: Rect, table_rows: u16) -> Self {
        let min_charts = area.height * 2 / 5;
        let height = Constraint::Length(table_rows.min(area.height - min_charts));
        let [charts, bottom] = Layout::vertical([Constraint::Fill(1), height]).areas(area);
        let [droplets, events] =
            Layout::horizontal([Constraint::Fill(3), Constraint::Fill(2)]).areas(bottom);
        Self { charts, droplets, events, programs: Rect::ZERO }
    }
}

/// Returns the panels of a large page, unless the user has chosen columns or a filter.
fn panel_grid(area: Rect, context: &Context, count: usize) -> Option<PanelGrid> {
    let is_large = area.width >= WIDE && area.height >= MIN_HEIGHT_WITH_PANELS;
    if !is_large || context.settings.columns.is_some() || !context.filter.is_empty() {
        return None;
    }
    PanelGrid::new(count, area.width, area.height - ABOVE_PANELS - BELOW_PANELS)
}

fn is_useful(action: KeyAction, context: &Context) -> bool {
    let is_watched = context.cluster.group.is_some();
    match action {
        KeyAction::Page(PageName::Clusters) => context.state.clusters.len() > 1,
        KeyAction::Account => !is_watched && context.state.account.is_some(),
        _ if context.options.keymap.is_of_demo(action) => context.state.demo && !is_watched,
        _ => !is_watched || !action.needs_configuration(),
    }
}

impl Overview {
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

    fn shows_operation(&self, _context: &Context) -> bool {
        self.enlarged.is_none()
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        if let Some(enlarged) = self.enlarged() {
            return enlarged.hints(context);
        }

        let hints = [
            (KeyAction::Operate(KeyOperation::Up), "scale up"),
            (KeyAction::Operate(KeyOperation::Down), "scale down"),
            auto_hint(context.cluster),
            (KeyAction::MoreLoad, ""),
            (KeyAction::LessLoad, "traffic"),
            (KeyAction::CrashDroplet, "crash"),
            (KeyAction::Release { works: true }, ""),
            (KeyAction::Release { works: false }, "good, bad release"),
            (KeyAction::Open, "details"),
            (KeyAction::Page(PageName::Clusters), "clusters"),
            (KeyAction::Account, "account"),
            (KeyAction::Page(PageName::Droplets), "droplets"),
            (KeyAction::Page(PageName::Chart), "chart"),
            (KeyAction::ShorterRange, ""),
            (KeyAction::LongerRange, "time range"),
        ];
        hints.into_iter().filter(|(action, _)| is_useful(*action, context)).collect()
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        self.enlarged = match (action, &self.enlarged) {
            (KeyAction::Page(PageName::Droplets), Some(Enlarged::Droplets))
            | (KeyAction::Page(PageName::Chart), Some(Enlarged::Chart(_))) => None,
            (KeyAction::Page(PageName::Droplets), _) => Some(Enlarged::Droplets),
            (KeyAction::Page(PageName::Chart), _) => {
                Some(Enlarged::Chart(LargeChart::new(first_metric(context))))
            }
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
        self.enlarged().unwrap_or(&self.droplets).droplet()
    }

    fn selection(&self) -> Option<DropletId> {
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
        let mut lines = status_lines(&Autoscaler::new(context), indented(area).width);
        lines.extend(notices(context, None, MAX_NOTICES));
        let max_status_rows = (area.height / STATUS_PART).max(3);
        // Otherwise the chart of the droplets shows the limits.
        if area.height < max_status_rows + MIN_HEIGHT_WITH_CHARTS
            && let Some(limits) = describe_limits(context)
        {
            lines.insert(1, Line::styled(format!("  Droplets: {limits}"), context.theme().label));
        }
        let height = Constraint::Length(rows_of(&lines).min(max_status_rows));
        let [status, rest] = Layout::vertical([height, Constraint::Fill(1)]).areas(area);
        frame.render_widget(Paragraph::new(lines), indented(status));

        let grid = panel_grid(area, context, table.count());
        let areas = match grid {
            Some(grid) => {
                Areas::with_panels(rest, grid, context.live.is_some_and(Live::has_samples))
            }
            None => Areas::new(
                rest,
                table.height(frame),
                rows_of(&context.cluster.all_events().collect::<Vec<_>>()).max(1),
            ),
        };

        draw_story(frame, areas.charts, context);
        match grid {
            Some(grid) => {
                let table = DropletTable::steady(context);
                self.droplets.draw_panels(frame, areas.droplets, &table, grid);
            }
            None => self.droplets.draw_rows(frame, areas.droplets, &table),
        }
        // A problem that goes on stands at the top.
        draw_last_events(frame, areas.events, context, |event| !context.cluster.is_ongoing(event));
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
