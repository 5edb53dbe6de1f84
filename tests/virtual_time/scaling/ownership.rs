//! dropscale changes only droplets that it created, and leaves clones alone that no operation works
//! on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dropscale::cluster::{DropletId, Metric, Nonce};

use dropscale::scaling::{Change, Kind, OperationState, Outcome, Phase, Selection};
use dropscale::simulator::{ApiError, ApiFault, World};
use dropscale::worker::{Controller, Evaluation};

use super::bench::{Bench, OWNERSHIP, automatic, by_hand};
use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::driving::Operate;
use crate::support::sample::sample;

const FAST: &str = "metrics = { step = \"10s\", lag = \"1s\" }";

/// Runs `dropscale auto` once.
async fn auto(bench: &Bench) -> (Evaluation, Option<OperationState>) {
    let mut controller = controller(bench);
    let evaluation = controller.evaluate().await.unwrap();
    let operation = controller.act(&evaluation, Arc::new(|_| {}), std::future::pending()).await;
    (evaluation, operation)
}

fn controller(bench: &Bench) -> Controller {
    let nonces = Arc::new(|| Nonce::new(fastrand::u64(..)));
    driving::controller(bench.cloud(1), Arc::clone(&bench.spec), Arc::clone(&bench.policy), nonces)
}

/// Runs `auto` every minute for an hour.
async fn auto_for_an_hour(bench: &Bench) {
    for _ in 0..60 {
        auto(bench).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
    }
}

/// A cluster whose load is below the scale-down threshold.
fn calm(settings: &str) -> Bench {
    let mut bench = Bench::new(settings);
    Arc::make_mut(&mut bench.policy).scale_down = BTreeMap::from([(Metric::Load, 100.0)]);
    Arc::make_mut(&mut bench.policy).scale_up = BTreeMap::from([(Metric::Load, 200.0)]);
    bench
}

/// A cluster whose load is above the scale-up threshold.
fn busy(settings: &str) -> Bench {
    let mut bench = Bench::new(settings);
    Arc::make_mut(&mut bench.policy).scale_down = BTreeMap::new();
    Arc::make_mut(&mut bench.policy).scale_up = BTreeMap::from([(Metric::Load, 0.0001)]);
    bench
}

fn id(bench: &Bench, name: &str) -> u64 {
    bench.by_hand(name, |_, id| id)
}

/// The requests that changed this droplet.
fn changes(bench: &Bench, id: u64) -> Vec<String> {
    let id = id.to_string();
    bench.mutations().into_iter().filter(|request| request.contains(&id)).collect()
}

