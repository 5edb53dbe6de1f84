//! Lets a command wait until the token has requests again, and say so.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Client, RetryPolicy};

/// The limit for a minute is over after this time at the latest.
const LONGEST_WAIT: Duration = Duration::from_secs(62);

/// Shorter waits, or extensions of a wait, are not announced.
const NOTICEABLE: Duration = Duration::from_secs(2);

/// Tells the user how long requests will wait.
pub(crate) type AnnounceWait = Arc<dyn Fn(Duration) + Send + Sync>;

impl Client {
    /// Makes requests wait for the next minute if the token's limit is reached.
    pub(crate) fn wait_for_limits(&self, announce: AnnounceWait) {
        self.connection.set_patience(Some(announce));
    }

    /// Lets requests fail again. A control loop shows that, and retries at its own pace.
    pub(crate) fn stop_waiting_for_limits(&self) {
        self.connection.set_patience(None);
    }
}

pub(super) struct Patience {
    announce: AnnounceWait,
    announced_until: Instant,
}

impl Patience {
    pub fn new(announce: AnnounceWait) -> Self {
        Self { announce, announced_until: Instant::now() }
    }

    /// Returns a policy that leaves time for one more minute.
    pub fn extend(retry: RetryPolicy) -> RetryPolicy {
        RetryPolicy {
            max_requested_wait: LONGEST_WAIT,
            max_total: retry.max_total + LONGEST_WAIT,
            ..retry
        }
    }

    /// Announces a wait once, however many requests share it.
    pub fn note_wait(&mut self, wait: Duration) {
        let until = Instant::now() + wait;
        if wait > NOTICEABLE && until > self.announced_until + NOTICEABLE {
            self.announced_until = until;
            (self.announce)(wait);
        }
    }
}
