//! Times as people write them, such as `12h`, `2026-11-28 06:00 UTC` or `tomorrow 6pm`. A time that
//! recurs means its next occurrence, or its last one.

use std::time::Duration;

use jiff::civil::{Date, DateTime, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, ZonedDateTime};

use super::duration::{find_flaw, parse_duration};
use crate::model::cluster::format_duration;
use crate::util::month;
use crate::util::zone::split_zone;

const MAX_LENGTH: usize = 100;
/// How far to search for a date. The next February 29 can be eight years away.
const MAX_SEARCHED_DAYS: i32 = 8 * 366;
/// A number with this many digits is probably meant as a Unix time.
const UNIX_TIME_DIGITS: usize = 10;
/// The steps, in days, of a search for the next and for the last such time.
const FORWARDS: i32 = 1;
const BACKWARDS: i32 = -1;
const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// The purpose of a time. `02:00:00` is a time of day for `Until`, and otherwise a duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeUse {
    Since,
    Until,
    Pause,
}

/// A time as a person has written it.
#[derive(Debug, Clone, PartialEq)]
pub struct When {
    form: Form,
    /// A note for ambiguous input, which says how it was read and how to write the other meaning.
    pub note: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
enum Form {
    /// This long from now, or this long ago where a past time is expected.
    After(Duration),
    /// At this date and time in the configured time zone.
    At(DateTime),
    /// At a time that names its zone.
    Exact(Timestamp),
    /// The next or the previous occurrence of this time of day, in the configured time zone.
    TimeOfDay(Time),
    Words(TimeWords),
}

impl When {
    pub fn since(text: &str) -> Result<Self, String> {
        Self::parse(text, TimeUse::Since)
    }

    pub fn until(text: &str) -> Result<Self, String> {
        Self::parse(text, TimeUse::Until)
    }

    pub fn parse(text: &str, purpose: TimeUse) -> Result<Self, String> {
        let text = text.trim();
        if text.len() > MAX_LENGTH {
            return Err(format!("a time has at most {MAX_LENGTH} characters"));
        }

        if let Some(form) = parse_form(text, purpose) {
            return Ok(Self { note: other_meaning(text, &form, purpose), form });
        }

        let mut words = TimeWords::parse(text).map_err(|why| {
            if let Some(flaw) = find_flaw(text) {
                return format!("{text:?} is not a time: {flaw}");
            }
            let day = if purpose == TimeUse::Since { "yesterday" } else { "tomorrow" };
            format!(
                "{text:?} is not a time{why}. Examples: 2h, 6pm, \"{day} 06:00\", \"YYYY-MM-DD \
                 06:00 UTC\""
            )
        })?;
        // "Until Friday midnight" means the end of Friday.
        words.is_end_of_day = words.says_midnight && words.has_day() && purpose != TimeUse::Since;
        Ok(Self { note: words.other_meaning(text, purpose), form: Form::Words(words) })
    }

    pub(crate) fn duration(&self) -> Option<Duration> {
        if let Form::After(duration) = self.form { Some(duration) } else { None }
    }

    /// Returns the timestamp. A recurring time, such as `Friday 6pm`, means its next occurrence.
    pub(crate) fn resolve(&self, now: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        match &self.form {
            Form::After(duration) => now.checked_add(*duration).ok(),
            Form::At(time) => zone.to_timestamp(*time).ok(),
            Form::Exact(at) => Some(*at),
            Form::TimeOfDay(time) => days_around(now, *time, zone).find(|at| *at > now),
            Form::Words(words) => words.find(now, zone, FORWARDS),
        }
    }

    /// Returns the past time that is meant. Fails if it does not exist or is in the future.
    pub(crate) fn resolve_past(
        &self,
        now: Timestamp,
        zone: &TimeZone,
    ) -> Result<Timestamp, &'static str> {
        let start = match &self.form {
            Form::After(duration) => Some(now.checked_sub(*duration).unwrap_or_default()),
            Form::At(_) | Form::Exact(_) => self.resolve(now, zone),
            Form::TimeOfDay(time) => days_around(now, *time, zone).rfind(|at| *at <= now),
            Form::Words(words) => {
                Some(words.find(now, zone, BACKWARDS).ok_or("there is no such day")?)
            }
        };
        start
            .filter(|start| *start <= now)
            .ok_or("--since is in the future. Without a time zone, the setting time_zone applies")
    }
}

