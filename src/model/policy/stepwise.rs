//! Targets for metrics that more droplets may not improve: memory usage, and response times that a
//! slow database causes. They add one droplet at a time, and another one only if the last one
//! helped.

use std::time::Duration;

use super::{Need, Policy};
use crate::model::cluster::{LoadSample, Metric, OwnKind, elapsed};

/// An added droplet has helped if the metric fell by at least this share.
const HELPED: f64 = 0.05;

/// The metric must be below this share of its target before a droplet is removed because of it.
const CALM: f64 = 0.5;

/// The periods before and after a change that are compared.
const COMPARED: Duration = Duration::from_secs(6 * 60);

/// Returns the value below which a metric must stay until a droplet is removed because of it.
pub(super) fn calm_below(metric: Metric, target: f64) -> Option<f64> {
    (applies_to(metric) && metric != Metric::Memory).then_some(target * CALM)
}

/// Returns true for metrics that more droplets may not improve.
pub(super) fn applies_to(metric: Metric) -> bool {
    matches!(metric, Metric::Memory | Metric::ResponseTime)
        || metric.own_kind() == Some(OwnKind::Latency)
}

/// Calculates what a metric needs, given the number of droplets that serve or soon will.
pub(super) fn need(
    history: &[LoadSample],
    metric: Metric,
    target: f64,
    current: usize,
    policy: &Policy,
) -> Option<Need> {
    let known: Vec<&LoadSample> =
        history.iter().filter(|sample| sample.values.contains_key(&metric)).collect();
    let last = *known.last()?;
    let estimates_during = |period: Duration| {
        let recent = known.iter().filter(move |sample| elapsed(sample.at, last.at) <= period);
        recent.filter_map(|sample| sample.values.get(&metric))
    };

    // One busy sample may be chance, and so may data from a minority of the droplets.
    let busy_period = policy.stabilization_up.max(policy.metrics_step);
    let is_busy = last.share_known(metric) >= 0.5
        && estimates_during(busy_period).all(|mean| mean.value - mean.margin > target);
    let is_calm = estimates_during(policy.stabilization_down)
        .all(|mean| mean.value + mean.margin < target * CALM);

    let addition = last_addition(&known, metric, target, policy.paced(COMPARED));
    let should_add = is_busy && matches!(addition, Addition::None | Addition::Helped);
    let is_beyond_help = is_busy && matches!(addition, Addition::Useless);
    let droplets = if should_add {
        current + 1
    } else if is_beyond_help || metric == Metric::Memory {
        // Zero means that the metric does not matter for the number of droplets.
        0
    } else if is_calm {
        current.saturating_sub(1).max(1)
    } else {
        current
    };

    Some(Need {
        metric,
        target,
        value: last.values.get(&metric)?.value,
        forecast: None,
        peak: None,
        serving: last.serving,
        at: last.at,
        droplets,
        recent: droplets,
        recent_at: last.at,
        is_complete: last.share_known(metric) >= 1.0,
    })
}

/// The effect of the last added droplets.
enum Addition {
    /// None was added recently.
    None,
    /// There is no sample yet that shows the effect.
    Pending,
    Helped,
    Useless,
}

fn last_addition(
    samples: &[&LoadSample],
    metric: Metric,
    target: f64,
    compared: Duration,
) -> Addition {
    // An addition can span several samples, from `start` to `end`.
    let has_grown = |&index: &usize| samples[index].serving > samples[index - 1].serving + 0.01;
    let Some(end) = (1..samples.len()).rfind(has_grown) else { return Addition::None };
    let start = (1..=end).rev().take_while(has_grown).last().unwrap_or(end);

    let last_before = samples[start - 1];
    let Some(first_after) = samples.get(end + 1) else { return Addition::Pending };

    // An addition says nothing about a problem that started later.
    let mut means_since =
        samples[start - 1..].iter().filter_map(|sample| sample.values.get(&metric));
    if means_since.any(|mean| mean.value <= target) {
        return Addition::None;
    }

    let before =
        samples[..start].iter().filter(|sample| elapsed(sample.at, last_before.at) < compared);
    let after =
        samples[end + 1..].iter().filter(|sample| elapsed(first_after.at, sample.at) < compared);
    let has_helped = mean(after.copied(), metric) <= mean(before.copied(), metric) * (1.0 - HELPED);
    if has_helped { Addition::Helped } else { Addition::Useless }
}

fn mean<'a>(samples: impl Iterator<Item = &'a LoadSample>, metric: Metric) -> f64 {
    let values: Vec<f64> =
        samples.filter_map(|sample| Some(sample.values.get(&metric)?.value)).collect();
    values.iter().sum::<f64>() / values.len() as f64
}
