//! Lets a command wait for the token's rate limit instead of failing, and announce the wait. The
//! command is also notified of each request, so that it can report a slow API.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Client, RetryPolicy};

/// The longest wait for the per-minute rate limit: one minute and some margin.
const LONGEST_WAIT: Duration = Duration::from_secs(62);

/// A wait, or the extension of one, is only announced if it is longer than this.
const NOTICEABLE: Duration = Duration::from_secs(2);

/// Tells the user what requests wait for.
pub(crate) trait WaitListener: Send + Sync {
    /// Reports that requests will wait this long for the token's rate limit.
    fn wait_for_limit(&self, wait: Duration);

    /// Reports the start of a request. Dropping the result reports its end, after all retries.
    fn start_request(&self) -> Box<dyn Send>;
}

impl Client {
    /// Makes requests wait for the next minute if the token's limit is reached.
    pub(crate) fn wait_for_limits(&self, listener: Arc<dyn WaitListener>) {
        self.connection.set_patience(Some(listener));
    }

    /// Makes rate-limited requests fail again. A control loop shows the error and retries later.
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
