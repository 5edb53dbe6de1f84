//! What was recorded of one droplet: its programs at a moment, and its final logs.

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Paragraph};

use super::{note, panel};
use crate::control::recording::FinalLogs;
use crate::io::live::{Gauge, LiveSample, ProgramUsage, format_bytes};
use crate::io::logs::Severity;
use crate::model::cluster::DropletId;
use crate::tui::feeds::replay_feed::RecordedPast;
use crate::tui::format::{clock_or_day, fit};
use crate::tui::view::Context;

/// The maximum distance in seconds between a moment and the sample that is shown for it.
const NEAR_S: u64 = 130;

const MAX_PROGRAMS: usize = 4;

/// The minimum panel height for a blank line between the programs and the final logs.
const MIN_HEIGHT_WITH_GAP: usize = 13;

/// The CPU usage from which a program can be marked "only here". Samples omit idle programs.
const NOTABLE_PERCENT: f64 = 20.0;

/// Returns the recorded sample that is closest to a moment: of this droplet, or else of the busiest
/// one.
pub fn sample_near(
    past: &RecordedPast,
    at: Timestamp,
    droplet: Option<DropletId>,
) -> Option<(DropletId, &LiveSample)> {
    let updates = past.live.iter().flat_map(|batch| &batch.updates);
    let samples =
        updates.filter_map(|update| Some((update.member.droplet.id, update.samples.first()?)));
    let distance = |sample: &LiveSample| sample.second.abs_diff(at.as_second());
    let cpu = |sample: &LiveSample| sample.get(Gauge::Cpu).unwrap_or(0.0);

    samples
        .filter(|(id, _)| droplet.is_none_or(|wanted| wanted == *id))
        .filter(|(_, sample)| distance(sample) <= NEAR_S)
        .min_by(|(_, left), (_, right)| {
            let closest_first = distance(left).cmp(&distance(right));
            let busiest_first = cpu(right).total_cmp(&cpu(left));
            closest_first.then(busiest_first)
        })
}

/// Draws the panel of a droplet.
pub fn draw_moment(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    past: &RecordedPast,
    (id, at): (DropletId, Timestamp),
) {
    let sample = sample_near(past, at, Some(id)).map(|(_, sample)| sample);
    let final_logs = past.final_logs(id);
    // The cursor can be at a moment at which the droplet did not exist yet.
    let second = sample.map(|sample| sample.second).or(final_logs.map(|logs| logs.at));
    let recorded_at = second.and_then(|second| Timestamp::from_second(second).ok());
    let block = moment_panel(context, past, id, recorded_at.unwrap_or(at));
    let inner = block.inner(area);
    let height = usize::from(inner.height);

    let mut lines = Vec::new();
    if let Some(sample) = sample {
        let limit = if final_logs.is_some() { MAX_PROGRAMS.min(height / 4) } else { usize::MAX };
        lines = programs(context, past, id, sample, limit);
    }

    if let Some(final_logs) = final_logs {
        if !lines.is_empty() && height >= MIN_HEIGHT_WITH_GAP {
            lines.push(Line::default());
        }
        lines.push(Line::styled("FINAL LOGS", context.theme().label));
        for line in final_log_lines(final_logs, height.saturating_sub(lines.len()), context) {
            lines.push(Line::styled(fit(&line.to_string(), inner.width.into()), line.style));
        }
    }
    frame.render_widget(Paragraph::new(lines).block(block), area);
}

fn moment_panel(
    context: &Context,
    past: &RecordedPast,
    id: DropletId,
    at: Timestamp,
) -> Block<'static> {
    let time = |at| clock_or_day(at, context.now, &context.options.zone);
    let mut name = id.to_string();
    let mut remark = String::new();
    if let Some(lane) = past.replay.lane(id) {
        name.clone_from(&lane.droplet.name);
        remark = match lane.gone_by {
            Some(gone_by) => format!("deleted by {}", time(gone_by)),
            None => lane.droplet.version.clone().unwrap_or_default(),
        };
    }

    let title = format!("{name} at {}", time(at)).bold();
    panel(context.theme(), title).title(note(Span::styled(remark, context.theme().label)))
}

