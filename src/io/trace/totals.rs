//! Tells the traffic from what load tests write beside it: running totals, failures and users.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::kinds::UnitOrigin;
use super::number::{parse, parse_any};
use super::options::DecimalMark::Comma;
use super::options::TraceError;
use super::table::{TraceRow, TraceTable};
use super::title::{Meaning, is_general_rate, is_traffic_rate, names_total};

/// Traffic itself can rise for a while, but hardly in this many rows without a fall.
const LEAST_RISES_OF_TOTAL: usize = 30;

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

impl TraceTable<'_> {
    /// Returns the columns to read in place of `chosen`, which have the best titles of all
    /// `candidates`. `labels` name the series in rows.
    pub(super) fn prefer_rates(
        &self,
        chosen: Vec<usize>,
        candidates: &[usize],
        labels: &[usize],
    ) -> Vec<usize> {
        let is_rate = |column: &usize| {
            is_traffic_rate(&self.title(*column))
                || matches!(self.first_cell_meaning(*column), Some(Meaning::Rate(_)))
        };
        let rates: Vec<usize> = candidates.iter().copied().filter(is_rate).collect();
        if rates.is_empty() {
            return chosen;
        }
        let general: Vec<usize> =
            rates.iter().copied().filter(|column| is_general_rate(&self.title(*column))).collect();

        let mut counts = chosen.iter().filter(|column| !is_rate(column));
        if counts.any(|column| self.is_running_total(*column, labels)) {
            return if general.is_empty() { rates } else { general };
        }

        // `Requests/s` is the traffic beside `Failures/s` or `User Count`.
        let is_mixed = self.check_columns(&chosen, UnitOrigin::File).is_err()
            || self.common_title_meaning(&chosen).is_err();
        if is_mixed && general.len() == 1 { general } else { chosen }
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

    fn is_running_total(&self, column: usize, labels: &[usize]) -> bool {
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
