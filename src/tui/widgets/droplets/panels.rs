//! A panel with a chart for each droplet, instead of a row.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Margin, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use super::{DropletTable, observed_at, version};
use crate::io::live::Gauge;
use crate::model::cluster::{Member, Metric, Unit, dollars, elapsed};
use crate::model::findings::Level;
use crate::tui::format::{UNKNOWN, age, fit, fit_name};
use crate::tui::status::Status;
use crate::tui::view::Target;
use crate::tui::widgets::graph::height;
use crate::tui::widgets::live::level;
use crate::tui::widgets::{RowSelection, Value, boxed_panel};

/// The smallest panel has two rows for its chart.
const MIN_SIZE: (u16, u16) = (28, 6);
const MAX_HEIGHT: u16 = 14;

/// The columns of a panel for each of its rows that look best.
const BEST_SHAPE: u16 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PanelGrid {
    columns: u16,
    rows: u16,
    panel_height: u16,
}

impl PanelGrid {
    /// Returns the arrangement with the largest panels, or `None` if this many do not fit.
    pub fn new(count: usize, width: u16, height: u16) -> Option<Self> {
        let count = u16::try_from(count).ok()?;
        let grid = |columns| {
            let rows = count.div_ceil(columns);
            Self { columns, rows, panel_height: (height / rows).min(MAX_HEIGHT) }
        };
        let grids = (1..=count.min(width / MIN_SIZE.0))
            .map(grid)
            .filter(|grid| grid.panel_height >= MIN_SIZE.1);
        grids.max_by_key(|grid| {
            (
                (width / grid.columns).min(grid.panel_height * BEST_SHAPE),
                u16::MAX - grid.columns * grid.rows,
                grid.columns,
            )
        })
    }

    pub fn height(self) -> u16 {
        self.rows * self.panel_height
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
        selection.visible_rows(&self.ids(), self.members.len());
        let has_versions = self.has_versions();
        let mut charts = Vec::new();
        for (member, place) in self.members.iter().zip(grid.places(area)) {
            self.context.target(place, Target::Row(member.droplet.id.0));
            self.draw_frame(
                frame,
                place,
                member,
                selection.id() == Some(member.droplet.id.0),
                has_versions,
            );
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
        let (context, theme) = (self.context, self.context.theme());
        let cpu = Line::from(vec![
            Span::styled(" CPU ", theme.label),
            Value::of_droplet(context, Metric::Cpu, member).span(context),
            " ".into(),
        ]);
        let name =
            fit_name(&member.droplet.name, usize::from(area.width).saturating_sub(cpu.width() + 7))
                .bold();
        let name = if is_selected { name.patch_style(theme.selected) } else { name };
        let status = self.status(member);
        // The usual status needs no words.
        let (title, status) = if Status::of_droplet(member, context.cluster).level == Level::Done
            && self.outdated_status(member).is_none()
        {
            (Line::from(vec![name, Span::styled(" ●", theme.ok)]), Line::default())
        } else {
            (name.into(), Line::from(vec![" ".into(), status, " ".into()]))
        };
        let room = usize::from(area.width).saturating_sub(status.width() + 5);
        let version = has_version.then(|| version(member, context)).flatten();
        let version =
            version.map_or_else(String::new, |version| format!(" {} ", fit_name(&version, room)));
        let worst =
            context.live.and_then(|live| live.anomalies_of(member.droplet.id).map(level).max());
        let block = boxed_panel(theme, title)
            .border_style(worst.map_or(theme.border, |level| theme.level(level).1));
        let block = block
            .title(cpu.right_aligned())
            .title_bottom(status)
            .title_bottom(Line::from(version).right_aligned());
        frame.render_widget(block, area);
    }

    fn meter(
        &self,
        member: &Member,
        metric: Metric,
        label: &'static str,
        width: u16,
    ) -> Line<'static> {
        let (theme, value) =
            (self.context.theme(), Value::of_droplet(self.context, metric, member));
        let number = value.span(self.context);
        let length = usize::from(width).saturating_sub(label.len() + 2 + number.width().max(3));
        let filled = value.get().map_or(0, |percent| height(percent / 100.0, length));
        let rest = if self.context.options.ascii { " " } else { "─" }.repeat(length - filled);
        Line::from(vec![
            Span::styled(format!("{label} "), theme.label),
            Span::styled("━".repeat(filled), number.style),
            Span::styled(rest, theme.border),
            " ".repeat(4_usize.saturating_sub(number.width()).max(1)).into(),
            number,
        ])
    }

    /// Draws what it is doing and its traffic. Without live samples, draws how it differs, or its
    /// age and its price.
    fn draw_summary(&self, frame: &mut Frame, area: Rect, member: &Member) {
        let (context, theme, droplet) = (self.context, self.context.theme(), &member.droplet);
        let (left, right) = if let Some(live) = context.live {
            let sample = live.timeline.sample(droplet).ok();
            let traffic = sample
                .and_then(|sample| sample.get(Gauge::Inbound).zip(sample.get(Gauge::Outbound)));
            let unit = Unit::MegabitsPerSecond;
            let traffic = traffic.map(|(inbound, outbound)| {
                format!("↓{} ↑{}", unit.format_number(inbound), unit.format(outbound))
            });
            (self.activity(member, area.width), traffic.unwrap_or_default())
        } else {
            let left = match self.note(member) {
                note if note.is_empty() => Span::styled(
                    format!("{} old", age(elapsed(droplet.created_at, observed_at(context)))),
                    theme.label,
                ),
                note => Span::styled(fit(&note, area.width.into()), theme.warning),
            };
            (
                left,
                droplet
                    .size
                    .price
                    .map_or(UNKNOWN.to_owned(), |price| format!("{}/mo", dollars(price.monthly))),
            )
        };
        let right = Span::styled(right, theme.label).into_right_aligned_line();
        if left.width() + right.width() < area.width.into() {
            frame.render_widget(right, area);
        }
        frame.render_widget(left, area);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panels_fit_their_area_or_give_way_to_rows() {
        assert_eq!(
            PanelGrid::new(6, 118, 18),
            Some(PanelGrid { columns: 3, rows: 2, panel_height: 9 })
        );
        assert_eq!(
            PanelGrid::new(10, 118, 18),
            Some(PanelGrid { columns: 4, rows: 3, panel_height: 6 })
        );
        assert_eq!([PanelGrid::new(13, 118, 18), PanelGrid::new(0, 118, 18)], [None, None]);
    }
}
