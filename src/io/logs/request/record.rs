//! Reads a request from a record in JSON. It visits the fields instead of building the document,
//! which would take ten times as long.

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::server::{Stamp, parse_exact_time};
use super::{Request, parse_duration_ms, split_request_line, unnamed};
use crate::io::logs::time::parse_unix;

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
    Method,
    Target,
    /// A target under a name that web servers use.
    ServerTarget,
    Status,
    /// A duration, with the milliseconds of its unit.
    Duration(f64),
    /// A duration without a unit: seconds for Caddy, and usually milliseconds for applications.
    PlainDuration,
    Agent,
    Address,
    ForwardedFor,
}

impl Field {
    fn named(name: &str, parent: Self) -> Option<Self> {
        let field = match name {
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
            "method" | "request_method" | "requestMethod" | "RequestMethod" => Self::Method,
            "path" | "url" | "requestUrl" => Self::Target,
            "uri" | "request_uri" | "RequestPath" => Self::ServerTarget,
            "status" | "statusCode" | "status_code" | "http_status" | "DownstreamStatus" => {
                Self::Status
            }
            "request_time" => Self::Duration(1e3),
            "responseTime" | "duration_ms" | "latency_ms" | "elapsed_ms" => Self::Duration(1.0),
            "Duration" => Self::Duration(1e-6),
            "duration" => Self::PlainDuration,
            "remote_addr" | "remote_ip" | "client_ip" | "remoteAddress" | "ClientHost" | "ip" => {
                Self::Address
            }
            _ => return None,
        };
        Some(field)
    }
}

/// Returns the record in a line. Docker and Compose write a time or a name before it.
pub(in crate::io::logs) fn find(line: &str) -> Option<&str> {
    if line.starts_with('{') {
        return Some(line);
    }
    if !line.ends_with('}') {
        return None;
    }
    let (before, record) = line.split_at(line.find("{\"")?);
    (!before.contains('"')).then_some(record)
}

pub(super) fn read(json: &str) -> Option<Request<'_>> {
    let mut request = Request::default();
    let reader = ValueReader { field: Field::Root, request: &mut request };
    // A long line is cut off, and the fields before the cut still count.
    let _ = reader.deserialize(&mut serde_json::Deserializer::from_str(json));

    if request.status.is_none() && request.method.is_some() && request.target.is_some() {
        return unnamed::add_status(request, json);
    }
    match request.status? {
        100..600 => Some(request),
        0 if request.target.is_some() => Some(request),
        0..100 if request.has_server_format => Some(request),
        _ => None,
    }
}

/// Looks up what a key means, given the kind of object that contains it.
struct NameReader(Field);

impl<'a> DeserializeSeed<'a> for NameReader {
    type Value = Option<Field>;

    fn deserialize<D: Deserializer<'a>>(self, input: D) -> Result<Self::Value, D::Error> {
        input.deserialize_str(self)
    }
}

impl Visitor<'_> for NameReader {
    type Value = Option<Field>;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        Ok(Field::named(name, self.0))
    }
}

/// Puts the value of a field into the request.
struct ValueReader<'r, 'a> {
    field: Field,
    request: &'r mut Request<'a>,
}

impl<'a> ValueReader<'_, 'a> {
    fn set_text(self, text: Cow<'a, str>) {
        let request = self.request;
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
            Field::Method => request.method = Some(text),
            Field::Target | Field::ServerTarget if request.target.is_none() => {
                request.has_server_format |= self.field == Field::ServerTarget;
                request.target = Some(text);
            }
            Field::Status if request.status.is_none() => request.status = text.parse().ok(),
            Field::Duration(_) | Field::PlainDuration => match text.parse() {
                Ok(number) => Self { field: self.field, request }.set_number(number),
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
            Field::Time => return self.set_text(number.to_string().into()),
            Field::Duration(unit_ms) => unit_ms,
            Field::PlainDuration if self.request.has_server_format => 1e3,
            Field::PlainDuration => 1.0,
            _ => return,
        };
        self.request.duration_ms = Some(number * unit_ms);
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
        if self.field == Field::Headers && self.request.agent.is_none() {
            // The log records headers, so the agent is empty unless `User-Agent` follows.
            self.request.agent = Some("".into());
        }
        while let Some(field) = fields.next_key_seed(NameReader(self.field))? {
            match field {
                Some(field) => {
                    fields.next_value_seed(ValueReader { field, request: self.request })?;
                }
                None => _ = fields.next_value::<IgnoredAny>()?,
            }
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
            self.request.status = number.try_into().ok();
        } else if self.field == Field::PlainDuration {
            // A whole number is in milliseconds, because seconds would have a fraction.
            self.request.duration_ms = Some(number as f64);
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
        Ok(())
    }
}
