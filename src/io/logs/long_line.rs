//! Shortens a line that is too long to keep. Servers write the status after the query, and Caddy even
//! after all headers, so cutting off the end would turn a failed request into none. Likewise, what a search
//! finds is kept wherever it stands.

use serde_json::Value;

use super::request::{find_record, read_request};
use super::severity::wrapped_line;

/// The most characters of a line that are kept.
pub const MAX_LINE_CHARS: usize = 4000;

/// The lengths to which long words and values are cut, until the line fits.
const WORD_LIMITS: [usize; 3] = [2000, 400, 80];

/// The length of the longest escape sequence, such as `\u00e9`.
const ESCAPE_BYTES: usize = 6;

/// How many characters are kept on each side of what a search finds in a removed part.
const CONTEXT_CHARS: usize = 100;

/// What is kept of a long line.
pub struct LongLine {
    /// The line, which may still have to be cut off.
    pub text: String,
    /// Whether the line is a request that has too many words or fields before its status.
    pub loses_request: bool,
}

pub fn shorten(line: &str) -> LongLine {
    // A wrapper that is cut off is no valid JSON, which would hide the line inside it.
    let inner = wrapped_line(line);
    let line = inner.as_deref().map_or(line, str::trim_end);

    let gist = |line: &str| read_request(line).map(|it| (it.status, it.layer, it.kind));
    let original = gist(line);
    let keeps_request = |shorter: &str| gist(first_chars(shorter, MAX_LINE_CHARS)) == original;

    if let Some(text) = cut_values(line)
        && keeps_request(&text)
    {
        return LongLine { text, loses_request: false };
    }
    if original.is_none_or(|(status, ..)| status.is_none()) {
        return LongLine { text: line.to_owned(), loses_request: false };
    }

    let mut text = String::new();
    for limit in WORD_LIMITS {
        text = line.split_inclusive([' ', '"']).map(|word| cut_word(word, limit)).collect();
        if text.len() <= MAX_LINE_CHARS {
            break;
        }
    }
    LongLine { loses_request: !keeps_request(&text), text }
}

/// Shortens the long values in a record, such as a stack trace. Returns `None` unless it then fits.
fn cut_values(line: &str) -> Option<String> {
    let json = find_record(line)?;
    let before = line.strip_suffix(json)?;
    let mut record: Value = serde_json::from_str(json).ok()?;
    for limit in WORD_LIMITS {
        cut_value(&mut record, limit);
        let shorter = format!("{before}{record}");
        if shorter.len() <= MAX_LINE_CHARS {
            return Some(shorter);
        }
    }
    None
}

fn cut_value(value: &mut Value, limit: usize) {
    /// About how long an item of a list is, such as a frame of a stack trace.
    const ITEM_CHARS: usize = 80;

    match value {
        Value::String(text) => {
            if let Some((end, _)) = text.char_indices().nth(limit) {
                text.replace_range(end.., "…");
            }
        }
        Value::Array(items) => {
            items.truncate(limit / ITEM_CHARS);
            for item in items {
                cut_value(item, limit);
            }
        }
        Value::Object(fields) => {
            for field in fields.values_mut() {
                cut_value(field, limit);
            }
        }
        _ => {}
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
        let shorter = shorten(line).text;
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
        assert!(!shorten(&words).loses_request);
        assert!(shorten(&format!("GET /a {words} status=502")).loses_request);
    }

    #[test]
    fn a_stack_trace_before_the_status_hides_no_request() {
        let frame = "    at Cart.add (/app/cart.js:7)\n";
        for stack in [json!(frame.repeat(700)), json!(vec![frame; 700])] {
            let record = json!({ "stack": stack, "method": "GET", "path": "/", "status": 500 });
            let docker = json!({ "log": format!("{record}\n"), "stream": "stdout" });
            for line in [record.to_string(), format!("shop-1  | {record}"), docker.to_string()] {
                assert_eq!(status_after_cut(&line), Some(500));
            }
        }
    }
}
