//! The estimated capacity, compared with the traffic at which the simulated droplets are full. A vCPU
//! takes 100 requests a second, less 2% for being idle.

use serde_json::Value;

use super::day::{Day, Driver, Kind, Rule, Trouble, Workers};
use super::outputs::{end_without_scaling, moments};
use crate::support::sample::sample;

fn steady(cpu_percent: f64) -> Day {
    Day { history_minutes: 90, ..Day::new(4, cpu_percent, 30).by(Rule::Cpu, Driver::Service) }
}

fn rising() -> Day {
    steady(27.0).with_ramp(2, 20, 100.0)
}

fn capacity(day: &Day) -> Value {
    end_without_scaling(day).commands().status_json["capacity"].clone()
}

/// Allows the estimate to be too low by this share, and hardly too high.
#[track_caller]
fn compare(name: &str, estimate: f64, truth: f64, shortfall: f64) {
    let error = estimate / truth - 1.0;
    println!("| {name} | {truth:.0} | {estimate:.0} | {:+.0}% |", error * 100.0);
    assert!((-shortfall..=0.05).contains(&error), "{name}: {estimate} instead of {truth}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_estimate_from_the_cpu_is_a_little_below_the_truth() {
    let idle = Trouble::always(Kind::Job(0.2));
    let job = Trouble::always(Kind::Job(0.3)).on("web-base");
    let slow = Trouble::always(Kind::Slow(1.5)).on("web001");
    let cases = [
        ("a job of 30% on one, rising traffic", rising().with(job), 68.0, 0.15),
        ("steady at 50% CPU", steady(50.0), 98.0, 0.15),
        ("steady at 20% CPU", steady(20.0), 98.0, 0.15),
        ("rising traffic", rising(), 98.0, 0.15),
        ("20% idle CPU, rising traffic", rising().with(idle), 78.0, 0.15),
        ("a job of 30% on one, steady", steady(50.0).with(job), 68.0, 0.2),
        // Steady traffic cannot show which part of the usage it causes.
        ("20% idle CPU, steady", steady(50.0).with(idle), 78.0, 0.2),
        ("one 1.5 times slower, steady", steady(50.0).with(slow), 98.0 / 1.5, 0.15),
        (
            "a backup on one",
            steady(50.0).with(Trouble::since(Kind::Backup, 10).on("web-base")),
            98.0,
            0.15,
        ),
        (
            "requests become twice the work",
            steady(35.0).with(Trouble::since(Kind::Slow(2.0), 20)),
            49.0,
            0.15,
        ),
    ];

    for (name, day, full_load, shortfall) in sample(4, cases) {
        let capacity = capacity(&day);
        assert_eq!(capacity["source"], "cpu", "{name}");
        compare(name, capacity["fullAt"].as_f64().unwrap() / 4.0, full_load, shortfall);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn falling_traffic_does_not_lower_the_estimate() {
    let day = Day { minutes: 16, ..steady(75.0) }.with_ramp(3, 4, -210.0);
    for moment in moments(&day, false).0.iter().step_by(2) {
        let total = moment.commands().status_json["capacity"]["fullAt"].as_f64().unwrap();
        assert!(total >= 4.0 * 98.0 * 0.85, "{total}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_limit_of_workers_is_untested_until_it_has_been_learned() {
    let workers = Trouble::always(Kind::Workers(Workers::full_at(0.4)));
    let day = Day { min: 4, ..steady(32.0) }.with(workers).with_step(6, 80.0);
    let (moments, outcome) = moments(&day, true);
    assert!(moments[4].commands().status.contains("an estimate above 12"));

    let capacity = &moments.last().unwrap().commands().status_json["capacity"];
    assert_eq!(capacity["source"], "learned_limit", "{outcome}");
    let [_, addition] = moments.last().unwrap().marks();
    assert!(addition <= capacity["fullAt"].as_f64(), "{addition:?}");
    let serving = outcome.minutes.last().unwrap().serving as f64;
    compare(
        "a learned limit of workers",
        capacity["fullAt"].as_f64().unwrap() / serving,
        40.0,
        0.15,
    );
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_full_database_limits_the_total_also_after_the_rush() {
    let database = Trouble::always(Kind::Throughput { rate: 230.0, timeout_s: 2 });
    let day = Day { minutes: 50, ..steady(50.0) }
        .with(database)
        .with_step(4, 100.0)
        .with_step(36, -100.0);
    let (moments, outcome) = moments(&day, true);

    for minute in [34, 49] {
        let capacity = &moments[minute].commands().status_json["capacity"];
        assert_eq!(capacity["source"], "shared_bottleneck", "{minute}: {outcome}");
        compare("a full database, in total", capacity["fullAt"].as_f64().unwrap(), 230.0, 0.15);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_database_that_was_down_leaves_no_limit() {
    let day = Day { minutes: 44, ..steady(50.0) }.with(Trouble::between(
        Kind::FailingDatabase(0.4),
        4,
        30,
    ));
    let (moments, _) = moments(&day, true);
    assert!(moments[10].commands().status.contains("No room while visitors suffer"));
    assert!(moments[28].commands().status_json["capacity"].is_null());
    assert_eq!(moments[43].commands().status_json["capacity"]["source"], "cpu");
}

#[test]
fn idle_droplets_give_no_estimate() {
    let end = end_without_scaling(&Day::new(4, 6.0, 2));
    assert!(end.commands().status_json["capacity"].is_null());

    let why = end.screen("w");
    why.expect("now 6%");
    why.expect_absent("What if");
}
