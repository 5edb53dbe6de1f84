//! Starts the terminal interface. It runs on the main thread, and the control loop on another one.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::jobs::{Connection, InterfaceJobs};
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::config_watch::{ConfigWatch, keep_identity};
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::{Lookup, Opened};
use crate::app::program::options::{ColorChoice, Global};
use crate::app::program::printable::print_error;
use crate::app::program::session::{Session, random_nonces, shut_down};
use crate::app::program::subject::Unconfigured;
use crate::app::program::token_expiry::expiry_warning;
use crate::app::program::unfinished::{ended_series, not_carried_out, not_sent, unfinished};
use crate::config::keymap::PageName;
use crate::config::{
    self, Config, ConfigError, ConfigErrors, Environment, Flags, ReloadedSettings,
};
use crate::control::recording::{Recorder, record_state};
use crate::control::worker::{
    self, AccountSetup, AppState, ClusterSetup, Command, Handle, Reviews, Setup, SharedCache,
    start_reviews,
};
use crate::io::cloud::digitalocean::Client;
use crate::io::hook::{Hooks, Processes};
use crate::io::multiplexer::OuterTerminal;
use crate::io::ssh::{ConfiguredHooks, RemoteShell};
use crate::model::cluster::{Group, ToAdvice, advise};
use crate::tui::{
    self, Appearance, Colors, Options, TerminalSettings, Theme, ThemeChoice, ThemeError, TuiError,
    find_editor,
};

use crate::util::hang::{FILE_LIMIT, unless_hanging};

/// How long a running operation may take to end and release its lock when the user quits.
const STOP_TIMEOUT: Duration = Duration::from_millis(1500);

/// How often the configuration file is checked for changes.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl From<TuiError> for Failure {
    fn from(error: TuiError) -> Self {
        let exit =
            if matches!(error, TuiError::NotATerminal { .. }) { Exit::Usage } else { Exit::Failed };
        Self::new(exit, &error)
    }
}

/// Shows the configured clusters, or else the account.
pub fn run(global: &Global, environment: &Environment, console: Console) -> Result<Exit, Failure> {
    let Some(account) = Unconfigured::open(global, environment, console)? else {
        let session = Session::open_all(global, environment, console)?;
        return show_clusters(&session, None, global, environment, console);
    };

    let runtime = runtime()?;
    let mut group = None;
    if let Some(name) = &global.flags.cluster {
        let listing = runtime.block_on(account.list(console))?;
        group = Some(listing.find_group(name)?);
    }
    watch_account(runtime, &account, group, None, global, environment, console)
}

/// Starts with the live page of a cluster or a group.
pub fn show_live(
    wanted: Lookup<'_>,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let runtime = runtime()?;
    let page = Some(PageName::Live);
    match runtime.block_on(Box::pin(Opened::find(wanted, global, environment, console)))? {
        Opened::Cluster(session) => {
            drop(runtime);
            show_clusters(&session, page, global, environment, console)
        }
        Opened::Group(watched) => watch_account(
            runtime,
            &watched.account,
            Some(watched.group),
            page,
            global,
            environment,
            console,
        ),
    }
}

fn watch_account(
    runtime: Runtime,
    account: &Unconfigured,
    group: Option<Group>,
    first_page: Option<PageName>,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    const ACCOUNT_INDEX: usize = 0;
    const GROUP_INDEX: usize = 1;

    let cluster = if group.is_some() { GROUP_INDEX } else { ACCOUNT_INDEX };
    let setup = Setup {
        account: Some(AccountSetup { group, ..AccountSetup::default() }),
        focus: Some(cluster),
        ..Setup::new(Vec::new(), random_nonces())
    };
    let Detected { options, appearance } =
        detect(global, Some(&account.config), environment, console)?;
    let options = with_config(&account.config, options);
    let command_flags = ClusterFlags::with_cluster(global, None).flags;

    account.client.stop_waiting_for_limits();
    let sources = start(&runtime, Arc::clone(&account.client), Arc::new(Processes), setup, None);
    repeat_warnings(&sources.handle, &account.config, global, environment);
    let connection = Connection::Account(Box::new(account.clone()));
    let shell = Arc::new(account.config.ssh.clone());
    let options = with_jobs(options, &runtime, connection, shell, global, environment);
    let (_sender, options) =
        watch::channel(Options { cluster, first_page, command_flags, ..options });
    show(runtime, sources, options, appearance, None)
}

