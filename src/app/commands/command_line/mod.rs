//! The command line parser and its list of commands. Each command declares its arguments beside its
//! code.

pub(super) mod habits;
pub mod help;
pub mod palette;
mod palette_run;

use clap::{CommandFactory, Parser, Subcommand};

use super::debug::reboot;
use super::release::hosts;
use super::{
    AdoptArgs, AttachArgs, AutoArgs, BacktestArgs, CostArgs, DemoArgs, DeployArgs, DoctorArgs,
    DownArgs, DropletArgs, Global, HistoryArgs, InfoArgs, InitArgs, LimitsArgs, LogsArgs,
    PauseArgs, ReplaceArgs, RollbackArgs, RunArgs, ScaleArgs, SimulateArgs, SshArgs, StatusArgs,
    TopArgs, UnlockArgs, UpArgs,
};

/// Adds a hidden `--yes` to commands that never ask, because scripts pass it to them anyway.
pub fn accept_yes(command: clap::Command) -> clap::Command {
    let never_asks = ["auto", "limits", "pause", "resume", "run"].contains(&command.get_name())
        && command.get_arguments().all(|arg| arg.get_id() != "yes");
    let yes =
        clap::Arg::new("yes").short('y').long("yes").action(clap::ArgAction::SetTrue).hide(true);
    if never_asks { command.arg(yes) } else { command }
}

pub fn command() -> clap::Command {
    Cli::command()
}

/// Monitor and autoscale a cluster of DigitalOcean Droplets from the terminal
#[derive(Debug, Clone, Parser)]
#[command(name = "dropscale", version = env!("DROPSCALE_VERSION"), mut_subcommands = accept_yes)]
#[command(help_template = help::TEMPLATE, styles = help::STYLES, max_term_width = 100)]
#[command(before_help = help::common_commands(), after_help = help::SHORT_END)]
#[command(before_long_help = help::all_commands(), after_long_help = help::long_end())]
pub struct Cli {
    /// The command. Without one, the terminal interface opens.
    #[command(subcommand)]
    pub command: Option<CliCommand>,
    /// The options that every command accepts.
    #[command(flatten)]
    pub(crate) global: Global,
}

/// The commands. `help` says in which order they are shown.
#[derive(Debug, Clone, Subcommand)]
pub enum CliCommand {
    /// Show the configuration and the cloud resources that it refers to
    Info(InfoArgs),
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
    Cost(CostArgs),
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
    /// Reboot droplets one at a time, each outside the load balancer
    Reboot(reboot::RebootArgs),
    /// List the droplets for a deploy tool, such as Ansible
    Hosts(hosts::HostsArgs),
    /// Roll back to the previous version, like `deploy --undo`
    #[command(mut_args = RollbackArgs::hide_unused)]
    Rollback(RollbackArgs),
    /// Add a new clone, and then remove the named one
    Replace(ReplaceArgs),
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
        let short = Cli::command().render_help().to_string();
        let long = Cli::command().render_long_help().to_string();
        let rows = |help: &str, name: &str| {
            help.lines().filter(|line| line.starts_with(&format!("  {name} "))).count()
        };
        for command in command().get_subcommands() {
            assert_eq!(rows(&long, command.get_name()), 1, "{}", command.get_name());
        }
        assert!(
            short.contains("Start:\n  demo ")
                && short.lines().nth(6).unwrap().starts_with("  init "),
            "{short}"
        );
        assert_eq!(
            (rows(&short, "simulate"), short.contains("--api-url"), long.contains("--api-url")),
            (0, false, true)
        );
    }

    #[test]
    fn global_options_are_accepted_before_and_after_the_command() {
        for line in [
            ["dropscale", "--cluster", "web", "status"],
            ["dropscale", "status", "--cluster", "web"],
        ] {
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
            vec!["dropscale", "pause", "5"],
            vec!["dropscale", "limits", "--max", "9"],
            vec!["dropscale", "limits", "--end", "--until", "2h"],
            vec!["dropscale", "--token-file", "a", "--context", "b", "status"],
            vec!["dropscale", "--output", "xml", "status"],
            vec!["dropscale", "history", "--limit", "all"],
            vec!["dropscale", "backtest", "--targets", "50,101"],
            vec!["dropscale", "backtest", "--capacity", "0"],
            vec!["dropscale", "backtest", "--days", "0"],
            vec!["dropscale", "history", "--since", "lately"],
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
        for (text, expected) in [
            ("4", DropletCount::Exactly(4)),
            ("+1", DropletCount::More(1)),
            ("-2", DropletCount::Fewer(2)),
        ] {
            let command = Cli::try_parse_from(["dropscale", "scale", text]).unwrap().command;
            assert!(
                matches!(command, Some(CliCommand::Scale(args)) if args.droplets == expected),
                "{text}"
            );
        }
    }
}
