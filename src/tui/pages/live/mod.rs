//! The page of live metrics, updated every second: anomalies, charts of the cluster, a panel or a
//! row for each droplet, and the running programs.

mod time_bar;

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};

use super::droplets::{DropletList, droplet_hints};
use crate::config::keymap::KeyAction;
use crate::io::live::Gauge;
use crate::model::cluster::DropletId;
use crate::tui::export::Records;
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::live::{describe_coverage, draw_chart, move_in_time, notices, time_hints};
use crate::tui::widgets::{
    ColumnSet, DropletTable, PanelGrid, draw_notes, draw_program_totals, next_period,
};

/// The minimum page height at which anomalies get two rows instead of one.
const MIN_HEIGHT_WITH_TWO_NOTES: u16 = 28;

/// From this width on, the programs are beside the rows.
const WIDE: u16 = 170;
const PROGRAMS_WIDTH: u16 = 80;

const MIN_CHART_ROWS: u16 = 5;

/// The seconds for each dot of a chart, at each zoom level.
const ZOOMS_S: [i64; 4] = [1, 3, 6, 15];

/// The charts of the cluster, each with the width of the page from which on it is shown.
const CHARTS: [(Gauge, u16); 4] =
    [(Gauge::Cpu, 0), (Gauge::Outbound, 80), (Gauge::Connections, 110), (Gauge::Memory, WIDE)];

pub struct LivePage {
    droplets: DropletList,
    /// Whether the arrows have moved from the time bar to the panels of a frozen display.
    has_left_time_bar: bool,
}

impl LivePage {
    pub fn new(selected: Option<DropletId>) -> Self {
        Self { droplets: DropletList::new(selected), has_left_time_bar: false }
    }

    /// Returns true if left and right select a panel. Otherwise they move along the time bar.
    fn is_in_grid(&self, context: &Context) -> bool {
        self.droplets.has_panels() && (!context.is_paused || self.has_left_time_bar)
    }

    /// Moves between the time bar and the panels below it. Returns false if the key does not.
    fn move_focus(&mut self, action: KeyAction, context: &Context) -> bool {
        if !context.is_paused || !self.droplets.has_panels() {
            self.has_left_time_bar = false;
            return false;
        }

        self.has_left_time_bar = match action {
            KeyAction::Down if !self.has_left_time_bar => true,
            KeyAction::Up if !self.has_left_time_bar => false,
            KeyAction::Up if self.droplets.neighbour(action, context).is_none() => false,
            _ => return false,
        };
        true
    }

    fn time_hints(&self, context: &Context) -> Vec<Hint> {
        if !context.is_paused {
            return vec![KeyAction::Pause.hint()];
        }
        if self.is_in_grid(context) {
            return vec![(KeyAction::Pause, "follow"), (KeyAction::Up, "time bar")];
        }

        let mut hints = time_hints(context).to_vec();
        hints.push((KeyAction::Down, "droplets"));
        hints
    }
}

impl View for LivePage {
    fn hints(&self, context: &Context) -> Vec<Hint> {
        let mut hints = self.time_hints(context);
        if context.state.demo {
            hints.push(KeyAction::Runaway.hint());
        }
        hints.extend([
            (KeyAction::Open, "details"),
            KeyAction::Ssh.hint(),
            KeyAction::Logs.hint(),
            KeyAction::ShorterRange.hint(),
            KeyAction::LongerRange.hint(),
            KeyAction::Filter.hint(),
            KeyAction::Sort.hint(),
        ]);
        hints.extend(droplet_hints(self.droplet(), context));
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        if self.move_focus(action, context) {
            return Some(Vec::new());
        }
        if self.is_in_grid(context) && matches!(action, KeyAction::Left | KeyAction::Right) {
            return self.droplets.handle_key(action, context);
        }
        if let Some(effects) = move_in_time(action, context) {
            return Some(effects);
        }
        if let Some(live) = context.live
            && matches!(action, KeyAction::ShorterRange | KeyAction::LongerRange)
        {
            return Some(vec![next_period(
                action,
                &ZOOMS_S,
                live.seconds_per_dot,
                Effect::ZoomLive,
            )]);
        }
        self.droplets.handle_key(action, context)
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        self.droplets.click(target, context)
    }

    fn shown_moment(&self, context: &Context) -> Option<Timestamp> {
        context.past()?.moment()
    }

    fn droplet(&self) -> Option<DropletId> {
        self.droplets.droplet()
    }

    fn selection(&self) -> Option<DropletId> {
        self.droplets.selection()
    }

    fn visible_droplets(&self) -> Vec<DropletId> {
        self.droplets.visible_droplets()
    }

    fn copy(&self, context: &Context) -> Vec<(&'static str, String)> {
        self.droplets.copy(context)
    }

    fn export(&self, context: &Context) -> Option<(String, Records)> {
        self.droplets.export(context)
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let rows = if area.height >= MIN_HEIGHT_WITH_TWO_NOTES { 2 } else { 1 };
        let notes = notices(context, None, rows.into());
        let below = draw_notes(frame, area, context, rows, &notes);

        let has_charts = below.height >= 3 * MIN_CHART_ROWS;
        let chart_rows = if has_charts { (below.height / 5).clamp(MIN_CHART_ROWS, 8) } else { 0 };
        let heights = [Constraint::Length(chart_rows), Constraint::Length(1), Constraint::Fill(1)];
        let [charts, bar, rest] = Layout::vertical(heights).areas(below);
        draw_charts(frame, charts, context);

        let table = DropletTable::new(context).with_columns(ColumnSet::Live);
        let min_program_rows = if rest.height < 12 { 0 } else { (rest.height / 4).max(5) };
        let room = rest.height - min_program_rows;
        // Filtered droplets are shown as a table, because panels have no heading to name the
        // filter.
        let grid = if context.filter.is_empty() {
            PanelGrid::new(table.count(), rest.width, room)
        } else {
            None
        };
        let rows = table.height(frame).min(room);
        let layout = match grid {
            Some(grid) => {
                Layout::vertical([Constraint::Length(grid.height()), Constraint::Fill(1)])
            }
            None if rest.width >= WIDE => {
                Layout::horizontal([Constraint::Fill(1), Constraint::Length(PROGRAMS_WIDTH)])
            }
            None => Layout::vertical([Constraint::Length(rows), Constraint::Fill(1)]),
        };

        let [droplets, programs] = layout.areas(rest);
        match grid {
            Some(grid) => {
                let table = DropletTable::steady(context).with_columns(ColumnSet::Live);
                self.droplets.draw_panels(frame, droplets, &table, grid);
            }
            None => self.droplets.draw_rows(frame, droplets, &table),
        }
        draw_program_totals(frame, programs, context);
        time_bar::draw(frame, bar, context, !self.is_in_grid(context));
    }
}

fn draw_charts(frame: &mut Frame, area: Rect, context: &Context) {
    let gauges = || {
        CHARTS.into_iter().filter(|(_, min_width)| area.width >= *min_width).map(|(gauge, _)| gauge)
    };
    let widths = gauges().map(|gauge| Constraint::Fill(if gauge == Gauge::Cpu { 3 } else { 2 }));
    for (gauge, place) in gauges().zip(Layout::horizontal(widths).split(area).iter()) {
        draw_chart(
            frame,
            *place,
            context,
            gauge,
            None,
            describe_coverage(context, gauge).unwrap_or_default(),
        );
    }
}
