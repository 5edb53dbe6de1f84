//! Converts other reports to CSV: JSON, as Prometheus, `CloudWatch` and databases write it, and the
//! reports of `GoAccess`.

use std::io::Read;

use serde_json::{Deserializer, Value};

use super::options::TraceError;
use super::time::is_time;

/// JSON needs twenty times as much memory as its text.
const MAX_JSON_BYTES: u64 = 16 * 1024 * 1024;

/// Returns true for the CSV report of `GoAccess`, which has several tables.
pub fn is_goaccess(head: &str) -> bool {
    head.lines().next().is_some_and(|line| {
        [",\"general\",", ",\"visitors\","].iter().any(|panel| line.contains(panel))
    })
}

/// Returns the only table that has dates: the hits in each day or hour.
pub fn goaccess_to_csv(reader: impl Read) -> Result<Vec<u8>, TraceError> {
    let mut csv = b"date,hits\n".to_vec();
    for row in csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .from_reader(reader)
        .into_records()
    {
        let row = row?;
        if let (Some("visitors"), Some(hits), Some(date)) =
            (row.get(2), row.get(3), row.iter().next_back())
        {
            csv.extend(format!("{date},{hits}\n").bytes());
        }
    }
    Ok(csv)
}

pub fn is_json(head: &str) -> bool {
    let start: String = head.chars().filter(|c| !c.is_whitespace()).take(2).collect();
    ["{\"", "[{", "[["].contains(&start.as_str())
}

/// Returns the rows in any number of documents, with the titles of the first row.
pub fn json_to_csv(reader: impl Read) -> Result<Vec<u8>, TraceError> {
    let mut text = String::new();
    reader.take(MAX_JSON_BYTES + 1).read_to_string(&mut text)?;
    if text.len() as u64 > MAX_JSON_BYTES {
        return Err(TraceError::new("JSON can have at most 16 MB. Export the requests as CSV"));
    }
    let mut table = JsonTable { titles: Vec::new(), csv: csv::Writer::from_writer(Vec::new()) };
    for document in Deserializer::from_str(&text).into_iter::<Value>() {
        let document = document?;
        // Other parts of a GoAccess report have no dates.
        table.add_rows(document.pointer("/visitors/data").unwrap_or(&document), "")?;
    }
    table.csv.into_inner().map_err(|error| TraceError::new(error.to_string()))
}

struct JsonTable {
    titles: Vec<String>,
    csv: csv::Writer<Vec<u8>>,
}

impl JsonTable {
    /// Finds the rows in a value: objects, pairs of time and number, or a list of times next to a
    /// list of numbers. `series` has the fields around them.
    fn add_rows(&mut self, value: &Value, series: &str) -> Result<(), TraceError> {
        if let Value::Array(items) = value {
            return match &items[..] {
                [first, second] if is_plain(items) => {
                    let titles =
                        if is_time(&text(first)) { ["time", "value"] } else { ["value", "time"] };
                    self.add_row(&[
                        (titles[0], text(first)),
                        (titles[1], text(second)),
                        ("series", series.to_owned()),
                    ])
                }
                items => items.iter().try_for_each(|item| self.add_rows(item, series)),
            };
        }
        let (mut fields, mut lists) = (Vec::new(), Vec::new());
        collect(value, "", &mut fields, &mut lists);
        let fields: Vec<(&str, String)> =
            fields.iter().map(|(name, value)| (name.as_str(), text(value))).collect();
        match &lists[..] {
            [] if fields.len() > 1 => self.add_row(&fields),
            [(first, times), (second, numbers)] if is_plain(times) && is_plain(numbers) => {
                times.iter().zip(*numbers).try_for_each(|(time, number)| {
                    self.add_row(
                        &[
                            &fields[..],
                            &[(first.as_str(), text(time)), (second.as_str(), text(number))],
                        ]
                        .concat(),
                    )
                })
            }
            lists => {
                let labels: Vec<String> =
                    fields.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
                let series = if labels.is_empty() {
                    series.to_owned()
                } else {
                    format!("{{{}}}", labels.join(", "))
                };
                lists
                    .iter()
                    .flat_map(|(_, list)| *list)
                    .try_for_each(|item| self.add_rows(item, &series))
            }
        }
    }

    fn add_row(&mut self, fields: &[(&str, String)]) -> Result<(), TraceError> {
        if self.titles.is_empty() {
            self.titles = fields.iter().map(|(title, _)| (*title).to_owned()).collect();
            self.csv.write_record(&self.titles)?;
        }
        let cell = |title: &String| {
            fields.iter().find(|(other, _)| other == title).map_or("", |(_, cell)| cell)
        };
        Ok(self.csv.write_record(self.titles.iter().map(cell))?)
    }
}

/// Collects the fields and the lists of an object and of the objects in it.
fn collect<'a>(
    value: &'a Value,
    name: &str,
    fields: &mut Vec<(String, &'a Value)>,
    lists: &mut Vec<(String, &'a Vec<Value>)>,
) {
    match value {
        Value::Object(object) => {
            for (key, value) in object {
                collect(value, format!("{name} {key}").trim_start(), fields, lists);
            }
        }
        Value::Array(list) if list.is_empty() => {}
        Value::Array(list) => lists.push((name.to_owned(), list)),
        _ => fields.push((name.to_owned(), value)),
    }
}

fn is_plain(list: &[Value]) -> bool {
    !list.iter().any(|item| item.is_array() || item.is_object())
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
