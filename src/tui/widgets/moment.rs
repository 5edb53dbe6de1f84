//! What was recorded of one droplet: its programs at a moment, and its final logs.

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::{note, panel};
use crate::control::recording::LastWords;
use crate::io::live::{Gauge, LiveSample, ProgramUsage, format_bytes};
use crate::io::logs::Severity;
use crate::model::cluster::DropletId;
use crate::tui::format::{clock_or_day, fit};
use crate::tui::replay_feed::RecordedPast;
use crate::tui::view::Context;
use crate::util::sort::Sort;

/// A sample stands for a moment that is this close.
const NEAR_S: u64 = 130;

const MAX_PROGRAMS: usize = 4;

/// A sample only has the busiest programs, so the absence of an idle one means nothing.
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
        .filter(|(id, sample)| {
            droplet.is_none_or(|wanted| wanted == *id) && distance(sample) <= NEAR_S
        })
        .min_by(|(_, a), (_, b)| distance(a).cmp(&distance(b)).then(cpu(b).total_cmp(&cpu(a))))
}

/// Draws the panel of a droplet.
pub fn draw_moment(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    past: &RecordedPast,
    (id, at): (DropletId, Timestamp),
) {
    let (theme, time) =
        (context.theme(), |at| clock_or_day(at, context.now, &context.options.zone));
    let (lane, sample) =
        (past.replay.lane(id), sample_near(past, at, Some(id)).map(|(_, sample)| sample));
    let name = lane.map_or_else(|| id.to_string(), |lane| lane.droplet.name.clone());
    let at = sample.and_then(|sample| Timestamp::from_second(sample.second).ok()).unwrap_or(at);
    let version = lane.and_then(|lane| lane.droplet.version.clone());
    let gone = lane.and_then(|lane| lane.gone_by).map(|at| format!("deleted by {}", time(at)));
    let block = panel(theme, format!("{name} at {}", time(at)).bold())
        .title(note(Span::styled(gone.or(version).unwrap_or_default(), theme.label)));
    let inner = block.inner(area);
    let words = past.final_logs(id);
    let most =
        if words.is_some() { MAX_PROGRAMS.min(usize::from(inner.height) / 4) } else { usize::MAX };
    let mut lines =
        sample.map(|sample| programs(context, past, (id, sample), most)).unwrap_or_default();
    if let Some(words) = words {
        lines.extend((!lines.is_empty() && inner.height > 12).then(Line::default));
        lines.push(Line::styled("FINAL LOGS", theme.label));
        let rest =
            last_lines(words, usize::from(inner.height).saturating_sub(lines.len()), context);
        lines.extend(
            rest.into_iter()
                .map(|line| Line::styled(fit(&line.to_string(), inner.width.into()), line.style)),
        );
    }
    frame.render_widget(Paragraph::new(lines).block(block), area);
}

/// Returns the busiest programs of a droplet, and marks those that no other droplet had.
fn programs(
    context: &Context,
    past: &RecordedPast,
    (id, sample): (DropletId, &LiveSample),
    most: usize,
) -> Vec<Line<'static>> {
    let theme = context.theme();
    let near = past
        .live
        .iter()
        .filter(|batch| batch.second.abs_diff(sample.second) <= NEAR_S)
        .flat_map(|batch| &batch.updates);
    let others: Vec<&LiveSample> =
        near.filter(|it| it.member.droplet.id != id).flat_map(|it| &it.samples).collect();
    let row =
        |name: &str, cpu: &str, memory: &str| format!("{:<15} {cpu:>4} {memory:>8}", fit(name, 15));
    let line = |program: &ProgramUsage| {
        let memory = format_bytes(f64::from(program.memory_kib) * 1024.0);
        let text = row(
            &program.name,
            &format!("{:.0}%", program.cpu_percent),
            if program.memory_kib > 0 { &memory } else { "" },
        );
        let is_alone = || {
            !others.is_empty()
                && !others.iter().flat_map(|it| it.programs()).any(|it| it.name == program.name)
        };
        if program.cpu_percent >= NOTABLE_PERCENT && is_alone() {
            Line::from(vec![
                Span::styled(text, theme.warning),
                Span::styled("  only here", theme.label),
            ])
        } else {
            text.into()
        }
    };
    let header = Line::styled(row("PROGRAM", "CPU", "MEMORY"), theme.label);
    [header].into_iter().chain(sample.programs().take(most).map(line)).collect()
}

/// Returns the end of the final logs. If that has no error, the last errors come before it.
pub fn last_lines(words: &LastWords, rows: usize, context: &Context) -> Vec<Line<'static>> {
    let theme = context.theme();
    let all: Vec<(&str, Severity)> =
        words.lines().map(|line| (line, Severity::of_text(line))).collect();
    let problem = words
        .problem
        .as_ref()
        .map(|why| Line::styled(format!("The log cannot be read: {why}"), theme.warning));
    let rows = rows.saturating_sub(problem.iter().count());
    let mut places: Vec<usize> = (0..all.len()).rev().collect();
    let errors: Vec<usize> = places
        .iter()
        .copied()
        .filter(|place| all[*place].1 == Severity::Error)
        .take(rows.div_ceil(2))
        .collect();
    places.stable_sort_by_key(|place| !errors.contains(place));
    places.truncate(rows);
    places.sort_unstable();
    let line = |place: usize| {
        let style = match all[place].1 {
            Severity::Error => theme.error,
            Severity::Warning => theme.warning,
            Severity::Info => Style::new(),
        };
        Line::styled(without_prefix(all[place].0, &words.name), style)
    };
    problem.into_iter().chain(places.into_iter().map(line)).collect()
}

/// The journal starts each line with the date, the zone and the host.
fn without_prefix(line: &str, host: &str) -> String {
    let short = || {
        let (time, rest) = line.split_once(' ')?;
        Some(format!(
            "{} {}",
            time.split_once('T')?.1.get(..8)?,
            rest.strip_prefix(host)?.strip_prefix(' ')?
        ))
    };
    short().unwrap_or_else(|| line.to_owned())
}
