//! The clusters that are served. Each has a worker of its own, so that a new configuration only
//! restarts what it changes.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use tokio::sync::{Mutex, watch};

use super::{AutoArgs, documents};
use crate::app::program::console::Console;
use crate::app::program::options::OutputFormat;
use crate::app::program::session::{Session, random_nonces};
use crate::app::program::unfinished::unfinished;
use crate::config::Config;
use crate::control::recording::{RecentAnomalies, record_live, record_state};
use crate::control::worker::{
    self, AppState, ClusterSetup, ClusterState, ConnectionState, Handle, Reviews, Setup,
    start_reviews,
};
use crate::io::cloud::DynCloud;
use crate::model::cluster::{ClusterSpec, elapsed};
use crate::model::findings::CertificateProblem;

/// How long operations may take to release their locks when the service stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Data is outdated if this many refreshes failed, and at least after `MIN_OUTDATED`.
const OUTDATED_REFRESHES: u32 = 4;
const MIN_OUTDATED: Duration = Duration::from_secs(300);

const STUCK_AFTER: Duration = Duration::from_secs(900);

pub struct Running {
    /// The configuration, in which this cluster is selected.
    pub config: Arc<Config>,
    pub handle: Handle,
    /// Held by the HTTP request that scales this cluster.
    pub scaling: Mutex<()>,
    /// What the live samples have shown lately, with `record = true`.
    pub anomalies: Option<RecentAnomalies>,
    reviews: watch::Receiver<Reviews>,
    outdated_after: Duration,
}

impl Running {
    pub fn name(&self) -> &str {
        &self.config.cluster().spec.name
    }

    /// Returns the state of the worker. It has exactly one cluster.
    pub fn state(&self) -> Arc<AppState> {
        Arc::clone(&self.handle.state.borrow())
    }

    pub fn certificate_problems(&self) -> Vec<CertificateProblem> {
        self.reviews
            .borrow()
            .get(self.name())
            .map(|review| review.certificates.clone())
            .unwrap_or_default()
    }

    /// Returns true if the last successful refresh is recent.
    pub fn is_current(&self, cluster: &ClusterState, now: Timestamp) -> bool {
        cluster.observation.as_ref().is_some_and(|seen| elapsed(seen.at, now) < self.outdated_after)
    }

    fn summary(&self) -> String {
        let (name, state) = (self.name(), self.state());
        match (&state.clusters[0].connection, &state.clusters[0].observation) {
            (ConnectionState::Live, Some(seen)) => {
                format!("{name}: {} of {} serving", seen.serving().count(), seen.count())
            }
            (ConnectionState::Failing { .. }, _) => format!("{name}: cannot be read"),
            _ => format!("{name}: starting"),
        }
    }

    /// Returns true if a refresh takes longer than all its timeouts.
    fn is_stuck(&self, now: Timestamp) -> bool {
        self.state().clusters[0].next_refresh.is_some_and(|due| elapsed(due, now) > STUCK_AFTER)
    }

    fn is_operating(&self) -> bool {
        self.state().clusters[0].is_operating()
    }

    /// Returns true if a configuration changes nothing for this cluster.
    fn has(&self, config: &Config) -> bool {
        let (own, other) = (self.config.cluster(), config.cluster());
        (&own.spec, &own.policy) == (&other.spec, &other.policy)
            && (self.config.read_only, &self.config.ssh) == (config.read_only, &config.ssh)
    }
}

pub struct Clusters<'a> {
    session: &'a Session,
    args: &'a AutoArgs,
    console: Console,
    wanted: Vec<Arc<Config>>,
    running: watch::Sender<Vec<Arc<Running>>>,
}

impl<'a> Clusters<'a> {
    pub fn start(session: &'a Session, args: &'a AutoArgs, console: Console) -> Self {
        let mut clusters =
            Self { session, args, console, wanted: Vec::new(), running: watch::Sender::default() };
        clusters.configure(&session.config);
        clusters.running.send_replace(
            clusters.wanted.iter().map(|config| clusters.start_one(config)).collect(),
        );
        clusters
    }

    /// Sets the configuration that [`Self::apply_configuration`] applies.
    pub fn configure(&mut self, config: &Config) {
        let select = |index| Arc::new(Config { chosen: Some(index), ..config.clone() });
        let all = if self.args.all {
            0..config.clusters.len()
        } else {
            config.selected()..config.selected() + 1
        };
        self.wanted = all.map(select).collect();
    }