fn show_clusters(
    session: &Session,
    first_page: Option<PageName>,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let config = &session.config;
    let clusters = config.clusters.iter().map(|cluster| ClusterSetup {
        spec: Arc::clone(&cluster.spec),
        policy: Arc::clone(&cluster.policy),
        // A command that opens a page only watches, and must not start autoscaling.
        auto: cluster.auto && first_page.is_none(),
    });
    let reloaded = ReloadedSettings::default();
    let setup = Setup {
        account: Some(AccountSetup { timing: config.cluster().spec.timing.clone(), group: None }),
        focus: Some(config.selected()),
        read_only: config.read_only,
        dry_run: session.dry_run,
        journal_writer: session.journal_writer(),
        live: Some(Arc::new(Arc::clone(&session.hooks))),
        shell: session.hooks.clone(),
        reloaded: reloaded.clone(),
        ..Setup::new(clusters.collect(), random_nonces())
    };

    let shows_clusters = config.chosen.is_none() && config.clusters.len() > 1;
    let Detected { options, appearance } = detect(global, Some(config), environment, console)?;
    let options = with_config(config, options);
    let command_flags = ClusterFlags::with_cluster(global, None).flags;
    let runtime = runtime()?;
    let connection = Connection::Clusters(Box::new(session.clone()));
    let options =
        with_jobs(options, &runtime, connection, session.hooks.clone(), global, environment);
    let (options_sender, options_receiver) = watch::channel(Options {
        cluster: config.selected(),
        first_page: first_page.or(shows_clusters.then_some(PageName::Clusters)),
        command_flags,
        ..options
    });

    session.client.stop_waiting_for_limits();
    let mut sources = start(
        &runtime,
        Arc::clone(&session.client),
        session.final_logs.clone(),
        setup,
        session.shared_cache(),
    );
    repeat_warnings(&sources.handle, config, global, environment);
    if let Some(context) = &session.doctl_context {
        runtime.spawn(warn_when_autoscaling_starts(
            context.clone(),
            environment.clone(),
            sources.handle.state.clone(),
            sources.handle.commands.clone(),
        ));
    }
    let (config_sender, config_receiver) = watch::channel(Some(Arc::new(config.clone())));
    sources.config = config_receiver;
    runtime.spawn(follow_configuration(
        config.clone(),
        Flags { any_cluster: true, ..global.flags.clone() },
        environment.clone(),
        Arc::clone(&session.hooks),
        reloaded,
        sources.handle.commands.clone(),
        InterfaceUpdates { options: options_sender, config: config_sender },
    ));
    show(runtime, sources, options_receiver, appearance, session.recorder.clone())
}

/// Repeats the warnings about which account is used, on the account's page and in the selected
/// cluster, because the interface covers what was printed before it opened.
fn repeat_warnings(handle: &Handle, config: &Config, global: &Global, environment: &Environment) {
    let address = config::api_url_warning(config, &global.flags, environment);
    let team = config::team_warning(&global.flags, environment);
    let account_index = config.clusters.len();
    for problem in address.into_iter().chain(team) {
        for cluster in BTreeSet::from([config.selected(), account_index]) {
            // Sending cannot fail, because the queue is still empty.
            let _ = handle.commands.try_send(Command::ReportConfiguration {
                cluster,
                problem: problem.clone().into(),
            });
        }
    }
}

