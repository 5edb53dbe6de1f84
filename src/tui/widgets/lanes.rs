//! CPU usage over time, in one row per droplet name. Deleted droplets are included.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::Timestamp;
use ratatui::style::Style;
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr;

use super::Period;
use super::graph::height;
use crate::control::recording::{Lane, LaneState, Playback};
use crate::model::cluster::{Busy, DropletId, Metric};
use crate::tui::format::fit_name;
use crate::tui::theme::MetricLimits;
use crate::tui::view::Context;

const BARS: [&str; 7] = ["▁", "▂", "▃", "▄", "▅", "▆", "▇"];
pub const GAP: &str = "░";
const NAME_WIDTH: usize = 16;

/// Returns the droplets that have existed in a period.
pub fn lanes_within(replay: &Playback, period: Period) -> Vec<&Lane> {
    let start = period.end.checked_sub(period.range).unwrap_or_default();
    let end = extended_end(period).unwrap_or(period.end).as_second();
    replay
        .lanes
        .iter()
        .filter(|lane| lane.droplet.created_at <= end && lane.gone_by.is_none_or(|at| at > start))
        .collect()
}

/// Returns a time shortly after a period, because its end is rounded down, and clones may be younger.
fn extended_end(period: Period) -> Option<Timestamp> {
    period.end.checked_add(period.range / 10).ok()
}

fn outlives(lane: &Lane, previous: &Lane) -> bool {
    let Some(previous_end) = previous.gone_by else { return false };
    lane.gone_by.is_none_or(|end| end > previous_end)
}

fn contains(lives: &[&Lane], droplet: Option<DropletId>) -> bool {
    lives.iter().any(|lane| droplet == Some(DropletId(lane.droplet.id)))
}

/// A row as it is drawn.
pub struct LaneRow {
    pub name: Span<'static>,
    pub cells: Line<'static>,
}

/// How much a row matters if not all fit. Earlier fields take precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Relevance {
    has_failed: bool,
    is_running: bool,
    has_values: bool,
}

/// The rows of a period, each with its lives: the droplets that had its name, one after another.
pub struct LaneRows<'a> {
    context: &'a Context<'a>,
    period: Period,
    rows: Vec<Vec<&'a Lane>>,
}

/// What a column shows of a droplet. If several marks share a column, the later variant wins.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
enum Mark {
    Absent,
    Unrecorded,
    NoValue,
    Outside(f64),
    Serving(f64),
    Removed,
    Failing,
    Lost,
}

impl<'a> LaneRows<'a> {
    pub fn new(context: &'a Context<'a>, period: Period) -> Self {
        let mut rows = Vec::<Vec<&Lane>>::new();
        let mut row_by_name = BTreeMap::<&str, usize>::new();
        for lane in context.recorded.iter().flat_map(|past| lanes_within(&past.replay, period)) {
            let name = lane.droplet.name.as_str();
            // Two droplets that have the same name at the same time need separate rows.
            if let Some(&index) = row_by_name.get(name)
                && rows[index].last().is_some_and(|previous| outlives(lane, previous))
            {
                rows[index].push(lane);
            } else {
                row_by_name.insert(name, rows.len());
                rows.push(vec![lane]);
            }
        }

        // The base droplet comes first, and web9 before web10.
        rows.sort_by_key(|lives| {
            let droplet = &lives[0].droplet;
            (!droplet.is_base, droplet.name.len(), &droplet.name)
        });
        Self { context, period, rows }
    }

    pub fn count(&self) -> u16 {
        u16::try_from(self.rows.len()).unwrap_or(u16::MAX)
    }

    pub fn name_width(&self) -> u16 {
        let widest = self.rows.iter().map(|lives| lives[0].droplet.name.width()).max().unwrap_or(0);
        u16::try_from(widest.min(NAME_WIDTH)).unwrap_or(0)
    }

    /// Returns at most `max_rows` rows. If not all fit, the last one merges the rest.
    pub fn rows(&self, max_rows: usize, columns: usize, marked: Option<DropletId>) -> Vec<LaneRow> {
        if max_rows == 0 {
            return Vec::new();
        }

        let mut shown = self.most_relevant_first(marked);
        let rest = if shown.len() > max_rows { shown.split_off(max_rows - 1) } else { Vec::new() };
        shown.sort_unstable();

        let mut rows: Vec<LaneRow> =
            shown.iter().map(|index| self.named_row(&self.rows[*index], columns, marked)).collect();
        if !rest.is_empty() {
            rows.push(self.merged_row(&rest, columns));
        }
        rows
    }

    /// Returns the indices of all rows, starting with that of the marked droplet.
    fn most_relevant_first(&self, marked: Option<DropletId>) -> Vec<usize> {
        let ranks: Vec<_> = self
            .rows
            .iter()
            .map(|lives| (contains(lives, marked), self.relevance(lives)))
            .collect();
        let mut indices: Vec<usize> = (0..self.rows.len()).collect();
        indices.sort_by_key(|index| Reverse(ranks[*index]));
        indices
    }

    fn relevance(&self, lives: &[&Lane]) -> Relevance {
        Relevance {
            has_failed: lives.iter().any(|lane| self.has_failed(lane)),
            is_running: self.is_running(lives),
            has_values: lives.iter().any(|lane| !lane.cpu.is_empty()),
        }
    }

