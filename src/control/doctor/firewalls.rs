//! Cloud firewalls that protect or admit the base droplet, but not its clones.

use shell_words::quote;

use super::access::{ADMITTED_LATE, Peers};
use super::{Diagnosis, Topic};
use crate::model::cluster::{Firewall, FirewallRule, FirewallRules, RuleDirection};
use crate::model::findings::Level;

pub(super) fn check(
    all: &[FirewallRules],
    peers: &Peers<'_>,
    observed_ids: &[&str],
) -> Vec<Diagnosis> {
    let mut found = Vec::new();
    for FirewallRules { firewall, rules } in all {
        if !observed_ids.contains(&firewall.id.as_str()) {
            found.extend(check_protection(firewall, peers));
        }
        if !protects_others(firewall, peers) {
            continue;
        }

        // The rules of all firewalls on a droplet add up.
        let combined = all.iter().filter(|other| has_all_droplets_of(&other.firewall, firewall));
        let open: Vec<_> = combined
            .flat_map(|it| &it.rules)
            .filter(|rule| peers.are_clones_in(&rule.peers))
            .collect();
        let closed =
            rules.iter().filter(|rule| !open.iter().any(|open| open.includes_traffic_of(rule)));
        found.extend(closed.filter_map(|rule| check_closed_rule(rule, firewall, peers)));
    }
    found
}

/// Returns true if the firewall may apply to droplets outside the cluster.
pub(super) fn protects_others(firewall: &Firewall, peers: &Peers<'_>) -> bool {
    let clones = peers.clones;
    let is_ours = |tag: &str| {
        clones.first_tags().chain(&clones.balancer_tag).any(|own| own.eq_ignore_ascii_case(tag))
    };
    firewall.droplets.iter().any(|id| *id != peers.base.id)
        || firewall.tags.iter().any(|tag| !is_ours(tag))
}

fn has_all_droplets_of(firewall: &Firewall, other: &Firewall) -> bool {
    other.droplets.iter().all(|id| firewall.droplets.contains(id))
        && other.tags.iter().all(|tag| selects(firewall, tag))
}

fn selects(firewall: &Firewall, tag: &str) -> bool {
    firewall.tags.iter().any(|own| own.eq_ignore_ascii_case(tag))
}

fn check_protection(firewall: &Firewall, peers: &Peers<'_>) -> Option<Diagnosis> {
    let clones = peers.clones;
    let mut lasting_tags =
        clones.first_tags().filter(|tag| clones.balancer_tag.as_ref() != Some(tag));
    if lasting_tags.any(|tag| selects(firewall, tag)) {
        return None;
    }

    let (gap, consequence) =
        if clones.balancer_tag.as_ref().is_some_and(|tag| selects(firewall, tag)) {
            (
                "does not protect clones that are leaving the load balancer",
                "A clone still runs while its connections end.",
            )
        } else if firewall.covers(peers.base) {
            (
                "protects the base droplet, but not its clones",
                "Everything that listens on a clone can be reached from the internet.",
            )
        } else {
            return None;
        };
    let problem = format!("the firewall {:?} {gap}", firewall.name);
    let tag = &clones.ownership_tag;
    let command =
        format!("doctl compute firewall add-tags {} --tag-names {tag}", quote(&firewall.id));
    let solution = format!("Attach it to their tag: `{}`", peers.with_tag_created(tag, &command));
    Some(Diagnosis::new(Level::Info, Topic::BaseDroplet, problem, consequence, solution))
}

/// Reports a rule that leaves out clones, if it names the base droplet. That can be intended.
fn check_closed_rule(
    rule: &FirewallRule,
    firewall: &Firewall,
    peers: &Peers<'_>,
) -> Option<Diagnosis> {
    let base = peers.describe_base(peers.find_base(&rule.peers)?);
    let (preposition, flag, mut consequence) = match rule.direction {
        RuleDirection::Inbound => {
            ("from", "--inbound-rules", "Clones cannot connect to the droplets behind it.")
        }
        RuleDirection::Outbound => {
            ("to", "--outbound-rules", "The droplets behind it cannot connect to clones.")
        }
    };
    let mut clones = "its clones";
    if peers.find_balancer_tag(&rule.peers).is_some() {
        if rule.direction == RuleDirection::Outbound {
            return None;
        }
        clones = "clones that have yet to join the load balancer";
        consequence = ADMITTED_LATE;
    }

    let protocol = &rule.protocol;
    let (traffic, selector) = match ports(rule) {
        Some(ports) => {
            (format!("{ports}/{protocol}"), format!("protocol:{protocol},ports:{ports}"))
        }
        None => (protocol.clone(), format!("protocol:{protocol}")),
    };
    let name = &firewall.name;
    let problem = format!(
        "the firewall {name:?} allows {traffic} {preposition} {base}, but not {preposition} \
         {clones}"
    );

    let tag = peers.tag_to_admit();
    let new_rule = format!("{selector},tag:{tag}");
    let command = format!(
        "doctl compute firewall add-rules {} {flag} {}",
        quote(&firewall.id),
        quote(&new_rule)
    );
    let solution = format!("Allow their tag: `{}`", peers.with_tag_created(tag, &command));
    Some(Diagnosis::new(Level::Info, Topic::BaseDroplet, problem, consequence, solution))
}

fn ports(rule: &FirewallRule) -> Option<String> {
    if !["tcp", "udp"].contains(&rule.protocol.as_str()) {
        return None;
    }
    let first = rule.ports.start();
    let last = rule.ports.end();
    Some(if first == last { first.to_string() } else { format!("{first}-{last}") })
}
