//! `deploy --renew`, and the same kind of release that `7f3c787` began.

use std::collections::BTreeSet;

use dropscale::scaling::Change;
use tokio::time::{sleep, timeout};

use super::driver::{MINUTE, OLD, cluster};
use crate::queue_workers::workers;
use crate::scaling::bench::{Bench, EPOCH, OWNERSHIP};
use crate::support::sample::{pairs, sample};

const RENEW: &str = "web-snapshot --renew";

fn ids(bench: &Bench) -> BTreeSet<u64> {
    bench.world.with(|world| {
        world.droplets().filter(|it| it.tags.contains(OWNERSHIP)).map(|it| it.id).collect()
    })
}

fn is_running(bench: &Bench) -> bool {
    bench
        .traces()
        .iter()
        .any(|tag| ["renewing", "deploying", "releasing"].iter().any(|word| tag.contains(word)))
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn each_clone_is_replaced_once_and_the_previous_version_is_remembered() {
    for bench in
        [cluster(2, ""), cluster(2, "consistency = { lag = '60s' }"), workers(2, "target.cpu = 60")]
    {
        bench.workers.iter().for_each(|workers| workers.queue.lock().unwrap().job_time = MINUTE);
        bench.deploy("a").await.succeeds();
        for _ in 0..2 {
            sleep(MINUTE * 2).await;
            let (before, creates) = (ids(&bench), bench.creates());
            bench.deploy("a --renew").await.succeeds();
            assert!(ids(&bench).is_disjoint(&before) && !is_running(&bench));
            assert_eq!((bench.versions(), bench.creates() - creates), (vec!["a".to_owned(); 2], 2));
        }
        sleep(MINUTE * 2).await;
        assert_eq!(bench.request("--undo").await.snapshot, OLD);
    }
    let alone = cluster(0, "");
    alone.deploy(RENEW).await;
    assert_eq!(alone.mutations(), [""; 0]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn it_ends_after_a_kill_and_after_an_undo_at_any_time() {
    for (seconds, is_undone) in sample(5, pairs((5..330).step_by(29), [false, true])) {
        let bench = cluster(2, "");
        let before = ids(&bench);
        bench.start(RENEW).await;
        assert!(bench.traces().iter().any(|tag| tag.starts_with("dropscale:renewing:web:")));
        drop(timeout(MINUTE * seconds / 60, bench.deploy(RENEW)).await);
        if is_undone && is_running(&bench) {
            let story = bench.deploy("--undo").await.succeeds();
            assert!(bench.creates() <= 2, "{seconds}s: {story:?}");
        } else {
            bench.serve().await;
            assert!(ids(&bench).is_disjoint(&before) && bench.creates() == 2, "{seconds}s");
        }
        assert_eq!(
            (bench.versions(), is_running(&bench)),
            (vec![OLD.to_owned(); 2], false),
            "{seconds}s, {is_undone}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_old_clones_stay_if_a_new_one_does_not_work() {
    let bench = cluster(2, "");
    let before = ids(&bench);
    bench.start(RENEW).await;
    bench.run(Change::ReleaseStep).await;
    bench.by_hand("web003", |world, id| world.set_unhealthy(id, true));
    bench
        .deploy(RENEW)
        .await
        .fails()
        .says("the renewal has stopped, and web-snapshot stays in use");
    assert_eq!((ids(&bench), is_running(&bench)), (before, false));
}

#[tokio::test(start_paused = true)]
async fn one_that_7f3c787_began_replaces_the_clones_and_leaves_no_extra_one() {
    for state in sample(2, ["trial", "accepted"]) {
        let bench = cluster(2, "");
        let (before, image) = (ids(&bench), bench.image(OLD));
        bench.tag_base(&format!("dropscale:releasing:web:1:{EPOCH}"));
        bench.tag_base(&format!(
            "dropscale-release:web:2:{state}:{image}:s-1vcpu-1gb:{image}:s-1vcpu-1gb"
        ));
        bench.serve().await;
        assert!(ids(&bench).is_disjoint(&before) && !is_running(&bench), "{state}");
        assert_eq!((bench.names().len(), bench.creates()), (2, 2), "{state}");
    }
}
