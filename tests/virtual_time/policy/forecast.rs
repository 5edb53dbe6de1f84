//! The forecast from earlier moments that were like this one.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{LoadSample, Metric, Observation, Sample, Series};
use dropscale::policy::{Decision, ForecastMode, Policy, ScalingAction, decide};
use jiff::{SignedDuration, Timestamp};

use super::target::{history, policy, with_history};
use super::{at, spec};

const STEP: i64 = 120;
const DAY: i64 = 86_400 / STEP;

/// The requests per second that keep a droplet fully busy.
const CAPACITY: f64 = 100.0;

/// A cluster that has had so many requests per second this many steps ago. The last 45 steps also
/// have CPU usage.
fn cluster(serving: usize, days: i64, rate: impl Fn(i64) -> f64) -> Observation {
    let time = |step: i64| at(-60 - step * STEP);
    let requests = (0..days * DAY).rev().map(|step| Sample { at: time(step), value: rate(step) });
    let serving = serving as f64;
    let cpu: Vec<(f64, f64)> = (0..45)
        .rev()
        .map(|step| (serving, (rate(step) / CAPACITY / serving * 100.0).min(100.0)))
        .collect();
    Observation {
        requests: Arc::new(Series::new(requests)),
        ..with_history(history(Metric::Cpu, &cpu))
    }
}

fn decide_with(observation: &Observation, forecast: ForecastMode) -> Decision {
    decide(observation, &spec(), &Policy { forecast, ..policy() })
}

/// Traffic that doubles every day within ten minutes, starting in two minutes.
fn office(step: i64) -> f64 {
    let until = (step % DAY + DAY) % DAY;
    if until == 0 { 296.0 } else { [592.0, 296.0][usize::from(until < DAY / 2)] }
}

#[test]
fn it_starts_droplets_before_they_are_needed() {
    let observation = cluster(4, 14, office);
    for mode in [ForecastMode::On, ForecastMode::Full] {
        let decision = decide_with(&observation, mode);
        assert_eq!((decision.action, decision.desired), (ScalingAction::Up, 8), "{decision}");
        assert!(
            decision
                .to_string()
                .starts_with("4 → 8: the load usually rises by up to 100% within 6m"),
            "{decision}"
        );
    }
    let advice = decide_with(&observation, ForecastMode::Advise);
    assert_eq!((advice.desired, advice.forecast.unwrap().droplets), (5, 8));
    assert_eq!(decide_with(&observation, ForecastMode::Off).forecast, None);
}

#[test]
fn a_single_burst_never_adds_droplets() {
    let burst = |step: i64| if (3 * DAY - 4..3 * DAY).contains(&step) { 3000.0 } else { 300.0 };
    assert_eq!(decide_with(&cluster(4, 14, burst), ForecastMode::Full).desired, 4);
    // A burst that has just ended is no reason to add droplets either, even without a forecast.
    let ended = |step: i64| if (4..12).contains(&step) { 400.0 } else { 36.0 };
    for mode in [ForecastMode::Off, ForecastMode::Full] {
        let decision = decide_with(&cluster(4, 14, ended), mode);
        assert!(decision.desired <= 4, "{decision}");
    }
}

#[test]
fn a_surprise_gets_the_target() {
    let jump = |step: i64| if step < 1 { 700.0 } else { 300.0 };
    let decision = decide_with(&cluster(10, 14, jump), ForecastMode::Full);
    assert_eq!(decision.desired, 12, "{decision}");
    assert!(decision.to_string().contains("with a reserve for unusual load"), "{decision}");
}

#[test]
fn only_what_is_usually_not_needed_is_removed() {
    let decision = decide_with(&cluster(9, 14, |_| 296.0), ForecastMode::Full);
    let text = "9 → 4: CPU 33%, and the forecast needs only 4";
    assert_eq!((decision.desired, decision.to_string().as_str()), (4, text));
    let mut young = cluster(9, 14, |_| 300.0);
    young.members[3].droplet.created_at = at(-600);
    assert_eq!(decide_with(&young, ForecastMode::Full).desired, 9, "it was added a moment ago");
    let outage = |step: i64| if step < 20 { 60.0 } else { 600.0 };
    assert_eq!(
        decide_with(&cluster(9, 14, outage), ForecastMode::Full).desired,
        9,
        "everyone may return at once"
    );
    let job = cluster(9, 14, |_| 300.0);
    let mut history = job.history.clone();
    let busy = history[30].values.get_mut(&Metric::Cpu).unwrap();
    busy.value = 75.0;
    let decision = decide_with(&Observation { history, ..job }, ForecastMode::Full);
    assert_eq!(decision.desired, 8, "a job that makes no requests will run again: {decision}");
}

#[test]
fn it_leaves_room_below_the_cpu_usage_at_which_responses_get_slow() {
    let desired = |serving: usize, rate: f64| {
        decide_with(&cluster(serving, 14, |_| rate), ForecastMode::Full).desired
    };
    assert_eq!(desired(9, 345.0), 5, "4 droplets would be at 86%");
    assert_eq!(desired(9, 315.0), 4, "4 droplets are at 79%");
}

#[test]
fn an_ordinary_fall_is_no_outage() {
    // An event has ended: the traffic fell to a third within 16 minutes, and has stayed there for
    // 20.
    let after_event = |step: i64| (200.0 + 50.0 * (step - 10) as f64).clamp(200.0, 600.0);
    let decision = decide_with(&cluster(9, 14, after_event), ForecastMode::Full);
    assert_eq!(decision.desired, 3, "{decision}");
}

