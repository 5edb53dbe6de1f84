//! The lock is valid as long as its operation runs, and not much longer.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::cluster::{Lock, Nonce};
use dropscale::scaling::{Change, OperationState, Outcome, Selection};
use dropscale::simulator::{ApiFault, Call, SimulatedCloud, TokioClock, World};
use jiff::{SignedDuration, Timestamp};
use tokio::time::sleep;

use super::bench::{Bench, automatic, by_hand};
use crate::support::driving::Operate;
use crate::support::sample::sample;

const FAST: &str =
    "metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { healthy_after = \"3s\" }";

/// The locks on the base droplet.
fn claims(world: &World) -> Vec<Lock> {
    let base = world.droplets().find(|d| d.name == "web-base").unwrap();
    base.tags.iter().filter_map(|tag| Lock::parse("web", tag)).collect()
}

/// A cluster whose drain takes longer than this many locks are valid.
fn slow(leases: u32) -> Bench {
    let mut bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 1 }}"));
    Arc::make_mut(&mut bench.spec).timing.drain = Lock::LEASE * leases;
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_long_operation_keeps_its_lock() {
    let bench = slow(5);
    let begun = tokio::time::Instant::now();
    let others = async {
        loop {
            sleep(Duration::from_secs(7)).await;
            let cloud = bench.cloud(2);
            let other = bench
                .scaler(&cloud)
                .operate(bench.observer(&cloud), by_hand(Change::Up(1)), Arc::new(|_| {}))
                .await;
            assert!(matches!(other.outcome, Some(Outcome::Refused(_))), "{other:#?}");
        }
    };
    let down = tokio::select! {
        down = bench.down() => down,
        () = others => unreachable!("they go on for ever"),
    };
    assert!(matches!(down.outcome, Some(Outcome::Done(_))), "{down:#?}");
    assert!(begun.elapsed() > Lock::LEASE * 5);
    bench.check_settled("a long drain");
    // A renewal takes three requests, and happens at most three times while a lock is valid. The
    // operation also takes a lock at its start, after the drain and after the shutdown.
    let renewals =
        bench.mutations().iter().filter(|m| m.starts_with("POST /v2/tags/dropscale:claim")).count()
            - 3;
    assert!((13..=20).contains(&renewals), "{renewals}");
}

#[tokio::test(start_paused = true)]
async fn the_lock_is_visible_during_the_whole_operation() {
    let bench = slow(3);
    let worst = Arc::new(std::sync::Mutex::new(Duration::ZERO));
    let seen = Arc::clone(&worst);
    bench.world.with(|world| {
        world.before_each_call(move |call, world| {
            // The operation runs until the draining tag is removed.
            if world
                .droplets()
                .any(|d| d.tags.iter().any(|tag| tag.starts_with("dropscale:draining")))
            {
                let newest = claims(world).into_iter().map(|claim| claim.at.as_millisecond()).max();
                let age =
                    Duration::from_millis(u64::try_from(call.at_ms - newest.unwrap()).unwrap());
                let mut worst = seen.lock().unwrap();
                *worst = age.max(*worst);
            }
        });
    });
    let down = bench.down().await;
    assert!(matches!(down.outcome, Some(Outcome::Done(_))), "{down:#?}");
    let worst = *worst.lock().unwrap();
    assert!(worst >= Lock::LEASE / 4 && worst < Lock::LEASE / 2, "{worst:?}");
}

#[tokio::test(start_paused = true)]
async fn an_operation_that_cannot_renew_its_lock_ends_before_others_can_start() {
    let bench = slow(2);
    bench.world.with(|world| {
        let mut written = 0;
        world.inject(move |call| {
            let is_claim =
                call.method == "POST" && call.path.starts_with("/v2/tags/dropscale:claim");
            written += u32::from(is_claim);
            if is_claim && written > 1 { ApiFault::ConnectionLost } else { ApiFault::None }
        });
    });
    let begun = tokio::time::Instant::now();
    let down = bench.down().await;
    let Some(Outcome::Failed(text)) = &down.outcome else { panic!("{down:#?}") };
    assert!(
        text.plain().contains("could not be renewed") && text.plain().contains("still billed"),
        "{text:?}"
    );
    assert!(begun.elapsed() < Lock::LEASE, "{:?}", begun.elapsed());
    assert_eq!(bench.names(), ["web001"], "nothing is deleted without a claim");
    bench.world.with(World::clear_injection);
    bench.settle().await;
    assert_eq!(bench.names(), [""; 0], "whoever comes next finishes it");
    bench.check_settled("a claim that ran out");
}

