//! `run --rolling`: runs a command on one batch of droplets after another, while they get no
//! requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt;

use super::operator::Operator;
use super::scale::{CONFIRMED, is_done, outcome};
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::control::next::{Goal, Purpose};
use crate::control::scaling::{Change, RollingTask};
use crate::control::worker::Driver;
use crate::io::ssh::{RemoteCommand, RemoteResult, Ssh, SshError};
use crate::model::cluster::{Droplet, DropletId};
use crate::model::policy::Refusal;

const INTERRUPTED: &str = "interrupted";

/// Runs the command on single droplets, and keeps the results.
struct Runner {
    ssh: Ssh,
    command: RemoteCommand,
    results: Mutex<BTreeMap<DropletId, RemoteResult>>,
}

impl Runner {
    /// Returns true if the command has succeeded.
    async fn run_on(self: Arc<Self>, droplet: Droplet) -> bool {
        // This result stays if the operation is cancelled while the command runs.
        self.results().insert(droplet.id, SshError::Interrupted.into());
        let result = self.ssh.run_until(&droplet, &self.command, std::future::pending()).await;
        let is_success = result.exit == Ok(0);
        self.results().insert(droplet.id, result);
        is_success
    }

    fn results(&self) -> MutexGuard<'_, BTreeMap<DropletId, RemoteResult>> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A command for some droplets.
pub struct RollingCommand<'a> {
    batches: Vec<RollingTask>,
    runner: Arc<Runner>,
    session: &'a Session,
    console: Console,
}

impl<'a> RollingCommand<'a> {
    /// Divides the droplets into batches. The base droplet comes last, because no snapshot can
    /// replace it.
    pub fn new(
        droplets: &[&Droplet],
        batch_size: usize,
        command: &RemoteCommand,
        session: &'a Session,
        console: Console,
    ) -> Self {
        let runner = Arc::new(Runner {
            ssh: session.config.ssh.clone(),
            command: command.clone(),
            results: Mutex::default(),
        });

        let ids: Vec<DropletId> = droplets.iter().rev().map(|droplet| droplet.id).collect();
        let mut batches = Vec::new();
        for batch in ids.chunks(batch_size) {
            let runner = Arc::clone(&runner);
            let run = move |droplet: Droplet| Arc::clone(&runner).run_on(droplet).boxed();
            batches.push(RollingTask { droplets: batch.to_vec(), run: Arc::new(run) });
        }
        Self { batches, runner, session, console }
    }

    /// Refuses if any batch could not leave the load balancer now.
    pub async fn check(&self) -> Result<(), Failure> {
        let mut observation = self.session.observer().read_with_health().await?;
        // Each batch waits for other operations, and lets interrupted ones be finished first. So
        // neither an unfinished operation nor a lock is a reason to refuse.
        if observation.unfinished().next().is_some() {
            return Ok(());
        }
        observation.locks.clear();

        let policy = self.session.policy().in_force(&observation);
        for batch in &self.batches {
            let change = Change::Roll(batch.clone());
            match change.plan(&observation, self.session.spec(), &policy, CONFIRMED) {
                Ok(_) => {}
                Err(refusal @ Refusal::NoneToSpare { .. }) if batch.droplets.len() > 1 => {
                    return Err(Failure::new(
                        Exit::Refused,
                        format!("{refusal}, or use a smaller --batch"),
                    ));
                }
                Err(refusal) => return Err(refusal.into()),
            }
        }
        Ok(())
    }

    /// Runs the batches until one fails. Droplets that are then outside the load balancer without a
    /// reason are put back.
    pub async fn run(&self) -> Result<(), Failure> {
        let mut operator =
            Operator::new(self.session.scaling_controller(), self.session, self.console)?;
        for batch in &self.batches {
            // Like a single reboot, a single droplet is the user's decision, and does not wait.
            if self.batches.len() > 1 || batch.droplets.len() > 1 {
                wait_for_turn(&mut operator, batch).await?;
            }
            if let Some(problem) = run_batch(&mut operator, batch).await? {
                let failure = Failure::new(operator.failure_code(), problem);
                operator.recover_once().await?;
                return Err(failure);
            }
        }
        Ok(())
    }

    /// Returns what the command did on a droplet, if it was started there.
    pub fn result(&self, id: DropletId) -> Option<RemoteResult> {
        self.runner.results().get(&id).cloned()
    }
}

async fn wait_for_turn(operator: &mut Operator<'_>, batch: &RollingTask) -> Result<(), Failure> {
    // Before the first batch, nothing is known and there is no lock to yield.
    let known = operator.observation();
    operator
        .drive(known.as_ref(), INTERRUPTED, async |driver| driver.yield_to_autoscaling().await)
        .await?;
    let wait = async |driver: &mut Driver<'_>| driver.wait_for_turn(&batch.droplets, Purpose::Work).await;
    operator.drive(None, INTERRUPTED, wait).await.map(drop)
}

/// Runs one batch. Returns the problem if it was interrupted or has failed.
async fn run_batch(
    operator: &mut Operator<'_>,
    batch: &RollingTask,
) -> Result<Option<String>, Failure> {
    let operations = operator.pursue(&Goal::Roll(batch.clone()), None, INTERRUPTED).await?;
    if operator.signals.was_received {
        return Ok(Some(INTERRUPTED.to_owned()));
    }
    if let Some(last) = operations.last()
        && !is_done(last)
        && !last.was_refused_at_start()
    {
        return Ok(Some(outcome(last).to_owned()));
    }
    Ok(None)
}
