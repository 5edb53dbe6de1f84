//! Finds what a command is about: the configured cluster, or a droplet, a group or all of the
//! account.

use super::console::Console;
use super::exit::{Exit, Failure};
use super::options::Global;
use super::session::Session;
use super::subject::{Subject, Unconfigured, WatchedGroup};
use crate::config::Environment;
use crate::control::observe::{Gap, MetricSelection};
use crate::io::cloud::Cloud;
use crate::model::cluster::{
    Droplet, Group, GroupId, LogSource, Message, Resources, advise, short_list,
};
use crate::util::advice::dropscale;
use crate::util::suggest::did_you_mean;

/// What a command line asks for. Without a configuration, `--cluster` takes the place of the
/// cluster.
#[derive(Debug, Clone, Copy)]
pub enum Lookup<'a> {
    /// The cluster. Commands that log in to droplets never choose the whole account.
    Cluster,
    ClusterOrAccount,
    /// The account, as if no cluster were configured.
    Account,
    Droplet(&'a str),
    DropletOrGroup(&'a str),
}

impl<'a> Lookup<'a> {
    /// Returns the lookup for a command that takes `--all`.
    pub(crate) fn whole_account_if(all: bool) -> Self {
        if all { Self::Account } else { Self::ClusterOrAccount }
    }

    /// Returns the lookup for a command that takes a name, and perhaps `--on`.
    pub fn named(name: Option<&'a str>, on: &[String]) -> Self {
        match name {
            Some(name) => Self::DropletOrGroup(name),
            None if on.is_empty() || on == ["all"] => Self::Cluster,
            None => Self::ClusterOrAccount,
        }
    }
}

pub enum Opened {
    Cluster(Box<Session>),
    Group(Box<WatchedGroup>),
}

impl Opened {
    pub async fn find(
        wanted: Lookup<'_>,
        global: &Global,
        environment: &Environment,
        console: Console,
    ) -> Result<Self, Failure> {
        let cluster_flag = global.flags.cluster.as_deref();
        if let Some(account) = Unconfigured::open(global, environment, console)? {
            if matches!(wanted, Lookup::Cluster) && cluster_flag.is_none() {
                return Err(missing_cluster(&account, environment));
            }
            let group = find_in_account(account, wanted, cluster_flag, console).await?;
            return Ok(Self::Group(Box::new(group)));
        }

        match wanted {
            Lookup::Cluster | Lookup::ClusterOrAccount => {
                let session = Session::open(global, environment, console)?;
                Ok(Self::Cluster(Box::new(session)))
            }
            Lookup::Account => {
                let account = Unconfigured::ignoring_clusters(global, environment, console)?;
                let group = find_in_account(account, wanted, cluster_flag, console).await?;
                Ok(Self::Group(Box::new(group)))
            }
            Lookup::Droplet(name) | Lookup::DropletOrGroup(name) => {
                let session = Session::open_all(global, environment, console)?;
                let group = find_beside_clusters(&session, name, wanted, console).await?;
                Ok(Self::Group(Box::new(group)))
            }
        }
    }

    /// Like [`Self::find`], with a session that is open already.
    pub async fn find_in_session(
        wanted: Lookup<'_>,
        session: Session,
        console: Console,
    ) -> Result<Self, Failure> {
        match wanted {
            Lookup::Cluster | Lookup::ClusterOrAccount => Ok(Self::Cluster(Box::new(session))),
            Lookup::Account => {
                Self::find_in_account(wanted, Unconfigured::beside(&session), console).await
            }
            Lookup::Droplet(name) | Lookup::DropletOrGroup(name) => {
                let group = find_beside_clusters(&session, name, wanted, console).await?;
                Ok(Self::Group(Box::new(group)))
            }
        }
    }

    /// Like [`Self::find`], with an account that is open already.
    pub async fn find_in_account(
        wanted: Lookup<'_>,
        account: Unconfigured,
        console: Console,
    ) -> Result<Self, Failure> {
        Ok(Self::Group(Box::new(find_in_account(account, wanted, None, console).await?)))
    }

    pub fn subject(&self) -> Subject<'_> {
        match self {
            Self::Cluster(session) => Subject::Cluster(session),
            Self::Group(watched) => Subject::Group(watched),
        }
    }
}

