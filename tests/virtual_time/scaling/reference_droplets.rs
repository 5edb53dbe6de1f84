//! A `clone.check` that cannot pass blocks no growth, and one that can pass keeps broken clones out.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{CloneSpec, Droplet, HookCommand};
use dropscale::io::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks};
use dropscale::scaling::{Change, Operation, OperationState};
use dropscale::simulator::{FirstMinute, SshServers, World};
use dropscale::worker::Replacement;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};

use super::bench::{Bench, automatic};
use super::reboot::{assert_failed, text};
use super::recheck::Passes;
use crate::deploy::driver::{MINUTE, OLD, cluster};
use crate::support::actors::hooks::add_hooks;
use crate::support::driving::{Drive, Operate};

const UNCHECKED_TAG: &str = "dropscale-unchecked";
const NEVER: Passes = |_, _| false;

/// A hook that always fails after this time, and notes its droplets.
#[derive(Debug)]
struct Failing {
    time: Duration,
    /// The error for the droplets that already serve.
    error: HookError,
    names: Mutex<Vec<String>>,
}

impl Hooks for Failing {
    fn run(&self, _: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        async { Ok(String::new()) }.boxed()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        let error = if is_new(&call.droplet) { HookError::TimedOut } else { self.error.clone() };
        self.names.lock().unwrap().push(call.droplet.name);
        sleep(self.time).map(|()| Err(error).into()).boxed()
    }
}

fn is_new(droplet: &Droplet) -> bool {
    droplet.pending().is_some()
}

fn with_hook(clones: u32, passes: Passes) -> Bench {
    let mut bench = cluster(clones, "");
    bench.configure().max = 8;
    bench.check_with(passes);
    bench
}

fn with_failing_hook(clones: u32, seconds: u64, error: HookError) -> (Bench, Arc<Failing>) {
    let mut bench = with_hook(clones, NEVER);
    let hook =
        Arc::new(Failing { time: Duration::from_secs(seconds), error, names: Mutex::default() });
    bench.hooks = Some(hook.clone());
    (bench, hook)
}

async fn run(bench: &Bench, operation: Operation) -> OperationState {
    let cloud = bench.cloud(1);
    Box::pin(bench.scaler(&cloud).operate(bench.observer(&cloud), operation, Arc::new(|_| {})))
        .await
}

async fn autoscale(bench: &Bench) -> OperationState {
    run(bench, automatic(Change::Up(1))).await
}

fn unchecked(bench: &Bench) -> Vec<String> {
    let clones = bench.clones().into_iter().filter(|clone| clone.attached);
    clones.filter(|it| it.tags.iter().any(|tag| tag == UNCHECKED_TAG)).map(|it| it.name).collect()
}

#[tokio::test(start_paused = true)]
async fn a_clone_of_autoscaling_joins_unchecked_until_it_passes_itself() {
    let mut bench = with_hook(0, NEVER);
    let addition = text(&autoscale(&bench).await);
    assert!(
        addition.contains("unchecked, because `clone.check` also fails for web-base"),
        "{addition}"
    );
    assert_eq!(unchecked(&bench), ["web001"]);
    bench.reports("Warning: `clone.check` failed for all droplets, so web001 joined").await;

    bench.check_with(|_, _| true);
    assert_eq!(text(&bench.up().await), "web002 is serving");
    assert_eq!(unchecked(&bench), ["web001"]);

    let mut single_run = bench.controller();
    let seen = single_run.evaluate().await.unwrap().observation;
    assert!(!single_run.check_unchecked_clones(&seen).await);
    assert_eq!(unchecked(&bench), [""; 0]);
    assert!(!bench.findings().await.contains("clone.check"));
}