/// Parses a duration, a date or a time of day, which are all forms but `Words`.
fn parse_form(text: &str, purpose: TimeUse) -> Option<Form> {
    if purpose == TimeUse::Since
        && let Some((duration, last_word)) = text.rsplit_once(' ')
        && last_word.eq_ignore_ascii_case("ago")
    {
        return parse_duration(duration).ok().map(Form::After);
    }
    if purpose != TimeUse::Until
        && let Ok(duration) = parse_duration(text)
    {
        return Some(Form::After(duration));
    }

    if let Some(date) = parse_date(text) {
        return Some(date);
    }
    if let Some(time) = parse_time_of_day(text) {
        return Some(Form::TimeOfDay(time));
    }
    if let Ok(duration) = parse_duration(text.trim_start_matches("in ")) {
        return Some(Form::After(duration));
    }
    parse_offset(text, purpose)
}

/// Parses `now`, `now-2h`, `last 2h`, `for 2h` and `@1795845600`.
fn parse_offset(text: &str, purpose: TimeUse) -> Option<Form> {
    if let Some(seconds) = text.strip_prefix('@') {
        let unix_time = seconds.parse().ok()?;
        return Timestamp::from_second(unix_time).ok().map(Form::Exact);
    }
    if text.eq_ignore_ascii_case("now") {
        return Some(Form::After(Duration::ZERO));
    }

    let prefixes = if purpose == TimeUse::Since {
        ["now-", "-", "last ", "past "]
    } else {
        ["now+", "for ", "in ", "next "]
    };
    let rest = prefixes.into_iter().find_map(|prefix| text.strip_prefix(prefix))?;
    let duration = match rest {
        // `last hour` has no number. `next week` is left out, since it could also mean Monday.
        "hour" | "minute" => parse_duration(&format!("1 {rest}")),
        _ => parse_duration(rest),
    };
    duration.ok().map(Form::After)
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
fn parse_date(text: &str) -> Option<Form> {
    if let Ok(zoned) = text.parse::<ZonedDateTime>() {
        return Some(Form::Exact(zoned.timestamp()));
    }
    if let Ok(at) = text.parse() {
        return Some(Form::Exact(at));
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
        [] => Some(Form::At(at)),
        [zone] => zone.to_timestamp(at).ok().map(Form::Exact),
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
        Form::At(at) => Some(at),
        Form::Exact(at) => Some(zone.to_datetime(at)),
        _ => None,
    }
}

fn start_of_day_note(text: &str) -> String {
    format!("{text} was read as the start of that day. For its end, write \"{text} midnight\"")
}

fn other_meaning(text: &str, form: &Form, purpose: TimeUse) -> Option<String> {
    let is_number = text.bytes().all(|c| c.is_ascii_digit());
    let is_date_only = !text.contains(':');
    match *form {
        Form::After(duration) if is_number && !duration.is_zero() => {
            Some(seconds_note(text, duration))
        }
        Form::After(duration) => duration_note(text, duration),
        Form::At(_) if is_date_only && purpose != TimeUse::Since => Some(start_of_day_note(text)),
        Form::TimeOfDay(time) => time_of_day_note(text, time),
        _ => None,
    }
}

fn seconds_note(text: &str, duration: Duration) -> String {
    let alternative = if text.len() >= UNIX_TIME_DIGITS {
        format!("Unix time, write @{text}")
    } else {
        format!("minutes, write {text}m")
    };
    format!("{text} was read as seconds ({}). For {alternative}", format_duration(duration))
}

/// Returns a note if a duration, such as `18h30`, could also be a time of day.
fn duration_note(text: &str, duration: Duration) -> Option<String> {
    let clock = text.replacen('h', ":", 1);
    let ends_with_digit = text.ends_with(|c: char| c.is_ascii_digit());
    if !ends_with_digit || parse_time_of_day(&clock).is_none() {
        return None;
    }

    let duration = format_duration(duration);
    Some(format!(
        "{text} was read as a duration of {duration}. For the time of day, write \"at {clock}\""
    ))
}

/// Returns a note for `18:00:00` and `1:30`. `18:00` is clearly a time of day, so it needs none.
fn time_of_day_note(text: &str, time: Time) -> Option<String> {
    let has_seconds = text.matches(':').count() == 2;
    let has_short_hour = text.len() == "1:30".len() && text.contains(':');
    if !has_seconds && !has_short_hour {
        return None;
    }

    let since_midnight = time.duration_since(Time::midnight()).unsigned_abs();
    let duration = format_duration(since_midnight).replace(' ', "");
    Some(format!("{text} was read as a time of day. For a duration, write {duration}"))
}

/// The parts of a time. Each is given once at most, in any order.
#[derive(Debug, Clone, Default, PartialEq)]
struct TimeWords {
    days_from_today: Option<i32>,
    /// The direction of the search, if the text says `next` or `last`.
    direction: Option<i32>,
    weekday: Option<Weekday>,
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    time: Option<Time>,
    zone: Option<TimeZone>,
    says_midnight: bool,
    says_tonight: bool,
    /// Whether `midnight` means the end of the named day instead of its start.
    is_end_of_day: bool,
}

/// Stores a part of a time. Returns `None` if that part was already given.
fn set_once<T>(part: &mut Option<T>, value: T) -> Option<()> {
    if part.is_some() {
        return None;
    }
    *part = Some(value);
    Some(())
}

/// Parses the name of a weekday, which may be cut to three letters or more.
fn parse_weekday(word: &str) -> Option<Weekday> {
    if word.len() < 3 {
        return None;
    }
    let index = WEEKDAYS.iter().position(|name| name.starts_with(word))?;
    Weekday::from_monday_zero_offset(i8::try_from(index).ok()?).ok()
}

/// Parses `27`, `27th` or `27.`, but no number with a sign.
fn parse_ordinal(word: &str) -> Option<i16> {
    if !word.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let suffixes = ["st", "nd", "rd", "th", "."];
    let digits = suffixes.iter().find_map(|suffix| word.strip_suffix(suffix)).unwrap_or(word);
    digits.parse().ok()
}

/// Returns true if two words are one part of a time, such as `6 pm` or `UTC +1`.
fn belong_together(word: &str, next: &str) -> bool {
    let is_am_or_pm = matches!(next.to_lowercase().replace('.', "").as_str(), "am" | "pm");
    let is_offset =
        matches!(word.to_uppercase().as_str(), "UTC" | "GMT") && next.starts_with(['+', '-']);
    is_am_or_pm || is_offset
}

/// Returns the longest time of day with which a word starts, and the rest of the word.
fn split_time(word: &str) -> (Option<Time>, &str) {
    for end in (1..=word.len()).rev() {
        if let Some((start, rest)) = word.split_at_checked(end)
            && let Some(time) = parse_time_of_day(start)
        {
            return (Some(time), rest);
        }
    }
    (None, word)
}

impl TimeWords {
    /// Parses a time in words. An error continues the sentence "… is not a time".
    fn parse(text: &str) -> Result<Self, String> {
        let mut parts = Self::default();
        let mut words = text.split([' ', ',']).filter(|word| !word.is_empty()).peekable();
        while let Some(word) = words.next() {
            let suffix = words.next_if(|next| belong_together(word, next)).unwrap_or_default();
            let word = format!("{word}{suffix}");
            if parts.add(&word).is_none() {
                return Err(explain(&word, text));
            }
        }
        if parts.is_complete() { Ok(parts) } else { Err(String::new()) }
    }

    fn is_complete(&self) -> bool {
        let lacks_day = self.day.is_none() && (self.month.is_some() || self.year.is_some());
        let lacks_month = self.month.is_none() && self.day.is_some();
        let lacks_weekday = self.weekday.is_none() && self.direction.is_some();
        if lacks_day || lacks_month || lacks_weekday {
            return false;
        }
        self.has_day() || self.time.is_some()
    }

    fn has_day(&self) -> bool {
        self.days_from_today.is_some() || self.weekday.is_some() || self.day.is_some()
    }

    /// Returns a note if the text could mean either the start or the end of a day.
    fn other_meaning(&self, text: &str, purpose: TimeUse) -> Option<String> {
        if !self.has_day() || self.says_tonight {
            return None;
        }

        if self.says_midnight {
            return Some(if purpose == TimeUse::Since {
                format!("{text} was read as the start of that day. For its end, name the next day")
            } else {
                format!("{text} was read as the end of that day. For its start, write 00:00")
            });
        }
        if self.time.is_none() && purpose != TimeUse::Since {
            return Some(start_of_day_note(text));
        }
        None
    }

    /// Adds a word. Returns `None` if the word is unknown or repeats a part.
    fn add(&mut self, word: &str) -> Option<()> {
        let lower = word.to_lowercase();
        self.says_midnight |= lower.starts_with("midnight");
        self.says_tonight |= lower == "tonight";

        match lower.as_str() {
            "at" | "on" | "until" | "since" | "this" | "of" => Some(()),
            "yesterday" => set_once(&mut self.days_from_today, -1),
            "today" | "tonight" => set_once(&mut self.days_from_today, 0),
            "tomorrow" => set_once(&mut self.days_from_today, 1),
            "last" => set_once(&mut self.direction, BACKWARDS),
            "next" => set_once(&mut self.direction, FORWARDS),
            _ => self.add_date_or_time(word),
        }
    }

    fn add_date_or_time(&mut self, word: &str) -> Option<()> {
        let lower = word.to_lowercase();
        match parse_ordinal(&lower) {
            Some(year @ 1970..) => return set_once(&mut self.year, year),
            Some(day @ 1..=31) => return set_once(&mut self.day, i8::try_from(day).ok()?),
            _ => {}
        }

        let name = lower.trim_end_matches('.');
        if let Some(weekday) = parse_weekday(name) {
            return set_once(&mut self.weekday, weekday);
        }
        if let Some(month) = month::number(name) {
            return set_once(&mut self.month, month);
        }

        if let Some((date, time)) = parse_numeric_date(word) {
            set_once(&mut self.year, date.year())?;
            set_once(&mut self.month, date.month())?;
            set_once(&mut self.day, date.day())?;
            return self.add_time_or_zone(time);
        }
        self.add_time_or_zone(word)
    }

    /// Adds `6pm`, `UTC` or `18:00+01:00`.
    fn add_time_or_zone(&mut self, word: &str) -> Option<()> {
        let (time, zone) = split_time(word);
        if let Some(time) = time {
            set_once(&mut self.time, time)?;
        }
        if zone.is_empty() {
            return Some(());
        }

        // Abbreviations are in upper case, unlike names such as `Europe/Berlin`.
        let name = if zone.contains('/') { zone.to_owned() } else { zone.to_uppercase() };
        let (mut zones, unparsed) = split_zone(&name);
        if zones.len() != 1 || !unparsed.is_empty() {
            return None;
        }
        set_once(&mut self.zone, zones.pop()?)
    }

    /// Returns the time that the words mean. `zone` and `step` apply unless the words name their
    /// own.
    fn find(&self, now: Timestamp, zone: &TimeZone, step: i32) -> Option<Timestamp> {
        let zone = self.zone.as_ref().unwrap_or(zone);
        let step = self.direction.unwrap_or(step);
        let today = zone.to_datetime(now).date();

        if let Some(days) = self.days_from_today {
            let date = today.checked_add(days.days()).ok()?;
            return self.time_on(date, zone);
        }
        if let Some(year) = self.year {
            let (Some(month), Some(day)) = (self.month, self.day) else { return None };
            let date = Date::new(year, month, day).ok()?;
            return self.time_on(date, zone);
        }

        // Search day by day for the nearest date that fits the words. `next Thursday` and
        // `last Thursday` are never today.
        let distances =
            if self.direction.is_some() { 1..MAX_SEARCHED_DAYS } else { 0..MAX_SEARCHED_DAYS };
        distances
            .filter_map(|distance| today.checked_add((distance * step).days()).ok())
            .filter_map(|date| self.time_on(date, zone))
            .find(|at| if step == FORWARDS { *at > now } else { *at <= now })
    }

    /// Returns the time on this date, unless the words name another day.
    fn time_on(&self, date: Date, zone: &TimeZone) -> Option<Timestamp> {
        let fits = self.weekday.is_none_or(|weekday| weekday == date.weekday())
            && self.month.is_none_or(|month| month == date.month())
            && self.day.is_none_or(|day| day == date.day());
        if !fits {
            return None;
        }

        let time = self.time.unwrap_or(Time::midnight());
        // `tonight 2am` is after midnight.
        let is_next_day = self.is_end_of_day || (self.says_tonight && time.hour() < 12);
        let date = if is_next_day { date.tomorrow().ok()? } else { date };
        zone.to_timestamp(date.to_datetime(time)).ok()
    }
}

/// Parses a date in which the order of day and month is certain. Returns the time that follows
/// without a space.
fn parse_numeric_date(word: &str) -> Option<(Date, &str)> {
    let (date, time) = word.split_once(['T', ':']).unwrap_or((word, ""));
    let formats =
        ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%d/%b/%Y", "%d-%b-%Y", "%d/%m/%Y", "%m/%d/%Y"];
    let mut dates = formats
        .into_iter()
        .filter_map(|format| Date::strptime(format, date).ok())
        .filter(|date| date.year() >= 1970);
    let first = dates.next()?;
    dates.all(|other| other == first).then_some((first, time))
}

/// Explains why a word of `text` was refused.
fn explain(word: &str, text: &str) -> String {
    let (zones, _) = split_zone(&word.to_uppercase());
    let is_numeric_date =
        word.contains('/') && word.split('/').all(|part| part.parse::<u16>().is_ok());

    if zones.len() > 1 {
        format!(": several zones are called {word}. Write an offset such as +01:00")
    } else if is_numeric_date {
        ": write the year first, or the name of the month".to_owned()
    } else if word != text {
        format!(": {word:?} does not fit")
    } else {
        String::new()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Resolves a time as if it were now Thursday, 13:00 in Berlin.
    fn resolve(text: &str, purpose: TimeUse) -> Result<String, String> {
        let now = "2026-11-26T12:00:00Z".parse().unwrap();
        let berlin = TimeZone::get("Europe/Berlin").unwrap();
        let when = When::parse(text, purpose)?;
        let at = if purpose == TimeUse::Since {
            when.resolve_past(now, &berlin)?
        } else {
            when.resolve(now, &berlin).ok_or("none")?
        };
        Ok(berlin.to_datetime(at).strftime("%y-%m-%d %H:%M").to_string())
    }

    #[test]
    fn an_end_is_the_next_such_time() {
        for (expected, texts) in [
            (
                "26-11-26 18:00",
                "6pm|6 PM|6:00 p.m.|6.00pm|at 18:00|until 6pm|today 18:00|17:00 UTC|17:00z|5pm \
                 utc|thu 6pm|18:00:00",
            ),
            (
                "26-11-26 18:00",
                "12:00 America/New_York|09:00-08:00|17:00 +0000|@1795712400|now+5h|5H|300 Min|for 5 hours|in \
                 5h",
            ),
            ("26-11-26 14:30", "1h30|1.5h|1 hour 30 minutes|90 minutes|+90m"),
            (
                "26-11-27 06:00",
                "tomorrow 06:00|Tomorrow at 6am|6am tomorrow|6am|fri 6:00|Friday, 6 am|27 Nov \
                 6am|Nov 27th 2026 06:00",
            ),
            (
                "26-11-27 06:00",
                "27.11.2026 06:00|2026/11/27 6:00|11/27/2026 6am|27/11/2026 6am|2026-11-27 6:00 \
                 am|2026-11-27T6am",
            ),
            (
                "26-11-27 06:00",
                "Fri Nov 27 05:00:00 UTC 2026|Fri, 27 Nov 2026 05:00:00 \
                 +0000|27/Nov/2026:05:00:00 +0000",
            ),
            (
                "26-11-27 00:00",
                "tomorrow|midnight|12am|friday|tonight|midnight tonight|today midnight|Thursday \
                 midnight",
            ),
            (
                "26-11-28 00:00",
                "Friday midnight|midnight on fri|tomorrow at midnight|2026-11-27 midnight|Nov 27 \
                 midnight UTC+1",
            ),
            (
                "26-11-26 18:00",
                "6pm UTC+1|18:00 GMT+1|6pm utc +1|12:00 UTC-5|22:30 UTC+5:30|2026-11-26 18:00 \
                 UTC+1|6pm tonight",
            ),
            ("26-11-27 02:00", "tonight 2am"),
            ("26-11-27 12:00", "noon|12pm"),
            ("26-12-03 18:00", "next thursday 6pm"),
            ("28-02-29 00:00", "Feb 29"),
        ] {
            for text in texts.split('|') {
                assert_eq!(resolve(text, TimeUse::Until).as_deref(), Ok(expected), "{text}");
            }
        }
    }

    #[test]
    fn a_start_is_the_last_such_time() {
        for (expected, texts) in [
            ("26-11-25 18:00", "6pm|yesterday 18:00|wed 6pm|Nov 25 18:00:00|17:00 UTC"),
            ("26-11-26 12:00", "1 hour ago|last hour|now-1h|-1h|01:00:00|noon"),
            ("26-11-26 00:00", "today|thursday"),
            ("26-11-19 00:00", "last thursday"),
            ("25-12-24 00:00", "24 December"),
        ] {
            for text in texts.split('|') {
                assert_eq!(resolve(text, TimeUse::Since).as_deref(), Ok(expected), "{text}");
            }
        }
    }

    #[test]
    fn what_is_uncertain_is_refused() {
        let texts = "|at|UTC|13pm|0am|6pm 7pm|tomorrow 6|next|next week|November|Feb 30|mon \
                     2026-11-27 6pm|1M|1 month|1h ago|-1h|24:00";
        for text in texts.split('|') {
            assert!(resolve(text, TimeUse::Until).is_err(), "{text}");
        }
        for text in ["1m30", "1.5d", "a day", "half an hour", "an hour ago"] {
            for purpose in [TimeUse::Since, TimeUse::Until, TimeUse::Pause] {
                assert!(resolve(text, purpose).is_err(), "{text}");
            }
        }
        assert!(resolve("tomorrow", TimeUse::Since).unwrap_err().contains("future"));
        assert!(resolve("1.5d", TimeUse::Since).unwrap_err().contains("fraction"));
        assert_eq!(resolve("2 Hours Ago", TimeUse::Since).as_deref(), Ok("26-11-26 11:00"));
        assert!(resolve("6pm IST", TimeUse::Until).unwrap_err().contains("several zones"));
        assert!(resolve("01/12/2026", TimeUse::Until).unwrap_err().contains("year first"));
    }

    #[test]
    fn a_form_with_two_meanings_says_which_was_taken_and_the_other_can_be_written() {
        let note = |text, purpose| When::parse(text, purpose).unwrap().note.unwrap_or_default();
        let duration =
            "08:02:00 was read as a duration of 8h 2m. For the time of day, write \"at 08:02:00\"";
        assert_eq!(
            [note("08:02:00", TimeUse::Since), note("08:02:00", TimeUse::Pause)],
            [duration; 2]
        );
        assert_eq!(resolve("at 08:02:00", TimeUse::Since).unwrap(), "26-11-26 08:02");
        assert_eq!(
            note("18:00:00", TimeUse::Until),
            "18:00:00 was read as a time of day. For a duration, write 18h"
        );
        assert_eq!(
            note("1:30", TimeUse::Pause),
            "1:30 was read as a time of day. For a duration, write 1h30m"
        );
        assert_eq!(
            note("90", TimeUse::Since),
            "90 was read as seconds (1m 30s). For minutes, write 90m"
        );
        assert!(note("Friday midnight", TimeUse::Until).contains("the end of that day"));
        for day in ["Friday", "2026-11-27"] {
            assert!(
                note(day, TimeUse::Pause)
                    .ends_with(&format!("For its end, write \"{day} midnight\""))
            );
        }
        assert!(note("18h30", TimeUse::Pause).ends_with("\"at 18:30\""));
        assert_eq!(["18:00", "2h", "1h30m", "6pm"].map(|text| note(text, TimeUse::Pause)), [""; 4]);
    }

    #[test]
    fn a_past_clock_time_is_a_duration_and_a_date_needs_no_hyphens() {
        assert_eq!(
            parse_form("01:00:00", TimeUse::Since),
            Some(Form::After(Duration::from_secs(3600)))
        );
        assert_eq!(
            parse_form("20261228T06:00-00", TimeUse::Until),
            Some(Form::Exact("2026-12-28T06:00Z".parse().unwrap()))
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
            assert_eq!(parse_form(&text, TimeUse::Until), Some(Form::Exact(at)), "{text}");
            let (start, end) = text.split_at(rng.usize(..text.len()));
            assert!(parse_form(&format!("{start}é{end}"), TimeUse::Until).is_none());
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
            let when = When::until(text).unwrap();
            assert_eq!(when.resolve(now, &berlin).unwrap().to_string(), expected, "{text}");
        }
        for (text, expected) in
            [("1 hour ago", "2026-11-26T11:00:00Z"), ("18:00", "2026-11-25T17:00:00Z")]
        {
            assert_eq!(
                When::since(text).unwrap().resolve_past(now, &berlin).unwrap().to_string(),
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
            assert!(parse_form(invalid, TimeUse::Until).is_none(), "{invalid}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_resolved_or_refused(
            text in ".{0,20}|(([0-9:./T@+-]{1,6}|pm|nov|mon|next|today|UTC|é|h) ?){1,5}",
        ) {
            for purpose in [TimeUse::Since, TimeUse::Until, TimeUse::Pause] {
                let _ = resolve(&text, purpose);
            }
        }
    }
}
