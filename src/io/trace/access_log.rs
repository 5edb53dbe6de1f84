//! Counts the requests in an access log, whose lines `io::logs` reads.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

use super::binary::check_line;
use super::log_counts::LogCounts;
use super::options::{TraceError, TraceOptions};
use super::report::{is_json, is_one_request};
use super::source::LineCounts;
use super::{MAX_LINE_MIB, Trace, TraceSource, TraceUnit, TraceZone};
use crate::io::logs::{
    Request, SplitLines, find_target, find_time_after, mentions_time, read_request, split_time,
};
use crate::model::cluster::Sample;
use crate::model::log_summary::Layer;
use crate::util::input::LimitedReader;

const MINUTE: Duration = Duration::from_secs(60);

/// The longest gap that counts as zero traffic. A longer one means missing lines or a wrong date.
const MAX_SILENT_MINUTES: i64 = 7 * 24 * 60;

/// The most minutes that a log may cover, which is almost ten years.
const MAX_MINUTES: usize = 5_000_000;

/// A file in which lines have a time and a request.
pub struct AccessLog<'a> {
    first_request: Cow<'a, str>,
    /// The current time, which supplies the year for dates that lack one.
    now: Timestamp,
    /// Whether only the line with which a request starts has a time, as in the log of Rails.
    has_times_at_starts: bool,
}

/// The requests that have started and not ended yet. Each lends the latest time to one line without a time.
#[derive(Default)]
struct Starts {
    open: usize,
    latest: String,
}

impl Starts {
    /// Notes a line that reports no request, but may start one.
    fn add(&mut self, line: &str, now: Timestamp) {
        if find_target(line).is_some() && split_time(line, now, Offset::UTC).is_some() {
            self.open += 1;
            line.clone_into(&mut self.latest);
        }
    }

    /// Ends a request. Returns false if none has started.
    fn end(&mut self) -> bool {
        let has_started = self.open > 0;
        self.open = self.open.saturating_sub(1);
        has_started
    }

    fn time(&self, now: Timestamp, zone: Offset) -> Option<Timestamp> {
        split_time(&self.latest, now, zone).map(|(at, _)| at)
    }
}

impl<'a> AccessLog<'a> {
    pub fn find(head: &'a str) -> Option<Self> {
        let now = Timestamp::now();
        let mut split_lines = SplitLines::default();
        let mut starts = Starts::default();
        let mut after_start = None;
        for line in head.lines().filter_map(|line| split_lines.join("", line)) {
            let text = line.trim_ascii();
            match read_request(text) {
                Some(request) if request.time(text, now, Offset::UTC).is_some() => {
                    return Some(Self { first_request: line, now, has_times_at_starts: false });
                }
                _ if after_start.is_some() => {}
                Some(request) if is_end(&request) && starts.end() => after_start = Some(line),
                Some(_) => {}
                None => starts.add(text, now),
            }
        }
        Some(Self { first_request: after_start?, now, has_times_at_starts: true })
    }

    /// Returns true for the formats of web servers and proxies, and for records with a level. The lines
    /// of all others could also be the rows of a report.
    pub fn is_unmistakable(&self) -> bool {
        let line = &*self.first_request;
        if !line.starts_with('{') {
            let is_of_server = read_request(line).is_some_and(|it| it.has_server_format);
            return is_of_server || find_time_after('[', line).is_some();
        }
        // The row of a report has no level. Read as a table, pino's level would pass for 30 requests.
        if line.contains("\"level\":") && is_one_request(line) {
            return true;
        }
        if read_request(line).is_some_and(|it| it.may_be_report) {
            return false;
        }
        let has_uri = line.contains("\"uri\"") || line.contains("\"request_uri\"");
        line.contains("\"request\"") || (has_uri && find_time_after('"', line).is_some())
    }

    /// Returns true if the first request is no row of a report in JSON. A log can mix JSON and text.
    pub fn has_single_requests(&self) -> bool {
        let line = self.first_request.trim_start();
        let is_text = !line.starts_with(['{', '"']) && !is_json(line);
        is_text || is_one_request(line)
    }

