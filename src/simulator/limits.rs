//! The rate limits of the API: requests per hour and per minute, both in sliding windows.

use std::collections::VecDeque;

use super::ApiError;
use crate::io::cloud::Usage;

const HOUR_MS: i64 = 3_600_000;
const MINUTE_MS: i64 = 60_000;

/// The `ratelimit-…` headers of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitHeaders {
    /// Requests per hour.
    pub limit: u32,
    /// Requests left in this hour. It is 0 in every 429, even if the hour's limit is not reached.
    pub remaining: u32,
    /// When the oldest request expires, in seconds since 1970.
    pub reset_s: i64,
}

/// The hourly and the per-minute request limit; 0 means no limit.
#[derive(Debug, Clone)]
pub struct Limits {
    hour: u32,
    minute: u32,
    requests_ms: VecDeque<i64>,
    /// The number of requests so far.
    pub total: u64,
}

impl Limits {
    pub fn new(hour: u32, minute: u32) -> Self {
        Self { hour, minute, requests_ms: VecDeque::new(), total: 0 }
    }

    /// Counts a request, or rejects it.
    pub fn admit(&mut self, now_ms: i64) -> (LimitHeaders, Result<(), ApiError>) {
        while self.requests_ms.front().is_some_and(|at| *at <= now_ms - HOUR_MS) {
            self.requests_ms.pop_front();
        }

        let has_hour_limit = self.hour > 0;
        let in_hour = self.requests_ms.len();
        if has_hour_limit && in_hour >= self.hour as usize {
            return (self.headers(now_ms, 0), Err(ApiError::rate_limited(None)));
        }

        let has_minute_limit = self.minute > 0;
        let in_minute = self.count_since(now_ms - MINUTE_MS);
        if has_minute_limit && in_minute >= self.minute as usize {
            // The requests of the last minute are at the end of the queue.
            let oldest_in_minute_ms = self.requests_ms[in_hour - in_minute];
            let free_at_ms = oldest_in_minute_ms + MINUTE_MS;
            let wait_s = u64::try_from((free_at_ms - now_ms) / 1000 + 1).unwrap_or(1);
            return (self.headers(now_ms, 0), Err(ApiError::rate_limited(Some(wait_s))));
        }

        self.total += 1;
        if has_hour_limit || has_minute_limit {
            self.requests_ms.push_back(now_ms);
        }
        (self.headers(now_ms, left(self.hour, self.requests_ms.len())), Ok(()))
    }

    /// Returns the current usage. Without limits nothing seems to be used.
    pub fn usage(&self, now_ms: i64) -> Usage {
        let unused = Usage { sent: self.total, ..Usage::default() };
        if self.hour == 0 && self.minute == 0 {
            return unused;
        }
        Usage {
            hour_limit: self.hour,
            hour_left: left(self.hour, self.count_since(now_ms - HOUR_MS)),
            minute_limit: self.minute,
            minute_left: left(self.minute, self.count_since(now_ms - MINUTE_MS)),
            ..unused
        }
    }

    fn count_since(&self, start_ms: i64) -> usize {
        self.requests_ms.len() - self.requests_ms.partition_point(|at| *at <= start_ms)
    }

    fn headers(&self, now_ms: i64, remaining: u32) -> LimitHeaders {
        let oldest = self.requests_ms.front().copied().unwrap_or(now_ms);
        LimitHeaders { limit: self.hour, remaining, reset_s: (oldest + HOUR_MS) / 1000 }
    }
}

fn left(limit: u32, used: usize) -> u32 {
    limit.saturating_sub(u32::try_from(used).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_minutes_limit_says_how_long_to_wait() {
        let mut limits = Limits::new(5, 3);
        for now in [0, 1000, 2000] {
            assert_eq!(limits.admit(now).1, Ok(()));
        }
        let (headers, rejected) = limits.admit(3000);
        assert_eq!((headers.remaining, rejected), (0, Err(ApiError::rate_limited(Some(58)))));
        assert_eq!(limits.admit(60_000).1, Ok(()), "the first request is a minute old");
        assert_eq!(limits.admit(61_000).1, Ok(()));
        assert_eq!(limits.admit(130_000).1, Err(ApiError::rate_limited(None)));
        assert_eq!(limits.admit(HOUR_MS).1, Ok(()), "the first request is an hour old");
    }
}
