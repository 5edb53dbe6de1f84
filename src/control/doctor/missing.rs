//! Solutions for names in the configuration that match nothing, found in the rest of the account.

use std::cmp::Reverse;

use super::{Facts, load_balancer, snapshot};
use crate::model::cluster::{
    Advice, Droplet, Problem, Role, Setting, advise, clone_number, is_reserved_tag,
};
use crate::util::advice;
use crate::util::suggest::nearest;

/// Returns a more specific solution than the problem's own, if the account suggests one.
pub fn find(problem: &Problem, facts: &Facts<'_>) -> Option<Advice> {
    match problem {
        Problem::UnusedTag { .. } => facts.base().map(|base| choose_tag(base, facts)),
        Problem::NoBaseDroplet { name, tag } => Some(match facts.base() {
            Some(base) => {
                format!("Tag it: `doctl compute droplet tag {} --tag-name {tag}`", base.id).into()
            }
            None => choose_base(name, facts),
        }),
        Problem::NoLoadBalancer { name, closest } => match facts.other_load_balancer() {
            Some(other) => Some(advise!(
                "Set {}",
                Setting::new("load_balancer").with_text(&other.name).of_cluster(&facts.spec.name)
            )),
            None if closest.is_none() => {
                Some(advise!("Create it: {}", load_balancer::create(name, facts)))
            }
            None => None,
        },
        Problem::NoSnapshot { name, closest: None } => {
            facts.base().map(|base| advise!("Take it: {}", snapshot::take(base.id, name)))
        }
        _ => None,
    }
}

/// Suggests the tag that the base droplet has, or else to create the configured one.
fn choose_tag(base: &Droplet, facts: &Facts<'_>) -> Advice {
    let tag = &facts.spec.tag;
    let mut base_tags = base.tags.iter().map(String::as_str).filter(|tag| !is_reserved_tag(tag));
    let similar = nearest(tag, base_tags.clone());
    if let Some(existing) = similar.or(base_tags.next()) {
        return advise!(
            "Set {}",
            Setting::new("tag").with_text(existing).of_cluster(&facts.spec.name)
        );
    }
    advise!("Tag it: `{}`", advice::tag_droplet(base.id, tag))
}

/// Suggests a droplet as the base: a guest with a similar name, or else one that is in service and,
/// if possible, not a clone.
fn choose_base(name: &str, facts: &Facts<'_>) -> Advice {
    let spec = facts.spec;
    let members = &facts.observation.members;
    let guests = members.iter().filter(|member| member.role == Role::Guest);
    let similar = nearest(name, guests.map(|member| member.droplet.name.as_str()));

    // The criteria are in order of importance. Among equals, the first member wins.
    let best = members.iter().min_by_key(|member| {
        let is_similar = similar == Some(&member.droplet.name);
        let is_guest = member.role == Role::Guest;
        Reverse((is_similar, member.stage().is_settled(), member.serves(), is_guest))
    });

    let set = |base: &str| {
        advise!("Set {}", Setting::new("base_droplet").with_text(base).of_cluster(&spec.name))
    };
    match best.map(|member| &member.droplet) {
        // The configuration warns of a name that looks like a clone's.
        Some(base) if clone_number(&spec.clone_prefix, &base.name).is_some() => {
            advise!("{}. That is the ID of {}", set(&base.id.to_string()), base.name)
        }
        Some(base) => set(&base.name),
        None => set("NAME"),
    }
}
