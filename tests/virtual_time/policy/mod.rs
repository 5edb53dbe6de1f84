//! The scaling rule: a table of cases, and in `properties` what is true for any cluster.

mod forecast;
mod properties;
mod reasons;
mod stepwise;
pub mod target;
mod thresholds;

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use dropscale::cluster::{
    ClusterSpec, CooldownTag, Droplet, DropletId, DropletStatus, FailureClass, Health, Image,
    LoadBalancer, Member, Membership, Metric, Nonce, Observation, OperationTag, Reading, Role,
    Size, ToAdvice,
};
use dropscale::policy::{Policy, Reason, ScalingAction, decide};
use dropscale::scaling::{Change, PlanOptions, Refusal, Selection};
use dropscale::simulator::Scenario;
use jiff::Timestamp;

const NOW: i64 = 1_780_000_000;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(NOW + second).unwrap()
}

pub fn spec() -> ClusterSpec {
    static DEMO: LazyLock<ClusterSpec> =
        LazyLock::new(|| Scenario::named("demo").unwrap().cluster_spec());
    DEMO.clone()
}

pub fn policy() -> Policy {
    Policy {
        min: 1,
        max: 4,
        scaling_interval: Duration::from_secs(120),
        scale_up: BTreeMap::from([(Metric::Load, 0.7), (Metric::Cpu, 80.0)]),
        scale_down: BTreeMap::from([(Metric::Load, 0.3), (Metric::Cpu, 30.0)]),
        stale_after: Duration::from_secs(600),
        ..Policy::default()
    }
}

pub fn droplet(number: u64) -> Droplet {
    Droplet {
        id: DropletId(number),
        name: if number == 0 { "web-base".to_owned() } else { format!("web{number:03}") },
        status: DropletStatus::Active,
        locked: false,
        created_at: at(-100_000 + i64::try_from(number).unwrap()),
        size: Size {
            slug: "s-1vcpu-1gb".to_owned(),
            vcpus: 1,
            memory_mib: 1024,
            disk_gib: 25,
            price: None,
        },
        region: "nyc3".to_owned(),
        image: None,
        vpc: None,
        subnet: None,
        tags: vec!["web".to_owned()],
        addresses: Vec::new(),
        has_volumes: false,
        is_from_marketplace: false,
        features: Vec::new(),
    }
}

/// A base droplet and clones that all serve, each with this load and CPU usage, or without data.
fn cluster(readings: &[Option<(f64, f64)>]) -> Observation {
    let mut seen = Observation::empty(at(0));
    for (number, reading) in (0..).zip(readings) {
        let mut member = Member {
            replaces: None,
            droplet: droplet(number),
            role: if number == 0 { Role::Base } else { Role::Clone },
            attached: true,
            health: Health::Healthy,
            failing_since: None,
            is_returning: false,
            is_sampled: true,
            readings: BTreeMap::new(),
            last_sample: None,
            metrics_fetched_at: None,
        };
        if let Some((load, cpu)) = reading {
            member.readings.insert(Metric::Load, Reading { value: *load, at: at(-60) });
            member.readings.insert(Metric::Cpu, Reading { value: *cpu, at: at(-60) });
        }
        seen.members.push(member);
    }
    seen.base = Some(DropletId(0));
    seen.load_balancer = Some(LoadBalancer {
        members: seen.members.iter().map(|m| m.droplet.id).collect(),
        ..LoadBalancer::example(Membership::ById)
    });
    seen.snapshot = Some(Image {
        id: 7,
        name: "web-snapshot".to_owned(),
        regions: vec!["nyc3".to_owned()],
        min_disk_gib: 25,
        ..Image::default()
    });
    seen
}

pub fn loads(loads: &[f64]) -> Observation {
    cluster(&loads.iter().map(|load| Some((*load, load * 100.0))).collect::<Vec<_>>())
}

fn only(target: Option<DropletId>) -> Selection {
    Selection::Droplets(target.into_iter().collect())
}

#[test]
fn without_the_load_balancer_nothing_is_decided() {
    let mut seen = loads(&[0.9]);
    seen.load_balancer = None;
    let decision = decide(&seen, &spec(), &policy());
    assert_eq!(
        (decision.wanted, decision.to_string().as_str()),
        (
            ScalingAction::NoChange,
            "no change: there is no load balancer \"web-lb\": create it, or correct \
             `load_balancer` in the configuration"
        )
    );
}

