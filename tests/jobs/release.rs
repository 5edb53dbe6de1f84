//! Releases without a load balancer.

use std::sync::Arc;

use dropscale::worker::ReleaseError;
use tokio::time::sleep;

use super::{BACKLOG, workers};
use crate::release::driver::{MINUTE, OLD};

#[tokio::test(start_paused = true)]
async fn a_release_waits_for_the_jobs_of_each_old_clone() {
    for (max, has_check) in [(4, true), (6, false)] {
        let mut bench = workers(2, BACKLOG);
        bench.configure().max = max;
        Arc::make_mut(&mut bench.spec).clone.check.truncate(usize::from(has_check));
        bench.deploy("a").await.succeeds().says("Waiting for the jobs on").says("the cluster has no load balancer");
        assert_eq!((bench.versions(), bench.queue().killed.len()), (vec!["a".to_owned(); 2], 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_version_that_fails_its_check_is_taken_back_without_killing_its_jobs() {
    for after in [MINUTE / 4, MINUTE * 3] {
        let bench = workers(2, BACKLOG);
        let break_it = async {
            sleep(after).await;
            bench.by_hand("web003", |world, id| world.set_unhealthy(id, true));
        };
        let story = tokio::join!(bench.deploy("a"), break_it).0.fails();
        let story = format!("{story:?}");
        assert!(after < MINUTE || story.contains("does not pass `clone.check`"), "{story}");
        assert_eq!((bench.versions(), bench.queue().killed.len()), (vec![OLD.to_owned(); 2], 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_failing_drain_blocks_a_release_until_it_works_again() {
    let bench = workers(3, BACKLOG);
    (bench.queue().broken, bench.queue().job_time) = (vec!["drain"], MINUTE);
    let story = bench.deploy("a").await;
    assert!(matches!(&story.result, Err(ReleaseError::Blocked(why)) if why.contains("did not drain")), "{story:?}");
    assert_eq!(bench.finishing().len(), 1);
    bench.queue().broken.clear();
    bench.deploy("a").await.succeeds();
    assert_eq!((bench.versions(), bench.queue().killed.len()), (vec!["a".to_owned(); 3], 0));
}

#[tokio::test(start_paused = true)]
async fn the_base_droplet_cannot_be_retired() {
    workers(1, BACKLOG).refuses("built --retire-base", "the cluster has none").await;
}
