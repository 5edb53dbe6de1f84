//! The setting `schedule`: limits for certain days and times.

use jiff::civil::{DateTime, Time, Weekday};
use jiff::tz::{self, TimeZone};
use toml::{Table, Value};

use super::field::{Field, no_detail, parsed, tables};
use super::when::{parse_date_time, parse_time_of_day};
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
        TimeZone::get(name).map(Some).map_err(|_| suggest_time_zone(name))
    })
}

fn suggest_time_zone(name: &str) -> String {
    let known: Vec<String> = tz::db().available().map(|name| name.as_str().to_owned()).collect();
    if known.is_empty() {
        return ". This system has no time zones: install the package tzdata".to_owned();
    }
    did_you_mean(name, known.iter().map(String::as_str))
}

pub fn schedule(name: &'static str, zone: TimeZone) -> Field<Vec<ScheduleEntry>> {
    tables(name, "a list of entries such as { at = \"Mon-Fri 08:00\", min = 4 }", move |value| {
        parse_entry(value, &zone)
    })
}

/// Describes the entries that have no effect, because later ones take precedence.
pub fn describe_unused_entries(entries: &[ScheduleEntry]) -> Vec<String> {
    let mut warnings = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let number = index + 1;
        let later = &entries[number..];
        let why = match &entry.period {
            SchedulePeriod::Weekly { days, time }
                if days.iter().all(|day| has_start(later, *day, *time)) =>
            {
                format!("a later one also starts at {}", time.strftime("%H:%M"))
            }
            SchedulePeriod::Dates { .. } if later.iter().any(|other| overrides(other, entry)) => {
                "a later one sets the same limits for its whole period".to_owned()
            }
            _ => continue,
        };
        warnings.push(format!(
            "entry {number} of the schedule never applies, because {why}. Combine them, or put the \
             exception last"
        ));
    }
    warnings
}

fn has_start(entries: &[ScheduleEntry], wanted_day: Weekday, wanted_time: Time) -> bool {
    entries.iter().any(|entry| match &entry.period {
        SchedulePeriod::Weekly { days, time } => *time == wanted_time && days.contains(&wanted_day),
        SchedulePeriod::Dates { .. } => false,
    })
}

/// Returns true if a later entry for dates covers the whole period of an earlier one, and replaces
/// all its limits. Unlike with weekly entries, a limit that the later entry omits still applies.
fn overrides(later: &ScheduleEntry, earlier: &ScheduleEntry) -> bool {
    let SchedulePeriod::Dates { from: start, until: end } = later.period else { return false };
    let SchedulePeriod::Dates { from, until } = earlier.period else { return false };

    let keeps_min = earlier.min.is_some() && later.min.is_none();
    let keeps_max = earlier.max.is_some() && later.max.is_none();
    start <= from && until <= end && !keeps_min && !keeps_max
}

/// Parses an entry, and replaces it by the text that `info` shows.
fn parse_entry(value: &mut Value, zone: &TimeZone) -> Result<ScheduleEntry, String> {
    let table = value.as_table().ok_or_else(no_detail)?;
    if let Some(key) = table.keys().find(|key| !KEYS.contains(&key.as_str())) {
        return Err(format!(". Unknown key {key:?}{}", did_you_mean(key, KEYS)));
    }

    let at = time_text(table, "at").ok_or(". `at` is missing, such as \"Mon-Fri 08:00\"")?;
    let until = time_text(table, "until");
    let period = parse_period(&at, until.as_deref(), zone)?;
    let min = parse_limit(table, "min")?;
    let max = parse_limit(table, "max")?;
    if min.is_none() && max.is_none() {
        return Err(format!(". The entry {at:?} needs `min` or `max`"));
    }

    let mut shown = vec![at];
    if let Some(until) = until {
        shown.push(format!("until {until}"));
    }
    if let Some(min) = min {
        shown.push(format!("min {min}"));
    }
    if let Some(max) = max {
        shown.push(format!("max {max}"));
    }
    *value = shown.join(" ").into();
    Ok(ScheduleEntry { period, min, max })
}

fn time_text(table: &Table, key: &str) -> Option<String> {
    match table.get(key)? {
        Value::String(text) => Some(text.clone()),
        // TOML has dates of its own, without quotes.
        other => Some(other.to_string()),
    }
}

fn parse_limit(table: &Table, key: &str) -> Result<Option<usize>, String> {
    match table.get(key) {
        None => Ok(None),
        Some(Value::Integer(count @ 1..=1000)) => Ok(usize::try_from(*count).ok()),
        Some(_) => Err(format!(". `{key}` must be a whole number from 1 to 1000")),
    }
}

fn parse_period(at: &str, until: Option<&str>, zone: &TimeZone) -> Result<SchedulePeriod, String> {
    if let Some(from) = parse_date_time(at, zone) {
        return parse_dates(from, until, zone);
    }
    if until.is_some() {
        return Err(format!(
            ". With `until`, `at` must be a date such as \"2026-11-27 08:00\", not {at:?}"
        ));
    }
    parse_weekly(at)
}

fn parse_dates(
    from: DateTime,
    until: Option<&str>,
    zone: &TimeZone,
) -> Result<SchedulePeriod, String> {
    const EXAMPLE: &str = "a date such as \"2026-11-28 06:00\"";
    let until = until.ok_or_else(|| format!(". An entry for a date needs `until`, {EXAMPLE}"))?;
    match parse_date_time(until, zone) {
        Some(until) if until > from => Ok(SchedulePeriod::Dates { from, until }),
        Some(_) => Err(format!(". `until` must be later than {from}")),
        None => Err(format!(". {until:?} is not {EXAMPLE}")),
    }
}

fn parse_weekly(at: &str) -> Result<SchedulePeriod, String> {
    let (days, time) = split_days_and_time(at);
    let time = time.trim();
    let time = parse_time_of_day(time)
        .ok_or_else(|| format!(". {time:?} is not a time from 00:00 to 23:59"))?;
    let days = days.split(',').map(parse_days).collect::<Result<Vec<_>, _>>()?.concat();
    Ok(SchedulePeriod::Weekly { days, time })
}

fn split_days_and_time(at: &str) -> (&str, &str) {
    const EVERY_DAY: &str = "Mon-Sun";
    if parse_time_of_day(at.trim()).is_some() {
        return (EVERY_DAY, at);
    }

    // The time does not always start at the last blank: `6 pm` has a blank of its own.
    for (index, _) in at.match_indices(' ') {
        let (days, time) = at.split_at(index);
        if parse_time_of_day(time.trim()).is_some() {
            return (days, time);
        }
    }

    // There is no valid time, so the error will quote the last word.
    at.trim().rsplit_once(' ').unwrap_or((EVERY_DAY, at))
}

/// Parses a weekday or a range of weekdays, such as `Mon-Fri`.
fn parse_days(text: &str) -> Result<Vec<Weekday>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let first = parse_day(first)?;
    let last = parse_day(last)?;
    let days_to_last = (0..7).find(|days| first.wrapping_add(*days) == last).unwrap_or(6);
    Ok((0..=days_to_last).map(|days| first.wrapping_add(days)).collect())
}

fn parse_day(text: &str) -> Result<Weekday, String> {
    match DAYS.iter().find(|(name, _)| name.eq_ignore_ascii_case(text.trim())) {
        Some((_, day)) => Ok(*day),
        None => Err(format!(". {text:?} is not one of Mon, Tue, Wed, Thu, Fri, Sat, Sun")),
    }
}
