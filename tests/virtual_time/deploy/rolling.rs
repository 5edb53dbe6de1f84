//! The operation behind `run --rolling`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use dropscale::scaling::{Change, RollingTask};
use dropscale::simulator::World;
use futures::FutureExt;

use super::driver::{MINUTE, cluster};
use super::faults::kill_at;
use crate::scaling::bench::Bench;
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
