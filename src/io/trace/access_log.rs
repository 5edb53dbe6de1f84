//! Counts the requests in an access log. The standard formats of nginx, Apache and Caddy cannot be
//! anything else, and are read without patterns. All others are those of `io::logs`, whose lines
//! could also be the rows of a report.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Number;

use super::options::{TraceError, TraceOptions};
use super::{MAX_LINE_MIB, Trace, TraceUnit, TraceZone};
use crate::io::logs::request_time;
use crate::model::cluster::Sample;
use crate::util::input::LimitedReader;

const MINUTE: Duration = Duration::from_secs(60);

/// After more than a week of silence, a part of the log is missing, or a line has a wrong date.
const MAX_SILENT_MINUTES: i64 = 7 * 24 * 60;

/// Ten years.
const MAX_MINUTES: usize = 5_000_000;

/// A record of Caddy, which writes the time as a number.
#[derive(Deserialize)]
struct CaddyRecord {
    #[serde(rename = "ts")]
    time: Number,
    /// Reports also have numbers as times, but no object that describes a request.
    #[serde(rename = "request")]
    #[expect(clippy::zero_sized_map_values, reason = "a set would be read from a list")]
    _request: BTreeMap<String, IgnoredAny>,
}

/// Returns true for a log in a standard format, whose lines can be JSON objects.
pub fn is_standard(head: &str) -> bool {
    // A log in JSON may start with any number of other messages of the server.
    let lines_to_try = if head.starts_with('{') { usize::MAX } else { 10 };
    head.lines().take(lines_to_try).any(|line| request_minute(line).is_some())
}

/// Returns the minute since 1970 in which a request was logged. `None` for any other line.
fn request_minute(line: &str) -> Option<i64> {
    let second =
        if line.starts_with('{') { second_of_record(line) } else { find_second(line, '[') };
    Some(second?.div_euclid(60))
}

fn second_of_record(line: &str) -> Option<i64> {
    let request_keys = ["\"request\"", "\"uri\"", "\"request_uri\""];
    let is_request =
        line.contains("\"status\"") && request_keys.iter().any(|key| line.contains(key));
    if !is_request || is_repetition(line) {
        return None;
    }
    second_of_caddy(line).or_else(|| find_second(line, '"'))
}

/// Caddy logs a request that has failed twice.
fn is_repetition(line: &str) -> bool {
    line.contains("http.log.error")
}

fn second_of_caddy(line: &str) -> Option<i64> {
    const DIGITS_OF_SECONDS: usize = 10;

    if !line.contains("\"ts\"") {
        return None;
    }
    let record: CaddyRecord = serde_json::from_str(line).ok()?;
    // Milliseconds and nanoseconds start with the same digits.
    record.time.to_string().get(..DIGITS_OF_SECONDS)?.parse().ok()
}

/// Finds a time after this character, as in `[02/Mar/2026:13:05:00 +0100]` or in a string of JSON.
fn find_second(line: &str, start: char) -> Option<i64> {
    let parse = |part: &str| {
        let time = part.split(']').next()?;
        Timestamp::strptime("%d/%b/%Y:%H:%M:%S %z", time).or_else(|_| time.parse()).ok()
    };
    line.split(start).skip(1).find_map(parse).map(Timestamp::as_second)
}

/// Returns the requests in each minute. Lines without a time are no requests.
pub fn read_standard(reader: impl Read) -> Result<Trace, TraceError> {
    count_lines(reader, request_minute)?.into_trace(TraceZone::Known)
}

/// A log in another format.
pub struct OtherLog<'a> {
    pub first_request: &'a str,
    names_zone: bool,
    /// Completes dates without a year.
    now: Timestamp,
}

impl<'a> OtherLog<'a> {
    /// Returns `None` unless a line has a time and the status of a response.
    pub fn find(head: &'a str) -> Option<Self> {
        let now = Timestamp::now();
        let in_utc = |line| request_time(line, now, Offset::UTC);
        let first_request = head.lines().find(|line| in_utc(line).is_some())?;
        let names_zone = in_utc(first_request) == request_time(first_request, now, Offset::MAX);
        Some(Self { first_request, names_zone, now })
    }

    pub fn read(&self, reader: impl Read, options: &TraceOptions) -> Result<Trace, TraceError> {
        let zone = match &options.time_zone {
            Some(zone) if !self.names_zone => zone.clone(),
            _ => TimeZone::UTC,
        };
        let requests = count_lines(reader, |line| self.request_minute(line, &zone))?;

        let is_zone_known = self.names_zone || options.time_zone.is_some();
        requests.into_trace(if is_zone_known { TraceZone::Known } else { TraceZone::Assumed })
    }

    fn request_minute(&self, line: &str, zone: &TimeZone) -> Option<i64> {
        if is_repetition(line) {
            return None;
        }
        let as_utc = request_time(line.trim_end(), self.now, Offset::UTC)?;
        let at = zone.to_timestamp(Offset::UTC.to_datetime(as_utc)).ok()?;
        Some(at.as_second().div_euclid(60))
    }
}

fn count_lines(
    reader: impl Read,
    minute_of: impl Fn(&str) -> Option<i64>,
) -> Result<RequestCounts, TraceError> {
    let mut requests = RequestCounts::default();
    let mut reader = BufReader::new(LimitedReader::new(reader, usize::MAX, MAX_LINE_MIB));
    let mut line = Vec::new();
    while reader.read_until(b'\n', &mut line)? > 0 {
        if let Some(minute) = minute_of(&String::from_utf8_lossy(&line)) {
            requests.add(minute);
        }
        line.clear();
    }
    Ok(requests)
}

/// The number of requests in each minute since 1970.
#[derive(Default)]
pub struct RequestCounts(BTreeMap<i64, u32>);

impl RequestCounts {
    pub fn add(&mut self, minute: i64) {
        *self.0.entry(minute).or_default() += 1;
    }

    pub fn into_trace(self, zone: TraceZone) -> Result<Trace, TraceError> {
        Ok(Trace {
            samples: to_samples(self.0)?,
            step: MINUTE,
            unit: TraceUnit::Per(MINUTE),
            is_unit_assumed: false,
            columns: 1,
            zone,
        })
    }
}

/// Converts the counts by minute to rates. A minute without lines has no requests.
fn to_samples(requests: BTreeMap<i64, u32>) -> Result<Vec<Sample>, TraceError> {
    let mut samples = Vec::new();
    let mut expected_minute = None;
    for (minute, count) in requests {
        if let Some(expected) = expected_minute
            && minute - expected <= MAX_SILENT_MINUTES
        {
            samples.extend((expected..minute).map(|silent_minute| sample(silent_minute, 0)));
        }
        samples.push(sample(minute, count));
        expected_minute = Some(minute + 1);

        if samples.len() > MAX_MINUTES {
            return Err(TraceError::new("the log covers more than 5 million minutes"));
        }
    }
    Ok(samples)
}

fn sample(minute: i64, requests: u32) -> Sample {
    let end = Timestamp::from_second((minute + 1) * 60).unwrap_or_default();
    Sample { at: end, value: f64::from(requests) / MINUTE.as_secs_f64() }
}
