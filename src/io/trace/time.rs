//! Reads the times of a column: dates as people and programs write them, seconds since 1970, days
//! as spreadsheets count them, or steps since the start of the file.

use std::cmp::Ordering;
use std::net::Ipv4Addr;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::{Offset, TimeZone};

use super::TraceZone;
use super::date::{is_date, parse_date};
use super::number::parse_any;
use super::options::DateOrder::{self, DayFirst, MonthFirst};
use super::options::{DATE_ORDER, TraceError, TraceOptions};
use super::title::{may_be_time, time_in};
use crate::model::cluster::quantile;

/// The day numbers that spreadsheets use for the years 2000 to 2099.
const SERIAL_DAYS: std::ops::Range<f64> = 36_526.0..73_051.0;

/// The day number that spreadsheets use for 1970-01-01.
const SERIAL_1970: f64 = 25_569.0;

const MINUTE_MS: f64 = 60_000.0;

/// The smallest step at which plain numbers are taken for seconds. Smaller ones may count rows.
const LEAST_SECONDS: f64 = 10.0;

/// The year 3000. Later times leave no room for calculations.
const END_MS: i64 = 32_503_680_000_000;

/// Returns true for a date and for a number of seconds since 1970.
pub fn is_time(cell: &str) -> bool {
    let is_unix_time = || parse_any(cell).is_some_and(|number| unix_ms(number).is_some());
    // 10.1.20.3 is not 10 January 2020 at three.
    (is_date(cell) || is_unix_time()) && cell.parse::<Ipv4Addr>().is_err()
}

/// Returns the day that a cell names, if it is a date as spreadsheets count them.
pub fn serial_day(cell: &str) -> Option<f64> {
    parse_any(cell).filter(|days| SERIAL_DAYS.contains(days))
}

/// Converts the days of a spreadsheet, which are in local time.
fn serial_time(cell: &str) -> Option<DateTime> {
    let seconds_since_1970 = round((serial_day(cell)? - SERIAL_1970) * 86_400.0);
    Some(Offset::UTC.to_datetime(Timestamp::from_second(seconds_since_1970).ok()?))
}

/// Returns each time that a cell can mean, in the zone in which it is written.
pub fn written_times(cell: &str) -> Vec<DateTime> {
    let dates = [DayFirst, MonthFirst].map(|order| Some(parse_date(cell, order)?.0));
    let numbers = [parse_any(cell).and_then(unix_ms).and_then(in_utc), serial_time(cell)];
    dates.into_iter().chain(numbers).flatten().collect()
}

fn in_utc(unix_ms: i64) -> Option<DateTime> {
    Some(Offset::UTC.to_datetime(Timestamp::from_millisecond(unix_ms).ok()?))
}

/// Converts seconds since 1970, or thousandths, millionths or billionths of them. Small numbers are
/// something else.
fn unix_ms(number: f64) -> Option<i64> {
    let units = [(1e8..1e11, 1e3), (1e11..1e14, 1.0), (1e14..1e17, 1e-3), (1e17..1e20, 1e-6)];
    units
        .into_iter()
        .find(|(range, _)| range.contains(&number))
        .map(|(_, factor)| round(number * factor))
}

/// How a column writes times.
#[derive(Debug, Clone, Copy, PartialEq)]
enum TimeFormat {
    Date(DateOrder),
    /// Seconds since 1970, or parts of them.
    Unix,
    /// Days as spreadsheets count them.
    Serial,
    /// Steps of this many milliseconds.
    Steps(f64),
    /// The times are not read. Each row is this many milliseconds after the previous one.
    Rows(f64),
}

/// Converts the times of a column to milliseconds since 1970.
#[derive(Debug, Clone)]
pub struct ClockFormat {
    format: TimeFormat,
    /// The zone of times that do not name one.
    zone: TimeZone,
    /// Whether the newest row comes first.
    is_descending: bool,
    /// Whether several rows can have the same time, because they belong to different series.
    has_series: bool,
    previous_ms: Option<i64>,
    /// The last date that was read, in the zone in which it is written.
    previous_date: Option<DateTime>,
    /// Whether any time did not name its zone.
    is_local: bool,
}

