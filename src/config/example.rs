//! The configuration file that `init` writes.

use std::fmt::Write;

use toml::Value;

use super::field::{Fallback, FieldInfo};
use super::load::fields;

const HEAD: &str = "\
# Configuration of dropscale. Lines that are commented out show the default or an example.
# Environment variables and flags override this file. `dropscale info` shows each value and its \
                    origin.
# Do not store the API token here: use --token-file, DIGITALOCEAN_ACCESS_TOKEN or doctl.
";

/// The sections and names of the optional settings whose examples are not commented out.
const RECOMMENDED: [(&str, &str); 2] = [("", "forecast"), ("target", "cpu")];

/// Returns a configuration to start from: examples for the required and the recommended settings,
/// all others commented out. Thresholds are left out, because a cluster is scaled by targets or by
/// thresholds.
pub fn example_file() -> String {
    let mut text = HEAD.to_owned();
    let mut section = String::new();
    for field in fields().into_iter().filter(|field| !field.section.name.starts_with("scale_")) {
        let path = field.section.path().replace("NAME", "web");
        if path != section {
            let _ = write!(text, "\n{}[{path}]\n", comment(field.section.doc));
            section = path;
        }
        write_field(&mut text, &field);
    }
    text
}

fn write_field(text: &mut String, field: &FieldInfo) {
    let default = match &field.fallback {
        Fallback::Default(value) if value.as_array().is_none_or(|items| !items.is_empty()) => {
            Some(value)
        }
        _ => None,
    };
    let is_recommended = RECOMMENDED.contains(&(field.section.name, field.name));
    let Some(value) = default.filter(|_| !is_recommended).or(field.example.as_ref()) else {
        return;
    };
    if field.section.name == "keys" {
        let line = format!("# {} = {}", field.name, key_or_list(value));
        let _ = writeln!(text, "{line:<44}  # {}", field.doc);
        return;
    }
    let mark = if field.fallback == Fallback::Required || is_recommended { "" } else { "# " };
    let _ = write!(text, "\n{}{mark}{} = {value}\n", comment(&field.doc), field.name);
}

/// Formats key bindings: a single key needs no brackets.
pub fn key_or_list(keys: &Value) -> String {
    match keys.as_array().map(Vec::as_slice) {
        Some([key]) => key.to_string(),
        _ => keys.to_string(),
    }
}

fn comment(text: &str) -> String {
    let mut lines = String::new();
    let mut width = 0;
    for word in text.split(' ') {
        if width == 0 || width + word.len() > 108 {
            lines.push_str(if width == 0 { "#" } else { "\n#" });
            width = 1;
        }
        lines.push(' ');
        lines.push_str(word);
        width += word.len() + 1;
    }
    lines.push('\n');
    lines
}