#[test]
fn a_surprise_that_saturates_the_cluster_gets_one_reserve() {
    let jump = |step: i64| if step < 1 { 1100.0 } else { 300.0 };
    let decision = decide_with(&cluster(9, 14, jump), ForecastMode::Full);
    assert_eq!(decision.to_string(), "9 → 17: CPU 100%, and a full CPU hides some load");
}

#[test]
fn a_need_must_last_for_scale_up_after() {
    let policy = Policy {
        forecast: ForecastMode::Full,
        stabilization_up: Duration::from_secs(240),
        ..policy()
    };
    let desired = |samples: i64| {
        let jump = |step: i64| if step < samples { 700.0 } else { 300.0 };
        decide(&cluster(10, 14, jump), &spec(), &policy).desired
    };
    assert_eq!([desired(2), desired(3)], [10, 12]);
}

#[test]
fn shorter_steps_give_the_same_decisions() {
    const SHORT_STEP: i64 = 10;
    let outage = |step: i64| if step < 20 { 64.0 } else { 600.0 };
    let cases: [(usize, &dyn Fn(i64) -> f64); 3] = [(4, &office), (9, &|_| 296.0), (9, &outage)];
    for (serving, rate) in cases {
        let usual = cluster(serving, 14, rate);
        let split = |end: Timestamp| {
            (0..STEP / SHORT_STEP)
                .rev()
                .map(move |step| end - SignedDuration::from_secs(step * SHORT_STEP))
        };
        let requests =
            usual.requests.samples().iter().flat_map(|s| split(s.at).map(|at| Sample { at, ..*s }));
        let history =
            usual.history.iter().flat_map(|s| split(s.at).map(|at| LoadSample { at, ..s.clone() }));
        let short = Observation {
            requests: Arc::new(Series::new(requests)),
            history: history.collect(),
            ..usual.clone()
        };
        let metrics_step = Duration::from_secs(SHORT_STEP.unsigned_abs());
        let decision = decide(
            &short,
            &spec(),
            &Policy { forecast: ForecastMode::Full, metrics_step, ..policy() },
        );
        assert_eq!(decision.to_string(), decide_with(&usual, ForecastMode::Full).to_string());
    }
}

#[test]
fn without_history_the_target_decides() {
    let decision = decide_with(&cluster(4, 1, |_| 330.0), ForecastMode::Full);
    let plain = decide_with(&cluster(4, 1, |_| 330.0), ForecastMode::Off);
    assert!(decision.desired <= plain.desired, "{decision}");
    let unknown = Observation { requests: Arc::default(), ..cluster(4, 1, |_| 330.0) };
    assert_eq!(decide_with(&unknown, ForecastMode::Full).desired, plain.desired);
}

/// One droplet whose CPU usage follows from the step and the requests per second, which vary.
fn quiet_site(rate: impl Fn(i64) -> f64, cpu: impl Fn(i64, f64) -> f64) -> Observation {
    let varying = |step: i64| {
        rate(step) * [0.8, 1.0, 1.2, 0.9, 1.1][usize::try_from(step.rem_euclid(5)).unwrap()]
    };
    let usage: Vec<(f64, f64)> =
        (0..45).rev().map(|step| (1.0, cpu(step, varying(step)))).collect();
    Observation {
        requests: cluster(1, 14, varying).requests,
        ..with_history(history(Metric::Cpu, &usage))
    }
}

/// The traffic of a night, which ends in two minutes on every day.
fn before_morning(night: f64, day: f64) -> impl Fn(i64) -> f64 {
    move |step| if step.rem_euclid(DAY) < DAY / 2 { night } else { day }
}

#[test]
fn a_night_with_few_requests_and_other_work_still_prepares_the_morning() {
    let idles = |step: i64, _| 16.0 + (step % 2) as f64;
    let decision = decide_with(&quiet_site(before_morning(0.8, 40.0), idles), ForecastMode::Full);
    assert!(decision.desired >= 3, "{decision}");
}

#[test]
fn a_backup_before_the_morning_is_not_charged_to_its_requests() {
    let desired = |cpu: &dyn Fn(i64, f64) -> f64| {
        decide_with(&quiet_site(before_morning(0.05, 12.0), cpu), ForecastMode::Full).desired
    };
    assert_eq!(desired(&|step, _| if step < 6 { 3.0 } else { 50.0 }), 1);
    assert!(desired(&|step, _| 70.0 + (step % 2) as f64) <= 4);
}

#[test]
fn few_requests_cost_what_the_cpu_follows_them_with() {
    let desired = |night, day, cpu: &dyn Fn(i64, f64) -> f64| {
        decide_with(&quiet_site(before_morning(night, day), cpu), ForecastMode::Full).desired
    };
    // The busiest sample of the day needs 4.8 droplets, or six at 80%.
    assert!((6..=7).contains(&desired(0.1, 0.8, &|_, rate| rate * 500.0)));

    // A crawler is due beside an idle system, a long job and a backup.
    assert_eq!(desired(0.1, 3.0, &|step, _| 16.0 + (step % 2) as f64), 1);
    assert!(desired(0.1, 3.0, &|step, _| if step < 30 { 50.0 } else { 3.0 }) <= 3);
    assert!(desired(0.1, 3.0, &|step, _| if step < 7 { 100.0 } else { 3.0 }) <= 2);
}

#[test]
fn flat_traffic_of_heavy_requests_is_forecast_like_light_ones() {
    let light = cluster(4, 14, before_morning(296.0, 592.0));
    let few = light.requests.samples().iter().map(|it| Sample { value: it.value / 1000.0, ..*it });
    let heavy = Observation { requests: Arc::new(Series::new(few)), ..light.clone() };
    let decision = decide_with(&heavy, ForecastMode::Full);
    assert_eq!(decision.desired, 8, "{decision}");
}
