//! Operations on several clones: creates in parallel, removals one after another.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{Lock, OperationTag, PROTECT_TAG};
use dropscale::scaling::{Change, Operation, OperationState, Origin, Outcome, Phase, Selection};
use dropscale::simulator::{ApiError, ApiFault, World};
use tokio::time::Instant;

use super::bench::{Bench, automatic, by_hand, pending};
use crate::support::driving::{Drive, Operate};

const FAST: &str =
    "metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { healthy_after = \"3s\" }";

fn bench(settings: &str, max: usize) -> Bench {
    let mut bench = Bench::new(&format!("{FAST}\n{settings}"));
    Arc::make_mut(&mut bench.policy).max = max;
    bench
}

/// The text of the result, after checking its kind.
fn done(operation: &OperationState) -> String {
    match &operation.outcome {
        Some(Outcome::Done(text)) => text.plain(),
        _ => unreachable!("{operation:#?}"),
    }
}

fn refused(operation: &OperationState) -> String {
    match &operation.outcome {
        Some(Outcome::Refused(text)) => text.plain(),
        _ => unreachable!("{operation:#?}"),
    }
}

/// An addition that waits for its clones itself, instead of handing them over to a recovery.
fn up_to_the_end(count: usize) -> Operation {
    Operation { change: Change::Up(count), origin: Origin::Rehearsal }
}

fn failed(operation: &OperationState) -> String {
    match &operation.outcome {
        Some(Outcome::Failed(text)) => text.plain(),
        _ => unreachable!("{operation:#?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn several_clones_are_created_in_parallel_with_one_cooldown_tag() {
    let one = bench("boot = { time = \"60s\", jitter = 0.5 }", 7);
    let started = Instant::now();
    done(&one.up().await);
    let duration_of_one = started.elapsed();
    let bench = bench("boot = { time = \"60s\", jitter = 0.5 }", 7);
    let tags = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = Arc::clone(&tags);
    bench.world.with(|world| {
        world.after_each_call(move |_, world| {
            let all = world.droplets().flat_map(|droplet| droplet.tags.iter().cloned());
            seen.lock()
                .unwrap()
                .extend(all.filter(|tag| OperationTag::parse_pending(tag).is_some()));
        });
    });
    let started = Instant::now();
    let up = bench.up_by(4).await;
    assert_eq!(done(&up), "web002, web003, web004, web005 are serving");
    assert!(
        started.elapsed() < duration_of_one * 2,
        "{:?}, one takes {duration_of_one:?}",
        started.elapsed()
    );
    assert_eq!(tags.lock().unwrap().len(), 4, "each clone has its own tag");
    assert_eq!((bench.creates(), bench.cooldown_tags().len()), (4, 1));
    bench.check_settled("up by 4");
}

#[tokio::test(start_paused = true)]
async fn a_clone_joins_as_soon_as_it_is_ready_although_another_one_fails() {
    let bench = bench("", 7);
    let started = Instant::now();
    let joined = Arc::new(Mutex::new(Vec::new()));
    let times = Arc::clone(&joined);
    bench.world.with(|world| {
        world.after_each_call(move |call, _| {
            if call.method == "DELETE" && call.path.starts_with("/v2/tags/dropscale:pending:") {
                times.lock().unwrap().push(started.elapsed());
            }
        });
    });
    let (cloud, world) = (bench.cloud(1), bench.world.clone());
    // The second clone never becomes healthy.
    let report = move |state: &OperationState| {
        if let Some(id) = state.clones.get(1).and_then(|clone| clone.droplet) {
            world.with(|world| world.set_unhealthy(id.0, true));
        }
    };
    let up = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), up_to_the_end(3), Arc::new(report))
        .await;
    let text = failed(&up);
    assert!(text.starts_with("web002, web004 are serving; web003 was not healthy"), "{text}");
    assert!(text.ends_with("web003 was removed"), "{text}");
    let joined = joined.lock().unwrap().clone();
    assert!(
        joined[1] + Duration::from_secs(60) < joined[2],
        "the others were ready earlier: {joined:?}"
    );
    assert_eq!(bench.names(), ["web001", "web002", "web004"]);
    assert_eq!(
        (bench.cooldown_tags().len(), bench.traces()),
        (1, Vec::new()),
        "there is a cooldown, but no backoff"
    );
    bench.check_settled("one fails");
}

