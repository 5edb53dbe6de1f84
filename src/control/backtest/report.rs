//! Compares several policies on the same traffic.

use std::time::Duration;

use serde_json::{Value, json};

use super::chart::{ChartColumn, columns};
use super::replay::{self, Count, Droplets, ForecastGap, Replayed, replay, replayable};
use super::{Bottlenecks, ReplayOutcome, Traffic};
use crate::io::trace::TraceUnit;
use crate::model::cluster::{ClusterSpec, Metric, Sample, Series, elapsed};
use crate::model::policy::{ForecastMode, Policy, Thresholds};

/// Without a measured capacity, the assumed usage of a cluster of maximum size at peak traffic.
const ASSUMED_PEAK_USAGE: f64 = 0.5;

/// How much earlier traffic forecasts need.
pub(crate) const LEARNING_PERIOD: Duration = Duration::from_hours(14 * 24);

/// Where the number of requests that a droplet can handle comes from.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum CapacityOrigin {
    /// The capacity was given with a flag.
    Given,
    /// The capacity was estimated from requests and CPU usage, which was this percentage when busy.
    Measured(f64),
    /// The capacity was assumed from the highest rate and the maximum number of droplets.
    Assumed,
}

#[derive(Debug, Clone, PartialEq)]
pub struct BacktestInput {
    pub traffic: Traffic,
    /// The requests per second before the replayed period, for forecasts.
    pub(crate) earlier: Vec<Sample>,
    /// What the numbers in a file mean. `None` if the traffic is that of the load balancer.
    pub unit: Option<TraceUnit>,
    pub droplets: Droplets,
    /// Where the capacity of the droplets comes from.
    pub(crate) capacity_origin: CapacityOrigin,
    /// The number of droplets that the cluster had. Empty if unknown.
    pub healthy: Series,
}

/// A policy and what it would have done.
#[derive(Debug, Clone, PartialEq)]
pub struct ReportRow {
    /// The name of the policy, such as `CPU 60%`.
    pub title: String,
    pub policy: Policy,
    pub(crate) is_configured: bool,
    /// What the policy would have done.
    pub outcome: ReplayOutcome,
}

/// The result of a backtest.
#[derive(Debug, Clone, PartialEq)]
pub struct Report {
    pub cluster: String,
    pub input: BacktestInput,
    pub rows: Vec<ReportRow>,
    /// What the cluster really did, if that is known.
    pub(crate) actual: Option<ReplayOutcome>,
    /// Metrics of the configured policy that cannot be replayed.
    pub ignored: Vec<Metric>,
}

/// Returns a capacity that fits the highest rate and the maximum number of droplets.
pub(crate) fn assumed_capacity(traffic: &Traffic, policy: &Policy) -> f64 {
    traffic.peak() / (policy.max as f64 * ASSUMED_PEAK_USAGE)
}

