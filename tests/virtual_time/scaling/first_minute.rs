//! Hooks on droplets whose key is late, whose cloud-init still runs, and whose connections drop.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{CloneSpec, Droplet, DropletId, Health, HookCommand, Nonce, OperationTag};
use dropscale::io::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks, Processes};
use dropscale::scaling::{Change, OperationState};
use dropscale::simulator::{FirstMinute, SshServers, World};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use super::bench::Bench;
use crate::deploy::driver::{MINUTE, OLD, cluster};
use crate::queue_workers::{BACKLOG, workers};
use crate::support::actors::hooks::{add_hooks, remote_hooks};

const TIMEOUT: Duration = Duration::from_secs(600);
const NEVER: Duration = Duration::from_secs(1_000_000);

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn outage(range: Range<u64>) -> FirstMinute {
    FirstMinute {
        outages: vec![seconds(range.start)..seconds(range.end)],
        ..FirstMinute::default()
    }
}

/// Gives the droplets that are created from now on this first minute.
fn with_servers(bench: &mut Bench, hooks: CloneSpec, minute: FirstMinute) -> SshServers {
    let newest =
        bench.world.with(|world| world.droplets().map(|droplet| droplet.id).max().unwrap());
    let servers = SshServers::new(&bench.world, move |id| {
        if id > newest { minute.clone() } else { FirstMinute::default() }
    });
    let programs = bench
        .workers
        .clone()
        .map_or(Arc::new(Processes) as Arc<dyn Hooks>, |workers| Arc::new(workers));
    bench.hooks = Some(servers.client(0, hooks.prepare.clone(), programs));
    add_hooks(&mut Arc::make_mut(&mut bench.spec).clone, hooks);
    if bench.workers.is_some() {
        let mut queue = bench.queue();
        (queue.servers, queue.job_time) = (Some(servers.clone()), MINUTE);
    }
    servers
}

fn only_check() -> CloneSpec {
    CloneSpec { prepare: None, ..remote_hooks(TIMEOUT, true) }
}

