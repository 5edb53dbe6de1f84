//! Runs the commands that are typed into the interface, whose output appears in a pane. Each
//! command has its own thread, so that it blocks neither the keyboard nor the control loop.
//! Commands use the interface's API client, and so share its rate limit.

mod config_changes;

use std::convert::Infallible;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use clap::Parser;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{cost, info};
use crate::app::commands::debug::run;
use crate::app::commands::release::hosts;
use crate::app::commands::scaling::backtest;
use crate::app::commands::start::doctor;
use crate::app::commands::{Cli, CliCommand};
use crate::app::program::capture::Capture;
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Console, Style};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::{Lookup, Opened};
use crate::app::program::options::Global;
use crate::app::program::session::Session;
use crate::app::program::subject::{Unconfigured, WatchedGroup};
use crate::config::{Config, Environment};
use crate::control::worker::series::run_on_all;
use crate::io::cloud::Cloud;
use crate::io::ssh::{RemoteCommand, RemoteShell};
use crate::model::cluster::Droplet;
use crate::tui::job::{Job, JobEnd, JobKind, JobOutput, JobRunner, JobScope, JobSubject};

const LIMIT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What the interface has opened.
#[derive(Clone)]
pub enum Connection {
    Clusters(Box<Session>),
    Account(Box<Unconfigured>),
}

#[derive(Clone)]
pub struct InterfaceJobs {
    /// The runtime of the control loop, to which the client's connections belong.
    pub runtime: Handle,
    pub connection: Connection,
    pub shell: Arc<dyn RemoteShell>,
    pub global: Global,
    pub environment: Environment,
    pub is_ascii: bool,
}

/// Closes a capture also if its command panics.
struct Ending(&'static Capture, Option<JobEnd>);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.close(self.1);
    }
}

impl JobRunner for InterfaceJobs {
    fn start(
        &self,
        job: Job,
        scope: JobScope,
        output: watch::Sender<JobOutput>,
        cancelled: CancellationToken,
    ) {
        let capture = Capture::new(output);
        let width = Some(scope.width.into());
        let style =
            Style { is_terminal: true, color: true, ascii: self.is_ascii, wide: false, width };
        let console = Console::captured(capture, style);

        let jobs = self.clone();
        let run = move || {
            let mut ending = Ending(capture, None);
            let work = Box::pin(jobs.run(&job.kind, &scope, &cancelled, console));
            ending.1 = Some(jobs.runtime.block_on(work));
        };
        if let Err(error) = thread::Builder::new().name("job".to_owned()).spawn(run) {
            console.fail(&Failure::new(Exit::Failed, format!("cannot start a thread: {error}")));
            capture.close(Some(JobEnd::Failed));
        }
    }
}

impl InterfaceJobs {
    async fn run(
        &self,
        kind: &JobKind,
        scope: &JobScope,
        cancelled: &CancellationToken,
        console: Console,
    ) -> JobEnd {
        let result = match kind {
            // This returns by itself after a cancellation, with the output so far.
            JobKind::Run { droplets, command } => {
                Some(self.run_on_droplets(droplets, command, cancelled, console).await)
            }
            JobKind::Command(words) => {
                let work = async {
                    tokio::select! {
                        result = Box::pin(self.dispatch(words, scope, console)) => result,
                        never = self.report_waits(console) => match never {},
                    }
                };
                cancelled.run_until_cancelled(work).await
            }
            JobKind::ConfigChanges => {
                Some(config_changes::show(scope, &self.global, &self.environment, console))
            }
        };
        let Some(result) = result.filter(|_| !cancelled.is_cancelled()) else {
            return JobEnd::Cancelled;
        };

        let exit = result.unwrap_or_else(|failure| {
            let flags = ClusterFlags::with_cluster(&self.global, None);
            let message = failure.message.map(|message| flags.add_to(&message).into());
            console.fail(&Failure { message, ..failure })
        });
        if exit == Exit::Done { JobEnd::Done } else { JobEnd::Failed }
    }

    /// Says so while the token's limit holds the requests of a command back.
    async fn report_waits(&self, console: Console) -> Infallible {
        let client = match &self.connection {
            Connection::Clusters(session) => &session.client,
            Connection::Account(account) => &account.client,
        };
        let mut was_waiting = false;
        loop {
            tokio::time::sleep(LIMIT_CHECK_INTERVAL).await;
            let usage = client.usage();
            let is_waiting = usage.paused_until.is_some() || usage.is_minute_full_for_metrics(1.0);
            if is_waiting {
                console.progress("Waiting for the API's request limit");
            } else if was_waiting {
                console.progress("Reading the rest");
            }
            was_waiting = is_waiting;
        }
    }

