//! Lets `reboot`, `run --rolling` and `replace` wait for autoscaling before they plan, so that what
//! a person confirms is the plan that runs.
//!
//! A new clone can get the name of a deleted one within seconds. Callers therefore choose their
//! droplets before the wait, and only use their IDs afterwards.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::app::commands::operator::driver_failure;
use crate::app::commands::scaling::scale;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::signals::Signals;
use crate::control::worker::{Controller, Driver, DriverError, Evaluation, LONGEST_WAIT};
use crate::model::cluster::{Advice, Droplet, Observation, format_duration};
use crate::model::policy::Refusal;

const INTERRUPTED: &str = "interrupted, so nothing was changed";

/// Returns the cluster once autoscaling has finished, and refuses if anybody else has the lock. A
/// command that will change nothing does not wait, and gets the cluster as autoscaling is expected to
/// leave it.
pub async fn wait_for_autoscaling(
    evaluation: Evaluation,
    is_confirmed: bool,
    controller: &mut Controller,
    session: &Session,
    console: Console,
) -> Result<Evaluation, Failure> {
    let situation = evaluation.situation(session.spec());
    if !situation.is_autoscaling_busy() {
        return require_unlocked(evaluation);
    }

    if session.dry_run {
        let longest = format_duration(LONGEST_WAIT);
        console.note(&format!(
            "Autoscaling is busy. The command would wait for at most {longest}, and plan again"
        ));
    }
    if session.dry_run || session.config.read_only || !(is_confirmed || console.can_ask) {
        let observation = Arc::new(situation.after_operation());
        return Ok(Evaluation { observation, ..evaluation });
    }

    let flags = &session.command_flags;
    let say = |text: &Advice| console.status(&safe(&flags.complete(text), console.style));
    let mut driver = Driver::new(controller, &say, Arc::new(|_| {}), CancellationToken::new());
    let mut signals = Signals::listen()?;
    let end = tokio::select! {
        biased;
        () = signals.receive() => Err(DriverError::Stopped),
        end = Box::pin(driver.evaluate_after_autoscaling()) => end,
    };
    let evaluation =
        end.map_err(|error| driver_failure(error, INTERRUPTED.into(), Exit::Failed))?;
    // A question may follow.
    signals.stop_listening()?;
    require_unlocked(evaluation)
}

fn require_unlocked(evaluation: Evaluation) -> Result<Evaluation, Failure> {
    let observation = &evaluation.observation;
    match observation.lock() {
        Some(lock) => Err(scale::refuse(Refusal::of_lock(lock, observation.at), &evaluation)),
        None => Ok(evaluation),
    }
}

/// Refuses if a droplet that was chosen before the wait is gone.
pub fn require_present(droplet: &Droplet, observation: &Observation) -> Result<(), Failure> {
    match observation.member(droplet.id) {
        Some(_) => Ok(()),
        None => Err(Failure::new(Exit::Refused, describe_gone(droplet))),
    }
}

pub fn describe_gone(droplet: &Droplet) -> String {
    format!("{} (id {}) was removed meanwhile", droplet.name, droplet.id)
}
