//! `auto --watch`: scales clusters until it is stopped, without a terminal. What happens is logged.
//!
//! `clusters` runs the control loops, and `documents` prints their evaluations for programs.
//! `alerts` finds events that users should know about, `incident` sums them up at their end,
//! `notify` queues each `notification`, and `send` sends one. `server` answers HTTP requests: it
//! serves the Prometheus `metrics`, and the operations of `scale.go` in `function`.
//!
//! Each cluster has its own instance of the control loop that the interface also uses, so a new
//! configuration restarts only the clusters that it changes. Metrics, health, notifications and the
//! `scale.go` documents read the published state. Only a request with the secret can start an
//! operation, and refusing one costs no API request. A client that only reads can cause just one
//! API request, whose result is cached for a minute.

mod alerts;
mod args;
mod clusters;
mod config_in_use;
mod documents;
mod feed;
mod function;
mod incident;
mod metrics;
mod notification;
mod notify;
mod redact;
mod send;
mod server;
mod supervisor;

use std::collections::HashMap;
use std::time::Duration;

#[cfg(target_os = "linux")]
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use tokio::time::{MissedTickBehavior, interval};

use self::alerts::Alerts;
pub(crate) use self::args::AutoArgs;
use self::clusters::{Clusters, Running};
pub(crate) use self::config_in_use::find_config_in_use;
pub use self::feed::NotificationFeed;
use self::notification::Notification;
use self::notify::Notifier;
pub(crate) use self::send::send_test;
use self::supervisor::{Heartbeat, ReloadRequests};
use crate::app::program::cluster_flags::{ClusterFlags, LogFlags};
use crate::app::program::config_watch::{ConfigWatch, keep_identity};
use crate::app::program::console::Console;
use crate::app::program::diagnostics;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::Global;
use crate::app::program::session::Session;
use crate::app::program::signals::Signals;
use crate::app::program::token_expiry::expiry_warning;
use crate::config::{AlertEvent, Config, Environment, Flags, describe_waiting_settings};
use crate::model::cluster::{advise, short_list};

/// How often the control loops are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until a signal ends it, or the reader closes the output.
pub async fn run(
    args: &AutoArgs,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    if args.all && global.flags.cluster.is_some() {
        return Err(Failure::new(Exit::Usage, "pass either --all or --cluster"));
    }

    // A core dump would contain the token.
    #[cfg(target_os = "linux")]
    let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
    diagnostics::start_service(global, LogFlags::new(global, environment, args.all), console);

    let session = if args.all {
        Session::open_all(global, environment, console)
    } else {
        Session::open(global, environment, console)
    }?;
    session.client.stop_waiting_for_limits();
    let expiry = expiry_warning(session.doctl_context.as_deref(), environment);
    let watch = ConfigWatch::new(&session.config);
    config_in_use::publish(&session.config, environment);

    let listener = server::listen(args, console).await?;
    let mut signals = Signals::listen()?;
    let mut reloads = ReloadRequests::listen(&mut signals)?;
    let clusters = Clusters::start(&session, args, console);
    if let Some(listener) = listener {
        listener.start_serving(clusters.running(), &session)?;
    }
    let notifier = Notifier::start(&session.config.notify);
    tracing::info!("Started dropscale {} for {}", env!("CARGO_PKG_VERSION"), clusters.names());
    if let Some(warning) = expiry {
        tracing::warn!("{warning}");
    }

    let file =
        ConfigFile { args, global, environment, session: &session, watch, is_invalid: false };
    let mut service = Service::new(&session, file, clusters, notifier);
    service.run_until_stopped(&mut signals, &mut reloads, console).await;
    service.stop().await;
    Ok(Exit::Done)
}

struct Service<'a> {
    session: &'a Session,
    /// The current configuration. `session` keeps the one that the service started with.
    config: Config,
    file: ConfigFile<'a>,
    clusters: Clusters<'a>,
    notifier: Notifier,
    /// The alerts of each cluster, by the cluster's name.
    alerts: HashMap<String, Alerts>,
    heartbeat: Heartbeat,
}

impl<'a> Service<'a> {
    fn new(
        session: &'a Session,
        file: ConfigFile<'a>,
        clusters: Clusters<'a>,
        notifier: Notifier,
    ) -> Self {
        Self {
            session,
            config: session.config.clone(),
            file,
            clusters,
            notifier,
            alerts: HashMap::new(),
            heartbeat: Heartbeat::default(),
        }
    }