fn is_locked_out(operation: &OperationState) -> bool {
    let Some(Outcome::Refused(text)) = &operation.outcome else { return false };
    text.plain().contains("another operation is running")
}

/// A service that refreshes once a minute meets this second after each of its own locks that stays.
#[tokio::test(start_paused = true)]
async fn a_lock_counts_in_its_last_second_but_not_in_the_one_after_it() {
    for (waited_ms, is_refused) in [(500, true), (1_500, false)] {
        let bench = Bench::new(FAST);
        let at = bench.clock.now() - Lock::LEASE + Duration::from_secs(1);
        bench.tag_base(&Lock::new(at, Nonce::new(7)).tag("web"));
        sleep(Duration::from_millis(waited_ms)).await;
        let down = bench.down().await;
        assert_eq!(is_locked_out(&down), is_refused, "{down:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_killed_controller_blocks_others_until_its_lock_expires() {
    let bench = slow(5);
    // It is killed after some renewals.
    let died = tokio::time::timeout(Lock::LEASE * 2, bench.down()).await;
    assert!(died.is_err());
    let refused = bench.up().await;
    assert!(is_locked_out(&refused), "{refused:#?}");
    sleep(Lock::LEASE + Duration::from_secs(1)).await;
    let up = bench.up().await;
    assert!(!is_locked_out(&up), "{up:#?}");
}

/// With late reads, a rival writes its lock before it can see ours, and withdraws it much later.
#[tokio::test(start_paused = true)]
async fn a_lock_that_has_lost_stops_no_addition() {
    const LAG: Duration = Duration::from_secs(20);
    for delay_s in sample(5, [12, 1, 3, 6, 19]) {
        let bench = Bench::new(&format!("{FAST}\nconsistency.lag = '20s'"));
        let rival = async {
            while bench.world.with(|world| claims(world).is_empty()) {
                sleep(Duration::from_millis(100)).await;
            }
            sleep(Duration::from_secs(delay_s)).await;
            let tag = Lock::new(bench.clock.now(), Nonce::new(u64::MAX)).tag("web");
            bench.tag_base(&tag);
            sleep(LAG + Duration::from_secs(2)).await;
            bench.world.with(|world| world.delete_tag(&tag).unwrap());
        };

        let cloud = bench.cloud(1);
        let scaler = bench.scaler(&cloud);
        let up = scaler.operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}));
        let (up, ()) = tokio::join!(Box::pin(up), rival);
        assert!(up.outcome.as_ref().is_some_and(Outcome::is_done), "{delay_s} s: {up:#?}");
    }
}

/// A local clock that is changed.
struct SetClock(TokioClock, AtomicI64);

impl Clock for SetClock {
    fn now(&self) -> Timestamp {
        self.0.now() + SignedDuration::from_secs(self.1.load(Ordering::Relaxed))
    }
}

#[tokio::test(start_paused = true)]
async fn changing_the_local_clock_does_not_lose_the_lock() {
    for set_s in sample(4, [600, -600, 100_000, -100_000]) {
        let bench = slow(3);
        let clock = Arc::new(SetClock(bench.clock, AtomicI64::new(0)));
        let local = Arc::clone(&clock) as Arc<dyn Clock>;
        let cloud = Arc::new(SimulatedCloud::new(bench.world.clone(), local).with_caller(1));
        let set = async {
            for wait_s in [130, 260, 390] {
                sleep(Duration::from_secs(wait_s)).await;
                clock.1.fetch_add(set_s, Ordering::Relaxed);
            }
            std::future::pending::<()>().await;
        };
        let is_held = async {
            loop {
                sleep(Duration::from_secs(1)).await;
                let now = bench.clock.now();
                let is_draining =
                    bench.traces().iter().any(|tag| tag.starts_with("dropscale:draining"));
                let is_held = bench
                    .world
                    .with(|world| claims(world).iter().any(|claim| !claim.is_expired(now)));
                assert!(is_held || !is_draining, "{set_s}: nobody holds the cluster at {now}");
            }
        };
        let scaler = bench.scaler(&cloud);
        let down = tokio::select! {
            down = scaler.operate(bench.observer(&cloud), by_hand(Change::Down(Selection::Count(1))), Arc::new(|_| {})) => down,
            () = set => unreachable!("it waits for ever"),
            () = is_held => unreachable!("it goes on for ever"),
        };
        assert!(matches!(down.outcome, Some(Outcome::Done(_))), "{set_s}: {down:#?}");
        bench.settle().await;
        bench.check_settled("a clock that is set");
    }
}

