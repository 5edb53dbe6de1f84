//! Converts other reports to CSV: JSON, as Prometheus, `CloudWatch` and databases write it, and the
//! reports of `GoAccess`.

use std::collections::BTreeMap;
use std::io::Read;

use serde_json::{Deserializer, Value};

use super::MAX_MIB;
use super::number::is_number;
use super::options::TraceError;
use super::request_table::is_count_of_requests;
use super::time::is_time;

/// The size limit for JSON, which needs twenty times as much memory when it is parsed.
pub const MAX_JSON_BYTES: u64 = 16 * 1024 * 1024;

/// Returns true for the CSV report of `GoAccess`, which has several tables.
pub fn is_goaccess(head: &str) -> bool {
    head.lines().next().is_some_and(|line| {
        [",\"general\",", ",\"visitors\","].iter().any(|panel| line.contains(panel))
    })
}

/// Extracts the hits per day or hour from a `GoAccess` report. Its other tables have no dates.
pub fn goaccess_to_csv(reader: impl Read) -> Result<Vec<u8>, TraceError> {
    const PANEL_COLUMN: usize = 2;
    const HITS_COLUMN: usize = 3;
    let report = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(reader);

    let mut csv = b"date,hits\n".to_vec();
    for row in report.into_records() {
        let row = row?;
        if row.get(PANEL_COLUMN) == Some("visitors")
            && let Some(hits) = row.get(HITS_COLUMN)
            && let Some(date) = row.iter().next_back()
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

/// Returns true if a JSON object can be a single request, because no field counts requests.
pub fn is_one_request(line: &str) -> bool {
    /// Traefik numbers its requests in this field.
    const SERIAL_NUMBER: &str = "RequestCount";

    let Ok(Value::Object(fields)) = serde_json::from_str(line) else { return false };
    !fields
        .iter()
        .any(|(name, value)| name != SERIAL_NUMBER && is_count_of_requests(name, &text(value)))
}

/// Returns the rows in any number of documents, with the titles of the first row.
pub fn json_to_csv(json: &[u8]) -> Result<Vec<u8>, TraceError> {
    if json.len() as u64 > MAX_JSON_BYTES {
        return Err(TraceError::new("JSON can have at most 16 MB. Export the requests as CSV"));
    }

    let mut table = JsonTable { titles: Vec::new(), csv: csv::Writer::from_writer(Vec::new()) };
    for document in Deserializer::from_slice(json).into_iter::<Value>() {
        let document = document?;
        // Other parts of a GoAccess report have no dates.
        table.add_rows(document.pointer("/visitors/data").unwrap_or(&document), "")?;
    }
    if table.titles.is_empty() {
        return Err(TraceError::new("the JSON has no rows with a time and a number of requests"));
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
        let Value::Array(items) = value else { return self.add_object(value, series) };
        if let [first, second] = &items[..]
            && is_plain(items)
        {
            return self.add_pair(text(first), text(second), series);
        }

        for item in items {
            self.add_rows(item, series)?;
        }
        Ok(())
    }

    /// Adds a time and a number, which can have either order.
    fn add_pair(&mut self, first: String, second: String, series: &str) -> Result<(), TraceError> {
        let series = series.to_owned();
        if is_time(&first) {
            self.add_row(&[("time", first), ("value", second), ("series", series)])
        } else {
            self.add_row(&[("value", first), ("time", second), ("series", series)])
        }
    }

    fn add_object(&mut self, object: &Value, outer_series: &str) -> Result<(), TraceError> {
        let mut fields = Vec::new();
        let mut lists = Vec::new();
        collect(object, "", &mut fields, &mut lists);
        let cells: Vec<(&str, String)> =
            fields.iter().map(|(name, value)| (name.as_str(), text(value))).collect();

        // An object with a time is a row, even if it has lists such as headers or tags.
        if cells.iter().any(|(_, cell)| is_time(cell)) {
            lists.retain(|(_, list)| !is_attribute(list));
        }

        // An object without lists is one row.
        if lists.is_empty() && cells.len() > 1 {
            return self.add_row(&cells);
        }

        // Two plain lists are two columns.
        if let [(time_title, times), (number_title, numbers)] = &lists[..]
            && is_plain(times)
            && is_plain(numbers)
        {
            for (time, number) in times.iter().zip(*numbers) {
                let mut row = cells.clone();
                row.push((time_title, text(time)));
                row.push((number_title, text(number)));
                self.add_row(&row)?;
            }
            return Ok(());
        }

        // Otherwise the lists contain the rows, and the fields name their series.
        let series = if cells.is_empty() { outer_series.to_owned() } else { series_name(&cells) };
        for item in lists.iter().flat_map(|(_, list)| *list) {
            self.add_rows(item, &series)?;
        }
        Ok(())
    }

    fn add_row(&mut self, fields: &[(&str, String)]) -> Result<(), TraceError> {
        if self.titles.is_empty() {
            self.titles = fields.iter().map(|(title, _)| (*title).to_owned()).collect();
            self.csv.write_record(&self.titles)?;
        }
        // Every row gets all columns and the name of its series, so the table can far outgrow the JSON.
        if self.csv.get_ref().len() > MAX_MIB << 20 {
            return Err(TraceError::new(format!("as a table, it is larger than {MAX_MIB} MiB")));
        }

        // Of two fields with one title, the first one counts.
        let cells: BTreeMap<&str, &str> =
            fields.iter().rev().map(|(title, cell)| (*title, cell.as_str())).collect();
        let cell = |title: &String| cells.get(title.as_str()).copied().unwrap_or_default();
        Ok(self.csv.write_record(self.titles.iter().map(cell))?)
    }
}

/// Writes fields like the labels of Prometheus: `{job="web"}`.
fn series_name(fields: &[(&str, String)]) -> String {
    let labels: Vec<String> =
        fields.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
    format!("{{{}}}", labels.join(", "))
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

/// Returns true for a list of texts that cannot be a column of times or numbers.
fn is_attribute(list: &[Value]) -> bool {
    match list {
        [only] => only.is_string(),
        _ => list.iter().all(|item| item.as_str().is_some_and(|it| !is_time(it) && !is_number(it))),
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
