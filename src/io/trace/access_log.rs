//! Counts the requests in the access logs of nginx and Apache.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::time::Duration;

use jiff::Timestamp;

use super::options::TraceError;
use super::{Trace, TraceUnit, TraceZone};
use crate::model::cluster::Sample;

const MINUTE: Duration = Duration::from_secs(60);

/// After a longer silence, a part of the log is missing. Missing data is not zero.
const MAX_SILENT_MINUTES: i64 = 10;

/// Returns true for a log with a line for each request, which can be a JSON object.
pub fn is_access_log(head: &str) -> bool {
    let has_request = |line: &str| {
        ["\"request\"", "\"uri\"", "\"request_uri\""].iter().any(|key| line.contains(key))
    };
    let is_request =
        |line: &str| !line.starts_with('{') || line.contains("\"status\"") && has_request(line);
    head.lines().take(10).any(|line| is_request(line) && minute(line).is_some())
}

/// Returns the minute of a request. Its time is in brackets, such as
/// `[02/Mar/2026:13:05:00 +0100]`, or a string in JSON.
fn minute(line: &str) -> Option<i64> {
    let parse = |part: &str| {
        let time = part.split(']').next()?;
        Timestamp::strptime("%d/%b/%Y:%H:%M:%S %z", time).or_else(|_| time.parse()).ok()
    };
    let start = if line.starts_with('{') { '"' } else { '[' };
    line.split(start).skip(1).find_map(parse).map(|at| at.as_second().div_euclid(60))
}

/// Returns the requests in each minute. Lines without a time are no requests.
pub fn read(reader: impl Read) -> Result<Trace, TraceError> {
    let mut requests: BTreeMap<i64, u32> = BTreeMap::new();
    let mut reader = BufReader::new(reader);
    let mut line = Vec::new();
    while reader.read_until(b'\n', &mut line)? > 0 {
        if let Some(minute) = minute(&String::from_utf8_lossy(&line)) {
            *requests.entry(minute).or_default() += 1;
        }
        line.clear();
    }
    let mut samples = Vec::new();
    let mut next = None;
    for (minute, count) in requests {
        let silence =
            next.filter(|next| minute - next <= MAX_SILENT_MINUTES).unwrap_or(minute)..minute;
        for (minute, count) in silence.map(|minute| (minute, 0)).chain([(minute, count)]) {
            let at = Timestamp::from_second((minute + 1) * 60).unwrap_or_default();
            samples.push(Sample { at, value: f64::from(count) / MINUTE.as_secs_f64() });
        }
        next = Some(minute + 1);
    }
    Ok(Trace {
        samples,
        step: MINUTE,
        unit: TraceUnit::Per(MINUTE),
        is_unit_assumed: false,
        columns: 1,
        zone: TraceZone::Known,
    })
}
