//! Other faults of `scale.go`. `tests/scale_go_faults.md` lists them all.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{ClusterSpec, CooldownTag, Health, Metric, Observation, Problem};
use dropscale::model::findings::{FindingKind, findings};
use dropscale::observe::{MetricSelection, Observer};
use dropscale::policy::{Policy, ScalingAction, decide};
use dropscale::scaling::{Change, Outcome, delete_each_tag, expired_tags};
use dropscale::simulator::{ApiError, ApiFault};
use jiff::Timestamp;

use super::bench::{Bench, EPOCH, automatic};
use crate::support::driving;
use crate::support::driving::Operate;

const FAST: &str =
    "metrics = { step = \"10s\", lag = \"1s\", load_smoothing = \"5s\" }\nhistory = \"10m\"";

fn observer(bench: &Bench, metrics: &[Metric]) -> Observer {
    let range = Duration::from_secs(300);
    let wanted =
        MetricSelection { essential: metrics.to_vec(), range, ..MetricSelection::default() };
    driving::observer(bench.cloud(1), Arc::clone(&bench.spec), wanted)
}

async fn look(bench: &Bench, metrics: &[Metric]) -> Observation {
    observer(bench, metrics).observe().await.unwrap()
}

fn with_bandwidth(bench: &Bench) -> Policy {
    Policy {
        scale_up: BTreeMap::from([(Metric::OutboundBandwidth, 1000.0)]),
        scale_down: BTreeMap::from([(Metric::OutboundBandwidth, 900.0)]),
        ..(*bench.policy).clone()
    }
}

#[tokio::test(start_paused = true)]
async fn fault_04_a_failed_bandwidth_request_prevents_scaling_down() {
    let bench = Bench::new(FAST);
    let policy = with_bandwidth(&bench);
    let calm = look(&bench, &[Metric::OutboundBandwidth]).await;
    assert_eq!(
        decide(&calm, &bench.spec, &policy).action,
        ScalingAction::Down,
        "without a failure it scales down"
    );
    bench.world.with(|world| {
        world.inject(|call| {
            if call.path.contains("PrivateOutbound") {
                ApiFault::Error(ApiError::new(500, "Unexpected server-side error"))
            } else {
                ApiFault::None
            }
        });
    });
    let observation = look(&bench, &[Metric::OutboundBandwidth]).await;
    assert!(
        observation.members.iter().all(|m| !m.readings.contains_key(&Metric::OutboundBandwidth))
    );
    let decision = decide(&observation, &bench.spec, &policy);
    assert_eq!(decision.action, ScalingAction::NoChange, "{decision}");
    let names: Vec<String> =
        observation.members.iter().map(|member| member.droplet.name.clone()).collect();
    let is_reported = |problem: &Problem| matches!(problem, Problem::MetricsUnread { sources, .. } if *sources == names);
    assert!(observation.problems.iter().any(is_reported), "{:?}", observation.problems);
}

#[tokio::test(start_paused = true)]
async fn fault_16_load_is_divided_by_the_vcpus() {
    let load = async |size: &str| {
        let bench = Bench::new(&format!("{FAST}\ncluster = {{ size = \"{size}\" }}"));
        look(&bench, &[Metric::Load]).await.cluster_reading(Metric::Load).unwrap().0.value
    };
    let (one, four) = (load("s-1vcpu-1gb").await, load("s-4vcpu-8gb").await);
    assert!((3.2..4.8).contains(&(one / four)), "{one} on one, {four} on four");
}

#[tokio::test(start_paused = true)]
async fn fault_18_an_expired_cooldown_tag_does_not_prevent_scaling() {
    let bench = Bench::new(FAST);
    let cooldown_tag = CooldownTag { at: Timestamp::from_second(EPOCH - 3000).unwrap() }.tag("web");
    bench.tag_base(&cooldown_tag);
    let cloud = bench.cloud(1);
    let observation = bench.observer(&cloud).read().await.unwrap();
    let over = expired_tags(&observation, &bench.spec, &bench.policy);
    assert_eq!(over, [cooldown_tag]);
    for _ in 0..2 {
        delete_each_tag(&*cloud, &over).await.unwrap();
    }
    let up = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
        .await;
    assert!(matches!(up.outcome, Some(Outcome::Done(_))), "{up:#?}");
}

