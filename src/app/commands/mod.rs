//! The commands, one file each, with their arguments. `line` lists them, and `help` groups them by task. `scale` runs operations, and
//! `text` formats results for people.

mod adopt;
mod auto;
mod backtest;
mod completions;
mod cost;
mod demo;
mod deploy;
mod doctor;
mod find;
mod help;
mod history;
mod hosts;
mod info;
mod init;
mod interface;
mod limits;
mod line;
mod logs;
mod man;
mod operator;
mod pause;
mod reboot;
mod rehearse;
mod report;
mod rolling;
mod run;
mod scale;
mod simulate;
mod ssh;
mod status;
mod stdin;
mod text;
mod top;
mod unlock;

pub use adopt::AdoptArgs;
pub use backtest::BacktestArgs;
pub use completions::complete;
pub use demo::DemoArgs;
pub use deploy::DeployArgs;
pub use doctor::DoctorArgs;
pub use help::{EXAMPLES, EXIT_CODES};
pub use history::HistoryArgs;
pub use init::InitArgs;
pub use limits::LimitsArgs;
use line::LaterArgs;
#[doc(hidden)]
pub use line::command as command_line;
pub use line::{Cli, CliCommand};
pub use logs::LogsArgs;
pub use pause::PauseArgs;
pub use run::RunArgs;
pub use scale::{AttachArgs, DownArgs, DropletArgs, DropletCount, ScaleArgs, UpArgs};
use serde_json::json;
pub use simulate::SimulateArgs;
pub use ssh::SshArgs;
pub use status::StatusArgs;
pub use top::TopArgs;
pub use unlock::UnlockArgs;

use crate::app::program::cluster_flags::ClusterFlags;
pub use crate::app::program::console::{Console, Style};
pub use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::{Opened, Sought};
pub use crate::app::program::options::{ColorChoice, Global, Output, OutputFormat};
use crate::app::program::session::{Session, block_on};
use crate::app::program::settle::{change, settling};
use crate::app::program::subject::Subject;
use crate::app::program::{diagnostics, open_files};
use crate::app::service;
pub use crate::app::service::AutoArgs;
use crate::config::{Environment, Moment};
use crate::control::scaling::OperationKind;

/// Runs the command of a command line. Returns its exit code.
pub fn run(cli: &Cli) -> Exit {
    run_with(cli, &LaterArgs::default())
}

/// Runs the command line of this process, which has commands and flags that [`Cli`] has no field for.
#[doc(hidden)]
pub fn run_process() -> Exit {
    let matches = line::command().get_matches();
    let (cli, later) = line::parse(&matches).unwrap_or_else(|error| error.format(&mut line::command()).exit());
    run_with(&cli, &later)
}

fn run_with(cli: &Cli, later: &LaterArgs) -> Exit {
    open_files::raise_limit();
    let environment = Environment::current();
    let mut console = Console::new(&cli.global, &environment);
    if matches!(&cli.command, Some(CliCommand::Auto(args)) if args.watch) {
        console = console.non_blocking();
    }
    let exit = run_logged(cli, later, &environment, console).unwrap_or_else(|failure| {
        let flags = ClusterFlags::with_cluster(&cli.global, cli.global.flags.cluster.clone());
        let message = failure.message.map(|message| flags.complete(&message));
        console.fail(&Failure { message, ..failure })
    });
    console.drain();
    exit
}

/// Runs the command, with a log file if there is one.
fn run_logged(cli: &Cli, later: &LaterArgs, environment: &Environment, console: Console) -> Result<Exit, Failure> {
    let Some(path) = &cli.global.log_file else { return dispatch(cli, later, environment, console) };
    let file = diagnostics::start_file(path, &cli.global, console)?;
    let exit = dispatch(cli, later, environment, console);
    file.drain();
    exit
}

