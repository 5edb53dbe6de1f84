//! `run`: runs a command on many droplets, and groups equal results.

mod rolling;
mod stdin;

use std::fmt::Write;
use std::time::Duration;

use clap::Args;
use futures::FutureExt;
use serde_json::{Value, json};

use super::busy::describe_gone;
use super::series::temporary_clone_document;
use crate::app::commands::find::DropletChoice;
use crate::app::commands::scaling::scale::confirm;
use crate::app::program::console::{Console, Style};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::Lookup;
use crate::app::program::options::interval;
use crate::app::program::session::Session;
use crate::app::program::signals::Signals;
use crate::app::program::subject::Subject;
use crate::control::worker::series::{
    DropletResult, ResultStyle, RollingSeries, RollingWork, describe_results, find_unreachable,
    in_rolling_order, run_on_all,
};
use crate::control::worker::{Controller, cancelled_by};
use crate::io::ssh::{RemoteCommand, Ssh, join_for_any_shell};
use crate::model::cluster::{Advice, Droplet, Observation, ToAdvice};
use crate::model::policy::Refusal;
use crate::util::text::escape;
use rolling::RollingCommand;
use stdin::{check_unused_input, read_input};

#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// Names or IDs of droplets, or "unhealthy", separated by commas [default: all but unmanaged
    /// droplets]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) on: Vec<String>,
    /// How long to wait for the command on each droplet
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = interval)]
    pub timeout: Duration,
    /// Pass the standard input to the command on each droplet, 16 MiB at most
    #[arg(long)]
    pub stdin: bool,
    /// Take one droplet after another out of the load balancer for the command
    #[arg(long)]
    pub(crate) rolling: bool,
    /// With --rolling, how many droplets at a time
    #[arg(long, value_name = "NUMBER", requires = "rolling", default_value = "1")]
    pub batch: std::num::NonZeroUsize,
    /// Any droplet, load balancer, Autoscale Pool or tag of the account [default: the cluster]
    pub name: Option<String>,
    /// A program and its arguments, or one quoted line for the shell
    #[arg(last = true, required = true)]
    pub command: Vec<String>,
    /// Do not ask before running outside the cluster, and let --rolling add at most a temporary clone
    #[arg(short, long)]
    pub(crate) yes: bool,
}

impl RunArgs {
    pub fn target(&self) -> Lookup<'_> {
        Lookup::named(self.name.as_deref(), &self.on)
    }
}

pub async fn run(
    args: &RunArgs,
    subject: Subject<'_>,
    is_dry_run: bool,
    console: Console,
) -> Result<Exit, Failure> {
    let session = match subject {
        Subject::Cluster(session) => Some(session),
        Subject::Group(_) if args.rolling => {
            return Err(Failure::new(
                Exit::Usage,
                "--rolling only works on a cluster. There, --on chooses droplets",
            ));
        }
        Subject::Group(_) => None,
    };
    if subject.config().read_only && !is_dry_run {
        return Err(Refusal::ReadOnly.into());
    }

    let observation = DropletChoice::read_cluster(&args.on, subject).await?;
    let choice = choose_droplets(&args.on, &observation, subject, console)?;
    let remote = remote_command(args, console)?;

    let mut droplets = chosen_in(&choice, &observation);
    let mut rolling = None;
    let evaluation;
    if args.rolling
        && let Some(session) = session
    {
        let mut controller = session.scaling_controller();
        evaluation = Box::pin(rolling::wait_for_start(&mut controller, session, console)).await?;
        for gone in droplets.iter().filter(|it| evaluation.observation.member(it.id).is_none()) {
            console.warn(&escape(&describe_gone(gone)));
        }
        // Unless droplets were named, this includes new clones, which also lack the change.
        droplets = chosen_in(&choice, &evaluation.observation);

        let observation = &evaluation.observation;
        let work = RollingWork::Command { command: remote.clone(), batch_size: args.batch };
        let members = observation.members.iter().filter(|member| choice.contains(member));
        let chosen = in_rolling_order(&work, members);
        let series = RollingSeries::line_up(work, &chosen, observation);
        let mut command = RollingCommand::new(series, &evaluation, session, console);
        Box::pin(command.check(args.yes, &mut controller)).await?;
        rolling = Some((command, controller));
    }

    if is_dry_run {
        return show_dry_run(&remote.line, &droplets, console);
    }
    let is_only_watched = session.is_none();
    if is_only_watched && !droplets.is_empty() {
        let question = format!("Run `{}` on {}?", escape(&remote.line), names(&droplets));
        confirm(args.yes, &question, console)?;
    }

    let ssh = &subject.config().ssh;
    let mut series = None;
    let (results, failure) = if let Some((mut command, controller)) = rolling {
        check_logins(&droplets, args.timeout, ssh, console).await?;
        let end = Box::pin(roll(&mut command, controller)).await?;
        series = Some(command);
        end
    } else {
        (run_at_once(ssh, &droplets, &remote, console).await?, None)
    };
    let has_stopped = failure.is_some();
    let exit = report(&droplets, &results, failure, series.as_ref(), session, console)?;

    // Any command may have changed a droplet, but these two flags make that likely.
    let may_have_changed_files = args.rolling || args.stdin;
    if may_have_changed_files
        && !has_stopped
        && let Some(session) = session
    {
        note_new_clones(&results, &observation, session, console);
    }
    Ok(exit)
}

