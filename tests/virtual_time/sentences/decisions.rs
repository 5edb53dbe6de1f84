//! Decisions, and what prevents them.

use std::collections::BTreeMap;

use dropscale::cluster::{
    DropletId, FailureClass, MassFailure, Metric, Problem, ToAdvice, Unchecked,
};
use dropscale::policy::{
    Decision, Forecast, Holder, NotChanged, NotReleased, NotRemovable, Policy, Reason, Refusal,
    Surge, decide,
};

use super::{Example, MINUTES, example, now, s};
use crate::policy::target::{history, policy, with_history};
use crate::policy::{loads, spec};

/// Decides about a cluster with a target for one metric, after these numbers of droplets and
/// values.
pub fn with_target(metric: Metric, target: f64, steps: &[&[(f64, f64)]]) -> Decision {
    let policy = Policy { targets: BTreeMap::from([(metric, target)]), ..policy() };
    decide(&with_history(history(metric, &steps.concat())), &spec(), &policy)
}

fn targets() -> Vec<Decision> {
    let cpu = |steps: &[&[(f64, f64)]]| with_target(Metric::Cpu, 60.0, steps);
    let time = |steps: &[&[(f64, f64)]]| with_target(Metric::ResponseTime, 250.0, steps);
    vec![
        cpu(&[&[(6.0, 55.0); 10]]),
        cpu(&[&[(6.0, 84.0); 10]]),
        cpu(&[&[(6.0, 60.3); 10]]),
        cpu(&[&[(6.0, 100.0); 10]]),
        cpu(&[&[(6.0, 30.0); 10]]),
        cpu(&[&[(6.0, 30.0); 9], &[(6.0, 70.0)]]),
        cpu(&[&[(6.0, 55.0); 9], &[(6.0, 38.0)]]),
        cpu(&[&[(6.0, 58.0); 9], &[(5.5, 63.0)]]),
        cpu(&[&[(5.0, 70.0); 9], &[(5.5, 70.0)]]),
        cpu(&[&[(15.0, 90.0); 10]]),
        cpu(&[&[(20.0, 90.0); 10]]),
        time(&[&[(6.0, 190.0); 10]]),
        time(&[&[(6.0, 190.0); 9], &[(6.0, 107.0)]]),
        time(&[&[(6.0, 107.0); 10]]),
        time(&[&[(1.0, 107.0); 10]]),
        time(&[&[(6.0, 300.0); 10]]),
        time(&[&[(6.0, 190.0); 9], &[(6.0, 300.0)]]),
        time(&[&[(5.0, 300.0); 5], &[(6.0, 300.0); 5]]),
        with_target(Metric::Memory, 80.0, &[&[(6.0, 40.0); 10]]),
        with_target(Metric::Memory, 80.0, &[&[(6.0, 70.0); 9], &[(6.0, 82.0)]]),
    ]
}

pub fn decisions() -> Vec<Example> {
    let by_thresholds = |load| decide(&loads(&[load; 3]), &spec(), &crate::policy::policy());
    let [up, down, none] = [0.9, 0.1, 0.5].map(by_thresholds);
    let (metrics, droplets) = (vec![Metric::Cpu], vec![s("web002")]);
    let forecast = Forecast {
        at: now(),
        within: MINUTES,
        droplets: 5,
        work: 3.7,
        growth: 0.24,
        is_usual: true,
        later: None,
    };
    let until = none.at + MINUTES;
    let others = [
        (&none, Reason::NotAllCalm { calm: vec![Metric::Load], others: metrics.clone() }),
        (&up, Reason::Forecast { forecast }),
        (&up, Reason::Surge { surge: Surge { cpu: 99.0, is_saturated: true, droplets: 4 } }),
        (&up, Reason::BelowMinimum { min: 4 }),
        (&down, Reason::AboveMaximum { max: 2 }),
        (
            &down,
            Reason::Unhealthy { droplet: DropletId(2), name: s("web002"), failing_for: MINUTES },
        ),
        (&down, Reason::FailsHook { droplets: vec![DropletId(2)], names: vec![s("web002")] }),
        (&down, Reason::HarmfulDroplet { droplet: DropletId(2), name: s("web002") }),
        (&none, Reason::Unknown { metrics: metrics.clone(), droplets }),
        (&none, Reason::WaitingForSamples { metrics, until }),
        (&none, Reason::NoThresholds),
        (&none, Reason::NoneServing),
        (
            &none,
            Reason::NoLoadBalancer {
                problem: Problem::NoLoadBalancer { name: s("web-lb"), closest: None },
            },
        ),
    ];
    let others = others.map(|(decision, reason)| Decision { reason, ..decision.clone() });
    let all = targets().into_iter().chain([up, down, none]).chain(others);
    all.map(|decision| example(&decision.reason, decision.to_string())).collect()
}

