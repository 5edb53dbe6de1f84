//! Target tracking: several droplets at once, from the past load alone.

use std::collections::BTreeMap;
use std::time::Duration;

use dropscale::cluster::{Estimate, LoadBalancer, LoadSample, Membership, Metric, Observation};
use dropscale::policy::target::LOOKBACK_STEPS;
use dropscale::policy::{Decision, Policy, ScalingAction, ScalingMode, decide};
use proptest::prelude::*;

use super::{at, loads, spec};

const STEP: i64 = 120;

pub fn policy() -> Policy {
    Policy { max: 20, targets: BTreeMap::from([(Metric::Cpu, 60.0)]), ..Policy::default() }
}

/// One sample per step until a minute ago, each with the number of serving droplets and the mean of
/// a metric.
pub fn history(metric: Metric, steps: &[(f64, f64)]) -> Vec<LoadSample> {
    let first = -60 - STEP * (i64::try_from(steps.len()).unwrap() - 1);
    let sample = |(i, (serving, value)): (i64, &(f64, f64))| LoadSample {
        at: at(first + i * STEP),
        serving: *serving,
        reporting: 10,
        missing: 0,
        values: BTreeMap::from([(metric, Estimate::exact(*value))]),
    };
    (0..).zip(steps).map(sample).collect()
}

/// A cluster with the droplets of the last step and this history of its CPU usage.
fn cluster(steps: &[(f64, f64)]) -> Observation {
    with_history(history(Metric::Cpu, steps))
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a handful of droplets"
)]
pub fn with_history(history: Vec<LoadSample>) -> Observation {
    let count = history.last().unwrap().serving as usize;
    // A load balancer lists only ten droplets by ID.
    let load_balancer = Some(LoadBalancer::example(Membership::ByTag("web".to_owned())));
    Observation { history, load_balancer, ..super::cluster(&vec![None; count]) }
}

fn decide_with(observation: &Observation, policy: &Policy) -> Decision {
    decide(observation, &spec(), policy)
}

/// The decision with a target of 60%: the resulting count and the explanation.
fn outcome(steps: &[(f64, f64)]) -> (usize, String) {
    let decision = decide_with(&cluster(steps), &policy());
    (decision.desired, decision.to_string())
}

#[test]
fn it_adds_as_many_droplets_as_are_needed_at_once() {
    let (desired, text) = outcome(&[(8.0, 84.0); 10]);
    assert_eq!((desired, text.as_str()), (12, "8 → 12: CPU 84%, target 60%"));
    assert_eq!(outcome(&[(8.0, 60.0); 10]).0, 8, "the target itself is fine");
    assert_eq!(outcome(&[(1.0, 20.0); 10]).0, 1, "one droplet always stays");
}

#[test]
fn the_explanation_fits_the_number_of_droplets() {
    let mut steps = vec![(4.0, 90.0); 9];
    steps.push((4.0, 70.0));
    assert_eq!(
        outcome(&steps).1,
        "4 → 5: CPU 70%, target 60%",
        "an earlier need is no reason to add"
    );
    assert_eq!(outcome(&[(3.0, 60.3); 10]).1, "3 → 4: CPU is just above its target of 60%");
    let scaled = Observation { history: cluster(&[(2.0, 31.0); 10]).history, ..loads(&[0.5; 3]) };
    let text = decide_with(&scaled, &policy()).to_string();
    assert_eq!(text, "3 → 2: CPU would be 21%, target 60%");
}

#[test]
fn samples_from_before_a_change_remain_valid() {
    // The load of 7.2 busy droplets was 90% of 8 droplets and is now 60% of 12.
    let mut steps = vec![(8.0, 90.0); 9];
    assert_eq!(outcome(&steps).0, 12);
    steps.extend([(12.0, 60.0); 2]);
    assert_eq!(outcome(&steps).0, 12);
}

