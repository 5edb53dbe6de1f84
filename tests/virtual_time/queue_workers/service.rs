//! The loop of the service on a cluster of workers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dropscale::cluster::{DropletId, Health, Nonce, Problem};
use dropscale::io::hook::{HookCall, HookError, Hooks};
use dropscale::scaling::{Change, Operation, Selection};
use dropscale::simulator::{SimulatedCloud, World};
use dropscale::worker::{ClusterSetup, ClusterState, Command, ConfirmedReplacement, Handle, Setup};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use super::{BACKLOG, workers};
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::Bench;
use crate::support::actors::queue_workers::Workers;
use crate::support::driving;
use crate::support::sample::{pairs, sample};

/// Workers on which the check of one droplet takes long.
#[derive(Debug)]
struct SlowCheck {
    workers: Workers,
    droplet: &'static str,
    time: Duration,
}

impl Hooks for SlowCheck {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        let is_slow = call.words[0] == "check"
            && call.variables.iter().any(|(_, value)| value == self.droplet);
        let (time, answer) =
            (if is_slow { self.time } else { Duration::ZERO }, self.workers.run(call));
        Box::pin(async move {
            sleep(time).await;
            answer.await
        })
    }
}

/// Returns the cloud of a bench on which the check of `web001` takes this long.
fn cloud(bench: &Bench, time: Duration) -> Arc<SimulatedCloud> {
    let hooks = SlowCheck { workers: bench.workers.clone().unwrap(), droplet: "web001", time };
    Arc::new(
        SimulatedCloud::new(bench.world.clone(), Arc::new(bench.clock)).with_hooks(Arc::new(hooks)),
    )
}

fn serve(bench: &Bench, check_time: Duration) -> Handle {
    serve_on(cloud(bench, check_time), bench)
}

fn serve_on(cloud: Arc<SimulatedCloud>, bench: &Bench) -> Handle {
    let cluster = ClusterSetup {
        spec: Arc::clone(&bench.spec),
        policy: Arc::clone(&bench.policy),
        auto: true,
    };
    let count = AtomicU64::new(1000);
    let nonces = Arc::new(move || Nonce::new(count.fetch_add(1, Ordering::Relaxed)));
    let setup = Setup { reloaded: bench.reloaded.clone(), ..Setup::new(vec![cluster], nonces) };
    driving::start(cloud, setup)
}

async fn until(service: &mut Handle, is_reached: impl Fn(&ClusterState) -> bool) -> ClusterState {
    let waiting = service.state.wait_for(|state| is_reached(&state.clusters[0]));
    let reached =
        timeout(MINUTE * 60, waiting).await.map(|state| state.unwrap().clusters[0].clone());
    reached.unwrap_or_else(|_| panic!("{:#?}", log(&service.state.borrow().clusters[0])))
}

fn log(cluster: &ClusterState) -> Vec<String> {
    cluster.events.iter().map(|event| event.text().plain()).collect()
}

fn has_logged(start: &'static str) -> impl Fn(&ClusterState) -> bool {
    move |cluster| log(cluster).iter().any(|line| line.starts_with(start))
}

#[tokio::test(start_paused = true)]
async fn a_slow_check_does_not_delay_scaling_up() {
    let mut delays = Vec::new();
    for check_time in [Duration::ZERO, MINUTE * 4] {
        let bench = workers(2, BACKLOG);
        bench.set_backlog("40");
        let (started_at, mut service) = (Instant::now(), serve(&bench, check_time));
        until(&mut service, has_logged("Scale-up finished")).await;
        delays.push(started_at.elapsed());
    }
    assert!(delays[1] < delays[0] + MINUTE, "{delays:?}");
}

#[tokio::test(start_paused = true)]
async fn nothing_is_removed_until_every_droplet_has_a_result() {
    let mut bench = workers(2, BACKLOG);
    // Scaling down is due at once.
    Arc::make_mut(&mut bench.policy).max = 2;
    let (started_at, mut service) = (Instant::now(), serve(&bench, MINUTE * 4));
    let first = until(&mut service, |cluster| cluster.decision().is_some()).await;
    assert!(first.decision().unwrap().change() == 1 && started_at.elapsed() < MINUTE);
    until(&mut service, has_logged("Scale-down started")).await;
    assert!(started_at.elapsed() >= MINUTE * 4);
}

