//! Converts the rows of a CSV file to requests per second: in the order of time, and added up over
//! all series.

use std::hash::Hasher as _;
use std::io::{Read, Take};
use std::iter;
use std::time::Duration;

use csv::StringRecord;
use fnv::FnvHasher;
use jiff::Timestamp;

use super::binary::check_line;
use super::encoding::{blame_encoding, check_encoding};
use super::number::{self, find_mark, is_missing};
use super::options::{DecimalMark, TIME_ZONE, TraceError, TraceOptions, UNIT};
use super::request_table::RequestTable;
use super::source::{ColumnNames, TraceSource};
use super::table::{Columns, Separators, TraceRow, TraceTable};
use super::time::ClockFormat;
use super::title::Meaning;
use super::totals::RowFilter;
use super::{Trace, TraceUnit, TraceZone, time_to_period_end, usual_step};
use crate::model::cluster::{Sample, elapsed};

/// How many rows are read to detect the format. At one row a minute they cover two weeks, so some
/// date has a day after the 12th, which shows the order of day and month.
const HEAD_ROWS: usize = 20_000;
const HEAD_CELLS: usize = 5_000_000;
const HEAD_BYTES: usize = 32 << 20;

/// The longest row. After a quote that is never closed, the rest of the file would be one row.
const MAX_ROW_MIB: u64 = 2;

/// The most rows that a file may have, which is almost ten years at one row a minute.
const MAX_ROWS: usize = 5_000_000;

/// Reads a CSV file. The comment above it may have the titles or the unit.
pub fn read(
    input: impl Read,
    separators: Separators,
    comment: &str,
    options: &TraceOptions,
) -> Result<(Trace, TraceSource), TraceError> {
    let mut reader = separators.reader(input);
    let mut head = read_head(&mut reader)?;
    let comment_cells: StringRecord =
        comment.split(char::from(separators.cell)).map(str::trim).collect();
    if TraceTable::find(&head).is_ok_and(|table| table.is_described_by(&comment_cells)) {
        // The comment becomes the first row of titles.
        head.insert(0, TraceRow { line: 0, cells: comment_cells });
    }

    let filter = TraceTable::find(&head).ok().and_then(|table| RowFilter::find(&table));
    let is_wanted = |row: &TraceRow| filter.is_none_or(|filter| filter.keeps(row));
    head.retain(is_wanted);
    let rest = iter::from_fn(|| next_row(&mut reader).transpose())
        .filter(|row| row.as_ref().map_or(true, is_wanted));

    check_encoding(&head)?;
    if let Some(table) = TraceTable::find_dated(&head)
        && let Some(mut requests) = RequestTable::detect(&table, options)?
    {
        for row in table.rows {
            requests.add(row);
        }
        for row in rest {
            requests.add(&row?);
        }
        let source = TraceSource::of_lines(&table, &requests, filter);
        return Ok((requests.into_trace(options)?, source));
    }

    let table = TraceTable::find(&head).map_err(|error| blame_encoding(error, &head))?;
    let mut format = RowFormat::detect(&table, separators.cell, options)?;
    let names = ColumnNames::of(&table);

    // The rows that revealed the format come first, then the rest of the file.
    let mut points = Vec::new();
    for row in table.rows {
        let at_ms = format.read_time(row);
        let point = format.read(row, at_ms)?;
        points.extend(point);
    }
    drop(head);

    for row in rest {
        let row = row?;
        let at_ms = format.read_time(&row);
        format.check_calendar(&row, at_ms);
        let point = format.read(&row, at_ms)?;
        points.extend(point);
        if points.len() > MAX_ROWS {
            return Err(TraceError::new("there are more than 5 million rows"));
        }
    }

    let samples = combine(points, format.clock.trace_zone(options))?;
    let mut source = TraceSource::of_columns(&names, &format.columns, filter);
    source.missing_numbers = format.count_missing_numbers(&samples);
    Ok((to_trace(samples, &format, options)?, source))
}

fn next_row(reader: &mut csv::Reader<Take<impl Read>>) -> Result<Option<TraceRow>, TraceError> {
    let mut cells = StringRecord::new();
    let first_line = reader.position().line();
    reader.get_mut().set_limit(MAX_ROW_MIB << 20);
    let has_row = reader.read_record(&mut cells);
    if reader.get_ref().limit() == 0 {
        let problem = format!("this row is larger than {MAX_ROW_MIB} MiB. Check its quotes");
        return Err(TraceError::at(first_line, problem));
    }
    if !has_row? {
        return Ok(None);
    }

    let line = reader.position().line() - 1;
    check_line(cells.as_slice(), line)?;
    Ok(Some(TraceRow { line, cells }))
}