#[tokio::test(start_paused = true)]
async fn fault_21_reading_the_cluster_changes_nothing() {
    let bench = Bench::new(FAST);
    look(&bench, &Metric::ALL).await;
    assert_eq!(bench.mutations(), [""; 0]);
}

/// Reads pages over HTTP. What the cluster needs is on the last page, then on the first.
#[tokio::test(start_paused = true)]
async fn fault_28_the_newest_of_two_snapshots_with_the_same_name_is_used() {
    let bench =
        Bench::new("cluster = { snapshot = \"other-snapshot-001\" }\nothers = { snapshots = 1 }");
    let spec = ClusterSpec { snapshot: "other-snapshot-001".to_owned(), ..(*bench.spec).clone() };
    let wanted = MetricSelection::default();
    let observation =
        driving::observer(bench.cloud(1), Arc::new(spec), wanted).read().await.unwrap();
    let newest =
        bench.world.with(|world| world.images().iter().map(|image| image.id).max().unwrap());
    assert_eq!(observation.snapshot.map(|s| s.id), Some(newest));
    assert!(
        observation
            .problems
            .iter()
            .any(|p| matches!(p, Problem::SeveralSnapshots { count: 2, .. })),
        "{:?}",
        observation.problems
    );
}

#[tokio::test(start_paused = true)]
async fn fault_29_a_silent_agent_is_reported_and_does_not_prevent_scaling_up() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    bench.world.with(|world| {
        let id = world.droplets().find(|d| d.name == "web002").unwrap().id;
        world.set_agent(id, false);
        world.scale_load(7.0);
    });
    tokio::time::sleep(Duration::from_mins(20)).await;
    let observation = look(&bench, &[Metric::Load]).await;
    let found = findings(&observation, &bench.spec, &bench.policy);
    assert!(
        found.iter().any(|f| f.name == "web002" && matches!(f.kind, FindingKind::NoMetrics { .. })),
        "{found:#?}"
    );
    let decision = decide(&observation, &bench.spec, &bench.policy);
    assert_eq!(decision.action, ScalingAction::Up, "{decision}");
}

#[tokio::test(start_paused = true)]
async fn fault_30_a_droplet_without_data_is_not_in_the_average() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    let before = look(&bench, &[Metric::Load]).await.cluster_reading(Metric::Load).unwrap();
    bench.world.with(|world| {
        let id = world.droplets().find(|d| d.name == "web002").unwrap().id;
        world.set_agent(id, false);
    });
    tokio::time::sleep(Duration::from_mins(20)).await;
    let after = look(&bench, &[Metric::Load]).await.cluster_reading(Metric::Load).unwrap();
    assert_eq!((before.1, after.1), (3, 2));
    assert!((0.8..1.25).contains(&(after.0.value / before.0.value)), "{before:?} {after:?}");
}

#[tokio::test(start_paused = true)]
async fn fault_34_a_clone_is_like_the_base_droplet() {
    // The first droplet in the list is a small one with the cluster's tag.
    let bench =
        Bench::new("cluster = { clones = 0, size = \"s-2vcpu-4gb\" }\nothers = { droplets = 1 }");
    bench.world.with(|world| {
        let first = world.droplets().next().unwrap().id;
        world.tag_droplet("web", first).unwrap();
    });
    bench.up().await;
    let sizes: Vec<(String, &str)> =
        bench.world.with(|world| world.droplets().map(|d| (d.name.clone(), d.size.slug)).collect());
    assert!(sizes.contains(&("web001".to_owned(), "s-2vcpu-4gb")), "{sizes:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_has_just_joined_is_not_reported_as_unhealthy() {
    let bench = Bench::new(FAST);
    let mut observer = observer(&bench, &[Metric::Load]);
    let up = bench.up();
    tokio::pin!(up);
    // The cluster is read while the clone joins, as in the terminal.
    loop {
        tokio::select! {
            _ = &mut up => break,
            () = tokio::time::sleep(Duration::from_secs(1)) => {}
        }
        let observation = observer.observe().await.unwrap();
        assert!(
            observation.members.iter().all(|m| m.health != Health::Unhealthy),
            "{:#?}",
            observation.members
        );
    }
    let observation = observer.observe().await.unwrap();
    assert_eq!(observation.members.len(), 3);
    assert!(
        observation.members.iter().all(|m| m.health == Health::Healthy),
        "{:#?}",
        observation.members
    );
}
