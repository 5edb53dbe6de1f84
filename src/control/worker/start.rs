//! Starts the worker: one task per cluster, which restarts after a crash, and one that forwards
//! commands to them.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::account::AccountTask;
use super::cluster_task::{ClusterTask, Inbox};
use super::{
    AccountSetup, AccountState, AppState, ClusterState, Command, DemoCommand, EventKind, event,
};
use crate::control::journal::JournalWriter;
use crate::control::scaling::{Nonces, OperationKind};
use crate::io::cloud::{Cloud, DynCloud};
use crate::io::hook::Hooks;
use crate::io::live::LiveSource;
use crate::model::cluster::ClusterSpec;
use crate::model::policy::{Policy, Refusal};

/// Commands that wait to be forwarded. The interface reports when there is no room.
const MAX_WAITING_COMMANDS: usize = 64;

/// How long a crashed task waits before it refreshes again.
const RESTART_DELAY: Duration = Duration::from_secs(10);

/// The settings of the worker.
pub struct Setup {
    /// The clusters, in the order of the configuration.
    pub clusters: Vec<ClusterSetup>,
    /// Lets the whole account be watched, too.
    pub account: Option<AccountSetup>,
    /// The cluster that is shown first, if any.
    pub focus: Option<usize>,
    /// Changes nothing.
    pub read_only: bool,
    /// Changes nothing, and shows what would be changed.
    pub dry_run: bool,
    pub is_demo: bool,
    /// Receives the commands for the simulated cloud.
    pub demo: Option<mpsc::Sender<DemoCommand>>,
    /// Gives each operation its random id.
    pub nonces: Nonces,
    /// Writes the journal, unless it is off.
    pub journal_writer: Option<Arc<JournalWriter>>,
    /// How much history is kept at first.
    pub range: Duration,
    /// The live samples for the fast path.
    pub live: Option<Arc<dyn LiveSource>>,
}

