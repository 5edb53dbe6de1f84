//! `clone.prepare` in virtual time. `first_minute` adds faults, and `real_time::servers::prepare`
//! runs it on real servers.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{
    Droplet, DropletId, FailureClass, HookCommand, Nonce, Preparation, ToAdvice,
};
use dropscale::io::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks};
use dropscale::scaling::{Change, OperationState, PlanOptions, RollingTask};
use dropscale::simulator::{SharedWorld, World};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::bench::{Bench, automatic};
use crate::deploy::driver::{MINUTE, cluster};
use crate::queue_workers::workers;
use crate::support::actors::queue_workers::Workers;
use crate::support::driving::Drive;
use crate::support::sample::{sample, small_or_full};

const UNPREPARED: &str = "dropscale:unprepared";
const BY_TAG: &str = "load_balancer.tag = 'web'";

#[derive(Debug, Default)]
struct Runs {
    time: Duration,
    /// The results of the next runs. Later ones succeed.
    errors: Vec<HookError>,
    started: usize,
    last_command: Option<HookCommand>,
    prepared: BTreeSet<u64>,
    violations: Vec<String>,
}

#[derive(Clone)]
struct Preparing {
    world: SharedWorld,
    workers: Option<Workers>,
    runs: Arc<Mutex<Runs>>,
}

impl std::fmt::Debug for Preparing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Preparing")
    }
}

impl Hooks for Preparing {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        self.workers.as_ref().unwrap().run(call)
    }

    fn is_running(&self, _: &Droplet, _: &Nonce) -> BoxFuture<'static, Result<bool, HookError>> {
        async { Ok(false) }.boxed()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        if matches!(call.command, HookCommand::Local(_)) {
            return self.workers.as_ref().unwrap().run_for(call);
        }
        if call.mark.is_none() {
            // The wait for cloud-init.
            return async { Ok(String::new()).into() }.boxed();
        }
        let (id, runs) = (call.droplet.id.0, Arc::clone(&self.runs));
        let serves = self.world.with(|world| match self.workers {
            Some(_) => !world.droplet(id).unwrap().tags.contains(UNPREPARED),
            None => is_attached(world, id),
        });
        let (time, error) = {
            let mut runs = runs.lock().unwrap();
            runs.started += 1;
            runs.last_command = Some(call.command.clone());
            runs.violations.extend(serves.then(|| format!("{id} is prepared while it serves")));
            (runs.time, runs.errors.pop())
        };
        Box::pin(async move {
            let error = error.or((time > call.limit).then_some(HookError::TimedOut));
            sleep(if matches!(error, Some(HookError::NoLogin(_))) {
                Duration::ZERO
            } else {
                time.min(call.limit)
            })
            .await;
            runs.lock().unwrap().prepared.extend(error.is_none().then_some(id));
            HookEnd {
                result: error.map_or(Ok(()), Err),
                stdout: String::new(),
                stderr: "the secret".to_owned(),
            }
        })
        .boxed()
    }
}

fn prepare_with(line: &str) -> Preparation {
    Preparation { command: HookCommand::Remote(line.to_owned()), timeout: MINUTE * 10 }
}

fn is_attached(world: &World, id: u64) -> bool {
    world.balancers().last().unwrap().members.contains_key(&id)
}

/// Gives the machines of a cluster the setting, and notes each new clone that gets requests without
/// it.
fn preparing(bench: &mut Bench, time: Duration) -> Arc<Mutex<Runs>> {
    let runs = Arc::new(Mutex::new(Runs { time, ..Runs::default() }));
    let hooks = Preparing {
        world: bench.world.clone(),
        workers: bench.workers.clone(),
        runs: Arc::clone(&runs),
    };
    bench.hooks = Some(Arc::new(hooks));
    Arc::make_mut(&mut bench.spec).clone.prepare = Some(prepare_with("fetch secret"));
    let (seen, has_balancer) = (Arc::clone(&runs), bench.workers.is_none());
    bench.world.with(|world| {
        let old: Vec<u64> = world.droplets().map(|droplet| droplet.id).collect();
        world.after_each_call(move |_, world| {
            let seen = &mut *seen.lock().unwrap();
            let is_early =
                |id: &u64| has_balancer && !old.contains(id) && !seen.prepared.contains(id);
            let early: Vec<u64> = world.droplets().map(|it| it.id).filter(is_early).collect();
            let attached = early.into_iter().filter(|id| is_attached(world, *id));
            seen.violations.extend(attached.map(|id| format!("{id} serves unprepared")));
        });
    });
    runs
}

fn text(operation: &OperationState) -> String {
    operation.outcome.as_ref().unwrap().text().plain()
}

