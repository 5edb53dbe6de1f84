//! The setting that says where the logs of a cluster are.

use toml::{Table, Value};

use super::field::{Field, is_name, no_detail};
use crate::model::cluster::LogSource;
use crate::util::suggest::did_you_mean;

pub fn log_source(name: &'static str) -> Field<LogSource> {
    Field::new(name, "a table with either `units`, `files` or `command`", |value| parse(value))
        .example(Table::from_iter([("units".to_owned(), vec!["nginx", "shop"].into())]))
}

fn parse(value: &Value) -> Result<LogSource, String> {
    let entries: Vec<_> = value.as_table().ok_or_else(no_detail)?.iter().collect();
    let [(key, value)] = entries[..] else { return Err(no_detail()) };

    let needs_names = || format!(". Write {key} as a list of names");
    match key.as_str() {
        "units" => parse_names(value).map(LogSource::Journal).ok_or_else(needs_names),
        "files" => match parse_names(value) {
            Some(files) if !files.is_empty() => Ok(LogSource::Files(files)),
            _ => Err(needs_names()),
        },
        "command" => match value.as_str() {
            Some(command) if !command.trim().is_empty() => {
                Ok(LogSource::Command(command.to_owned()))
            }
            _ => {
                Err(". Write the command as one text, such as \"docker logs -f -t app\"".to_owned())
            }
        },
        _ => Err(did_you_mean(key, ["units", "files", "command"])),
    }
}

/// Parses one name, or a list of names.
fn parse_names(value: &Value) -> Option<Vec<String>> {
    let items = match value {
        Value::Array(items) => items.as_slice(),
        single => std::slice::from_ref(single),
    };
    items.iter().map(|item| item.as_str().filter(|text| is_name(text)).map(str::to_owned)).collect()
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