#[tokio::test(start_paused = true)]
async fn an_operation_in_which_every_clone_fails_leaves_a_backoff() {
    let bench = bench("boot = { sick = 1.0 }", 7);
    let up =
        bench.controller().run(up_to_the_end(2), Arc::new(|_| {}), std::future::pending()).await;
    assert!(failed(&up).contains("web002 was removed; web003 was not healthy"), "{up:#?}");
    assert_eq!((bench.names(), bench.cooldown_tags()), (vec!["web001".to_owned()], Vec::new()));
    assert!(
        bench.traces().len() == 1 && bench.traces()[0].ends_with(":1:health"),
        "{:?}",
        bench.traces()
    );
}

#[tokio::test(start_paused = true)]
async fn creates_without_a_response_are_found_by_their_tags() {
    let bench = bench("", 7);
    bench.world.with(|world| {
        world.inject(|call| {
            let is_create = call.method == "POST" && call.path == "/v2/droplets";
            if is_create { ApiFault::ResponseLost } else { ApiFault::None }
        });
    });
    assert_eq!(done(&bench.up_by(3).await), "web002, web003, web004 are serving");
    assert_eq!(bench.creates(), 3);
    bench.check_settled("lost responses");
}

#[tokio::test(start_paused = true)]
async fn only_as_many_clones_are_created_as_there_is_room_for() {
    let full = bench("", 4);
    full.make("db-1", &["web"]);
    let up = full.up_by(4).await;
    assert_eq!(
        refused(&up),
        "web002 is serving; the maximum of 4 droplets is reached",
        "guests count"
    );
    let limited = bench("account = { droplet_limit = 4 }", 7);
    assert!(refused(&limited.up_by(4).await).contains("account's limit of 4 droplets"));
    assert_eq!(limited.names(), ["web001", "web002", "web003"]);
    // The load balancer lists 10 droplets by id at most.
    let listed = bench("cluster = { clones = 7 }", 20);
    assert!(refused(&listed.up_by(4).await).contains("can list only 10 droplets"));
    assert_eq!(listed.count(), 10);
    listed.check_settled("a full load balancer");
}

#[tokio::test(start_paused = true)]
async fn unhealthy_clones_are_removed_first_and_then_the_newest_one_after_another() {
    let bench = bench("cluster = { clones = 5 }", 7);
    bench.by_hand("web002", |world, id| world.set_unhealthy(id, true));
    tokio::time::sleep(Duration::from_secs(60)).await;
    let order = Arc::new(Mutex::new(Vec::new()));
    let removed = Arc::clone(&order);
    bench.world.with(|world| {
        world.before_each_call(move |call, world| {
            let is_draining = |d: &&dropscale::simulator::Droplet| {
                d.tags.iter().any(|tag| OperationTag::parse_draining(tag).is_some())
            };
            let members = &world.balancers().last().unwrap().members;
            let leaving =
                world.droplets().filter(is_draining).filter(|d| members.contains_key(&d.id));
            let leaving: Vec<String> = leaving.map(|d| d.name.clone()).collect();
            assert!(leaving.len() <= 1, "{leaving:?}");
            if call.method == "DELETE" && call.path.ends_with("/droplets") {
                removed.lock().unwrap().extend(leaving);
            }
        });
    });
    let cloud = bench.cloud(1);
    let evaluated = bench.observer(&cloud);
    let down = bench
        .scaler(&cloud)
        .operate(evaluated, by_hand(Change::Down(Selection::Count(3))), Arc::new(|_| {}))
        .await;
    // Health is only read with the lock, so the first plan does not know it yet.
    assert!(done(&down).ends_with("were removed"), "{down:#?}");
    assert_eq!(*order.lock().unwrap(), ["web002", "web005", "web004"]);
    assert_eq!((bench.names().len(), bench.cooldown_tags().len()), (2, 1));
    bench.check_settled("down by 3");
}

