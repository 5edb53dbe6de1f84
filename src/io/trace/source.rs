//! Says which parts of a file were read, so that a wrong guess does not go unnoticed.

use std::fmt;

use super::group_digits;
use super::request_table::RequestTable;
use super::table::{Columns, TraceTable};
use super::totals::RowFilter;
use crate::util::amount::plural;

/// How many columns are named in the description. More would fill the screen.
const MAX_NAMES: usize = 20;

/// The columns that were read, by their quoted titles or else by their numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TraceSource {
    time: Vec<String>,
    /// The columns with the numbers of requests. Empty if each line is one request.
    values: Vec<String>,
    /// The columns that only describe the time.
    calendar: Vec<String>,
    droplets: Option<String>,
    filter: Option<RowFilter>,
    /// A column that may count requests, although each line was counted as one.
    pub(crate) ignored_numbers: Option<String>,
    /// How many cells were empty while another series had a number.
    pub(super) missing_numbers: usize,
    /// Whether the rows that were counted have titles above several columns, which no log has.
    pub(super) has_titles: bool,
    /// How many lines were counted as requests. `None` unless the file is a log.
    lines: Option<LineCounts>,
}

/// How many lines of a log are requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LineCounts {
    pub requests: usize,
    pub all: usize,
}

impl TraceSource {
    pub(super) fn of_log(lines: LineCounts) -> Self {
        Self { lines: Some(lines), ..Self::default() }
    }

    /// Returns true if the rows of a table were counted without choosing among them.
    pub(super) fn has_counted_all_rows(&self) -> bool {
        self.has_counted_lines() && self.filter.is_none()
    }

    pub(super) fn of_lines(
        table: &TraceTable,
        requests: &RequestTable,
        filter: Option<RowFilter>,
    ) -> Self {
        let titled = table.all_columns().filter(|column| !table.title(*column).is_empty());
        let names = ColumnNames::of(table);
        Self {
            has_titles: titled.count() > 1,
            time: names.all(&requests.time),
            filter,
            ignored_numbers: requests.ignored_numbers.map(|column| names.one(column)),
            ..Self::default()
        }
    }

    pub(super) fn of_columns(
        names: &ColumnNames,
        columns: &Columns,
        filter: Option<RowFilter>,
    ) -> Self {
        Self {
            time: names.all(&columns.time),
            values: names.all(&columns.values),
            calendar: columns.calendar.iter().map(|it| names.one(it.column)).collect(),
            droplets: columns.droplets.map(|column| names.one(column)),
            filter,
            ..Self::default()
        }
    }

    /// Says that the sum of the series may be too low. Such times are not left out, because a
    /// server that does not exist yet has empty cells too.
    pub(crate) fn describe_missing_numbers(&self) -> Option<String> {
        if self.missing_numbers == 0 {
            return None;
        }
        let cells = plural(self.missing_numbers, "cell");
        Some(format!(
            "counted {cells} without a number as 0, so the sum of the series may be too low"
        ))
    }

    /// Returns true if each line was counted as one request.
    pub(crate) fn has_counted_lines(&self) -> bool {
        self.values.is_empty()
    }
}

impl fmt::Display for TraceSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(LineCounts { requests, all }) = self.lines {
            let [requests, all] = [requests, all].map(group_digits);
            return write!(f, "Counted {requests} of {all} lines as requests");
        }
        match &self.values[..] {
            [] => f.write_str("Counted each line as one request")?,
            [value] => write!(f, "Read the requests from {value}")?,
            values => write!(f, "Added up the requests in {}", list(values))?,
        }
        if let Some(droplets) = &self.droplets {
            write!(f, " times {droplets}")?;
        }
        if let Some(filter) = self.filter {
            write!(f, " where {:?} is {:?}", filter.title, filter.cell)?;
        }
        if !self.time.is_empty() {
            write!(f, ", with the time from {}", list(&self.time))?;
        }
        if !self.calendar.is_empty() {
            write!(f, ". Left out as flags or parts of the time: {}", list(&self.calendar))?;
        }
        Ok(())
    }
}

/// The titles of all columns, which outlast the first rows of a table.
pub(super) struct ColumnNames(Vec<String>);

impl ColumnNames {
    pub fn of(table: &TraceTable) -> Self {
        Self(table.all_columns().map(|column| table.title(column)).collect())
    }

    fn all(&self, columns: &[usize]) -> Vec<String> {
        columns.iter().map(|column| self.one(*column)).collect()
    }

    fn one(&self, column: usize) -> String {
        match self.0.get(column) {
            Some(title) if !title.is_empty() => format!("{title:?}"),
            _ => format!("column {}", column + 1),
        }
    }
}

pub(super) fn list(names: &[String]) -> String {
    if names.len() > MAX_NAMES {
        return format!("{} and {} more", names[..MAX_NAMES].join(", "), names.len() - MAX_NAMES);
    }
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}