fn text(operation: &OperationState) -> String {
    operation.outcome.as_ref().unwrap().text().plain()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_serves_soon_after_a_fault_has_passed() {
    let late_key = |time| FirstMinute { key_after: seconds(time), ..FirstMinute::default() };
    let cloud_init = FirstMinute { cloud_init: seconds(280), ..outage(100..219) };
    for (minute, latest_s) in
        [(late_key(5), 20), (late_key(119), 155), (outage(0..119), 140), (cloud_init, 285)]
    {
        for hooks in [only_check(), remote_hooks(seconds(20), true)] {
            let mut bench = workers(0, BACKLOG);
            Arc::make_mut(&mut bench.spec).timing.health = seconds(20);
            let servers = with_servers(&mut bench, hooks, minute.clone());
            let start = Instant::now();
            assert_eq!(text(&bench.up().await), "web001 is serving", "{minute:?}");
            let boot = bench.world.with(|world| world.scenario().boot.time) * 2;
            assert!(
                start.elapsed() < boot + seconds(latest_s),
                "{minute:?}: {:?}",
                start.elapsed()
            );
            assert!(servers.log().refusals <= 3);
            assert_eq!(bench.clones()[0].tags, ["web"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_lost_connection_the_hook_is_repeated_once_it_has_ended() {
    let mut bench = cluster(0, "");
    let minute = FirstMinute { preparation: MINUTE * 5, ..outage(60..170) };
    let servers = with_servers(&mut bench, remote_hooks(TIMEOUT, false), minute);
    assert_eq!(text(&bench.up().await), "web001 is serving");
    assert_eq!(servers.log().preparations.values().map(Vec::len).collect::<Vec<_>>(), [2]);
}

#[tokio::test(start_paused = true)]
async fn a_run_that_fails_beside_that_of_a_killed_process_is_repeated() {
    let mut bench = cluster(0, "");
    let minute = FirstMinute { preparation: MINUTE * 9, ..FirstMinute::default() };
    with_servers(&mut bench, remote_hooks(TIMEOUT, false), minute);
    timeout(MINUTE * 2, bench.up()).await.unwrap_err();
    sleep(MINUTE * 6).await;
    assert_eq!(text(&bench.run(Change::Recover).await), "web001 is serving");
}

#[tokio::test(start_paused = true)]
async fn a_fault_that_lasts_removes_the_clone_and_is_named() {
    let no_key = FirstMinute { key_after: NEVER, ..FirstMinute::default() };
    for (minute, cause) in [
        (no_key, "no contact for 10m (cannot log in: permission denied)"),
        (outage(0..1_000_000), "no contact for 10m (cannot log in: connection refused)"),
    ] {
        let mut bench = cluster(0, "");
        let servers = with_servers(&mut bench, remote_hooks(TIMEOUT, false), minute);
        assert_eq!(
            text(&bench.up().await),
            format!("web001 could not be prepared: {cause}. web001 was removed")
        );
        assert!(servers.log().refusals <= 4 && servers.log().preparations.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_is_powered_on_from_a_machine_that_cannot_log_in() {
    let mut bench = workers(1, BACKLOG);
    with_servers(&mut bench, only_check(), outage(200..86_400));
    bench.up().await;
    sleep(MINUTE * 5).await;
    let id = bench.by_hand("web002", |world, id| world.power_off(id).then_some(id)).unwrap();
    sleep(MINUTE).await;

    let on = bench.run(Change::PowerOn(DropletId(id))).await;
    assert!(on.outcome.as_ref().unwrap().is_done(), "{}", text(&on));
    assert!(text(&on).contains("its health is unknown: no contact for"), "{}", text(&on));
}

#[tokio::test(start_paused = true)]
async fn user_data_that_never_ends_leaves_the_decision_to_the_check() {
    for broken in [vec![], vec!["check"]] {
        let mut bench = workers(0, BACKLOG);
        with_servers(
            &mut bench,
            only_check(),
            FirstMinute { cloud_init: NEVER, ..FirstMinute::default() },
        );
        bench.queue().broken.clone_from(&broken);
        let operation = bench.up().await;
        assert!(
            text(&operation).contains("cloud-init was still running after 5m"),
            "{}",
            text(&operation)
        );
        assert_eq!(
            text(&operation).contains("is serving"),
            broken.is_empty(),
            "{}",
            text(&operation)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn every_wait_notices_that_its_droplet_is_gone() {
    let slow = FirstMinute { preparation: NEVER, ..FirstMinute::default() };
    let busy = FirstMinute { cloud_init: NEVER, ..FirstMinute::default() };
    let prepare = || remote_hooks(TIMEOUT, true);
    for (hooks, minute) in [(prepare(), slow), (prepare(), busy), (only_check(), outage(0..9999))] {
        let mut bench = workers(0, BACKLOG);
        with_servers(&mut bench, hooks, minute);
        let delete = async {
            sleep(MINUTE * 2).await;
            bench.by_hand("web001", World::delete_droplet).unwrap();
            Instant::now()
        };
        let (operation, deleted_at) = tokio::join!(bench.up(), delete);
        assert!(text(&operation).starts_with("web001 was deleted while"), "{}", text(&operation));
        assert!(deleted_at.elapsed() < MINUTE * 2);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_worker_drains_only_after_the_end_of_a_hook_that_has_outlived_its_timeout() {
    for hooks in [remote_hooks(MINUTE, true), remote_hooks(MINUTE, false)] {
        let mut bench = workers(0, "target.cpu = 90");
        with_servers(
            &mut bench,
            hooks,
            FirstMinute { preparation: MINUTE * 10, ..FirstMinute::default() },
        );
        let operation = bench.up().await;
        assert!(
            text(&operation).contains("within 1m). It may still be running"),
            "{}",
            text(&operation)
        );
        let mut controller = bench.controller();
        bench.autoscale(&mut controller, MINUTE * 8).await;
        assert_eq!(bench.finishing(), ["web001"]);
        bench.autoscale(&mut controller, MINUTE * 4).await;
        assert_eq!(bench.names(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_mark_of_a_run_that_has_ended_hides_no_running_hook() {
    let mut bench = workers(0, "target.cpu = 90");
    let slow = FirstMinute { preparation: MINUTE * 10, ..FirstMinute::default() };
    with_servers(&mut bench, remote_hooks(MINUTE, true), slow);
    bench.up().await;
    bench.by_hand("web001", |world, id| {
        let OperationTag { at, nonce } = super::bench::pending(600);
        let earlier = format!("dropscale-preparing:{}:{nonce}", at.as_second());
        world.create_tag(&earlier).and_then(|()| world.tag_droplet(&earlier, id)).unwrap();
    });

    let mut controller = bench.controller();
    bench.autoscale(&mut controller, MINUTE * 8).await;
    assert_eq!(bench.finishing(), ["web001"]);
    bench.autoscale(&mut controller, MINUTE * 4).await;
    assert_eq!(bench.names(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_worker_on_which_no_hook_has_started_needs_only_its_drain() {
    let mut bench = workers(0, "target.cpu = 90");
    with_servers(
        &mut bench,
        remote_hooks(MINUTE, false),
        FirstMinute { key_after: NEVER, ..FirstMinute::default() },
    );
    bench.up().await;
    bench.autoscale(&mut bench.controller(), MINUTE * 3).await;
    assert_eq!(bench.names(), [""; 0]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_a_fault_that_lasts_rejects_a_release() {
    for (end_s, version) in [(101, "a"), (219, "a"), (500, OLD)] {
        let mut bench = workers(1, BACKLOG);
        with_servers(&mut bench, only_check(), outage(100..end_s));
        let story = bench.deploy("a").await;
        assert_eq!(
            (story.result.is_ok(), bench.versions()),
            (version == "a", vec![version.to_owned()]),
            "{story:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_cannot_be_reached_is_unhealthy_but_only_replaced_if_that_lasts() {
    for (end_s, is_replaced) in [(319, false), (900, true)] {
        let mut bench = workers(1, &format!("{BACKLOG}\nreplace_unhealthy_after = '1m'"));
        with_servers(&mut bench, only_check(), outage(200..end_s));
        bench.set_backlog("24");
        bench.up().await;
        let mut controller = bench.controller();
        let seen = bench.autoscale(&mut controller, seconds(270)).await.observation;
        assert_eq!(
            (seen.members[2].health, seen.members[2].failing_since),
            (Health::Unhealthy, None)
        );
        let seen = bench.autoscale(&mut controller, seconds(120)).await.observation;
        assert_eq!(
            seen.members[2].failing_since.is_some() || bench.finishing() == ["web002"],
            is_replaced
        );
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_slow_creation_silence_counts_from_the_boot() {
    let bench = cluster(0, "boot = { time = '20m', jitter = 0.0 }");
    bench.up().await;
    sleep(MINUTE * 15).await;
    bench.run(Change::Recover).await;
    bench.by_hand("web001", |world, id| world.set_agent(id, false));
    let is_reported = async || bench.findings().await.contains("metrics");
    assert!(!is_reported().await, "{}", bench.findings().await);
    sleep(MINUTE * 25).await;
    assert!(is_reported().await, "{}", bench.findings().await);
}

/// User data runs a server in the foreground, and holds no lock of apt.
#[derive(Debug)]
struct EndlessUserData {
    hooks: Arc<dyn Hooks>,
}

impl Hooks for EndlessUserData {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        self.hooks.run(call)
    }

    fn is_running(
        &self,
        droplet: &Droplet,
        mark: &Nonce,
    ) -> BoxFuture<'static, Result<bool, HookError>> {
        self.hooks.is_running(droplet, mark)
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        let is_wait =
            matches!(&call.command, HookCommand::Remote(line) if line.starts_with("cloud-init"));
        if is_wait {
            return Box::pin(async move {
                sleep(call.limit).await;
                Err(HookError::TimedOut).into()
            });
        }
        self.hooks.run_for(call)
    }
}

#[tokio::test(start_paused = true)]
async fn user_data_that_never_ends_delays_the_preparation_once() {
    for exit_code in [0, 1] {
        let mut bench = workers(0, BACKLOG);
        let minute = FirstMinute { exit_code, ..FirstMinute::default() };
        let servers = with_servers(&mut bench, remote_hooks(TIMEOUT, true), minute);
        let hooks = bench.hooks.take().unwrap();
        bench.hooks = Some(Arc::new(EndlessUserData { hooks }));

        let start = Instant::now();
        let operation = bench.up().await;
        let text = text(&operation);
        assert!(text.contains("cloud-init was still running after 10m"), "{text}");
        assert_eq!(text.contains("is serving"), exit_code == 0, "{text}");
        assert_eq!(servers.log().preparations.len(), 1);
        assert!((TIMEOUT..TIMEOUT + MINUTE * 4).contains(&start.elapsed()));
    }
}
