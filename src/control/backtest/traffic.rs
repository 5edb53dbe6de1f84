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
        let step = i64::try_from(usual_step(samples)?.as_millis()).ok()?;
        // After a gap, a sample only covers its own step.
        let covered = |pair: &[Sample]| match ms(pair[1].at) - ms(pair[0].at) {
            time if time * 2 <= step * 3 => time,
            _ => step,
        };
        let start = (ms(samples[0].at) - step).div_euclid(TICK_MS);
        let end = (ms(samples.last()?.at) + TICK_MS - 1).div_euclid(TICK_MS);
        let mut ticks = vec![(0.0, 0); usize::try_from(end - start).ok()?];
        let first = std::iter::once((samples[0], step));
        for (sample, covered) in
            first.chain(samples.windows(2).map(|pair| (pair[1], covered(pair))))
        {
            let end = ms(sample.at);
            let mut from = end - covered;
            while from < end {
                let tick = from.div_euclid(TICK_MS);
                let until = end.min((tick + 1) * TICK_MS);
                let (sum, known) = &mut ticks[usize::try_from(tick - start).ok()?];
                *sum += sample.value * float(until - from);
                *known += until - from;
                from = until;
            }
        }
        let rate = |(sum, known): (f64, i64)| (known * 2 >= TICK_MS).then(|| sum / float(known));
        Some(Self {
            start: Timestamp::from_millisecond(start * TICK_MS).ok()?,
            rates: ticks.into_iter().map(rate).collect(),
            resolution: Duration::from_millis(step.unsigned_abs()),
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
    pub fn duration(&self) -> Duration {
        duration(self.rates.len())
    }

    /// Returns for how long the traffic is known.
    pub fn known(&self) -> Duration {
        duration(self.rates.iter().flatten().count())
    }

    /// Returns for how long it is unknown.
    pub fn missing(&self) -> Duration {
        duration(self.rates.iter().filter(|rate| rate.is_none()).count())
    }

    /// Returns the highest rate.
    pub fn peak(&self) -> f64 {
        self.rates.iter().flatten().copied().fold(0.0, f64::max)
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
