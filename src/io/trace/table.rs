//! Finds the table in a CSV file, and its columns: the times, the requests and the names of series.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Read, Take};
use std::ops::Range;
use std::time::Duration;

use csv::{ReaderBuilder, StringRecord, Terminator, Trim};

use super::calendar::CalendarColumn;
use super::date::{is_date, is_midnight};
use super::kinds::UnitOrigin;
use super::number::{is_missing, is_number};
use super::options::{RequestUnit, TraceError, TraceOptions};
use super::time::{ClockFormat, is_time, serial_day};
use super::title::{Meaning, Measures, ends_with_any, is_general, mentions_any};
use super::totals::RowKeys;

/// How many cells or rows are sampled to find out what a table contains.
const SAMPLE_CELLS: usize = 50;

/// A column of numbers with at most this many different ones can name series, as status codes do.
const MAX_CODES: usize = 20;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct TraceRow {
    /// The row's line number, from 1, or 0 if it is unknown.
    pub line: u64,
    pub cells: StringRecord,
}

impl TraceRow {
    /// Returns a cell, or an empty text if the row is too short.
    pub fn cell(&self, column: usize) -> &str {
        self.cells.get(column).unwrap_or_default()
    }

    /// Returns the time, which can be split into a date and a time of day.
    pub fn time_cell(&self, columns: &[usize]) -> Cow<'_, str> {
        match *columns {
            [date, time] => format!("{} {}", self.cell(date), self.cell(time)).into(),
            [time, ..] => self.cell(time).into(),
            [] => Cow::default(),
        }
    }

    pub fn cells_in(&self, columns: &[usize]) -> Vec<&str> {
        columns.iter().map(|column| self.cell(*column)).collect()
    }
}

/// The character that separates cells. Rows end with LF, to which `read_head` converts a lone CR.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Separators {
    pub cell: u8,
}

impl Separators {
    pub const CSV: Self = Self { cell: b',' };

    /// Finds the separator that gives the most rows with data.
    pub fn find(head: &str) -> Self {
        // Of equally good separators, the last one wins.
        let candidates = b"|\t;,".map(|cell| Self { cell });
        candidates
            .into_iter()
            .max_by_key(|candidate| {
                [is_data, is_dated, has_serial_day]
                    .map(|is_kind| candidate.count_rows(head, is_kind))
            })
            .unwrap_or(Self::CSV)
    }

    /// Returns true if a row has a time and a number.
    pub fn has_data(self, head: &str) -> bool {
        self.count_rows(head, is_data) > 0
    }

    fn count_rows(self, head: &str, is_kind: fn(&StringRecord) -> bool) -> usize {
        let rows = self.reader(head.as_bytes()).into_records();
        rows.take(SAMPLE_CELLS).flatten().filter(is_kind).count()
    }

    /// Returns a reader of rows, which can have different lengths. `Take` lets the caller limit them.
    pub fn reader(self, input: impl Read) -> csv::Reader<Take<impl Read>> {
        let mut builder = ReaderBuilder::new();
        builder.has_headers(false).flexible(true).comment(Some(b'#')).trim(Trim::All);
        builder.delimiter(self.cell).terminator(Terminator::Any(b'\n'));
        // An added line ending gives the last row the right number even if the file lacks one.
        builder.from_reader(input.chain(Cursor::new(b"\n")).take(u64::MAX))
    }
}

/// Returns true for rows with a time and a number, or with nothing but numbers.
fn is_data(cells: &StringRecord) -> bool {
    let numbers = cells.iter().filter(|cell| is_number(cell)).count();
    match cells.iter().find(|cell| is_time(cell)) {
        Some(time) if is_number(time) => numbers > 1,
        Some(_) => numbers > 0,
        None => numbers > 0 && cells.iter().all(|cell| is_missing(cell) || is_number(cell)),
    }
}

fn is_dated(cells: &StringRecord) -> bool {
    cells.iter().any(is_time)
}

