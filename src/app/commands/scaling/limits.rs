//! `limits`: shows the limits that apply, or changes them on every machine for a while. It also
//! shows and erases the limit that autoscaling has learned.

use std::fmt::Write;
use std::time::Duration;

use clap::Args;
use serde_json::{Value, json};

use super::pause::report;
use super::scale::{CONFIRMED, Preview, add_command_flags, completed_result};
use crate::app::commands::find::note_meaning;
use crate::app::commands::operator::Operator;
use crate::app::commands::text::next_limits;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::{Stream, json};
use crate::config::When;
use crate::control::scaling::{Change, Operation};
use crate::io::cloud::Cloud;
use crate::model::cluster::{ClusterSpec, LearnedLimit, Observation, TemporaryLimits};
use crate::model::policy::Limits;

pub(crate) const NO_LEARNED_LIMIT: &str = "There is no learned limit";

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
    /// Erase the limit that autoscaling has learned, on every machine
    #[arg(long, conflicts_with_all = ["min", "max", "until", "end"])]
    pub(crate) forget: bool,
}

pub async fn run(args: &LimitsArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    if args.forget {
        return forget(session, console).await;
    }
    if !args.end && args.until.is_none() {
        return show(session, console).await;
    }

    let observation = session.observer().read().await?;
    let limits = if let Some(until) = &args.until {
        note_meaning(until, console);
        Some(requested_limits(args, until, &observation, session)?)
    } else {
        if observation.limits.is_empty() && observation.lost.limits.is_empty() {
            return report("There are no temporary limits", console);
        }
        None
    };
    apply(Change::Limit(limits), observation, session, console).await
}

async fn forget(session: &Session, console: Console) -> Result<Exit, Failure> {
    let evaluation = session.controller().evaluate().await?;
    if !evaluation.has_limit_to_forget(session.spec()) {
        return report(NO_LEARNED_LIMIT, console);
    }
    apply(Change::ForgetLimit, (*evaluation.observation).clone(), session, console).await
}

async fn apply(
    change: Change,
    observation: Observation,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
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
        || json::operation(&state, &session.command_flags),
        || completed_result(&state, session, console.style),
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

/// Returns why this machine follows no learned limit, if it does not.
fn reason_to_ignore(session: &Session) -> Option<&'static str> {
    if !session.policy().scales_on_errors {
        return Some("`scale_on_errors = false`");
    }
    if session.policy().targets.is_empty() {
        return Some("thresholds instead of a target");
    }
    None
}

/// Returns the learned limit from its tag, so that showing the limits needs no metrics.
fn stored_limit(observation: &Observation, spec: &ClusterSpec) -> Option<LearnedLimit> {
    let size = observation.size_for_limit(spec)?;
    observation.learned_limit(spec, Duration::MAX).filter(|limit| limit.size == *size)
}

fn describe_learned(limit: &LearnedLimit, session: &Session) -> String {
    let load = (limit.load * 10.0).round() / 10.0;
    let since = session.policy().schedule.format(limit.at);
    let mut text =
        format!("Learned limit: {load} requests a second for each droplet, since {since}\n");
    if let Some(reason) = reason_to_ignore(session) {
        let _ = writeln!(text, "This machine ignores it, because the cluster has {reason}.");
    }
    let forget = session.command_flags.command("limits --forget");
    format!("{text}To erase it, run `{forget}`.\n")
}

fn learned_document(limit: &LearnedLimit, session: &Session) -> Value {
    json!({
        "requests": limit.load,
        "size": limit.size,
        "at": limit.at,
        "until": limit.until,
        "ignored": reason_to_ignore(session).is_some(),
    })
}

async fn show(session: &Session, console: Console) -> Result<Exit, Failure> {
    let observation = &session.observer().read().await?;
    let learned = stored_limit(observation, session.spec());
    let configured = session.policy();
    let policy = session.policy().in_force(observation);
    let limits = Limits { min: policy.min, max: policy.max };
    let until = observation.temporary_limits().map(|limits| limits.until);

    let mut text = format!("{limits}\n");
    if let Some(next) = next_limits(configured, observation) {
        let _ = writeln!(text, "Next: {next}");
    }
    if let Some(limit) = &learned {
        text.push_str(&console.style.wrap(&describe_learned(limit, session)));
    }

    let document = json!({
        "min": limits.min,
        "max": limits.max,
        "until": until,
        "nextLimits": json::next_limits(configured, observation),
        "learnedLimit": learned.as_ref().map(|limit| learned_document(limit, session)),
    });
    console.show(|| document, || text)?;
    Ok(Exit::Done)
}
