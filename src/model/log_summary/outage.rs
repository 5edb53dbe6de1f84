//! Finds when failures began and ended. Every site has stray errors, so a single one dates nothing.

use std::ops::RangeInclusive;

use jiff::Timestamp;

use super::{Period, is_notable};

/// How many times the median distance failures may be apart and still belong to an outage.
const TIMES_THE_USUAL_DISTANCE: usize = 4;

/// How many of its usual intervals between failures must pass without one to date an outage's start
/// or end.
const QUIET_INTERVALS: u8 = 8;

/// The second of a request, and whether it has failed.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    pub second: i64,
    pub has_failed: bool,
}

/// The time from the first to the last failure that is no stray.
pub(super) struct Outage {
    pub seconds: RangeInclusive<i64>,
    /// The positions of its first and last failure among the attempts, in the order of their time.
    pub attempts: RangeInclusive<usize>,
    failures: usize,
    /// Whether so many requests have worked before the outage that its start is no accident.
    follows_calm: bool,
    /// Whether the failures after the outage are too many to be stray errors.
    pub continues: bool,
}

impl Outage {
    pub fn find(mut attempts: Vec<Attempt>) -> Option<Self> {
        attempts.sort_by_key(|attempt| attempt.second);
        // Distances are counted in requests, because a busy site has stray errors in each second.
        let failed: Vec<usize> =
            (0..attempts.len()).filter(|it| attempts[*it].has_failed).collect();
        let mut distances: Vec<usize> = failed.windows(2).map(|pair| pair[1] - pair[0]).collect();
        let middle = distances.len().checked_sub(1)? / 2;
        let (_, &mut usual_distance, _) = distances.select_nth_unstable(middle);

        // The more failures there are, the more strays can follow each other by chance.
        let run_length = (failed.len() / 20).clamp(3, 10);
        let longest = (run_length - 1) * usual_distance * TIMES_THE_USUAL_DISTANCE;
        let is_dense = |run: &&[usize]| run[run_length - 1] - run[0] <= longest;
        let first = failed.windows(run_length).find(is_dense)?[0];
        let last = failed.windows(run_length).rfind(is_dense)?[run_length - 1];

        let later_failures = failed.iter().filter(|index| **index > last).count();
        let earlier_failures = failed.iter().filter(|index| **index < first).count();
        let own_failures = failed.len() - earlier_failures - later_failures;
        let interval = (last - first).div_ceil(own_failures);
        Some(Self {
            seconds: attempts[first].second..=attempts[last].second,
            attempts: first..=last,
            failures: failed.len() - later_failures,
            follows_calm: first > usize::from(QUIET_INTERVALS) * interval
                && !is_notable(earlier_failures, first),
            continues: is_notable(later_failures, attempts.len() - last),
        })
    }

    pub fn length_s(&self) -> i64 {
        self.seconds.end() - self.seconds.start()
    }

    /// Returns the time of the first failure, unless the failures may be older than the attempts.
    pub fn started_at(&self) -> Option<Timestamp> {
        if self.follows_calm { Timestamp::from_second(*self.seconds.start()).ok() } else { None }
    }

    /// Returns the time of the last failure, if the next one is long overdue.
    pub fn ended_at(&self, period: Period) -> Option<Timestamp> {
        let interval_s = self.length_s() / i64::try_from(self.failures).ok()? + 1;
        // A request that hangs is logged late, and Apache gives it the time of its start.
        let quiet_s = (i64::from(QUIET_INTERVALS) * interval_s)
            .max(period.length().as_secs().cast_signed() / 4);
        if self.continues || period.until.as_second() - self.seconds.end() < quiet_s {
            return None;
        }
        Timestamp::from_second(*self.seconds.end()).ok()
    }
}
