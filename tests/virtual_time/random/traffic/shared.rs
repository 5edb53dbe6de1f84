//! Days on which the bottleneck is outside of the droplets, so that more of them are useless or
//! harmful. The cluster has the settings of `init`, and room for 50 droplets.

use super::day::{Day, Kind, Rule, Trouble};
use super::run::{Stage, outcomes, run, run_with};

fn day(droplets: u32, cpu_percent: f64, minutes: u32) -> Day {
    Day { max: 50, ..Day::new(droplets, cpu_percent, minutes) }
}

/// Four droplets hold 20 of 22 connections, and a third party is slow for twelve minutes.
pub fn few_connections() -> Day {
    day(4, 65.0, 120).with(Trouble::always(Kind::Connections(22))).with(Trouble::between(
        Kind::ThirdParty(2000),
        4,
        16,
    ))
}

/// Traffic rises from 350 to 500 requests a second, but the database can only serve 400.
pub fn full_database(rise_minutes: u32, timeout_s: u32) -> Day {
    let limit = Kind::Throughput { rate: 400.0, timeout_s };
    Day { min: 7, ..day(7, 52.0, 180) }.with(Trouble::always(limit)).with_ramp(
        4,
        rise_minutes,
        150.0,
    )
}

pub fn slow_third_party() -> Day {
    day(1, 10.0, 120).with(Trouble::between(Kind::ThirdParty(750), 10, 70)).with_ramp(5, 70, 25.0)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_trial_clone_that_exhausts_the_connections_leaves_again() {
    for (driver, outcome) in outcomes(&Day { minutes: 40, ..few_connections() }) {
        assert_eq!(outcome.counts(), [4, 5, 4], "{driver:?}\n{outcome}");
        assert!(outcome.failing_minutes() <= 8, "{driver:?}\n{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_harmful_trial_is_not_repeated_while_its_cause_lasts() {
    for cause in [Kind::ThirdParty(2000), Kind::FailingDatabase(0.4)] {
        let day = few_connections().with(Trouble::between(cause, 4, 70));
        for (driver, outcome) in outcomes(&day) {
            assert_eq!(outcome.counts(), [4, 5, 4], "{driver:?}\n{outcome}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_droplet_that_the_cpu_needs_stays_and_its_errors_are_sent() {
    let day = day(4, 65.0, 60).with(Trouble::always(Kind::Connections(22))).with_ramp(4, 20, 80.0);
    let outcome = run_with(&day, Stage::run_with_receiver);
    assert!(outcome.minutes[35..].iter().all(|minute| minute.droplets >= 6), "{outcome}");
    assert!(outcome.says("rose from 0% to 27% as the cluster grew from 4 to 6"), "{outcome}");
    assert!(outcome.says("out of connections") && outcome.minutes[59].droplets == 6, "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_full_database_gets_few_droplets_and_is_named() {
    for (rise_minutes, timeout_s, retries, most) in
        [(30, 5, 0, 10), (30, 0, 0, 10), (0, 5, 0, 12), (30, 5, 2, 12)]
    {
        let day =
            full_database(rise_minutes, timeout_s).with(Trouble::always(Kind::Retries(retries)));
        let outcome = run_with(&day, Stage::run_with_receiver);
        assert!(outcome.most_droplets() <= most, "{day:?}\n{outcome}");
        // Errors without a wait could be those of bots, so they only get the numbers.
        let words = if timeout_s == 0 {
            "did not help: the site has served about 400 requests a second with 7 and with"
        } else {
            "did not help: about 400/s succeed with 7 and with"
        };
        assert!(outcome.says(words) && !outcome.says("dropscale up"), "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_slow_third_party_gets_two_clones_at_most_while_the_traffic_rises() {
    for (driver, outcome) in outcomes(&slow_third_party()) {
        assert!(
            outcome.most_droplets() <= 3 && !outcome.says("seems full"),
            "{driver:?}\n{outcome}"
        );
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_in_bursts_teach_no_limit_and_cost_little() {
    let calm = Day { history_minutes: 120, ..day(10, 30.0, 300) }.with_ramp(100, 120, 200.0);
    let usual_hours = run(&calm).droplet_hours;
    for (seed, chance) in [(1, 0.2), (2, 0.3), (3, 0.5)] {
        let outcome =
            run(&Day { seed, ..calm.clone() }.with(Trouble::always(Kind::Bursts(chance))));
        assert!(!outcome.says("seems full"), "{outcome}");
        assert!(outcome.droplet_hours <= usual_hours * 1.25, "{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn without_scale_on_errors_a_trouble_adds_nothing_unless_a_target_is_missed() {
    let day = Day { ignores_errors: true, ..day(3, 55.0, 20) }
        .with(Trouble::since(Kind::ThirdParty(2000), 2));
    assert_eq!(run(&day).counts(), [3]);
    assert_eq!(run(&Day { rule: Rule::ForecastAndResponseTime, ..day }).counts(), [3, 4]);
}
