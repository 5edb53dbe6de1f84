//! Parses durations in the configuration and on the command line.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

/// Parses a duration in any case: `120` (seconds), `90s`, `1h 30m`, `1h30`, `500ms` or `7 days`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    if let Ok(seconds) = text.parse() {
        return Ok(Duration::from_secs(seconds));
    }

    if let Some(flaw) = find_flaw(text) {
        return Err(format!("{text:?} is not a duration: {flaw}"));
    }

    // The minutes of `1h30` must have two digits, because `1h5` could be meant as 1.5 hours.
    let lower_case = text.to_lowercase();
    let ends_in_minutes = matches!(lower_case.as_bytes(), [.., b'h', b'0'..=b'9', b'0'..=b'9']);
    let last_unit = if ends_in_minutes { "m" } else { "" };
    parse_span(&format!("{lower_case}{last_unit}"))
        .ok_or_else(|| format!("{text:?} is not a duration. Examples: 90s, 2m, 1h 30m, 7 days"))
}

/// Says why a text is refused although it starts like a duration.
pub(super) fn find_flaw(text: &str) -> Option<&'static str> {
    let (number, rest) = text.split_at(text.find(|it: char| !"0123456789.,".contains(it))?);
    let unit = rest.trim_start().split(|it: char| !it.is_alphabetic()).next()?;
    if number.is_empty() {
        return None;
    }

    if unit == "M" {
        return Some("M can mean months. Write m for minutes, or count in days");
    }
    let is_day_or_week =
        ["d", "day", "days", "w", "week", "weeks"].contains(&&*unit.to_lowercase());
    if is_day_or_week && number.contains(['.', ',']) {
        return Some("days and weeks cannot have a fraction. Write 36h or 1d 12h for 1.5 days");
    }
    None
}

fn parse_span(text: &str) -> Option<Duration> {
    let span: Span = text.parse().ok()?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::cluster::format_duration;

    #[test]
    fn common_notations_are_parsed() {
        for (text, seconds) in [
            ("120", 120),
            ("120s", 120),
            ("2m", 120),
            ("1h 30m", 5400),
            ("1m30s", 90),
            ("0", 0),
            ("7d", 604_800),
            ("1w", 604_800),
            ("7 days", 604_800),
            ("1d 12h", 129_600),
            ("2 hours", 7200),
            ("1 hour, 30 minutes", 5400),
            ("90 seconds", 90),
            ("5 min", 300),
            ("1h30", 5400),
            ("1.5h", 5400),
            ("2H", 7200),
            ("90 Min", 5400),
            ("1D", 86_400),
            ("1H30", 5400),
            ("1H 30M", 5400),
            ("PT5M", 300),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        for invalid in [
            "",
            "d",
            "soon",
            "-5s",
            "-1d",
            "12x",
            "1M",
            "1h5",
            "infd",
            "2 fortnights",
            "1.5.2s",
            "99999999999999999999",
        ] {
            assert!(parse_duration(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_refusal_names_its_cause() {
        for (text, cause) in [
            ("1.5d", "fraction"),
            ("0,5 Weeks", "fraction"),
            ("1M", "months"),
            ("3 M 2d", "months"),
        ] {
            assert!(parse_duration(text).unwrap_err().contains(cause), "{text}");
        }
    }

    proptest! {
        #[test]
        fn the_case_of_a_unit_means_nothing(text in "[0-9]{1,3} ?(?i:s|sec|min|h|hours|d|days|w)") {
            prop_assert_eq!(parse_duration(&text).ok(), parse_duration(&text.to_lowercase()).ok());
        }

        #[test]
        fn formatted_durations_can_be_parsed(seconds in 0..10_000_000_u64) {
            let text = format_duration(Duration::from_secs(seconds));
            prop_assert_eq!(parse_duration(&text).map(format_duration), Ok(text));
        }

        #[test]
        fn any_text_is_parsed_or_rejected(text in ".{0,20}|[0-9]{0,20} ?(s|m|h|d|w|days)") {
            let _ = parse_duration(&text);
        }
    }
}
