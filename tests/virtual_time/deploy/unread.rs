//! Metrics that arrive late or cannot be read. Neither is the fault of a droplet or of its version.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Health;
use dropscale::scaling::{Change, RollingTask};
use dropscale::simulator::{ApiError, ApiFault};
use dropscale::worker::ReleaseError;
use futures::FutureExt;
use tokio::time::{Instant, sleep};

use super::driver::{MINUTE, OLD, cluster};
use crate::scaling::bench::Bench;
use crate::support::sample::sample;

const HEALTH: &str = "/HealthChecks?";
const COUNTS: &str = "/Responses?";
const TIMES: &str = "/ResponseTimeP95?";
const FOR_EVER: Duration = Duration::MAX;

/// Answers the requests for a series with this status, for some time from the first one.
fn refuse(bench: &Bench, series: &'static str, status: u16, time: Duration) {
    let mut first = None;
    bench.world.with(|world| {
        world.inject(move |call| {
            let fails = call.path.contains(series)
                && first.get_or_insert_with(Instant::now).elapsed() < time;
            if fails {
                ApiFault::Error(ApiError::new(status, "no such metric"))
            } else {
                ApiFault::None
            }
        });
    });
}

fn repair(bench: &Bench) {
    bench.world.with(dropscale::simulator::World::clear_injection);
}

/// A cluster whose droplets have 30 seconds for their health check.
fn hasty(settings: &str) -> Bench {
    let mut bench = cluster(2, settings);
    Arc::make_mut(&mut bench.spec).timing.health = Duration::from_secs(10);
    bench
}

#[tokio::test(start_paused = true)]
async fn health_checks_do_not_expire_while_their_request_waits() {
    let bench = cluster(1, "latency = { min = '41s', max = '41s' }");
    let seen = bench.observer(&bench.cloud(1)).read_with_health().await.unwrap();
    assert!(seen.members.iter().all(|member| member.health == Health::Healthy));
}

#[tokio::test(start_paused = true)]
async fn a_request_from_before_the_deadline_is_not_the_last() {
    let (bench, mut faults) = (hasty(""), vec![ApiFault::Hangs]);
    bench.world.with(|world| {
        world.inject(move |call| faults.pop_if(|_| call.path.contains(HEALTH)).unwrap_or_default());
    });
    let outcome = bench.up().await.outcome.unwrap();
    assert_eq!(outcome.text(), "web003 is serving");
}