/// Reads the first rows, from which the format is detected.
fn read_head(reader: &mut csv::Reader<Take<impl Read>>) -> Result<Vec<TraceRow>, TraceError> {
    let mut head = Vec::new();
    let mut cell_count = 0;
    let mut bytes = 0;
    while head.len() < HEAD_ROWS && cell_count < HEAD_CELLS && bytes < HEAD_BYTES {
        let Some(row) = next_row(reader)? else { break };
        cell_count += row.cells.len();
        bytes += row.cells.as_slice().len();
        head.push(row);
    }
    Ok(head)
}

fn to_trace(
    samples: Vec<Sample>,
    format: &RowFormat,
    options: &TraceOptions,
) -> Result<Trace, TraceError> {
    let step = match usual_step(&samples) {
        Some(step) => step,
        None if options.rows_are_minutes => Duration::from_secs(60),
        None => return Err(TraceError::new("there are fewer than two rows with requests")),
    };

    // A number without a unit counts the requests of one step, so the step has to be known.
    let is_count_assumed = format.unit == TraceUnit::PerRow && options.unit.is_none();
    let needs_regular_step = is_count_assumed && !options.rows_are_minutes;
    if needs_regular_step && !is_regular(&samples, step) {
        let problem =
            "the rows have no regular step, so it is unknown what time each number covers";
        return Err(TraceError::new(problem).with_choices(UNIT));
    }

    let is_unit_in_file = matches!(format.columns.meaning, Meaning::Rate(_));
    Ok(Trace {
        samples: convert(samples, format.unit, step),
        step,
        unit: format.unit,
        is_unit_assumed: options.unit.is_none() && !is_unit_in_file,
        columns: format.columns.values.len(),
        zone: format.clock.trace_zone(options),
    })
}

/// Returns true if at least half of the rows follow each other at about this step.
fn is_regular(samples: &[Sample], step: Duration) -> bool {
    let steps = samples.windows(2).map(|pair| elapsed(pair[0].at, pair[1].at));
    let regular = steps.filter(|other| other.abs_diff(step) <= step / 10).count();
    regular * 2 + 1 >= samples.len()
}

#[derive(Debug, Clone, Copy, PartialEq)]
struct Point {
    at_ms: i64,
    /// The number or the rate of requests, in the file's unit.
    value: f64,
    /// A hash of the name of the series.
    series: u32,
    line: u32,
}

impl Point {
    fn to_sample(self) -> Option<Sample> {
        Some(Sample { at: Timestamp::from_millisecond(self.at_ms).ok()?, value: self.value })
    }
}

/// Which columns a table has, and how they are written.
struct RowFormat {
    columns: Columns,
    clock: ClockFormat,
    mark: DecimalMark,
    unit: TraceUnit,
    /// The first row with a number but no time. It is a mistake, unless it is a sum below the
    /// table.
    deferred_error: Option<TraceError>,
    /// The rows in which a series has no number.
    incomplete_rows: Vec<IncompleteRow>,
}

struct IncompleteRow {
    at_ms: i64,
    missing_numbers: usize,
}

/// What a row has in its columns of requests.
enum RowRequests<'a> {
    Number(f64),
    Missing,
    InvalidCell(&'a str),
}

impl RowFormat {
    fn detect(
        table: &TraceTable,
        separator: u8,
        options: &TraceOptions,
    ) -> Result<Self, TraceError> {
        let columns = table.columns(options)?;
        let clock = detect_clock(table, &columns, options)?;

        let value_cells = || columns.values.iter().flat_map(|column| table.column(*column));
        let mark = match options.decimal {
            Some(mark) => mark,
            None => find_mark(value_cells(), |cell| guess_mark(cell, separator, columns.meaning))?,
        };

        let numbers: Vec<f64> =
            value_cells().filter_map(|(_, cell)| number::parse(cell, mark)).collect();
        let unit = match options.unit {
            Some(unit) => unit.into(),
            None if options.rows_are_minutes => {
                find_unit(columns.meaning, &numbers).unwrap_or(TraceUnit::PerRow)
            }
            None => find_unit(columns.meaning, &numbers)?,
        };
        Ok(Self { columns, clock, mark, unit, deferred_error: None, incomplete_rows: Vec::new() })
    }

    fn read_time(&mut self, row: &TraceRow) -> Option<i64> {
        self.clock.read(&row.time_cell(&self.columns.time))
    }

    /// Adds a column from this row on if it was left out by mistake, such as that of a standby server.
    fn check_calendar(&mut self, row: &TraceRow, at_ms: Option<i64>) {
        let Columns { values, calendar, .. } = &mut self.columns;
        if calendar.is_empty() {
            return;
        }
        let written = at_ms.and_then(|at_ms| self.clock.as_written(at_ms));
        let servers = calendar.extract_if(.., |it| !it.fits(row, written.as_slice()));
        values.extend(servers.map(|server| server.column));
    }