#[tokio::test(start_paused = true)]
async fn a_create_request_that_outlives_its_lock_is_not_repeated() {
    let bench = Bench::new(&format!("{FAST}\ncluster = {{ clones = 2 }}"));
    bench.world.with(|world| {
        let mut is_silent = false;
        world.inject(move |call| {
            let is_create = call.method == "POST" && call.path == "/v2/droplets";
            is_silent |= is_create;
            if is_create {
                ApiFault::ResponseLost
            } else if is_silent {
                ApiFault::ConnectionLost
            } else {
                ApiFault::None
            }
        });
    });
    let up = bench.up().await;
    assert!(matches!(up.outcome, Some(Outcome::Failed(_))), "{up:#?}");
    bench.world.with(World::clear_injection);
    assert_eq!(
        bench.world.with(|world| claims(world).len()),
        1,
        "it may not be seen yet, and be made once more"
    );
    bench.settle().await;
    assert_eq!((bench.creates(), bench.count()), (1, bench.policy.max));
}

#[tokio::test(start_paused = true)]
async fn a_long_drain_continues_where_it_was_interrupted() {
    let bench = slow(6);
    let drain = bench.spec.timing.drain;
    let begun = tokio::time::Instant::now();
    let died = tokio::time::timeout(drain / 2, bench.down()).await;
    assert!(died.is_err());
    while !bench.names().is_empty() {
        let cloud = bench.cloud(2);
        bench
            .scaler(&cloud)
            .operate(bench.observer(&cloud), by_hand(Change::Recover), Arc::new(|_| {}))
            .await;
        sleep(Duration::from_secs(30)).await;
    }
    let took = begun.elapsed();
    assert!(took >= drain && took < drain + Lock::LEASE * 2, "{took:?} for a drain of {drain:?}");
}

#[tokio::test(start_paused = true)]
async fn attaching_a_clone_repeatedly_does_not_lock_the_cluster_forever() {
    let bench = slow(1);
    let put_back = async {
        loop {
            sleep(Duration::from_secs(20)).await;
            bench.world.with(|world| {
                let balancer = world.balancers().last().unwrap().id.clone();
                let clone = world.droplets().find(|d| d.name == "web001").map(|d| d.id);
                clone.map(|id| world.add_members(&balancer, &[id]))
            });
        }
    };
    let down = tokio::select! {
        down = bench.down() => down,
        () = put_back => unreachable!("they go on for ever"),
    };
    let Some(Outcome::Failed(text)) = &down.outcome else { panic!("{down:#?}") };
    assert!(
        text.plain().contains("web001 is repeatedly attached to the load balancer"),
        "{text:?}"
    );
    assert!(bench.world.with(|world| claims(world).is_empty()), "others may operate");
    bench.settle().await;
    bench.check_settled("attached repeatedly");
}

/// The lock is renewed at the same time, which must not delay the change.
#[tokio::test(start_paused = true)]
async fn a_clone_is_read_right_before_its_shutdown_and_deletion() {
    let scenario =
        format!("{FAST}\ncluster = {{ clones = 1 }}\nlatency = {{ min = \"9s\", max = \"11s\" }}");
    for drain_s in sample(7, (0..Lock::LEASE.as_secs()).step_by(5)) {
        let mut bench = Bench::new(&scenario);
        Arc::make_mut(&mut bench.spec).timing.drain = Duration::from_secs(drain_s);
        let down = bench.down().await;
        assert!(matches!(down.outcome, Some(Outcome::Done(_))), "{down:#?}");
        let is_renewal = |call: &Call| call.path.starts_with("/v2/tags");
        let calls = bench.world.with(|world| world.log().to_vec());
        let calls: Vec<Call> = calls.into_iter().filter(|call| !is_renewal(call)).collect();
        let deeds: Vec<_> = calls.windows(2).filter(|pair| is_final(&pair[1])).collect();
        assert_eq!(deeds.len(), 2, "a shutdown and a deletion");
        for pair in deeds {
            let read = (pair[0].method, pair[0].path.as_str());
            let droplet = pair[1].path.trim_end_matches("/actions");
            assert_eq!(
                read,
                ("GET", droplet),
                "before {} after a drain of {drain_s} s",
                pair[1].path
            );
            assert!(
                pair[1].at_ms - pair[0].at_ms <= 11_000,
                "it waited for more than the response"
            );
        }
    }
}

/// Returns true for a shutdown or deletion.
fn is_final(call: &Call) -> bool {
    call.method != "GET" && call.path.starts_with("/v2/droplets/")
}