/// Returns true for a row with several numbers, if one of them could be a spreadsheet's date.
fn has_serial_day(cells: &StringRecord) -> bool {
    // With the wrong separator, decimal commas split a row into numbers too.
    let is_split = !cells.iter().any(|cell| cell.contains([';', '\t', '|']));
    let has_numbers = cells.iter().filter(|cell| is_number(cell)).count() > 1;
    is_split
        && has_numbers
        && cells.iter().any(|cell| serial_day(cell).is_some())
        && !is_dated(cells)
}

/// Returns the index of the first row with data.
fn find_data(rows: &[TraceRow]) -> Option<usize> {
    // Above written dates, numbers that resemble a spreadsheet's dates belong to a summary.
    let mut dated = rows.iter().filter(|row| is_dated(&row.cells) && is_data(&row.cells));
    if dated.nth(1).is_some() {
        return rows.iter().position(|row| is_data(&row.cells));
    }
    (0..rows.len()).find(|index| starts_with_data(&rows[*index..]))
}

/// Returns true if the first row has data. Beside text, a spreadsheet's date looks like any number, so
/// the next row has to continue it.
fn starts_with_data(rows: &[TraceRow]) -> bool {
    let Some((first, rest)) = rows.split_first() else { return false };
    if is_data(&first.cells) {
        return true;
    }
    if !has_serial_day(&first.cells) {
        return false;
    }

    let is_filled = |row: &&TraceRow| row.cells.iter().any(|cell| !cell.is_empty());
    let Some(next) = rest.iter().find(is_filled) else { return false };
    let cells = first.cells.iter().zip(&next.cells);
    let mut steps = cells.filter_map(|(day, next)| Some(serial_day(next)? - serial_day(day)?));
    steps.any(|days| days.abs() <= 1.0)
}

fn has_time(row: &TraceRow) -> bool {
    row.cells.len() > 1 && (row.cells.iter().any(is_time) || is_number(row.cell(0)))
}

/// How strongly a title suggests that its column has the requests, the strongest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TitleRank {
    AllRequests,
    SomeRequests,
    Value,
    MaybeServer,
    Untitled,
}

impl TitleRank {
    /// Returns `None` if the title names something other than requests.
    fn of(title: &str) -> Option<Self> {
        let says_value = ["value", "_value", "values"].contains(&title.to_lowercase().as_str());
        match Meaning::of(title) {
            Meaning::Other => None,
            _ if is_general(title) => Some(Self::AllRequests),
            Meaning::Rate(_) | Meaning::Count | Meaning::Total => Some(Self::SomeRequests),
            Meaning::Unknown if says_value => Some(Self::Value),
            Meaning::Unknown if title.is_empty() => Some(Self::Untitled),
            Meaning::Unknown => Some(Self::MaybeServer),
        }
    }
}

/// The first rows of a table.
#[derive(Debug, Clone, Copy)]
pub struct TraceTable<'a> {
    /// The rows above the data, which have headings and the titles of columns.
    pub titles: &'a [TraceRow],
    pub rows: &'a [TraceRow],
}

#[derive(Debug, Clone)]
pub struct Columns {
    /// The column with the time, or those with date and time of day. Empty if there is none.
    pub time: Vec<usize>,
    /// The columns with requests, one for each series.
    pub values: Vec<usize>,
    /// The columns that are left out, although their titles could be those of servers.
    pub calendar: Vec<CalendarColumn>,
    /// The column with the droplet count, if the file has requests per droplet.
    pub droplets: Option<usize>,
    /// The columns that say which series a row belongs to.
    pub labels: Vec<usize>,
    /// What the numbers count.
    pub meaning: Meaning,
}

impl<'a> TraceTable<'a> {
    /// Finds the first row with data.
    pub fn find(rows: &'a [TraceRow]) -> Result<Self, TraceError> {
        if rows.is_empty() {
            return Err(TraceError::new("the file is empty"));
        }
        let Some(first_data) = find_data(rows) else {
            return Err(TraceError::new(
                "there are no rows with a date and a number of requests. Write dates like \
                 2026-01-31 12:00",
            ));
        };

        // A row with a time but no number is a gap or a mistake, not a title.
        let gaps = rows[..first_data].iter().rev().take_while(|row| has_time(row)).count();
        let (titles, rows) = rows.split_at(first_data - gaps);
        Ok(Self { titles, rows })
    }

