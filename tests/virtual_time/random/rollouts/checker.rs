//! Judges a shift by the simulator's truth. Traffic can overload any cluster. It is our fault if we
//! take out a droplet that the known load needs, or if our work keeps autoscaling from ending an
//! overload.

use dropscale::worker::ReleaseError;

use super::exceptions::{self, Exception};
use super::failures;
use super::run::{Attempt, Outcome, TICK_S, Tick};
use super::shift::{Shift, Task};
use crate::random::traffic::overload;
use crate::random::traffic::run::FAILING_SHARE;

pub const STEP_S: u64 = 120;

/// When a droplet leaves, the newest sample that we can know has ended between these times before.
pub const YOUNGEST_SAMPLE_S: u64 = 45;
const OLDEST_SAMPLE_S: u64 = 285;

/// Between a decision and its effect, an operation waits for this many late responses.
pub const LATE_RESPONSES: u64 = 3;

/// Machines differ by 6%, so the mean of the others is only known to within a few points.
const OVERLOADED_SHARE: f64 = 1.03;
const TOO_TIGHT_FOR_RELEASE: f64 = 0.96;

/// From this share of its capacity on, a droplet can be three times slower than on a calm day.
const CROWDED: f64 = 0.7;

const LONGEST_WAIT_S: u64 = 3600;

/// A removal that autoscaling started before a series may finish within this time.
const REMOVAL_S: u64 = 300;

/// Overload that starts within this time after a removal is blamed on the removal, unless the traffic
/// has risen by more than this factor since the last sample.
const BLAME_S: u64 = 240;
const STEADY: f64 = 1.1;

/// Returns the faults.
pub fn check(shift: &Shift, outcome: &Outcome) -> Vec<String> {
    let checker = Checker { shift, outcome };
    let mut faults: Vec<String> = outcome.violations.iter().map(ToString::to_string).collect();
    // Clones that fail every request can neither end an overload nor be missed.
    let broken = exceptions::broken_clones(shift, outcome);
    for [before, after] in outcome.ticks.array_windows() {
        if before.serving.difference(&after.serving).any(|id| !broken.contains(id)) {
            faults.extend(checker.check_departure(before, after));
        }
    }
    for attempt in &outcome.attempts {
        faults.extend(checker.check_result(attempt));
        faults.extend(checker.check_room(attempt));
        faults.extend(failures::check(attempt, shift, outcome));
    }
    if shift.exception.is_none_or(Exception::can_grow) {
        faults.extend(checker.check_lasting_overload());
    }
    faults.extend(checker.check_repetition());
    faults
}

struct Checker<'a> {
    shift: &'a Shift,
    outcome: &'a Outcome,
}

