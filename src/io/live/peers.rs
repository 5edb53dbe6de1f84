//! Calculates medians over a cluster's droplets. Each droplet is compared with all others, so the
//! sorted values are cached.

use std::cell::RefCell;
use std::collections::BTreeMap;

use super::{Gauge, LiveSample};

/// A number by which droplets are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure<'a> {
    Memory,
    /// The vCPUs that this program keeps busy.
    BusyCores(&'a str),
}

impl Measure<'_> {
    fn of(self, sample: &LiveSample) -> Option<f64> {
        match self {
            Self::Memory => sample.get(Gauge::Memory),
            Self::BusyCores(program) => Some(sample.scan.as_ref()?.busy_cores(program)),
        }
    }
}

/// The samples of one second.
pub struct Peers<'a> {
    samples: Vec<&'a LiveSample>,
    sorted: RefCell<BTreeMap<Measure<'a>, Vec<f64>>>,
}

impl<'a> Peers<'a> {
    pub fn new(samples: Vec<&'a LiveSample>) -> Self {
        Self { samples, sorted: RefCell::default() }
    }

    /// Returns the median, without one of the samples.
    pub fn median(&self, measure: Measure<'a>, without: Option<&LiveSample>) -> Option<f64> {
        let mut sorted = self.sorted.borrow_mut();
        let values = sorted.entry(measure).or_insert_with(|| self.sorted_values(measure));
        let Some(excluded) = without.and_then(|sample| measure.of(sample)) else {
            return values.get(values.len() / 2).copied();
        };

        // Leaving out a value of the lower half moves the median up by one place.
        let middle = values.len().checked_sub(1)? / 2;
        let index = if excluded <= values[middle] { middle + 1 } else { middle };
        values.get(index).copied()
    }

    fn sorted_values(&self, measure: Measure<'a>) -> Vec<f64> {
        let mut values: Vec<f64> =
            self.samples.iter().filter_map(|sample| measure.of(sample)).collect();
        values.sort_by(f64::total_cmp);
        values
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_median_leaves_out_one_sample(
            percents in prop::collection::vec(prop::option::of(0_u8..6), 1..9),
        ) {
            let sample = |percent: &Option<u8>| {
                LiveSample::new(0, 1.0, None, Arc::default())
                    .with(Gauge::Memory, percent.map(f64::from))
            };
            let samples: Vec<LiveSample> = percents.iter().map(sample).collect();
            let peers = Peers::new(samples.iter().collect());
            for left_out in 0..=samples.len() {
                let others = percents.iter().enumerate().filter(|(index, _)| *index != left_out);
                let mut others: Vec<u8> = others.filter_map(|(_, percent)| *percent).collect();
                others.sort_unstable();
                let expected = others.get(others.len() / 2).map(|percent| f64::from(*percent));
                prop_assert_eq!(peers.median(Measure::Memory, samples.get(left_out)), expected);
            }
        }
    }
}
