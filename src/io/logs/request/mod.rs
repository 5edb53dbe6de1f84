//! Turns a line of an access log into a request. `logs`, its summary and `backtest` all parse lines
//! with [`read_request`]. The last two then use `choose_requests` to decide which of those lines
//! count.
//!
//! Web servers write millions of lines, so `server` parses their text formats and `record` their
//! JSON without regular expressions. In JSON, `target` recognises the method and the path by their
//! values, and `unnamed` does the same for a status in a field that `record` does not know. All
//! other lines are tried with the tables in `formats`. `direction` recognises calls to other
//! services.

mod direction;
mod record;
mod server;
mod target;
#[cfg(test)]
mod tests;
mod unnamed;

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::LazyLock;

use direction::{direction_of_text, names_call};
use jiff::Timestamp;
use jiff::tz::Offset;
use memchr::memmem::Finder;
pub(super) use record::find as find_record;
use server::Stamp;
pub(crate) use server::find_time_after;
pub(super) use server::read_stock_line;

use super::formats::{
    DURATIONS, LEVEL_NAMES, LEVELS, NO_ANSWERS, SIZES_AT_END, STATUSES, TARGETS, URLS,
    without_colors,
};
use super::severity::{Severity, wrapped_line};
use super::time::split_time;
use crate::model::log_summary::{Direction, Layer, LineKind, Outcome, PathHash, RequestFacts};
use crate::util::text::split_at_byte;

pub(crate) const METHODS: [&str; 7] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];

/// How the names of Caddy's loggers for requests start.
const CADDY_LOGGER: &str = "\"http.";

/// The name of the logger with which Caddy logs a failed request a second time, with the cause.
const CADDY_ERROR: &str = "\"http.log.error";

/// The name of Caddy's access logger. It gives failed requests the level error, but no message.
const CADDY_ACCESS: &str = "http.log.access";

/// Marks the lines in which Caddy logs its own calls to the application, such as health checks.
const CADDY_HANDLER: &str = "\"http.handlers.";

/// What a line says about a request. Each text is as the visitor sent it.
#[derive(Debug, Default, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is read from the line on its own")]
pub(crate) struct Request<'a> {
    pub method: Option<Cow<'a, str>>,
    /// The path with its query.
    pub target: Option<Cow<'a, str>>,
    /// The HTTP status, or zero if the connection ended without a response.
    pub status: Option<u16>,
    pub duration_ms: Option<f64>,
    /// Whether the duration is a plain number, which was taken for milliseconds.
    is_unit_assumed: bool,
    /// The user agent. `None` if the format has none, and `-` or empty if the client sent none.
    pub agent: Option<Cow<'a, str>>,
    /// The client. Traefik logs the whole list of `X-Forwarded-For` here, with its commas.
    pub address: Option<Cow<'a, str>>,
    pub forwarded_for: Option<Cow<'a, str>>,
    /// Whether the format is that of a web server or proxy, and not of an application.
    pub has_server_format: bool,
    /// Whether the line looks like a custom nginx format. An application's line can look the same.
    pub has_custom_format: bool,
    /// Whether the line is a record without a known name for the status, as the row of a report is.
    pub may_be_report: bool,
    /// Whether the line is a record without a message, so that it can only be about its request.
    is_bare_record: bool,
    pub kind: LineKind,
    direction: Direction,
    /// Whether more than a whole URL shows that the line is a call.
    is_surely_call: bool,
    /// A hash of the layout of the line.
    shape: u16,
    /// The layer that the format suggests. The name of a log can tell more.
    pub layer: Layer,
    /// The level that the line states, if it has been read.
    level: Option<Severity>,
    stamp: Option<Stamp>,
}

/// Returns the request that a line reports, or `None` for any other line.
pub(crate) fn read_request(line: &str) -> Option<Request<'_>> {
    let record = record::find(line);
    let known = match record {
        Some(json) if is_message_of_caddy(json) => return None,
        Some(json) => record::read(json),
        None => server::read(line),
    };
    if let Some(request) = known {
        return Some(request.classify(line));
    }

    if let Some(inner) = record.and_then(wrapped_line) {
        return read_request(inner.trim_end()).map(Request::into_owned);
    }
    match without_colors(line) {
        Cow::Borrowed(line) => read_text(line),
        Cow::Owned(line) => read_text(&line).map(Request::into_owned),
    }
}

