//! Reboots and replacements beside droplets that are busier than the mean shows.

use super::run::{Outcome, run};
use super::shift::{Shift, Task};
use crate::support::sample::sample;

fn beside(trouble: &str, shift: Shift) -> Outcome {
    run(&Shift { troubles: vec![format!("droplet = 'web-base'\n{trouble}")], ..shift })
}

fn has_succeeded(outcome: &Outcome) -> bool {
    outcome.attempts[0].result == Some(Ok(()))
}

#[test]
fn a_series_stops_before_it_overloads_a_droplet_with_a_job() {
    let outcome = beside("kind = 'job'\ncpu = 0.45", Shift::new(3, 42.0, 3, Task::RebootAll));
    assert!(outcome.says("the busiest of 2 droplets would be overloaded"), "{outcome}");
    assert!(outcome.failed_requests() < 1.0, "{outcome}");
}

#[test]
fn a_backup_on_one_droplet_hides_no_job_on_another() {
    let troubles = vec![
        "droplet = 'web-base'\nkind = 'job'\ncpu = 0.45".to_owned(),
        "droplet = 'web001'\nkind = 'backup'".to_owned(),
    ];
    let outcome = run(&Shift { troubles, ..Shift::new(4, 46.0, 4, Task::RebootAll) });
    assert!(outcome.says("the busiest of 3 droplets would be overloaded"), "{outcome}");
}

#[test]
fn a_series_stops_beside_a_droplet_whose_requests_fail_already() {
    let outcome = beside("kind = 'job'\ncpu = 0.8", Shift::new(3, 42.0, 3, Task::RebootAll));
    assert!(!has_succeeded(&outcome) && outcome.counts() == [3], "{outcome}");
}

#[test]
fn a_job_that_leaves_room_and_a_backup_stop_no_series() {
    let cases = [("kind = 'job'\ncpu = 0.45", 25.0), ("kind = 'backup'", 55.0)];
    for (trouble, cpu_percent) in sample(2, cases) {
        let outcome = beside(trouble, Shift::new(3, cpu_percent, 3, Task::RebootAll));
        assert!(has_succeeded(&outcome) && outcome.failed_requests() < 1.0, "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_steady_job_does_not_slow_a_release_down() {
    let outcome = beside("kind = 'job'\ncpu = 0.45", Shift::new(3, 48.0, 6, Task::Release));
    assert!(has_succeeded(&outcome) && !outcome.says("Waiting for less load"), "{outcome}");
}

#[test]
fn full_processors_keep_the_clone_that_was_to_be_replaced() {
    for (cpu_percent, counts) in sample(2, [(112.0, &[3, 4][..]), (92.0, &[3, 4, 3])]) {
        for seed in 1..4 {
            let outcome = run(&Shift { seed, ..Shift::new(3, cpu_percent, 5, Task::Replace) });
            assert_eq!(outcome.counts(), counts, "{outcome}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn just_after_a_departure_a_replacement_only_makes_room_if_the_others_cope() {
    let tasks = vec![Task::Update, Task::Replace];
    for seed in [4, 7] {
        for (cpu_percent, fewest) in [(69.5, 5), (60.0, 4)] {
            let shift = Shift::new(6, cpu_percent, 6, Task::Replace);
            let outcome = run(&Shift { seed, tasks: tasks.clone(), ..shift });
            assert_eq!(outcome.counts().into_iter().min(), Some(fewest), "{outcome}");
            assert!(outcome.failed_requests() < 1.0, "{outcome}");
        }
    }
}

#[test]
fn two_replacements_of_one_clone_add_one() {
    let cases = [(0, 0), (1, 0), (40, 0), (100, 0), (0, 20), (3, 20)];
    for (seconds, lag_s) in sample(6, cases) {
        let shift = Shift::new(3, 40.0, 6, Task::ReplaceTwice(seconds));
        let outcome = run(&Shift { lag: std::time::Duration::from_secs(lag_s), ..shift });
        assert!(has_succeeded(&outcome), "{outcome}");
        assert_eq!(outcome.counts(), [3, 4, 3], "{outcome}");
    }
}
