//! Keeps the process within DigitalOcean's rate limits: 5,000 requests per hour and 250 per minute
//! for each token, both in sliding windows. Requests are delayed before they are sent. The response
//! headers show how many requests other programs with the same token make.
//!
//! Times are given as the time since the client was created.

use std::collections::VecDeque;
use std::time::Duration;

use crate::io::cloud::{ApiRequest, Usage};

const HOUR: Duration = Duration::from_secs(3600);
const MINUTE: Duration = Duration::from_secs(60);
/// Extra time for which a request counts towards a limit. The server counts requests when they
/// arrive, so two that are sent a minute apart can arrive within the same minute.
const MARGIN: Duration = Duration::from_secs(2);
/// The minute's limit is 5% of the hour's, which can be raised for a token.
const HOUR_LIMIT_PER_MINUTE_LIMIT: u32 = 20;
/// The pause when the hour's limit is reached and the server does not say until when.
const DEFAULT_PAUSE: Duration = Duration::from_secs(60);
/// While other programs use up the hour's limit, one request per interval finds out whether there
/// is room again.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);

impl ApiRequest {
    /// Returns true for requests for SSH keys, which have a separate limit of 10 a minute. Their
    /// responses say nothing about the token's limits.
    pub(crate) fn has_own_rate_limit(&self) -> bool {
        self.segments.iter().take(2).eq(["account", "keys"])
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// Metrics: they leave a fifth of the minute's and 2% of the hour's requests to scaling
    /// operations.
    Low,
    /// Any request that is not for metrics.
    Normal,
}

/// The decision whether a request may be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// The request may be sent now, and has been counted.
    Send,
    /// The minute's limit is reached: try again after this time.
    MinuteFull(Duration),
    /// The hour's limit is reached, or the server asked for a pause: try again after this time.
    Paused(Duration),
}

/// Counts requests and decides when the next one may be sent.
#[derive(Debug)]
pub struct RateLimiter {
    hour_limit: u32,
    configured_minute_limit: u32,
    /// When each request of the last hour was sent.
    sent: VecDeque<Duration>,
    total: u64,
    in_flight: u32,
    /// Requests of other programs with the same token in this hour, as of the last response.
    used_by_others: u32,
    /// When `used_by_others` is out of date.
    others_expire_at: Duration,
    paused_until: Option<Duration>,
}

impl RateLimiter {
    pub fn new(hour_limit: u32, minute_limit: u32) -> Self {
        Self {
            hour_limit,
            configured_minute_limit: minute_limit,
            sent: VecDeque::new(),
            total: 0,
            in_flight: 0,
            used_by_others: 0,
            others_expire_at: Duration::ZERO,
            paused_until: None,
        }
    }

    /// Counts a request if it may be sent now.
    pub fn admit(&mut self, now: Duration, priority: Priority) -> Admission {
        self.forget_old(now);
        if let Some(until) = self.paused_until {
            return Admission::Paused(until.saturating_sub(now));
        }

        // Requests of low priority leave a reserve to the others, which is 2% of the hour's limit.
        let (hour_reserve, minute_reserve) = match priority {
            Priority::Low => (self.hour_limit / 50, Usage::minute_reserve(self.minute_limit())),
            Priority::Normal => (0, 0),
        };
        if self.hour_left(now) <= hour_reserve {
            let free_at = self.hour_free_at();
            if now < free_at {
                return Admission::Paused(free_at.saturating_sub(now));
            }
            // This request finds out whether other programs have left room again.
            self.others_expire_at = now.saturating_add(PROBE_INTERVAL);
        }

        let minute_limit = self.minute_limit() - minute_reserve;
        if self.sent_within(MINUTE, now) >= minute_limit {
            return Admission::MinuteFull(self.time_until_minute_has_room(minute_limit, now));
        }

        self.sent.push_back(now);
        self.total += 1;
        self.in_flight += 1;
        Admission::Send
    }

    fn time_until_minute_has_room(&self, minute_limit: u32, now: Duration) -> Duration {
        let oldest_counted = self.sent.len().saturating_sub(minute_limit as usize);
        let free_at = self.sent.get(oldest_counted).map_or(now, |at| *at + MINUTE + MARGIN);
        free_at.saturating_sub(now).max(Duration::from_millis(1))
    }

    /// Records that a request is finished, with or without a response.
    pub fn finish(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }

    /// Updates the hour's limit from the headers of a response, before its request is finished.
    pub fn update(
        &mut self,
        now: Duration,
        limit: Option<u32>,
        left: Option<u32>,
        reset: Option<Duration>,
    ) {
        self.forget_old(now);
        if let Some(limit) = limit
            && limit > 0
        {
            self.hour_limit = limit;
        }
        let Some(left) = left else { return };

        // The server may not have counted the other requests in flight yet.
        let sent = u32::try_from(self.sent.len()).unwrap_or(u32::MAX);
        let maybe_uncounted = self.in_flight.saturating_sub(1);
        let used_by_us = sent.saturating_sub(maybe_uncounted);
        let used_by_all = self.hour_limit.saturating_sub(left);
        self.used_by_others = used_by_all.saturating_sub(used_by_us);
        self.others_expire_at =
            now.saturating_add(reset.unwrap_or(DEFAULT_PAUSE).clamp(MARGIN, HOUR));
    }

