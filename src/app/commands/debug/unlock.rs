//! `unlock`: releases the lock of an operation that was killed, so that others can start before it
//! expires.

use clap::Args;

use crate::app::commands::scaling::pause::{report, show_dry_run};
use crate::app::commands::scaling::scale::confirm;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::OutputFormat;
use crate::app::program::session::Session;
use crate::config::Environment;
use crate::control::journal::{self, Record};
use crate::control::scaling::{LOCK_USABLE_FOR, delete_each_tag};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{Lock, Observation, elapsed, format_duration, format_time_left};
use crate::model::policy::Refusal;

#[derive(Debug, Clone, Default, Args)]
pub struct UnlockArgs {
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
}

/// Releases the lock after confirmation. A running operation renews its lock, so `--yes` is not
/// enough for a recent one.
pub async fn run(
    args: &UnlockArgs,
    session: &Session,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let observation = session.observer().read().await?;
    let name = &session.spec().name;
    observation.require_known_tags().map_err(Refusal::from)?;
    let Some(lock) = observation.live_locks().last() else {
        return report(&format!("{name} is not locked"), console);
    };

    let tags: Vec<String> =
        observation.locks.iter().map(|lock| lock.tag(&session.spec().clone_prefix)).collect();
    if show_dry_run(tags.iter().map(|tag| ApiRequest::delete_tag(tag)), session, console)? {
        return Ok(Exit::Done);
    }

    let text = format!("{name} is locked by {}", describe(lock, &observation, environment));
    let remaining = LOCK_USABLE_FOR.saturating_sub(elapsed(lock.at, observation.at));
    if args.yes && !remaining.is_zero() {
        let wait = format_time_left(remaining);
        return Err(Failure::new(
            Exit::Refused,
            format!("{text}. Stop it and try again in {wait}, or run this without --yes"),
        ));
    }
    if console.format == OutputFormat::Text {
        console.print(&console.style.wrap(&format!("{}.\n", safe(&text, console.style))))?;
    }
    confirm(args.yes, "Release the lock?", console)?;

    let after_confirmation = session.observer().read().await?;
    if after_confirmation.live_locks().last().is_some_and(|current| current != lock) {
        return Err(Failure::new(
            Exit::Refused,
            "the operation is still running: it has just renewed its lock",
        ));
    }
    delete_each_tag(&*session.cloud, &tags).await?;

    let finish = session.command_flags.command("doctor --fix");
    report(
        &format!("Released the lock on {name}. `{finish}` finishes the interrupted operation"),
        console,
    )
}

/// Describes who holds a lock, for how long, and whether the operation may still be running.
fn describe(lock: &Lock, observation: &Observation, environment: &Environment) -> String {
    let journal = environment
        .state_folder()
        .and_then(|folder| journal::read(&folder).ok())
        .unwrap_or_default();
    let is_holder = |record: &&Record| record.operation.as_ref() == Some(&lock.nonce);
    let age = |at| format_duration(elapsed(at, observation.at));
    let holder = match journal.records.iter().find(is_holder) {
        Some(record) => {
            format!("{}, which started an operation {} ago", record.who, age(record.at))
        }
        None => format!("an operation on {}", lock.host.as_deref().unwrap_or("an unknown machine")),
    };

    let work: Vec<String> = observation
        .unfinished()
        .map(|member| format!("{} is {}", member.droplet.name, member.stage_word()))
        .collect();
    let work = if work.is_empty() { String::new() } else { format!(" ({})", work.join(", ")) };

    let renewed = age(lock.at);
    if elapsed(lock.at, observation.at) < LOCK_USABLE_FOR {
        return format!(
            "{holder}{work}. It renewed the lock {renewed} ago and may still be running. Two \
             operations at once can create or remove too many droplets"
        );
    }
    format!(
        "{holder}{work}. It has not renewed the lock for {renewed}, so it no longer changes \
         anything"
    )
}