fn choose_droplets(
    names: &[String],
    observation: &Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<DropletChoice, Failure> {
    let mut choice = DropletChoice::new(names, observation, subject)?;
    if matches!(subject, Subject::Cluster(_)) {
        choice = choice.without_unmanaged(observation, console);
    }
    Ok(choice)
}

fn chosen_in<'a>(choice: &DropletChoice, observation: &'a Observation) -> Vec<&'a Droplet> {
    let chosen = observation.members.iter().filter(|member| choice.contains(member));
    chosen.map(|member| &member.droplet).collect()
}

fn remote_command(args: &RunArgs, console: Console) -> Result<RemoteCommand, Failure> {
    let line = match &args.command[..] {
        [line] => line.clone(),
        words => join_for_any_shell(words),
    };
    let input = if args.stdin {
        read_input()?
    } else {
        check_unused_input(console)?;
        Vec::new()
    };
    Ok(RemoteCommand { line, input: input.into(), limit: args.timeout })
}

fn show_dry_run(command: &str, droplets: &[&Droplet], console: Console) -> Result<Exit, Failure> {
    let planned: Vec<Value> =
        droplets.iter().map(|droplet| json!({ "id": droplet.id, "name": droplet.name })).collect();
    console.show(
        || json!({ "success": true, "dryRun": true, "command": command, "droplets": planned }),
        || format!("Would run `{}` on {}\n", escape(command), names(droplets)),
    )?;
    Ok(Exit::Done)
}

fn note_new_clones(
    results: &[DropletResult],
    observation: &Observation,
    session: &Session,
    console: Console,
) {
    let reached: Vec<_> =
        results.iter().filter(|run| run.result.exit.is_ok()).map(|run| run.droplet.id).collect();
    if reached.is_empty() {
        return;
    }

    let ran_on_base = observation.base.is_some_and(|base| reached.contains(&base));
    let advice = observation.advise_on_changed_files(ran_on_base);
    console.note(&escape(&session.command_flags.complete(advice)));
}

/// Prints the results. `failure` says why a rolling command has stopped early, and `series` what
/// else it has seen and done.
fn report(
    droplets: &[&Droplet],
    results: &[DropletResult],
    failure: Option<Failure>,
    series: Option<&RollingCommand<'_>>,
    session: Option<&Session>,
    console: Console,
) -> Result<Exit, Failure> {
    let success = failure.is_none() && results.iter().all(|run| run.result.exit == Ok(0));
    let exit = match &failure {
        Some(Failure { exit: Exit::Unauthorized, .. }) => Exit::Unauthorized,
        _ if success => Exit::Done,
        _ => Exit::Failed,
    };

    let has_run_on = |id| results.iter().any(|run| run.droplet.id == id);
    let skipped: Vec<&Droplet> =
        droplets.iter().copied().filter(|droplet| !has_run_on(droplet.id)).collect();

    let mut document =
        json!({ "success": success, "droplets": results.iter().map(to_json).collect::<Vec<_>>() });
    let mut text = describe(results, console.style);
    if !skipped.is_empty() {
        document["not_run"] = skipped.iter().map(|droplet| json!(escape(&droplet.name))).collect();
        let _ = writeln!(text, "{}: not run", names(&skipped));
    }
    let mut series_lines = Vec::new();
    if let Some((command, session)) = series.zip(session) {
        series_lines = describe_series(command, failure, session, &mut document);
    }
    for line in &series_lines {
        let _ = writeln!(text, "{line}");
    }

    console.show_with_essentials(|| document, || text, &series_lines)?;
    Ok(exit)
}