/// Warns of an expiring token in each cluster whose autoscaling is turned on here.
async fn warn_when_autoscaling_starts(
    doctl_context: String,
    environment: Environment,
    mut state: watch::Receiver<Arc<AppState>>,
    commands: mpsc::Sender<Command>,
) {
    let mut were_scaling = BTreeSet::new();
    loop {
        let current = Arc::clone(&state.borrow_and_update());
        let scaling: BTreeSet<usize> =
            (0..current.clusters.len()).filter(|index| current.clusters[*index].auto).collect();

        for &cluster in scaling.difference(&were_scaling) {
            // The file is read again, because doctl may have renewed the token meanwhile.
            let context = doctl_context.clone();
            let environment = environment.clone();
            let read = move || expiry_warning(Some(&context), &environment);
            let warning = unless_hanging("doctl's file".to_owned(), FILE_LIMIT, read).await;
            if let Ok(Some(problem)) = warning {
                // Sending only fails while the interface is closing.
                let _ = commands
                    .send(Command::ReportConfiguration { cluster, problem: problem.into() })
                    .await;
            }
        }

        were_scaling = scaling;
        if state.changed().await.is_err() {
            return;
        }
    }
}

/// What the interface learns from a changed configuration.
struct InterfaceUpdates {
    options: watch::Sender<Options>,
    config: watch::Sender<Option<Arc<Config>>>,
}

/// Applies changes of the configuration file while the interface is open.
async fn follow_configuration(
    mut config: Config,
    flags: Flags,
    environment: Environment,
    hooks: Arc<ConfiguredHooks>,
    reloaded: ReloadedSettings,
    commands: mpsc::Sender<Command>,
    updates: InterfaceUpdates,
) {
    let mut watch = ConfigWatch::new(&config);
    while !commands.is_closed() {
        sleep(CHECK_INTERVAL).await;
        if !watch.is_changed().await {
            continue;
        }

        let Some(loaded) = watch.load(&flags, &environment).await else { continue };
        if let Ok(loaded) = &loaded {
            hooks.set_ssh(&loaded.ssh);
            reloaded.update(&loaded.clusters);
            updates.config.send_replace(Some(Arc::new(loaded.clone())));
        }
        for command in apply_configuration(&mut config, loaded, &updates.options) {
            // Sending only fails while the interface is closing.
            let _ = commands.send(command).await;
        }
    }
}

/// Returns the commands that tell the control loop about a changed configuration.
fn apply_configuration(
    config: &mut Config,
    reloaded: Result<Config, ConfigErrors>,
    options: &watch::Sender<Options>,
) -> Vec<Command> {
    let cluster = config.selected();
    let report = |problem| Command::ReportConfiguration { cluster, problem };
    let mut reloaded = match reloaded {
        Ok(reloaded) => reloaded,
        Err(errors) => {
            return vec![report(advise!(
                "Keeping the old configuration, because the new one is invalid: {}",
                errors
            ))];
        }
    };

    let mut needs_restart = keep_identity(&mut reloaded, config);
    let mut commands = update_clusters(config, &reloaded);
    if cluster_names(config) != cluster_names(&reloaded) {
        needs_restart.push("list of clusters".to_owned());
    }
    if !needs_restart.is_empty() {
        let settings = needs_restart.join(", ");
        commands.push(report(advise!("Restart dropscale to use the new {settings}")));
    }

    options.send_modify(|options| *options = with_config(&reloaded, options.clone()));
    commands
}

/// Replaces the clusters whose tasks need a restart, and returns a command for each of them.
fn update_clusters(config: &mut Config, reloaded: &Config) -> Vec<Command> {
    let mut commands = Vec::new();
    for (index, current) in config.clusters.iter_mut().enumerate() {
        let same_name = reloaded.clusters.iter().find(|other| other.spec.name == current.spec.name);
        let Some(updated) = same_name else { continue };
        if !current.needs_restart_for(updated) {
            continue;
        }

        let setup = ClusterSetup {
            spec: Arc::clone(&updated.spec),
            policy: Arc::clone(&updated.policy),
            auto: updated.auto,
        };
        let waiting = current.waiting_settings(updated);
        commands.push(Command::Configure { cluster: index, setup, waiting });
        *current = updated.clone();
    }
    commands
}

fn cluster_names(config: &Config) -> Vec<&str> {
    config.clusters.iter().map(|cluster| cluster.spec.name.as_str()).collect()
}

pub struct Detected {
    pub options: Options,
    pub appearance: Appearance,
}

