//! Parses durations in the configuration and on the command line.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

/// Parses a duration: `120` (seconds), `90s`, `1h 30m`, `1h30`, `500ms`, `7d`, `7 days` or
/// `half an hour`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    if let Ok(seconds) = text.parse() {
        return Ok(Duration::from_secs(seconds));
    }
    if let Some(duration) = parse_span(text) {
        return Ok(duration);
    }
    if let Some(rewritten) = spell_out(text)
        && let Some(duration) = parse_span(&rewritten)
    {
        return Ok(duration);
    }
    Err(format!("{text:?} is not a duration. Examples: 90s, 2m, 1h 30m, 7 days"))
}

fn parse_span(text: &str) -> Option<Duration> {
    let span: Span = text.parse().ok()?;
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

/// Rewrites informal durations, such as `half an hour`, into a form that `Span` can parse.
fn spell_out(text: &str) -> Option<String> {
    // Refuse `1M`, because many programs read it as a month instead of a minute.
    let is_unclear = text.split(|c: char| !c.is_alphabetic()).any(|word| word == "M");
    if is_unclear {
        return None;
    }

    let text = text.to_lowercase().replace(" and ", " ");
    if text == "half an hour" {
        return Some("30m".to_owned());
    }
    for article in ["a ", "an ", "one "] {
        if let Some(unit) = text.strip_prefix(article) {
            return Some(format!("1 {unit}"));
        }
    }
    // `Span` has no fractions of days.
    for unit in ["d", "days"] {
        if let Some(number) = text.strip_suffix(unit)
            && let Ok(days) = number.trim().parse::<f64>()
        {
            return Some(format!("{:.6}h", days * 24.0));
        }
    }

    add_last_unit(text)
}

/// Turns `1h30` into `1h30m`, and `1m30` into `1m30s`. The last number must have two digits,
/// because `1h5` could be meant as 1.5 hours.
fn add_last_unit(text: String) -> Option<String> {
    let before_digits = text.trim_end_matches(|c: char| c.is_ascii_digit());
    let last_unit = before_digits.chars().last()?;
    let digit_count = text.len() - before_digits.len();
    let unit = match (last_unit, digit_count) {
        ('h', 2) => "m",
        ('m', 2) => "s",
        _ => "",
    };
    Some(text + unit)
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
            ("2 Hours and 1 minute", 7260),
            ("half an hour", 1800),
            ("a day", 86_400),
            ("1.5d", 129_600),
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

    proptest! {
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
