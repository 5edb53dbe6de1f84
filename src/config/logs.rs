//! The setting that says where the logs of a cluster are.

use toml::{Table, Value};

use super::field::{Field, is_name};
use crate::model::cluster::LogSource;
use crate::util::suggest::did_you_mean;

pub fn log_source(name: &'static str) -> Field<LogSource> {
    Field::new(name, "a table with either `units`, `files` or `command`", |value| parse(value))
        .example(Table::from_iter([("units".to_owned(), vec!["nginx", "shop"].into())]))
}

fn parse(value: &Value) -> Result<LogSource, String> {
    let entry =
        value.as_table().filter(|table| table.len() == 1).and_then(|table| table.iter().next());
    let (key, value) = entry.ok_or_else(String::new)?;
    let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter();
    let names: Option<Vec<String>> =
        items.map(|item| item.as_str().filter(|text| is_name(text)).map(str::to_owned)).collect();
    match (key.as_str(), names, value.as_str()) {
        ("units", Some(units), _) => Ok(LogSource::Journal(units)),
        ("files", Some(files), _) if !files.is_empty() => Ok(LogSource::Files(files)),
        ("command", _, Some(command)) if !command.trim().is_empty() => {
            Ok(LogSource::Command(command.to_owned()))
        }
        ("units" | "files", ..) => Err(format!(". Write {key} as a list of names")),
        ("command", ..) => {
            Err(". Write the command as one text, such as \"docker logs -f -t app\"".to_owned())
        }
        _ => Err(did_you_mean(key, ["units", "files", "command"])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_source_is_accepted() {
        let source = |text: &str| parse(&text.parse::<Table>().unwrap().into());
        assert_eq!(source("units = 'shop'"), Ok(LogSource::Journal(vec!["shop".to_owned()])));
        assert_eq!(source("files = ['/a']"), Ok(LogSource::Files(vec!["/a".to_owned()])));
        assert_eq!(source("command = 'a b'"), Ok(LogSource::Command("a b".to_owned())));
        assert!(source("unit = 'shop'").unwrap_err().contains("\"units\""));
        for invalid in
            ["", "files = []", "units = [1]", "command = ''", "units = []\ncommand = 'a'"]
        {
            assert!(source(invalid).is_err(), "{invalid}");
        }
    }
}
