//! What the commands that change nothing in the cloud work on: a configured cluster, or a group of
//! the account. A group has no [`Session`], which every operation needs.

use std::sync::Arc;

use tokio::sync::Mutex;

use super::console::{Console, safe};
use super::exit::{Exit, Failure};
use super::lookup::AccountListing;
use super::session::{Session, connect};
use crate::app::program::options::Global;
use crate::config::{self, Config, Environment, Flags, TokenError};
use crate::control::observe::{
    Allowance, Gap, Interest, WatchedMetrics, listing_requests, read_account,
};
use crate::io::cloud::digitalocean::Client;
use crate::io::cloud::{CloudError, DynCloud};
use crate::model::cluster::{
    ClusterSpec, Group, GroupId, LogSource, Metric, Observation, Resources, Timing,
};
use crate::model::policy::Policy;

/// What watching needs. Pools are part of `droplet:read`.
const READ_SCOPES: &str = "droplet:read, load_balancer:read and monitoring:read";

const YIELDING: &str = "the metrics are unknown, because half of the token's requests for this \
                        minute are used. The rest is left for logins and autoscaling. Try again \
                        in a minute";

/// An account for which no cluster is configured.
pub struct Unconfigured {
    pub config: Config,
    pub client: Arc<Client>,
    /// Whether the configuration has clusters after all.
    pub hides_clusters: bool,
}

impl Unconfigured {
    /// Returns `None` if a cluster is configured, or if the configuration has a mistake.
    pub fn open(
        global: &Global,
        environment: &Environment,
        console: Console,
    ) -> Result<Option<Self>, Failure> {
        let Some(config) = config::load_without_cluster(&global.flags, environment) else {
            return Ok(None);
        };
        let token = config::token(&global.flags, environment).map_err(|error| match error {
            TokenError::Missing { .. } => Failure::new(
                Exit::Usage,
                format!(
                    "no configuration found, and no API token.\nTo try it without an \
                             account:  dropscale demo\nTo see your droplets:          set \
                             DIGITALOCEAN_ACCESS_TOKEN, or run `doctl auth init`\nTo set up \
                             autoscaling:         dropscale init\nA token for looking needs \
                             {READ_SCOPES}"
                ),
            ),
            error => error.into(),
        })?;
        let (client, _) = connect(&config, token, &global.flags, environment, console)?;
        Ok(Some(Self { config, client, hides_clusters: false }))
    }

    /// Opens the account without its clusters, whether or not any are configured.
    pub fn ignoring_clusters(
        global: &Global,
        environment: &Environment,
        console: Console,
    ) -> Result<Self, Failure> {
        let flags = &Flags { cluster: None, any_cluster: true, ..global.flags.clone() };
        let config = config::load_without_cluster(flags, environment)
            .map_or_else(|| config::load_ignoring_hooks(flags, environment), Ok)?;
        let hides_clusters = !config.clusters.is_empty();
        let config = Config { clusters: Vec::new(), chosen: None, ..config };
        let (client, _) =
            connect(&config, config::token(flags, environment)?, flags, environment, console)?;
        Ok(Self { config, client, hides_clusters })
    }

    /// Returns the account of a session, without its clusters.
    pub fn beside(session: &Session) -> Self {
        let config = Config { clusters: Vec::new(), chosen: None, ..session.config.clone() };
        Self { config, client: Arc::clone(&session.client), hides_clusters: true }
    }

    /// Lists the account, and warns of what cannot be read.
    pub async fn list(&self, console: Console) -> Result<AccountListing, Failure> {
        let (resources, gaps) = read_account(&*self.client, &Resources::default()).await?;
        for gap in &gaps {
            console.warn(&safe(&gap.to_string(), console.style));
        }
        Ok(AccountListing { resources, gaps })
    }
}

/// A group of the account. It can be one droplet, or all.
pub struct WatchedGroup {
    pub account: Unconfigured,
    pub group: Group,
    /// Whether droplets that could not be read may belong to it.
    pub may_lack_droplets: bool,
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
    /// Whether the last read has left the rest of the minute's requests to others.
    is_yielding: bool,
}

impl WatchedGroup {
    pub fn new(
        account: Unconfigured,
        group: Group,
        listing: AccountListing,
        console: Console,
    ) -> Self {
        let (AccountListing { resources, gaps }, timing) = (listing, Timing::default());
        let may_lack_droplets = !group.id.is_droplet() && gaps.iter().any(Gap::hides_droplets);
        let (spec, policy) =
            (ClusterSpec::watched(&group.name, timing.clone()), Policy::watched(&group, &timing));
        let metrics = WatchedMetrics::new(timing);
        let known = KnownAccount {
            resources,
            is_fresh: true,
            metrics,
            allowance: Allowance::default(),
            reported: None,
            is_yielding: false,
        };
        Self { account, group, may_lack_droplets, spec, policy, console, known: Mutex::new(known) }
    }

    pub fn with_logs(mut self, logs: &LogSource) -> Self {
        self.spec.logs = logs.clone();
        self
    }

    pub fn is_account(&self) -> bool {
        self.group.id == GroupId::Account
    }

    /// Returns the account as it was last read.
    pub async fn resources(&self) -> Resources {
        self.known.lock().await.resources.clone()
    }

    /// Returns each group of the account as it was last read, with the droplets that are listed
    /// under it.
    pub async fn parts(&self) -> Vec<(Group, Observation)> {
        let KnownAccount { resources, metrics, .. } = &*self.known.lock().await;
        let health = metrics.health(resources);
        let observe = |group: Group| {
            let observation = metrics.observation(
                &Group { members: group.listed.clone(), ..group.clone() },
                resources,
                &health,
            );
            (group, observation)
        };
        resources.groups().into_iter().map(observe).collect()
    }

    /// Reads the group with these metrics, as far as the allowance goes. `None` also leaves out the
    /// health checks.
    pub async fn read(&self, metrics: Option<&[Metric]>) -> Result<Observation, CloudError> {
        let (client, known) = (&*self.account.client, &mut *self.known.lock().await);
        if !std::mem::take(&mut known.is_fresh) {
            known.resources = read_account(client, &known.resources).await?.0;
        }
        known.allowance.spend(listing_requests(&known.resources).into(), client.usage());
        let (resources, group) = (&known.resources, known.resources.group(&self.group.id));
        let observe = |metrics: &WatchedMetrics| {
            metrics.observation(&group, resources, &metrics.health(resources))
        };
        let is_yielding =
            metrics.is_some_and(|metrics| !metrics.is_empty()) && client.is_minute_half_used();
        if !std::mem::replace(&mut known.is_yielding, is_yielding) && is_yielding {
            self.console.warn(YIELDING);
        }
        if let Some(metrics) = metrics.map(|metrics| if is_yielding { &[] } else { metrics }) {
            let mut interest = Interest::default();
            let shares_droplets =
                |other: &Group| other.members.iter().any(|id| group.members.contains(id));
            let around = if self.is_account() || group.id.is_droplet() {
                resources.groups()
            } else {
                Vec::new()
            };
            for group in around.iter().filter(|other| shares_droplets(other)).chain([&group]) {
                interest.add_balancer(group, metrics);
            }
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

    pub async fn is_yielding(&self) -> bool {
        self.known.lock().await.is_yielding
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

    /// Names it in a sentence.
    pub fn place(self) -> &'static str {
        match self {
            Self::Cluster(_) => "the cluster",
            Self::Group(watched) if watched.is_account() => "the account",
            Self::Group(_) => "the group",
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
