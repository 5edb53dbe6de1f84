//! Firewalls that do not work as their owner expects.

use std::time::Duration;

use super::{Finding, FindingKind};
use crate::model::cluster::{
    ClusterSpec, Firewall, FirewallRule, Observation, Responses, RuleAction, RuleDirection,
    TrustedSource, quantile,
};
use crate::model::policy::evidence::diagnosis::fails_more_than_on_good_days;
use crate::util::advice::ShellCommand;

/// How long DigitalOcean may take to apply a firewall to a droplet before that is reported.
const LONGEST_PENDING_TIME: Duration = Duration::from_mins(10);

/// Traffic is a rush from this multiple of its median on.
const RUSH_FACTOR: f64 = 1.5;

/// The part of an equal share of the requests that the base droplet gets at least.
const LEAST_BASE_SHARE: f64 = 0.9;

/// What is wrong with a firewall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirewallFault {
    /// DigitalOcean could not apply it.
    Failed,
    /// DigitalOcean has been applying it to a droplet of the cluster for too long.
    Pending,
    /// It denies the base droplet traffic that the firewalls of clones allow.
    MissingDenial,
    /// It denies traffic, and no firewall of the clones allows what they need to serve.
    OnlyDenies,
}

impl FirewallFault {
    pub(super) fn describe(self, name: &str) -> String {
        match self {
            Self::Failed => format!("DigitalOcean could not apply the firewall {name:?}"),
            Self::Pending => {
                format!("DigitalOcean is taking too long to apply the firewall {name:?}")
            }
            Self::MissingDenial => {
                format!(
                    "clones allow traffic that the firewall {name:?} denies on the base droplet"
                )
            }
            Self::OnlyDenies => {
                format!(
                    "the firewall {name:?} only denies, and no other one admits traffic to clones"
                )
            }
        }
    }

    pub(super) fn consequence(self) -> &'static str {
        match self {
            Self::Failed | Self::Pending => "Clones may have all their ports open.",
            Self::MissingDenial => "A denial only applies to the droplets of its own firewall.",
            Self::OnlyDenies => "A firewall blocks everything that no rule allows.",
        }
    }

    /// Says what to do. The finding's command follows, if it has one.
    pub(super) fn solution(self) -> &'static str {
        match self {
            Self::Failed | Self::Pending => {
                "ask DigitalOcean's support if this lasts. You can check that"
            }
            Self::MissingDenial => "attach it to their tag",
            Self::OnlyDenies => "give clones a firewall that allows their traffic",
        }
    }
}

/// Returns true if the newest errors may come from a base droplet that its firewalls have cut off.
/// A rush explains them instead, unless as many requests fail as that droplet gets.
pub(crate) fn may_base_be_cut_off(responses: &[Responses], observation: &Observation) -> bool {
    let Some(newest) = responses.last() else { return false };
    if !fails_more_than_on_good_days(newest, responses) {
        return false;
    }

    let median = quantile(responses.iter().map(|step| step.all), 50);
    let is_rush = median.is_some_and(|median| newest.all >= median * RUSH_FACTOR);
    let base_share = LEAST_BASE_SHARE / observation.serving().count().max(1) as f64;
    !is_rush || newest.error_share() >= base_share
}

/// Returns at most one finding for each firewall. Unknown rules never cause one.
pub(crate) fn firewall_faults(observation: &Observation, spec: &ClusterSpec) -> Vec<Finding> {
    let of_clones = observation.clone_firewalls(spec);
    let mut findings = Vec::new();
    for firewall in &of_clones {
        let Some(fault) = check_clone_firewall(firewall, &of_clones, observation) else { continue };
        let mut finding = to_finding(firewall, fault);
        if fault != FirewallFault::OnlyDenies {
            let command = format!("doctl compute firewall get {}", firewall.id);
            finding.command = Some(ShellCommand::Other(command));
        }
        findings.push(finding);
    }

    for firewall in &observation.firewalls {
        let mut denials = firewall.rules_that(RuleAction::Deny);
        if denials.any(|denial| is_denial_missing(denial, &of_clones)) {
            let command = Some(attach_command(firewall, spec));
            findings
                .push(Finding { command, ..to_finding(firewall, FirewallFault::MissingDenial) });
        }
    }
    findings
}

/// Returns the command that lets a firewall select all clones.
pub(super) fn attach_command(firewall: &Firewall, spec: &ClusterSpec) -> ShellCommand {
    let id = &firewall.id;
    let tag = spec.ownership_tag();
    ShellCommand::Other(format!(
        "doctl compute tag create {tag} && doctl compute firewall add-tags {id} --tag-names {tag}"
    ))
}

fn to_finding(firewall: &Firewall, fault: FirewallFault) -> Finding {
    Finding::for_cluster(FindingKind::Firewall { name: firewall.name.clone(), fault })
}

fn check_clone_firewall(
    firewall: &Firewall,
    of_clones: &[&Firewall],
    observation: &Observation,
) -> Option<FirewallFault> {
    if firewall.has_failed {
        return Some(FirewallFault::Failed);
    }
    if observation.pending_time(firewall).is_some_and(|time| time >= LONGEST_PENDING_TIME) {
        return Some(FirewallFault::Pending);
    }

    // Queue workers only connect to others.
    let needed = match observation.load_balancer {
        Some(_) => RuleDirection::Inbound,
        None => RuleDirection::Outbound,
    };
    let may_allow =
        |other: &&Firewall| other.rules.is_none() || other.openings(needed).next().is_some();
    if firewall.denies() && !of_clones.iter().any(may_allow) {
        return Some(FirewallFault::OnlyDenies);
    }
    None
}

/// Returns true if the firewalls of clones allow some of the denied traffic, and do not deny it too.
fn is_denial_missing(denial: &FirewallRule, of_clones: &[&Firewall]) -> bool {
    if of_clones.iter().any(|firewall| firewall.rules.is_none()) {
        return false;
    }
    let rules = |action| of_clones.iter().flat_map(move |firewall| firewall.rules_that(action));
    let is_denied = |peer: &TrustedSource| {
        rules(RuleAction::Deny)
            .any(|own| own.includes_traffic_of(denial) && own.peers.contains(peer))
    };
    rules(RuleAction::Allow).any(|rule| rule.shares_traffic_with(denial))
        && !denial.peers.iter().all(is_denied)
}