    /// Pauses after a 429. With `retry_after` the minute's limit is reached, without it the hour's.
    pub fn pause(&mut self, now: Duration, retry_after: Option<Duration>, reset: Option<Duration>) {
        let pause = match (retry_after, reset) {
            (Some(wait), _) => wait.min(HOUR),
            (None, Some(reset)) => reset.clamp(PROBE_INTERVAL, HOUR),
            (None, None) => DEFAULT_PAUSE,
        };
        let until = now.saturating_add(pause);
        if self.paused_until.is_none_or(|current| current < until) {
            self.paused_until = Some(until);
        }
    }

    /// Returns the current usage, and how long requests are paused from now on.
    pub fn usage(&self, now: Duration) -> (Usage, Option<Duration>) {
        let hour_left = self.hour_left(now);
        let usage = Usage {
            hour_limit: self.hour_limit,
            hour_left,
            minute_limit: self.minute_limit(),
            minute_left: self.minute_limit().saturating_sub(self.sent_within(MINUTE, now)),
            sent: self.total,
            paused_until: None,
        };

        (usage, self.remaining_pause(now))
    }

    fn remaining_pause(&self, now: Duration) -> Option<Duration> {
        let mut resume_at = self.paused_until.unwrap_or(now);
        if self.hour_left(now) == 0 {
            resume_at = resume_at.max(self.hour_free_at());
        }
        if resume_at > now { Some(resume_at.saturating_sub(now)) } else { None }
    }

    /// Estimates how many requests other programs have sent in the last minute. The API only
    /// reports their number in the last hour, and when the oldest was sent. The estimate is exact
    /// for a minute after that request. Later it is the larger of two guesses: the requests were
    /// spread evenly, or each earlier minute used half of its limit, where read-only commands stop.
    pub fn others_this_minute(&self, now: Duration) -> u32 {
        let age = HOUR.saturating_sub(self.others_expire_at.saturating_sub(now));
        let earlier_minutes =
            u32::try_from(age.saturating_sub(MARGIN).as_secs() / MINUTE.as_secs())
                .unwrap_or(u32::MAX);

        let if_spread_evenly = self.used_by_others / earlier_minutes.saturating_add(1);
        let earlier_at_half_limit = earlier_minutes.saturating_mul(self.minute_limit() / 2);
        let if_at_half_limit = self.used_by_others.saturating_sub(earlier_at_half_limit);
        if_spread_evenly.max(if_at_half_limit)
    }

    /// Returns the per-minute limit. The default rises with the hourly limit, but a value that was
    /// configured stays as it is.
    fn minute_limit(&self) -> u32 {
        let limit = self.configured_minute_limit;
        let is_default = limit == Usage::default().minute_limit;
        if is_default { limit.max(self.hour_limit / HOUR_LIMIT_PER_MINUTE_LIMIT) } else { limit }
    }

    fn hour_left(&self, now: Duration) -> u32 {
        self.hour_limit
            .saturating_sub(self.sent_within(HOUR, now).saturating_add(self.used_by_others))
    }

    /// Returns when our oldest request expires, or when the usage of other programs has to be
    /// checked again.
    fn hour_free_at(&self) -> Duration {
        let oldest_expires_at = self.sent.front().map(|at| *at + HOUR + MARGIN);
        if self.used_by_others == 0 {
            return oldest_expires_at.unwrap_or_default();
        }
        match oldest_expires_at {
            Some(at) => at.min(self.others_expire_at),
            None => self.others_expire_at,
        }
    }

    fn sent_within(&self, window: Duration, now: Duration) -> u32 {
        let expired = now
            .checked_sub(window + MARGIN)
            .map_or(0, |start| self.sent.partition_point(|at| *at <= start));
        u32::try_from(self.sent.len() - expired).unwrap_or(u32::MAX)
    }

