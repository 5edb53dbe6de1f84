//! Finds what in the account admits the base droplet, but not its clones.

use futures::future;

use super::unchecked::{AccountPart, Unchecked};
use super::{Diagnosis, MissingScopes, Topic, databases, firewalls};
use crate::control::scaling::first_tags;
use crate::io::cloud::CloudError;
use crate::io::cloud::digitalocean::Client;
use crate::model::cluster::{
    AllowList, ClusterSpec, Database, Droplet, Firewall, Membership, Observation, RuleAction,
    TrustedSource,
};
use crate::model::findings::Level;

pub(super) const ADMITTED_LATE: &str = "Their application cannot connect when it starts, nor \
                                        during `clone.prepare` and `clone.check`.";

/// What a rule can recognise clones by.
#[derive(Debug, Clone)]
pub(crate) struct CloneIdentity {
    pub cluster_tag: String,
    /// The tags that clones are created with, which usually include `cluster_tag`.
    pub tags: Vec<String>,
    /// The tag that clones have for their whole life.
    pub ownership_tag: String,
    /// The tag by which the load balancer selects droplets.
    pub balancer_tag: Option<String>,
    pub is_in_base_network: bool,
}

impl CloneIdentity {
    pub fn of_cluster(base: &Droplet, observation: &Observation, spec: &ClusterSpec) -> Self {
        let balancer_tag =
            match observation.load_balancer.as_ref().map(|balancer| &balancer.membership) {
                Some(Membership::ByTag(tag)) => Some(tag.clone()),
                _ => None,
            };
        Self {
            cluster_tag: spec.tag.clone(),
            tags: first_tags(observation, spec),
            ownership_tag: spec.ownership_tag(),
            balancer_tag,
            is_in_base_network: spec.clone.vpc.is_none() || spec.clone.vpc == base.vpc,
        }
    }

    pub(super) fn first_tags(&self) -> impl Iterator<Item = &String> {
        self.tags.iter().chain([&self.ownership_tag])
    }
}

/// The findings for each part of the account, or why it was not checked.
#[derive(Debug)]
pub(crate) struct Access {
    pub firewalls: Result<Vec<Diagnosis>, Unchecked>,
    pub databases: Result<Vec<Diagnosis>, Unchecked>,
    pub load_balancers: Result<Vec<Diagnosis>, Unchecked>,
    /// Set if a rule may name a reserved IP of the base droplet, but those cannot be read.
    pub unchecked_addresses: Option<Unchecked>,
}

impl Access {
    /// Makes it a problem, instead of a note, if the token may not read the firewalls.
    pub fn require_firewall_scope(&mut self) {
        let Err(unchecked) = &self.firewalls else { return };
        let Some(scope) = unchecked.missing_scope() else { return };
        let consequence = "If a cloud firewall protects the base droplet, its clones may have all \
                           their ports open.";
        let diagnosis =
            Diagnosis { consequence: consequence.into(), ..MissingScopes(vec![scope]).explain() };
        self.firewalls = Ok(vec![diagnosis]);
    }

    pub fn findings(&self) -> Vec<Diagnosis> {
        self.parts().into_iter().flatten().flatten().cloned().collect()
    }

    pub fn unchecked(&self) -> Vec<Unchecked> {
        let parts = self.parts().into_iter().filter_map(|part| part.as_ref().err());
        parts.chain(&self.unchecked_addresses).cloned().collect()
    }

    fn parts(&self) -> [&Result<Vec<Diagnosis>, Unchecked>; 3] {
        [&self.firewalls, &self.databases, &self.load_balancers]
    }
}

/// Reads the account's rules and judges them. The cluster need not exist yet.
///
/// `observed_firewalls` are the IDs of firewalls whose protection of clones is judged elsewhere.
pub(crate) async fn check_access(
    client: &Client,
    base: &Droplet,
    clones: &CloneIdentity,
    observed_firewalls: &[&str],
) -> Access {
    let rules = AccountRules::read(client).await;
    let mut peers = Peers { base, reserved_addresses: Vec::new(), clones };

    let mut unchecked_addresses = None;
    if rules.depend_on_reserved_addresses(&peers) {
        match client.reserved_addresses(base.id).await {
            Ok(addresses) => peers.reserved_addresses = addresses,
            Err(error) => {
                unchecked_addresses =
                    Some(Unchecked { part: AccountPart::ReservedAddresses, error });
            }
        }
    }

    let firewalls = match rules.firewalls {
        Ok(all) => Ok(firewalls::check(&all, &peers, observed_firewalls)),
        Err(error) => Err(Unchecked { part: AccountPart::Firewalls, error }),
    };
    let databases = match rules.databases {
        Ok(all) => {
            Ok(all.iter().filter_map(|database| databases::check(database, &peers)).collect())
        }
        Err(error) => Err(Unchecked { part: AccountPart::Databases, error }),
    };
    let load_balancers = match rules.allow_lists {
        Ok(all) => Ok(all.iter().filter_map(|list| check_allow_list(list, &peers)).collect()),
        Err(error) => Err(Unchecked { part: AccountPart::LoadBalancers, error }),
    };
    Access { firewalls, databases, load_balancers, unchecked_addresses }
}

