//! What a cluster without a load balancer needs instead of one.

use super::{Diagnosis, Facts, Topic};
use crate::model::findings::Level;

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let spec = facts.spec;
    let mut found = Vec::new();

    if spec.lacks_drain() {
        let consequence = "No clone is removed automatically, and `deploy` is refused.";
        found.push(explain_unset("clone.drain", Level::Warning, consequence, &spec.name));
    }
    if !spec.has_load_balancer() && spec.clone.check.is_none() {
        let consequence = "Health is unknown, so a broken droplet or version is not noticed.";
        found.push(explain_unset("clone.check", Level::Info, consequence, &spec.name));
    }
    if let Some(program) = &facts.program.missing_drain {
        found.push(Diagnosis::new(
            Level::Error,
            Topic::Configuration,
            format!("`clone.drain` names {program}, which is not an executable file"),
            "No clone can be removed.",
            "Correct the path".to_owned(),
        ));
    }
    found
}

fn explain_unset(setting: &str, level: Level, consequence: &str, cluster: &str) -> Diagnosis {
    let problem = format!("`{setting}` is not set");
    let solution = format!("Set it in [clusters.{cluster}]. docs/workers.md has an example");
    Diagnosis::new(level, Topic::Configuration, problem, consequence, solution)
}
