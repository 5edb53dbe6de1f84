//! What a number of droplets over time means for service and cost.

use std::time::Duration;

use serde::Serialize;

use super::Bottlenecks;
use super::replay::{Count, Droplets};
use super::traffic::{TICK, Traffic, duration};
use crate::model::cluster::Price;
use crate::model::policy::evidence::levels::OVERLOADED_SHARE;

/// Droplets that are busier than this count as overloaded.
pub const OVERLOAD: f64 = OVERLOADED_SHARE;

const HOURS_PER_MONTH: f64 = 730.0;
const SECONDS_PER_HOUR: f64 = 3600.0;

/// The result of a replay. Times without known traffic are left out.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ReplayOutcome {
    /// For how long a droplet was more than 90% busy.
    #[serde(rename = "overloaded_s", serialize_with = "in_seconds")]
    pub overloaded: Duration,
    /// How much of the overloaded time the cluster spent at its maximum size.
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
    /// Adds up the ticks. The cluster is overloaded as soon as its busiest droplet is.
    pub(crate) fn new(
        traffic: &Traffic,
        droplets: Droplets,
        bottlenecks: &Bottlenecks,
        ticks: &[Count],
        changes: Option<usize>,
    ) -> Self {
        let mut serving = Vec::new();
        let mut billed = Vec::new();
        let mut overloaded = 0;
        let mut overloaded_at_maximum = 0;
        for (rate, count) in traffic.rates.iter().zip(ticks) {
            let Some(rate) = *rate else {
                serving.push(None);
                continue;
            };
            serving.push(Some(count.serving));
            billed.push(count.billed);
            if bottlenecks.is_overloaded(rate / count.serving as f64, droplets.capacity) {
                overloaded += 1;
                if count.is_at_maximum {
                    overloaded_at_maximum += 1;
                }
            }
        }

        let droplet_ticks: usize = billed.iter().sum();
        Self {
            overloaded: duration(overloaded),
            overloaded_at_maximum: duration(overloaded_at_maximum),
            droplet_hours: droplet_ticks as f64 * TICK.as_secs_f64() / SECONDS_PER_HOUR,
            monthly_cost: droplets.price.map(|price| monthly_cost(&billed, price)),
            changes,
            serving,
        }
    }
}

/// Returns the cost of a month with this many droplets in each tick.
fn monthly_cost(billed: &[usize], price: Price) -> f64 {
    let most = billed.iter().copied().max().unwrap_or_default();
    (1..=most).map(|nth| monthly_cost_of_nth(nth, billed, price)).sum()
}

/// Returns the monthly cost of the nth droplet, which exists whenever at least `nth` are billed.
fn monthly_cost_of_nth(nth: usize, billed: &[usize], price: Price) -> f64 {
    let ticks = billed.iter().filter(|count| **count >= nth).count();
    let share_of_time = ticks as f64 / billed.len() as f64;
    (share_of_time * HOURS_PER_MONTH * price.hourly).min(price.monthly)
}
