//! Chooses which droplets to read. A cluster that is too large for the request budget is sampled:
//! its droplets are shuffled and read group by group, then shuffled again. The choice only depends
//! on the time, so all controllers agree on it.

use std::collections::BTreeSet;

use crate::model::cluster::DropletId;

/// The largest sample. More droplets would not make the margin of error much smaller.
const MAX_SAMPLE: usize = 100;
/// The sample size that is good enough: reading it at each step beats reading more less often.
const GOOD_SAMPLE: f64 = 80.0;
/// With fewer droplets the margin of error would not be reliable.
const MIN_SAMPLE: f64 = 50.0;

/// The number of droplets to read, and how often.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sampling {
    size: usize,
    /// Droplets are read once in this many steps of the API.
    pub steps: u32,
}

impl Sampling {
    /// `per_step` is the number of droplets that can be read in each step.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "droplet counts are far below 2^32"
    )]
    pub fn new(droplets: usize, per_step: f64) -> Self {
        let count = droplets as f64;
        let affords_good_sample = per_step >= count.min(GOOD_SAMPLE);
        let steps = if affords_good_sample {
            1.0
        } else {
            // Save up the requests of at least two steps, until they pay for the smallest sample.
            let smallest_sample = count.min(MIN_SAMPLE);
            (smallest_sample / per_step).ceil().max(2.0)
        };

        let affordable = per_step * steps;
        let size = if affordable >= count {
            droplets
        } else {
            (affordable.max(MIN_SAMPLE) as usize).min(MAX_SAMPLE)
        };
        Self { size, steps: steps as u32 }
    }

    /// Returns the sample of the first refresh, which may be the only one of this program: `limit`
    /// is the number of droplets that can be read immediately, and the next program may start
    /// before the next step.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "droplet counts are far below 2^32"
    )]
    pub fn first(droplets: usize, per_step: f64, limit: f64) -> Self {
        let affordable = per_step.max(MIN_SAMPLE).min(limit).min(u32::MAX.into()) as usize;
        Self {
            size: if affordable >= droplets { droplets } else { affordable.min(MAX_SAMPLE) },
            steps: 1,
        }
    }

    /// Reduces a new sample to the droplets that can be read immediately. The others would count as
    /// missing data.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the cast saturates"
    )]
    pub fn limit(self, droplets: usize, limit: f64) -> Self {
        if self.size < droplets {
            Self { size: self.size.min(limit.max(MIN_SAMPLE) as usize), ..self }
        } else {
            self
        }
    }

    /// Returns the droplets to read in a step of the API. Neither the size nor a new droplet
    /// changes the rest of the choice.
    pub fn choose(self, mut droplets: Vec<DropletId>, step: u64) -> BTreeSet<DropletId> {
        let group_size = self.size.max(MAX_SAMPLE);
        let groups = droplets.len().div_ceil(group_size).max(1) as u64;
        let group = usize::try_from(step % groups).unwrap_or(0);
        let start = (group * group_size).min(droplets.len().saturating_sub(self.size));

        let round = step / groups;
        // Numbers from similar seeds are similar, so this is done twice.
        let random = |seed| fastrand::Rng::with_seed(seed).u64(..);
        droplets.sort_by_cached_key(|id| random(random(id.0) ^ round));
        droplets.into_iter().skip(start).take(self.size).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::Estimate;

    const DROPLETS: u32 = 1000;

    fn droplets(count: u32) -> Vec<DropletId> {
        (0..count).map(|id| DropletId(id.into())).collect()
    }

    #[test]
    fn the_number_of_requests_does_not_grow_with_the_cluster() {
        let sampling = |droplets, per_step| Sampling::new(droplets, per_step);
        assert_eq!(sampling(60, 100.0), Sampling { size: 60, steps: 1 });
        assert_eq!(sampling(60, 33.0), Sampling { size: 60, steps: 2 }, "all, but less often");
        assert_eq!(sampling(300, 100.0), Sampling { size: 100, steps: 1 });
        assert_eq!(sampling(100_000, 100.0), Sampling { size: 100, steps: 1 });
        assert_eq!(
            sampling(1000, 50.0),
            Sampling { size: 100, steps: 2 },
            "another program uses half of the limit"
        );
        assert_eq!(
            sampling(1000, 25.0),
            Sampling { size: 50, steps: 2 },
            "four requests for each droplet"
        );
        assert_eq!(
            sampling(1000, 1200.0),
            Sampling { size: 1000, steps: 1 },
            "an account with a higher limit"
        );
        assert_eq!(
            sampling(1000, f64::INFINITY),
            Sampling { size: 1000, steps: 1 },
            "no metrics of droplets"
        );
        assert_eq!(sampling(0, 100.0).choose(Vec::new(), 7), BTreeSet::new());
        assert_eq!(Sampling::first(1000, 25.0, 140.0), Sampling { size: 50, steps: 1 });
        assert_eq!(
            Sampling::first(60, 25.0, 35.0),
            Sampling { size: 35, steps: 1 },
            "what can be read immediately"
        );
    }

    #[test]
    fn each_droplet_is_read_once_before_any_is_read_again() {
        let sampling = Sampling::new(1000, 100.0);
        let round: Vec<_> =
            (70..80).flat_map(|period| sampling.choose(droplets(1000), period)).collect();
        assert_eq!((round.len(), round.iter().collect::<BTreeSet<_>>().len()), (1000, 1000));
        assert_ne!(sampling.choose(droplets(1000), 70), sampling.choose(droplets(1000), 80));
    }

    #[test]
    fn a_new_droplet_or_a_smaller_budget_hardly_changes_the_sample() {
        let sample = Sampling::new(1000, 100.0).choose(droplets(1000), 7);
        assert!(Sampling::new(1000, 90.0).choose(droplets(1000), 7).is_subset(&sample));
        let with_new = Sampling::new(1001, 100.0).choose(droplets(1001), 7);
        assert!(with_new.intersection(&sample).count() >= 98);
        assert_eq!(
            Sampling::new(101, 100.0).choose(droplets(101), 7).len(),
            100,
            "the last group is as large as others"
        );
    }

    /// Returns how often the true mean is within the margin of error in 1,000 samples, in percent.
    /// `cpu` returns the CPU usage of a droplet, given its number, the time and a random number
    /// from -1 to 1 that belongs to the droplet.
    fn coverage(cpu: impl Fn(u32, f64, f64) -> f64) -> f64 {
        let mut rng = fastrand::Rng::with_seed(1);
        // The sum of three is roughly normally distributed.
        let nature: Vec<f64> =
            (0..DROPLETS).map(|_| (rng.f64() + rng.f64() + rng.f64()) * 2.0 / 3.0 - 1.0).collect();
        let sampling = Sampling::new(DROPLETS as usize, 100.0);
        let mut covered = 0;
        for period in 0..1_000_u32 {
            let usage: Vec<f64> = (0..DROPLETS)
                .zip(&nature)
                .map(|(id, nature)| cpu(id, f64::from(period), *nature))
                .collect();
            let sample = sampling.choose(droplets(DROPLETS), period.into());
            let values: Vec<f64> =
                sample.iter().map(|id| usage[usize::try_from(id.0).unwrap()]).collect();
            let estimate = Estimate::from_sample(&values, usage.len()).unwrap();
            let mean = usage.iter().sum::<f64>() / f64::from(DROPLETS);
            covered += u32::from((estimate.value - mean).abs() <= estimate.margin);
        }
        f64::from(covered) / 10.0
    }

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn the_true_mean_is_within_the_margin_in_95_percent_of_all_samples() {
        let even = coverage(|_, _, nature| 41.0 + 15.0 * nature);
        let five_percent_at_limit =
            coverage(|id, _, nature| if id % 20 == 0 { 100.0 } else { 41.0 + 15.0 * nature });
        let drifting = coverage(|id, time, nature| {
            let phase = time / 300.0 + f64::from(id % 7);
            (50.0 + 40.0 * (time / 2000.0).sin() + 10.0 * phase.sin() + 15.0 * nature)
                .clamp(0.0, 100.0)
        });
        for (name, coverage) in
            [("even", even), ("5% at 100%", five_percent_at_limit), ("drifting", drifting)]
        {
            assert!((93.0..=97.0).contains(&coverage), "{name}: {coverage}%");
        }
    }
}
