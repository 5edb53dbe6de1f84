//! `pause` and `resume`: stop and restart autoscaling on every machine, with a tag on the base droplet.

use std::time::Duration;

use clap::Args;
use serde_json::json;

use super::find::note_meaning;
use super::text;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json::planned;
use crate::app::program::options::duration_within;
use crate::app::program::session::Session;
use crate::config::{TimeUse, When};
use crate::control::scaling::{delete_each_tag, replaced_pause_tags};
use crate::io::cloud::{ApiRequest, DynCloud};
use crate::model::cluster::{DropletId, Pause, elapsed, format_duration};
use crate::model::policy::Refusal;

#[derive(Debug, Clone, Args)]
pub struct PauseArgs {
    /// How long to pause, such as 2h, or until when, such as 18:00. At most 30d
    #[arg(value_parser = parse_pause_time)]
    pub time: When,
}

pub fn parse_pause_time(text: &str) -> Result<When, String> {
    let when = When::parse(text, TimeUse::Pause)?;
    if let Some(time) = when.duration() {
        duration_within(&format!("{}s", time.as_secs()), Duration::from_secs(60), Pause::LONGEST)?;
    }
    Ok(when)
}

/// Pauses autoscaling. A new pause replaces the previous one.
pub async fn pause(PauseArgs { time }: &PauseArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    note_meaning(time, console);
    let observation = session.observer().read().await?;
    let base = observation.require_base(session.spec()).map_err(Refusal::from)?.droplet.id;
    let (now, schedule) = (session.client.clock().now(), &session.policy().schedule);
    let until =
        time.resolve(now, &schedule.time_zone).filter(|until| *until > now && elapsed(now, *until) <= Pause::LONGEST);
    let pause =
        Pause { until: until.ok_or_else(|| Failure::new(Exit::Usage, "the pause must end within the next 30 days"))? };
    let tag = pause.tag(&session.spec().clone_prefix);
    let previous = replaced_pause_tags(Some(pause), &observation, &session.spec().clone_prefix);
    if show_dry_run(session, console, &previous, Some((&tag, base)))? {
        return Ok(Exit::Done);
    }
    session.cloud.add_tag(&tag, base).await?;
    delete_each_tag(&*session.cloud, &previous).await?;
    let name = &session.spec().name;
    let time = match time.duration() {
        Some(time) => format!("for {}", format_duration(time)),
        None => format!("until {}", schedule.format(pause.until)),
    };
    let resume = session.command_flags.command("resume");
    let mut message = format!("Autoscaling of {name} is paused {time} on every machine. `{resume}` ends the pause");
    if observation.lock().is_some() {
        message += ". The operation that is running now will finish";
    }
    report(&message, console)
}

pub async fn resume(session: &Session, console: Console) -> Result<Exit, Failure> {
    let observation = session.observer().read().await?;
    let tags = replaced_pause_tags(None, &observation, &session.spec().clone_prefix);
    if show_dry_run(session, console, &tags, None)? {
        return Ok(Exit::Done);
    }
    delete_each_tag(&*session.cloud, &tags).await?;
    let name = &session.spec().name;
    let message = match observation.pause() {
        Some(_) => format!("Autoscaling of {name} is no longer paused"),
        None => format!("Autoscaling of {name} was not paused"),
    };
    report(&message, console)
}

/// In a dry run, shows the requests and returns true. Otherwise the changes have to be made.
pub(super) fn show_dry_run(
    session: &Session,
    console: Console,
    removed: &[String],
    added: Option<(&str, DropletId)>,
) -> Result<bool, Failure> {
    if !session.dry_run {
        return if session.config.read_only { Err(Refusal::ReadOnly.into()) } else { Ok(false) };
    }
    let mut requests = Vec::new();
    if let Some((tag, base)) = added {
        requests.extend(ApiRequest::add_tag(tag, base));
    }
    requests.extend(removed.iter().map(|tag| ApiRequest::delete_tag(tag)));
    let text = || text::requests(&requests, console.style);
    console.show(|| planned(&json!({ "requests": requests })), text)?;
    Ok(true)
}

pub(super) fn report(message: &str, console: Console) -> Result<Exit, Failure> {
    console.show(|| json!({ "success": true, "msg": message }), || format!("{message}\n"))?;
    Ok(Exit::Done)
}
