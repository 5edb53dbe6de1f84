//! Compares each metric with its target or its thresholds.

use jiff::Timestamp;

use super::stepwise::NO_SAY;
use super::target::TargetRecommendation;
use crate::model::cluster::{
    Busy, Estimate, Member, Metric, Observation, Projection, Reading, Scope,
};
use crate::model::policy::{Policy, Projected, Rule, Thresholds, Vote, cap_load_averages};

/// How far the expected mean must stay from the scale-up threshold for a droplet to be removed.
pub(crate) const PROJECTION_MARGIN: f64 = 0.1;

/// A member's reading of a metric, unless it is too old.
pub(crate) fn fresh_reading(
    member: &Member,
    metric: Metric,
    now: Timestamp,
    policy: &Policy,
) -> Option<Reading> {
    member.readings.get(&metric).copied().filter(|reading| reading.age(now) <= policy.stale_after)
}

/// What fresh readings say about a metric. The counts are those of a [`Rule`].
struct Measurement {
    mean: Option<Estimate>,
    at: Option<Timestamp>,
    known: usize,
    serving: usize,
}

fn measure_droplets(metric: Metric, observation: &Observation, policy: &Policy) -> Measurement {
    // The others have done the work of a returning droplet, so a mean without it would be too high.
    let sampled: Vec<&Member> =
        observation.serving_or_returning().filter(|member| member.is_sampled).collect();
    let readings: Vec<Reading> = sampled
        .iter()
        .filter_map(|member| fresh_reading(member, metric, observation.at, policy))
        .collect();
    let mut values: Vec<f64> = readings.iter().map(|reading| reading.value).collect();
    if metric == Metric::Load && observation.load_balancer.is_some() {
        cap_load_averages(&mut values);
    }

    // Only sampling causes a margin of error. Failed readings prevent scaling down instead.
    let serving = observation.serving_or_returning().count();
    let population = if sampled.len() < serving { serving } else { values.len() };
    Measurement {
        mean: Estimate::from_sample(&values, population),
        at: readings.iter().map(|reading| reading.at).min(),
        known: readings.len(),
        serving: sampled.len(),
    }
}

fn measure_cluster(metric: Metric, observation: &Observation, policy: &Policy) -> Measurement {
    let serving = observation.serving().count();
    match observation.cluster_readings.get(&metric) {
        Some(reading) if reading.age(observation.at) <= policy.stale_after => Measurement {
            mean: Some(Estimate::exact(reading.value)),
            at: Some(reading.at),
            known: serving,
            serving,
        },
        _ => Measurement { mean: None, at: None, known: 0, serving },
    }
}

pub(crate) fn compare_with_thresholds(
    metric: Metric,
    observation: &Observation,
    policy: &Policy,
) -> Rule {
    let measurement = match metric.scope() {
        Scope::Droplet => measure_droplets(metric, observation, policy),
        Scope::LoadBalancer | Scope::Own => measure_cluster(metric, observation, policy),
    };
    let value = measurement.mean.map(|mean| mean.value);
    let up = policy.scale_up.get(&metric).copied();
    let down = policy.scale_down.get(&metric).copied();

    let is_ignored = up.is_some_and(|up| is_unreachable(metric, up, observation));
    let vote = if is_ignored { Vote::Ignored } else { vote(metric, &measurement, up, down) };
    let projected = match (value, up) {
        (Some(value), Some(up)) if !is_ignored => project(metric, value, up, observation),
        _ => None,
    };

    Rule {
        metric,
        value,
        margin: measurement.mean.map_or(0.0, |mean| mean.margin),
        at: measurement.at,
        known: measurement.known,
        serving: measurement.serving,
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
    let need = tracked.needs.iter().find(|need| need.metric == metric);
    let needs_more = need.is_some_and(|need| need.droplets > current);
    let needs_fewer = need.is_some_and(|need| need.recent != NO_SAY && need.recent < current);
    let vote = if needs_more {
        Vote::Up
    } else if tracked.unknown.contains(&metric) {
        Vote::Unknown
    } else if needs_fewer {
        Vote::Down
    } else {
        Vote::NoChange
    };

    let without_thresholds =
        Policy { scale_up: Thresholds::new(), scale_down: Thresholds::new(), ..policy.clone() };
    let measured = compare_with_thresholds(metric, observation, &without_thresholds);
    Rule { target: Some(target), need: need.copied(), vote, ..measured }
}

/// Compares a mean with its thresholds. It must cross them by more than its margin of error.
fn vote(metric: Metric, measurement: &Measurement, up: Option<f64>, down: Option<f64>) -> Vote {
    let Measurement { mean, known, serving, .. } = *measurement;
    let Some(mean) = mean else { return Vote::Unknown };
    // At least half of the serving droplets must have data.
    if serving == 0 || known * 2 < serving {
        return Vote::Unknown;
    }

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
        && observation.serving().any(|member| up >= member.droplet.size.idle_free_memory_mb())
}

/// Returns true if this metric is only busy until the clones that are being created serve.
pub(super) fn will_be_relieved(rule: &Rule, observation: &Observation) -> bool {
    let serving = observation.serving().count();
    let coming = observation.on_their_way().filter(|it| observation.is_expected(it)).count();
    if coming == 0 {
        return false;
    }
    let Some(value) = rule.value else { return false };
    let Some(up) = rule.up else { return false };

    match mean_with(serving + coming, rule.metric, value, observation) {
        Some(expected) => !rule.metric.is_busier(expected, up),
        // Whether more droplets improve this metric is only known when they serve.
        None => true,
    }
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
    let load_factor = serving / droplets as f64;
    match metric.projection() {
        Projection::Shared => Some(value * load_factor),
        Projection::Remaining => {
            let cluster_mb: f64 =
                observation.serving().map(|member| member.droplet.size.memory_mb()).sum();
            let droplet_mb = cluster_mb / serving;
            let used_mb = droplet_mb - value;
            Some(droplet_mb - used_mb * load_factor)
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