/// Returns the time of a line that is a record in JSON, and the request in its own fields. One reading for
/// both is several times quicker than the patterns. Returns `None` if the time has an unusual name or format.
pub(super) fn read_timed_record(line: &str) -> Option<(Timestamp, Option<Request<'_>>)> {
    if !line.starts_with('{') || is_message_of_caddy(line) {
        return None;
    }
    let (Some(Stamp::Exact(at)), request) = record::read_with_time(line) else { return None };
    Some((at, request.map(|request| request.classify(line))))
}

fn read_text(line: &str) -> Option<Request<'_>> {
    match read_by_patterns(line) {
        Some(request) => Some(request.classify(line).with_whole_url(line)),
        None => read_mention(line),
    }
}

/// Returns the request with which a plain message starts, as in `INFO GET /cart`. A warning or an error
/// only names the few requests that went wrong.
fn read_mention(line: &str) -> Option<Request<'_>> {
    if line.starts_with('{') {
        return None;
    }
    let (method, target) = find_target(line)?;
    let (level_at, _) = LEVELS.first(line)?;
    let before = line.get(level_at..line.find(method)?)?.trim_end();
    // After other words, as in `upstream call GET /prices`, it may be any request.
    let starts_message = !before.contains(' ') || before.ends_with(['-', ':', ']']);
    if !starts_message || Severity::stated_in(line) != Some(Severity::Info) {
        return None;
    }
    Some(Request {
        method: Some(method.into()),
        target: Some(target.into()),
        layer: Layer::Mention,
        level: Some(Severity::Info),
        ..Request::default()
    })
}

/// Shortens a web server's line, whose address and time alone would fill a narrow screen. The fields
/// with a fixed width come first, so that they form columns.
pub(crate) fn abridge_request(line: &str) -> Option<String> {
    let request = match record::find(line) {
        Some(json) => record::read(json)?,
        None => server::read(line)?,
    };
    if !request.has_server_format || is_message_of_caddy(line) || request.has_error_message(line) {
        return None;
    }
    let duration = request.duration_ms.map_or_default(|ms| format!(" {ms:>5.0} ms"));
    Some(format!("{:>3}{duration}  {} {}", request.status?, request.method?, request.target?))
}

fn is_message_of_caddy(json: &str) -> bool {
    static LOGGER: LazyLock<Finder> = LazyLock::new(|| Finder::new(CADDY_LOGGER));
    let starts_with = |start: usize, name: &str| json[start..].starts_with(name);
    LOGGER.find_iter(json.as_bytes()).any(|start| {
        starts_with(start, CADDY_ERROR)
            || (starts_with(start, CADDY_HANDLER) && json[..start].ends_with("\"logger\":"))
    })
}

fn read_by_patterns(line: &str) -> Option<Request<'_>> {
    let (status, row) = find_status_and_row(line).or_else(|| find_no_answer(line)).unzip();
    let has_custom_format = is_custom_format(line);
    if status.is_none() && !has_custom_format {
        return None;
    }

    let (method, target) = find_target(line).unzip();
    Some(Request {
        kind: if has_custom_format { LineKind::Access } else { LineKind::Named },
        direction: direction_of_text(line, target),
        method: method.map(Cow::from),
        target: target.map(Cow::from),
        status,
        duration_ms: DURATIONS.first(line).and_then(|(_, text)| parse_duration_ms(text)),
        has_custom_format,
        shape: row.map_or(0, |row| u16::from(row) + 1),
        ..Request::default()
    })
}

/// Returns the status 0 for a request that got no answer, with a row that no status has.
fn find_no_answer(line: &str) -> Option<(u16, u8)> {
    let is_unanswered = line.contains(" - - ms") && NO_ANSWERS.find(line).next().is_some();
    is_unanswered.then_some((0, u8::MAX))
}

