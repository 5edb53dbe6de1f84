//! The clusters that are served. Each has a control loop of its own, so that a new configuration
//! only restarts what it changes.

use std::collections::BTreeSet;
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
use crate::config::{Config, ReloadedSettings};
use crate::control::recording::{RecentAnomalies, record_live, record_state};
use crate::control::worker::{
    self, AppState, ClusterSetup, ClusterState, ConnectionState, Handle, Reviews, Setup,
    start_reviews,
};
use crate::io::cloud::Cloud;
use crate::model::cluster::{ClusterSpec, elapsed};
use crate::model::findings::Notice;
use crate::model::policy::ScalingMode;

/// How long operations may take to release their locks when the service stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Data is outdated after this many refresh intervals, but never sooner than `MIN_OUTDATED`.
const OUTDATED_REFRESHES: u32 = 4;
const MIN_OUTDATED: Duration = Duration::from_secs(300);

const STUCK_AFTER: Duration = Duration::from_mins(15);

pub struct Running {
    /// The configuration, in which this cluster is selected.
    pub config: Arc<Config>,
    pub handle: Handle,
    /// Held by the HTTP request that scales this cluster.
    pub scaling: Mutex<()>,
    /// The recent anomalies in the live metrics, which are only found with `record = true`.
    pub anomalies: Option<RecentAnomalies>,
    reviews: watch::Receiver<Reviews>,
    outdated_after: Duration,
}

impl Running {
    pub fn name(&self) -> &str {
        &self.config.cluster().spec.name
    }

    /// Returns the state of the control loop. It has exactly one cluster.
    pub fn state(&self) -> Arc<AppState> {
        Arc::clone(&self.handle.state.borrow())
    }

    pub fn certificate_problems(&self) -> Vec<Notice> {
        documents::certificate_problems(&self.config, &self.reviews)
    }

    /// Returns true if the last successful refresh is recent.
    pub fn is_current(&self, cluster: &ClusterState, now: Timestamp) -> bool {
        cluster.observation().is_some_and(|seen| elapsed(seen.at, now) < self.outdated_after)
    }

