//! Targets for metrics that more droplets may not improve: memory usage, and response times that a
//! slow database causes. They add one droplet at a time, and another one only if the last one
//! helped.

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{Estimate, LoadSample, Metric, OwnKind, elapsed};
use crate::model::policy::evidence::diagnosis::FIRST_WAIT;
use crate::model::policy::{Need, Policy};

/// An added droplet has helped if the metric fell by at least this share.
pub(crate) const HELPED: f64 = 0.05;

/// The metric must be below this share of its target before a droplet is removed because of it.
const CALM: f64 = 0.5;

/// The length of the periods before and after an addition whose means are compared.
const COMPARED: Duration = Duration::from_mins(6);

/// The need of a metric that has no say in the number of droplets. The highest need counts, so this
/// one neither adds a droplet nor keeps one.
pub(crate) const NO_SAY: usize = 0;

/// Returns the value below which a metric must stay until a droplet is removed because of it.
pub(crate) fn calm_below(metric: Metric, target: f64) -> Option<f64> {
    (applies_to(metric) && metric != Metric::Memory).then_some(target * CALM)
}

/// Returns true for metrics that more droplets may not improve.
pub(crate) fn applies_to(metric: Metric) -> bool {
    matches!(metric, Metric::Memory | Metric::ResponseTime)
        || metric.own_kind() == Some(OwnKind::Latency)
}

/// Calculates what a metric needs, given the number of droplets that serve or soon will.
pub(crate) fn need(
    history: &[LoadSample],
    metric: Metric,
    target: f64,
    current: usize,
    policy: &Policy,
) -> Option<Need> {
    let known: Vec<&LoadSample> =
        history.iter().filter(|sample| sample.values.contains_key(&metric)).collect();
    let last = *known.last()?;
    let last_mean = last.values.get(&metric)?;

    let droplets = match choose_step(&known, last, metric, target, policy) {
        // No sample shows the effect of the newest droplet yet.
        StepwiseAdvice::Add if current as f64 > last.serving + 0.01 => current,
        StepwiseAdvice::Add => current + 1,
        // Memory only ever adds droplets.
        StepwiseAdvice::Keep | StepwiseAdvice::Remove if metric == Metric::Memory => NO_SAY,
        StepwiseAdvice::Keep => current,
        StepwiseAdvice::Remove => current.saturating_sub(1).max(1),
        StepwiseAdvice::GiveUp => NO_SAY,
    };

    Some(Need {
        metric,
        target,
        value: last_mean.value,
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

/// Returns the last sample that was too high for a droplet to be removed.
pub(crate) fn last_restless_at(history: &[LoadSample], need: &Need) -> Option<Timestamp> {
    let is_restless = |sample: &&LoadSample| {
        sample.values.get(&need.metric).is_some_and(|mean| !is_calm(mean, need.target))
    };
    history.iter().rfind(is_restless).map(|sample| sample.at)
}

fn is_calm(mean: &Estimate, target: f64) -> bool {
    mean.value + mean.margin < target * CALM
}

enum StepwiseAdvice {
    Add,
    Keep,
    Remove,
    /// The metric is above its target, but more droplets do not help.
    GiveUp,
}

fn choose_step(
    samples: &[&LoadSample],
    last: &LoadSample,
    metric: Metric,
    target: f64,
    policy: &Policy,
) -> StepwiseAdvice {
    let estimates_during = |period: Duration| {
        let recent = samples.iter().filter(move |sample| elapsed(sample.at, last.at) <= period);
        recent.filter_map(|sample| sample.values.get(&metric))
    };

    // One busy sample may be chance, and so may data from a minority of the droplets.
    let busy_period = policy.stabilization_up.max(policy.metrics_step);
    let is_busy = last.share_known(metric) >= 0.5
        && estimates_during(busy_period).all(|mean| mean.value - mean.margin > target);
    if is_busy {
        return match last_addition(samples, metric, target, policy.paced(COMPARED)) {
            Addition::None | Addition::Helped => StepwiseAdvice::Add,
            Addition::Pending => StepwiseAdvice::Keep,
            // A later trial may help, because the cause can change.
            Addition::Useless { at } if is_time_to_retry(at, last, metric, policy) => {
                StepwiseAdvice::Add
            }
            Addition::Useless { .. } => StepwiseAdvice::GiveUp,
        };
    }

    let was_calm = estimates_during(policy.stabilization_down).all(|mean| is_calm(mean, target));
    if was_calm { StepwiseAdvice::Remove } else { StepwiseAdvice::Keep }
}

/// Returns true if a useless addition may be repeated. For a custom metric it never may, because
/// those clones are not rolled back and would pile up.
fn is_time_to_retry(
    added_at: Timestamp,
    last: &LoadSample,
    metric: Metric,
    policy: &Policy,
) -> bool {
    metric.own_kind().is_none() && elapsed(added_at, last.at) >= policy.paced(FIRST_WAIT)
}

/// The effect of the last added droplets.
enum Addition {
    /// None was added recently.
    None,
    /// There is no sample yet that shows the effect.
    Pending,
    Helped,
    Useless {
        at: Timestamp,
    },
}

fn last_addition(
    samples: &[&LoadSample],
    metric: Metric,
    target: f64,
    compared: Duration,
) -> Addition {
    let Some(growth) = last_growth(samples) else { return Addition::None };
    let earlier = &samples[..growth.start];
    let later = &samples[growth.end..];
    let Some(last_before) = earlier.last() else { return Addition::None };
    let Some(first_after) = later.first() else { return Addition::Pending };

    // If the target was met in between, the addition was not made for the present problem.
    let meets_target =
        |sample: &&LoadSample| sample.values.get(&metric).is_some_and(|mean| mean.value <= target);
    if meets_target(last_before) || samples[growth.start..].iter().any(meets_target) {
        return Addition::None;
    }

    let before = earlier.iter().filter(|sample| elapsed(sample.at, last_before.at) < compared);
    let after = later.iter().filter(|sample| elapsed(first_after.at, sample.at) < compared);
    let has_helped = mean(after.copied(), metric) <= mean(before.copied(), metric) * (1.0 - HELPED);
    if has_helped { Addition::Helped } else { Addition::Useless { at: first_after.at } }
}

/// Returns the last run of samples that each have more serving droplets than the one before.
fn last_growth(samples: &[&LoadSample]) -> Option<Range<usize>> {
    let has_grown = |&index: &usize| samples[index].serving > samples[index - 1].serving + 0.01;
    let last = (1..samples.len()).rfind(has_grown)?;
    let first = (1..=last).rev().take_while(has_grown).last()?;
    Some(first..last + 1)
}

fn mean<'a>(samples: impl Iterator<Item = &'a LoadSample>, metric: Metric) -> f64 {
    let values: Vec<f64> =
        samples.filter_map(|sample| Some(sample.values.get(&metric)?.value)).collect();
    values.iter().sum::<f64>() / values.len() as f64
}
