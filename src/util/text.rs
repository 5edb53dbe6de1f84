//! Makes names, tags and server messages safe to print. Control characters in them could drive the
//! terminal, and directional characters could reorder the surrounding text.

use std::borrow::Cow;

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Removes control and invisible characters. Tabs and line ends become spaces, so that words stay
/// apart.
pub(crate) fn clean(text: &str) -> Cow<'_, str> {
    if text.chars().all(is_safe) {
        return Cow::Borrowed(text);
    }
    let cleaned = text.chars().filter_map(|c| match c {
        '\t' | '\n' | '\r' | '\u{2028}' | '\u{2029}' => Some(' '),
        c => is_safe(c).then_some(c),
    });
    Cow::Owned(cleaned.collect())
}

/// Returns true if a text only has visible ASCII characters and spaces. It uses no iterator, which
/// would be too slow for a million log lines in our lightly optimised builds.
pub(crate) fn is_plain_ascii(text: &str) -> bool {
    const EACH_BYTE: u64 = 0x0101_0101_0101_0101;

    let mut rest = text.as_bytes();
    while let Some((bytes, after)) = rest.split_first_chunk() {
        // A byte below the space wraps round, and one above `~` reaches 0x80 or is beyond it already.
        let word = u64::from_le_bytes(*bytes);
        let outside = word.wrapping_sub(EACH_BYTE * 0x20) | word.wrapping_add(EACH_BYTE) | word;
        if outside & (EACH_BYTE * 0x80) != 0 {
            return false;
        }
        rest = after;
    }
    while let [b' '..=b'~', after @ ..] = rest {
        rest = after;
    }
    rest.is_empty()
}

/// Returns how many bytes at the start of a text are visible ASCII characters, spaces, tabs or line
/// ends.
pub(crate) fn plain_bytes(text: &str) -> usize {
    let mut rest = text.as_bytes();
    while let [b' '..=b'~' | b'\t' | b'\n', after @ ..] = rest {
        rest = after;
    }
    text.len() - rest.len()
}

/// Like `split_once` for an ASCII character, but quick in our lightly optimised builds.
pub(crate) fn split_at_byte(text: &str, byte: u8) -> Option<(&str, &str)> {
    let at = memchr::memchr(byte, text.as_bytes())?;
    Some((&text[..at], &text[at + 1..]))
}

/// Makes control and invisible characters visible, such as `\x1b`. Tabs stay.
pub(crate) fn escape(text: &str) -> Cow<'_, str> {
    if is_plain_ascii(text) || text.chars().all(is_safe) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_safe(c) || c == '\t' {
            escaped.push(c);
        } else if let Ok(byte) = u8::try_from(c) {
            escaped.extend(byte.escape_ascii().map(char::from));
        } else {
            escaped.extend(c.escape_unicode());
        }
    }
    Cow::Owned(escaped)
}

/// Returns true unless a character is a control character, a directional mark, or another invisible
/// character.
pub(crate) fn is_safe(c: char) -> bool {
    let is_invisible = matches!(c,
        '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}'
        | '\u{e0000}'..='\u{e007f}');
    !c.is_control() && !is_invisible
}

/// Returns the ASCII character that looks most like this one.
pub(crate) fn to_ascii(c: char) -> char {
    match c {
        ' '..='~' => c,
        '░' => '.',
        '▁' | '▂' => '_',
        '▅' | '▆' => '=',
        '▀' => '"',
        '▇' | '█' => '#',
        '▃' | '▄' | '─' | '━' | '╌' | '—' | '·' => '-',
        '│' | '┃' => '|',
        '╭' | '╮' | '╰' | '╯' | '├' | '┤' | '┬' | '•' => '+',
        '●' | '✓' => '*',
        '○' => 'o',
        '✗' | '×' => 'x',
        '▲' | '↑' => '^',
        '▼' | '↓' => 'v',
        '→' | '≥' | '›' | '▸' => '>',
        '←' => '<',
        '…' => '~',
        _ => '?',
    }
}

/// Returns a text in at most `width` columns. If something is cut off, it ends in `…`.
pub(crate) fn fit(text: &str, width: usize) -> String {
    let text = clean(text);
    if text.width() <= width {
        return text.into_owned();
    }
    let start = take_columns(text.chars(), width.saturating_sub(1));
    if width == 0 { start } else { start + "…" }
}

/// Returns as many characters as fit in `width` columns.
fn take_columns(characters: impl Iterator<Item = char>, width: usize) -> String {
    let mut taken = String::new();
    let mut used = 0;
    for character in characters {
        used += character.width().unwrap_or(0);
        if used > width {
            break;
        }
        taken.push(character);
    }
    taken
}

/// Breaks a text between words. A word that is longer than a line stays whole.
pub(crate) fn wrap_words(text: &str, width: usize) -> Vec<String> {
    fill_lines(text.split(' '), width)
}

/// Like [`wrap_words`], but a command in backticks stays whole, so that it can be copied.
pub(crate) fn wrap_prose(text: &str, width: usize) -> Vec<String> {
    // An odd number of backticks means that one is part of a name, so they mark no commands.
    let has_commands = text.matches('`').count().is_multiple_of(2);
    let mut is_in_command = false;
    let words = text.split(|character| {
        if character == '`' && has_commands {
            is_in_command = !is_in_command;
        }
        character == ' ' && !is_in_command
    });
    fill_lines(words, width)
}

