//! A row for each cluster. A column is shown whole or not at all.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::Span;
use strum::VariantArray;

use crate::model::cluster::Metric;
use crate::tui::format::{UNKNOWN, fit_name, monthly};
use crate::tui::status::Status;
use crate::tui::status::autoscaling::Autoscaling;
use crate::tui::view::Context;
use crate::tui::widgets::{RunningOperation, Value, draw_cpu_sparkline, highlight_row};

const SPACING: u16 = 2;
const MIN_SPARKLINE_WIDTH: u16 = 8;
const MAX_SPARKLINE_WIDTH: u16 = 60;

#[derive(Clone, Copy, PartialEq, Eq, VariantArray)]
enum Column {
    Name,
    Status,
    Serving,
    Limits,
    Cpu,
    Sparkline,
    Price,
    Autoscaling,
    Activity,
}

impl Column {
    /// The columns that a narrow terminal loses, the least important first.
    const OPTIONAL: [Self; 7] = [
        Self::Limits,
        Self::Sparkline,
        Self::Activity,
        Self::Price,
        Self::Cpu,
        Self::Serving,
        Self::Autoscaling,
    ];

    fn title(self) -> &'static str {
        match self {
            Self::Name => "NAME",
            Self::Status => "STATUS",
            Self::Serving => "SERVING",
            Self::Limits => "LIMITS",
            Self::Cpu => " CPU",
            Self::Sparkline => "",
            Self::Price => "$/MO",
            Self::Autoscaling => "AUTOSCALING",
            Self::Activity => "ACTIVITY",
        }
    }

    fn cell(self, context: &Context, table_width: u16) -> Span<'static> {
        let cluster = context.cluster;
        let theme = context.theme();
        match (self, cluster.observation()) {
            (Self::Name, _) => fit_name(&cluster.spec.name, (table_width / 4).into()).bold(),
            (Self::Status, _) => Status::of_cluster(context).span(theme),
            (Self::Serving | Self::Price, None) => Span::styled(UNKNOWN, theme.label),
            (Self::Serving, Some(seen)) => {
                format!("{} of {}", seen.serving().count(), seen.count()).into()
            }
            (Self::Price, Some(seen)) => monthly(&seen.cost()).into(),
            (Self::Limits, _) => format!("{} to {}", cluster.policy.min, cluster.policy.max).into(),
            (Self::Cpu, _) => {
                let value = Value::new(context, Metric::Cpu, None).span(context);
                Span::styled(format!("{:>4}", value.content), value.style)
            }
            (Self::Sparkline, _) => " ".repeat(MIN_SPARKLINE_WIDTH.into()).into(),
            (Self::Autoscaling, _) => {
                let state = Autoscaling::of(cluster);
                Span::styled(state.describe(context), state.style(theme))
            }
            (Self::Activity, _) => match RunningOperation::find(context) {
                Some(running) => Span::styled(running.title, theme.capacity),
                None => Span::default(),
            },
        }
    }
}

/// A column with a cell for each cluster.
struct FilledColumn {
    column: Column,
    cells: Vec<Span<'static>>,
    width: u16,
}

impl FilledColumn {
    fn new(column: Column, clusters: &[Context], table_width: u16) -> Self {
        let cells: Vec<Span> =
            clusters.iter().map(|cluster| column.cell(cluster, table_width)).collect();
        let widest = cells.iter().map(Span::width).fold(column.title().len(), usize::max);
        Self { column, cells, width: u16::try_from(widest).unwrap_or(table_width) }
    }
}

/// Returns the columns that fit and have content. The sparkline gets the room that is left.
fn columns(clusters: &[Context], width: u16) -> Vec<FilledColumn> {
    let mut columns = Column::VARIANTS
        .iter()
        .map(|&column| FilledColumn::new(column, clusters, width))
        .collect::<Vec<_>>();
    columns.retain(|filled| filled.cells.iter().any(|cell| cell.width() > 0));
    for optional in Column::OPTIONAL {
        if total_width(&columns) > width {
            columns.retain(|filled| filled.column != optional);
        }
    }

    let spare = width.saturating_sub(total_width(&columns));
    if let Some(sparkline) = columns.iter_mut().find(|filled| filled.column == Column::Sparkline) {
        sparkline.width = (sparkline.width + spare).min(MAX_SPARKLINE_WIDTH);
    }
    columns
}

fn total_width(columns: &[FilledColumn]) -> u16 {
    let with_spacing: u16 = columns.iter().map(|filled| filled.width + SPACING).sum();
    with_spacing.saturating_sub(SPACING)
}

/// Draws the titles of the columns, and in each of the rows the cluster with its index.
pub fn draw(
    frame: &mut Frame,
    header: Rect,
    rows: &[(Rect, usize)],
    clusters: &[Context],
    selected: usize,
) {
    let theme = clusters[selected].theme();
    let mut x = header.x;
    let mut highlighted = None;
    for FilledColumn { column, cells, width } in columns(clusters, header.width) {
        let title = Rect { x, width, ..header }.intersection(header);
        frame.render_widget(Span::styled(column.title(), theme.label), title);
        x += width + SPACING;

        for &(row, index) in rows {
            let place = Rect { y: row.y, ..title };
            frame.render_widget(&cells[index], place);
            if column == Column::Sparkline {
                draw_cpu_sparkline(frame, place, &clusters[index]);
            } else if column == Column::Name && index == selected {
                highlighted = Some([row, place]);
            }
        }
    }

    if let Some([row, name]) = highlighted {
        highlight_row(frame, theme, row, name);
    }
}
