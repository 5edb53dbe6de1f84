//! Reads the lines that have a time such as `[02/Mar/2026:13:05:00 +0100]`: the common and combined
//! formats of nginx, Apache and Traefik, and the format of `HAProxy`.

use std::borrow::Cow;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use memchr::{memchr, memchr_iter, memrchr};

use super::{
    Request, find_status, find_target, is_level, parse_duration_ms, split_request_line,
    starts_with_level,
};
use crate::model::log_summary::LineKind;
use crate::util::zone::split_offset;

const MONTHS: [&[u8; 3]; 12] = [
    b"Jan", b"Feb", b"Mar", b"Apr", b"May", b"Jun", b"Jul", b"Aug", b"Sep", b"Oct", b"Nov", b"Dec",
];

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Stamp {
    Exact(Timestamp),
    WithoutZone(DateTime),
}

impl Stamp {
    pub fn in_zone(self, zone: Offset) -> Option<Timestamp> {
        match self {
            Self::Exact(at) => Some(at),
            Self::WithoutZone(local) => zone.to_timestamp(local).ok(),
        }
    }
}

pub(super) fn read(line: &str) -> Option<Request<'_>> {
    let (before, stamp, after) = split_at_stamp(line).or_else(|| split_at_iso_time(line))?;
    let mut request = Request {
        has_server_format: true,
        kind: LineKind::Access,
        stamp: Some(stamp),
        ..Request::default()
    };

    if read_common(after, &mut request).is_some() {
        request.address = find_client(before).map(Cow::from);
        return Some(request);
    }
    if read_haproxy(before, after, &mut request).is_some() {
        return Some(request);
    }

    // Applications also write messages after such a time, but with a level or without a zone.
    let has_level = is_level(split_word(after).0.trim_matches(['[', ']']));
    if has_level || matches!(stamp, Stamp::WithoutZone(_)) {
        return None;
    }
    if let Some((quoted, rest)) = split_quoted(after)
        && let Some(target) = split_request_line(quoted)
    {
        request.set_target(Some(target));
        request.status = find_status(rest);
    } else {
        request.set_target(find_target(line));
        request.status = find_status(line);
    }
    Some(request)
}

/// Returns the client in the text before the time. It is an address, or a list such as `a, b`.
fn find_client(before: &str) -> Option<&str> {
    // Two fields for the user follow the client.
    let up_to_client = without_last_word(without_last_word(before));
    let mut prefix = without_last_word(up_to_client);
    while prefix.ends_with(',') {
        prefix = without_last_word(prefix);
    }
    let client = up_to_client[prefix.len()..].trim_ascii_start();
    if client.is_empty() { None } else { Some(client) }
}

fn without_last_word(text: &str) -> &str {
    let text = text.trim_ascii_end();
    let end = text.bytes().rposition(|byte| byte.is_ascii_whitespace()).unwrap_or(0);
    text[..end].trim_ascii_end()
}

/// Returns the time and the status of a line that starts exactly as in the stock format.
pub(in crate::io::logs) fn read_stock_line(line: &str) -> Option<(Timestamp, u16)> {
    let mut after_address = line.as_bytes();
    while let [b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F' | b'.' | b':', rest @ ..] = after_address {
        after_address = rest;
    }
    if after_address.len() == line.len() {
        return None;
    }
    let after_address = &line[line.len() - after_address.len()..];
    let (Stamp::Exact(at), rest) = split_stamp(after_address.strip_prefix(" - - [")?)? else {
        return None;
    };
    let (request_line, rest) = split_quoted(rest.strip_prefix("] ")?)?;
    let (status, _) = split_status(rest)?;
    let protocol = &request_line[memrchr(b' ', request_line.as_bytes())?..];
    protocol.starts_with(" HTTP/").then_some((at, status))
}

/// Finds a time with a zone after this character, as in brackets or in a string of JSON.
pub(crate) fn find_time_after(start: char, line: &str) -> Option<Timestamp> {
    line.split(start).skip(1).find_map(|part| parse_exact_time(part.split(']').next()?))
}

