//! Backtests: replays of small synthetic traffic, and the command with the simulated API.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use dropscale::backtest::replay::{Droplets, replay, replayable};
use dropscale::backtest::{ReplayOutcome, Traffic};
use dropscale::cluster::{Metric, Price, Sample};
use dropscale::policy::{ForecastMode, Policy, ScalingMode};
use dropscale::simulator::Scenario;
use jiff::Timestamp;
use serde_json::Value;

use crate::simulated_api::Api;

const DROPLETS: Droplets = Droplets { capacity: 100.0, price: Some(Price { hourly: 0.017_86, monthly: 12.0 }) };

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
    replay(traffic, &[], DROPLETS, &Scenario::named("demo").unwrap().cluster_spec(), &replayable(policy).unwrap())
}

#[test]
fn a_lower_target_costs_more_and_overloads_less() {
    let traffic = traffic(72, |hour| Some(daily(hour)));
    let [low, high] = [40.0, 80.0].map(|target| run(&traffic, &policy(target)));
    assert!(low.droplet_hours > high.droplet_hours * 1.2, "{} {}", low.droplet_hours, high.droplet_hours);
    assert!(low.monthly_cost > high.monthly_cost);
    assert!(low.overloaded < high.overloaded, "{:?} {:?}", low.overloaded, high.overloaded);
    assert!(high.changes.unwrap() > 6);
}

#[test]
fn constant_traffic_changes_nothing_and_costs_the_monthly_price() {
    let outcome = run(&traffic(48, |_| Some(170.0)), &policy(60.0));
    assert_eq!((outcome.changes, outcome.overloaded), (Some(0), Duration::ZERO));
    assert!((outcome.droplet_hours - 3.0 * 48.0).abs() < 0.1, "{}", outcome.droplet_hours);
    assert!((outcome.monthly_cost.unwrap() - 36.0).abs() < 1e-9, "at most the monthly price of each");
}

#[test]
fn thresholds_are_replayed_too() {
    let mut policy = Policy { max: 20, ..Policy::default() };
    policy.scale_up.insert(Metric::Load, 0.7);
    policy.scale_down.insert(Metric::Load, 0.4);
    let outcome = run(&traffic(48, |hour| Some(daily(hour))), &policy);
    let most = outcome.serving.iter().flatten().max();
    assert!(outcome.changes.unwrap() > 8 && most > Some(&7), "{:?} {most:?}", outcome.changes);
}

#[test]
fn a_gap_changes_nothing_and_does_not_count() {
    let is_gap = |hour: f64| (10.0..20.0).contains(&hour);
    let gap = traffic(30, |hour| (!is_gap(hour)).then_some(170.0));
    let outcome = run(&gap, &policy(60.0));
    assert_eq!(outcome.changes, Some(0), "no data does not mean no requests");
    assert!((outcome.droplet_hours - 3.0 * 20.0).abs() < 0.5, "{}", outcome.droplet_hours);
    assert!(outcome.serving.contains(&None));
}

#[test]
fn the_maximum_is_respected_and_named_as_the_cause() {
    let outcome =
        run(&traffic(24, |hour| Some(daily(hour))), &Policy { max: 3, mode: ScalingMode::Advise, ..policy(60.0) });
    assert_eq!(outcome.serving.iter().flatten().max(), Some(&3));
    assert!(outcome.overloaded > Duration::from_secs(6 * 3600));
    assert!(outcome.overloaded_at_maximum > outcome.overloaded * 9 / 10);
}

#[test]
fn a_forecast_learns_from_earlier_traffic() {
    let office_hours = |hour: f64| Some(if (9.0..17.0).contains(&(hour % 24.0)) { 900.0 } else { 150.0 });
    let all = samples(17 * 24, office_hours);
    let (earlier, last_days) = all.split_at(15 * 24 * 30);
    let [reactive, forecast] = [ForecastMode::Off, ForecastMode::Full].map(|mode| {
        let policy = replayable(&Policy { forecast: mode, ..policy(60.0) }).unwrap();
        let spec = Scenario::named("demo").unwrap().cluster_spec();
        replay(&Traffic::new(last_days).unwrap(), earlier, DROPLETS, &spec, &policy)
    });
    assert!(reactive.overloaded > Duration::from_secs(240), "{:?}", reactive.overloaded);
    assert_eq!(forecast.overloaded, Duration::ZERO);
}

