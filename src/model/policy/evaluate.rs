//! Compares each metric with its target or its thresholds.

use jiff::Timestamp;

use super::target::TargetRecommendation;
use super::{Policy, Projected, Rule, Thresholds, Vote};
use crate::model::cluster::{
    Busy, Estimate, Member, Metric, Observation, Projection, Reading, Scope,
};

/// How far the expected mean must stay from the scale-up threshold for a droplet to be removed.
const PROJECTION_MARGIN: f64 = 0.1;

/// A member's reading of a metric, unless it is too old.
pub(super) fn fresh_reading(
    member: &Member,
    metric: Metric,
    now: Timestamp,
    policy: &Policy,
) -> Option<Reading> {
    member.readings.get(&metric).copied().filter(|reading| reading.age(now) <= policy.stale_after)
}

pub(super) fn compare_with_thresholds(
    metric: Metric,
    observation: &Observation,
    policy: &Policy,
) -> Rule {
    let now = observation.at;
    let population = observation.serving().count();
    let up = policy.scale_up.get(&metric).copied();
    let down = policy.scale_down.get(&metric).copied();
    let (estimate, at, known, serving) = match metric.scope() {
        Scope::Droplet => {
            let read: Vec<&Member> =
                observation.serving().filter(|member| member.is_sampled).collect();
            let readings: Vec<Reading> = read
                .iter()
                .filter_map(|member| fresh_reading(member, metric, now, policy))
                .collect();
            let values: Vec<f64> = readings.iter().map(|reading| reading.value).collect();
            // Failed readings are no reason for a margin: they prevent scaling down.
            let estimate = Estimate::from_sample(
                &values,
                if read.len() < population { population } else { 0 },
            );
            (estimate, readings.iter().map(|r| r.at).min(), readings.len(), read.len())
        }
        Scope::LoadBalancer | Scope::Own => {
            let reading = observation
                .cluster_readings
                .get(&metric)
                .filter(|r| r.age(now) <= policy.stale_after);
            let known = if reading.is_some() { population } else { 0 };
            (reading.map(|r| Estimate::exact(r.value)), reading.map(|r| r.at), known, population)
        }
    };
    let value = estimate.map(|estimate| estimate.value);
    let is_ignored = up.is_some_and(|up| is_unreachable(metric, up, observation));
    let vote =
        if is_ignored { Vote::Ignored } else { vote(metric, estimate, (known, serving), up, down) };
    let projected = match (value, up) {
        (Some(value), Some(up)) if !is_ignored => project(metric, value, up, observation),
        _ => None,
    };
    let margin = estimate.map_or(0.0, |estimate| estimate.margin);
    Rule {
        metric,
        value,
        margin,
        at,
        known,
        serving,
        target: None,
        need: None,
        up,
        down,
        vote,
        projected,
    }
}

pub(super) fn compare_with_target(
    metric: Metric,
    target: f64,
    tracked: &TargetRecommendation,
    current: usize,
    observation: &Observation,
    policy: &Policy,
) -> Rule {
    let without_thresholds =
        Policy { scale_up: Thresholds::new(), scale_down: Thresholds::new(), ..policy.clone() };
    let need = tracked.needs.iter().find(|need| need.metric == metric);
    let vote = match need {
        Some(need) if need.droplets > current => Vote::Up,
        _ if tracked.unknown.contains(&metric) => Vote::Unknown,
        // More droplets do not improve this metric, so it does not matter for their number.
        Some(need) if need.recent == 0 => Vote::NoChange,
        Some(need) if need.recent < current => Vote::Down,
        _ => Vote::NoChange,
    };
    Rule {
        target: Some(target),
        need: need.copied(),
        vote,
        ..compare_with_thresholds(metric, observation, &without_thresholds)
    }
}

/// Compares a mean with its thresholds. It must cross them by more than its margin of error.
fn vote(
    metric: Metric,
    estimate: Option<Estimate>,
    (known, serving): (usize, usize),
    up: Option<f64>,
    down: Option<f64>,
) -> Vote {
    // At least half of the serving droplets must have data.
    let Some(mean) = estimate.filter(|_| serving > 0 && known * 2 >= serving) else {
        return Vote::Unknown;
    };
    let (calmest, busiest) = match metric.busy() {
        Busy::High => (mean.value - mean.margin, mean.value + mean.margin),
        Busy::Low => (mean.value + mean.margin, mean.value - mean.margin),
    };
    if up.is_some_and(|up| metric.is_busier(calmest, up)) {
        Vote::Up
    } else if known < serving {
        Vote::Unknown
    } else if down.is_some_and(|down| metric.is_calmer(busiest, down)) {
        Vote::Down
    } else {
        Vote::NoChange
    }
}

/// Returns true if even an idle droplet would cross this scale-up threshold.
fn is_unreachable(metric: Metric, up: f64, observation: &Observation) -> bool {
    metric == Metric::FreeMemory
        && observation.serving().any(|m| up >= m.droplet.size.idle_free_memory_mb())
}

/// Returns true if this metric is only busy until the clones that are being created serve.
pub(super) fn will_be_relieved(rule: &Rule, observation: &Observation) -> bool {
    let (serving, coming) = (observation.serving().count(), observation.being_created().count());
    let (Some(value), Some(up)) = (rule.value, rule.up) else { return false };
    // Whether more droplets improve the other metrics is only known when they serve.
    coming > 0
        && mean_with(serving + coming, rule.metric, value, observation)
            .is_none_or(|value| !rule.metric.is_busier(value, up))
}

/// Calculates the mean of a metric if this many droplets shared the load. `None` if it does not
/// depend on their number.
fn mean_with(
    droplets: usize,
    metric: Metric,
    value: f64,
    observation: &Observation,
) -> Option<f64> {
    let serving = observation.serving().count() as f64;
    let growth = serving / droplets as f64;
    match metric.projection() {
        Projection::Shared => Some(value * growth),
        Projection::Remaining => {
            let total =
                observation.serving().map(|m| m.droplet.size.memory_mb()).sum::<f64>() / serving;
            Some(total - (total - value) * growth)
        }
        Projection::None => None,
    }
}

/// Calculates the mean of a metric with one droplet less.
fn project(metric: Metric, value: f64, up: f64, observation: &Observation) -> Option<Projected> {
    let others = observation.serving().count().checked_sub(1).filter(|others| *others > 0)?;
    let value = mean_with(others, metric, value, observation)?;
    let limit = match metric.busy() {
        Busy::High => up * (1.0 - PROJECTION_MARGIN),
        Busy::Low => up * (1.0 + PROJECTION_MARGIN),
    };
    Some(Projected { value, too_busy: !metric.is_calmer(value, limit) })
}
