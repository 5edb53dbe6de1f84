//! Finds the time stamp in a line of a file or command.

use std::iter;

use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::tz::{Offset, TimeZone};
use regex::bytes::Captures;

use super::formats::{BEFORE_TIME, TIME_KEYS, TIMES, without_colors};
use super::request::read_stock_line;
use crate::util::zone::split_zone;

/// The number that is added to a two-digit year.
const CENTURY: i16 = 2000;

/// Returns the time of a line, and the line without a time stamp at its start. `zone` applies if
/// the line names none.
pub fn split_time(line: &str, now: Timestamp, zone: Offset) -> Option<(Timestamp, &str)> {
    if let Some((at, _)) = read_stock_line(line) {
        return Some((at, line));
    }

    let plain = without_colors(line);
    let Some(found) = find_time(&plain, now, zone) else {
        return Some((find_named_time(&plain, now, zone)?, line));
    };

    let stamp = &plain[..plain.len() - found.after.len()];
    if found.is_at_start
        && let Some(rest) = line.strip_prefix(stamp)
    {
        return Some((found.at, rest.strip_prefix(' ').unwrap_or(rest)));
    }
    Some((found.at, line))
}

/// Returns true if a line has a time stamp anywhere, even where it cannot be the time of the line.
pub fn mentions_time(line: &str) -> bool {
    TIMES.find(line).next().is_some()
}

/// Finds the time of a record in JSON or `key=value`. Objects inside a record or a message have
/// other times.
fn find_named_time(line: &str, now: Timestamp, zone: Offset) -> Option<Timestamp> {
    let is_record = line.split_once('{').is_some_and(|(before, _)| can_precede_time(before));
    let mut nesting = Nesting::default();
    let mut rest = line;

    while let Some((through_key, value)) = split_after_time_key(rest) {
        let depth = nesting.depth_after(through_key);

        let is_key_value_pair = depth == 0 && through_key.trim_end_matches('"').ends_with('=');
        let is_mongodb_date = through_key.ends_with(r#"{"$date":""#);
        let is_field_of_record = is_record && (depth == 1 || is_mongodb_date);
        if (is_key_value_pair || is_field_of_record)
            && let Some(at) = parse_time_value(value, now, zone)
        {
            return Some(at);
        }

        // Only a record that is still open can have its time under a later key.
        let is_inside_record = is_record && depth > 0;
        if !is_inside_record {
            return None;
        }
        rest = value;
    }
    None
}

/// Splits a text between a key that names a time and its value.
fn split_after_time_key(text: &str) -> Option<(&str, &str)> {
    let found = TIME_KEYS.find(text).next()?;
    let key = found.get(0)?;
    text.split_at_checked(key.end())
}

fn parse_time_value(value: &str, now: Timestamp, zone: Offset) -> Option<Timestamp> {
    let text = value.split('"').next()?;
    if let Some(at) = parse_unix(text) {
        return Some(at);
    }
    find_time(text, now, zone).map(|found| found.at)
}

/// Tracks how deeply nested a position in JSON is, and whether it is inside a string.
#[derive(Default)]
struct Nesting {
    depth: usize,
    is_in_string: bool,
}

impl Nesting {
    fn depth_after(&mut self, text: &str) -> usize {
        let mut bytes = text.bytes();
        while let Some(byte) = bytes.next() {
            match (byte, self.is_in_string) {
                (b'\\', true) => _ = bytes.next(),
                (b'"', _) => self.is_in_string = !self.is_in_string,
                (b'{', false) => self.depth += 1,
                (b'}', false) => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
        }
        self.depth
    }
}

struct FoundTime<'a> {
    at: Timestamp,
    is_at_start: bool,
    after: &'a str,
}

fn can_precede_time(text: &str) -> bool {
    BEFORE_TIME.find(text).next().is_some()
}

fn find_time(text: &str, now: Timestamp, default_offset: Offset) -> Option<FoundTime<'_>> {
    let leftmost = TIMES.find(text).min_by_key(|found| found.get(0).map(|stamp| stamp.start()))?;
    let stamp = leftmost.get(0)?;
    let before_stamp = text.get(..stamp.start())?;
    let after_stamp = text.get(stamp.end()..)?;
    if !can_precede_time(before_stamp) {
        return None;
    }

    let (named_zones, after) = split_zone(after_stamp);
    let zones = possible_zones(named_zones, default_offset.to_time_zone());
    let time = read_clock(&leftmost)?;
    let this_year = default_offset.to_datetime(now).year();
    let dates = read_dates(&leftmost, this_year)?;
    let mut candidates = Vec::new();
    for date in dates {
        let local = date.to_datetime(time);
        candidates.extend(zones.iter().filter_map(|zone| zone.to_timestamp(local).ok()));
    }

    let at = most_likely(candidates, now)?;
    Some(FoundTime { at, is_at_start: before_stamp.is_empty(), after })
}

