//! When the errors on the log page started, and on which droplets.

use std::time::Duration;

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::buffer::LogBuffer;
use super::rows::droplet_name;
use crate::io::logs::Severity;
use crate::model::cluster::{elapsed, format_duration};
use crate::tui::view::Context;
use crate::tui::widgets::{Charts, Period, panel};

const NAME_WIDTH: usize = 12;
const COUNT_WIDTH: usize = 6;

/// The chart divides its period into at most this many steps.
const STEPS: u32 = 60;

/// The lengths of a step, in seconds.
const STEP_SECONDS: [u64; 7] = [1, 5, 15, 60, 300, 900, 3600];

/// Draws the errors over time, and those of each droplet if there are several.
pub fn draw(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    buffer: &LogBuffer,
    has_all_droplets: bool,
) {
    if !has_all_droplets {
        return draw_chart(frame, area, context, buffer);
    }
    let [chart, droplets] =
        Layout::horizontal([Constraint::Fill(3), Constraint::Fill(2)]).areas(area);
    draw_chart(frame, chart, context, buffer);
    draw_droplets(frame, droplets, context, buffer);
}

fn draw_chart(frame: &mut Frame, area: Rect, context: &Context, buffer: &LogBuffer) {
    let Some((first, last)) = buffer.all().next().zip(buffer.all().next_back()) else { return };
    let steps = STEP_SECONDS.map(Duration::from_secs);
    let step = steps
        .into_iter()
        .find(|step| *step * STEPS >= elapsed(first.at, last.at))
        .unwrap_or(steps[steps.len() - 1]);
    let errors: Vec<Timestamp> = buffer
        .matching()
        .filter(|line| line.severity == Severity::Error)
        .map(|line| line.at)
        .collect();
    let all: Vec<Timestamp> = buffer.all().map(|line| line.at).collect();
    let in_step = |times: &[Timestamp], end| {
        times.partition_point(|at| *at <= end)
            - times.partition_point(|at| elapsed(*at, end) >= step)
    };
    // A step without lines is a gap, because its lines may have been skipped.
    let count = |end| (in_step(&all, end) > 0).then(|| in_step(&errors, end) as f64);
    // A period that grows with each line would move the whole chart.
    let growth = step.as_secs() * 5;
    let range =
        Duration::from_secs((elapsed(first.at, last.at).as_secs() + 1).next_multiple_of(growth));
    let charts = Charts::new(context).over(Period { end: last.at, range });
    charts.errors(frame, area, &format!("Errors per {}", format_duration(step)), count);
}

fn draw_droplets(frame: &mut Frame, area: Rect, context: &Context, buffer: &LogBuffer) {
    let (theme, counts) = (context.theme(), buffer.count_errors());
    let highest = counts.first().map_or(0, |(_, count)| *count).max(1);
    let width = usize::from(area.width).saturating_sub(NAME_WIDTH + COUNT_WIDTH + 6);
    let lines = counts.iter().take(area.height.into()).map(|(origin, count)| {
        let filled = (count * width).div_ceil(highest);
        Line::from(vec![
            droplet_name(theme, origin, NAME_WIDTH),
            format!("{count:>COUNT_WIDTH$} ").into(),
            Span::styled("━".repeat(filled), theme.error),
        ])
    });
    frame.render_widget(
        Paragraph::new(lines.collect::<Vec<_>>()).block(panel(theme, "Errors by droplet".bold())),
        area,
    );
}
