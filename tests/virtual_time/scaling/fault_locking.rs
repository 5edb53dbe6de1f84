//! Faults 18 to 24 of `scale.go`: locking and cooldown. `tests/scale_go_faults.md` lists them all.

use std::sync::Arc;

use dropscale::cluster::CooldownTag;
use dropscale::scaling::{Change, OperationState, Outcome, PlanOptions, Selection};
use dropscale::simulator::{ApiError, ApiFault};
use jiff::Timestamp;

use super::bench::{Bench, EPOCH, automatic};
use crate::support::driving::Operate;
use crate::support::sample::{pairs, sample};

const FAST: &str =
    "metrics = { step = \"10s\", lag = \"1s\" }\nload_balancer = { healthy_after = \"3s\" }";

fn cooldown_tag(seconds_ago: i64) -> String {
    CooldownTag { at: Timestamp::from_second(EPOCH - seconds_ago).unwrap() }.tag("web")
}

async fn automatic_up(bench: &Bench) -> OperationState {
    let cloud = bench.cloud(3);
    bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
        .await
}

#[tokio::test(start_paused = true)]
async fn fault_19_all_cooldown_tags_are_read() {
    let bench = Bench::new(FAST);
    // The first one has expired and must not hide the second.
    bench.tag_base(&cooldown_tag(3000));
    bench.tag_base(&cooldown_tag(20));
    let operation = automatic_up(&bench).await;
    assert!(matches!(operation.outcome, Some(Outcome::Refused(_))), "{operation:#?}");
    assert_eq!(bench.mutations(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn fault_22_a_crash_at_any_request_neither_loses_the_lock_nor_leaves_a_tag() {
    for is_up in [true, false] {
        let calls = {
            let bench = locked();
            operate(&bench, is_up).await;
            u64::try_from(bench.calls()).unwrap()
        };
        for (number, done_before) in sample(7, pairs(1..=calls, [false, true])) {
            let context =
                format!("up: {is_up}, killed at request {number}, done before: {done_before}");
            let bench = locked();
            Box::pin(bench.kill_at(number, done_before, operate(&bench, is_up))).await;
            let next = automatic_up(&bench).await;
            assert!(matches!(next.outcome, Some(Outcome::Refused(_))), "{context}: {next:#?}");
            bench.settle().await;
            bench.check_settled(&context);
            assert_eq!(bench.cooldown_tags(), [], "{context}");
        }
    }
}

/// A cluster that is cooling down.
fn locked() -> Bench {
    let bench = Bench::new(FAST);
    bench.tag_base(&cooldown_tag(20));
    bench
}

async fn operate(bench: &Bench, is_up: bool) -> OperationState {
    if is_up { bench.up().await } else { bench.down().await }
}

#[tokio::test(start_paused = true)]
async fn fault_23_the_cooldown_only_holds_autoscaling() {
    for is_up in [true, false] {
        let bench = locked();
        let observation = bench.observer(&bench.cloud(1)).read().await.unwrap();
        let terms = PlanOptions { own: None, force: true };
        let warnings = if is_up {
            Change::Up(1).plan(&observation, &bench.spec, &bench.policy, terms).unwrap().warnings
        } else {
            Change::Down(Selection::Count(1))
                .plan(&observation, &bench.spec, &bench.policy, terms)
                .unwrap()
                .warnings
        };
        assert!(warnings.is_empty(), "{warnings:?}");
        let operation = operate(&bench, is_up).await;
        assert!(matches!(operation.outcome, Some(Outcome::Done(_))), "{operation:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn fault_24_a_failed_operation_does_not_start_a_cooldown() {
    let bench = Bench::new(FAST);
    bench.world.with(|world| {
        world.inject(|call| {
            let is_create = call.method == "POST" && call.path == "/v2/droplets";
            if is_create { ApiFault::Error(ApiError::unprocessable("no")) } else { ApiFault::None }
        });
    });
    let begun = tokio::time::Instant::now();
    let failed = automatic_up(&bench).await;
    assert!(matches!(failed.outcome, Some(Outcome::Failed(_))), "{failed:#?}");
    assert!(
        bench.mutations().iter().any(|m| m.starts_with("POST /v2/tags/scaling-web-")),
        "it was marked"
    );
    assert_eq!(bench.cooldown_tags(), []);
    bench.world.with(dropscale::simulator::World::clear_injection);
    tokio::time::sleep(bench.spec.timing.backoff).await;
    assert!(
        begun.elapsed() < bench.policy.scaling_interval * 3 / 4,
        "a cooldown tag would still hold"
    );
    let done = automatic_up(&bench).await;
    assert!(matches!(done.outcome, Some(Outcome::Done(_))), "{done:#?}");
}
