//! `run --rolling`: prints the plan and the progress of a command that runs on one batch of droplets
//! after another.

use std::time::Duration;

use crate::app::commands::debug::busy::wait_for_autoscaling;
use crate::app::commands::debug::series::{SeriesSteps, confirm_offer, find_offer, plan_input};
use crate::app::commands::operator::Operator;
use crate::app::commands::scaling::scale;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::signals::abandoned;
use crate::control::scaling::ServerErrors;
use crate::control::worker::series::{Offer, RollingSeries, SeriesRefusal};
use crate::control::worker::{Controller, Driver, Evaluation};
use crate::model::cluster::{Advice, advise, format_duration};
use crate::util::amount::plural;

pub struct RollingCommand<'a> {
    pub series: RollingSeries,
    /// What the responses have shown after the last batch.
    pub server_errors: ServerErrors,
    /// The clones to add first, if they were accepted.
    offer: Option<Offer>,
    evaluation: &'a Evaluation,
    session: &'a Session,
    console: Console,
}

impl<'a> RollingCommand<'a> {
    pub fn new(
        series: RollingSeries,
        evaluation: &'a Evaluation,
        session: &'a Session,
        console: Console,
    ) -> Self {
        let server_errors = ServerErrors::default();
        Self { series, server_errors, offer: None, evaluation, session, console }
    }

    /// Refuses if the cluster cannot spare the batches, unless a person lets clones be added first.
    pub async fn check(&mut self, yes: bool, controller: &mut Controller) -> Result<(), Failure> {
        let Self { evaluation, session, console, .. } = *self;
        let count = self.series.waiting.len();
        // A person who names a single droplet is offered no clone.
        if count > 1 || yes {
            self.offer =
                find_offer(&self.series, yes, evaluation, controller, session, console).await;
        }

        let plan = match self.series.plan(self.offer.as_ref(), plan_input(evaluation, session)) {
            Ok(plan) => plan,
            Err(SeriesRefusal::Step(refusal)) => return Err(refusal.into()),
            Err(other) => {
                return Err(Failure::new(Exit::Refused, other.explain(&evaluation.observation)));
            }
        };
        let time = format_duration(plan.duration);
        let mut lines = plan.remarks(&self.series.work);
        if count > 1 || self.offer.is_some() {
            lines.push(format!("The series takes about {time}, plus the command"));
        }
        let outline = lines.join("\n");

        match (&self.offer, plan.overload, plan.load_warning) {
            (Some(offer), ..) if !offer.is_temporary() => {
                let task = format!("run the command on {}", plural(count, "droplet"));
                return confirm_offer(offer, &format!("{outline}\n"), &task, session, console);
            }
            (Some(offer), ..) => offer.warnings().into_iter().for_each(|text| self.warn(text)),
            (None, Some(overload), _) if session.dry_run => {
                self.warn(advise!("the series would stop at once: {}", overload));
            }
            (None, Some(overload), _) => return Err(Failure::new(Exit::Failed, &overload)),
            (None, None, Some(warning)) => self.warn(warning),
            (None, None, None) => {}
        }
        if count > 0 {
            console.note(&outline);
        }
        Ok(())
    }

    /// Says how to go on with the droplets that are left, if there are any.
    pub fn advise_on_rest(&self) -> Option<Advice> {
        self.series.advise_on_rest(&self.evaluation.observation)
    }

    fn warn(&self, text: Advice) {
        self.console.warn(&safe(&self.session.command_flags.complete(text), self.console.style));
    }

    /// Runs the batches until one fails. Droplets that are then outside the load balancer without a
    /// reason are put back.
    pub async fn run(&mut self, mut controller: Controller) -> Result<(), Failure> {
        let Self { evaluation, session, console, .. } = *self;
        // Only the warnings of the plan have needed further metrics.
        controller.show(&[], Duration::ZERO);
        let mut operator = Operator::new(controller, session, console)?;
        let steps =
            SeriesSteps { offer: self.offer.as_ref(), reboots: None, evaluation, session, console };

        let series = &mut self.series;
        let work = async |driver: &mut Driver<'_>| match steps.run(series, driver).await {
            Ok(()) => Ok(None),
            Err(error) => {
                let problem = series.describe_failed_command(&error, driver.last_end.as_ref());
                problem.map(Some).ok_or(error)
            }
        };
        let end = operator.drive(None, "interrupted", work).await;
        self.server_errors = operator.server_errors.clone();
        let Some(problem) = end? else { return Ok(()) };

        let failure = Failure::new(operator.failure_code(), problem);
        let known = operator.observation();
        let put_back = async |driver: &mut Driver<'_>| driver.put_back_after_command().await;
        operator.drive(known.as_ref(), abandoned(), put_back).await?;
        Err(failure)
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
