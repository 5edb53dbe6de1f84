//! Each request of an operation fails in every way, and the operation is killed at each request.
//! Recovery must clean up.

use std::time::Duration;

use dropscale::scaling::{Change, Outcome, Selection};
use dropscale::simulator::{ApiError, ApiFault};

use super::bench::{Bench, by_hand, pending};
use crate::support::driving::Operate;
use crate::support::sample::{pairs, sample};

const FAST: &str =
    "metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { healthy_after = \"3s\" }";

pub fn faults() -> Vec<ApiFault> {
    vec![
        ApiFault::Error(ApiError::new(500, "Unexpected server-side error")),
        ApiFault::ErrorAfter(ApiError::new(500, "Unexpected server-side error")),
        ApiFault::Error(ApiError::rate_limited(Some(5))),
        ApiFault::Error(ApiError::balancer_busy()),
        ApiFault::Error(ApiError::unprocessable("no")),
        ApiFault::ConnectionLost,
        ApiFault::ResponseLost,
        ApiFault::Hangs,
        ApiFault::InvalidResponse,
    ]
}

/// Returns how many requests a change takes.
async fn count_calls(change: &Change, settings: &str) -> u64 {
    let bench = Bench::new(settings);
    bench.run(change.clone()).await;
    u64::try_from(bench.calls()).unwrap()
}

async fn every_request_fails(change: Change, settings: &str) {
    for (number, fault) in sample(17, pairs(1..=count_calls(&change, settings).await, faults())) {
        let bench = Bench::new(settings);
        bench.fail(number, fault.clone());
        bench.run(change.clone()).await;
        bench.settle().await;
        let call = bench.world.with(|w| w.log().get(usize::try_from(number).unwrap() - 1).cloned());
        bench.check_settled(&format!("{change:?}, request {number} ({call:?}): {fault:?}"));
    }
}

/// Kills the operation at each request: before it is sent, or after it succeeded.
async fn dies_at_every_request(change: Change, settings: &str, step: usize) {
    for (number, done_before) in
        sample(step, pairs(1..=count_calls(&change, settings).await, [false, true]))
    {
        let bench = Bench::new(settings);
        Box::pin(bench.kill_at(number, done_before, bench.run(change.clone()))).await;
        bench.settle().await;
        bench.check_settled(&format!(
            "{change:?}, died at request {number}, done before: {done_before}"
        ));
    }
}

#[tokio::test(start_paused = true)]
async fn no_clone_is_orphaned_when_a_request_of_up_fails() {
    every_request_fails(Change::Up(1), FAST).await;
}

#[tokio::test(start_paused = true)]
async fn no_clone_is_orphaned_when_a_request_of_down_fails() {
    every_request_fails(Change::Down(Selection::Count(1)), FAST).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_clone_is_orphaned_when_a_request_fails_with_a_load_balancer_that_selects_by_tag() {
    let settings = "metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { tag = \"web\", \
                    healthy_after = \"3s\" }";
    every_request_fails(Change::Up(1), settings).await;
    every_request_fails(Change::Down(Selection::Count(1)), settings).await;
}

#[tokio::test(start_paused = true)]
async fn no_clone_is_orphaned_when_up_is_killed() {
    dies_at_every_request(Change::Up(1), FAST, 3).await;
}

#[tokio::test(start_paused = true)]
async fn no_clone_is_orphaned_when_down_is_killed() {
    dies_at_every_request(Change::Down(Selection::Count(1)), FAST, 3).await;
}

#[tokio::test(start_paused = true)]
async fn no_clone_is_orphaned_when_dropscale_is_killed_with_a_load_balancer_that_selects_by_tag() {
    let settings = "metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { tag = \"web\", \
                    healthy_after = \"3s\" }";
    dies_at_every_request(Change::Up(1), settings, 11).await;
    dies_at_every_request(Change::Down(Selection::Count(1)), settings, 11).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_clone_is_orphaned_when_a_request_of_several_creates_or_removals_fails() {
    every_request_fails(Change::Up(2), FAST).await;
    every_request_fails(
        Change::Down(Selection::Count(2)),
        &format!("{FAST}\ncluster = {{ clones = 3 }}"),
    )
    .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_clone_is_orphaned_when_several_creates_or_removals_are_killed() {
    dies_at_every_request(Change::Up(2), FAST, 11).await;
    dies_at_every_request(
        Change::Down(Selection::Count(2)),
        &format!("{FAST}\ncluster = {{ clones = 3 }}"),
        11,
    )
    .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_clone_is_orphaned_when_dropscale_is_killed_and_the_api_is_late() {
    for lag in ["lag = '60s'", "lag = '60s', late_share = 0.5"] {
        for change in [Change::Up(1), Change::Down(Selection::Count(1))] {
            dies_at_every_request(change, &format!("{FAST}\nconsistency = {{ {lag} }}"), 11).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn fault_10_a_create_request_that_timed_out_is_not_repeated() {
    for fault in [
        ApiFault::ResponseLost,
        ApiFault::ErrorAfter(ApiError::new(504, "Gateway Timeout")),
        ApiFault::InvalidResponse,
    ] {
        let bench = Bench::new(FAST);
        let (create, context) = (fault.clone(), format!("{fault:?}"));
        bench.world.with(|world| {
            world.inject(move |call| {
                let is_create = call.method == "POST" && call.path == "/v2/droplets";
                if is_create { create.clone() } else { ApiFault::None }
            });
        });
        let operation = bench.up().await;
        assert!(
            operation.outcome.as_ref().is_some_and(Outcome::is_done),
            "{context}: {operation:#?}"
        );
        assert_eq!(bench.creates(), 1, "{context}");
        assert_eq!(bench.names(), ["web001", "web002"], "{context}");
        bench.check_settled(&context);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_was_left_unfinished_long_ago_is_removed() {
    let bench = Bench::new(FAST);
    bench.make_clone("web002", &[&pending(0).pending()]);
    tokio::time::sleep(Duration::from_secs(100_000)).await;
    bench.settle().await;
    assert_eq!(bench.names(), ["web001"]);
    bench.check_settled("left long ago");
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_operation_releases_its_lock() {
    let bench = Bench::new(FAST);
    let cloud = bench.cloud(1);
    let scaler = bench.scaler(&cloud);
    let work =
        scaler.operate(bench.observer(&cloud), by_hand(Change::Up(1)), std::sync::Arc::new(|_| {}));
    tokio::pin!(work);
    let stopped = tokio::select! {
        () = tokio::time::sleep(Duration::from_secs(10)) => None,
        state = &mut work => Some(state),
    };
    assert_eq!(stopped, None, "it is still booting");
    scaler.stop();
    work.await;
    assert!(!bench.traces().iter().any(|tag| tag.contains(":claim:")), "{:?}", bench.traces());
    bench.settle().await;
    assert_eq!(bench.names(), ["web001", "web002"], "whoever looks next goes on with it");
    bench.check_settled("stopped");
}

#[tokio::test(start_paused = true)]
async fn fault_06_an_interrupted_scale_up_is_finished_when_its_lock_expires() {
    let bench = Bench::new(FAST);
    tokio::select! {
        // Killed while the clone boots: the lock stays.
        () = tokio::time::sleep(Duration::from_secs(10)) => {}
        state = bench.up() => unreachable!("{state:?}"),
    }
    let locks = bench.traces().into_iter().filter(|tag| tag.contains(":claim:")).count();
    assert_eq!((locks, bench.names().len()), (1, 2), "{:?}", bench.traces());
    bench.settle().await;
    assert_eq!(bench.names(), ["web001", "web002"]);
    bench.check_settled("killed while booting");
}
