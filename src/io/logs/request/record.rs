//! Reads a request from a record in JSON. It visits the fields instead of building the document,
//! which would take ten times as long.

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::direction::{direction_of_record, is_call_within_request};
use super::server::{Stamp, parse_exact_time};
use super::target::{TargetName, TargetSearch, strip_ending};
use super::{Request, parse_duration_ms, split_request_line, unnamed};
use crate::io::logs::Severity;
use crate::io::logs::time::parse_unix;
use crate::model::log_summary::{Direction, LineKind};

/// What a field of a record means.
#[derive(Clone, Copy, PartialEq)]
enum Field {
    /// The outermost object of the record.
    Root,
    /// An object with further fields.
    Group,
    /// An object, or a text such as `GET / HTTP/1.1`.
    Request,
    Headers,
    Time,
    Level,
    Message,
    /// An error, whose fields are those of a failed call that the request may have survived.
    Error,
    Status,
    /// A duration, with the milliseconds of its unit.
    Duration(f64),
    /// A duration without a unit: seconds for Caddy, and usually milliseconds for applications.
    PlainDuration,
    Agent,
    Address,
    ForwardedFor,
    /// Any other field. Its value can show that it is the method or the target.
    Other,
    /// A field in an object of unknown meaning, which can be the method or the target too.
    Nested,
}

/// The names that web servers have for the target.
const SERVER_TARGETS: [&str; 3] = ["uri", "request_uri", "RequestPath"];

impl Field {
    fn named(name: &str, parent: Self) -> Option<Self> {
        let field = match name {
            "msg" | "message" | "@m" | "@mt" if parent != Self::Headers => Self::Message,
            "event" if parent == Self::Root => Self::Message,
            "err" | "error" | "exception" => Self::Error,
            "level" | "Level" | "log.level" | "levelname" | "level_name" | "lvl" | "severity"
            | "@l"
                if parent != Self::Headers =>
            {
                Self::Level
            }
            _ if matches!(parent, Self::Other | Self::Nested | Self::Message) => Self::Nested,
            "User-Agent" | "user-agent" | "user_agent" | "userAgent" | "http_user_agent"
            | "request_User-Agent" | "agent" | "ua" => Self::Agent,
            "X-Forwarded-For"
            | "x-forwarded-for"
            | "x_forwarded_for"
            | "http_x_forwarded_for"
            | "request_X-Forwarded-For" => Self::ForwardedFor,
            // Visitors can send a header of any name.
            _ if parent == Self::Headers => return None,
            "ts" | "time" | "timestamp" | "@timestamp" | "time_local" | "time_iso8601"
                if parent == Self::Root =>
            {
                Self::Time
            }
            "req" | "res" | "response" | "http" | "httpRequest" => Self::Group,
            "request" => Self::Request,
            "headers" => Self::Headers,
            "status" | "statusCode" | "status_code" | "http_status" | "DownstreamStatus" => {
                Self::Status
            }
            "request_time" => Self::Duration(1e3),
            "responseTime" | "duration_ms" | "latency_ms" | "elapsed_ms" => Self::Duration(1.0),
            "Duration" => Self::Duration(1e-6),
            "duration" | "dur" => Self::PlainDuration,
            "remote_addr" | "remote_ip" | "client_ip" | "remoteAddress" | "ClientHost" | "ip" => {
                Self::Address
            }
            _ => Self::Other,
        };
        Some(field)
    }
}

/// Returns the record in a line. Docker and Compose write a time or a name before it.
pub(in crate::io::logs) fn find(line: &str) -> Option<&str> {
    match line.as_bytes() {
        [b'{', ..] => return Some(line),
        [.., b'}'] => {}
        _ => return None,
    }
    let (before, record) = line.split_at(line.find("{\"")?);
    (!before.contains('"')).then_some(record)
}

pub(super) fn read(json: &str) -> Option<Request<'_>> {
    complete(visit(json), json)
}

/// Returns the time of any record, and its request if it has one.
pub(super) fn read_with_time(json: &str) -> (Option<Stamp>, Option<Request<'_>>) {
    let record = visit(json);
    (record.request.stamp, complete(record, json))
}

fn visit(json: &str) -> Record<'_> {
    let mut record = Record::default();
    let reader = ValueReader { field: Field::Root, parent: "", name: "", record: &mut record };
    // A long line is cut off, and the fields before the cut still count.
    let _ = reader.deserialize(&mut serde_json::Deserializer::from_str(json));
    record
}

