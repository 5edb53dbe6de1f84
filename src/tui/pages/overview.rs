//! The first tab: traffic, droplets and metrics over time, each
//! droplet, and the last events. In a small terminal the less important panels disappear. In a
//! large one, each droplet has a panel.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::Line;

use super::chart::{LargeChart, first_metric};
use super::droplets::{DropletList, droplet_hints};
use super::events::draw_last_events;
use crate::config::keymap::{KeyAction, KeyOperation, PageName};
use crate::control::worker::{Event, EventKind};
use crate::model::cluster::DropletId;
use crate::tui::export::Records;
use crate::tui::live::Live;
use crate::tui::overlays::auto_hint;
use crate::tui::status::repeats_problem;
use crate::tui::view::{Context, Effect, Hint, LogScope, Target, View};
use crate::tui::widgets::{
    DropletTable, PanelGrid, account, describe_limits, draw_notes, draw_program_totals, draw_story,
};

/// From this size on, the events are beside the droplets.
const WIDE: u16 = 160;
const TALL: u16 = 33;

/// The minimum table height for placing the events beside the table instead of below it.
const MIN_ROWS_BESIDE_EVENTS: u16 = 8;

/// With fewer rows below the headline, there are no charts.
const MIN_HEIGHT_WITH_CHARTS: u16 = 10;

/// The rows that a watched group reserves for its notes and its estimate of savings.
const ROWS_IF_WATCHED: u16 = 2;

/// From this height below the headline on, a wide page has panels.
const MIN_HEIGHT_WITH_PANELS: u16 = 44;

/// The minimum number of rows that the droplet panels leave for the events.
const BELOW_PANELS: u16 = 9;

const SCALING_KEYS: [KeyAction; 2] =
    [KeyAction::Operate(KeyOperation::Up), KeyAction::Operate(KeyOperation::Down)];

const MARK_KEYS: [KeyAction; 2] = [KeyAction::Mark, KeyAction::Operate(KeyOperation::Reboot)];

const RARER_DEMO_KEYS: [KeyAction; 3] = [
    KeyAction::CrashDroplet,
    KeyAction::Release { works: true },
    KeyAction::Release { works: false },
];

const VIEW_KEYS: [KeyAction; 6] = [
    KeyAction::Page(PageName::Clusters),
    KeyAction::Account,
    KeyAction::Page(PageName::Droplets),
    KeyAction::Page(PageName::Chart),
    KeyAction::ShorterRange,
    KeyAction::LongerRange,
];

pub struct Overview {
    droplets: DropletList,
    enlarged: Option<Enlarged>,
}

/// A panel that fills the page.
enum Enlarged {
    Droplets,
    Chart(LargeChart),
}

/// The areas below the headline. Those without room are empty.
struct Areas {
    charts: Rect,
    droplets: Rect,
    events: Rect,
    programs: Rect,
}

impl Areas {
    fn with_panels(area: Rect, grid: PanelGrid, has_programs: bool) -> Self {
        let [charts, droplets, bottom] = Self::rows(area, grid.height());
        let programs = if has_programs { Constraint::Fill(2) } else { Constraint::Length(0) };
        let [events, programs] = Layout::horizontal([Constraint::Fill(3), programs]).areas(bottom);
        Self { charts, droplets, events, programs }
    }

    /// Gives the table as many of its rows as fit below the charts, and the events the rest.
    fn new(area: Rect, table_rows: u16) -> Self {
        let below_charts = area.height - chart_rows(area);
        if area.width >= WIDE && area.height >= TALL && table_rows >= MIN_ROWS_BESIDE_EVENTS {
            let [charts, bottom, _] = Self::rows(area, below_charts);
            let [droplets, events] =
                Layout::horizontal([Constraint::Fill(3), Constraint::Fill(2)]).areas(bottom);
            return Self { charts, droplets, events, programs: Rect::ZERO };
        }

        let min_events = if area.height >= 23 { 2 } else { 0 };
        let [charts, droplets, events] =
            Self::rows(area, table_rows.min(below_charts - min_events));
        Self { charts, droplets, events, programs: Rect::ZERO }
    }

    fn rows(area: Rect, droplet_rows: u16) -> [Rect; 3] {
        let heights = [
            Constraint::Length(chart_rows(area)),
            Constraint::Length(droplet_rows),
            Constraint::Fill(1),
        ];
        Layout::vertical(heights).areas(area)
    }
}

/// Returns the height of the charts, which depends on nothing but the terminal.
fn chart_rows(area: Rect) -> u16 {
    match area.height {
        MIN_HEIGHT_WITH_PANELS.. => area.height * 2 / 5,
        28.. => (area.height - 14).min(18),
        15.. => (area.height / 2 + 1).max(10),
        MIN_HEIGHT_WITH_CHARTS.. => 6,
        _ => 0,
    }
}

