//! Finds the time stamp in a line of a file or command.

use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

/// A time after this many bytes is part of the message, except in JSON.
const SEARCHED_BYTES: usize = 100;

/// The formats of a date before the time of day, with their lengths.
const DATES: [(&str, usize); 5] =
    [("%Y-%m-%d", 10), ("%Y/%m/%d", 10), ("%d/%b/%Y", 11), ("%d-%b-%Y", 11), ("%b %e", 6)];

/// The length of `03:12:45`.
const TIME_BYTES: usize = 8;

/// Returns the time of a line, and the line without a time stamp at its start. `now` and `zone` are those of the droplet.
pub fn split_time(line: &str, now: Timestamp, zone: Offset) -> Option<(Timestamp, &str)> {
    if line.starts_with('{') {
        let keys = ["\"time\":", "\"ts\":", "\"timestamp\":", "\"@timestamp\":", "\"time_local\":"];
        if let Some((_, value)) = keys.into_iter().find_map(|key| line.split_once(key)) {
            return Some((parse_unix(value.trim_start()).or_else(|| Some(find_date(value, now, zone)?.0))?, line));
        }
    }
    find_date(line, now, zone)
}

fn find_date(line: &str, now: Timestamp, zone: Offset) -> Option<(Timestamp, &str)> {
    let windows = line.as_bytes().windows(TIME_BYTES).take(SEARCHED_BYTES).enumerate();
    let mut times = windows.filter(|(_, bytes)| bytes[2] == b':' && bytes[5] == b':');
    times.find_map(|(position, _)| {
        let (time, length) = BrokenDownTime::parse_prefix("%H:%M:%S", line.get(position..)?).ok()?;
        let (fraction, rest) = split_fraction(line.get(position + length..)?);
        let (zone, rest) = split_zone(rest).unwrap_or((zone, rest));
        let (start, mut date) = DATES.into_iter().find_map(|(format, length)| {
            let start = position.checked_sub(length + 1)?;
            Some((start, BrokenDownTime::parse(format, line.get(start..start + length)?).ok()?))
        })?;
        if date.year().is_none() {
            let today = zone.to_datetime(now);
            date.set_year(Some(today.year() - i16::from(date.month()? > today.month()))).ok()?;
        }
        let at = zone.to_timestamp(date.to_date().ok()?.to_datetime(time.to_time().ok()?)).ok()?;
        Some((at.checked_add(fraction).ok()?, if start == 0 { rest.strip_prefix(' ').unwrap_or(rest) } else { line }))
    })
}

/// Parses seconds or milliseconds since 1970.
fn parse_unix(text: &str) -> Option<Timestamp> {
    let (digits, rest) = split_digits(text);
    match digits.len() {
        10 => Timestamp::from_second(digits.parse().ok()?).ok()?.checked_add(split_fraction(rest).0).ok(),
        13 => Timestamp::from_millisecond(digits.parse().ok()?).ok(),
        _ => None,
    }
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

fn split_fraction(text: &str) -> (SignedDuration, &str) {
    let parts = text.strip_prefix(['.', ',']).map(split_digits).filter(|(digits, _)| !digits.is_empty());
    let Some((digits, rest)) = parts else { return (SignedDuration::ZERO, text) };
    (SignedDuration::from_nanos(format!("{digits:0<9.9}").parse().unwrap_or(0)), rest)
}

/// Parses the time zone at the start of a text: `Z`, `UTC`, `+01:00` or `+0100`.
pub fn split_zone(text: &str) -> Option<(Offset, &str)> {
    if let Some(rest) = text.strip_prefix('Z').or_else(|| text.strip_prefix(" UTC")) {
        return Some((Offset::UTC, rest));
    }
    let text = Some(text.strip_prefix(' ').unwrap_or(text)).filter(|text| text.starts_with(['+', '-']))?;
    let (time, length) =
        ["%:z", "%z"].into_iter().find_map(|format| BrokenDownTime::parse_prefix(format, text).ok())?;
    Some((time.offset()?, text.get(length..)?))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn split(line: &str) -> Option<(Timestamp, &str)> {
        split_time(line, "2027-01-02T00:00:00Z".parse().unwrap(), Offset::constant(1))
    }

    #[test]
    fn common_time_stamps_become_utc() {
        for (line, fraction) in [
            ("2026-12-05T03:12:45.123456789Z docker", ".123456789"),
            ("2026-12-05T05:12:45+02:00 rsyslog", ""),
            ("2026-12-05 04:12:45,250 - python", ".25"),
            ("2026-12-05 03:12:45.5 UTC [7] postgres", ".5"),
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
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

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
