//! Decides when to retry while the cluster cannot be read, and whether that is worth reporting.

use std::mem;
use std::time::Duration;

use jiff::Timestamp;

use crate::io::cloud::{CloudError, CloudErrorKind, Usage};
use crate::model::cluster::elapsed;

const MAX_DELAY: Duration = Duration::from_secs(300);
const MAX_DOUBLINGS: u32 = 16;
const MIN_RATE_LIMIT_DELAY: Duration = Duration::from_secs(1);

/// The longest delay while the token is rejected. The missing scope may be added at any moment.
const MAX_UNAUTHORIZED_DELAY: Duration = Duration::from_secs(60);

/// Shorter outages are not reported, because single requests fail now and then.
const MIN_REPORTED: Duration = Duration::from_secs(60);

/// One more attempt is made this long into an outage. That is just before the service sends its
/// outage alert, which happens after five minutes.
const LAST_TRY_BEFORE_ALERT: Duration = Duration::from_secs(295);

/// Failed refreshes in a row.
#[derive(Debug, Default)]
pub struct Outage {
    /// Whether the cluster has ever been read successfully. If not, the first error is reported at
    /// once, instead of after `MIN_REPORTED`.
    was_read: bool,
    since: Option<Timestamp>,
    failures: u32,
    reported: Option<CloudErrorKind>,
}

/// When to retry after a failed refresh.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retry {
    /// The time of the first failed refresh of this outage.
    pub since: Timestamp,
    pub delay: Duration,
    /// Whether the error has to be reported, because it differs from the last reported one.
    pub is_new: bool,
}

impl Outage {
    /// Records a failed refresh. The delay doubles from `interval` with each failure.
    pub fn fail(
        &mut self,
        error: &CloudError,
        now: Timestamp,
        usage: Usage,
        interval: Duration,
    ) -> Retry {
        let since = self.since.unwrap_or(now);
        self.since = Some(since);

        let delay = match rate_limit_delay(error, now, usage) {
            Some(delay) => delay,
            None => before_alert(self.backoff(error, interval), elapsed(since, now)),
        };
        self.failures = self.failures.saturating_add(1);

        let may_be_glitch =
            self.was_read && !error.is_unauthorized() && elapsed(since, now) < MIN_REPORTED;
        let is_reported =
            self.reported.as_ref().is_some_and(|reported| reported.is_same_problem(&error.kind));
        let is_new = !may_be_glitch && !is_reported;
        if is_new {
            self.reported = Some(error.kind.clone());
        }

        Retry { since, delay, is_new }
    }

    fn backoff(&self, error: &CloudError, interval: Duration) -> Duration {
        let factor = 2_u32.saturating_pow(self.failures.min(MAX_DOUBLINGS));
        let longest =
            if error.is_unauthorized() { MAX_UNAUTHORIZED_DELAY } else { MAX_DELAY.max(interval) };
        interval.saturating_mul(factor).min(longest)
    }

    /// Records a successful refresh. Returns the duration of the outage, if one was reported.
    pub fn end(&mut self, now: Timestamp) -> Option<Duration> {
        let ended = mem::replace(self, Self { was_read: true, ..Self::default() });
        let since = ended.since?;
        ended.reported.is_some().then(|| elapsed(since, now))
    }
}

/// Shortens a delay, so that an attempt is made just before the outage alert. Otherwise, the alert
/// could be sent for an outage that has already ended.
fn before_alert(delay: Duration, outage: Duration) -> Duration {
    if outage.is_zero() || outage >= LAST_TRY_BEFORE_ALERT {
        return delay;
    }
    delay.min(LAST_TRY_BEFORE_ALERT.saturating_sub(outage))
}

/// Returns how long the server has asked to wait, if the error is a rate limit.
fn rate_limit_delay(error: &CloudError, now: Timestamp, usage: Usage) -> Option<Duration> {
    let CloudErrorKind::RateLimited { retry_after } = error.kind else { return None };
    let delay = match usage.paused_until {
        Some(until) if until > now => elapsed(now, until),
        _ => retry_after?,
    };
    Some(delay.max(MIN_RATE_LIMIT_DELAY))
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(30);

    fn now() -> Timestamp {
        Timestamp::from_second(1_763_985_600).unwrap()
    }

    fn fail(outage: &mut Outage, kind: CloudErrorKind, usage: Usage) -> (u64, bool) {
        let request = "GET /v2/droplets".to_owned();
        let message = "no response".to_owned();
        let error = CloudError { kind, request, status: None, message };
        let retry = outage.fail(&error, now(), usage, INTERVAL);
        (retry.delay.as_secs(), retry.is_new)
    }

    #[test]
    fn delays_double_up_to_five_minutes_and_each_kind_of_error_is_new_once() {
        let mut outage = Outage::default();
        let mut fail = |kind| fail(&mut outage, kind, Usage::default());
        let retries: Vec<_> = (0..6).map(|_| fail(CloudErrorKind::Temporary)).collect();
        assert_eq!(
            retries,
            [(30, true), (60, false), (120, false), (240, false), (300, false), (300, false)]
        );
        assert_eq!(fail(CloudErrorKind::Unreachable), (300, true));
    }

    #[test]
    fn only_what_lasts_is_reported() {
        let mut outage = Outage::default();
        let fail = |outage: &mut Outage, second, kind| {
            let error =
                CloudError { kind, request: String::new(), status: None, message: String::new() };
            outage
                .fail(&error, now() + Duration::from_secs(second), Usage::default(), INTERVAL)
                .is_new
        };
        assert!(fail(&mut outage, 0, CloudErrorKind::Temporary), "nothing was read yet");
        assert_eq!(outage.end(now() + Duration::from_secs(30)), Some(Duration::from_secs(30)));
        assert!(!fail(&mut outage, 100, CloudErrorKind::Temporary));
        assert_eq!(outage.end(now() + Duration::from_secs(130)), None);
        let reported =
            [200, 259, 260, 300].map(|second| fail(&mut outage, second, CloudErrorKind::Temporary));
        assert_eq!(reported, [false, false, true, false]);
        assert_eq!(outage.end(now() + Duration::from_secs(400)), Some(Duration::from_secs(200)));
        assert!(
            fail(&mut outage, 500, CloudErrorKind::InvalidToken),
            "a rejected token does not recover by itself"
        );
    }

    #[test]
    fn a_rate_limit_is_waited_for_as_long_as_the_server_says() {
        let kind = CloudErrorKind::RateLimited { retry_after: Some(Duration::from_secs(7)) };
        let paused = Usage {
            paused_until: now().checked_add(Duration::from_mins(15)).ok(),
            ..Usage::default()
        };
        let mut outage = Outage::default();
        assert_eq!(fail(&mut outage, kind.clone(), paused), (900, true));
        assert_eq!(fail(&mut outage, kind, Usage::default()), (7, false));
    }

    #[test]
    fn a_rejected_token_is_tried_again_within_a_minute() {
        let mut outage = Outage::default();
        let delays =
            [(); 4].map(|()| fail(&mut outage, CloudErrorKind::InvalidToken, Usage::default()).0);
        assert_eq!(delays, [30, 60, 60, 60]);
    }
}
