//! Solutions for names in the configuration that match nothing, found in the rest of the account.

use super::{Facts, load_balancer, snapshot};
use crate::model::cluster::{Droplet, Problem, Role, clone_number, is_reserved_tag};
use crate::util::suggest::nearest;

/// Returns a better solution than the problem itself knows.
pub fn find(problem: &Problem, facts: &Facts<'_>) -> Option<String> {
    match problem {
        Problem::UnusedTag { .. } => facts.base().map(|base| choose_tag(base, facts)),
        Problem::NoBaseDroplet { name, tag } => Some(match facts.base() {
            Some(base) => {
                format!("Tag it: `doctl compute droplet tag {} --tag-name {tag}`", base.id)
            }
            None => choose_base(name, facts),
        }),
        Problem::NoLoadBalancer { name, closest } => match facts.other_load_balancer() {
            Some(other) => Some(format!(
                "Set `load_balancer = \"{}\"` in [clusters.{}]",
                other.name, facts.spec.name
            )),
            None => closest
                .is_none()
                .then(|| format!("Create it: {}", load_balancer::create(name, facts))),
        },
        Problem::NoSnapshot { name, closest: None } => {
            facts.base().map(|base| format!("Take it: {}", snapshot::take(base.id, name)))
        }
        _ => None,
    }
}

/// Suggests the tag that the base droplet has, or else to create the configured one.
fn choose_tag(base: &Droplet, facts: &Facts<'_>) -> String {
    let (cluster, tag) = (&facts.spec.name, &facts.spec.tag);
    let mut own = base.tags.iter().map(String::as_str).filter(|tag| !is_reserved_tag(tag));
    match nearest(tag, own.clone()).or(own.next()) {
        Some(own) => format!("Set `tag = \"{own}\"` in [clusters.{cluster}]"),
        // doctl cannot use a tag that does not exist.
        None => {
            format!(
                "Tag it: `doctl compute tag create {tag}; doctl compute droplet tag {} --tag-name \
                 {tag}`",
                base.id
            )
        }
    }
}

/// Suggests a droplet as the base: a guest with a similar name, or else one that is in service and,
/// if possible, not a clone.
fn choose_base(name: &str, facts: &Facts<'_>) -> String {
    let (members, spec) = (&facts.observation.members, facts.spec);
    let guests = members.iter().filter(|member| member.role == Role::Guest);
    let similar = nearest(name, guests.map(|member| member.droplet.name.as_str()));
    let best = members.iter().min_by_key(|member| {
        let is_similar = similar == Some(&member.droplet.name);
        (!is_similar, !member.stage().is_settled(), !member.serves(), member.role != Role::Guest)
    });
    let set = |base: &str| format!("Set `base_droplet = \"{base}\"` in [clusters.{}]", spec.name);
    match best.map(|member| &member.droplet) {
        // The configuration warns of a name that looks like a clone's.
        Some(base) if clone_number(&spec.clone_prefix, &base.name).is_some() => {
            format!("{}. That is the ID of {}", set(&base.id.to_string()), base.name)
        }
        Some(base) => set(&base.name),
        None => set("NAME"),
    }
}
