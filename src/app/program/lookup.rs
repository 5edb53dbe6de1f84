//! Finds what a command is about: the configured cluster, or a droplet, a group or all of the
//! account.

use super::console::Console;
use super::exit::{Exit, Failure};
use super::options::Global;
use super::session::Session;
use super::subject::{Subject, Unconfigured, WatchedGroup};
use crate::config::Environment;
use crate::control::observe::{Gap, MetricSelection};
use crate::io::cloud::DynCloud;
use crate::model::cluster::{Droplet, Group, GroupId, LogSource, Resources, short_list};
use crate::util::sort::Sort;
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
    /// For a command that takes `--all`.
    pub fn whole_account_if(all: bool) -> Self {
        if all { Self::Account } else { Self::ClusterOrAccount }
    }

    /// For a command that takes a name, and perhaps `--on`.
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
        let group = match (Unconfigured::open(global, environment, console)?, wanted) {
            (Some(account), _) => {
                find_in_account(account, wanted, global.flags.cluster.as_deref(), console).await?
            }
            (None, Lookup::Account) => {
                let account = Unconfigured::ignoring_clusters(global, environment, console)?;
                find_in_account(account, wanted, global.flags.cluster.as_deref(), console).await?
            }
            (None, Lookup::Cluster | Lookup::ClusterOrAccount) => {
                return Ok(Self::Cluster(Box::new(Session::open(global, environment, console)?)));
            }
            (None, Lookup::Droplet(name) | Lookup::DropletOrGroup(name)) => {
                find_beside_clusters(
                    &Session::open_all(global, environment, console)?,
                    name,
                    wanted,
                    console,
                )
                .await?
            }
        };
        Ok(Self::Group(Box::new(group)))
    }

    pub fn subject(&self) -> Subject<'_> {
        match self {
            Self::Cluster(session) => Subject::Cluster(session),
            Self::Group(watched) => Subject::Group(watched),
        }
    }
}

async fn find_in_account(
    account: Unconfigured,
    wanted: Lookup<'_>,
    cluster: Option<&str>,
    console: Console,
) -> Result<WatchedGroup, Failure> {
    if let (Lookup::Cluster, None) = (wanted, cluster) {
        return Err(usage(
            "no configuration found. Name a droplet or a group: `dropscale status` lists them. \
             `dropscale init` sets up a cluster",
        ));
    }
    let listing = account.list(console).await?;
    let chosen = cluster.map(|name| listing.find_group(name)).transpose()?;
    let group = match wanted {
        Lookup::Cluster | Lookup::ClusterOrAccount | Lookup::Account => {
            chosen.unwrap_or_else(|| listing.resources.group(&GroupId::Account))
        }
        Lookup::Droplet(name) | Lookup::DropletOrGroup(name) => {
            let members = chosen.iter().flat_map(|group| &group.members);
            match choose_droplet(members.filter_map(|id| listing.resources.droplets.get(id)), name)?
            {
                Some(droplet) => listing.resources.group(&GroupId::Droplet(droplet.id)),
                None => listing.find(name, wanted)?,
            }
        }
    };
    Ok(WatchedGroup::new(account, group, listing, console))
}

/// The droplets of the selected cluster come first. If none is selected, those of all clusters do.
async fn find_beside_clusters(
    session: &Session,
    name: &str,
    wanted: Lookup<'_>,
    console: Console,
) -> Result<WatchedGroup, Failure> {
    let (config, account) = (&session.config, Unconfigured::beside(session));
    let mut members: Vec<(Droplet, &LogSource)> = Vec::new();
    for (_, cluster) in config
        .clusters
        .iter()
        .enumerate()
        .filter(|(index, _)| config.chosen.is_none_or(|it| it == *index))
    {
        let mut observer = session.observer_of(&cluster.spec, MetricSelection::default());
        members.extend(
            observer
                .read()
                .await?
                .members
                .into_iter()
                .map(|member| (member.droplet, &cluster.spec.logs)),
        );
    }
    let found =
        choose_droplet(members.iter().map(|(droplet, _)| droplet), name)?.map(|droplet| droplet.id);
    if let Some((droplet, logs)) =
        members.into_iter().find(|(droplet, _)| Some(droplet.id) == found)
    {
        let (id, at) = (droplet.id, session.client.clock().now());
        let resources = Resources { at, droplets: [(id, droplet)].into(), ..Resources::default() };
        let group = resources.group(&GroupId::Droplet(id));
        return Ok(WatchedGroup::new(
            account,
            group,
            AccountListing { resources, gaps: Vec::new() },
            console,
        )
        .with_logs(logs));
    }
    let listing = account.list(console).await?;
    let is_droplet = listing.resources.droplets.values().any(|droplet| droplet.name == name);
    // Its tag would bypass the cluster's settings, and its rules for guests.
    if !is_droplet
        && config.clusters.iter().any(|cluster| cluster.spec.name.eq_ignore_ascii_case(name))
    {
        return Err(usage(format!(
            "{name:?} is a cluster of the configuration. Select it with --cluster"
        )));
    }
    let group = listing.find(name, wanted)?;
    Ok(WatchedGroup::new(account, group, listing, console))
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
    named.stable_sort_by_key(|droplet| droplet.id);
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
        let found =
            self.group_named(name).transpose().or_else(|| self.droplet_named(name).transpose());
        found.unwrap_or_else(|| Err(self.missing(name, true)))
    }

    /// Finds what an argument names. A droplet wins over a group.
    fn find(&self, name: &str, wanted: Lookup<'_>) -> Result<Group, Failure> {
        let takes_groups = matches!(wanted, Lookup::DropletOrGroup(_));
        let group = || takes_groups.then(|| self.group_named(name).transpose()).flatten();
        self.droplet_named(name)
            .transpose()
            .or_else(group)
            .unwrap_or_else(|| Err(self.missing(name, takes_groups)))
    }

    fn droplet_named(&self, name: &str) -> Result<Option<Group>, Failure> {
        let droplet = choose_droplet(self.resources.droplets.values(), name)?;
        Ok(droplet.map(|droplet| self.resources.group(&GroupId::Droplet(droplet.id))))
    }

    fn group_named(&self, name: &str) -> Result<Option<Group>, Failure> {
        let balancers = self
            .resources
            .balancers
            .iter()
            .filter(|balancer| balancer.name.eq_ignore_ascii_case(name));
        match balancers.map(|balancer| balancer.id.0.as_str()).collect::<Vec<_>>() {
            ids if ids.len() > 1 => Err(usage(format!(
                "{} load balancers are named {name:?}. Pass an ID instead: {}",
                ids.len(),
                ids.join(", ")
            ))),
            _ => Ok(self.resources.find_group(name)),
        }
    }

    fn missing(&self, name: &str, takes_groups: bool) -> Failure {
        let groups = if takes_groups { self.resources.groups() } else { Vec::new() };
        let droplets = self.resources.droplets.values().map(|droplet| droplet.name.as_str());
        let hint = match did_you_mean(
            name,
            groups.iter().map(|group| group.name.as_str()).chain(droplets),
        ) {
            hint if hint.is_empty() && !groups.is_empty() => {
                format!(". Its groups are {}", short_list(&groups, |it| it.name.clone()))
            }
            hint => hint,
        };
        let account =
            if self.gaps.is_empty() { "the account" } else { "the readable part of the account" };
        let kinds =
            if takes_groups { "droplet, load balancer, Autoscale Pool or tag" } else { "droplet" };
        usage(format!("{account} has no {kinds} {name:?}{hint}"))
    }
}

fn usage(text: impl Into<String>) -> Failure {
    Failure::new(Exit::Usage, text.into())
}