#[test]
fn it_scales_down_only_to_what_was_needed_in_the_last_ten_minutes() {
    let mut steps = vec![(10.0, 60.0); 10];
    steps.extend([(10.0, 48.0); 3]);
    steps.extend([(10.0, 30.0); 2]);
    let (desired, text) = outcome(&steps);
    assert_eq!(desired, 10, "{text}");
    assert!(text.starts_with("no change: CPU 30%"), "{text}");
    assert!(text.ends_with("but 10 droplets were needed 11m ago"), "{text}");
    steps.extend([(10.0, 30.0); 40]);
    assert_eq!(outcome(&steps), (5, "10 → 5: CPU 30%, target 60%".to_owned()));
}

#[test]
fn a_fluctuating_load_keeps_room_for_its_peaks() {
    let steady = [(4.0, 50.0); 30];
    let fluctuating: Vec<_> = (0..31).map(|i| (4.0, if i % 4 < 2 { 30.0 } else { 50.0 })).collect();
    let (calm, busy) = (outcome(&steady), outcome(&fluctuating));
    assert_eq!(calm.0, 4, "{}", calm.1);
    assert!(busy.0 > 4 && busy.1.contains("room for peaks"), "{}", busy.1);
}

#[test]
fn a_saturated_cpu_hides_load() {
    assert_eq!(outcome(&[(4.0, 94.0); 10]).0, 7);
    assert_eq!(outcome(&[(4.0, 100.0); 10]).0, 10);
}

#[test]
fn several_targets_need_the_most_demanding_one() {
    let mut observation = cluster(&[(4.0, 60.0); 10]);
    for sample in &mut observation.history {
        sample.values.insert(Metric::Requests, Estimate::exact(150.0));
    }
    let policy = Policy {
        targets: BTreeMap::from([(Metric::Cpu, 60.0), (Metric::Requests, 100.0)]),
        ..policy()
    };
    let decision = decide_with(&observation, &policy);
    assert_eq!(decision.to_string(), "4 → 6: Reqs/droplet 150/s, target 100/s");
}

#[test]
fn unknown_is_never_zero() {
    let missing = |steps: &[(f64, f64)], missing| {
        let mut observation = cluster(steps);
        observation.history.last_mut().unwrap().missing = missing;
        decide_with(&observation, &policy()).desired
    };
    assert_eq!(missing(&[(10.0, 30.0); 10], 0), 5);
    assert_eq!(missing(&[(10.0, 30.0); 10], 1), 10, "one silent droplet prevents scaling down");
    assert_eq!(missing(&[(10.0, 90.0); 10], 5), 15, "but not scaling up");
    assert_eq!(missing(&[(10.0, 90.0); 10], 11), 10, "data from a minority is not enough");
    let mut old = cluster(&[(10.0, 90.0); 10]);
    old.at = at(700);
    assert_eq!(decide_with(&old, &policy()).desired, 10, "old samples don't count");
    let decision = decide_with(&Observation { history: Vec::new(), ..old }, &policy());
    assert!(decision.to_string().starts_with("no change: no data for CPU"), "{decision}");
}

#[test]
fn a_change_must_exceed_the_margin_of_error() {
    let desired = |value, margin| {
        let mut observation = cluster(&[(10.0, value); 10]);
        for sample in &mut observation.history {
            sample.values.insert(Metric::Cpu, Estimate { value, margin });
        }
        decide_with(&observation, &policy()).desired
    };
    assert_eq!((desired(70.0, 0.0), desired(70.0, 5.0), desired(70.0, 12.0)), (12, 11, 10));
    assert_eq!((desired(40.0, 0.0), desired(40.0, 5.0), desired(40.0, 25.0)), (7, 8, 10));
}