    fn forget_old(&mut self, now: Duration) {
        if let Some(start) = now.checked_sub(HOUR + MARGIN) {
            let expired = self.sent.partition_point(|at| *at <= start);
            self.sent.drain(..expired);
        }
        if self.paused_until.is_some_and(|until| until <= now) {
            self.paused_until = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn rate_limiter() -> RateLimiter {
        RateLimiter::new(5000, 250)
    }

    fn pause(rate_limiter: &RateLimiter, now: u64) -> Option<Duration> {
        rate_limiter.usage(at(now)).1
    }

    #[test]
    fn requests_beyond_the_minutes_limit_wait() {
        let mut limiter = rate_limiter();
        for _ in 0..250 {
            assert_eq!(limiter.admit(at(10), Priority::Normal), Admission::Send);
        }
        assert_eq!(limiter.admit(at(11), Priority::Normal), Admission::MinuteFull(at(61)));
        let usage = limiter.usage(at(11)).0;
        assert_eq!((usage.minute_left, usage.hour_left), (0, 4750));
        assert_eq!(limiter.admit(at(72), Priority::Normal), Admission::Send);
    }

    #[test]
    fn metrics_leave_room_for_operations() {
        let mut limiter = rate_limiter();
        for _ in 0..200 {
            assert_eq!(limiter.admit(at(10), Priority::Low), Admission::Send);
            limiter.finish();
        }
        assert_eq!(limiter.admit(at(11), Priority::Low), Admission::MinuteFull(at(61)));
        assert_eq!(limiter.admit(at(11), Priority::Normal), Admission::Send);
        limiter.update(at(12), None, Some(100), Some(at(500)));
        assert_eq!(limiter.admit(at(80), Priority::Low), Admission::Paused(at(432)));
        assert_eq!(limiter.admit(at(80), Priority::Normal), Admission::Send);
    }

    #[test]
    fn the_headers_show_the_requests_of_other_programs() {
        let mut limiter = rate_limiter();
        assert_eq!(limiter.admit(at(0), Priority::Normal), Admission::Send);
        limiter.update(at(1), Some(5000), Some(3), Some(at(1000)));
        limiter.finish();
        assert_eq!(limiter.usage(at(1)).0.hour_left, 3);
        for _ in 0..3 {
            assert_eq!(limiter.admit(at(2), Priority::Normal), Admission::Send);
        }
        assert_eq!(limiter.admit(at(2), Priority::Normal), Admission::Paused(at(999)));
        assert_eq!(pause(&limiter, 2), Some(at(999)));
        assert_eq!(
            limiter.admit(at(1001), Priority::Normal),
            Admission::Send,
            "one request checks for room"
        );
        assert_eq!(
            limiter.admit(at(1001), Priority::Normal),
            Admission::Paused(PROBE_INTERVAL),
            "and only one"
        );
        limiter.update(at(1002), None, Some(4000), Some(at(1000)));
        assert_eq!(limiter.admit(at(1002), Priority::Normal), Admission::Send);
    }

    #[test]
    fn a_higher_limit_for_the_hour_raises_that_of_the_minute() {
        for (hour, minute) in [(20_000, 1000), (5000, 250), (100, 250)] {
            let mut limiter = rate_limiter();
            limiter.update(at(0), Some(hour), Some(hour), None);
            assert_eq!(limiter.usage(at(0)).0.minute_left, minute);
        }
    }

    #[test]
    fn a_chosen_limit_for_the_minute_stays() {
        for (hour, chosen) in [(5000, 100), (20_000, 100), (20_000, 300)] {
            let mut limiter = RateLimiter::new(5000, chosen);
            limiter.update(at(0), Some(hour), Some(hour), None);
            assert_eq!(limiter.usage(at(0)).0.minute_left, chosen);
        }
    }

    #[test]
    fn a_429_pauses_all_requests() {
        let mut limiter = rate_limiter();
        limiter.pause(at(0), Some(at(12)), None);
        assert_eq!(limiter.admit(at(2), Priority::Normal), Admission::Paused(at(10)));
        limiter.pause(at(3), Some(at(1)), None);
        assert_eq!(
            limiter.admit(at(3), Priority::Normal),
            Admission::Paused(at(9)),
            "the longer pause counts"
        );
        assert_eq!(limiter.admit(at(12), Priority::Normal), Admission::Send);
        limiter.pause(at(20), None, None);
        assert_eq!(pause(&limiter, 20), Some(DEFAULT_PAUSE));
        limiter.pause(at(200), None, Some(at(900)));
        assert_eq!(pause(&limiter, 200), Some(at(900)));
    }

    #[test]
    fn absurd_headers_do_no_harm() {
        let mut limiter = rate_limiter();
        limiter.update(at(0), Some(0), Some(u32::MAX), Some(Duration::MAX));
        assert_eq!(limiter.admit(at(0), Priority::Normal), Admission::Send);
        limiter.pause(at(0), Some(Duration::MAX), Some(Duration::MAX));
        assert_eq!(pause(&limiter, 0), Some(HOUR));
    }

    proptest! {
            #![proptest_config(ProptestConfig::with_cases(40))]

            /// Requests may arrive up to a second late.
            #[test]
            fn the_server_never_has_to_reject_a_request(
                gaps in prop::collection::vec((0_u64..400, 0_u64..1000), 1..200),
                bursts in 1_usize..120,
            ) {
                let mut limiter = rate_limiter();
                let mut now = Duration::ZERO;
    let mut arrivals = Vec::new();
                for (gap, late) in gaps {
                    now += Duration::from_millis(gap * 50);
                    for _ in 0..bursts {
                        match limiter.admit(now, Priority::Normal) {
                            Admission::Send => arrivals.push(now + Duration::from_millis(late)),
                            Admission::MinuteFull(wait) | Admission::Paused(wait) => {
                                prop_assert!(!wait.is_zero());
                                now += wait;
                            }
                        }
                    }
                }
                arrivals.sort();
                for (limit, window) in [(250, MINUTE), (5000, HOUR)] {
                    for pair in arrivals.windows(limit + 1) {
                        prop_assert!(pair[limit] >= pair[0] + window);
                    }
                }
            }
        }
}