/// Returns the zones to try. Of several that an abbreviation can mean, the default zone wins.
fn possible_zones(named: Vec<TimeZone>, default: TimeZone) -> Vec<TimeZone> {
    if named.is_empty() || named.contains(&default) { vec![default] } else { named }
}

/// Picks the reading of an ambiguous time that is nearest to now, so that new lines don't look old.
fn most_likely(candidates: Vec<Timestamp>, now: Timestamp) -> Option<Timestamp> {
    candidates.into_iter().min_by_key(|at| {
        let ahead = at.duration_since(now);
        // No zone is two days ahead.
        let is_implausible = ahead.as_hours() >= 48;
        (is_implausible, ahead.abs())
    })
}

fn group<'a>(found: &Captures<'a>, name: &str) -> Option<&'a str> {
    str::from_utf8(found.name(name)?.as_bytes()).ok()
}

/// Returns the dates that a time stamp can mean.
fn read_dates(found: &Captures<'_>, this_year: i16) -> Option<Vec<Date>> {
    if group(found, "first").is_some() {
        return read_short_dates(found);
    }

    let day = group(found, "day")?.parse().ok()?;
    let month_text = group(found, "month")?;
    let month = match month_text.parse() {
        Ok(number) => number,
        Err(_) => crate::util::month::number(month_text)?,
    };
    let years = match group(found, "year").and_then(|year| year.parse().ok()) {
        Some(year @ ..100) => CENTURY + year..=CENTURY + year,
        Some(year) => year..=year,
        None => this_year - 1..=this_year,
    };
    // With AM or PM, a date is American, so its month comes first.
    let has_am_or_pm = group(found, "half").is_some();
    let may_be_swapped = group(found, "any_order").is_some() && !has_am_or_pm;

    let mut dates = Vec::new();
    for year in years {
        if let Ok(date) = Date::new(year, month, day) {
            dates.push(date);
        }
        if may_be_swapped && let Ok(swapped) = Date::new(year, day, month) {
            dates.push(swapped);
        }
    }
    Some(dates)
}

/// Returns the dates that three numbers such as `25/03/14` can mean. Spark starts with the year,
/// Europeans with the day, and Americans with the month.
fn read_short_dates(found: &Captures<'_>) -> Option<Vec<Date>> {
    let number = |name| group(found, name)?.parse::<i8>().ok();
    let first = number("first")?;
    let middle = number("middle")?;
    let last = number("last")?;

    let orders = [(first, middle, last), (last, middle, first), (last, first, middle)];
    let dates = orders
        .into_iter()
        .filter_map(|(year, month, day)| Date::new(CENTURY + i16::from(year), month, day).ok());
    Some(dates.collect())
}

fn read_clock(found: &Captures<'_>) -> Option<Time> {
    let number = |name| group(found, name)?.parse::<i8>().ok();
    let hour = match group(found, "half") {
        Some("P") => number("hour")? % 12 + 12,
        Some(_) => number("hour")? % 12,
        None => number("hour")?,
    };
    let second = number("second").unwrap_or(0);
    let nanosecond = nanoseconds(group(found, "fraction").unwrap_or_default());
    Time::new(hour, number("minute")?, second, nanosecond).ok()
}

/// Parses seconds since 1970, or thousandths, millionths or billionths of them.
pub(super) fn parse_unix(text: &str) -> Option<Timestamp> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    if !matches!(digits, 10 | 13 | 16 | 19) {
        return None;
    }
    let (second, fraction) = text.split_at_checked(10)?;
    Timestamp::new(second.parse().ok()?, nanoseconds(fraction.trim_start_matches('.'))).ok()
}

