//! `run --rolling`: runs a command on one batch of droplets after another, while they get no requests.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::time::Instant;

use super::scale::{CONFIRMED, Operator, exit_code, outcome};
use crate::cluster::{Droplet, DropletId};
use crate::observe::health::OUTAGE_PATIENCE;
use crate::policy::Refusal;
use crate::program::console::{Console, safe};
use crate::program::exit::{Exit, Failure};
use crate::program::session::Session;
use crate::scaling::{Change, Operation, RollingTask, has_unfinished};
use crate::ssh::{RemoteCommand, RemoteResult, SshError};

type Results = Arc<Mutex<std::collections::BTreeMap<DropletId, RemoteResult>>>;

/// A command for some droplets.
pub struct RollingCommand<'a> {
    batches: Vec<RollingTask>,
    results: Results,
    session: &'a Session,
    console: Console,
}

impl<'a> RollingCommand<'a> {
    /// Divides the droplets into batches. The base droplet comes last, because no snapshot can replace it.
    pub fn new(
        droplets: &[&Droplet],
        batch: usize,
        command: &RemoteCommand,
        session: &'a Session,
        console: Console,
    ) -> Self {
        let results = Results::default();
        let shared = (session.config.ssh.clone(), command.clone(), Arc::clone(&results));
        let run = move |droplet: Droplet| {
            let (ssh, command, results) = shared.clone();
            futures::FutureExt::boxed(async move {
                let store = |result| results.lock().unwrap_or_else(PoisonError::into_inner).insert(droplet.id, result);
                store(SshError::Interrupted.into());
                let result = ssh.run_until(&droplet, &command, std::future::pending()).await;
                let is_success = result.exit == Ok(0);
                store(result);
                is_success
            })
        };
        let ids: Vec<DropletId> = droplets.iter().rev().map(|droplet| droplet.id).collect();
        let batches =
            ids.chunks(batch).map(|ids| RollingTask { droplets: ids.to_vec(), run: Arc::new(run.clone()) }).collect();
        Self { batches, results, session, console }
    }

    /// Refuses if any batch could not leave the load balancer now.
    pub async fn check(&self) -> Result<(), Failure> {
        let mut observation = self.session.observer().read_with_health().await?;
        // Each batch waits for other operations, and lets interrupted ones be finished first.
        if observation.unfinished().next().is_some() {
            return Ok(());
        }
        observation.locks.clear();
        let policy = self.session.policy().in_force(&observation);
        for batch in &self.batches {
            Change::Roll(batch.clone()).plan(&observation, self.session.spec(), &policy, CONFIRMED)?;
        }
        Ok(())
    }

    /// Runs the batches until one fails. What is still outside then without a reason is put back.
    pub async fn run(&self) -> Result<(), Failure> {
        let mut operator = Operator::new(self.session.scaling_controller(), self.session, self.console)?;
        for batch in &self.batches {
            if let Err(failure) = self.run_batch(batch.clone(), &mut operator).await {
                let recovery = operator.run(Operation::requested(Change::Recover)).await?;
                if !recovery.was_refused_at_start() {
                    self.say(outcome(&recovery));
                }
                return Err(failure);
            }
        }
        Ok(())
    }

    async fn run_batch(&self, mut batch: RollingTask, operator: &mut Operator<'_>) -> Result<(), Failure> {
        let (mut observer, interrupted) = (self.session.observer(), || Failure::new(Exit::Failed, "interrupted"));
        let mut read_at = Instant::now();
        loop {
            let observation = match observer.read_with_health().await {
                Err(error) if error.is_transient() && read_at.elapsed() < OUTAGE_PATIENCE => {
                    self.say(&format!("{}. Retrying", error.explain()));
                    operator.wait().await.then_some(()).ok_or_else(interrupted)?;
                    continue;
                }
                read => read?,
            };
            // Scaling may have removed some.
            batch.droplets.retain(|id| observation.member(*id).is_some());
            if batch.droplets.is_empty() {
                return Ok(());
            } else if let Some(lock) = observation.lock() {
                self.say(&format!("Waiting: {}", Refusal::in_flight(lock, observation.at)));
            } else {
                let change = if has_unfinished(&observation) { Change::Recover } else { Change::Roll(batch.clone()) };
                let policy = self.session.policy().in_force(&observation);
                self.say(&change.plan(&observation, self.session.spec(), &policy, CONFIRMED)?.text);
                let state = operator.run(Operation::requested(change.clone())).await?;
                if operator.signals.was_received {
                    return Err(interrupted());
                } else if exit_code(&state) != Exit::Done && !state.was_refused_at_start() {
                    return Err(Failure::new(Exit::Failed, outcome(&state)));
                }
                self.say(outcome(&state));
                if exit_code(&state) == Exit::Done && change != Change::Recover {
                    return Ok(());
                }
            }
            operator.wait().await.then_some(()).ok_or_else(interrupted)?;
            read_at = Instant::now();
        }
    }

    fn say(&self, text: &str) {
        self.console.note(&safe(&self.session.command_flags.complete(text), self.console.style));
    }

    /// Returns what the command did on a droplet, if it was started there.
    pub fn result(&self, id: DropletId) -> Option<RemoteResult> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner).get(&id).cloned()
    }
}
