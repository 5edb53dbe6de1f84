//! Managed databases that let the base droplet connect, but not its clones.

use super::{Diagnosis, Topic};
use crate::control::scaling::first_tags;
use crate::model::cluster::{ClusterSpec, Database, Membership, Observation};
use crate::model::findings::Level;

pub(crate) fn check_databases(databases: &[Database], observation: &Observation, spec: &ClusterSpec) -> Vec<Diagnosis> {
    let Some(base) = observation.base_member().map(|base| &base.droplet) else { return Vec::new() };
    let first_tags = first_tags(observation, spec);
    let later_tag = observation.load_balancer.as_ref().and_then(|balancer| match &balancer.membership {
        Membership::ByTag(tag) => Some(tag),
        Membership::ById => None,
    });
    let is_near = spec.clone.vpc.as_ref().is_none_or(|vpc| base.vpc.as_ref() == Some(vpc));
    let trusts_clones = |database: &Database| {
        first_tags.iter().any(|tag| database.trusts_tag(tag)) || (is_near && database.trusts_network_of(base))
    };
    let explain = |database: &Database| {
        let (problem, consequence) = match later_tag.filter(|tag| database.trusts_tag(tag)) {
            Some(tag) => (
                format!("trusts clones only by the tag {tag}, which they get when they join the load balancer"),
                "Their application cannot connect when it starts, nor during `clone.prepare` and `clone.check`.",
            ),
            None => (format!("trusts {}, but not its clones", base.name), "Clones cannot connect to it."),
        };
        let tag = if first_tags.contains(&spec.tag) { spec.tag.clone() } else { spec.ownership_tag() };
        let solution = format!("Trust them: `doctl databases firewalls append {} --rule tag:{tag}`", database.id);
        Diagnosis::new(
            Level::Warning,
            Topic::BaseDroplet,
            format!("the database {} {problem}", database.name),
            consequence,
            solution,
        )
    };
    databases.iter().filter(|database| database.trusts(base) && !trusts_clones(database)).map(explain).collect()
}

impl Diagnosis {
    /// Says that the databases could not be checked.
    pub(crate) fn of_unread_databases(error: &str) -> Self {
        let (problem, consequence) = (format!("cannot read the managed databases: {error}"), "They may refuse clones.");
        Self::new(Level::Info, Topic::BaseDroplet, problem, consequence, "Run the command again later".to_owned())
    }
}
