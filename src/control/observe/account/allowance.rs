//! The requests that watching an account may use. An autoscaler with the same token must never run
//! short of them.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::control::observe::fetch::schedule::HOUR;
use crate::io::cloud::Usage;

/// The shares of the hourly limit that can be used at once, and that return each hour. Together
/// they are less than a third.
const BURST: f64 = 0.08;
const PER_HOUR: f64 = 0.24;

/// With less than this share of the hourly limit left, the rest belongs to others.
const RESERVE: f64 = 0.15;

/// The share of the limit per minute that all programs together should use.
const USABLE_OF_MINUTE: f64 = 0.8;

/// The server's minute may be a little later than ours.
const MINUTE: Duration = Duration::from_secs(62);

/// Counts sent requests, and calculates how many more may be sent.
#[derive(Debug, Default)]
pub struct Allowance {
    sent: VecDeque<RequestCount>,
    /// The part of the burst that is still used up, and when that was calculated.
    debt: Option<RequestCount>,
}

#[derive(Debug, Clone, Copy)]
struct RequestCount {
    at: Instant,
    requests: f64,
}

impl Allowance {
    /// Returns how many requests may be sent now for what was never read, such as the next page.
    pub fn available(&self, usage: Usage) -> f64 {
        self.available_within(BURST, usage)
    }

    /// Like [`Self::available`], but leaves half of the burst for what was never read.
    pub fn available_for_updates(&self, usage: Usage) -> f64 {
        self.available_within(BURST / 2.0, usage)
    }

    fn available_within(&self, burst: f64, usage: Usage) -> f64 {
        if usage.paused_until.is_some() {
            return 0.0;
        }

        let hour_limit = f64::from(usage.hour_limit);
        let left_of_burst = hour_limit * burst - self.debt(usage);
        let left_of_minute = self.per_minute(usage) - self.sent_within(MINUTE);
        let left_of_hour = f64::from(usage.hour_left) - hour_limit * RESERVE;
        left_of_burst.min(left_of_minute).min(left_of_hour).max(0.0)
    }

    /// Returns our part of the limit per minute, which is one to two thirds.
    fn per_minute(&self, usage: Usage) -> f64 {
        let sent_by_all = f64::from(usage.hour_limit) - f64::from(usage.hour_left);
        let sent_by_others = (sent_by_all - self.sent_within(HOUR)).max(0.0);

        // The API does not tell when others send theirs, so they may all come in this minute.
        let limit = f64::from(usage.minute_limit);
        (limit * USABLE_OF_MINUTE - sent_by_others).clamp(limit / 3.0, limit * 2.0 / 3.0)
    }

    pub fn spend(&mut self, requests: f64, usage: Usage) {
        let at = Instant::now();
        self.debt = Some(RequestCount { at, requests: self.debt(usage) + requests });
        self.sent.retain(|sent| sent.at.elapsed() < HOUR);
        self.sent.push_back(RequestCount { at, requests });
    }

    fn debt(&self, usage: Usage) -> f64 {
        let Some(debt) = self.debt else { return 0.0 };
        let hours = debt.at.elapsed().div_duration_f64(HOUR);
        let returned = f64::from(usage.hour_limit) * PER_HOUR * hours;
        (debt.requests - returned).max(0.0)
    }

    fn sent_within(&self, time: Duration) -> f64 {
        self.sent.iter().filter(|sent| sent.at.elapsed() < time).map(|sent| sent.requests).sum()
    }
}
