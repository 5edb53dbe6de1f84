//! The SSH keys of new droplets.

use super::{Diagnosis, Facts, KeyNeed, Topic};
use crate::model::findings::Level;

pub fn check(facts: &Facts<'_>, need: &KeyNeed) -> Vec<Diagnosis> {
    let configured = &facts.spec.clone.ssh_keys;
    if configured.is_empty() {
        return vec![explain_missing(facts, need)];
    }
    let Some(known) = &facts.program.ssh_keys else { return Vec::new() };
    let is_known = |key: &&String| {
        known.iter().any(|known| known.id.to_string() == **key || known.fingerprint == **key)
    };
    configured.iter().filter(|key| !is_known(key)).map(|key| explain_unknown(key, facts)).collect()
}

fn explain_missing(facts: &Facts<'_>, need: &KeyNeed) -> Diagnosis {
    let (level, problem) = match need {
        KeyNeed::Required { .. } => (Level::Error, "new droplets need an SSH key, but have none"),
        KeyNeed::Optional | KeyNeed::Unknown { .. } => {
            (Level::Info, "new droplets are created without SSH keys")
        }
    };
    Diagnosis::new(
        level,
        Topic::Configuration,
        problem.to_owned(),
        &need.consequence(),
        choose_key(facts),
    )
}

fn explain_unknown(key: &str, facts: &Facts<'_>) -> Diagnosis {
    let named = facts.program.ssh_keys.iter().flatten().find(|known| known.name == key);
    let (problem, solution) = match named {
        Some(named) => (
            format!("the SSH key {key:?} is given by its name, not by its ID"),
            format!("Set `ssh_keys = [\"{}\"]` in [clusters.{}.clone]", named.id, facts.spec.name),
        ),
        None => (format!("the account has no SSH key {key:?}"), choose_key(facts)),
    };
    Diagnosis::new(
        Level::Error,
        Topic::Configuration,
        problem,
        "No droplets can be added.",
        solution,
    )
}

fn choose_key(facts: &Facts<'_>) -> String {
    let cluster = &facts.spec.name;
    format!(
        "List your keys with `doctl compute ssh-key list`, and set `ssh_keys = [\"ID\"]` in \
         [clusters.{cluster}.clone]"
    )
}
