//! Runs the user's command on droplets, and collects the result from each.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::stream::{self, StreamExt};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::SeriesDroplet;
use crate::control::scaling::RollingTask;
use crate::io::ssh::{RemoteCommand, RemoteResult, RemoteShell, SshError};
use crate::model::cluster::{Droplet, DropletId, short_list};
use crate::util::text::escape;

/// How many commands run at once. Each needs a few file descriptors, and macOS allows a process
/// only 256 by default.
const PARALLEL_COMMANDS: usize = 50;

/// How often a progress message lists the droplets on which the command has not finished.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// What a command did on one droplet.
#[derive(Debug, Clone)]
pub(crate) struct DropletResult {
    pub droplet: SeriesDroplet,
    pub result: RemoteResult,
}

/// The command's results on each droplet. They are shared with the running step, so they survive if
/// that step is cancelled.
#[derive(Debug, Clone, Default)]
pub(super) struct SharedResults(Arc<Mutex<BTreeMap<DropletId, RemoteResult>>>);

impl SharedResults {
    pub fn get(&self, id: DropletId) -> Option<RemoteResult> {
        self.lock().get(&id).cloned()
    }

    /// Returns the task that runs a command on these droplets, and keeps the results here.
    pub fn task(
        &self,
        droplets: Vec<DropletId>,
        command: RemoteCommand,
        shell: Arc<dyn RemoteShell>,
    ) -> RollingTask {
        let results = self.clone();
        let run = move |droplet: Droplet| {
            results.clone().run_on(droplet, command.clone(), Arc::clone(&shell)).boxed()
        };
        RollingTask { droplets, run: Arc::new(run) }
    }

    /// Returns true if the command has succeeded.
    async fn run_on(
        self,
        droplet: Droplet,
        command: RemoteCommand,
        shell: Arc<dyn RemoteShell>,
    ) -> bool {
        // Store "interrupted" first, so that it remains the result if the operation is cancelled
        // while the command runs.
        self.lock().insert(droplet.id, SshError::Interrupted.into());
        let result = shell.run(&droplet, &command, pending().boxed()).await;
        let is_success = result.exit == Ok(0);
        self.lock().insert(droplet.id, result);
        is_success
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<DropletId, RemoteResult>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs a command on all droplets at once. Returns a result for each of them, also after a stop.
pub(crate) async fn run_on_all(
    shell: &dyn RemoteShell,
    droplets: &[&Droplet],
    command: &RemoteCommand,
    stop: &CancellationToken,
    show_progress: &(dyn Fn(&str) + Sync),
) -> Vec<DropletResult> {
    let mut commands = Vec::new();
    for &droplet in droplets {
        let run = shell.run(droplet, command, stop.cancelled().boxed());
        commands.push(async move { (droplet.id, run.await) }.boxed());
    }
    let mut running = stream::iter(commands).buffer_unordered(PARALLEL_COMMANDS);

    let mut results = BTreeMap::new();
    while results.len() < droplets.len() {
        tokio::select! {
            biased;
            result = running.next() => results.extend(result),
            () = sleep(PROGRESS_INTERVAL) => {
                let mut pending = droplets.to_vec();
                pending.retain(|droplet| !results.contains_key(&droplet.id));
                let names = short_list(&pending, |droplet| escape(&droplet.name));
                show_progress(&format!("Waiting for {names}"));
            }
        }
    }

    let mut in_order = Vec::new();
    for &droplet in droplets {
        let result = results.remove(&droplet.id).unwrap_or_else(|| SshError::Interrupted.into());
        in_order.push(DropletResult { droplet: droplet.into(), result });
    }
    in_order
}

/// Returns the droplets on which an SSH login fails. A series checks this first, so that it does
/// not take them out of service for nothing.
pub(crate) async fn find_unreachable(
    shell: &dyn RemoteShell,
    droplets: &[&Droplet],
    limit: Duration,
    stop: &CancellationToken,
    show_progress: &(dyn Fn(&str) + Sync),
) -> Vec<DropletResult> {
    let login = RemoteCommand { line: "true".to_owned(), input: Arc::default(), limit };
    let mut results = run_on_all(shell, droplets, &login, stop, show_progress).await;
    results.retain(|run| run.result.exit != Ok(0));
    results
}