pub(super) fn parse_exact_time(text: &str) -> Option<Timestamp> {
    match split_stamp(text) {
        Some((Stamp::Exact(at), "")) => Some(at),
        _ if text.as_bytes().get(4) == Some(&b'-') => text.parse().ok(),
        _ => None,
    }
}

/// Returns the time in brackets, with the texts before and after it.
fn split_at_stamp(line: &str) -> Option<(&str, Stamp, &str)> {
    for start in memchr_iter(b'[', line.as_bytes()) {
        let inside = &line[start + 1..];
        if let Some((stamp, rest)) = split_stamp(inside) {
            return Some((&line[..start], stamp, rest.strip_prefix(']')?.trim_ascii_start()));
        }
        // What follows a level such as `[error]` is a message, which can quote anything.
        if starts_with_level(inside) {
            return None;
        }
    }
    None
}

/// Splits a line at an ISO time in brackets, if a request follows as in the common format.
fn split_at_iso_time(line: &str) -> Option<(&str, Stamp, &str)> {
    let (before, rest) = line.split_once(" [")?;
    let (time, after) = rest.split_once("] ")?;
    let (_, after_request) = split_quoted(after)?;
    split_status(after_request)?;
    Some((before, Stamp::Exact(parse_exact_time(time)?), after))
}

fn split_stamp(text: &str) -> Option<(Stamp, &str)> {
    let (stamp, rest) = text.split_at_checked("02/Mar/2026:13:05:00".len())?;
    let bytes = stamp.as_bytes();
    let separators = [bytes[2], bytes[6], bytes[11], bytes[14], bytes[17]];
    if !matches!(&separators, b"//:::" | b"// ::") {
        return None;
    }

    let pair = |start: usize| match (bytes[start], bytes[start + 1]) {
        (tens @ b'0'..=b'9', ones @ b'0'..=b'9') => {
            Some(((tens - b'0') * 10 + (ones - b'0')).cast_signed())
        }
        _ => None,
    };
    let month_name = [bytes[3], bytes[4], bytes[5]];
    let month = i8::try_from(MONTHS.iter().position(|name| **name == month_name)?).ok()? + 1;
    let year = i16::from(pair(7)?) * 100 + i16::from(pair(9)?);
    let local = DateTime::new(year, month, pair(0)?, pair(12)?, pair(15)?, pair(18)?, 0).ok()?;

    // Nearly all droplets use UTC, and parsing that offset would take longer than the rest.
    if let [b' ', b'+', b'0', b'0', b'0', b'0', b']', ..] = rest.as_bytes() {
        return Some((Stamp::Exact(Offset::UTC.to_timestamp(local).ok()?), &rest[6..]));
    }
    if let Some((zone, rest)) = rest.strip_prefix(' ').and_then(split_offset) {
        return Some((Stamp::Exact(zone.to_timestamp(local).ok()?), rest));
    }
    let after_fraction = rest.trim_start_matches(|c: char| c == '.' || c.is_ascii_digit());
    Some((Stamp::WithoutZone(local), after_fraction))
}

/// Reads `"GET / HTTP/1.1" 200 512 "referrer" "agent"`, and what people commonly add to that.
fn read_common<'a>(text: &'a str, request: &mut Request<'a>) -> Option<()> {
    let (request_line, rest) = split_quoted(text)?;
    let (status, mut rest) = split_status(rest).or_else(|| split_no_answer(rest))?;
    request.set_target(split_request_line(request_line));
    request.status = Some(status);

    let mut quoted_fields = 0;
    while !rest.is_empty() {
        if let Some((field, after)) = split_quoted(rest) {
            quoted_fields += 1;
            match quoted_fields {
                2 => request.agent = Some(field.into()),
                3 => request.forwarded_for = Some(field.into()),
                _ => {}
            }
            rest = after;
        } else {
            let (word, after) = split_word(rest);
            if request.duration_ms.is_none() {
                request.duration_ms = duration_of_word_ms(word);
            }
            rest = after;
        }
    }
    Some(())
}

