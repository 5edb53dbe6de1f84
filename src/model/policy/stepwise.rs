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
    let during =
        |period: Duration| known.iter().filter(move |sample| elapsed(sample.at, last.at) <= period);
    // One busy sample may be chance, and so may data from a minority of the droplets.
    let is_busy = last.share_known(metric) >= 0.5
        && during(policy.stabilization_up.max(policy.metrics_step))
            .all(|sample| sample.values.get(&metric).is_some_and(|e| e.value - e.margin > target));
    let is_calm = during(policy.stabilization_down).all(|sample| {
        sample.values.get(&metric).is_some_and(|e| e.value + e.margin < target * CALM)
    });
    let droplets = match last_addition(&known, metric, target, policy.paced(COMPARED)) {
        Addition::None | Addition::Helped if is_busy => current + 1,
        // Zero means that the metric does not matter for the number of droplets.
        Addition::Useless if is_busy => 0,
        _ if metric == Metric::Memory => 0,
        _ if is_calm => current.saturating_sub(1).max(1),
        _ => current,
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
    let has_grown = |i: &usize| samples[*i].serving > samples[i - 1].serving + 0.01;
    let Some(end) = (1..samples.len()).rfind(has_grown) else { return Addition::None };
    let start = (1..=end).rev().take_while(has_grown).last().unwrap_or(end);
    let mean = |samples: &[&LoadSample]| {
        let values = samples
            .iter()
            .filter_map(|sample| sample.values.get(&metric))
            .map(|estimate| estimate.value);
        let (sum, count) =
            values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
        sum / count
    };
    let first =
        samples.partition_point(|sample| elapsed(sample.at, samples[start - 1].at) >= compared);
    let before = mean(&samples[first..start]);
    let after = &samples[end + 1..];
    match after {
        [] => Addition::Pending,
        // It says nothing about a problem that started later.
        _ if samples[start - 1..].chunks(1).any(|sample| mean(sample) <= target) => Addition::None,
        _ if mean(
            &after[..after.partition_point(|sample| elapsed(after[0].at, sample.at) < compared)],
        ) <= before * (1.0 - HELPED) =>
        {
            Addition::Helped
        }
        _ => Addition::Useless,
    }
}
