//! `pause` and `resume`: stop and restart autoscaling on every machine, with a tag on the base
//! droplet.

use std::time::Duration;

use clap::Args;
use serde_json::json;

use super::scale::CONFIRMED;
use crate::app::commands::find::note_meaning;
use crate::app::commands::operator::Operator;
use crate::app::commands::text;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json::planned;
use crate::app::program::options::duration_within;
use crate::app::program::session::Session;
use crate::config::{TimeUse, When};
use crate::control::scaling::{Change, Operation};
use crate::io::cloud::{ApiRequest, Cloud};
use crate::model::cluster::{Observation, Pause, elapsed, format_duration};
use crate::model::policy::Refusal;

#[derive(Debug, Clone, Args)]
pub struct PauseArgs {
    /// How long to pause, such as 2h, or until when, such as 18:00. At most 30d
    #[arg(value_parser = parse_pause_time)]
    pub time: When,
}

pub fn parse_pause_time(text: &str) -> Result<When, String> {
    let when = When::parse(text, TimeUse::Pause)?;
    let Some(time) = when.duration() else { return Ok(when) };

    // A bare number means seconds, which is unlikely to be intended in `pause 2`.
    if let Ok(number @ 1..60) = text.trim().parse::<u64>() {
        return Err(format!("add a unit, such as {number}m or {number}h"));
    }
    duration_within(&format!("{}s", time.as_secs()), Duration::from_secs(1), Pause::LONGEST)?;
    Ok(when)
}

/// Pauses autoscaling. A new pause replaces the previous one.
pub async fn pause(
    PauseArgs { time }: &PauseArgs,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    note_meaning(time, console);
    let observation = session.observer().read().await?;
    let now = session.client.clock().now();
    let schedule = &session.policy().schedule;
    let pause = match time.resolve(now, &schedule.time_zone) {
        Some(until) if until > now && elapsed(now, until) <= Pause::LONGEST => Pause { until },
        _ => return Err(Failure::new(Exit::Usage, "the pause must end within the next 30 days")),
    };

    let name = &session.spec().name;
    let period = match time.duration() {
        Some(duration) => format!("for {}", format_duration(duration)),
        None => format!("until {}", schedule.format(pause.until)),
    };
    let resume = session.command_flags.command("resume");
    let mut message = format!(
        "Autoscaling of {name} is paused {period} on every machine. `{resume}` ends the pause"
    );
    if observation.lock().is_some() {
        message += ". The operation that is running now will finish";
    }
    run(Some(pause), &message, observation, session, console).await
}

pub async fn resume(session: &Session, console: Console) -> Result<Exit, Failure> {
    let observation = session.observer().read().await?;
    let name = &session.spec().name;
    let message = match observation.pause() {
        Some(_) => format!("Autoscaling of {name} is no longer paused"),
        None => format!("Autoscaling of {name} was not paused"),
    };
    run(None, &message, observation, session, console).await
}

/// Runs the same operation as the interface, and prints `message` if it succeeds.
async fn run(
    pause: Option<Pause>,
    message: &str,
    observation: Observation,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let plan =
        Change::Pause(pause).plan(&observation, session.spec(), session.policy(), CONFIRMED)?;
    if show_dry_run(plan.requests.clone(), session, console)? {
        return Ok(Exit::Done);
    }
    if plan.requests.is_empty() {
        return report(message, console);
    }

    let mut operator = Operator::new(session.controller(), session, console)?.without_progress();
    let state = operator.run(Operation::requested(plan.change), &observation.into()).await?;
    match operator.exit_code(&state) {
        Exit::Done => report(message, console),
        exit => Err(Failure::new(exit, state.result())),
    }
}

/// Shows the requests and returns true in a dry run. Otherwise, refuses `--read-only`.
pub(crate) fn show_dry_run(
    requests: impl IntoIterator<Item = ApiRequest>,
    session: &Session,
    console: Console,
) -> Result<bool, Failure> {
    if !session.dry_run {
        if session.config.read_only {
            return Err(Refusal::ReadOnly.into());
        }
        return Ok(false);
    }

    let requests: Vec<ApiRequest> = requests.into_iter().collect();
    let text = || text::requests(&requests, console.style);
    console.show(|| planned(&json!({ "requests": requests })), text)?;
    Ok(true)
}

pub(crate) fn report(message: &str, console: Console) -> Result<Exit, Failure> {
    let text = || console.style.wrap(&format!("{message}\n"));
    console.show(|| json!({ "success": true, "msg": message }), text)?;
    Ok(Exit::Done)
}
