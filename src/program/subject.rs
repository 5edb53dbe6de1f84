//! What the commands that only look can look at: a configured cluster, or without a configuration a group of the account. A group
//! has no [`Session`], which every operation needs.

use std::sync::Arc;

use tokio::sync::Mutex;

use super::console::{Console, safe};
use super::exit::{Exit, Failure};
use super::session::{Session, connect};
use crate::cloud::digitalocean::Client;
use crate::cloud::{Cloud, CloudError};
use crate::cluster::{ClusterSpec, Group, Metric, Observation, Resources, Timing, short_list};
use crate::config::{self, Config, Environment, Flags, TokenError};
use crate::observe::{Allowance, Gap, Interest, WatchedMetrics, listing_requests, read_account};
use crate::policy::Policy;
use crate::program::options::Global;
use crate::suggest::did_you_mean;

/// What watching needs. Pools are part of `droplet:read`.
const READ_SCOPES: &str = "droplet:read, load_balancer:read and monitoring:read";

/// An account for which no cluster is configured.
pub struct Unconfigured {
    pub config: Config,
    /// It sends nothing but GET.
    pub client: Arc<Client>,
}

impl Unconfigured {
    /// Returns `None` if a cluster is configured, or if the configuration has a mistake.
    pub fn open(global: &Global, environment: &Environment, console: Console) -> Result<Option<Self>, Failure> {
        let Some(config) = config::load_without_cluster(&global.flags, environment) else { return Ok(None) };
        let token = config::token(&global.flags, environment).map_err(|error| match error {
            TokenError::Missing { .. } => Failure::new(
                Exit::Usage,
                format!(
                    "no configuration and no API token found. To look around without an account, run `dropscale demo`. To see your \
                     droplets, create a token with the scopes {READ_SCOPES} in the DigitalOcean control panel under API. Then set \
                     DIGITALOCEAN_ACCESS_TOKEN, or run `doctl auth init`. `dropscale init` sets up autoscaling"
                ),
            ),
            error => error.into(),
        })?;
        let (client, _) = connect(&config, token, &global.flags, environment, console)?;
        Ok(Some(Self { config, client }))
    }

    /// Opens the account without its clusters, whether or not any are configured.
    pub fn ignoring_clusters(global: &Global, environment: &Environment, console: Console) -> Result<Self, Failure> {
        let flags = &Flags { any_cluster: true, ..global.flags.clone() };
        let config = config::load_without_cluster(flags, environment)
            .map_or_else(|| config::load_ignoring_hooks(flags, environment), Ok)?;
        let config = Config { clusters: Vec::new(), chosen: None, ..config };
        let (client, _) = connect(&config, config::token(flags, environment)?, flags, environment, console)?;
        Ok(Self { config, client })
    }

    /// Finds a group by its name.
    pub async fn find_group(&self, name: &str, console: Console) -> Result<(Group, Resources), Failure> {
        let (resources, gaps) = read_account(&*self.client, &Resources::default()).await?;
        for gap in &gaps {
            console.warn(&safe(&gap.to_string(), console.style));
        }
        let group = resources.find_group(name).ok_or_else(|| {
            let groups = resources.groups();
            let hint = match did_you_mean(name, groups.iter().map(|group| group.name.as_str())) {
                hint if hint.is_empty() && !groups.is_empty() => {
                    format!(". It has {}", short_list(&groups, |it| it.name.clone()))
                }
                hint => hint,
            };
            let account = if gaps.is_empty() { "the account" } else { "the readable part of the account" };
            Failure::new(Exit::Usage, format!("{account} has no load balancer, Autoscale Pool or tag {name:?}{hint}"))
        })?;
        Ok((group, resources))
    }
}

/// A group of an account without a configuration.
pub struct WatchedGroup {
    account: Unconfigured,
    pub group: Group,
    spec: ClusterSpec,
    policy: Policy,
    console: Console,
    known: Mutex<KnownAccount>,
}

struct KnownAccount {
    resources: Resources,
    /// Whether the resources have not been used yet.
    is_fresh: bool,
    metrics: WatchedMetrics,
    allowance: Allowance,
    reported: Option<Gap>,
}

