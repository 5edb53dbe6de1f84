//! Finds the table in a CSV file, and its columns: the times, the requests and the names of series.

use std::collections::BTreeSet;
use std::io::{Cursor, Read};

use csv::{ReaderBuilder, StringRecord, Terminator, Trim};

use super::date::{is_date, is_midnight};
use super::number::{is_missing, is_number};
use super::options::TraceError;
use super::time::is_time;
use super::title::{Meaning, is_general};

/// How many cells show what a column contains.
const SAMPLE_CELLS: usize = 50;

/// A column of numbers with at most this many different ones can name series, as status codes do.
const MAX_CODES: usize = 20;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct TraceRow {
    /// The number of its line, from 1. It is 0 if unknown.
    pub line: u64,
    pub cells: StringRecord,
}

impl TraceRow {
    /// Returns a cell. Rows may be too short.
    pub fn cell(&self, column: usize) -> &str {
        self.cells.get(column).unwrap_or_default()
    }
}

/// The characters that separate cells and rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Separators {
    pub cell: u8,
    row: u8,
}

impl Separators {
    pub const CSV: Self = Self { cell: b',', row: b'\n' };

    /// Finds those that give most rows with data. Old Macs end lines with `\r`.
    pub fn find(head: &str) -> Self {
        let row = if head.contains('\n') { b'\n' } else { b'\r' };
        let count = |separators: &Self| {
            let rows = separators.reader(head.as_bytes()).into_records();
            rows.take(SAMPLE_CELLS).flatten().filter(is_data).count()
        };
        [b'|', b'\t', b';', b',']
            .map(|cell| Self { cell, row })
            .into_iter()
            .max_by_key(count)
            .unwrap_or(Self::CSV)
    }

    /// Returns a reader of rows, which can have different lengths.
    pub fn reader(self, input: impl Read) -> csv::Reader<impl Read> {
        let mut builder = ReaderBuilder::new();
        builder.has_headers(false).flexible(true).comment(Some(b'#')).trim(Trim::All);
        builder.delimiter(self.cell).terminator(Terminator::Any(self.row));
        // The number of the last line depends on its end.
        builder.from_reader(input.chain(Cursor::new([self.row])))
    }
}

/// Returns true for rows with a time and a number, or with nothing but numbers.
fn is_data(cells: &StringRecord) -> bool {
    let numbers = cells.iter().filter(|cell| is_number(cell)).count();
    let others = cells.iter().filter(|cell| !is_missing(cell) && !is_number(cell));
    match cells.iter().position(is_time) {
        Some(time) => numbers > usize::from(is_number(&cells[time])),
        None => numbers > 0 && others.count() == 0,
    }
}

/// The first rows of a table.
#[derive(Debug, Clone, Copy)]
pub struct TraceTable<'a> {
    /// The rows above it.
    titles: &'a [TraceRow],
    pub rows: &'a [TraceRow],
}

#[derive(Debug, Clone, PartialEq)]
pub struct Columns {
    /// The time, or date and time of day. Empty if there is only one column.
    pub time: Vec<usize>,
    /// The requests of one or more series.
    pub values: Vec<usize>,
    /// The number of droplets, if the requests are those of a single one.
    pub droplets: Option<usize>,
    /// The names of series in rows.
    pub labels: Vec<usize>,
    /// What the numbers count.
    pub meaning: Meaning,
}

impl<'a> TraceTable<'a> {
    /// Finds the first row with data.
    pub fn find(rows: &'a [TraceRow]) -> Result<Self, TraceError> {
        let problem = match rows {
            [] => "the file is empty",
            _ => {
                "there are no rows with a date and a number of requests. Write dates like \
                 2026-01-31 12:00"
            }
        };
        let first = rows
            .iter()
            .position(|row| is_data(&row.cells))
            .ok_or_else(|| TraceError::new(problem))?;
        // A row with a time but no number is a gap or a mistake, not a title.
        let is_row = |row: &&TraceRow| {
            row.cells.len() > 1 && (row.cells.iter().any(is_time) || is_number(row.cell(0)))
        };
        let (titles, rows) =
            rows.split_at(first - rows[..first].iter().rev().take_while(is_row).count());
        Ok(Self { titles, rows })
    }

