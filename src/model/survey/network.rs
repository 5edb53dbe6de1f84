//! Finds what would make a clone unreachable: its listening address, ufw, and a fixed network.

use std::collections::BTreeSet;

use super::Forwarding;
use super::facts::{Facts, FirewallRule, Listener, Section};
use super::report::{Risk, SurveyReport, Topic};
use crate::model::cluster::Droplet;

const DNS_PORT: u16 = 53;

const NO_LISTENER: Risk = Risk {
    topic: Topic::Network,
    consequence: "The load balancer could not connect.",
    remedy: "Start the application, or send requests to its port",
};
const LOOPBACK: Risk = Risk { remedy: "Listen on 0.0.0.0", ..NO_LISTENER };
const FIXED_ADDRESS: Risk =
    Risk { consequence: "A clone has another address, so it could not listen.", ..LOOPBACK };
const UFW: Risk = Risk { remedy: "Allow the port for your VPC with `ufw allow`", ..NO_LISTENER };
const FIXED_NETWORK: Risk = Risk {
    topic: Topic::Network,
    consequence: "A clone would boot with this droplet's addresses, and be offline.",
    remedy: "Let cloud-init configure the network again",
};

pub fn judge(
    facts: &Facts,
    base: &Droplet,
    forwarding: Option<&Forwarding>,
    report: &mut SurveyReport,
) {
    let mut ports = BTreeSet::new();
    if let Some(forwarding) = forwarding {
        ports.extend(forwarding.site.map(|site| site.port));
        ports.extend(forwarding.health_check.as_ref().map(|check| check.port));
    }
    for port in ports {
        if facts.finished.contains(&Section::Listeners) {
            judge_port(facts, port, report);
        }
        if is_blocked(facts, port) {
            report.add(&UFW, format!("ufw does not allow port {port} from the private network"));
        }
    }

    for listener in &facts.listeners {
        let is_own_address =
            base.addresses.iter().any(|address| address.ip.parse() == Ok(listener.address));
        // A name server binds to whichever addresses it finds at its start, so it works on a clone.
        if is_own_address && listener.port != DNS_PORT {
            report.add(&FIXED_ADDRESS, describe(facts, listener));
        }
    }
    for file in &facts.network_switches {
        report.add(&FIXED_NETWORK, format!("{file} turns off cloud-init's networking"));
    }

    report.require(Topic::Network, facts, &[Section::Listeners, Section::Network]);
    report.conclude(Topic::Network, "found no fixed address or closed port");
}

/// Returns the name of the program that listens on a port.
pub(super) fn server_on(facts: &Facts, port: u16) -> &str {
    let mut listeners = facts.listeners.iter().filter(|listener| listener.port == port);
    match listeners.find_map(|listener| facts.processes.get(&listener.pid)) {
        Some(process) if process.name.starts_with("docker") => "a container",
        Some(process) => &process.name,
        None => "the server",
    }
}

fn judge_port(facts: &Facts, port: u16, report: &mut SurveyReport) {
    let listeners: Vec<&Listener> =
        facts.listeners.iter().filter(|listener| listener.port == port).collect();
    if listeners.iter().any(|listener| listener.address.is_unspecified()) {
        return;
    }
    if let Some(fixed) = listeners.iter().find(|listener| !listener.address.is_loopback()) {
        report.add(&FIXED_ADDRESS, describe(facts, fixed));
        return;
    }
    if let Some(local) = listeners.first() {
        report.add(&LOOPBACK, describe(facts, local));
        return;
    }

    // Nothing listens, but the packet filter may redirect the port. A response would show that.
    let has_answered = facts.visits.iter().any(|visit| visit.response.status > 0);
    if !has_answered {
        report.add(&NO_LISTENER, format!("nothing listens on port {port}"));
    }
}

fn describe(facts: &Facts, listener: &Listener) -> String {
    format!(
        "{} listens on {}, port {}",
        server_on(facts, listener.port),
        listener.address,
        listener.port
    )
}

fn is_blocked(facts: &Facts, port: u16) -> bool {
    // Docker publishes ports before ufw sees them.
    let is_published = facts.listeners.iter().any(|listener| {
        let process = facts.processes.get(&listener.pid);
        listener.port == port && process.is_some_and(|process| process.name.starts_with("docker"))
    });
    let deciding_rule =
        facts.firewall_rules.iter().find(|rule| applies_to_load_balancer(rule, port));
    !is_published && deciding_rule.is_some_and(|rule| !rule.allows)
}

/// Returns true if a rule covers this port for the whole VPC. A rule for single addresses does not
/// count, because the load balancer's address can change and each clone has its own.
fn applies_to_load_balancer(rule: &FirewallRule, port: u16) -> bool {
    if !rule.covers_vpc {
        return false;
    }
    rule.ports == "any" || rule.ports.split(',').any(|range| range_contains(range, port))
}

fn range_contains(range: &str, port: u16) -> bool {
    let (first, last) = range.split_once(':').unwrap_or((range, range));
    match (first.parse::<u16>(), last.parse()) {
        (Ok(first), Ok(last)) => (first..=last).contains(&port),
        _ => false,
    }
}
