//! A chart of plain text: the droplets that the traffic keeps busy, and those that were there.

use std::fmt::Write;

use jiff::Timestamp;

use super::outcome::OVERLOAD;
use super::traffic::Traffic;

/// The width of the chart without its labels.
pub const WIDTH: usize = 72;

const MAX_ROWS: f64 = 12.0;

/// A part of the time. Values are means, and missing if the traffic is unknown.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ChartColumn {
    /// The number of droplets that the traffic keeps fully busy.
    pub busy: f64,
    /// The number of droplets that served.
    pub serving: f64,
    /// Whether the droplets were overloaded at any time.
    pub is_overloaded: bool,
}

/// Divides the time into equal parts.
pub fn columns(
    traffic: &Traffic,
    capacity: f64,
    serving: &[Option<usize>],
    count: usize,
) -> Vec<Option<ChartColumn>> {
    let ticks: Vec<Option<(f64, f64)>> = traffic
        .rates
        .iter()
        .zip(serving)
        .map(|(rate, serving)| Some(((*rate)? / capacity, (*serving)? as f64)))
        .collect();
    let column = |index: usize| {
        let part = &ticks[index * ticks.len() / count..(index + 1) * ticks.len() / count];
        let known: Vec<(f64, f64)> = part.iter().flatten().copied().collect();
        let total = known.len() as f64;
        (!known.is_empty()).then(|| ChartColumn {
            busy: known.iter().map(|(busy, _)| busy).sum::<f64>() / total,
            serving: known.iter().map(|(_, serving)| serving).sum::<f64>() / total,
            is_overloaded: known.iter().any(|(busy, serving)| *busy > OVERLOAD * serving),
        })
    };
    (0..count).map(column).collect()
}

/// Draws columns, with a scale in droplets and times in UTC. Each line is at most 79 characters
/// wide.
pub fn draw(
    columns: &[Option<ChartColumn>],
    start: Timestamp,
    end: Timestamp,
    ascii: bool,
) -> String {
    let highest = columns
        .iter()
        .flatten()
        .map(|column| column.serving.max(column.busy))
        .fold(1.0, f64::max)
        .ceil();
    // The number of droplets in a row.
    let unit = match highest {
        ..=2.0 => 0.25,
        ..=5.0 => 0.5,
        _ => (highest / MAX_ROWS).ceil(),
    };
    let side = if ascii { '|' } else { '│' };
    let mut text = String::new();
    let mut top = (highest / unit).ceil() * unit;
    while top > 0.0 {
        let label = if top.fract() == 0.0 { format!("{top}") } else { String::new() };
        let cells: String = columns
            .iter()
            .map(|column| column.map_or(' ', |column| cell(column, top - unit, unit, ascii)))
            .collect();
        let _ = writeln!(text, "{}", format!("{label:>5} {side}{cells}").trim_end());
        top -= unit;
    }
    let overloaded: String = columns
        .iter()
        .map(|column| if column.is_some_and(|column| column.is_overloaded) { '!' } else { ' ' })
        .collect();
    for line in [overloaded, time_labels(start, end, columns.len())] {
        if !line.trim().is_empty() {
            let _ = writeln!(text, "       {}", line.trim_end());
        }
    }
    text
}

/// Explains the characters of the chart.
pub fn legend(ascii: bool) -> &'static str {
    if ascii { "# busy  . spare  ! overloaded" } else { "█ busy  ░ spare  ! overloaded" }
}

fn cell(column: ChartColumn, bottom: f64, unit: f64, ascii: bool) -> char {
    const EIGHTHS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let filled = ((column.busy - bottom) / unit).clamp(0.0, 1.0);
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "at most 8")]
    let eighths = (filled * 8.0).round() as usize;
    let is_spare = column.serving > bottom + unit / 2.0;
    match eighths {
        4.. if ascii => '#',
        1.. if !ascii => EIGHTHS[eighths - 1],
        _ if is_spare => {
            if ascii {
                '.'
            } else {
                '░'
            }
        }
        _ => ' ',
    }
}

/// Returns a line with as many days or hours as fit.
fn time_labels(start: Timestamp, end: Timestamp, width: usize) -> String {
    const HOUR: i64 = 3600;
    const DAY: i64 = 24 * HOUR;
    const LABEL_WIDTH: i64 = 8;
    let width = i64::try_from(width).unwrap_or(i64::MAX);
    let (start, seconds) = (start.as_second(), (end.as_second() - start.as_second()).max(1));
    let steps = [HOUR, 3 * HOUR, 6 * HOUR, 12 * HOUR, DAY, 2 * DAY, 7 * DAY, 14 * DAY];
    let step =
        steps.into_iter().find(|step| step * width / seconds >= LABEL_WIDTH).unwrap_or(30 * DAY);
    let format = if step < DAY { "%H:%M" } else { "%b %-d" };
    let mut line = String::new();
    let mut at = (start + step - 1).div_euclid(step) * step;
    while let Ok(time) = Timestamp::from_second(at) {
        let column = (at - start) * width / seconds;
        if column + LABEL_WIDTH > width {
            break;
        }
        let column = usize::try_from(column).unwrap_or_default();
        let _ = write!(
            line,
            "{}{}",
            " ".repeat(column.saturating_sub(line.len())),
            time.strftime(format)
        );
        at += step;
    }
    line
}