struct AccountRules {
    firewalls: Result<Vec<Firewall>, CloudError>,
    databases: Result<Vec<Database>, CloudError>,
    allow_lists: Result<Vec<AllowList>, CloudError>,
}

impl AccountRules {
    async fn read(client: &Client) -> Self {
        let reads = future::join3(
            client.firewalls_with_rules(),
            client.list_databases(),
            client.allow_lists(),
        );
        let (firewalls, databases, allow_lists) = Box::pin(reads).await;
        Self { firewalls, databases, allow_lists }
    }

    /// Reserved IPs need a scope of their own, so they are only read if they can make a difference.
    fn depend_on_reserved_addresses(&self, peers: &Peers<'_>) -> bool {
        let mut lists = Vec::new();
        for firewall in self.firewalls.iter().flatten() {
            if firewalls::protects_others(firewall, peers) {
                lists.extend(firewall.rules_that(RuleAction::Allow).map(|rule| &rule.peers));
            }
        }
        lists.extend(self.databases.iter().flatten().map(|database| &database.sources));
        lists.extend(self.allow_lists.iter().flatten().map(|list| &list.sources));

        lists.retain(|sources| !peers.are_clones_in(sources) && peers.find_base(sources).is_none());
        lists.into_iter().flatten().any(TrustedSource::is_public_range)
    }
}

/// The base droplet and its clones, as the rules of other resources see them.
pub(super) struct Peers<'a> {
    pub base: &'a Droplet,
    reserved_addresses: Vec<String>,
    pub clones: &'a CloneIdentity,
}

impl Peers<'_> {
    /// Returns the source that names the base droplet.
    pub fn find_base<'s>(&self, sources: &'s [TrustedSource]) -> Option<&'s TrustedSource> {
        sources.iter().find(|source| {
            source.names(self.base)
                || self.reserved_addresses.iter().any(|address| source.names_address(address))
        })
    }

    /// Returns true if the sources include every clone from its creation on.
    pub fn are_clones_in(&self, sources: &[TrustedSource]) -> bool {
        sources.iter().any(|source| {
            source.is_everyone()
                || self.clones.first_tags().any(|tag| source.is_tag(tag))
                || (self.clones.is_in_base_network && source.covers_network_of(self.base))
        })
    }

    /// Returns the load balancer's tag, if it is among the sources.
    pub fn find_balancer_tag(&self, sources: &[TrustedSource]) -> Option<&String> {
        self.clones
            .balancer_tag
            .as_ref()
            .filter(|tag| sources.iter().any(|source| source.is_tag(tag)))
    }

    /// Returns the tag that a new rule should admit.
    pub fn tag_to_admit(&self) -> &str {
        let CloneIdentity { cluster_tag, tags, ownership_tag, .. } = self.clones;
        if tags.contains(cluster_tag) { cluster_tag } else { ownership_tag }
    }

    /// Completes a command that uses a tag, which may not exist yet.
    pub fn with_tag_created(&self, tag: &str, command: &str) -> String {
        if self.base.has_tag(tag) {
            return command.to_owned();
        }
        format!("doctl compute tag create {tag} && {command}")
    }

    /// Returns the base droplet's name, and how this source refers to it.
    pub fn describe_base(&self, source: &TrustedSource) -> String {
        let name = &self.base.name;
        match source {
            TrustedSource::Droplet(_) => format!("{name} by its ID"),
            TrustedSource::Tag(tag) => format!("{name} by the tag {tag}"),
            TrustedSource::Addresses(range) => format!("{name} as {range}"),
            TrustedSource::LoadBalancer(_) | TrustedSource::Other => name.clone(),
        }
    }
}

fn check_allow_list(list: &AllowList, peers: &Peers<'_>) -> Option<Diagnosis> {
    let base_source = peers.find_base(&list.sources)?;
    let base = peers.describe_base(base_source);
    if peers.are_clones_in(&list.sources) {
        return None;
    }

    let problem =
        format!("the load balancer {:?} admits {base}, but not its clones", list.balancer_name);
    let solution = if list.is_internal {
        "Add the range of their VPC to its allow list. `doctl vpcs list` shows the range"
    } else {
        "Let them connect through an internal load balancer, or through a NAT gateway whose \
         address you allow"
    };
    let consequence = "Each clone has a new address, and cannot connect to it.";
    Some(Diagnosis::new(Level::Info, Topic::BaseDroplet, problem, consequence, solution.to_owned()))
}
