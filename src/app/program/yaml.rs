//! Writes documents as YAML in block style.

use std::io;

use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::{DoubleQuoted, ser_options};

/// Returns a document as YAML, with a line feed at its end.
pub fn to_yaml(document: &Value) -> io::Result<String> {
    let options = ser_options! { compact_list_indent: false, prefer_block_scalars: false };
    serde_saphyr::to_string_with_options(&Quoted(document), options).map_err(io::Error::other)
}

/// A value in which all texts but plain words get double quotes. The console escapes characters
/// that the terminal cannot show, and YAML only reads such escapes inside double quotes.
struct Quoted<'a>(&'a Value);

impl Serialize for Quoted<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Object(fields) => {
                serializer.collect_map(fields.iter().map(|(key, value)| (key, Quoted(value))))
            }
            Value::Array(items) => serializer.collect_seq(items.iter().map(Quoted)),
            Value::String(text) if !is_word(text) => DoubleQuoted(text).serialize(serializer),
            other => other.serialize(serializer),
        }
    }
}

fn is_word(text: &str) -> bool {
    text.len() > 1
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn documents_are_written_in_block_style() {
        let document = json!({
            "a1": { "b1": [1, -2.5, "web001"], "c1": {}, "d1": [] },
            "list": [{ "name": "x y", "on": null }, [true, [{ "z": "" }]]],
        });
        let yaml = "a1:\n  b1:\n    - 1\n    - -2.5\n    - web001\n  c1: {}\n  d1: []\nlist:\n  - \
                    name: \"x y\"\n    \"on\": null\n  - - true\n    - - z: \"\"\n";
        assert_eq!(to_yaml(&document).unwrap(), yaml);
        assert_eq!(to_yaml(&json!("web: 1")).unwrap(), "\"web: 1\"\n");
    }

    #[test]
    fn texts_that_yaml_reads_differently_are_quoted() {
        for word in ["web-001", "s-1vcpu-1gb", "nyc3", "dropscale/config.toml"] {
            assert_eq!(to_yaml(&json!(word)).unwrap(), format!("{word}\n"));
        }
        for quoted in [
            "",
            "y",
            "No",
            "no",
            "on",
            "null",
            "12:30",
            "2026-12-17T10:00:00Z",
            "1e3",
            "0x1f",
            "~",
            "- a",
            "a: b",
            "a #b",
            "2026-12-17",
            ".5",
            "a\nb",
            "é",
        ] {
            let text = json!(quoted);
            assert_eq!(to_yaml(&text).unwrap(), format!("{text}\n"));
        }
    }
}