/// Parses a word as a duration. A whole number without a unit is refused, since it could be a size.
fn duration_of_word_ms(word: &str) -> Option<f64> {
    /// The longest duration that is believed. A larger number is a Unix time.
    const MAX_SECONDS: f64 = 1e6;

    if word.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let value = match word.split_once('=') {
        Some(("rt" | "request_time" | "duration", value)) => value.trim_matches('"'),
        Some(_) => return None,
        None => word,
    };
    // nginx writes seconds with three decimals, and the ratio of compression with two.
    let has_milliseconds = value.split_once('.').is_some_and(|(_, decimals)| decimals.len() >= 3);
    match value.parse::<f64>() {
        Ok(seconds @ 0.0..MAX_SECONDS) if has_milliseconds => Some(seconds * 1e3),
        _ => parse_duration_ms(value),
    }
}

/// Reads `front shop/app1 0/0/1/9/10 200 210 - - ---- 1/1/0/0/0 0/0 "GET / HTTP/1.1"`.
fn read_haproxy<'a>(before: &'a str, after: &'a str, request: &mut Request<'a>) -> Option<()> {
    let mut words = after.split_ascii_whitespace();
    let timers = words.nth(2)?;
    let total_ms = timers.split('/').nth(4)?.parse::<u32>().ok()?;
    let status = match words.next()? {
        "-1" => 0,
        word => split_status(word)?.0,
    };

    request.status = Some(status);
    request.duration_ms = Some(total_ms.into());
    request.set_target(after.split_once('"').and_then(|(_, text)| split_request_line(text)));
    request.address = before.split_ascii_whitespace().next_back().map(Cow::from);
    // Only the time that syslog adds has a zone.
    if let Some(at) = parse_exact_time(split_word(before).0) {
        request.stamp = Some(Stamp::Exact(at));
    }
    Some(())
}

/// Splits a text after the quoted field at its start. Apache writes a quote in it as `\"`.
fn split_quoted(text: &str) -> Option<(&str, &str)> {
    let [b'"', ..] = text.as_bytes() else { return None };
    let mut end = 0;
    loop {
        end += 1 + memchr(b'"', &text.as_bytes()[end + 1..])?;
        let mut before = &text.as_bytes()[..end];
        while let [rest @ .., b'\\', b'\\'] = before {
            before = rest;
        }
        if before.last() != Some(&b'\\') {
            return Some((&text[1..end], text[end + 1..].trim_ascii_start()));
        }
    }
}

fn split_status(text: &str) -> Option<(u16, &str)> {
    let (word, rest) = split_word(text);
    let [hundreds @ b'0'..=b'5', tens @ b'0'..=b'9', ones @ b'0'..=b'9'] = *word.as_bytes() else {
        return None;
    };
    let digit = |byte: u8| u16::from(byte - b'0');
    Some((digit(hundreds) * 100 + digit(tens) * 10 + digit(ones), rest))
}

/// Reads the dashes that morgan writes for the status and the size of a response that was never sent.
fn split_no_answer(text: &str) -> Option<(u16, &str)> {
    let rest = text.strip_prefix("- -")?.trim_ascii();
    (rest.is_empty() || rest.starts_with('"')).then_some((0, rest))
}

fn split_word(text: &str) -> (&str, &str) {
    let end = text.bytes().position(|byte| byte.is_ascii_whitespace()).unwrap_or(text.len());
    (&text[..end], text[end..].trim_ascii_start())
}

impl<'a> Request<'a> {
    fn set_target(&mut self, method_and_target: Option<(&'a str, &'a str)>) {
        if let Some((method, target)) = method_and_target {
            self.method = Some(method.into());
            self.target = Some(target.into());
        }
    }
}
