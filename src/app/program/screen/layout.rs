//! Turns a board into lines that fit the terminal.

use std::time::{Duration, Instant};

use unicode_width::UnicodeWidthStr;

use super::board::{Board, BoardStep, Gauge, Row, StepEnd};
use super::{FRAME_TIME, Wait};
use crate::app::program::console::{Style, safe};
use crate::control::scaling::{DropletStep, StepState};
use crate::model::cluster::{format_duration, short_list};
use crate::util::ink::Ink;
use crate::util::text::{fit, fit_name, to_ascii, wrap_prose, wrap_words};

const LABEL_WIDTH: usize = 14;

/// The columns before the text of a step: the margin, the symbol and the label.
const INDENT: usize = 4 + LABEL_WIDTH;

/// The maximum width of a line. In a wider one, the clock would be far from its step.
const MAX_WIDTH: usize = 100;

const BAR_WIDTH: usize = 24;
const MAX_NAME_WIDTH: usize = 24;

/// The maximum number of droplet rows. Beyond it, droplets with the same progress share a row.
const MAX_ROWS: usize = 12;

const SPINNER: [&str; 8] = ["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧"];
const ASCII_SPINNER: [&str; 4] = ["|", "/", "-", "\\"];
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

pub struct Layout {
    style: Style,
    /// The columns that may be used. The last one of the terminal stays free, so that no line wraps.
    width: usize,
    height: usize,
}

/// A line that knows its width, whatever colours it has.
struct Line<'a> {
    layout: &'a Layout,
    text: String,
    width: usize,
}

impl Line<'_> {
    /// Adds as much of the text as fits.
    fn add(mut self, ink: Option<Ink>, text: &str) -> Self {
        let style = self.layout.style;
        let mut text = fit(&safe(text, style), self.layout.width.saturating_sub(self.width));
        if style.ascii {
            text = text.chars().map(to_ascii).collect();
        }

        self.width += text.width();
        self.text += &ink.map_or_else(|| text.clone(), |ink| style.paint(ink, &text));
        self
    }

    fn pad_to(self, column: usize) -> Self {
        let padding = " ".repeat(column.saturating_sub(self.width));
        self.add(None, &padding)
    }

    /// Ends the line with a clock at the right edge, if there is room.
    fn with_clock(self, clock: &str) -> String {
        let start = self.layout.width.saturating_sub(clock.width());
        if clock.is_empty() || start <= self.width {
            return self.text;
        }
        self.pad_to(start).add(Some(Ink::Faint), clock).text
    }
}

impl Layout {
    pub fn of_terminal(style: Style) -> Self {
        match crossterm::terminal::size() {
            Ok((columns @ 1.., rows @ 1..)) => Self::new(style, columns.into(), rows.into()),
            _ => Self::new(style, 80, 24),
        }
    }

    pub fn new(style: Style, columns: usize, rows: usize) -> Self {
        Self { style, width: (columns - 1).min(MAX_WIDTH), height: rows }
    }

