//! The operation behind `run --rolling`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletId;
use dropscale::scaling::{Change, RollingTask};
use dropscale::simulator::{ApiError, ApiFault, Call, World};
use futures::FutureExt;

use super::driver::{MINUTE, cluster};
use super::faults::kill_at;
use crate::scaling::bench::Bench;
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

/// A task for the last two droplets, which checks that they get no requests.
async fn task(
    bench: &Bench,
    run: impl Fn(&mut World, u64) -> bool + Send + Sync + 'static,
) -> Change {
    let (world, members) = (bench.world.clone(), bench.look().await.members);
    let run = move |droplet: dropscale::cluster::Droplet| {
        assert!(world.with(|world| !world.balancers()[0].members.contains_key(&droplet.id.0)));
        std::future::ready(world.with(|world| run(world, droplet.id.0))).boxed()
    };
    Change::Roll(RollingTask {
        droplets: members.iter().rev().take(2).map(|m| m.droplet.id).collect(),
        run: Arc::new(run),
    })
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn after_a_kill_droplets_are_put_back_and_the_command_is_not_repeated() {
    for settings in ["", "load_balancer.tag = 'web'\nconsistency.list_lag = '5s'"] {
        for (number, is_carried_out) in sample(11, pairs(1.., [false, true])) {
            let (bench, runs) = (cluster(2, settings), Arc::new(AtomicUsize::new(0)));
            let counter = Arc::clone(&runs);
            let change =
                task(&bench, move |_, _| counter.fetch_add(1, Ordering::Relaxed) < 2).await;
            let was_killed =
                kill_at(&bench, number, is_carried_out, async { drop(bench.run(change).await) })
                    .await;
            let before = runs.load(Ordering::Relaxed);
            bench.serve_for(MINUTE * 7).await;
            assert_eq!(runs.load(Ordering::Relaxed), before);
            assert!(
                bench.clones().iter().all(|clone| clone.attached && clone.tags == ["web"]),
                "{number}: {:?}",
                bench.clones()
            );
            if !was_killed {
                assert!(number > 10 && before == 2);
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_health_check_from_before_the_command_does_not_count() {
    let mut bench = cluster(2, "");
    Arc::make_mut(&mut bench.spec).timing.drain = MINUTE / 60;
    let breaks = |world: &mut World, id| {
        world.set_unhealthy(id, true);
        true
    };
    let outcome = bench.run(task(&bench, breaks).await).await.outcome.unwrap();
    assert!(
        !outcome.is_done() && outcome.text().plain().contains("was not healthy"),
        "{outcome:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_late_health_check_is_waited_for_and_a_missing_one_fails() {
    for (lag, is_done) in [(MINUTE, true), (MINUTE * 60, false)] {
        let bench = cluster(2, "");
        bench.world.with(|world| world.set_metrics_lag(lag));
        let outcome = bench.run(task(&bench, |_, _| true).await).await.outcome.unwrap();
        assert_eq!(outcome.is_done(), is_done, "{outcome:?}");
    }
}

/// Returns a cluster whose rollback cannot create droplets, and has failed this often.
async fn with_failing_rollback(failures: u32) -> Bench {
    let bench = cluster(2, "");
    bench.deploy("a").await.succeeds();
    let refuse_creation = |call: &Call| match (call.method, call.path.as_str()) {
        ("POST", "/v2/droplets") => ApiFault::Error(ApiError::new(422, "no such size")),
        _ => ApiFault::None,
    };
    bench.world.with(|world| world.inject(refuse_creation));
    bench.start("--undo").await;
    bench.serve_until(|seen| seen.release_backoffs.iter().any(|it| it.failures >= failures)).await;
    bench
}

#[tokio::test(start_paused = true)]
async fn a_series_only_gives_way_to_a_rollback_until_that_has_failed_three_times() {
    for (failures, may_run) in [(1, false), (3, true)] {
        let bench = with_failing_rollback(failures).await;
        let ids: Vec<_> = bench.look().await.serving().map(|it| it.droplet.id).collect();
        let task = |id: &DropletId| RollingTask {
            droplets: vec![*id],
            run: Arc::new(|_| std::future::ready(true).boxed()),
        };
        let batches: Vec<RollingTask> = ids.iter().map(task).collect();

        let end = Box::pin(bench.controller().roll_series(&batches, Arc::new(|_| {}))).await;
        assert_eq!(end.is_ok(), may_run, "{failures}: {end:?}");
        let reboot = bench.run(Change::Reboot(ids[0], RebootMethod::Graceful)).await;
        assert_eq!(reboot.outcome.as_ref().unwrap().is_done(), may_run, "{failures}: {reboot:?}");
    }
}
