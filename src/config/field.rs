//! The declaration of a setting: name, type, default, environment variable and flag. The
//! documentation and the example file are generated from it.

use std::ops::RangeInclusive;
use std::time::Duration;

use toml::Value;

use super::duration::parse_duration;
use crate::config::keymap::Key;
use crate::model::cluster::{Metric, Unit, format_duration};
use crate::util::suggest::did_you_mean;

/// A table of the configuration file.
#[derive(Debug, PartialEq, Eq)]
pub struct Section {
    /// The name of the table; empty for the settings at the top of the file and directly in a
    /// cluster's table.
    pub name: &'static str,
    /// Whether each cluster has such a table.
    pub(crate) in_cluster: bool,
    /// Explains the table.
    pub doc: &'static str,
}

impl Section {
    /// Returns the full name, such as `clusters.NAME.scale_up`.
    pub fn path(&self) -> String {
        match (self.in_cluster, self.name) {
            (false, name) => name.to_owned(),
            (true, "") => "clusters.NAME".to_owned(),
            (true, name) => format!("clusters.NAME.{name}"),
        }
    }

    /// Returns the full name of the table that contains this one.
    pub(super) fn parent(&self) -> &'static str {
        if self.in_cluster && !self.name.is_empty() { "clusters.NAME" } else { "" }
    }

    /// Returns the name of a setting within its cluster or the file, such as `scale_up.load`.
    pub(super) fn key(&self, setting: &str) -> String {
        if self.name.is_empty() { setting.to_owned() } else { format!("{}.{setting}", self.name) }
    }
}

/// The value of a setting that is not given.
#[derive(Debug, Clone, PartialEq)]
pub enum Fallback {
    /// The setting must be given.
    Required,
    /// This value, as it would be written in the file.
    Default(Value),
    /// No value. The text explains what that means.
    Unset(&'static str),
}

/// The description of a setting, for the documentation.
#[derive(Debug, Clone, PartialEq)]
pub struct FieldInfo {
    pub section: &'static Section,
    pub name: &'static str,
    /// Describes valid values: "a whole number from 1 to 1000".
    pub expects: String,
    /// What applies if the setting is not given.
    pub fallback: Fallback,
    /// The environment variable that overrides the file.
    pub variable: Option<String>,
    /// An example, if there is no default to show or another value is recommended.
    pub example: Option<Value>,
    /// Explains the setting in one or two sentences.
    pub doc: String,
}

/// Checks and converts a value. It may replace the value by a clearer notation, which `info` then
/// shows. An error may add a detail to the standard message.
type Parse<T> = Box<dyn Fn(&mut Value) -> Result<T, String>>;

/// Returns the error of a [`Parse`] that adds nothing to the standard message.
pub(super) fn no_detail() -> String {
    String::new()
}

/// A setting of type `T`.
pub struct Field<T> {
    pub(super) name: &'static str,
    pub(super) expects: String,
    pub(super) parse: Parse<T>,
    pub(super) fallback: Fallback,
    pub(super) variable: Option<String>,
    pub(super) example: Option<Value>,
    /// The value given on the command line, with the name of its flag.
    pub(super) flag: Option<(&'static str, Value)>,
    /// Whether a mistake is only a warning, after which the default applies.
    pub(super) is_lenient: bool,
}

impl<T: 'static> Field<T> {
    pub(super) fn new(
        name: &'static str,
        expects: &str,
        parse: impl Fn(&mut Value) -> Result<T, String> + 'static,
    ) -> Self {
        Self {
            name,
            expects: expects.to_owned(),
            parse: Box::new(parse),
            fallback: Fallback::Required,
            variable: None,
            example: None,
            flag: None,
            is_lenient: false,
        }
    }

    pub fn default(self, value: impl Into<Value>) -> Self {
        Self { fallback: Fallback::Default(value.into()), ..self }
    }

    /// Turns the type into an `Option`. `meaning` explains what applies without the setting.
    pub fn optional(self, meaning: &'static str) -> Field<Option<T>> {
        let parse = self.parse;
        Field {
            name: self.name,
            expects: self.expects,
            parse: Box::new(move |value| parse(value).map(Some)),
            fallback: Fallback::Unset(meaning),
            variable: self.variable,
            example: self.example,
            flag: self.flag,
            is_lenient: self.is_lenient,
        }
    }

    /// Removes the requirement to give the setting. `meaning` explains what applies without it.
    pub fn unset(self, meaning: &'static str) -> Self {
        Self { fallback: Fallback::Unset(meaning), ..self }
    }

    pub fn variable(self, name: impl Into<String>) -> Self {
        Self { variable: Some(name.into()), ..self }
    }

    pub fn example(self, example: impl Into<Value>) -> Self {
        Self { example: Some(example.into()), ..self }
    }

    /// Turns a mistake in this setting into a warning, so that it cannot stop the service.
    pub fn lenient(self) -> Self {
        Self { is_lenient: true, ..self }
    }

    pub fn flag(self, name: &'static str, value: Option<impl Into<Value>>) -> Self {
        Self { flag: value.map(|value| (name, value.into())), ..self }
    }
}

pub fn to_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        // An ID may be written as a number.
        Value::Integer(id) if *id >= 0 => Some(id.to_string()),
        _ => None,
    }
}

/// Declares a setting whose text is converted by `parse`.
pub fn parsed<T: 'static>(
    name: &'static str,
    expects: &str,
    parse: impl Fn(&str) -> Result<T, String> + 'static,
) -> Field<T> {
    Field::new(name, expects, move |value| parse(&to_text(value).ok_or_else(no_detail)?))
}

