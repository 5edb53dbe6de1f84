//! The traffic to replay, in short equal steps.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use crate::io::trace::usual_step;
use crate::model::cluster::Sample;

/// The length of a step of the replay.
pub const TICK: Duration = Duration::from_secs(30);

const TICK_MS: i64 = 30_000;

/// Requests per second over time. A gap stays a gap.
#[derive(Debug, Clone, PartialEq)]
pub struct Traffic {
    /// The start of the first tick.
    pub start: Timestamp,
    /// The mean rate in each tick, if it is known.
    pub rates: Vec<Option<f64>>,
    /// The usual time between two samples.
    pub resolution: Duration,
}

impl Traffic {
    /// Converts samples, oldest first, with any time between them. A sample is the mean since the
    /// previous one. Returns `None` if there are fewer than two.
    pub fn new(samples: &[Sample]) -> Option<Self> {
        let first = samples.first()?;
        let last = samples.last()?;
        let step = usual_step(samples)?;
        let step_ms = i64::try_from(step.as_millis()).ok()?;
        // The first sample covers the step before it.
        let start_ms = ms(first.at) - step_ms;
        let mut ticks = Ticks::covering(start_ms, ms(last.at))?;

        let mut previous_ms = start_ms;
        for sample in samples {
            let end_ms = ms(sample.at);
            // After a gap of more than one and a half steps, a sample only covers its own step.
            let follows_gap = (end_ms - previous_ms) * 2 > step_ms * 3;
            let from_ms = if follows_gap { end_ms - step_ms } else { previous_ms };
            ticks.add(sample.value, from_ms, end_ms)?;
            previous_ms = end_ms;
        }

        let start = Timestamp::from_millisecond(ticks.first * TICK_MS).ok()?;
        Some(Self {
            start,
            rates: ticks.sums.iter().map(TickSum::mean).collect(),
            resolution: Duration::from_millis(step_ms.unsigned_abs()),
        })
    }

    /// Returns the start of a tick.
    pub fn time(&self, tick: usize) -> Timestamp {
        let ticks = i32::try_from(tick).unwrap_or(i32::MAX);
        self.start.saturating_add(SignedDuration::from_secs(30) * ticks).unwrap_or(Timestamp::MAX)
    }

    /// Returns the end of the last tick.
    pub fn end(&self) -> Timestamp {
        self.time(self.rates.len())
    }

    /// Returns the length of the whole period.
    pub(crate) fn duration(&self) -> Duration {
        duration(self.rates.len())
    }

    /// Returns for how long the traffic is known.
    pub(crate) fn known(&self) -> Duration {
        duration(self.rates.iter().flatten().count())
    }

    /// Returns for how long the traffic is unknown.
    pub(crate) fn missing(&self) -> Duration {
        duration(self.rates.iter().filter(|rate| rate.is_none()).count())
    }

    /// Returns the highest rate.
    pub(crate) fn peak(&self) -> f64 {
        self.rates.iter().flatten().copied().fold(0.0, f64::max)
    }
}

/// Consecutive ticks that collect samples.
struct Ticks {
    /// The number of the first tick, counted from the Unix epoch.
    first: i64,
    sums: Vec<TickSum>,
}

impl Ticks {
    fn covering(start_ms: i64, end_ms: i64) -> Option<Self> {
        let first = start_ms.div_euclid(TICK_MS);
        let end = (end_ms + TICK_MS - 1).div_euclid(TICK_MS);
        let count = usize::try_from(end - first).ok()?;
        Some(Self { first, sums: vec![TickSum::default(); count] })
    }

    /// Adds a rate to each tick of a period. Returns `None` if that starts before the first tick.
    fn add(&mut self, rate: f64, mut from_ms: i64, end_ms: i64) -> Option<()> {
        while from_ms < end_ms {
            let tick = from_ms.div_euclid(TICK_MS);
            let until_ms = end_ms.min((tick + 1) * TICK_MS);
            let sum = &mut self.sums[usize::try_from(tick - self.first).ok()?];
            sum.weighted_rates += rate * float(until_ms - from_ms);
            sum.known_ms += until_ms - from_ms;
            from_ms = until_ms;
        }
        Some(())
    }
}

#[derive(Clone, Default)]
struct TickSum {
    /// The sum of each rate times its milliseconds.
    weighted_rates: f64,
    known_ms: i64,
}

impl TickSum {
    /// Returns the mean rate, if at least half of the tick is known.
    fn mean(&self) -> Option<f64> {
        if self.known_ms * 2 < TICK_MS {
            return None;
        }
        Some(self.weighted_rates / float(self.known_ms))
    }
}

/// Returns the length of this many ticks.
pub fn duration(ticks: usize) -> Duration {
    TICK * u32::try_from(ticks).unwrap_or(u32::MAX)
}

fn ms(at: Timestamp) -> i64 {
    at.as_millisecond()
}

fn float(ms: i64) -> f64 {
    ms as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic(samples: &[(i64, f64)]) -> Vec<Option<f64>> {
        let sample = |(at, value): &(i64, f64)| Sample {
            at: Timestamp::from_second(*at).unwrap(),
            value: *value,
        };
        Traffic::new(&samples.iter().map(sample).collect::<Vec<_>>()).unwrap().rates
    }

    #[test]
    fn a_missing_sample_is_a_gap_and_not_zero() {
        let rates = traffic(&[(60, 1.0), (120, 2.0), (180, 3.0), (360, 4.0), (420, 0.0)]);
        let known = [Some(1.0), Some(1.0), Some(2.0), Some(2.0), Some(3.0), Some(3.0)];
        assert_eq!(rates[..6], known);
        assert_eq!(rates[6..10], [None; 4]);
        assert_eq!(rates[10..14], [Some(4.0), Some(4.0), Some(0.0), Some(0.0)]);
    }

    #[test]
    fn samples_can_be_finer_or_coarser_than_a_tick() {
        let fine: Vec<(i64, f64)> =
            (1..=60).map(|at| (at, if at <= 30 { 1.0 } else { 3.0 })).collect();
        assert_eq!(traffic(&fine)[..2], [Some(1.0), Some(3.0)]);
        assert_eq!(
            traffic(&[(600, 1.0), (1200, 2.0)])[..40],
            [[Some(1.0); 20], [Some(2.0); 20]].concat()
        );
    }
}
