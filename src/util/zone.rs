//! Reads the time zone after a time.

use jiff::tz::{Offset, TimeZone};

/// Abbreviations by their minutes east of UTC. Some have several meanings.
const ABBREVIATIONS: [(i32, &str); 23] = [
    (-600, "HST"),
    (-540, "AKST"),
    (-480, "PST AKDT"),
    (-420, "MST PDT"),
    (-360, "CST MDT"),
    (-300, "EST CDT"),
    (-240, "AST EDT"),
    (-180, "ADT BRT"),
    (0, "Z z UTC GMT WET"),
    (60, "CET BST WEST WAT IST"),
    (120, "CEST EET SAST IST"),
    (180, "EEST MSK EAT IDT"),
    (300, "PKT"),
    (330, "IST"),
    (420, "WIB"),
    (480, "CST HKT SGT AWST"),
    (540, "JST KST"),
    (570, "ACST"),
    (600, "AEST"),
    (630, "ACDT"),
    (660, "AEDT"),
    (720, "NZST"),
    (780, "NZDT"),
];

/// Returns the zones that the start of a text can mean, and the rest: `Z`, `-03`, `+01:00`,
/// `GMT+0100`, `UTC+1`, `CET` or `America/Chicago`.
pub fn split_zone(text: &str) -> (Vec<TimeZone>, &str) {
    let start = text.strip_prefix(' ').unwrap_or(text);
    if let Some((offset, rest)) = split_any_offset(start) {
        return (vec![offset.to_time_zone()], rest);
    }

    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"/_-+".contains(byte);
    let (name, rest) = start.split_at(start.bytes().take_while(is_in_name).count());
    let zones = zones_named(name);
    if zones.is_empty() { (zones, text) } else { (zones, rest) }
}

/// Returns the zone of a place, or all zones with an abbreviation.
fn zones_named(name: &str) -> Vec<TimeZone> {
    let is_place = name.contains('/') && name.starts_with(char::is_uppercase);
    if is_place {
        return TimeZone::get(name).into_iter().collect();
    }
    ABBREVIATIONS
        .iter()
        .filter(|(_, names)| names.split(' ').any(|known| known == name))
        .filter_map(|(minutes, _)| Offset::from_seconds(minutes * 60).ok())
        .map(Offset::to_time_zone)
        .collect()
}

/// Parses an offset with or without `GMT` or `UTC` before it.
fn split_any_offset(text: &str) -> Option<(Offset, &str)> {
    match text.split_at_checked(3) {
        Some(("GMT" | "UTC", offset)) => {
            split_offset(offset).or_else(|| split_short_offset(offset))
        }
        _ => split_offset(text),
    }
}

/// Parses `-03`, `+0100` or `+01:00` at the start of a text.
pub fn split_offset(text: &str) -> Option<(Offset, &str)> {
    let (hours, rest) = split_two_digits(text.strip_prefix(['+', '-'])?)?;
    split_minutes(text.starts_with('-'), hours, rest)
}

/// Parses `+1` or `-3:30`. This form is only safe after `UTC` or `GMT`, as it could be any number.
fn split_short_offset(text: &str) -> Option<(Offset, &str)> {
    let (hour, rest) = text.strip_prefix(['+', '-'])?.split_at_checked(1)?;
    if rest.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return None;
    }
    split_minutes(text.starts_with('-'), hour.parse().ok()?, rest)
}

fn split_minutes(is_west: bool, hours: i32, text: &str) -> Option<(Offset, &str)> {
    let (minutes, rest) =
        split_two_digits(text.strip_prefix(':').unwrap_or(text)).unwrap_or((0, text));
    if hours > 14 || minutes >= 60 || rest.starts_with(char::is_alphanumeric) {
        return None;
    }
    let offset = Offset::from_seconds(hours * 3600 + minutes * 60).ok()?;
    Some((if is_west { -offset } else { offset }, rest))
}

fn split_two_digits(text: &str) -> Option<(i32, &str)> {
    let (digits, rest) = text.split_at_checked(2)?;
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some((digits.parse().ok()?, rest))
}
