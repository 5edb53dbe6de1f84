//! Converts the rows of a CSV file to requests per second: in the order of time, and added up over
//! all series.

use std::borrow::Cow;
use std::hash::Hasher as _;
use std::io::Read;
use std::time::Duration;

use csv::StringRecord;
use fnv::FnvHasher;
use jiff::Timestamp;

use super::number::{self, find_mark, is_missing};
use super::options::{DecimalMark, TIME_ZONE, TraceError, TraceOptions, UNIT};
use super::table::{Columns, Separators, TraceRow, TraceTable};
use super::time::ClockFormat;
use super::title::Meaning;
use super::{Trace, TraceUnit, TraceZone, time_to_period_end, usual_step};
use crate::model::cluster::Sample;

/// How many rows show how a file is written. This many minutes are two weeks, so that dates have
/// days after the 12th.
const HEAD_ROWS: usize = 20_000;
const HEAD_CELLS: usize = 5_000_000;

/// Ten years of minutes.
const MAX_ROWS: usize = 5_000_000;

/// Reads a CSV file. The comment above it may have the titles or the unit.
pub fn read(
    input: impl Read,
    separators: Separators,
    comment: &str,
    options: &TraceOptions,
) -> Result<Trace, TraceError> {
    let mut reader = separators.reader(input);
    let mut next = || {
        let mut cells = StringRecord::new();
        let is_row = reader.read_record(&mut cells)?;
        Ok::<_, TraceError>(is_row.then(|| TraceRow { line: reader.position().line() - 1, cells }))
    };
    let mut rows = std::iter::from_fn(|| next().transpose());
    let (mut head, mut cells) = (Vec::new(), 0);
    while head.len() < HEAD_ROWS
        && cells < HEAD_CELLS
        && let Some(row) = rows.next().transpose()?
    {
        cells += row.cells.len();
        head.push(row);
    }
    let cells: StringRecord = comment.split(char::from(separators.cell)).map(str::trim).collect();
    if TraceTable::find(&head)?.is_described_by(&cells) {
        head.insert(0, TraceRow { line: 0, cells });
    }
    let table = TraceTable::find(&head)?;
    let mut format = RowFormat::detect(&table, separators.cell, options)?;
    let mut points = Vec::new();
    for row in table.rows {
        points.extend(format.read(row)?);
    }
    drop(head);
    for row in rows {
        points.extend(format.read(&row?)?);
        if points.len() > MAX_ROWS {
            return Err(TraceError::new("there are more than 5 million rows"));
        }
    }
    let zone = match &format.clock {
        clock if clock.has_no_dates() => TraceZone::NoDates,
        clock if clock.is_local && options.time_zone.is_none() => TraceZone::Assumed,
        _ => TraceZone::Known,
    };
    let samples = combine(points, zone)?;
    let default_step = options.rows_are_minutes.then_some(Duration::from_secs(60));
    let step = usual_step(&samples)
        .or(default_step)
        .ok_or_else(|| TraceError::new("there are fewer than two rows with requests"))?;
    let samples = convert(samples, format.unit, step);
    let is_unit_assumed =
        options.unit.is_none() && !matches!(format.columns.meaning, Meaning::Rate(_));
    Ok(Trace {
        samples,
        step,
        unit: format.unit,
        is_unit_assumed,
        columns: format.columns.values.len(),
        zone,
    })
}

/// The requests of a row.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Point {
    at_ms: i64,
    /// Their number or rate.
    value: f64,
    /// A hash of the name of the series.
    series: u32,
    line: u32,
}

/// Which columns a table has, and how they are written.
struct RowFormat {
    columns: Columns,
    clock: ClockFormat,
    mark: DecimalMark,
    unit: TraceUnit,
    /// The first row with a number but no time. It is a mistake, unless it is a sum below the
    /// table.
    without_time: Option<TraceError>,
}

impl RowFormat {
    fn detect(
        table: &TraceTable,
        separator: u8,
        options: &TraceOptions,
    ) -> Result<Self, TraceError> {
        let columns = table.columns()?;
        let times: Vec<(u64, Cow<str>)> =
            table.rows.iter().map(|row| (row.line, time_cell(row, &columns))).collect();
        let times: Vec<(u64, &str)> = times
            .iter()
            .map(|(line, cell)| (*line, &**cell))
            .filter(|(_, cell)| !is_missing(cell))
            .collect();
        let title = columns.time.first().map(|column| table.title(*column)).unwrap_or_default();
        let clock = ClockFormat::detect(&times, &title, !columns.labels.is_empty(), options)?;
        let cells = || columns.values.iter().flat_map(|column| table.column(*column));
        let is_whole = match columns.meaning {
            Meaning::Rate(time) => time > Duration::from_secs(1),
            meaning => meaning != Meaning::Unknown,
        };
        // If commas separate the cells, decimals have a point. Large numbers have no decimals.
        let default_mark = |cell: &str| match cell.contains('.') {
            true if separator == b',' => Some(DecimalMark::Point),
            has_point => {
                is_whole.then_some(if has_point { DecimalMark::Comma } else { DecimalMark::Point })
            }
        };
        let mark = options.decimal.map_or_else(|| find_mark(cells(), default_mark), Ok)?;
        let numbers: Vec<f64> = cells().filter_map(|(_, cell)| number::parse(cell, mark)).collect();
        let unit = match options.unit {
            Some(unit) => unit.into(),
            None => find_unit(columns.meaning, &numbers).or_else(|error| {
                if options.rows_are_minutes { Ok(TraceUnit::PerRow) } else { Err(error) }
            })?,
        };
        Ok(Self { columns, clock, mark, unit, without_time: None })
    }

