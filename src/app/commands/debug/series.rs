//! The start of a series of reboots or commands. If the cluster cannot spare a droplet, a person at
//! a terminal is offered the clones that it lacks.

use std::collections::BTreeSet;

use crate::app::commands::scaling::scale::{self, CONFIRMED};
use crate::app::commands::{steps, text};
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::Failure;
use crate::app::program::session::Session;
use crate::control::next::{Overload, Purpose, RollingStep, Turn, turn};
use crate::control::scaling::{Change, Plan, after_addition};
use crate::control::worker::{Controller, Driver, DriverError, Evaluation};
use crate::model::cluster::{Advice, DropletId, Member, Observation, ToAdvice};
use crate::util::amount::plural;
use crate::util::text::capitalize;

/// Returns the overload that stops a series before its first step.
pub fn find_overload(
    batches: &[Vec<DropletId>],
    evaluation: &Evaluation,
    session: &Session,
) -> Option<Overload> {
    // The series waits for other operations, which may add droplets.
    let observation = &evaluation.observation;
    if observation.lock().is_some() || observation.members.iter().any(Member::is_unfinished) {
        return None;
    }

    let step =
        RollingStep { droplets: batches.first()?, purpose: Purpose::Work, previous_at: None };
    let situation = evaluation.situation(session.spec());
    match turn(step, &evaluation.decision, situation, session.policy()) {
        Turn::Stop(overload) => Some(overload),
        _ => None,
    }
}

/// Warns if taking a batch out of service would strain the rest, judging by the learned limit.
pub fn limit_warning(batches: &[Vec<DropletId>], evaluation: &Evaluation) -> Option<Advice> {
    let assessment = &evaluation.assessment;
    let warning = batches
        .iter()
        .find_map(|batch| assessment.limit_warning(batch, &evaluation.observation))?;
    Some(warning.to_advice())
}

/// The clones that a series needs before it starts.
pub struct Offer {
    reason: String,
    addition: Plan,
}

impl Offer {
    /// Returns an offer to add clones before the series. There is none without a person to ask, or if no
    /// clone is needed or can be added.
    pub async fn find(
        batches: &[Vec<DropletId>],
        yes: bool,
        evaluation: &Evaluation,
        controller: &mut Controller,
        session: &Session,
        console: Console,
    ) -> Option<Self> {
        if !scale::may_offer(yes, session, console) {
            return None;
        }

        let min = evaluation.policy.min.max(1);
        let missing = |batch: &Vec<DropletId>| below_minimum(batch, &evaluation.observation, min);
        let for_minimum = batches.iter().map(missing).max()?;
        let (reason, clones) = match find_overload(batches, evaluation, session) {
            Some(overload) => (
                session.command_flags.complete(overload.reason()),
                overload.clones.max(for_minimum),
            ),
            None if for_minimum > 0 => {
                (format!("fewer droplets than the minimum of {min} would serve"), for_minimum)
            }
            None => return None,
        };

        let counted = controller.count_other_droplets(evaluation).await;
        let mut addition = Change::Up(clones)
            .plan(&counted.observation, session.spec(), &counted.policy, CONFIRMED)
            .ok()?;
        scale::add_command_flags(&mut addition, session);
        if addition.limit.is_some() { None } else { Some(Self { reason, addition }) }
    }

    /// Returns the cluster on which the series would start.
    pub fn cluster_after(&self, observation: &Observation, session: &Session) -> Observation {
        after_addition(&self.addition, observation, session.spec())
    }

    /// Confirms the addition and the series with one question, so that nobody has to wait at the
    /// terminal while the clones start. `task` ends the question.
    pub fn confirm(&self, series_plan: &str, task: &str, console: Console) -> Result<(), Failure> {
        let print_line =
            |line: &str| console.print(&console.style.wrap(&safe(line, console.style)));
        let count = self.addition.droplet_count();
        let them = if count == 1 { "it" } else { "them" };

        print_line(&format!("{}.", capitalize(&self.reason)))?;
        console.print(&format!("\n{}", text::plan(&self.addition, console.style)))?;
        print_line(&format!("The series skips {them}, and does not remove {them} afterwards."))?;
        console.print(&format!("\n{series_plan}"))?;
        console.confirm(&format!("Add {} first, and then {task}?", plural(count, "clone")))
    }

    /// Adds the clones and runs the series, with no moment in which autoscaling could remove them.
    pub async fn run_before<T>(
        &self,
        driver: &mut Driver<'_>,
        series: impl AsyncFnOnce(&mut Driver<'_>) -> Result<T, DriverError>,
        session: &Session,
        console: Console,
    ) -> Result<T, DriverError> {
        let hold = driver.prepare_reservation().await?;
        if let Some(observation) = &driver.observation {
            steps::begin(&self.addition, observation, session.spec(), console);
        }

        let work = async {
            driver.add_clones(self.addition.droplet_count(), &mut Vec::new()).await?;
            Box::pin(series(driver)).await
        };
        hold.during(Box::pin(work)).await
    }
}

/// Returns how far below the minimum the cluster would be while this batch is out of service.
fn below_minimum(batch: &[DropletId], observation: &Observation, min: usize) -> usize {
    let leaving: BTreeSet<DropletId> = batch.iter().copied().collect();
    let staying = observation.serving().filter(|it| !leaving.contains(&it.droplet.id)).count();
    let is_any_serving = staying < observation.serving().count();
    if is_any_serving { min.saturating_sub(staying) } else { 0 }
}
