//! Derives a cluster from what exists in an account. Pure: the same account and options give the
//! same proposal, so that an interrupted run can be repeated.

use super::inventory::{Configured, Inventory, is_manual, is_member};
use super::names::{balancer_name, clone_prefix, is_balancer_name, stem, unused};
use super::snapshot_choice::{ClusterParts, choose_snapshot};
use crate::io::cloud::NewLoadBalancer;
use crate::model::cluster::{
    Advice, Droplet, Image, LoadBalancer, Membership, SERVING, ToAdvice, advise, check_prefix,
    is_reserved_tag, ownership_tag, short_list,
};
use crate::util::advice::dropscale;
use crate::util::suggest::did_you_mean;

/// The user's explicit choices for a new cluster. Whatever is left out is proposed.
#[derive(Debug, Clone, Default)]
pub struct InitOptions {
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
    pub(crate) is_without_load_balancer: bool,
    /// The port on which droplets answer HTTP.
    pub(crate) port: Option<u16>,
    /// The path that the health check requests.
    pub(crate) health_path: Option<String>,
}

/// A resource that the cluster needs.
#[derive(Debug, Clone, PartialEq)]
pub enum Wanted<T, N> {
    Found(T),
    /// The resource does not exist yet, and must be created.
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
    /// The snapshot that clones are created from, or the name of the one to take.
    pub snapshot: Wanted<Image, String>,
    /// The load balancer, if the cluster needs one.
    pub load_balancer: Wanted<LoadBalancer, NewLoadBalancer>,
    /// False for droplets that fetch their own work.
    pub(crate) needs_load_balancer: bool,
    /// The other droplets behind the load balancer, without those of Autoscale Pools.
    pub others: Vec<Droplet>,
}

/// A droplet that could be the base of a cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Candidate {
    pub droplet: Droplet,
    /// The name of the load balancer in front of the droplet, and its number of droplets.
    pub balancer: Option<(String, usize)>,
}

/// The reason why no cluster can be proposed.
#[derive(Debug, Clone, PartialEq)]
pub enum ProposalError {
    /// The account has no suitable droplet.
    NoDroplet,
    InPool(String),
    /// The cluster is in the configuration already.
    AlreadyConfigured(String),
    /// Several droplets could be the base.
    SeveralDroplets(Vec<Candidate>),
    /// No droplet has the given name.
    UnknownDroplet {
        name: String,
        /// The end of the sentence, with a similar name.
        suggestion: String,
    },
    /// Several droplets have the given name.
    AmbiguousDroplet {
        name: String,
        /// How many droplets have this name.
        count: usize,
    },
    /// A cluster without a load balancer was asked for, but its base droplet gets requests.
    BehindBalancer {
        balancer: String,
        droplet: String,
    },
    /// The load balancer cannot reach the base droplet.
    BalancerElsewhere {
        balancer: String,
        droplet: String,
    },
    /// A new load balancer cannot have this name.
    InvalidBalancerName(String),
    /// A health check cannot request this path.
    InvalidHealthPath(String),
}

impl ToAdvice for ProposalError {
    fn to_advice(&self) -> Advice {
        match self {
            Self::NoDroplet => advise!(
                "the account has no droplet to start from. Create one in the control panel, \
                 install your application on it, and run {} again",
                dropscale("init")
            ),
            Self::InPool(name) => advise!(
                "{name} belongs to an Autoscale Pool, which may destroy it. Choose another droplet with \
         --droplet, or delete the pool without its droplets first"
            ),
            Self::AlreadyConfigured(name) => advise!("the cluster {name:?} is already configured"),
            Self::SeveralDroplets(candidates) => advise!(
                "{} droplets could be the base of the cluster ({}). Choose one with --droplet",
                candidates.len(),
                short_list(candidates, |candidate| candidate.droplet.name.clone())
            ),
            Self::UnknownDroplet { name, suggestion } => {
                advise!("there is no droplet {name:?}{suggestion}")
            }
            Self::AmbiguousDroplet { name, count } => {
                advise!("{count} droplets are named {name:?}. Pass an ID instead")
            }
            Self::BehindBalancer { balancer, droplet } => advise!(
                "{droplet} is behind the load balancer {balancer:?}. Choose another one with --droplet, \
         or leave out --no-load-balancer"
            ),
            Self::BalancerElsewhere { balancer, droplet } => advise!(
                "the load balancer {balancer:?} cannot reach {droplet}, which is in another region or \
         VPC. Choose another load balancer with --load-balancer"
            ),
            Self::InvalidBalancerName(name) => advise!(
                "there is no load balancer {name:?}, and a new one cannot have that name. Give \
                 --load-balancer a name of at most 255 letters, digits, dots and dashes, which \
                 starts with a letter or digit, and does not end with a dash"
            ),
            Self::InvalidHealthPath(path) => advise!(
                "the health check cannot request {path:?}. Give --health-path a path that starts \
                 with a slash and has only ASCII characters without spaces, such as /health"
            ),
        }
    }
}

