//! Days on which visitors suffer although the processors have room. The cluster has the settings of
//! `init` and at most ten droplets.

use super::day::{Day, Driver, Kind, Rule, Trouble, Workers};
use super::run::{Scaling, outcomes, run, run_with_notifications};
use crate::support::sample::sample;

fn day(droplets: u32, cpu_percent: f64, minutes: u32) -> Day {
    Day { max: 10, ..Day::new(droplets, cpu_percent, minutes) }
}

/// Three droplets whose workers are 90% busy. Their CPU usage would allow a removal, so `min` keeps
/// them until the traffic rises.
fn nearly_full(workers: Workers, minutes: u32) -> Day {
    let day = Day { min: 3, ..day(3, workers.full_at * 90.0 + 2.0, minutes) };
    day.with(Trouble::always(Kind::Workers(workers)))
}

#[track_caller]
fn assert_fails_at_most(minutes: usize, day: &Day) {
    for (driver, outcome) in outcomes(day) {
        let failing = outcome.failing_minutes();
        assert!(failing > 0, "this day has no trouble\n{outcome}");
        assert!(failing <= minutes, "{driver:?}: requests fail for {failing} minutes\n{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn tripled_traffic_is_answered_although_droplets_fail_the_check_and_rest() {
    for (droplets, cpu_percent) in [(2, 70.0), (3, 60.0), (3, 75.0)] {
        let calm = day(droplets, cpu_percent, 70).with(Trouble::always(Kind::QueuedCheck));
        let added = calm.rate * 2.0;
        assert_fails_at_most(22, &calm.with_step(10, added));
    }
}

/// With three droplets, 30% of the requests fail, and with four, 5%.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn busy_workers_get_droplets_until_responses_are_fast() {
    let day = nearly_full(Workers::full_at(0.3), 130).with_step(10, 46.0);
    assert_fails_at_most(12, &Day { rule: Rule::ForecastAndResponseTime, ..day });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn busy_workers_get_droplets_if_the_check_waits_in_their_queue() {
    let day = nearly_full(Workers::full_at(0.3), 70).with(Trouble::always(Kind::QueuedCheck));
    assert_fails_at_most(12, &day.with_step(10, 46.0));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_removal_that_fills_the_only_thread_is_taken_back_for_the_day() {
    for (driver, outcome) in outcomes(&Day { max: 10, ..Day::with_one_thread() }) {
        let failing = outcome.failing_minutes();
        assert!(failing <= 30, "{driver:?}: requests fail for {failing} minutes\n{outcome}");
        let hours = outcome.droplet_hours;
        assert!(hours <= 140.0, "{driver:?}: {hours:.0} droplet-hours\n{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_deploy_that_halves_the_workers_gets_more_droplets() {
    let day = day(3, 70.0, 100)
        .with(Trouble::always(Kind::Workers(Workers { count: 16, ..Workers::full_at(1.0) })))
        .with(Trouble::since(Kind::Workers(Workers::full_at(0.5)), 10));
    assert_fails_at_most(25, &day);
}

/// Visitors want 70% more, but the requests only rise by a fifth.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn visitors_who_give_up_get_more_droplets() {
    let day = nearly_full(Workers::full_at(0.5), 100).with(Trouble::always(Kind::GiveUp(20)));
    assert_fails_at_most(25, &day.with_step(10, 95.0));
}

/// Visitors stop clicking, so the requests fall to 40%.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_stall_that_lowers_the_requests_keeps_the_droplets() {
    let day = day(6, 70.0, 55)
        .with(Trouble::between(Kind::FailingDatabase(0.4), 4, 40))
        .with(Trouble::always(Kind::GiveUp(6)));
    for (driver, outcome) in outcomes(&day) {
        assert!(outcome.counts().iter().all(|count| *count >= 6), "{driver:?}\n{outcome}");
        assert!(outcome.minutes[41..].iter().all(|it| !it.is_failing()), "{driver:?}\n{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_trial_clone_that_has_served_outlasts_a_failed_check() {
    let day = Day { max: 2, ..day(1, 30.0, 70) }
        .with(Trouble::since(Kind::Crash, 2).on("web-base"))
        .with(Trouble::between(Kind::Crash, 54, 56).on("web001"));
    for (driver, outcome) in outcomes(&day) {
        assert_eq!(outcome.counts(), [1, 2], "{driver:?}\n{outcome}");
        assert!(outcome.minutes[57..].iter().all(|it| it.serving == 1), "{driver:?}\n{outcome}");
    }
}

/// The responses only remember a limit for six hours.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_learned_limit_is_named_and_outlasts_its_samples() {
    let day = day(4, 42.0, 8 * 60).with(Trouble::always(Kind::Workers(Workers::full_at(0.5))));
    for (driver, outcome) in outcomes(&day) {
        assert!(outcome.scalings.iter().all(|it| it.minute < 60), "{driver:?}\n{outcome}");
        assert!(outcome.minutes[20..].iter().all(|it| !it.is_failing()), "{driver:?}\n{outcome}");
        assert!(
            driver == Driver::Timer || outcome.says("requests a second per droplet"),
            "{outcome}"
        );
    }
}

/// The first sample of the spike also has the droplets that left, whose own samples are gone.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_spike_during_a_removal_is_answered_as_quickly_as_one_without() {
    let first_addition = |droplets, cpu_percent, rule| {
        let spike = Day { rule, ..day(droplets, cpu_percent, 12) }.with_step(1, 45.0);
        let outcome = run(&spike);
        let addition = outcome.scalings.iter().find(|scaling| scaling.to > scaling.from);
        (addition.unwrap().minute, outcome.counts())
    };
    for rule in sample(2, [Rule::Cpu, Rule::Load]) {
        let (minute, counts) = first_addition(2, 22.0, rule);
        assert_eq!(counts, [2, 1, 2], "{rule:?}");
        assert!(minute <= first_addition(1, 42.0, rule).0.max(4), "{rule:?}: {minute}m");
    }
}

fn limit_since(minute: u32, share: f64) -> Trouble {
    Trouble::since(Kind::Workers(Workers::full_at(share)), minute)
}

fn roomy(droplets: u32, cpu_percent: f64, minutes: u32) -> Day {
    Day { max: 50, ..Day::new(droplets, cpu_percent, minutes) }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_useless_trial_does_not_keep_droplets_from_the_next_overload() {
    let day = roomy(4, 65.0, 110).with(Trouble::between(Kind::FailingDatabase(0.4), 4, 34));
    assert_fails_at_most(30 + 24, &day.with(limit_since(54, 0.3)));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn capacity_that_falls_again_as_the_trial_clone_joins_gets_more_droplets() {
    // The service needs 28 minutes, and a timer two more.
    assert_fails_at_most(
        30,
        &roomy(6, 75.0, 70).with(limit_since(4, 0.66)).with(limit_since(14, 0.35)),
    );
}

/// The checks wait in the queue, so hardly any request succeeds until there are nearly enough droplets.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn fivefold_traffic_is_answered_although_the_first_droplets_show_no_effect() {
    let day = Day { max: 50, ..nearly_full(Workers::full_at(0.3), 70) }
        .with(Trouble::always(Kind::QueuedCheck));
    let added = day.rate * 4.0;
    // Which droplets rest together is chance, and decides between 15 and 36 minutes.
    assert_fails_at_most(36, &day.with_step(4, added));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_halved_capacity_gets_droplets_at_less_traffic_than_was_fine() {
    let workers = Workers { timeout_s: 0, ..Workers::full_at(0.5) };
    let day =
        roomy(6, 72.0, 110).with_step(4, -168.0).with(Trouble::since(Kind::Workers(workers), 8));
    assert_fails_at_most(8, &day);
}

/// Seven droplets serve 280 requests a second, and are full at 50 each.
fn with_limit_of_age(minutes: u32, true_share: f64) -> Day {
    Day { stored_limit: Some((50.0, minutes)), ..roomy(7, 42.0, 90) }
        .with(limit_since(0, true_share))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_true_limit_outlasts_its_first_day() {
    for (driver, outcome) in outcomes(&with_limit_of_age(24 * 60 + 30, 0.52)) {
        assert!(outcome.counts() == [7] && outcome.failing_minutes() == 0, "{driver:?}\n{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn after_a_week_a_limit_is_probed_once() {
    let week =
        |true_share| Day { rate: 318.0, droplets: 8, ..with_limit_of_age(7 * 24 * 60, true_share) };
    let outgrown = run(&week(1.0));
    assert!(outgrown.minutes[89].droplets <= 5 && outgrown.failing_minutes() == 0, "{outgrown}");

    let unchanged = run(&week(0.5));
    assert!(unchanged.counts().starts_with(&[8, 7, 6]), "{unchanged}");
    assert!(unchanged.minutes[40..].iter().all(|minute| minute.droplets >= 7), "{unchanged}");
    assert!(unchanged.scalings[2].reason.to_string().contains("visitors suffered"), "{unchanged}");
    assert!(unchanged.failing_minutes() <= 6, "{unchanged}");
    assert!(unchanged.minutes.iter().all(|minute| minute.failed_share < 0.12), "{unchanged}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_probe_waits_for_the_night_and_ends_a_false_limit() {
    let week = with_limit_of_age(7 * 24 * 60, 1.0);
    let outcome = run(&Day { rate: 600.0, droplets: 15, night: 0.6, minutes: 17 * 60, ..week });
    let is_test = |scaling: &&Scaling| scaling.reason.to_string().contains("a test of");
    let tests: Vec<&Scaling> = outcome.scalings.iter().filter(is_test).collect();
    assert!(!tests.is_empty() && outcome.failing_minutes() == 0, "{outcome}");
    assert!(tests.iter().all(|it| it.minute > 8 * 60 && it.to + 1 == it.from), "{outcome}");

    // The limit would keep nine droplets.
    assert!(outcome.minutes.last().unwrap().droplets <= 6, "{outcome}");
}

#[test]
fn a_limit_says_what_it_costs() {
    let outcome = run(&Day { minutes: 4, ..with_limit_of_age(60, 1.0) });
    assert!(outcome.says("keeps 3 more droplets than your targets need"), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_that_a_probe_has_caused_say_so() {
    let week = Day { rate: 324.0, droplets: 8, minutes: 25, ..with_limit_of_age(7 * 24 * 60, 1.0) };
    let outcome = run_with_notifications(&week.with(limit_since(2, 0.3)));
    assert!(outcome.says("began during a test of the learned limit"), "{outcome}");
}