#[tokio::test(start_paused = true)]
async fn removals_stop_at_the_minimum() {
    let mut bench = bench("cluster = { clones = 3 }", 7);
    Arc::make_mut(&mut bench.policy).min = 3;
    let down = bench.down_by(3).await;
    assert_eq!(refused(&down), "web003 was removed; the minimum of 3 serving droplets is reached");
    assert_eq!(bench.names(), ["web001", "web002"]);
    bench.check_settled("the minimum");
}

/// Removes three clones, and does something to the next one while the first drains.
async fn down_while(
    bench: &Bench,
    change: impl Fn(&mut World) + Send + Sync + 'static,
) -> OperationState {
    let (cloud, world) = (bench.cloud(1), bench.world.clone());
    let report = move |state: &OperationState| {
        let is_first = state.active().is_some_and(|clone| clone.name.as_deref() == Some("web004"));
        if is_first && state.current().is_some_and(|now| now.phase == Phase::Drain) {
            world.with(&change);
        }
    };
    bench
        .scaler(&cloud)
        .operate(
            bench.observer(&cloud),
            automatic(Change::Down(Selection::Count(3))),
            Arc::new(report),
        )
        .await
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_is_protected_during_the_operation_does_not_hold_up_the_others() {
    let bench = bench("cluster = { clones = 4 }", 7);
    let down = down_while(&bench, |world| {
        let id = world.droplets().find(|d| d.name == "web003").unwrap().id;
        world.create_tag(PROTECT_TAG).unwrap();
        world.tag_droplet(PROTECT_TAG, id).unwrap();
    })
    .await;
    assert_eq!(
        refused(&down),
        "web004, web002 were removed; web003 is not removed: it is protected"
    );
    assert_eq!(bench.names(), ["web001", "web003"]);
}

#[tokio::test(start_paused = true)]
async fn removals_stop_when_the_others_fail() {
    let bench = bench("cluster = { clones = 4 }", 7);
    let down = down_while(&bench, |world| {
        let ids: Vec<u64> = world.droplets_tagged("web").iter().map(|d| d.id).collect();
        for id in ids {
            world.set_unhealthy(id, true);
        }
    })
    .await;
    assert!(!down.outcome.as_ref().is_some_and(Outcome::is_done), "{down:#?}");
    assert_eq!(bench.names().len(), 4, "{down:#?}");
    assert!(
        bench.clones().iter().all(|clone| clone.attached && clone.tags == ["web"]),
        "{:#?}",
        bench.clones()
    );
}

#[tokio::test(start_paused = true)]
async fn a_long_automatic_removal_ends_early_so_that_autoscaling_can_react() {
    let change = Change::Down(Selection::Count(4));
    for (operation, removed) in [(automatic(change.clone()), 2), (by_hand(change), 4)] {
        let mut bench =
            bench("cluster = { clones = 5 }\nlatency = { min = \"6s\", max = \"6s\" }", 7);
        Arc::make_mut(&mut bench.policy).scaling_interval = Duration::from_secs(80);
        let cloud = bench.cloud(1);
        let down =
            bench.scaler(&cloud).operate(bench.observer(&cloud), operation, Arc::new(|_| {})).await;
        assert_eq!(bench.names().len(), 5 - removed, "{down:#?}");
        let is_partial =
            done(&down).ends_with("web005, web004 were removed; web003, web002 were not changed");
        assert_eq!(is_partial, removed == 2, "{down:#?}");
        bench.check_settled("a long removal");
    }
}

#[tokio::test(start_paused = true)]
async fn the_connections_of_several_clones_end_at_the_same_time() {
    let mut bench = bench("cluster = { clones = 5 }", 7);
    Arc::make_mut(&mut bench.spec).timing.drain = Duration::from_secs(300);
    let down = bench.down_by(4).await;
    let time = dropscale::cluster::elapsed(down.started_at, down.ended_at.unwrap());
    assert!(time < Duration::from_secs(400), "{time:?}");
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn nothing_happens_if_no_clone_is_requested() {
    let bench = bench("", 7);
    refused(&bench.up_by(0).await);
    refused(&bench.down_by(0).await);
    assert_eq!(bench.mutations(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_unavailable_size_is_replaced_by_the_next_one() {
    let mut bench = bench("", 7);
    Arc::make_mut(&mut bench.spec).clone.fallback_sizes =
        vec!["s-2vcpu-4gb".to_owned(), "c-2".to_owned()];
    bench.world.with(|world| {
        let mut rejected = 0;
        world.inject(move |call| {
            let is_create = call.method == "POST" && call.path == "/v2/droplets";
            rejected += u32::from(is_create);
            if is_create && rejected == 1 {
                ApiFault::Error(ApiError::size_unavailable())
            } else {
                ApiFault::None
            }
        });
    });
    let text = done(&bench.up().await);
    assert!(text.starts_with("web002 is serving (as s-2vcpu-4gb, because s-"), "{text}");
    let size =
        bench.world.with(|world| world.droplets().find(|d| d.name == "web002").unwrap().size.slug);
    assert_eq!(size, "s-2vcpu-4gb");
    bench.check_settled("another size");
    // Other errors do not change the size.
    bench.world.with(|world| {
        world.inject(|call| match (call.method, &*call.path) {
            ("POST", "/v2/droplets") => ApiFault::Error(ApiError::unprocessable("no")),
            _ => ApiFault::None,
        });
    });
    let created = bench.creates();
    failed(&bench.up().await);
    assert_eq!(bench.creates(), created + 1);
}

#[tokio::test(start_paused = true)]
async fn several_unfinished_clones_are_finished_in_parallel() {
    let bench = bench("boot = { time = \"60s\", jitter = 0.0 }", 7);
    let tags: Vec<String> = (0..3)
        .map(|n| OperationTag { nonce: pending(5).nonce.for_clone(n), ..pending(5) }.pending())
        .collect();
    for (name, tag) in ["web002", "web003", "web004"].into_iter().zip(&tags) {
        bench.make_clone(name, &[tag]);
    }
    tokio::time::sleep(Duration::from_secs(65)).await;
    let started = Instant::now();
    let cloud = bench.cloud(1);
    let recovery = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), by_hand(Change::Recover), Arc::new(|_| {}))
        .await;
    assert_eq!(done(&recovery), "web002, web003, web004 are serving");
    assert!(started.elapsed() < Duration::from_secs(80), "{:?}", started.elapsed());
    bench.check_settled("recovered");
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_operation_keeps_its_lock_until_all_its_clones_are_visible() {
    let bench = bench("latency = { min = \"200ms\", max = \"900ms\" }", 7);
    let cloud = bench.cloud(1);
    let scaler = Arc::new(bench.scaler(&cloud));
    let stopped = Arc::clone(&scaler);
    bench.world.with(|world| {
        // Interrupted when the first of three requests is answered.
        world.after_each_call(move |call, _| {
            if call.method == "POST" && call.path == "/v2/droplets" {
                stopped.stop();
            }
        });
    });
    let up = scaler.operate(bench.observer(&cloud), by_hand(Change::Up(3)), Arc::new(|_| {})).await;
    assert!(failed(&up).starts_with("interrupted"), "{up:#?}");
    assert!(
        bench.traces().iter().any(|tag| Lock::parse("web", tag).is_some()),
        "{:?}",
        bench.traces()
    );
    bench.settle().await;
    bench.check_settled("interrupted");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn at_most_ten_clones_are_created_at_the_same_time() {
    for (time, expected) in [("30s", 15), ("20m", 10)] {
        let settings = "cluster = { clones = 0 }\nload_balancer = { tag = \"web\" }";
        let mut bench =
            Bench::new(&format!("{settings}\nboot = {{ time = \"{time}\", jitter = 0.0 }}"));
        Arc::make_mut(&mut bench.policy).max = 16;
        let up = bench.up_by(15).await;
        assert_eq!(bench.creates(), expected, "{time}: {up:#?}");
        assert_eq!(
            up.outcome.unwrap().text().plain().contains("still being created"),
            expected == 10,
            "{time}"
        );
    }
}
