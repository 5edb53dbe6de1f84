//! When the next sample of the load balancer is due. Every wait for a sample takes its time from here.

use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{elapsed, format_duration, round_estimate};

/// A sample is only overdue after this time, which the refresh that brings it may take.
const GRACE: Duration = Duration::from_secs(10);

/// The sample that follows the newest one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NextSample {
    /// The time of the newest sample.
    pub(crate) newest_at: Timestamp,
    /// When the next one arrives, if it is as late as the newest one was.
    pub(crate) due_at: Timestamp,
}

impl NextSample {
    /// Returns `due in about 1m`, or `overdue`.
    pub(crate) fn describe(self, now: Timestamp) -> String {
        self.describe_later(Duration::ZERO, now)
    }

    /// Like [`Self::describe`], for the first sample that wholly follows a moment.
    pub(crate) fn describe_first_after(
        self,
        moment: Timestamp,
        step: Duration,
        now: Timestamp,
    ) -> String {
        // The next sample covers the step after `newest_at`.
        let mut later = Duration::ZERO;
        while self.newest_at + later <= moment && !step.is_zero() {
            later += step;
        }
        self.describe_later(later, now)
    }

    /// While the next sample is overdue, no time can be promised for a later one either.
    fn describe_later(self, later: Duration, now: Timestamp) -> String {
        if now > self.due_at + GRACE {
            return "overdue".to_owned();
        }
        let left = round_estimate(elapsed(now, self.due_at + later));
        format!("due in about {}", format_duration(left))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_secs(120);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_780_000_000 + second).unwrap()
    }

    #[test]
    fn a_sample_counts_down_and_then_stays_overdue() {
        let next = NextSample { newest_at: at(0), due_at: at(210) };
        let texts = [95, 170, 215, 221, 900].map(|second| next.describe(at(second)));
        let due = ["due in about 2m", "due in about 40s", "due in about 5s"];
        assert_eq!(texts[..3], due);
        assert_eq!(texts[3..], ["overdue"; 2]);
    }

    #[test]
    fn a_sample_that_spans_a_change_is_not_the_first_after_it() {
        let next = NextSample { newest_at: at(0), due_at: at(210) };
        let first_after = |moment, now| next.describe_first_after(at(moment), STEP, at(now));
        assert_eq!(first_after(-30, 150), "due in about 1m");
        assert_eq!(first_after(30, 150), "due in about 3m");
        assert_eq!(first_after(140, 150), "due in about 5m");
        assert_eq!(first_after(140, 230), "overdue");
    }
}
