//! `auto --watch`: scales clusters until it is stopped, without a terminal. What happens is logged.
//!
//! `clusters` runs the workers, and `documents` prints their evaluations for programs. `alerts`
//! finds events that users should know about, `incident` sums them up at their end, `notify` queues
//! them, and `send` sends one. `server` answers HTTP requests with the page of `metrics` and the
//! operations of `function`.

mod alerts;
mod args;
mod clusters;
mod config_in_use;
mod documents;
mod function;
mod incident;
mod metrics;
mod notify;
mod send;
mod server;
mod supervisor;

use std::collections::HashMap;
use std::time::Duration;

#[cfg(target_os = "linux")]
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use tokio::time::{MissedTickBehavior, interval};

use self::alerts::{Alerts, Notification};
pub use self::args::{AutoArgs, listen_address};
use self::clusters::Clusters;
pub(crate) use self::config_in_use::find_config_in_use;
use self::notify::Notifier;
pub(crate) use self::send::send_test;
use self::server::Server;
use self::supervisor::{Heartbeat, ReloadRequests};
use crate::app::program::config_watch::{ConfigWatch, keep_identity};
use crate::app::program::console::Console;
use crate::app::program::diagnostics;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::Global;
use crate::app::program::session::Session;
use crate::app::program::signals::Signals;
use crate::config::{AlertEvent, Config, Environment, Flags, ProgramConfig};
use crate::control::recording::Recorder;
use crate::model::findings::RESOLVED;

/// How often the workers are checked.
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
    diagnostics::start_service(global, console);
    let session = if args.all {
        Session::open_all(global, environment, console)
    } else {
        Session::open(global, environment, console)
    }?;
    session.client.stop_waiting_for_limits();
    let (mut config, watch) = (session.config.clone(), ConfigWatch::new(&session.config));
    config_in_use::publish(&session.config, environment);
    let listener = server::listen(args, console).await?;
    let mut signals = Signals::listen()?;
    let mut reloads = ReloadRequests::listen(&mut signals)?;
    let mut clusters = Clusters::start(&session, args, console);
    if let Some((listener, secret)) = listener {
        let address = listener.local_addr()?;
        let (client, origin) = (session.client.clone(), session.token_origin.clone());
        tokio::spawn(
            Server::new(clusters.running(), client, origin, secret, address).serve(listener),
        );
        tracing::info!("Listening on http://{address}");
    }
    let mut notifier = Notifier::start(&session.subscriptions);
    tracing::info!("Started dropscale {} for {}", env!("CARGO_PKG_VERSION"), clusters.names());
    let (mut alerts, mut heartbeat) = (HashMap::new(), Heartbeat::default());
    let mut file =
        ConfigFile { args, global, environment, session: &session, watch, is_invalid: false };
    let mut checks = interval(CHECK_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            () = signals.receive() => break,
            () = console.closed() => break,
            () = reloads.receive() => {
                supervisor::notify("RELOADING=1");
                crate::io::ssh::retry_logins();
                if let Some(new) = file.read(&clusters, &mut notifier).await {
                    if new.api_url != session.config.api_url {
                        tracing::warn!("Restart dropscale to use the new api_url");
                    }
                    tracing::info!("Reloaded the configuration");
                    apply(new, &mut config, &mut clusters);
                }
                supervisor::notify("READY=1");
            }
            _ = checks.tick() => {
                if file.watch.is_changed().await && let Some(mut new) = file.read(&clusters, &mut notifier).await {
                    let waiting = keep_identity(&mut new, &config);
                    if !waiting.is_empty() {
                        tracing::warn!("Reload or restart dropscale to use the new {}", waiting.join(", "));
                    }
                    if (&new.clusters, &new.notify, new.read_only, &new.ssh) != (&config.clusters, &config.notify, config.read_only, &config.ssh) {
                        tracing::info!("The changed configuration applies now");
                    }
                    apply(new, &mut config, &mut clusters);
                }
                clusters.apply_configuration().await;
                send_notifications(&clusters, &mut alerts, &notifier, session.recorder.as_deref()).await;
                let is_healthy = !clusters.is_any_stuck();
                let warning = if file.is_invalid { "Invalid configuration, see the log. " } else { "" };
                heartbeat.send(&format!("{warning}{}", clusters.summary()), is_healthy);
                if is_healthy {
                    notifier.send_heartbeat();
                }
            }
        }
    }
    supervisor::notify("STOPPING=1");
    for line in clusters.stop().await {
        tracing::warn!("{line}");
    }
    tracing::info!("Stopped");
    Ok(Exit::Done)
}

async fn send_notifications(
    clusters: &Clusters<'_>,
    alerts: &mut HashMap<String, Alerts>,
    notifier: &Notifier,
    recorder: Option<&Recorder>,
) {
    let running = clusters.running().borrow().clone();
    for cluster in running {
        let (alerts, state) =
            (alerts.entry(cluster.name().to_owned()).or_default(), cluster.state());
        alerts.set_certificates(cluster.certificate_problems());
        for mut notification in alerts.update(&state.clusters[0], clusters.now()) {
            // No event of the worker reports it.
            if notification.event == AlertEvent::CertificateExpiring {
                tracing::warn!(cluster = cluster.name(), "{}", notification.text);
            }
            if let Some((recorder, since)) = recorder.zip(notification.ends_incident)
                && let Some(headline) =
                    incident::headline(recorder, &state.clusters[0], since).await
            {
                notification.text = format!("{RESOLVED}: {headline}");
            }
            let odd =
                cluster.anomalies.as_ref().map(|odd| odd.borrow().clone()).unwrap_or_default();
            if !odd.is_empty()
                && matches!(
                    notification.event,
                    AlertEvent::ServerErrors | AlertEvent::DropletFailing
                )
            {
                notification.text = format!(
                    "{}. Anomalies: {}",
                    notification.text,
                    crate::model::cluster::short_list(&odd, String::clone)
                );
            }
            notifier.send(&notification);
        }
    }
}

fn apply(new: Config, config: &mut Config, clusters: &mut Clusters<'_>) {
    clusters.configure(&new);
    *config = new;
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
    /// Reads it again. An invalid one changes nothing.
    async fn read(&mut self, clusters: &Clusters<'_>, notifier: &mut Notifier) -> Option<Config> {
        const PROBLEM: &str = "the configuration is invalid. dropscale goes on with the old one, \
                               but cannot be restarted";
        let flags = Flags { any_cluster: self.args.all, ..self.global.flags.clone() };
        let loaded = self.watch.load(&flags, self.environment).await?;
        if std::mem::replace(&mut self.is_invalid, loaded.is_err()) != self.is_invalid {
            // The mistakes stay in the log, since they can quote a secret.
            let (event, resolved, text) = if self.is_invalid {
                (AlertEvent::CannotScale, None, format!("{PROBLEM}. See its log"))
            } else {
                (
                    AlertEvent::Recovered,
                    Some(AlertEvent::CannotScale),
                    "The configuration is valid again".to_owned(),
                )
            };
            for cluster in clusters.running().borrow().iter() {
                notifier.send(&Notification::new(
                    cluster.name(),
                    event,
                    resolved,
                    &text,
                    clusters.now(),
                ));
            }
        }
        let ProgramConfig { config, hooks, subscriptions, .. } = loaded
            .inspect_err(|errors| {
                tracing::error!(
                    "Keeping the old configuration, because the new one is invalid: {errors}"
                );
            })
            .ok()?;
        config.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        self.session.hooks.configure(&config.ssh, &hooks);
        notifier.configure(&subscriptions);
        Some(config)
    }
}
