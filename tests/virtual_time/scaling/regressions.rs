//! Bugs that the random runs in `random::actors` have found.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use dropscale::cluster::{PROTECT_TAG, ToAdvice};
use dropscale::scaling::{
    Change, OperationState, Outcome, Phase, PhaseState, Refusal, Selection, has_unfinished,
};
use dropscale::simulator::{ApiError, ApiFault, World};
use tokio::time::sleep;

use super::bench::{Bench, OWNERSHIP, automatic, by_hand, pending};
use crate::support::driving::Operate;

const FAST: &str =
    "metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { healthy_after = \"3s\" }";

/// Scales down. A person changes `web001` when the operation has reached this phase.
async fn down_while(
    bench: &Bench,
    when: impl Fn(&PhaseState) -> bool + Send + Sync + 'static,
    operation: fn(&mut World, u64),
) -> OperationState {
    let (cloud, is_done, world) = (bench.cloud(1), AtomicBool::new(false), bench.world.clone());
    let report = move |state: &OperationState| {
        if state.current().is_some_and(&when) && !is_done.swap(true, Ordering::Relaxed) {
            world.with(|world| {
                let id = world.droplets().find(|d| d.name == "web001").unwrap().id;
                operation(world, id);
            });
        }
    };
    bench
        .scaler(&cloud)
        .operate(
            bench.observer(&cloud),
            by_hand(Change::Down(Selection::Count(1))),
            Arc::new(report),
        )
        .await
}

fn attach(world: &mut World, id: u64) {
    let balancer = world.balancers().last().unwrap().id.clone();
    world.add_members(&balancer, &[id]).unwrap();
}

fn protect(world: &mut World, id: u64) {
    world.create_tag(PROTECT_TAG).unwrap();
    world.tag_droplet(PROTECT_TAG, id).unwrap();
}

fn is_done(operation: &OperationState) -> bool {
    operation.outcome.as_ref().is_some_and(Outcome::is_done)
}

#[tokio::test(start_paused = true)]
async fn a_draining_clone_that_is_attached_again_is_detached_again() {
    for (phase, next) in
        [(Phase::Drain, "POST /v2/droplets/"), (Phase::Delete, "DELETE /v2/droplets/")]
    {
        let bench = Bench::new(FAST);
        let down = down_while(&bench, move |now| now.phase == phase, attach).await;
        assert!(is_done(&down), "{phase:?}: {down:#?}");
        let all = bench.mutations();
        let left: Vec<usize> =
            (0..all.len()).filter(|n| all[*n].starts_with("DELETE /v2/load_balancers/")).collect();
        let after = all.iter().position(|request| request.starts_with(next)).unwrap();
        assert!(left.len() == 2 && left[1] < after, "{phase:?}: {all:#?}");
    }
}

/// Removes all operation tags and attaches the droplet.
fn rescue(world: &mut World, id: u64) {
    let tags: Vec<String> = world
        .droplet(id)
        .unwrap()
        .tags
        .iter()
        .filter(|t| !t.starts_with("web") && *t != OWNERSHIP)
        .cloned()
        .collect();
    for tag in tags {
        world.untag_droplet(&tag, id).unwrap();
    }
    attach(world, id);
}

