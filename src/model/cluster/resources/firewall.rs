//! Cloud firewalls. A firewall that lists the base droplet by its id does not protect clones.

use std::time::Duration;

use serde::Serialize;

use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, FirewallRule, LoadBalancer, Membership, Observation,
    RuleAction, RuleDirection, TrustedSource,
};

/// How well the account's firewalls are known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FirewallList {
    /// The last request has succeeded.
    #[default]
    Read,
    /// The last request has failed, so the firewalls are those of an earlier one.
    Outdated,
    /// No request has succeeded, or the last one was rejected.
    Unknown,
    /// The token may not read them.
    Forbidden,
}

impl FirewallList {
    pub(crate) fn is_known(self) -> bool {
        matches!(self, Self::Read | Self::Outdated)
    }
}

/// A cloud firewall. It protects the droplets that it lists, and those with one of its tags.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Firewall {
    pub id: String,
    pub name: String,
    pub droplets: Vec<DropletId>,
    pub tags: Vec<String>,
    /// The tags that its rules allow as sources or destinations.
    #[serde(skip)]
    pub(crate) rule_tags: Vec<String>,
    /// Its rules, unless one is unreadable or the firewall comes from the cache on disk.
    #[serde(skip)]
    pub(crate) rules: Option<Vec<FirewallRule>>,
    /// Whether DigitalOcean reports that it could not apply the firewall.
    #[serde(skip)]
    pub(crate) has_failed: bool,
    #[serde(skip)]
    pub(crate) pending_changes: Vec<PendingChange>,
}

/// A droplet to which DigitalOcean has yet to apply a firewall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PendingChange {
    pub droplet: DropletId,
    /// The time since this process first read the change. The API does not date it.
    pub seen_for: Duration,
}

impl Firewall {
    /// How many tags DigitalOcean lets a firewall select droplets by.
    pub(crate) const MAX_TAGS: usize = 5;

    /// Returns true if it protects the droplets with this tag.
    pub(crate) fn selects(&self, tag: &str) -> bool {
        self.tags.iter().any(|selected| selected.eq_ignore_ascii_case(tag))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.tags.len() >= Self::MAX_TAGS
    }

    /// Returns the known rules with this action.
    pub(crate) fn rules_that(&self, action: RuleAction) -> impl Iterator<Item = &FirewallRule> {
        self.rules.iter().flatten().filter(move |rule| rule.action == action)
    }

    /// Returns the known rules that allow traffic in this direction.
    pub(crate) fn openings(&self, direction: RuleDirection) -> impl Iterator<Item = &FirewallRule> {
        self.rules_that(RuleAction::Allow).filter(move |rule| rule.direction == direction)
    }

    /// Returns true if it is known to have a rule that denies traffic.
    pub(crate) fn denies(&self) -> bool {
        self.rules_that(RuleAction::Deny).next().is_some()
    }

    /// Returns true if it lets this protocol out to every port of the whole internet.
    pub(crate) fn lets_out_all(&self, protocol: &str) -> bool {
        self.openings(RuleDirection::Outbound).any(|rule| {
            rule.applies_to(protocol)
                && rule.ports == FirewallRule::ALL_PORTS
                && rule.peers.iter().any(TrustedSource::is_everyone)
        })
    }

    pub fn covers(&self, droplet: &Droplet) -> bool {
        self.droplets.contains(&droplet.id) || self.tags.iter().any(|tag| droplet.has_tag(tag))
    }

    /// Returns true if it protects every clone until the clone is deleted. Clones leave some load
    /// balancers by losing the tag that the load balancer selects.
    pub(crate) fn covers_clones(
        &self,
        spec: &ClusterSpec,
        balancer: Option<&LoadBalancer>,
    ) -> bool {
        let is_lost = |tag: &String| balancer.is_some_and(|balancer| balancer.selects(tag));
        let ownership = spec.ownership_tag();
        let configured = spec.clone.extra_tags.iter().chain([&spec.tag]);
        let mut kept = configured.filter(|tag| !is_lost(tag)).chain([&ownership]);
        kept.any(|tag| self.selects(tag))
    }
}

impl Observation {
    /// Returns the tags that every clone has while it serves, besides the ownership tag.
    pub(super) fn serving_tags(&self, spec: &ClusterSpec) -> Vec<String> {
        let mut tags = spec.clone.extra_tags.clone();
        tags.push(spec.tag.clone());
        if let Some(balancer) = &self.load_balancer
            && let Membership::ByTag(tag) = &balancer.membership
        {
            tags.push(tag.clone());
        }
        tags
    }

    /// Returns the firewalls that protect every clone while it serves.
    pub(crate) fn clone_firewalls(&self, spec: &ClusterSpec) -> Vec<&Firewall> {
        if self.account_firewalls.is_empty() {
            return Vec::new();
        }
        let mut tags = self.serving_tags(spec);
        tags.push(spec.ownership_tag());
        let selects_clones = |firewall: &&Firewall| tags.iter().any(|tag| firewall.selects(tag));
        self.account_firewalls.iter().filter(selects_clones).collect()
    }

    /// Returns how long a firewall's oldest change to a droplet of the cluster has been pending.
    pub(crate) fn pending_time(&self, firewall: &Firewall) -> Option<Duration> {
        let is_member = |id| self.members.iter().any(|member| member.droplet.id == id);
        let ours = firewall.pending_changes.iter().filter(|change| is_member(change.droplet));
        ours.map(|change| change.seen_for).max()
    }
}