/// Returns the busiest programs of a droplet, and marks those that no other droplet had.
fn programs(
    context: &Context,
    past: &RecordedPast,
    id: DropletId,
    sample: &LiveSample,
    limit: usize,
) -> Vec<Line<'static>> {
    let theme = context.theme();
    let other_samples: Vec<&LiveSample> = past
        .live
        .iter()
        .filter(|batch| batch.second.abs_diff(sample.second) <= NEAR_S)
        .flat_map(|batch| &batch.updates)
        .filter(|update| update.member.droplet.id != id)
        .flat_map(|update| &update.samples)
        .collect();

    let mut lines = vec![Line::styled(table_row("PROGRAM", "CPU", "MEMORY"), theme.label)];
    for program in sample.programs().take(limit) {
        let text = program_row(program);
        if program.cpu_percent >= NOTABLE_PERCENT && is_absent_from(&other_samples, program) {
            let remark = Span::styled("  only here", theme.label);
            lines.push(Line::from(vec![Span::styled(text, theme.warning), remark]));
        } else {
            lines.push(text.into());
        }
    }
    lines
}

fn is_absent_from(samples: &[&LiveSample], program: &ProgramUsage) -> bool {
    let mut programs = samples.iter().flat_map(|sample| sample.programs());
    !samples.is_empty() && programs.all(|other| other.name != program.name)
}

fn program_row(program: &ProgramUsage) -> String {
    let memory = match program.memory_kib {
        0 => String::new(),
        kib => format_bytes(f64::from(kib) * 1024.0),
    };
    table_row(&program.name, &format!("{:.0}%", program.cpu_percent), &memory)
}

fn table_row(name: &str, cpu: &str, memory: &str) -> String {
    format!("{:<15} {cpu:>4} {memory:>8}", fit(name, 15))
}

/// Returns the end of the final logs. If that has no error, the last errors come before it.
pub fn final_log_lines(logs: &FinalLogs, rows: usize, context: &Context) -> Vec<Line<'static>> {
    let theme = context.theme();
    let mut lines = Vec::new();
    if let Some(why) = &logs.problem {
        lines.push(Line::styled(format!("The log cannot be read: {why}"), theme.warning));
    }

    let texts: Vec<&str> = logs.lines().collect();
    let severities: Vec<Severity> = logs.lines().map(Severity::of_text).collect();
    for index in choose_lines(&severities, rows.saturating_sub(lines.len())) {
        let style = match severities[index] {
            Severity::Error => theme.error,
            Severity::Warning => theme.warning,
            Severity::Info => Style::new(),
        };
        let text = texts[index];
        let short = shorten_prefix(text, &logs.name).unwrap_or_else(|| text.to_owned());
        lines.push(Line::styled(short, style));
    }
    lines
}

/// Returns the indices to show: the last errors in up to half of the rows, and the last other lines
/// in the rest.
fn choose_lines(severities: &[Severity], rows: usize) -> Vec<usize> {
    let newest_first = (0..severities.len()).rev();
    let errors = newest_first.clone().filter(|index| severities[*index] == Severity::Error);
    let mut chosen: Vec<usize> = errors.take(rows.div_ceil(2)).collect();
    for index in newest_first {
        if chosen.len() < rows && !chosen.contains(&index) {
            chosen.push(index);
        }
    }
    chosen.sort_unstable();
    chosen
}

/// Removes the date, the zone and the host from the start of a systemd journal line.
fn shorten_prefix(line: &str, host: &str) -> Option<String> {
    let (timestamp, rest) = line.split_once(' ')?;
    let (_date, time_and_zone) = timestamp.split_once('T')?;
    let time = time_and_zone.get(.."12:00:00".len())?;
    let message = rest.strip_prefix(host)?.strip_prefix(' ')?;
    Some(format!("{time} {message}"))
}
