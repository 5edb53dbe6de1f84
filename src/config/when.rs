//! Times as people say them, such as `tomorrow 6pm` or `Dec 28 18:00 UTC`. They mean the next such
//! time, or the last one.

use jiff::civil::{Date, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

use super::moment::parse_time_of_day;
use super::{Moment, parse_duration};
use crate::model::cluster::format_duration;
use crate::util::month;
use crate::util::zone::split_zone;

const MAX_LENGTH: usize = 100;
/// February 29 can be this many days away.
const MAX_SEARCHED_DAYS: i32 = 8 * 366;
const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// What a time is given for. Released versions read `02:00:00` differently for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeUse {
    Since,
    Until,
    Pause,
}

/// A time that was understood. [`Moment`] is released, so this type has the forms that came later.
#[derive(Debug, Clone, PartialEq)]
pub struct When {
    form: TimeForm,
    /// If the text has two meanings: which was taken, and how to write the other.
    pub note: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
enum TimeForm {
    Moment(Moment),
    Words(TimeWords),
}

impl From<Moment> for When {
    fn from(moment: Moment) -> Self {
        Self { form: TimeForm::Moment(moment), note: None }
    }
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
        let moment = match purpose {
            TimeUse::Since => Moment::parse_past(text),
            TimeUse::Until => Moment::parse(text),
            TimeUse::Pause => {
                parse_duration(text).map(Moment::After).or_else(|_| Moment::parse(text))
            }
        };
        if let Some(moment) = moment.ok().or_else(|| parse_offset(text, purpose)) {
            return Ok(Self {
                form: TimeForm::Moment(moment),
                note: other_meaning(text, moment, purpose),
            });
        }
        let mut words = TimeWords::parse(text).map_err(|why| {
            let day = if purpose == TimeUse::Since { "yesterday" } else { "tomorrow" };
            format!(
                "{text:?} is not a time{why}. Examples: 2h, 6pm, \"{day} 06:00\", \"2026-11-28 \
                 06:00 UTC\""
            )
        })?;
        words.is_end_of_day = words.says_midnight && words.has_day() && purpose != TimeUse::Since;
        Ok(Self { note: words.other_meaning(text, purpose), form: TimeForm::Words(words) })
    }

    pub fn duration(&self) -> Option<std::time::Duration> {
        if let TimeForm::Moment(Moment::After(duration)) = self.form {
            Some(duration)
        } else {
            None
        }
    }

    /// Returns the next such time, or the only one.
    pub fn resolve(&self, now: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        match &self.form {
            TimeForm::Moment(moment) => moment.resolve(now, zone),
            TimeForm::Words(words) => words.find(now, zone, 1),
        }
    }

    /// Returns the start of a period that ends now, or why it is none.
    pub fn resolve_past(&self, now: Timestamp, zone: &TimeZone) -> Result<Timestamp, &'static str> {
        match &self.form {
            TimeForm::Moment(moment) => *moment,
            TimeForm::Words(words) => {
                Moment::Exact(words.find(now, zone, -1).ok_or("there is no such day")?)
            }
        }
        .resolve_past(now, zone)
    }
}

/// Parses `now`, `now-2h`, `last 2h`, `for 2h` and `@1795845600`.
fn parse_offset(text: &str, purpose: TimeUse) -> Option<Moment> {
    if let Some(seconds) = text.strip_prefix('@') {
        return Timestamp::from_second(seconds.parse().ok()?).ok().map(Moment::Exact);
    } else if text.eq_ignore_ascii_case("now") {
        return Some(Moment::After(std::time::Duration::ZERO));
    }
    let prefixes = if purpose == TimeUse::Since {
        ["now-", "-", "last ", "past "]
    } else {
        ["now+", "for ", "in ", "next "]
    };
    let rest = prefixes.into_iter().find_map(|prefix| text.strip_prefix(prefix))?;
    // `last hour` has no number. `next week` could also mean Monday.
    let one = ["hour", "minute"].contains(&rest).then(|| format!("1 {rest}"));
    parse_duration(one.as_deref().unwrap_or(rest)).ok().map(Moment::After)
}

fn start_of_day_note(text: &str) -> String {
    format!("{text} was read as the start of that day. For its end, write \"{text} midnight\"")
}

