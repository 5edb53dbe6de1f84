//! Targets that more droplets may not help with: memory and response time.

use std::collections::BTreeMap;

use dropscale::cluster::{Estimate, Metric};
use dropscale::policy::{Policy, decide};

use super::spec;
use super::target::{history, policy, with_history};

fn desired(metric: Metric, target: f64, steps: &[(f64, f64)]) -> usize {
    let policy = Policy { targets: BTreeMap::from([(metric, target)]), ..policy() };
    decide(&with_history(history(metric, steps)), &spec(), &policy).desired
}

#[test]
fn they_add_one_droplet_at_a_time_and_another_only_if_it_helped() {
    for metric in [Metric::Memory, Metric::ResponseTime] {
        let mut steps = vec![(3.0, 95.0); 10];
        assert_eq!(desired(metric, 50.0, &steps), 4);
        steps.push((3.6, 95.0));
        assert_eq!(
            desired(metric, 50.0, &[&steps[..], &[(4.0, 94.0)]].concat()),
            4,
            "its effect is not known yet"
        );
        assert_eq!(desired(metric, 50.0, &[&steps[..], &[(4.0, 80.0); 3]].concat()), 5);
        assert_eq!(desired(metric, 50.0, &[&steps[..], &[(4.0, 94.0); 3]].concat()), 4);
    }
}

#[test]
fn one_slow_sample_is_ignored() {
    assert_eq!(
        desired(Metric::ResponseTime, 200.0, &[(3.0, 150.0), (3.0, 150.0), (3.0, 900.0)]),
        3
    );
}

#[test]
fn fast_responses_allow_removing_one_droplet() {
    assert_eq!(desired(Metric::ResponseTime, 200.0, &[(5.0, 150.0); 10]), 5);
    assert_eq!(desired(Metric::ResponseTime, 200.0, &[(5.0, 40.0); 10]), 4);
}

#[test]
fn memory_never_prevents_scaling_down() {
    let policy = Policy {
        targets: BTreeMap::from([(Metric::Cpu, 60.0), (Metric::Memory, 70.0)]),
        ..policy()
    };
    let mut observation = with_history(history(Metric::Cpu, &[(6.0, 20.0); 10]));
    assert_eq!(decide(&observation, &spec(), &policy).desired, 2, "not even without data");
    for sample in &mut observation.history {
        sample.values.insert(Metric::Memory, Estimate::exact(65.0));
    }
    assert_eq!(decide(&observation, &spec(), &policy).desired, 2);
}

#[test]
fn a_reason_does_not_compare_a_number_with_itself() {
    let policy = Policy { targets: BTreeMap::from([(Metric::ResponseTime, 250.0)]), ..policy() };
    for ms in [124.8, 125.2] {
        let observation = with_history(history(Metric::ResponseTime, &[(5.0, 150.0), (5.0, ms)]));
        let why = decide(&observation, &spec(), &policy).why();
        assert_eq!(why.matches("125 ms").count(), 1, "{why}");
    }
}
