//! Removals that are cancelled, because someone attached the clone again, the minimum needs it, or
//! it cannot be detached.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dropscale::scaling::{Change, OperationState, Outcome, Phase, Selection};
use dropscale::simulator::{ApiError, ApiFault, World};

use super::bench::{Bench, automatic, by_hand, pending};
use crate::support::driving::Operate;

/// Checks that the removal of a clone continues as soon as requests succeed again.
async fn goes_on_leaving(bench: &Bench, draining: &String) {
    let cloud = bench.cloud(1);
    let recovery = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), by_hand(Change::Recover), Arc::new(|_| {}))
        .await;
    assert!(matches!(recovery.outcome, Some(Outcome::Failed(_))), "{recovery:#?}");
    let clone = bench.clones().remove(0);
    assert_eq!((clone.attached, clone.tags.contains(draining)), (false, true), "{recovery:#?}");
    bench.world.with(World::clear_injection);
    bench.settle().await;
    assert_eq!(bench.names(), [""; 0], "it goes on leaving");
}

#[tokio::test(start_paused = true)]
async fn a_clone_stays_if_another_one_is_lost_after_the_plan() {
    let mut bench = Bench::new("cluster = { clones = 2 }");
    Arc::make_mut(&mut bench.policy).min = 2;
    let (cloud, world) = (bench.cloud(1), bench.world.clone());
    let other = bench.by_hand("web001", |_, id| id);
    let report = move |state: &OperationState| {
        if state.current().is_some_and(|now| now.phase == Phase::Mark) {
            world.with(|world| world.delete_by_hand(other));
        }
    };
    let removal = automatic(Change::Down(Selection::Count(1)));
    let down =
        bench.scaler(&cloud).operate(bench.observer(&cloud), removal, Arc::new(report)).await;
    assert!(matches!(down.outcome, Some(Outcome::Refused(_))), "{down:#?}");
    let clone = bench.clones().remove(0);
    assert_eq!((&*clone.name, clone.attached, clone.status), ("web002", true, "active"));
}

#[tokio::test(start_paused = true)]
async fn a_draining_clone_that_is_attached_again_stays_if_the_minimum_needs_it() {
    for balancer in ["healthy_after = \"3s\"", "tag = \"web\", healthy_after = \"3s\""] {
        let mut bench =
            Bench::new(&format!("load_balancer = {{ {balancer} }}\ncluster = {{ clones = 2 }}"));
        Arc::make_mut(&mut bench.policy).min = 2;
        let (cloud, world, is_done) = (bench.cloud(1), bench.world.clone(), AtomicBool::new(false));
        let report = move |state: &OperationState| {
            if state.current().is_some_and(|now| now.phase == Phase::Drain)
                && !is_done.swap(true, Ordering::Relaxed)
            {
                world.with(|world| {
                    let id =
                        |world: &World, name| world.droplets().find(|d| d.name == name).unwrap().id;
                    world.delete_by_hand(id(world, "web001"));
                    let left = id(world, "web002");
                    world.tag_droplet("web", left).unwrap();
                    // The tag has already made it a member.
                    let _ =
                        world.add_members(&world.balancers().last().unwrap().id.clone(), &[left]);
                });
            }
        };
        let down = bench
            .scaler(&cloud)
            .operate(
                bench.observer(&cloud),
                by_hand(Change::Down(Selection::Count(1))),
                Arc::new(report),
            )
            .await;
        assert!(matches!(down.outcome, Some(Outcome::Refused(_))), "{balancer}: {down:#?}");
        let clone = bench.clones().remove(0);
        assert_eq!(
            (&*clone.name, clone.attached, clone.status),
            ("web002", true, "active"),
            "{balancer}"
        );
        assert_eq!(clone.tags, ["web"], "{balancer}");
        bench.settle().await;
        bench.check_settled(balancer);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unfinished_removal_is_cancelled_if_the_minimum_needs_the_clone() {
    let mut bench = Bench::new("load_balancer = { tag = \"web\", healthy_after = \"3s\" }");
    Arc::make_mut(&mut bench.policy).min = 2;
    // The controller died before it removed the cluster's tag.
    bench.by_hand("web001", |world, id| {
        let tag = pending(10).draining();
        world.create_tag(&tag).unwrap();
        world.tag_droplet(&tag, id).unwrap();
    });
    let cloud = bench.cloud(1);
    let recovery = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), by_hand(Change::Recover), Arc::new(|_| {}))
        .await;
    assert!(recovery.outcome.as_ref().is_some_and(Outcome::is_done), "{recovery:#?}");
    let clone = bench.clones().remove(0);
    assert_eq!((clone.attached, &*clone.tags), (true, &["web".to_owned()][..]), "{recovery:#?}");
}

