//! Time series. A gap is a missing sample, never a zero.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{Reading, elapsed};

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sample {
    /// The time of the measurement.
    pub at: Timestamp,
    /// The value, always finite.
    pub value: f64,
}

/// A series as the API returns it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct LabelledSeries {
    /// The labels, such as `mode` or `interface`.
    pub labels: BTreeMap<String, String>,
    /// The samples, oldest first.
    pub samples: Vec<Sample>,
}

/// Samples with ascending times.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Series {
    samples: Vec<Sample>,
}

impl Series {
    /// Creates a series from samples in any order. Values that are not finite are left out.
    pub fn new(samples: impl IntoIterator<Item = Sample>) -> Self {
        let mut series = Self::default();
        series.merge(samples);
        series
    }

    /// The samples, oldest first.
    pub fn samples(&self) -> &[Sample] {
        &self.samples
    }

    /// Returns true if there are no samples.
    pub fn is_empty(&self) -> bool {
        self.samples.is_empty()
    }

    pub fn last(&self) -> Option<Sample> {
        self.samples.last().copied()
    }

    /// Adds samples, and replaces those with the same time. Returns true if anything changed.
    pub fn merge(&mut self, samples: impl IntoIterator<Item = Sample>) -> bool {
        let mut changed = false;
        for sample in samples {
            if !sample.value.is_finite() {
                continue;
            }

            // Most samples are newer than all others.
            if self.samples.last().is_none_or(|last| last.at < sample.at) {
                self.samples.push(sample);
                changed = true;
                continue;
            }

            match self.samples.binary_search_by_key(&sample.at, |s| s.at) {
                Ok(i) if self.samples[i] == sample => {}
                Ok(i) => {
                    self.samples[i] = sample;
                    changed = true;
                }
                Err(i) => {
                    self.samples.insert(i, sample);
                    changed = true;
                }
            }
        }
        changed
    }

    /// Removes the samples before `from`.
    pub fn forget_before(&mut self, from: Timestamp) {
        let keep = self.samples.partition_point(|s| s.at < from);
        self.samples.drain(..keep);
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&Sample) -> bool) {
        self.samples.retain(keep);
    }

    /// Returns the value at this time.
    pub fn at(&self, at: Timestamp) -> Option<f64> {
        self.samples.binary_search_by_key(&at, |s| s.at).ok().map(|i| self.samples[i].value)
    }

    pub(crate) fn after(&self, since: Timestamp) -> &[Sample] {
        &self.samples[self.samples.partition_point(|s| s.at <= since)..]
    }

    /// Returns the mean of the last samples: those after `since` that are less than `window` older
    /// than the newest.
    pub(crate) fn recent_mean(&self, since: Timestamp, window: Duration) -> Option<Reading> {
        let samples = self.after(since);
        let at = samples.last()?.at;

        let mut sum = 0.0;
        let mut count = 0_u32;
        for sample in samples.iter().rev().take_while(|sample| elapsed(sample.at, at) < window) {
            sum += sample.value;
            count += 1;
        }
        Some(Reading { value: sum / f64::from(count.max(1)), at })
    }
}