fn other_meaning(text: &str, moment: Moment, purpose: TimeUse) -> Option<String> {
    let is_number = text.bytes().all(|c| c.is_ascii_digit());
    let (taken, other) = match moment {
        Moment::After(time) if is_number && !time.is_zero() => {
            let other = if text.len() >= 10 {
                format!("Unix time, write @{text}")
            } else {
                format!("minutes, write {text}m")
            };
            (format!("seconds ({})", format_duration(time)), other)
        }
        Moment::After(time) => {
            let clock = text
                .split_once('h')
                .map_or(text.to_owned(), |(hour, minute)| format!("{hour}:{minute}"));
            parse_time_of_day(&clock).filter(|_| text.ends_with(|c: char| c.is_ascii_digit()))?;
            (
                format!("a duration of {}", format_duration(time)),
                format!("the time of day, write \"at {clock}\""),
            )
        }
        Moment::At(_) if purpose != TimeUse::Since && !text.contains(':') => {
            return Some(start_of_day_note(text));
        }
        // `18:00` is clearly a time of day, so it needs no note.
        Moment::TimeOfDay(time)
            if text.matches(':').count() == 2 || text.len() == 4 && text.contains(':') =>
        {
            let duration = format_duration(time.duration_since(Time::midnight()).unsigned_abs());
            ("a time of day".to_owned(), format!("a duration, write {}", duration.replace(' ', "")))
        }
        _ => return None,
    };
    Some(format!("{text} was read as {taken}. For {other}"))
}

/// The parts of a time. Each is given once at most, in any order.
#[derive(Debug, Clone, Default, PartialEq)]
struct TimeWords {
    days_from_today: Option<i32>,
    /// From `next` or `last`.
    direction: Option<i32>,
    weekday: Option<Weekday>,
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    time: Option<Time>,
    zone: Option<TimeZone>,
    says_midnight: bool,
    says_tonight: bool,
    /// Whether it is the midnight after the day.
    is_end_of_day: bool,
}

fn set<T>(place: &mut Option<T>, value: T) -> Option<()> {
    place.replace(value).is_none().then_some(())
}

/// Returns the position of a name, which may be cut to three letters or more.
fn position(names: &[&str], word: &str) -> Option<i8> {
    let word = word.trim_end_matches('.');
    (1..)
        .zip(names)
        .find(|(_, name)| word.len() >= 3 && name.starts_with(word))
        .map(|(number, _)| number)
}

impl TimeWords {
    /// The error continues the sentence "… is not a time".
    fn parse(text: &str) -> Result<Self, String> {
        let mut parts = Self::default();
        let mut words = text.split([' ', ',']).filter(|word| !word.is_empty()).peekable();
        while let Some(word) = words.next() {
            let is_half =
                |next: &str| ["am", "pm"].contains(&&*next.to_lowercase().replace('.', ""));
            let is_offset = |next: &str| {
                ["UTC", "GMT"].contains(&&*word.to_uppercase()) && next.starts_with(['+', '-'])
            };
            let word = format!(
                "{word}{}",
                words.next_if(|next| is_half(next) || is_offset(next)).unwrap_or_default()
            );
            if parts.add(&word).is_none() {
                return Err(explain(&word, word != text));
            }
        }
        let is_whole = parts.month.is_some() == parts.day.is_some()
            && (parts.year.is_none() || parts.day.is_some())
            && (parts.direction.is_none() || parts.weekday.is_some())
            && (parts.has_day() || parts.time.is_some());
        if is_whole { Ok(parts) } else { Err(String::new()) }
    }

    fn has_day(&self) -> bool {
        self.days_from_today.is_some() || self.weekday.is_some() || self.day.is_some()
    }

    /// A day has two midnights, and a day without a time could mean either.
    fn other_meaning(&self, text: &str, purpose: TimeUse) -> Option<String> {
        match (self.says_midnight, purpose) {
            _ if !self.has_day() || self.says_tonight => None,
            (true, TimeUse::Since) => Some(format!(
                "{text} was read as the start of that day. For its end, name the next day"
            )),
            (true, _) => {
                Some(format!("{text} was read as the end of that day. For its start, write 00:00"))
            }
            (false, TimeUse::Since) => None,
            (false, _) => self.time.is_none().then(|| start_of_day_note(text)),
        }
    }

    fn add(&mut self, word: &str) -> Option<()> {
        let lower = word.to_lowercase();
        self.says_midnight |= lower.starts_with("midnight");
        self.says_tonight |= lower == "tonight";
        let digits = ["st", "nd", "rd", "th", "."]
            .iter()
            .find_map(|end| lower.strip_suffix(end))
            .unwrap_or(&lower);
        let number: Option<i16> =
            digits.parse().ok().filter(|_| digits.starts_with(|c: char| c.is_ascii_digit()));
        match (lower.as_str(), number) {
            ("at" | "on" | "until" | "since" | "this" | "of", _) => Some(()),
            ("yesterday", _) => set(&mut self.days_from_today, -1),
            ("today" | "tonight", _) => set(&mut self.days_from_today, 0),
            ("tomorrow", _) => set(&mut self.days_from_today, 1),
            ("last", _) => set(&mut self.direction, -1),
            ("next", _) => set(&mut self.direction, 1),
            (_, Some(year @ 1970..)) => set(&mut self.year, year),
            (_, Some(day @ 1..=31)) => set(&mut self.day, i8::try_from(day).ok()?),
            _ => match (
                position(&WEEKDAYS, &lower),
                month::number(lower.trim_end_matches('.')),
                parse_numeric_date(word),
            ) {
                (Some(day), ..) => {
                    set(&mut self.weekday, Weekday::from_monday_one_offset(day).ok()?)
                }
                (_, Some(month), _) => set(&mut self.month, month),
                (.., Some((date, time))) => {
                    set(&mut self.year, date.year())?;
                    set(&mut self.month, date.month())?;
                    set(&mut self.day, date.day())?;
                    if time.is_empty() { Some(()) } else { self.add_time_or_zone(time) }
                }
                _ => self.add_time_or_zone(word),
            },
        }
    }

