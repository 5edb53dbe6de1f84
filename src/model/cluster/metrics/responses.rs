//! The responses of a load balancer. DigitalOcean reports them only for all droplets together.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::statistics::quantile;
use crate::model::cluster::LabelledSeries;

/// The number of server errors below which their share is not treated as a problem.
pub(crate) const FEW_ERRORS: f64 = 10.0;
/// The number of responses in a step below which their times and their count are mostly noise.
pub(crate) const FEW_RESPONSES: f64 = 60.0;

/// The responses in one step of the API.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Responses {
    /// The end of the step.
    pub at: Timestamp,
    /// The number of responses, always more than 0.
    pub all: f64,
    /// The number of responses with a status of 5xx.
    pub server_errors: f64,
    /// The number of responses with a status of 4xx.
    pub client_errors: f64,
    /// The 95th percentile of the response times, if known.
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
        let mut steps = Self::count_by_step(rates, step);
        for sample in times.iter().flat_map(|series| &series.samples) {
            if sample.value > 0.0
                && let Some(responses) = steps.get_mut(&sample.at)
            {
                let slowest_ms = responses.p95_ms.unwrap_or(0.0);
                responses.p95_ms = Some(slowest_ms.max(sample.value * 1000.0));
            }
        }
        steps.into_values().collect()
    }

    /// Turns the rates of each class of status codes into numbers of responses.
    fn count_by_step(rates: &[LabelledSeries], step: Duration) -> BTreeMap<Timestamp, Self> {
        let mut steps: BTreeMap<Timestamp, Self> = BTreeMap::new();
        for series in rates {
            // Responses without a class would count as successful.
            let Some(class) = status_class(series) else { continue };
            for sample in series.samples.iter().filter(|sample| sample.value > 0.0) {
                let count = sample.value * step.as_secs_f64();
                let responses =
                    steps.entry(sample.at).or_insert(Self { at: sample.at, ..Self::default() });
                responses.all += count;
                if class.starts_with('5') {
                    responses.server_errors += count;
                } else if class.starts_with('4') {
                    responses.client_errors += count;
                }
            }
        }
        steps
    }

    /// Returns true if a series counts responses with a status of 2xx.
    pub(crate) fn is_success(series: &LabelledSeries) -> bool {
        status_class(series).is_some_and(|class| class.starts_with('2'))
    }

    /// Adds up the counts of several steps. The response time is the median of the steps' times.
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

/// Returns the label that names a class of status codes, such as `5xx`.
fn status_class(series: &LabelledSeries) -> Option<&String> {
    let mut labels = series.labels.values();
    labels.find(|label| label.len() == 3 && label.starts_with(['1', '2', '3', '4', '5']))
}