impl WatchedGroup {
    pub async fn open(account: Unconfigured, name: &str, console: Console) -> Result<Self, Failure> {
        let ((group, resources), timing) = (account.find_group(name, console).await?, Timing::default());
        let (spec, policy) = (ClusterSpec::watched(&group.name, timing.clone()), Policy::watched(&group, &timing));
        let metrics = WatchedMetrics::new(timing);
        let known =
            KnownAccount { resources, is_fresh: true, metrics, allowance: Allowance::default(), reported: None };
        Ok(Self { account, group, spec, policy, console, known: Mutex::new(known) })
    }

    /// Reads the group with these metrics, as far as the allowance goes. `None` also leaves out the health checks.
    pub async fn read(&self, metrics: Option<&[Metric]>) -> Result<Observation, CloudError> {
        let (client, known) = (&*self.account.client, &mut *self.known.lock().await);
        if !std::mem::take(&mut known.is_fresh) {
            known.resources = read_account(client, &known.resources).await?.0;
        }
        known.allowance.spend(listing_requests(&known.resources).into(), client.usage());
        let (resources, group) = (&known.resources, known.resources.group(&self.group.id));
        let observe = |metrics: &WatchedMetrics| metrics.observation(&group, resources, &metrics.health(resources));
        if let Some(metrics) = metrics {
            let mut interest = Interest::default();
            interest.add_balancer(&group, metrics);
            interest.add_droplets(resources, &group.members, metrics);
            let batch = known.metrics.due(
                &interest,
                &observe(&known.metrics),
                resources.at,
                &mut known.allowance,
                client.usage(),
            );
            if !batch.is_empty() {
                known.metrics.store(batch.fetch(client).await, resources, interest.range);
            }
        }
        if let Some(gap) = known.metrics.gap.as_ref().filter(|_| known.reported.is_none()) {
            self.console.warn(&safe(&gap.to_string(), self.console.style));
        }
        known.reported.clone_from(&known.metrics.gap);
        Ok(observe(&known.metrics))
    }

    /// Returns the command that makes a cluster of it.
    pub async fn init_command(&self) -> Option<String> {
        self.known.lock().await.resources.init_command(&self.group, None)
    }
}

/// A cluster or a group.
#[derive(Clone, Copy)]
pub enum Subject<'a> {
    Cluster(&'a Session),
    Group(&'a WatchedGroup),
}

/// Runs a command on the selected cluster, or on the group that `--cluster` names.
pub async fn with_subject<T>(
    global: &Global,
    environment: &Environment,
    console: Console,
    run: impl AsyncFnOnce(Subject) -> Result<T, Failure>,
) -> Result<T, Failure> {
    if let Some(name) = &global.flags.cluster
        && let Some(account) = Unconfigured::open(global, environment, console)?
    {
        return run(Subject::Group(&WatchedGroup::open(account, name, console).await?)).await;
    }
    run(Subject::Cluster(&Session::open(global, environment, console)?)).await
}

impl<'a> Subject<'a> {
    /// The settings. They may contain no cluster.
    pub fn config(self) -> &'a Config {
        match self {
            Self::Cluster(session) => &session.config,
            Self::Group(watched) => &watched.account.config,
        }
    }

    pub fn client(self) -> &'a Client {
        match self {
            Self::Cluster(session) => &session.client,
            Self::Group(watched) => &watched.account.client,
        }
    }

    pub fn spec(self) -> &'a ClusterSpec {
        match self {
            Self::Cluster(session) => session.spec(),
            Self::Group(watched) => &watched.spec,
        }
    }

    pub fn policy(self) -> &'a Policy {
        match self {
            Self::Cluster(session) => session.policy(),
            Self::Group(watched) => &watched.policy,
        }
    }

    /// Reads the droplets, without metrics.
    pub async fn read(self, with_health: bool) -> Result<Observation, CloudError> {
        match self {
            Self::Cluster(session) if with_health => session.observer().read_with_health().await,
            Self::Cluster(session) => session.observer().read().await,
            Self::Group(watched) => watched.read(with_health.then_some(&[])).await,
        }
    }

    /// Reads the droplets with what tells sick ones from others.
    pub async fn observe_symptoms(self) -> Result<Observation, Failure> {
        match self {
            Self::Cluster(session) => session.observe_symptoms().await,
            Self::Group(watched) => Ok(watched.read(Some(&[Metric::Cpu, Metric::Memory])).await?),
        }
    }
}
