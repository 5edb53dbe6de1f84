//! The tables of programs: of all droplets together, and of one.

use std::cmp::Reverse;

use ratatui::Frame;
use ratatui::layout::{Constraint, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::Line;
use ratatui::widgets::{Row, Table};

use super::{indented, panel};
use crate::config::column::Column;
use crate::io::live::{
    Anomaly, LiveSample, ProgramTotal, ProgramUsage, format_bytes, sum_programs,
};
use crate::model::cluster::{DropletId, Metric};
use crate::tui::view::Context;

/// The kernel keeps 15 characters of a name.
const NAME_WIDTH: u16 = 15;

const SPACING: u16 = 2;

const MIN_HEIGHT_WITH_BORDER: u16 = 9;

/// Draws the programs of all droplets, and where they differ.
pub fn draw_program_totals(frame: &mut Frame, area: Rect, context: &Context) {
    let Some(live) = context.live else { return };
    let scans: Vec<_> =
        live.timeline.samples().filter_map(|(_, sample)| sample.scan.as_ref()).collect();
    if area.is_empty() || scans.is_empty() {
        return;
    }

    let mut totals = sum_programs(&live.timeline, context.cluster.spec.timing.boot);
    if sorts_by_memory(context) {
        totals.sort_by(|left, right| right.memory_bytes.total_cmp(&left.memory_bytes));
    }
    totals.truncate(area.height.into());
    let rows = totals.iter().map(|total| total_row(total, scans.len(), context));

    let note = incomplete_note(scans.iter().all(|scan| scan.is_complete));
    let header = [
        "PROGRAM".into(),
        "DROPLETS".into(),
        right("CPU EACH"),
        right("MEMORY"),
        right("COUNT"),
        note,
    ];
    let widths =
        [NAME_WIDTH, 9, 8, 7, 5].map(Constraint::Length).into_iter().chain([Constraint::Fill(1)]);
    let area = draw_border(frame, area, context);
    draw(frame, area, context, Row::new(header), Table::new(rows, widths));
}

fn total_row(total: &ProgramTotal, scanned: usize, context: &Context) -> Row<'static> {
    let droplets = match total.droplets[..] {
        [name] => name.to_owned(),
        _ if total.droplets.len() == scanned => format!("all {scanned}"),
        _ => format!("{} of {scanned}", total.droplets.len()),
    };
    let difference = total.difference.as_ref().map_or_default(ToString::to_string);
    let [memory, count] = sizes(total.memory_bytes, total.processes);

    Row::new([
        total.name.to_owned().into(),
        droplets.into(),
        percent(total.cpu_percent),
        memory,
        count,
        Line::styled(difference, context.theme().warning),
    ])
}

pub fn draw_programs(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    (id, sample): (DropletId, &LiveSample),
) {
    let area = draw_border(frame, area, context);
    let Some(scan) = &sample.scan else {
        return frame
            .render_widget(Line::styled("Cannot list the programs", context.theme().label), area);
    };

    let mut programs: Vec<&ProgramUsage> = sample.programs().collect();
    if sorts_by_memory(context) {
        programs.sort_by_key(|program| Reverse(program.memory_kib));
    }
    programs.truncate(area.height.into());
    let rows = programs.iter().map(|program| program_row(program, id, context));

    let header = [
        "PROGRAM".into(),
        right("CPU"),
        right("MEMORY"),
        right("PID"),
        right("COUNT"),
        incomplete_note(scan.is_complete),
    ];
    let widths = fitting_widths(&[NAME_WIDTH, 4, 7, 7, 5, 15], area.width);
    draw(frame, area, context, Row::new(header), Table::new(rows, widths));
}

fn program_row(program: &ProgramUsage, id: DropletId, context: &Context) -> Row<'static> {
    let [memory, count] = sizes(f64::from(program.memory_kib) * 1024.0, program.processes.into());
    let pid = right(if program.processes > 0 { program.pid.to_string() } else { String::new() });
    let cells = [program.name.to_string().into(), percent(program.cpu_percent), memory, pid, count];
    let is_odd = causes_anomaly(program, id, context);
    Row::new(cells).style(if is_odd { context.theme().warning } else { Style::new() })
}

fn causes_anomaly(program: &ProgramUsage, id: DropletId, context: &Context) -> bool {
    let Some(live) = context.live else { return false };
    live.anomalies_of(id).any(|anomaly| match anomaly {
        Anomaly::Runaway { program: cause, .. } | Anomaly::LowMemory { largest: cause, .. } => {
            cause.name == program.name
        }
        _ => false,
    })
}

/// Returns the widths of the first columns that fit completely.
fn fitting_widths(widths: &[u16], mut room: u16) -> Vec<u16> {
    let mut fitting = Vec::new();
    for &width in widths {
        if width > room {
            break;
        }
        fitting.push(width);
        room = room.saturating_sub(width + SPACING);
    }
    fitting
}

/// Draws the table's border if the area is tall enough, and returns the area inside.
fn draw_border(frame: &mut Frame, area: Rect, context: &Context) -> Rect {
    if area.height < MIN_HEIGHT_WITH_BORDER {
        return indented(area);
    }
    let block = panel(context.theme(), "Programs".bold());
    frame.render_widget(&block, area);
    block.inner(area)
}

fn draw(frame: &mut Frame, area: Rect, context: &Context, header: Row, table: Table) {
    frame.render_widget(
        table.header(header.style(context.theme().label)).column_spacing(SPACING),
        area,
    );
}

fn sorts_by_memory(context: &Context) -> bool {
    matches!(context.settings.sort, Some(Column::Metric(Metric::Memory | Metric::FreeMemory)))
}

fn incomplete_note(is_complete: bool) -> Line<'static> {
    if is_complete { "" } else { "some are hidden" }.into()
}

/// Returns the memory and process count cells. Zero is left blank, because kernel threads have no
/// memory of their own, and some CPU time belongs to no visible process.
fn sizes(memory_bytes: f64, processes: u64) -> [Line<'static>; 2] {
    let memory = if memory_bytes > 0.0 { format_bytes(memory_bytes) } else { String::new() };
    let count = if processes > 0 { processes.to_string() } else { String::new() };
    [right(memory), right(count)]
}

fn percent(value: f64) -> Line<'static> {
    right(format!("{value:.0}%"))
}

fn right(text: impl Into<String>) -> Line<'static> {
    Line::from(text.into()).right_aligned()
}
