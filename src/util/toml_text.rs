//! Repairs TOML that an editor has altered, and finds the positions of settings and duplicate keys.

use std::ops::Range;

use toml::de::{DeTable, DeValue};

use super::input::unify_line_ends;
use super::text::is_safe;

/// The opening and closing quotes that word processors insert, and the ASCII quote they replace.
const CURLY_QUOTES: [(char, char, char); 3] = [('“', '”', '"'), ('„', '“', '"'), ('‘', '’', '\'')];

/// A placeholder key that no real file has, used to locate a duplicate key.
const STAND_IN: &str = "dropscale-stand-in";

/// Replaces what editors and web pages put into a file by what it looks like: line ends of only CR,
/// no-break spaces, invisible characters and curly quotes. Strings and comments keep their text,
/// and valid TOML stays as it is.
pub fn normalize(text: &str) -> String {
    let text = unify_line_ends(text);
    let mut normal = String::with_capacity(text.len());
    let mut rest = text.as_str();

    while let Some(c) = rest.chars().next() {
        let mut length = c.len_utf8();
        if matches!(c, '#' | '"' | '\'') {
            length = if c == '#' { line_length(rest) } else { string_length(rest) };
            normal.push_str(&rest[..length]);
        } else if let Some((_, close, typed)) = CURLY_QUOTES.iter().find(|(open, ..)| *open == c) {
            length = push_curly_string(&mut normal, rest, *close, *typed);
        } else if c.is_ascii() {
            normal.push(c);
        } else if c.is_whitespace() {
            normal.push(' ');
        } else if is_safe(c) {
            normal.push(c);
        }
        rest = &rest[length..];
    }
    normal
}

fn line_length(text: &str) -> usize {
    text.find('\n').unwrap_or(text.len())
}

/// Returns the length of the string with which a text starts, including its quotes.
fn string_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    let quote = bytes[0];
    let is_multiline = bytes.starts_with(&[quote; 3]);
    let delimiter = &bytes[..if is_multiline { 3 } else { 1 }];

    let mut index = delimiter.len();
    while let Some(&byte) = bytes.get(index) {
        if byte == b'\n' && !is_multiline {
            return index;
        }
        // A string of several lines may have quotes of its own just before its end.
        let is_before_end = is_multiline && bytes.get(index + 3) == Some(&quote);
        if bytes[index..].starts_with(delimiter) && !is_before_end {
            return index + delimiter.len();
        }
        let is_escape = byte == b'\\' && quote == b'"';
        index += if is_escape { 2 } else { 1 };
    }
    text.len()
}

/// Adds the string with which a text starts, in straight quotes. Returns its length in the text.
fn push_curly_string(normal: &mut String, text: &str, close: char, typed: char) -> usize {
    normal.push(typed);
    for (index, c) in text.char_indices().skip(1) {
        if c == '\n' {
            return index;
        }
        if c == close || c == typed {
            normal.push(typed);
            return index + c.len_utf8();
        }
        normal.push(c);
    }
    text.len()
}

/// Where a setting is in a text.
pub struct Entry {
    pub value: Range<usize>,
}

/// Finds a top-level setting, which comes before the first table.
pub fn find_top_entry(text: &str, name: &str) -> Option<Entry> {
    let root = DeTable::parse(text).ok()?.into_inner();
    let (_, value) = root.iter().find(|(key, _)| key.get_ref() == name)?;
    if value.get_ref().is_table() {
        return None;
    }
    Some(Entry { value: value.span() })
}

/// Returns where a key was defined first, if the error at this span is its second definition.
///
/// The parser's errors have no kind. So this renames what the span covers, parses the text again,
/// and looks for a table that has both names.
pub fn first_definition(text: &str, span: &Range<usize>) -> Option<Range<usize>> {
    let key = text.get(span.clone())?.trim_matches(['"', '\'']);
    let renamed = format!("{}{STAND_IN}{}", &text[..span.start], &text[span.end..]);
    let (root, _) = DeTable::parse_recoverable(&renamed);

    let first = find_beside_stand_in(&DeValue::Table(root.into_inner()), key)?;
    (first.start < span.start).then_some(first)
}

fn find_beside_stand_in(value: &DeValue<'_>, key: &str) -> Option<Range<usize>> {
    match value {
        DeValue::Table(table) if table.contains_key(STAND_IN) => {
            table.keys().find(|name| name.get_ref() == key).map(toml::Spanned::span)
        }
        DeValue::Table(table) => {
            table.values().find_map(|value| find_beside_stand_in(value.get_ref(), key))
        }
        DeValue::Array(values) => {
            values.iter().find_map(|value| find_beside_stand_in(value.get_ref(), key))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use toml::Table;

    use super::*;

    #[test]
    fn a_file_means_what_it_looks_like() {
        let expected: Table = "[a]\nb = 'it is #1'\nc = 2".parse().unwrap();
        for text in [
            "[a]\nb\u{a0}= 'it is #1'\nc = 2",
            "[a]\nb =\u{a0}'it is #1'\u{a0}\n\u{3000}c =\u{202f}2",
            "# it's a file\r[a]\rb = 'it is #1'\rc = 2\r",
            "[a]\n\u{feff}b = 'it is #1'\nc\u{200b} = 2",
            "[a]\nb = “it is #1”\nc\u{a0}= 2",
            "[a]\nb = „it is #1“\n‘c’ = 2",
        ] {
            assert_eq!(normalize(text).parse().as_ref(), Ok(&expected), "{text:?}");
        }
    }

    #[test]
    fn only_a_repeated_key_has_a_first_definition() {
        for (text, expected) in [
            ("[a]\nb = 1\n[c]\nb = 1\nb = 2", Some(14)),
            ("[a]\n[b]\n[a]", Some(1)),
            ("a.b = 1\nc.b = 1\na.'b' = 2", Some(2)),
            ("[[a]]\nb = { c = 1, c = 2 }", Some(12)),
            ("web = 1\ntag = web", None),
            ("a = 1\na", None),
        ] {
            let span = text.parse::<Table>().unwrap_err().span().unwrap();
            assert_eq!(first_definition(text, &span).map(|first| first.start), expected, "{text}");
        }
    }

    proptest! {
        #[test]
        fn valid_toml_stays_as_it_is(
            quote in prop::sample::select(vec!["\"", "'", "\"\"\"", "'''"]),
            value in "(a|\u{a0}|\u{200b}|“|’|#|\"|'|\\\\\"|\\\\\\\\|\r?\n){0,6}",
        ) {
            let text = format!("a = {quote}{value}{quote} # “\u{a0}'\nb = '\u{a0}'\n");
            let normal = normalize(&text);
            prop_assert!(text.parse::<Table>().is_err() || normal == text, "{normal:?}");
        }

        #[test]
        fn any_text_keeps_its_lines(text in "([a=#\"'\\\\“”‘é\u{a0}\n]|'''|\"\"\"){0,20}") {
            prop_assert_eq!(normalize(&text).split('\n').count(), text.split('\n').count());
        }
    }
}