#[test]
fn a_day_of_steady_traffic_with_noise_has_at_most_three_changes() {
    let random = std::cell::RefCell::new(fastrand::Rng::with_seed(7));
    // The sum of twelve uniform numbers is nearly normal.
    let noise = || (0..12).map(|_| random.borrow_mut().f64()).sum::<f64>() - 6.0;
    let all = samples(11 * 24, |_| Some(900.0 * (1.0 + 0.03 * noise())));
    let (earlier, last_days) = all.split_at(10 * 24 * 30);
    let policy = replayable(&Policy { forecast: ForecastMode::Full, ..policy(60.0) }).unwrap();
    let spec = Scenario::named("demo").unwrap().cluster_spec();
    let outcome = replay(&Traffic::new(last_days).unwrap(), earlier, DROPLETS, &spec, &policy);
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

fn program(home: &Path, api: Option<&str>, arguments: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dropscale"));
    command.env_clear().env("HOME", home).arg("backtest").args(arguments);
    if let Some(api) = api {
        let names = ["API_TOKEN", "BASE_DROPLET", "SNAPSHOT", "CLUSTER_TAG", "CLONE_PREFIX", "LOAD_BALANCER"];
        command.envs(names.into_iter().zip(["dop_v1_0123456789abcdef", "base", "snap", "web", "web", "lb"]));
        command.env("DIGITALOCEAN_API_URL", api);
    }
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Three droplets with a week of daily waves in the metrics.
fn with_history() -> Scenario {
    let text = r#"
        description = "a week of history"
        cluster = { base = "base", snapshot = "snap", size = "s-1vcpu-2gb", clones = 2 }
        load_balancer = { name = "lb", healthy_after = "0s" }
        metrics = { past = "168h" }
        limits = { hour = 0, minute = 0 }
        workload = { base = 150.0, wave = { period = "24h", amplitude = 0.7 }, noise = 0.05 }
    "#;
    Scenario::parse(text, "test").unwrap()
}

#[test]
fn the_clusters_own_history_is_replayed_with_few_requests_and_no_change() {
    let api = Api::of(&with_history());
    let home = tempfile::tempdir().unwrap();
    let (code, out, err) = program(home.path(), Some(&api.url), &["--targets", "40,80"]);
    assert_eq!((code, err.as_str()), (0, ""));
    let document: Value = serde_json::from_str(&out).unwrap();
    let number = |value: &Value| value.as_f64().unwrap();
    let capacity = number(&document["capacity"]["requests_per_second"]);
    assert!((80.0..120.0).contains(&capacity), "{capacity}");
    let results = document["results"].as_array().unwrap();
    assert!(number(&results[0]["outcome"]["droplet_hours"]) > number(&results[1]["outcome"]["droplet_hours"]));
    assert!((number(&document["actual"]["droplet_hours"]) - 3.0 * 168.0).abs() < 5.0, "{}", document["actual"]);
    assert!(api.is_unchanged());
    assert!(api.requests().len() < 40, "{}", api.requests().len());

    let (code, out, _) = program(home.path(), Some(&api.url), &["--output", "text", "--ascii"]);
    assert_eq!(code, 0);
    assert!(out.is_ascii() && out.lines().all(|line| line.len() <= 80), "{out}");
}

#[test]
fn a_new_cluster_has_too_little_history() {
    let api = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let (code, _, err) = program(home.path(), Some(&api.url), &[]);
    assert_eq!(code, 1);
    assert!(err.contains("too short"), "{err}");
}

#[test]
fn a_file_needs_neither_configuration_nor_token() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("requests.csv");
    let lines: Vec<String> = (0..2000).map(|minute| format!("{},{}\n", minute * 60, 600 + minute % 700)).collect();
    std::fs::write(&file, lines.concat()).unwrap();
    let file = file.to_str().unwrap();
    let (code, out, err) = program(home.path(), None, &["--trace", file, "--capacity", "5"]);
    assert_eq!(code, 0, "{err}");
    let document: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(document["price"], Value::Null);
    assert!(document["results"].as_array().unwrap().iter().any(|row| row["is_configured"] == true), "{document}");

    std::fs::write(file, "time,requests\n0,1\n60,x\n").unwrap();
    let (code, _, err) = program(home.path(), None, &["--trace", file]);
    assert_eq!(code, 2);
    assert!(err.contains("requests.csv: line 3: \"x\" is not a number of requests"), "{err}");
}

#[test]
fn an_ambiguous_file_is_refused_with_the_option_that_settles_it() {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("requests.csv");
    let rows: Vec<String> = (0..60).map(|minute| format!("2026-03-02 10:{minute:02},{}.5\n", 90 - minute)).collect();
    std::fs::write(&file, format!("time,requests_total\n{}", rows.concat())).unwrap();
    let file = file.to_str().unwrap();
    let (code, _, err) = program(home.path(), None, &["--trace", file]);
    assert_eq!(code, 2, "{err}");
    assert!(err.contains("Use --unit second or --unit minute or --unit hour or --unit row"), "{err}");
    let (code, _, err) =
        program(home.path(), None, &["--trace", file, "--unit", "second", "--time-zone", "Europe/Berlin"]);
    assert_eq!(code, 0, "{err}");
    assert!(err.contains("requests.csv: 60 rows, one a minute, requests per second, 2 March 2026, UTC\n"), "{err}");
}