#[tokio::test(start_paused = true)]
async fn a_rolling_command_waits_for_an_outage_of_the_health_checks() {
    let bench = hasty("");
    let (world, id) = (bench.world.clone(), bench.look().await.members[1].droplet.id);
    let run = move |_| {
        let (start, mut is_joining) = (Instant::now(), false);
        world.with(|world| {
            world.inject(move |call| {
                is_joining |= call.method == "POST" && call.path.contains("/load_balancers/");
                let fails =
                    is_joining && call.path.contains(HEALTH) && start.elapsed() < MINUTE * 3;
                if fails { ApiFault::Error(ApiError::new(503, "down")) } else { ApiFault::None }
            });
        });
        std::future::ready(true).boxed()
    };
    let outcome = bench
        .run(Change::Roll(RollingTask { droplets: vec![id], run: Arc::new(run) }))
        .await
        .outcome;
    assert!(outcome.as_ref().unwrap().is_done(), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn errors_that_pass_are_waited_for() {
    for series in sample(3, [HEALTH, COUNTS, TIMES]) {
        let bench = hasty("");
        bench.start("a --strict").await;
        refuse(&bench, series, 503, MINUTE * 4);
        let story = bench.deploy("a").await.succeeds().says("and works");
        assert!(!story.said.contains("not checked"), "{}", story.said);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn response_times_that_cannot_be_read_are_not_checked() {
    for status in sample(4, [400, 403, 404, 500]) {
        let bench = cluster(2, "");
        refuse(&bench, TIMES, status, FOR_EVER);
        let error = format!("(HTTP {status})");
        bench
            .deploy("a --strict")
            .await
            .fails()
            .says("--strict requires. Response times are not checked")
            .says(&error);
        bench.deploy("bad").await.fails().says("were server errors");
        bench
            .deploy("a")
            .await
            .succeeds()
            .says("%). Response times are not checked: ")
            .says(&error);
        assert_eq!(bench.versions(), ["a", "a"]);
    }
}

#[tokio::test(start_paused = true)]
async fn strict_needs_no_response_times_if_slowdown_is_off() {
    let mut bench = cluster(1, "");
    bench.configure().release.slowdown = None;
    refuse(&bench, TIMES, 400, FOR_EVER);
    bench.deploy("a --strict").await.succeeds();
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn health_or_error_counts_that_cannot_be_read_block_the_release_until_it_is_undone() {
    let lasting = [HEALTH, COUNTS]
        .into_iter()
        .flat_map(|series| [400, 403, 404].map(|status| (series, status)));
    for (series, status) in sample(4, lasting.chain([(COUNTS, 500)])) {
        let bench = cluster(2, "");
        refuse(&bench, series, status, FOR_EVER);
        let story = bench.deploy("a").await;
        let Err(ReleaseError::Blocked(why)) = &story.result else {
            panic!("{series} {status}: {story:?}")
        };
        assert!(why.plain().contains(&format!("(HTTP {status})")), "{why:?}");
        // Without its scope, the token is the only finding.
        if status != 403 {
            bench.serve_for(MINUTE * 70).await;
            bench
                .reports("Error: the release is blocked (cannot read metrics of the load balancer")
                .await;
            bench
                .reports(&format!(
                    "are billed meanwhile. To roll back, run `{}`",
                    bench.rollback_command("a")
                ))
                .await;
        }
        assert_eq!(bench.versions(), [OLD, OLD, "a"]);
        bench.deploy("--undo").await.succeeds();
        assert_eq!(bench.versions(), [OLD, OLD]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_blocked_release_goes_on_when_the_metrics_can_be_read_again() {
    for (series, status) in sample(3, [(HEALTH, 400), (COUNTS, 400), (HEALTH, 503)]) {
        let bench = cluster(2, "");
        bench.start("a").await;
        bench.serve_until(|seen| seen.replacements().next().is_some()).await;
        refuse(&bench, series, status, FOR_EVER);
        bench.serve_for(MINUTE * 70).await;
        repair(&bench);
        bench.serve().await;
        assert_eq!(bench.versions(), ["a", "a"], "{series} {status}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_further_batch_starts_while_error_counts_cannot_be_read() {
    let bench = cluster(2, "");
    bench.start("a").await;
    bench
        .serve_until(|seen| {
            seen.count() == 3 && seen.members.iter().all(|m| m.droplet.name != "web001")
        })
        .await;
    refuse(&bench, COUNTS, 400, FOR_EVER);
    bench.deploy("a").await.says("The release is blocked");
    assert_eq!(bench.versions(), [OLD, "a"]);
    bench.deploy("--undo").await.succeeds();
    assert_eq!(bench.versions(), [OLD, OLD]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn going_back_removes_no_droplet_while_the_health_of_its_successor_cannot_be_read() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    refuse(&bench, HEALTH, 400, FOR_EVER);
    bench.deploy("--undo").await.says("The release is blocked");
    bench.serve_for(MINUTE * 70).await;
    bench.reports("the release is blocked").await;
    assert_eq!(bench.versions(), ["a", OLD]);
    repair(&bench);
    bench.serve().await;
    assert_eq!(bench.versions(), [OLD]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_load_balancer_that_reports_no_health_at_all_blocks_the_release() {
    let mut bench = cluster(1, "");
    // Each result is too old when it arrives.
    Arc::make_mut(&mut bench.spec).timing.metrics_step = Duration::from_millis(200);
    bench
        .deploy("a")
        .await
        .says("The release is blocked")
        .says("it reports the health of no droplet");
    sleep(MINUTE * 70).await;
    bench.deploy("a").await.says("The release is blocked");
    bench.deploy("--undo").await.succeeds();
    assert_eq!(bench.versions(), [OLD]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_joins_after_an_hour_gets_time_for_its_checks() {
    let mut bench = cluster(1, "boot.time = '59m'");
    Arc::make_mut(&mut bench.spec).timing.boot = MINUTE * 70;
    bench.start("a").await;
    bench.world.with(|world| {
        let start = Instant::now();
        world.inject(move |call| {
            let fails = call.method == "POST"
                && call.path.contains("/load_balancers/")
                && start.elapsed() < MINUTE * 60;
            if fails { ApiFault::Error(ApiError::new(503, "down")) } else { ApiFault::None }
        });
    });
    bench.deploy("a").await.succeeds();
}
