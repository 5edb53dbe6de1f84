//! Commands that reach the worker while it operates, stops or crashes.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{DropletId, Pause, TemporaryLimits};
use dropscale::control::{scaling, worker};
use dropscale::io::hook::Processes;
use dropscale::scaling::{Change, Kind, Selection, has_unfinished};
use dropscale::simulator::ApiFault;
use dropscale::worker::{Command, ConnectionState, EventKind, Setup};
use tokio::time::sleep;

use super::{
    Stage, cluster, count, is_recovered, is_running, nonces, rarely_polled, run, serving, started,
    succeeded, world,
};
use crate::support::driving;

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_second_command_is_refused_while_an_operation_runs() {
    let mut stage = Stage::new(false);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    stage.send(run(0, Change::Up(1))).await;
    stage.send(run(0, Change::Up(1))).await;
    let done = stage.until("done", |c| succeeded(c, Kind::Up) == 1).await;
    let refused = count(&done, |event| matches!(event, EventKind::OperationRefused { .. }));
    assert_eq!((refused, started(&done, Kind::Up)), (1, 1), "{:?}", done.events);
    sleep(Duration::from_secs(30)).await;
    assert_eq!(stage.droplets().len(), 2);
    assert_eq!(stage.locks(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn the_cluster_is_refreshed_during_an_operation_and_its_phases_are_shown() {
    let mut stage = Stage::new(false);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    stage.send(run(0, Change::Up(1))).await;
    let mut phases = Vec::new();
    let mut counts = Vec::new();
    let done = stage
        .until("done", |c| {
            let operation = c.operation.as_ref();
            phases.extend(
                operation
                    .and_then(|o| o.current())
                    .map(|p| p.phase)
                    .filter(|p| phases.last() != Some(p)),
            );
            counts.extend(is_running(c).then(|| c.observation().map(|observation| observation.at)));
            operation.is_some_and(|operation| operation.outcome.is_some())
        })
        .await;
    assert!(phases.len() >= 4, "{phases:?}");
    counts.dedup();
    assert!(counts.len() >= 4, "refreshes during the operation: {counts:?}");
    let next = done.plan_change(&Change::Up(1));
    assert!(next.as_ref().is_some_and(Result::is_ok), "its own lock does not count: {next:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_confirmed_clone_is_removed_although_a_newer_one_exists() {
    let mut stage = Stage::new(false);
    for _ in 0..2 {
        stage.send(run(0, Change::Up(1))).await;
        stage.until("running", is_running).await;
        stage.until("ended", |c| !is_running(c)).await;
    }
    let droplets = stage.droplets();
    assert_eq!(droplets.len(), 3);
    let older = droplets[1];
    stage.send(run(0, Change::Down(Selection::Droplets(vec![DropletId(older)])))).await;
    stage.until("removed", |c| succeeded(c, Kind::Down) == 1).await;
    assert_eq!(stage.droplets(), [droplets[0], droplets[2]]);
}

#[tokio::test(start_paused = true)]
async fn stopping_releases_the_lock_and_the_next_run_finishes_the_operation() {
    let mut next = Stage::new(false).interrupted_by(cluster(true)).await;
    assert_eq!(next.locks(), Vec::<String>::new());
    let recovered = next.until("recovered", is_recovered).await;
    assert!(recovered.operation.unwrap().outcome.as_ref().unwrap().is_done());
    next.until("two serve", |c| serving(c) == 2).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_command_finishes_an_unfinished_operation_first() {
    let mut next = Stage::new(false).interrupted_by(cluster(false)).await;
    next.until("refreshed", |c| c.observation().is_some()).await;
    let before = next.changes().len();
    sleep(Duration::from_secs(20)).await;
    assert_eq!(next.changes().len(), before, "without autoscaling nothing changes");
    next.send(run(0, Change::Up(1))).await;
    let done = next.until("added", |c| succeeded(c, Kind::Up) == 1).await;
    assert_eq!(succeeded(&done, Kind::Recover), 1, "{:?}", done.events);
    assert_eq!(next.droplets().len(), 3);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_command_runs_although_another_controller_finishes_the_unfinished_operation() {
    let mut next = Stage::new(false).interrupted_by(rarely_polled()).await;
    next.until("refreshed", |c| c.observation().is_some()).await;
    let mut other =
        driving::start(Arc::clone(&next.cloud), Setup::new(vec![cluster(true)], nonces()));
    drop(other.state.wait_for(|state| is_recovered(&state.clusters[0])).await.unwrap());
    other.stop(Duration::from_millis(800)).await;
    next.send(run(0, Change::Up(1))).await;
    next.until("added", |c| succeeded(c, Kind::Up) == 1).await;
    assert_eq!(next.droplets().len(), 3);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_queued_command_is_reported_as_dropped_after_a_crash() {
    for crashes_at in ["POST", "GET"] {
        let mut next = Stage::new(false).interrupted_by(cluster(false)).await;
        next.until("created", |c| c.observation().is_some_and(has_unfinished)).await;
        next.send(run(0, Change::Up(1))).await;
        next.until("booting", |c| c.operation.as_ref().is_some_and(|o| o.droplet().is_some()))
            .await;
        next.world.with(|world| {
            let mut is_first = true;
            // Refreshes read the metrics of droplets, and only the recovery changes anything.
            world.inject(move |call| {
                let crashes = call.method == crashes_at
                    && (crashes_at == "POST" || call.path.contains("/metrics/droplet/"));
                assert!(!(crashes && std::mem::take(&mut is_first)), "a crash on purpose");
                ApiFault::None
            });
        });
        let is_crash = |event: &EventKind| match crashes_at {
            "POST" => matches!(event, EventKind::OperationCrashed(_)),
            _ => matches!(event, EventKind::TaskCrashed(_)),
        };
        let is_dropped = |event: &EventKind| *event == EventKind::OperationDropped(Kind::Up);
        next.until("reported", |c| count(c, is_crash) == 1 && count(c, is_dropped) == 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_requested_clone_serves_after_a_long_creation_without_autoscaling() {
    let mut slow = cluster(false);
    Arc::make_mut(&mut slow.spec).timing.boot = Duration::from_secs(3);
    let mut stage = Stage::with(|setup| setup.clusters = vec![slow]);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    stage.send(run(0, Change::Up(1))).await;
    stage
        .until("left", |c| {
            c.operation.iter().any(|operation| operation.left_to_cloud().next().is_some())
        })
        .await;
    stage.until("serving", |c| succeeded(c, Kind::Recover) == 1).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn read_only_refuses_every_command() {
    let mut stage = Stage::with(|setup| {
        setup.clusters = vec![cluster(true)];
        setup.read_only = true;
    });
    stage.world.with(|world| world.scale_load(3.0));
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let base = DropletId(stage.droplets()[0]);
    for command in [
        run(0, Change::Up(1)),
        run(0, Change::Down(Selection::Droplets(vec![base]))),
        Command::Auto { cluster: 0, on: true },
    ] {
        stage.send(command).await;
    }
    sleep(Duration::from_secs(120)).await;
    let cluster = stage.cluster();
    let refusals =
        cluster.events.iter().filter(|event| event.text().plain().contains("--read-only"));
    assert_eq!(refusals.map(|event| event.count).sum::<u32>(), 4, "{:?}", cluster.events);
    assert!(!cluster.auto && cluster.operation.is_none());
    assert_eq!(stage.changes(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn a_range_is_applied_and_commands_for_missing_clusters_are_ignored() {
    let mut stage = Stage::new(false);
    let range = Duration::from_secs(240);
    stage.send(run(9, Change::Up(1))).await;
    stage.send(Command::Focus { cluster: 9 }).await;
    stage.send(Command::Range { cluster: 0, range }).await;
    let ranged =
        stage.until("ranged", |c| c.history.range == range && !c.history.cluster.is_empty()).await;
    assert_eq!(ranged.connection, ConnectionState::Live);
    assert_eq!(stage.changes(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn a_reboot_that_waits_behind_a_recovery_is_reported_when_the_worker_stops() {
    let Stage { cloud, handle, .. } = Stage::new(false).interrupted_by(cluster(false)).await;
    drop(handle);
    let mut handle =
        worker::start(cloud, Arc::new(Processes), Setup::new(vec![cluster(false)], nonces()));
    let base = |state: &Arc<worker::AppState>| {
        state.clusters[0]
            .observation()
            .filter(|seen| has_unfinished(seen))
            .and_then(|seen| seen.base)
    };
    let base = base(&handle.state.wait_for(|state| base(state).is_some()).await.unwrap()).unwrap();
    let operation =
        scaling::Operation::requested(scaling::Change::Reboot(base, RebootMethod::Graceful));
    handle.commands.send(worker::Command::Run { cluster: 0, operation }).await.unwrap();
    handle.state.wait_for(|state| state.clusters[0].is_operating()).await.unwrap();
    handle.stop(Duration::from_secs(5)).await;
    let is_dropped = |event: &EventKind| matches!(event, EventKind::OperationDropped(kind) if kind.key() == "reboot");
    assert_eq!(count_in(&handle.state.borrow().clusters[0], is_dropped), 1);
}

#[tokio::test(start_paused = true)]
async fn a_confirmed_pause_survives_a_reload() {
    let (_, cloud) = world();
    let setup = Setup::new(vec![cluster(false)], nonces());
    let mut handle = worker::start(cloud, Arc::new(Processes), setup);
    let read = handle.state.wait_for(|state| state.clusters[0].observation().is_some());
    let now = read.await.unwrap().clusters[0].observation().unwrap().at;

    let pause = Pause { until: now + Duration::from_secs(3600) };
    let operation = scaling::Operation::requested(scaling::Change::Pause(Some(pause)));
    let reload =
        worker::Command::Configure { cluster: 0, setup: cluster(false), waiting: [].into() };
    handle.commands.send(worker::Command::Run { cluster: 0, operation }).await.unwrap();
    handle.commands.send(reload).await.unwrap();
    sleep(Duration::from_secs(60)).await;

    let cluster = handle.state.borrow().clusters[0].clone();
    assert_eq!(cluster.observation().unwrap().pauses.len(), 1);
    assert_eq!(count_in(&cluster, |event| matches!(event, EventKind::OperationEnded { .. })), 1);
}

#[tokio::test(start_paused = true)]
async fn a_pause_and_limits_are_written_although_the_stop_follows_at_once() {
    let (_, cloud) = world();
    let setup = Setup::new(vec![cluster(false)], nonces());
    let mut handle = worker::start(cloud, Arc::new(Processes), setup);
    let read = handle.state.wait_for(|state| state.clusters[0].observation().is_some());
    let at = read.await.unwrap().clusters[0].observation().unwrap().at;

    let until = at + Duration::from_secs(3600);
    let limits = TemporaryLimits { at, until, min: 2, max: 0 };
    for change in
        [scaling::Change::Pause(Some(Pause { until })), scaling::Change::Limit(Some(limits))]
    {
        let operation = scaling::Operation::requested(change);
        handle.commands.try_send(worker::Command::Run { cluster: 0, operation }).unwrap();
    }
    handle.stop(Duration::from_secs(5)).await;

    let is_done = |event: &EventKind| matches!(event, EventKind::OperationEnded { outcome, .. } if outcome.is_done());
    assert_eq!(count_in(&handle.state.borrow().clusters[0], is_done), 2);
}

fn count_in(cluster: &worker::ClusterState, is_counted: impl Fn(&EventKind) -> bool) -> usize {
    cluster.events.iter().filter(|event| is_counted(&event.kind)).count()
}