/// Recognises a time in brackets with the fields of a request, in any order.
fn is_custom_format(line: &str) -> bool {
    if find_time_after('[', line).is_none() {
        return false;
    }
    if let Some((method, target)) = find_target(line)
        && (line.contains(&format!("\"{method} ")) || line.contains(&format!("{target} HTTP/")))
    {
        // A line with a log level is a message that merely quotes a request.
        return !line.split('[').nth(1).is_some_and(starts_with_level);
    }

    let fields = || line.split([' ', '\t', '|', ',', ';', '=', '"', '\'', '[', ']']);
    let is_method = |field: &str| METHODS.contains(&field);
    let is_path = |field: &str| field.starts_with('/');
    if fields().take_while(|field| !is_method(field) && !is_path(field)).any(is_level) {
        return false;
    }

    // A message such as "starting GET /cart" has no further fields.
    let has_address = fields().any(|field| field.parse::<IpAddr>().is_ok());
    if fields().any(is_method) {
        let follows_time = fields().filter(|field| !field.is_empty()).nth(1).is_some_and(is_method);
        return has_address
            || (follows_time && fields().any(is_path))
            || fields().any(|field| field.parse::<f64>().is_ok());
    }

    let has_status = fields().any(|field| matches!(field.parse(), Ok(100..600_u16)));
    let has_duration = fields().any(|field| field.contains('.') && field.parse::<f64>().is_ok());
    let other_fields = [has_address, fields().any(is_path), has_duration];
    has_status && other_fields.into_iter().filter(|is_there| *is_there).count() >= 2
}

/// Returns true if the text after a bracket starts like `error]` or `php:warn]`.
fn starts_with_level(text: &str) -> bool {
    text.split(['[', ']']).next().is_some_and(is_level)
}

/// Returns true for a log level, even with its module, as in `php:warn` and `production.ERROR:`.
fn is_level(field: &str) -> bool {
    let mut word = field.trim_end_matches([':', ' ']).rsplit(':').next().unwrap_or_default();
    // In lower case, this is a host such as `shop.info`.
    if let Some((_, end)) = word.rsplit_once('.')
        && end.starts_with(char::is_uppercase)
    {
        word = end;
    }
    let mut names = LEVEL_NAMES.iter().flat_map(|names| names.split('|')).chain(["TRACE"]);
    word.starts_with(char::is_alphabetic) && names.any(|name| name.eq_ignore_ascii_case(word))
}

fn find_status(text: &str) -> Option<u16> {
    find_status_and_row(text).map(|(status, _)| status)
}

/// Returns a status, and the row of `STATUSES` that has found it.
fn find_status_and_row(text: &str) -> Option<(u16, u8)> {
    // Most messages have no number of three digits, which is much quicker to see.
    let mut numbers = text.as_bytes().split(|byte| !byte.is_ascii_digit());
    if !numbers.any(|digits| digits.len() == 3) || ends_with_size(text) {
        return None;
    }
    let found = STATUSES.earliest(text)?;
    Some((found.text.parse().ok()?, found.row))
}

/// Recognises a line of Apache's `ssl_request_log`, which has no status.
pub(super) fn ends_with_size(line: &str) -> bool {
    line.contains(" TLSv") && SIZES_AT_END.find(line).next().is_some()
}

/// Recognises a number after the quoted request. It is a size, although some sizes pass for a status.
fn ends_with_number(line: &str) -> bool {
    let Some((_, end)) = line.rsplit_once("\" ") else { return false };
    end.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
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
    if method.is_empty() || rest.as_bytes().first() != Some(&b' ') {
        return None;
    }
    let rest = &rest[1..];
    Some((method, split_at_byte(rest, b' ').map_or(rest, |(target, _)| target)))
}

impl<'a> Request<'a> {
    /// Takes the whole URL in a text for its target. That comes last, because such a URL is no sign that the
    /// program has served the request.
    fn with_whole_url(mut self, line: &'a str) -> Self {
        if self.target.is_none()
            && line.contains("://")
            && let Some((_, url)) = URLS.first(line)
        {
            self.target = Some(url.into());
            self.is_surely_call &= names_call(line);
        }
        self
    }

    /// Completes what the fields alone do not say.
    fn classify(mut self, line: &str) -> Self {
        // A level before a record takes precedence over the one in it.
        if self.level.is_some() && !line.starts_with('{') {
            self.level = None;
        }
        if self.status.is_none() && ends_with_number(line) && !ends_with_size(line) {
            self.kind = LineKind::Guessed;
        }

        if self.has_server_format {
            let is_of_application =
                self.kind == LineKind::Message || self.direction != Direction::Incoming;
            self.layer = if is_of_application { Layer::Application } else { Layer::OtherServer };
        } else {
            self.level = self.stated_level(line);
            self.layer = if self.is_served(line) { Layer::Application } else { Layer::Remark };
        }
        if self.warns_of_call() {
            self.direction = Direction::Outgoing;
        }
        if self.direction == Direction::Outgoing {
            self.is_surely_call = !self.has_whole_url() || names_call(line);
        }
        self
    }

