//! The requests that watching an account may use. An autoscaler with the same token must never run
//! short of them.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::schedule::HOUR;
use crate::io::cloud::Usage;

/// The shares of the hourly limit that can be used at once, and that return each hour. Together
/// they are less than a third.
const BURST: f64 = 0.08;
const PER_HOUR: f64 = 0.24;

/// With less than this share of the hourly limit left, the rest belongs to others.
const RESERVE: f64 = 0.15;

/// The server's minute may be a little later than ours.
const MINUTE: Duration = Duration::from_secs(62);

/// Counts requests, and says how many more may be sent.
#[derive(Debug, Default)]
pub struct Allowance {
    sent: VecDeque<(Instant, f64)>,
    /// The part of the burst that has not returned yet, and when that was so.
    debt: Option<(Instant, f64)>,
}

impl Allowance {
    /// Returns how many requests may be sent now. Updates leave half of the burst for what was
    /// never read, such as the next page.
    pub fn available(&self, usage: Usage, is_update: bool) -> f64 {
        let (hour, minute) = (f64::from(usage.hour_limit), f64::from(usage.minute_limit));
        let burst = hour * if is_update { BURST / 2.0 } else { BURST };
        let of_others = (hour - f64::from(usage.hour_left) - self.sent_within(HOUR)).max(0.0);
        // The API does not tell when others send theirs, so they may all come in this minute.
        let per_minute = (minute * 0.8 - of_others).clamp(minute / 3.0, minute * 2.0 / 3.0);
        let left = [
            burst - self.debt(usage),
            per_minute - self.sent_within(MINUTE),
            f64::from(usage.hour_left) - hour * RESERVE,
        ];
        if usage.paused_until.is_some() {
            0.0
        } else {
            left.into_iter().fold(f64::MAX, f64::min).max(0.0)
        }
    }

    pub fn spend(&mut self, requests: f64, usage: Usage) {
        self.debt = Some((Instant::now(), self.debt(usage) + requests));
        self.sent.retain(|(at, _)| at.elapsed() < HOUR);
        self.sent.push_back((Instant::now(), requests));
    }

    fn debt(&self, usage: Usage) -> f64 {
        let returned = |at: Instant| {
            f64::from(usage.hour_limit) * PER_HOUR * at.elapsed().div_duration_f64(HOUR)
        };
        self.debt.map_or(0.0, |(at, debt)| (debt - returned(at)).max(0.0))
    }

    fn sent_within(&self, time: Duration) -> f64 {
        self.sent.iter().filter(|(at, _)| at.elapsed() < time).map(|(_, requests)| requests).sum()
    }
}
