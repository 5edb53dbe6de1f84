//! `run`: runs a command on many droplets, and groups equal results.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures::FutureExt;
use futures::stream::{self, StreamExt};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::find::DropletChoice;
use super::rolling::RollingCommand;
use super::scale::confirm;
use super::stdin::{check_unused_input, read_input};
use crate::app::program::console::{Console, Ink, Style};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::Lookup;
use crate::app::program::options::interval;
use crate::app::program::session::Session;
use crate::app::program::signals::Signals;
use crate::app::program::subject::Subject;
use crate::io::ssh::{RemoteCommand, RemoteResult, Ssh, SshError, join_for_any_shell};
use crate::model::cluster::{Droplet, Observation, plural, short_list};
use crate::model::policy::Refusal;
use crate::util::sort::Sort;
use crate::util::text::escape;

#[derive(Debug, Clone, Args)]
pub struct RunArgs {
    /// Names or IDs of droplets, or "unhealthy", separated by commas [default: all but unmanaged
    /// droplets]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub on: Vec<String>,
    /// How long to wait for the command on each droplet
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = interval)]
    pub timeout: Duration,
    /// Pass the standard input to the command on each droplet, 16 MiB at most
    #[arg(long)]
    pub stdin: bool,
    /// Take one droplet after another out of the load balancer for the command
    #[arg(long)]
    pub rolling: bool,
    /// With --rolling, how many droplets at a time
    #[arg(long, value_name = "NUMBER", requires = "rolling", default_value = "1")]
    pub batch: std::num::NonZeroUsize,
    /// Any droplet, load balancer, Autoscale Pool or tag of the account [default: the cluster]
    pub name: Option<String>,
    /// A program and its arguments, or one quoted line for the shell
    #[arg(last = true, required = true)]
    pub command: Vec<String>,
    /// Outside the cluster, run without asking
    #[arg(short, long)]
    pub yes: bool,
}

impl RunArgs {
    pub fn target(&self) -> Lookup<'_> {
        Lookup::named(self.name.as_deref(), &self.on)
    }
}

/// Commands that run at once. Each needs a few of the 256 files that macOS lets a process open.
const PARALLEL_COMMANDS: usize = 50;

/// How often the droplets are named that have not finished.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The largest group is only counted if it has more droplets than this.
const MAX_NAMES: usize = 3;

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
    let choice = DropletChoice::new(&args.on, &observation, subject)?;
    let choice =
        if session.is_some() { choice.without_unmanaged(&observation, console) } else { choice };
    let droplets: Vec<&Droplet> =
        observation.members.iter().filter(|m| choice.contains(m)).map(|m| &m.droplet).collect();
    let command = match &args.command[..] {
        [line] => line.clone(),
        words => join_for_any_shell(words),
    };
    let input = if args.stdin {
        read_input()?
    } else {
        check_unused_input(console).map(|()| Vec::new())?
    };
    let remote = RemoteCommand { line: command.clone(), input: input.into(), limit: args.timeout };
    let rolling = session
        .filter(|_| args.rolling)
        .map(|session| RollingCommand::new(&droplets, args.batch.get(), &remote, session, console));
    if let Some(rolling) = &rolling {
        rolling.check().await?;
    }
    if is_dry_run {
        let planned: Vec<Value> = droplets
            .iter()
            .map(|droplet| json!({ "id": droplet.id, "name": droplet.name }))
            .collect();
        let text = || format!("Would run `{}` on {}\n", escape(&command), names(&droplets));
        console.show(
            || json!({ "success": true, "dryRun": true, "command": command, "droplets": planned }),
            text,
        )?;
        return Ok(Exit::Done);
    }
    if session.is_none() && !droplets.is_empty() {
        confirm(
            args.yes,
            &format!("Run `{}` on {}?", escape(&command), names(&droplets)),
            console,
        )?;
    }
    let ssh = &subject.config().ssh;
    let (results, failure) = match rolling {
        Some(rolling) => roll(&rolling, &droplets, args.timeout, ssh, console).await?,
        None => (run_on_all(ssh, &droplets, &remote, console).await?, None),
    };
    let exit = report(&droplets, &results, failure, session, console)?;
    // Nothing tells whether a command has changed a droplet, but these flags are made for commands
    // that do.
    if let Some(session) = session.filter(|_| args.rolling || args.stdin) {
        note_new_clones(&results, &observation, session, console);
    }
    Ok(exit)
}

fn note_new_clones(
    results: &[(&Droplet, RemoteResult)],
    seen: &Observation,
    session: &Session,
    console: Console,
) {
    let ran: Vec<_> = results
        .iter()
        .filter(|(_, result)| result.exit.is_ok())
        .map(|(droplet, _)| droplet.id)
        .collect();
    let first = if seen.base.is_some_and(|base| ran.contains(&base)) {
        ""
    } else {
        "make them on the base droplet and "
    };
    if !ran.is_empty() {
        let text = format!(
            "New clones will not have changes to files. To keep them, {first}run `dropscale \
             deploy`"
        );
        console.note(&session.command_flags.complete(&text));
    }
}

