//! `run --rolling`: runs a command on one batch of droplets after another, while they get no
//! requests.

use std::sync::{Arc, Mutex, PoisonError};

use super::operator::Operator;
use super::scale::{CONFIRMED, exit_code, outcome};
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::control::next::Goal;
use crate::control::scaling::{Change, RollingTask};
use crate::control::worker::Driver;
use crate::io::ssh::{RemoteCommand, RemoteResult, SshError};
use crate::model::cluster::{Droplet, DropletId};
use crate::model::policy::Refusal;

const INTERRUPTED: &str = "interrupted";

type Results = Arc<Mutex<std::collections::BTreeMap<DropletId, RemoteResult>>>;

/// A command for some droplets.
pub struct RollingCommand<'a> {
    batches: Vec<RollingTask>,
    results: Results,
    session: &'a Session,
    console: Console,
}

impl<'a> RollingCommand<'a> {
    /// Divides the droplets into batches. The base droplet comes last, because no snapshot can
    /// replace it.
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
                let store = |result| {
                    results
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .insert(droplet.id, result)
                };
                store(SshError::Interrupted.into());
                let result = ssh.run_until(&droplet, &command, std::future::pending()).await;
                let is_success = result.exit == Ok(0);
                store(result);
                is_success
            })
        };
        let ids: Vec<DropletId> = droplets.iter().rev().map(|droplet| droplet.id).collect();
        let batches = ids
            .chunks(batch)
            .map(|ids| RollingTask { droplets: ids.to_vec(), run: Arc::new(run.clone()) })
            .collect();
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
            match Change::Roll(batch.clone()).plan(
                &observation,
                self.session.spec(),
                &policy,
                CONFIRMED,
            ) {
                Err(refusal @ Refusal::NoneToSpare { .. }) if batch.droplets.len() > 1 => {
                    return Err(Failure::new(
                        Exit::Refused,
                        format!("{refusal}, or use a smaller --batch"),
                    ));
                }
                plan => drop(plan?),
            }
        }
        Ok(())
    }

    /// Runs the batches until one fails. What is still outside then without a reason is put back.
    pub async fn run(&self) -> Result<(), Failure> {
        let mut operator =
            Operator::new(self.session.scaling_controller(), self.session, self.console)?;
        for batch in &self.batches {
            // Like a single reboot, a single droplet is the user's decision.
            if self.batches.len() > 1 || batch.droplets.len() > 1 {
                wait_for_turn(&mut operator, batch).await?;
            }
            let failure =
                match operator.pursue(&Goal::Roll(batch.clone()), None, INTERRUPTED).await?.pop() {
                    _ if operator.signals.was_received => INTERRUPTED.to_owned(),
                    Some(last)
                        if exit_code(&last) != Exit::Done && !last.was_refused_at_start() =>
                    {
                        outcome(&last).to_owned()
                    }
                    _ => continue,
                };
            operator.recover_once().await?;
            return Err(Failure::new(Exit::Failed, failure));
        }
        Ok(())
    }

    /// Returns what the command did on a droplet, if it was started there.
    pub fn result(&self, id: DropletId) -> Option<RemoteResult> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner).get(&id).cloned()
    }
}

async fn wait_for_turn(operator: &mut Operator<'_>, batch: &RollingTask) -> Result<(), Failure> {
    // Before the first batch, nothing is known and there is no lock to yield.
    let known = operator.observation();
    operator
        .drive(known.as_ref(), INTERRUPTED, async |driver| driver.yield_to_autoscaling().await)
        .await?;
    let wait = async |driver: &mut Driver<'_>| driver.wait_for_turn(&batch.droplets).await;
    operator.drive(None, INTERRUPTED, wait).await.map(drop)
}
