//! Starts the control loop: one task per cluster, which restarts after a crash, and one that
//! forwards commands to them.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::account::{AccountOverview, AccountSetup, AccountTask};
use super::cluster_task::{ClusterTask, PersistentState};
use super::event;
use super::event::EventKind;
use super::shared_cache::SharedCache;
use super::state::{AppState, ClusterState, ConnectionState};
use crate::config::ReloadedSettings;
use crate::control::journal::JournalWriter;
use crate::control::scaling::{Nonces, host_name};
use crate::control::worker::command::Command;
use crate::control::worker::controller::Controller;
use crate::control::worker::controller::runner::Cancellation;
use crate::io::cloud::Cloud;
use crate::io::hook::Hooks;
use crate::io::live::LiveSource;
use crate::io::ssh::{NoShell, RemoteShell};
use crate::model::cluster::ClusterSpec;
use crate::model::policy::{Policy, Refusal};

/// How many commands can wait to be forwarded. The interface reports when there is no room.
const MAX_WAITING_COMMANDS: usize = 64;

/// How long a crashed task waits before it refreshes again.
const RESTART_DELAY: Duration = Duration::from_secs(10);

const WAIT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub struct Setup {
    /// The clusters, in the order of the configuration.
    pub clusters: Vec<ClusterSetup>,
    /// The settings for watching the whole account, or `None` to watch only the clusters.
    pub account: Option<AccountSetup>,
    /// The cluster that is shown first, if any.
    pub focus: Option<usize>,
    /// Whether the control loop refuses all changes.
    pub read_only: bool,
    /// Whether the control loop refuses all changes, but still shows their plans.
    pub dry_run: bool,
    pub is_demo: bool,
    /// Gives each operation its random id.
    pub nonces: Nonces,
    /// The name by which other machines know this one.
    pub host: Arc<str>,
    /// Writes the history file, unless that is turned off.
    pub journal_writer: Option<Arc<JournalWriter>>,
    /// How much history is kept at first.
    pub range: Duration,
    /// The live samples for the fast path.
    pub live: Option<Arc<dyn LiveSource>>,
    /// Runs the command of a series.
    pub shell: Arc<dyn RemoteShell>,
    /// The reloaded settings that running operations pick up.
    pub reloaded: ReloadedSettings,
}

