//! Shortens a line that is too long to keep. Servers write the status after the query, and Caddy even
//! after all headers, so cutting off the end would turn a failed request into none. Likewise, what a search
//! finds is kept wherever it stands.

use super::request::read_request;

/// The most characters of a line that are kept.
pub const MAX_LINE_CHARS: usize = 4000;

/// The lengths to which long words are cut, until the line fits.
const WORD_LIMITS: [usize; 3] = [2000, 400, 80];

/// The length of the longest escape sequence, such as `\u00e9`.
const ESCAPE_BYTES: usize = 6;

/// How many characters are kept on each side of what a search finds in a removed part.
const CONTEXT_CHARS: usize = 100;

/// What can be kept of a long line.
#[derive(Debug, PartialEq)]
pub enum LongLine {
    /// The line is no request, or has its status near the start.
    SafeToCut,
    /// The request with shorter words.
    Shortened(String),
    /// The request has too many words before its status.
    LosesStatus,
}

pub fn shorten(line: &str) -> LongLine {
    let Some(request) = read_request(line) else { return LongLine::SafeToCut };
    if request.status.is_none() {
        return LongLine::SafeToCut;
    }

    let mut shorter = String::new();
    for limit in WORD_LIMITS {
        shorter = line.split_inclusive([' ', '"']).map(|word| cut_word(word, limit)).collect();
        if shorter.len() <= MAX_LINE_CHARS {
            break;
        }
    }

    let start = first_chars(&shorter, MAX_LINE_CHARS);
    if read_request(start).is_some_and(|kept| kept.status == request.status) {
        LongLine::Shortened(shorter)
    } else {
        LongLine::LosesStatus
    }
}

/// Shortens a word. Its closing space or quote stays and no escape is split, so quotes still match.
fn cut_word(word: &str, limit: usize) -> String {
    let content = word.trim_end_matches([' ', '"']);
    let mut start = first_chars(content, limit);
    if start == content {
        return word.to_owned();
    }

    if let Some(last_escape) = start.rfind('\\')
        && start.len() - last_escape <= ESCAPE_BYTES
    {
        start = start[..last_escape].trim_end_matches('\\');
    }
    let last_backslashes = content.len() - content.trim_end_matches('\\').len();
    let escape = if last_backslashes % 2 == 1 { "\\" } else { "" };
    format!("{start}…{escape}{}", &word[content.len()..])
}

/// Returns the first match of `lowercase` in a line, with the text around it.
pub fn excerpt(line: &str, lowercase: &str) -> Option<String> {
    let found_at = line.to_lowercase().find(lowercase)?;

    // A letter can have another length in lower case, so the place is counted in characters.
    let mut lowercase_bytes = 0;
    let before = line.chars().take_while(|character| {
        lowercase_bytes += character.to_lowercase().map(char::len_utf8).sum::<usize>();
        lowercase_bytes <= found_at
    });
    let mut rest = line.chars().skip(before.count().saturating_sub(CONTEXT_CHARS));

    let length = lowercase.chars().count() + 2 * CONTEXT_CHARS;
    let mut excerpt: String = rest.by_ref().take(length).collect();
    if rest.next().is_some() {
        excerpt.push('…');
    }
    Some(excerpt)
}

fn first_chars(text: &str, count: usize) -> &str {
    text.char_indices().nth(count).map_or(text, |(end, _)| &text[..end])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn status_after_cut(line: &str) -> Option<u16> {
        let LongLine::Shortened(shorter) = shorten(line) else { return None };
        read_request(&shorter.chars().take(MAX_LINE_CHARS).collect::<String>())?.status
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 16))]

        #[test]
        fn a_long_request_keeps_its_status(piece in r"[a%é\\\x01]{1,9}") {
            let target = format!("/graphql?query={}", piece.repeat(5000));
            let record = json!({ "request": { "uri": target, "host": target }, "status": 502 });
            prop_assert_eq!(status_after_cut(&record.to_string()), Some(502));

            let time = "[01/Jan/2026:00:00:07 +0000]";
            let line = format!(r#"::1 - - {time} "GET {target} HTTP/1.1" 502 5 "-" "curl""#);
            prop_assert_eq!(status_after_cut(&line), Some(502));
        }
    }

    #[test]
    fn a_query_of_only_backslashes_is_shortened_too() {
        let record = json!({ "uri": format!("/?{}", "\\".repeat(5000)), "status": 502 });
        assert_eq!(status_after_cut(&record.to_string()), Some(502));
    }

    #[test]
    fn only_a_request_can_lose_its_status() {
        let words = "a b ".repeat(MAX_LINE_CHARS);
        assert_eq!(shorten(&words), LongLine::SafeToCut);
        let record = json!({ "uri": "/", "cookie": words, "status": 502 });
        assert_eq!(shorten(&record.to_string()), LongLine::LosesStatus);
    }
}
