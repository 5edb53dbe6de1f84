//! Reads dates as people and programs write them.

use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;

use super::options::DateOrder::{self, DayFirst, MonthFirst};
use super::title::is_letter;

/// The longest text that can be a date. Searching a long note for one would take a while.
const MAX_DATE_BYTES: usize = 200;

/// Returns true for a date in any format.
pub fn is_date(cell: &str) -> bool {
    any_date(cell).is_some()
}

/// Returns true for a date without a time of day.
pub fn is_midnight(cell: &str) -> bool {
    any_date(cell).is_some_and(|at| at.time() == Time::midnight())
}

fn any_date(cell: &str) -> Option<DateTime> {
    parse_date(cell, DayFirst).or_else(|| parse_date(cell, MonthFirst)).map(|(at, _)| at)
}

/// Parses a date with its offset from UTC, if it has one. The time of day is midnight if it is
/// missing.
pub fn parse_date(text: &str, order: DateOrder) -> Option<(DateTime, Option<Offset>)> {
    if text.len() > MAX_DATE_BYTES {
        return None;
    }
    let has_several_cells = text.contains([';', '|', '\t']);
    if has_several_cells {
        return None;
    }

    let (local_text, offset_text) = text.split_at(find_offset(text).unwrap_or(text.len()));
    let parts = DateParts::find(local_text)?;
    let is_only_time_of_day = parts.separator == Some(':');
    if is_only_time_of_day {
        return None;
    }

    let offset = match offset_text {
        "" if parts.is_utc => Some(Offset::UTC),
        "" => None,
        _ => Some(parse_offset(offset_text)?),
    };
    Some((parts.to_datetime(order)?, offset))
}

/// Returns the position of the first sign after the time of day. Earlier dashes belong to the date.
fn find_offset(text: &str) -> Option<usize> {
    let colon = text.find(':')?;
    Some(colon + text[colon..].find(['+', '-'])?)
}

fn parse_offset(text: &str) -> Option<Offset> {
    ["%z", "%:::z"].iter().find_map(|format| {
        let (parsed, _length) = BrokenDownTime::parse_prefix(format, text).ok()?;
        parsed.offset()
    })
}

fn parse_year(text: &str) -> Option<i16> {
    let year: i16 = text.parse().ok()?;
    match text.len() {
        2 => Some(2000 + year),
        4 if (1970..3000).contains(&year) => Some(year),
        _ => None,
    }
}

#[derive(Debug, Default)]
struct DateParts<'a> {
    numbers: Vec<&'a str>,
    /// The month, if it is a name.
    month: Option<i8>,
    /// The hours to add on a 12-hour clock: 0 for AM and 12 for PM.
    half_day: Option<i8>,
    is_utc: bool,
    /// The character after the first number.
    separator: Option<char>,
}

impl<'a> DateParts<'a> {
    /// Splits a text into the parts of a date. Returns `None` if it has a word that no date has.
    fn find(text: &'a str) -> Option<Self> {
        let mut parts = Self::default();
        // Runs of digits alternate with runs of other characters.
        for run in
            text.as_bytes().chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit())
        {
            let run = std::str::from_utf8(run).ok()?;
            if run.starts_with(|c: char| c.is_ascii_digit()) {
                parts.numbers.push(run);
                continue;
            }

            let follows_first_number = parts.numbers.len() == 1;
            if follows_first_number {
                parts.separator = run.chars().next();
            }
            // At the edge of a word, U+FFFD is what remains of a no-break space.
            let words = run.split(|c| !is_letter(c)).map(|word| word.trim_matches('\u{fffd}'));
            for word in words.filter(|word| !word.is_empty()) {
                parts.add_word(word)?;
            }
        }

        parts.split_compact_date();
        Some(parts)
    }

    /// Splits a date without separators: 20260302, 2026030213 or 20260302T130500.
    fn split_compact_date(&mut self) {
        let [first, ..] = self.numbers[..] else { return };
        if !matches!(first.len(), 8 | 10 | 12 | 14) {
            return;
        }

        let (year, after_year) = first.split_at(4);
        let mut numbers = vec![year];
        for digits in [after_year].iter().chain(&self.numbers[1..]) {
            let pairs = digits.as_bytes().chunks(2);
            numbers.extend(pairs.filter_map(|pair| std::str::from_utf8(pair).ok()));
        }
        self.numbers = numbers;
    }

    fn to_datetime(&self, order: DateOrder) -> Option<DateTime> {
        // If the month is a name, only the day and the year are numbers.
        let date_length = if self.month.is_some() { 2 } else { 3 };
        let (date_numbers, time_numbers) = self.numbers.split_at_checked(date_length)?;

        let is_day_first = order == DayFirst || self.separator == Some('.');
        let (year, month, day) = match (date_numbers, self.month) {
            ([year, day], Some(named_month)) if year.len() == 4 => (year, named_month, day),
            ([day, year], Some(named_month)) => (year, named_month, day),
            ([year, month, day], None) if year.len() == 4 => (year, month.parse().ok()?, day),
            ([day, month, year], None) if is_day_first => (year, month.parse().ok()?, day),
            ([month, day, year], None) => (year, month.parse().ok()?, day),
            _ => return None,
        };

        let full_year = parse_year(year)?;
        let day_of_month = day.parse().ok()?;
        let date = Date::new(full_year, month, day_of_month).ok()?;
        let time = parse_time(time_numbers, self.half_day)?;
        Some(date.to_datetime(time))
    }

    fn add_word(&mut self, word: &str) -> Option<()> {
        match word.to_lowercase().as_str() {
            "t" | "m" | "at" | "um" | "uhr" => {}
            "z" | "utc" | "gmt" => self.is_utc = true,
            "a" | "am" => self.half_day = Some(0),
            "p" | "pm" => self.half_day = Some(12),
            word if self.month.is_none() && is_weekday(word) => {}
            word => self.month = Some(parse_month(word)?),
        }
        Some(())
    }
}

