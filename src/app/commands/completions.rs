//! `completions`: prints a script that lets a shell ask this program for completions. Clusters come
//! from the configuration, droplets from the API if it responds at once.

use std::time::Duration;

use clap::FromArgMatches;
use clap_complete::env::Shells;
use clap_complete::{ArgValueCandidates, CompleteEnv, CompletionCandidate, Shell};
use tokio::time::timeout;

use super::find::UNHEALTHY;
use crate::app::commands::line;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::block_on;
use crate::config::{self, Environment, Flags};
use crate::io::cloud::DynCloud;
use crate::io::cloud::digitalocean::{Client, ClientOptions};
use crate::model::cluster::Role;

/// The environment variable that makes the program complete a command line instead of running it.
const VARIABLE: &str = "DROPSCALE_COMPLETE";

/// How long a shell may wait for the names of droplets.
const API_TIMEOUT: Duration = Duration::from_secs(1);

/// Prints the completion script for a shell.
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

/// Returns the command line, with completions for the arguments that name clusters or droplets.
fn command_with_candidates() -> clap::Command {
    let clones = || droplets(|role| role == Role::Clone);
    let guests = || droplets(|role| role == Role::Guest);
    let managed = || droplets(|role| role != Role::Guest);

    offer(line::command(), "cluster", clusters)
        .mut_subcommand("down", |down| offer(down, "name", clones))
        .mut_subcommand("adopt", |adopt| offer(adopt, "names", guests))
        .mut_subcommand("ssh", |ssh| offer(ssh, "name", all_droplets))
        .mut_subcommand("reboot", |reboot| offer(reboot, "name", managed))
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
    let matches = line::command().ignore_errors(true).try_get_matches_from(words);
    matches.and_then(|matches| Flags::from_arg_matches(&matches)).unwrap_or_default()
}

fn clusters() -> Vec<CompletionCandidate> {
    let flags = Flags { any_cluster: true, cluster: None, ..flags() };
    let Ok(config) = config::load_ignoring_hooks(&flags, &Environment::current()) else {
        return Vec::new();
    };
    config.clusters.iter().map(|cluster| CompletionCandidate::new(&cluster.spec.name)).collect()
}

/// Returns the droplets of the selected cluster that have certain roles. Nothing if that is unknown
/// or takes too long.
fn droplets(is_wanted: fn(Role) -> bool) -> Vec<CompletionCandidate> {
    let flags = flags();
    let environment = Environment::current();
    let read = async {
        let config = config::load_ignoring_hooks(&flags, &environment)?;
        let token = config::token(&flags, &environment)?;
        let client = Client::new(ClientOptions::new(config.api_url.clone(), token.secret))?;

        let spec = &config.cluster().spec;
        let droplets = match timeout(API_TIMEOUT, client.droplets(&spec.tag)).await {
            Ok(response) => response?,
            Err(_elapsed) => Vec::new(),
        };
        let wanted = droplets.iter().filter(|droplet| is_wanted(droplet.role(spec, None)));
        Ok(wanted.map(|droplet| CompletionCandidate::new(&droplet.name)).collect())
    };
    block_on(read).unwrap_or_default()
}
