//! Retries failed requests, with exponential backoff and jitter.

use std::time::Duration;

use super::failure::FailedRequest;
use crate::io::cloud::CloudErrorKind;

/// The number of attempts and the delays between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetryPolicy {
    /// The maximum number of attempts.
    pub max_attempts: u32,
    /// The longest delay before the second attempt. It doubles with each further one.
    pub base_delay: Duration,
    /// The longest delay before any attempt.
    pub max_delay: Duration,
    /// No attempt starts later than this after the first.
    pub max_total: Duration,
    /// The longest wait that the server may ask for. The request fails if it asks for more.
    pub max_requested_wait: Duration,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            max_attempts: 4,
            base_delay: Duration::from_millis(500),
            max_delay: Duration::from_secs(8),
            max_total: Duration::from_secs(45),
            max_requested_wait: Duration::from_secs(30),
        }
    }
}

impl RetryPolicy {
    /// Returns the delay before the next attempt, or `None` to give up. `attempt` is the number of
    /// attempts so far, `elapsed` the time since the first one, and `random` is between 0 and 1.
    pub(super) fn delay(
        &self,
        attempt: u32,
        elapsed: Duration,
        failure: &FailedRequest,
        random: f64,
    ) -> Option<Duration> {
        let requested = match failure.error.kind {
            CloudErrorKind::RateLimited { retry_after: Some(wait) } => wait,
            CloudErrorKind::Temporary | CloudErrorKind::Unreachable => {
                failure.retry_after.unwrap_or_default()
            }
            _ => return None,
        };
        if !failure.can_repeat
            || attempt >= self.max_attempts
            || requested > self.max_requested_wait
        {
            return None;
        }

        let exponential = self.base_delay.saturating_mul(2_u32.saturating_pow(attempt - 1));
        let backoff = exponential.min(self.max_delay).mul_f64(random.clamp(0.0, 1.0));
        let delay = backoff.saturating_add(requested);
        if elapsed.saturating_add(delay) > self.max_total {
            return None;
        }
        Some(delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::cloud::CloudError;

    fn failure(kind: CloudErrorKind, retry_after: Option<u64>) -> FailedRequest {
        let error = CloudError {
            kind,
            request: "GET /v2/droplets".to_owned(),
            status: None,
            message: String::new(),
        };
        FailedRequest { error, can_repeat: true, retry_after: retry_after.map(Duration::from_secs) }
    }

    const POLICY: RetryPolicy = RetryPolicy {
        max_attempts: 4,
        base_delay: Duration::from_millis(500),
        max_delay: Duration::from_millis(1500),
        max_total: Duration::from_secs(20),
        max_requested_wait: Duration::from_secs(10),
    };

    fn delay(attempt: u32, elapsed: u64, failure: &FailedRequest) -> Option<u128> {
        POLICY
            .delay(attempt, Duration::from_secs(elapsed), failure, 1.0)
            .map(|delay| delay.as_millis())
    }

    #[test]
    fn the_delay_doubles_up_to_its_maximum() {
        let busy = failure(CloudErrorKind::Temporary, None);
        let delays: Vec<_> = (1..=4).map(|attempt| delay(attempt, 0, &busy)).collect();
        assert_eq!(delays, [Some(500), Some(1000), Some(1500), None]);
        assert_eq!(POLICY.delay(1, Duration::ZERO, &busy, 0.0), Some(Duration::ZERO));
        assert_eq!(delay(1, 20, &busy), None, "the time is up");
    }

    #[test]
    fn a_wait_requested_by_the_server_is_added() {
        let limited = |seconds| CloudErrorKind::RateLimited {
            retry_after: Some(Duration::from_secs(seconds)),
        };
        assert_eq!(delay(1, 0, &failure(limited(7), None)), Some(7500));
        assert_eq!(delay(1, 0, &failure(CloudErrorKind::Temporary, Some(3))), Some(3500));
        assert_eq!(delay(1, 0, &failure(limited(11), None)), None, "too long");
        assert_eq!(
            delay(1, 0, &failure(CloudErrorKind::RateLimited { retry_after: None }, None)),
            None
        );
    }

    #[test]
    fn a_request_that_would_act_twice_is_not_repeated() {
        let lost =
            FailedRequest { can_repeat: false, ..failure(CloudErrorKind::Unreachable, None) };
        assert_eq!(delay(1, 0, &lost), None);
    }

    #[test]
    fn permanent_errors_are_not_retried() {
        for kind in [
            CloudErrorKind::InvalidToken,
            CloudErrorKind::MissingScope { scope: "droplet:read" },
            CloudErrorKind::NotFound,
            CloudErrorKind::AccountLimit,
            CloudErrorKind::Rejected,
            CloudErrorKind::InvalidResponse,
        ] {
            assert_eq!(delay(1, 0, &failure(kind, None)), None);
        }
    }
}
