//! A release judges the version, and not the load.

use dropscale::worker::ReleaseError;

use super::releases::{minutes, passes};
use super::run::{Outcome, run};
use super::shift::{HANGING, Ramp, Shift, Surge, Task};
use crate::random::traffic::day::{Kind, Workers};
use crate::support::sample::sample;

const TOO_BUSY: &str = "too busy for a comparison";

/// The snapshot of a shift's first release, which is named after the second in which it starts.
const FIRST_VERSION: &str = "v150";

/// Two droplets at 45%, whose traffic takes all three to this CPU usage once the canary serves.
fn surging(task: Task, cpu_percent: f64, minutes: u32) -> Shift {
    let surge = Surge { successors: 1, cpu_percent, minutes };
    Shift { surge: Some(surge), ..Shift::new(2, 45.0, 4, task) }
}

fn is_rejected(outcome: &Outcome) -> bool {
    outcome.attempts[0].result == Some(Err(ReleaseError::NotInUse))
}

#[test]
fn a_detached_base_droplet_makes_no_version_slow() {
    for (droplets, cpu_percent) in sample(3, [(2, 41.0), (3, 55.0), (5, 66.0)]) {
        let rule = "target.cpu = 60\ntiming.drain = '5m'";
        let outcome = passes(&Shift { rule, ..Shift::new(droplets, cpu_percent, 8, Task::Update) });
        assert!(outcome.says("works: about") && !outcome.says("longer"), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_release_does_not_wait_for_room_beside_its_idle_base_droplet() {
    let mut shift = Shift::new(2, 42.0, 4, Task::Update);
    shift.ramps.push(Ramp { at_minute: 7, minutes: 0, add: shift.rate() * 0.15 });
    let outcome = passes(&shift);
    assert!(minutes(&outcome) < 15 && outcome.counts() == [2, 1, 2, 3, 2], "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_trial_waits_for_the_end_of_an_overload() {
    // With 150%, as many requests fail as the canary gets.
    for cpu_percent in [92.0, 120.0, 150.0] {
        let outcome = passes(&surging(Task::Release, cpu_percent, 30));
        assert!(outcome.says("before judging the version"), "{outcome}");
        assert!(outcome.says("works: about") && !outcome.says("differs: Response"), "{outcome}");
        assert_eq!(outcome.says("were server errors"), cpu_percent > 100.0, "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_remark_blames_a_version_for_the_slowness_of_more_traffic() {
    let outcome = passes(&surging(Task::Release, 75.0, 30));
    assert!(!outcome.says("The new version differs"), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn after_an_hour_of_overload_a_release_is_withdrawn_without_blame() {
    let outcome = passes(&surging(Task::Release, 120.0, 600));
    assert!(outcome.says("was withdrawn") && outcome.says(TOO_BUSY), "{outcome}");
    assert!(!outcome.says("reject") && !outcome.says("not checked"), "{outcome}");
    assert_eq!(outcome.counts(), [2, 3, 4, 3], "{outcome}");
    assert!((60..90).contains(&minutes(&outcome)), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn without_room_a_withdrawn_canary_leaves_first_and_the_release_can_be_repeated() {
    let tasks = vec![Task::Release; 2];
    let outcome = passes(&Shift { max: 3, tasks, ..surging(Task::Release, 180.0, 66) });
    assert!(
        outcome.says("was withdrawn") && outcome.attempts[1].result == Some(Ok(())),
        "{outcome}"
    );
    assert!(outcome.ticks.iter().all(|tick| tick.droplets <= 3), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_canary_that_carries_a_rush_at_the_maximum_stays_until_there_is_room() {
    let outcome = passes(&Shift { max: 3, ..surging(Task::Release, 120.0, 600) });
    assert!(outcome.says("canary helps") && outcome.says("again with --extra"), "{outcome}");
    assert!(outcome.says("was withdrawn") && outcome.counts() == [2, 3, 4, 3], "{outcome}");

    let outcome = passes(&Shift { max: 3, ..surging(Task::Release, 120.0, 66) });
    assert!(outcome.says("canary helps") && outcome.says("works: about"), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rush_at_the_maximum_keeps_no_broken_canary() {
    for task in [Task::BadRelease, Task::HangingRelease] {
        let outcome = passes(&Shift { max: 3, ..surging(task, 120.0, 600) });
        assert!(is_rejected(&outcome) && !outcome.says("canary helps"), "{outcome}");
    }
}

/// The traffic rises by this share as the canary starts, and clients retry.
fn rising(droplets: usize, share: f64, task: Task) -> Shift {
    let mut shift = Shift::new(droplets, 50.0, droplets + 3, task);
    shift.ramps.push(Ramp { at_minute: 5, minutes: 0, add: shift.rate() * share });
    shift.troubles.push(Kind::Retries(2).settings());
    shift
}

#[test]
fn a_version_that_hangs_is_rejected_while_the_traffic_rises() {
    for (droplets, share) in sample(2, [(5, 0.5), (10, 0.25)]) {
        let outcome = passes(&rising(droplets, share, Task::HangingRelease));
        assert!(outcome.says("was rejected") && minutes(&outcome) < 14, "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_version_that_hangs_does_not_hide_in_a_real_overload() {
    let outcome = passes(&rising(3, 2.5, Task::HangingRelease));
    assert!(outcome.says("was withdrawn"), "{outcome}");
}

/// Slow errors, more requests and an old clone that fails its check look like droplets that fail in
/// turns. The version starts to hang during its canary, or during the next batch.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_old_clone_that_fails_its_check_hides_no_version_that_hangs() {
    let cases = [(13, Kind::Flapping), (13, Kind::Crash), (10, Kind::Flapping), (10, Kind::Crash)];
    for (minute, trouble) in sample(4, cases) {
        let since = format!("from = '{minute}m'");
        let mut shift = Shift::new(5, 50.0, 9, Task::Release);
        shift.ramps.push(Ramp { at_minute: 5, minutes: 0, add: shift.rate() * 0.3 });
        shift.troubles.push(format!("{HANGING}\nsnapshot = '{FIRST_VERSION}'\n{since}"));
        shift.troubles.push(format!("{}\ndroplet = 'web004'\n{since}", trouble.settings()));

        let outcome = run(&shift);
        assert!(is_rejected(&outcome) && outcome.says("was rejected"), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_version_that_fills_all_droplets_at_steady_traffic_is_rejected() {
    let outcome = passes(&Shift::new(5, 45.0, 8, Task::CostlyRelease));
    assert!(outcome.says("was rejected") && minutes(&outcome) < 14, "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_fix_is_released_while_the_old_version_hangs_or_fills_its_droplets() {
    let cases = [HANGING, "kind = 'slow'\nfactor = 4.0"];
    for flaw in sample(2, cases) {
        let mut shift = Shift::new(4, 35.0, 8, Task::Release);
        shift.troubles.push(format!("snapshot = 'web-snapshot'\n{flaw}"));
        let outcome = run(&shift);
        assert!(outcome.attempts[0].result == Some(Ok(())), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_hour_of_overload_fails_a_strict_release() {
    let outcome = run(&Shift { is_strict: true, ..surging(Task::Release, 120.0, 600) });
    assert!(is_rejected(&outcome) && outcome.says(TOO_BUSY), "{outcome}");
}

#[test]
fn a_broken_version_is_rejected_while_the_traffic_rises() {
    for cpu_percent in sample(3, [60.0, 80.0, 90.0]) {
        let outcome = passes(&surging(Task::BadRelease, cpu_percent, 600));
        assert!(is_rejected(&outcome) && minutes(&outcome) < 14, "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_broken_version_is_rejected_once_the_overload_has_ended() {
    let outcome = passes(&surging(Task::BadRelease, 130.0, 30));
    assert!(is_rejected(&outcome), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_errors_of_an_earlier_overload_hide_no_broken_version() {
    // With work for eight droplets, a broken eighth one leaves the errors as they were.
    let outcome = passes(&Shift::new(7, 114.0, 9, Task::BadRelease));
    assert!(!outcome.says("works:"), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_good_version_passes_at_once_if_it_relieves_an_earlier_overload() {
    for cpu_percent in sample(2, [114.0, 160.0]) {
        let outcome = passes(&Shift::new(3, cpu_percent, 9, Task::Release));
        assert!(outcome.says("works:") && !outcome.says("before judging"), "{outcome}");
    }
}

#[test]
fn errors_that_began_before_an_overload_still_count() {
    let mut shift = Shift::new(2, 45.0, 4, Task::BadRelease);
    shift.ramps.push(Ramp { at_minute: 9, minutes: 0, add: shift.rate() * 4.0 });
    let outcome = passes(&shift);
    assert!(is_rejected(&outcome) && minutes(&outcome) < 14, "{outcome}");
}

#[test]
fn a_version_that_fills_its_own_droplet_is_rejected_while_the_traffic_rises() {
    for add in sample(3, [0.0, 0.5, 1.4]) {
        let mut shift = Shift::new(2, 45.0, 4, Task::Release);
        shift.troubles.push("kind = 'slow'\nfactor = 4.0\ndroplet = 'web002'".to_owned());
        shift.ramps.push(Ramp { at_minute: 5, minutes: 0, add: shift.rate() * add });
        let outcome = run(&shift);
        assert!(is_rejected(&outcome) && minutes(&outcome) < 16, "{outcome}");
    }
}

/// Four droplets whose workers are full at 70% CPU, and whose checks wait in the same queue.
fn with_queued_checks(task: Task, successors: usize) -> Shift {
    let surge = Surge { successors, cpu_percent: 90.0, minutes: 20 };
    Shift {
        surge: Some(surge),
        troubles: vec![
            Kind::Workers(Workers::full_at(0.7)).settings(),
            Kind::QueuedCheck.settings(),
        ],
        full_at: 0.7,
        ..Shift::new(4, 40.0, 6, task)
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn checks_that_fail_in_an_overload_reject_no_version() {
    for successors in [1, 2] {
        let outcome = passes(&with_queued_checks(Task::Release, successors));
        assert!(outcome.says("runs on all clones"), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn old_droplets_stay_while_the_workers_are_full() {
    let mut shift = with_queued_checks(Task::Release, 2);
    shift.troubles = vec![Kind::Workers(Workers::full_at(0.4)).settings()];
    shift.surge = Some(Surge { successors: 2, cpu_percent: 50.0, minutes: 30 });
    let outcome = passes(&Shift { full_at: 0.4, cpu_percent: 25.0, ..shift });
    assert!(outcome.says("Waiting for less load"), "{outcome}");

    let overloaded = outcome.ticks.iter().filter(|tick| tick.is_overloaded);
    assert_eq!(overloaded.map(|tick| tick.serving.len()).min(), Some(6), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn checks_that_fail_in_an_overload_hide_no_broken_version() {
    for seed in sample(4, 1..=4) {
        let outcome = run(&Shift { seed, ..with_queued_checks(Task::BadRelease, 1) });
        assert!(is_rejected(&outcome), "{outcome}");
    }
}

/// Retries raise the requests as an overload would, but none of them succeeds.
#[test]
fn a_canary_that_takes_all_droplets_down_is_rejected_with_the_second_sample() {
    let crash = format!("{}\nfrom = '7m'", Kind::Crash.settings());
    let mut shift = with_queued_checks(Task::Release, 99);
    shift.troubles.extend([crash, Kind::Retries(3).settings()]);
    let outcome = run(&shift);
    assert!(outcome.has_said_by(12 * 60, "is rejected"), "{outcome}");
}