fn nanoseconds(fraction: &str) -> i32 {
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).chain(iter::repeat(b'0'));
    digits.take(9).fold(0, |number, digit| number * 10 + i32::from(digit - b'0'))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn split(line: &str) -> Option<(Timestamp, &str)> {
        split_time(line, "2027-01-02T00:00:00Z".parse().unwrap(), Offset::constant(1))
    }

    #[test]
    fn each_format_reads_its_example() {
        let starts = BEFORE_TIME
            .examples()
            .chain(TIME_KEYS.examples())
            .map(|start| format!("{start}2026-12-05 04:12:45"));
        for line in TIMES.examples().map(str::to_owned).chain(starts) {
            assert_eq!(
                split(&line).map(|(at, _)| at.to_string()).as_deref(),
                Some("2026-12-05T03:12:45Z"),
                "{line}"
            );
        }
    }

    #[test]
    fn a_short_date_is_the_nearest_one_that_it_can_mean() {
        for (line, date) in [
            ("25/03/14 09:00:00 INFO SparkContext: started", "2025-03-14"),
            ("25-03-14 09:00:00 started", "2025-03-14"),
            ("31/12/26 09:00:00 started", "2026-12-31"),
            ("[12/31/26, 9:00:00 AM] started", "2026-12-31"),
            ("26.12.31 09:00:00 started", "2026-12-31"),
            ("28/12/26 09:00:00 not in 2028", "2026-12-28"),
        ] {
            let at = split(line).map(|(at, _)| at.to_string());
            assert_eq!(at, Some(format!("{date}T08:00:00Z")), "{line}");
        }
        for line in ["10.10.12.25 09:00:00 GET /", "45/45/45 09:00:00", "due 25/03/14 at 09:00"] {
            assert_eq!(split(line), None, "{line}");
        }
    }

    #[test]
    fn a_date_in_a_message_is_not_its_time() {
        for start in [
            "KeyError: ",
            "  ",
            "ERROR expired at [",
            "AND due < '",
            r#"bad order {"time":""#,
            r#"{"order":{"time":""#,
            r#"  "time": ""#,
            "bad time=",
        ] {
            assert_eq!(split(&format!("{start}2020-01-01 00:00:00")), None, "{start}");
        }
    }

    #[test]
    fn common_time_stamps_become_utc() {
        for (line, fraction) in [
            ("2026-12-05T03:12:45.123456789Z docker", ".123456789"),
            ("2026-12-05T05:12:45+02:00 rsyslog", ""),
            ("2026-12-05 04:12:45,250 - python", ".25"),
            ("2026-12-05 03:12:45.5 UTC [7] postgres", ".5"),
            ("2026-12-05 00:12:45 -03 [7] postgres", ""),
            ("2026-12-05 12:12:45 JST [7] postgres", ""),
            ("[04-Dec-2026 22:12:45 America/New_York] php", ""),
            ("\x1b[2m05/12/2026 04:12:45\x1b[0m", ""),
            (r#"{"job":{"ts":1500000000},"time":12,"ts":1796440365000000}"#, ""),
            ("2026/12/05 04:12:45 [error] nginx", ""),
            ("2001:db8::10:20:30 - - [04/Dec/2026:22:12:45 -0500] \"GET /\"", ""),
            ("Dec  5 04:12:45 web001 syslog", ""),
            ("[Sat Dec 05 04:12:45.1 2026] apache", ".1"),
            ("[05-Dec-2026 04:12:45] php", ""),
            (r#"{"due":"2020-01-01 00:00:00","time": "2026-12-05T03:12:45Z"}"#, ""),
            (r#"{"level":"info","ts":1796440365.5}"#, ".5"),
            (r#"{"time":1796440365250,"pid":7}"#, ".25"),
        ] {
            assert_eq!(
                split(line).map(|(at, _)| at.to_string()),
                Some(format!("2026-12-05T03:12:45{fraction}Z")),
                "{line}"
            );
        }
        assert_eq!(split("2026-12-05T03:12:45Z   indented").unwrap().1, "  indented");
        assert_eq!(["", "took 00:00:05", "2026-13-05 03:12:45"].map(split), [None; 3]);
    }

    proptest! {
        #[test]
        fn any_time_is_found_before_any_message(
            second in 0..4_000_000_000_i64,
            hours in -12..14_i8,
            text in ".*",
        ) {
            let at = Timestamp::from_second(second).unwrap();
            let line = format!("{} {text}", at.display_with_offset(Offset::constant(hours)));
            prop_assert_eq!(split(&line), Some((at, text.as_str())));
        }

        #[test]
        fn a_fresh_line_keeps_its_time_in_any_order_of_a_short_date(
            second in 1_000_000_000..4_000_000_000_i64,
            order in prop::sample::select(vec!["%y/%m/%d", "%d/%m/%y", "%m-%d-%y", "%d.%m.%y"]),
        ) {
            let at = Timestamp::from_second(second).unwrap();
            let line = format!("{} {} started", at.strftime(order), at.strftime("%T"));
            prop_assert_eq!(split_time(&line, at, Offset::UTC), Some((at, "started")));
        }

        #[test]
        fn only_the_start_of_a_line_is_removed(
            line in r#"(\{"ts":)?.{0,2}([0-9]{4}-[01][0-9]-[0-3][0-9]|Feb .[0-9]).[0-2][0-9]:[0-6][0-9]:[0-6].[-+.,:Zé 0-9]{0,14}"#,
        ) {
            prop_assert!(split(&line).is_none_or(|(_, rest)| line.ends_with(rest)));
        }
    }
}
