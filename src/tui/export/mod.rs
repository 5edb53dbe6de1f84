//! Exports pages to files, as CSV (RFC 4180) or JSON. Unknown values are empty or null, never zero.
//! Existing files are never overwritten.

pub(super) mod report;

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use serde_json::{Map, Value};

use crate::util::text::clean;

/// How many names are tried if files already exist.
const MAX_NAMES: u32 = 100;

/// A page as Markdown.
pub struct Report {
    pub text: String,
    /// Whether the page is on an incident, for which people want the report rather than a table.
    pub is_of_incident: bool,
}

/// Rows of values with the same names.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Records {
    pub names: Vec<String>,
    /// The rows, each with a value for each name.
    pub rows: Vec<Vec<Value>>,
}

impl Records {
    pub fn new<'a>(
        names: impl IntoIterator<Item = &'a str>,
        rows: impl IntoIterator<Item = Vec<Value>>,
    ) -> Self {
        Self {
            names: names.into_iter().map(str::to_owned).collect(),
            rows: rows.into_iter().collect(),
        }
    }

    pub fn csv(&self) -> String {
        let line = |cells: Vec<String>| cells.join(",") + "\r\n";
        let names = line(self.names.iter().map(|name| quote(name)).collect());
        let rows = self.rows.iter().map(|row| line(row.iter().map(cell).collect()));
        std::iter::once(names).chain(rows).collect()
    }

    /// Returns the records as a JSON array of objects.
    pub fn json(&self) -> String {
        let object = |row: &Vec<Value>| {
            self.names.iter().cloned().zip(row.iter().cloned()).collect::<Map<_, _>>()
        };
        format!("{:#}\n", self.rows.iter().map(object).collect::<Value>())
    }
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => quote(text),
        Value::Number(number) => match number.as_f64() {
            // Some programs take `1e21` for a text.
            Some(value) if number.is_f64() => value.to_string(),
            _ => number.to_string(),
        },
        other => quote(&other.to_string()),
    }
}

/// Quotes a text if necessary. A leading apostrophe prevents spreadsheets from evaluating it as a
/// formula.
fn quote(text: &str) -> String {
    let text = clean(text);
    // Some spreadsheets split at semicolons, and then ignore the quotes. Tabs have become spaces.
    let is_formula =
        |part: &str| part.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@']);
    if !text.contains([',', '"']) && !text.split(';').any(is_formula) {
        return text.into_owned();
    }

    let parts: Vec<String> = text
        .split(';')
        .map(|part| format!("{}{part}", if is_formula(part) { "'" } else { "" }))
        .collect();
    format!("\"{}\"", parts.join(";").replace('"', "\"\""))
}

/// Writes a new file that only its owner can read. Returns its name, or what to do.
pub fn save(folder: &Path, name: &str, text: &str) -> Result<String, String> {
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, "txt"));

    for number in 1..=MAX_NAMES {
        let name =
            if number == 1 { name.to_owned() } else { format!("{stem}-{number}.{extension}") };
        let path = folder.join(&name);
        match write_new_file(&path, text) {
            Ok(()) => return Ok(name),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(format!("Cannot write {}: {error}", path.display())),
        }
    }
    Err(format!("{name} and {MAX_NAMES} similar files already exist in {}", folder.display()))
}

fn write_new_file(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    let written = file.write_all(text.as_bytes());
    if written.is_err() {
        // An incomplete file could be mistaken for a complete one.
        let _ = fs::remove_file(path);
    }
    written
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn csv_quotes_what_programs_would_misread() {
        let row = vec![
            json!("a, \"b\""),
            json!("=1+1"),
            json!(6.0),
            json!(1e21),
            Value::Null,
            json!("two\nlines"),
        ];
        let csv = Records::new(["a", "b", "c", "d", "e", "f"], [row]).csv();
        let expected =
            "a,b,c,d,e,f\r\n\"a, \"\"b\"\"\",\"'=1+1\",6,1000000000000000000000,,two lines\r\n";
        assert_eq!(csv, expected);
        assert_eq!(quote("\t=1;=2; b"), "\"' =1;'=2; b\"");
    }

    #[test]
    fn files_are_private_and_never_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(save(folder.path(), "x.csv", "one").as_deref(), Ok("x.csv"));
        assert_eq!(save(folder.path(), "x.csv", "two").as_deref(), Ok("x-2.csv"));
        let first = folder.path().join("x.csv");
        assert_eq!(fs::read_to_string(&first).unwrap(), "one");
        let mode =
            std::os::unix::fs::PermissionsExt::mode(&fs::metadata(&first).unwrap().permissions());
        assert_eq!(mode & 0o777, 0o600);
        assert!(
            save(&folder.path().join("missing"), "x.csv", "")
                .unwrap_err()
                .starts_with("Cannot write")
        );
    }
}