/// Returns the panels of a large page, unless the user has chosen columns or a filter.
fn panel_grid(area: Rect, context: &Context, count: usize) -> Option<PanelGrid> {
    let is_large = area.width >= WIDE && area.height >= MIN_HEIGHT_WITH_PANELS;
    if !is_large || context.settings.columns.is_some() || !context.filter.is_empty() {
        return None;
    }
    PanelGrid::new(count, area.width, area.height - chart_rows(area) - BELOW_PANELS)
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

    fn hints(&self, context: &Context) -> Vec<Hint> {
        let mut hints = Vec::new();
        let has_marks = self.can_mark() && context.uses_marks();
        if has_marks {
            hints.extend(MARK_KEYS.map(KeyAction::hint));
        }
        if let Some(enlarged) = self.enlarged() {
            let others = enlarged.hints(context).into_iter();
            hints.extend(others.filter(|(action, _)| !has_marks || !MARK_KEYS.contains(action)));
            return hints;
        }

        hints.extend(SCALING_KEYS.map(KeyAction::hint));
        hints.extend(
            [KeyAction::MoreLoad, KeyAction::LessLoad, KeyAction::FailRequests]
                .map(KeyAction::hint),
        );
        hints.push(auto_hint(context.cluster));

        let mut of_droplet = droplet_hints(self.droplet(), context);
        of_droplet.extend([KeyAction::Mark.hint(), KeyAction::Ssh.hint()]);
        of_droplet.retain(|(action, _)| !has_marks || !MARK_KEYS.contains(action));
        let mut others = RARER_DEMO_KEYS.map(KeyAction::hint).to_vec();
        others.push((KeyAction::Open, "details"));
        others.extend(VIEW_KEYS.map(KeyAction::hint));

        // A cursor that the user has never moved says nothing about what they want to do.
        let is_chosen = self.selection().is_some();
        hints.extend(if is_chosen { [of_droplet, others] } else { [others, of_droplet] }.concat());
        hints.retain(|(action, _)| is_useful(*action, context));
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        self.enlarged = match (action, &self.enlarged) {
            (KeyAction::Page(PageName::Droplets), Some(Enlarged::Droplets))
            | (KeyAction::Page(PageName::Chart), Some(Enlarged::Chart(_))) => None,
            (KeyAction::Page(PageName::Droplets), _) => Some(Enlarged::Droplets),
            (KeyAction::Page(PageName::Chart), _) => {
                Some(Enlarged::Chart(LargeChart::new(first_metric(context))))
            }
            (KeyAction::Mark, _) if self.can_mark() => {
                return Some(self.droplets.toggle_mark(context));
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
        self.droplets.selection()
    }

    fn can_mark(&self) -> bool {
        !matches!(self.enlarged, Some(Enlarged::Chart(_)))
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

        let rest = draw_own_notes(frame, area, context);
        let table = DropletTable::new(context);
        let grid = panel_grid(rest, context, table.count());
        let areas = match grid {
            Some(grid) => {
                Areas::with_panels(rest, grid, context.live.is_some_and(Live::has_samples))
            }
            None => Areas::new(rest, table.height(frame)),
        };

        draw_story(frame, areas.charts, context);
        match grid {
            Some(grid) => {
                let table = DropletTable::steady(context);
                self.droplets.draw_panels(frame, areas.droplets, &table, grid);
            }
            None => self.droplets.draw_rows(frame, areas.droplets, &table),
        }
        draw_last_events(frame, areas.events, context, |event| is_listed(event, context));
        draw_program_totals(frame, areas.programs, context);
    }
}

/// Draws what only this page says, and returns the rest of it.
fn draw_own_notes(frame: &mut Frame, page: Rect, context: &Context) -> Rect {
    if let Some(group) = &context.cluster.group {
        let mut notes = account::notes(context);
        notes.extend(account::savings_line(context, group));
        return draw_notes(frame, page, context, ROWS_IF_WATCHED, &notes);
    }

    // The chart of the droplets shows the limits, so only a page without charts needs a line for
    // them.
    if page.height < MIN_HEIGHT_WITH_CHARTS
        && let Some(limits) = describe_limits(context)
    {
        let line = Line::styled(format!("Droplets: {limits}"), context.theme().label);
        return draw_notes(frame, page, context, 1, &[line]);
    }
    page
}

/// Returns false for an event that the headline reports, or a resolved problem that has returned.
fn is_listed(event: &Event, context: &Context) -> bool {
    let cluster = context.cluster;
    match event.kind {
        // The headline has no room for its reason.
        EventKind::OperationStarted { .. } => true,
        EventKind::Finding { .. }
            if context.harm().is_some() && repeats_problem(event, cluster) =>
        {
            false
        }
        EventKind::FindingResolved { droplet, .. } => {
            let is_back = |later: &Event| {
                matches!(later.kind, EventKind::Finding { .. })
                    && later.kind.droplet() == droplet
                    && cluster.is_ongoing(later)
            };
            let mut later = cluster.events.iter().rev().take_while(|other| other.id > event.id);
            let has_returned = (droplet.is_none() && context.has_errors()) || later.any(is_back);
            !has_returned
        }
        _ => !cluster.is_ongoing(event),
    }
}
