//! Counts the rows of a table that has one for each request, as load tests and load balancers write
//! them. Measurements such as CPU usage count no requests either, so it takes evidence: columns
//! that describe a request, or times that no schedule explains.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use super::Trace;
use super::access_log::RequestCounts;
use super::number::{is_number, parse_any};
use super::options::{TraceError, TraceOptions};
use super::table::{TraceRow, TraceTable};
use super::time::{ClockFormat, is_time};
use super::title::{
    Meaning, ends_with_any, ends_with_requests, is_any_of, is_general, mentions_any,
};
use crate::io::logs::METHODS;

const SECOND_MS: i64 = 1000;
const MINUTE_MS: i64 = 60 * SECOND_MS;

/// The shortest step that suggests a report. Steady single requests often have shorter gaps.
const LEAST_PERIOD_MS: i64 = 10 * SECOND_MS;

const COMMON_STATUSES: [&str; 12] =
    ["200", "201", "204", "301", "302", "304", "400", "401", "403", "404", "500", "502"];

/// The last words of titles above text that describes a request.
const DETAILS: &str = "method verb path url uri endpoint route label agent referer referrer ip";

/// The last words of titles above numbers that belong to a single request.
const ATTRIBUTES: &str = "id pid port length elapsed took ttfb connect delay wait threads priority \
                          version asn seconds us ns index seq";

/// What a single request can have a count of, as in `retry_count`.
const PARTS: &str = "retry retries redirect cache db query connection subrequest subrequests";

/// Titles of numbers that say nothing but that they are an amount.
const AMOUNTS: &str = "n cnt num qty amount value values";

/// Words for measurements that are taken from time to time.
const GAUGES: &str = "cpu memory disk load temperature droplets errors avg average mean median p \
                      max percent % ratio rate sum";

/// What a column says about whether each row is a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ColumnHint {
    /// The column counts requests, so its numbers are read instead of counting the rows.
    Count,
    /// The column has numbers that may count requests.
    MaybeCount,
    /// The column has periodic measurements, such as CPU usage.
    Gauge,
    /// The column describes a request, as a path or a status does.
    Detail,
    /// The column has other text, such as the names of servers.
    Name,
    Nothing,
}

pub struct RequestTable {
    pub time: Vec<usize>,
    /// The first column whose numbers may count requests, although the rows are counted.
    pub ignored_numbers: Option<usize>,
    clock: ClockFormat,
    counts: RequestCounts,
}

impl RequestTable {
    /// Returns `None` unless each row of the table is a request.
    pub fn detect(table: &TraceTable, options: &TraceOptions) -> Result<Option<Self>, TraceError> {
        let time = table.time_columns();
        if !time.first().is_some_and(|column| table.is_column_of(*column, is_time)) {
            return Ok(None);
        }
        let others = table.all_columns().filter(|column| !time.contains(column));
        let mut columns: Vec<(usize, ColumnHint)> =
            others.map(|column| (column, hint_of(table, column))).collect();
        doubt_counts_of_zero(table, &mut columns);
        let those = |kind: ColumnHint| -> Vec<usize> {
            columns.iter().filter(|(_, other)| *other == kind).map(|(column, _)| *column).collect()
        };

        let details = those(ColumnHint::Detail);
        let ignored_numbers = those(ColumnHint::MaybeCount).first().copied();
        let may_have_counts = ignored_numbers.is_some();
        // A user who passes a unit wants the numbers to be read, not the rows to be counted.
        if may_have_counts && options.unit.is_some() {
            return Ok(None);
        }

        let has_gauges = !those(ColumnHint::Gauge).is_empty();
        if !those(ColumnHint::Count).is_empty()
            || (has_gauges && details.len() < 2)
            || (may_have_counts && details.is_empty())
        {
            return Ok(None);
        }

        let has_series = true;
        let clock = table.detect_clock(&time, has_series, None, options)?;
        let labels = [those(ColumnHint::Name), details.clone()].concat();
        let timing = Timing::of(table, &time, &labels, clock.clone());
        let needs_irregular_times = may_have_counts || details.is_empty();
        if timing.has_periods() || (needs_irregular_times && timing.is_scheduled()) {
            return Ok(None);
        }
        // One column of details may just name series, unless a series has two rows at one time.
        if may_have_counts && details.len() == 1 && !timing.repeats(2) {
            return Ok(None);
        }
        Ok(Some(Self { time, ignored_numbers, clock, counts: RequestCounts::default() }))
    }

