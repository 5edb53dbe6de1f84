//! A chart of plain text: the droplets that the traffic keeps busy, and those that were there.

use std::fmt::Write;

use jiff::Timestamp;

use super::Bottlenecks;
use super::traffic::Traffic;

/// The width of the chart without its labels.
pub const WIDTH: usize = 72;

const MAX_ROWS: f64 = 12.0;

/// One column of the chart, with the means over its part of the replayed period.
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
pub(crate) fn columns(
    traffic: &Traffic,
    capacity: f64,
    bottlenecks: &Bottlenecks,
    serving: &[Option<usize>],
    count: usize,
) -> Vec<Option<ChartColumn>> {
    let ticks: Vec<Option<ChartColumn>> = traffic
        .rates
        .iter()
        .zip(serving)
        .map(|(rate, serving)| column_of_tick(*rate, *serving, capacity, bottlenecks))
        .collect();

    let first_tick = |column: usize| column * ticks.len() / count;
    (0..count).map(|column| merge(&ticks[first_tick(column)..first_tick(column + 1)])).collect()
}

fn column_of_tick(
    rate: Option<f64>,
    serving: Option<usize>,
    capacity: f64,
    bottlenecks: &Bottlenecks,
) -> Option<ChartColumn> {
    let busy = rate? / capacity;
    let serving = serving? as f64;
    Some(ChartColumn {
        busy,
        serving,
        is_overloaded: bottlenecks.is_overloaded(rate? / serving, capacity),
    })
}

/// Merges ticks into one column, unless all of them are unknown.
fn merge(ticks: &[Option<ChartColumn>]) -> Option<ChartColumn> {
    let known: Vec<&ChartColumn> = ticks.iter().flatten().collect();
    if known.is_empty() {
        return None;
    }

    let count = known.len() as f64;
    Some(ChartColumn {
        busy: known.iter().map(|tick| tick.busy).sum::<f64>() / count,
        serving: known.iter().map(|tick| tick.serving).sum::<f64>() / count,
        is_overloaded: known.iter().any(|tick| tick.is_overloaded),
    })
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
    // A small cluster gets several rows for each droplet.
    let droplets_per_row = match highest {
        ..=2.0 => 0.25,
        ..=5.0 => 0.5,
        _ => (highest / MAX_ROWS).ceil(),
    };

    let mut text = String::new();
    let row_count = (highest / droplets_per_row).ceil();
    let mut top = row_count * droplets_per_row;
    while top > 0.0 {
        let _ = writeln!(text, "{}", row(columns, top, droplets_per_row, ascii).trim_end());
        top -= droplets_per_row;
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

/// Draws the row whose upper edge is at `top` droplets.
fn row(columns: &[Option<ChartColumn>], top: f64, droplets_per_row: f64, ascii: bool) -> String {
    let label = if top.fract() == 0.0 { format!("{top}") } else { String::new() };
    let axis = if ascii { '|' } else { '│' };
    let bottom = top - droplets_per_row;

    let mut line = format!("{label:>5} {axis}");
    for column in columns {
        match column {
            Some(column) => line.push(cell(*column, bottom, droplets_per_row, ascii)),
            None => line.push(' '),
        }
    }
    line
}

/// Explains the characters of the chart.
pub fn legend(ascii: bool) -> &'static str {
    if ascii { "# busy  . spare  ! overloaded" } else { "█ busy  ░ spare  ! overloaded" }
}

fn cell(column: ChartColumn, bottom: f64, droplets_per_row: f64, ascii: bool) -> char {
    const EIGHTHS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let filled = ((column.busy - bottom) / droplets_per_row).clamp(0.0, 1.0);
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "at most 8")]
    let eighths = (filled * 8.0).round() as usize;
    let middle = bottom + droplets_per_row / 2.0;
    let is_spare = column.serving > middle;

    // ASCII has no partial blocks, so there a cell has to be half full.
    let is_busy = if ascii { eighths >= 4 } else { eighths >= 1 };
    if is_busy {
        return if ascii { '#' } else { EIGHTHS[eighths - 1] };
    }
    if is_spare {
        return if ascii { '.' } else { '░' };
    }
    ' '
}

/// Returns a line with as many days or hours as fit.
fn time_labels(start: Timestamp, end: Timestamp, width: usize) -> String {
    const LABEL_COLUMNS: i64 = 8;

    let total_columns = i64::try_from(width).unwrap_or(i64::MAX);
    let start_s = start.as_second();
    let total_s = (end.as_second() - start_s).max(1);
    let to_columns = |seconds: i64| seconds * total_columns / total_s;

    let step_s = shortest_label_step_s(|step_s| to_columns(step_s) >= LABEL_COLUMNS);
    let format = if step_s < DAY_S { "%H:%M" } else { "%b %-d" };
    let first_label_s = round_up(start_s, step_s);

    let mut line = String::new();
    for label_s in (0..).map(|index| first_label_s + index * step_s) {
        let Ok(time) = Timestamp::from_second(label_s) else { break };
        let column = to_columns(label_s - start_s);
        if column + LABEL_COLUMNS > total_columns {
            break;
        }

        let padding = usize::try_from(column).unwrap_or_default().saturating_sub(line.len());
        let _ = write!(line, "{}{}", " ".repeat(padding), time.strftime(format));
    }
    line
}

const HOUR_S: i64 = 3600;
const DAY_S: i64 = 24 * HOUR_S;

fn shortest_label_step_s(has_room: impl Fn(i64) -> bool) -> i64 {
    let steps_s =
        [HOUR_S, 3 * HOUR_S, 6 * HOUR_S, 12 * HOUR_S, DAY_S, 2 * DAY_S, 7 * DAY_S, 14 * DAY_S];
    steps_s.into_iter().find(|step_s| has_room(*step_s)).unwrap_or(30 * DAY_S)
}

fn round_up(value: i64, step: i64) -> i64 {
    (value + step - 1).div_euclid(step) * step
}
