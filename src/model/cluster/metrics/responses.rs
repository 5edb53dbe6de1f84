//! The responses of a load balancer. DigitalOcean reports them only for all droplets together.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::LabelledSeries;
use crate::util::sort::Sort;

/// The responses in one step of the API.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Responses {
    /// The end of the step.
    pub at: Timestamp,
    /// How many there were, more than 0.
    pub all: f64,
    /// Those with a status of 5xx.
    pub server_errors: f64,
    /// Those with a status of 4xx.
    pub client_errors: f64,
    /// The 95th percentile of their times, if known.
    pub p95_ms: Option<f64>,
}

impl Responses {
    /// Combines the rates of each class of status codes with the response times in seconds. Steps
    /// without responses are missing.
    pub(crate) fn read(
        rates: &[LabelledSeries],
        times: &[LabelledSeries],
        step: Duration,
    ) -> Vec<Self> {
        let mut steps: BTreeMap<Timestamp, Self> = BTreeMap::new();
        for series in rates {
            let is_code =
                |text: &&String| text.len() == 3 && text.starts_with(['1', '2', '3', '4', '5']);
            // Without a class, it would count as successful.
            let Some(code) = series.labels.values().find(is_code) else { continue };
            for sample in series.samples.iter().filter(|sample| sample.value > 0.0) {
                let count = sample.value * step.as_secs_f64();
                let sum =
                    steps.entry(sample.at).or_insert(Self { at: sample.at, ..Self::default() });
                sum.all += count;
                sum.server_errors += if code.starts_with('5') { count } else { 0.0 };
                sum.client_errors += if code.starts_with('4') { count } else { 0.0 };
            }
        }
        for sample in
            times.iter().flat_map(|series| &series.samples).filter(|sample| sample.value > 0.0)
        {
            steps.entry(sample.at).and_modify(|sum| {
                sum.p95_ms = Some(sum.p95_ms.unwrap_or(0.0).max(sample.value * 1000.0))
            });
        }
        steps.into_values().collect()
    }

    /// Adds up several steps. Of their times, the median counts.
    pub(crate) fn sum(steps: &[Self]) -> Option<Self> {
        let sum = |count: fn(&Self) -> f64| steps.iter().map(count).sum();
        Some(Self {
            at: steps.last()?.at,
            all: sum(|step| step.all),
            server_errors: sum(|step| step.server_errors),
            client_errors: sum(|step| step.client_errors),
            p95_ms: quantile(steps.iter().filter_map(|step| step.p95_ms), 50),
        })
    }

    /// The share of server errors, from 0 to 1.
    pub(crate) fn error_share(&self) -> f64 {
        self.server_errors / self.all
    }

    pub(crate) fn successes(&self) -> f64 {
        self.all - self.server_errors - self.client_errors
    }
}

/// Returns the value that this percentage of the others does not exceed.
pub(crate) fn quantile(values: impl IntoIterator<Item = f64>, percent: usize) -> Option<f64> {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.stable_sort_by(f64::total_cmp);
    values.get(values.len().checked_sub(1)? * percent / 100).copied()
}

/// Returns the last items, at most this many.
pub(crate) fn last<T>(items: &[T], count: usize) -> &[T] {
    &items[items.len().saturating_sub(count)..]
}