#[tokio::test(start_paused = true)]
async fn a_detached_clone_is_not_attached_again_by_the_next_run() {
    let bench = Bench::new("load_balancer = { tag = \"lb\", healthy_after = \"3s\" }");
    let draining = pending(10).draining();
    bench.world.with(|world| world.create_tag("lb").unwrap());
    for name in ["web-base", "web001"] {
        bench.by_hand(name, |world, id| world.tag_droplet("lb", id).unwrap());
    }
    // The controller died after it had requested the shutdown.
    bench.by_hand("web001", |world, id| {
        world.create_tag(&draining).unwrap();
        world.tag_droplet(&draining, id).unwrap();
        world.untag_droplet("lb", id).unwrap();
        world.inject(|call| {
            if call.method == "DELETE" && call.path == "/v2/tags/lb/resources" {
                ApiFault::Error(ApiError::unprocessable("this cannot be processed now"))
            } else {
                ApiFault::None
            }
        });
    });
    goes_on_leaving(&bench, &draining).await;
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_was_shut_down_is_not_attached_again() {
    let bench = Bench::new("load_balancer = { healthy_after = \"3s\" }");
    let tag = pending(100_000).draining();
    bench.by_hand("web001", |world, id| {
        world.create_tag(&tag).unwrap();
        world.tag_droplet(&tag, id).unwrap();
        world.detach_by_hand(id);
        world.power_off(id);
        // Lists can be read, the droplet itself cannot.
        let path = format!("/v2/droplets/{id}");
        world.inject(move |call| {
            if call.path == path {
                ApiFault::Error(ApiError::new(500, "Unexpected server-side error"))
            } else {
                ApiFault::None
            }
        });
    });
    goes_on_leaving(&bench, &tag).await;
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_had_left_returns_if_nothing_else_serves() {
    let bench = Bench::new("");
    bench.by_hand("web001", |world, id| {
        let tag = pending(10).draining();
        world.create_tag(&tag).unwrap();
        world.tag_droplet(&tag, id).unwrap();
        world.detach_by_hand(id);
    });
    bench.by_hand(&bench.spec.base_droplet, World::power_off);
    let recovery = bench.run(Change::Recover).await;
    assert!(
        bench.clones().first().is_some_and(|clone| clone.attached && clone.status == "active"),
        "{recovery:#?}"
    );
}

/// The load balancer refuses to let `web001` go, and its draining tag cannot be deleted either.
async fn postpone_removal() -> Bench {
    let bench = Bench::new("load_balancer = { healthy_after = \"3s\" }");
    bench.world.with(|world| {
        world.inject(|call| {
            let is_of_removal = call.path.starts_with("/v2/load_balancers/")
                || call.path.starts_with("/v2/tags/dropscale:draining:");
            if call.method == "DELETE" && is_of_removal {
                return ApiFault::Error(ApiError::new(500, "Unexpected server-side error"));
            }
            ApiFault::None
        });
    });
    let down = bench.down().await;
    let clone = bench.clones().remove(0);
    assert!(clone.attached && clone.tags.len() == 2, "{clone:?} after {down:#?}");
    bench.world.with(World::clear_injection);
    bench
}

#[tokio::test(start_paused = true)]
async fn a_postponed_removal_is_cancelled_while_its_clone_still_serves() {
    let bench = postpone_removal().await;
    let outcome = bench.run(Change::Recover).await.outcome.unwrap();
    assert!(
        outcome.is_done() && outcome.text().plain().starts_with("web001 was kept"),
        "{outcome:?}"
    );
    assert_eq!(bench.names(), ["web001"]);
    bench.check_settled("cancelled");
}

#[tokio::test(start_paused = true)]
async fn a_postponed_removal_goes_on_once_its_clone_has_left_the_load_balancer() {
    let bench = postpone_removal().await;
    bench.by_hand("web001", World::detach_by_hand);
    let recovery = bench.run(Change::Recover).await;
    assert_eq!(bench.names(), [""; 0], "{recovery:#?}");
}