impl Setup {
    /// Returns the settings for these clusters, with an hour of history.
    pub fn new(clusters: Vec<ClusterSetup>, nonces: Nonces) -> Self {
        let range = Duration::from_secs(3600);
        let (read_only, dry_run, is_demo) = (false, false, false);
        Self {
            clusters,
            account: None,
            focus: Some(0),
            read_only,
            dry_run,
            is_demo,
            demo: None,
            nonces,
            journal_writer: None,
            range,
            live: None,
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

/// A running worker. It ends when this is dropped.
pub struct Handle {
    pub state: watch::Receiver<Arc<AppState>>,
    pub commands: mpsc::Sender<Command>,
    stop: DropGuard,
}

impl Handle {
    /// Ends the worker. A running operation releases its lock, so that it can be continued
    /// immediately. After `longest`, this no longer waits for it.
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

/// The resources that all tasks share.
pub(super) struct Shared {
    pub cloud: Arc<dyn DynCloud>,
    pub hooks: Arc<dyn Hooks>,
    pub state: watch::Sender<Arc<AppState>>,
    pub nonces: Nonces,
    pub journal_writer: Option<Arc<JournalWriter>>,
    pub live: Option<Arc<dyn LiveSource>>,
    /// The reason why nothing may be changed, if there is one.
    pub refusal: Option<Refusal>,
    /// Cancelled when the worker ends.
    pub stopped: CancellationToken,
}

impl Shared {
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

/// Starts the worker on the current runtime.
pub fn start(cloud: Arc<impl Cloud>, hooks: Arc<dyn Hooks>, setup: Setup) -> Handle {
    spawn_tasks(cloud, hooks, setup)
}

fn spawn_tasks(cloud: Arc<dyn DynCloud>, hooks: Arc<dyn Hooks>, setup: Setup) -> Handle {
    let (commands, received) = mpsc::channel(MAX_WAITING_COMMANDS);
    let stopped = CancellationToken::new();
    let stop = stopped.clone().drop_guard();
    let refusal = Refusal::from_flags(setup.read_only, setup.dry_run);
    let (publisher, state) = watch::channel(Arc::new(AppState {
        clusters: setup
            .clusters
            .iter()
            .map(|cluster| initial_state(&*cloud, &setup, cluster, refusal.as_ref()))
            .collect(),
        account: setup
            .account
            .as_ref()
            .map(|account| Arc::new(AccountState::new(account, setup.range))),
        usage: cloud.usage(),
        clock_offset: cloud.clock().offset(),
        read_only: setup.read_only,
        dry_run: setup.dry_run,
        demo: setup.is_demo,
        generation: 0,
    }));
    let account = setup.account.map(|account| {
        let (sender, commands) = mpsc::unbounded_channel();
        tokio::spawn(
            AccountTask::new(Arc::clone(&cloud), publisher.clone(), account, setup.focus)
                .run(commands),
        );
        sender
    });
    let Setup { nonces, journal_writer, live, .. } = setup;
    let shared = Shared {
        cloud,
        hooks,
        state: publisher,
        nonces,
        journal_writer,
        live,
        refusal,
        stopped: stopped.clone(),
    };
    let shared = Arc::new(shared);
    let start_task = |index: usize| {
        // Unlimited, because a confirmed command must not be lost.
        let (sender, commands) = mpsc::unbounded_channel();
        let policy = Arc::clone(&setup.clusters[index].policy);
        let inbox = Inbox {
            commands,
            policy,
            is_focused: Some(index) == setup.focus,
            inspected: None,
            queued: None,
            has_requested_release: false,
        };
        tokio::spawn(run_cluster(Arc::clone(&shared), index, inbox));
        sender
    };
    let tasks = (0..setup.clusters.len()).map(start_task).collect();
    tokio::spawn(forward(received, tasks, account, setup.demo, stopped));
    Handle { state, commands, stop }
}

fn initial_state(
    cloud: &dyn DynCloud,
    setup: &Setup,
    cluster: &ClusterSetup,
    refusal: Option<&Refusal>,
) -> ClusterState {
    let state =
        ClusterState::new(Arc::clone(&cluster.spec), Arc::clone(&cluster.policy), setup.range);
    let mut state = ClusterState { auto: cluster.auto && refusal.is_none(), ..state };
    if let Some(refusal) = refusal.filter(|_| cluster.auto) {
        event::record(
            &mut state,
            cloud.clock().now(),
            EventKind::AutoscalingRefused(refusal.clone()),
        );
    }
    state
}

/// Runs the task of a cluster, and restarts it after a crash or with a new configuration.
async fn run_cluster(shared: Arc<Shared>, index: usize, mut inbox: Inbox) {
    let mut delay = Duration::ZERO;
    loop {
        let task = ClusterTask::new(Arc::clone(&shared), index, &mut inbox, delay);
        let panic = match AssertUnwindSafe(task.run()).catch_unwind().await {
            Ok(None) => return,
            Ok(Some(ClusterSetup { spec, policy, .. })) => {
                inbox.policy = Arc::clone(&policy);
                shared.update(index, |cluster| (cluster.spec, cluster.policy) = (spec, policy));
                delay = Duration::ZERO;
                continue;
            }
            Err(panic) => panic,
        };
        let error = message(&*panic);
        let now = shared.cloud.clock().now();
        shared.update(index, |cluster| {
            event::record(cluster, now, EventKind::TaskCrashed(error.to_owned()));
            let release = cluster.awaited_snapshot().map(|_| OperationKind::DEPLOY);
            if let Some(kind) = inbox.queued.take().map(|operation| operation.kind()).or(release) {
                event::record(cluster, now, EventKind::OperationDropped(kind));
            }
            cluster.queued = None;
        });
        delay = RESTART_DELAY;
    }
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}

/// Forwards commands until the worker is stopped or all senders are gone. The tasks end with it.
async fn forward(
    mut commands: mpsc::Receiver<Command>,
    tasks: Vec<mpsc::UnboundedSender<Command>>,
    account: Option<mpsc::UnboundedSender<Command>>,
    demo: Option<mpsc::Sender<DemoCommand>>,
    stopped: CancellationToken,
) {
    loop {
        let command = tokio::select! {
            biased;
            () = stopped.cancelled() => return,
            command = commands.recv() => command,
        };
        let Some(command) = command else { return };
        if let Some(account) = &account {
            let _ = account.send(command.clone());
        }
        let receivers = match command {
            Command::Demo(command) => {
                if demo.as_ref().is_none_or(|demo| demo.try_send(command).is_err()) {
                    tracing::warn!(?command, "there is no simulated cloud to change");
                }
                continue;
            }
            Command::Show { .. } => continue,
            Command::Focus { cluster } if cluster < tasks.len() || account.is_some() => &tasks[..],
            Command::Refresh { cluster }
            | Command::Auto { cluster, .. }
            | Command::Run { cluster, .. }
            | Command::Focus { cluster }
            | Command::Range { cluster, .. }
            | Command::Inspect { cluster, .. }
            | Command::Configure { cluster, .. }
            | Command::ReportConfiguration { cluster, .. } => {
                tasks.get(cluster..=cluster).unwrap_or_default()
            }
        };
        for task in receivers {
            // A task only ends with this function.
            let _ = task.send(command.clone());
        }
    }
}