fn of_droplets() -> impl Iterator<Item = Refusal> {
    use NotRemovable as R;
    let not_removable =
        [R::Unknown, R::Base, R::BaseElsewhere, R::Guest, R::Protected, R::Draining];
    let changed_meanwhile =
        [R::NotFailing, R::NoException, R::Disowned, R::LeftCluster, R::Detached, R::Untagged];
    let not_changed = [
        NotChanged::Unknown,
        NotChanged::Guest { command: s("doctl compute droplet-action power-on 2") },
        NotChanged::Unfinished,
        NotChanged::Detached,
        NotChanged::Retired,
        NotChanged::Attached,
        NotChanged::On,
        NotChanged::Off,
        NotChanged::NeedsTag { tag: s("web") },
    ];
    let not_removed = not_removable
        .into_iter()
        .chain(changed_meanwhile)
        .map(|why| Refusal::NotRemovable { name: s("web002"), why });
    not_removed.chain(not_changed.map(|why| Refusal::NotChanged { name: s("web002"), why }))
}

fn of_releases() -> impl Iterator<Item = Refusal> {
    let all = [
        NotReleased::Running,
        NotReleased::NotRunning,
        NotReleased::Waiting,
        NotReleased::Changed,
        NotReleased::Rejected {
            version: s("web-v2"),
            why: s("web004 fails the load balancer's health check"),
        },
        NotReleased::SnapshotDeleted { id: 7 },
        NotReleased::UnknownSize { size: s("large"), suggestion: String::new() },
        NotReleased::DiskTooSmall { size: s("s-1vcpu-1gb"), disk_gib: 25, needs_gib: 50 },
        NotReleased::TooExpensive { monthly: s("72"), limit: 60 },
        NotReleased::Detached { name: s("web004") },
        NotReleased::Untagged { name: s("web004"), id: DropletId(4) },
        NotReleased::GaveUp { failures: 3, class: FailureClass::Boot },
        NotReleased::Blocked {
            why: Box::new(Refusal::AtMaximum { max: 4, off: 0 }),
            way_out: s("Pass --extra").into(),
        },
        NotReleased::Unchecked(Unchecked::NoHttp),
        NotReleased::InUse { version: s("web-v2") },
    ];
    all.into_iter().map(Refusal::NotReleased)
}

pub fn refusals() -> Vec<Example> {
    let droplets = || vec![s("web003"), s("web002")];
    let all = [
        Refusal::AtMaximum { max: 4, off: 0 },
        Refusal::AtMaximum { max: 4, off: 1 },
        Refusal::SpendingLimit { limit: 60, is_price_known: true },
        Refusal::SpendingLimit { limit: 60, is_price_known: false },
        Refusal::AtMinimum { min: 2 },
        Refusal::NoClone { guests: 2 },
        Refusal::MassFailure(MassFailure { failing: 4, checked: 5 }),
        Refusal::WouldOverload { metrics: vec![Metric::Cpu] },
        Refusal::BeingCreated { droplets: droplets() },
        Refusal::Incomplete { problem: Problem::UnusedTag { tag: s("web") } },
        Refusal::SnapshotElsewhere { snapshot: s("web-v2"), region: s("nyc3") },
        Refusal::LoadBalancerFull { name: s("web-lb"), count: 10 },
        Refusal::DropletLimit { limit: 10 },
        Refusal::Locked(Holder { host: Some(s("bastion")), expires_in: MINUTES }),
        Refusal::Reserved(Holder { host: None, expires_in: MINUTES }),
        Refusal::PersonWaiting(Holder { host: Some(s("laptop")), expires_in: MINUTES }),
        Refusal::Busy,
        Refusal::Unfinished { droplets: droplets() },
        Refusal::Cooldown { remaining: MINUTES },
        Refusal::Paused { remaining: MINUTES },
        Refusal::BackingOff { remaining: MINUTES, failures: 2, class: FailureClass::Health },
        Refusal::HarmfulDroplet { remaining: MINUTES },
        Refusal::ContradictoryLimits { min: 5, max: 4 },
        Refusal::NoneToSpare { droplets: s("web002"), min: 2 },
        Refusal::NoneToSpareYet { droplets: s("web002") },
        Refusal::NoDrainCommand,
        Refusal::DrainStuck { droplets: droplets() },
        Refusal::LastOfVersion,
        Refusal::NothingToAttach,
        Refusal::NothingToFinish,
        Refusal::UpOnly,
        Refusal::AdviseOnly,
        Refusal::ReadOnly,
        Refusal::DryRun,
    ];
    all.into_iter()
        .chain(of_droplets())
        .chain(of_releases())
        .map(|it| example(&it, it.to_advice().plain()))
        .collect()
}
