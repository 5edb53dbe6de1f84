//! Recognises the columns that tables for forecasting have beside the traffic: parts of the time, such
//! as the hour, and flags, such as `is_weekend`. Servers can have any name, so the cells decide.

use jiff::civil::DateTime;

use super::number::is_missing;
use super::table::{TraceRow, TraceTable};
use super::time::written_times;
use super::title::{mentions_any, start_alike};

/// The parts of a time, in the ways in which programs count them.
const PARTS: [fn(DateTime) -> i16; 13] = [
    DateTime::year,
    |at| i16::from(at.month() + 2) / 3,
    |at| at.month().into(),
    |at| at.date().iso_week_date().week().into(),
    DateTime::day_of_year,
    |at| at.day().into(),
    |at| at.weekday().to_monday_zero_offset().into(),
    |at| at.weekday().to_monday_one_offset().into(),
    |at| at.weekday().to_sunday_zero_offset().into(),
    |at| at.weekday().to_sunday_one_offset().into(),
    |at| at.hour().into(),
    |at| at.minute().into(),
    |at| at.second().into(),
];

/// Words that vouch for a column that never changes. A steady server can have 3 requests in March.
const CALENDAR_WORDS: &str = "quarter month week weekofyear day dayofyear dayofmonth dayofweek \
                              weekday dow hour minute second weekend holiday is flag";

/// A column that has only had parts of the time, or zeros and ones, so far.
#[derive(Debug, Clone)]
pub struct CalendarColumn {
    pub column: usize,
    pub may_be_flag: bool,
    /// The parts of the time that every cell has matched.
    parts: Vec<fn(DateTime) -> i16>,
}

impl CalendarColumn {
    /// Takes another row into account, with the times that it can mean. Returns false if the column
    /// counts something after all.
    pub fn fits(&mut self, row: &TraceRow, times: &[DateTime]) -> bool {
        let cell = row.cell(self.column);
        // A row without a time is a note, or the sum below the table.
        if is_missing(cell) || times.is_empty() {
            return true;
        }
        let Some(number) = whole_number(cell) else { return false };

        self.may_be_flag &= matches!(number, 0 | 1);
        self.parts.retain(|part| times.iter().any(|at| part(*at) == number));
        self.may_be_flag || !self.parts.is_empty()
    }
}

impl TraceTable<'_> {
    /// Removes the calendar columns from those that may be servers, unless none would remain.
    pub(super) fn take_calendar(
        &self,
        columns: &mut Vec<usize>,
        time: &[usize],
    ) -> Vec<CalendarColumn> {
        // Parsing a time takes longer than the rest of its row, so all columns share the result.
        let times: Vec<Vec<DateTime>> =
            self.rows.iter().map(|row| written_times(&row.time_cell(time))).collect();

        let mut calendar = Vec::new();
        let mut servers = Vec::new();
        for &column in &*columns {
            match self.as_calendar(column, &times) {
                Some(found) => calendar.push(found),
                None => servers.push(self.title(column)),
            }
        }
        if servers.is_empty() {
            return Vec::new();
        }

        // Beside `web-1`, the zeros and ones in `web-2` are the requests of a quiet server.
        calendar
            .retain(|it| !servers.iter().any(|server| start_alike(server, &self.title(it.column))));
        columns.retain(|column| !calendar.iter().any(|it| it.column == *column));
        calendar
    }

    fn as_calendar(&self, column: usize, times: &[Vec<DateTime>]) -> Option<CalendarColumn> {
        let mut found = CalendarColumn { column, may_be_flag: true, parts: PARTS.to_vec() };
        let rows = || self.rows.iter().zip(times);
        let mut dated = rows().filter(|(_, times)| !times.is_empty()).map(|(row, _)| row);
        let first = dated.find(|row| !is_missing(row.cell(column)))?.cell(column);
        if !rows().all(|(row, times)| found.fits(row, times)) {
            return None;
        }

        let is_year = whole_number(first).is_some_and(|number| number >= 1000);
        let changes = dated.any(|row| !is_missing(row.cell(column)) && row.cell(column) != first);
        let is_proven = changes || is_year || mentions_any(&self.title(column), CALENDAR_WORDS);
        is_proven.then_some(found)
    }
}

/// Parses a whole number, which a spreadsheet may write as `7.0` or `7,00`. `7.000` can be thousands.
fn whole_number(cell: &str) -> Option<i16> {
    match cell.split_once(['.', ',']) {
        Some((whole, "0" | "00")) => whole.parse().ok(),
        _ => cell.parse().ok(),
    }
}