#[test]
fn a_clone_that_stays_unhealthy_is_replaced_only_if_configured() {
    let mut seen = loads(&[0.5, 0.5, 0.5, 0.5]);
    let replacing = Policy { replace_unhealthy_after: Some(Duration::from_secs(600)), ..policy() };
    let decide = |seen: &Observation, policy: &Policy| decide(seen, &spec(), policy);
    let failing = &mut seen.members[1];
    (failing.health, failing.failing_since) = (Health::Unhealthy, Some(at(-599)));
    assert_eq!(
        decide(&seen, &replacing).action,
        ScalingAction::NoChange,
        "it has failed for less than ten minutes"
    );
    seen.members[1].failing_since = Some(at(-600));
    let decision = decide(&seen, &replacing);
    assert_eq!(
        (decision.action, decision.target()),
        (ScalingAction::Down, Some(DropletId(1))),
        "{decision}"
    );
    assert!(
        Change::Down(only(decision.target()))
            .plan(&seen, &spec(), &replacing, PlanOptions::default())
            .is_ok()
    );
    assert_eq!(decide(&seen, &policy()).action, ScalingAction::NoChange, "this is off by default");
    let up_only = Policy { mode: dropscale::policy::ScalingMode::UpOnly, ..replacing.clone() };
    for policy in
        [up_only, Policy { min: 4, max: 9, max_monthly_cost: Some(1), ..replacing.clone() }]
    {
        assert_eq!(
            decide(&seen, &policy).action,
            ScalingAction::Down,
            "replacing is not scaling down"
        );
    }
    let mut recovered = seen.clone();
    (recovered.members[1].health, recovered.members[1].failing_since) = (Health::Healthy, None);
    let refused = Change::Down(only(decision.target()))
        .plan(&recovered, &spec(), &replacing, PlanOptions::default())
        .unwrap_err();
    assert!(refused.to_advice().plain().contains("no longer fails"), "{refused:?}");
    for member in &mut seen.members[2..] {
        (member.health, member.failing_since) = (Health::Unhealthy, Some(at(-600)));
    }
    assert_eq!(
        decide(&seen, &replacing).action,
        ScalingAction::NoChange,
        "the health check itself may be wrong"
    );
}

#[test]
fn a_clone_that_is_being_created_counts_before_it_serves() {
    let decide_at = |load| {
        let mut seen = loads(&[load, load, load]);
        let clone = &mut seen.members[2];
        (clone.droplet.status, clone.droplet.created_at, clone.attached) =
            (DropletStatus::New, at(-900), false);
        clone.droplet.tags.push(OperationTag { at: at(-900), nonce: Nonce::new(1) }.adding());
        decide(&seen, &spec(), &policy())
    };
    let enough = decide_at(0.9);
    assert_eq!(
        (enough.wanted, enough.action),
        (ScalingAction::Up, ScalingAction::NoChange),
        "{enough}"
    );
    assert!(enough.to_string().contains("clones are still on their way (web002)"), "{enough}");
    assert_eq!(decide_at(1.2).action, ScalingAction::Up, "0.8 would still be too busy");
}

#[test]
fn a_removal_that_would_be_undone_is_not_made() {
    let mut seen = loads(&[0.28, 0.28]);
    let tight = Policy {
        scale_up: BTreeMap::from([(Metric::Load, 0.5)]),
        scale_down: BTreeMap::from([(Metric::Load, 0.3)]),
        ..policy()
    };
    let decision = decide(&seen, &spec(), &tight);
    assert_eq!(decision.action, ScalingAction::NoChange, "{decision}");
    assert!(
        decision.blocked_by.iter().any(|r| matches!(r, Refusal::WouldOverload { .. })),
        "{decision}"
    );
    seen.members.push(loads(&[0.0, 0.0, 0.28]).members.remove(2));
    assert_eq!(decide(&seen, &spec(), &tight).action, ScalingAction::Down, "three may become two");
}

#[test]
fn a_free_memory_threshold_that_the_size_can_never_satisfy_is_ignored() {
    let mut seen = loads(&[0.1]);
    seen.members[0].readings.insert(Metric::FreeMemory, Reading { value: 600.0, at: at(-60) });
    let memory = Policy { scale_up: BTreeMap::from([(Metric::FreeMemory, 800.0)]), ..policy() };
    assert_ne!(
        decide(&seen, &spec(), &memory).wanted,
        ScalingAction::Up,
        "a droplet of 1 GB never has 800 MB free"
    );
}

#[test]
fn a_droplet_of_unknown_health_does_not_count_towards_the_minimum() {
    let mut seen = cluster(&[Some((0.1, 10.0)); 4]);
    let min = Policy { min: 3, ..policy() };
    let plan = |seen: &Observation| {
        Change::Down(Selection::Count(1)).plan(seen, &spec(), &min, PlanOptions::default())
    };
    assert!(plan(&seen).is_ok());
    seen.members[1].health = Health::Unknown;
    assert_eq!(plan(&seen).unwrap_err(), Refusal::AtMinimum { min: 3 }, "it may still be starting");
    seen.members.iter_mut().for_each(|member| member.health = Health::Unknown);
    assert!(plan(&seen).is_ok(), "the load balancer reports no health at all");
}

