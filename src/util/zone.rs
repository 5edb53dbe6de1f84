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
    let after_name = start.strip_prefix("GMT").or_else(|| start.strip_prefix("UTC"));
    if let Some((offset, rest)) =
        split_offset(after_name.unwrap_or(start)).or_else(|| split_short_offset(after_name?))
    {
        return (vec![offset.to_time_zone()], rest);
    }
    let (name, rest) = start.split_at(
        start.bytes().take_while(|c| c.is_ascii_alphanumeric() || b"/_-+".contains(c)).count(),
    );
    let known =
        ABBREVIATIONS.iter().filter(|(_, names)| names.split(' ').any(|known| known == name));
    let fixed = known
        .filter_map(|(minutes, _)| Some(Offset::from_seconds(minutes * 60).ok()?.to_time_zone()));
    let is_place = name.contains('/') && name.starts_with(char::is_uppercase);
    let zones: Vec<TimeZone> =
        if is_place { TimeZone::get(name).into_iter().collect() } else { fixed.collect() };
    if zones.is_empty() { (zones, text) } else { (zones, rest) }
}

/// Parses `-03`, `+0100` or `+01:00` at the start of a text.
pub fn split_offset(text: &str) -> Option<(Offset, &str)> {
    let (hours, rest) = split_two_digits(text.strip_prefix(['+', '-'])?)?;
    split_minutes(text.starts_with('-'), hours, rest)
}

/// Parses `+1` or `-3:30`. Only the name of a zone before it tells it from other numbers.
fn split_short_offset(text: &str) -> Option<(Offset, &str)> {
    let (hour, rest) = text.strip_prefix(['+', '-'])?.split_at_checked(1)?;
    let is_short = !rest.starts_with(|c: char| c.is_ascii_digit() || c == '.');
    split_minutes(text.starts_with('-'), hour.parse().ok().filter(|_| is_short)?, rest)
}

fn split_minutes(is_west: bool, hours: i32, text: &str) -> Option<(Offset, &str)> {
    let (minutes, rest) =
        split_two_digits(text.strip_prefix(':').unwrap_or(text)).unwrap_or((0, text));
    let offset = Offset::from_seconds(hours * 3600 + minutes * 60).ok()?;
    let is_valid = hours <= 14 && minutes < 60 && !rest.starts_with(char::is_alphanumeric);
    is_valid.then_some((if is_west { -offset } else { offset }, rest))
}

fn split_two_digits(text: &str) -> Option<(i32, &str)> {
    let (digits, rest) = text
        .split_at_checked(2)
        .filter(|(digits, _)| digits.bytes().all(|c| c.is_ascii_digit()))?;
    Some((digits.parse().ok()?, rest))
}