    /// Counts a row. Rows without a time, such as repeated titles, are no requests.
    pub fn add(&mut self, row: &TraceRow) {
        if let Some(at_ms) = self.clock.read(&row.time_cell(&self.time)) {
            self.counts.add(at_ms.div_euclid(MINUTE_MS));
        }
    }

    pub fn into_trace(self, options: &TraceOptions) -> Result<Trace, TraceError> {
        self.counts.into_trace(self.clock.trace_zone(options))
    }
}

/// A row that describes a request does not count 0 requests, so such numbers count something else, such
/// as tokens. A report can have a row for each series at each time, which its regular times then reveal.
fn doubt_counts_of_zero(table: &TraceTable, columns: &mut [(usize, ColumnHint)]) {
    let has_details = columns.iter().any(|(_, hint)| *hint == ColumnHint::Detail);
    let counts: Vec<&mut (usize, ColumnHint)> =
        columns.iter_mut().filter(|(_, hint)| *hint == ColumnHint::Count).collect();
    let counts_nothing =
        |row: &TraceRow| counts.iter().all(|(column, _)| is_zero(row.cell(*column)));
    if !has_details
        || counts.iter().any(|(column, _)| surely_counts_requests(&table.title(*column)))
        || !table.rows.iter().any(counts_nothing)
    {
        return;
    }

    for (column, hint) in counts {
        let is_always_zero = table.column(*column).all(|(_, cell)| is_zero(cell));
        *hint = if is_always_zero { ColumnHint::Nothing } else { ColumnHint::MaybeCount };
    }
}

/// Returns true for a plain 0. With a unit, as in `0 req/s`, it is a rate of requests.
fn is_zero(cell: &str) -> bool {
    cell.parse() == Ok(0.0)
}

/// Returns true for titles such as `http_requests`, `value` and `rps`, which a zero does not put in doubt.
fn surely_counts_requests(title: &str) -> bool {
    is_general(title)
        || ends_with_requests(title)
        || is_any_of(title, AMOUNTS)
        || matches!(Meaning::of(title), Meaning::Rate(_))
}

fn hint_of(table: &TraceTable, column: usize) -> ColumnHint {
    let title = table.title(column);
    if table.is_column_of(column, is_detail) || has_statuses(table, column) {
        return ColumnHint::Detail;
    }
    if table.is_column_of(column, is_address) {
        let names_server = mentions_any(&title, "instance host server node");
        return if names_server { ColumnHint::Name } else { ColumnHint::Detail };
    }
    // A second time, such as the end of a request, would make each row a series of its own.
    if table.is_column_of(column, |cell| is_time(cell) && !is_number(cell)) {
        return ColumnHint::Nothing;
    }
    if table.is_column_of(column, is_number) {
        return hint_of_numbers(table, column);
    }

    let is_empty = table.column(column).next().is_none();
    if ends_with_any(&title, DETAILS) && !is_empty {
        ColumnHint::Detail
    } else if is_amount(&title) || mentions_any(&title, GAUGES) {
        // The title names a measurement, even if the cells are empty, percentages or unreadable.
        ColumnHint::Gauge
    } else {
        ColumnHint::Name
    }
}

fn hint_of_numbers(table: &TraceTable, column: usize) -> ColumnHint {
    let title = table.title(column);
    let meaning = Meaning::of(&title);
    let has_rate_cells = matches!(table.first_cell_meaning(column), Some(Meaning::Rate(_)));
    if has_rate_cells || matches!(meaning, Meaning::Rate(_)) {
        return ColumnHint::Count;
    }

    let is_index = column == 0 && title.is_empty() && !table.title(1).is_empty();
    let is_always_one = table.column(column).all(|(_, cell)| parse_any(cell) == Some(1.0));
    let is_id = is_any_of(&title, "user uid");
    if is_index || is_always_one || is_id || ends_with_any(&title, ATTRIBUTES) {
        return ColumnHint::Nothing;
    }

    match meaning {
        Meaning::Other if mentions_any(&title, GAUGES) => ColumnHint::Gauge,
        Meaning::Other => ColumnHint::Nothing,
        _ if rises_by_one(table, column) => ColumnHint::MaybeCount,
        _ if counts_requests(&title) => ColumnHint::Count,
        _ => ColumnHint::MaybeCount,
    }
}