fn missing_cluster(account: &Unconfigured, environment: &Environment) -> Failure {
    if account.config.file.is_none()
        && let Some(service) = environment.service_files()
    {
        return Failure::new(Exit::Usage, service.explain_missing_config());
    }
    usage(advise!(
        "no configuration found. Name a droplet or a group: {} lists them. {} sets up a cluster",
        dropscale("status"),
        dropscale("init")
    ))
}

async fn find_in_account(
    account: Unconfigured,
    wanted: Lookup<'_>,
    cluster: Option<&str>,
    console: Console,
) -> Result<WatchedGroup, Failure> {
    let listing = account.list(console).await?;
    let chosen = cluster.map(|name| listing.find_group(name)).transpose()?;
    let group = match wanted {
        Lookup::Cluster | Lookup::ClusterOrAccount | Lookup::Account => {
            chosen.unwrap_or_else(|| listing.resources.group(&GroupId::Account))
        }
        Lookup::Droplet(name) | Lookup::DropletOrGroup(name) => {
            // The droplets of the chosen group take precedence over the rest of the account.
            let ids = chosen.iter().flat_map(|group| &group.members);
            let members = ids.filter_map(|id| listing.resources.droplets.get(id));
            match choose_droplet(members, name)? {
                Some(droplet) => listing.resources.group(&GroupId::Droplet(droplet.id)),
                None => listing.find(name, wanted)?,
            }
        }
    };
    Ok(WatchedGroup::new(account, group, listing, console))
}

/// Finds a name in the selected cluster, or in all if none is selected, and then in the account.
async fn find_beside_clusters(
    session: &Session,
    name: &str,
    wanted: Lookup<'_>,
    console: Console,
) -> Result<WatchedGroup, Failure> {
    let account = Unconfigured::beside(session);
    if let Some(ClusterDroplet { droplet, logs }) = find_in_clusters(session, name).await? {
        let id = droplet.id;
        let at = session.client.clock().now();
        let resources = Resources { at, droplets: [(id, droplet)].into(), ..Resources::default() };
        let group = resources.group(&GroupId::Droplet(id));
        let listing = AccountListing { resources, gaps: Vec::new() };
        return Ok(WatchedGroup::new(account, group, listing, console).with_logs(logs));
    }

    let listing = account.list(console).await?;
    let is_droplet = listing.resources.droplets.values().any(|droplet| droplet.name == name);
    let is_cluster =
        session.config.clusters.iter().any(|cluster| cluster.spec.name.eq_ignore_ascii_case(name));
    // Finding a cluster by its tag would bypass its settings, and its rules for unmanaged droplets.
    if is_cluster && !is_droplet {
        return Err(usage(format!(
            "{name:?} is a cluster of the configuration. Select it with --cluster"
        )));
    }

    let group = listing.find(name, wanted)?;
    Ok(WatchedGroup::new(account, group, listing, console))
}

struct ClusterDroplet<'a> {
    droplet: Droplet,
    logs: &'a LogSource,
}

async fn find_in_clusters<'a>(
    session: &'a Session,
    name: &str,
) -> Result<Option<ClusterDroplet<'a>>, Failure> {
    let mut members = Vec::new();
    for (index, cluster) in session.config.clusters.iter().enumerate() {
        if session.config.chosen.is_some_and(|chosen| chosen != index) {
            continue;
        }
        let mut observer = session.observer_of(&cluster.spec, MetricSelection::default());
        for member in observer.read().await?.members {
            members.push(ClusterDroplet { droplet: member.droplet, logs: &cluster.spec.logs });
        }
    }

    let droplets = members.iter().map(|member| &member.droplet);
    let Some(found) = choose_droplet(droplets, name)? else { return Ok(None) };
    let id = found.id;
    Ok(members.into_iter().find(|member| member.droplet.id == id))
}

