//! Reports tables and settings that do not exist, and says where misplaced ones belong.

use toml::de::{DeTable, DeValue};

use super::cluster::is_tag;
use super::field::FieldInfo;
use super::input::Input;
use super::load::fields;
use super::problem::ConfigError;
use super::renamed::merged_actions;
use crate::util::suggest::did_you_mean;

/// The table of key bindings.
const KEYS: &str = "keys";

/// Checks the names in the whole file. Unknown key bindings are only warnings, since a service does
/// not need them.
pub fn check(input: &mut Input<'_>, root: &DeTable<'_>) {
    Checker { fields: fields(), input }.table("", root);
}

/// Returns the name of a table or setting in the documentation, such as `clusters.NAME.timing`.
pub fn child_path(path: &str, name: &str) -> String {
    match path {
        "" => name.to_owned(),
        "clusters" => "clusters.NAME".to_owned(),
        _ => format!("{path}.{name}"),
    }
}

struct Checker<'a, 'b> {
    fields: Vec<FieldInfo>,
    input: &'a mut Input<'b>,
}

impl Checker<'_, '_> {
    /// Checks a table. `path` is its name in the documentation, such as `clusters.NAME.timing`.
    fn table(&mut self, path: &str, table: &DeTable<'_>) {
        for (key, value) in table {
            let name = key.get_ref().as_ref();
            let child = child_path(path, name);
            let mut is_section = self.fields.iter().map(|field| field.section.path());
            let text = if child == "clusters" || is_section.any(|section| section == child) {
                match value.get_ref() {
                    DeValue::Table(_) if path == "clusters" && !is_tag(name) => {
                        format!(
                            "the cluster name {name:?} may only contain letters, digits, '_', '-' \
                             and ':'"
                        )
                    }
                    DeValue::Table(table) => {
                        self.table(&child, table);
                        continue;
                    }
                    _ if path == "clusters" => {
                        format!(
                            "{name} does not belong to a cluster. Write [clusters.NAME] above it"
                        )
                    }
                    _ => format!(
                        "{name} must be a table, such as [{}]",
                        child.replace("NAME", "web")
                    ),
                }
            } else if self
                .fields
                .iter()
                .any(|field| field.name == name && field.section.path() == path)
                || path == KEYS && merged_actions().any(|action| action.old_name == name)
            {
                continue;
            } else {
                format!("unknown setting {name:?}{}", self.advice(path, name, value.get_ref()))
            };
            let problem = ConfigError { origin: Some(self.input.file.origin(&key.span())), text };
            if path == KEYS || child == KEYS {
                self.input.warnings.push(problem.to_string());
            } else {
                self.input.problems.push(problem);
            }
        }
    }

    fn advice(&self, path: &str, name: &str, value: &DeValue<'_>) -> String {
        if ["token", "secret", "password"].iter().any(|word| name.to_lowercase().contains(word)) {
            return ". Do not store the token in this file: use --token-file, \
                    DIGITALOCEAN_ACCESS_TOKEN or doctl"
                .to_owned();
        }
        let sections = self
            .fields
            .iter()
            .map(|field| field.section)
            .filter(|section| !section.name.is_empty());
        if let Some(section) = sections.clone().find(|section| section.name == name) {
            return format!(". Write [{}]", section.path());
        }
        if let Some(field) = self.fields.iter().find(|field| field.name == name) {
            return match field.section.path().as_str() {
                "" => ". It belongs at the top of the file".to_owned(),
                section => format!(". It belongs in the table [{section}]"),
            };
        }
        if path.is_empty() && value.get("tag").is_some() {
            return format!(". To configure a cluster, write [clusters.{name}]");
        }
        let fields =
            self.fields.iter().filter(|field| field.section.path() == path).map(|field| field.name);
        let tables =
            sections.filter(|section| section.parent() == path).map(|section| section.name);
        did_you_mean(name, fields.chain(tables).chain(path.is_empty().then_some("clusters")))
    }
}
