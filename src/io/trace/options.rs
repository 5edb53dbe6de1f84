//! What a file cannot say itself, and errors that name the option to pass.

use std::fmt;
use std::time::Duration;

use clap::{Args, ValueEnum};
use jiff::tz::TimeZone;
use serde::Deserialize;

use super::TraceUnit;

/// How to read a file that can be understood in several ways.
#[derive(Debug, Clone, Default, PartialEq, Args, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TraceOptions {
    /// What the numbers in the file count: requests per second, minute or hour, or since the
    /// previous row
    #[arg(long, value_enum, requires = "trace")]
    pub unit: Option<RequestUnit>,
    /// Time zone of times that do not name one, such as Europe/Berlin [default: UTC]
    #[arg(long, value_name = "NAME", requires = "trace", value_parser = parse_time_zone)]
    #[serde(with = "jiff::fmt::serde::tz::optional")]
    pub time_zone: Option<TimeZone>,
    /// What comes first in dates such as 01/02/2026
    #[arg(long, value_enum, requires = "trace")]
    pub date_order: Option<DateOrder>,
    /// What comes before the decimals in numbers such as 7.200
    #[arg(long, value_enum, requires = "trace")]
    pub decimal: Option<DecimalMark>,
    /// Whether each row without a date is a minute, and numbers without a unit count the requests
    /// since the previous row.
    #[arg(skip)]
    #[serde(skip)]
    pub rows_are_minutes: bool,
}

/// What the numbers in a file count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum RequestUnit {
    /// Requests per second.
    Second,
    /// Requests per minute.
    Minute,
    /// Requests per hour.
    Hour,
    /// Requests since the previous row.
    Row,
}

/// What comes first in a date such as 01/02/2026.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum DateOrder {
    /// The day: 1 February.
    DayFirst,
    /// The month: January 2.
    MonthFirst,
}

/// The character before the decimals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum DecimalMark {
    /// As in 7.2.
    Point,
    /// As in 7,2.
    Comma,
}

impl From<RequestUnit> for TraceUnit {
    fn from(unit: RequestUnit) -> Self {
        match unit {
            RequestUnit::Second => Self::Per(Duration::from_secs(1)),
            RequestUnit::Minute => Self::Per(Duration::from_secs(60)),
            RequestUnit::Hour => Self::Per(Duration::from_secs(3600)),
            RequestUnit::Row => Self::PerRow,
        }
    }
}

fn parse_time_zone(name: &str) -> Result<TimeZone, String> {
    TimeZone::get(name)
        .map_err(|_| "expected the name of a time zone, such as Europe/Berlin".to_owned())
}

/// The names of options with the values to choose from.
pub type TraceChoices = &'static [(&'static str, &'static str)];

pub(super) const UNIT: TraceChoices =
    &[("unit", "second"), ("unit", "minute"), ("unit", "hour"), ("unit", "row")];
pub(super) const TIME_ZONE: TraceChoices = &[("time_zone", "Europe/Berlin")];
pub(super) const DATE_ORDER: TraceChoices =
    &[("date_order", "day-first"), ("date_order", "month-first")];
pub(super) const DECIMAL: TraceChoices = &[("decimal", "point"), ("decimal", "comma")];

/// Why a file cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceError {
    /// The number of the line, from 1, if the file has lines.
    pub line: Option<u64>,
    /// What is wrong, and how to fix it if that takes no option.
    pub problem: String,
    /// The options that resolve the problem, if the file is ambiguous.
    pub choices: TraceChoices,
}

impl TraceError {
    pub(super) fn new(problem: impl Into<String>) -> Self {
        Self { line: None, problem: problem.into(), choices: &[] }
    }

    pub(super) fn at(line: u64, problem: impl Into<String>) -> Self {
        Self { line: (line > 0).then_some(line), ..Self::new(problem) }
    }

    pub(super) fn with_choices(self, choices: TraceChoices) -> Self {
        Self { choices, ..self }
    }

    /// Returns the message. `write` formats an option with a value as the user has to write it.
    pub fn explain(&self, write: impl Fn(&str, &str) -> String) -> String {
        let choices: Vec<String> =
            self.choices.iter().map(|(option, value)| write(option, value)).collect();
        if choices.is_empty() {
            self.to_string()
        } else {
            format!("{self}. Use {}", choices.join(" or "))
        }
    }
}

impl<E: std::error::Error> From<E> for TraceError {
    fn from(error: E) -> Self {
        Self::new(error.to_string())
    }
}

impl fmt::Display for TraceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line}: {}", self.problem),
            None => f.write_str(&self.problem),
        }
    }
}
