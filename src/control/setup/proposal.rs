//! Derives a cluster from what exists in an account. Pure: the same account and wishes give the
//! same proposal, so that an interrupted run can be repeated.

use super::inventory::{Configured, Inventory, is_manual, is_member};
use super::names::{clone_prefix, resource_name, stem, unused};
use crate::io::cloud::NewLoadBalancer;
use crate::model::cluster::{
    Droplet, Image, LoadBalancer, Membership, SERVING, check_prefix, is_reserved_tag,
    ownership_tag, short_list,
};
use crate::util::suggest::did_you_mean;

/// What the user has decided. The rest is proposed.
#[derive(Debug, Clone, Default)]
pub struct Wishes {
    /// The name of the cluster in the configuration.
    pub name: Option<String>,
    /// The base droplet, by name or id.
    pub base: Option<String>,
    pub tag: Option<String>,
    /// The snapshot, by name or id.
    pub snapshot: Option<String>,
    pub clone_prefix: Option<String>,
    /// The load balancer, by name or id.
    pub load_balancer: Option<String>,
    /// Whether the cluster does without a load balancer.
    pub is_without_load_balancer: bool,
    /// The port on which droplets answer HTTP.
    pub port: Option<u16>,
    /// The path that the health check requests.
    pub health_path: Option<String>,
}

/// A resource that the cluster needs.
#[derive(Debug, Clone, PartialEq)]
pub enum Wanted<T, N> {
    Found(T),
    /// It must be created.
    Missing(N),
}

/// A cluster to set up.
#[derive(Debug, Clone, PartialEq)]
pub struct Proposal {
    /// The name of the cluster in the configuration.
    pub name: String,
    /// The droplet that clones are copies of.
    pub base: Droplet,
    /// The tag of the cluster's droplets.
    pub tag: String,
    pub clone_prefix: String,
    /// The snapshot that clones are created from, or its name.
    pub snapshot: Wanted<Image, String>,
    /// The load balancer, if the cluster needs one.
    pub load_balancer: Wanted<LoadBalancer, NewLoadBalancer>,
    /// False for droplets that fetch their own work.
    pub needs_load_balancer: bool,
    /// The other droplets behind the load balancer, without those of Autoscale Pools.
    pub others: Vec<Droplet>,
}

/// A droplet that could be the base of a cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Candidate {
    pub droplet: Droplet,
    /// The load balancer in front of it, and how many droplets that has.
    pub balancer: Option<(String, usize)>,
}

/// The reason why no cluster can be proposed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ProposalError {
    /// The account has no suitable droplet.
    #[error(
        "the account has no droplet to start from. Create one in the control panel, install your \
         application on it, and run `dropscale init` again"
    )]
    NoDroplet,
    #[error(
        "{0} belongs to an Autoscale Pool, which may destroy it. Choose another droplet with \
         --droplet, or delete the pool without its droplets first"
    )]
    InPool(String),
    /// The cluster is in the configuration already.
    #[error("the cluster {0:?} is already configured")]
    AlreadyConfigured(String),
    /// Several droplets could be the base.
    #[error(
        "{} droplets could be the base of the cluster ({}). Choose one with --droplet",
        .0.len(),
        short_list(.0, |candidate| candidate.droplet.name.clone())
    )]
    SeveralDroplets(Vec<Candidate>),
    /// No droplet has the given name.
    #[error("there is no droplet {name:?}{suggestion}")]
    UnknownDroplet {
        name: String,
        /// The end of the sentence, with a similar name.
        suggestion: String,
    },
    /// Several droplets have the given name.
    #[error("{count} droplets are named {name:?}. Pass an ID instead")]
    AmbiguousDroplet {
        name: String,
        /// How many have it.
        count: usize,
    },
    /// A cluster without a load balancer was asked for, but its base droplet gets requests.
    #[error(
        "{droplet} is behind the load balancer {balancer:?}. Choose another one with --droplet, \
         or leave out --no-load-balancer"
    )]
    BehindBalancer { balancer: String, droplet: String },
    /// The load balancer cannot reach the base droplet.
    #[error(
        "the load balancer {balancer:?} cannot reach {droplet}, which is in another region or \
         VPC. Choose another load balancer with --load-balancer"
    )]
    BalancerElsewhere { balancer: String, droplet: String },
}

