//! What a case is given: an account, a configuration, files, and what else to compare.

use std::collections::BTreeMap;

use dropscale::simulator::Scenario;
use jiff::SignedDuration;
use toml::{Table, Value};

use crate::{Result, text};

#[derive(Default)]
pub struct Situation {
    scenario: Table,
    /// What happens to droplets before the first command, by their names.
    pub changes: Vec<(String, Change)>,
    /// Fields that replace those of each load balancer in the API's responses.
    pub balancer: Table,
    /// The domain of each certificate in the account, by its name.
    pub certificates: BTreeMap<String, String>,
    pub config: Table,
    pub is_unconfigured: bool,
    pub variables: BTreeMap<String, String>,
    /// The contents of files, by their names.
    pub files: BTreeMap<String, String>,
    /// The events that each receiver of notifications asks for. An empty list means all.
    pub receivers: Vec<Vec<String>>,
    /// What a person answers on a terminal, in this order.
    pub answers: Vec<String>,
    /// The time between the rows of the next table.
    step: SignedDuration,
    /// The JSON pointers whose values are compared.
    pub pointers: Vec<String>,
    /// The texts that are counted in the output.
    pub phrases: Vec<String>,
}

pub enum Change {
    Tag(String),
    Untag(String),
    Rename(String),
    PowerOff,
    FailHealthCheck,
    StopAgent,
    Detach,
    Delete,
}

impl Situation {
    /// Adds one of the givens that `tests/scripts/compare/README.md` lists.
    pub fn add(&mut self, given: &str) -> Result<()> {
        let (kind, rest) = text::split_word(given);
        let (name, value) = text::split_word(rest);
        let value = text::unescape(value);
        match kind {
            _ if name == "=" => set(&mut self.config, &format!("clusters.web.{given}"))?,
            "global" => set(&mut self.config, rest)?,
            "scenario" => set(&mut self.scenario, rest)?,
            "image" => _ = self.scenario.insert(kind.to_owned(), rest.into()),
            "balancer" => set(&mut self.balancer, rest)?,
            "certificate" => _ = self.certificates.insert(name.to_owned(), value),
            "unconfigured" => self.is_unconfigured = true,
            "env" => _ = self.variables.insert(name.to_owned(), value),
            "file" => _ = self.files.insert(name.to_owned(), value),
            "receiver" => self.receivers.push(rest.split_whitespace().map(String::from).collect()),
            "answer" => self.answers.push(rest.to_owned()),
            "step" => self.step = rest.parse()?,
            "table" => {
                let table = text::table(&text::unescape(rest), self.step)?;
                self.files.insert("t".to_owned(), table);
            }
            "value" => self.pointers.push(rest.to_owned()),
            "count" => self.phrases.push(text::unescape(rest)),
            _ => self.changes.push((name.to_owned(), Change::parse(kind, value)?)),
        }
        Ok(())
    }

    pub fn scenario(&self) -> Result<Scenario> {
        Ok(Scenario::parse(&self.scenario.to_string(), "of the case")?)
    }
}

impl Change {
    fn parse(kind: &str, value: String) -> Result<Self> {
        Ok(match kind {
            "tag" => Self::Tag(value),
            "untag" => Self::Untag(value),
            "rename" => Self::Rename(value),
            "off" => Self::PowerOff,
            "unhealthy" => Self::FailHealthCheck,
            "silent" => Self::StopAgent,
            "detached" => Self::Detach,
            "deleted" => Self::Delete,
            _ => return Err("this is neither a given nor the name of a situation".into()),
        })
    }
}

/// Applies a line of TOML to a table.
fn set(table: &mut Table, assignment: &str) -> Result<()> {
    merge(table, assignment.parse()?);
    Ok(())
}

fn merge(table: &mut Table, changes: Table) {
    for (key, value) in changes {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(inner)), Value::Table(changes)) => merge(inner, changes),
            (_, value) => _ = table.insert(key, value),
        }
    }
}