    /// Reads a row. Returns `None` if it has no value.
    fn read(&mut self, row: &TraceRow, at_ms: Option<i64>) -> Result<Option<Point>, TraceError> {
        if let Some(at_ms) = at_ms {
            self.note_missing_numbers(row, at_ms);
        }

        let value = match self.requests(row) {
            RowRequests::Number(value) => value,
            RowRequests::InvalidCell(cell) if at_ms.is_some() => {
                let problem = format!("{} is not a number of requests", quote(cell));
                return Err(TraceError::at(row.line, problem));
            }
            // The row is a gap or a note.
            RowRequests::Missing | RowRequests::InvalidCell(_) => return Ok(None),
        };

        // A number without a time may be the sum below the table, so it is only an error once
        // another row follows.
        let Some(at_ms) = at_ms else {
            let time = row.time_cell(&self.columns.time);
            let problem = format!("{} is not a time like those in the other rows", quote(&time));
            if self.deferred_error.is_none() {
                self.deferred_error = Some(TraceError::at(row.line, problem));
            }
            return Ok(None);
        };
        if let Some(error) = self.deferred_error.take() {
            return Err(error);
        }

        let line = u32::try_from(row.line).unwrap_or(u32::MAX);
        Ok(Some(Point { at_ms, value, series: self.series_hash(row), line }))
    }

    fn note_missing_numbers(&mut self, row: &TraceRow, at_ms: i64) {
        let missing_numbers = self.columns.values.len() - self.filled_value_columns(row).count();
        if missing_numbers > 0 && self.incomplete_rows.len() < MAX_ROWS {
            self.incomplete_rows.push(IncompleteRow { at_ms, missing_numbers });
        }
    }

    /// Counts the numbers that the sums lack. A time without any number is a gap instead.
    fn count_missing_numbers(&self, sums: &[Sample]) -> usize {
        let has_sum = |row: &&IncompleteRow| {
            sums.binary_search_by_key(&row.at_ms, |sum| sum.at.as_millisecond()).is_ok()
        };
        self.incomplete_rows.iter().filter(has_sum).map(|row| row.missing_numbers).sum()
    }

    fn requests<'a>(&self, row: &'a TraceRow) -> RowRequests<'a> {
        let mut sum: Option<f64> = None;
        for column in self.filled_value_columns(row) {
            let cell = row.cell(column);
            match number::parse(cell, self.mark) {
                Some(number) if number >= 0.0 => sum = Some(sum.unwrap_or(0.0) + number),
                _ => return RowRequests::InvalidCell(cell),
            }
        }
        let Some(sum) = sum else { return RowRequests::Missing };

        // Next to a number of droplets, the requests are those of a single droplet.
        let Some(column) = self.columns.droplets else { return RowRequests::Number(sum) };
        match number::parse(row.cell(column), self.mark) {
            Some(droplets) => RowRequests::Number(sum * droplets),
            None => RowRequests::Missing,
        }
    }

    /// Identifies the series of a row by its labels and by the first column that has a value.
    #[expect(clippy::cast_possible_truncation, reason = "a hash")]
    fn series_hash(&self, row: &TraceRow) -> u32 {
        let mut hasher = FnvHasher::default();
        for column in &self.columns.labels {
            hasher.write(row.cell(*column).as_bytes());
        }
        if let Some(column) = self.filled_value_columns(row).next() {
            hasher.write_usize(column);
        }
        hasher.finish() as u32
    }

    fn filled_value_columns(&self, row: &TraceRow) -> impl Iterator<Item = usize> {
        self.columns.values.iter().copied().filter(|column| !is_missing(row.cell(*column)))
    }
}

fn detect_clock(
    table: &TraceTable,
    columns: &Columns,
    options: &TraceOptions,
) -> Result<ClockFormat, TraceError> {
    let has_series = !columns.labels.is_empty();
    let period = match (options.unit.map(TraceUnit::from), columns.meaning) {
        (Some(TraceUnit::Per(period)), _) | (None, Meaning::Rate(period)) => Some(period),
        _ => None,
    };
    table.detect_clock(&columns.time, has_series, period, options)
}

