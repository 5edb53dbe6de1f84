//! The command line of 0.2.0. [`Cli`] refuses the commands and flags that came later, since it
//! cannot hold them.

mod args;

pub use args::{
    AdoptArgs, AttachArgs, AutoArgs, BacktestArgs, DemoArgs, DeployArgs, DoctorArgs, DownArgs,
    DropletArgs, HistoryArgs, InitArgs, LimitsArgs, LogsArgs, PauseArgs, RunArgs, ScaleArgs,
    SimulateArgs, SshArgs, StatusArgs, TopArgs, UnlockArgs, UpArgs,
};
use clap::{Parser, Subcommand};

use crate::app::commands::command_line::help;
use crate::app::commands::{self as program, CliCommand as New, accept_yes};
pub use crate::app::commands::{
    ColorChoice, Console, DropletCount, EXAMPLES, EXIT_CODES, Exit, Failure, Global, Output,
    OutputFormat, Style, complete,
};
#[doc(hidden)]
pub use crate::app::commands::{command_line, run_process};

/// Runs the command of a command line. Returns its exit code.
pub fn run(cli: &Cli) -> Exit {
    match cli.command.clone().map(CliCommand::upgrade).transpose() {
        Ok(command) => program::run(&program::Cli { command, global: cli.global.clone() }),
        Err(error) => {
            unreachable!("the program refuses the arguments of a released command: {error}")
        }
    }
}

/// Monitor and autoscale a cluster of DigitalOcean Droplets from the terminal
#[derive(Debug, Clone, Parser)]
#[command(name = "dropscale", version = env!("DROPSCALE_VERSION"), mut_subcommands = add_help)]
#[command(help_template = help::TEMPLATE, styles = help::STYLES, max_term_width = 100)]
#[command(before_help = help::common_commands(), after_help = help::SHORT_END)]
#[command(before_long_help = help::all_commands(), after_long_help = help::long_end())]
pub struct Cli {
    /// The command. Without one, the terminal interface opens.
    #[command(subcommand)]
    pub command: Option<CliCommand>,
    /// The options that every command accepts.
    #[command(flatten)]
    pub global: Global,
}

#[derive(Debug, Clone, Subcommand)]
pub enum CliCommand {
    Info,
    Status(StatusArgs),
    Top(TopArgs),
    Up(UpArgs),
    Down(DownArgs),
    Scale(ScaleArgs),
    Detach(DropletArgs),
    Attach(AttachArgs),
    PowerOn(DropletArgs),
    Deploy(DeployArgs),
    Auto(AutoArgs),
    Limits(LimitsArgs),
    Pause(PauseArgs),
    Resume,
    Unlock(UnlockArgs),
    Backtest(BacktestArgs),
    Adopt(AdoptArgs),
    Doctor(DoctorArgs),
    Ssh(SshArgs),
    Run(RunArgs),
    Logs(LogsArgs),
    Cost,
    History(HistoryArgs),
    Demo(DemoArgs),
    Simulate(SimulateArgs),
    Init(InitArgs),
    Completions { shell: clap_complete::Shell },
    Man,
    Version,
}

impl CliCommand {
    fn upgrade(self) -> Result<New, clap::Error> {
        Ok(match self {
            Self::Info => New::Info(program::InfoArgs::default()),
            Self::Status(args) => New::Status(args.upgrade()?),
            Self::Top(args) => New::Top(args.upgrade()?),
            Self::Up(args) => New::Up(args.upgrade()?),
            Self::Down(args) => New::Down(args.upgrade()?),
            Self::Scale(args) => New::Scale(args.upgrade()?),
            Self::Detach(args) => New::Detach(args.upgrade()?),
            Self::Attach(args) => New::Attach(args.upgrade()?),
            Self::PowerOn(args) => New::PowerOn(args.upgrade()?),
            Self::Deploy(args) => New::Deploy(args.upgrade()?),
            Self::Auto(args) => New::Auto(args.upgrade()?),
            Self::Limits(args) => New::Limits(args.upgrade()?),
            Self::Pause(args) => New::Pause(args.upgrade()?),
            Self::Resume => New::Resume,
            Self::Unlock(args) => New::Unlock(args.upgrade()?),
            Self::Backtest(args) => New::Backtest(args.upgrade()?),
            Self::Adopt(args) => New::Adopt(args.upgrade()?),
            Self::Doctor(args) => New::Doctor(args.upgrade()?),
            Self::Ssh(args) => New::Ssh(args.upgrade()?),
            Self::Run(args) => New::Run(args.upgrade()?),
            Self::Logs(args) => New::Logs(args.upgrade()?),
            Self::Cost => New::Cost(program::CostArgs::default()),
            Self::History(args) => New::History(args.upgrade()?),
            Self::Demo(args) => New::Demo(args.upgrade()?),
            Self::Simulate(args) => New::Simulate(args.upgrade()?),
            Self::Init(args) => New::Init(args.upgrade()?),
            Self::Man => New::Man,
            Self::Version => New::Version,
            Self::Completions { shell } => New::Completions { shell },
        })
    }
}

/// Copies the help texts from the program's command of the same name, and from its arguments.
fn add_help(command: clap::Command) -> clap::Command {
    let all = New::augment_subcommands(clap::Command::new("dropscale"));
    let Some(own) = all.find_subcommand(command.get_name()) else { return command };
    let add = |arg: clap::Arg| {
        let help = own
            .get_arguments()
            .find(|it| it.get_id() == arg.get_id())
            .and_then(clap::Arg::get_help);
        arg.help(help.cloned().unwrap_or_default())
    };
    accept_yes(command.about(own.get_about().cloned().unwrap_or_default()).mut_args(add))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn each_released_command_means_the_same_as_in_the_program() {
        let lines = "info|status -w|top|up -y|down web001|scale +2|detach a|attach --all|power-on \
                     a -y|deploy snap --retire-base|auto --watch --every 9s|limits --max 4 \
                     --until 2h|pause 2h -y|resume|unlock|backtest --days 2|adopt a b|doctor \
                     --fix|ssh a|run --rolling -- ls -l|logs --since 1h|cost|history --since \
                     2d|demo --seed 2|simulate|init --undo|completions zsh|man|version";
        assert_eq!(lines.split('|').count(), Cli::command().get_subcommands().count());
        for line in lines.split('|') {
            let words = || ["dropscale"].into_iter().chain(line.split(' '));
            let old = Cli::parse_from(words()).command;
            let new = program::Cli::parse_from(words()).command;
            assert_eq!(
                format!("{:?}", old.unwrap().upgrade().unwrap()),
                format!("{:?}", new.unwrap())
            );
        }
    }

    #[test]
    fn it_has_help_and_refuses_what_it_would_lose() {
        let help = Cli::command().find_subcommand_mut("down").unwrap().render_help().to_string();
        assert!(
            help.starts_with("Drain and remove a clone")
                && help.contains("Do not ask for confirmation"),
            "{help}"
        );
        for line in [["deploy", "--renew"], ["reboot", "web001"], ["pause", "tomorrow"]] {
            assert!(Cli::try_parse_from(["dropscale", line[0], line[1]]).is_err(), "{line:?}");
        }
    }
}
