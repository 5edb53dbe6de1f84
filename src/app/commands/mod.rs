//! The commands, each with its arguments, in a folder for each section of `--help`. `command_line`
//! lists and parses them. `operator` runs their operations, `steps` shows the progress, and `text`
//! formats results for people.

pub(crate) mod command_line;
mod consent;
mod debug;
mod find;
mod operator;
pub mod outputs;
mod release;
mod scaling;
mod start;
mod steps;
mod text;
mod unmanaged;
mod watch;
mod without_cluster;

use std::env;
use std::ffi::OsString;

use clap::Parser;
pub(crate) use command_line::help::{EXAMPLES, EXIT_CODES};
pub use command_line::palette::parse as parse_palette;
pub use command_line::{Cli, CliCommand, command as command_line};
pub(crate) use debug::logs::LogsArgs;
pub(crate) use debug::replace::ReplaceArgs;
pub(crate) use debug::run::RunArgs;
pub(crate) use debug::ssh::SshArgs;
pub(crate) use debug::unlock::UnlockArgs;
pub use release::deploy::DeployArgs;
pub(crate) use release::deploy::RollbackArgs;
pub(crate) use scaling::backtest::BacktestArgs;
pub(crate) use scaling::limits::LimitsArgs;
pub(crate) use scaling::pause::PauseArgs;
pub(crate) use scaling::scale::{
    AttachArgs, DownArgs, DropletArgs, DropletCount, ScaleArgs, UpArgs,
};
use serde_json::json;
pub(crate) use start::adopt::AdoptArgs;
pub(crate) use start::demo::DemoArgs;
pub use start::demo::virtual_time::VirtualDemo;
pub(crate) use start::doctor::DoctorArgs;
pub(crate) use start::init::InitArgs;
pub(crate) use watch::cost::CostArgs;
pub(crate) use watch::history::HistoryArgs;
pub(crate) use watch::info::InfoArgs;
pub(crate) use watch::status::StatusArgs;
pub(crate) use watch::top::TopArgs;
pub use without_cluster::completions::complete;
pub(crate) use without_cluster::simulate::SimulateArgs;

use self::command_line::habits;
use self::consent::Consent;
use self::debug::{detach, logs, reboot, replace, run, ssh, unlock};
use self::release::{deploy, hosts};
use self::scaling::{auto, backtest, limits, pause, scale};
use self::start::doctor::{self, report};
use self::start::{adopt, demo, init};
use self::watch::{cost, history, info, interface, status, top};
use self::without_cluster::{completions, man, simulate};
use crate::app::program::cluster_flags::{ClusterFlags, LogFlags};
pub(crate) use crate::app::program::console::Console;
pub(crate) use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::{Lookup, Opened};
pub(crate) use crate::app::program::options::Global;
pub use crate::app::program::options::Output;
use crate::app::program::printable::print_error;
use crate::app::program::refusals::{Purpose, RefusalReport, way_on};
use crate::app::program::session::{Session, block_on};
use crate::app::program::settle::{change, settling};
use crate::app::program::subject::Subject;
use crate::app::program::token_expiry::warn_of_expiry;
use crate::app::program::{diagnostics, open_files};
use crate::app::service;
pub(crate) use crate::app::service::AutoArgs;
use crate::config::Environment;
use crate::control::scaling::Kind;
use crate::util::text::is_safe;

/// Runs the command line of this process.
pub fn run_process() -> Exit {
    let mut cli = match parse_arguments() {
        Ok(cli) => cli,
        Err(error) => return show_usage(&error),
    };
    if matches!(cli.command, Some(CliCommand::Hosts(_))) && cli.global.output.is_none() {
        // `hosts` is for scripts, which would mistake a JSON error document for addresses.
        cli.global.output = Some(Output::Text);
    }
    run(&cli)
}

fn parse_arguments() -> Result<Cli, clap::Error> {
    let words: Result<Vec<String>, _> = env::args_os().map(OsString::into_string).collect();
    // Arguments that are not UTF-8, such as some paths, go to the parser unchanged.
    let Some((program, words)) = words.as_deref().ok().and_then(<[String]>::split_first) else {
        return Cli::try_parse();
    };

    let words = habits::join_times(words.to_vec());
    Cli::try_parse_from([program].into_iter().chain(&words))
        .map_err(|error| habits::add_tip(error, &words))
}

/// Exits with the help, or with the mistake in the command line.
fn show_usage(error: &clap::Error) -> Exit {
    // The parser repeats arguments as they are, and a script may have taken them from the cloud.
    let is_printable = env::args_os().all(|word| word.to_string_lossy().chars().all(is_safe));
    if is_printable || error.exit_code() == 0 {
        error.exit();
    }
    print_error(error.to_string().trim_end());
    Exit::Usage
}