    /// Returns true if an application has served the request. An ordinary message can have a status too,
    /// such as an exit status or that of a call to another service.
    fn is_served(&self, line: &str) -> bool {
        if self.target.is_none() && self.duration_ms.is_none() {
            return false;
        }
        // Some applications log every request with a status of 400 or more as an error.
        let is_complete =
            self.target.is_some() && (self.duration_ms.is_some() || self.is_bare_record);
        is_complete
            || self.outcome().is_bad()
            || self.level.unwrap_or_else(|| Severity::of_words_before(self, line))
                != Severity::Error
    }

    pub fn outcome(&self) -> Outcome {
        Outcome::of_status(self.status)
    }

    fn has_whole_url(&self) -> bool {
        self.target.as_deref().is_some_and(target::is_whole_url)
    }

    pub fn path_hash(&self) -> Option<PathHash> {
        self.target.as_deref().map(PathHash::of)
    }

    /// Returns what decides whether the line counts, as far as it tells without its log and its cluster.
    pub fn facts(&self) -> RequestFacts {
        // A client warns of a call that has failed, and is silent about the others.
        let is_call = self.direction == Direction::Outgoing;
        let least = if is_call { Severity::Warning } else { Severity::Error };
        #[expect(clippy::cast_possible_truncation, reason = "seven digits are enough")]
        let duration_ms = self.duration_ms.map(|ms| ms as f32);
        let has_whole_url = self.has_whole_url();
        let url = if has_whole_url { self.target.as_deref() } else { None };
        let host = url.map(target::host_of);
        let has_inner_host = host.is_some_and(target::is_inner_host);
        let is_exception = self.status == Some(500);
        // nginx can pass on the name of its upstream, which an application then takes for its own.
        let calls_inner_host = has_inner_host && !is_exception;
        RequestFacts {
            layer: self.layer,
            outcome: self.outcome(),
            duration_ms,
            is_unit_assumed: self.is_unit_assumed,
            is_in_error_message: !self.has_server_format && self.level >= Some(least),
            is_in_warning: !self.has_server_format && self.level >= Some(Severity::Warning),
            has_path: self.target.is_some() && !has_whole_url,
            has_whole_url,
            host: host.map_or(0, target::hash_host),
            is_surely_call: self.is_surely_call || calls_inner_host,
            has_client: self.has_client(),
            may_be_own_failure: is_exception && !has_inner_host,
            may_be_start: self.status == Some(0),
            may_be_check: false,
            kind: self.kind,
            direction: self.direction,
            is_forwarded: false,
            path: None,
            shape: self.shape,
        }
    }

    pub(super) fn stated_level(&self, line: &str) -> Option<Severity> {
        self.level.or_else(|| Severity::stated_in(line))
    }

    /// Returns the time of the line that this request is from. `zone` applies if it names none.
    pub fn time(&self, line: &str, now: Timestamp, zone: Offset) -> Option<Timestamp> {
        if let Some(stamp) = self.stamp {
            return stamp.in_zone(zone);
        }
        if let Some((at, _)) = split_time(line, now, zone) {
            return Some(at);
        }
        // In a custom format, nginx can have the time anywhere.
        find_time_after(if line.starts_with('{') { '"' } else { '[' }, line)
    }

    /// Returns true if an application reports this request and its error in the same line.
    pub fn has_error_message(&self, line: &str) -> bool {
        // An application's record can have the same fields as that of a web server.
        let may_be_application = !self.has_server_format
            || record::find(line).is_some_and(|json| !json.contains(CADDY_ACCESS));
        may_be_application && self.stated_level(line) == Some(Severity::Error)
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
            has_custom_format: self.has_custom_format,
            may_be_report: self.may_be_report,
            is_bare_record: self.is_bare_record,
            kind: self.kind,
            is_unit_assumed: self.is_unit_assumed,
            direction: self.direction,
            is_surely_call: self.is_surely_call,
            shape: self.shape,
            layer: self.layer,
            level: self.level,
            stamp: self.stamp,
        }
    }
}
