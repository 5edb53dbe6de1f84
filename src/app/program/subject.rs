//! What the commands that change nothing in the cloud work on: a configured cluster, or a group of
//! the account. A group has no [`Session`], which every operation needs.

use std::sync::Arc;

use tokio::sync::Mutex;

use super::cluster_flags::ClusterFlags;
use super::console::{Console, safe};
use super::exit::{Exit, Failure};
use super::lookup::AccountListing;
use super::session::{Session, connect};
use crate::app::program::options::Global;
use crate::config::{self, Config, DoctlAbsence, Environment, Flags, TokenError};
use crate::control::observe::{
    Allowance, Gap, Interest, WatchedMetrics, listing_requests, read_account,
};
use crate::io::cloud::digitalocean::Client;
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    ClusterSpec, Group, GroupId, LogSource, Metric, Observation, Resources, Timing,
};
use crate::model::policy::Policy;

/// The scopes that watching an account needs. Autoscale Pools are part of `droplet:read`.
const READ_SCOPES: &str = "droplet:read, load_balancer:read, monitoring:read and tag:read";

const YIELDING: &str = "the metrics are unknown, because half of the token's requests for this \
                        minute are used. The rest is left for logins and autoscaling. Try again \
                        in a minute";

/// An account for which no cluster is configured.
#[derive(Clone)]
pub struct Unconfigured {
    pub config: Config,
    pub client: Arc<Client>,
    /// Whether the configuration has clusters that this command ignores.
    pub hides_clusters: bool,
    /// What a suggested command needs to reach this account.
    pub command_flags: ClusterFlags,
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
        let token = config::token(&global.flags, environment)
            .map_err(|error| explain_token_error(error, &config, environment))?;
        let (client, _) = connect(&config, token, &global.flags, environment, console)?;
        let command_flags = ClusterFlags::with_cluster(global, None);
        Ok(Some(Self { config, client, hides_clusters: false, command_flags }))
    }

    /// Opens the account without its clusters, whether or not any are configured.
    pub fn ignoring_clusters(
        global: &Global,
        environment: &Environment,
        console: Console,
    ) -> Result<Self, Failure> {
        let flags = &Flags { cluster: None, any_cluster: true, ..global.flags.clone() };
        let config = match config::load_without_cluster(flags, environment) {
            Some(config) => config,
            None => config::load(flags, environment)?,
        };
        let hides_clusters = !config.clusters.is_empty();
        let config = Config { clusters: Vec::new(), chosen: None, ..config };

        let token = config::token(flags, environment)?;
        let (client, _) = connect(&config, token, flags, environment, console)?;
        let command_flags = ClusterFlags::with_cluster(global, None);
        Ok(Self { config, client, hides_clusters, command_flags })
    }

    /// Returns the account of a session, without its clusters.
    pub fn beside(session: &Session) -> Self {
        let config = Config { clusters: Vec::new(), chosen: None, ..session.config.clone() };
        Self {
            config,
            client: Arc::clone(&session.client),
            hides_clusters: true,
            command_flags: session.command_flags.clone(),
        }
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

/// Someone with neither a configuration nor a token is probably new, and needs the ways to start,
/// unless this is the server of the service.
fn explain_token_error(error: TokenError, config: &Config, environment: &Environment) -> Failure {
    let TokenError::Missing { doctl } = &error else { return error.into() };
    if config.file.is_none()
        && let Some(service) = environment.service_files()
    {
        return Failure::new(Exit::Usage, service.explain_missing_config());
    }

    let cause = match doctl {
        DoctlAbsence::File { .. } => String::new(),
        DoctlAbsence::Token { .. } => format!(": {doctl}"),
    };
    let text = format!(
        "no configuration found, and no API token{cause}.\n\
         To try it without an account:  dropscale demo\n\
         To see your droplets:          set DIGITALOCEAN_ACCESS_TOKEN, or run `doctl auth init`\n\
         To set up autoscaling:         dropscale init\n\
         A token for looking needs {READ_SCOPES}"
    );
    Failure::new(Exit::Usage, text)
}

/// A group of the account. It can be one droplet, or all.
pub struct WatchedGroup {
    pub account: Unconfigured,
    pub group: Group,
    /// Whether droplets that could not be read may belong to the group.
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

impl KnownAccount {
    /// Lists the account again, unless the first listing is still unused.
    async fn refresh(&mut self, client: &Client) -> Result<(), CloudError> {
        if self.is_fresh {
            self.is_fresh = false;
        } else {
            let (resources, _gaps) = read_account(client, &self.resources).await?;
            self.resources = resources;
        }
        self.allowance.spend(listing_requests(&self.resources).into(), client.usage());
        Ok(())
    }

    async fn fetch_metrics(&mut self, client: &Client, group: &Group, interest: &Interest) {
        let observation = self.observe(group);
        let now = self.resources.at;
        let batch =
            self.metrics.due(interest, &observation, now, &mut self.allowance, client.usage());
        if !batch.is_empty() {
            self.metrics.store(batch.fetch(client).await, &self.resources, interest.range);
        }
    }

    fn warn_of_new_gap(&mut self, console: Console) {
        if self.reported.is_none()
            && let Some(gap) = &self.metrics.gap
        {
            console.warn(&safe(&gap.to_string(), console.style));
        }
        self.reported.clone_from(&self.metrics.gap);
    }

    fn observe(&self, group: &Group) -> Observation {
        self.metrics.observation(group, &self.resources, &self.metrics.health(&self.resources))
    }
}

impl WatchedGroup {
    pub fn new(
        account: Unconfigured,
        group: Group,
        listing: AccountListing,
        console: Console,
    ) -> Self {
        let AccountListing { resources, gaps } = listing;
        let may_lack_droplets = !group.id.is_droplet() && gaps.iter().any(Gap::hides_droplets);

        let timing = Timing::default();
        let spec = ClusterSpec::watched(&group.name, timing.clone());
        let policy = Policy::watched(&group, &timing);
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

        let mut parts = Vec::new();
        for group in resources.groups() {
            let listed = Group { members: group.listed.clone(), ..group.clone() };
            parts.push((group, metrics.observation(&listed, resources, &health)));
        }
        parts
    }

    /// Reads the group with these metrics, as far as the allowance goes. `None` also leaves out the
    /// health checks.
    pub async fn read(&self, metrics: Option<&[Metric]>) -> Result<Observation, CloudError> {
        let client = &*self.account.client;
        let mut known = self.known.lock().await;
        known.refresh(client).await?;
        let group = known.resources.group(&self.group.id);

        let wants_metrics = metrics.is_some_and(|metrics| !metrics.is_empty());
        let is_yielding = wants_metrics && client.is_minute_half_used();
        if is_yielding && !known.is_yielding {
            self.console.warn(YIELDING);
        }
        known.is_yielding = is_yielding;

        if let Some(metrics) = metrics {
            // While the requests are left to others, only the health checks are read.
            let affordable = if is_yielding { &[] } else { metrics };
            let interest = self.interest(&group, &known.resources, affordable);
            known.fetch_metrics(client, &group, &interest).await;
        }

        known.warn_of_new_gap(self.console);
        Ok(known.observe(&group))
    }

    fn interest(&self, group: &Group, resources: &Resources, metrics: &[Metric]) -> Interest {
        let mut interest = Interest::default();
        // The account and a single droplet have no load balancer of their own. The account takes all,
        // and a droplet takes those of the groups that it is in.
        if self.is_account() || group.id.is_droplet() {
            for other in resources.groups() {
                if self.is_account() || other.members.iter().any(|id| group.members.contains(id)) {
                    interest.add_balancer(&other, metrics);
                }
            }
        }

        interest.add_balancer(group, metrics);
        interest.add_droplets(resources, &group.members, metrics);
        interest
    }

    pub async fn is_yielding(&self) -> bool {
        self.known.lock().await.is_yielding
    }

    /// Returns the `init` command that turns the group into a cluster.
    pub async fn init_command(&self) -> Option<String> {
        let command = self.known.lock().await.resources.init_command(&self.group, None)?;
        Some(command.with_flags(&self.account.command_flags.flags).plain())
    }
}

/// What a command works on: a configured cluster, or a group that is only watched.
#[derive(Clone, Copy)]
pub enum Subject<'a> {
    Cluster(&'a Session),
    Group(&'a WatchedGroup),
}

impl<'a> Subject<'a> {
    /// Returns the flags that a suggested command needs.
    pub(crate) fn command_flags(self) -> &'a ClusterFlags {
        match self {
            Self::Cluster(session) => &session.command_flags,
            Self::Group(watched) => &watched.account.command_flags,
        }
    }

    /// Returns the configuration, which for a group has no clusters.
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

    /// Returns the words for the subject in a sentence, such as "the cluster".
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

    /// Reads the droplets with the metrics that tell unhealthy ones from others.
    pub async fn observe_symptoms(self) -> Result<Observation, Failure> {
        match self {
            Self::Cluster(session) => session.observe_symptoms().await,
            Self::Group(watched) => Ok(watched.read(Some(&[Metric::Cpu, Metric::Memory])).await?),
        }
    }
}
