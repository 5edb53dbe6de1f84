//! Lets a command wait until the token has requests again, and say so. It also learns of each
//! request, so that it can tell when the API is slow.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Client, RetryPolicy};

/// The limit for a minute is over after this time at the latest.
const LONGEST_WAIT: Duration = Duration::from_secs(62);

/// Shorter waits, or extensions of a wait, are not announced.
const NOTICEABLE: Duration = Duration::from_secs(2);

/// Tells the user what requests wait for.
pub(crate) trait WaitListener: Send + Sync {
    /// Requests will wait this long for the token's limit.
    fn wait_for_limit(&self, wait: Duration);

    /// A request has started. It has ended, with all its retries, when the result is dropped.
    fn start_request(&self) -> Box<dyn Send>;
}

impl Client {
    /// Makes requests wait for the next minute if the token's limit is reached.
    pub(crate) fn wait_for_limits(&self, listener: Arc<dyn WaitListener>) {
        self.connection.set_patience(Some(listener));
    }

    /// Lets requests fail again. A control loop shows that, and retries at its own pace.
    pub(crate) fn stop_waiting_for_limits(&self) {
        self.connection.set_patience(None);
    }
}

pub(super) struct Patience {
    pub listener: Arc<dyn WaitListener>,
    announced_until: Instant,
}

impl Patience {
    pub fn new(listener: Arc<dyn WaitListener>) -> Self {
        Self { listener, announced_until: Instant::now() }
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
            self.listener.wait_for_limit(wait);
        }
    }
}