/// Returns the lines that follow the results of a rolling command, and adds the same to its JSON.
fn describe_series(
    command: &RollingCommand<'_>,
    failure: Option<Failure>,
    session: &Session,
    document: &mut Value,
) -> Vec<String> {
    let series = &command.series;
    let flags = &session.command_flags;
    let complete = |text: Advice| flags.complete(text.map_words(|words| escape(words).into()));

    let mut lines: Vec<String> =
        series.describe_doubts().iter().map(|doubt| complete(doubt.to_advice())).collect();
    let unchecked = series.unchecked_names();
    if !unchecked.is_empty() {
        document["unchecked"] = unchecked.iter().map(|name| json!(escape(name))).collect();
    }

    document["server_errors"] = command.server_errors.word().into();
    lines.extend(command.server_errors.remark().map(|remark| escape(remark).into_owned()));

    if let Some(clone) = &series.temporary_clone {
        document["temporary_clone"] = temporary_clone_document(clone);
        lines.push(complete(clone.describe().to_advice()));
    }
    if let Some((_, line)) = series.find_missed_clone() {
        document["temporary_clone"]["missed_command"] =
            line.with_flags(&flags.flags).plain().into();
        lines.extend(series.describe_missed_clone().map(complete));
    }

    if let Some(failure) = failure {
        let why = failure.message.map(|why| why.to_advice());
        let why = complete(Advice::join(why.into_iter().chain(command.advise_on_rest()), ". "));
        lines.push(format!("stopped: {why}"));
        document["error"] = why.into();
    }
    lines
}

/// Returns the results of a rolling command, and why it has stopped early.
async fn roll(
    rolling: &mut RollingCommand<'_>,
    controller: Controller,
) -> Result<(Vec<DropletResult>, Option<Failure>), Failure> {
    let end = Box::pin(rolling.run(controller)).await;
    let results = rolling.series.results();
    match end {
        Err(failure) if results.is_empty() && rolling.series.temporary_clone.is_none() => {
            Err(failure)
        }
        end => Ok((results, end.err())),
    }
}

/// Fails unless a login works on each droplet.
async fn check_logins(
    droplets: &[&Droplet],
    limit: Duration,
    ssh: &Ssh,
    console: Console,
) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    let progress = |text: &str| console.progress(text);
    let log_in = async |stop| find_unreachable(ssh, droplets, limit, &stop, &progress).await;
    let unreachable = cancelled_by(signals.receive().map(drop), log_in).await;
    if unreachable.is_empty() {
        return Ok(());
    }

    let problem = "nothing was run, because a login failed. --on chooses droplets";
    let list = describe(&unreachable, Style { color: false, ..console.style });
    Err(Failure::new(Exit::Failed, format!("{problem}\n{}", list.trim_end())))
}

/// Returns a result for each droplet, also after Ctrl-C.
async fn run_at_once(
    ssh: &Ssh,
    droplets: &[&Droplet],
    command: &RemoteCommand,
    console: Console,
) -> Result<Vec<DropletResult>, Failure> {
    let mut signals = Signals::listen()?;
    let progress = |text: &str| console.progress(text);
    let run = async |stop| run_on_all(ssh, droplets, command, &stop, &progress).await;
    Ok(cancelled_by(signals.receive().map(drop), run).await)
}

pub(crate) fn describe(results: &[DropletResult], style: Style) -> String {
    describe_results(
        results,
        ResultStyle {
            has_colors: style.color,
            has_all_names: style.wide,
            is_for_terminal: style.is_terminal,
        },
    )
}

fn to_json(DropletResult { droplet, result }: &DropletResult) -> Value {
    json!({
        "id": droplet.id,
        "name": escape(&droplet.name),
        "exit_code": result.exit.as_ref().ok(),
        "error": result.exit.as_ref().err().map(ToString::to_string),
        "stdout": result.stdout.lines().join("\n"),
        "stderr": result.stderr.lines().join("\n"),
        "skipped_bytes": result.stdout.skipped_bytes + result.stderr.skipped_bytes,
    })
}

fn names(droplets: &[&Droplet]) -> String {
    let names: Vec<_> = droplets.iter().map(|droplet| escape(&droplet.name)).collect();
    if names.is_empty() { "no droplet".to_owned() } else { names.join(", ") }
}