pub fn propose(
    inventory: &Inventory,
    options: &InitOptions,
    configured: &Configured,
) -> Result<Proposal, ProposalError> {
    let base = choose_base(inventory, options, configured)?;
    let balancer = find_balancer(inventory, options, base)?;
    if options.is_without_load_balancer
        && let Some(balancer) = balancer
    {
        return Err(ProposalError::BehindBalancer {
            balancer: balancer.name.clone(),
            droplet: base.name.clone(),
        });
    }

    let others = other_members(inventory, balancer, base);
    let tag = match given_tag(options, balancer) {
        Some(tag) => tag.to_owned(),
        None => choose_tag(inventory, configured, base, &others),
    };
    let tag = inventory.spelling_of(&tag);
    let name = match &options.name {
        Some(name) => name.clone(),
        None => unused(&tag, |name| configured.names.iter().any(|taken| taken == name)),
    };
    let clone_prefix = match &options.clone_prefix {
        Some(prefix) => prefix.clone(),
        None => choose_prefix(inventory, configured, base, &tag),
    };

    let cluster = ClusterParts { base, others: &others, tag: &tag, clone_prefix: &clone_prefix };
    let snapshot = choose_snapshot(inventory, options.snapshot.as_deref(), &cluster);
    let load_balancer = match balancer {
        Some(balancer) => Wanted::Found(balancer.clone()),
        None => Wanted::Missing(new_balancer(inventory, options, base, &tag)),
    };
    if let Wanted::Missing(new) = &load_balancer
        && !options.is_without_load_balancer
    {
        check_new_balancer(new)?;
    }

    Ok(Proposal {
        name,
        clone_prefix,
        base: base.clone(),
        tag,
        snapshot,
        load_balancer,
        needs_load_balancer: !options.is_without_load_balancer,
        others,
    })
}

/// Returns the droplets behind the load balancer, without the base droplet and those of pools.
fn other_members(
    inventory: &Inventory,
    balancer: Option<&LoadBalancer>,
    base: &Droplet,
) -> Vec<Droplet> {
    let Some(balancer) = balancer else { return Vec::new() };
    let is_other = |droplet: &&Droplet| droplet.id != base.id && !inventory.is_in_pool(droplet);
    inventory.members(balancer).into_iter().filter(is_other).cloned().collect()
}

/// Returns the cluster's tag if the user or the load balancer names one.
fn given_tag<'a>(options: &'a InitOptions, balancer: Option<&'a LoadBalancer>) -> Option<&'a str> {
    if let Some(tag) = &options.tag {
        return Some(tag);
    }
    match &balancer?.membership {
        Membership::ByTag(tag) => Some(tag.strip_prefix(SERVING).unwrap_or(tag)),
        Membership::ById => None,
    }
}

fn choose_prefix(
    inventory: &Inventory,
    configured: &Configured,
    base: &Droplet,
    tag: &str,
) -> String {
    let is_taken = |prefix: &str| configured.prefixes.iter().any(|taken| taken == prefix);
    find_prefix(inventory, tag).unwrap_or_else(|| clone_prefix(tag, &base.name, is_taken))
}

fn choose_base<'a>(
    inventory: &'a Inventory,
    options: &InitOptions,
    configured: &Configured,
) -> Result<&'a Droplet, ProposalError> {
    if let Some(name) = &options.base {
        let base = find_droplet(inventory, name)?;
        return match configured.cluster_of(base) {
            Some(cluster) => Err(ProposalError::AlreadyConfigured(cluster.to_owned())),
            None if inventory.is_in_pool(base) => Err(ProposalError::InPool(base.name.clone())),
            None => Ok(base),
        };
    }

    let candidates =
        group_by_balancer(inventory, eligible_droplets(inventory, options, configured));
    // A droplet beside a configured cluster must be chosen explicitly, or else a repeated command
    // would set up a second one.
    let may_choose_alone =
        configured.names.is_empty() || options.tag.is_some() || options.load_balancer.is_some();
    match candidates.as_slice() {
        [only] if may_choose_alone => Ok(only.base),
        [] => Err(explain_no_candidate(inventory, configured)),
        groups => {
            Err(ProposalError::SeveralDroplets(groups.iter().map(Group::candidate).collect()))
        }
    }
}

/// Returns the droplets that could be the base. Each of the user's choices narrows them down,
/// unless no droplet matches it.
fn eligible_droplets<'a>(
    inventory: &'a Inventory,
    options: &InitOptions,
    configured: &Configured,
) -> Vec<&'a Droplet> {
    let balancers = &inventory.load_balancers;
    let mut eligible: Vec<&Droplet> = inventory
        .droplets
        .iter()
        .filter(|droplet| is_manual(droplet) && !inventory.is_in_pool(droplet))
        .filter(|droplet| configured.cluster_of(droplet).is_none())
        .collect();

    if let Some(tag) = &options.tag {
        narrow(&mut eligible, |droplet| droplet.has_tag(tag));
    }
    if let Some(name) = &options.load_balancer
        && let Some(balancer) = balancers.iter().find(|balancer| is_called(balancer, name))
    {
        narrow(&mut eligible, |droplet| is_member(balancer, droplet));
    }
    if options.is_without_load_balancer {
        narrow(&mut eligible, |droplet| {
            !balancers.iter().any(|balancer| is_member(balancer, droplet))
        });
    }
    eligible
}