    /// Finds the first row with data, or else with a time. A list of requests needs no numbers.
    pub fn find_dated(rows: &'a [TraceRow]) -> Option<Self> {
        if let Ok(table) = Self::find(rows) {
            return Some(table);
        }
        let (titles, rows) = rows.split_at(rows.iter().position(|row| is_dated(&row.cells))?);
        Some(Self { titles, rows })
    }

    /// Returns true if a comment names requests, and is a heading or has the titles that the table
    /// lacks.
    pub fn is_described_by(&self, comment: &StringRecord) -> bool {
        let is_heading = comment.len() == 1;
        let has_titles = self.titles.is_empty() && comment.len() == self.rows[0].cells.len();
        let names_requests = comment
            .iter()
            .any(|cell| matches!(Meaning::of(cell), Meaning::Rate(_) | Meaning::Count));
        (is_heading || has_titles) && names_requests && !is_data(comment)
    }

    pub fn all_columns(&self) -> Range<usize> {
        0..self.rows[0].cells.len()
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

    /// Returns true if `is_kind` accepts at least half of the first cells of a column.
    pub fn is_column_of(&self, column: usize, is_kind: impl Fn(&str) -> bool) -> bool {
        let sample: Vec<&str> =
            self.column(column).take(SAMPLE_CELLS).map(|(_, cell)| cell).collect();
        let matching = sample.iter().filter(|cell| is_kind(cell)).count();
        matching > 0 && matching * 2 >= sample.len()
    }

    /// Returns how many different cells a column has.
    fn variety(&self, column: usize) -> usize {
        self.column(column).map(|(_, cell)| cell).collect::<BTreeSet<_>>().len()
    }

    /// Finds the columns by their titles and cells.
    pub fn columns(&self, options: &TraceOptions) -> Result<Columns, TraceError> {
        let time = self.time_columns();
        let others: Vec<usize> =
            self.all_columns().filter(|column| !time.contains(column)).collect();

        // An exported chart has requests per droplet, and the number of droplets under "serving".
        let droplets = others.iter().copied().find(|column| self.title(*column) == "serving");
        let mut values = self.value_columns(&others, &time, options)?;
        let mut calendar = Vec::new();
        if values.len() > 1 && TitleRank::of(&self.title(values[0])) == Some(TitleRank::MaybeServer)
        {
            calendar = self.take_calendar(&mut values, &time);
        }

        // A flag such as `is_bot` can name a series, but a part of the time cannot.
        let repeats_time =
            |column: usize| calendar.iter().any(|it| it.column == column && !it.may_be_flag);
        let labels: Vec<usize> = others
            .iter()
            .copied()
            .filter(|column| !values.contains(column) && Some(*column) != droplets)
            .filter(|column| !repeats_time(*column) && self.has_names(*column, &time))
            .collect();

        let meaning =
            if droplets.is_some() { Meaning::PER_SECOND } else { self.meaning(&values, &labels)? };
        let unit = match (options.unit, meaning) {
            (Some(_), _) => UnitOrigin::Option,
            (None, Meaning::Rate(_)) => UnitOrigin::File,
            (None, _) => UnitOrigin::Assumed,
        };
        self.check_columns(&values, unit)?;
        if !matches!(meaning, Meaning::Rate(_)) {
            let unlabelled: Vec<usize> =
                others.into_iter().filter(|column| !labels.contains(column)).collect();
            self.check_counts(&values, &unlabelled, &time)?;
        }
        let measures = Measures::of(&self.title(values[0]));
        // Beside a column of requests, names can only say whose requests they are.
        if !measures.names_requests() {
            self.check_series(&labels, unit)?;
        }
        if meaning == Meaning::Unknown && measures.names_no_traffic() {
            return Err(no_requests());
        }
        // A unit that was passed for a rate may be meant for another column.
        let is_unit_certain = match options.unit {
            None => options.rows_are_minutes,
            Some(unit) => unit == RequestUnit::Row || self.all_columns().len() == time.len() + 1,
        };
        if !is_unit_certain {
            self.check_not_total(values[0], &labels)?;
        }
        Ok(Columns { time, values, calendar, droplets, labels, meaning })
    }

    /// Returns the column with the time, and the one with the time of day if the first only has
    /// dates.
    pub fn time_columns(&self) -> Vec<usize> {
        let Some(time) = self.main_time_column() else { return Vec::new() };

        let mut others = self.all_columns().filter(|column| *column != time);
        if self.is_column_of(time, is_midnight)
            && let Some(time_of_day) = others.find(|column| self.has_times_of_day(*column))
        {
            return vec![time, time_of_day];
        }
        vec![time]
    }

    /// Finds out how the times in these columns are written.
    pub fn detect_clock(
        &self,
        time: &[usize],
        has_series: bool,
        rate_period: Option<Duration>,
        options: &TraceOptions,
    ) -> Result<ClockFormat, TraceError> {
        let cells: Vec<(u64, Cow<str>)> =
            self.rows.iter().map(|row| (row.line, row.time_cell(time))).collect();
        let times: Vec<(u64, &str)> = cells
            .iter()
            .filter(|(_, cell)| !is_missing(cell))
            .map(|(line, cell)| (*line, cell.as_ref()))
            .collect();

        let title = time.first().map_or_default(|column| self.title(*column));
        ClockFormat::detect(&times, &title, has_series, rate_period, options)
    }

    fn main_time_column(&self) -> Option<usize> {
        let mut times = self.columns_of(is_time);
        // A long ID looks like seconds since 1970.
        times.sort_by_cached_key(|column| ends_with_any(&self.title(*column), "id"));
        if let Some(first) = times.first() {
            let varying = times.iter().find(|column| self.variety(**column) > 1);
            return Some(*varying.unwrap_or(first));
        }

        // Plain numbers can count the time, if another column is left for the requests.
        let numbers = self.columns_of(is_number);
        if numbers.len() < 2 {
            return None;
        }

        let is_of_days = |column: &&usize| {
            mentions_any(&self.title(**column), "date datum")
                && self.is_column_of(**column, |cell| serial_day(cell).is_some())
        };
        if let Some(days) = numbers.iter().find(is_of_days) {
            return Some(*days);
        }

        // A column without a title only numbers the rows. That is the time if nothing else is.
        let titled: Vec<usize> =
            numbers.iter().copied().filter(|column| !self.title(*column).is_empty()).collect();
        if titled.len() >= 2 { Some(titled[0]) } else { Some(numbers[0]) }
    }

    fn columns_of(&self, is_kind: fn(&str) -> bool) -> Vec<usize> {
        self.all_columns().filter(|column| self.is_column_of(*column, is_kind)).collect()
    }

    fn has_times_of_day(&self, column: usize) -> bool {
        let is_hour = self.title(column).eq_ignore_ascii_case("hour");
        self.is_column_of(column, |cell| {
            (is_hour || cell.contains(':')) && is_date(&format!("2000-01-01 {cell}"))
        })
    }

    /// Returns the columns with requests: those whose titles say so, or else those that may be
    /// servers.
    fn value_columns(
        &self,
        others: &[usize],
        time: &[usize],
        options: &TraceOptions,
    ) -> Result<Vec<usize>, TraceError> {
        let is_value = |cell: &str| is_number(cell) && !is_time(cell);
        let mut by_rank: BTreeMap<TitleRank, Vec<usize>> = BTreeMap::new();
        let mut candidates = Vec::new();
        let mut labels = Vec::new();
        for &column in others {
            let is_candidate = others.len() == 1 || self.is_column_of(column, is_value);
            if is_candidate && let Some(rank) = TitleRank::of(&self.title(column)) {
                by_rank.entry(rank).or_default().push(column);
                candidates.push(column);
            } else if self.has_names(column, time) {
                labels.push(column);
            }
        }

        let (best_rank, columns) = by_rank.pop_first().ok_or_else(no_requests)?;
        // Without titles, only the last column counts.
        let chosen = match columns.last() {
            Some(last) if best_rank == TitleRank::Untitled => vec![*last],
            _ => columns,
        };
        self.prefer_rates(chosen, &candidates, RowKeys { time, labels: &labels }, options)
    }

    /// Returns true if a column can name series: it has text, or a few codes while times repeat.
    fn has_names(&self, column: usize, time: &[usize]) -> bool {
        let is_text =
            |cell: &str| !cell.starts_with(|c: char| c.is_ascii_digit()) && !is_time(cell);
        if self.is_column_of(column, is_text) {
            return true;
        }
        self.variety(column) <= MAX_CODES && time.iter().all(|time| self.has_repeated_time(*time))
    }

    /// Returns true if two rows have the same time. Empty rows and dividers are ignored.
    fn has_repeated_time(&self, column: usize) -> bool {
        let cells = self.column(column).map(|(_, cell)| cell);
        let times: Vec<&str> =
            cells.filter(|cell| cell.contains(|c: char| c.is_ascii_digit())).collect();
        BTreeSet::from_iter(&times).len() < times.len()
    }

    /// Returns what the titles say about the numbers, or else the names of the series or the units
    /// of the numbers.
    fn meaning(&self, values: &[usize], labels: &[usize]) -> Result<Meaning, TraceError> {
        let title_meaning = self.common_title_meaning(values)?;
        let cell_meanings: Vec<Meaning> = labels
            .iter()
            .chain(values)
            .filter_map(|column| self.first_cell_meaning(*column))
            .collect();
        let meaning = match title_meaning {
            Meaning::Unknown => first_known(&cell_meanings),
            known => known,
        };

        match meaning {
            Meaning::Other => return Err(no_requests()),
            Meaning::Rate(_) | Meaning::Total => return Ok(meaning),
            Meaning::Count | Meaning::Unknown => {}
        }

        // A cell or a heading may still name the unit of time.
        let mut hints = cell_meanings.into_iter().chain(self.heading_meanings());
        if let Some(rate) = hints.find(|hint| matches!(hint, Meaning::Rate(_))) {
            return Ok(rate);
        }

        // Without any text, nothing says that the numbers are a rate.
        let has_no_text = labels.is_empty() && self.title(values[0]).is_empty();
        Ok(if has_no_text { Meaning::Count } else { meaning })
    }

    /// Fails unless the titles of these columns all mean the same.
    pub fn common_title_meaning(&self, columns: &[usize]) -> Result<Meaning, TraceError> {
        let titles: Vec<String> = columns.iter().map(|column| self.title(*column)).collect();
        let first = &titles[0];
        let meaning = Meaning::of(first);
        if let Some(other) = titles.iter().find(|title| Meaning::of(title) != meaning) {
            let problem = format!("the columns {first:?} and {other:?} count in different units");
            let fix = "Give only the one with all requests the title \"requests\"";
            return Err(TraceError::new(format!("{problem}. {fix}")));
        }
        Ok(meaning)
    }

    pub fn first_cell_meaning(&self, column: usize) -> Option<Meaning> {
        self.column(column).next().map(|(_, cell)| Meaning::of(cell))
    }

    fn heading_meanings(&self) -> impl Iterator<Item = Meaning> {
        let headings = self.titles.iter().filter(|row| row.cell(1).is_empty());
        headings.map(|row| Meaning::of(row.cell(0)))
    }
}

fn first_known(meanings: &[Meaning]) -> Meaning {
    meanings
        .iter()
        .copied()
        .find(|meaning| *meaning != Meaning::Unknown)
        .unwrap_or(Meaning::Unknown)
}

fn no_requests() -> TraceError {
    TraceError::new("no column counts requests. Give the one that does the title \"requests\"")
}
