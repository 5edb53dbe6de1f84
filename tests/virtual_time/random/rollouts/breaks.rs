//! Versions whose errors could be taken for something else: an overload, the site's usual errors, or
//! chance. None of that lets a release pass.

use std::time::Duration;

use dropscale::worker::ReleaseError;

use super::releases::passes;
use super::run::{Outcome, run};
use super::shift::{HANGING, LateFlaw, Ramp, Shift, Surge, Task};
use crate::random::traffic::day::Kind;
use crate::support::sample::sample;

/// With slow pages, the samples count whole requests, which come and fail by chance.
pub const BY_CHANCE: &str = "kind = 'slow_pages'\nshare = 0.01\ntime = '1s'";

fn is_released(outcome: &Outcome) -> bool {
    outcome.attempts[0].result == Some(Ok(()))
}

#[track_caller]
fn assert_rolled_back_soon(outcome: &Outcome) {
    let attempt = &outcome.attempts[0];
    assert_eq!(attempt.result, Some(Err(ReleaseError::NotInUse)), "{outcome}");
    assert!(attempt.until_second - outcome.broken_second.unwrap() < 25 * 60, "{outcome}");
}

#[test]
fn a_version_that_hangs_in_its_second_batch_is_rolled_back_although_the_traffic_has_risen() {
    for retries in sample(3, 1..=3) {
        let mut shift = Shift::new(5, 50.0, 9, Task::BreakingRelease);
        shift.late_flaw = Some(LateFlaw { trouble: HANGING, after_s: 0 });
        shift.ramps.push(Ramp { at_minute: 5, minutes: 0, add: shift.rate() * 0.3 });
        shift.troubles.push(Kind::Retries(retries).settings());
        assert_rolled_back_soon(&passes(&shift));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_version_is_judged_while_old_droplets_wait_for_less_load() {
    let mut shift = Shift::new(5, 50.0, 8, Task::BreakingRelease);
    shift.surge = Some(Surge { successors: 3, cpu_percent: 85.0, minutes: 300 });
    let trouble = "kind = 'database'\nfailing = 1.0\nwork = 0.3";
    shift.late_flaw = Some(LateFlaw { trouble, after_s: 18 * 60 });

    let outcome = passes(&shift);
    assert!(outcome.has_said_by(outcome.broken_second.unwrap(), "before taking out"), "{outcome}");
    assert_rolled_back_soon(&outcome);
}

/// The base droplet is updated in minute 10, and `deploy` takes its snapshot five minutes later.
fn update_of_serving_base(droplets: usize, errors_of: [&str; 2]) -> Shift {
    let flaw = "kind = 'database'\nfailing = 0.15\nwork = 1.0";
    Shift {
        delay: Duration::from_secs(750),
        troubles: errors_of.map(|subject| format!("{flaw}\n{subject}")).into(),
        ..Shift::new(droplets, 30.0, droplets + 2, Task::ReleaseOfBase)
    }
}

#[test]
fn the_errors_of_an_updated_base_droplet_are_no_baseline_for_its_snapshot() {
    for droplets in sample(2, [1, 2]) {
        let errors_of = ["droplet = 'web-base'\nfrom = '10m'", "snapshot = 'v900'"];
        let outcome = run(&update_of_serving_base(droplets, errors_of));
        assert!(!is_released(&outcome) && outcome.says("0.0% before"), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_trial_clone_does_not_hide_the_errors_of_an_updated_base_droplet() {
    // The service tries a clone of the old version before the release starts.
    for minutes in [8, 9, 10] {
        let broken_base = format!("droplet = 'web-base'\nfrom = '{minutes}m'");
        let mut shift = update_of_serving_base(1, [&broken_base, "snapshot = 'v1050'"]);
        shift.delay = Duration::from_mins(15);
        shift.has_service = true;
        let outcome = run(&shift);
        assert!(!is_released(&outcome) && outcome.says("was rejected"), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rejected_update_of_the_base_droplet_is_rejected_again() {
    let mut shift = update_of_serving_base(1, ["from = '10m'"; 2]);
    shift.troubles.pop();
    shift.tasks.push(Task::ReleaseOfBase);
    let outcome = run(&shift);
    assert!(outcome.attempts.iter().all(|attempt| attempt.result != Some(Ok(()))), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_incident_on_all_droplets_is_the_baseline_for_a_new_snapshot() {
    // The canary adds no errors to those of three droplets, and the other incident is an old one.
    for (droplets, start) in sample(2, [(3, "from = '10m'"), (1, "")]) {
        let outcome = run(&update_of_serving_base(droplets, [start; 2]));
        assert!(is_released(&outcome), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_quiet_site_rejects_most_versions_that_fail_a_fifth_of_their_requests() {
    let count_releases = |failing: f64| {
        let day = |seed| {
            let flaw = format!("kind = 'database'\nfailing = {failing:?}\nwork = 1.0");
            let troubles = vec![BY_CHANCE.to_owned(), format!("snapshot = 'v150'\n{flaw}")];
            // A request every three seconds.
            run(&Shift { seed, troubles, ..Shift::new(2, 2.15, 4, Task::Release) })
        };
        (1..=12).map(day).filter(is_released).count()
    };
    assert_eq!(count_releases(0.0), 12);
    assert!(count_releases(0.2) <= 4);
}
