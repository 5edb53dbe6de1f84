//! What a value of the load balancer's health metric means. It may be the result of the last check,
//! or the share of the checks that have passed in the last minutes. A dead droplet then stays above 0
//! for a while, and a new one needs as long to reach the full value.

use crate::model::cluster::Sample;

/// The thresholds of the grades, as shares of the health metric's full value.
const FULL: f64 = 0.995;
const NEARLY_FULL: f64 = 0.95;
const HALF: f64 = 0.5;
/// The smallest change of the health value that counts as a trend. A few missed checks cause less.
const CLEAR_CHANGE: f64 = 0.1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Grade {
    /// No check has passed. Anything better lets a droplet join.
    Down,
    /// The value keeps falling, or stays below half.
    Failing,
    /// The droplet serves, but has missed several checks.
    Unsteady,
    /// The droplet has missed about one check, or has only just died.
    NearlyFull,
    /// The value is full, or rises steadily.
    Proven,
}

impl Grade {
    /// Grades the last of a droplet's values, on a scale that ends at `full`.
    pub fn of(values: &[Sample], full: f64) -> Self {
        let share = values.last().map_or(0.0, |newest| newest.value / full);
        if share <= 0.0 {
            return Self::Down;
        }
        if share >= FULL {
            return Self::Proven;
        }

        if let [.., first, second, _] = values {
            let first = first.value / full;
            let second = second.value / full;
            if (second - first).min(share - second) >= CLEAR_CHANGE {
                return Self::Proven;
            }

            let keeps_falling = first > second
                && second > share
                && last_peak(values) / full - share >= CLEAR_CHANGE;
            let is_rising = first < second && second < share;
            let stays_low = [first, second, share].iter().all(|it| *it > 0.0 && *it < HALF);
            if keeps_falling || (stays_low && !is_rising) {
                return Self::Failing;
            }
        }

        if share >= NEARLY_FULL { Self::NearlyFull } else { Self::Unsteady }
    }

    pub fn is_healthy(self) -> bool {
        self >= Self::Unsteady
    }
}

/// Returns the value from which the last ones have fallen without a break.
fn last_peak(values: &[Sample]) -> f64 {
    let fall = values.chunk_by(|earlier, later| earlier.value > later.value).next_back();
    fall.map_or(0.0, |fall| fall[0].value)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn values_mean_the_same_on_both_scales() {
        let cases: [(&[u8], Grade); 11] = [
            (&[100, 0], Grade::Down),
            (&[0, 100], Grade::Proven),
            (&[10, 50, 90], Grade::Proven),
            (&[100, 100, 97], Grade::NearlyFull),
            (&[100, 97, 93], Grade::Unsteady),
            (&[100, 100, 60], Grade::Unsteady),
            (&[0, 0, 20], Grade::Unsteady),
            (&[3, 6, 9], Grade::Unsteady),
            (&[100, 80, 40], Grade::Failing),
            (&[100, 97, 94, 91, 88], Grade::Failing),
            (&[33, 30, 36], Grade::Failing),
        ];
        for (percentages, grade) in cases {
            for full in [1.0, 100.0] {
                let sample = |percent: &u8| Sample {
                    at: Timestamp::UNIX_EPOCH,
                    value: f64::from(*percent) * full / 100.0,
                };
                let values: Vec<Sample> = percentages.iter().map(sample).collect();
                assert_eq!(Grade::of(&values, full), grade, "{percentages:?} of {full}");
            }
        }
    }
}
