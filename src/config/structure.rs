//! Reports tables and settings that do not exist, and says where misplaced ones belong.

use toml::de::{DeTable, DeValue};

use super::cluster::is_tag;
use super::field::{FieldInfo, Section};
use super::input::Input;
use super::load::fields;
use super::problem::ConfigError;
use crate::model::cluster::ToAdvice;
use crate::util::suggest::did_you_mean;

/// The names that other autoscalers use, normalised by `plain_word`, and our name for each.
const FOREIGN_NAMES: [(&[&str], &str); 7] = [
    (
        &["cooldown", "cooldownminutes", "cooldownperiod", "cooldownseconds", "defaultcooldown"],
        "scaling_interval",
    ),
    (
        &["scaledowndelay", "scaleincooldown", "stabilizationwindow", "stabilizationwindowseconds"],
        "scale_down_after",
    ),
    (
        &[
            "minimum",
            "mincapacity",
            "mincount",
            "mindroplets",
            "mininstances",
            "minreplicas",
            "minsize",
        ],
        "min",
    ),
    (
        &[
            "maximum",
            "maxcapacity",
            "maxcount",
            "maxdroplets",
            "maxinstances",
            "maxreplicas",
            "maxsize",
        ],
        "max",
    ),
    (
        &["cputarget", "targetcpu", "targetcpuutilization", "targetcpuutilizationpercentage"],
        "target.cpu",
    ),
    (&["memorytarget", "targetmemory", "targetmemoryutilization"], "target.memory"),
    (&["ami", "image", "launchtemplate", "template"], "snapshot"),
];

/// Returns a name in lower case, without underscores and dashes.
fn plain_word(name: &str) -> String {
    name.to_lowercase().replace(['_', '-'], "")
}

/// Names a setting of a cluster, as it has to be written in the table with this path.
fn advise_own_name(own: &str, path: &str) -> String {
    let subtable = path.splitn(3, '.').nth(2);
    match own.split_once('.') {
        Some((table, name)) if subtable == Some(table) => {
            format!(". In dropscale, this is `{name}`")
        }
        _ if subtable.is_none() && path.starts_with("clusters.") => {
            format!(". In dropscale, this is `{own}`")
        }
        _ => format!(". In dropscale, this is `{own}` in the table of the cluster"),
    }
}

const KEYS: &str = "keys";

/// Checks the names in the whole file. Unknown key bindings are only warnings, since a service does
/// not need them.
pub fn check(input: &mut Input<'_>, root: &DeTable<'_>) {
    Checker { fields: fields(), input }.table("", root);
}

/// Returns the name of a table or setting in the documentation, such as `clusters.NAME.timing`.
fn child_path(path: &str, name: &str) -> String {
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
            let Err(text) = self.check_entry(path, name, value.get_ref()) else { continue };

            let problem = ConfigError {
                origin: Some(self.input.file.origin(&key.span())),
                text: text.into(),
            };
            let is_about_keys = path == KEYS || child_path(path, name) == KEYS;
            if is_about_keys {
                self.input.warnings.push(problem.to_advice().plain());
            } else {
                self.input.problems.push(problem);
            }
        }
    }

    /// Checks an entry of the table `path`. Mistakes within a nested table are recorded, not
    /// returned.
    fn check_entry(&mut self, path: &str, name: &str, value: &DeValue<'_>) -> Result<(), String> {
        let child = child_path(path, name);
        if !self.is_section(&child) {
            if self.is_setting(path, name) {
                return Ok(());
            }
            return Err(format!("unknown setting {name:?}{}", self.advice(path, name, value)));
        }

        let is_cluster = path == "clusters";
        match value {
            DeValue::Table(_) if is_cluster && !is_tag(name) => Err(format!(
                "the cluster name {name:?} may only contain letters, digits, '_', '-' and ':'"
            )),
            DeValue::Table(table) => {
                self.table(&child, table);
                Ok(())
            }
            _ if is_cluster => {
                Err(format!("{name} does not belong to a cluster. Write [clusters.NAME] above it"))
            }
            _ => Err(format!("{name} must be a table, such as [{}]", child.replace("NAME", "web"))),
        }
    }

    fn is_section(&self, path: &str) -> bool {
        path == "clusters" || self.fields.iter().any(|field| field.section.path() == path)
    }

    fn is_setting(&self, path: &str, name: &str) -> bool {
        self.fields.iter().any(|field| field.name == name && field.section.path() == path)
    }

    fn named_sections(&self) -> impl Iterator<Item = &'static Section> {
        self.fields.iter().map(|field| field.section).filter(|section| !section.name.is_empty())
    }

    /// Returns the names of the settings and tables that the table `path` may contain.
    fn valid_names(&self, path: &str) -> Vec<&'static str> {
        let fields = self.fields.iter().filter(|field| field.section.path() == path);
        let sections = self.named_sections().filter(|section| section.parent() == path);

        let mut names: Vec<&str> = fields.map(|field| field.name).collect();
        names.extend(sections.map(|section| section.name));
        if path.is_empty() {
            names.push("clusters");
        }
        names
    }

    fn advice(&self, path: &str, name: &str, value: &DeValue<'_>) -> String {
        if ["token", "secret", "password"].iter().any(|word| name.to_lowercase().contains(word)) {
            return ". Do not store the token in this file: use --token-file, \
                    DIGITALOCEAN_ACCESS_TOKEN or doctl"
                .to_owned();
        }

        if let Some(section) = self.named_sections().find(|section| section.name == name) {
            return format!(". Write [{}]", section.path());
        }
        // A table such as `[cluster.web]` is no misplaced key binding, although an action has its name.
        if let Some(field) = self.fields.iter().find(|field| field.name == name)
            && !(value.is_table() && field.section.name == KEYS)
        {
            return match field.section.path().as_str() {
                "" => ". It belongs at the top of the file".to_owned(),
                section => format!(". It belongs in the table [{section}]"),
            };
        }
        if path.is_empty() && value.get("tag").is_some() {
            return format!(". To configure a cluster, write [clusters.{name}]");
        }
        if let Some((_, own)) =
            FOREIGN_NAMES.iter().find(|(words, _)| words.contains(&&*plain_word(name)))
        {
            return advise_own_name(own, path);
        }
        did_you_mean(name, self.valid_names(path))
    }
}
