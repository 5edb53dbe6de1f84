//! Finds the time stamp in a line of a file or command.

use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::tz::Offset;
use regex::bytes::Captures;

use super::formats::{BEFORE_TIME, TIME_KEYS, TIMES, without_colors};
use crate::util::zone::split_zone;

/// Returns the time of a line, and the line without a time stamp at its start. `zone` applies if
/// the line names none.
pub fn split_time(line: &str, now: Timestamp, zone: Offset) -> Option<(Timestamp, &str)> {
    let plain = without_colors(line);
    let Some((at, before, rest)) = find_time(&plain, now, zone) else {
        return Some((find_named_time(&plain, now, zone)?, line));
    };
    let rest = line.strip_prefix(&plain[..plain.len() - rest.len()]).filter(|_| before.is_empty());
    Some((at, rest.map_or(line, |rest| rest.strip_prefix(' ').unwrap_or(rest))))
}

/// Finds the time of a record in JSON or `key=value`. Objects inside a record or a message have
/// other times.
fn find_named_time(line: &str, now: Timestamp, zone: Offset) -> Option<Timestamp> {
    let is_record =
        line.split_once('{').is_some_and(|(before, _)| BEFORE_TIME.find(before).next().is_some());
    let (mut rest, mut nesting) = (line, Nesting::default());
    loop {
        let (key, value) = rest.split_at_checked(TIME_KEYS.find(rest).next()?.get(0)?.end())?;
        let depth = nesting.depth_after(key);
        let is_pair = depth == 0 && key.trim_end_matches('"').ends_with('=');
        if is_pair || is_record && (depth == 1 || key.ends_with(r#"{"$date":""#)) {
            let text = value.split('"').next()?;
            if let Some(at) = parse_unix(text).or_else(|| Some(find_time(text, now, zone)?.0)) {
                return Some(at);
            }
        }
        rest = Some(value).filter(|_| is_record && depth > 0)?;
    }
}

/// A position in JSON.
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

/// Returns the time stamp of a text, and what stands before and after it.
fn find_time(text: &str, now: Timestamp, zone: Offset) -> Option<(Timestamp, &str, &str)> {
    let found = TIMES.find(text).min_by_key(|found| found.get(0).map(|all| all.start()))?;
    let (before, after) = (text.get(..found.get(0)?.start())?, text.get(found.get(0)?.end()..)?);
    BEFORE_TIME.find(before).next()?;
    let (mut zones, rest) = split_zone(after);
    if zones.is_empty() || zones.contains(&zone.to_time_zone()) {
        zones = vec![zone.to_time_zone()];
    }
    let (time, dates) = (read_clock(&found)?, read_dates(&found, zone.to_datetime(now).year())?);
    let all = dates.iter().flat_map(|date| {
        zones.iter().filter_map(|zone| zone.to_timestamp(date.to_datetime(time)).ok())
    });
    // Of several meanings, the nearest counts, so that a fresh line is not dropped as old. No zone
    // is two days ahead.
    let distance =
        |at: &Timestamp| (at.duration_since(now).as_hours() >= 48, at.duration_since(now).abs());
    Some((all.min_by_key(distance)?, before, rest))
}

fn group<'a>(found: &Captures<'a>, name: &str) -> Option<&'a str> {
    str::from_utf8(found.name(name)?.as_bytes()).ok()
}

/// Returns the dates that a time stamp can mean.
fn read_dates(found: &Captures<'_>, this_year: i16) -> Option<Vec<Date>> {
    let (name, day) = (group(found, "month")?, group(found, "day")?.parse().ok()?);
    let month = name.parse().ok().or_else(|| crate::util::month::number(name))?;
    let years = group(found, "year")
        .and_then(|year| year.parse().ok())
        .map_or(this_year - 1..=this_year, |year| year..=year);
    let is_any_order = group(found, "any_order").is_some() && group(found, "half").is_none();
    let dates = |year| {
        [
            Date::new(year, month, day).ok(),
            Date::new(year, day, month).ok().filter(|_| is_any_order),
        ]
    };
    Some(years.flat_map(dates).flatten().collect())
}

fn read_clock(found: &Captures<'_>) -> Option<Time> {
    let number = |name| group(found, name)?.parse::<i8>().ok();
    let hour = match group(found, "half") {
        Some(half) => number("hour")? % 12 + 12 * i8::from(half == "P"),
        None => number("hour")?,
    };
    Time::new(
        hour,
        number("minute")?,
        number("second").unwrap_or(0),
        nanoseconds(group(found, "fraction").unwrap_or_default()),
    )
    .ok()
}

/// Parses seconds since 1970, or thousandths, millionths or billionths of them.
fn parse_unix(text: &str) -> Option<Timestamp> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (second, fraction) =
        text.split_at_checked(10).filter(|_| matches!(digits, 10 | 13 | 16 | 19))?;
    Timestamp::new(second.parse().ok()?, nanoseconds(fraction.trim_start_matches('.'))).ok()
}

fn nanoseconds(fraction: &str) -> i32 {
    let digits = fraction.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
    format!("{digits:0<9.9}").parse().unwrap_or(0)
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
        fn any_time_is_found_before_any_message(second in 0..4_000_000_000_i64, hours in -12..14_i8, text in ".*") {
            let at = Timestamp::from_second(second).unwrap();
            let line = format!("{} {text}", at.display_with_offset(Offset::constant(hours)));
            prop_assert_eq!(split(&line), Some((at, text.as_str())));
        }

        #[test]
        fn only_the_start_of_a_line_is_removed(
            line in r#"(\{"ts":)?.{0,2}([0-9]{4}-[01][0-9]-[0-3][0-9]|Feb .[0-9]).[0-2][0-9]:[0-6][0-9]:[0-6].[-+.,:Zé 0-9]{0,14}"#,
        ) {
            prop_assert!(split(&line).is_none_or(|(_, rest)| line.ends_with(rest)));
        }
    }
}