    fn line(&self) -> Line<'_> {
        Line { layout: self, text: String::new(), width: 0 }
    }

    /// Returns the board while it changes. The first line is empty, for the cursor.
    pub(super) fn frame(&self, board: &Board, wait: Option<&Wait>) -> Vec<String> {
        let mut footer = Vec::new();
        let deferred = board.deferred.iter().map(|step| &step.label);
        for label in deferred.chain(&board.upcoming) {
            footer.push(self.line().add(Some(Ink::Faint), &format!("  ○ {label}")).text);
        }
        if let Some(time_left) = board.describe_time_left() {
            footer.push(self.line().with_clock(&time_left));
        }
        if !board.gauges.is_empty() {
            footer.extend([String::new(), self.gauges(&board.gauges)]);
        }
        if let Some(wait) = wait {
            footer.extend([String::new(), self.wait(wait, board.now)]);
        }

        let mut lines = vec![String::new()];
        for step in &board.steps {
            lines.extend(self.step(step, board.now));
            if step.end.is_none() {
                let room = self.height.saturating_sub(lines.len() + footer.len() + 2);
                lines.extend(self.rows(&step.rows, room.clamp(1, MAX_ROWS)));
                lines.extend(self.status_below(step));
            }
        }
        lines.extend(footer);

        // What scrolls out of the terminal could not be replaced.
        let surplus = lines.len().saturating_sub(self.height).min(lines.len() - 1);
        lines.drain(1..=surplus);
        lines
    }

    /// Returns what stays: each step, and the droplets that a step has left unfinished.
    pub fn record(&self, board: &Board) -> Vec<String> {
        let mut lines = Vec::new();
        for step in &board.steps {
            lines.extend(self.step(step, board.now));
            if step.end.is_some_and(|(end, _)| end != StepEnd::Done) {
                let mut unfinished = step.rows.clone();
                unfinished.retain(|row| row.steps.iter().any(|step| step.state != StepState::Done));
                lines.extend(self.rows(&unfinished, MAX_ROWS / 2));
            }
        }
        lines
    }

    pub(super) fn wait(&self, wait: &Wait, now: Instant) -> String {
        let duration = now - wait.since;
        self.line()
            .add(Some(Ink::Accent), &format!("  {} ", self.spinner(duration)))
            .add(None, &wait.text)
            .add(Some(Ink::Faint), &format!("  {}", clock(duration, wait.expected)))
            .text
    }

    fn step(&self, step: &BoardStep, now: Instant) -> Vec<String> {
        let duration = step.duration(now);
        let (ink, symbol) = match step.end {
            None => (Ink::Accent, self.spinner(duration)),
            Some((StepEnd::Done, _)) => (Ink::Good, "✓"),
            Some((StepEnd::Incomplete, _)) => (Ink::Warning, "!"),
            Some((StepEnd::Failed, _)) => (Ink::Bad, "✗"),
        };
        let start = self
            .line()
            .add(Some(ink), &format!("  {symbol} "))
            .add(Some(Ink::Strong), step.label)
            .pad_to(INDENT);

        let is_running = step.end.is_none();
        let clock = clock(duration, if is_running { step.expected } else { None });
        let text_width = self.width.saturating_sub(INDENT + clock.width() + 2);
        if is_running && let Some((done, all)) = step.count {
            return vec![bar(start, done, all, text_width).with_clock(&clock)];
        }

        let has_inline_status = is_running && step.rows.is_empty();
        let text = step.status.as_ref().filter(|_| has_inline_status).unwrap_or(&step.text);
        let mut parts = self.wrap(text, text_width).into_iter();
        let first = start.add(None, &parts.next().unwrap_or_default()).with_clock(&clock);
        let rest = parts.map(|part| self.line().pad_to(INDENT).add(None, &part).text);
        [first].into_iter().chain(rest).collect()
    }

    /// Returns the status of a running step whose first line has no room for it.
    fn status_below(&self, step: &BoardStep) -> Vec<String> {
        let Some(status) = &step.status else { return Vec::new() };
        if step.rows.is_empty() && step.count.is_none() {
            return Vec::new();
        }
        let parts = self.wrap(status, self.width.saturating_sub(INDENT));
        parts
            .iter()
            .map(|part| self.line().pad_to(INDENT).add(Some(Ink::Faint), part).text)
            .collect()
    }

    /// Wraps a text. A command that is too long for the column is broken, rather than cut off.
    fn wrap(&self, text: &str, width: usize) -> Vec<String> {
        let text = safe(text, self.style);
        let parts = wrap_prose(&text, width);
        if parts.iter().all(|part| part.width() <= self.width.saturating_sub(INDENT)) {
            return parts;
        }
        wrap_words(&text, width)
    }

    fn rows(&self, rows: &[Row], room: usize) -> Vec<String> {
        let mut rows = if rows.len() > room { group(rows) } else { rows.to_vec() };
        rows.truncate(room);

        let longest_name = rows.iter().map(|row| row.name.width()).max().unwrap_or(0);
        let name_width = longest_name.min(MAX_NAME_WIDTH).min(self.width / 3);
        rows.iter().map(|row| self.row(row, name_width)).collect()
    }

    fn row(&self, row: &Row, name_width: usize) -> String {
        let start = INDENT + name_width;
        let mut line =
            self.line().pad_to(INDENT).add(None, &fit_name(&row.name, name_width)).pad_to(start);
        for step in most_recent(&row.steps, self.width.saturating_sub(start)) {
            let (ink, symbol) = match step.state {
                StepState::Done => (Ink::Good, "✓"),
                StepState::Running if self.style.ascii => (Ink::Strong, ">"),
                StepState::Running => (Ink::Strong, "●"),
                StepState::Unfinished => (Ink::Warning, "!"),
                StepState::Failed => (Ink::Bad, "✗"),
                StepState::Pending => (Ink::Faint, "○"),
            };
            line = line.add(Some(ink), &format!("  {symbol} {}", step.word));
        }
        line.text
    }

    fn gauges(&self, gauges: &[Gauge]) -> String {
        let mut line = self.line();
        for gauge in gauges {
            let bars: String = gauge.values.iter().map(|value| bar_of(value / gauge.top)).collect();
            line = line
                .add(Some(Ink::Faint), &format!("  {} ", gauge.label))
                .add(Some(Ink::Accent), &bars)
                .add(None, &format!(" {} ", gauge.latest));
        }
        line.text
    }

    fn spinner(&self, duration: Duration) -> &'static str {
        let frames: &[&str] = if self.style.ascii { &ASCII_SPINNER } else { &SPINNER };
        let frame = duration.as_millis() / FRAME_TIME.as_millis();
        frames[usize::try_from(frame).unwrap_or(0) % frames.len()]
    }
}