    /// Adds `6pm`, `UTC` or `18:00+01:00`.
    fn add_time_or_zone(&mut self, word: &str) -> Option<()> {
        let mut ends = (1..=word.len()).rev().filter_map(|end| word.split_at_checked(end));
        let (time, zone) = ends
            .find_map(|(time, zone)| Some((Some(parse_time_of_day(time)?), zone)))
            .unwrap_or((None, word));
        time.map_or(Some(()), |time| set(&mut self.time, time))?;
        let name = if zone.contains('/') { zone.to_owned() } else { zone.to_uppercase() };
        match split_zone(&name) {
            _ if zone.is_empty() => Some(()),
            (mut zones, "") if zones.len() == 1 => set(&mut self.zone, zones.pop()?),
            _ => None,
        }
    }

    /// Searches day by day, forwards if `step` is 1 and backwards if it is -1.
    fn find(&self, now: Timestamp, zone: &TimeZone, step: i32) -> Option<Timestamp> {
        let (zone, step) = (self.zone.as_ref().unwrap_or(zone), self.direction.unwrap_or(step));
        let today = zone.to_datetime(now).date();
        let fits = |date: &Date| {
            self.weekday.is_none_or(|it| it == date.weekday())
                && self.month.zip(self.day).is_none_or(|it| it == (date.month(), date.day()))
        };
        // `tonight 2am` is after midnight.
        let is_next_day = self.is_end_of_day
            || (self.says_tonight && self.time.is_none_or(|time| time.hour() < 12));
        let at = |date: Date| {
            let date = if is_next_day { date.tomorrow().ok()? } else { date };
            zone.to_timestamp(date.to_datetime(self.time.unwrap_or(Time::midnight()))).ok()
        };
        let after = |days: i32| today.checked_add(days.days()).ok();
        match (self.days_from_today, self.year) {
            (Some(days), _) => at(after(days).filter(fits)?),
            (_, Some(year)) => at(Date::new(year, self.month?, self.day?).ok().filter(fits)?),
            _ => {
                let days = (i32::from(self.direction.is_some())..MAX_SEARCHED_DAYS)
                    .filter_map(|days| after(days * step));
                days.filter(fits).filter_map(at).find(|at| (*at > now) == (step > 0))
            }
        }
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
        .filter(|it| it.year() >= 1970);
    let first = dates.next()?;
    dates.all(|other| other == first).then_some((first, time))
}

fn explain(word: &str, is_part: bool) -> String {
    if split_zone(&word.to_uppercase()).0.len() > 1 {
        format!(": several zones are called {word}. Write an offset such as +01:00")
    } else if word.split('/').count() > 1 && word.split('/').all(|part| part.parse::<u16>().is_ok())
    {
        ": write the year first, or the name of the month".to_owned()
    } else if is_part {
        format!(": {word:?} does not fit")
    } else {
        String::new()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// It is Thursday, 13:00 in Berlin.
    fn resolve(text: &str, purpose: TimeUse) -> Result<String, String> {
        let (now, berlin) =
            ("2026-11-26T12:00:00Z".parse().unwrap(), TimeZone::get("Europe/Berlin").unwrap());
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
                "12:00 America/New_York|09:00-08:00|17:00 +0000|@1795712400|now+5h|for 5 hours|in \
                 5h",
            ),
            ("26-11-26 14:30", "1h30|1H30|1.5h|1 hour and 30 minutes|90 Minutes|+90m"),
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
            ("26-11-26 12:00", "an hour ago|last hour|now-1h|-1h|01:00:00|noon"),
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
        assert!(resolve("tomorrow", TimeUse::Since).unwrap_err().contains("future"));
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

    proptest! {
        #[test]
        fn any_text_is_resolved_or_refused(text in ".{0,20}|(([0-9:./T@+-]{1,6}|pm|nov|mon|next|today|UTC|é|h) ?){1,5}") {
            for purpose in [TimeUse::Since, TimeUse::Until, TimeUse::Pause] {
                let _ = resolve(&text, purpose);
            }
        }
    }
}
