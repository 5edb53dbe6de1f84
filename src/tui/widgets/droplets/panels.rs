//! A panel with a chart for each droplet, instead of a row.

use std::cmp::Reverse;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Margin, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};

use super::{DropletTable, observed_at, version};
use crate::config::keymap::KeyAction;
use crate::io::live::Gauge;
use crate::model::cluster::{Member, Metric, Unit, elapsed};
use crate::model::findings::Level;
use crate::tui::format::{age, fit, fit_name, monthly_price};
use crate::tui::status::Status;
use crate::tui::view::Target;
use crate::tui::widgets::graph::height;
use crate::tui::widgets::live::level;
use crate::tui::widgets::{RowSelection, Value, boxed_panel};

/// The minimum height of a panel, which leaves two rows for its chart.
const MIN_HEIGHT: u16 = 6;
const MIN_WIDTH: u16 = 28;
const MAX_HEIGHT: u16 = 14;

/// The columns of corners, spaces and symbols in the upper and the lower border.
const AROUND_NAME: usize = 7;
const AROUND_VERSION: usize = 5;

/// The preferred ratio of a panel's width in columns to its height in rows.
const BEST_SHAPE: u16 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PanelGrid {
    columns: u16,
    rows: u16,
    panel_height: u16,
}

impl PanelGrid {
    /// Returns the arrangement with the largest panels, or `None` if `count` panels do not fit.
    pub fn new(count: usize, width: u16, height: u16) -> Option<Self> {
        let count = u16::try_from(count).ok()?;
        let max_columns = count.min(width / MIN_WIDTH);
        let grids = (1..=max_columns).map(|columns| {
            let rows = count.div_ceil(columns);
            Self { columns, rows, panel_height: (height / rows).min(MAX_HEIGHT) }
        });

        // Among equally large panels, fewer empty places win, and then more columns.
        grids.filter(|grid| grid.panel_height >= MIN_HEIGHT).max_by_key(|grid| {
            let useful_width = (width / grid.columns).min(grid.panel_height * BEST_SHAPE);
            let places = grid.columns * grid.rows;
            (useful_width, Reverse(places), grid.columns)
        })
    }

    pub fn height(self) -> u16 {
        self.rows * self.panel_height
    }

    /// Returns the panel to which an arrow leads from the one at `index`, among `count` panels.
    pub fn neighbour(self, index: usize, count: usize, arrow: KeyAction) -> Option<usize> {
        let columns = usize::from(self.columns);
        let column = index % columns;
        let last = count.checked_sub(1)?;
        match arrow {
            KeyAction::Left if column > 0 => Some(index - 1),
            KeyAction::Right if column + 1 < columns && index < last => Some(index + 1),
            KeyAction::Up => index.checked_sub(columns),
            // The last row may be shorter.
            KeyAction::Down if index / columns < last / columns => Some(last.min(index + columns)),
            _ => None,
        }
    }

    fn places(self, area: Rect) -> impl Iterator<Item = Rect> {
        let columns =
            Layout::horizontal(vec![Constraint::Fill(1); self.columns.into()]).split(area);
        (0..self.rows * self.columns).map(move |index| {
            let y = area.y + index / self.columns * self.panel_height;
            Rect { y, height: self.panel_height, ..columns[usize::from(index % self.columns)] }
                .intersection(area)
        })
    }
}

