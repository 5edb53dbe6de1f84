//! Reads settings from the command line, the environment and a table of the file, in this order. It
//! remembers where each value came from and what is wrong, so that all mistakes are reported
//! together.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use toml::de::{DeTable, DeValue, ValueDeserializer};
use toml::{Spanned, Value};

use super::environment::Environment;
use super::field::{Fallback, Field, FieldInfo, Section};
use super::file::SourceFile;
use super::problem::{ConfigError, Origin};
use crate::model::cluster::{Advice, ToAdvice, format_duration};

/// A value and its origin, as `info` shows them.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Setting {
    /// The name, such as `scale_up.load`.
    pub key: String,
    /// The value, without the quotes of TOML.
    pub value: String,
    pub origin: Origin,
}

/// The sources of the settings of the whole file, or of one cluster.
pub struct Input<'a> {
    pub file: SourceFile<'a>,
    /// The file's root table or the cluster's table.
    pub table: Option<&'a DeTable<'a>>,
    /// Where the cluster's table starts. Missing settings are reported there.
    pub origin: Option<Origin>,
    /// The environment variables, or `None` for a cluster to which they do not apply.
    pub environment: Option<&'a Environment>,
    pub settings: Vec<Setting>,
    pub problems: Vec<ConfigError>,
    pub warnings: Vec<String>,
    /// The subset of `warnings` that does not make `doctor` fail.
    pub notes: Vec<String>,
    /// Describes every setting that was read.
    pub fields: Vec<FieldInfo>,
}

impl<'a> Input<'a> {
    pub fn new(
        file: &SourceFile<'a>,
        table: Option<&'a DeTable<'a>>,
        origin: Option<Origin>,
        environment: Option<&'a Environment>,
    ) -> Self {
        Self {
            file: file.clone(),
            table,
            origin,
            environment,
            settings: Vec::new(),
            problems: Vec::new(),
            warnings: Vec::new(),
            notes: Vec::new(),
            fields: Vec::new(),
        }
    }

