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
    let Some(value) = shown_value(field) else { return };
    if field.section.name == "keys" {
        let line = format!("# {} = {}", field.name, key_or_list(value));
        let _ = writeln!(text, "{line:<44}  # {}", field.doc);
        return;
    }

    let is_active = field.fallback == Fallback::Required || is_recommended(field);
    let mark = if is_active { "" } else { "# " };
    let _ = write!(text, "\n{}{mark}{} = {value}\n", comment(&field.doc), field.name);
}

fn is_recommended(field: &FieldInfo) -> bool {
    RECOMMENDED.contains(&(field.section.name, field.name))
}

/// Returns the default, unless the example is recommended or says more than an empty list.
fn shown_value(field: &FieldInfo) -> Option<&Value> {
    if let Fallback::Default(default) = &field.fallback
        && !default.as_array().is_some_and(Vec::is_empty)
        && !is_recommended(field)
    {
        return Some(default);
    }
    field.example.as_ref()
}

/// Formats key bindings: a single key needs no brackets.
pub fn key_or_list(keys: &Value) -> String {
    match keys.as_array().map(Vec::as_slice) {
        Some([key]) => key.to_string(),
        _ => keys.to_string(),
    }
}

/// Wraps a text into lines that start with `#`.
fn comment(text: &str) -> String {
    const WIDTH: usize = 108;

    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        if let Some(line) = lines.last_mut()
            && line.len() + word.len() <= WIDTH
        {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(format!("# {word}"));
        }
    }
    lines.join("\n") + "\n"
}
