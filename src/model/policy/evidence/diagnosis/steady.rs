//! Tells noise from change. The rule adds a droplet for one high sample and removes it after a few
//! low ones, so a steady load near a boundary would never come to rest.

use std::collections::BTreeMap;

use super::{Evidence, is_of_processors, mean, processor_share};
use crate::model::cluster::{LoadSample, Metric, Observation, Projection, last};
use crate::model::policy::evidence::levels::CROWDED_SHARE;
use crate::model::policy::rule::forecast::TOLERANCE;
use crate::model::policy::rule::stepwise;
use crate::model::policy::rule::target::round_up;
use crate::model::policy::{Need, Rule};

/// The shortest period over which a load counts as steady.
pub const STEADY_SAMPLES: usize = 18;
const MEDIUM_SAMPLES: usize = 26;
const LONG_SAMPLES: usize = 40;

/// How many times the noise has to fit on the droplets that remain after a removal. It grows after
/// a long period, so that chance does not remove a droplet after hours.
const MARGIN: f64 = 2.0;
const LONG_MARGIN: f64 = 4.0;

/// The most noise, as a share of the load, at which the load still counts as steady.
const MAX_NOISE_SHARE: f64 = 0.08;

/// Noise explains up to this many of its standard deviations.
const DEVIATIONS: f64 = 4.0;

/// A total load of the cluster that only varies by noise.
#[derive(Debug, Clone, Copy)]
pub struct Steady {
    work: f64,
    /// How far `work` may exceed what the droplets are planned for.
    tolerance: f64,
    reserve: f64,
}

impl Steady {
    pub(super) fn find_all(evidence: Evidence<'_>) -> BTreeMap<Metric, Self> {
        let mut found = BTreeMap::new();
        if !evidence.counts_requests() {
            return found;
        }

        let periods = [LONG_SAMPLES, MEDIUM_SAMPLES, STEADY_SAMPLES];
        for metric in evidence.policy.metrics() {
            if metric.projection() == Projection::Shared
                && !stepwise::applies_to(metric)
                && metric.own_kind().is_none()
                && let Some(steady) =
                    periods.iter().find_map(|it| Self::find(evidence.observation, metric, *it))
            {
                found.insert(metric, steady);
            }
        }
        found
    }

    fn find(observation: &Observation, metric: Metric, samples: usize) -> Option<Self> {
        let total = |sample: &LoadSample| Some(sample.values.get(&metric)?.value * sample.serving);
        // Other metrics may have newer samples.
        let newest = observation.history.iter().rposition(|sample| total(sample).is_some())?;
        let totals: Vec<f64> =
            last(&observation.history[..=newest], samples).iter().filter_map(total).collect();
        if totals.len() < samples {
            return None;
        }

        let work = mean(&totals);
        let noise = noise(&totals);
        let (earlier, later) = totals.split_at(totals.len() / 2);
        let chance_difference = DEVIATIONS * noise * (4.0 / totals.len() as f64).sqrt();
        let has_trend = (mean(later) - mean(earlier)).abs() > chance_difference;
        let has_jumped = (totals.last()? - work).abs() > DEVIATIONS * noise;
        if has_trend || has_jumped || noise > work * MAX_NOISE_SHARE {
            return None;
        }

        let share = noise / work.max(f64::MIN_POSITIVE);
        let margin = if samples == LONG_SAMPLES {
            // The forecast also follows the noise of the requests.
            LONG_MARGIN * share.max(noise_of_requests(observation).min(MAX_NOISE_SHARE))
        } else {
            MARGIN * share
        };
        // A stable count gets twice the tolerance, so that chance does not add a droplet after hours.
        let tolerance = if has_rested(observation) { noise * 2.0 } else { noise };
        Some(Self { work, tolerance, reserve: 1.0 + margin })
    }

    pub fn reserve(&self) -> f64 {
        self.reserve
    }

    /// Returns true if only noise makes the newest sample need more droplets.
    pub fn explains(&self, rule: &Rule, current: usize) -> bool {
        let (value, limit) = match (rule.need, rule.value, rule.up) {
            (Some(need), ..) if need.forecast.is_some() => {
                (need.value, need.ceiling() / (1.0 - TOLERANCE))
            }
            (Some(need), ..) => (need.value, need.ceiling()),
            (None, Some(value), Some(threshold)) => (value, threshold),
            _ => return false,
        };
        let is_crowded =
            is_of_processors(rule.metric) && processor_share(rule.metric, value) >= CROWDED_SHARE;
        rule.metric != Metric::Requests
            && !is_crowded
            && self.work - self.tolerance <= limit * current as f64
    }

    /// Returns how many droplets must stay so that noise does not add one again.
    pub fn droplets_to_keep(&self, need: &Need) -> usize {
        round_up(self.work * self.reserve / need.ceiling())
    }
}

fn has_rested(observation: &Observation) -> bool {
    let samples = last(&observation.history, MEDIUM_SAMPLES);
    let count = observation.count() as f64;
    samples.len() == MEDIUM_SAMPLES && samples.iter().all(|it| (it.serving - count).abs() < 0.5)
}

/// Returns the noise of the request rate as a share of its mean, or 0 with too few samples.
fn noise_of_requests(observation: &Observation) -> f64 {
    let samples = last(observation.requests.samples(), LONG_SAMPLES);
    let rates: Vec<f64> = samples.iter().map(|sample| sample.value).collect();
    if rates.len() < LONG_SAMPLES {
        0.0
    } else {
        noise(&rates) / mean(&rates).max(f64::MIN_POSITIVE)
    }
}

/// Estimates the standard deviation from the differences between neighbours, to which a trend adds
/// little. The two largest ones may be a real change.
fn noise(values: &[f64]) -> f64 {
    let mut squares: Vec<f64> = values.windows(2).map(|pair| (pair[1] - pair[0]).powi(2)).collect();
    squares.sort_by(f64::total_cmp);
    let largest_kept = squares[squares.len() - 3];
    let limited: Vec<f64> = squares.iter().map(|square| square.min(largest_kept)).collect();
    (mean(&limited) / 2.0).sqrt()
}
