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
    let all: Vec<Timestamp> = buffer.all().map(|line| line.at).collect();
    let (Some(&first), Some(&last)) = (all.first(), all.last()) else { return };
    let covered = elapsed(first, last);
    let step = step_for(covered);

    // The period grows by five steps at a time, since each growth moves the whole chart.
    let range = Duration::from_secs((covered.as_secs() + 1).next_multiple_of(step.as_secs() * 5));
    let charts = Charts::new(context).over(Period { end: last, range });

    let errors: Vec<Timestamp> = buffer
        .matching()
        .filter(|line| line.severity == Severity::Error)
        .map(|line| line.at)
        .collect();
    charts.errors(frame, area, &format!("Errors per {}", format_duration(step)), |end| {
        // A step without lines is a gap, because its lines may have been skipped.
        let has_lines = count_in_step(&all, end, step) > 0;
        has_lines.then(|| count_in_step(&errors, end, step) as f64)
    });
}

fn step_for(period: Duration) -> Duration {
    let steps = STEP_SECONDS.map(Duration::from_secs);
    let [.., longest] = steps;
    steps.into_iter().find(|step| *step * STEPS >= period).unwrap_or(longest)
}

fn count_in_step(times: &[Timestamp], end: Timestamp, step: Duration) -> usize {
    let until_end = times.partition_point(|at| *at <= end);
    let before_start = times.partition_point(|at| elapsed(*at, end) >= step);
    until_end - before_start
}

fn draw_droplets(frame: &mut Frame, area: Rect, context: &Context, buffer: &LogBuffer) {
    let theme = context.theme();
    let counts = buffer.count_errors();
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