/// Prints the results. `failure` says why a rolling command has stopped early.
fn report(
    droplets: &[&Droplet],
    results: &[(&Droplet, RemoteResult)],
    failure: Option<String>,
    session: Option<&Session>,
    console: Console,
) -> Result<Exit, Failure> {
    let success = failure.is_none() && results.iter().all(|(_, result)| result.exit == Ok(0));
    let skipped: Vec<&Droplet> = droplets
        .iter()
        .copied()
        .filter(|d| results.iter().all(|(other, _)| other.id != d.id))
        .collect();
    let mut document =
        json!({ "success": success, "droplets": results.iter().map(to_json).collect::<Vec<_>>() });
    let mut text = describe(results, console.style);
    if !skipped.is_empty() {
        document["not_run"] = skipped.iter().map(|droplet| json!(escape(&droplet.name))).collect();
        let _ = writeln!(text, "{}: not run", names(&skipped));
    }
    if let Some((why, session)) = failure.zip(session) {
        let why = session.command_flags.complete(&escape(&why));
        let _ = writeln!(text, "stopped: {why}");
        document["error"] = why.into();
    }
    console.show(|| document, || text)?;
    Ok(if success { Exit::Done } else { Exit::Failed })
}

/// Returns the results of a rolling command, and why it has stopped early.
async fn roll<'a>(
    rolling: &RollingCommand<'_>,
    droplets: &[&'a Droplet],
    limit: Duration,
    ssh: &Ssh,
    console: Console,
) -> Result<(Vec<(&'a Droplet, RemoteResult)>, Option<String>), Failure> {
    let login = RemoteCommand { line: "true".to_owned(), input: Arc::default(), limit };
    let mut unreachable = run_on_all(ssh, droplets, &login, console).await?;
    unreachable.retain(|(_, result)| result.exit != Ok(0));
    if !unreachable.is_empty() {
        let list = describe(&unreachable, console.style);
        return Err(Failure::new(
            Exit::Failed,
            format!(
                "nothing was run, because a login failed. --on chooses droplets\n{}",
                list.trim_end()
            ),
        ));
    }
    let end = Box::pin(rolling.run()).await;
    let results: Vec<_> = droplets
        .iter()
        .filter_map(|droplet| Some((*droplet, rolling.result(droplet.id)?)))
        .collect();
    match end {
        Err(failure) if results.is_empty() => Err(failure),
        end => Ok((results, end.err().and_then(|failure| failure.message))),
    }
}

/// Returns a result for each droplet, also after Ctrl-C.
async fn run_on_all<'a>(
    ssh: &Ssh,
    droplets: &[&'a Droplet],
    command: &RemoteCommand,
    console: Console,
) -> Result<Vec<(&'a Droplet, RemoteResult)>, Failure> {
    let mut signals = Signals::listen()?;
    let stop = signals.receive().shared();
    let commands = droplets.iter().map(|droplet| {
        ssh.run_until(droplet, command, stop.clone()).map(|result| (droplet.id, result))
    });
    let mut running = stream::iter(commands).buffer_unordered(PARALLEL_COMMANDS);
    let mut results = BTreeMap::new();
    while results.len() < droplets.len() {
        tokio::select! {
            biased;
            result = running.next() => results.extend(result),
            () = sleep(PROGRESS_INTERVAL) => {
                let pending: Vec<_> = droplets.iter().filter(|droplet| !results.contains_key(&droplet.id)).collect();
                console.progress(&format!("Waiting for {}", short_list(&pending, |droplet| escape(&droplet.name))));
            }
        }
    }
    let mut result = |id| results.remove(&id).unwrap_or_else(|| SshError::Interrupted.into());
    Ok(droplets.iter().map(|droplet| (*droplet, result(droplet.id))).collect())
}

fn to_json((droplet, result): &(&Droplet, RemoteResult)) -> Value {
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

/// Lists the most common result first, and failures last.
fn describe(results: &[(&Droplet, RemoteResult)], style: Style) -> String {
    if results.is_empty() {
        return "No droplet matches, so nothing was run\n".to_owned();
    }
    let mut groups: Vec<(&RemoteResult, Vec<&Droplet>)> = Vec::new();
    for (droplet, result) in results {
        match groups.iter_mut().find(|(other, _)| *other == result) {
            Some((_, droplets)) => droplets.push(droplet),
            None => groups.push((result, vec![droplet])),
        }
    }
    groups.stable_sort_by_key(|(result, droplets)| (result.exit != Ok(0), Reverse(droplets.len())));
    let mut text = String::new();
    for (index, (result, droplets)) in groups.iter().enumerate() {
        let is_counted = index == 0 && droplets.len() > MAX_NAMES && !style.wide;
        let label = if is_counted { plural(droplets.len(), "droplet") } else { names(droplets) };
        let _ = writeln!(
            text,
            "{}:{}",
            style.paint(Ink::Strong, &label),
            describe_result(result, style)
        );
    }
    text
}

/// Returns what follows the names: one line of output beside them, or several below.
fn describe_result(result: &RemoteResult, style: Style) -> String {
    let mut lines = [result.stdout.lines(), result.stderr.lines()].concat();
    let skipped = result.stdout.skipped_bytes + result.stderr.skipped_bytes;
    if skipped > 0 {
        lines.push(
            style.paint(Ink::Warning, &format!("… skipped {}", plural(skipped, "more byte"))),
        );
    }
    let failure = match &result.exit {
        Ok(0) => None,
        Ok(code) => Some(format!(" exit code {code}")),
        Err(error) => Some(format!(" {error}")),
    };
    match (failure.map(|text| style.paint(Ink::Bad, &text)), &lines[..]) {
        (None, []) => style.paint(Ink::Faint, " done, no output"),
        (None, [line]) => format!(" {line}"),
        (Some(failure), [line]) => format!("{failure}: {line}"),
        (failure, lines) => {
            lines.iter().fold(failure.unwrap_or_default(), |text, line| text + "\n  " + line)
        }
    }
}

fn names(droplets: &[&Droplet]) -> String {
    let names: Vec<_> = droplets.iter().map(|droplet| escape(&droplet.name)).collect();
    if names.is_empty() { "no droplet".to_owned() } else { names.join(", ") }
}
