//! The English names of months, and months as people type them.

use std::str::FromStr;

use jiff::ToSpan;
use jiff::civil::Date;

const NAMES: &str =
    "January February March April May June July August September October November December";

/// Returns `Jan`, `Feb` and so on.
pub fn short_names() -> impl Iterator<Item = &'static str> {
    NAMES.split(' ').map(|name| &name[..3])
}

/// Returns the number of a month. Its name may be in any case, and cut to three letters or more.
pub fn number(word: &str) -> Option<i8> {
    if word.len() < 3 {
        return None;
    }
    for (number, name) in (1..).zip(NAMES.split(' ')) {
        if name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word)) {
            return Some(number);
        }
    }
    None
}

/// A month of the past or the present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WantedMonth {
    Current,
    Previous,
    /// The most recent month with this number, which may be the current one.
    Named(i8),
    /// The month that starts on this date.
    Exact(Date),
}

impl WantedMonth {
    /// Returns the first day of the month. `current` is the first day of the current month.
    pub(crate) fn resolve(self, current: Date) -> Date {
        match self {
            Self::Current => current,
            Self::Previous => current.saturating_sub(1.month()),
            Self::Named(month) => {
                current.saturating_sub((current.month() - month).rem_euclid(12).months())
            }
            Self::Exact(first) => first,
        }
    }
}

impl FromStr for WantedMonth {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.to_lowercase();
        let words: Vec<&str> =
            text.split([' ', '-', '/', '.', ',']).filter(|word| !word.is_empty()).collect();

        let wanted = if text.starts_with('-') {
            None
        } else {
            match words[..] {
                ["this" | "current"] | ["this" | "current", "month"] => Some(Self::Current),
                ["last" | "previous"] | ["last" | "previous", "month"] => Some(Self::Previous),
                [name] => parse_month(name).map(Self::Named),
                // The JSON output writes a month as its first day.
                [year, name, "01"] => parse_year_and_month(year, name),
                [first, second] => parse_year_and_month(first, second)
                    .or_else(|| parse_year_and_month(second, first)),
                _ => None,
            }
        };
        wanted.ok_or("expected a month such as 2026-11, November or last")
    }
}

fn parse_month(word: &str) -> Option<i8> {
    match word.parse() {
        Ok(month @ 1..=12) => Some(month),
        _ => number(word),
    }
}

fn parse_year_and_month(year: &str, month: &str) -> Option<WantedMonth> {
    let year: i16 = year.parse().ok()?;
    if year < 2000 {
        return None;
    }
    let first_day = Date::new(year, parse_month(month)?, 1).ok()?;
    Some(WantedMonth::Exact(first_day))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn resolve(text: &str) -> Option<String> {
        Some(text.parse::<WantedMonth>().ok()?.resolve(Date::constant(2027, 1, 1)).to_string())
    }

    #[test]
    fn a_month_is_read_as_people_write_it() {
        for text in "2026-12|2026/12|12/2026|12.2026|Dec 2026|december, \
                     2026|December|dec|12|last|Last month|2026-12-01"
            .split('|')
        {
            assert_eq!(resolve(text).as_deref(), Some("2026-12-01"), "{text}");
        }
        assert_eq!(["jan", "2"].map(|text| resolve(text).unwrap()), ["2027-01-01", "2026-02-01"]);
        for text in "|13|0|2026|2026-13|11/26|-1|2026-12-24|ma".split('|') {
            assert_eq!(resolve(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_a_first_day_or_refused(text in ".{0,12}|([0-9]{1,5}|nov|last|[ ./-]){1,5}") {
            prop_assert!(resolve(&text).is_none_or(|day| day.ends_with("-01")));
        }
    }
}
