//! An operation that is interrupted when it only waits is recorded with what it has done.

use dropscale::cloud::RebootMethod::Graceful;
use dropscale::cluster::DropletId;
use dropscale::control::next::Goal;
use dropscale::scaling::{Change, Operation, Outcome, Phase};
use dropscale::worker::{Driver, cancelled_by};

use super::bench::Bench;
use super::reboot::watch_for;
use crate::deploy::driver::cluster;
use crate::support::driving::Drive;

fn id_of(bench: &Bench) -> DropletId {
    bench.by_hand("web001", |_, id| DropletId(id))
}

async fn interrupt(change: Change, phase: Phase, bench: &Bench) -> Outcome {
    let (report, started) = watch_for(phase);
    bench.controller().run(Operation::requested(change), report, started).await.outcome.unwrap()
}

fn unchecked(text: &str) -> Outcome {
    Outcome::Done(format!("web001 {text} (its check was not awaited)").into())
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_is_back_was_put_back() {
    let bench = cluster(2, "");
    let id = id_of(&bench);
    bench.run(Change::Detach(id)).await;
    let outcome = interrupt(Change::Attach(id), Phase::Health, &bench).await;
    assert_eq!(outcome, unchecked("was put back"));
    assert!(bench.look().await.member(id).unwrap().is_in_rotation());
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_boots_was_powered_on() {
    let bench = cluster(2, "");
    bench.by_hand("web001", dropscale::simulator::World::power_off);
    let outcome = interrupt(Change::PowerOn(id_of(&bench)), Phase::Health, &bench).await;
    assert_eq!(outcome, unchecked("was powered on"));
}

#[tokio::test(start_paused = true)]
async fn a_reboot_only_counts_once_the_droplet_is_where_it_belongs() {
    for phase in [Phase::Drain, Phase::Boot] {
        let bench = cluster(2, "");
        let outcome = interrupt(Change::Reboot(id_of(&bench), Graceful), phase, &bench).await;
        assert!(matches!(outcome, Outcome::Failed(_)), "{outcome:?}");
    }

    let bench = cluster(2, "");
    let reboot = Change::Reboot(id_of(&bench), Graceful);
    let outcome = interrupt(reboot, Phase::Health, &bench).await;
    assert_eq!(outcome, unchecked("was rebooted and put back"));
}

#[tokio::test(start_paused = true)]
async fn a_command_that_has_not_seen_the_check_still_fails() {
    let bench = cluster(2, "");
    let id = id_of(&bench);
    bench.run(Change::Detach(id)).await;

    let (report, started) = watch_for(Phase::Health);
    let mut controller = bench.controller();
    let goal = Goal::Request(Operation::requested(Change::Attach(id)));
    let attach =
        async |stop| Driver::new(&mut controller, &|_| {}, report, stop).pursue(&goal).await;
    let (_, mut operations) = Box::pin(cancelled_by(started, attach)).await;
    let outcome = operations.pop().unwrap().outcome.unwrap();
    assert!(matches!(outcome, Outcome::Failed(_)), "{outcome:?}");
    assert!(outcome.text().plain().contains("The change was made"), "{outcome:?}");
}
