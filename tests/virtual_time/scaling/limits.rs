//! Limits that a person sets for a while, and that of the account.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::cluster::{Pause, TemporaryLimits};
use dropscale::scaling::{Change, Operation, Outcome, Refusal};
use dropscale::simulator::World;
use tokio::time::sleep;

use super::bench::Bench;
use crate::support::driving::Drive;
use crate::support::driving::Operate;

#[tokio::test(start_paused = true)]
async fn limits_apply_on_every_machine_until_they_end() {
    let bench = Bench::new("");
    let at = bench.clock.now();
    let until = at + std::time::Duration::from_secs(3600);
    let limits = TemporaryLimits { at, until, min: 3, max: 9 };
    let (mut first, mut second) = (bench.controller(), bench.controller());
    let change = async |limits| {
        let operation = Operation::requested(Change::Limit(limits));
        bench
            .controller()
            .run(operation, Arc::new(|_| {}), std::future::pending())
            .await
            .outcome
            .unwrap()
    };
    let done = change(Some(limits)).await;
    assert!(
        matches!(&done, Outcome::Done(text) if text.plain().starts_with("the limits (min 3, max 9 until ")),
        "{done:?}"
    );
    let evaluation = second.evaluate().await.unwrap();
    assert_eq!((evaluation.policy.min, evaluation.policy.max), (3, 9));
    let texts: Vec<String> =
        evaluation.findings.iter().map(|finding| finding.text().plain()).collect();
    assert!(texts.iter().any(|text| text.contains("`dropscale limits --end`")), "{texts:?}");
    // The other machine adds droplets until the new minimum is reached.
    let evaluation = first.evaluate().await.unwrap();
    first.act(&evaluation, Arc::new(|_| {}), std::future::pending()).await.unwrap();
    assert_eq!(bench.look().await.serving().count(), 3);
    let contradictory = change(Some(TemporaryLimits { min: 10, ..limits })).await;
    assert!(
        matches!(&contradictory, Outcome::Refused(text) if text.plain().contains("above the maximum")),
        "{contradictory:?}"
    );
    assert!(matches!(change(None).await, Outcome::Done(_)));
    assert_eq!(bench.look().await.limits, []);
    assert_ne!(second.evaluate().await.unwrap().policy.max, 9);
}

#[tokio::test(start_paused = true)]
async fn limits_that_have_ended_are_deleted() {
    let bench = Bench::new("");
    let (at, mut controller) = (bench.clock.now(), bench.controller());
    let until = at + std::time::Duration::from_secs(60);
    let operation =
        Operation::requested(Change::Limit(Some(TemporaryLimits { at, until, min: 1, max: 9 })));
    controller.run(operation, Arc::new(|_| {}), std::future::pending()).await;
    tokio::time::sleep(std::time::Duration::from_secs(61)).await;
    let evaluation = controller.evaluate().await.unwrap();
    assert_ne!(evaluation.policy.max, 9);
    controller.act(&evaluation, Arc::new(|_| {}), std::future::pending()).await;
    assert_eq!(bench.look().await.limits, []);
}

#[tokio::test(start_paused = true)]
async fn an_earlier_release_changes_nothing_while_limits_apply() {
    let mut bench = Bench::new("");
    Arc::make_mut(&mut bench.policy).min = 3;
    let at = bench.clock.now();
    let until = at + std::time::Duration::from_secs(3600);
    let operation = |limits| Operation::requested(Change::Limit(limits));
    let controller = bench.controller();
    let limits = TemporaryLimits { at, until, min: 1, max: 2 };
    controller.run(operation(Some(limits)), Arc::new(|_| {}), std::future::pending()).await;
    let earlier =
        Arc::new(dropscale::simulator::SimulatedCloud::clone(&bench.cloud(4)).as_second_release());
    let up = async || {
        let observer = bench.observer(&earlier);
        let up = Operation::requested(Change::Up(1));
        bench.scaler(&earlier).operate(observer, up, Arc::new(|_| {})).await.outcome.unwrap()
    };
    let refused = up().await;
    assert!(
        matches!(&refused, Outcome::Refused(text) if text.plain().contains("newer version")),
        "{refused:?}"
    );
    controller.run(operation(None), Arc::new(|_| {}), std::future::pending()).await;
    assert!(matches!(up().await, Outcome::Done(_)));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_service_scales_up_soon_after_the_account_has_room_again() {
    let make_room: [fn(&mut World); 2] = [
        |world| world.set_droplet_limit(4),
        |world| {
            let other =
                world.droplets().find(|droplet| !droplet.name.starts_with("web")).unwrap().id;
            world.delete_by_hand(other);
        },
    ];
    for make_room in make_room {
        let mut bench = Bench::new("account.droplet_limit = 3\nothers.droplets = 1");
        bench.configure().min = 4;
        let service = crate::deploy::large::worker(&bench, true);
        let refusals = || service.state.borrow().clusters[0].decision().unwrap().blocked_by.clone();
        sleep(Duration::from_secs(300)).await;
        assert_eq!((refusals(), bench.creates()), (vec![Refusal::DropletLimit { limit: 3 }], 0));
        bench.world.with(make_room);
        sleep(Duration::from_secs(180)).await;
        assert_eq!((bench.count(), bench.creates()), (3, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_replaces_the_previous_one_and_can_be_ended() {
    let (bench, hour) = (Bench::new(""), Duration::from_secs(3600));
    let start = jiff::Timestamp::from_second(bench.clock.now().as_second()).unwrap();
    for until in [Some(hour * 2), Some(hour), None] {
        let (cloud, pause) = (bench.cloud(1), until.map(|time| Pause { until: start + time }));
        let requested = Operation::requested(Change::Pause(pause));
        let operation = Box::pin(bench.scaler(&cloud).operate(
            bench.observer(&cloud),
            requested,
            Arc::new(|_| {}),
        ))
        .await;
        assert!(operation.outcome.as_ref().is_some_and(Outcome::is_done), "{operation:?}");
        assert_eq!(bench.look().await.pauses, Vec::from_iter(pause));
    }
}