fn complete<'a>(record: Record<'a>, json: &str) -> Option<Request<'a>> {
    let Record { mut request, search, message, has_text, has_error, has_level, has_empty_status } =
        record;
    // A request that has ended without a status got no answer, as when pino logs "request aborted".
    if has_empty_status && request.duration_ms.is_some() && request.status.is_none() {
        request.status = Some(0);
    }
    let is_method_named = request.method.is_some() || search.is_method_named();
    let has_further_url = search.has_further_url();
    let mut name = TargetName::Usual;
    if request.target.is_none() {
        name = search.name();
        (request.method, request.target) = search.finish();
    }

    if request.status.is_none() && request.method.is_some() && request.target.is_some() {
        request.kind = if has_text { LineKind::Message } else { LineKind::Unnamed };
        unnamed::add_status(&mut request, json, has_error)?;
        // A message without a status only mentions its request.
        if request.status.is_none() && (has_text || !is_method_named || name != TargetName::Usual) {
            return None;
        }
        // Some loggers put all fields into an object, where the status still has its known name.
        if name != TargetName::Usual && request.status.is_some() && !request.may_be_report {
            request.kind = LineKind::Named;
        }
    } else if !has_valid_status(&request) {
        return None;
    }
    request.is_bare_record = !has_text && request.status.is_some();
    request.direction = if has_text && is_call_within_request(&request, name, has_further_url, json)
    {
        Direction::Outgoing
    } else {
        direction_of_record(&request, name, &message, json)
    };

    // A record of nothing but a response has no level, which saves the search for one.
    if request.status.is_some() && !has_level && !has_text && !has_error {
        request.level = Some(Severity::Info);
    }
    Some(request)
}

/// Returns true for an HTTP status, and for the numbers that servers log if there was no response.
fn has_valid_status(request: &Request) -> bool {
    match request.status {
        Some(100..600) => true,
        Some(0) if request.target.is_some() => true,
        Some(0..100) => request.has_server_format,
        _ => false,
    }
}

/// Recognises further names of a level, such as `LogLevel`, whose values only the patterns can judge.
fn may_name_level(name: &str) -> bool {
    ["level", "levelname", "severity"].iter().any(|word| strip_ending(name, word).is_some())
}

/// What the fields of a record have shown so far.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is read from the line on its own")]
struct Record<'a> {
    request: Request<'a>,
    search: TargetSearch<'a>,
    message: Cow<'a, str>,
    has_text: bool,
    has_error: bool,
    has_level: bool,
    /// Whether the field for the status is `null` or a dash.
    has_empty_status: bool,
}

impl Record<'_> {
    fn note_field(&mut self, field: Field, name: &str, parent: Field) {
        match field {
            Field::Other | Field::Nested => self.has_level |= may_name_level(name),
            Field::Error => self.has_error = true,
            Field::Message => self.has_text = true,
            // A program writes the remaining fields for each request, and always in the same order.
            _ if !matches!(parent, Field::Headers) => {
                self.has_level |= matches!(field, Field::Level);
                let shape = &mut self.request.shape;
                for byte in name.as_bytes() {
                    *shape = shape.wrapping_mul(31).wrapping_add(u16::from(*byte));
                }
            }
            _ => {}
        }
    }
}

/// Reads a key, and only copies it if it has escapes.
struct NameReader;

impl<'a> DeserializeSeed<'a> for NameReader {
    type Value = Cow<'a, str>;

    fn deserialize<D: Deserializer<'a>>(self, input: D) -> Result<Self::Value, D::Error> {
        input.deserialize_str(self)
    }
}

impl<'a> Visitor<'a> for NameReader {
    type Value = Cow<'a, str>;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_borrowed_str<E>(self, name: &'a str) -> Result<Self::Value, E> {
        Ok(name.into())
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        Ok(name.to_owned().into())
    }
}

/// Puts the value of a field into the record.
struct ValueReader<'r, 'a> {
    field: Field,
    /// The name of the object that has this field.
    parent: &'r str,
    name: &'r str,
    record: &'r mut Record<'a>,
}