impl Setup {
    /// Returns the settings for these clusters, with an hour of history.
    pub fn new(clusters: Vec<ClusterSetup>, nonces: Nonces) -> Self {
        Self {
            clusters,
            account: None,
            focus: Some(0),
            read_only: false,
            dry_run: false,
            is_demo: false,
            nonces,
            host: host_name(),
            journal_writer: None,
            range: Duration::from_secs(3600),
            live: None,
            shell: Arc::new(NoShell),
            reloaded: ReloadedSettings::default(),
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct ClusterSetup {
    pub spec: Arc<ClusterSpec>,
    pub policy: Arc<Policy>,
    /// Whether autoscaling is on at first.
    pub auto: bool,
}

/// A running control loop. It ends when this is dropped.
pub struct Handle {
    pub state: watch::Receiver<Arc<AppState>>,
    pub commands: mpsc::Sender<Command>,
    stop: DropGuard,
    handed_over: CancellationToken,
}

impl Handle {
    /// Like [`Self::stop`], for a control loop that another one replaces. Other machines are not
    /// told that this one has stopped scaling.
    pub async fn hand_over(&self, longest: Duration) {
        self.handed_over.cancel();
        self.stop(longest).await;
    }

    /// Ends the control loop, and waits for at most `longest`. A running operation releases its
    /// lock, so that another process can resume it immediately.
    pub async fn stop(&self, longest: Duration) {
        self.stop.token().cancel();
        let mut state = self.state.clone();
        // The channel closes when the last task has ended.
        let ended = async { while state.changed().await.is_ok() {} };
        if timeout(longest, ended).await.is_err() {
            tracing::warn!(
                "An operation could not release its lock in time. The lock expires within five \
                 minutes"
            );
        }
    }
}

pub(super) struct Shared {
    pub cloud: Arc<dyn Cloud>,
    pub hooks: Arc<dyn Hooks>,
    pub reloaded: ReloadedSettings,
    pub state: watch::Sender<Arc<AppState>>,
    pub nonces: Nonces,
    pub host: Arc<str>,
    pub journal_writer: Option<Arc<JournalWriter>>,
    pub live: Option<Arc<dyn LiveSource>>,
    pub shell: Arc<dyn RemoteShell>,
    pub cache: Option<SharedCache>,
    /// The reason why nothing may be changed, if there is one.
    pub refusal: Option<Refusal>,
    /// Cancelled when the control loop ends.
    pub stopped: CancellationToken,
    /// Cancelled before `stopped`, if another control loop of this process goes on scaling.
    pub handed_over: CancellationToken,
}

impl Shared {
    /// Returns a controller whose history of metrics covers `range`.
    pub fn controller(
        &self,
        spec: &Arc<ClusterSpec>,
        policy: &Arc<Policy>,
        range: Duration,
    ) -> Controller {
        let mut controller = Controller::new(
            Arc::clone(&self.cloud),
            Arc::clone(&self.hooks),
            Arc::clone(spec),
            Arc::clone(policy),
            range,
            Arc::clone(&self.nonces),
        )
        .with_host(Arc::clone(&self.host))
        .with_reloaded(self.reloaded.clone())
        .with_journal(self.journal_writer.clone());
        controller.shell = Arc::clone(&self.shell);
        controller
    }

    pub fn update(&self, index: usize, change: impl FnOnce(&mut ClusterState)) {
        self.state.send_modify(|state| {
            let state = Arc::make_mut(state);
            if let Some(cluster) = state.clusters.get_mut(index) {
                change(cluster);
            }
            state.usage = self.cloud.usage();
            state.clock_offset = self.cloud.clock().offset();
            state.generation += 1;
        });
    }
}

/// Starts the control loop on the current runtime.
pub fn start(cloud: Arc<impl Cloud>, hooks: Arc<dyn Hooks>, setup: Setup) -> Handle {
    start_with_cache(cloud, hooks, setup, None)
}

/// Like [`start`], and shares the metrics with other commands.
pub(crate) fn start_with_cache(
    cloud: Arc<dyn Cloud>,
    hooks: Arc<dyn Hooks>,
    setup: Setup,
    cache: Option<SharedCache>,
) -> Handle {
    let stopped = CancellationToken::new();
    let stop = stopped.clone().drop_guard();
    let handed_over = CancellationToken::new();
    let refusal = Refusal::from_flags(setup.read_only, setup.dry_run);
    let initial = initial_app_state(&*cloud, &setup, refusal.as_ref());
    let (publisher, state) = watch::channel(Arc::new(initial));
    let shared = Arc::new(Shared {
        cloud,
        hooks,
        reloaded: setup.reloaded,
        state: publisher,
        nonces: setup.nonces,
        host: setup.host,
        journal_writer: setup.journal_writer,
        live: setup.live,
        shell: setup.shell,
        cache,
        refusal,
        stopped: stopped.clone(),
        handed_over: handed_over.clone(),
    });

    let account = setup.account.map(|account| spawn_account_task(&shared, account, setup.focus));
    let mut tasks = Vec::new();
    for (index, cluster) in setup.clusters.iter().enumerate() {
        tasks.push(spawn_cluster_task(&shared, index, cluster, setup.focus));
    }

    tokio::spawn(report_first_wait(shared));

    let (commands, received) = mpsc::channel(MAX_WAITING_COMMANDS);
    tokio::spawn(forward(received, tasks, account, stopped));
    Handle { state, commands, stop, handed_over }
}

/// During startup, publishes whether requests are waiting for the API's rate limit. This ends once
/// every cluster has finished its first refresh, because the cluster tasks publish the API usage
/// from then on.
async fn report_first_wait(shared: Arc<Shared>) {
    while timeout(WAIT_CHECK_INTERVAL, shared.stopped.cancelled()).await.is_err() {
        let state = Arc::clone(&shared.state.borrow());
        let mut connections = state.clusters.iter().map(|cluster| &cluster.connection);
        if !connections.any(|connection| matches!(connection, ConnectionState::Starting)) {
            return;
        }

        let usage = shared.cloud.usage();
        if usage.paused_until.is_some() != state.usage.paused_until.is_some() {
            shared.state.send_modify(|state| {
                let state = Arc::make_mut(state);
                state.usage = usage;
                state.generation += 1;
            });
        }
    }
}

fn spawn_account_task(
    shared: &Shared,
    account: AccountSetup,
    focus: Option<usize>,
) -> mpsc::UnboundedSender<Command> {
    let (sender, commands) = mpsc::unbounded_channel();
    let task = AccountTask::new(Arc::clone(&shared.cloud), shared.state.clone(), account, focus);
    tokio::spawn(task.run(commands));
    sender
}

fn spawn_cluster_task(
    shared: &Arc<Shared>,
    index: usize,
    cluster: &ClusterSetup,
    focus: Option<usize>,
) -> mpsc::UnboundedSender<Command> {
    // The channel has no limit, because a confirmed command must not be lost.
    let (sender, commands) = mpsc::unbounded_channel();
    let persistent = PersistentState::new(commands, cluster, focus == Some(index));
    tokio::spawn(run_cluster(Arc::clone(shared), index, persistent));
    sender
}

fn initial_app_state(cloud: &dyn Cloud, setup: &Setup, refusal: Option<&Refusal>) -> AppState {
    let clusters = setup
        .clusters
        .iter()
        .map(|cluster| initial_state(cloud, setup, cluster, refusal))
        .collect();
    let account = setup.account.as_ref().map(|account| AccountOverview::new(account, setup.range));

    AppState {
        clusters,
        account: account.map(Arc::new),
        usage: cloud.usage(),
        clock_offset: cloud.clock().offset(),
        read_only: setup.read_only,
        dry_run: setup.dry_run,
        demo: setup.is_demo,
        generation: 0,
    }
}

fn initial_state(
    cloud: &dyn Cloud,
    setup: &Setup,
    cluster: &ClusterSetup,
    refusal: Option<&Refusal>,
) -> ClusterState {
    let mut state =
        ClusterState::new(Arc::clone(&cluster.spec), Arc::clone(&cluster.policy), setup.range);
    state.host = Arc::clone(&setup.host);
    state.auto = cluster.auto && refusal.is_none();

    if cluster.auto
        && let Some(refusal) = refusal
    {
        let kind = EventKind::AutoscalingRefused(refusal.clone());
        event::record(&mut state, cloud.clock().now(), kind);
    }
    state
}

/// Runs the task of a cluster, and restarts it after a crash or with a new configuration.
async fn run_cluster(shared: Arc<Shared>, index: usize, mut persistent: PersistentState) {
    let mut restart = None;
    loop {
        let delay =
            if restart == Some(Cancellation::Crash) { RESTART_DELAY } else { Duration::ZERO };
        let task = ClusterTask::new(Arc::clone(&shared), index, &mut persistent, delay);
        match AssertUnwindSafe(task.run(restart)).catch_unwind().await {
            Ok(None) => return,
            Ok(Some(ClusterSetup { spec, policy, .. })) => {
                persistent.policy = Arc::clone(&policy);
                shared.update(index, |cluster| {
                    cluster.spec = spec;
                    cluster.policy = policy;
                });
                restart = Some(Cancellation::Reconfigured);
            }
            Err(panic) => {
                let crash = EventKind::TaskCrashed(panic_message(&*panic).to_owned());
                let now = shared.cloud.clock().now();
                shared.update(index, |cluster| event::record(cluster, now, crash));
                restart = Some(Cancellation::Crash);
            }
        }
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    if let Some(text) = panic.downcast_ref::<String>() {
        return text;
    }
    panic.downcast_ref::<&str>().copied().unwrap_or("no message")
}

/// Forwards commands to the tasks until the control loop is stopped or all senders are gone.
/// Returning closes the tasks' channels, which ends them.
async fn forward(
    mut commands: mpsc::Receiver<Command>,
    tasks: Vec<mpsc::UnboundedSender<Command>>,
    account: Option<mpsc::UnboundedSender<Command>>,
    stopped: CancellationToken,
) {
    loop {
        let command = tokio::select! {
            biased;
            () = stopped.cancelled() => next_after_stop(&mut commands),
            command = commands.recv() => command,
        };
        let Some(command) = command else { return };

        if let Some(account) = &account {
            let _ = account.send(command.clone());
        }
        for task in recipients(&command, &tasks, account.is_some()) {
            // Sending cannot fail, because a cluster task only ends after this function has
            // returned.
            let _ = task.send(command.clone());
        }
    }
}

fn next_after_stop(commands: &mut mpsc::Receiver<Command>) -> Option<Command> {
    std::iter::from_fn(|| commands.try_recv().ok()).find(Command::outlasts_stop)
}

/// Returns the tasks of the clusters that a command concerns.
fn recipients<'a>(
    command: &Command,
    tasks: &'a [mpsc::UnboundedSender<Command>],
    has_account: bool,
) -> &'a [mpsc::UnboundedSender<Command>] {
    match *command {
        Command::Demo(_) | Command::Show { .. } => &[],
        // Send this to every task, because all other clusters lose the focus.
        Command::Focus { cluster } => {
            let is_known = cluster < tasks.len() || has_account;
            if is_known { tasks } else { &[] }
        }
        Command::Refresh { cluster }
        | Command::ReadLock { cluster }
        | Command::Auto { cluster, .. }
        | Command::Run { cluster, .. }
        | Command::Resize { cluster, .. }
        | Command::Withdraw { cluster }
        | Command::WithdrawDetach { cluster, .. }
        | Command::Replace { cluster, .. }
        | Command::Series { cluster, .. }
        | Command::StopSeries { cluster }
        | Command::PutBack { cluster, .. }
        | Command::Range { cluster, .. }
        | Command::Inspect { cluster, .. }
        | Command::Configure { cluster, .. }
        | Command::ReportConfiguration { cluster, .. } => {
            tasks.get(cluster..=cluster).unwrap_or_default()
        }
    }
}
