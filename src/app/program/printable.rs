//! The last check of text before it leaves the program. A character that could control a terminal
//! is written as in JSON, such as `\u001b`, so a document keeps its content.

use std::fmt::Write as _;

use super::printer::Stream;
use crate::util::text::{is_safe, plain_bytes};

/// Escapes control and invisible characters, except for tabs and line ends.
pub fn escape_controls(text: &str) -> String {
    escape_except(text, &[])
}

/// Like [`escape_controls`], but keeps these escape sequences.
pub fn escape_except(text: &str, sequences: &[&str]) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text;
    loop {
        let (plain, after) = rest.split_at(plain_bytes(rest));
        escaped.push_str(plain);
        let Some(character) = after.chars().next() else { return escaped };
        rest = &after[character.len_utf8()..];

        let is_kept = is_safe(character)
            || after.starts_with("\r\n")
            || sequences.iter().any(|sequence| after.starts_with(sequence));
        if is_kept {
            escaped.push(character);
            continue;
        }
        for unit in character.encode_utf16(&mut [0; 2]) {
            let _ = write!(escaped, "\\u{unit:04x}");
        }
    }
}

/// Prints a line to standard error where there is no console. Nothing can be done if that fails.
pub fn print_error(line: &str) {
    let _ = Stream::Err.write(&format!("{}\n", escape_controls(line)));
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    #[test]
    fn ordinary_text_is_unchanged() {
        let text = "wäb\t名前 ✓\r\n\\u001b\n";
        assert_eq!(escape_controls(text), text);
        assert_eq!(escape_controls("a\rb\u{9b}\u{202e}"), r"a\u000db\u009b\u202e");
    }

    proptest! {
        #[test]
        fn a_document_becomes_safe_and_keeps_its_content(
            name in "[\\x00-\\xff\u{202e}\u{e0041}]{0,20}",
        ) {
            let escaped = escape_controls(&Value::from(name.clone()).to_string());
            prop_assert!(escaped.chars().all(is_safe), "{escaped:?}");
            prop_assert_eq!(serde_json::from_str::<String>(&escaped).unwrap(), name);
        }
    }
}
