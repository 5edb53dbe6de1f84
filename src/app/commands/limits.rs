//! `limits`: shows the limits that apply, or changes them on every machine for a while.

use std::fmt::Write;

use clap::Args;
use serde_json::json;

use super::find::note_meaning;
use super::operator::Operator;
use super::pause::report;
use super::scale::{CONFIRMED, Preview, add_command_flags, result};
use super::text::next_limits;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::{Stream, json};
use crate::config::When;
use crate::control::scaling::{Change, Operation};
use crate::io::cloud::DynCloud;
use crate::model::cluster::{Observation, TemporaryLimits};
use crate::model::policy::Limits;

#[derive(Debug, Clone, Default, Args)]
pub struct LimitsArgs {
    /// The minimum number of healthy droplets [default: as before]
    #[arg(long, value_name = "NUMBER", requires = "until")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub min: Option<u16>,
    /// The maximum number of droplets [default: as before]
    #[arg(long, value_name = "NUMBER", requires = "until")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub max: Option<u16>,
    /// When they end: a time such as "tomorrow 6am", or a duration such as 12h
    #[arg(long, value_name = "TIME", value_parser = When::until)]
    pub until: Option<When>,
    /// End them now
    #[arg(long, conflicts_with_all = ["min", "max", "until"])]
    pub end: bool,
}

pub async fn run(args: &LimitsArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    let observation = session.observer().read().await?;
    let limits = if args.end {
        if observation.limits.is_empty() && observation.lost.limits.is_empty() {
            return report("There are no temporary limits", console);
        }
        None
    } else if let Some(until) = &args.until {
        note_meaning(until, console);
        Some(requested_limits(args, until, &observation, session)?)
    } else {
        return show(&observation, session, console);
    };

    let change = Change::Limit(limits);
    let policy = session.policy().in_force(&observation);
    let mut plan = change.plan(&observation, session.spec(), &policy, CONFIRMED)?;
    add_command_flags(&mut plan, session);
    // Like `pause`, this command asks nothing: the options say everything.
    let yes = true;
    if !Preview::new(&plan, console.style).confirm(yes, "", Stream::Err, session, console)? {
        return Ok(Exit::Done);
    }

    let mut operator = Operator::new(session.scaling_controller(), session, console)?;
    let state = operator.run(Operation::requested(change), &observation.into()).await?;
    console.show(
        || json::operation(&state),
        || session.command_flags.complete(&result(&state, console.style)),
    )?;
    Ok(operator.exit_code(&state))
}

/// Returns the limits that the arguments ask for. A limit that they do not name stays as it is.
fn requested_limits(
    args: &LimitsArgs,
    until: &When,
    observation: &Observation,
    session: &Session,
) -> Result<TemporaryLimits, Failure> {
    let policy = session.policy().in_force(observation);
    let now = session.client.clock().now();
    let until = match until.resolve(now, &policy.schedule.time_zone) {
        Some(until) if TemporaryLimits::allows(now, until) => until,
        _ => return Err(Failure::new(Exit::Usage, TemporaryLimits::PERIOD)),
    };

    let (current_min, current_max) = match observation.temporary_limits() {
        Some(earlier) => (earlier.min, earlier.max),
        // Without a schedule, both limits are written out, so that older versions can read them.
        None if session.policy().schedule.entries.is_empty() => (policy.min, policy.max),
        None => (TemporaryLimits::OPEN, TemporaryLimits::OPEN),
    };
    Ok(TemporaryLimits {
        at: now,
        until,
        min: args.min.map_or(current_min, usize::from),
        max: args.max.map_or(current_max, usize::from),
    })
}

fn show(observation: &Observation, session: &Session, console: Console) -> Result<Exit, Failure> {
    let configured = session.policy();
    let policy = session.policy().in_force(observation);
    let limits = Limits { min: policy.min, max: policy.max };
    let until = observation.temporary_limits().map(|limits| limits.until);

    let mut text = format!("{limits}\n");
    if let Some(next) = next_limits(configured, observation) {
        let _ = writeln!(text, "Next: {next}");
    }

    let document = json!({
        "min": limits.min,
        "max": limits.max,
        "until": until,
        "nextLimits": json::next_limits(configured, observation),
    });
    console.show(|| document, || text)?;
    Ok(Exit::Done)
}
