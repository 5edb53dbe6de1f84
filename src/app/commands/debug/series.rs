//! The start of a series of reboots or commands. If the cluster cannot spare a droplet, a person at
//! a terminal is offered the clones that it lacks.
//!
//! A cluster whose base droplet is retired often has one clone that serves alone, and could never run a
//! series from a script. There, `--yes` accepts one temporary clone.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::app::commands::scaling::scale::{self, CONFIRMED};
use crate::app::commands::{steps, text};
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::Failure;
use crate::app::program::screen::StepEnd;
use crate::app::program::session::Session;
use crate::control::next::{Overload, Purpose, RollingStep, Turn, turn};
use crate::control::scaling::{Change, Plan, after_addition};
use crate::control::worker::{Controller, Driver, DriverError, Evaluation, TemporaryClone};
use crate::model::cluster::{Advice, DropletId, Member, Observation, ToAdvice, advise};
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

/// Returns true if `--yes` lets these batches add a temporary clone.
pub fn needs_temporary_clone(batches: &[Vec<DropletId>], evaluation: &Evaluation) -> bool {
    let observation = &evaluation.observation;
    observation.load_balancer.is_some()
        && observation.retired_base().is_some()
        && clones_for_minimum(batches, evaluation) == 1
}

/// Returns the field `temporary_clone` of a result in JSON.
pub fn temporary_clone_document(clone: &TemporaryClone) -> Value {
    json!({ "id": clone.id, "name": clone.name, "removed": clone.is_removed() })
}

/// The clones that a series needs before it starts.
pub struct Offer {
    reason: String,
    addition: Plan,
    /// Whether `--yes` has accepted one clone that is removed afterwards. Otherwise a person is asked.
    pub is_temporary: bool,
}

impl Offer {
    /// Returns an offer to add clones before the series. Returns `None` if the offer cannot be
    /// confirmed, if the series needs no clone, or if none can be added.
    pub async fn find(
        batches: &[Vec<DropletId>],
        yes: bool,
        evaluation: &Evaluation,
        controller: &mut Controller,
        session: &Session,
        console: Console,
    ) -> Option<Self> {
        let is_temporary = yes && needs_temporary_clone(batches, evaluation);
        if !is_temporary && !scale::may_offer(yes, session, console) {
            return None;
        }

        let min = evaluation.policy.min.max(1);
        let for_minimum = clones_for_minimum(batches, evaluation);
        let (reason, clones) = match find_overload(batches, evaluation, session) {
            Some(overload) if !is_temporary => (
                session.command_flags.complete(overload.reason()),
                overload.clones.max(for_minimum),
            ),
            _ if for_minimum > 0 => {
                (format!("fewer droplets than the minimum of {min} would serve"), for_minimum)
            }
            _ => return None,
        };

        let counted = controller.count_other_droplets(evaluation).await;
        let addition = Change::Up(clones).plan(
            &counted.observation,
            session.spec(),
            &counted.policy,
            CONFIRMED,
        );
        match addition {
            Ok(mut addition) if addition.limit.is_none() => {
                // The warnings of a temporary clone get their flags with those of the series.
                if !is_temporary {
                    scale::add_command_flags(&mut addition, session);
                }
                Some(Self { reason, addition, is_temporary })
            }
            Err(refusal) if is_temporary => {
                let why = refusal.explain(&counted.observation);
                let text = advise!("no temporary clone can be added: {}", why);
                console.warn(&safe(&session.command_flags.complete(text), console.style));
                None
            }
            _ => None,
        }
    }

    /// Returns what a plan has to say about a temporary clone.
    pub fn warnings(&self) -> Vec<Advice> {
        let names = self.addition.new_names().join(", ");
        let mut warnings = vec![Advice::from(format!(
            "{}, so the temporary clone {names} is added first, and removed after a success",
            self.reason
        ))];
        warnings.extend(self.addition.warnings.texts());
        warnings
    }

    /// Adds a temporary clone to the plan of its series.
    pub fn precede(&self, series: &mut Plan) {
        series.warnings.extend(self.warnings());
        series.requests = [&self.addition.requests[..], &series.requests].concat();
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

    /// Adds the clones and runs the series, with no moment in which autoscaling could remove them. A
    /// temporary clone is stored in `temporary`, and is removed if the result of the series `is_success`.
    pub async fn run_before<T>(
        &self,
        driver: &mut Driver<'_>,
        series: impl AsyncFnOnce(&mut Driver<'_>) -> Result<T, DriverError>,
        is_success: fn(&T) -> bool,
        temporary: &mut Option<TemporaryClone>,
        session: &Session,
        console: Console,
    ) -> Result<T, DriverError> {
        let hold = driver.prepare_reservation().await?;
        let known = driver.observation.clone();
        let spec = session.spec();
        let begin = |plan: &Plan| {
            if let Some(observation) = &known {
                steps::begin(plan, observation, spec, console);
            }
        };
        begin(&self.addition);

        let work = async {
            if self.is_temporary {
                driver.add_temporary_clone(temporary).await?;
            } else {
                driver.add_clones(self.addition.droplet_count(), &mut Vec::new()).await?;
            }
            let result = Box::pin(series(driver)).await?;
            if is_success(&result)
                && let Some(clone) = temporary
            {
                console.close_board(StepEnd::Done);
                driver.remove_temporary_clone(clone, &begin).await;
                let end = if clone.is_removed() { StepEnd::Done } else { StepEnd::Incomplete };
                console.close_board(end);
            }
            Ok(result)
        };
        hold.during(Box::pin(work)).await
    }
}

/// Returns how many more droplets have to serve, so that each batch can be taken out.
fn clones_for_minimum(batches: &[Vec<DropletId>], evaluation: &Evaluation) -> usize {
    let min = evaluation.policy.min.max(1);
    let missing = batches.iter().map(|batch| below_minimum(batch, &evaluation.observation, min));
    missing.max().unwrap_or(0)
}

/// Returns how far below the minimum the cluster would be while this batch is out of service.
fn below_minimum(batch: &[DropletId], observation: &Observation, min: usize) -> usize {
    let leaving: BTreeSet<DropletId> = batch.iter().copied().collect();
    let staying = observation.serving().filter(|it| !leaving.contains(&it.droplet.id)).count();
    let is_any_serving = staying < observation.serving().count();
    if is_any_serving { min.saturating_sub(staying) } else { 0 }
}