/// Droplets that would form one cluster: all behind a load balancer, or a single one.
struct Group<'a> {
    base: &'a Droplet,
    balancer: Option<&'a LoadBalancer>,
    size: usize,
}

impl Group<'_> {
    fn candidate(&self) -> Candidate {
        let balancer = self.balancer.map(|balancer| (balancer.name.clone(), self.size));
        Candidate { droplet: self.base.clone(), balancer }
    }
}

fn group_by_balancer<'a>(
    inventory: &'a Inventory,
    mut ungrouped: Vec<&'a Droplet>,
) -> Vec<Group<'a>> {
    let has_snapshot = |droplet: &Droplet| inventory.snapshots_of(droplet).next().is_some();
    let mut groups = Vec::new();
    for balancer in &inventory.load_balancers {
        let (behind, rest): (Vec<_>, Vec<_>) =
            ungrouped.into_iter().partition(|droplet| is_member(balancer, droplet));
        ungrouped = rest;

        let Some(oldest) = behind.first() else { continue };
        let base = behind.iter().find(|droplet| has_snapshot(droplet)).unwrap_or(oldest);
        groups.push(Group { base, balancer: Some(balancer), size: behind.len() });
    }

    // Next to exactly one cluster, a single droplet is more likely a database than another cluster.
    if groups.len() != 1 {
        groups.extend(ungrouped.into_iter().map(|base| Group { base, balancer: None, size: 1 }));
    }
    groups
}

fn explain_no_candidate(inventory: &Inventory, configured: &Configured) -> ProposalError {
    if let Some(cluster) = configured.names.first() {
        return ProposalError::AlreadyConfigured(cluster.clone());
    }
    match inventory.droplets.iter().find(|droplet| inventory.is_in_pool(droplet)) {
        Some(droplet) => ProposalError::InPool(droplet.name.clone()),
        None => ProposalError::NoDroplet,
    }
}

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
    options: &InitOptions,
    base: &Droplet,
) -> Result<Option<&'a LoadBalancer>, ProposalError> {
    let mut all = inventory.load_balancers.iter();
    let Some(name) = &options.load_balancer else {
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
    let is_in_cluster = |id| id == base.id || others.iter().any(|other| other.id == id);
    let (inside, outside): (Vec<&Droplet>, Vec<&Droplet>) =
        inventory.droplets.iter().partition(|droplet| is_in_cluster(droplet.id));
    let is_used_outside = |tag: &str| outside.iter().any(|droplet| droplet.has_tag(tag));

    let fitting: Vec<&String> = base
        .tags
        .iter()
        .filter(|tag| inside.iter().all(|droplet| droplet.has_tag(tag)))
        .filter(|tag| !is_reserved_tag(tag) && !is_used_outside(tag))
        .collect();
    let name = stem(&base.name);
    if fitting.iter().any(|tag| tag.eq_ignore_ascii_case(&name)) {
        return name;
    }
    if let Some(&tag) = fitting.first() {
        return tag.clone();
    }

    // The droplets of the cluster may have the new tag already, from an interrupted run.
    let is_configured =
        |tag: &str| configured.tags.iter().any(|taken| taken.eq_ignore_ascii_case(tag));
    unused(&name, |tag| is_used_outside(tag) || is_configured(tag))
}

fn new_balancer(
    inventory: &Inventory,
    options: &InitOptions,
    base: &Droplet,
    tag: &str,
) -> NewLoadBalancer {
    let is_taken =
        |name: &str| inventory.load_balancers.iter().any(|balancer| balancer.name == name);
    let name = options.load_balancer.clone();
    NewLoadBalancer {
        name: name.unwrap_or_else(|| unused(&balancer_name(tag), is_taken)),
        region: base.region.clone(),
        vpc: base.vpc.clone(),
        // The load balancer has its own tag, so a droplet can leave it and keep the tag that
        // firewalls and databases trust.
        tag: inventory.spelling_of(&format!("{SERVING}{tag}")),
        port: options.port.unwrap_or(80),
        health_path: options.health_path.clone().unwrap_or_else(|| "/".to_owned()),
        certificate_id: None,
    }
}

/// Finds the mistakes that DigitalOcean would only refuse after the earlier steps.
fn check_new_balancer(new: &NewLoadBalancer) -> Result<(), ProposalError> {
    if !is_balancer_name(&new.name) {
        return Err(ProposalError::InvalidBalancerName(new.name.clone()));
    }
    let path = &new.health_path;
    if !path.starts_with('/') || !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(ProposalError::InvalidHealthPath(path.clone()));
    }
    Ok(())
}
