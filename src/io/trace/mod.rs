//! Reads recorded traffic from the files that monitoring tools, spreadsheets and web servers write.
//!
//! `report` converts JSON to CSV. `table` finds the columns of a CSV file with the help of `title`,
//! `number`, `date` and `time`. `totals` leaves out running totals, and `calendar` the columns that
//! only describe the time. `kinds` says which columns may be added up, and `rows` converts the rows
//! to requests per second. `access_log`, with `log_counts`, and `request_table` count files that
//! have a line for each request. What remains ambiguous is an error that names the option to pass.

mod access_log;
#[cfg(test)]
mod agreement_tests;
mod binary;
mod calendar;
mod date;
mod encoding;
mod kinds;
mod log_counts;
mod number;
mod options;
#[cfg(test)]
mod program_tests;
mod report;
mod request_table;
mod rows;
mod source;
mod table;
mod time;
mod title;
mod totals;
mod zeros;

use std::borrow::Cow;
use std::fmt;
use std::io::Read;
use std::time::Duration;

use access_log::AccessLog;
use jiff::civil::Date;
use jiff::tz::Offset;
pub use options::{DateOrder, RequestUnit, TraceError, TraceOptions};
use serde::{Serialize, Serializer};
pub(crate) use source::TraceSource;
use table::Separators;

use crate::model::cluster::{Sample, elapsed, format_duration};
use crate::util::input::{LimitedReader, decode, read_head};
use crate::util::text::group_digits;

/// The largest CSV file, and the longest line. An access log can be larger, because it is only
/// counted.
const MAX_MIB: usize = 512;
const MAX_LINE_MIB: usize = 1;

#[derive(Debug, Clone, PartialEq)]
pub struct Trace {
    /// Requests per second, oldest first. Each is the mean since the previous one.
    pub samples: Vec<Sample>,
    /// The usual time between two samples.
    pub step: Duration,
    /// What the numbers in the file count.
    pub unit: TraceUnit,
    /// True if neither the file nor an option names the unit.
    pub is_unit_assumed: bool,
    /// How many columns were added up.
    pub columns: usize,
    /// Whether the file has dates, and whether their time zone is known.
    pub(crate) zone: TraceZone,
}

/// What the numbers in a file count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceUnit {
    /// Requests in this time.
    Per(Duration),
    /// Requests since the previous row.
    PerRow,
}

/// What is known about the times in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceZone {
    /// The time zone is known from the file or from an option.
    Known,
    /// The file has dates without a time zone, which are read as UTC.
    Assumed,
    /// The file has no dates, only the time since its start.
    NoDates,
}

/// Reads a file, and also returns which of its columns were used.
pub fn read(input: impl Read, options: &TraceOptions) -> Result<(Trace, TraceSource), TraceError> {
    let text = read_head(zeros::skip_zeros(decode(input)))?;
    let head = &text.head;
    binary::check_head(head)?;

    match AccessLog::find(head) {
        Some(log) if log.is_unmistakable() => log.read(text.reader, options),
        log if report::is_json(head) => read_json(text.reader, head, log, options),
        Some(log) if !is_csv(head, options) => log.read(text.reader, options),
        _ => read_csv(text.reader, head, options).map_err(|error| explain_refusal(error, head)),
    }
}

fn explain_refusal(error: TraceError, head: &str) -> TraceError {
    if !error.choices.is_empty() || Separators::find(head).has_data(head) {
        return error;
    }
    access_log::missing_times(head).or_else(|| access_log::unknown_format(head)).unwrap_or(error)
}

/// Returns true if a file that resembles a log is a table, even one that will be refused. A log can
/// pass for a table of one column, so a table without numbers needs titles or a row filter.
fn is_csv(head: &str, options: &TraceOptions) -> bool {
    Separators::find(head).has_data(head)
        || read_csv(head.as_bytes(), head, options)
            .is_ok_and(|(_, source)| source.has_titles || !source.has_counted_all_rows())
}

fn read_csv(
    input: impl Read,
    head: &str,
    options: &TraceOptions,
) -> Result<(Trace, TraceSource), TraceError> {
    let reader = LimitedReader::new(input, MAX_MIB, MAX_LINE_MIB);
    if report::is_goaccess(head) {
        let csv = report::goaccess_to_csv(reader)?;
        return rows::read(&*csv, Separators::CSV, "", options);
    }

    let leading_comments = head.lines().map_while(|line| line.strip_prefix('#'));
    let comment = leading_comments.last().unwrap_or_default();
    rows::read(reader, Separators::find(head), comment, options)
}