impl<'a> ValueReader<'_, 'a> {
    fn set_text(self, text: Cow<'a, str>) {
        let Record { request, search, message, has_empty_status, .. } = &mut *self.record;
        match self.field {
            // Django logs a Python object such as `<socket …>` as `request`, not a request line.
            Field::Request if !text.starts_with('<') => {
                request.has_server_format = true;
                if let Some((method, target)) = split_request_line(&text) {
                    request.method = Some(method.to_owned().into());
                    request.target = Some(target.to_owned().into());
                }
            }
            Field::Time if request.stamp.is_none() => {
                let at = parse_exact_time(&text).or_else(|| parse_unix(&text));
                request.stamp = at.map(Stamp::Exact);
            }
            Field::Level if request.level.is_none() => request.level = Severity::of_field(&text),
            Field::Message => *message = text,
            Field::Other => {
                let is_target = search.add(self.parent, self.name, text, false);
                request.has_server_format |= is_target && SERVER_TARGETS.contains(&self.name);
            }
            Field::Nested => _ = search.add(self.parent, self.name, text, true),
            Field::Status if text == "-" => *has_empty_status = true,
            Field::Status if request.status.is_none() => request.status = text.parse().ok(),
            Field::Duration(_) | Field::PlainDuration => match text.parse() {
                Ok(number) => self.set_number(number),
                Err(_) => request.duration_ms = parse_duration_ms(&text),
            },
            Field::Agent => request.agent = Some(text),
            Field::Address => request.address = Some(text),
            Field::ForwardedFor => request.forwarded_for = Some(text),
            _ => {}
        }
    }

    fn set_number(self, number: f64) {
        let unit_ms = match self.field {
            Field::Time | Field::Level => return self.set_text(number.to_string().into()),
            Field::Duration(unit_ms) => unit_ms,
            Field::PlainDuration if self.record.request.has_server_format => 1e3,
            Field::PlainDuration => {
                self.record.request.is_unit_assumed = true;
                1.0
            }
            _ => return,
        };
        self.record.request.duration_ms = Some(number * unit_ms);
    }
}

impl<'a> DeserializeSeed<'a> for ValueReader<'_, 'a> {
    type Value = ();

    fn deserialize<D: Deserializer<'a>>(self, input: D) -> Result<(), D::Error> {
        input.deserialize_any(self)
    }
}

impl<'a> Visitor<'a> for ValueReader<'_, 'a> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_map<M: MapAccess<'a>>(self, mut fields: M) -> Result<(), M::Error> {
        if self.field == Field::Headers && self.record.request.agent.is_none() {
            // The log records headers, so the agent is empty unless `User-Agent` follows.
            self.record.request.agent = Some("".into());
        }
        let is_skipped = match self.field {
            Field::Other | Field::Nested => unnamed::is_from_visitor(self.name),
            field => field == Field::Error,
        };
        if is_skipped {
            return IgnoredAny.visit_map(fields).map(drop);
        }

        while let Some(name) = fields.next_key_seed(NameReader)? {
            let Some(field) = Field::named(&name, self.field) else {
                fields.next_value::<IgnoredAny>()?;
                continue;
            };
            self.record.note_field(field, &name, self.field);
            fields.next_value_seed(ValueReader {
                field,
                parent: self.name,
                name: &name,
                record: self.record,
            })?;
        }
        Ok(())
    }

    /// Reads the first item of a list, because Caddy writes each header as a list.
    fn visit_seq<S: SeqAccess<'a>>(self, mut items: S) -> Result<(), S::Error> {
        if matches!(self.field, Field::Agent | Field::ForwardedFor) {
            items.next_element_seed(self)?;
        }
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(())
    }

    fn visit_borrowed_str<E>(self, text: &'a str) -> Result<(), E> {
        self.set_text(text.into());
        Ok(())
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        self.set_text(text.to_owned().into());
        Ok(())
    }

    fn visit_u64<E>(self, number: u64) -> Result<(), E> {
        if self.field == Field::Status {
            self.record.request.status = number.try_into().ok();
        } else if self.field == Field::PlainDuration {
            // A whole number is in milliseconds, because seconds would have a fraction.
            self.record.request.duration_ms = Some(number as f64);
            self.record.request.is_unit_assumed = true;
        } else {
            self.set_number(number as f64);
        }
        Ok(())
    }

    fn visit_f64<E>(self, number: f64) -> Result<(), E> {
        self.set_number(number);
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.record.has_empty_status |= self.field == Field::Status;
        Ok(())
    }
}
