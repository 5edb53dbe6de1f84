//! Decisions by thresholds: one droplet at a time.

use dropscale::cluster::{
    Backoff, CooldownTag, DropletStatus, FailureClass, Health, Lock, Metric, Nonce, Observation,
    OperationTag, PROTECT_TAG, Reading, Role,
};
use dropscale::policy::{ScalingAction, decide};

use super::{at, loads, policy, spec};

type Change = fn(&mut Observation);
type Case = (&'static str, &'static [f64], Change, ScalingAction, ScalingAction, &'static str);

/// What is expected, the loads, other conditions, the wanted action, the actual one, and a part of
/// the explanation.
const CASES: &[Case] = &[
    (
        "one busy metric is enough to scale up",
        &[0.9],
        |_| {},
        ScalingAction::Up,
        ScalingAction::Up,
        "Load per vCPU 0.90 is above 0.70, CPU 90% is above",
    ),
    (
        "a value that rounds to the threshold is just above it",
        &[0.701, 0.701],
        |_| {},
        ScalingAction::Up,
        ScalingAction::Up,
        "0.70 is just above 0.70",
    ),
    (
        "a value equal to the threshold does not cross it",
        &[0.7, 0.7],
        |_| {},
        ScalingAction::NoChange,
        ScalingAction::NoChange,
        "between their thresholds",
    ),
    (
        "scaling down needs all metrics to be calm",
        &[0.1, 0.1],
        |_| {},
        ScalingAction::Down,
        ScalingAction::Down,
        " is below 30%",
    ),
    (
        "one metric that is not calm prevents scaling down",
        &[0.1, 0.1],
        |s| {
            for m in &mut s.members {
                m.readings.insert(Metric::Cpu, Reading { value: 50.0, at: at(-60) });
            }
        },
        ScalingAction::NoChange,
        ScalingAction::NoChange,
        "no change: CPU 50% is not below 30%",
    ),
    (
        "the maximum is never exceeded",
        &[0.9, 0.9, 0.9, 0.9],
        |_| {},
        ScalingAction::Up,
        ScalingAction::NoChange,
        "maximum of 4",
    ),
    (
        "the minimum is kept",
        &[0.1],
        |_| {},
        ScalingAction::Down,
        ScalingAction::NoChange,
        "minimum of 1 serving droplet",
    ),
    (
        "enough capacity is left after scaling down",
        &[0.29, 0.29],
        |s| {
            for m in &mut s.members {
                m.readings.insert(Metric::Load, Reading { value: 0.299, at: at(-60) });
                m.readings.insert(Metric::Cpu, Reading { value: 5.0, at: at(-60) });
            }
        },
        ScalingAction::Down,
        ScalingAction::Down,
        " is below 30%",
    ),
    (
        "the cooldown delays scaling",
        &[0.9],
        |s| s.cooldown_tags = vec![CooldownTag { at: at(-50) }],
        ScalingAction::Up,
        ScalingAction::NoChange,
        "cooling down, 1m 10s left",
    ),
    (
        "a cooldown tag in the future is ignored",
        &[0.9],
        |s| s.cooldown_tags = vec![CooldownTag { at: at(5000) }],
        ScalingAction::Up,
        ScalingAction::Up,
        "is above 0.70",
    ),
    (
        "the newest cooldown tag counts",
        &[0.9],
        |s| s.cooldown_tags = vec![CooldownTag { at: at(-500) }, CooldownTag { at: at(-20) }],
        ScalingAction::Up,
        ScalingAction::NoChange,
        "1m 40s left",
    ),
    (
        "another operation prevents scaling",
        &[0.9],
        |s| s.locks = vec![Lock::new(at(-5), Nonce::new(1))],
        ScalingAction::Up,
        ScalingAction::NoChange,
        "another operation is running",
    ),
    (
        "an expired lock is ignored",
        &[0.9],
        |s| s.locks = vec![Lock::new(at(-50_000), Nonce::new(1))],
        ScalingAction::Up,
        ScalingAction::Up,
        "is above 0.70",
    ),
    (
        "an unfinished operation is finished first",
        &[0.9, 0.9],
        |s| {
            s.members[1]
                .droplet
                .tags
                .push(OperationTag { at: at(-900), nonce: Nonce::new(1) }.pending());
        },
        ScalingAction::Up,
        ScalingAction::NoChange,
        "an earlier operation is unfinished (web001)",
    ),
    (
        "a failed operation delays the next one",
        &[0.9],
        |s| s.backoffs = vec![Backoff { until: at(30), failures: 2, class: FailureClass::Boot }],
        ScalingAction::Up,
        ScalingAction::NoChange,
        "next try in 30s",
    ),
    (
        "missing data prevents scaling down",
        &[0.1, 0.1, 0.1],
        |s| s.members[2].readings.clear(),
        ScalingAction::NoChange,
        ScalingAction::NoChange,
        "no data for Load per vCPU, CPU from web002",
    ),
    (
        "missing data from a few droplets does not prevent scaling up",
        &[0.9, 0.9, 0.9],
        |s| s.members[2].readings.clear(),
        ScalingAction::Up,
        ScalingAction::Up,
        "is above 0.70",
    ),
    (
        "missing data from most droplets prevents scaling up",
        &[0.9, 0.9, 0.9],
        |s| {
            s.members[1].readings.clear();
            s.members[2].readings.clear();
        },
        ScalingAction::NoChange,
        ScalingAction::NoChange,
        "no data for",
    ),
    (
        "old readings are ignored",
        &[0.9],
        |s| {
            for m in &mut s.members {
                m.readings.values_mut().for_each(|r| r.at = at(-700));
            }
        },
        ScalingAction::NoChange,
        ScalingAction::NoChange,
        "no data for",
    ),
    (
        "fewer droplets than the minimum scale up without metrics",
        &[],
        |s| s.base = None,
        ScalingAction::Up,
        ScalingAction::NoChange,
        "there is no base droplet \"web-base\"",
    ),
    (
        "more droplets than the maximum scale down",
        &[0.9, 0.9, 0.9, 0.9, 0.9],
        |_| {},
        ScalingAction::Down,
        ScalingAction::Down,
        "more droplets than the maximum",
    ),
    (
        "a protected clone is not removed",
        &[0.1, 0.1],
        |s| s.members[1].droplet.tags.push(PROTECT_TAG.to_owned()),
        ScalingAction::Down,
        ScalingAction::NoChange,
        "no clone can be removed",
    ),
    (
        "a droplet with an unknown status is not missing",
        &[0.5, 0.5],
        |s| s.members[1].droplet.status = DropletStatus::Unknown,
        ScalingAction::NoChange,
        ScalingAction::NoChange,
        "between their thresholds",
    ),
    (
        "a backoff that ends too late is ignored",
        &[0.9],
        |s| {
            s.backoffs =
                vec![Backoff { until: at(300_000_000), failures: 2, class: FailureClass::Boot }];
        },
        ScalingAction::Up,
        ScalingAction::Up,
        "is above 0.70",
    ),
    (
        "an operation tag on a guest is ignored",
        &[0.9, 0.9],
        |s| {
            s.members[1].role = Role::Guest;
            s.members[1]
                .droplet
                .tags
                .push(OperationTag { at: at(-900), nonce: Nonce::new(1) }.pending());
        },
        ScalingAction::Up,
        ScalingAction::Up,
        "is above 0.70",
    ),
    (
        "a guest with a draining tag still serves",
        &[0.5, 0.5],
        |s| {
            s.members[1].role = Role::Guest;
            s.members[1]
                .droplet
                .tags
                .push(OperationTag { at: at(-900), nonce: Nonce::new(1) }.draining());
        },
        ScalingAction::NoChange,
        ScalingAction::NoChange,
        "between their thresholds",
    ),
    (
        "scaling up needs the snapshot",
        &[0.9],
        |s| s.snapshot = None,
        ScalingAction::Up,
        ScalingAction::NoChange,
        "there is no snapshot",
    ),
    (
        "guests count towards the maximum, but never cause a removal",
        &[0.9, 0.9, 0.9, 0.9, 0.9],
        |s| s.members[2].role = Role::Guest,
        ScalingAction::Up,
        ScalingAction::NoChange,
        "maximum of 4",
    ),
    (
        "guests are never removed",
        &[0.1, 0.1, 0.1],
        |s| s.members[1..].iter_mut().for_each(|m| m.role = Role::Guest),
        ScalingAction::Down,
        ScalingAction::NoChange,
        "the other 2 droplets were not created by dropscale (see `dropscale adopt`)",
    ),
    (
        "droplets that are off count towards the maximum",
        &[0.9, 0.9, 0.9, 0.9],
        |s| s.members[1].droplet.status = DropletStatus::Off,
        ScalingAction::Up,
        ScalingAction::NoChange,
        "one is off",
    ),
    (
        "unhealthy idle droplets do not lower the average",
        &[0.9, 0.9, 0.0, 0.0],
        |s| s.members[3].health = Health::Unhealthy,
        ScalingAction::NoChange,
        ScalingAction::NoChange,
        "between their thresholds",
    ),
    (
        "a busy healthy droplet counts even if most fail their health check",
        &[0.0, 0.0, 0.9],
        |s| s.members[..2].iter_mut().for_each(|m| m.health = Health::Unhealthy),
        ScalingAction::Up,
        ScalingAction::Up,
        "is above 0.70",
    ),
    (
        "nothing is removed while most droplets fail their health check",
        &[0.1, 0.1, 0.1, 0.1, 0.1],
        |s| {
            s.members.pop();
            s.members[1..].iter_mut().for_each(|m| m.health = Health::Unhealthy);
        },
        ScalingAction::Down,
        ScalingAction::NoChange,
        "3 of 4 droplets fail the health check",
    ),
    (
        "scaling up continues when all droplets fail their health check",
        &[0.1, 0.1],
        |s| s.members.iter_mut().for_each(|m| m.health = Health::Unhealthy),
        ScalingAction::Up,
        ScalingAction::Up,
        "fewer droplets are serving than the minimum",
    ),
    (
        "detached clones do not lower the average",
        &[0.9, 0.0],
        |s| s.members[1].attached = false,
        ScalingAction::Up,
        ScalingAction::Up,
        "is above 0.70",
    ),
];

#[test]
fn each_case_leads_to_the_expected_decision() {
    for (what, readings, change, wanted, action, reason) in CASES {
        let mut seen = loads(readings);
        change(&mut seen);
        let decision = decide(&seen, &spec(), &policy());
        assert_eq!((decision.wanted, decision.action), (*wanted, *action), "{what}: {decision}");
        assert!(decision.to_string().contains(reason), "{what}: {decision}");
    }
}