fn dispatch(cli: &Cli, later: &LaterArgs, environment: &Environment, console: Console) -> Result<Exit, Failure> {
    let global = &cli.global;
    let open = || {
        diagnostics::start(global, console);
        Session::open(global, environment, console)
    };
    let operate =
        |kind, name, yes| change(&open()?, console, async |it| scale::run(kind, name, yes, it, console).await);
    let (name, all) = (later.name.as_deref(), Sought::ClusterOrAccount);
    let time = |given: Moment| later.time.clone().unwrap_or_else(|| given.into());
    let look = Look { global, environment, console };
    if let Some(args) = &later.reboot {
        return change(&open()?, console, async |it| reboot::run(args, it, console).await);
    }
    if let Some(args) = &later.hosts {
        return look.at(Sought::named(name, &[]), async |it| hosts::run(args, it, console).await);
    }
    match &cli.command {
        Some(CliCommand::Info) if later.only_checks_config => info::check(global, environment, console),
        Some(CliCommand::Info) => block_on(info::run(&open()?, console)),
        Some(CliCommand::Status(args)) => look.at(all, async |it| status::run(args, it, console).await),
        Some(CliCommand::Top(_)) if console.is_interactive() => {
            interface::show_live(Sought::named(name, &[]), global, environment, console)
        }
        Some(CliCommand::Top(args)) => look.at(Sought::named(name, &[]), async |it| top::run(args, it, console).await),
        Some(CliCommand::Up(args)) => operate(OperationKind::UP, None, args.yes),
        Some(CliCommand::Down(args)) => operate(OperationKind::DOWN, args.name.as_deref(), args.yes),
        Some(CliCommand::Detach(args)) => operate(OperationKind::DETACH, Some(&args.name), args.yes),
        Some(CliCommand::Attach(args)) if args.all => {
            change(&open()?, console, async |it| Box::pin(scale::attach_all(args.yes, it, console)).await)
        }
        Some(CliCommand::Attach(args)) => operate(OperationKind::ATTACH, args.name.as_deref(), args.yes),
        Some(CliCommand::PowerOn(args)) => operate(OperationKind::POWER_ON, Some(&args.name), args.yes),
        Some(CliCommand::Deploy(args)) => {
            change(&open()?, console, async |it| deploy::run(args, later.deploy, it, console).await)
        }
        Some(CliCommand::Scale(args)) => {
            change(&open()?, console, async |it| scale::set_count(args, it, console).await)
        }
        Some(CliCommand::Auto(args)) if args.watch => block_on(service::run(args, global, environment, console)),
        Some(CliCommand::Auto(_)) => change(&open()?, console, async |it| auto::run(it, console).await),
        Some(CliCommand::Limits(args)) => {
            change(&open()?, console, async |it| limits::run(args, args.until.map(time), it, console).await)
        }
        Some(CliCommand::Pause(args)) => {
            change(&open()?, console, async |it| pause::pause(&time(args.time), it, console).await)
        }
        Some(CliCommand::Resume) => change(&open()?, console, async |it| pause::resume(it, console).await),
        Some(CliCommand::Unlock(args)) => {
            change(&open()?, console, async |it| unlock::run(args, it, environment, console).await)
        }
        Some(CliCommand::Backtest(args)) => {
            diagnostics::start(global, console);
            block_on(backtest::run(args, global, environment, console))
        }
        Some(CliCommand::Adopt(args)) => change(&open()?, console, async |it| adopt::run(args, it, console).await),
        Some(CliCommand::Doctor(args)) => match &later.report {
            Some(path) => {
                diagnostics::start(global, console);
                block_on(report::run(path, args, global, environment, console))
            }
            None => change(&open()?, console, async |it| doctor::run(args, later.trials, it, console).await),
        },
        Some(CliCommand::Ssh(args)) => {
            let wanted = args.name.as_deref().map_or(Sought::Cluster, Sought::Droplet);
            look.at(wanted, async |it| ssh::run(args, it, global.dry_run, console).await)
        }
        Some(CliCommand::Run(args)) => look.at(Sought::named(name, &args.on), async |it| {
            let command = Box::pin(run::run(args, it, later.runs_unasked, global.dry_run, console));
            if let Subject::Cluster(session) = it { settling(command, session, console).await } else { command.await }
        }),
        Some(CliCommand::Logs(args)) => look.at(Sought::named(name, &args.on), async |it| {
            logs::run(args, &time(args.since), it, global.dry_run, console).await
        }),
        Some(CliCommand::Cost) => look.at(all, async |it| cost::run(it, console).await),
        Some(CliCommand::History(args)) => {
            diagnostics::start(global, console);
            block_on(history::run(args, args.since.map(time), global, environment, console))
        }
        Some(CliCommand::Init(args)) if args.undo => {
            change(&open()?, console, async |it| init::undo(args, it, console).await)
        }
        Some(CliCommand::Init(args)) => {
            diagnostics::start(global, console);
            block_on(init::run(args, global, environment, console))
        }
        Some(CliCommand::Completions { shell }) => completions::run(*shell, console),
        Some(CliCommand::Man) => man::run(console),
        Some(CliCommand::Version) => {
            let version = env!("CARGO_PKG_VERSION");
            console.show(|| json!({ "version": version }), || format!("dropscale {version}\n"))?;
            Ok(Exit::Done)
        }
        Some(CliCommand::Simulate(args)) => {
            diagnostics::start(global, console);
            block_on(simulate::run(args, console))
        }
        Some(CliCommand::Demo(args)) => demo::run(args, global, environment, console),
        None => interface::run(global, environment, console),
    }
}

/// Runs the commands that also work outside a cluster.
struct Look<'a> {
    global: &'a Global,
    environment: &'a Environment,
    console: Console,
}

impl Look<'_> {
    fn at(self, wanted: Sought<'_>, run: impl AsyncFnOnce(Subject) -> Result<Exit, Failure>) -> Result<Exit, Failure> {
        let Self { global, environment, console } = self;
        diagnostics::start(global, console);
        block_on(Box::pin(async { run(Opened::find(wanted, global, environment, console).await?.subject()).await }))
    }
}

#[cfg(test)]
mod tests;
