//! `reboot` on workers.

use std::sync::Arc;

use dropscale::cloud::RebootMethod::{Graceful, PowerCycle};
use dropscale::cluster::DropletId;
use dropscale::scaling::Change;

use super::{BACKLOG, workers};
use crate::scaling::bench::Bench;
use crate::scaling::reboot::{assert_failed, check_recovery, text};
use crate::support::sample::sample;

#[tokio::test(start_paused = true)]
async fn a_worker_has_to_pass_its_check_after_the_reboot() {
    let mut bench = workers(1, BACKLOG);
    let before = bench.droplets();
    assert_eq!(
        text(&bench.reboot("web001", Graceful).await),
        "web001 was rebooted and is back in service"
    );
    assert!(
        bench.queue().idle_at.is_empty(),
        "a worker that is drained would stay so after a kill"
    );
    bench.queue().broken.push("check");
    assert_failed(&bench.reboot("web001", Graceful).await, "web001 did not pass check");
    Arc::make_mut(&mut bench.spec).clone.check = None;
    assert!(text(&bench.reboot("web-base", Graceful).await).ends_with("its health is unknown)"));
    assert_eq!((bench.reboots().len(), bench.droplets()), (3, before));
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_the_minimum_needs_or_that_finishes_its_jobs_is_refused() {
    let bench = workers(1, &format!("min = 2\n{BACKLOG}"));
    assert!(text(&bench.reboot("web001", Graceful).await).contains("fewer than the minimum of 2"));
    let bench = workers(1, BACKLOG);
    bench.down().await;
    assert!(bench.reboot("web001", Graceful).await.was_refused_at_start());
    assert_eq!(bench.queue().killed, [""; 0]);
}

/// It must not get the rolling tag, which `4f3f7fc` cannot remove from a worker.
#[tokio::test(start_paused = true)]
async fn after_a_kill_at_any_request_the_worker_is_on() {
    let undisturbed = workers(1, BACKLOG);
    undisturbed.reboot("web001", PowerCycle).await;
    for (number, is_done) in
        sample(7, (1..=undisturbed.calls() as u64).flat_map(|it| [(it, false), (it, true)]))
    {
        let (bench, context) = (workers(1, BACKLOG), format!("killed at {number}, {is_done}"));
        let run = Box::pin(bench.kill_at(number, is_done, bench.reboot("web001", PowerCycle)));
        check_recovery(&bench, "web001", &["dropscale-rebooting"], &context, run).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_has_to_pass_its_check_after_a_power_on() {
    let mut bench = workers(1, BACKLOG);
    let power_on = async |bench: &Bench| {
        let id = bench.by_hand("web001", |world, id| {
            world.power_off(id);
            DropletId(id)
        });
        bench.run(Change::PowerOn(id)).await
    };
    assert_eq!(text(&power_on(&bench).await), "web001 is on");
    bench.queue().broken.push("check");
    assert_failed(&power_on(&bench).await, "web001 did not pass check");
    Arc::make_mut(&mut bench.spec).clone.check = None;
    assert!(text(&power_on(&bench).await).ends_with("its health is unknown)"));
}
