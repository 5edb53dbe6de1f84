//! Other forms that a load balancer's metrics may have. DigitalOcean documents little about them, so
//! a scenario can change each of our guesses under `[load_balancer.reports]`.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::Deserialize;

use super::balancer::{Balancer, Traffic};
use super::telemetry::LabelledSamples;
use crate::model::cluster::LoadBalancerSeries;
use jiff::fmt::serde::unsigned_duration::{optional, required};

const CHECK_INTERVAL_MS: i64 = 10_000;
/// What a counter has reached before its first sample.
const COUNTER_START: f64 = 1e6;

#[derive(Debug, Clone, Copy, PartialEq, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ReportsConfig {
    /// How late each source is, if that differs from `metrics.lag`.
    #[serde(deserialize_with = "optional::deserialize")]
    requests_lag: Option<Duration>,
    #[serde(deserialize_with = "optional::deserialize")]
    responses_lag: Option<Duration>,
    #[serde(deserialize_with = "optional::deserialize")]
    health_lag: Option<Duration>,
    health: HealthForm,
    /// The period over which the reported health averages the checks. Zero reports the last result.
    #[serde(deserialize_with = "required::deserialize")]
    health_window: Duration,
    /// How long the last health of a droplet is repeated after it has left.
    #[serde(deserialize_with = "required::deserialize")]
    health_lingers: Duration,
    /// How long a new member reads 0, whether or not it serves.
    #[serde(deserialize_with = "required::deserialize")]
    new_is_down_for: Duration,
    responses: ResponseForm,
    /// Requests that take this long to fail get no response.
    #[serde(deserialize_with = "optional::deserialize")]
    clients_leave_after: Option<Duration>,
    times_in_ms: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
enum HealthForm {
    #[default]
    Percent,
    /// From 0 to 1.
    Share,
    Missing,
    AlwaysZero,
    OtherLabels,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ResponseForm {
    #[default]
    Rates,
    Missing,
    Counters,
    /// A rate of zero has no sample.
    WithoutZeros,
    OtherLabels,
}

impl ReportsConfig {
    pub(super) fn lag(&self, series: LoadBalancerSeries) -> Option<Duration> {
        match series {
            LoadBalancerSeries::HealthChecks => self.health_lag,
            LoadBalancerSeries::RequestsPerSecond => self.requests_lag,
            LoadBalancerSeries::Responses | LoadBalancerSeries::ResponseTimeP95 => {
                self.responses_lag
            }
        }
    }

    /// Returns true if the failing requests of this moment are counted as server errors.
    pub(super) fn answers_failures(&self, traffic: &Traffic) -> bool {
        self.clients_leave_after.is_none_or(|patience| traffic.p95_s < patience.as_secs_f64())
    }

    /// Gives a response its configured form.
    pub(super) fn reshape(&self, series: LoadBalancerSeries, all: &mut Vec<LabelledSamples>) {
        match series {
            LoadBalancerSeries::HealthChecks => match self.health {
                HealthForm::Percent => {}
                HealthForm::Share => scale(all, 0.01),
                HealthForm::Missing => all.clear(),
                HealthForm::AlwaysZero => scale(all, 0.0),
                HealthForm::OtherLabels => relabel(all),
            },
            LoadBalancerSeries::Responses => match self.responses {
                ResponseForm::Rates => {}
                ResponseForm::Missing => all.clear(),
                ResponseForm::Counters => accumulate(all),
                ResponseForm::WithoutZeros => {
                    for (_, samples) in all {
                        samples.retain(|(_, rate)| *rate > 0.0);
                    }
                }
                ResponseForm::OtherLabels => relabel(all),
            },
            LoadBalancerSeries::ResponseTimeP95 if self.times_in_ms => scale(all, 1000.0),
            LoadBalancerSeries::ResponseTimeP95 | LoadBalancerSeries::RequestsPerSecond => {}
        }
    }
}

fn scale(all: &mut [LabelledSamples], factor: f64) {
    for (_, value) in all.iter_mut().flat_map(|(_, samples)| samples) {
        *value *= factor;
    }
}

fn relabel(all: &mut [LabelledSamples]) {
    for value in all.iter_mut().flat_map(|(labels, _)| labels.values_mut()) {
        value.insert_str(0, "upstream_");
    }
}

fn accumulate(all: &mut [LabelledSamples]) {
    for (_, samples) in all {
        let Some(&(mut counted_until, first_rate)) = samples.first() else { continue };
        let mut total = if first_rate > 0.0 { COUNTER_START } else { 0.0 };
        for (at, value) in samples {
            total += *value * (*at - counted_until) as f64;
            counted_until = *at;
            *value = total;
        }
    }
}

/// The recent health checks of the cluster's load balancer.
#[derive(Debug, Default)]
pub(super) struct CheckLog {
    checked_at_ms: Option<i64>,
    droplets: BTreeMap<u64, Checks>,
}

#[derive(Debug)]
struct Checks {
    /// When the droplet joined the load balancer. `None` if it was a member at the start.
    joined_at_ms: Option<i64>,
    results: VecDeque<CheckResult>,
}

#[derive(Debug, Clone, Copy)]
struct CheckResult {
    at_ms: i64,
    has_passed: bool,
}

impl CheckLog {
    pub fn record(&mut self, balancer: &Balancer, now_ms: i64, config: &ReportsConfig) {
        let is_due = self.checked_at_ms.is_none_or(|at_ms| now_ms - at_ms >= CHECK_INTERVAL_MS);
        if !is_due {
            return;
        }

        let joined_at_ms = self.checked_at_ms.and(Some(now_ms));
        for (id, member) in &balancer.members {
            let first = Checks { joined_at_ms, results: VecDeque::new() };
            let results = &mut self.droplets.entry(*id).or_insert(first).results;
            results.retain(|result| is_within(config.health_window, result.at_ms, now_ms));
            results.push_back(CheckResult { at_ms: now_ms, has_passed: member.healthy });
        }
        self.checked_at_ms = Some(now_ms);
    }

    /// Returns the health that is reported for each droplet, in percent.
    pub fn report(
        &self,
        balancer: &Balancer,
        now_ms: i64,
        config: &ReportsConfig,
    ) -> Vec<(u64, f64)> {
        let mut report = Vec::new();
        for (id, member) in &balancer.members {
            let checks = self.droplets.get(id);
            let joined_at_ms = checks.map_or(Some(now_ms), |checks| checks.joined_at_ms);
            let is_new =
                joined_at_ms.is_some_and(|at| is_within(config.new_is_down_for, at, now_ms));
            let percent = match checks {
                _ if is_new => 0.0,
                Some(checks) if !config.health_window.is_zero() => checks.passed_percent(),
                _ if member.healthy => 100.0,
                _ => 0.0,
            };
            report.push((*id, percent));
        }

        for (id, checks) in &self.droplets {
            if !balancer.members.contains_key(id)
                && let Some(last) = checks.results.back()
                && is_within(config.health_lingers, last.at_ms, now_ms)
            {
                report.push((*id, checks.passed_percent()));
            }
        }
        report
    }
}

impl Checks {
    fn passed_percent(&self) -> f64 {
        let passed = self.results.iter().filter(|result| result.has_passed).count();
        100.0 * passed as f64 / self.results.len() as f64
    }
}

fn is_within(period: Duration, since_ms: i64, now_ms: i64) -> bool {
    u128::from(now_ms.abs_diff(since_ms)) < period.as_millis()
}