impl DropletTable<'_> {
    pub fn draw_panels(
        &self,
        frame: &mut Frame,
        area: Rect,
        grid: PanelGrid,
        selection: &mut RowSelection,
    ) {
        // This tells the selection that all panels are visible.
        selection.visible_rows(&self.ids(), self.members.len());
        let has_versions = self.has_versions();

        let mut charts = Vec::new();
        for (member, place) in self.members.iter().zip(grid.places(area)) {
            self.context.target(place, Target::Row(member.droplet.id.0));
            let is_selected = selection.id() == Some(member.droplet.id.0);
            self.draw_frame(frame, place, member, is_selected, has_versions);

            let rows = [Constraint::Fill(1), Constraint::Length(1), Constraint::Length(1)];
            let [chart, meters, summary] =
                Layout::vertical(rows).areas(place.inner(Margin::new(2, 1)));
            let [memory, disk] =
                Layout::horizontal([Constraint::Fill(1); 2]).spacing(2).areas(meters);
            frame.render_widget(self.meter(member, Metric::Memory, "mem", memory.width), memory);
            frame.render_widget(self.meter(member, Metric::Disk, "disk", disk.width), disk);
            self.draw_summary(frame, summary, member);
            charts.push(chart);
        }
        self.draw_charts(frame, charts.into_iter(), &self.members, Metric::Cpu);
    }

    fn draw_frame(
        &self,
        frame: &mut Frame,
        area: Rect,
        member: &Member,
        is_selected: bool,
        has_version: bool,
    ) {
        let context = self.context;
        let theme = self.context.theme();
        let cpu = Line::from(vec![
            Span::styled(" CPU ", theme.label),
            Value::of_droplet(context, Metric::Cpu, member).span(context),
            " ".into(),
        ]);
        let mut title = Line::default();
        if self.shows_marks() && context.row_mark(member.droplet.id).is_some() {
            title.push_span(self.row_mark(member));
        }
        let around = title.width() + cpu.width() + AROUND_NAME;
        let name_room = usize::from(area.width).saturating_sub(around);
        let name = fit_name(&member.droplet.name, name_room).bold();
        title.push_span(if is_selected { name.patch_style(theme.selected) } else { name });

        // The usual status needs no words.
        let is_healthy = Status::of_shown_droplet(member, context).level == Level::Done;
        let mut status = Line::default();
        if is_healthy && self.outdated_status(member).is_none() {
            title.push_span(Span::styled(" ●", theme.ok));
        } else {
            status = Line::from(vec![" ".into(), self.status(member), " ".into()]);
        }

        let mut remark = String::new();
        if context.current_droplet(member.droplet.id).is_none() {
            " now removed ".clone_into(&mut remark);
        } else if has_version && let Some(version) = version(member, context) {
            let room = usize::from(area.width).saturating_sub(status.width() + AROUND_VERSION);
            remark = format!(" {} ", fit_name(&version, room));
        }

        let block = boxed_panel(theme, title)
            .border_style(self.border_style(member, is_selected))
            .title(cpu.right_aligned())
            .title_bottom(status)
            .title_bottom(Line::from(remark).right_aligned());
        frame.render_widget(block, area);
    }

    /// Returns the style of the droplet's worst anomaly, or else that of its selection.
    fn border_style(&self, member: &Member, is_selected: bool) -> Style {
        let theme = self.context.theme();
        if let Some(live) = self.context.live
            && let Some(worst) = live.anomalies_of(member.droplet.id).map(level).max()
        {
            let (_, style) = theme.level(worst);
            return style;
        }
        if is_selected { theme.calm } else { theme.border }
    }

    fn meter(
        &self,
        member: &Member,
        metric: Metric,
        label: &'static str,
        width: u16,
    ) -> Line<'static> {
        let theme = self.context.theme();
        let value = Value::of_droplet(self.context, metric, member);
        let number = value.span(self.context);
        // The number is right-aligned, with at least one space in front.
        let gap = 4_usize.saturating_sub(number.width()).max(1);

        let length = usize::from(width).saturating_sub(label.len() + 1 + gap + number.width());
        let filled = value.get().map_or(0, |percent| height(percent / 100.0, length));
        let track = if self.context.options.ascii { " " } else { "─" };
        Line::from(vec![
            Span::styled(format!("{label} "), theme.label),
            Span::styled("━".repeat(filled), number.style),
            Span::styled(track.repeat(length - filled), theme.border),
            " ".repeat(gap).into(),
            number,
        ])
    }

    /// Draws a droplet's busiest program and traffic. Without live metrics, draws how it differs
    /// from the others (or else its age) and its price.
    fn draw_summary(&self, frame: &mut Frame, area: Rect, member: &Member) {
        let (left, right) = if self.context.live.is_some() {
            (self.activity(member, area.width), self.traffic(member).unwrap_or_default())
        } else {
            (self.note_or_age(member, area.width), monthly_price(&member.droplet.size))
        };

        let right = Span::styled(right, self.context.theme().label).into_right_aligned_line();
        if left.width() + right.width() < area.width.into() {
            frame.render_widget(right, area);
        }
        frame.render_widget(left, area);
    }

    fn traffic(&self, member: &Member) -> Option<String> {
        let sample = self.context.live?.timeline.sample(&member.droplet).ok()?;
        let inbound = Unit::MegabitsPerSecond.format_number(sample.get(Gauge::Inbound)?);
        let outbound = Unit::MegabitsPerSecond.format(sample.get(Gauge::Outbound)?);
        Some(format!("↓{inbound} ↑{outbound}"))
    }

    fn note_or_age(&self, member: &Member, width: u16) -> Span<'static> {
        let theme = self.context.theme();
        let note = self.note(member);
        // The border of a suspect has its mark already.
        if !note.is_empty() && self.context.mark_of(member.droplet.id).is_none() {
            return Span::styled(fit(&note, width.into()), theme.warning);
        }
        let age = age(elapsed(member.droplet.created_at, observed_at(self.context)));
        Span::styled(format!("{age} old"), theme.label)
    }
}