/// Reads JSON as a table, or else as a log, which can have any size and lines of other kinds.
fn read_json(
    mut input: impl Read,
    head: &str,
    log: Option<AccessLog>,
    options: &TraceOptions,
) -> Result<(Trace, TraceSource), TraceError> {
    let mut start = Vec::new();
    input.by_ref().take(report::MAX_JSON_BYTES + 1).read_to_end(&mut start)?;
    let table = read_json_table(&start, options);

    let Some(log) = log.filter(AccessLog::has_single_requests) else {
        return table;
    };
    match table {
        // Read as a table, every line has counted, even those that are not requests.
        Ok((_, as_table)) if as_table.has_counted_all_rows() => {
            let (trace, mut source) = log.read(&*start, options)?;
            source.ignored_numbers = as_table.ignored_numbers;
            Ok((trace, source))
        }
        // An error that an option can resolve is reported, rather than hidden by a guess.
        Err(error) if error.choices.is_empty() && !starts_as_report(head, options) => {
            log.read(start.chain(input), options)
        }
        table => table,
    }
}

fn starts_as_report(head: &str, options: &TraceOptions) -> bool {
    read_json_table(head.as_bytes(), options).is_ok_and(|(_, source)| !source.has_counted_lines())
}

fn read_json_table(
    json: &[u8],
    options: &TraceOptions,
) -> Result<(Trace, TraceSource), TraceError> {
    let csv = report::json_to_csv(json)?;
    let trace = rows::read(&*csv, Separators::CSV, "", options);
    // The line numbers of the converted text would not match the user's file.
    trace.map_err(|error| TraceError { line: None, ..error })
}

/// Returns the median of the times between samples. `None` if there are fewer than two.
pub(crate) fn usual_step(samples: &[Sample]) -> Option<Duration> {
    let mut steps: Vec<Duration> =
        samples.windows(2).map(|pair| elapsed(pair[0].at, pair[1].at)).collect();
    if steps.is_empty() {
        return None;
    }

    let middle = steps.len() / 2;
    let (_, median, _) = steps.select_nth_unstable(middle);
    if median.is_zero() { None } else { Some(*median) }
}

/// Returns the time from the timestamp of a row to the end of its period. Exports name hours and
/// days by their start, and shorter periods usually by their end.
fn time_to_period_end(step: Duration) -> Duration {
    if step >= Duration::from_secs(3600) { step } else { Duration::ZERO }
}

/// Says in one line how a file was understood.
impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let step = match unit_name(self.step) {
            Some("hour") => "an hour".to_owned(),
            Some(name) => format!("a {name}"),
            None => format!("every {}", format_duration(self.step)),
        };

        let count = self.samples.len();
        let rows = if count == 1 { "row" } else { "rows" };
        write!(f, "{} {rows}, one {step}, requests {}", group_digits(count), self.unit)?;
        if self.columns > 1 {
            write!(f, " in {} columns", self.columns)?;
        }
        match self.zone {
            TraceZone::Known => write!(f, ", {}, UTC", self.days()),
            TraceZone::Assumed => write!(f, ", {}, read as UTC", self.days()),
            TraceZone::NoDates => f.write_str(", without dates"),
        }
    }
}

impl Trace {
    /// Returns the first and the last day, such as `2 to 9 March 2026`.
    fn days(&self) -> String {
        let first = self.samples.first().map(|sample| self.date_in_file(sample));
        let last = self.samples.last().map(|sample| self.date_in_file(sample));
        let epoch = Date::constant(1970, 1, 1);
        format_days(first.unwrap_or(epoch), last.unwrap_or(epoch))
    }

    fn date_in_file(&self, sample: &Sample) -> Date {
        let at = sample.at.checked_sub(time_to_period_end(self.step)).unwrap_or_default();
        Offset::UTC.to_datetime(at).date()
    }
}

/// Formats a range of days without repeating the month or the year.
fn format_days(first: Date, last: Date) -> String {
    let end = last.strftime("%-d %B %Y");
    if first == last {
        return end.to_string();
    }

    let start_format = if first.year() != last.year() {
        "%-d %B %Y"
    } else if first.month() != last.month() {
        "%-d %B"
    } else {
        "%-d"
    };
    format!("{} to {end}", first.strftime(start_format))
}

impl fmt::Display for TraceUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PerRow => f.write_str("since the previous row"),
            Self::Per(time) => match unit_name(*time) {
                Some(name) => write!(f, "per {name}"),
                None => write!(f, "per {}", format_duration(*time)),
            },
        }
    }
}

impl Serialize for TraceUnit {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let name: Cow<str> = match self {
            Self::PerRow => "per_line".into(),
            Self::Per(time) => match unit_name(*time) {
                Some(name) => format!("per_{name}").into(),
                None => format!("per_{}_seconds", time.as_secs()).into(),
            },
        };
        serializer.serialize_str(&name)
    }
}

fn unit_name(time: Duration) -> Option<&'static str> {
    let names = [(1, "second"), (60, "minute"), (3600, "hour"), (86_400, "day")];
    names
        .into_iter()
        .find(|(seconds, _)| Duration::from_secs(*seconds) == time)
        .map(|(_, name)| name)
}
