//! Runs a binary through a case, and finds the differences between two such runs.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;
use std::{fmt, fs};

use jiff::Timestamp;
use serde_json::{Deserializer, Value};
use tokio::process::Command;

use crate::Result;
use crate::account::Account;
use crate::case::Case;
use crate::situation::Situation;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

/// What a binary has done in a case.
pub struct Outcome {
    commands: Vec<CommandOutcome>,
    /// What the account contains in the end.
    account: BTreeSet<String>,
}

#[derive(Default)]
struct CommandOutcome {
    /// The exit code or the signal.
    exit: String,
    /// The paths of all JSON keys, such as `/plan/clones/*/name`.
    keys: BTreeSet<String>,
    /// The values and phrases that the case asks for.
    details: BTreeSet<String>,
    /// What it said to people. That may change, so it is only shown.
    messages: String,
}

impl Outcome {
    pub async fn of(binary: &Path, case: &Case, start: Timestamp) -> Result<Self> {
        let situation = &case.situation;
        let binary =
            fs::canonicalize(binary).map_err(|error| format!("{}: {error}", binary.display()))?;
        let home = tempfile::tempdir()?;
        write_files(home.path(), situation)?;
        let account = Account::serve(situation, start).await?;

        let mut commands = Vec::new();
        for arguments in &case.commands {
            let mut command = launch(&binary, home.path(), situation, &account);
            let output = tokio::time::timeout(COMMAND_TIMEOUT, command.args(arguments).output());
            commands.push(match output.await {
                Ok(output) => CommandOutcome::read(&output?, situation),
                // With the path, this is a difference even if neither binary ends.
                Err(_) => CommandOutcome {
                    exit: format!("no end of {}", binary.display()),
                    ..Default::default()
                },
            });
        }
        Ok(Self { commands, account: account.describe()? })
    }

    /// Returns lines with `-` for what only this outcome has, and with `+` for what only `new` has.
    pub fn differences(&self, new: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        for (number, (old, new)) in (1..).zip(self.commands.iter().zip(&new.commands)) {
            let label = if number == 1 { String::new() } else { format!("command {number}: ") };
            lines.extend(signed(&old.facts_beside(new), &new.facts_beside(old), &label));
        }
        lines.extend(signed(&self.account, &new.account, ""));
        lines
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for command in &self.commands {
            for line in command.messages.lines() {
                writeln!(f, "  > {}", line.replace(char::is_control, "?"))?;
            }
            writeln!(f, "  {}, {} keys", command.exit, command.keys.len())?;
            for detail in &command.details {
                writeln!(f, "  {detail}")?;
            }
        }
        self.account.iter().try_for_each(|fact| writeln!(f, "  {fact}"))
    }
}

impl CommandOutcome {
    fn read(output: &Output, situation: &Situation) -> Self {
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr);
        let mut outcome = Self {
            exit: output.status.to_string(),
            messages: stderr.to_string(),
            ..Self::default()
        };

        // Some commands print one document in each line, and others none.
        let documents = Deserializer::from_str(&stdout).into_iter::<Value>();
        for document in documents.map_while(std::result::Result::ok) {
            collect_keys(&document, "", &mut outcome.keys);
            for pointer in &situation.pointers {
                if let Some(value) = document.pointer(pointer) {
                    outcome.details.insert(format!("{pointer} = {value}"));
                }
            }
        }

        for phrase in &situation.phrases {
            let count = stdout.matches(phrase).count() + stderr.matches(phrase).count();
            outcome.details.insert(format!("count of {phrase:?} = {count}"));
        }
        outcome
    }

    /// Returns what is compared with another outcome, without what follows from other differences:
    /// another result has other keys, and a missing object lacks all of its keys.
    fn facts_beside(&self, other: &Self) -> BTreeSet<String> {
        let mut facts = self.details.clone();
        facts.insert(self.exit.clone());
        if self.exit != other.exit || self.details != other.details {
            return facts;
        }

        for key in &self.keys {
            let parent = key.rsplit_once('/').map_or("", |(parent, _)| parent);
            if parent.is_empty() || other.keys.contains(parent) {
                facts.insert(format!("key {key}"));
            }
        }
        facts
    }
}

fn signed(old: &BTreeSet<String>, new: &BTreeSet<String>, label: &str) -> Vec<String> {
    let removed = old.difference(new).map(|fact| format!("- {label}{fact}"));
    let added = new.difference(old).map(|fact| format!("+ {label}{fact}"));
    removed.chain(added).collect()
}

fn collect_keys(value: &Value, path: &str, keys: &mut BTreeSet<String>) {
    let children: Vec<(&str, &Value)> = match value {
        Value::Object(fields) => fields.iter().map(|(key, child)| (key.as_str(), child)).collect(),
        Value::Array(items) => items.iter().map(|item| ("*", item)).collect(),
        _ => return,
    };
    for (key, child) in children {
        let path = format!("{path}/{key}");
        collect_keys(child, &path, keys);
        keys.insert(path);
    }
}

fn write_files(home: &Path, situation: &Situation) -> Result<()> {
    let config = situation.config.to_string();
    if !situation.is_unconfigured {
        let folder =
            if cfg!(target_os = "macos") { "Library/Application Support" } else { ".config" };
        let folder = home.join(folder).join("dropscale");
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("config.toml"), &config)?;
    }
    for (name, text) in &situation.files {
        fs::write(home.join(name), text.replace("{config}", &config))?;
    }
    Ok(())
}

/// Returns a program that inherits no setting, knows only the simulated API, and whose `ssh`
/// connects to nothing.
fn launch(binary: &Path, home: &Path, situation: &Situation, account: &Account) -> Command {
    let mut command = Command::new(binary);
    command
        .env_clear()
        .envs(&situation.variables)
        .env("HOME", home)
        .env("PATH", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/offline:/usr/bin:/bin"))
        .env("DIGITALOCEAN_API_URL", &account.url)
        .current_dir(home)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(exit: &str, document: &str) -> Outcome {
        let mut keys = BTreeSet::new();
        collect_keys(&serde_json::from_str(document).unwrap(), "", &mut keys);
        let command = CommandOutcome { exit: exit.to_owned(), keys, ..Default::default() };
        Outcome { commands: vec![command], account: BTreeSet::new() }
    }

    #[test]
    fn only_the_cause_of_a_difference_is_listed() {
        let old = outcome("exit 0", r#"{"plan": {"count": 1}, "clones": [{"name": "a"}]}"#);
        let renamed = outcome("exit 0", r#"{"clones": [{"id": 1}]}"#);
        let failed = outcome("exit 2", r#"{"error": "no"}"#);

        assert_eq!(old.differences(&old), [""; 0]);
        assert_eq!(
            old.differences(&renamed),
            ["- key /clones/*/name", "- key /plan", "+ key /clones/*/id"]
        );
        assert_eq!(old.differences(&failed), ["- exit 0", "+ exit 2"]);
    }
}