/// Returns the columns that a text takes. Its colours take none.
pub(crate) fn visible_width(text: &str) -> usize {
    let mut parts = text.split('\x1b');
    let before_colors = parts.next().unwrap_or_default().width();
    let after_code = |part: &str| part.split_once('m').map_or(0, |(_, rest)| rest.width());
    before_colors + parts.map(after_code).sum::<usize>()
}

fn fill_lines<'a>(words: impl Iterator<Item = &'a str>, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut line_width = 0;
    for word in words {
        let width_with_word = line_width + 1 + visible_width(word);
        if width_with_word <= width
            && let Some(line) = lines.last_mut()
        {
            line.push(' ');
            line.push_str(word);
            line_width = width_with_word;
        } else {
            lines.push(word.to_owned());
            line_width = visible_width(word);
        }
    }
    lines
}

/// Returns a name in at most `width` columns. Names differ at their end, so the middle is left out.
pub(crate) fn fit_name(name: &str, width: usize) -> String {
    let name = clean(name);
    if name.width() <= width || width < 4 {
        return fit(&name, width);
    }
    let start = fit(&name, width / 3);
    let reversed_end = take_columns(name.chars().rev(), width - start.width());
    start + &reversed_end.chars().rev().collect::<String>()
}

/// Returns true if a text contains `lowercase` in any case.
pub(crate) fn contains_ignoring_case(text: &str, lowercase: &str) -> bool {
    if lowercase.is_empty() || text.is_ascii() {
        find_ignoring_ascii_case(text, lowercase).is_some()
    } else {
        text.to_lowercase().contains(lowercase)
    }
}

/// Returns the byte at which a text contains `lowercase`, with its ASCII letters in any case.
pub(crate) fn find_ignoring_ascii_case(text: &str, lowercase: &str) -> Option<usize> {
    let wanted = lowercase.as_bytes();
    let Some(first) = wanted.first() else { return Some(0) };
    let is_match =
        |part: &[u8]| part[0].to_ascii_lowercase() == *first && part.eq_ignore_ascii_case(wanted);
    text.as_bytes().windows(wanted.len()).position(is_match)
}

/// Formats a number such as `13,410`.
pub(crate) fn group_digits(number: usize) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", group_digits(thousands), number % 1000),
    }
}

pub(crate) fn capitalize(text: &str) -> String {
    let mut characters = text.chars();
    let Some(first) = characters.next() else { return String::new() };
    first.to_uppercase().chain(characters).collect()
}

/// Returns true if the locale uses UTF-8. Without a locale, as in a container, most terminals use
/// it anyway.
pub(crate) fn is_utf8(variable: impl Fn(&str) -> Option<String>) -> bool {
    locale(variable).is_none_or(|name| name.to_ascii_lowercase().replace('-', "").contains("utf8"))
}

/// Returns the name of the locale for characters.
pub(crate) fn locale(variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    let set = |name| variable(name).filter(|value| !value.is_empty());
    ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(set)
}

/// Returns the key by which names are sorted, so that web999 comes before web1000.
pub(crate) fn name_sort_key(name: &str) -> String {
    let (word, number) = name.split_at(name.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    format!("{word}{number:0>20}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_other_character_in_any_place_makes_a_text_not_plain() {
        for character in '\0'..='\u{100}' {
            for place in 0..20 {
                let text = format!("{}{character}{}", " ".repeat(place), "~".repeat(19 - place));
                assert_eq!(is_plain_ascii(&text), matches!(character, ' '..='~'), "{text:?}");
            }
        }
    }

    #[test]
    fn characters_that_drive_the_terminal_or_reorder_text_are_removed() {
        assert_eq!(clean("web\u{1b}[31m-1\u{7}"), "web[31m-1");
        assert_eq!(clean("a\u{202e}b\u{2066}c\u{200f}d\u{9b}e"), "abcde");
        assert_eq!(clean("two\nlines\tand a tab"), "two lines and a tab");
        assert!(matches!(clean("web-1"), Cow::Borrowed("web-1")));
    }

    #[test]
    fn long_names_are_cut_by_columns_not_by_characters() {
        assert_eq!(fit("web-server", 10), "web-server");
        assert_eq!(fit("web-server", 9), "web-serv…");
        assert_eq!(fit("日本語", 5), "日本…");
        assert_eq!(fit("日本語", 4), "日…");
        assert_eq!(fit("web", 0), "");
        assert_eq!(fit("a\u{1b}[31mb", 20), "a[31mb");
    }

    #[test]
    fn a_search_ignores_the_case() {
        let found =
            ["", "web", "b-1", "web-12", "ä"].map(|wanted| contains_ignoring_case("WEB-1", wanted));
        assert_eq!(found, [true, true, true, false, false]);
        assert!(contains_ignoring_case("ÄRGER", "är"));
    }

    #[test]
    fn escaped_characters_are_visible() {
        assert_eq!(escape("ä\u{1b}[2J\r\u{9b}\u{202e}\t"), "ä\\x1b[2J\\r\\x9b\\u{202e}\t");
    }

    #[test]
    fn shortened_names_keep_their_end() {
        assert_eq!(fit_name("web-frankfurt-production-012", 12), "web…tion-012");
        assert_eq!(fit_name("web-server", 10), "web-server");
        assert_eq!(fit_name("日本語のサーバー", 9), "日…ーバー");
        assert_eq!(fit_name("web-server", 3), "we…");
    }
}
