//! Parses times that people write on the command line and in the interface.

use std::time::Duration;

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, ZonedDateTime};

use super::parse_duration;
use crate::util::zone::split_zone;

/// A time as a person has written it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// This long from now, or this long ago where a past time is expected.
    After(Duration),
    /// At this date and time in the configured time zone.
    At(DateTime),
    /// At a time that names its zone.
    Exact(Timestamp),
    /// The next or the previous occurrence of this time of day, in the configured time zone.
    TimeOfDay(Time),
}

impl Moment {
    /// Parses a date with or without a time and a zone, a time of day, or a duration such as `12h`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if let Some(moment) = parse_date(text) {
            return Ok(moment);
        }
        if let Some(time) = parse_time_of_day(text) {
            return Ok(Self::TimeOfDay(time));
        }
        if let Ok(duration) = parse_duration(text.trim_start_matches("in ")) {
            return Ok(Self::After(duration));
        }
        Err(format!("{text:?} is not a time. Examples: \"2026-11-28 06:00\", 18:00, 12h, 2d"))
    }

    /// Like [`Self::parse`], and also `1 hour ago`. Here `01:00:00` is a duration.
    pub(crate) fn parse_past(text: &str) -> Result<Self, String> {
        match text.trim().strip_suffix(" ago") {
            Some(time) => parse_duration(time).map(Self::After),
            None => parse_duration(text).map(Self::After).or_else(|_| Self::parse(text)),
        }
    }

    /// Returns the time, unless it is out of range.
    pub fn resolve(self, now: Timestamp, time_zone: &TimeZone) -> Option<Timestamp> {
        match self {
            Self::After(duration) => now.checked_add(duration).ok(),
            Self::At(time) => time_zone.to_timestamp(time).ok(),
            Self::Exact(at) => Some(at),
            Self::TimeOfDay(time) => days_around(now, time, time_zone).find(|at| *at > now),
        }
    }

    /// Returns the past time that this moment means. Fails if it is in the future.
    pub(crate) fn resolve_past(
        self,
        now: Timestamp,
        time_zone: &TimeZone,
    ) -> Result<Timestamp, &'static str> {
        let start = match self {
            Self::After(duration) => Some(now.checked_sub(duration).unwrap_or_default()),
            Self::TimeOfDay(time) => days_around(now, time, time_zone).rfind(|at| *at <= now),
            Self::At(_) | Self::Exact(_) => self.resolve(now, time_zone),
        };
        start
            .filter(|start| *start <= now)
            .ok_or("--since is in the future. Without a time zone, the setting time_zone applies")
    }
}

/// Returns the timestamps of this time of day yesterday, today and tomorrow.
fn days_around(
    now: Timestamp,
    time: Time,
    zone: &TimeZone,
) -> impl DoubleEndedIterator<Item = Timestamp> {
    let today = zone.to_datetime(now).date().to_datetime(time);
    (-1..=1)
        .filter_map(move |days: i32| zone.to_timestamp(today.checked_add(days.days()).ok()?).ok())
}

/// Parses a date with or without a time. Without a time, it is the start of the day.
fn parse_date(text: &str) -> Option<Moment> {
    if let Ok(zoned) = text.parse::<ZonedDateTime>() {
        return Some(Moment::Exact(zoned.timestamp()));
    }
    if let Ok(at) = text.parse() {
        return Some(Moment::Exact(at));
    }

    let text = strip_weekday(text);
    let (date_text, rest) = text.split_once([' ', 'T', 't']).unwrap_or((text, "00:00"));
    let time_length = rest.bytes().take_while(|c| c.is_ascii_digit() || b":.,".contains(c)).count();
    let (time_text, zone_text) = rest.split_at(time_length);

    let date = Date::strptime("%Y-%m-%d", date_text).ok()?;
    let has_full_year = date.year() >= 1000;
    if !has_full_year {
        return None;
    }
    let time = parse_time_of_day(time_text).or_else(|| time_text.parse().ok())?;
    let at = date.to_datetime(time);

    let (zones, unparsed) = split_zone(zone_text);
    if !unparsed.is_empty() {
        return None;
    }
    match &zones[..] {
        [] => Some(Moment::At(at)),
        [zone] => zone.to_timestamp(at).ok().map(Moment::Exact),
        _ambiguous => None,
    }
}

/// Removes the weekday with which dates start in our own messages.
fn strip_weekday(text: &str) -> &str {
    if let Some(day) = text.get(.."Sat 2026-11-28".len())
        && Date::strptime("%a %F", day).is_ok()
        && let Some((_weekday, rest)) = text.split_once(' ')
    {
        return rest;
    }
    text
}