#[test]
fn a_clone_that_is_off_can_be_removed_at_the_minimum() {
    let mut seen = loads(&[0.5, 0.5]);
    seen.members[1].droplet.status = DropletStatus::Off;
    let tight = Policy { min: 2, max: 2, ..policy() };
    let (clone, by_hand) = (seen.members[1].droplet.id, PlanOptions { own: None, force: true });
    assert!(Change::Down(only(Some(clone))).plan(&seen, &spec(), &tight, by_hand).is_ok());
    assert!(Change::Down(Selection::Count(1)).plan(&seen, &spec(), &tight, by_hand).is_ok());
    assert!(
        Change::Down(Selection::Count(1))
            .plan(&seen, &spec(), &tight, PlanOptions::default())
            .is_err(),
        "nobody asks"
    );
    seen.members[1].droplet.status = DropletStatus::Active;
    assert!(Change::Down(only(Some(clone))).plan(&seen, &spec(), &tight, by_hand).is_err());
}

#[test]
fn scaling_down_does_not_choose_a_clone_that_is_rebooting() {
    let mut seen = loads(&[0.1; 3]);
    seen.members[2].droplet.tags.push("dropscale-rebooting".to_owned());
    seen.members[2].health = Health::Unhealthy;
    for is_requested in [false, true] {
        assert_eq!(
            seen.next_to_remove(&spec(), is_requested).map(|clone| clone.droplet.id),
            Some(DropletId(1))
        );
    }
}

#[test]
fn a_clone_with_a_volume_goes_last_unless_it_is_less_healthy() {
    let mut seen = loads(&[0.1; 3]);
    let next = |seen: &Observation| seen.next_to_remove(&spec(), false).unwrap().droplet.id;
    assert_eq!(next(&seen), DropletId(2));

    seen.members[2].droplet.has_volumes = true;
    assert_eq!(next(&seen), DropletId(1));

    seen.members[2].health = Health::Unhealthy;
    seen.members[2].failing_since = Some(at(-600));
    assert_eq!(next(&seen), DropletId(2));
}

#[test]
fn a_reached_droplet_limit_refuses_the_plan() {
    let mut seen = loads(&[0.5, 0.5]);
    seen.droplet_limit = Some(2);
    let refused =
        Change::Up(1).plan(&seen, &spec(), &policy(), PlanOptions::default()).unwrap_err();
    assert_eq!(refused, Refusal::DropletLimit { limit: 2 });
    seen.droplet_limit = Some(3);
    assert!(Change::Up(1).plan(&seen, &spec(), &policy(), PlanOptions::default()).is_ok());
}

#[test]
fn a_wait_that_is_not_over_has_at_least_one_second_left() {
    for remaining in [Duration::ZERO, Duration::from_millis(300), Duration::from_secs(1)] {
        let cooldown = Refusal::Cooldown { remaining };
        assert_eq!(cooldown.to_advice().plain(), "cooling down, 1s left");
        assert_eq!(serde_json::to_value(&cooldown).unwrap()["remaining_s"], 1);
        let backoff = Refusal::BackingOff { remaining, failures: 1, class: FailureClass::Boot };
        assert!(backoff.to_advice().plain().contains("next try in 1s"), "{backoff:?}");
    }
}

/// A cluster whose droplets have sent samples, but none since the last scaling.
fn just_scaled(droplets: usize) -> Observation {
    let mut seen = cluster(&vec![None; droplets]);
    seen.members.iter_mut().for_each(|member| member.last_sample = Some(at(-60)));
    seen.cooldown_tags = vec![CooldownTag { at: at(-30) }];
    seen
}

#[test]
fn after_scaling_it_waits_for_new_samples() {
    let explain =
        |seen: &Observation| decide(seen, &spec(), &Policy { max: 2000, ..policy() }).to_string();
    let window = spec().timing.metrics_window;
    let left = dropscale::cluster::format_duration(window.saturating_sub(Duration::from_secs(30)));
    let waiting = format!("no change: waiting up to {left} for new samples of Load per vCPU, CPU");
    assert_eq!(explain(&just_scaled(1000)), waiting);
    let mut overdue = just_scaled(1000);
    overdue.at = at(i64::try_from(window.as_secs()).unwrap());
    assert!(explain(&overdue).contains("waiting up to 7m 30s"), "the samples may be late");
    overdue.at = at(12 * 60);
    assert_eq!(
        explain(&overdue),
        "no change: no data for Load per vCPU, CPU from web-base, web001 … web999",
        "a long list of names is shortened"
    );
}

#[test]
fn a_new_droplet_has_time_to_send_its_first_samples() {
    let mut seen = loads(&[0.1, 0.1]);
    seen.members[1].readings.clear();
    seen.members[1].droplet.created_at = at(-60);
    let decision = decide(&seen, &spec(), &policy());
    assert!(matches!(decision.reason, Reason::WaitingForSamples { .. }), "{decision}");
}
