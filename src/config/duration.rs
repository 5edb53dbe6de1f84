//! Parses durations in the configuration and on the command line.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

/// Parses a duration: `120` (seconds), `90s`, `1h 30m`, `1h30`, `500ms`, `7d`, `7 days` or
/// `half an hour`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    let span = |text: &str| {
        let span: Span = text.parse().ok()?;
        span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
    };
    let seconds = text.parse().ok().map(Duration::from_secs);
    seconds
        .or_else(|| span(text))
        .or_else(|| span(&spell_out(text)?))
        .ok_or_else(|| format!("{text:?} is not a duration. Examples: 90s, 2m, 1h 30m, 7 days"))
}

/// Rewrites what people say into what `Span` reads.
fn spell_out(text: &str) -> Option<String> {
    // `1M` is a month to many programs.
    let is_unclear = text.split(|c: char| !c.is_alphabetic()).any(|word| word == "M");
    let text = Some(text.to_lowercase().replace(" and ", " ")).filter(|_| !is_unclear)?;
    if text == "half an hour" {
        return Some("30m".to_owned());
    } else if let Some(unit) =
        ["a ", "an ", "one "].into_iter().find_map(|one| text.strip_prefix(one))
    {
        return Some(format!("1 {unit}"));
    } else if let Some(days) = ["d", "days"]
        .into_iter()
        .find_map(|unit| text.strip_suffix(unit)?.trim().parse::<f64>().ok())
    {
        return Some(format!("{:.6}h", days * 24.0));
    }
    // In `1h30`, the last number has the next smaller unit. `1h5` could be meant as 1.5 hours.
    let start = text.trim_end_matches(|c: char| c.is_ascii_digit());
    let unit = match (start.chars().last()?, text.len() - start.len()) {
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
