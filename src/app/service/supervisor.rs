//! Talks to systemd, if it runs this process.

use std::fs::File;
use std::future::pending;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;

use crate::app::program::exit::{Exit, Failure};
use crate::app::program::signals::Signals;

/// How often an unchanged state is sent again. The timeout of systemd's watchdog must be longer.
const HEARTBEAT: Duration = Duration::from_secs(10);

const SOCKET: &str = "NOTIFY_SOCKET";

/// Requests to read the configuration again. On a terminal, SIGHUP stops the service, because it
/// says that the terminal is gone.
pub struct ReloadRequests(Option<Signal>);

impl ReloadRequests {
    /// Starts listening for SIGHUP and takes it out of `signals`, unless this runs on a terminal.
    pub fn listen(signals: &mut Signals) -> Result<Self, Failure> {
        let is_on_terminal = std::env::var_os(SOCKET).is_none() && File::open("/dev/tty").is_ok();
        if is_on_terminal {
            return Ok(Self(None));
        }
        signals.hangup = None;
        let failed =
            |error| Failure::new(Exit::Failed, format!("cannot listen to signals: {error}"));
        signal(SignalKind::hangup()).map(|signal| Self(Some(signal))).map_err(failed)
    }

    pub async fn receive(&mut self) {
        match &mut self.0 {
            Some(signal) => drop(signal.recv().await),
            None => pending().await,
        }
    }
}

/// Reports the state regularly, so that a lost message does no harm.
#[derive(Default)]
pub struct Heartbeat {
    last_message: String,
    sent_at: Option<Instant>,
}

impl Heartbeat {
    /// Reports that the service runs. The watchdog restarts it if `is_healthy` remains false.
    pub fn send(&mut self, status: &str, is_healthy: bool) {
        let watchdog = if is_healthy { "WATCHDOG=1\n" } else { "" };
        let message = format!("READY=1\n{watchdog}STATUS={status}");
        let is_due = self.sent_at.is_none_or(|at| at.elapsed() >= HEARTBEAT);
        if is_due || message != self.last_message {
            notify(&message);
            self.last_message = message;
            self.sent_at = Some(Instant::now());
        }
    }
}

/// Sends a message to systemd, if there is one. Never blocks, even if systemd does not read.
pub fn notify(message: &str) {
    let Some(path) = std::env::var_os(SOCKET) else { return };
    let Ok(socket) = UnixDatagram::unbound() else { return };
    if socket.set_nonblocking(true).is_ok() {
        let _ = socket.send_to(message.as_bytes(), path);
    }
}