    /// Returns true if a comment names requests, and is a heading or has the titles that the table
    /// lacks.
    pub fn is_described_by(&self, comment: &StringRecord) -> bool {
        let fits = comment.len() == 1
            || self.titles.is_empty() && comment.len() == self.rows[0].cells.len();
        fits && !is_data(comment)
            && comment
                .iter()
                .any(|cell| matches!(Meaning::of(cell), Meaning::Rate(_) | Meaning::Count))
    }

    /// Returns everything that is written above a column.
    pub fn title(&self, column: usize) -> String {
        let titles =
            self.titles.iter().filter(|row| row.cells.len() > 1).map(|row| row.cell(column));
        titles.filter(|title| !is_missing(title)).collect::<Vec<_>>().join(" ")
    }

    /// Returns the cells of a column that have a value, with the numbers of their lines.
    pub fn column(&self, column: usize) -> impl Iterator<Item = (u64, &'a str)> + use<'a> {
        self.rows
            .iter()
            .map(move |row| (row.line, row.cell(column)))
            .filter(|(_, cell)| !is_missing(cell))
    }

    /// Returns true if at least half of the first cells of a column are like this.
    fn is_column_of(&self, column: usize, is_kind: impl Fn(&str) -> bool) -> bool {
        let sample: Vec<bool> =
            self.column(column).take(SAMPLE_CELLS).map(|(_, cell)| is_kind(cell)).collect();
        sample.contains(&true)
            && sample.iter().filter(|is_kind| **is_kind).count() * 2 >= sample.len()
    }

    /// Returns how many different cells a column has.
    fn variety(&self, column: usize) -> usize {
        self.column(column).map(|(_, cell)| cell).collect::<BTreeSet<_>>().len()
    }

    /// Finds the columns by their titles and cells.
    pub fn columns(&self) -> Result<Columns, TraceError> {
        let time = self.time_columns();
        let others: Vec<usize> =
            (0..self.rows[0].cells.len()).filter(|column| !time.contains(column)).collect();
        // The export of a chart has the requests of each droplet.
        let droplets = others.iter().copied().find(|column| self.title(*column) == "serving");
        let values = self.value_columns(&others)?;
        let is_free = |column: &usize| !values.contains(column) && Some(*column) != droplets;
        let is_label = |column: &usize| is_free(column) && self.has_names(*column, &time);
        let labels: Vec<usize> = others.into_iter().filter(is_label).collect();
        let meaning =
            if droplets.is_some() { Meaning::PER_SECOND } else { self.meaning(&values, &labels)? };
        Ok(Columns { time, values, droplets, labels, meaning })
    }

    /// Returns the column with the time, and the one with the time of day if the first only has
    /// dates.
    fn time_columns(&self) -> Vec<usize> {
        let columns = 0..self.rows[0].cells.len();
        let columns_of = |is_kind: fn(&str) -> bool| -> Vec<usize> {
            columns.clone().filter(|column| self.is_column_of(*column, is_kind)).collect()
        };
        let (times, numbers) = (columns_of(is_time), columns_of(is_number));
        let varying = times.iter().copied().find(|column| self.variety(*column) > 1);
        let titled = numbers.iter().copied().find(|column| !self.title(*column).is_empty());
        let number = titled.or(numbers.first().copied()).filter(|_| numbers.len() > 1);
        let Some(time) = varying.or(times.first().copied()).or(number) else { return Vec::new() };
        let is_time_of_day = |column: &usize| {
            let is_hour = self.title(*column).eq_ignore_ascii_case("hour");
            let is_time = |cell: &str| {
                (is_hour || cell.contains(':')) && is_date(&format!("2000-01-01 {cell}"))
            };
            *column != time && self.is_column_of(*column, is_time)
        };
        let time_of_day =
            columns.clone().find(is_time_of_day).filter(|_| self.is_column_of(time, is_midnight));
        std::iter::once(time).chain(time_of_day).collect()
    }

    /// Returns the columns with requests: those whose titles say so, or else those that may be
    /// servers.
    fn value_columns(&self, others: &[usize]) -> Result<Vec<usize>, TraceError> {
        let rank = |column: usize| {
            let title = self.title(column);
            match Meaning::of(&title) {
                Meaning::Other => None,
                _ if is_general(&title) => Some(0),
                Meaning::Rate(_) | Meaning::Count | Meaning::Total => Some(1),
                Meaning::Unknown
                    if ["value", "_value", "values"].contains(&title.to_lowercase().as_str()) =>
                {
                    Some(2)
                }
                Meaning::Unknown => Some(if title.is_empty() { 4 } else { 3 }),
            }
        };
        let is_value = |cell: &str| is_number(cell) && !is_time(cell);
        let candidates = others
            .iter()
            .copied()
            .filter(|column| others.len() == 1 || self.is_column_of(*column, is_value));
        let ranked: Vec<(usize, usize)> =
            candidates.filter_map(|column| Some((rank(column)?, column))).collect();
        let best = ranked.iter().map(|(rank, _)| *rank).min().ok_or_else(no_requests)?;
        let mut values =
            ranked.into_iter().filter(|(rank, _)| *rank == best).map(|(_, column)| column);
        // Without titles, the last column counts.
        Ok(if best == 4 { values.next_back().into_iter().collect() } else { values.collect() })
    }

    /// Returns true for text, and for codes that repeat while times do.
    fn has_names(&self, column: usize, time: &[usize]) -> bool {
        let is_text =
            |cell: &str| !cell.starts_with(|c: char| c.is_ascii_digit()) && !is_time(cell);
        let has_codes = || {
            self.variety(column) <= MAX_CODES
                && time.iter().all(|time| self.variety(*time) < self.rows.len())
        };
        self.is_column_of(column, is_text) || has_codes()
    }

    /// Returns what the titles say about the numbers, or else the names of the series or the units
    /// of the numbers.
    fn meaning(&self, values: &[usize], labels: &[usize]) -> Result<Meaning, TraceError> {
        let titles: Vec<String> = values.iter().map(|column| self.title(*column)).collect();
        let meaning = Meaning::of(&titles[0]);
        if let Some(other) = titles.iter().find(|title| Meaning::of(title) != meaning) {
            let problem =
                format!("the columns {:?} and {other:?} count in different units", titles[0]);
            let fix = "Give only the one with all requests the title \"requests\"";
            return Err(TraceError::new(format!("{problem}. {fix}")));
        }
        let first_cell =
            |column: &usize| self.column(*column).next().map(|(_, cell)| Meaning::of(cell));
        let around = labels.iter().chain(values).filter_map(first_cell);
        let headings = self
            .titles
            .iter()
            .filter(|row| row.cell(1).is_empty())
            .map(|row| Meaning::of(row.cell(0)));
        let rate =
            around.clone().chain(headings).find(|meaning| matches!(meaning, Meaning::Rate(_)));
        match std::iter::once(meaning)
            .chain(around)
            .find(|meaning| *meaning != Meaning::Unknown)
            .or(rate)
        {
            Some(Meaning::Count) => Ok(rate.unwrap_or(Meaning::Count)),
            Some(Meaning::Other) => Err(no_requests()),
            Some(meaning) => Ok(meaning),
            // Without any text, nothing says that it is a rate.
            None if titles[0].is_empty() && labels.is_empty() => Ok(Meaning::Count),
            None => Ok(Meaning::Unknown),
        }
    }
}

fn no_requests() -> TraceError {
    TraceError::new("no column counts requests. Give the one that does the title \"requests\"")
}
