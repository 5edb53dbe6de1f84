//! Releases while the cluster is busy.

use super::checker::check;
use super::run::{Outcome, run};
use super::shift::{Ramp, Shift, Surge, Task};
use crate::support::sample::sample;

const WAITING: &str = "Waiting for less load before taking out";

#[track_caller]
pub fn passes(shift: &Shift) -> Outcome {
    let outcome = run(shift);
    assert_eq!(check(shift, &outcome), [""; 0], "{outcome}");
    outcome
}

/// Five droplets, whose traffic takes all eight to 85% as soon as the first batch serves.
fn surging(max: usize, minutes: u32) -> Shift {
    let surge = Surge { successors: 3, cpu_percent: 85.0, minutes };
    Shift { surge: Some(surge), ..Shift::new(5, 50.0, max, Task::Release) }
}

pub fn minutes(outcome: &Outcome) -> u64 {
    let attempt = outcome.attempts.last().unwrap();
    (attempt.until_second - attempt.from_second) / 60
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn old_droplets_stay_while_the_load_needs_them() {
    for rule in ["target.cpu = 60", "target.requests = 60"] {
        for has_service in [false, true] {
            let outcome = passes(&Shift { rule, has_service, ..surging(8, 30) });
            assert!(outcome.failed_requests() < 1.0, "{outcome}");
            assert!(outcome.says(WAITING) && outcome.says("on 7 droplets"), "{outcome}");
            assert!(!outcome.says("again with --extra") && minutes(&outcome) < 60, "{outcome}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_large_cluster_that_was_calm_notices_the_surge() {
    let outcome = passes(&Shift { droplets: 12, max: 15, ..surging(8, 20) });
    assert!(outcome.failed_requests() < 1.0 && outcome.says(WAITING), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_waiting_release_lets_the_cluster_scale_up() {
    let outcome = passes(&Shift { has_service: true, ..surging(14, 300) });
    assert!(outcome.failed_requests() < 1.0 && minutes(&outcome) < 40, "{outcome}");
    assert!(outcome.counts().last() >= Some(&11), "{outcome}");
}

/// Three droplets, and a rush that starts when the base droplet's successor is created.
fn rush_before_retirement(rule: &'static str, max: usize, add: f64) -> Shift {
    let mut shift = Shift::new(3, 50.0, max, Task::Release);
    shift.ramps.push(Ramp { at_minute: 24, minutes: 0, add });
    Shift { rule, has_service: true, retires_base: true, ..shift }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_overload_withdraws_no_version_that_has_replaced_every_clone() {
    let outcome = run(&rush_before_retirement("target.cpu = 60", 4, 400.0));
    let end = outcome.ticks.last().unwrap();
    assert_eq!(outcome.attempts[0].result, Some(Ok(())), "{outcome}");
    assert!(end.is_base_retired && end.members.len() == 4, "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_base_droplet_stays_in_a_rush_if_the_spending_limit_allows_no_further_clone() {
    let rule = "target.cpu = 60\nmax_monthly_cost = 48";
    let outcome = passes(&rush_before_retirement(rule, 8, 200.0));
    assert_eq!(outcome.counts().last(), Some(&4), "{outcome}");
    assert!(!outcome.ticks.last().unwrap().is_base_out, "{outcome}");

    let calm = passes(&rush_before_retirement(rule, 8, 0.0));
    assert!(calm.ticks.last().unwrap().is_base_retired, "{calm}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn only_as_many_leave_as_the_rest_can_spare() {
    let mut shift = surging(8, 30);
    shift.surge.as_mut().unwrap().cpu_percent = 73.0;
    let outcome = passes(&shift);
    assert!(outcome.says(WAITING) && outcome.says("on 6 droplets"), "{outcome}");
    assert!(outcome.counts().windows(2).any(|pair| pair == [8, 7]), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn after_an_hour_a_release_keeps_the_droplets_and_swaps_one_at_a_time() {
    for (max, fewest) in [(8, 7), (9, 8)] {
        let outcome = passes(&surging(max, 600));
        assert!(outcome.says("stay as additional clones"), "{outcome}");
        assert_eq!(outcome.says("run `dropscale up`"), max > 8, "{outcome}");
        assert!(outcome.counts()[4..].iter().all(|count| *count >= fewest), "{outcome}");
        assert!((75..120).contains(&minutes(&outcome)), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_of_an_overload_do_not_reject_an_accepted_version() {
    let mut shift = surging(8, 600);
    shift.surge.as_mut().unwrap().cpu_percent = 97.0;
    let outcome = passes(&shift);
    assert!(outcome.failed_requests() > 1000.0, "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_cluster_that_was_busy_before_is_swapped_without_a_wait() {
    for cpu_percent in sample(2, [93.0, 99.0]) {
        let outcome = passes(&Shift::new(4, cpu_percent, 8, Task::Release));
        assert_eq!(outcome.counts(), [4, 5, 4, 5, 4, 5, 4], "{outcome}");
        assert!(outcome.says("one droplet at a time") && !outcome.says(WAITING), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn steady_traffic_never_slows_a_release_down() {
    let calm = passes(&Shift::new(7, 20.0, 12, Task::Release));
    for cpu_percent in [60.0, 85.0, 88.0] {
        let outcome = passes(&Shift::new(7, cpu_percent, 12, Task::Release));
        assert_eq!(minutes(&outcome), minutes(&calm), "{outcome}");
        assert!(!outcome.says(WAITING), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_swap_of_extra_and_a_rollback_never_wait() {
    let surge = Some(Surge { successors: 1, cpu_percent: 88.0, minutes: 600 });
    let extra = Shift { surge, ..Shift::new(4, 50.0, 4, Task::ReleaseWithExtra) };
    let rejected = Shift { surge, ..Shift::new(4, 50.0, 8, Task::BadRelease) };
    for shift in sample(2, [extra, rejected]) {
        let outcome = passes(&shift);
        assert!(!outcome.says(WAITING) && outcome.counts().last() == Some(&4), "{outcome}");
    }
}