#[tokio::test(start_paused = true)]
async fn a_removal_does_not_rely_on_an_earlier_result_of_a_slow_check() {
    let bench = workers(2, &format!("{BACKLOG}\nmin = 2"));
    let mut service = serve(&bench, MINUTE);
    let is_healthy = |cluster: &ClusterState| {
        cluster
            .observation()
            .is_some_and(|seen| seen.members.iter().all(|it| it.health == Health::Healthy))
    };
    until(&mut service, is_healthy).await;
    bench.by_hand("web001", |world: &mut World, id| world.set_unhealthy(id, true));
    sleep(MINUTE).await;
    assert!(is_healthy(&service.state.borrow().clusters[0]));
    let healthy = bench.by_hand("web002", |_, id| DropletId(id));
    let operation = Operation::requested(Change::Down(Selection::Droplets(vec![healthy])));
    service.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
    until(&mut service, has_logged("Scale-down refused: the minimum of 2")).await;
    assert_eq!(bench.finishing(), [""; 0]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_removal_of_a_worker_is_one_operation() {
    let bench = workers(1, BACKLOG);
    bench.set_backlog("0");
    bench.queue().job_time = MINUTE * 5;
    let cluster =
        until(&mut serve(&bench, Duration::ZERO), has_logged("Scale-down finished")).await;
    let story: Vec<String> =
        log(&cluster).into_iter().filter(|line| line.starts_with("Scale-down")).collect();
    assert!(story[0].starts_with("Scale-down started: "), "{story:?}");
    let rest = [
        "Scale-down is waiting: web001 will be removed after its last job",
        "Scale-down continues: no jobs are left",
        "Scale-down finished: web001 was removed",
    ];
    assert_eq!(story[1..], rest);
    assert!(!log(&cluster).concat().contains("Recovery"), "{:#?}", log(&cluster));
    assert_eq!(cluster.operation_counts, [(("down", true), 1)].into());
}

#[tokio::test(start_paused = true)]
async fn the_log_names_the_workers_that_fill_the_maximum() {
    let mut bench = workers(2, BACKLOG);
    Arc::make_mut(&mut bench.policy).max = 3;
    bench.down().await;
    bench.set_backlog("40");
    until(
        &mut serve(&bench, Duration::ZERO),
        has_logged("web002 takes up room until it has finished its jobs"),
    )
    .await;
}

/// Hooks that take several refreshes to find out that the check cannot run.
#[derive(Debug, Default)]
struct LateRefusal {
    is_repaired: AtomicBool,
}

impl Hooks for LateRefusal {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        let works = call.words[0] != "check" || self.is_repaired.load(Ordering::Relaxed);
        Box::pin(async move {
            if works {
                return Ok("20".to_owned());
            }
            sleep(Duration::from_secs(127)).await;
            Err(HookError::CannotRun("no such file".to_owned()))
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_check_that_cannot_run_is_reported_until_it_runs() {
    let bench = workers(2, &format!("{BACKLOG}\nmin = 3"));
    let hooks = Arc::new(LateRefusal::default());
    let cloud = SimulatedCloud::new(bench.world.clone(), Arc::new(bench.clock));
    let mut service = serve_on(Arc::new(cloud.with_hooks(hooks.clone())), &bench);
    let is_reported = |cluster: &ClusterState| {
        let mut problems = cluster.observation().into_iter().flat_map(|seen| &seen.problems);
        problems.any(|problem| matches!(problem, Problem::CheckCannotRun { .. }))
    };

    until(&mut service, is_reported).await;
    for _ in 0..20 {
        sleep(MINUTE / 4).await;
        assert!(is_reported(&service.state.borrow().clusters[0]));
    }

    hooks.is_repaired.store(true, Ordering::Relaxed);
    until(&mut service, |cluster| !is_reported(cluster)).await;
}

/// Starts to replace `web001`, one of three clones beside the base droplet.
async fn start_replacement(bench: &Bench) -> Handle {
    let mut service = serve(bench, Duration::ZERO);
    until(&mut service, |cluster| cluster.decision().is_some()).await;
    let confirmed = ConfirmedReplacement::of(bench.by_hand("web001", |_, id| DropletId(id)));
    service.commands.send(Command::Replace { cluster: 0, confirmed }).await.unwrap();
    service
}

/// Changes the configuration as the interface does.
async fn set_maximum(bench: &Bench, service: &Handle, max: usize, waiting: Option<&str>) {
    bench.reload(|_, policy| policy.max = max);
    let mut policy = Arc::clone(&bench.policy);
    Arc::make_mut(&mut policy).max = max;
    let setup = ClusterSetup { spec: Arc::clone(&bench.spec), policy, auto: true };
    let waiting = waiting.into_iter().map(str::to_owned).collect();
    service.commands.send(Command::Configure { cluster: 0, setup, waiting }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_raised_maximum_applies_while_a_replaced_worker_finishes_its_jobs() {
    let bench = workers(3, BACKLOG);
    bench.queue().job_time = MINUTE * 40;
    let mut service = start_replacement(&bench).await;
    until(&mut service, |_| !bench.finishing().is_empty()).await;

    bench.set_backlog("64");
    set_maximum(&bench, &service, 9, Some("clone.size")).await;
    let grown = until(&mut service, |_| bench.count() > 6).await;
    assert_eq!(bench.finishing(), ["web001"]);
    let events = log(&grown).join("\n");
    assert!(events.contains("`clone.size` waits until the replacement of web001"), "{events}");
    assert!(!events.contains("applies now") && !events.contains(" keeps "), "{events}");

    let ended = until(&mut service, has_logged("The changed configuration applies now")).await;
    assert!(has_logged("web001 was replaced by web004")(&ended), "{:#?}", log(&ended));
}

#[tokio::test(start_paused = true)]
async fn a_lowered_maximum_removes_neither_clone_of_a_replacement() {
    for (max, seconds) in sample(5, pairs([3, 1], [0, 40, 90, 180])) {
        let bench = workers(3, BACKLOG);
        let mut service = start_replacement(&bench).await;
        until(&mut service, |_| bench.creates() == 1).await;
        sleep(Duration::from_secs(seconds)).await;
        set_maximum(&bench, &service, max, None).await;
        sleep(MINUTE * 15).await;

        let events = log(&service.state.borrow().clusters[0]);
        let leaving =
            if max == 3 { &["web001", "web003"][..] } else { &["web001", "web002", "web003"] };
        assert_eq!(bench.finishing(), leaving, "{max} after {seconds}s: {events:#?}");
        assert_eq!(bench.names().last().unwrap(), "web004", "{max} after {seconds}s: {events:#?}");
    }
}