/// Guesses the decimal mark from a cell that can be read both ways, such as `7.200`.
fn guess_mark(cell: &str, separator: u8, meaning: Meaning) -> Option<DecimalMark> {
    let has_point = cell.contains('.');
    // If commas separate the cells, decimals have a point.
    if has_point && separator == b',' {
        return Some(DecimalMark::Point);
    }

    let is_whole_number = match meaning {
        Meaning::Rate(time) => time > Duration::from_secs(1),
        Meaning::Unknown => false,
        Meaning::Count | Meaning::Total | Meaning::Other => true,
    };
    if !is_whole_number {
        return None;
    }

    // The character in a whole number separates thousands, so the decimal mark is the other one.
    Some(if has_point { DecimalMark::Comma } else { DecimalMark::Point })
}

fn quote(cell: &str) -> String {
    format!("{:?}", cell.chars().take(40).collect::<String>())
}

/// Finds out whether numbers are a rate or a count.
fn find_unit(meaning: Meaning, numbers: &[f64]) -> Result<TraceUnit, TraceError> {
    let decreases = numbers.windows(2).filter(|pair| pair[1] < pair[0]).count();
    let rarely_decreases = decreases * 10 < numbers.len();
    let are_whole = numbers.iter().all(|number| number.fract() == 0.0);

    match meaning {
        Meaning::Rate(time) => Ok(TraceUnit::Per(time)),
        Meaning::Total if rarely_decreases => {
            let problem =
                "the numbers only grow, as if they counted all requests since a server started";
            Err(TraceError::new(format!("{problem}. Export their rate instead")))
        }
        Meaning::Count => Ok(TraceUnit::PerRow),
        _ if are_whole => Ok(TraceUnit::PerRow),
        // The title is probably the name of a server.
        Meaning::Unknown => Ok(TraceUnit::Per(Duration::from_secs(1))),
        _ => {
            Err(TraceError::new("the numbers can be a rate, a count or an average")
                .with_choices(UNIT))
        }
    }
}

/// Adds up the series. The rows can have any order.
fn combine(mut points: Vec<Point>, zone: TraceZone) -> Result<Vec<Sample>, TraceError> {
    points.sort_by_key(|point| (point.at_ms, point.series));
    check_repeated_times(&points, zone)?;
    check_series(&points)?;

    // Points are added up in place, because there can be millions.
    points.dedup_by(|next, sum| {
        let is_same_time = next.at_ms == sum.at_ms;
        if is_same_time {
            sum.value += next.value;
        }
        is_same_time
    });
    Ok(points.into_iter().filter_map(Point::to_sample).collect())
}

/// Returns an error if a series has two of the sorted points at the same time.
fn check_repeated_times(points: &[Point], zone: TraceZone) -> Result<(), TraceError> {
    let mut repeated = points
        .windows(2)
        .filter(|pair| pair[0].at_ms == pair[1].at_ms && pair[0].series == pair[1].series);
    let Some([first, second]) = repeated.clone().next() else { return Ok(()) };

    let problem = format!("this row has the same time as line {}", first.line);
    // Without a time zone, an hour of the night repeats when the clocks are set back.
    let is_at_night = |point: Point| !(5..22).contains(&(point.at_ms / 3_600_000 % 24));
    let has_only_dates = points.iter().all(|point| point.at_ms % 86_400_000 == 0);
    if zone == TraceZone::Assumed && !has_only_dates && repeated.all(|pair| is_at_night(pair[0])) {
        return Err(TraceError::at(second.line.into(), problem).with_choices(TIME_ZONE));
    }
    let fix = "Remove one of them. If each row is one request, export only the times";
    Err(TraceError::at(second.line.into(), format!("{problem}. {fix}")))
}

/// Converts the numbers to requests per second, and dates each sample at the end of its period.
fn convert(mut samples: Vec<Sample>, unit: TraceUnit, step: Duration) -> Vec<Sample> {
    let covered = if let TraceUnit::Per(time) = unit { time } else { step };
    for sample in &mut samples {
        sample.value /= covered.as_secs_f64();
        sample.at = sample.at.checked_add(time_to_period_end(step)).unwrap_or(sample.at);
    }
    samples
}

/// Returns an error if the series usually have values at different times. Their sum would be too
/// small.
fn check_series(points: &[Point]) -> Result<(), TraceError> {
    let by_time: Vec<&[Point]> = points.chunk_by(|left, right| left.at_ms == right.at_ms).collect();
    let steps = by_time.len().saturating_sub(1);
    let continued_steps =
        by_time.windows(2).filter(|pair| share_a_series(pair[0], pair[1])).count();
    if continued_steps * 2 >= steps {
        return Ok(());
    }
    Err(TraceError::new(
        "the series have values at different times, so they cannot be added up. Export them with \
         equal times",
    ))
}

fn share_a_series(earlier: &[Point], later: &[Point]) -> bool {
    later
        .iter()
        .any(|point| earlier.binary_search_by_key(&point.series, |other| other.series).is_ok())
}