fn exit(code: i32) -> HookError {
    HookError::Failed {
        code: Some(code),
        text: "exit code: the secret".to_owned(),
        is_silent: false,
    }
}

async fn plan_up(bench: &Bench) -> String {
    let seen = bench.look().await;
    let plan = Change::Up(1).plan(
        &seen,
        &bench.spec,
        &bench.policy,
        PlanOptions { own: None, force: true },
    );
    plan.map_or_else(|refusal| refusal.to_advice().plain(), |plan| plan.text.to_advice().plain())
}

#[tokio::test(start_paused = true)]
async fn the_lock_outlives_it_and_plans_allow_for_the_time_that_it_took() {
    for settings in ["", BY_TAG, "consistency = { lag = '60s' }"] {
        let mut bench = cluster(0, settings);
        let runs = preparing(&mut bench, MINUTE * 7);
        runs.lock().unwrap().errors = vec![HookError::NoLogin("connection refused".to_owned()); 2];
        assert!(plan_up(&bench).await.contains("Allow 10m for `clone.prepare`"));
        let other = async {
            sleep(MINUTE * 7).await;
            bench.up().await
        };
        let (first, second) = tokio::join!(bench.up(), other);
        assert_eq!(text(&first), "web001 is serving");
        assert!(text(&second).starts_with("another operation is running"), "{}", text(&second));
        sleep(MINUTE).await;
        assert!(plan_up(&bench).await.contains("Allow 7m"), "{}", plan_up(&bench).await);
        assert_eq!(bench.traces(), ["dropscale:prepare:web:427", UNPREPARED]);
        assert_eq!(
            (runs.lock().unwrap().violations.len(), &bench.clones()[0].tags),
            (0, &vec!["web".to_owned()])
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_removes_the_clone_backs_off_and_reveals_no_output() {
    for (time, errors, why) in
        [(MINUTE, vec![exit(3)], "exit code 3"), (MINUTE * 11, vec![], "it did not end within 10m")]
    {
        let mut bench = cluster(0, BY_TAG);
        let runs = preparing(&mut bench, time);
        runs.lock().unwrap().errors = errors;
        let operation = bench.up().await;
        let expected = format!("web001 could not be prepared: fetch over SSH failed ({why})");
        assert!(text(&operation).starts_with(&expected), "{}", text(&operation));
        assert!(!format!("{operation:?}").contains("secret"));
        assert_eq!((bench.names().len(), runs.lock().unwrap().violations.len()), (0, 0));
        assert_eq!(bench.look().await.backoffs[0].class, FailureClass::Boot);
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_could_not_be_prepared_drains_first() {
    let mut bench = workers(0, "target.cpu = 60");
    preparing(&mut bench, MINUTE).lock().unwrap().errors = vec![exit(1)];
    bench.queue().job_time = MINUTE * small_or_full(10, 180);
    bench.up().await;
    assert_eq!(bench.finishing(), ["web001"]);
    bench.autoscale(&mut bench.controller(), MINUTE * small_or_full(30, 200)).await;
    assert_eq!((bench.names().len(), bench.queue().killed.len()), (0, 0));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_version_that_cannot_be_prepared_is_rejected() {
    let mut bench = cluster(2, "");
    let runs = preparing(&mut bench, MINUTE * 2);
    runs.lock().unwrap().errors = vec![exit(1)];
    bench.deploy("a").await.fails();
    bench.deploy("b").await.succeeds();
    assert_eq!(
        (bench.versions(), runs.lock().unwrap().violations.len()),
        (vec!["b".to_owned(); 2], 0)
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn after_a_kill_at_any_request_it_is_repeated_unless_the_clone_serves() {
    let benches: [fn() -> Bench; 3] =
        [|| cluster(0, ""), || cluster(0, BY_TAG), || workers(0, "target.cpu = 60")];
    for make in benches {
        let mut bench = make();
        preparing(&mut bench, MINUTE * 2);
        bench.up().await;
        let mut repeated = 0;
        for number in sample(3, 1..=bench.calls() as u64) {
            let mut bench = make();
            let runs = preparing(&mut bench, MINUTE * 2);
            bench.kill_at(number, true, bench.up()).await;
            sleep(MINUTE * 6).await;
            bench.run(Change::Recover).await;
            let runs = runs.lock().unwrap();
            assert_eq!(runs.violations, [""; 0], "{number}");
            assert_eq!(bench.clones().len(), runs.prepared.len(), "{number}");
            assert!(
                bench.clones().iter().all(|clone| clone.tags == ["web"]),
                "{number}: {:?}",
                bench.clones()
            );
            repeated += usize::from(runs.started > 1);
        }
        assert!(repeated > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_machine_without_the_setting_attaches_no_clone() {
    let mut bench = cluster(0, "");
    let runs = preparing(&mut bench, MINUTE * 5);
    drop(tokio::time::timeout(MINUTE * 3, bench.up()).await);
    sleep(MINUTE * 6).await;
    Arc::make_mut(&mut bench.spec).clone.prepare = None;
    let before = bench.mutations();
    for change in [Change::Up(1), Change::Recover] {
        assert!(
            text(&bench.run(change).await)
                .contains("need `clone.prepare`, which is not set on this machine")
        );
    }
    assert_eq!(bench.mutations(), before);
    // As the message advises.
    bench.world.with(|world| world.delete_tag("dropscale:prepare:web:600")).unwrap();
    bench.run(Change::Recover).await;
    assert_eq!((bench.names().len(), runs.lock().unwrap().violations.len()), (0, 0));
    assert_eq!(text(&bench.up().await), "web002 is serving");
}

/// Passes on only what the trait requires.
#[derive(Debug)]
struct Wrapper(Arc<dyn Hooks>);

impl Hooks for Wrapper {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        self.0.run(call)
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrapper_around_the_hooks_cannot_lose_the_setting() {
    let mut bench = cluster(0, "");
    let runs = preparing(&mut bench, MINUTE);
    bench.hooks = Some(Arc::new(Wrapper(bench.hooks.take().unwrap())));

    let up = bench.up().await;

    assert!(text(&up).contains("SSH is not set up"), "{}", text(&up));
    assert_eq!(runs.lock().unwrap().violations, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_reload_reaches_an_addition_that_is_running() {
    let mut bench = cluster(0, "");
    let runs = preparing(&mut bench, MINUTE);
    let reload = async {
        while bench.names().is_empty() {
            sleep(Duration::from_secs(1)).await;
        }
        bench.reload(|clone, _| clone.prepare = Some(prepare_with("fetch another secret")));
    };

    let (up, ()) = tokio::join!(bench.up(), reload);

    assert_eq!(text(&up), "web001 is serving");
    let expected = HookCommand::Remote("fetch another secret".to_owned());
    assert_eq!(runs.lock().unwrap().last_command, Some(expected));
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_a_person_has_kept_is_not_attached_unprepared() {
    let mut bench = cluster(0, "");
    let runs = preparing(&mut bench, MINUTE * 5);
    runs.lock().unwrap().errors = vec![exit(1)];
    let protect = async {
        sleep(MINUTE * 3).await;
        let tag = "dropscale:protect";
        bench.by_hand("web001", |world, id| {
            world.create_tag(tag).and_then(|()| world.tag_droplet(tag, id)).map(|()| id)
        })
    };
    let id = DropletId(tokio::join!(bench.up(), protect).1.unwrap());
    assert!(
        text(&bench.run(Change::Attach(id)).await)
            .starts_with("`clone.prepare` has not succeeded on it")
    );
    bench.run(Change::AttachAll).await;
    assert_eq!((bench.names().len(), runs.lock().unwrap().violations.len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn autoscaling_stops_the_other_machines_before_its_first_operation() {
    let mut bench = cluster(0, "");
    preparing(&mut bench, MINUTE);
    bench.serve_for(MINUTE).await;
    assert_eq!(bench.traces(), ["dropscale:prepare:web:600"]);
}

#[tokio::test(start_paused = true)]
async fn a_step_beside_an_addition_waits_for_its_hook_and_no_longer() {
    let mut bench = cluster(2, "");
    let hook_time = MINUTE * 8;
    let runs = preparing(&mut bench, hook_time);
    let id = bench.by_hand("web002", |_, id| id);
    let command = Arc::new(|_| sleep(MINUTE * 5).map(|()| true).boxed());
    let step = bench.run(Change::Roll(RollingTask { droplets: vec![DropletId(id)], run: command }));
    let addition = async {
        sleep(MINUTE * 2).await;
        let controller = bench.controller();
        controller.run(automatic(Change::Up(1)), Arc::new(|_| {}), pending()).await
    };
    let wait_after_start_of_hook = async {
        while runs.lock().unwrap().started == 0 {
            sleep(Duration::from_secs(1)).await;
        }
        let started_at = Instant::now();
        while !bench.world.with(|world| is_attached(world, id)) {
            sleep(Duration::from_secs(1)).await;
        }
        started_at.elapsed()
    };

    let all = async { tokio::join!(Box::pin(step), Box::pin(addition), wait_after_start_of_hook) };
    let (step, _, wait) = tokio::time::timeout(MINUTE * 30, all).await.unwrap();
    assert_eq!(text(&step), "web002 gets requests again");
    assert!((hook_time..hook_time + MINUTE).contains(&wait), "{wait:?}");
}