#[test]
fn limits_and_modes_are_respected() {
    let busy = cluster(&[(8.0, 90.0); 10]);
    let calm = cluster(&[(8.0, 15.0); 10]);
    let desired = |observation, change: fn(&mut Policy)| {
        let mut policy = policy();
        change(&mut policy);
        let decision = decide_with(observation, &policy);
        (decision.desired, decision.change())
    };
    assert_eq!(desired(&busy, |_| {}), (12, 4));
    assert_eq!(desired(&busy, |p| p.max = 10), (10, 2));
    assert_eq!(desired(&busy, |p| p.max = 8), (8, 0));
    assert_eq!(desired(&busy, |p| p.max_step = Some(3)), (11, 3));
    assert_eq!(desired(&calm, |_| {}), (2, 6));
    assert_eq!(desired(&calm, |p| p.min = 5), (5, 3));
    assert_eq!(desired(&calm, |p| p.max_step = Some(1)), (7, 1));
    assert_eq!(desired(&calm, |p| p.mode = ScalingMode::UpOnly).1, 0);
    assert_eq!(desired(&busy, |p| p.mode = ScalingMode::UpOnly).1, 4);
    assert_eq!(desired(&busy, |p| p.mode = ScalingMode::Advise).1, 0);
    assert_eq!(
        desired(&cluster(&[(3.0, 10.0); 10]), |p| p.min = 6),
        (6, 3),
        "the minimum is reached at once"
    );
}

#[test]
fn stabilization_delays_scaling_up() {
    let mut steps = vec![(8.0, 50.0); 30];
    steps.push((8.0, 90.0));
    let patient = Policy { stabilization_up: Duration::from_secs(300), ..policy() };
    let desired = |steps: &[(f64, f64)]| decide_with(&cluster(steps), &patient).desired;
    assert_eq!(desired(&steps), 8);
    steps.extend([(8.0, 90.0); 3]);
    assert!(desired(&steps) >= 12);
}

fn any_steps() -> impl Strategy<Value = Vec<(f64, f64)>> {
    prop::collection::vec(
        (1..20_u8, 0.0..100.0_f64).prop_map(|(serving, cpu)| (f64::from(serving), cpu)),
        1..100,
    )
}

proptest! {
    #[test]
    fn the_desired_count_is_within_the_limits(steps in any_steps(), min in 1..5_usize, more in 0..9_usize) {
        let policy = Policy { min, max: min + more, ..policy() };
        let decision = decide_with(&cluster(&steps), &policy);
        let (min, max) = (min.min(decision.current), policy.max.max(decision.current));
        prop_assert!((min..=max).contains(&decision.desired), "{decision}");
        prop_assert!(decision.change() == 0 || decision.action != ScalingAction::NoChange);
    }

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn more_load_never_needs_fewer_droplets(steps in any_steps(), factor in 1.0..3.0_f64) {
        let policy = Policy { max: 1000, targets: BTreeMap::from([(Metric::Load, 60.0)]), ..policy() };
        let desired = |steps: &[(f64, f64)]| decide_with(&with_history(history(Metric::Load, steps)), &policy).desired;
        let scaled: Vec<_> = steps.iter().map(|(serving, load)| (*serving, load * factor)).collect();
        prop_assert!(desired(&scaled) >= desired(&steps));
    }

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn a_single_run_decides_like_a_long_one(steps in any_steps()) {
        let long = cluster(&steps);
        let recent = steps.len().saturating_sub(LOOKBACK_STEPS as usize);
        prop_assert_eq!(decide_with(&long, &policy()), decide_with(&cluster(&steps[recent..]), &policy()));
    }
}

#[test]
fn a_droplet_that_was_added_in_a_calm_moment_does_not_disable_a_target() {
    let steps = [[(2.0, 100.0); 4], [(3.0, 100.0); 4], [(3.0, 4535.0); 4]].concat();
    let policy = Policy { targets: [(Metric::ResponseTime, 250.0)].into(), ..policy() };
    assert_eq!(
        decide_with(&with_history(history(Metric::ResponseTime, &steps)), &policy).desired,
        4
    );
}

#[test]
fn the_memory_of_a_minority_adds_nothing() {
    let policy = Policy { targets: [(Metric::Memory, 70.0)].into(), ..policy() };
    for (reporting, desired) in [(2, 8), (6, 9)] {
        let samples = history(Metric::Memory, &[(8.0, 95.0); 5]).into_iter();
        let samples = samples
            .map(|sample| LoadSample { reporting, missing: 8 - reporting, ..sample })
            .collect();
        assert_eq!(decide_with(&with_history(samples), &policy).desired, desired);
    }
}
