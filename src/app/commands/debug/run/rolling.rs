//! `run --rolling`: runs a command on one batch of droplets after another, while they get no
//! requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;

use crate::app::commands::debug::busy::wait_for_autoscaling;
use crate::app::commands::debug::series::{Offer, find_overload, limit_warning};
use crate::app::commands::operator::Operator;
use crate::app::commands::scaling::scale::outcome;
use crate::app::commands::scaling::scale::{self, CONFIRMED};
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::screen::StepEnd;
use crate::app::program::session::Session;
use crate::control::scaling::{Change, RollingTask, ServerErrors};
use crate::control::worker::{
    Controller, Driver, DriverError, Evaluation, TemporaryClone, series_duration,
};
use crate::io::ssh::{RemoteCommand, RemoteResult, Ssh, SshError};
use crate::model::cluster::{
    Advice, Droplet, DropletId, Observation, ToAdvice, advise, format_duration,
};
use crate::model::policy::{Refusal, RemainingLoad};
use crate::util::amount::plural;

const INTERRUPTED: &str = "interrupted";
const HOW_TO_GO_ON: &str =
    "If the errors have another cause, run the command again, and choose the rest with --on";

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

/// A command that runs on one batch of droplets at a time, outside the load balancer.
pub struct RollingCommand<'a> {
    batches: Vec<RollingTask>,
    runner: Arc<Runner>,
    /// The clones to add first, if they were accepted.
    offer: Option<Offer>,
    pub temporary_clone: Option<TemporaryClone>,
    /// What the responses have shown after the last batch.
    pub server_errors: ServerErrors,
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
        Self {
            batches,
            runner,
            offer: None,
            temporary_clone: None,
            server_errors: ServerErrors::default(),
            session,
            console,
        }
    }

    /// Refuses if the cluster cannot spare the batches, unless a person lets clones be added first.
    pub async fn check(
        &mut self,
        yes: bool,
        evaluation: &Evaluation,
        controller: &mut Controller,
    ) -> Result<(), Failure> {
        let Self { session, console, .. } = *self;
        let batches: Vec<_> = self.batches.iter().map(|batch| batch.droplets.clone()).collect();
        let count: usize = batches.iter().map(Vec::len).sum();
        let is_series = count > 1;
        let time = series_duration(batches.len(), &evaluation.observation, session.spec());
        let time = format!("The series takes about {}, plus the command", format_duration(time));
        // A person who names a single droplet is offered no clone.
        if (is_series || yes)
            && let Some(offer) =
                Offer::find(&batches, yes, evaluation, controller, session, console).await
        {
            self.check_plans(&offer.cluster_after(&evaluation.observation, session))?;
            if offer.is_temporary {
                for warning in offer.warnings() {
                    self.warn(warning);
                }
                console.note(&time);
            } else {
                let task = format!("run the command on {}", plural(count, "droplet"));
                offer.confirm(&format!("{time}\n"), &task, console)?;
            }
            self.offer = Some(offer);
            return Ok(());
        }

        self.check_plans(&evaluation.observation)?;
        if is_series && let Some(overload) = find_overload(&batches, evaluation, session) {
            if !session.dry_run {
                return Err(Failure::new(Exit::Failed, &overload));
            }
            self.warn(advise!("the series would stop at once: {}", overload));
        } else if let Some(warning) = limit_warning(&batches, evaluation) {
            self.warn(&warning);
        } else if let Some(warning) = load_warning(&batches, evaluation) {
            self.warn(&warning);
        }
        if is_series {
            console.note(&time);
        }
        Ok(())
    }

    fn warn(&self, text: impl Into<Advice>) {
        self.console.warn(&safe(&self.session.command_flags.complete(text), self.console.style));
    }

    /// Refuses if any batch could not leave the load balancer.
    fn check_plans(&self, observation: &Observation) -> Result<(), Failure> {
        // Each batch lets interrupted operations be finished first, so they are no reason to refuse.
        if observation.unfinished().chain(observation.on_their_way()).next().is_some() {
            return Ok(());
        }

        let policy = self.session.policy().in_force(observation);
        for batch in &self.batches {
            let change = Change::Roll(batch.clone());
            match change.plan(observation, self.session.spec(), &policy, CONFIRMED) {
                Ok(_) => {}
                Err(refusal @ Refusal::NoneToSpare { .. }) if batch.droplets.len() > 1 => {
                    return Err(Failure::new(
                        Exit::Refused,
                        advise!("{}, or use a smaller --batch", refusal),
                    ));
                }
                Err(refusal) => return Err(refusal.into()),
            }
        }
        Ok(())
    }

    /// Runs the batches until one fails. Droplets that are then outside the load balancer without a
    /// reason are put back.
    pub async fn run(&mut self, mut controller: Controller) -> Result<(), Failure> {
        // Only the warnings of the plan have needed further metrics.
        controller.show(&[], Duration::ZERO);
        let mut operator = Operator::new(controller, self.session, self.console)?;
        let roll = async |driver: &mut Driver<'_>| {
            // The output of the command follows, so the step of an addition ends here.
            self.console.close_board(StepEnd::Done);
            match driver.roll_batches(&self.batches).await {
                Ok(()) => Ok(None),
                Err(DriverError::Interrupted) => Ok(Some(match &driver.last_end {
                    Some(end) if end.has_failed_check() => outcome(&end.state).to_advice(),
                    _ => INTERRUPTED.into(),
                })),
                Err(DriverError::StepFailed(outcome)) => Ok(Some(outcome.text())),
                Err(DriverError::ErrorsRose(message)) if self.has_droplets_left() => {
                    Err(DriverError::ErrorsRose(message.and(HOW_TO_GO_ON)))
                }
                Err(error) => Err(error),
            }
        };
        let mut temporary = None;
        let work = async |driver: &mut Driver<'_>| match &self.offer {
            Some(offer) => {
                let Self { session, console, .. } = *self;
                offer
                    .run_before(driver, roll, Option::is_none, &mut temporary, session, console)
                    .await
            }
            None => roll(driver).await,
        };

        let end = operator.drive(None, INTERRUPTED, work).await;
        self.temporary_clone = temporary;
        self.server_errors = operator.server_errors.clone();
        let Some(problem) = end? else { return Ok(()) };
        let failure = Failure::new(operator.failure_code(), problem);
        operator.recover_once().await?;
        Err(failure)
    }

    fn has_droplets_left(&self) -> bool {
        let mut droplets = self.batches.iter().flat_map(|batch| &batch.droplets);
        droplets.any(|id| self.result(*id).is_none())
    }

    /// Returns what the command did on a droplet, if it was started there.
    pub fn result(&self, id: DropletId) -> Option<RemoteResult> {
        self.runner.results().get(&id).cloned()
    }
}

/// Returns the cluster on which a rolling command starts.
pub async fn wait_for_start(
    controller: &mut Controller,
    session: &Session,
    console: Console,
) -> Result<Evaluation, Failure> {
    scale::read_for_warnings(controller);
    let evaluation = controller.evaluate().await?;
    // In a cluster, `run` asks no question.
    let is_confirmed = true;
    wait_for_autoscaling(evaluation, is_confirmed, controller, session, console).await
}

/// Returns the warning about the batch that leaves the others the most work.
fn load_warning(batches: &[Vec<DropletId>], evaluation: &Evaluation) -> Option<Advice> {
    let Evaluation { observation, policy, .. } = evaluation;
    let loads = batches.iter().filter_map(|it| RemainingLoad::without(it, observation, policy));
    let highest = loads.max_by(|left, right| left.after_percent.total_cmp(&right.after_percent))?;
    Some(highest.warning()?.to_advice())
}