/// Returns true if a column numbers the rows.
fn rises_by_one(table: &TraceTable, column: usize) -> bool {
    let numbers: Vec<i64> =
        table.column(column).filter_map(|(_, cell)| cell.parse().ok()).collect();
    numbers.len() > 1 && numbers.windows(2).all(|pair| pair[0].checked_add(1) == Some(pair[1]))
}

/// Returns true if a field shows that its record is not a single request.
pub fn is_count_of_requests(name: &str, value: &str) -> bool {
    is_number(value) && counts_requests(name) && (!is_zero(value) || surely_counts_requests(name))
}

/// Returns true for a title whose numbers stand for several requests.
fn counts_requests(title: &str) -> bool {
    is_amount(title) && !mentions_any(title, PARTS) && !ends_with_any(title, ATTRIBUTES)
}

fn is_amount(title: &str) -> bool {
    let names_requests = !matches!(Meaning::of(title), Meaning::Unknown | Meaning::Other);
    names_requests || is_general(title) || ends_with_any(title, AMOUNTS)
}

/// Returns true for a method, a path, a URL and a line such as `GET /cart`.
fn is_detail(cell: &str) -> bool {
    let first_word = cell.split(' ').next().unwrap_or_default();
    METHODS.contains(&first_word) || cell.starts_with('/') || cell.contains("://")
}

fn is_address(cell: &str) -> bool {
    cell.parse::<IpAddr>().is_ok() || cell.parse::<SocketAddr>().is_ok()
}

fn has_statuses(table: &TraceTable, column: usize) -> bool {
    let title = table.title(column);
    let may_be_status = title.is_empty() || ends_with_any(&title, "status code response");
    may_be_status && table.is_column_of(column, |cell| COMMON_STATUSES.contains(&cell))
}

/// When the first rows of a table were written.
struct Timing {
    /// The sorted times of the rows that have the same labels.
    series: Vec<Vec<i64>>,
}

impl Timing {
    fn of(table: &TraceTable, time: &[usize], labels: &[usize], mut clock: ClockFormat) -> Self {
        let mut by_labels: BTreeMap<Vec<&str>, Vec<i64>> = BTreeMap::new();
        for row in table.rows {
            if let Some(at_ms) = clock.read(&row.time_cell(time)) {
                by_labels.entry(row.cells_in(labels)).or_default().push(at_ms);
            }
        }
        let mut series: Vec<Vec<i64>> = by_labels.into_values().collect();
        for times in &mut series {
            times.sort_unstable();
        }
        Self { series }
    }

    /// Returns true if the times name periods, such as minutes or days, with a row for each series.
    fn has_periods(&self) -> bool {
        let times: BTreeSet<i64> = self.series.iter().flatten().copied().collect();
        let times: Vec<i64> = times.into_iter().collect();
        let are_multiples_of = |period_ms: i64| times.iter().all(|at_ms| at_ms % period_ms == 0);
        if are_multiples_of(5 * MINUTE_MS) {
            return true;
        }

        // Two rows can have the same time when the clocks are set back, but not three.
        let has_triples = self.repeats(3);
        let rows: usize = self.series.iter().map(Vec::len).sum();
        let take_turns = self.series.len() > 1 && rows == times.len();
        if has_triples || take_turns {
            return false;
        }
        let step_ms = regular_step_ms(gaps_ms(&times).collect());
        let has_step = times.len() > 2 && step_ms.is_some_and(|step| step >= LEAST_PERIOD_MS);
        has_step || are_multiples_of(MINUTE_MS)
    }

    /// Returns true if a series has this many rows with the same time.
    fn repeats(&self, rows: usize) -> bool {
        let mut runs = self.series.iter().flat_map(|times| times.chunk_by(i64::eq));
        runs.any(|run| run.len() >= rows)
    }

    /// Returns true if each series has its rows at a regular step.
    fn is_scheduled(&self) -> bool {
        let gaps = self.series.iter().flat_map(|times| gaps_ms(times));
        regular_step_ms(gaps.collect()).is_some_and(|step| step >= SECOND_MS * 9 / 10)
    }
}

fn gaps_ms(times: &[i64]) -> impl Iterator<Item = i64> {
    times.windows(2).map(|pair| pair[1] - pair[0])
}

/// Returns the gap that at least two thirds of all gaps are close to.
fn regular_step_ms(mut gaps: Vec<i64>) -> Option<i64> {
    gaps.sort_unstable();
    let median = *gaps.get(gaps.len() / 2)?;
    let close = gaps.iter().filter(|gap| (**gap - median).abs() <= median / 10).count();
    (close * 3 >= gaps.len() * 2).then_some(median)
}
