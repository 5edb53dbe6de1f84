//! What was recorded of one droplet: its programs at a moment, and its final logs.

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::{Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::{note, panel, wrap};
use crate::control::recording::LastWords;
use crate::io::live::{Gauge, LiveSample, format_bytes};
use crate::io::logs::Severity;
use crate::model::cluster::DropletId;
use crate::tui::format::{clock_or_day, fit};
use crate::tui::replay_feed::RecordedPast;
use crate::tui::view::Context;
use crate::util::sort::Sort;

/// A sample stands for a moment that is this close.
const NEAR_S: u64 = 130;

const MAX_PROGRAMS: usize = 4;

/// Returns the recorded sample that is closest to a moment: of this droplet, or else of the busiest one.
pub fn sample_near(past: &RecordedPast, at: Timestamp, droplet: Option<DropletId>) -> Option<(DropletId, &LiveSample)> {
    let updates = past.live.iter().flat_map(|batch| &batch.updates);
    let samples = updates.filter_map(|update| Some((update.member.droplet.id, update.samples.first()?)));
    let distance = |sample: &LiveSample| sample.second.abs_diff(at.as_second());
    let cpu = |sample: &LiveSample| sample.get(Gauge::Cpu).unwrap_or(0.0);
    samples
        .filter(|(id, sample)| droplet.is_none_or(|wanted| wanted == *id) && distance(sample) <= NEAR_S)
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
    let (theme, time) = (context.theme(), |at| clock_or_day(at, context.now, &context.options.zone));
    let (lane, sample) = (past.replay.lane(id), sample_near(past, at, Some(id)).map(|(_, sample)| sample));
    let name = lane.map_or_else(|| id.to_string(), |lane| lane.droplet.name.clone());
    let at = sample.and_then(|sample| Timestamp::from_second(sample.second).ok()).unwrap_or(at);
    let version = lane.and_then(|lane| lane.droplet.version.clone());
    let gone = lane.and_then(|lane| lane.gone_by).map(|at| format!("gone by {}", time(at)));
    let block = panel(theme, format!("{name} at {}", time(at)).bold())
        .title(note(Span::styled(gone.or(version).unwrap_or_default(), theme.label)));
    let inner = block.inner(area);
    let words = past.replay.last_words.iter().rfind(|words| words.droplet == id.0);
    let most = if words.is_some() { MAX_PROGRAMS.min(usize::from(inner.height) / 4 + 1) } else { usize::MAX };
    let mut lines: Vec<Line> = match sample {
        Some(sample) => {
            let row = |name: &str, cpu: &str, memory: &str| format!("{:<15} {cpu:>4} {memory:>8}", fit(name, 15));
            let programs = sample.programs().take(most).map(|it| {
                Line::from(row(
                    &it.name,
                    &format!("{:.0}%", it.cpu_percent),
                    &format_bytes(f64::from(it.memory_kib) * 1024.0),
                ))
            });
            let header = (inner.height > 5).then(|| Line::styled(row("PROGRAM", "CPU", "MEMORY"), theme.label));
            header.into_iter().chain(programs).collect()
        }
        None => wrap(
            &Line::styled("No programs were recorded then. The service keeps them with `record = true`", theme.label),
            inner.width,
        ),
    };
    if let Some(words) = words {
        lines.truncate(if sample.is_some() { lines.len() } else { 0 });
        lines.extend(last_lines(words, usize::from(inner.height).saturating_sub(lines.len()), context));
    }
    frame.render_widget(Paragraph::new(lines).block(block), area);
}

/// Returns the end of the final logs. If that has no error, the last errors come before it.
pub fn last_lines(words: &LastWords, rows: usize, context: &Context) -> Vec<Line<'static>> {
    let theme = context.theme();
    let all: Vec<(&str, Severity)> = words.lines().map(|line| (line, Severity::of_text(line))).collect();
    let problem =
        words.problem.as_ref().map(|why| Line::styled(format!("The log cannot be read: {why}"), theme.warning));
    let rows = rows.saturating_sub(problem.iter().count());
    let mut places: Vec<usize> = (0..all.len()).rev().collect();
    let errors: Vec<usize> =
        places.iter().copied().filter(|place| all[*place].1 == Severity::Error).take(rows.div_ceil(2)).collect();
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
        Some(format!("{} {}", time.split_once('T')?.1.get(..8)?, rest.strip_prefix(host)?.strip_prefix(' ')?))
    };
    short().unwrap_or_else(|| line.to_owned())
}
