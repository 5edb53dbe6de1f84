//! What autoscaling would have saved behind a load balancer, in one sentence.

use std::fmt;
use std::time::Duration;

use super::replay::Droplets;
use super::report::{BacktestInput, CapacityOrigin, Report};
use super::{Bottlenecks, ReplayOutcome, Traffic};
use crate::control::observe::PastLoad;
use crate::model::cluster::{
    ClusterSpec, Cost, Metric, Observation, Price, Timing, format_duration,
};
use crate::model::policy::Policy;
use crate::util::amount::dollars;

/// The period that is replayed, and the least of it that must be known. A shorter one would lack
/// the night or the peak.
pub const SAVINGS_PERIOD: Duration = Duration::from_hours(7 * 24);
const MIN_KNOWN: Duration = Duration::from_hours(24);

const TARGET_PERCENT: f64 = 60.0;

/// An estimate for the last week.
#[derive(Debug, Clone, PartialEq)]
pub struct Savings {
    /// For how long the traffic is known.
    pub(crate) known: Duration,
    pub outcome: ReplayOutcome,
    pub monthly: f64,
    pub(crate) actual_monthly: f64,
}

/// Why there is no estimate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoEstimate {
    #[error("the load balancer has recorded less than a day of requests")]
    TooShort,
    #[error("the droplets send no CPU metrics")]
    NoCapacity,
    #[error("the price of the droplets is unknown")]
    NoPrice,
    #[error("{0}")]
    Unread(String),
}

/// Returns the policy that a watched group is replayed with. Its minimum is two droplets if the
/// group has at least two, as an operator would choose.
pub fn assumed_policy(observation: &Observation) -> Policy {
    let count = observation.serving().count();
    Policy {
        min: count.clamp(1, 2),
        max: (count * 2).max(5),
        targets: [(Metric::Cpu, TARGET_PERCENT)].into(),
        ..Policy::default()
    }
}

/// Returns the mean price of the serving droplets, if all are known.
pub fn mean_price(observation: &Observation) -> Option<Price> {
    let cost = Cost::sum(observation.serving().map(|member| member.droplet.size.price));
    let count = observation.serving().count();
    if cost.unknown > 0 || count == 0 {
        return None;
    }
    Some(Price { hourly: cost.hourly / count as f64, monthly: cost.monthly / count as f64 })
}

impl Savings {
    /// Replays the traffic of a group.
    pub(crate) fn estimate(observation: &Observation, past: PastLoad) -> Result<Self, NoEstimate> {
        let PastLoad { traffic: past, imbalance } = past;
        let traffic = Traffic::new(past.requests.samples()).ok_or(NoEstimate::TooShort)?;
        let known = traffic.known();
        if known < MIN_KNOWN || traffic.peak() <= 0.0 {
            return Err(NoEstimate::TooShort);
        }
        let capacity = past.capacity.ok_or(NoEstimate::NoCapacity)?;
        let price = mean_price(observation).ok_or(NoEstimate::NoPrice)?;

        let input = BacktestInput {
            traffic,
            earlier: Vec::new(),
            unit: None,
            droplets: Droplets { capacity: capacity.requests, price: Some(price) },
            capacity_origin: CapacityOrigin::Measured(capacity.measured_at),
            healthy: past.healthy,
        };
        let bottlenecks = Bottlenecks { imbalance, limit: None };
        let spec = ClusterSpec::watched("", Timing::default());
        // Without further targets, the assumed policy is the only row.
        let (mut report, _) =
            Report::new(input, &bottlenecks, &[], &spec, &assumed_policy(observation));
        let row = report.rows.pop().ok_or(NoEstimate::NoCapacity)?;
        let monthly = row.outcome.monthly_cost.ok_or(NoEstimate::NoPrice)?;

        let current = price.monthly * observation.serving().count() as f64;
        let actual_monthly =
            report.actual.and_then(|actual| actual.monthly_cost).unwrap_or(current);
        Ok(Self { known, monthly, outcome: row.outcome, actual_monthly })
    }

    /// Returns the period in words: `7d`.
    pub(crate) fn period(&self) -> String {
        const DAY_S: u64 = 86_400;
        let rounded_days = (self.known.as_secs() + DAY_S / 2) / DAY_S;
        format_duration(Duration::from_secs(rounded_days * DAY_S))
    }
}

impl fmt::Display for Savings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = || self.outcome.serving.iter().flatten().copied();
        let droplets = match (counts().min().unwrap_or(0), counts().max().unwrap_or(0)) {
            (1, 1) => "1 droplet".to_owned(),
            (least, most) if least == most => format!("{most} droplets"),
            (least, most) => format!("{least} to {most} droplets"),
        };

        let monthly = self.monthly.round();
        let actual = self.actual_monthly.round();
        let saved = if monthly < actual {
            format!("about {}/mo", dollars(actual - monthly))
        } else {
            "nothing".to_owned()
        };

        write!(
            f,
            "Autoscaling would have saved {saved}: {droplets} at {TARGET_PERCENT}% CPU, for {} \
             instead of {}",
            dollars(monthly),
            dollars(actual)
        )
    }
}