    /// Reads a row. Returns `None` if it has no value.
    fn read(&mut self, row: &TraceRow) -> Result<Option<Point>, TraceError> {
        let time = time_cell(row, &self.columns);
        match (self.clock.read(&time), self.value(row)) {
            (Some(at_ms), Ok(Some((value, series)))) => match self.without_time.take() {
                Some(error) => Err(error),
                None => Ok(Some(Point {
                    at_ms,
                    value,
                    series,
                    line: u32::try_from(row.line).unwrap_or(u32::MAX),
                })),
            },
            (None, Ok(Some(_))) => {
                let problem =
                    format!("{} is not a time like those in the other rows", quote(&time));
                self.without_time.get_or_insert(TraceError::at(row.line, problem));
                Ok(None)
            }
            (Some(_), Err(cell)) => Err(TraceError::at(
                row.line,
                format!("{} is not a number of requests", quote(cell)),
            )),
            // A gap or a note.
            (_, Ok(None)) | (None, Err(_)) => Ok(None),
        }
    }

    /// Returns the requests of a row and a hash of its series, or the cell that is not a number.
    fn value<'a>(&self, row: &'a TraceRow) -> Result<Option<(f64, u32)>, &'a str> {
        let mut hasher = FnvHasher::default();
        self.columns.labels.iter().for_each(|column| hasher.write(row.cell(*column).as_bytes()));
        let mut sum: Option<f64> = None;
        for column in self.columns.values.iter().filter(|column| !is_missing(row.cell(**column))) {
            let cell = row.cell(*column);
            if sum.is_none() {
                hasher.write_usize(*column);
            }
            let number =
                number::parse(cell, self.mark).filter(|number| *number >= 0.0).ok_or(cell)?;
            sum = Some(sum.unwrap_or_default() + number);
        }
        let droplets = self
            .columns
            .droplets
            .map_or(Some(1.0), |column| number::parse(row.cell(column), self.mark));
        #[expect(clippy::cast_possible_truncation, reason = "a hash")]
        let series = hasher.finish() as u32;
        Ok(sum.zip(droplets).map(|(sum, droplets)| (sum * droplets, series)))
    }
}

fn time_cell<'a>(row: &'a TraceRow, columns: &Columns) -> Cow<'a, str> {
    match columns.time[..] {
        [date, time] => format!("{} {}", row.cell(date), row.cell(time)).into(),
        [time, ..] => row.cell(time).into(),
        [] => Cow::default(),
    }
}

/// Quotes the start of a cell.
fn quote(cell: &str) -> String {
    format!("{:?}", cell.chars().take(40).collect::<String>())
}

/// Finds out whether numbers are a rate or a count.
fn find_unit(meaning: Meaning, numbers: &[f64]) -> Result<TraceUnit, TraceError> {
    let falls = || numbers.windows(2).filter(|pair| pair[1] < pair[0]).count();
    match meaning {
        Meaning::Rate(time) => Ok(TraceUnit::Per(time)),
        Meaning::Total if falls() * 10 < numbers.len() => {
            let problem =
                "the numbers only grow, as if they counted all requests since a server started";
            Err(TraceError::new(format!("{problem}. Export their rate instead")))
        }
        _ if meaning == Meaning::Count || numbers.iter().all(|number| number.fract() == 0.0) => {
            Ok(TraceUnit::PerRow)
        }
        // The name of a server.
        Meaning::Unknown => Ok(TraceUnit::Per(Duration::from_secs(1))),
        _ => Err(TraceError::new("the numbers can be a rate, a count or an average").or(UNIT)),
    }
}

/// Adds up the series. The rows can have any order.
fn combine(mut points: Vec<Point>, zone: TraceZone) -> Result<Vec<Sample>, TraceError> {
    points.sort_by_key(|point| (point.at_ms, point.series));
    let repeated = points
        .windows(2)
        .find(|pair| (pair[0].at_ms, pair[0].series) == (pair[1].at_ms, pair[1].series));
    if let Some([first, second]) = repeated {
        let error = TraceError::at(
            second.line.into(),
            format!("this row has the same time as line {}", first.line),
        );
        // Without a time zone, an hour repeats when the clocks are set back.
        return Err(if zone == TraceZone::Assumed { error.or(TIME_ZONE) } else { error });
    }
    check_series(&points)?;
    points.dedup_by(|next, sum| {
        let is_same = next.at_ms == sum.at_ms;
        sum.value += if is_same { next.value } else { 0.0 };
        is_same
    });
    let sample = |point: Point| {
        Some(Sample { at: Timestamp::from_millisecond(point.at_ms).ok()?, value: point.value })
    };
    Ok(points.into_iter().filter_map(sample).collect())
}

/// Converts numbers to requests per second until their time.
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
    let times: Vec<&[Point]> = points.chunk_by(|a, b| a.at_ms == b.at_ms).collect();
    let continues = |pair: &&[&[Point]]| {
        pair[1]
            .iter()
            .any(|point| pair[0].binary_search_by_key(&point.series, |other| other.series).is_ok())
    };
    if times.windows(2).filter(continues).count() * 2 + 1 >= times.len() {
        return Ok(());
    }
    Err(TraceError::new(
        "the series have values at different times, so they cannot be added up. Export them with \
         equal times",
    ))
}