    fn summary(&self) -> String {
        let name = self.name();
        let state = self.state();
        match (&state.clusters[0].connection, state.clusters[0].observation()) {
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

    /// Returns true if this cluster can keep running with a configuration.
    fn can_keep_running_with(&self, config: &Config) -> bool {
        !self.config.cluster().needs_restart_for(config.cluster())
            && self.config.read_only == config.read_only
            && self.config.ssh == config.ssh
    }

    /// Returns true if a control loop with this configuration scales the same droplets.
    fn is_still_scaled_with(&self, config: &Config) -> bool {
        let old = &self.config.cluster().spec;
        let new = &config.cluster().spec;
        old.tag == new.tag
            && old.clone_prefix == new.clone_prefix
            && old.base_droplet == new.base_droplet
            && !config.read_only
            && config.cluster().policy.mode != ScalingMode::Advise
    }
}

pub struct Clusters<'a> {
    session: &'a Session,
    args: &'a AutoArgs,
    console: Console,
    pub reloaded: ReloadedSettings,
    wanted: Vec<Arc<Config>>,
    running: watch::Sender<Vec<Arc<Running>>>,
}

impl<'a> Clusters<'a> {
    pub fn start(session: &'a Session, args: &'a AutoArgs, console: Console) -> Self {
        let mut clusters = Self {
            session,
            args,
            console,
            reloaded: ReloadedSettings::default(),
            wanted: Vec::new(),
            running: watch::Sender::default(),
        };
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

    /// Stops and starts control loops as the configuration requires. A cluster that is being scaled
    /// continues until that is finished.
    pub async fn apply_configuration(&self) {
        let running = self.running.borrow().clone();
        let is_wanted = |cluster: &Arc<Running>| {
            self.wanted.iter().any(|config| cluster.can_keep_running_with(config))
        };
        let (mut kept, ended): (Vec<_>, Vec<_>) =
            running.into_iter().partition(|cluster| is_wanted(cluster) || cluster.is_operating());

        let is_kept = |name: &str| kept.iter().any(|cluster| cluster.name() == name);
        let missing: Vec<_> =
            self.wanted.iter().filter(|config| !is_kept(&config.cluster().spec.name)).collect();
        if missing.is_empty() && ended.is_empty() {
            return;
        }

        let end = async |cluster: &Arc<Running>| {
            if missing.iter().any(|config| cluster.is_still_scaled_with(config)) {
                cluster.handle.hand_over(STOP_TIMEOUT).await;
            } else {
                cluster.handle.stop(STOP_TIMEOUT).await;
            }
        };
        join_all(ended.iter().map(end)).await;
        for config in missing {
            kept.push(self.start_one(config));
        }
        self.running.send_replace(kept);
    }

    /// Returns each cluster whose operation delays a part of the configuration, with the names of
    /// those settings.
    pub fn waiting_settings(&self) -> Vec<(String, BTreeSet<String>)> {
        let mut all = Vec::new();
        for cluster in self.running.borrow().iter().filter(|cluster| cluster.is_operating()) {
            let is_same = |config: &&Arc<Config>| config.cluster().spec.name == cluster.name();
            let Some(wanted) = self.wanted.iter().find(is_same) else { continue };

            let mut settings = cluster.config.cluster().waiting_settings(wanted.cluster());
            if cluster.config.read_only != wanted.read_only {
                settings.insert("read_only".to_owned());
            }
            if !settings.is_empty() {
                all.push((cluster.name().to_owned(), settings));
            }
        }
        all
    }

    fn start_one(&self, config: &Arc<Config>) -> Arc<Running> {
        let session = self.session;
        let setup = self.setup(config);
        let client = Arc::clone(&session.client);
        let hooks = session.final_logs.clone();
        let handle = worker::start_with_cache(client, hooks, setup, session.shared_cache());

        let with_snapshots = false;
        let reviews =
            start_reviews(Arc::clone(&session.client), with_snapshots, handle.state.clone());
        if self.console.format == OutputFormat::Json {
            let states = handle.state.clone();
            tokio::spawn(documents::print(
                Arc::clone(config),
                states,
                reviews.clone(),
                self.console,
            ));
        }
        let anomalies = self.start_recording(config, &handle);

        Arc::new(Running {
            config: Arc::clone(config),
            handle,
            scaling: Mutex::default(),
            anomalies,
            reviews,
            outdated_after: MIN_OUTDATED.max(self.args.every * OUTDATED_REFRESHES),
        })
    }

    fn setup(&self, config: &Config) -> Setup {
        let mut spec = ClusterSpec::clone(&config.cluster().spec);
        spec.timing.poll = self.args.every;
        let policy = Arc::clone(&config.cluster().policy);
        let cluster = ClusterSetup { spec: Arc::new(spec), policy, auto: true };

        // A focused cluster fetches metrics that no decision needs, which only `--listen` shows. A
        // cluster that may not be changed needs the focus to be refreshed at the full rate.
        let is_focused = self.args.listen.is_some() || config.read_only || self.session.dry_run;
        Setup {
            focus: is_focused.then_some(0),
            read_only: config.read_only,
            dry_run: self.session.dry_run,
            journal_writer: self.session.journal_writer(),
            range: Duration::ZERO,
            live: Some(Arc::new(config.ssh.clone())),
            reloaded: self.reloaded.clone(),
            ..Setup::new(vec![cluster], random_nonces())
        }
    }

    /// Starts recording the cluster, and returns its recent anomalies. `None` if recording is off.
    fn start_recording(&self, config: &Config, handle: &Handle) -> Option<RecentAnomalies> {
        let recorder = self.session.recorder.as_ref()?;
        tokio::spawn(record_state(Arc::clone(recorder), handle.state.clone()));

        let source = Arc::new(config.ssh.clone());
        let clock = Arc::new(self.session.client.clock().clone());
        let reloaded = self.reloaded.clone();
        Some(record_live(Arc::clone(recorder), handle.state.clone(), source, clock, reloaded))
    }

    /// Stops all control loops. Logs a line for each operation that remains unfinished.
    pub async fn stop(self) {
        let running = self.running.borrow().clone();
        let stop = async |cluster: &Arc<Running>| {
            let before = cluster.state();
            cluster.handle.stop(STOP_TIMEOUT).await;
            // With the cluster's name, the log adds `--cluster` to the command that finishes it.
            let name = &cluster.config.cluster().spec.name;
            for line in unfinished(&before, &cluster.state()) {
                tracing::warn!(cluster = name, message = line.for_log());
            }
        };
        join_all(running.iter().map(stop)).await;
    }

    /// Describes the state of each cluster in a few words.
    pub fn summary(&self) -> String {
        self.running.borrow().iter().map(|cluster| cluster.summary()).collect::<Vec<_>>().join(", ")
    }

    /// Returns true if a control loop no longer works.
    pub fn is_any_stuck(&self) -> bool {
        self.running.borrow().iter().any(|cluster| cluster.is_stuck(self.now()))
    }

    /// Returns the time by the server's clock.
    pub fn now(&self) -> Timestamp {
        self.session.client.clock().now()
    }
}
