//! Opens a configured cluster: configuration, token, client and journal.

use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::runtime::Runtime;

use super::cluster_flags::ClusterFlags;
use super::console::Console;
use super::exit::{Exit, Failure};
use super::json::SCALE_GO_METRICS;
use super::request_cache::CacheFolder;
use super::token_expiry::advise_renewal;
use crate::app::program::options::Global;
use crate::config::{self, Config, Environment, Flags, Token};
use crate::control::journal::{Author, JournalWriter};
use crate::control::observe::{CachedMetrics, MetricSelection, Observer};
use crate::control::recording::{FinalLogsHooks, Recorder, RecordingLimits};
use crate::control::scaling::Nonces;
use crate::control::worker::{Controller, SharedCache};
use crate::io::cloud::ConsistentCloud;
use crate::io::cloud::digitalocean::{Client, ClientOptions, TokenSource, WaitListener};
use crate::io::ssh::ConfiguredHooks;
use crate::model::cluster::{ClusterSpec, Metric, Nonce, Observation, seconds_left};
use crate::model::policy::{ForecastMode, Policy};

/// How long threads may take to end after the command.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(100);

const FLUSH_TIMEOUT: Duration = Duration::from_millis(200);

/// A configuration and a client for its account.
#[derive(Clone)]
pub struct Session {
    pub config: Config,
    /// The origin of the token, for messages.
    pub token_origin: String,
    /// The doctl context that the token belongs to, if any.
    pub doctl_context: Option<String>,
    pub client: Arc<Client>,
    /// The client for changes, which this session's observers and controllers then see at once.
    pub cloud: Arc<ConsistentCloud>,
    /// The runner of the configured hook commands. A changed configuration must be passed to it.
    pub hooks: Arc<ConfiguredHooks>,
    /// The hooks for controllers: the configured ones, and the reading of failed clones' logs.
    pub final_logs: Arc<FinalLogsHooks>,
    /// The writer of the recording. It exists whenever the history file is written.
    pub recorder: Option<Arc<Recorder>>,
    /// With `--dry-run`, requests are printed instead of sent.
    pub dry_run: bool,
    /// Flags to append to suggested commands, so that they reach the same cluster.
    pub command_flags: ClusterFlags,
    /// The key of the palette, if the output goes to the pane of the interface.
    pub(crate) palette_key: Option<String>,
    /// Whether the account is simulated, so that no other program can reach it.
    pub(crate) is_demo: bool,
    journal_writer: Option<Arc<JournalWriter>>,
    cache_folder: Option<CacheFolder>,
}

impl Session {
    pub fn open(
        global: &Global,
        environment: &Environment,
        console: Console,
    ) -> Result<Self, Failure> {
        Self::open_with(&global.flags, global, environment, console)
    }

    /// Like [`Self::open`], but does not require a selected cluster.
    pub fn open_all(
        global: &Global,
        environment: &Environment,
        console: Console,
    ) -> Result<Self, Failure> {
        let flags = Flags { any_cluster: true, ..global.flags.clone() };
        Self::open_with(&flags, global, environment, console)
    }

    /// Opens a session with `flags` in place of those in `global`.
    fn open_with(
        flags: &Flags,
        global: &Global,
        environment: &Environment,
        console: Console,
    ) -> Result<Self, Failure> {
        let config = config::load(flags, environment)?;
        let token = config::token(flags, environment)?;
        let doctl_context = token.context.clone();
        let (client, token_origin) = connect(&config, token, flags, environment, console)?;
        let spec = &config.cluster().spec;
        let cloud = Arc::new(ConsistentCloud::new(client.clone(), &spec.timing));

        let api_url = config.api_url.to_string();
        let state_folder = environment.state_folder();
        let cache_folder =
            state_folder.clone().map(|path| CacheFolder { path, api_url: api_url.clone() });

        let author = author(environment);
        let mut recorder = None;
        let mut journal_writer = None;
        if config.journal
            && let Some(folder) = &state_folder
        {
            let limits = RecordingLimits::new(config.retention.days, config.retention.megabytes);
            recorder = Some(Arc::new(Recorder::new(folder, &api_url, &author.run, limits)));
            journal_writer = Some(Arc::new(JournalWriter::new(folder, author)));
        }

        let hooks = Arc::new(ConfiguredHooks::new(config.ssh.clone()));
        let final_logs = Arc::new(FinalLogsHooks::new(Arc::clone(&hooks), recorder.clone()));

        let command_flags = ClusterFlags::new(global, &config);
        Ok(Self {
            config,
            token_origin,
            doctl_context,
            client,
            cloud,
            hooks,
            final_logs,
            recorder,
            dry_run: global.dry_run,
            command_flags,
            palette_key: None,
            is_demo: false,
            journal_writer,
            cache_folder,
        })
    }

