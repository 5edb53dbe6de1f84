//! The command line: the list of commands. The arguments of each one are beside its code.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};

use super::{
    AdoptArgs, AttachArgs, AutoArgs, BacktestArgs, DemoArgs, DeployArgs, DoctorArgs, DownArgs, DropletArgs, Global,
    HistoryArgs, InitArgs, LimitsArgs, LogsArgs, Output, PauseArgs, RunArgs, ScaleArgs, SimulateArgs, SshArgs,
    StatusArgs, TopArgs, UnlockArgs, UpArgs, deploy, doctor, help, hosts, info, pause, reboot, report,
};
use crate::config::{Moment, TimeUse, When};

/// These commands change something without asking. Scripts pass `--yes` to them all the same.
fn accept_yes(command: clap::Command) -> clap::Command {
    let yes = clap::Arg::new("yes").short('y').long("yes").action(clap::ArgAction::SetTrue).hide(true);
    if ["auto", "limits", "pause", "resume", "run"].contains(&command.get_name()) { command.arg(yes) } else { command }
}

/// Returns the program's command line. [`Cli`] rejects the commands and flags that are added here, since it would lose them.
#[doc(hidden)]
pub fn command() -> clap::Command {
    TIMES
        .into_iter()
        .fold(Cli::command(), accept_more_times)
        .subcommands([reboot::command(), hosts::command()])
        .mut_subcommand("doctor", |it| doctor::add_flags(report::add_flag(it)))
        .mut_subcommand("info", info::add_flag)
        .mut_subcommand("deploy", deploy::add_flags)
        .mut_subcommand("top", add_name)
        .mut_subcommand("logs", add_name)
        .mut_subcommand("hosts", add_name)
        .mut_subcommand("run", |run| {
            let ask =
                |yes: clap::Arg| yes.hide(false).help_heading(None).help("Outside the cluster, run without asking");
            add_name(run).mut_arg("command", |command| command.index(2)).mut_arg("yes", ask)
        })
}

/// A command, its argument that is a time, and the parser.
type TimeArgument = (&'static str, &'static str, fn(&str) -> Result<When, String>);

const TIMES: [TimeArgument; 4] = [
    ("pause", "time", pause::parse_time),
    ("limits", "until", |text| When::parse(text, TimeUse::Until)),
    ("logs", "since", |text| When::parse(text, TimeUse::Since)),
    ("history", "since", |text| When::parse(text, TimeUse::Since)),
];

/// The field in [`Cli`] cannot hold every time, so it gets a placeholder. [`LaterArgs`] has the time.
fn accept_more_times(line: clap::Command, (command, argument, parse): TimeArgument) -> clap::Command {
    let check = move |text: &str| parse(text).map(|_| Moment::After(Duration::ZERO));
    let change = |it: clap::Arg| it.value_parser(check).allow_hyphen_values(argument == "since");
    line.mut_subcommand(command, |it| it.mut_arg(argument, change))
}

fn time(matches: &ArgMatches) -> Option<When> {
    TIMES.into_iter().find_map(|(command, argument, parse)| {
        parse(matches.subcommand_matches(command)?.get_raw(argument)?.next_back()?.to_str()?).ok()
    })
}

const NAME: &str = "droplet_or_group";

fn add_name(command: clap::Command) -> clap::Command {
    let help = "Any droplet, load balancer, Autoscale Pool or tag of the account [default: the cluster]";
    command.arg(clap::Arg::new(NAME).index(1).value_name("NAME").help_heading(None).help(help))
}

fn commands() -> clap::Command {
    CliCommand::augment_subcommands(clap::Command::new("dropscale")).subcommands([reboot::command(), hosts::command()])
}

/// What a command line has beyond [`Cli`].
#[derive(Debug, Default)]
pub struct LaterArgs {
    pub report: Option<PathBuf>,
    pub trials: doctor::Trials,
    pub only_checks_config: bool,
    pub deploy: deploy::DeployFlags,
    /// A droplet or a group.
    pub name: Option<String>,
    pub runs_unasked: bool,
    pub time: Option<When>,
    pub reboot: Option<reboot::RebootArgs>,
    pub hosts: Option<hosts::HostsArgs>,
}

/// Reads a command line that [`command`] has accepted. For a command that [`Cli`] lacks, it only has the global options.
pub fn parse(matches: &ArgMatches) -> Result<(Cli, LaterArgs), clap::Error> {
    let later = LaterArgs {
        report: report::path(matches).map(Into::into),
        trials: doctor::trials(matches)?,
        only_checks_config: info::is_check(matches),
        name: matches.subcommand().and_then(|(_, it)| it.try_get_one::<String>(NAME).ok().flatten().cloned()),
        runs_unasked: matches.subcommand_matches("run").is_some_and(|run| run.get_flag("yes")),
        time: time(matches),
        deploy: deploy::flags(matches)?,
        reboot: reboot::args(matches).transpose()?,
        hosts: hosts::args(matches).transpose()?,
    };
    let mut cli = if later.reboot.is_some() || later.hosts.is_some() {
        Cli { command: None, global: Global::from_arg_matches(matches)? }
    } else {
        Cli::from_arg_matches(matches)?
    };
    if later.hosts.is_some() {
        // Its output is for scripts, which would take a document with an error for addresses.
        cli.global.output.get_or_insert(Output::Text);
    }
    Ok((cli, later))
}