impl Checker<'_> {
    fn oldest_sample_s(&self) -> u64 {
        OLDEST_SAMPLE_S + u64::from(self.shift.reports.longest_extra_lag_s())
    }

    fn check_result(&self, attempt: &Attempt) -> Option<String> {
        let Attempt { task, from_second, .. } = attempt;
        let fault = match attempt.result.as_ref() {
            None => "does not end",
            Some(Ok(())) if task.is_broken_release() => "accepts a broken version",
            Some(Ok(())) => return None,
            Some(Err(_)) if !task.is_good_release() => return None,
            Some(Err(ReleaseError::NotInUse)) if self.is_rightly_withdrawn(attempt) => return None,
            Some(Err(ReleaseError::NotInUse)) if self.is_rejected_for_errors(attempt) => {
                "blames a good version for errors"
            }
            Some(Err(ReleaseError::NotInUse)) => "rejects a good version",
            Some(Err(_)) => "fails",
        };
        Some(format!("{task:?} from minute {} {fault}", from_second / 60))
    }

    fn is_rejected_for_errors(&self, attempt: &Attempt) -> bool {
        self.outcome.ends_by_saying(attempt, "was rejected")
            && self.outcome.ends_by_saying(attempt, "were server errors")
    }

    /// Returns true if no version was blamed, and the cluster really was too busy for most of an hour.
    fn is_rightly_withdrawn(&self, attempt: &Attempt) -> bool {
        let is_said = self.outcome.ends_by_saying(attempt, "was withdrawn");
        let is_crowded = |tick: &&Tick| {
            tick.is_overloaded
                || tick.demand >= CROWDED * tick.serving.len() as f64 * self.shift.full_at
        };
        let crowded = self
            .outcome
            .between(attempt.from_second, attempt.until_second)
            .iter()
            .filter(is_crowded);
        is_said && crowded.count() as u64 * TICK_S >= LONGEST_WAIT_S * 3 / 4
    }

    fn check_departure(&self, before: &Tick, after: &Tick) -> Option<String> {
        // A droplet that fails its check under load has not been taken out, and will return.
        let failed = after.resting.intersection(&before.serving).count();
        if after.serving.len() + failed >= before.serving.len() || self.is_detach(before, after) {
            return None;
        }
        let remaining = after.serving.len() + after.resting.len();
        let share = self.known_demand(after.second).min(before.demand) / remaining as f64;

        let mut limit = OVERLOADED_SHARE;
        if let Some(release) = self.release_at(after.second) {
            if self.is_exception(release, before, after) {
                return None;
            }
            limit = TOO_TIGHT_FOR_RELEASE;
        }
        (share >= limit).then(|| {
            let minute = after.second / 60;
            format!("in minute {minute}, {remaining} droplets are left at {:.0}%", share * 100.0)
        })
    }

    /// A person has decided that, whatever the load.
    fn is_detach(&self, before: &Tick, after: &Tick) -> bool {
        let is_update = self.release_at(after.second).is_some_and(|it| it.task == Task::Update);
        is_update && after.is_base_out && !before.is_base_out
    }

    fn release_at(&self, second: u64) -> Option<&Attempt> {
        self.outcome.attempts.iter().find(|attempt| {
            !matches!(
                attempt.task,
                Task::RebootAll
                    | Task::RollingPatch
                    | Task::Replace
                    | Task::ReplaceTwice(_)
                    | Task::Rush
            ) && (attempt.from_second..=attempt.until_second).contains(&second)
        })
    }

    fn is_exception(&self, release: &Attempt, before: &Tick, after: &Tick) -> bool {
        let is_rollback = release.task == Task::Rollback || after.is_rolled_back;
        let is_swap_of_extra = before.counted() > self.shift.max;
        if is_rollback || is_swap_of_extra {
            return true;
        }

        let at_start = self.outcome.between(
            release.from_second.saturating_sub(self.oldest_sample_s() + STEP_S),
            release.from_second + STEP_S,
        );
        let was_busy = at_start.iter().any(Tick::is_busy);
        let has_waited = after.second - release.from_second >= LONGEST_WAIT_S;
        let recent =
            self.outcome.between(after.second.saturating_sub(self.oldest_sample_s()), after.second);
        let is_one_at_a_time = recent.iter().all(|it| it.serving.len() <= after.serving.len() + 1);
        (was_busy || has_waited) && is_one_at_a_time
    }

    /// Returns the least work that the newest sample can have shown. Full droplets show no more
    /// than their capacity.
    fn known_demand(&self, second: u64) -> f64 {
        let oldest_s = self.oldest_sample_s() + self.shift.lag.as_secs() * LATE_RESPONSES;
        let ends = second.saturating_sub(oldest_s)..=second.saturating_sub(YOUNGEST_SAMPLE_S);
        let capacity = |tick: &Tick| tick.serving.len() as f64 * self.shift.full_at;
        let sample = |end: u64| {
            let ticks = self.outcome.between(end.saturating_sub(STEP_S), end);
            let shown = ticks.iter().map(|tick| tick.demand.min(capacity(tick)));
            shown.sum::<f64>() / ticks.len() as f64
        };
        ends.filter(|end| end.is_multiple_of(STEP_S)).map(sample).fold(f64::INFINITY, f64::min)
    }

    /// Checks that nothing scales down during a series.
    fn check_room(&self, attempt: &Attempt) -> Option<String> {
        if !matches!(attempt.task, Task::RebootAll | Task::RollingPatch) {
            return None;
        }
        let from_second = attempt.from_second + REMOVAL_S + self.shift.lag.as_secs() * 10;
        let ticks = self.outcome.between(from_second, attempt.until_second);
        let removal = ticks.windows(2).find(|pair| pair[1].droplets < pair[0].droplets)?;
        Some(format!("in minute {}, a droplet is removed during a series", removal[1].second / 60))
    }

    /// Checks that the service ends an overload within 25 minutes, unless it is at the maximum.
    fn check_lasting_overload(&self) -> Option<String> {
        if !self.shift.has_service {
            return None;
        }
        let minutes = self.outcome.ticks.last()?.second / 60;
        let overloaded: Vec<bool> =
            (0..minutes).map(|it| self.is_avoidably_overloaded(it)).collect();
        let period = overload::find_lasting(&overloaded)?;
        Some(format!("an overload lasts from minute {} to {}", period.start, period.end))
    }

    /// Checks that no removal of autoscaling causes the same trouble twice.
    fn check_repetition(&self) -> Option<String> {
        let seconds = self.outcome.removal_seconds.iter().copied();
        let harmful: Vec<u64> = seconds.filter(|second| self.causes_overload(*second)).collect();
        // Of several removals in a row, each can be followed by the same overload.
        let pair = harmful.windows(2).find(|pair| pair[1] - pair[0] > BLAME_S)?;
        Some(format!("the removals in minutes {} and {} overload", pair[0] / 60, pair[1] / 60))
    }

    fn causes_overload(&self, removal_second: u64) -> bool {
        let before = self
            .outcome
            .between(removal_second.saturating_sub(self.oldest_sample_s()), removal_second);
        let after = self.outcome.between(removal_second, removal_second + BLAME_S);
        let least_rate = before.windows(2).map(request_rate).fold(f64::INFINITY, f64::min);
        let Some(onset) = after.iter().position(|tick| tick.is_overloaded) else { return false };

        let is_steady =
            after[..=onset].windows(2).all(|it| request_rate(it) <= least_rate * STEADY);
        let was_calm = !before.iter().any(|tick| tick.is_overloaded);
        is_steady && was_calm && !self.is_detach_to_blame(&after[..=onset])
    }

    /// Returns true if the overload at the last of these ticks follows a `detach`, without which the
    /// droplets would have coped.
    fn is_detach_to_blame(&self, ticks: &[Tick]) -> bool {
        let detach = ticks.windows(2).find(|pair| self.is_detach(&pair[0], &pair[1]));
        let (Some([before_detach, _]), Some(onset)) = (detach, ticks.last()) else { return false };
        let droplets_with_base = onset.serving.len() + onset.resting.len() + 1;
        before_detach.demand < droplets_with_base as f64 * self.shift.full_at
    }

    fn is_avoidably_overloaded(&self, minute: u64) -> bool {
        let ticks = self.outcome.between(minute * 60, (minute + 1) * 60);
        let [first, .., last] = ticks else {
            return false;
        };
        let failed = last.failed_requests - first.failed_requests;
        failed > (last.requests - first.requests) * FAILING_SHARE
            && ticks.iter().any(|tick| tick.is_overloaded)
            && last.counted() < self.shift.max
    }
}

fn request_rate(pair: &[Tick]) -> f64 {
    (pair[1].requests - pair[0].requests) / TICK_S as f64
}

#[test]
fn a_detach_only_excuses_a_removal_that_left_enough_droplets() {
    // A removal and a `detach` take four droplets to two.
    let is_removal_blamed = |demand: f64| {
        let tick = |second: u64| Tick {
            second,
            droplets: 4,
            serving: if second < 60 { (0..4).collect() } else { (0..2).collect() },
            demand,
            requests: second as f64,
            is_overloaded: second >= 60,
            is_base_out: second >= 60,
            ..Tick::default()
        };
        let update = Attempt { task: Task::Update, from_second: 0, until_second: 90, result: None };
        let ticks = (0..10).map(|index| tick(index * TICK_S)).collect();
        let outcome = Outcome { ticks, attempts: vec![update], ..Outcome::default() };
        Checker { shift: &Shift::new(4, 50.0, 4, Task::Update), outcome: &outcome }
            .causes_overload(30)
    };
    assert!(!is_removal_blamed(2.5));
    assert!(is_removal_blamed(3.5));
}
