//! One worker answers neither the check nor the drain command.

use dropscale::simulator::World;
use dropscale::worker::ReleaseError;

use super::{BACKLOG, workers};
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::Bench;

/// Four clones with short jobs. `web002` is frozen.
fn with_frozen_worker(settings: &str) -> Bench {
    let bench = workers(4, &format!("{BACKLOG}\n{settings}"));
    let id = bench.by_hand("web002", |_, id| id);
    (bench.queue().frozen, bench.queue().job_time) = (vec![id], MINUTE);
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_the_frozen_worker_is_held_and_the_minimum_serves() {
    let bench = with_frozen_worker("min = 2\nreplace_unhealthy_after = '5m'");
    let mut controller = bench.controller();
    bench.autoscale(&mut controller, MINUTE * 30).await;
    assert_eq!(bench.finishing(), ["web002"]);
    bench.set_backlog("0");
    let seen = bench.autoscale(&mut controller, MINUTE * 60).await;
    assert_eq!(bench.names(), ["web001", "web002"], "{}", seen.decision);
    assert_eq!((seen.decision.serving, bench.finishing()), (2, vec!["web002".to_owned()]));
    bench.reports("Warning: web002 did not drain").await;
    bench.reports("Warning: web002 fails `clone.check`").await;
    bench.by_hand("web002", World::power_off);
    bench.autoscale(&mut controller, MINUTE * 5).await;
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn single_runs_remove_the_others_too() {
    let bench = with_frozen_worker("");
    bench.down().await;
    bench.set_backlog("0");
    for _ in 0..4 {
        bench.autoscale(&mut bench.controller(), MINUTE * 15).await;
    }
    assert_eq!(bench.names(), ["web002"]);
}

/// The command stops each worker before it fails, so that all of them look frozen afterwards.
#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_second_clone_that_does_not_drain_stops_removals() {
    let bench = workers(5, &format!("{BACKLOG}\nmax_step = 1"));
    let mut controller = bench.controller();
    bench.queue().broken = vec!["drain"];
    bench.set_backlog("0");
    for _ in 0..60 {
        bench.autoscale(&mut controller, MINUTE).await;
        for name in bench.finishing() {
            bench.by_hand(&name, |world, id| world.set_unhealthy(id, true));
        }
    }
    let decision = controller.evaluate().await.unwrap().decision.to_string();
    assert!(
        decision.contains("removals have stopped, because web004, web005 did not drain"),
        "{decision}"
    );
    assert_eq!(bench.finishing(), ["web004", "web005"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_replaces_the_others_and_then_names_the_frozen_worker() {
    let bench = with_frozen_worker("");
    bench.down().await;
    bench.autoscale(&mut bench.controller(), MINUTE).await;
    let story = bench.deploy("a").await;
    assert!(
        matches!(&story.result, Err(ReleaseError::Blocked(why)) if why.plain().contains("web002 did not drain")),
        "{story:?}"
    );
    let old = bench.versions().into_iter().filter(|version| version != "a").count();
    assert_eq!(
        (old, bench.finishing(), bench.queue().killed.len()),
        (1, vec!["web002".to_owned()], 0)
    );
}