impl ClockFormat {
    /// Finds out how these times are written, with the numbers of their lines. `period` is the time
    /// in which the numbers count requests, if that is stated.
    pub fn detect(
        cells: &[(u64, &str)],
        title: &str,
        has_series: bool,
        period: Option<Duration>,
        options: &TraceOptions,
    ) -> Result<Self, TraceError> {
        let mut clock = Self {
            format: detect_format(cells, title, period, options)?,
            zone: options.time_zone.clone().unwrap_or(TimeZone::UTC),
            is_descending: false,
            has_series,
            previous_ms: None,
            previous_date: None,
            is_local: false,
        };

        // `read` remembers the previous time, so the first and the last time are read by copies.
        let first_ms = cells.first().and_then(|(_, cell)| clock.clone().read(cell));
        let last_ms = cells.last().and_then(|(_, cell)| clock.clone().read(cell));
        if let Some(first_ms) = first_ms {
            clock.is_descending = last_ms.is_none_or(|last_ms| last_ms < first_ms);
        }
        Ok(clock)
    }

    /// Returns what is known about the times that were read.
    pub fn trace_zone(&self, options: &TraceOptions) -> TraceZone {
        if matches!(self.format, TimeFormat::Steps(_) | TimeFormat::Rows(_)) {
            TraceZone::NoDates
        } else if self.is_local && options.time_zone.is_none() {
            TraceZone::Assumed
        } else {
            TraceZone::Known
        }
    }

    /// Converts the next time.
    pub fn read(&mut self, cell: &str) -> Option<i64> {
        let ms = match self.format {
            TimeFormat::Date(order) => {
                let (at, offset) = parse_date(cell, order)?;
                self.convert(at, offset)?
            }
            TimeFormat::Unix => parse_any(cell).and_then(unix_ms)?,
            TimeFormat::Serial => self.convert(serial_time(cell)?, None)?,
            TimeFormat::Steps(step_ms) => {
                let steps = parse_any(cell)?;
                round(steps * step_ms)
            }
            TimeFormat::Rows(step_ms) => self.previous_ms.unwrap_or_default() + round(step_ms),
        };

        self.previous_ms = Some(ms);
        (0..END_MS).contains(&ms).then_some(ms)
    }

    /// Returns the time that `read` has just returned as its cell has it, without parsing that again.
    pub fn as_written(&self, ms: i64) -> Option<DateTime> {
        if self.format == TimeFormat::Unix { in_utc(ms) } else { self.previous_date }
    }

    fn convert(&mut self, at: DateTime, offset: Option<Offset>) -> Option<i64> {
        self.previous_date = Some(at);
        match offset {
            Some(offset) => Some(offset.to_timestamp(at).ok()?.as_millisecond()),
            None => self.local(at),
        }
    }

    /// Converts a local time. When the clocks are set back, an hour repeats, and the previous row
    /// tells which one it is.
    fn local(&mut self, at: DateTime) -> Option<i64> {
        self.is_local = true;
        let time = self.zone.to_ambiguous_timestamp(at);
        let earlier = time.earlier().ok()?.as_millisecond();
        let later = time.later().ok()?.as_millisecond();

        let (first, second) = if self.is_descending { (later, earlier) } else { (earlier, later) };
        Some(if self.can_follow_previous_row(first) { first } else { second })
    }

    fn can_follow_previous_row(&self, ms: i64) -> bool {
        let Some(previous_ms) = self.previous_ms else { return true };
        match ms.cmp(&previous_ms) {
            Ordering::Less => self.is_descending,
            Ordering::Equal => self.has_series,
            Ordering::Greater => !self.is_descending,
        }
    }
}