    fn named_row(&self, lives: &[&Lane], columns: usize, marked: Option<DropletId>) -> LaneRow {
        let theme = self.context.theme();
        let style = if contains(lives, marked) {
            theme.selected
        } else if self.is_running(lives) {
            Style::new().bold()
        } else {
            theme.label
        };
        let name = Span::styled(fit_name(&lives[0].droplet.name, NAME_WIDTH), style);
        let marks = lives.iter().flat_map(|lane| self.marks(lane, columns));
        LaneRow { name, cells: self.cells(marks, columns) }
    }

    fn merged_row(&self, indices: &[usize], columns: usize) -> LaneRow {
        let name = Span::styled(format!("{} more", indices.len()), self.context.theme().label);
        let marks = indices
            .iter()
            .flat_map(|index| &self.rows[*index])
            .flat_map(|lane| self.marks(lane, columns))
            .filter(|(_, mark)| *mark != Mark::Removed);
        LaneRow { name, cells: self.cells(marks, columns) }
    }

    fn is_running(&self, lives: &[&Lane]) -> bool {
        lives.iter().any(|lane| lane.gone_by.is_none_or(|at| at > self.period.end))
    }

    fn has_failed(&self, lane: &Lane) -> bool {
        let start = self.period.end.checked_sub(self.period.range).unwrap_or_default();
        lane.condition(start, self.period.end) == Some(LaneState::Failing) || self.was_lost(lane)
    }

    /// Returns true if the droplet was deleted after a failure.
    fn was_lost(&self, lane: &Lane) -> bool {
        if lane.gone_by.is_none() {
            return false;
        }
        let id = DropletId(lane.droplet.id);
        let last = lane.spans.iter().rfind(|(_, state)| *state != LaneState::Outside);
        let was_failing = matches!(last, Some((_, LaneState::Failing)));
        was_failing || self.context.recorded.is_some_and(|past| past.final_logs(id).is_some())
    }

    /// Draws the most important mark of each column.
    fn cells(&self, marks: impl Iterator<Item = (usize, Mark)>, columns: usize) -> Line<'static> {
        let mut shown = vec![Mark::Absent; columns];
        for (column, mark) in marks {
            if mark > shown[column] {
                shown[column] = mark;
            }
        }

        let limits = MetricLimits::new(Metric::Cpu, &self.context.cluster.policy);
        shown.into_iter().map(|mark| self.cell(mark, &limits)).collect()
    }

    fn cell(&self, mark: Mark, limits: &MetricLimits) -> Span<'static> {
        let theme = self.context.theme();
        let bar = |cpu: f64| BARS[height(cpu / 100.0, BARS.len()) - 1];
        match mark {
            Mark::Absent => " ".into(),
            Mark::Unrecorded => Span::styled(GAP, theme.border),
            Mark::NoValue => Span::styled("·", theme.label),
            Mark::Outside(cpu) => Span::styled(bar(cpu), theme.label),
            Mark::Serving(cpu) => Span::styled(bar(cpu), theme.zone(limits.zone(cpu))),
            Mark::Removed => Span::styled("▼", theme.capacity),
            Mark::Failing => Span::styled("█", theme.error),
            Mark::Lost => Span::styled("✗", theme.error),
        }
    }

    /// Returns a mark for each column in which a droplet existed.
    fn marks(&self, lane: &Lane, columns: usize) -> Vec<(usize, Mark)> {
        let column_of = |at| self.period.column_of(at, columns);
        let created_at = Timestamp::from_second(lane.droplet.created_at).ok();
        let first_column = created_at.and_then(column_of).unwrap_or(0);
        let removal_column = match (lane.gone_by, extended_end(self.period)) {
            (Some(gone_by), Some(end)) if gone_by <= end => column_of(gone_by),
            _ => None,
        };

        let cpu = self.cpu_peaks(lane, columns);
        let mut marks: Vec<_> = (first_column..removal_column.unwrap_or(columns))
            .map(|column| (column, self.mark(lane, cpu[column], column, columns)))
            .collect();
        if let Some(column) = removal_column {
            marks.push((column, if self.was_lost(lane) { Mark::Lost } else { Mark::Removed }));
        }
        marks
    }

    /// Returns the CPU usage in each column: from the API, or else from the recording.
    fn cpu_peaks(&self, lane: &Lane, columns: usize) -> Vec<Option<f64>> {
        let recorded = self.period.values(&lane.cpu, columns, Busy::High);
        let history = self.context.cluster.history.droplets.get(&DropletId(lane.droplet.id));
        let Some(series) = history.and_then(|metrics| metrics.get(&Metric::Cpu)) else {
            return recorded;
        };
        let fetched = self.period.values(series, columns, Busy::High);
        fetched.into_iter().zip(recorded).map(|(fetched, recorded)| fetched.or(recorded)).collect()
    }

    fn mark(&self, lane: &Lane, cpu: Option<f64>, column: usize, columns: usize) -> Mark {
        let start = self.period.start_of(column, columns).unwrap_or_default();
        let end = match self.period.start_of(column + 1, columns) {
            Some(next_start) => next_start,
            None => extended_end(self.period).unwrap_or(start),
        };
        let is_unrecorded = || self.context.recorded.is_some_and(|past| !past.replay.covers(start));

        match (lane.condition(start, end), cpu) {
            (Some(LaneState::Failing), _) => Mark::Failing,
            (Some(LaneState::Outside), Some(cpu)) => Mark::Outside(cpu),
            (_, Some(cpu)) => Mark::Serving(cpu),
            (None, None) if is_unrecorded() => Mark::Unrecorded,
            (_, None) => Mark::NoValue,
        }
    }
}
