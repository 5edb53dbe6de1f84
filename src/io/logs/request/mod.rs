//! Turns a line of an access log into a request, for the summary of the logs and for `backtest`.
//!
//! Web servers write millions of lines, so `server` and `record` read their text and their JSON
//! without patterns. All other lines are tried with the tables in `formats`.

mod record;
mod server;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use jiff::Timestamp;
use jiff::tz::Offset;
use server::Stamp;
pub(crate) use server::find_time_after;
pub(super) use server::read_stock_line;

use super::formats::{DURATIONS, STATUSES, TARGETS, without_colors};
use super::severity::wrapped_line;
use super::time::split_time;

/// Caddy logs a failed request a second time, with the cause.
const CADDY_ERROR: &str = "\"http.log.error";

/// What a line says about a request. Each text is as the visitor sent it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Request<'a> {
    pub method: Option<Cow<'a, str>>,
    /// The path with its query.
    pub target: Option<Cow<'a, str>>,
    /// Zero if the connection ended without a response.
    pub status: Option<u16>,
    pub duration_ms: Option<f64>,
    /// `None` if the format has no agent, and `-` or empty if the client sent none.
    pub agent: Option<Cow<'a, str>>,
    pub address: Option<Cow<'a, str>>,
    pub forwarded_for: Option<Cow<'a, str>>,
    /// Whether the format is that of a web server or proxy, and not of an application.
    pub has_server_format: bool,
    stamp: Option<Stamp>,
}

/// Returns the request that a line reports, or `None` for any other line.
pub(crate) fn read_request(line: &str) -> Option<Request<'_>> {
    let record = record::find(line);
    let known = match record {
        Some(json) if json.contains(CADDY_ERROR) => return None,
        Some(json) => record::read(json),
        None => server::read(line),
    };
    if let Some(request) = known {
        return Some(request);
    }

    if let Some(inner) = record.and_then(wrapped_line) {
        return read_request(inner.trim_end()).map(Request::into_owned);
    }
    match without_colors(line) {
        Cow::Borrowed(line) => read_by_patterns(line),
        Cow::Owned(line) => read_by_patterns(&line).map(Request::into_owned),
    }
}

/// Shortens a web server's line, whose address and time alone would fill a narrow screen.
pub(crate) fn abridge_request(line: &str) -> Option<String> {
    let request = match record::find(line) {
        Some(json) => record::read(json)?,
        None => server::read(line)?,
    };
    if !request.has_server_format || line.contains(CADDY_ERROR) {
        return None;
    }
    let duration = request.duration_ms.map(|ms| format!(" {ms:.0} ms")).unwrap_or_default();
    Some(format!("{} {} {}{duration}", request.method?, request.target?, request.status?))
}

fn read_by_patterns(line: &str) -> Option<Request<'_>> {
    let status = find_status(line);
    if status.is_none() && !is_nginx_without_status(line) {
        return None;
    }

    let (method, target) = find_target(line).unzip();
    Some(Request {
        method: method.map(Cow::from),
        target: target.map(Cow::from),
        status,
        duration_ms: DURATIONS.first(line).and_then(|(_, text)| parse_duration_ms(text)),
        ..Request::default()
    })
}

/// Recognises a request after a time in brackets. After a level, both are quoted by a message.
fn is_nginx_without_status(line: &str) -> bool {
    let Some((_, bracketed)) = line.split_once('[') else { return false };
    if bracketed.starts_with(char::is_alphabetic) || find_time_after('[', line).is_none() {
        return false;
    }
    let Some((method, target)) = find_target(line) else { return false };
    line.contains(&format!("\"{method} ")) || line.contains(&format!("{target} HTTP/"))
}

fn find_status(text: &str) -> Option<u16> {
    // Most messages have no number of three digits, which is much quicker to see.
    let mut numbers = text.as_bytes().split(|byte| !byte.is_ascii_digit());
    if !numbers.any(|digits| digits.len() == 3) {
        return None;
    }
    STATUSES.first(text)?.1.parse().ok()
}

/// Returns the method and the target that a text names.
pub(crate) fn find_target(text: &str) -> Option<(&str, &str)> {
    if !text.contains('/') {
        return None;
    }
    let found = TARGETS.find(text).next()?;
    Some((text.get(found.name("method")?.range())?, text.get(found.name("target")?.range())?))
}

/// Parses a number with a unit, such as `4.1 ms`.
fn parse_duration_ms(text: &str) -> Option<f64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    let unit_ms = match unit.trim_start() {
        "s" => 1e3,
        "ms" | "msecs" => 1.0,
        "µs" | "us" => 1e-3,
        "ns" => 1e-6,
        _ => return None,
    };
    Some(number.parse::<f64>().ok()? * unit_ms)
}

/// Returns the method and the target of `GET /cart HTTP/1.1`.
fn split_request_line(text: &str) -> Option<(&str, &str)> {
    let (method, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_uppercase).count());
    let rest = rest.strip_prefix(' ')?;
    if method.is_empty() {
        return None;
    }
    Some((method, rest.split_once(' ').map_or(rest, |(target, _)| target)))
}

impl Request<'_> {
    /// Returns the time of the line that this request is from. `zone` applies if it names none.
    pub fn time(&self, line: &str, now: Timestamp, zone: Offset) -> Option<Timestamp> {
        if let Some(stamp) = self.stamp {
            return stamp.in_zone(zone);
        }
        if let Some((at, _)) = split_time(line, now, zone) {
            return Some(at);
        }
        // In a format of one's own, nginx can have the time anywhere.
        find_time_after(if line.starts_with('{') { '"' } else { '[' }, line)
    }

    fn into_owned(self) -> Request<'static> {
        let own = |text: Option<Cow<str>>| text.map(|text| Cow::Owned(text.into_owned()));
        Request {
            method: own(self.method),
            target: own(self.target),
            status: self.status,
            duration_ms: self.duration_ms,
            agent: own(self.agent),
            address: own(self.address),
            forwarded_for: own(self.forwarded_for),
            has_server_format: self.has_server_format,
            stamp: self.stamp,
        }
    }
}