fn detect_format(
    cells: &[(u64, &str)],
    title: &str,
    period: Option<Duration>,
    options: &TraceOptions,
) -> Result<TimeFormat, TraceError> {
    let are_mostly_dates = cells.iter().filter(|(_, cell)| is_date(cell)).count() * 2 > cells.len();
    if are_mostly_dates {
        let order = match options.date_order {
            Some(order) => order,
            None => date_order(cells)?,
        };
        return Ok(TimeFormat::Date(order));
    }

    let numbers: Vec<f64> = cells.iter().filter_map(|(_, cell)| parse_any(cell)).collect();
    if let Some(format) = absolute_format(&numbers) {
        return Ok(format);
    }
    if options.rows_are_minutes {
        return Ok(TimeFormat::Rows(MINUTE_MS));
    }
    relative_format(&numbers, title, period)
}

/// Finds out whether dates such as 01/02/2026 start with the day or the month.
fn date_order(cells: &[(u64, &str)]) -> Result<DateOrder, TraceError> {
    let day_first = valid_dates(cells, DayFirst);
    let month_first = valid_dates(cells, MonthFirst);
    if day_first == month_first {
        return Ok(DayFirst);
    }

    // In the wrong order, some dates are invalid, and consecutive days become months.
    if day_first.len() != month_first.len() {
        return Ok(if day_first.len() > month_first.len() { DayFirst } else { MonthFirst });
    }
    match days_spanned(&day_first).cmp(&days_spanned(&month_first)) {
        Ordering::Less => return Ok(DayFirst),
        Ordering::Greater => return Ok(MonthFirst),
        Ordering::Equal => {}
    }

    // Programs for the United States omit the zeros of both day and month, as in 1/2/2026.
    if cells.iter().any(|(_, cell)| matches!(cell.as_bytes(), [_, b'/', _, b'/', ..])) {
        return Ok(MonthFirst);
    }

    let (line, cell) = cells.iter().find(|(_, cell)| is_date(cell)).copied().unwrap_or_default();
    let if_day_first = day_first[0].strftime("%-d %B");
    let if_month_first = month_first[0].strftime("%-d %B");
    let problem = format!("{cell} can be {if_day_first} or {if_month_first}");
    Err(TraceError::at(line, problem).with_choices(DATE_ORDER))
}

fn valid_dates(cells: &[(u64, &str)], order: DateOrder) -> Vec<Date> {
    cells.iter().filter_map(|(_, cell)| parse_date(cell, order)).map(|(at, _)| at.date()).collect()
}

fn days_spanned(dates: &[Date]) -> i32 {
    match (dates.iter().min(), dates.iter().max()) {
        (Some(start), Some(end)) => (*end - *start).get_days(),
        _ => 0,
    }
}

/// Returns the format of numbers that stand for dates.
fn absolute_format(numbers: &[f64]) -> Option<TimeFormat> {
    if numbers.iter().take(2).any(|number| unix_ms(*number).is_some()) {
        return Some(TimeFormat::Unix);
    }

    // The days start again with each series.
    let small_steps = numbers.windows(2).filter(|pair| (pair[1] - pair[0]).abs() <= 1.0).count();
    let counts_days = small_steps > 0 && small_steps * 2 >= numbers.len();
    let has_fractions = numbers.iter().any(|number| number.fract() != 0.0);
    let are_spreadsheet_days = numbers.iter().all(|number| SERIAL_DAYS.contains(number));
    (are_spreadsheet_days && (has_fractions || counts_days)).then_some(TimeFormat::Serial)
}

