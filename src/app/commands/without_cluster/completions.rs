//! `completions`: prints a script that lets a shell ask this program for completions. Clusters come
//! from the configuration, droplets and snapshots from the API if it responds at once.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::FromArgMatches;
use clap_complete::env::Shells;
use clap_complete::{ArgValueCandidates, CompleteEnv, CompletionCandidate, Shell};
use tokio::time::timeout;

use crate::app::commands::command_line;
use crate::app::commands::find::UNHEALTHY;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::block_on;
use crate::config::{self, Environment, Flags};
use crate::io::cloud::digitalocean::{Client, ClientOptions};
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{ClusterSpec, Role};
use crate::simulator::Scenario;

/// The environment variable that makes the program complete a command line instead of running it.
const VARIABLE: &str = "DROPSCALE_COMPLETE";

/// How long a shell may wait for the names of droplets.
const API_TIMEOUT: Duration = Duration::from_secs(1);

pub fn run(shell: Shell, console: Console) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    if let Some(completer) = Shells::builtins().completer(&shell.to_string()) {
        completer.write_registration(
            VARIABLE,
            "dropscale",
            "dropscale",
            "dropscale",
            &mut script,
        )?;
    }

    let mut script = String::from_utf8_lossy(&script).into_owned();
    if shell == Shell::Zsh {
        // Installed in zsh's function path, the script is loaded by the first completion and must
        // answer it.
        script += "[[ $funcstack[1] != _dropscale ]] || _clap_dynamic_completer_dropscale\n";
    }
    console.print(&script)?;
    Ok(Exit::Done)
}

/// Completes a command line and exits, if a shell has asked for that.
pub fn complete() {
    CompleteEnv::with_factory(command_with_candidates).var(VARIABLE).complete();
}

/// Returns the command line, with completions for the arguments that name something.
fn command_with_candidates() -> clap::Command {
    let clones = || droplets(|role| role == Role::Clone);
    let guests = || droplets(|role| role == Role::Guest);
    let managed = || droplets(|role| role != Role::Guest);

    offer(command_line::command(), "cluster", clusters)
        .mut_subcommand("down", |down| offer(down, "name", clones))
        .mut_subcommand("replace", |replace| offer(replace, "name", clones))
        .mut_subcommand("adopt", |adopt| offer(adopt, "names", guests))
        .mut_subcommand("ssh", |ssh| offer(ssh, "name", all_droplets))
        .mut_subcommand("reboot", |reboot| offer(reboot, "name", managed))
        .mut_subcommand("detach", |detach| offer(detach, "name", managed))
        .mut_subcommand("attach", |attach| offer(attach, "name", managed))
        .mut_subcommand("power-on", |power_on| offer(power_on, "name", managed))
        .mut_subcommand("deploy", |deploy| offer(deploy, "snapshot", snapshots))
        .mut_subcommand("rollback", |rollback| offer(rollback, "from", snapshots))
        .mut_subcommand("demo", |demo| offer(demo, "scenario", scenarios))
        .mut_subcommand("simulate", |simulate| offer(simulate, "scenario", scenarios))
        .mut_subcommand("run", |run| offer(run, "on", droplets_or_unhealthy))
        .mut_subcommand("logs", |logs| offer(logs, "on", droplets_or_unhealthy))
}

fn offer(
    command: clap::Command,
    argument: &str,
    candidates: fn() -> Vec<CompletionCandidate>,
) -> clap::Command {
    command.mut_arg(argument, |arg| arg.add(ArgValueCandidates::new(candidates)))
}

fn all_droplets() -> Vec<CompletionCandidate> {
    droplets(|_| true)
}

fn droplets_or_unhealthy() -> Vec<CompletionCandidate> {
    let mut candidates = all_droplets();
    candidates.push(CompletionCandidate::new(UNHEALTHY));
    candidates
}

/// Returns the flags on the command line that is being completed.
fn flags() -> Flags {
    let words = std::env::args_os().skip_while(|word| word != "--").skip(1);
    let matches = command_line::command().ignore_errors(true).try_get_matches_from(words);
    matches.and_then(|matches| Flags::from_arg_matches(&matches)).unwrap_or_default()
}

fn clusters() -> Vec<CompletionCandidate> {
    let flags = Flags { any_cluster: true, cluster: None, ..flags() };
    let Ok(config) = config::load(&flags, &Environment::current()) else {
        return Vec::new();
    };
    config.clusters.iter().map(|cluster| CompletionCandidate::new(&cluster.spec.name)).collect()
}

fn scenarios() -> Vec<CompletionCandidate> {
    let candidate =
        |(name, text): (&str, &'static str)| CompletionCandidate::new(name).help(Some(text.into()));
    Scenario::descriptions().map(candidate).collect()
}

/// Returns the droplets of the selected cluster that have certain roles.
fn droplets(is_wanted: fn(Role) -> bool) -> Vec<CompletionCandidate> {
    ask_api(async |client, spec| {
        let droplets = client.droplets(&spec.tag).await?;
        let wanted = droplets.into_iter().filter(|droplet| is_wanted(droplet.role(spec, None)));
        Ok(wanted.map(|droplet| droplet.name).collect())
    })
}

fn snapshots() -> Vec<CompletionCandidate> {
    ask_api(async |client, _| {
        let names: BTreeSet<String> =
            client.snapshots().await?.into_iter().map(|image| image.name).collect();
        Ok(names.into_iter().collect())
    })
}

/// Returns the names that `read` finds. Nothing if that fails or takes too long.
fn ask_api(
    read: impl AsyncFnOnce(&Client, &ClusterSpec) -> Result<Vec<String>, CloudError>,
) -> Vec<CompletionCandidate> {
    let flags = flags();
    let environment = Environment::current();
    let names = block_on(async {
        let config = config::load(&flags, &environment)?;
        let token = config::token(&flags, &environment)?;
        let client = Client::new(ClientOptions::new(config.api_url.clone(), token.secret))?;

        match timeout(API_TIMEOUT, read(&client, &config.cluster().spec)).await {
            Ok(names) => Ok(names?),
            Err(_elapsed) => Ok(Vec::new()),
        }
    });

    // A shell may insert a candidate as it is, and a snapshot can have any name.
    let is_plain =
        |name: &String| name.chars().all(|c| c.is_alphanumeric() || "-_.:+@".contains(c));
    names.unwrap_or_default().into_iter().filter(is_plain).map(CompletionCandidate::new).collect()
}