pub fn propose(
    inventory: &Inventory,
    wishes: &Wishes,
    configured: &Configured,
) -> Result<Proposal, ProposalError> {
    let base = choose_base(inventory, wishes, configured)?;
    let balancer = find_balancer(inventory, wishes, base)?;
    if let Some(balancer) = balancer.filter(|_| wishes.is_without_load_balancer) {
        return Err(ProposalError::BehindBalancer {
            balancer: balancer.name.clone(),
            droplet: base.name.clone(),
        });
    }
    let members = balancer.map_or_else(Vec::new, |balancer| inventory.members(balancer));
    let is_other = |droplet: &&Droplet| droplet.id != base.id && !inventory.is_in_pool(droplet);
    let others: Vec<Droplet> = members.into_iter().filter(is_other).cloned().collect();
    let selected_by = balancer.and_then(|balancer| match &balancer.membership {
        Membership::ByTag(tag) => Some(tag.strip_prefix(SERVING).unwrap_or(tag)),
        Membership::ById => None,
    });
    let tag = wishes.tag.as_deref().or(selected_by).map(str::to_owned);
    let tag = tag.unwrap_or_else(|| choose_tag(inventory, configured, base, &others));
    let snapshot_named = |name: &str| {
        let mut all = inventory.snapshots.iter();
        all.find(|image| image.id.to_string() == name || image.name == name).cloned()
    };
    let snapshot = match &wishes.snapshot {
        Some(name) => {
            snapshot_named(name).map_or_else(|| Wanted::Missing(name.clone()), Wanted::Found)
        }
        None => inventory.snapshots_of(base).next().map_or_else(
            || {
                Wanted::Missing(unused(&resource_name(&tag, "snapshot"), |name| {
                    snapshot_named(name).is_some()
                }))
            },
            |image| Wanted::Found(image.clone()),
        ),
    };
    let load_balancer = balancer.map_or_else(
        || Wanted::Missing(new_balancer(inventory, wishes, base, &tag)),
        |lb| Wanted::Found(lb.clone()),
    );
    let is_prefix_taken = |prefix: &str| configured.prefixes.iter().any(|taken| taken == prefix);
    let new_prefix = || clone_prefix(&tag, &base.name, is_prefix_taken);
    Ok(Proposal {
        name: wishes
            .name
            .clone()
            .unwrap_or_else(|| unused(&tag, |name| configured.names.iter().any(|n| n == name))),
        clone_prefix: wishes
            .clone_prefix
            .clone()
            .or_else(|| find_prefix(inventory, &tag))
            .unwrap_or_else(new_prefix),
        base: base.clone(),
        tag,
        snapshot,
        load_balancer,
        needs_load_balancer: !wishes.is_without_load_balancer,
        others,
    })
}

fn choose_base<'a>(
    inventory: &'a Inventory,
    wishes: &Wishes,
    configured: &Configured,
) -> Result<&'a Droplet, ProposalError> {
    if let Some(name) = &wishes.base {
        let base = find_droplet(inventory, name)?;
        return match configured.cluster_of(base) {
            Some(cluster) => Err(ProposalError::AlreadyConfigured(cluster.to_owned())),
            None if inventory.is_in_pool(base) => Err(ProposalError::InPool(base.name.clone())),
            None => Ok(base),
        };
    }
    let is_free = |droplet: &&Droplet| {
        is_manual(droplet)
            && !inventory.is_in_pool(droplet)
            && configured.cluster_of(droplet).is_none()
    };
    let mut free: Vec<&Droplet> = inventory.droplets.iter().filter(is_free).collect();
    let is_named =
        |lb: &&LoadBalancer| wishes.load_balancer.as_ref().is_some_and(|name| is_called(lb, name));
    let named = inventory.load_balancers.iter().find(is_named);
    narrow(&mut free, |droplet| wishes.tag.as_ref().is_some_and(|tag| droplet.has_tag(tag)));
    narrow(&mut free, |droplet| named.is_some_and(|balancer| is_member(balancer, droplet)));
    narrow(&mut free, |droplet| {
        wishes.is_without_load_balancer
            && !inventory.load_balancers.iter().any(|balancer| is_member(balancer, droplet))
    });
    // All droplets behind a load balancer are one candidate.
    let mut candidates = Vec::new();
    for balancer in &inventory.load_balancers {
        let (behind, rest): (Vec<_>, Vec<_>) =
            free.into_iter().partition(|droplet| is_member(balancer, droplet));
        free = rest;
        let with_snapshot =
            behind.iter().find(|droplet| inventory.snapshots_of(droplet).next().is_some());
        let base = with_snapshot.or(behind.first()).copied();
        candidates.extend(base.map(|base| (base, Some((balancer.name.clone(), behind.len())))));
    }
    // A single droplet next to a cluster is more likely a database than another cluster.
    if candidates.len() != 1 {
        candidates.extend(free.into_iter().map(|droplet| (droplet, None)));
    }
    // A droplet beside a configured cluster must be chosen explicitly, or else a repeated command
    // would set up a second one.
    let is_chosen =
        configured.names.is_empty() || wishes.tag.is_some() || wishes.load_balancer.is_some();
    match candidates.as_slice() {
        [(base, _)] if is_chosen => Ok(base),
        [] => {
            let cluster = configured.names.first().cloned().map(ProposalError::AlreadyConfigured);
            let in_pool = inventory.droplets.iter().find(|droplet| inventory.is_in_pool(droplet));
            let in_pool = in_pool.map(|droplet| ProposalError::InPool(droplet.name.clone()));
            Err(cluster.or(in_pool).unwrap_or(ProposalError::NoDroplet))
        }
        several => Err(ProposalError::SeveralDroplets(
            several
                .iter()
                .map(|(base, lb)| Candidate { droplet: (*base).clone(), balancer: lb.clone() })
                .collect(),
        )),
    }
}

