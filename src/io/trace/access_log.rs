//! Counts the requests in an access log, whose lines `io::logs` reads.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::Offset;

use super::options::{TraceError, TraceOptions};
use super::source::LineCounts;
use super::{MAX_LINE_MIB, Trace, TraceSource, TraceUnit, TraceZone};
use crate::io::logs::{find_target, find_time_after, read_request};
use crate::model::cluster::Sample;
use crate::util::input::LimitedReader;

const MINUTE: Duration = Duration::from_secs(60);

/// After more than a week of silence, a part of the log is missing, or a line has a wrong date.
const MAX_SILENT_MINUTES: i64 = 7 * 24 * 60;

/// Ten years.
const MAX_MINUTES: usize = 5_000_000;

/// A file in which lines have a time and a request.
pub struct AccessLog<'a> {
    pub first_request: &'a str,
    names_zone: bool,
    /// Completes dates without a year.
    now: Timestamp,
}

impl<'a> AccessLog<'a> {
    pub fn find(head: &'a str) -> Option<Self> {
        let now = Timestamp::now();
        let in_utc = |line| request_time(line, now, Offset::UTC);
        let first_request = head.lines().find(|line| in_utc(line).is_some())?;
        let names_zone = in_utc(first_request) == request_time(first_request, now, Offset::MAX);
        Some(Self { first_request, names_zone, now })
    }

    /// Returns true for the formats of web servers and proxies. The lines of all others could also
    /// be the rows of a report.
    pub fn is_unmistakable(&self) -> bool {
        let line = self.first_request;
        if !line.starts_with('{') {
            let is_of_server = read_request(line).is_some_and(|it| it.has_server_format);
            return is_of_server || find_time_after('[', line).is_some();
        }
        let has_uri = line.contains("\"uri\"") || line.contains("\"request_uri\"");
        line.contains("\"request\"") || (has_uri && find_time_after('"', line).is_some())
    }

    /// Returns the requests in each minute.
    pub fn read(
        &self,
        reader: impl Read,
        options: &TraceOptions,
    ) -> Result<(Trace, TraceSource), TraceError> {
        let mut reader = BufReader::new(LimitedReader::new(reader, usize::MAX, MAX_LINE_MIB));
        let mut requests = RequestCounts::default();
        let mut lines = LineCounts::default();
        let mut bytes = Vec::new();
        while reader.read_until(b'\n', &mut bytes)? > 0 {
            // The strict conversion is several times quicker.
            let line = match str::from_utf8(&bytes) {
                Ok(line) => Cow::Borrowed(line),
                Err(_) => String::from_utf8_lossy(&bytes),
            };
            lines.all += 1;
            if let Some(minute) = self.request_minute(&line, options) {
                lines.requests += 1;
                requests.add(minute);
            }
            bytes.clear();
        }

        let is_zone_known = self.names_zone || options.time_zone.is_some();
        let zone = if is_zone_known { TraceZone::Known } else { TraceZone::Assumed };
        Ok((requests.into_trace(zone)?, TraceSource::of_log(lines)))
    }

    /// Returns the minute since 1970 in which a request was logged. `None` for any other line.
    fn request_minute(&self, line: &str, options: &TraceOptions) -> Option<i64> {
        let mut at = request_time(line, self.now, Offset::UTC)?;
        if let Some(zone) = &options.time_zone
            && !self.names_zone
        {
            at = zone.to_timestamp(Offset::UTC.to_datetime(at)).ok()?;
        }
        Some(at.as_second().div_euclid(60))
    }
}

fn request_time(line: &str, now: Timestamp, zone: Offset) -> Option<Timestamp> {
    let line = line.trim_ascii();
    read_request(line)?.time(line, now, zone)
}

/// Returns an error if most lines name a request. A hint about columns or dates would mislead.
pub fn unknown_format(head: &str) -> Option<TraceError> {
    let requests = head.lines().filter(|line| find_target(line).is_some()).count();
    if requests * 2 <= head.lines().count() {
        return None;
    }
    Some(TraceError::new(
        "this looks like an access log, but its format is unknown. Convert it to the combined \
         format, or to CSV with the columns time and path, and times such as 2026-01-31T12:00:00Z",
    ))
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
