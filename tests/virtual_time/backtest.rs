//! Backtests: replays of small synthetic traffic.

use std::time::Duration;

use dropscale::backtest::replay::{Droplets, replay, replayable};
use dropscale::backtest::{Bottlenecks, ReplayOutcome, Traffic};
use dropscale::cluster::{Metric, Price, Sample};
use dropscale::policy::{ForecastMode, Policy, ScalingMode};
use dropscale::simulator::Scenario;
use jiff::Timestamp;

use crate::support::sample::small_or_full;

const DROPLETS: Droplets =
    Droplets { capacity: 100.0, price: Some(Price { hourly: 0.017_86, monthly: 12.0 }) };

/// One sample every two minutes.
fn samples(hours: u32, rate: impl Fn(f64) -> Option<f64>) -> Vec<Sample> {
    let sample = |step: u32| {
        let at = Timestamp::from_second(1_800_000_000 + i64::from(step) * 120).unwrap();
        Some(Sample { at, value: rate(f64::from(step) / 30.0)? })
    };
    (0..hours * 30).filter_map(sample).collect()
}

fn traffic(hours: u32, rate: impl Fn(f64) -> Option<f64>) -> Traffic {
    Traffic::new(&samples(hours, rate)).unwrap()
}

/// Six busy droplets at noon, one at night, and a sudden peak every five hours.
fn daily(hour: f64) -> f64 {
    let peak = if hour % 5.0 < 0.2 { 1.4 } else { 1.0 };
    (350.0 - 250.0 * (hour / 24.0 * std::f64::consts::TAU).cos()) * peak
}

fn policy(target: f64) -> Policy {
    Policy { max: 20, targets: [(Metric::Cpu, target)].into(), ..Policy::default() }
}

fn run(traffic: &Traffic, policy: &Policy) -> ReplayOutcome {
    replay(
        traffic,
        &[],
        DROPLETS,
        &Bottlenecks::default(),
        &Scenario::named("demo").unwrap().cluster_spec(),
        &replayable(policy).unwrap(),
    )
    .outcome
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_lower_target_costs_more_and_overloads_less() {
    let traffic = traffic(72, |hour| Some(daily(hour)));
    let [low, high] = [40.0, 80.0].map(|target| run(&traffic, &policy(target)));
    assert!(
        low.droplet_hours > high.droplet_hours * 1.2,
        "{} {}",
        low.droplet_hours,
        high.droplet_hours
    );
    assert!(low.monthly_cost > high.monthly_cost);
    assert!(low.overloaded < high.overloaded, "{:?} {:?}", low.overloaded, high.overloaded);
    assert!(high.changes.unwrap() > 6);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn constant_traffic_changes_nothing_and_costs_the_monthly_price() {
    let outcome = run(&traffic(48, |_| Some(170.0)), &policy(60.0));
    assert_eq!((outcome.changes, outcome.overloaded), (Some(0), Duration::ZERO));
    assert!((outcome.droplet_hours - 3.0 * 48.0).abs() < 0.1, "{}", outcome.droplet_hours);
    assert!(
        (outcome.monthly_cost.unwrap() - 36.0).abs() < 1e-9,
        "at most the monthly price of each"
    );
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn thresholds_are_replayed_too() {
    let mut policy = Policy { max: 20, ..Policy::default() };
    policy.scale_up.insert(Metric::Load, 0.7);
    policy.scale_down.insert(Metric::Load, 0.4);
    let outcome = run(&traffic(48, |hour| Some(daily(hour))), &policy);
    let most = outcome.serving.iter().flatten().max();
    assert!(outcome.changes.unwrap() > 8 && most > Some(&7), "{:?} {most:?}", outcome.changes);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_gap_changes_nothing_and_does_not_count() {
    let is_gap = |hour: f64| (10.0..20.0).contains(&hour);
    let gap = traffic(30, |hour| (!is_gap(hour)).then_some(170.0));
    let outcome = run(&gap, &policy(60.0));
    assert_eq!(outcome.changes, Some(0), "no data does not mean no requests");
    assert!((outcome.droplet_hours - 3.0 * 20.0).abs() < 0.5, "{}", outcome.droplet_hours);
    assert!(outcome.serving.contains(&None));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_maximum_is_respected_and_named_as_the_cause() {
    let outcome = run(
        &traffic(24, |hour| Some(daily(hour))),
        &Policy { max: 3, mode: ScalingMode::Advise, ..policy(60.0) },
    );
    assert_eq!(outcome.serving.iter().flatten().max(), Some(&3));
    assert!(outcome.overloaded > Duration::from_hours(6));
    assert!(outcome.overloaded_at_maximum > outcome.overloaded * 9 / 10);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_forecast_learns_from_earlier_traffic() {
    let office_hours =
        |hour: f64| Some(if (9.0..17.0).contains(&(hour % 24.0)) { 900.0 } else { 150.0 });
    let all = samples(small_or_full(15 * 24 + 10, 17 * 24), office_hours);
    let (earlier, last_days) = all.split_at(15 * 24 * 30);
    let [reactive, forecast] = [ForecastMode::Off, ForecastMode::Full].map(|mode| {
        let policy = replayable(&Policy { forecast: mode, ..policy(60.0) }).unwrap();
        let spec = Scenario::named("demo").unwrap().cluster_spec();
        let traffic = Traffic::new(last_days).unwrap();
        replay(&traffic, earlier, DROPLETS, &Bottlenecks::default(), &spec, &policy).outcome
    });
    assert!(reactive.overloaded > Duration::from_secs(240), "{:?}", reactive.overloaded);
    assert_eq!(forecast.overloaded, Duration::ZERO);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_day_of_steady_traffic_with_noise_has_at_most_three_changes() {
    let random = std::cell::RefCell::new(fastrand::Rng::with_seed(7));
    // The sum of twelve uniform numbers is nearly normal.
    let noise = || (0..12).map(|_| random.borrow_mut().f64()).sum::<f64>() - 6.0;
    let all =
        samples(small_or_full(10 * 24 + 6, 11 * 24), |_| Some(900.0 * (1.0 + 0.03 * noise())));
    let (earlier, last_days) = all.split_at(10 * 24 * 30);
    let policy = replayable(&Policy { forecast: ForecastMode::Full, ..policy(60.0) }).unwrap();
    let spec = Scenario::named("demo").unwrap().cluster_spec();
    let traffic = Traffic::new(last_days).unwrap();
    let outcome =
        replay(&traffic, earlier, DROPLETS, &Bottlenecks::default(), &spec, &policy).outcome;
    assert!(outcome.changes.unwrap() <= 3, "{:?}", outcome.changes);
}

#[test]
fn what_cannot_be_modelled_is_not_replayed() {
    let mut policy = policy(60.0);
    policy.targets.insert(Metric::Memory, 80.0);
    assert_eq!(replayable(&policy).unwrap().targets.len(), 1);
    policy.targets.remove(&Metric::Cpu);
    assert_eq!(replayable(&policy), None);
}