    /// Returns the value of a setting or its default. After a mistake, which is recorded, it
    /// returns `T::default()`.
    pub fn read<T: Default + 'static>(
        &mut self,
        section: &'static Section,
        field: Field<T>,
        doc: &str,
    ) -> T {
        let value = self.read_or_fall_back(section, &field, doc);
        self.record_field(section, field, doc);
        value.unwrap_or_default()
    }

    fn read_or_fall_back<T>(
        &mut self,
        section: &Section,
        field: &Field<T>,
        doc: &str,
    ) -> Option<T> {
        let key = section.key(field.name);
        let Some((value, origin)) = self.find(section, field) else {
            return self.fall_back(key, field, doc);
        };

        let parsed = self.accept(key.clone(), field, value, origin);
        if parsed.is_none() && field.is_lenient {
            return self.fall_back(key, field, doc);
        }
        parsed
    }

    /// Returns the default of a setting, if it has one. A required setting is reported as missing.
    fn fall_back<T>(&mut self, key: String, field: &Field<T>, doc: &str) -> Option<T> {
        match &field.fallback {
            Fallback::Default(value) => self.accept(key, field, value.clone(), Origin::Default),
            Fallback::Unset(meaning) => {
                let value = (*meaning).to_owned();
                self.settings.push(Setting { key, value, origin: Origin::Default });
                None
            }
            Fallback::Required => {
                let alternative = match &field.variable {
                    Some(name) => format!(" or set the environment variable {name}"),
                    None => String::new(),
                };
                let doc = doc.trim_end_matches('.');
                let text = format!("{key} is missing. Add it to the cluster{alternative}. {doc}");
                self.problems.push(ConfigError { origin: self.origin.clone(), text: text.into() });
                None
            }
        }
    }

    /// Returns the value of a setting if one is given, ignoring the default.
    pub fn read_given<T: 'static>(
        &mut self,
        section: &'static Section,
        field: Field<T>,
        doc: &str,
    ) -> Option<T> {
        let given = self.find(section, &field);
        let value = given.and_then(|(value, origin)| {
            self.accept(section.key(field.name), &field, value, origin)
        });
        self.record_field(section, field, doc);
        value
    }

    fn find<T>(&self, section: &Section, field: &Field<T>) -> Option<(Value, Origin)> {
        if let Some((flag, value)) = &field.flag {
            return Some((value.clone(), Origin::Flag(flag)));
        }
        if let Some(name) = &field.variable
            && let Some(environment) = self.environment
            && let Some(text) = environment.variable(name)
        {
            return Some((text.into(), Origin::Variable(name.clone())));
        }
        let (name, value) = self.section(section)?.get_key_value(field.name)?;
        Some((to_value(value), self.file.origin(&name.span())))
    }

    /// Returns the table of a section, if the file has it.
    pub fn section(&self, section: &Section) -> Option<&'a DeTable<'a>> {
        if section.name.is_empty() {
            return self.table;
        }
        match self.table?.get(section.name)?.get_ref() {
            DeValue::Table(table) => Some(table),
            _ => None,
        }
    }

    fn accept<T>(
        &mut self,
        key: String,
        field: &Field<T>,
        mut value: Value,
        origin: Origin,
    ) -> Option<T> {
        match (field.parse)(&mut value) {
            Ok(parsed) => {
                self.settings.push(Setting { key, value: plain(&value), origin });
                Some(parsed)
            }
            Err(detail) => {
                let found = if value.is_table() { "a table".to_owned() } else { value.to_string() };
                let text = format!("{key} must be {}, not {found}{detail}", field.expects);
                let problem = ConfigError { origin: Some(origin), text: text.into() };
                if field.is_lenient {
                    self.warnings.push(problem.to_advice().plain());
                } else {
                    self.problems.push(problem);
                }
                None
            }
        }
    }

    fn record_field<T>(&mut self, section: &'static Section, field: Field<T>, doc: &str) {
        let Field { name, expects, fallback, variable, example, .. } = field;
        self.fields.push(FieldInfo {
            section,
            name,
            expects,
            fallback,
            variable,
            example,
            doc: doc.to_owned(),
        });
    }

    pub fn setting(&self, key: &str) -> Option<&Setting> {
        self.settings.iter().find(|setting| setting.key == key)
    }

    /// Replaces a default that does not fit another setting, so that the other one can be set
    /// alone.
    pub fn adapt_default(&mut self, key: &str, value: &mut Duration, fitting: Duration) {
        if self.is_default(key) {
            *value = fitting;
            self.replace_shown(key, format_duration(fitting));
        }
    }

    pub fn is_given(&self, key: &str) -> bool {
        self.setting(key).is_some_and(|setting| setting.origin != Origin::Default)
    }

    pub fn is_default(&self, key: &str) -> bool {
        self.setting(key).is_some_and(|setting| setting.origin == Origin::Default)
    }

    /// Replaces the value that `info` shows.
    pub fn replace_shown(&mut self, key: &str, value: String) {
        if let Some(setting) = self.settings.iter_mut().find(|setting| setting.key == key) {
            setting.value = value;
        }
    }

    /// Records a problem with the value of a setting.
    pub fn problem(&mut self, key: &str, text: impl Into<Advice>) {
        let origin = self.setting(key).map(|setting| setting.origin.clone());
        self.problems.push(ConfigError { origin, text: text.into() });
    }

    /// Records a warning about the value of a setting.
    pub fn warn(&mut self, key: &str, text: impl Into<Advice>) {
        let origin = self.setting(key).map(|setting| setting.origin.clone());
        self.warnings.push(ConfigError { origin, text: text.into() }.to_advice().plain());
    }

    /// Records a warning that does not fail `doctor`. Scripts rely on its exit code, so use this
    /// for a value that an earlier version accepted without a warning.
    pub fn note(&mut self, key: &str, text: String) {
        self.warn(key, text);
        self.notes.extend(self.warnings.last().cloned());
    }

    /// Records that two settings contradict each other, unless one of them is already known to be
    /// wrong.
    pub fn contradiction(&mut self, key: &str, other: &str, rule: &str) {
        let Some(mut first) = self.setting(key) else { return };
        let Some(mut second) = self.setting(other) else { return };
        // The error should point at a setting that the user wrote.
        if first.origin == Origin::Default {
            std::mem::swap(&mut first, &mut second);
        }

        let text = format!(
            "{} is {} and {} is {} ({}): {rule}",
            first.key, first.value, second.key, second.value, second.origin
        );
        let origin = Some(first.origin.clone());
        self.problems.push(ConfigError { origin, text: text.into() });
    }
}

/// Converts a parsed value. A number that is too large becomes infinity, which no setting accepts.
fn to_value(value: &Spanned<DeValue<'_>>) -> Value {
    Value::deserialize(ValueDeserializer::from(value.clone()))
        .unwrap_or(Value::Float(f64::INFINITY))
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) if items.is_empty() => "none".to_owned(),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        _ => value.to_string(),
    }
}
