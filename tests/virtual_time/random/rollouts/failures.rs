//! While clearly more requests fail than before, a release and a replacement give up no old droplet,
//! and report no success. The law is checked against what the visitors saw, once their errors could
//! be read for five minutes. Rollbacks are exempt.

use super::checker::{LATE_RESPONSES, STEP_S, YOUNGEST_SAMPLE_S};
use super::run::{Attempt, Outcome, TICK_S, Tick};
use super::shift::{Shift, Task};

const READABLE_S: u64 = 300;

/// How much larger the share of the failed requests has to be.
const CLEARLY_MORE: f64 = 0.03;

/// The samples of this time before a task show how many requests failed before it.
const BEFORE_S: u64 = 3 * STEP_S;

/// Returns the first breach of the law during an attempt.
pub fn check(attempt: &Attempt, shift: &Shift, outcome: &Outcome) -> Option<String> {
    let Attempt { task, from_second, until_second, .. } = *attempt;
    if matches!(task, Task::Rollback | Task::RebootAll | Task::RollingPatch | Task::Rush) {
        return None;
    }
    let is_release = !matches!(task, Task::Replace | Task::ReplaceTwice(_));

    let ticks = outcome.between(from_second, until_second);
    let old = &ticks.first()?.members;
    let first_new = ticks.iter().position(|tick| !tick.members.is_subset(old))?;
    let before =
        failed_shares(outcome, from_second.saturating_sub(BEFORE_S), ticks[first_new].second)
            .fold(0.0, f64::max);
    let are_failing = |second| have_failed_for_long(second, before, shift, outcome);

    for pair in ticks[first_new..].windows(2) {
        let has_old_one_left =
            pair[0].members.difference(&pair[1].members).any(|id| old.contains(id));
        let is_rollback = is_release && pair[1].is_rolled_back;
        if has_old_one_left && !is_rollback && are_failing(pair[1].second) {
            let minute = pair[1].second / 60;
            return Some(format!(
                "{task:?} gives up an old droplet in minute {minute}, while requests fail"
            ));
        }
    }
    if attempt.result == Some(Ok(())) && are_failing(until_second) {
        return Some(format!(
            "{task:?} succeeds in minute {}, while requests fail",
            until_second / 60
        ));
    }
    None
}

/// Returns true if clearly more requests fail now, and did in each sample that was the newest one in
/// the last minutes.
fn have_failed_for_long(second: u64, share_before: f64, shift: &Shift, outcome: &Outcome) -> bool {
    let lag_s = YOUNGEST_SAMPLE_S
        + u64::from(shift.reports.longest_extra_lag_s())
        + shift.lag.as_secs() * LATE_RESPONSES;
    let Some(oldest_end) = second.checked_sub(READABLE_S + lag_s + STEP_S) else { return false };
    let now = failed_share(outcome.between(second - 2 * TICK_S, second - TICK_S));
    failed_shares(outcome, oldest_end, second - YOUNGEST_SAMPLE_S)
        .chain([now])
        .all(|share| share > share_before + CLEARLY_MORE)
}

/// Returns the share of the failed requests in each sample that ends after the first second, and by
/// the second one.
fn failed_shares(
    outcome: &Outcome,
    after_second: u64,
    until_second: u64,
) -> impl Iterator<Item = f64> {
    (after_second / STEP_S + 1..=until_second / STEP_S)
        .map(|step| failed_share(outcome.between((step - 1) * STEP_S, step * STEP_S)))
}

fn failed_share(ticks: &[Tick]) -> f64 {
    let (first, last) = (&ticks[0], &ticks[ticks.len() - 1]);
    (last.failed_requests - first.failed_requests) / (last.requests - first.requests)
}

#[test]
fn an_old_droplet_may_only_leave_before_the_errors_can_be_read() {
    // A new droplet joins in minute 4, and a fifth of the requests fail from minute 10 on.
    let breach = |leaves_in_minute: u64, is_rolled_back: bool| {
        let tick = |second: u64| Tick {
            second,
            members: match second / 60 {
                ..4 => [1, 2].into(),
                minute if minute < leaves_in_minute => [1, 2, 3].into(),
                _ => [1, 3].into(),
            },
            requests: second as f64,
            failed_requests: second.saturating_sub(600) as f64 / 5.0,
            is_rolled_back,
            ..Tick::default()
        };
        let ticks = (0..180).map(|index| tick(index * TICK_S)).collect();
        let attempt =
            Attempt { task: Task::Release, from_second: 0, until_second: 1790, result: None };
        let outcome = Outcome { ticks, ..Outcome::default() };
        check(&attempt, &Shift::new(2, 50.0, 4, Task::Release), &outcome)
    };
    assert_eq!(breach(17, false), None);
    assert!(breach(18, false).is_some());
    assert_eq!(breach(18, true), None);
}