/// Keeps only the droplets that match, if any does.
fn narrow(droplets: &mut Vec<&Droplet>, matches: impl Fn(&Droplet) -> bool) {
    if droplets.iter().any(|droplet| matches(droplet)) {
        droplets.retain(|droplet| matches(droplet));
    }
}

fn find_droplet<'a>(inventory: &'a Inventory, name: &str) -> Result<&'a Droplet, ProposalError> {
    if let Some(droplet) = inventory.droplets.iter().find(|droplet| droplet.id.to_string() == name)
    {
        return Ok(droplet);
    }
    let named: Vec<&Droplet> =
        inventory.droplets.iter().filter(|droplet| droplet.name == name).collect();
    let name = name.to_owned();
    match named.as_slice() {
        [droplet] => Ok(droplet),
        [] => {
            let suggestion =
                did_you_mean(&name, inventory.droplets.iter().map(|droplet| droplet.name.as_str()));
            Err(ProposalError::UnknownDroplet { name, suggestion })
        }
        several => Err(ProposalError::AmbiguousDroplet { name, count: several.len() }),
    }
}

fn is_called(balancer: &LoadBalancer, name: &str) -> bool {
    balancer.name == name || balancer.id.0 == name
}

/// Returns the requested load balancer, or the one in front of the base droplet. `None` if it must
/// be created.
fn find_balancer<'a>(
    inventory: &'a Inventory,
    wishes: &Wishes,
    base: &Droplet,
) -> Result<Option<&'a LoadBalancer>, ProposalError> {
    let mut all = inventory.load_balancers.iter();
    let Some(name) = &wishes.load_balancer else {
        return Ok(all.find(|balancer| is_member(balancer, base)));
    };
    let Some(balancer) = all.find(|balancer| is_called(balancer, name)) else { return Ok(None) };
    let is_same_vpc = balancer.vpc.is_none() || base.vpc.is_none() || balancer.vpc == base.vpc;
    if balancer.region != base.region || !is_same_vpc {
        return Err(ProposalError::BalancerElsewhere {
            balancer: balancer.name.clone(),
            droplet: base.name.clone(),
        });
    }
    Ok(Some(balancer))
}

/// Returns the prefix of clones that another machine has created for this cluster. Locks contain
/// the prefix, so both machines need the same one.
fn find_prefix(inventory: &Inventory, cluster_tag: &str) -> Option<String> {
    let start = ownership_tag(cluster_tag, "");
    let prefixes = inventory
        .droplets
        .iter()
        .flat_map(|droplet| &droplet.tags)
        .filter_map(|tag| tag.strip_prefix(&start));
    prefixes.filter(|prefix| check_prefix(prefix).is_ok()).min().map(str::to_owned)
}

/// Returns a tag that all droplets of the cluster have and no other droplet has. If there is none,
/// returns a new tag.
fn choose_tag(
    inventory: &Inventory,
    configured: &Configured,
    base: &Droplet,
    others: &[Droplet],
) -> String {
    let is_in_cluster = |droplet: &Droplet| {
        droplet.id == base.id || others.iter().any(|other| other.id == droplet.id)
    };
    let selects_cluster = |tag: &&String| {
        !is_reserved_tag(tag)
            && inventory
                .droplets
                .iter()
                .all(|droplet| droplet.has_tag(tag) == is_in_cluster(droplet))
    };
    let name = stem(&base.name);
    if let Some(tag) = base.tags.iter().filter(selects_cluster).min_by_key(|tag| **tag != name) {
        return tag.clone();
    }
    // The droplets of the cluster may have the new tag already, from an interrupted run.
    let is_taken = |tag: &str| {
        inventory.droplets.iter().any(|droplet| !is_in_cluster(droplet) && droplet.has_tag(tag))
            || configured.tags.iter().any(|taken| taken == tag)
    };
    unused(&name, is_taken)
}

fn new_balancer(
    inventory: &Inventory,
    wishes: &Wishes,
    base: &Droplet,
    tag: &str,
) -> NewLoadBalancer {
    let is_taken =
        |name: &str| inventory.load_balancers.iter().any(|balancer| balancer.name == name);
    let name = wishes.load_balancer.clone();
    NewLoadBalancer {
        name: name.unwrap_or_else(|| unused(&resource_name(tag, "lb"), is_taken)),
        region: base.region.clone(),
        vpc: base.vpc.clone(),
        // With a tag of its own, a droplet can leave it and keep the tag that firewalls and
        // databases trust.
        tag: format!("{SERVING}{tag}"),
        port: wishes.port.unwrap_or(80),
        health_path: wishes.health_path.clone().unwrap_or_else(|| "/".to_owned()),
    }
}