#[tokio::test(start_paused = true)]
async fn a_draining_clone_that_a_person_untags_and_attaches_keeps_serving() {
    for phase in [Phase::Drain, Phase::Shutdown, Phase::Delete] {
        let bench = Bench::new(FAST);
        let down = down_while(&bench, move |now| now.phase == phase, rescue).await;
        assert!(matches!(down.outcome, Some(Outcome::Failed(_))), "{phase:?}: {down:#?}");
        let clone = bench.clones().remove(0);
        assert_eq!((clone.attached, clone.tags), (true, vec!["web".to_owned()]), "{phase:?}");
        if phase == Phase::Drain {
            assert_eq!(clone.status, "active", "it was asked for before it was shut down");
        }
        let failures = bench.failure_tags();
        let is_delayed = |tag: &String| tag.contains(":remove:") && tag.contains(":1:changed:");
        assert!(matches!(&failures[..], [tag] if is_delayed(tag)), "{phase:?}: {failures:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_is_protected_while_it_drains_is_not_shut_down() {
    let bench = Bench::new(FAST);
    let down = down_while(&bench, |now| now.phase == Phase::Drain, protect).await;
    assert!(matches!(down.outcome, Some(Outcome::Failed(_))), "{down:#?}");
    assert_eq!(bench.clones()[0].status, "active");
}

#[tokio::test(start_paused = true)]
async fn a_clone_is_protected_by_a_tag_in_any_spelling() {
    let bench = Bench::new(FAST);
    bench.by_hand("web001", |world, id| {
        world.create_tag("Dropscale:Protect").unwrap();
        world.tag_droplet("Dropscale:Protect", id).unwrap();
    });
    assert!(!is_done(&bench.down().await));
    assert_eq!(bench.names(), ["web001"]);
}

/// Samples of the health check are minutes old. A clone that is healthy by now must not be removed
/// because of an old one.
#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_passes_its_health_check_late_stays() {
    for offset_s in (0..120).step_by(20) {
        let mut bench = Bench::new(
            "load_balancer = { healthy_after = \"150s\" }\nmetrics = { step = \"120s\", lag = \
             \"20s\", past = \"1h\" }",
        );
        Arc::make_mut(&mut bench.spec).timing.metrics_step = Duration::from_secs(120);
        sleep(Duration::from_secs(offset_s)).await;
        let up = bench.up().await;
        assert!(is_done(&up), "after {offset_s}s: {up:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_protected_unfinished_clone_does_not_block_other_operations() {
    let bench = Bench::new(FAST);
    let tag = pending(100_000).pending();
    bench.by_hand("web001", |world, id| {
        world.create_tag(&tag).unwrap();
        world.tag_droplet(&tag, id).unwrap();
        protect(world, id);
    });
    let cloud = bench.cloud(1);
    bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), by_hand(Change::Recover), Arc::new(|_| {}))
        .await;
    assert!(!has_unfinished(&bench.look().await), "the operation is over, and the clone stays");
    let up = bench.up().await;
    assert!(is_done(&up), "{up:#?}");
    assert_eq!(bench.names(), ["web001", "web002"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_is_protected_between_two_attempts_to_delete_it_stays() {
    let bench = Bench::new(FAST);
    let deletes = Arc::new(AtomicU32::new(0));
    let seen = Arc::clone(&deletes);
    bench.world.with(|world| {
        world.inject(move |call| {
            let is_delete = call.method == "DELETE" && call.path.starts_with("/v2/droplets/");
            // A person can change their mind meanwhile.
            if is_delete && seen.fetch_add(1, Ordering::Relaxed) == 0 {
                ApiFault::Error(ApiError::new(500, "Unexpected server-side error"))
            } else {
                ApiFault::None
            }
        });
    });
    let has_failed_once = |now: &PhaseState| now.phase == Phase::Delete && now.note.is_some();
    let operation = down_while(&bench, has_failed_once, protect).await;
    assert!(matches!(operation.outcome, Some(Outcome::Failed(_))), "{operation:#?}");
    assert_eq!((deletes.load(Ordering::Relaxed), bench.names()), (1, vec!["web001".to_owned()]));
}

#[tokio::test(start_paused = true)]
async fn a_lost_create_request_is_followed_up_although_the_search_fails() {
    let bench = Bench::new(FAST);
    let searches = AtomicU32::new(0);
    bench.world.with(|world| {
        let mut is_lost = false;
        world.inject(move |call| {
            if call.method == "POST" && call.path == "/v2/droplets" {
                is_lost = true;
                return ApiFault::ResponseLost;
            }
            let is_search =
                is_lost && call.method == "GET" && call.path.starts_with("/v2/droplets");
            if is_search && searches.fetch_add(1, Ordering::Relaxed) < 2 {
                ApiFault::Error(ApiError::unprocessable("no"))
            } else {
                ApiFault::None
            }
        });
    });
    let up = bench.up().await;
    assert!(is_done(&up), "{up:#?}");
    assert_eq!((bench.creates(), bench.names().len()), (1, 2));
    bench.check_settled("looked for");
}

#[tokio::test(start_paused = true)]
async fn droplets_that_do_not_serve_do_not_count_towards_the_minimum() {
    let mut bench = Bench::new(FAST);
    Arc::make_mut(&mut bench.policy).min = 2;
    bench.make("db-1", &["web"]);
    tokio::time::sleep(Duration::from_secs(300)).await;
    let down = bench.down().await;
    assert_eq!(
        down.outcome,
        Some(Outcome::Refused(Refusal::AtMinimum { min: 2 }.to_advice().into()))
    );
    // Nor if it is detached after the operation has got its lock.
    let mut bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    Arc::make_mut(&mut bench.policy).min = 2;
    let down = down_while(&bench, |now| now.phase == Phase::Mark, World::detach_by_hand).await;
    assert!(matches!(down.outcome, Some(Outcome::Refused(_))), "{down:#?}");
    assert!(bench.clones()[1].attached, "{:?}", bench.clones());
}

#[tokio::test(start_paused = true)]
async fn one_of_two_simultaneous_operations_succeeds_although_lists_are_late() {
    for lag_s in 0..6 {
        let bench = Bench::new(&format!("{FAST}\nconsistency = {{ list_lag = \"{lag_s}s\" }}"));
        let run = async |caller| {
            let cloud = bench.cloud(caller);
            bench
                .scaler(&cloud)
                .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
                .await
        };
        let (first, second) = tokio::join!(run(1), run(2));
        let done = [&first, &second].into_iter().filter(|operation| is_done(operation)).count();
        assert_eq!(done, 1, "{lag_s} s late: {first:#?} {second:#?}");
        bench.check_settled("in step");
    }
}

#[tokio::test(start_paused = true)]
async fn an_operation_interrupted_during_the_create_request_keeps_its_lock() {
    let bench = Bench::new(&format!(
        "{FAST}\ncluster = {{ clones = 2 }}\nlatency = {{ min = \"200ms\", max = \"400ms\" }}"
    ));
    let cloud = bench.cloud(1);
    let scaler = Arc::new(bench.scaler(&cloud));
    let stopped = Arc::clone(&scaler);
    bench.world.with(|world| {
        world.after_each_call(move |call, _| {
            if call.method == "POST" && call.path == "/v2/droplets" {
                stopped.stop();
            }
        });
    });
    let up = scaler.operate(bench.observer(&cloud), by_hand(Change::Up(1)), Arc::new(|_| {})).await;
    assert!(matches!(up.outcome, Some(Outcome::Failed(_))), "{up:#?}");
    assert_eq!((bench.creates(), bench.cooldown_tags().len()), (1, 1));
    // Lists may not show the droplet yet, so nobody may create another one.
    let next = bench.up().await;
    assert!(matches!(next.outcome, Some(Outcome::Refused(_))), "{next:#?}");
    bench.settle().await;
    assert_eq!(bench.count(), bench.policy.max);
    bench.check_settled("stopped while creating");
}

#[tokio::test(start_paused = true)]
async fn an_operation_interrupted_before_others_see_the_clone_keeps_its_lock() {
    for (lag_s, made) in [(6, 1), (0, 2)] {
        let settings = format!(
            "{FAST}\ncluster = {{ clones = 2 }}\nconsistency = {{ list_lag = \"{lag_s}s\" }}"
        );
        let mut bench = Bench::new(&settings);
        Arc::make_mut(&mut bench.policy).max = 5;
        let cloud = bench.cloud(1);
        let scaler = Arc::new(bench.scaler(&cloud));
        let stopped = Arc::clone(&scaler);
        let report = move |state: &OperationState| {
            if state.current().is_some_and(|now| now.phase == Phase::Boot) {
                stopped.stop();
            }
        };
        scaler.operate(bench.observer(&cloud), by_hand(Change::Up(1)), Arc::new(report)).await;
        let next = bench.up().await;
        assert_eq!((is_done(&next), bench.creates()), (made == 2, made), "{lag_s}: {next:#?}");
        bench.settle().await;
        bench.check_settled("stopped while booting");
    }
}

#[tokio::test(start_paused = true)]
async fn a_booting_clone_counts_towards_the_minimum() {
    let mut bench = Bench::new(
        &format!("{FAST}\nload_balancer = {{ tag = \"web\" }}\nboot = {{ time = \"60s\" }}")
            .replace("load_balancer = { healthy_after = \"3s\" }\n", ""),
    );
    Arc::make_mut(&mut bench.policy).min = 2;
    bench.by_hand("web001", World::delete_by_hand);
    bench.make_clone("web002", &[]);
    let down = bench.down().await;
    assert!(
        matches!(down.outcome, Some(Outcome::Refused(_))),
        "it would serve any moment: {down:#?}"
    );
    assert_eq!(bench.clones()[0].tags, ["web"]);
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_created_by_one_request_is_removed() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    bench.world.with(|world| {
        world.inject(|call| {
            if call.method == "POST" && call.path == "/v2/droplets" {
                ApiFault::Duplicated
            } else {
                ApiFault::None
            }
        });
    });
    bench.up().await;
    bench.settle().await;
    assert_eq!(bench.count(), bench.policy.max);
    bench.check_settled("made twice");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_appears_after_minutes_does_not_disappear_in_a_late_response() {
    for (seed, seconds) in (0..20).zip([75, 90].into_iter().cycle()) {
        let late = format!(
            "consistency = {{ droplet_found_after = '{seconds}s', lag = '60s', late_share = 0.5 }}"
        );
        let bench =
            Bench::seeded(&format!("{FAST}\n{late}\nboot = {{ time = '3m', jitter = 0.0 }}"), seed);
        let up = bench.up().await;
        assert!(matches!(up.outcome, Some(Outcome::Done(_))), "seed {seed}: {:?}", up.outcome);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_returns_to_the_cluster_while_another_drains_stays() {
    let by_tag =
        "load_balancer = { tag = \"web\", healthy_after = \"3s\" }\ncluster = { clones = 2 }";
    let mut bench = Bench::new(by_tag);
    Arc::make_mut(&mut bench.spec).timing.drain = Duration::from_secs(3600);
    for (name, has_left) in [("web001", false), ("web002", true)] {
        bench.by_hand(name, |world, id| {
            let tag = pending(1000 + i64::from(has_left)).draining();
            world.create_tag(&tag).unwrap();
            world.tag_droplet(&tag, id).unwrap();
            if has_left {
                world.untag_droplet("web", id).unwrap();
            }
        });
    }
    let world = bench.world.clone();
    let rescue = move |state: &OperationState| {
        if state.current().is_some_and(|now| now.phase == Phase::Drain) {
            world.with(|world| {
                let id = world.droplets().find(|d| d.name == "web002").unwrap().id;
                world.tag_droplet("web", id).unwrap();
                let _ = world.untag_droplet(&pending(1001).draining(), id);
            });
        }
    };
    let cloud = bench.cloud(1);
    bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), by_hand(Change::Recover), Arc::new(rescue))
        .await;
    assert_eq!(bench.names(), ["web002"]);
    assert_eq!(
        (bench.clones()[0].attached, &*bench.clones()[0].tags),
        (true, &["web".to_owned()][..])
    );
}

#[tokio::test(start_paused = true)]
async fn a_failing_clone_without_the_clusters_tag_counts_towards_a_mass_failure() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    for name in ["web001", "web002"] {
        bench.by_hand(name, |world, id| world.set_unhealthy(id, true));
    }
    bench.by_hand("web002", |world, id| world.untag_droplet("web", id).unwrap());
    tokio::time::sleep(Duration::from_secs(60)).await;
    let failure = bench.observer(&bench.cloud(1)).read_with_health().await.unwrap().mass_failure();
    assert_eq!(failure.map(|it| (it.failing, it.checked)), Some((2, 3)));
}

#[tokio::test(start_paused = true)]
async fn the_last_clone_that_could_serve_stays_if_its_actions_cannot_be_read() {
    let bench = Bench::new("metrics = { step = '10s', lag = '1s' }\nload_balancer.tag = 'web'");
    bench.by_hand("web001", |world, id| {
        let tag = pending(1000).draining();
        world.create_tag(&tag).and_then(|()| world.tag_droplet(&tag, id)).unwrap();
        world.untag_droplet("web", id).unwrap();
    });
    bench.by_hand("web-base", |world, id| {
        world.set_unhealthy(id, true);
        world.inject(|call| match (call.method, call.path.contains("/actions")) {
            ("GET", true) => ApiFault::Error(ApiError::new(500, "no")),
            _ => ApiFault::None,
        });
    });
    sleep(Duration::from_secs(60)).await;
    bench.run(Change::Recover).await;
    assert_eq!(bench.clones().iter().map(|clone| clone.status).collect::<Vec<_>>(), ["active"]);
}
