//! The setting `schedule`: limits for certain days and times.

use jiff::civil::{DateTime, Weekday};
use jiff::tz::{self, TimeZone};
use toml::Value;

use super::field::{Field, parsed, tables};
use super::moment::{parse_date_time, parse_time_of_day};
use crate::model::policy::{ScheduleEntry, SchedulePeriod};
use crate::util::suggest::did_you_mean;

const DAYS: [(&str, Weekday); 7] = [
    ("Mon", Weekday::Monday),
    ("Tue", Weekday::Tuesday),
    ("Wed", Weekday::Wednesday),
    ("Thu", Weekday::Thursday),
    ("Fri", Weekday::Friday),
    ("Sat", Weekday::Saturday),
    ("Sun", Weekday::Sunday),
];

const KEYS: [&str; 4] = ["at", "until", "min", "max"];

/// The field for the time zone. Its value is only `None` after a mistake.
pub fn time_zone(name: &'static str) -> Field<Option<TimeZone>> {
    parsed(name, "the name of a time zone", |name| {
        // The default must also work on a system without time zones.
        if name == "UTC" {
            return Ok(Some(TimeZone::UTC));
        }
        let known =
            || tz::db().available().map(|name| name.as_str().to_owned()).collect::<Vec<_>>();
        TimeZone::get(name).map(Some).map_err(|_| match known().as_slice() {
            [] => ". This system has no time zones: install the package tzdata".to_owned(),
            known => did_you_mean(name, known.iter().map(String::as_str)),
        })
    })
}

pub fn schedule(name: &'static str, zone: TimeZone) -> Field<Vec<ScheduleEntry>> {
    tables(name, "a list of entries such as { at = \"Mon-Fri 08:00\", min = 4 }", move |value| {
        parse_entry(value, &zone)
    })
}

/// Parses an entry, and replaces it by the text that `info` shows.
fn parse_entry(value: &mut Value, zone: &TimeZone) -> Result<ScheduleEntry, String> {
    let table = value.as_table().ok_or_else(String::new)?;
    if let Some(key) = table.keys().find(|key| !KEYS.contains(&key.as_str())) {
        return Err(format!(". Unknown key {key:?}{}", did_you_mean(key, KEYS)));
    }
    // TOML has dates of its own, without quotes.
    let text = |key| {
        table.get(key).map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    let at = text("at").ok_or(". `at` is missing, such as \"Mon-Fri 08:00\"")?;
    let period = match (parse_date_time(&at, zone), text("until")) {
        (Some(from), until) => parse_dates(from, until, zone)?,
        (None, Some(_)) => {
            return Err(format!(
                ". With `until`, `at` must be a date such as \"2026-11-27 08:00\", not {at:?}"
            ));
        }
        (None, None) => parse_weekly(&at)?,
    };
    let count = |key| match table
        .get(key)
        .map(|value| value.as_integer().and_then(|n| usize::try_from(n).ok()))
    {
        None => Ok(None),
        Some(Some(count @ 1..=1000)) => Ok(Some(count)),
        Some(_) => Err(format!(". `{key}` must be a whole number from 1 to 1000")),
    };
    let (min, max) = (count("min")?, count("max")?);
    let limits = [("min", min), ("max", max)]
        .map(|(key, count)| count.map(|count| format!(" {key} {count}")));
    let limits: String = limits.into_iter().flatten().collect();
    if limits.is_empty() {
        return Err(format!(". The entry {at:?} needs `min` or `max`"));
    }
    let until = text("until").map_or_else(String::new, |until| format!(" until {until}"));
    *value = format!("{at}{until}{limits}").into();
    Ok(ScheduleEntry { period, min, max })
}

fn parse_dates(
    from: DateTime,
    until: Option<String>,
    zone: &TimeZone,
) -> Result<SchedulePeriod, String> {
    const EXAMPLE: &str = "a date such as \"2026-11-28 06:00\"";
    let until = until.ok_or_else(|| format!(". An entry for a date needs `until`, {EXAMPLE}"))?;
    match parse_date_time(&until, zone) {
        Some(until) if until > from => Ok(SchedulePeriod::Dates { from, until }),
        Some(_) => Err(format!(". `until` must be later than {from}")),
        None => Err(format!(". {until:?} is not {EXAMPLE}")),
    }
}

fn parse_weekly(at: &str) -> Result<SchedulePeriod, String> {
    // `6 pm` has a blank of its own.
    let mut blanks = at.match_indices(' ').map(|(place, _)| at.split_at(place));
    let whole = parse_time_of_day(at.trim()).map(|_| ("Mon-Sun", at));
    let split = whole.or_else(|| blanks.find(|(_, time)| parse_time_of_day(time.trim()).is_some()));
    let (days, time) = split.or_else(|| at.trim().rsplit_once(' ')).unwrap_or(("Mon-Sun", at));
    let time = time.trim();
    let time = parse_time_of_day(time)
        .ok_or_else(|| format!(". {time:?} is not a time from 00:00 to 23:59"))?;
    let days = days.split(',').map(parse_days).collect::<Result<Vec<_>, _>>()?.concat();
    Ok(SchedulePeriod::Weekly { days, time })
}

/// Parses a weekday or a range of weekdays, such as `Mon-Fri`.
fn parse_days(text: &str) -> Result<Vec<Weekday>, String> {
    let parse_day = |text: &str| {
        let day = DAYS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text.trim()));
        let error = || format!(". {text:?} is not one of Mon, Tue, Wed, Thu, Fri, Sat, Sun");
        day.map(|(_, day)| *day).ok_or_else(error)
    };
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (parse_day(first)?, parse_day(last)?);
    let length = (1..=7).find(|days| first.wrapping_add(days - 1) == last).unwrap_or(7);
    Ok((0..length).map(|days| first.wrapping_add(days)).collect())
}