    async fn run_until_stopped(
        &mut self,
        signals: &mut Signals,
        reloads: &mut ReloadRequests,
        console: Console,
    ) {
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            tokio::select! {
                () = signals.receive() => break,
                () = console.closed() => break,
                () = reloads.receive() => self.reload().await,
                _ = checks.tick() => self.check().await,
            }
        }
    }

    async fn stop(self) {
        supervisor::notify("STOPPING=1");
        self.clusters.stop().await;
        tracing::info!("Stopped");
    }

    async fn reload(&mut self) {
        supervisor::notify("RELOADING=1");
        crate::io::ssh::retry_logins();

        if let Some(loaded) = self.file.read(&self.clusters, &mut self.notifier).await {
            if loaded.api_url != self.session.config.api_url {
                tracing::warn!("Restart dropscale to use the new api_url");
            }
            tracing::info!("Reloaded the configuration");
            self.apply(loaded);
            self.report_waiting_settings();
        }
        supervisor::notify("READY=1");
    }

    async fn check(&mut self) {
        if self.file.watch.is_changed().await {
            self.apply_changed_file().await;
        }
        self.clusters.apply_configuration().await;

        let running = self.clusters.running().borrow().clone();
        for cluster in running {
            self.send_notifications(&cluster).await;
        }
        self.send_heartbeats();
    }

    /// Applies an edited file. Changing the account or the managed droplets takes a reload.
    async fn apply_changed_file(&mut self) {
        let Some(mut loaded) = self.file.read(&self.clusters, &mut self.notifier).await else {
            return;
        };

        let waiting = keep_identity(&mut loaded, &self.config);
        if !waiting.is_empty() {
            tracing::warn!("Reload or restart dropscale to use the new {}", waiting.join(", "));
        }

        let has_effect = has_changed_clusters(&self.config, &loaded)
            || loaded.notify != self.config.notify
            || loaded.read_only != self.config.read_only
            || loaded.ssh != self.config.ssh;
        self.apply(loaded);
        if has_effect && !self.report_waiting_settings() {
            tracing::info!("The changed configuration applies now");
        }
    }

    /// Logs the settings that wait for the end of an operation. Returns true if there are any.
    fn report_waiting_settings(&self) -> bool {
        let waiting = self.clusters.waiting_settings();
        for (cluster, settings) in &waiting {
            let text = describe_waiting_settings(settings, "the running operation");
            tracing::info!(cluster, "{text}");
        }
        !waiting.is_empty()
    }

    fn apply(&mut self, config: Config) {
        self.clusters.configure(&config);
        self.config = config;
    }

    async fn send_notifications(&mut self, running: &Running) {
        let state = running.state();
        let cluster = &state.clusters[0];
        let alerts = self.alerts.entry(running.name().to_owned()).or_default();
        alerts.set_certificates(running.certificate_problems());
        alerts.set_read_only(self.config.read_only && !self.session.dry_run);

        for mut notification in alerts.update(cluster, self.clusters.now()) {
            // The control loop logs the other problems, but knows nothing of certificates.
            if notification.event == AlertEvent::CertificateExpiring {
                tracing::warn!(cluster = running.name(), "{}", notification.text);
            }

            if let Some(since) = notification.ends_incident
                && let Some(recorder) = &self.session.recorder
                && let Some(headline) = incident::headline(recorder, cluster, since).await
            {
                notification.set_past(&headline);
            }
            let flags = ClusterFlags::for_other_machine(&running.config);
            notification.text = flags.complete_stored(&notification.text);
            add_anomalies(&mut notification, running);
            self.notifier.send(&notification);
        }
    }

    fn send_heartbeats(&mut self) {
        let is_healthy = !self.clusters.is_any_stuck();
        let warning =
            if self.file.is_invalid { "Invalid configuration, see the log. " } else { "" };
        self.heartbeat.send(&format!("{warning}{}", self.clusters.summary()), is_healthy);
        // A dry run beside the real service would hide that the real one has died.
        if is_healthy && !self.session.dry_run {
            self.notifier.send_heartbeat();
        }
    }
}

fn has_changed_clusters(old: &Config, new: &Config) -> bool {
    let mut pairs = old.clusters.iter().zip(&new.clusters);
    old.clusters.len() != new.clusters.len()
        || pairs.any(|(old, new)| old.settings != new.settings || old.needs_restart_for(new))
}

/// Adds the recent anomalies to a notification that they may explain.
fn add_anomalies(notification: &mut Notification, running: &Running) {
    if !matches!(notification.event, AlertEvent::ServerErrors | AlertEvent::DropletFailing) {
        return;
    }
    let Some(receiver) = &running.anomalies else { return };

    let anomalies = receiver.borrow().clone();
    if !anomalies.is_empty() {
        let list = short_list(&anomalies, String::clone);
        notification.text = format!("{}. Anomalies: {list}", notification.text);
    }
}

/// The configuration on disk. While it is invalid, the service would not survive a restart.
struct ConfigFile<'a> {
    args: &'a AutoArgs,
    global: &'a Global,
    environment: &'a Environment,
    session: &'a Session,
    watch: ConfigWatch,
    is_invalid: bool,
}

impl ConfigFile<'_> {
    /// Reads the file again. An invalid configuration changes nothing.
    async fn read(&mut self, clusters: &Clusters<'_>, notifier: &mut Notifier) -> Option<Config> {
        let flags = Flags { any_cluster: self.args.all, ..self.global.flags.clone() };
        let loaded = self.watch.load(&flags, self.environment).await?;
        if self.is_invalid != loaded.is_err() {
            self.is_invalid = loaded.is_err();
            self.notify_of_validity(clusters, notifier);
        }

        let config = match loaded {
            Ok(config) => config,
            Err(errors) => {
                let text = advise!(
                    "Keeping the old configuration, because the new one is invalid: {}",
                    errors
                );
                tracing::error!(message = text.for_log());
                return None;
            }
        };

        for warning in &config.warnings {
            tracing::warn!("{warning}");
        }
        self.session.hooks.set_ssh(&config.ssh);
        clusters.reloaded.update(&config.clusters);
        notifier.configure(&config.notify);
        Some(config)
    }

    fn notify_of_validity(&self, clusters: &Clusters<'_>, notifier: &Notifier) {
        // The notification leaves the mistakes to the log, since they can quote a secret.
        const INVALID: &str = "the configuration is invalid. dropscale goes on with the old one, \
                               but cannot be restarted. See its log";
        const VALID: &str = "The configuration is valid again";
        let (event, resolved, text) = if self.is_invalid {
            (AlertEvent::CannotScale, None, INVALID)
        } else {
            (AlertEvent::Recovered, Some(AlertEvent::CannotScale), VALID)
        };

        for cluster in clusters.running().borrow().iter() {
            let notification =
                Notification::new(cluster.name(), event, resolved, text, clusters.now());
            notifier.send(&notification);
        }
    }
}
