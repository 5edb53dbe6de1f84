//! The figures that follow from what a metric needs. Decisions, sentences, tables and charts all take them
//! from here.

use super::forecast::planned_limit;
use super::stepwise;
use super::target::{PEAK_ALLOWANCE, hidden_load, round_up};
use crate::model::cluster::Metric;
use crate::model::policy::{Decision, Need};

impl Need {
    /// Returns true if the droplets share the metric's load, so their number can be calculated.
    pub(crate) fn is_shared(&self) -> bool {
        !stepwise::applies_to(self.metric)
    }

    /// Returns the mean for the droplets that serve now, if their number has changed since the
    /// sample.
    pub(crate) fn expected(&self, decision: &Decision) -> Option<f64> {
        let metric = self.metric;
        let serving = decision.serving as f64;
        let has_changed =
            self.is_shared() && serving > 0.0 && (self.serving - serving).abs() > 0.01;
        if !has_changed {
            return None;
        }

        let mut value = self.value * hidden_load(metric, self.value) * self.serving / serving;
        if metric == Metric::Cpu {
            value = value.min(100.0);
        }
        let looks_different = metric.format(value) != metric.format(self.value);
        looks_different.then_some(value)
    }

    /// Returns true if the value that explanations quote is below the target.
    pub(crate) fn looks_low(&self, decision: &Decision) -> bool {
        self.expected(decision).unwrap_or(self.value) < self.target
    }

    /// Returns the droplets that the newest sample needs, ignoring peaks, growth and delays.
    pub(crate) fn plain_count(&self) -> usize {
        if let Some(forecast) = self.forecast {
            return round_up(forecast.work);
        }
        round_up(self.value * hidden_load(self.metric, self.value) * self.serving / self.target)
    }

    /// Returns the mean that droplets are planned for. With a full forecast, it is above the
    /// target.
    pub(crate) fn limit(&self) -> f64 {
        if self.forecast.is_some() { planned_limit(self.metric, self.target) } else { self.target }
    }

    /// Estimates the mean from which another droplet is needed. Peaks and the usual growth lower
    /// it.
    pub(crate) fn ceiling(&self) -> f64 {
        let reserve = if let Some(forecast) = self.forecast {
            1.0 + forecast.growth
        } else if let Some(peak) = self.peak {
            (peak / self.value.max(f64::MIN_POSITIVE)).min(2.0) / PEAK_ALLOWANCE
        } else {
            1.0
        };
        self.limit() / reserve.max(1.0)
    }
}
