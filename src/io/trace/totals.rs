//! Tells the traffic from what load tests write beside it: running totals, failures and users.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::time::Duration;

use super::kinds::UnitOrigin;
use super::number::{parse, parse_any};
use super::options::DecimalMark::Comma;
use super::options::{RequestUnit, TraceError, TraceOptions, UNIT};
use super::table::{TraceRow, TraceTable};
use super::title::{Meaning, is_general_rate, is_traffic_rate, names_total};

/// How often a column must rise without a fall to be a running total. Traffic rarely does that.
const LEAST_RISES_OF_TOTAL: usize = 30;

/// The share by which the growth of a total may differ from its rate, which is rounded or smoothed.
const GROWTH_TOLERANCE: f64 = 0.15;

const SECOND: Duration = Duration::from_secs(1);

/// The titles and cells that mark the rows with all requests in the files of Locust and k6.
const MAIN_ROWS: [(&str, &str); 2] = [("Name", "Aggregated"), ("metric_name", "http_reqs")];

/// Selects the rows with all requests, among rows with parts of them or with other metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowFilter {
    column: usize,
    pub title: &'static str,
    pub cell: &'static str,
}

impl RowFilter {
    pub fn find(table: &TraceTable) -> Option<Self> {
        MAIN_ROWS.into_iter().find_map(|(title, cell)| {
            let column = table.all_columns().find(|column| table.title(*column) == title)?;
            let is_used = table.column(column).any(|(_, other)| other == cell);
            is_used.then_some(Self { column, title, cell })
        })
    }

    /// Returns true for the selected rows and for the titles.
    pub fn keeps(self, row: &TraceRow) -> bool {
        [self.cell, self.title].contains(&row.cell(self.column))
    }
}

/// How often the numbers of a column change in their usual direction, and against it. The
/// direction is not always up, because the newest row can come first.
struct Trend {
    along: usize,
    against: usize,
}

/// The columns that tell the rows of a table apart.
#[derive(Clone, Copy)]
pub struct RowKeys<'a> {
    pub time: &'a [usize],
    /// The columns that say which series a row belongs to.
    pub labels: &'a [usize],
}

/// A count that may be a running total, and the requests per second in its row.
#[derive(Clone, Copy)]
struct Reading {
    at_ms: i64,
    count: f64,
    rate: f64,
}

/// How much a count has grown, and how much it would have grown as the total of a rate.
struct Growth {
    actual: f64,
    expected: f64,
}

impl Growth {
    /// Returns the growth between two readings, or `None` if there is none. A running total stands
    /// still without traffic, and starts again with each run of a test.
    fn between(one: Reading, other: Reading) -> Option<Self> {
        if other.at_ms < one.at_ms {
            return Self::between(other, one);
        }
        if other.count <= one.count {
            return None;
        }
        let seconds = other.at_ms.abs_diff(one.at_ms) as f64 / 1000.0;
        Some(Self { actual: other.count - one.count, expected: other.rate * seconds })
    }

    fn fits(&self) -> bool {
        (self.actual - self.expected).abs() < self.actual * GROWTH_TOLERANCE
    }
}

