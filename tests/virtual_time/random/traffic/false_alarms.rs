//! Days on which listening to the visitors can do harm, mostly because requests fail for a reason
//! that more droplets do not end. The cluster has the settings of `init` and at most ten droplets.

use super::day::{Day, Kind, Rule, Trouble};
use super::run::{outcomes, run};

/// What the good day costs if only the CPU usage and the forecast decide.
const GOOD_DAY_DROPLET_HOURS: f64 = 119.0;

fn day(droplets: u32, cpu_percent: f64, minutes: u32) -> Day {
    Day { max: 10, ..Day::new(droplets, cpu_percent, minutes) }
}

fn stall(from: u32, until: u32) -> Trouble {
    Trouble::between(Kind::FailingDatabase(0.4), from, until)
}

/// Without the forecast, a full droplet seems to need more clones, so both rules are tried.
fn days_with_backup() -> [Day; 2] {
    let backup = Trouble::since(Kind::Backup, 3).on("web-base");
    [Rule::Forecast, Rule::Cpu].map(|rule| Day { rule, ..day(1, 40.0, 40) }.with(backup))
}

#[track_caller]
fn assert_has_at_most(droplets: usize, day: &Day) {
    for (driver, outcome) in outcomes(day) {
        let most = outcome.most_droplets();
        assert!(most <= droplets, "{driver:?}: {most} droplets\n{outcome}");
    }
}

/// Checks a trouble from minute 10 to 70, on three droplets.
#[track_caller]
fn assert_is_bounded_and_passes(troubles: &[Trouble]) {
    for max in [10, 50] {
        let day = Day { max, troubles: troubles.to_vec(), ..day(3, 70.0, 131) };
        for (driver, outcome) in outcomes(&day) {
            let most = outcome.most_droplets();
            assert!(most <= 4 * 3, "{driver:?}: {most} of {max} droplets\n{outcome}");
            // A calm day can rest at four, which is what the target needs without the forecast.
            let later = outcome.minutes[130].droplets;
            assert!(later <= 4, "{driver:?}: {later} droplets an hour later\n{outcome}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_good_day_costs_nothing_extra() {
    for (driver, outcome) in outcomes(&Day { max: 10, ..Day::good() }) {
        let hours = outcome.droplet_hours;
        let is_same = (hours / GOOD_DAY_DROPLET_HOURS - 1.0).abs() <= 0.02;
        assert!(is_same, "{driver:?}: {hours:.1} droplet-hours\n{outcome}");
        assert_eq!(outcome.failing_minutes(), 0, "{driver:?}\n{outcome}");
    }
}

/// A false limit would keep the droplets when the traffic falls again.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_stall_that_ends_just_after_an_addition_teaches_no_limit() {
    let morning = day(4, 70.0, 200).with_ramp(0, 80, 200.0).with_ramp(100, 10, -200.0);
    let usual = run(&morning).minutes[199].droplets;

    // Whenever the rule adds its first clones, one of these stalls ends right afterwards.
    for end in [36, 40, 44, 48] {
        for (driver, outcome) in outcomes(&morning.clone().with(stall(30, end))) {
            assert!(outcome.minutes[199].droplets <= usual + 1, "{driver:?}, {end}m\n{outcome}");
            assert!(!outcome.says("seems full"), "{end}m\n{outcome}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn recurring_stalls_cost_two_droplets_at_most() {
    let calm = day(4, 70.0, 8 * 60);
    let starts = (10..calm.minutes).step_by(30);
    let troubles = starts.map(|start| stall(start, start + 14)).collect();
    assert_has_at_most(run(&calm).most_droplets() + 2, &Day { troubles, ..calm });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn retries_during_a_stall_quadruple_the_droplets_at_most() {
    let stall = Trouble::between(Kind::FailingDatabase(0.9), 10, 70);
    assert_is_bounded_and_passes(&[stall, Trouble::always(Kind::Retries(5))]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn bots_on_a_failing_address_quadruple_the_droplets_at_most() {
    assert_is_bounded_and_passes(&[Trouble::between(Kind::Bots(3000.0), 10, 70)]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_backup_on_the_only_droplet_gets_one_clone_at_most() {
    for day in days_with_backup() {
        assert_has_at_most(2, &day);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn usual_errors_get_a_backup_no_second_clone() {
    for day in days_with_backup() {
        let day = Day { history_minutes: 12 * 60, ..day };
        assert_has_at_most(2, &day.with(Trouble::always(Kind::UsualErrors(0.02))));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn stray_errors_on_a_tiny_site_pile_up_no_clones() {
    let scans = [(10, 14), (30, 55), (70, 72), (90, 150)];
    let troubles = scans.map(|(from, until)| Trouble::between(Kind::Bots(0.4), from, until)).into();
    assert_has_at_most(2, &Day { rate: 0.3, troubles, ..day(1, 2.0, 180) });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_check_that_has_never_passed_piles_up_no_clones() {
    let new = Day { past_hours: 0, ..day(1, 30.0, 180) };
    assert_has_at_most(2, &new.with(Trouble::always(Kind::Crash)));
}

/// The application also exits on every clone of the first twenty minutes.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn later_clones_are_tried_after_every_application_has_exited() {
    let day = day(3, 60.0, 90)
        .with(Trouble::between(Kind::Crash, 2, 20))
        .with(Trouble::since(Kind::Exit, 20));
    for (driver, outcome) in outcomes(&day) {
        assert_eq!(outcome.minutes[19].serving, 0, "{driver:?}\n{outcome}");
        assert!(outcome.minutes[70..].iter().all(|it| !it.is_failing()), "{driver:?}\n{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn traffic_that_vanishes_without_errors_keeps_the_droplets_for_an_hour() {
    let calm = day(6, 70.0, 62);
    let lost = calm.rate * 0.98;
    for (driver, outcome) in outcomes(&calm.with_step(2, -lost)) {
        assert!(outcome.minutes.iter().all(|it| it.droplets == 6), "{driver:?}\n{outcome}");
    }
}

/// The site had a request every 25 seconds, and now has one every four minutes.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_quiet_night_is_no_outage() {
    // The rule keeps room for an hour after a job, so there is a second droplet to remove.
    let evening =
        Day { rate: 0.04, ..day(2, 2.0, 80) }.with(Trouble::between(Kind::Job(0.6), 0, 2));
    for (_, outcome) in outcomes(&evening.with_step(40, -0.036)) {
        assert!(!outcome.says("outage"), "{outcome}");
    }
}