/// Parses hour, minute, second and decimals. All can be missing.
fn parse_time(numbers: &[&str], half_day: Option<i8>) -> Option<Time> {
    if numbers.len() > 4 {
        return None;
    }

    let number = |index: usize| numbers.get(index).unwrap_or(&"0").parse::<i8>().ok();
    let mut hour = number(0)?;
    if let Some(half_day) = half_day {
        hour = hour % 12 + half_day;
    }
    Time::new(hour, number(1)?, number(2)?, 0).ok()
}

/// Returns true if a word starts like an English or German weekday.
fn is_weekday(word: &str) -> bool {
    let start = word.get(..2).unwrap_or_default();
    ["mo", "tu", "we", "th", "fr", "sa", "su", "di", "mi", "do", "so"].contains(&start)
}

/// Parses the English or German name of a month.
fn parse_month(word: &str) -> Option<i8> {
    let start: String = word.chars().take(3).collect();
    match start.as_str() {
        "mär" | "m\u{fffd}r" | "mrz" => Some(3),
        "mai" => Some(5),
        "okt" => Some(10),
        "dez" => Some(12),
        english => crate::util::month::number(english),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_of_many_programs_are_read() {
        for text in [
            "2026-03-02T13:05:00Z",
            "2026-03-02 13:05",
            "2026-03-02 13:05:00.000",
            "2026-03-02 13:05:00,000",
            "2026-03-02 13:05:00 UTC",
            "2026-03-02 13:05:00 +0000 UTC",
            "2026-03-02T13:05:00+00:00",
            "2026/03/02 13:05:00",
            "02.03.2026 13:05",
            "2.3.26 13:05",
            "03-02-2026 13:05:00.000",
            "02/Mar/2026:13:05:00 +0000",
            "2 Mar 2026 13:05",
            "2. März 2026, 13:05",
            "Mar 2, 2026, 1:05 PM",
            "Mar 2, 2026, 1:05\u{202f}PM",
            "Mar 2, 2026 @ 13:05:00.000",
            "March 2, 2026 01:05:00 pm",
            "Mon, 02 Mar 2026 13:05:00 GMT",
            "Mon Mar 02 2026 13:05:00 GMT+0000 (Greenwich Mean Time)",
            "202603021305",
            "20260302130500",
            "20260302T130500Z",
        ] {
            let (at, offset) = parse_date(text, MonthFirst).unwrap_or_else(|| panic!("{text}"));
            assert_eq!(at.to_string(), "2026-03-02T13:05:00", "{text}");
            assert!(offset.is_none_or(|offset| offset == Offset::UTC), "{text}");
        }
        for text in [
            "2026-03-02",
            "02.03.2026",
            "20260302",
            "02/Mar/2026:00",
            "2026030200",
            "Mar 2, 2026, 12AM",
        ] {
            let date = parse_date(text, DayFirst).map(|(at, _)| at.to_string());
            assert_eq!(date.as_deref(), Some("2026-03-02T00:00:00"), "{text}");
        }
    }

    #[test]
    fn only_slashes_and_dashes_need_an_order() {
        let dates = |text| {
            [DayFirst, MonthFirst]
                .map(|order| parse_date(text, order).map(|(at, _)| at.date().to_string()))
        };
        let [february, january] = ["2026-02-01", "2026-01-02"].map(|date| Some(date.to_owned()));
        assert_eq!(dates("01/02/2026 00:00"), [february.clone(), january]);
        assert_eq!(dates("01.02.2026 00:00"), [february.clone(), february]);
        assert_eq!(dates("31/01/2026")[1], None);
    }

    #[test]
    fn offsets_are_read() {
        for (text, hours) in [
            ("2026-03-02T13:05:00+01:00", 1),
            ("2026-03-02 13:05:00-0500", -5),
            ("2026-03-02 13:05+02", 2),
        ] {
            assert_eq!(
                parse_date(text, DayFirst).unwrap().1,
                Some(jiff::tz::offset(hours)),
                "{text}"
            );
        }
    }

    #[test]
    fn other_texts_are_no_dates() {
        for text in [
            "",
            "noon",
            "12:01:00 AM",
            "1772409600",
            "30.225",
            "1.813",
            "1.12.000",
            "1,234,567",
            "2026-13-01",
            "2026-03-02 25:00",
            "2026-03-02 x",
        ] {
            assert!(!is_date(text), "{text}");
        }
    }
}
