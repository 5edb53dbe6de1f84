//! The one droplet by which a person's rollback may exceed the spending limit. Each droplet costs $6
//! a month.

use std::sync::atomic::Ordering;

use dropscale::cluster::{Release, ReleaseState};
use dropscale::scaling::Change;
use tokio::time::sleep;

use super::driver::{MINUTE, OLD, cluster};
use super::faults::{kill_at, watch};
use super::verdict::answer;
use crate::scaling::bench::Bench;
use crate::support::sample::small_or_full;

/// Returns a cluster whose spending limit only pays for a retired base droplet and this many clones of
/// `built`, all of which `min` needs.
async fn cluster_at_limit(clones: u32) -> Bench {
    let mut bench = cluster(clones - 1, "");
    bench.configure().max = 8;
    bench.deploy("built --yes").await.succeeds();
    bench.configure().min = clones as usize;
    bench.configure().max_monthly_cost = Some(6 * (clones + 1));
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_that_has_no_other_way_exceeds_the_limit_by_one_droplet() {
    let bench = cluster_at_limit(2).await;
    let warnings = bench.warnings_of("--undo").await;
    assert!(
        warnings.contains("costs $24.00/mo, more than the spending limit of $18"),
        "{warnings}"
    );

    let extremes = watch(&bench);
    bench.deploy("--undo").await.succeeds();
    assert_eq!(bench.versions(), [OLD; 2]);
    assert_eq!((extremes.0.load(Ordering::Relaxed), extremes.1.load(Ordering::Relaxed)), (2, 4));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_limit_is_never_exceeded_for_speed() {
    let mut bench = cluster_at_limit(2).await;
    bench.configure().min = 1;
    let extremes = watch(&bench);
    bench.deploy("--undo --extra").await.succeeds();
    assert_eq!((bench.versions(), extremes.1.load(Ordering::Relaxed)), (vec![OLD.into(); 2], 3));
}

#[tokio::test(start_paused = true)]
async fn only_a_rollback_within_the_limit_has_the_exception() {
    let mut bench = cluster_at_limit(1).await;
    bench.refuses("a --extra", "spending limit").await;
    bench.configure().max_monthly_cost = Some(11);
    bench.refuses("--undo --extra", "spending limit").await;

    bench.configure().max_monthly_cost = Some(12);
    bench.start("--undo --extra").await;
    assert!(!bench.run(Change::Up(1)).await.outcome.unwrap().is_done());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_extra_allows_a_droplet_beyond_the_maximum() {
    let mut bench = cluster_at_limit(2).await;
    bench.configure().max = 2;
    bench.refuses("--undo", "run the command with --extra").await;
    bench.deploy("--undo --extra").await.succeeds();
    assert_eq!(bench.versions(), [OLD; 2]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_automatic_rollback_keeps_the_limit_until_a_person_asks_for_it() {
    let mut bench = cluster(2, "");
    answer(&bench, 40.0, |image, world| {
        let new_clones = world.droplets().filter(|it| world.droplet_image(it).name == "built");
        f64::from(image == "built" && new_clones.count() > 1)
    });
    sleep(MINUTE * 5).await;
    bench.start("built").await;
    let is_rejected = |release: &Release| release.state == ReleaseState::Rejected;
    bench.serve_until(|seen| seen.release.as_ref().is_some_and(is_rejected)).await;

    (bench.configure().min, bench.configure().max_monthly_cost) = (3, Some(18));
    bench.serve_for(MINUTE * 10).await;
    assert_eq!(bench.versions(), [OLD, "built"]);
    bench.reports("spending limit of $18").await;

    assert!(bench.warnings_of("--undo").await.contains("spending limit of $18"));
    bench.deploy("--undo").await.succeeds();
    assert_eq!(bench.versions(), [OLD; 2]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn after_a_kill_the_limit_is_exceeded_by_one_droplet_and_only_until_the_end() {
    for number in (1..).step_by(small_or_full(5, 2)) {
        let bench = cluster_at_limit(2).await;
        bench.start("--undo").await;
        let extremes = watch(&bench);
        let work = async { drop(bench.serve().await) };
        let is_killed = kill_at(&bench, number, number % 4 == 1, work).await;
        sleep(MINUTE).await;
        bench.serve().await;

        assert_eq!(bench.versions(), [OLD; 2], "{number}");
        let (fewest, most) = (&extremes.0, &extremes.1);
        assert_eq!(
            (fewest.load(Ordering::Relaxed), most.load(Ordering::Relaxed)),
            (2, 4),
            "{number}"
        );
        if !is_killed {
            break;
        }
    }
}
