//! Cloud firewalls that protect or admit the base droplet, but not its clones.

use shell_words::quote;

use super::access::{ADMITTED_LATE, Peers};
use super::{Diagnosis, Topic};
use crate::model::cluster::{Firewall, FirewallRule, RuleAction, RuleDirection};
use crate::model::findings::Level;

pub(super) fn check(all: &[Firewall], peers: &Peers<'_>, observed_ids: &[&str]) -> Vec<Diagnosis> {
    let mut found = Vec::new();
    for firewall in all {
        if !observed_ids.contains(&firewall.id.as_str()) {
            found.extend(check_protection(firewall, peers));
        }
        if !protects_others(firewall, peers) {
            continue;
        }

        let open_rules = rules_open_to_clones(firewall, all, peers);
        for rule in firewall.rules_that(RuleAction::Allow) {
            let is_open = open_rules.iter().any(|open| open.includes_traffic_of(rule));
            if !is_open {
                found.extend(check_closed_rule(rule, firewall, peers));
            }
        }
    }
    found
}

/// Returns the rules that admit clones to this firewall's droplets. What the firewalls of a droplet
/// allow adds up.
fn rules_open_to_clones<'a>(
    firewall: &Firewall,
    all: &'a [Firewall],
    peers: &Peers<'_>,
) -> Vec<&'a FirewallRule> {
    all.iter()
        .filter(|other| has_all_droplets_of(other, firewall))
        .flat_map(|other| other.rules_that(RuleAction::Allow))
        .filter(|rule| peers.are_clones_in(&rule.peers))
        .collect()
}

/// Returns true if the firewall may apply to droplets outside the cluster.
pub(super) fn protects_others(firewall: &Firewall, peers: &Peers<'_>) -> bool {
    let clones = peers.clones;
    let is_ours = |tag: &str| {
        clones.first_tags().chain(&clones.balancer_tag).any(|name| name.eq_ignore_ascii_case(tag))
    };
    firewall.droplets.iter().any(|id| *id != peers.base.id)
        || firewall.tags.iter().any(|tag| !is_ours(tag))
}

fn has_all_droplets_of(firewall: &Firewall, other: &Firewall) -> bool {
    other.droplets.iter().all(|id| firewall.droplets.contains(id))
        && other.tags.iter().all(|tag| firewall.selects(tag))
}

fn check_protection(firewall: &Firewall, peers: &Peers<'_>) -> Option<Diagnosis> {
    let clones = peers.clones;
    // A clone loses the load balancer's tag when it leaves, so only other tags always protect it.
    let mut lasting_tags =
        clones.first_tags().filter(|tag| clones.balancer_tag.as_ref() != Some(tag));
    if lasting_tags.any(|tag| firewall.selects(tag)) {
        return None;
    }

    let selects_balancer_tag =
        clones.balancer_tag.as_ref().is_some_and(|tag| firewall.selects(tag));
    let (gap, consequence) = if selects_balancer_tag {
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
    let base_peer = peers.find_base(&rule.peers)?;
    let base = peers.describe_base(base_peer);
    let is_inbound = rule.direction == RuleDirection::Inbound;
    let has_balancer_tag = peers.find_balancer_tag(&rule.peers).is_some();
    if has_balancer_tag && !is_inbound {
        return None;
    }

    let (clones, consequence) = if has_balancer_tag {
        ("clones that have yet to join the load balancer", ADMITTED_LATE)
    } else if is_inbound {
        ("its clones", "Clones cannot connect to the droplets behind it.")
    } else {
        ("its clones", "The droplets behind it cannot connect to clones.")
    };
    let traffic = match ports(rule) {
        Some(ports) => format!("{ports}/{}", rule.protocol),
        None => rule.protocol.clone(),
    };
    let preposition = if is_inbound { "from" } else { "to" };
    let problem = format!(
        "the firewall {:?} allows {traffic} {preposition} {base}, but not {preposition} {clones}",
        firewall.name
    );

    let tag = peers.tag_to_admit();
    let command = command_to_allow(tag, rule, firewall);
    let solution = format!("Allow their tag: `{}`", peers.with_tag_created(tag, &command));
    Some(Diagnosis::new(Level::Info, Topic::BaseDroplet, problem, consequence, solution))
}

/// Returns the command that allows the rule's traffic for a tag, too.
fn command_to_allow(tag: &str, rule: &FirewallRule, firewall: &Firewall) -> String {
    let flag = match rule.direction {
        RuleDirection::Inbound => "--inbound-rules",
        RuleDirection::Outbound => "--outbound-rules",
    };
    let protocol = &rule.protocol;
    let new_rule = match ports(rule) {
        Some(ports) => format!("protocol:{protocol},ports:{ports},tag:{tag}"),
        None => format!("protocol:{protocol},tag:{tag}"),
    };
    format!("doctl compute firewall add-rules {} {flag} {}", quote(&firewall.id), quote(&new_rule))
}

fn ports(rule: &FirewallRule) -> Option<String> {
    if !["tcp", "udp"].contains(&rule.protocol.as_str()) {
        return None;
    }
    let first = rule.ports.start();
    let last = rule.ports.end();
    Some(if first == last { first.to_string() } else { format!("{first}-{last}") })
}
