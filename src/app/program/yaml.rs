//! Writes documents as YAML in block style.

use serde_json::Value;

/// Words that YAML 1.1 or 1.2 reads as something other than text.
const RESERVED: [&str; 7] = ["true", "false", "null", "yes", "no", "on", "off"];

/// Returns a document as YAML, with a line feed at its end.
pub fn to_yaml(document: &Value) -> String {
    let mut yaml = String::new();
    write(document, 0, &mut yaml);
    yaml.trim_start().to_owned()
}

/// Appends a value to the line of its key or dash. A collection starts a new line.
fn write(value: &Value, indent: usize, yaml: &mut String) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (key, value) in fields {
                start_line(indent, yaml);
                *yaml += &text(key);
                *yaml += ":";
                write(value, indent + 2, yaml);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                start_line(indent, yaml);
                *yaml += "-";
                write(item, indent + 2, yaml);
            }
        }
        Value::String(string) => end_line(&text(string), yaml),
        // Numbers, literals and empty collections are the same as in JSON.
        other => end_line(&other.to_string(), yaml),
    }
}

fn end_line(scalar: &str, yaml: &mut String) {
    yaml.push(' ');
    yaml.push_str(scalar);
    yaml.push('\n');
}

/// Starts a line, unless a dash has just started one.
fn start_line(indent: usize, yaml: &mut String) {
    if yaml.ends_with('-') {
        yaml.push(' ');
        return;
    }
    if !yaml.is_empty() && !yaml.ends_with('\n') {
        yaml.push('\n');
    }
    *yaml += &" ".repeat(indent);
}

/// Quotes a text as JSON does, which is valid YAML, unless it is a plain word.
fn text(text: &str) -> String {
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
        && text.len() > 1
        && !RESERVED.contains(&text.to_ascii_lowercase().as_str());
    if is_word { text.to_owned() } else { Value::from(text).to_string() }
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
                    name: \"x y\"\n    \"on\": null\n  - - true\n    - - \"z\": \"\"\n";
        assert_eq!(to_yaml(&document), yaml);
        assert_eq!(to_yaml(&json!("web: 1")), "\"web: 1\"\n");
    }

    #[test]
    fn texts_that_yaml_reads_differently_are_quoted() {
        for word in ["web-001", "s-1vcpu-1gb", "nyc3", "dropscale/config.toml"] {
            assert_eq!(text(word), word);
        }
        for quoted in [
            "",
            "y",
            "No",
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
            assert_eq!(text(quoted), json!(quoted).to_string());
        }
    }
}