impl Report {
    /// Replays the traffic with each of these CPU targets, and with the configured policy. Also
    /// returns the longest time that a row has done without its forecast.
    pub(crate) fn new(
        input: BacktestInput,
        bottlenecks: &Bottlenecks,
        targets: &[f64],
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> (Self, Option<ForecastGap>) {
        let ignored = policy.metrics().filter(|metric| !replay::METRICS.contains(metric)).collect();
        let mut policy = policy.clone();
        if input.droplets.price.is_none() {
            // Nothing could be added within a spending limit while the price is unknown.
            policy.max_monthly_cost = None;
        }

        let configured = replayable(&policy);
        let mut rows = Vec::new();
        let mut gaps = Vec::new();
        for compared in policies_to_compare(&policy, targets, input.can_forecast()) {
            let BacktestInput { traffic, earlier, droplets, .. } = &input;
            let Replayed { outcome, forecast_gap } =
                replay(traffic, earlier, *droplets, bottlenecks, spec, &compared);
            gaps.extend(forecast_gap);
            rows.push(ReportRow {
                title: title(&compared),
                is_configured: configured.as_ref() == Some(&compared),
                outcome,
                policy: compared,
            });
        }

        let actual = input.actual(bottlenecks);
        let report = Self { cluster: spec.name.clone(), actual, input, rows, ignored };
        (report, gaps.into_iter().max_by_key(|gap| gap.time))
    }

    /// Returns the most interesting row: the configured one, or the one in the middle.
    pub(crate) fn main_row(&self) -> Option<&ReportRow> {
        self.rows
            .iter()
            .find(|row| row.is_configured)
            .or_else(|| self.rows.get(self.rows.len() / 2))
    }

    /// Returns the report as JSON, with hourly means.
    pub(crate) fn to_json(&self) -> Value {
        let BacktestInput { traffic, unit, droplets, capacity_origin, .. } = &self.input;
        let (origin, measured_at) = match capacity_origin {
            CapacityOrigin::Given => ("given", None),
            CapacityOrigin::Measured(cpu) => ("measured", Some(round(*cpu))),
            CapacityOrigin::Assumed => ("assumed", None),
        };
        let results: Vec<Value> = self.rows.iter().map(|row| self.row_to_json(row)).collect();
        let actual = self.actual.as_ref().map(|outcome| self.outcome_to_json(outcome));
        let busy = self.rows.first().map(|row| self.hourly(&row.outcome, |hour| hour.busy));

        json!({
            "cluster": self.cluster,
            "from": traffic.start,
            "to": traffic.end(),
            "missing_s": traffic.missing().as_secs(),
            "resolution_s": traffic.resolution.as_secs(),
            "unit": unit,
            "capacity": {
                "requests_per_second": round(droplets.capacity),
                "origin": origin,
                "measured_at_cpu": measured_at,
            },
            "price": droplets.price,
            "results": results,
            "actual": actual,
            "hourly_busy_droplets": busy,
            "ignored_metrics": self.ignored,
            "model": {
                "start_s": replay::START_TIME.as_secs(),
                "removal_s": replay::REMOVAL_TIME.as_secs(),
                "metrics_step_s": replay::METRICS_STEP.as_secs(),
                "metrics_delay_s": replay::METRICS_DELAY.as_secs(),
                "decision_interval_s": replay::DECISION_INTERVAL.as_secs(),
            },
        })
    }

    fn row_to_json(&self, row: &ReportRow) -> Value {
        json!({
            "name": row.title,
            "is_configured": row.is_configured,
            "targets": row.policy.targets,
            "forecast": row.policy.forecast,
            "scale_up": row.policy.scale_up,
            "scale_down": row.policy.scale_down,
            "outcome": self.outcome_to_json(&row.outcome),
        })
    }

    fn outcome_to_json(&self, outcome: &ReplayOutcome) -> Value {
        let mut document = json!(outcome);
        document["hourly_droplets"] = self.hourly(outcome, |hour| hour.serving);
        document
    }

    /// Returns one value for each hour, or null where the traffic is unknown.
    fn hourly(&self, outcome: &ReplayOutcome, value: fn(ChartColumn) -> f64) -> Value {
        let BacktestInput { traffic, droplets, .. } = &self.input;
        let count = usize::try_from(traffic.duration().as_secs().div_ceil(3600)).unwrap_or(1);
        let hours =
            columns(traffic, droplets.capacity, &Bottlenecks::default(), &outcome.serving, count);
        hours.into_iter().map(|hour| hour.map(value).map(round)).collect()
    }
}

/// Returns a policy for each CPU target, the configured one, and one with forecasts.
fn policies_to_compare(policy: &Policy, targets: &[f64], can_forecast: bool) -> Vec<Policy> {
    let mut policies: Vec<Policy> =
        targets.iter().filter_map(|target| replayable(&with_cpu_target(policy, *target))).collect();

    let configured = replayable(policy);
    if let Some(configured) = &configured
        && !policies.contains(configured)
    {
        policies.push(configured.clone());
    }

    if can_forecast && let Some(basis) = basis_of_forecast(configured.as_ref(), &policies) {
        let with_forecast = Policy { forecast: ForecastMode::Full, ..basis.clone() };
        if !policies.contains(&with_forecast) {
            policies.push(with_forecast);
        }
    }
    policies
}

/// Chooses the policy to try forecasts with. Forecasts need a target.
fn basis_of_forecast<'a>(
    configured: Option<&'a Policy>,
    compared: &'a [Policy],
) -> Option<&'a Policy> {
    if let Some(configured) = configured
        && !configured.targets.is_empty()
    {
        return Some(configured);
    }
    compared.iter().find(|policy| !policy.targets.is_empty())
}

fn with_cpu_target(policy: &Policy, target: f64) -> Policy {
    Policy {
        targets: [(Metric::Cpu, target)].into(),
        scale_up: Thresholds::new(),
        scale_down: Thresholds::new(),
        ..policy.clone()
    }
}

impl BacktestInput {
    /// Returns true if forecasts know enough earlier traffic.
    pub(crate) fn can_forecast(&self) -> bool {
        self.earlier
            .first()
            .is_some_and(|first| elapsed(first.at, self.traffic.start) >= LEARNING_PERIOD)
    }

    /// Returns what the cluster really did, if its number of droplets is known.
    fn actual(&self, bottlenecks: &Bottlenecks) -> Option<ReplayOutcome> {
        let samples = self.healthy.samples();
        let first = samples.first()?;

        let mut counts = Vec::new();
        for tick in 0..self.traffic.rates.len() {
            let past = samples.partition_point(|sample| sample.at <= self.traffic.time(tick));
            let newest = samples[..past].last().unwrap_or(first);
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "a count of droplets"
            )]
            let serving = newest.value as usize;
            counts.push(Count { serving, billed: serving, is_at_maximum: false });
        }
        Some(ReplayOutcome::new(&self.traffic, self.droplets, bottlenecks, &counts, None))
    }
}

fn title(policy: &Policy) -> String {
    let mut targets = policy.targets.iter();
    let title = match (targets.next(), targets.next()) {
        (Some((metric, target)), None) => format!("{} {}", metric.title(), metric.format(*target)),
        (Some(_), Some(_)) => "All targets".to_owned(),
        (None, _) => "Thresholds".to_owned(),
    };
    title + if policy.forecast == ForecastMode::Off { "" } else { ", forecast" }
}

fn round(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