pub fn text(name: &'static str, expects: &str, is_valid: fn(&str) -> bool) -> Field<String> {
    parsed(
        name,
        expects,
        move |text| if is_valid(text) { Ok(text.to_owned()) } else { Err(no_detail()) },
    )
}

pub fn is_name(text: &str) -> bool {
    !text.trim().is_empty() && !text.contains(char::is_control)
}

pub fn name_or_id(name: &'static str) -> Field<String> {
    text(name, "a name or ID", is_name)
}

pub fn one_of(name: &'static str, words: &'static [&'static str]) -> Field<String> {
    parsed(name, &format!("one of {}", words.join(", ")), move |text| {
        if words.contains(&text) {
            Ok(text.to_owned())
        } else {
            Err(did_you_mean(text, words.iter().copied()))
        }
    })
}

/// A list whose items `parse` converts. Repeated items count once.
pub fn list<T: PartialEq + 'static>(
    name: &'static str,
    expects: &str,
    parse: fn(&str) -> Result<T, String>,
) -> Field<Vec<T>> {
    Field::new(name, expects, move |value| {
        let mut parsed = Vec::new();
        for item in value.as_array().ok_or_else(no_detail)? {
            let text = to_text(item).ok_or_else(no_detail)?;
            let item = parse(&text)?;
            if !parsed.contains(&item) {
                parsed.push(item);
            }
        }
        Ok(parsed)
    })
}

/// Declares a list of tables that `parse` converts. `parse` may also replace each table by a
/// clearer notation, which `info` then shows.
pub fn tables<T: 'static>(
    name: &'static str,
    expects: &str,
    parse: impl Fn(&mut Value) -> Result<T, String> + 'static,
) -> Field<Vec<T>> {
    Field::new(name, expects, move |value| {
        let items = value.as_array_mut().ok_or_else(no_detail)?;
        items.iter_mut().map(&parse).collect()
    })
}

/// One key of the keyboard, or a list of them.
pub fn keys(name: &'static str) -> Field<Vec<Key>> {
    let list = list(name, "a key such as \"u\" or \"ctrl-u\", or a list of keys", |key| {
        key.parse().map_err(|error: String| format!(". {error}"))
    });
    Field {
        parse: Box::new(move |value| {
            // A single key counts as a list of one.
            if value.is_str() {
                *value = Value::Array(vec![value.clone()]);
            }
            (list.parse)(value)
        }),
        ..list
    }
}

pub fn flag(name: &'static str) -> Field<bool> {
    Field::new(name, "true or false", |value| match value {
        Value::Boolean(is_on) => Ok(*is_on),
        Value::String(text) => text.to_lowercase().parse().map_err(|_| no_detail()),
        _ => Err(no_detail()),
    })
}

/// Returns the number in a value. Environment variables hold it as text.
pub fn to_number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(number) => Some(*number as f64),
        Value::Float(number) => Some(*number),
        Value::String(text) => text.parse().ok(),
        _ => None,
    }
}

pub fn count(name: &'static str, range: RangeInclusive<usize>) -> Field<usize> {
    Field::new(
        name,
        &format!("a whole number from {} to {}", range.start(), range.end()),
        move |value| {
            let count = to_text(value).and_then(|text| text.parse().ok());
            count.filter(|count| range.contains(count)).ok_or_else(no_detail)
        },
    )
}

/// A threshold of a metric, or `None` if it is turned off.
pub fn threshold(metric: Metric) -> Field<Option<f64>> {
    let (min, max) = metric.threshold_range();
    number_or_off(metric.key(), min..=max, metric.unit() == Unit::Percent)
}

/// A percentage that can be turned off.
pub fn percent_or_off(name: &'static str, range: RangeInclusive<f64>) -> Field<Option<f64>> {
    let is_percent = true;
    number_or_off(name, range, is_percent)
}

/// A number without a unit that can be turned off.
pub fn plain_or_off(name: &'static str, range: RangeInclusive<f64>) -> Field<Option<f64>> {
    let is_percent = false;
    number_or_off(name, range, is_percent)
}

fn number_or_off(
    name: &'static str,
    range: RangeInclusive<f64>,
    is_percent: bool,
) -> Field<Option<f64>> {
    let (min, max) = range.into_inner();
    Field::new(name, &format!("a number from {min} to {max}, or \"off\""), move |value| {
        if is_percent
            && let Some(percentage) = value.as_str().and_then(|text| text.strip_suffix('%'))
        {
            *value = percentage.trim().into();
        }
        if means_off(value) {
            *value = "off".into();
            return Ok(None);
        }

        match to_number(value) {
            Some(number) if (min..=max).contains(&number) => Ok(Some(number)),
            _ => Err(no_detail()),
        }
    })
}

fn means_off(value: &Value) -> bool {
    let says_off = value.as_str().is_some_and(|text| text.eq_ignore_ascii_case("off"));
    // `scale.go` documented -1 as "off".
    says_off || to_number(value) == Some(-1.0)
}

pub fn duration(name: &'static str, range: RangeInclusive<Duration>) -> Field<Duration> {
    let expects = format!(
        "a duration from {} to {}",
        format_duration(*range.start()),
        format_duration(*range.end())
    );
    Field::new(name, &expects, move |value| {
        let text = to_text(value).ok_or_else(no_detail)?;
        let duration = parse_duration(&text).map_err(|_| no_detail())?;
        if !range.contains(&duration) {
            return Err(no_detail());
        }

        // `info` shows a bare number with its unit.
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            *value = format!("{text}s").into();
        }
        Ok(duration)
    })
}
