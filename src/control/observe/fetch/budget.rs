//! Estimates what the request limits allow: how often metrics are read, and how often the data of
//! an open detail page.

use std::time::Duration;

use super::sampling::Sampling;
use super::schedule::{HOUR, SHARE_OF_HOUR, SHARE_OF_MINUTE, requests_per_droplet};
use crate::io::cloud::Usage;
use crate::model::cluster::{Metric, Timing};

/// A reason not to update a detail page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Scarcity {
    /// The server asked us to wait.
    #[error("the API asked to slow down")]
    Paused,
    /// The remaining hourly requests are needed for decisions.
    #[error("few requests are left this hour")]
    Hour,
    /// The remaining requests of this minute are needed for decisions.
    #[error("few requests are left this minute")]
    Minute,
}

/// Returns in how many steps of the API the metrics of this many droplets are read once, if no
/// other program uses the requests. More than one step delays decisions.
pub fn steps_per_reading(
    droplets: usize,
    metrics: &[Metric],
    timing: &Timing,
    hour_limit: u32,
) -> u32 {
    let per_step =
        f64::from(hour_limit) * SHARE_OF_HOUR * timing.metrics_step.div_duration_f64(HOUR);
    Sampling::new(droplets, per_step / requests_per_droplet(metrics)).steps
}

/// Returns how often this many requests may be made for a detail page. They get the same share of
/// the remaining hourly requests as metrics, so that they never use them up.
pub fn detail_interval(requests: u32, usage: Usage) -> Result<Duration, Scarcity> {
    let requests = f64::from(requests);
    if usage.paused_until.is_some() {
        return Err(Scarcity::Paused);
    }
    if usage.hour_left == 0 || usage.is_scarce() {
        return Err(Scarcity::Hour);
    }
    if requests > f64::from(usage.minute_left) * SHARE_OF_MINUTE {
        return Err(Scarcity::Minute);
    }

    let per_hour = f64::from(usage.hour_left) * SHARE_OF_HOUR;
    Ok(Duration::from_secs_f64(requests * HOUR.as_secs_f64() / per_hour))
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use jiff::Timestamp;

    use super::*;

    fn used(hour_used: u32) -> Usage {
        Usage { hour_left: 5000_u32.saturating_sub(hour_used), ..Usage::default() }
    }

    #[test]
    fn details_are_fetched_less_often_when_fewer_requests_are_left() {
        assert_eq!(detail_interval(8, used(0)).map(|interval| interval.as_millis()), Ok(9600));
        assert_eq!(detail_interval(8, used(2500)).map(|interval| interval.as_millis()), Ok(19_200));
        assert_eq!(
            detail_interval(8, used(4501)),
            Err(Scarcity::Hour),
            "the last tenth is reserved for decisions"
        );
        assert_eq!(detail_interval(8, Usage { minute_left: 13, ..used(0) }), Err(Scarcity::Minute));
        let paused = Usage { paused_until: Some(Timestamp::UNIX_EPOCH), ..used(0) };
        assert_eq!(detail_interval(8, paused), Err(Scarcity::Paused));
        assert_eq!(
            detail_interval(8, Usage { hour_limit: 0, hour_left: 0, ..used(0) }),
            Err(Scarcity::Hour)
        );
    }

    /// Fetches details as often as allowed for a day, while metrics use their complete share.
    #[test]
    fn an_open_detail_page_never_uses_up_the_hourly_requests() {
        const METRICS: f64 = 5000.0 * SHARE_OF_HOUR / 3600.0;
        let mut sent: VecDeque<(u32, u32)> = VecDeque::new();
        let mut due = 0.0;
        let mut next = 0.0;
        let mut most = 0_u32;
        let mut of_hour = 0;
        let mut fetches = 0;
        for second in 0..86_400 {
            due += METRICS;
            let mut requests = 0;
            while due >= 1.0 {
                due -= 1.0;
                requests += 1;
            }
            if f64::from(second) >= next {
                match detail_interval(8, used(of_hour)) {
                    Ok(interval) => {
                        next = f64::from(second) + interval.as_secs_f64();
                        requests += 8;
                        fetches += 1;
                    }
                    Err(_) => next += 60.0,
                }
            }
            sent.push_back((second, requests));
            of_hour += requests;
            while let Some((_, old)) = sent.front().filter(|(at, _)| at + 3600 <= second).copied() {
                sent.pop_front();
                of_hour -= old;
            }
            most = most.max(of_hour);
        }
        assert!(most <= 4500, "{most} requests in an hour");
        assert!(fetches > 1000, "only {fetches} fetches");
    }
}
