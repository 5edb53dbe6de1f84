//! A row for each name of a droplet, with the CPU usage of all its lives. Deleted droplets stay.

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
use crate::util::sort::Sort;

const BARS: [&str; 7] = ["▁", "▂", "▃", "▄", "▅", "▆", "▇"];
pub const GAP: &str = "░";
const NAME_WIDTH: usize = 16;

/// Returns the droplets that have existed in a period.
pub fn lanes_within(replay: &Playback, period: Period) -> Vec<&Lane> {
    let start = period.end.checked_sub(period.range).unwrap_or_default();
    // The newest clones may be younger than the newest sample.
    let end = period.end.checked_add(period.range / 10).unwrap_or(period.end).as_second();
    replay
        .lanes
        .iter()
        .filter(|lane| lane.droplet.created_at <= end && lane.gone_by.is_none_or(|at| at > start))
        .collect()
}

/// The rows of a period, each with its lives.
pub struct LaneRows<'a> {
    context: &'a Context<'a>,
    period: Period,
    rows: Vec<Vec<&'a Lane>>,
}

/// What a column shows of a droplet. Of several, the last one in this order is drawn.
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
        let (mut rows, mut last_rows) = (Vec::<Vec<&Lane>>::new(), BTreeMap::<&str, usize>::new());
        for lane in context.recorded.iter().flat_map(|past| lanes_within(&past.replay, period)) {
            // Two droplets can also have the same name at the same time.
            let is_free = |index: &usize| {
                rows[*index].last().is_some_and(|last| {
                    last.gone_by.is_some_and(|at| lane.gone_by.is_none_or(|own| own > at))
                })
            };
            let index =
                last_rows.get(&*lane.droplet.name).copied().filter(is_free).unwrap_or(rows.len());
            rows.resize_with(rows.len().max(index + 1), Vec::new);
            rows[index].push(lane);
            last_rows.insert(&lane.droplet.name, index);
        }
        rows.stable_sort_by_key(|lives| {
            (!lives[0].droplet.is_base, lives[0].droplet.name.len(), &lives[0].droplet.name)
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

    /// Returns the name and the cells of at most this many rows. If not all fit, the last one has
    /// the busiest of the rest.
    pub fn rows(
        &self,
        most: usize,
        columns: usize,
        marked: Option<DropletId>,
    ) -> Vec<(Span<'static>, Line<'static>)> {
        let theme = self.context.theme();
        let is_marked =
            |lives: &[&Lane]| lives.iter().any(|lane| marked == Some(DropletId(lane.droplet.id)));
        let is_running = |lives: &[&Lane]| {
            lives.iter().any(|lane| lane.gone_by.is_none_or(|at| at > self.period.end))
        };
        let mut order: Vec<usize> = (0..self.rows.len()).collect();
        let rank = |lives: &[&Lane]| {
            let has_values = lives.iter().any(|lane| !lane.cpu.is_empty());
            Reverse((
                is_marked(lives),
                lives.iter().any(|lane| self.has_failed(lane)),
                is_running(lives),
                has_values,
            ))
        };
        let ranks: Vec<_> = self.rows.iter().map(|lives| rank(lives)).collect();
        order.stable_sort_by_key(|index| ranks[*index]);
        let rest =
            order.split_off(if order.len() > most { most.saturating_sub(1) } else { order.len() });
        order.sort_unstable();
        let row = |lives: &Vec<&Lane>| {
            let style = match (is_marked(lives), is_running(lives)) {
                (true, _) => theme.selected,
                (false, true) => Style::new().bold(),
                (false, false) => theme.label,
            };
            let name = Span::styled(fit_name(&lives[0].droplet.name, NAME_WIDTH), style);
            (name, self.cells(lives.iter().copied(), columns, true))
        };
        let others = (!rest.is_empty() && most > 0).then(|| {
            let lives = rest.iter().flat_map(|index| &self.rows[*index]).copied();
            (
                Span::styled(format!("{} more", rest.len()), theme.label),
                self.cells(lives, columns, false),
            )
        });
        order.iter().map(|index| row(&self.rows[*index])).chain(others).collect()
    }

    fn has_failed(&self, lane: &Lane) -> bool {
        let start = self.period.end.checked_sub(self.period.range).unwrap_or_default();
        lane.condition(start, self.period.end) == Some(LaneState::Failing) || self.was_lost(lane)
    }

    /// Returns true if the droplet was deleted after a failure.
    fn was_lost(&self, lane: &Lane) -> bool {
        let last = lane.spans.iter().rfind(|(_, state)| *state != LaneState::Outside);
        let has_final_logs = || {
            self.context
                .recorded
                .is_some_and(|past| past.final_logs(DropletId(lane.droplet.id)).is_some())
        };
        lane.gone_by.is_some()
            && (last.is_some_and(|(_, state)| *state == LaneState::Failing) || has_final_logs())
    }

    fn cells<'l>(
        &self,
        lives: impl Iterator<Item = &'l Lane>,
        columns: usize,
        shows_removals: bool,
    ) -> Line<'static> {
        let mut marks = vec![Mark::Absent; columns];
        for lane in lives {
            for (column, mark) in self.marks(lane, columns) {
                if mark > marks[column] && (shows_removals || mark != Mark::Removed) {
                    marks[column] = mark;
                }
            }
        }
        let (theme, limits) =
            (self.context.theme(), MetricLimits::new(Metric::Cpu, &self.context.cluster.policy));
        let bar = |cpu: f64| BARS[height(cpu / 100.0, BARS.len()) - 1];
        let cell = |mark| match mark {
            Mark::Absent => " ".into(),
            Mark::Unrecorded => Span::styled(GAP, theme.border),
            Mark::NoValue => Span::styled("·", theme.label),
            Mark::Outside(cpu) => Span::styled(bar(cpu), theme.label),
            Mark::Serving(cpu) => Span::styled(bar(cpu), theme.zone(limits.zone(cpu))),
            Mark::Removed => Span::styled("▼", theme.capacity),
            Mark::Failing => Span::styled("█", theme.error),
            Mark::Lost => Span::styled("✗", theme.error),
        };
        marks.into_iter().map(cell).collect()
    }

    /// Returns the columns of one life.
    fn marks(&self, lane: &Lane, columns: usize) -> Vec<(usize, Mark)> {
        let (period, id) = (self.period, DropletId(lane.droplet.id));
        let from_api =
            self.context.cluster.history.droplets.get(&id).and_then(|it| it.get(&Metric::Cpu));
        let [from_api, recorded] = [from_api, Some(&lane.cpu)]
            .map(|series| series.map(|it| period.peaks(it, columns, Busy::High)));
        let cpu = |column: usize| {
            [&from_api, &recorded].into_iter().flatten().find_map(|values| values[column])
        };
        let born = Timestamp::from_second(lane.droplet.created_at)
            .ok()
            .and_then(|at| period.column_of(at, columns));
        let is_within =
            |at: &Timestamp| period.end.checked_add(period.range / 10).is_ok_and(|end| *at <= end);
        let gone = lane.gone_by.filter(is_within).and_then(|at| period.column_of(at, columns));
        let mark = |column: usize| {
            let start = period.start_of(column, columns).unwrap_or_default();
            let end = period
                .start_of(column + 1, columns)
                .or_else(|| period.end.checked_add(period.range / 10).ok());
            match (lane.condition(start, end.unwrap_or(start)), cpu(column)) {
                (Some(LaneState::Failing), _) => Mark::Failing,
                (Some(LaneState::Outside), Some(cpu)) => Mark::Outside(cpu),
                (_, Some(cpu)) => Mark::Serving(cpu),
                (None, None)
                    if self.context.recorded.is_some_and(|past| !past.replay.covers(start)) =>
                {
                    Mark::Unrecorded
                }
                (_, None) => Mark::NoValue,
            }
        };
        let end = gone
            .map(|column| (column, if self.was_lost(lane) { Mark::Lost } else { Mark::Removed }));
        (born.unwrap_or(0)..gone.unwrap_or(columns))
            .map(|column| (column, mark(column)))
            .chain(end)
            .collect()
    }
}
