//! Tells from one line whether a program has served its request, or has sent it to another service.

use std::net::{IpAddr, SocketAddr};

use super::target::{TargetName, has_any};
use super::{METHODS, Request, find_target};
use crate::io::logs::Severity;
use crate::io::logs::formats::CALLS;
use crate::model::log_summary::{Direction, LineKind, Outcome};

/// Words with which a message describes a call.
const CALL_WORDS: [&str; 10] = [
    "call",
    "called",
    "calling",
    "downstream",
    "external",
    "outbound",
    "outgoing",
    "retry",
    "retrying",
    "upstream",
];

/// Parts of the names of durations.
const DURATION_WORDS: [&str; 4] = ["duration", "elapsed", "latency", "responseTime"];

/// Recognises a message about a call. Many loggers add the request that is being served to each message, so
/// that it seems to have the status of the call.
pub(super) fn is_call_within_request(
    request: &Request,
    name: TargetName,
    has_further_url: bool,
    json: &str,
) -> bool {
    if request.target.is_none() || request.duration_ms.is_some() {
        return false;
    }
    let is_suspect = has_further_url || (name == TargetName::Unusual && request.warns_of_failure());
    is_suspect && !has_any(json, &DURATION_WORDS) && find_target(json).is_none()
}

/// Returns the direction of a record. `name` is that of the field with its target.
pub(super) fn direction_of_record(
    request: &Request,
    name: TargetName,
    message: &str,
    json: &str,
) -> Direction {
    let has_whole_url = request.has_whole_url();
    if has_whole_url && request.kind != LineKind::Named {
        return Direction::Outgoing;
    }
    // Google's servers log the whole URL, and so do some formats of nginx.
    if request.has_client() {
        return Direction::Incoming;
    }

    if has_whole_url {
        // Hardly any server leaves out the method.
        let is_call = request.method.is_none() || describes_call(message);
        return if is_call { Direction::Outgoing } else { Direction::Unclear };
    }
    let is_usual = name == TargetName::Usual || request.has_server_format;
    if is_usual || find_target(message).is_some() {
        return Direction::Incoming;
    }

    match name {
        // Fastify ends its requests with a record that only has the response, under the name `res`.
        TargetName::Missing if json.contains(r#""res":"#) || find_target(json).is_some() => {
            Direction::Incoming
        }
        TargetName::Missing if describes_call(message) => Direction::Outgoing,
        TargetName::Missing => Direction::Unclear,
        _ if request.duration_ms.is_some() => Direction::Incoming,
        TargetName::OfClient => Direction::Outgoing,
        // The message of a failed request can blame a call.
        _ if describes_call(message) && request.outcome() != Outcome::Failed => Direction::Outgoing,
        TargetName::Usual | TargetName::Unusual => Direction::Unclear,
    }
}

/// Returns the direction of a line of text, which has this path.
pub(super) fn direction_of_text(line: &str, path: Option<&str>) -> Direction {
    if !line.contains("://") {
        return Direction::Incoming;
    }
    let Some((call_start, first_word)) = CALLS.first(line) else { return Direction::Incoming };
    // After a path, a call is only the reason why that request has failed.
    let follows_path = path.is_some_and(|path| line[..call_start].contains(path));
    // A server that logs whole URLs usually names its client.
    let is_address =
        |word: &str| word.parse::<IpAddr>().is_ok() || word.parse::<SocketAddr>().is_ok();
    // ASP.NET writes the protocol first, as no client does.
    let follows_protocol =
        line[..call_start].rsplit(' ').nth(1).is_some_and(|word| word.starts_with("HTTP/"));
    if follows_path || follows_protocol || line.split([' ', '=', '"']).any(is_address) {
        return Direction::Incoming;
    }

    let is_of_client = first_word.starts_with("http");
    let has_method = METHODS.contains(&first_word) || line.contains("method=");
    if is_of_client || !has_method || names_call(line) {
        Direction::Outgoing
    } else {
        Direction::Unclear
    }
}

/// Returns true if the words of a line say that it is about a call.
pub(super) fn names_call(line: &str) -> bool {
    line.contains("HTTP Request: ") || describes_call(line)
}

fn describes_call(message: &str) -> bool {
    // Paths and the names of fields stay whole, so that `/call` and `retry=0` do not match.
    let is_call_word = |word: &str| {
        let word = word.strip_prefix("msg=").unwrap_or(word);
        CALL_WORDS.iter().any(|known| word.eq_ignore_ascii_case(known))
    };
    message.split([' ', '"', ',', ':']).any(is_call_word)
}

impl Request<'_> {
    /// Returns true if a line with a whole URL warns of a failure, and is less complete than that of a server.
    pub(super) fn warns_of_call(&self) -> bool {
        self.direction == Direction::Unclear
            && self.warns_of_failure()
            && self.duration_ms.is_none()
            && self.has_whole_url()
    }

    /// Clients report a failed call as a warning, whereas a failed request is usually an error.
    fn warns_of_failure(&self) -> bool {
        self.level == Some(Severity::Warning) && self.outcome() == Outcome::Failed
    }

    pub(super) fn has_client(&self) -> bool {
        self.address.is_some() || self.agent.as_deref().is_some_and(|agent| !agent.is_empty())
    }
}