    /// Returns the session of a simulated account, which stores nothing.
    pub fn of_demo(config: Config, client: Arc<Client>, global: &Global) -> Self {
        let hooks = Arc::new(ConfiguredHooks::new(config.ssh.clone()));
        Self {
            token_origin: "the demo".to_owned(),
            doctl_context: None,
            cloud: Arc::new(ConsistentCloud::new(client.clone(), &config.cluster().spec.timing)),
            final_logs: Arc::new(FinalLogsHooks::new(Arc::clone(&hooks), None)),
            hooks,
            recorder: None,
            dry_run: global.dry_run,
            command_flags: ClusterFlags::default(),
            palette_key: None,
            is_demo: true,
            journal_writer: None,
            cache_folder: None,
            config,
            client,
        }
    }

    /// The journal writer, unless `journal = false` is set.
    pub fn journal_writer(&self) -> Option<Arc<JournalWriter>> {
        self.journal_writer.clone()
    }

    /// The cache of the commands, for a control loop.
    pub(crate) fn shared_cache(&self) -> Option<SharedCache> {
        Some(Arc::new(self.cache_folder.clone()?))
    }

    /// Waits until the journal is written, and warns if it cannot be.
    pub fn flush_journal(&self, console: Console) {
        let Some(writer) = &self.journal_writer else { return };
        writer.flush();
        if let Some(error) = writer.take_error() {
            console.warn(&error);
        }
    }

    /// Returns an observer of the selected cluster that reads no metrics.
    pub fn observer(&self) -> Observer {
        self.observer_of(self.spec(), MetricSelection::default())
            .with_writes_of(Arc::clone(&self.cloud))
    }

    pub fn observer_of(&self, spec: &Arc<ClusterSpec>, selection: MetricSelection) -> Observer {
        Observer::new(self.client.clone(), self.final_logs.clone(), Arc::clone(spec), selection)
    }

    /// Reads the selected cluster with the metrics that tell unhealthy droplets from others.
    pub async fn observe_symptoms(&self) -> Result<Observation, Failure> {
        let selection = MetricSelection {
            essential: vec![Metric::Cpu],
            shown: vec![Metric::Memory],
            ..MetricSelection::default()
        };
        Ok(self.observer_of(self.spec(), selection).observe().await?)
    }

    pub fn controller(&self) -> Controller {
        self.controller_with(CacheUse::Display)
    }

    fn controller_with(&self, cache_use: CacheUse) -> Controller {
        let spec = Arc::clone(self.spec());
        let policy = Arc::clone(self.policy());
        let metrics = SCALE_GO_METRICS.map(|(metric, _)| metric);
        let has_forecast = policy.forecast != ForecastMode::Off;
        let mut controller = Controller::new(
            self.client.clone(),
            self.final_logs.clone(),
            spec,
            policy,
            Duration::ZERO,
            random_nonces(),
        )
        .with_writes_of(Arc::clone(&self.cloud))
        .with_journal(self.journal_writer());
        controller.shell = self.hooks.clone();
        controller.show(&metrics, Duration::ZERO);

        let Some(folder) = &self.cache_folder else { return controller };
        let cache = folder.of(self.spec());
        let cached = usable_part(cache.load(), cache_use, has_forecast);
        let save = move |metrics| cache.save(usable_part(metrics, cache_use, has_forecast));
        controller.with_cache(cached, Arc::new(save))
    }

    pub fn status_metrics() -> Vec<Metric> {
        [SCALE_GO_METRICS.map(|(metric, _)| metric), Metric::WATCHED].concat()
    }

    /// Returns a controller that also reads what can be a problem.
    pub fn status_controller(&self) -> Controller {
        let mut controller = self.controller_with(CacheUse::Status);
        controller.show(&Self::status_metrics(), Duration::ZERO);
        controller
    }