#[tokio::test(start_paused = true)]
async fn a_broken_clone_stays_out_if_a_reference_droplet_has_ever_passed() {
    static RUNS: AtomicUsize = AtomicUsize::new(0);
    let overloaded: Passes = |_, it| !is_new(it) && RUNS.fetch_add(1, Ordering::Relaxed) == 20;
    let one_is_sick: Passes = |_, droplet| droplet.name == "web001";

    for passes in [overloaded, one_is_sick] {
        let bench = with_hook(1, passes);
        let addition = autoscale(&bench).await;
        assert_failed(&addition, "web002 did not pass check");
        assert!(!text(&addition).contains("also fails"));
        assert_eq!(bench.names(), ["web001"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_clone_stays_out_if_another_new_one_passes() {
    let bench = with_hook(0, |_, droplet| droplet.name == "web001");
    run(&bench, automatic(Change::Up(2))).await;
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_broken_clone_stays_out_if_no_reference_droplet_can_be_asked() {
    let (bench, _) = with_failing_hook(0, 1, HookError::LoginPaused("refused".to_owned()));
    assert_failed(&autoscale(&bench).await, "web001 did not pass check");

    let bench = with_hook(0, NEVER);
    bench.by_hand("web-base", World::detach_by_hand);
    assert_failed(&autoscale(&bench).await, "web001 did not pass check");
}

#[tokio::test(start_paused = true)]
async fn the_three_oldest_droplets_are_asked_even_if_the_time_is_short() {
    let (mut bench, hook) = with_failing_hook(4, 30, HookError::TimedOut);
    Arc::make_mut(&mut bench.spec).timing.health = Duration::from_secs(40);
    autoscale(&bench).await;

    assert_eq!(unchecked(&bench), ["web005"]);
    let mut names = hook.names.lock().unwrap().clone();
    names.sort();
    names.dedup();
    assert_eq!(names, ["web-base", "web001", "web002", "web005"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_refuses_logins_only_joins_if_all_droplets_do() {
    for are_all_locked in [true, false] {
        let mut bench = with_hook(0, |_, _| true);
        let base = bench.id_of("web-base").0;
        let servers = SshServers::new(&bench.world, move |id| {
            let mut minute = FirstMinute::default();
            if are_all_locked || id != base {
                minute.outages.push(Duration::ZERO..MINUTE * 10_000_000);
            }
            minute
        });
        bench.hooks = Some(servers.client(0, None, bench.hooks.take().unwrap()));
        let check = Some(HookCommand::Remote("check".to_owned()));
        add_hooks(
            &mut Arc::make_mut(&mut bench.spec).clone,
            CloneSpec { check, ..CloneSpec::default() },
        );

        let addition = text(&autoscale(&bench).await);
        assert_eq!(unchecked(&bench).len(), usize::from(are_all_locked), "{addition}");
        assert_eq!(bench.names().len(), usize::from(are_all_locked), "{addition}");
    }
}

#[tokio::test(start_paused = true)]
async fn up_and_replace_fail_and_name_the_hook() {
    let bench = with_hook(1, NEVER);
    assert_failed(&bench.up().await, "`clone.check` also fails for web-base, web001, so check");

    let old = bench.look().await.droplet(bench.id_of("web001")).unwrap().clone();
    let mut replacement = Replacement::new(old, false);
    let end = bench.controller().replace_clone(&mut replacement, Arc::new(|_| {})).await;
    assert!(format!("{end:?}").contains("also fails for"), "{end:?}");
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn it_does_not_matter_who_continues_an_addition() {
    for is_automatic in [true, false] {
        let bench = with_hook(0, NEVER);
        let (addition, recovery) = if is_automatic {
            (automatic(Change::Up(1)), Operation::requested(Change::Recover))
        } else {
            (Operation::requested(Change::Up(1)), automatic(Change::Recover))
        };
        timeout(MINUTE * 2, run(&bench, addition)).await.unwrap_err();
        sleep(MINUTE * 6).await;

        let recovery = text(&run(&bench, recovery).await);
        assert!(recovery.contains("also fails for"), "{recovery}");
        assert_eq!(bench.names().len(), usize::from(is_automatic), "{recovery}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_canary_is_withdrawn_and_can_be_released_once_the_hook_works() {
    let mut bench = with_hook(1, NEVER);
    let story = bench.deploy("a").await.fails().says("is withdrawn: `clone.check` also fails");
    assert!(!story.said.contains("rejected"), "{}", story.said);
    assert_eq!(bench.versions(), [OLD]);

    bench.check_with(|_, _| true);
    bench.deploy("a").await.succeeds();
}

#[tokio::test(start_paused = true)]
async fn a_canary_that_fails_alone_is_rejected() {
    let bench = with_hook(1, |_, droplet| !is_new(droplet));
    let story = bench.deploy("a").await.fails().says("rejected");
    assert!(!story.said.contains("withdrawn"), "{}", story.said);
}

#[tokio::test(start_paused = true)]
async fn a_version_that_starts_to_fail_after_its_canary_is_rejected() {
    let bench = with_hook(2, |world, droplet| {
        let runs_new = |id| world.droplet_image(world.droplet(id).unwrap()).name == "built";
        let new_ones = world.droplets().filter(|it| runs_new(it.id)).count();
        !runs_new(droplet.id.0) || new_ones == 1
    });
    let story = bench.deploy("built").await.fails().says("rejected");
    assert!(!story.said.contains("withdrawn"), "{}", story.said);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_goes_on_unchecked() {
    // Once the base droplet is retired, no droplet serves the earlier version.
    for (clones, line) in [(1, "built"), (0, "built --retire-base")] {
        let mut bench = with_hook(clones, |_, _| true);
        bench.deploy(line).await.succeeds();
        bench.check_with(NEVER);

        bench.deploy("--undo").await.succeeds();
        assert_eq!((bench.versions(), unchecked(&bench).len()), (vec![OLD.to_owned()], 1));
    }
}