/// Returns the options of the terminal interface, from flags, configuration and environment. The
/// demo has no configuration. An invalid theme in the configuration is only a warning.
pub fn detect(
    global: &Global,
    config: Option<&Config>,
    environment: &Environment,
    console: Console,
) -> Result<Detected, Failure> {
    let variable = |name: &str| environment.variable(name).map(str::to_owned);
    let colors = match global.color {
        ColorChoice::Auto => config.and_then(|config| Colors::parse(&config.colors)),
        ColorChoice::Always => Some(Colors::of_terminal(variable).max(Colors::Basic)),
        ColorChoice::Never => Some(Colors::None),
    };

    let theme = if let Some(name) = &global.flags.theme {
        theme(name, global, config, environment)
            .map_err(|error| Failure::new(Exit::Usage, error.to_string()))?
    } else if let Some(name) = config.map(|config| &config.theme) {
        match theme(name, global, config, environment) {
            Ok(theme) => theme,
            Err(error) => {
                console.warn(&describe_theme_error(&error, config));
                ThemeChoice::default()
            }
        }
    } else {
        ThemeChoice::default()
    };

    let outer = OuterTerminal::ask(variable);
    let appearance = Appearance::detect(theme, colors, &outer, variable);
    let options = Options {
        mouse: global.flags.mouse,
        editor: find_editor(|name| environment.verbatim(name).map(str::to_owned)),
        ..Options::with_appearance(&appearance, &outer, global.ascii, variable)
    };
    Ok(Detected { options, appearance })
}

/// Loads a theme by path or name. The user's own themes take precedence. Paths in the configuration
/// are relative to its file, paths in a flag to the current directory.
fn theme(
    name: &str,
    global: &Global,
    config: Option<&Config>,
    environment: &Environment,
) -> Result<ThemeChoice, ThemeError> {
    let file =
        config.and_then(|config| config.file.clone()).or_else(|| environment.default_config_path());
    let folder = file.as_deref().and_then(Path::parent).map_or_default(Path::to_owned);

    let has_extension = Path::new(name).extension().is_some_and(|extension| extension == "toml");
    if name.contains('/') || has_extension {
        let folder = if global.flags.theme.is_some() { Path::new("") } else { &folder };
        return ThemeChoice::load(&environment.resolve(name, folder));
    }

    let user_theme = folder.join("themes").join(format!("{name}.toml"));
    if user_theme.exists() {
        ThemeChoice::load(&user_theme)
    } else {
        Theme::named(name).map(ThemeChoice::of)
    }
}

/// Describes an invalid theme, with the place where it is configured.
fn describe_theme_error(error: &ThemeError, config: Option<&Config>) -> String {
    let setting =
        config.and_then(|config| config.settings.iter().find(|setting| setting.key == "theme"));
    let origin = setting.map(|setting| setting.origin.clone());
    ConfigError { origin, text: error.to_string().into() }.to_advice().plain()
}

/// Adds the settings of a configuration that the demo uses as well.
pub fn with_config(config: &Config, options: Options) -> Options {
    Options {
        keymap: config.keymap.clone(),
        columns: config.columns.clone(),
        mouse: options.mouse || config.mouse,
        ssh: config.ssh.clone(),
        is_live: config.live,
        has_braille: options.has_braille && config.charts == "braille",
        ..options
    }
}

/// Lets the interface run commands for its pane.
pub fn with_jobs(
    options: Options,
    runtime: &Runtime,
    connection: Connection,
    shell: Arc<dyn RemoteShell>,
    global: &Global,
    environment: &Environment,
) -> Options {
    let jobs = InterfaceJobs {
        runtime: runtime.handle().clone(),
        connection,
        shell,
        global: global.clone(),
        environment: environment.clone(),
        is_ascii: options.ascii,
    };
    Options { jobs: Some(Arc::new(jobs)), ..options }
}

/// The runtime of the control loop. One thread is enough, since the control loop mostly waits for
/// the API. The demo relies on there being no second one.
pub fn runtime() -> Result<Runtime, Failure> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("control loop")
        .enable_all()
        .build()
        .map_err(|error| {
            Failure::new(Exit::Failed, format!("cannot start the async runtime: {error}"))
        })
}