    /// Returns a controller that may change the cluster.
    pub fn scaling_controller(&self) -> Controller {
        self.controller().with_upgrade(!self.dry_run && !self.config.read_only)
    }

    pub fn spec(&self) -> &Arc<ClusterSpec> {
        &self.config.cluster().spec
    }

    pub fn policy(&self) -> &Arc<Policy> {
        &self.config.cluster().policy
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CacheUse {
    /// Reuse no cached status: the command may change something, so it must decide on fresh data.
    Display,
    Status,
}

/// Returns the part of the cache that a command reads and writes.
fn usable_part(
    mut metrics: CachedMetrics,
    cache_use: CacheUse,
    has_forecast: bool,
) -> CachedMetrics {
    if cache_use != CacheUse::Status {
        metrics.status = None;
    }
    if !has_forecast {
        metrics.forget_requests();
    }
    metrics
}

/// Writes the rest of the journal, even after an error.
impl Drop for Session {
    fn drop(&mut self) {
        if let Some(writer) = &self.journal_writer {
            writer.flush();
        }
        if let Some(recorder) = &self.recorder {
            recorder.flush(FLUSH_TIMEOUT);
        }
    }
}

/// Returns a client, and the origin of its token. Without a cluster, it only reads.
pub(super) fn connect(
    config: &Config,
    token: Token,
    flags: &Flags,
    environment: &Environment,
    console: Console,
) -> Result<(Arc<Client>, String), Failure> {
    for warning in config.warnings.iter().chain(&token.warnings) {
        console.warn(warning);
    }
    advise_renewal(&token, environment);

    // The token is always read from the same doctl context. Another one may be current by then, but
    // its account is not the one that is managed.
    let same_flags = Flags { context: token.context.clone(), ..flags.clone() };
    let same_environment = environment.clone();
    let token_source: TokenSource = Arc::new(move || {
        config::token(&same_flags, &same_environment).ok().map(|token| token.secret)
    });

    let options = ClientOptions {
        token_source: Some(token_source),
        only_reads: config.clusters.is_empty(),
        ..ClientOptions::new(config.api_url.clone(), token.secret)
    };
    Ok((Arc::new(patient_client(options, console)?), token.origin))
}

/// Returns a client that waits if other programs have used up this minute's requests.
pub fn patient_client(options: ClientOptions, console: Console) -> Result<Client, Failure> {
    let client = Client::new(options)?;
    client.wait_for_limits(Arc::new(console));
    Ok(client)
}

impl WaitListener for Console {
    fn wait_for_limit(&self, wait: Duration) {
        self.warn(&format!(
            "this minute's API requests are used up. Waiting {}s",
            seconds_left(wait)
        ));
    }

    fn start_request(&self) -> Box<dyn Send> {
        Box::new(self.track_request())
    }
}

fn author(environment: &Environment) -> Author {
    let user =
        ["USER", "LOGNAME", "USERNAME"].into_iter().find_map(|name| environment.variable(name));
    Author::for_this_process(user, Nonce::new(fastrand::u64(..)).to_string())
}

/// Returns a generator of random operation ids.
pub fn random_nonces() -> Nonces {
    Arc::new(|| Nonce::new(fastrand::u64(..)))
}

/// Runs a future on a new single-threaded runtime.
pub fn block_on<T>(future: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    // Without the box, the runtime's loop is compiled for each command.
    let future: LocalBoxFuture<'_, _> = Box::pin(future);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| {
        Failure::new(Exit::Failed, format!("cannot start the async runtime: {error}"))
    })?;
    let result = runtime.block_on(future);
    shut_down(runtime);
    result
}

/// Ends a runtime. Dropping it would wait for running DNS lookups, which can take minutes.
pub fn shut_down(runtime: Runtime) {
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_thread_does_not_delay_the_end() {
        let (release, blocked) = std::sync::mpsc::channel::<()>();
        let (start, started) = tokio::sync::oneshot::channel();
        let lookup = move || start.send(()).map(|()| blocked.recv());
        let command = async {
            drop(tokio::task::spawn_blocking(lookup));
            started.await.map_err(|error| Failure::new(Exit::Failed, error.to_string()))
        };
        assert_eq!(block_on(command), Ok(()));
        drop(release);
    }
}
