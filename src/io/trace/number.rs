//! Reads numbers as people and programs write them: `1,813.5`, `1.813,5` or `1.8K req/s`.

use super::options::DecimalMark::{self, Comma, Point};
use super::options::{DECIMAL, TraceError};
use super::title::Meaning;

/// Finds the decimal mark of a column. `default` decides about numbers such as `7.200`, if they are
/// the only kind.
pub fn find_mark<'a>(
    cells: impl Iterator<Item = (u64, &'a str)>,
    default: impl Fn(&str) -> Option<DecimalMark>,
) -> Result<DecimalMark, TraceError> {
    let mut first_ambiguous = None;
    for (line, cell) in cells {
        let (with_point, with_comma) = match (parse(cell, Point), parse(cell, Comma)) {
            (Some(_), None) => return Ok(Point),
            (None, Some(_)) => return Ok(Comma),
            (None, None) => continue,
            (Some(with_point), Some(with_comma)) => (with_point, with_comma),
        };
        if first_ambiguous.is_none() && with_point.total_cmp(&with_comma).is_ne() {
            let problem = format!("{cell} can be {with_point} or {with_comma}");
            first_ambiguous = Some((cell, TraceError::at(line, problem).with_choices(DECIMAL)));
        }
    }

    match first_ambiguous {
        Some((cell, error)) => default(cell).ok_or(error),
        None => Ok(Point),
    }
}

/// Returns true for cells without a value, such as `null`.
pub fn is_missing(cell: &str) -> bool {
    const WORDS: [&str; 10] =
        ["", "null", "nan", "undefined", "none", "n/a", "#n/a", "na", "-", "--"];
    cell.len() <= 9 && WORDS.iter().any(|word| cell.eq_ignore_ascii_case(word))
}

/// Returns true for a number in any notation.
pub fn is_number(cell: &str) -> bool {
    parse_any(cell).is_some()
}

/// Parses a number in any notation.
pub fn parse_any(cell: &str) -> Option<f64> {
    parse(cell, Point).or_else(|| parse(cell, Comma))
}

/// Parses a number. It may have a multiplier and a unit of requests.
pub fn parse(text: &str, mark: DecimalMark) -> Option<f64> {
    if let Some(number) = parse_digits(text, mark) {
        return Some(number);
    }

    let suffix_start = text.find(char::is_alphabetic)?;
    let (digits, suffix) = text.split_at(suffix_start);
    let number = parse_digits(digits.trim_end(), mark)?;
    let (factor, unit) = split_factor(suffix);
    let counts_requests =
        unit.is_empty() || matches!(Meaning::of(unit), Meaning::Rate(_) | Meaning::Count);
    if !counts_requests {
        return None;
    }

    match factor {
        // `1.813 K` is a whole number, but 1.813 * 1000.0 is not until it is rounded.
        Some(factor) => Some((number * factor * 1e3).round() / 1e3),
        None => Some(number),
    }
}

/// Splits a suffix such as `K req/s` into its multiplier and its unit.
fn split_factor(suffix: &str) -> (Option<f64>, &str) {
    let word = suffix.split(|c: char| !c.is_alphabetic()).next().unwrap_or_default();
    let factor = match word {
        "k" | "K" => 1e3,
        "M" | "Mil" | "Mio" => 1e6,
        "B" | "Bil" => 1e9,
        _ => return (None, suffix),
    };
    (Some(factor), suffix[word.len()..].trim_start())
}

/// U+FFFD is what remains of `’` or a no-break space in a file that is not UTF-8.
const THOUSANDS_SEPARATORS: [char; 8] =
    ['.', ',', '\'', '’', ' ', '\u{a0}', '\u{202f}', '\u{fffd}'];

