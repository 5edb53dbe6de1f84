//! The past load of a cluster. Decisions, forecasts and backtests all read it in this form.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::model::cluster::{Metric, Scope};

/// The load of the cluster during one step of the API's metrics.
#[derive(Debug, Clone, PartialEq)]
pub struct LoadSample {
    /// The end of the step.
    pub at: Timestamp,
    /// The mean number of droplets that served during the step.
    pub serving: f64,
    /// The number of droplets whose data is in `values`.
    pub reporting: usize,
    /// The number of droplets whose data should be there but is missing. Droplets outside of a
    /// random sample don't count.
    pub missing: usize,
    /// Means over the serving droplets. [`Metric::Requests`] is per droplet.
    pub values: BTreeMap<Metric, Estimate>,
}

impl LoadSample {
    /// The share of the expected data that a metric is calculated from.
    pub(crate) fn share_known(&self, metric: Metric) -> f64 {
        let is_complete = self.missing == 0 || metric.scope() == Scope::LoadBalancer;
        if is_complete {
            1.0
        } else {
            self.reporting as f64 / (self.reporting + self.missing) as f64
        }
    }
}

/// A mean and how exact it is.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Estimate {
    /// The mean.
    pub value: f64,
    /// Half the width of its 95% interval: 0 if all droplets were read.
    pub margin: f64,
}

impl Estimate {
    /// A mean over all droplets.
    pub fn exact(value: f64) -> Self {
        Self { value, margin: 0.0 }
    }

    /// Estimates the mean of `population` droplets from a random sample of their values. Returns
    /// `None` without values.
    pub(crate) fn from_sample(values: &[f64], population: usize) -> Option<Self> {
        if values.is_empty() {
            return None;
        }

        let count = values.len() as f64;
        let mean = values.iter().sum::<f64>() / count;
        let summed_deviations =
            |power: i32| values.iter().map(|value| (value - mean).powi(power)).sum::<f64>();
        let variance = summed_deviations(2) / (count - 1.0);
        if values.len() >= population || variance <= 0.0 {
            return Some(Self::exact(mean));
        }

        let unread_share = 1.0 - count / population as f64;
        let standard_error = (variance / count * unread_share).sqrt();
        let skewness = summed_deviations(3).abs() / count / variance.powf(1.5);
        let margin = standard_error * standard_errors_in_margin(count, skewness);
        Some(Self { value: mean, margin })
    }
}

/// The CPU usage of the serving droplets in the last two periods of the fast path.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct LiveLoad {
    /// The droplets with enough samples in both periods.
    pub(crate) measured: Vec<LiveCpu>,
    /// How many droplets are read. In a large cluster, only a sample is.
    pub sampled: usize,
    /// How many droplets were known to serve when the samples were taken.
    pub serving: usize,
    /// Whether a droplet has started to serve, and is not measured yet.
    pub(crate) awaits_new: bool,
    /// Whether a droplet that has started to serve has not answered for a minute.
    pub(crate) is_new_silent: bool,
    /// How many droplets cannot be read.
    pub failing: usize,
    /// The error of one of the droplets that cannot be read.
    pub error: Option<String>,
}

/// The CPU usage of one droplet.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LiveCpu {
    /// The mean CPU usage in each period, the latest last.
    pub(crate) percent: [f64; 2],
    /// Whether the droplet has started to serve recently.
    pub is_new: bool,
}

/// Returns how many standard errors a 95% confidence interval reaches to each side.
fn standard_errors_in_margin(sample_size: f64, skewness: f64) -> f64 {
    // Approximates the 97.5% quantile of Student's t-distribution.
    let quantile = 1.96 + 2.4 / (sample_size - 2.0).max(0.2);
    // A few droplets at their limit make the distribution skewed, and the usual interval too
    // narrow.
    let correction = skewness * (1.0 + 2.0 * quantile * quantile) / (12.0 * sample_size.sqrt());
    quantile + correction
}