fn clock(duration: Duration, expected: Option<Duration>) -> String {
    let passed = format_duration(Duration::from_secs(duration.as_secs()));
    match expected {
        Some(expected) => format!("{passed} of about {}", format_duration(expected)),
        None => passed,
    }
}

fn bar(line: Line<'_>, done: usize, all: usize, room: usize) -> Line<'_> {
    let count = format!("  {done} of {all}");
    let width = room.saturating_sub(count.width()).min(BAR_WIDTH);
    let filled = (width * done / all.max(1)).min(width);
    let full = if line.layout.style.ascii { "#" } else { "━" };
    line.add(Some(Ink::Accent), &full.repeat(filled))
        .add(Some(Ink::Faint), &"─".repeat(width - filled))
        .add(None, &count)
}

fn bar_of(share: f64) -> char {
    let steps = (1..BARS.len()).take_while(|step| share * (BARS.len() - 1) as f64 >= *step as f64);
    BARS[steps.count()]
}

/// Gives droplets that are equally far one row.
fn group(rows: &[Row]) -> Vec<Row> {
    let mut groups: Vec<Vec<&Row>> = Vec::new();
    for row in rows {
        match groups.iter_mut().find(|group| group[0].steps == row.steps) {
            Some(group) => group.push(row),
            None => groups.push(vec![row]),
        }
    }

    let join = |group: Vec<&Row>| {
        let name = match group.len() {
            1 | 2 => short_list(&group, |row| row.name.clone()),
            count => format!("{} and {} more", group[0].name, count - 1),
        };
        Row { name, steps: group[0].steps.clone() }
    };
    groups.into_iter().map(join).collect()
}

/// Returns the steps that fit. Pending steps are dropped first, and then the oldest.
fn most_recent(mut steps: &[DropletStep], width: usize) -> &[DropletStep] {
    let needed =
        |steps: &[DropletStep]| steps.iter().map(|step| step.word.len() + 4).sum::<usize>();
    while needed(steps) > width {
        steps = match steps {
            [rest @ .., last] if last.state == StepState::Pending && !rest.is_empty() => rest,
            [_, rest @ ..] if !rest.is_empty() => rest,
            _ => break,
        };
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::text::visible_width;

    fn random_board(rng: &mut fastrand::Rng) -> Board {
        let words =
            ["web001", "名前", "a", "`dropscale deploy a-long-name --retire-base`", "\x1b[2J", "…"];
        let text = |rng: &mut fastrand::Rng| {
            let count = rng.usize(1..20);
            (0..count).map(|_| words[rng.usize(..words.len())]).collect::<Vec<_>>().join(" ")
        };
        let states = [StepState::Done, StepState::Running, StepState::Failed, StepState::Pending];

        let mut board = Board::new(Instant::now());
        board.announce(vec!["Load balancer"; rng.usize(..3)]);
        for _ in 0..rng.usize(1..5) {
            board.begin("Canary", text(rng), rng.bool().then_some(Duration::from_secs(600)));
        }
        board.set_status(&text(rng));
        board.gauges =
            vec![Gauge { label: "Errors", values: vec![0.0, 9.0], top: 0.0, latest: text(rng) }];

        let step = board.running().unwrap();
        step.count = rng.bool().then(|| (rng.usize(..50), rng.usize(..40)));
        for _ in 0..rng.usize(..50) {
            let steps = (0..4)
                .map(|_| DropletStep { state: states[rng.usize(..4)], word: "checking health" });
            let steps = steps.collect();
            step.rows.push(Row { name: text(rng), steps });
        }
        board
    }

    #[test]
    fn any_board_fits_any_terminal() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..300 {
            let style = Style { color: rng.bool(), ascii: rng.bool(), ..Style::default() };
            let (columns, rows) = (rng.usize(1..140), rng.usize(1..50));
            let frame = Layout::new(style, columns, rows).frame(&random_board(&mut rng), None);

            assert!(frame.len() <= rows, "{columns}x{rows}: {frame:#?}");
            for line in &frame {
                assert!(visible_width(line) < columns, "{columns}: {line:?}");
                assert!(!line.contains("\x1b[2J") && (line.is_ascii() || !style.ascii), "{line:?}");
            }
        }
    }
}