    /// Returns the running clusters, also after a change.
    pub fn running(&self) -> watch::Receiver<Vec<Arc<Running>>> {
        self.running.subscribe()
    }

    pub fn names(&self) -> String {
        self.wanted
            .iter()
            .map(|config| config.cluster().spec.name.as_str())
            .collect::<Vec<_>>()
            .join(", ")
    }

    /// Stops and starts workers as the configuration requires. A cluster that is being scaled
    /// continues until that is finished.
    pub async fn apply_configuration(&self) {
        let running = self.running.borrow().clone();
        let is_wanted =
            |cluster: &Arc<Running>| self.wanted.iter().any(|config| cluster.has(config));
        let (mut kept, ended): (Vec<_>, Vec<_>) =
            running.into_iter().partition(|cluster| is_wanted(cluster) || cluster.is_operating());
        let is_missing =
            |config: &&Arc<Config>| !kept.iter().any(|c| c.name() == config.cluster().spec.name);
        let missing: Vec<_> = self.wanted.iter().filter(is_missing).collect();
        if missing.is_empty() && ended.is_empty() {
            return;
        }
        join_all(ended.iter().map(|cluster| cluster.handle.stop(STOP_TIMEOUT))).await;
        kept.extend(missing.into_iter().map(|config| self.start_one(config)));
        self.running.send_replace(kept);
    }

    fn start_one(&self, config: &Arc<Config>) -> Arc<Running> {
        let (session, cluster, every) = (self.session, config.cluster(), self.args.every);
        let mut spec = ClusterSpec::clone(&cluster.spec);
        spec.timing.poll = every;
        let setup =
            ClusterSetup { spec: Arc::new(spec), policy: Arc::clone(&cluster.policy), auto: true };
        // Metrics that no decision needs are only fetched if someone can see them. Without changes,
        // only a focused cluster is refreshed at the full rate.
        let is_focused = self.args.listen.is_some() || config.read_only || session.dry_run;
        let setup = Setup {
            focus: is_focused.then_some(0),
            read_only: config.read_only,
            dry_run: session.dry_run,
            journal_writer: session.journal_writer(),
            range: Duration::ZERO,
            live: Some(Arc::new(config.ssh.clone())),
            ..Setup::new(vec![setup], random_nonces())
        };
        let handle = worker::start(Arc::clone(&session.client), session.final_logs.clone(), setup);
        if self.console.format == OutputFormat::Json {
            tokio::spawn(documents::print(Arc::clone(config), handle.state.clone(), self.console));
        }
        let anomalies = session.recorder.as_ref().map(|recorder| {
            tokio::spawn(record_state(Arc::clone(recorder), handle.state.clone()));
            let sources = (
                Arc::new(config.ssh.clone()) as _,
                Arc::new(session.client.clock().clone()) as _,
                session.final_logs.clone() as _,
            );
            record_live(Arc::clone(recorder), handle.state.clone(), sources)
        });
        let outdated_after = MIN_OUTDATED.max(every * OUTDATED_REFRESHES);
        let reviews = start_reviews(Arc::clone(&session.client), None, handle.state.clone());
        Arc::new(Running {
            config: Arc::clone(config),
            handle,
            scaling: Mutex::default(),
            anomalies,
            reviews,
            outdated_after,
        })
    }

    /// Stops all workers. Returns a line for each operation that remains unfinished.
    pub async fn stop(self) -> Vec<String> {
        let running = self.running.borrow().clone();
        let stop = async |cluster: &Arc<Running>| {
            let before = cluster.state();
            cluster.handle.stop(STOP_TIMEOUT).await;
            unfinished(&before, &cluster.state())
        };
        join_all(running.iter().map(stop)).await.concat()
    }

    /// Describes the state of each cluster in a few words.
    pub fn summary(&self) -> String {
        self.running.borrow().iter().map(|cluster| cluster.summary()).collect::<Vec<_>>().join(", ")
    }

    /// Returns true if a worker no longer works.
    pub fn is_any_stuck(&self) -> bool {
        self.running.borrow().iter().any(|cluster| cluster.is_stuck(self.now()))
    }

    /// Returns the time by the server's clock.
    pub fn now(&self) -> Timestamp {
        self.session.client.clock().now()
    }
}
