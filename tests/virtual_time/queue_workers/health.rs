//! `clone.check` is the health check.

use std::sync::Arc;

use dropscale::cluster::Health;

use super::{BACKLOG, workers};
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::Bench;
use crate::support::actors::queue_workers::local;

fn replacing() -> Bench {
    let bench = workers(2, &format!("{BACKLOG}\nreplace_unhealthy_after = '5m'"));
    bench.queue().job_time = MINUTE;
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_keeps_failing_is_replaced() {
    let bench = replacing();
    bench.by_hand("web001", |world, id| world.set_unhealthy(id, true));
    bench.reports("web001 fails `clone.check`").await;
    bench.autoscale(&mut bench.controller(), MINUTE * 30).await;
    assert_eq!(bench.names(), ["web002", "web003"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_is_replaced_while_most_droplets_fail() {
    let bench = replacing();
    bench.queue().broken = vec!["check"];
    bench.autoscale(&mut bench.controller(), MINUTE * 60).await;
    assert_eq!(
        (&bench.names()[..2], bench.finishing().len()),
        (&["web001".to_owned(), "web002".to_owned()][..], 0)
    );
    bench.reports("the check itself may be wrong: correct `clone.check`").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn health_is_unknown_if_the_check_is_absent_or_cannot_run() {
    for check in [None, Some(local("missing"))] {
        let mut bench = replacing();
        Arc::make_mut(&mut bench.spec).clone.check.clone_from(&check);
        let seen = bench.autoscale(&mut bench.controller(), MINUTE * 30).await;
        assert!(seen.observation.members.iter().all(|member| member.health == Health::Unknown));
        assert_eq!((bench.count(), bench.creates()), (3, 0));
        assert_eq!(bench.findings().await.contains("cannot run `clone.check`"), check.is_some());
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_check_that_cannot_run_blocks_a_release_but_not_scaling_up() {
    let mut bench = replacing();
    Arc::make_mut(&mut bench.spec).clone.check = Some(local("missing"));
    bench.set_backlog("32");
    bench.autoscale(&mut bench.controller(), MINUTE * 30).await;
    assert_eq!((bench.count(), bench.creates()), (4, 1));
    bench.deploy("a").await.says("The release is blocked: cannot run `clone.check`");
    bench.deploy("--undo").await.succeeds();
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn after_a_new_clone_has_failed_like_the_others_only_a_known_metric_adds_more() {
    for (backlog, is_single_run) in [("0", false), ("ERR", false), ("0", true)] {
        let bench = workers(1, BACKLOG);
        bench.queue().broken = vec!["check"];
        bench.set_backlog(backlog);
        let mut controller = bench.controller();
        for _ in 0..90 {
            if is_single_run {
                controller = bench.controller();
            }
            bench.autoscale(&mut controller, MINUTE).await;
        }
        assert_eq!((bench.count(), bench.creates()), (3, 1), "{backlog}");
        bench.reports("If all fail, a new clone included, only a metric adds more").await;
        bench.set_backlog("40");
        bench.autoscale(&mut controller, MINUTE * 60).await;
        assert_eq!((bench.count(), bench.creates()), (5, 3), "{backlog}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn failing_workers_are_made_up_for_again_once_the_check_has_passed() {
    let bench = workers(1, BACKLOG);
    let mut controller = bench.controller();
    bench.set_backlog("ERR");
    for (broken, creates) in [(vec!["check"], 1), (vec![], 1), (vec!["check"], 2)] {
        bench.queue().broken = broken;
        bench.autoscale(&mut controller, MINUTE * 60).await;
        assert_eq!(bench.creates(), creates);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn one_droplet_that_passes_is_enough_to_make_up_for_the_others() {
    let bench = workers(1, &format!("{BACKLOG}\nmin = 2"));
    let mut controller = bench.controller();
    bench.set_backlog("0");
    bench.queue().broken = vec!["check"];
    bench.autoscale(&mut controller, MINUTE * 30).await;
    bench.queue().broken.clear();
    for name in bench.names() {
        bench.by_hand(&name, |world, id| world.set_unhealthy(id, true));
    }
    assert_eq!(bench.autoscale(&mut controller, MINUTE * 60).await.decision.serving, 2);
}