/// Monitor and autoscale a cluster of DigitalOcean Droplets from the terminal
#[derive(Debug, Clone, Parser)]
#[command(name = "dropscale", version = env!("DROPSCALE_VERSION"), mut_subcommands = accept_yes)]
#[command(help_template = help::TEMPLATE, styles = help::STYLES, max_term_width = 100)]
#[command(before_help = help::common_commands(&commands()), after_help = help::SHORT_END)]
#[command(before_long_help = help::all_commands(&commands()), after_long_help = help::long_end())]
pub struct Cli {
    /// The command. Without one, the terminal interface opens.
    #[command(subcommand)]
    pub command: Option<CliCommand>,
    /// The options that every command accepts.
    #[command(flatten)]
    pub global: Global,
}

/// The commands. `help` says in which order they are shown.
#[derive(Debug, Clone, Subcommand)]
pub enum CliCommand {
    /// Show the configuration and the cloud resources that it refers to
    Info,
    /// Show the metrics and the recommended action
    Status(StatusArgs),
    /// Show what each droplet does this second, with its programs
    Top(TopArgs),
    /// Add a clone and wait until it is healthy behind the load balancer
    Up(UpArgs),
    /// Drain and remove a clone
    Down(DownArgs),
    /// Add or remove clones until this many droplets are serving
    Scale(ScaleArgs),
    /// Take a droplet out of the load balancer, for example to debug it
    Detach(DropletArgs),
    /// Put a droplet back behind the load balancer
    Attach(AttachArgs),
    /// Power a droplet on
    PowerOn(DropletArgs),
    /// Release a new version to all clones, without downtime
    Deploy(DeployArgs),
    /// Scale up or down if the metrics require it
    Auto(AutoArgs),
    /// Show the limits, or change them on every machine for a while
    Limits(LimitsArgs),
    /// Pause autoscaling on every machine for a while
    Pause(PauseArgs),
    /// End the pause
    Resume,
    /// Release the lock of an operation that was killed
    Unlock(UnlockArgs),
    /// Show what autoscaling would have done and cost in the past
    Backtest(BacktestArgs),
    /// Manage existing droplets, such as the clones of scale.go
    Adopt(AdoptArgs),
    /// Check the configuration, the token and the cluster
    Doctor(DoctorArgs),
    /// Open a shell on a droplet
    Ssh(SshArgs),
    /// Run a command on all droplets
    Run(RunArgs),
    /// Show the logs of all droplets, merged by time
    Logs(LogsArgs),
    /// Show what the cluster or the account costs this month
    Cost,
    /// Show past operations and their reasons
    History(HistoryArgs),
    /// Try dropscale on a simulated cloud, without an account
    Demo(DemoArgs),
    /// Serve a simulated DigitalOcean API on this machine
    Simulate(SimulateArgs),
    /// Set up a cluster from one droplet, and write its configuration
    Init(InitArgs),
    /// Print the completion script for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page
    Man,
    /// Print the version
    Version,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::app::commands::DropletCount;

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }

    #[test]
    fn the_long_help_lists_each_command_once_and_the_short_one_starts_with_demo_and_init() {
        let (short, long) = (Cli::command().render_help().to_string(), Cli::command().render_long_help().to_string());
        let rows = |help: &str, name: &str| help.lines().filter(|line| line.starts_with(&format!("  {name} "))).count();
        for command in commands().get_subcommands() {
            assert_eq!(rows(&long, command.get_name()), 1, "{}", command.get_name());
        }
        assert!(short.contains("Start:\n  demo ") && short.lines().nth(6).unwrap().starts_with("  init "), "{short}");
        assert_eq!(
            (rows(&short, "simulate"), short.contains("--api-url"), long.contains("--api-url")),
            (0, false, true)
        );
    }

    #[test]
    fn global_options_are_accepted_before_and_after_the_command() {
        for line in [["dropscale", "--cluster", "web", "status"], ["dropscale", "status", "--cluster", "web"]] {
            let cli = Cli::try_parse_from(line).unwrap();
            assert_eq!(cli.global.flags.cluster.as_deref(), Some("web"));
            assert!(matches!(cli.command, Some(CliCommand::Status(_))));
        }
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for line in [
            vec!["dropscale", "auto", "--watch", "--every", "0s"],
            vec!["dropscale", "auto", "--every", "10s"],
            vec!["dropscale", "up", "web001"],
            vec!["dropscale", "pause"],
            vec!["dropscale", "pause", "5s"],
            vec!["dropscale", "limits", "--max", "9"],
            vec!["dropscale", "limits", "--end", "--until", "2h"],
            vec!["dropscale", "--token-file", "a", "--context", "b", "status"],
            vec!["dropscale", "--output", "xml", "status"],
            vec!["dropscale", "history", "--limit", "all"],
            vec!["dropscale", "backtest", "--targets", "50,101"],
            vec!["dropscale", "backtest", "--capacity", "0"],
            vec!["dropscale", "backtest", "--days", "0"],
            vec!["dropscale", "history", "--since", "yesterday"],
            vec!["dropscale", "doctor", "--yes"],
            vec!["dropscale", "doctor", "--fix", "--rehearse"],
            vec!["dropscale", "grow"],
            vec!["dropscale", "scale", "+"],
            vec!["dropscale", "scale", "++1"],
            vec!["dropscale", "scale", "-0"],
            vec!["dropscale", "auto", "--watch", "--listen", "9184"],
        ] {
            assert!(Cli::try_parse_from(&line).is_err(), "{line:?}");
        }
    }

    #[test]
    fn a_sign_makes_a_number_of_droplets_a_change() {
        for (text, expected) in
            [("4", DropletCount::Exactly(4)), ("+1", DropletCount::More(1)), ("-2", DropletCount::Fewer(2))]
        {
            let command = Cli::try_parse_from(["dropscale", "scale", text]).unwrap().command;
            assert!(matches!(command, Some(CliCommand::Scale(args)) if args.droplets == expected), "{text}");
        }
    }
}