    /// Returns the requests in each minute. Each counts once, even if it has several lines.
    pub fn read(
        &self,
        reader: impl Read,
        options: &TraceOptions,
    ) -> Result<(Trace, TraceSource), TraceError> {
        let mut reader = BufReader::new(LimitedReader::new(reader, usize::MAX, MAX_LINE_MIB));
        let mut counts = LogCounts::default();
        let mut starts = Starts::default();
        let mut lines = LineCounts::default();
        let mut split_lines = SplitLines::default();
        let mut bytes = Vec::new();
        while reader.read_until(b'\n', &mut bytes)? > 0 {
            // The strict conversion is several times quicker.
            let line = match str::from_utf8(&bytes) {
                Ok(line) => Cow::Borrowed(line),
                Err(_) => String::from_utf8_lossy(&bytes),
            };
            lines.all += 1;
            check_line(&line, lines.all as u64)?;
            if let Some(line) = split_lines.join("", &line) {
                self.count(line.trim_ascii(), &mut counts, &mut starts, options);
            }
            bytes.clear();
        }

        let Some(requests) = counts.into_requests() else {
            return Err(TraceError::new(
                "this log only names requests in its error messages, so it lacks those that have \
                 succeeded. Use an access log",
            ));
        };
        lines.requests = requests.minutes.total();
        let is_zone_known = requests.names_zone || options.time_zone.is_some();
        let zone = if is_zone_known { TraceZone::Known } else { TraceZone::Assumed };
        Ok((requests.minutes.into_trace(zone)?, TraceSource::of_log(lines)))
    }

    fn count(
        &self,
        line: &str,
        counts: &mut LogCounts,
        starts: &mut Starts,
        options: &TraceOptions,
    ) {
        let Some(request) = read_request(line) else {
            if self.has_times_at_starts {
                starts.add(line, self.now);
            }
            return;
        };

        let own_time = request.time(line, self.now, Offset::UTC);
        if own_time.is_none() && !(is_end(&request) && starts.end()) {
            return;
        }
        let time_in =
            |zone| request.time(line, self.now, zone).or_else(|| starts.time(self.now, zone));
        let Some(at) = own_time.or_else(|| starts.time(self.now, Offset::UTC)) else { return };
        let names_zone = || time_in(Offset::MAX) == Some(at);
        counts.add(&request, names_zone, |names_zone| {
            second_of(at, if names_zone { None } else { options.time_zone.as_ref() })
        });
    }
}

fn is_end(request: &Request) -> bool {
    request.status.is_some() && request.layer != Layer::Remark
}

/// Returns the second since 1970 of a time that was read as UTC, but may belong to another zone.
fn second_of(mut at: Timestamp, zone: Option<&TimeZone>) -> Option<i64> {
    if let Some(zone) = zone {
        at = zone.to_timestamp(Offset::UTC.to_datetime(at)).ok()?;
    }
    Some(at.as_second())
}

/// Returns an error if the lines that report requests have no time.
pub fn missing_times(head: &str) -> Option<TraceError> {
    let mut ends = head.lines().filter(|line| read_request(line).is_some_and(|it| is_end(&it)));
    if mentions_time(ends.next()?) {
        return None;
    }
    Some(TraceError::new(
        "the requests in this log have no date and time. Export it with the time of each line, for \
         example with \"docker logs -t\" or \"journalctl -o short-iso\"",
    ))
}

/// Returns an error if most lines name a request. A hint about columns or dates would mislead.
pub fn unknown_format(head: &str) -> Option<TraceError> {
    // AWS's load balancers log a whole URL, which `find_target` does not take for a target.
    let names_request = |line: &&str| find_target(line).is_some() || line.contains(" HTTP/");
    let requests = head.lines().filter(names_request).count();
    if requests * 2 <= head.lines().count() {
        return None;
    }
    Some(TraceError::new(
        "this looks like an access log, but its format is unknown. The known ones include those \
         of nginx, Apache, Caddy, Traefik and HAProxy. Convert it to the combined format, or to CSV \
         with the columns time and path, and times such as 2026-01-31T12:00:00Z",
    ))
}

/// The number of requests in each minute since 1970.
#[derive(Default)]
pub struct RequestCounts(BTreeMap<i64, u32>);

impl RequestCounts {
    pub fn add(&mut self, minute: i64) {
        *self.0.entry(minute).or_default() += 1;
    }

    pub fn total(&self) -> usize {
        self.0.values().map(|count| *count as usize).sum()
    }

    /// Keeps the higher count of each minute.
    pub fn raise_to(&mut self, other: &Self) {
        for (minute, count) in &other.0 {
            let own = self.0.entry(*minute).or_default();
            *own = (*own).max(*count);
        }
    }

    pub fn include(&mut self, other: &Self) {
        for (minute, count) in &other.0 {
            *self.0.entry(*minute).or_default() += count;
        }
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