    async fn run_on_droplets(
        &self,
        droplets: &[Droplet],
        command: &RemoteCommand,
        cancelled: &CancellationToken,
        console: Console,
    ) -> Result<Exit, Failure> {
        let droplets: Vec<&Droplet> = droplets.iter().collect();
        let progress = |text: &str| console.progress(text);
        let results = run_on_all(&*self.shell, &droplets, command, cancelled, &progress).await;
        console.print(&run::describe(&results, console.style))?;
        let is_success = results.iter().all(|run| run.result.exit == Ok(0));
        Ok(if is_success { Exit::Done } else { Exit::Failed })
    }

    async fn dispatch(
        &self,
        words: &[String],
        scope: &JobScope,
        console: Console,
    ) -> Result<Exit, Failure> {
        let line = ["dropscale"].into_iter().chain(words.iter().map(String::as_str));
        let cli = Cli::try_parse_from(line);
        let cli = cli.map_err(|error| Failure::new(Exit::Usage, error.to_string()))?;

        let wanted = match &cli.command {
            Some(CliCommand::Info(args)) if args.check => {
                return info::check(&self.global, &self.environment, console);
            }
            Some(CliCommand::Cost(args)) => Lookup::whole_account_if(args.all),
            Some(CliCommand::Hosts(args)) => args.target(),
            _ => Lookup::Cluster,
        };
        let opened = Box::pin(self.open(wanted, scope, console)).await?;
        match (&cli.command, &opened) {
            (Some(CliCommand::Doctor(args)), Opened::Cluster(session)) => {
                Box::pin(doctor::run(args, session, console)).await
            }
            (Some(CliCommand::Info(_)), Opened::Cluster(session)) => {
                Box::pin(info::run(session, console)).await
            }
            (Some(CliCommand::Backtest(args)), _) => {
                Box::pin(backtest::run_on(args, opened.subject(), console)).await
            }
            (Some(CliCommand::Cost(args)), _) => {
                Box::pin(cost::run(args, opened.subject(), console)).await
            }
            (Some(CliCommand::Hosts(args)), _) => {
                Box::pin(hosts::run(args, opened.subject(), console)).await
            }
            _ => Err(Failure::new(Exit::Usage, "this command needs a configured cluster")),
        }
    }

    /// Opens what a command names, or else what is on the screen.
    async fn open(
        &self,
        wanted: Lookup<'_>,
        scope: &JobScope,
        console: Console,
    ) -> Result<Opened, Failure> {
        let is_of_screen = matches!(wanted, Lookup::Cluster | Lookup::ClusterOrAccount);
        let account = match (&self.connection, &scope.subject) {
            (Connection::Clusters(opened), JobSubject::Cluster(name)) => {
                let mut session = self.session_of(opened, name, scope.config.as_deref())?;
                session.palette_key.clone_from(&scope.palette_key);
                return Opened::find_in_session(wanted, session, console).await;
            }
            (Connection::Clusters(opened), JobSubject::Group(_)) => Unconfigured::beside(opened),
            (Connection::Account(account), _) => Unconfigured::clone(account),
        };

        if is_of_screen && let JobSubject::Group(id) = &scope.subject {
            let listing = account.list(console).await?;
            let group = listing.resources.group(id);
            return Ok(Opened::Group(Box::new(WatchedGroup::new(
                account, group, listing, console,
            ))));
        }
        Opened::find_in_account(wanted, account, console).await
    }

    fn session_of(
        &self,
        opened: &Session,
        cluster: &str,
        latest: Option<&Config>,
    ) -> Result<Session, Failure> {
        let mut config = latest.unwrap_or(&opened.config).clone();
        config.chosen = config.clusters.iter().position(|other| other.spec.name == cluster);
        if config.chosen.is_none() {
            let text = format!("the configuration no longer has the cluster {cluster:?}");
            return Err(Failure::new(Exit::Usage, text));
        }

        let mut session = opened.clone();
        session.command_flags = ClusterFlags::new(&self.global, &config);
        session.config = config;
        Ok(session)
    }
}