/// Returns the droplet with this ID, or else the only one with this name.
pub fn choose_droplet<'a>(
    droplets: impl Iterator<Item = &'a Droplet> + Clone,
    wanted: &str,
) -> Result<Option<&'a Droplet>, Failure> {
    if let Some(droplet) = droplets.clone().find(|droplet| droplet.id.to_string() == wanted) {
        return Ok(Some(droplet));
    }

    let mut named: Vec<&Droplet> = droplets.filter(|droplet| droplet.name == wanted).collect();
    // A droplet can be in two clusters.
    named.sort_by_key(|droplet| droplet.id);
    named.dedup_by_key(|droplet| droplet.id);
    if named.len() < 2 {
        return Ok(named.pop());
    }

    let ids: Vec<String> = named.iter().map(|droplet| droplet.id.to_string()).collect();
    Err(usage(format!(
        "{} droplets are named {wanted:?}. Pass an ID instead: {}",
        ids.len(),
        ids.join(", ")
    )))
}

/// What an account contains, and what could not be read.
pub struct AccountListing {
    pub resources: Resources,
    pub gaps: Vec<Gap>,
}

impl AccountListing {
    /// Finds what `--cluster` names. A group wins over a droplet.
    pub fn find_group(&self, name: &str) -> Result<Group, Failure> {
        if let Some(group) = self.group_named(name)? {
            return Ok(group);
        }
        if let Some(droplet) = self.droplet_named(name)? {
            return Ok(droplet);
        }
        let takes_groups = true;
        Err(self.missing(name, takes_groups))
    }

    /// Finds what an argument names. A droplet wins over a group.
    fn find(&self, name: &str, wanted: Lookup<'_>) -> Result<Group, Failure> {
        if let Some(droplet) = self.droplet_named(name)? {
            return Ok(droplet);
        }
        let takes_groups = matches!(wanted, Lookup::DropletOrGroup(_));
        if takes_groups && let Some(group) = self.group_named(name)? {
            return Ok(group);
        }
        Err(self.missing(name, takes_groups))
    }

    fn droplet_named(&self, name: &str) -> Result<Option<Group>, Failure> {
        let droplet = choose_droplet(self.resources.droplets.values(), name)?;
        Ok(droplet.map(|droplet| self.resources.group(&GroupId::Droplet(droplet.id))))
    }

    fn group_named(&self, name: &str) -> Result<Option<Group>, Failure> {
        let balancer_ids: Vec<&str> = self
            .resources
            .balancers
            .iter()
            .filter(|balancer| balancer.name.eq_ignore_ascii_case(name))
            .map(|balancer| balancer.id.0.as_str())
            .collect();
        if balancer_ids.len() > 1 {
            return Err(usage(format!(
                "{} load balancers are named {name:?}. Pass an ID instead: {}",
                balancer_ids.len(),
                balancer_ids.join(", ")
            )));
        }

        Ok(self.resources.find_group(name))
    }

    fn missing(&self, name: &str, takes_groups: bool) -> Failure {
        let groups = if takes_groups { self.resources.groups() } else { Vec::new() };
        let droplets = self.resources.droplets.values().map(|droplet| droplet.name.as_str());
        let known_names = groups.iter().map(|group| group.name.as_str()).chain(droplets);
        let mut hint = did_you_mean(name, known_names);
        if hint.is_empty() && !groups.is_empty() {
            hint = format!(". Its groups are {}", short_list(&groups, |group| group.name.clone()));
        }

        let account =
            if self.gaps.is_empty() { "the account" } else { "the readable part of the account" };
        let kinds =
            if takes_groups { "droplet, load balancer, Autoscale Pool or tag" } else { "droplet" };
        usage(format!("{account} has no {kinds} {name:?}{hint}"))
    }
}

fn usage(text: impl Into<Message>) -> Failure {
    Failure::new(Exit::Usage, text.into())
}