impl TraceTable<'_> {
    /// Returns the columns to read in place of `chosen`, which have the best titles of all
    /// `candidates`. Fails if they may be running totals, but nothing proves that.
    pub(super) fn prefer_rates(
        &self,
        chosen: Vec<usize>,
        candidates: &[usize],
        keys: RowKeys<'_>,
        options: &TraceOptions,
    ) -> Result<Vec<usize>, TraceError> {
        let rates: Vec<usize> =
            candidates.iter().copied().filter(|column| self.is_rate(*column)).collect();
        if rates.is_empty() {
            return Ok(chosen);
        }
        let general: Vec<usize> =
            rates.iter().copied().filter(|column| is_general_rate(&self.title(*column))).collect();

        let counts = chosen.iter().copied().filter(|column| !rates.contains(column));
        let rising: Vec<usize> = counts.filter(|column| self.rises(*column, keys.labels)).collect();
        if let Some(first) = rising.first() {
            // The rate of all requests is the traffic, whatever the count beside it is.
            if !general.is_empty() && options.unit != Some(RequestUnit::Row) {
                return Ok(general);
            }
            if rising.iter().any(|column| self.is_total_of(*column, &rates, keys, options)) {
                return Ok(rates);
            }
            if options.unit.is_none() {
                return Err(self.unproven_total(*first, rates[0]));
            }
        }

        // `Requests/s` is the traffic beside `Failures/s` or `User Count`.
        let is_mixed = self.check_columns(&chosen, UnitOrigin::File).is_err()
            || self.common_title_meaning(&chosen).is_err();
        Ok(if is_mixed && general.len() == 1 { general } else { chosen })
    }

    fn is_rate(&self, column: usize) -> bool {
        is_traffic_rate(&self.title(column))
            || matches!(self.first_cell_meaning(column), Some(Meaning::Rate(_)))
    }

    fn unproven_total(&self, count: usize, rate: usize) -> TraceError {
        let problem = format!(
            "the numbers in {:?} grow like a running total, but not at the rate in {:?}. Remove \
             that column if it is a total, or else name the unit of its numbers",
            self.title(count),
            self.title(rate)
        );
        TraceError::new(problem).with_choices(UNIT)
    }

    /// Returns true if a column grows as fast as these rates say.
    fn is_total_of(
        &self,
        column: usize,
        rates: &[usize],
        keys: RowKeys<'_>,
        options: &TraceOptions,
    ) -> bool {
        let steps = self.growth(column, rates, keys, options);
        let fitting = steps.iter().filter(|step| step.fits()).count();
        if fitting * 3 > steps.len() * 2 {
            return true;
        }

        // A smoothed rate only fits in the long run. Traffic can do that by chance, so it also
        // takes a title that names a total.
        let overall = Growth {
            actual: steps.iter().map(|step| step.actual).sum(),
            expected: steps.iter().map(|step| step.expected).sum(),
        };
        names_total(&self.title(column)) && overall.fits()
    }

    /// Compares a column with the rates, from each row to the next one of its series.
    fn growth(
        &self,
        column: usize,
        rates: &[usize],
        keys: RowKeys<'_>,
        options: &TraceOptions,
    ) -> Vec<Growth> {
        let has_series = !keys.labels.is_empty();
        let Ok(mut clock) = self.detect_clock(keys.time, has_series, Some(SECOND), options) else {
            return Vec::new();
        };
        let periods: Vec<Duration> = rates.iter().map(|rate| self.period_of(*rate)).collect();

        let mut latest: BTreeMap<Vec<&str>, Reading> = BTreeMap::new();
        let mut steps = Vec::new();
        for row in self.rows {
            let Some(at_ms) = clock.read(&row.time_cell(keys.time)) else { continue };
            let Some(count) = whole_number(row.cell(column)) else { continue };
            let per_second = |(rate, period): (&usize, &Duration)| {
                Some(parse_any(row.cell(*rate))? / period.as_secs_f64())
            };
            let rate = rates.iter().zip(&periods).filter_map(per_second).sum();

            let reading = Reading { at_ms, count, rate };
            if let Some(previous) = latest.insert(row.cells_in(keys.labels), reading) {
                steps.extend(Growth::between(previous, reading));
            }
        }
        steps
    }

    /// Returns the time in which a column of rates counts requests.
    fn period_of(&self, rate: usize) -> Duration {
        match (Meaning::of(&self.title(rate)), self.first_cell_meaning(rate)) {
            (Meaning::Rate(period), _) | (_, Some(Meaning::Rate(period))) => period,
            _ => SECOND,
        }
    }

    /// Fails if a column is called a total and rises like a running one.
    pub(super) fn check_not_total(
        &self,
        column: usize,
        labels: &[usize],
    ) -> Result<(), TraceError> {
        let title = self.title(column);
        if Meaning::of(&title) != Meaning::Count || !names_total(&title) {
            return Ok(());
        }
        let trend = self.trend(column, labels);
        if trend.against > 0 || trend.along < LEAST_RISES_OF_TOTAL {
            return Ok(());
        }

        let problem = format!(
            "the numbers in {title:?} only grow, like a running total. Export their rate instead, \
             unless each counts the requests of its own row"
        );
        Err(TraceError::new(problem).with_choices(&[("unit", "row")]))
    }

    fn rises(&self, column: usize, labels: &[usize]) -> bool {
        let trend = self.trend(column, labels);
        // A total starts again with each run of a test.
        trend.against * 4 < trend.along
    }

    fn trend(&self, column: usize, labels: &[usize]) -> Trend {
        let mut latest: BTreeMap<Vec<&str>, f64> = BTreeMap::new();
        let (mut rises, mut falls) = (0, 0);
        for row in self.rows {
            let Some(number) = whole_number(row.cell(column)) else { continue };
            let previous = latest.insert(row.cells_in(labels), number);
            match previous.map(|previous| number.total_cmp(&previous)) {
                Some(Ordering::Greater) => rises += 1,
                Some(Ordering::Less) => falls += 1,
                Some(Ordering::Equal) | None => {}
            }
        }
        Trend { along: rises.max(falls), against: rises.min(falls) }
    }
}

/// Parses a count, in which the point of `1.200` separates thousands.
fn whole_number(cell: &str) -> Option<f64> {
    parse(cell, Comma).filter(|number| number.fract() == 0.0).or_else(|| parse_any(cell))
}