/// Parses a number without a unit. Its thousands can be separated.
fn parse_digits(text: &str, mark: DecimalMark) -> Option<f64> {
    let decimal = if mark == Point { '.' } else { ',' };
    let is_separator = |c: char| c != decimal && THOUSANDS_SEPARATORS.contains(&c);
    if !text.starts_with(|c: char| c.is_ascii_digit() || c == '-' || c == decimal) {
        return None;
    }

    let (whole, decimals) = text.split_once(decimal).unwrap_or((text, "0"));
    let number: f64 = if whole.contains(is_separator) {
        if !are_thousands(whole.trim_start_matches('-').split(is_separator)) {
            return None;
        }
        format!("{}.{decimals}", whole.replace(is_separator, "")).parse().ok()?
    } else if mark == Comma {
        text.replacen(',', ".", 1).parse().ok()?
    } else {
        text.parse().ok()?
    };
    number.is_finite().then_some(number)
}

/// Returns true for groups of digits like those of `12,345,678`.
fn are_thousands<'a>(mut groups: impl Iterator<Item = &'a str>) -> bool {
    let first = groups.next().unwrap_or_default();
    (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && groups.all(|group| group.len() == 3)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn both_notations_are_read() {
        for (text, point, comma) in [
            ("30.225", Some(30.225), Some(30_225.0)),
            ("1,234.5", Some(1234.5), None),
            ("1.234,5", None, Some(1234.5)),
            ("1,234,567", Some(1_234_567.0), None),
            ("0.225", Some(0.225), None),
            ("1234.567", Some(1234.567), None),
            ("12,34", None, Some(12.34)),
            ("1 234", Some(1234.0), Some(1234.0)),
            ("1\u{202f}234,5", None, Some(1234.5)),
            ("1'234.5", Some(1234.5), None),
            ("9.067E+03", Some(9067.0), None),
            ("9,067E+03", None, Some(9067.0)),
            ("-3", Some(-3.0), Some(-3.0)),
        ] {
            assert_eq!((parse(text, Point), parse(text, Comma)), (point, comma), "{text}");
        }
    }

    #[test]
    fn a_number_can_have_a_unit_of_requests() {
        for (text, expected) in [
            ("30.2 req/s", Some(30.2)),
            ("1.81K req/s", Some(1810.0)),
            ("1.001 K", Some(1001.0)),
            ("1.8 Mil", Some(1_800_000.0)),
            ("12 hits", Some(12.0)),
            ("12%", None),
            ("12 ms", None),
            ("30 MB/s", None),
            ("about 12", None),
            ("1.2.3", None),
            ("1,23", None),
            ("", None),
            ("inf", None),
            ("-inf", None),
            ("٣", None),
        ] {
            assert_eq!(parse(text, Point), expected, "{text}");
        }
    }

    #[test]
    fn one_clear_number_explains_the_others() {
        let find = |cells: &[&'static str]| find_mark((1..).zip(cells.iter().copied()), |_| None);
        assert_eq!(find(&["30,225", "30,35"]), Ok(Comma));
        assert_eq!(find(&["1813", "x"]), Ok(Point));
        assert_eq!(
            find(&["12", "7.200"]).unwrap_err().to_string(),
            "line 2: 7.200 can be 7.2 or 7200"
        );
    }

    proptest! {
        #[test]
        fn any_number_survives_any_notation(
            number in 0..10_000_000_u32,
            cents in 0..100_u8,
            separator in "[ '\u{a0}]",
        ) {
            let digits = number.to_string();
            let chunks = digits.as_bytes().rchunks(3).rev();
            let groups: Vec<&str> = chunks.map(|chunk| str::from_utf8(chunk).unwrap()).collect();
            let expected = format!("{number}.{cents:02}").parse().ok();
            for (mark, decimal, other) in [(Point, '.', ","), (Comma, ',', ".")] {
                for separator in ["", other, &separator] {
                    let text = format!("{}{decimal}{cents:02}", groups.join(separator));
                    prop_assert_eq!(parse(&text, mark), expected, "{}", text);
                }
            }
        }

        #[test]
        fn any_text_is_read_or_rejected(text in "\\PC{0,12}") {
            for mark in [Point, Comma] {
                prop_assert!(parse(&text, mark).is_none_or(f64::is_finite), "{}", text);
            }
        }
    }
}