/// Parses `6:00`, `18:00:30`, `6pm`, `6.30 p.m.` or `noon`.
pub(super) fn parse_time_of_day(text: &str) -> Option<Time> {
    const AM: i8 = 0;
    const PM: i8 = 12;

    let lower = text.to_lowercase().replace(".m.", "m");
    if lower == "midnight" {
        Some(Time::midnight())
    } else if lower == "noon" {
        parse_clock("12:00")
    } else if let Some(time) = lower.strip_suffix("am") {
        parse_12_hour_clock(time, AM)
    } else if let Some(time) = lower.strip_suffix("pm") {
        parse_12_hour_clock(time, PM)
    } else {
        parse_clock(text)
    }
}

fn parse_clock(text: &str) -> Option<Time> {
    ["%H:%M", "%H:%M:%S"].into_iter().find_map(|format| Time::strptime(format, text).ok())
}

/// Parses `6`, `6:30` or `6.30` in the half of the day that starts at `first_hour`.
fn parse_12_hour_clock(text: &str, first_hour: i8) -> Option<Time> {
    let text = text.trim_end().replace('.', ":");
    let time = parse_clock(&text).or_else(|| parse_clock(&format!("{text}:00")))?;
    if !(1..=12).contains(&time.hour()) {
        return None;
    }
    time.with().hour(first_hour + time.hour() % 12).build().ok()
}

/// Parses a date, and returns it as clocks in this zone show it.
pub(super) fn parse_date_time(text: &str, zone: &TimeZone) -> Option<DateTime> {
    match parse_date(text.trim())? {
        Moment::At(at) => Some(at),
        exact => Some(zone.to_datetime(exact.resolve(Timestamp::UNIX_EPOCH, zone)?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_of_released_versions_keep_their_meaning() {
        assert_eq!(Moment::parse_past("01:00:00"), Ok(Moment::After(Duration::from_secs(3600))));
        assert_eq!(
            Moment::parse("20261228T06:00-00"),
            Ok(Moment::Exact("2026-12-28T06:00Z".parse().unwrap()))
        );
    }

    #[test]
    fn any_printed_time_is_read_again() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..1000 {
            let at = Timestamp::from_millisecond(rng.i64(0..4_000_000_000_000)).unwrap();
            let text = at
                .display_with_offset(
                    jiff::tz::Offset::from_seconds(rng.i32(-48..56) * 900).unwrap(),
                )
                .to_string();
            assert_eq!(Moment::parse(&text), Ok(Moment::Exact(at)), "{text}");
            let (start, end) = text.split_at(rng.usize(..text.len()));
            assert!(Moment::parse(&format!("{start}é{end}")).is_err());
        }
    }

    #[test]
    fn times_are_read_as_people_write_them() {
        let now: Timestamp = "2026-11-26T12:00:00Z".parse().unwrap();
        let berlin = TimeZone::get("Europe/Berlin").unwrap();
        for (text, expected) in [
            ("2026-11-28 06:00", "2026-11-28T05:00:00Z"),
            ("2026-11-28T06:00:30", "2026-11-28T05:00:30Z"),
            ("2026-11-28", "2026-11-27T23:00:00Z"),
            ("2026-11-28 6:00", "2026-11-28T05:00:00Z"),
            ("2026-11-28T06:00:00-08:00", "2026-11-28T14:00:00Z"),
            ("2026-11-28T06:00:00.5Z", "2026-11-28T06:00:00.5Z"),
            ("Sat 2026-11-28 06:00 EST", "2026-11-28T11:00:00Z"),
            ("18:00:00", "2026-11-26T17:00:00Z"),
            ("6:00", "2026-11-27T05:00:00Z"),
            ("12h", "2026-11-27T00:00:00Z"),
            (" 2 days ", "2026-11-28T12:00:00Z"),
        ] {
            let moment = Moment::parse(text).unwrap();
            assert_eq!(moment.resolve(now, &berlin).unwrap().to_string(), expected, "{text}");
        }
        for (text, expected) in
            [("1 hour ago", "2026-11-26T11:00:00Z"), ("18:00", "2026-11-25T17:00:00Z")]
        {
            assert_eq!(
                Moment::parse_past(text).unwrap().resolve_past(now, &berlin).unwrap().to_string(),
                expected
            );
        }
        assert_eq!(
            parse_date_time("2026-11-28T06:00-08:00", &berlin).unwrap().to_string(),
            "2026-11-28T15:00:00"
        );
        for invalid in [
            "",
            "2026-11-28 06:00 IST",
            "2026-11-28 6:00 pm",
            "1 hour ago",
            "tomorrow",
            "2026-13-28",
            "2026-11-28 25:00",
            "-2h",
        ] {
            assert!(Moment::parse(invalid).is_err(), "{invalid}");
        }
    }
}
