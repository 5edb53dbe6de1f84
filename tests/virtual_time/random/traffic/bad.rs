//! Days on which the mean of the CPU usage misleads, and the harmless neighbour of each hold.

use super::day::{Day, Driver, Kind, Rule, Trouble};
use super::run::{outcomes, run};

#[track_caller]
fn assert_counts(day: &Day, counts: &[usize], words: &str) {
    for (driver, outcome) in outcomes(day) {
        assert_eq!(outcome.counts(), counts, "{driver:?}\n{outcome}");
        assert!(driver == Driver::Timer || words.is_empty() || outcome.says(words), "{outcome}");
    }
}

fn by(rule: Rule, day: Day) -> Day {
    Day { rule, ..day }
}

fn stall(from: u32, until: u32) -> Trouble {
    Trouble::between(Kind::FailingDatabase(0.4), from, until)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_stalled_database_keeps_the_droplets_and_gets_one_trial() {
    let words = "All droplets seem to wait for something, such as a database";
    assert_counts(&Day::new(6, 70.0, 45).with(stall(4, 40)), &[6, 7], words);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn thresholds_keep_them_too() {
    let day = by(Rule::DefaultThresholds, Day::new(4, 14.0, 25).with(stall(4, 40)));
    assert_counts(&day, &[4], "such as a database");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn droplets_that_a_stall_has_kept_leave_after_its_end() {
    let day = by(Rule::Cpu, Day::new(6, 55.0, 50)).with(stall(4, 30)).with_step(10, -165.0);
    assert_counts(&day, &[6, 7, 5, 4], "");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_hold_for_a_stall_ends_after_six_hours() {
    let outcome = run(&by(Rule::Cpu, Day::new(4, 55.0, 380)).with(stall(4, 1000)));
    let first = outcome.scalings.iter().find(|scaling| scaling.to < scaling.from).unwrap();
    assert!((360..375).contains(&first.minute), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_site_that_always_has_errors_scales_down() {
    let day = by(Rule::Cpu, Day { past_hours: 0, ..Day::new(4, 55.0, 70) });
    let outcome = run(&day.with(Trouble::always(Kind::UsualErrors(0.3))).with_step(40, -110.0));
    assert!(outcome.minutes[55].droplets < 4, "{outcome}");
    assert!(!outcome.says("database"), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_droplet_with_other_work_gets_relief_and_keeps_it() {
    for kind in [Kind::Job(0.3), Kind::Slow(1.45)] {
        let day = Day::new(4, 66.0, 40).with(Trouble::always(kind).on("web-base"));
        for (driver, outcome) in outcomes(&day) {
            assert!(outcome.counts().is_sorted() && outcome.counts().len() == 2, "{outcome}");
            assert!(outcome.minutes[15..].iter().all(|minute| minute.busiest < 0.9), "{outcome}");
            assert!(driver == Driver::Timer || outcome.says("relieving it costs"), "{outcome}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_clone_that_has_served_proves_the_health_check() {
    let day = Day::new(1, 30.0, 35)
        .with(Trouble::between(Kind::Crash, 2, 1000).on("web-base"))
        .with(Trouble::between(Kind::Crash, 12, 1000).on("web001"));
    for (_, outcome) in outcomes(&day) {
        assert_eq!(outcome.minutes[10].serving, 1, "{outcome}");
        assert!(outcome.minutes[22..].iter().all(|minute| minute.serving >= 1), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_mass_failure_gets_one_trial_that_leaves_again() {
    let day = Day::new(6, 70.0, 26).with(Trouble::between(Kind::Crash, 2, 1000));
    assert_counts(&day, &[6, 7, 6], "a new clone has failed the health check too");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn trials_are_repeated_after_15_30_and_60_minutes() {
    let crash = Day::new(3, 50.0, 240).with(Trouble::always(Kind::Crash));
    for (_, outcome) in outcomes(&crash) {
        assert!(outcome.counts().iter().all(|count| [3, 4].contains(count)), "{outcome}");
        let (pauses, _) = outcome.scalings[1..].as_chunks();
        let waits: Vec<u32> =
            pauses.iter().map(|[first, second]| (second.minute - first.minute) / 5 * 5).collect();
        assert_eq!(waits, [15, 30, 60, 60], "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_hanging_mount_is_named_and_adds_two_droplets_at_most() {
    for (rule, cpu_percent) in [(Rule::Load, 50.0), (Rule::DefaultThresholds, 14.0)] {
        let day = by(rule, Day::new(3, cpu_percent, 30))
            .with(Trouble::between(Kind::Hang, 3, 20).on("web001"));
        for (driver, outcome) in outcomes(&day) {
            assert!(outcome.counts().iter().all(|count| *count <= 5), "{outcome}");
            assert!(driver == Driver::Timer || outcome.says("a mount: it has Load"), "{outcome}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn growth_is_answered_beside_a_hanging_mount_or_a_backup() {
    for (rule, kind) in [(Rule::Load, Kind::Hang), (Rule::Cpu, Kind::Backup)] {
        let day = by(rule, Day::new(4, 40.0, 20)).with(Trouble::always(kind).on("web001"));
        for (_, outcome) in outcomes(&day.with_step(10, 150.0)) {
            assert!(outcome.minutes[19].serving >= 5, "{outcome}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn connections_that_stay_are_named() {
    let day = by(Rule::Cpu, Day::new(3, 55.0, 35))
        .with(Trouble::always(Kind::Sticky))
        .with_step(2, 160.0);
    for (driver, outcome) in outcomes(&day) {
        assert!(outcome.most_droplets() <= 4 * 3, "{outcome}");
        let words = "web-base, web001, web002 have CPU 100%, but";
        assert!(driver == Driver::Timer || outcome.says(words), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn slow_responses_get_one_trial() {
    let day =
        by(Rule::ResponseTime, Day::new(3, 50.0, 22)).with(Trouble::always(Kind::SlowDatabase));
    assert_counts(&day, &[3, 4], "another droplet did not help");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn memory_gets_one_trial() {
    assert_counts(&by(Rule::Memory, Day::new(3, 10.0, 22)), &[3, 4, 3], "did not help");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_backup_on_the_only_droplet_is_answered_once() {
    let day = Day::new(1, 20.0, 25).with(Trouble::between(Kind::Backup, 2, 1000).on("web-base"));
    for (_, outcome) in outcomes(&day) {
        assert_eq!(outcome.counts(), [1, 2], "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_end_of_a_flood_is_no_outage_but_vanished_traffic_may_be() {
    let flood = run(&Day::new(2, 50.0, 110).with_step(2, 700.0).with_step(80, -700.0));
    assert!(flood.minutes[109].droplets <= 3, "{flood}");

    let outage = Day::new(6, 70.0, 50).with_step(2, -380.0);
    assert_counts(&outage, &[6], "this may be an outage");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_clone_that_warms_up_brings_no_other() {
    let warm_up = Trouble::between(Kind::Backup, 0, 7).on("web002");
    assert_counts(&by(Rule::Cpu, Day::new(2, 66.0, 20)).with(warm_up), &[2, 3], "");
}
