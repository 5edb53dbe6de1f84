//! What a number of droplets over time means for service and cost.

use std::time::Duration;

use serde::Serialize;

use super::replay::{Count, Droplets};
use super::traffic::{TICK, Traffic, duration};

/// Droplets that are busier than this count as overloaded.
pub const OVERLOAD: f64 = 0.9;

const HOURS_PER_MONTH: f64 = 730.0;

/// The result of a replay. Times without known traffic are left out.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ReplayOutcome {
    /// For how long the droplets were more than 90% busy.
    #[serde(rename = "overloaded_s", serialize_with = "in_seconds")]
    pub overloaded: Duration,
    /// For how long of that the cluster was at its maximum.
    #[serde(rename = "overloaded_at_maximum_s", serialize_with = "in_seconds")]
    pub overloaded_at_maximum: Duration,
    /// The hours that all droplets existed.
    pub droplet_hours: f64,
    /// Dollars per month at this rate, if the price is known.
    pub monthly_cost: Option<f64>,
    /// How often the cluster was scaled, if that is known.
    pub changes: Option<usize>,
    /// The droplets that served in each tick, if the traffic is known.
    #[serde(skip)]
    pub serving: Vec<Option<usize>>,
}

fn in_seconds<S: serde::Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(duration.as_secs())
}

impl ReplayOutcome {
    /// Adds up the ticks.
    pub fn new(
        traffic: &Traffic,
        droplets: Droplets,
        ticks: &[Count],
        changes: Option<usize>,
    ) -> Self {
        let known =
            || traffic.rates.iter().zip(ticks).filter_map(|(rate, count)| Some(((*rate)?, count)));
        let is_overloaded = |(rate, count): &(f64, &Count)| {
            *rate > OVERLOAD * droplets.capacity * count.serving as f64
        };
        let hours = |ticks: usize| ticks as f64 * TICK.as_secs_f64() / 3600.0;
        // How long the first droplet existed, the second, and so on. Each costs at most its monthly
        // price.
        let most = known().map(|(_, count)| count.billed).max().unwrap_or_default();
        let existed = (1..=most).map(|n| known().filter(|(_, count)| count.billed >= n).count());
        let total = known().count().max(1) as f64;
        let monthly_cost = droplets.price.map(|price| {
            let cost = |ticks: usize| {
                (ticks as f64 / total * HOURS_PER_MONTH * price.hourly).min(price.monthly)
            };
            existed.map(cost).sum()
        });
        Self {
            overloaded: duration(known().filter(is_overloaded).count()),
            overloaded_at_maximum: duration(
                known().filter(is_overloaded).filter(|(_, c)| c.is_at_maximum).count(),
            ),
            droplet_hours: hours(known().map(|(_, count)| count.billed).sum()),
            monthly_cost,
            changes,
            serving: traffic
                .rates
                .iter()
                .zip(ticks)
                .map(|(rate, count)| rate.map(|_| count.serving))
                .collect(),
        }
    }
}