#[tokio::test(start_paused = true)]
async fn a_hand_made_droplet_that_the_load_balancer_refuses_stays() {
    let bench = calm(&format!("{FAST}\ncluster = {{ clones = 0 }}"));
    bench.make("web009", &["web"]);
    let guest = id(&bench, "web009");
    bench.world.with(|world| {
        world.inject(move |call| {
            let is_attach = call.method == "POST" && call.path.starts_with("/v2/load_balancers/");
            if is_attach { ApiFault::Error(ApiError::unprocessable("no")) } else { ApiFault::None }
        });
    });
    auto_for_an_hour(&bench).await;
    bench.up().await;
    assert_eq!((bench.names(), changes(&bench, guest)), (vec!["web009".to_owned()], Vec::new()));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn scaling_down_never_removes_a_droplet_that_a_person_created() {
    let bench = calm(&format!("{FAST}\ncluster = {{ clones = 2, foreign = true }}"));
    auto_for_an_hour(&bench).await;
    assert_eq!((bench.names().len(), bench.mutations()), (2, Vec::new()));
    let (look, _) = auto(&bench).await;
    assert!(look.decision.to_string().contains("dropscale adopt"), "{}", look.decision);
    let down = bench.down().await;
    let Some(Outcome::Refused(why)) = &down.outcome else { panic!("{down:#?}") };
    assert!(why.plain().contains("dropscale adopt"), "{why:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn droplets_added_by_a_person_never_cause_a_removal() {
    let bench = busy(&format!("{FAST}\ncluster = {{ clones = 3 }}"));
    assert_eq!(bench.count(), bench.policy.max);
    bench.make("web008", &["web"]);
    bench.make("db-1", &["web"]);
    auto_for_an_hour(&bench).await;
    assert_eq!((bench.count(), bench.mutations()), (bench.policy.max + 2, Vec::new()));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_only_healthy_droplet_is_not_removed_because_the_others_are_idle() {
    let bench = calm(&format!("{FAST}\ncluster = {{ clones = 3 }}"));
    let newest = id(&bench, "web003");
    bench.world.with(|world| {
        let others: Vec<u64> =
            world.droplets_tagged("web").iter().map(|d| d.id).filter(|id| *id != newest).collect();
        for id in others {
            world.set_unhealthy(id, true);
        }
    });
    tokio::time::sleep(Duration::from_secs(60)).await;
    auto_for_an_hour(&bench).await;
    assert!(bench.names().contains(&"web003".to_owned()));
    assert!(!bench.mutations().iter().any(|request| request.starts_with("DELETE /v2/droplets/")));
    let (look, _) = auto(&bench).await;
    assert!(
        look.decision.to_string().contains("the check itself may be wrong"),
        "{}",
        look.decision
    );
}

#[tokio::test(start_paused = true)]
async fn the_last_healthy_droplet_is_not_even_removed_on_request() {
    let bench = calm(&format!("{FAST}\ncluster = {{ clones = 1 }}"));
    let base = id(&bench, &bench.spec.base_droplet);
    bench.world.with(|world| world.set_unhealthy(base, true));
    tokio::time::sleep(Duration::from_secs(60)).await;
    let down = bench.down().await;
    assert!(
        matches!(&down.outcome, Some(Outcome::Refused(why)) if why.plain().contains("minimum of 1")),
        "{down:#?}"
    );
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_removal_starts_that_would_leave_mostly_failing_droplets() {
    let bench =
        calm(&format!("{FAST}\ncluster = {{ clones = 2 }}\nload_balancer = {{ tag = \"web\" }}"));
    bench.make("db-1", &["web"]);
    tokio::time::sleep(Duration::from_secs(600)).await;
    let clones = ["web001", "web002"].map(|name| id(&bench, name));
    bench.world.with(|world| {
        let others: Vec<u64> = world.droplets_tagged("web").iter().map(|d| d.id).collect();
        for id in others.into_iter().filter(|id| !clones.contains(id)) {
            world.set_unhealthy(id, true);
        }
    });
    tokio::time::sleep(Duration::from_secs(60)).await;
    auto_for_an_hour(&bench).await;
    assert_eq!((bench.names().len(), bench.mutations()), (2, Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_a_person_detaches_is_left_alone() {
    let cases = [
        ("", World::detach_by_hand as fn(&mut World, u64)),
        ("load_balancer = { tag = \"web\" }", |world, id| world.untag_droplet("web", id).unwrap()),
    ];
    for (settings, detach) in sample(2, cases) {
        let bench = calm(&format!("{FAST}\ncluster = {{ clones = 2 }}\n{settings}"));
        let debugged = id(&bench, "web002");
        bench.by_hand("web002", |world, id| {
            detach(world, id);
            world.set_unhealthy(id, true);
        });
        auto_for_an_hour(&bench).await;
        assert_eq!(
            (bench.names(), changes(&bench, debugged)),
            (vec!["web002".to_owned()], Vec::new()),
            "{settings}"
        );
        let (look, _) = auto(&bench).await;
        let found = look
            .findings
            .iter()
            .find(|found| found.droplet.is_some_and(|d| d.0 == debugged))
            .unwrap();
        assert!(found.monthly().is_some() && found.is_removable, "{settings}: {found:?}");
        // A person may remove it by name.
        let observer = bench.observer(&bench.cloud(1));
        let target = Selection::Droplets(found.droplet.into_iter().collect());
        let cloud = bench.cloud(1);
        let down = bench
            .scaler(&cloud)
            .operate(observer, by_hand(Change::Down(target)), Arc::new(|_| {}))
            .await;
        assert!(down.outcome.as_ref().is_some_and(Outcome::is_done), "{settings}: {down:#?}");
        assert_eq!(bench.names(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_has_its_ownership_tag_from_the_create_request_on() {
    let bench = Bench::new(FAST);
    bench.world.with(|world| {
        world.after_each_call(|call, world| {
            if call.method == "POST" && call.path == "/v2/droplets" {
                assert!(
                    world.droplets().find(|d| d.name == "web002").unwrap().tags.contains(OWNERSHIP)
                );
            }
        });
    });
    bench.up().await;
    assert_eq!(bench.creates(), 1);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failing_clone_is_replaced_if_that_is_configured() {
    let mut bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    Arc::make_mut(&mut bench.policy).min = 3;
    let sick = id(&bench, "web001");
    bench.by_hand("web001", |world, id| world.set_unhealthy(id, true));
    Arc::make_mut(&mut bench.policy).max = 3;
    auto_for_an_hour(&bench).await;
    assert_eq!(
        (id(&bench, "web001"), changes(&bench, sick)),
        (sick, Vec::new()),
        "this is off by default"
    );
    Arc::make_mut(&mut bench.policy).replace_unhealthy_after = Some(Duration::from_secs(600));
    let (_, operation) = auto(&bench).await;
    assert_eq!(operation.map(|operation| operation.kind), Some(Kind::Down));
    auto_for_an_hour(&bench).await;
    assert_eq!(bench.names(), ["web002", "web003"]);
}

/// Scales down by itself, and does something as soon as this phase has started.
async fn auto_down_while(
    bench: &Bench,
    phase: Phase,
    operation: fn(&mut World, u64),
) -> OperationState {
    let (world, is_done) = (bench.world.clone(), AtomicBool::new(false));
    let report = move |state: &OperationState| {
        if state.current().is_some_and(|now| now.phase == phase)
            && !is_done.swap(true, Ordering::Relaxed)
        {
            world.with(|world| {
                let id = state.droplet().map_or(0, |id| id.0);
                operation(world, id);
            });
        }
    };
    let cloud = bench.cloud(1);
    bench
        .scaler(&cloud)
        .operate(
            bench.observer(&cloud),
            automatic(Change::Down(Selection::Count(1))),
            Arc::new(report),
        )
        .await
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_someone_takes_out_right_before_its_removal_stays() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    let down = auto_down_while(&bench, Phase::Mark, World::detach_by_hand).await;
    assert!(matches!(down.outcome, Some(Outcome::Refused(_))), "{down:#?}");
    let clone = bench.clones().remove(1);
    assert_eq!(
        (clone.status, clone.attached, &*clone.tags),
        ("active", false, &["web".to_owned()][..])
    );
}

#[tokio::test(start_paused = true)]
async fn a_draining_clone_serves_again_if_the_others_fail() {
    for balancer in ["", "load_balancer = { tag = \"web\" }"] {
        let mut bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}\n{balancer}"));
        Arc::make_mut(&mut bench.spec).timing.drain = Duration::from_secs(120);
        let down = auto_down_while(&bench, Phase::Drain, |world, leaving| {
            let others: Vec<u64> = world
                .droplets_tagged("web")
                .iter()
                .map(|d| d.id)
                .filter(|id| *id != leaving)
                .collect();
            for id in others {
                world.set_unhealthy(id, true);
            }
        })
        .await;
        assert!(matches!(down.outcome, Some(Outcome::Refused(_))), "{balancer}: {down:#?}");
        let clone = bench.clones().remove(1);
        assert_eq!(
            (clone.status, clone.attached, &*clone.tags),
            ("active", true, &["web".to_owned()][..]),
            "{balancer}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_unfinished_removal_waits_while_the_load_balancer_is_not_found() {
    let mut bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 1 }}"));
    bench.by_hand("web001", |world, id| {
        let tag = super::bench::pending(900).draining();
        world.create_tag(&tag).unwrap();
        world.tag_droplet(&tag, id).unwrap();
    });
    Arc::make_mut(&mut bench.spec).load_balancer = "misspelt".to_owned();
    let cloud = bench.cloud(1);
    let recovery = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), by_hand(Change::Recover), Arc::new(|_| {}))
        .await;
    assert!(matches!(recovery.outcome, Some(Outcome::Refused(_))), "{recovery:#?}");
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_new_clone_stays_if_the_health_check_fails_for_most() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 1 }}\nboot = {{ sick = 1.0 }}"));
    bench.world.with(|world| {
        let all: Vec<u64> = world.droplets_tagged("web").iter().map(|d| d.id).collect();
        for id in all {
            world.set_unhealthy(id, true);
        }
    });
    tokio::time::sleep(Duration::from_secs(60)).await;
    let up = bench.up().await;
    assert!(up.outcome.as_ref().is_some_and(Outcome::is_done), "{up:#?}");
    assert_eq!(bench.names(), ["web001", "web002"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_without_the_clusters_tag_can_be_removed_by_name() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    bench.by_hand("web002", |world, id| {
        world.detach_by_hand(id);
        world.untag_droplet("web", id).unwrap();
    });
    let target = Selection::Droplets(vec![DropletId(id(&bench, "web002"))]);
    let cloud = bench.cloud(1);
    let down = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), by_hand(Change::Down(target)), Arc::new(|_| {}))
        .await;
    assert!(down.outcome.as_ref().is_some_and(Outcome::is_done), "{down:#?}");
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_someone_disowns_while_it_drains_is_not_put_back() {
    let mut bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    Arc::make_mut(&mut bench.spec).timing.drain = Duration::from_secs(120);
    let down = auto_down_while(&bench, Phase::Drain, |world, leaving| {
        world.untag_droplet(OWNERSHIP, leaving).unwrap();
        let others: Vec<u64> =
            world.droplets_tagged("web").iter().map(|d| d.id).filter(|id| *id != leaving).collect();
        for id in others {
            world.set_unhealthy(id, true);
        }
    })
    .await;
    assert!(!down.outcome.as_ref().is_some_and(Outcome::is_done), "{down:#?}");
    let clone = bench.clones().remove(1);
    assert_eq!((clone.status, clone.attached), ("active", false));
}
