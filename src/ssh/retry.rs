//! Pauses between logins. They belong to the process, because firewalls count the attempts of all its streams together.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::process::after_ready;
use super::{RemoteProcess, Ssh, SshError};
use crate::cluster::{Droplet, DropletId};

/// `ufw limit` refuses the sixth connection in 30 seconds.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(15);
/// fail2ban bans a machine after five refused logins in ten minutes.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(300);
/// The first delay before a stream starts again. It doubles up to the longest one.
const FIRST_RETRY: Duration = Duration::from_secs(3);
const LONGEST_RETRY: Duration = Duration::from_secs(30);

/// The last failure and the end of its pause. It is locked during a login, so that the next one shares the connection.
type LoginGate = Arc<tokio::sync::Mutex<Option<(SshError, Instant)>>>;

static GATES: Mutex<BTreeMap<DropletId, LoginGate>> = Mutex::new(BTreeMap::new());
static RETRY_NOW: Notify = Notify::const_new();

fn gates() -> MutexGuard<'static, BTreeMap<DropletId, LoginGate>> {
    GATES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ends all pauses, for a user who has just added a key.
pub fn retry_logins() {
    gates().clear();
    RETRY_NOW.notify_waiters();
}

impl Ssh {
    /// Like [`Self::start`], but with pauses after failures.
    pub(crate) async fn start_stream(&self, droplet: &Droplet, command: &str) -> Result<RemoteProcess, SshError> {
        self.log_in_unless_paused(droplet, after_ready(command)).await
    }

    /// During the pause after a failure, returns that failure without connecting.
    pub(super) async fn log_in_unless_paused(
        &self,
        droplet: &Droplet,
        script: String,
    ) -> Result<RemoteProcess, SshError> {
        let gate = Arc::clone(gates().entry(droplet.id).or_default());
        let mut failure = gate.lock().await;
        if let Some((error, _)) = failure.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return Err(error.clone());
        }
        self.log_in(droplet, script).await.inspect_err(|error| {
            let pause = if matches!(error, SshError::Refused(_)) { PAUSE_AFTER_REFUSAL } else { PAUSE_AFTER_FAILURE };
            *failure = Some((error.clone(), Instant::now() + pause));
        })
    }
}

/// The delays between the attempts of one stream.
#[derive(Default)]
pub struct Reconnect {
    delay: Duration,
    last_attempt: Option<Instant>,
}

impl Reconnect {
    /// Waits until the next attempt.
    pub async fn wait(&mut self) {
        let has_lasted = self.last_attempt.is_none_or(|at| at.elapsed() > LONGEST_RETRY);
        self.delay = if has_lasted { FIRST_RETRY } else { (self.delay * 2).min(LONGEST_RETRY) };
        let _ = timeout(self.delay, RETRY_NOW.notified()).await;
        self.last_attempt = Some(Instant::now());
    }
}
