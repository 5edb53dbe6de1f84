//! What a cluster without a load balancer needs instead of one.

use super::{Diagnosis, Facts, Topic};
use crate::model::findings::Level;

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let spec = facts.spec;
    let missing = |level, setting: &str, consequence| {
        let solution =
            format!("Set it in [clusters.{}]. docs/workers.md has an example", spec.name);
        Diagnosis::new(
            level,
            Topic::Configuration,
            format!("`{setting}` is not set"),
            consequence,
            solution,
        )
    };
    let mut found = Vec::new();
    if spec.lacks_drain() {
        found.push(missing(
            Level::Warning,
            "clone.drain",
            "No clone is removed automatically, and `deploy` is refused.",
        ));
    }
    if !spec.has_load_balancer() && spec.clone.check.is_empty() {
        found.push(missing(
            Level::Info,
            "clone.check",
            "Health is unknown, so a broken droplet or version is not noticed.",
        ));
    }
    found.extend(facts.program.missing_drain.iter().map(|program| {
        let problem = format!("`clone.drain` names {program}, which is not an executable file");
        Diagnosis::new(
            Level::Error,
            Topic::Configuration,
            problem,
            "No clone can be removed.",
            "Correct the path".to_owned(),
        )
    }));
    found
}