pub fn run(cli: &Cli) -> Exit {
    open_files::raise_limit();
    let global = &cli.global;
    let environment = &Environment::current();
    let console = Console::new(global, environment);
    let console = match &cli.command {
        Some(CliCommand::Auto(args)) if args.watch => console.non_blocking(),
        // These commands hand the terminal to the interface or to another program.
        None | Some(CliCommand::Top(_) | CliCommand::Demo(_) | CliCommand::Ssh(_)) => {
            console.with_screen(false, environment)
        }
        Some(_) => console.with_screen(true, environment),
    };

    let invocation = Invocation { global, environment, console, command: cli.command.as_ref() };
    let exit = match invocation.run_logged() {
        Ok(exit) => exit,
        Err(failure) => {
            let flags = ClusterFlags::as_given(global).with_variables(environment);
            let message = failure.message.map(|message| flags.add_to(&message).into());
            console.fail(&Failure { message, ..failure })
        }
    };
    console.drain();
    exit
}

#[derive(Clone, Copy)]
struct Invocation<'a> {
    global: &'a Global,
    environment: &'a Environment,
    console: Console,
    command: Option<&'a CliCommand>,
}

impl Invocation<'_> {
    /// Runs the command, with a log file if there is one.
    fn run_logged(self) -> Result<Exit, Failure> {
        let command = self.command;
        let log_file = match &self.global.log_file {
            Some(path) => {
                let has_all_clusters = matches!(command, Some(CliCommand::Auto(args)) if args.all);
                let flags = LogFlags::new(self.global, self.environment, has_all_clusters);
                Some(diagnostics::start_file(path, self.global, flags, self.console)?)
            }
            None => None,
        };
        let exit = match command {
            Some(command) => self.dispatch(command).map_err(|it| self.improve_advice(command, it)),
            None => interface::run(self.global, self.environment, self.console),
        };
        if let Some(log_file) = log_file {
            log_file.drain();
        }
        exit
    }

    fn improve_advice(self, command: &CliCommand, failure: Failure) -> Failure {
        if failure.exit != Exit::Usage {
            return failure;
        }
        unmanaged::explain(command, self.global, self.environment, self.console).unwrap_or(failure)
    }

    fn dispatch(self, command: &CliCommand) -> Result<Exit, Failure> {
        use CliCommand as C;
        let Self { global, environment, console, .. } = self;
        let operate = |kind, name, consent| {
            self.change_slowly(async |session| {
                Box::pin(scale::run(kind, name, consent, session, console)).await
            })
        };

        match command {
            C::Info(args) if args.check => info::check(global, environment, console),
            C::Info(_) => block_on(info::run(&self.open()?, console)),
            C::Status(args) => self.watch(Lookup::whole_account_if(args.all), async |subject| {
                status::run(args, subject, console).await
            }),
            C::Top(args) if console.is_interactive() => {
                interface::show_live(args.target(), global, environment, console)
            }
            C::Top(args) => {
                self.watch(args.target(), async |subject| top::run(args, subject, console).await)
            }
            C::Up(args) => operate(Kind::Up, None, Consent::of_yes(args.yes)),
            C::Down(args) => operate(Kind::Down, args.name.as_deref(), args.consent()),
            C::Detach(args) => self
                .change_slowly(async |session| Box::pin(detach::run(args, session, console)).await),
            C::Attach(args) if args.all => self.change_slowly(async |session| {
                Box::pin(scale::attach_all(args.yes, session, console)).await
            }),
            C::Attach(args) => {
                operate(Kind::Attach, args.name.as_deref(), Consent::of_yes(args.yes))
            }
            C::PowerOn(args) => operate(Kind::PowerOn, Some(&args.name), Consent::of_yes(args.yes)),
            C::Reboot(args) => {
                self.change_slowly(async |session| reboot::run(args, session, console).await)
            }
            C::Replace(args) => {
                self.change_slowly(async |session| replace::run(args, session, console).await)
            }
            C::Deploy(args) => {
                self.change_slowly(async |session| deploy::run(args, session, console).await)
            }
            C::Rollback(args) => self.dispatch(&C::Deploy(args.to_deploy()?)),
            C::Hosts(args) => {
                self.watch(args.target(), async |subject| hosts::run(args, subject, console).await)
            }
            C::Scale(args) => self.change_slowly(async |session| {
                Box::pin(scale::set_count(args, session, console)).await
            }),
            C::Auto(args) if args.watch => {
                block_on(service::run(args, global, environment, console))
            }
            C::Auto(_) => self.change_slowly(async |session| auto::run(session, console).await),
            C::Limits(args) => {
                self.change(async |session| limits::run(args, session, console).await)
            }
            C::Pause(args) => {
                self.change(async |session| pause::pause(args, session, console).await)
            }
            C::Resume => self.change(async |session| pause::resume(session, console).await),
            C::Unlock(args) => {
                self.change(async |session| unlock::run(args, session, environment, console).await)
            }
            C::Backtest(args) => self.block_on(backtest::run(args, global, environment, console)),
            C::Adopt(args) => self.change(async |session| adopt::run(args, session, console).await),
            C::Doctor(args) => match &args.report {
                Some(path) => self.block_on(report::run(path, args, global, environment, console)),
                None => {
                    self.change_slowly(async |session| doctor::run(args, session, console).await)
                }
            },
            C::Ssh(args) => {
                let wanted = args.name.as_deref().map_or(Lookup::Cluster, Lookup::Droplet);
                self.watch(wanted, async |subject| {
                    ssh::run(args, subject, global.dry_run, console).await
                })
            }
            C::Run(args) => self.run_on_droplets(args),
            C::Logs(args) => self.watch(args.target(), async |subject| {
                logs::run(args, subject, global.dry_run, console).await
            }),
            C::Cost(args) => self.watch(Lookup::whole_account_if(args.all), async |subject| {
                cost::run(args, subject, console).await
            }),
            C::History(args) => self.block_on(history::run(args, global, environment, console)),
            C::Init(args) if args.undo => {
                self.change(async |session| init::undo(args, session, console).await)
            }
            C::Init(args) => self.block_on(init::run(args, global, environment, console)),
            C::Completions { shell } => completions::run(*shell, console),
            C::Man => man::run(console),
            C::Version => print_version(console),
            C::Simulate(args) => self.block_on(simulate::run(args, console)),
            C::Demo(args) => demo::run(args, global, environment, console),
        }
    }

    fn run_on_droplets(self, args: &RunArgs) -> Result<Exit, Failure> {
        self.watch(args.target(), async |subject| {
            let run = Box::pin(run::run(args, subject, self.global.dry_run, self.console));
            match subject {
                Subject::Cluster(session) => {
                    if args.rolling {
                        self.warn_of_expiry(session);
                    }
                    settling(run, session, self.console).await
                }
                Subject::Group(_) => run.await,
            }
        })
    }

    fn open(self) -> Result<Session, Failure> {
        diagnostics::start(self.global, self.console);
        Session::open(self.global, self.environment, self.console)
    }

    /// Runs a command that may change the selected cluster.
    fn change(
        self,
        run: impl AsyncFnOnce(&Session) -> Result<Exit, Failure>,
    ) -> Result<Exit, Failure> {
        let session = self.open()?;
        self.report_refusals(change(&session, self.console, run), &session)
    }

    /// Like [`Self::change`], for a command that waits for droplets and may outlast its token.
    fn change_slowly(
        self,
        run: impl AsyncFnOnce(&Session) -> Result<Exit, Failure>,
    ) -> Result<Exit, Failure> {
        let session = self.open()?;
        self.warn_of_expiry(&session);
        self.report_refusals(change(&session, self.console, run), &session)
    }

    /// Follows a command's result with the writes that DigitalOcean has refused, if there are any.
    fn report_refusals(
        self,
        result: Result<Exit, Failure>,
        session: &Session,
    ) -> Result<Exit, Failure> {
        use CliCommand as C;
        let purpose = match self.command {
            Some(C::Up(_) | C::Scale(_) | C::Auto(_)) => Purpose::Growth,
            Some(C::Deploy(args)) => Purpose::Release(args.flags()),
            _ => Purpose::Other,
        };
        let log = session.client.write_log();
        match RefusalReport::new(&log, |refused| way_on(refused, session.spec(), &purpose)) {
            Some(report) => Ok(report.conclude(result, &session.command_flags, self.console)),
            None => result,
        }
    }

    fn warn_of_expiry(self, session: &Session) {
        if !session.dry_run {
            warn_of_expiry(session.doctl_context.as_deref(), self.environment, self.console);
        }
    }

    /// Runs a command that also works outside a cluster.
    fn watch(
        self,
        wanted: Lookup<'_>,
        run: impl AsyncFnOnce(Subject) -> Result<Exit, Failure>,
    ) -> Result<Exit, Failure> {
        let Self { global, environment, console, .. } = self;
        self.block_on(Box::pin(async {
            run(Opened::find(wanted, global, environment, console).await?.subject()).await
        }))
    }

    /// Runs a command that loads the configuration itself.
    fn block_on(self, run: impl Future<Output = Result<Exit, Failure>>) -> Result<Exit, Failure> {
        diagnostics::start(self.global, self.console);
        block_on(run)
    }
}

fn print_version(console: Console) -> Result<Exit, Failure> {
    let version = env!("CARGO_PKG_VERSION");
    console.show(|| json!({ "version": version }), || format!("dropscale {version}\n"))?;
    Ok(Exit::Done)
}

#[cfg(test)]
mod tests;