/// What the interface shows.
pub struct Sources {
    pub handle: Handle,
    reviews: watch::Receiver<Reviews>,
    config: watch::Receiver<Option<Arc<Config>>>,
}

pub fn start(
    runtime: &Runtime,
    cloud: Arc<Client>,
    hooks: Arc<dyn Hooks>,
    setup: Setup,
    cache: Option<SharedCache>,
) -> Sources {
    let _context = runtime.enter();
    let handle = worker::start_with_cache(cloud.clone(), hooks, setup, cache);
    let with_snapshots = true;
    let reviews = start_reviews(cloud, with_snapshots, handle.state.clone());
    let (_, config) = watch::channel(None);
    Sources { handle, reviews, config }
}

/// Runs the interface until the user quits, and ends the control loop.
pub fn show(
    runtime: Runtime,
    Sources { handle, reviews, config }: Sources,
    options: watch::Receiver<Options>,
    appearance: Appearance,
    recorder: Option<Arc<Recorder>>,
) -> Result<Exit, Failure> {
    if let Some(recorder) = &recorder {
        runtime.spawn(record_state(Arc::clone(recorder), handle.state.clone()));
    }
    let style = Style { ascii: options.borrow().ascii, ..Style::default() };
    let command_flags = options.borrow().command_flags.clone();
    let closed = tui::show(
        handle.state.clone(),
        reviews,
        config,
        handle.commands.clone(),
        TerminalSettings { options, appearance: Some(appearance) },
        recorder,
        crate::app::commands::command_line::palette::parse,
    );

    let state = handle.state.clone();
    let before_stop = Arc::clone(&state.borrow());
    runtime.block_on(handle.stop(STOP_TIMEOUT));
    shut_down(runtime);

    let closed = closed?;
    if closed.exit != tui::TuiExit::Hangup {
        let mut lines = not_carried_out(&closed.state, &before_stop);
        lines.extend(unfinished(&before_stop, &state.borrow()));
        if closed.has_awaited_series {
            lines.extend(ended_series(&before_stop));
        }
        lines.extend(closed.dropped.iter().filter_map(|command| not_sent(command, &before_stop)));
        for line in lines {
            // If this cannot be printed, `status` still reports it.
            print_error(&safe(&line.with_flags(&command_flags).plain(), style));
        }
    }
    Ok(match closed.exit.code() {
        0 => Exit::Done,
        code => Exit::Signal(code),
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::app::commands::Cli;

    /// Returns true if a reload from one cluster's settings to the others restarts its task.
    fn restarts(old: &str, new: &str) -> bool {
        let parse = |settings: &str| {
            let text = format!(
                "default_cluster = 'web'\n[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\n\
                 snapshot = 'snap'\nclone_prefix = 'web'\nload_balancer = false\n{settings}"
            );
            config::parse_str(&text, "config.toml").unwrap()
        };
        !update_clusters(&mut parse(old), &parse(new)).is_empty()
    }

    #[test]
    fn a_reload_restarts_no_task_for_settings_that_apply_at_once() {
        let other_cluster = "[clusters.api]\ntag = 'api'\nbase_droplet = 'api-base'\n\
                             snapshot = 'api'\nclone_prefix = 'api'\nload_balancer = 'lb'";
        for (old, new) in [
            ("", "record = true"),
            ("", "scale_on_errors = false"),
            ("", "release.keep_snapshots = 3"),
            ("", "clone.prepare = 'true'"),
            ("clone.prepare = { ssh = 'fetch' }", ""),
            ("clone.prepare = 'true'", "clone.prepare = 'false'\nclone.prepare_timeout = '1m'"),
            ("clone.check = { ssh = 'check 1' }", "clone.check = { ssh = 'check 2' }"),
            ("clone.drain = { ssh = 'drain 1' }", "clone.drain = { ssh = 'drain 2' }"),
            ("", other_cluster),
        ] {
            assert!(!restarts(old, new), "{old} to {new}");
        }
    }

    #[test]
    fn a_reload_restarts_the_task_for_other_settings() {
        assert!(restarts("", "max = 9") && restarts("", "clone.drain_timeout = '1m'"));
        for (one, other) in [
            (None, "'run'"),
            (None, "{ ssh = 'run' }"),
            (Some("['run', '1']"), "['run', '2']"),
            (Some("'run'"), "{ ssh = 'run' }"),
            (Some("{ ssh = 'run' }"), "{ ssh = 'walk' }"),
        ] {
            for hook in ["check", "drain"] {
                let one = one.map_or_default(|value| format!("clone.{hook} = {value}"));
                let other = format!("clone.{hook} = {other}");
                assert!(restarts(&one, &other) && restarts(&other, &one), "{one} and {other}");
            }
        }
    }

    #[test]
    fn themes_are_found_by_name_and_by_path() {
        let home = tempfile::tempdir().unwrap();
        let themes = home.path().join(".config/dropscale/themes");
        std::fs::create_dir_all(&themes).unwrap();
        std::fs::write(themes.join("own.toml"), "ok = 34").unwrap();
        std::fs::write(themes.join("default.toml"), "ok = 35").unwrap();
        std::fs::write(themes.join("dark.toml"), "ok = 36").unwrap();
        std::fs::write(themes.join("wrong.toml"), "\ngod = 1").unwrap();
        let environment = Environment::new(home.path(), [("TERM", "xterm-256color")]);
        let options = |theme: &str| {
            let cli = Cli::parse_from(["dropscale", "--theme", theme]);
            let console = Console::new(&cli.global, &environment);
            detect(&cli.global, None, &environment, console).map(|detected| detected.options.theme)
        };
        let ok = |theme: &str| options(theme).unwrap().ok.fg;
        assert_eq!(ok("own"), Some(ratatui::style::Color::Indexed(34)));
        assert_eq!(
            ok("default"),
            Some(ratatui::style::Color::Indexed(35)),
            "the user's own themes take precedence"
        );
        assert_eq!(ok("dark"), Some(ratatui::style::Color::Indexed(36)));
        assert_eq!(ok("light"), Theme::named("light").unwrap().ok.fg);
        assert_eq!(ok("colour-blind"), Theme::named("colour-blind").unwrap().ok.fg);
        assert_eq!(
            ok("~/.config/dropscale/themes/own.toml"),
            Some(ratatui::style::Color::Indexed(34))
        );
        let wrong = options("wrong").unwrap_err();
        assert_eq!(wrong.exit, Exit::Usage);
        let text = wrong.message.unwrap();
        assert!(text.plain().contains("wrong.toml") && text.plain().contains("line 2"), "{text:?}");
        let file = home.path().join("config.toml");
        let cluster = "[clusters.web]\ntag = \"web\"\nbase_droplet = \"web-base\"\nsnapshot = \
                       \"web\"\nclone_prefix = \"web\"\nload_balancer = \"lb\"\n";
        std::fs::write(&file, format!("mouse = true\n\ntheme = \"colour-blnd\"\n{cluster}"))
            .unwrap();
        let cli = Cli::parse_from(["dropscale", "--config", file.to_str().unwrap()]);
        let config = crate::config::load(&cli.global.flags.clone(), &environment).unwrap();
        let console = Console::new(&cli.global, &environment);
        let with_default =
            detect(&cli.global, Some(&config), &environment, console).unwrap().options;
        assert_eq!(
            with_default.theme,
            Theme::default(),
            "a mistake in the configuration does not prevent the start"
        );
        let error = theme(&config.theme, &cli.global, Some(&config), &environment).unwrap_err();
        let text = describe_theme_error(&error, Some(&config));
        assert!(
            text.contains("config.toml:3:") && text.contains("did you mean \"colour-blind\"?"),
            "{text}"
        );
        assert!(config.mouse, "and the mouse is asked for");
        assert!(
            options("colour-blnd")
                .unwrap_err()
                .message
                .unwrap()
                .plain()
                .contains("did you mean \"colour-blind\"?")
        );
    }
}
