//! Releases without a load balancer.

use std::sync::Arc;

use dropscale::scaling::{Change, PlanOptions};
use dropscale::worker::ReleaseError;
use tokio::time::sleep;

use super::{BACKLOG, workers};
use crate::deploy::driver::{MINUTE, OLD};
use crate::support::sample::small_or_full;

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_waits_for_the_jobs_of_each_old_clone() {
    for (max, has_check) in [(4, true), (6, false)] {
        let mut bench = workers(2, BACKLOG);
        bench.configure().max = max;
        if !has_check {
            Arc::make_mut(&mut bench.spec).clone.check = None;
        }
        bench.deploy("a").await.succeeds().says("Waiting for the jobs on");
        let end = dropscale::model::release::ReleaseProgress::new(
            &bench.look().await,
            &bench.spec,
            &bench.policy,
        )
        .text;
        assert!(end.plain().contains("the cluster has no load balancer"), "{end:?}");
        assert_eq!((bench.versions(), bench.queue().killed.len()), (vec!["a".to_owned(); 2], 0));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
async fn a_failing_drain_blocks_a_release_until_it_works_again() {
    let bench = workers(3, BACKLOG);
    (bench.queue().broken, bench.queue().job_time) = (vec!["drain"], MINUTE);
    let story = bench.deploy("a").await;
    assert!(
        matches!(&story.result, Err(ReleaseError::Blocked(why)) if why.plain().contains("did not drain")),
        "{story:?}"
    );
    assert_eq!(bench.finishing().len(), 1);
    bench.queue().broken.clear();
    bench.deploy("a").await.succeeds();
    assert_eq!((bench.versions(), bench.queue().killed.len()), (vec!["a".to_owned(); 3], 0));
}

#[tokio::test(start_paused = true)]
async fn the_base_droplet_cannot_be_retired() {
    workers(1, BACKLOG).refuses("built --retire-base", "the cluster has none").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn undo_at_the_maximum_makes_room_for_one_worker_at_a_time() {
    let mut bench = workers(4, BACKLOG);
    bench.queue().job_time = MINUTE * 20;
    bench.deploy("a").await.succeeds();
    bench.configure().max = 5;
    let undo = Change::Deploy(bench.request("--undo").await);
    let plan =
        undo.plan(&bench.look().await, &bench.spec, &bench.policy, PlanOptions::default()).unwrap();
    let watch = async {
        while bench.finishing().len() <= 1 && bench.count() <= 5 {
            sleep(MINUTE / 6).await;
        }
    };
    let story = tokio::select! {
        story = bench.deploy("--undo") => story.succeeds(),
        () = watch => panic!("{:?} are finishing", bench.finishing()),
    };
    assert!(!story.said.contains("API") && !story.said.contains("DigitalOcean"), "{}", story.said);
    assert_eq!((bench.versions(), bench.queue().killed.len()), (vec![OLD.to_owned(); 3], 0));
    assert!(
        plan.warnings.texts().iter().any(|warning| warning.plain().contains("gets no successor")),
        "{plan:?}"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn autoscaling_continues_an_undo_at_the_maximum_and_keeps_the_workers_that_it_needs() {
    let mut bench = workers(4, BACKLOG);
    bench.queue().job_time = MINUTE * 20;
    bench.deploy("a").await.succeeds();
    bench.configure().max = 5;
    bench.start("--undo").await;
    let mut controller = bench.controller();
    for _ in 0..150 {
        bench.autoscale(&mut controller, MINUTE).await;
        assert!(bench.finishing().len() <= 1, "{:?}", bench.finishing());
    }
    assert_eq!(bench.versions(), [OLD; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_release_names_the_way_out_when_a_new_worker_loses_the_tag_of_the_cluster() {
    let bench = workers(1, BACKLOG);
    bench.queue().job_time = MINUTE * small_or_full(5, 180);
    bench.start("a").await;
    bench.serve_until(|seen| seen.serving().count() == 3).await;
    let id =
        bench.by_hand("web002", |world, id| world.untag_droplet("web", id).map(|()| id)).unwrap();
    sleep(MINUTE).await;
    bench.reports(&format!("to add it, run `doctl compute droplet tag {id} --tag-name web`")).await;
    bench.world.with(|world| world.tag_droplet("web", id)).unwrap();
    sleep(MINUTE).await;
    bench.serve().await;
    assert_eq!((bench.versions(), bench.queue().killed.len()), (vec!["a".to_owned()], 0));
}