/// Returns the format of a file without dates. Its time column has small `numbers`, or is missing.
/// `rate_period` is the time in the unit of the requests, such as a minute for "rpm".
fn relative_format(
    numbers: &[f64],
    title: &str,
    rate_period: Option<Duration>,
) -> Result<TimeFormat, TraceError> {
    let to_ms = |duration: Duration| duration.as_secs_f64() * 1e3;
    let unknown_step = || {
        TraceError::new(
            "the time between two rows is unknown. Add a column with dates, or one with a title \
             such as \"second\" or \"minute\" that counts them",
        )
    };
    if let Some(unit) = time_in(title) {
        return Ok(TimeFormat::Steps(to_ms(unit)));
    }

    // Requests per minute or hour have a row for each, but those per second can have any step.
    let row_ms = rate_period.map(to_ms).filter(|period_ms| *period_ms >= MINUTE_MS);
    if numbers.is_empty() {
        return row_ms.map(TimeFormat::Rows).ok_or_else(unknown_step);
    }

    let gaps = numbers.windows(2).map(|pair| (pair[1] - pair[0]).abs());
    let median_gap = quantile(gaps.filter(|gap| *gap > 0.0), 50);
    let has_large_steps = median_gap.is_none_or(|gap| gap >= LEAST_SECONDS);
    let is_per_second = rate_period == Some(Duration::from_secs(1));
    let may_number_rows = title.is_empty() && median_gap == Some(1.0);
    let may_be_seconds =
        has_large_steps || (is_per_second && !may_number_rows && has_direction(numbers));
    if may_be_seconds && may_be_time(title) {
        return Ok(TimeFormat::Steps(1e3));
    }
    if median_gap == Some(1.0) {
        return row_ms.map(TimeFormat::Steps).ok_or_else(unknown_step);
    }
    Err(unknown_step())
}

/// Returns true if numbers mostly rise or mostly fall, unlike response times.
fn has_direction(numbers: &[f64]) -> bool {
    let rises = numbers.windows(2).filter(|pair| pair[1] > pair[0]).count();
    let falls = numbers.windows(2).filter(|pair| pair[1] < pair[0]).count();
    rises.min(falls) * 2 <= rises.max(falls)
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "times outside of the valid range are rejected"
)]
fn round(number: f64) -> i64 {
    number.round() as i64
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Reads a column of local times in Berlin as minutes since the first one.
    fn minutes(cells: &[&str]) -> Vec<i64> {
        let options = TraceOptions {
            time_zone: TimeZone::get("Europe/Berlin").ok(),
            ..TraceOptions::default()
        };
        let cells: Vec<(u64, &str)> = (1..).zip(cells.iter().copied()).collect();
        let mut clock = ClockFormat::detect(&cells, "time", false, None, &options).unwrap();
        let times: Vec<i64> = cells.iter().map(|(_, cell)| clock.read(cell).unwrap()).collect();
        times.iter().map(|ms| (ms - times[0]) / 60_000).collect()
    }

    #[test]
    fn an_hour_that_repeats_is_read_twice() {
        let half_hours = [
            "2026-10-25 01:30",
            "2026-10-25 02:00",
            "2026-10-25 02:30",
            "2026-10-25 02:00",
            "2026-10-25 02:30",
            "2026-10-25 03:00",
        ];
        assert_eq!(minutes(&half_hours), [0, 30, 60, 90, 120, 150]);
        let mut newest_first = half_hours;
        newest_first.reverse();
        assert_eq!(minutes(&newest_first), [0, -30, -60, -90, -120, -150]);
    }

    #[test]
    fn the_order_of_day_and_month_follows_from_the_dates() {
        let order = |cells: &[&'static str]| {
            date_order(&(1..).zip(cells.iter().copied()).collect::<Vec<_>>())
        };
        assert_eq!(order(&["12/02/2026", "13/02/2026"]), Ok(DayFirst));
        assert_eq!(order(&["02/12/2026", "02/13/2026"]), Ok(MonthFirst));
        assert_eq!(order(&["01/02/2026", "02/02/2026"]), Ok(DayFirst));
        assert_eq!(order(&["3/2/2026 0:00", "3/2/2026 0:01"]), Ok(MonthFirst));
        assert_eq!(order(&["2026-02-01"]), Ok(DayFirst));
        assert_eq!(
            order(&["01/02/2026"]).unwrap_err().to_string(),
            "line 1: 01/02/2026 can be 1 February or 2 January"
        );
    }

    proptest! {
        #[test]
        fn any_text_is_a_date_or_not(text in "\\PC{0,20}", digits in "[0-9 :.,/T+-]{0,24}") {
            for text in [text, digits] {
                let mut clock =
                    ClockFormat::detect(&[(1, &text)], "", false, None, &TraceOptions::default()).ok();
                let ms = clock.as_mut().and_then(|clock| clock.read(&text));
                prop_assert!(ms.is_none_or(|ms| ms >= 0), "{}", text);
            }
        }
    }
}
