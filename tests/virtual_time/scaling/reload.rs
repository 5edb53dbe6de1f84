//! Which settings a reload changes for work that is running. `prepare` has the test for its hook,
//! and `deploy::retention` those for snapshots.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{ClusterSpec, HookCommand};
use dropscale::io::hook::{CloneCall, FailedClone, HookCall, HookEnd, HookError, Hooks};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::bench::{Bench, EPOCH};
use super::reboot::room::busy_cluster;
use super::reboot::text;
use crate::deploy::driver::{MINUTE, cluster};
use crate::queue_workers::workers;
use crate::support::actors::queue_workers::local;
use crate::support::driving::Drive;

/// Records the hooks that are called. Only the programs named `old` fail.
#[derive(Debug, Default)]
struct HookRecorder {
    /// The commands that have run, without repetitions.
    commands: Mutex<Vec<HookCommand>>,
    /// The clones whose final logs were kept.
    recorded: Mutex<Vec<String>>,
}

impl Hooks for HookRecorder {
    fn run(&self, _: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        async { Ok(String::new()) }.boxed()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        let fails = call.command == local("old") || call.command == remote("old");
        let mut commands = self.commands.lock().unwrap();
        if call.command != remote("cloud-init status --wait") {
            commands.push(call.command);
            commands.dedup();
        }
        let result = if fails { Err(HookError::TimedOut) } else { Ok(String::new()) };
        async { result.into() }.boxed()
    }

    fn keep_final_logs(&self, _: &ClusterSpec, clone: FailedClone) -> BoxFuture<'static, ()> {
        self.recorded.lock().unwrap().push(clone.droplet.name);
        async {}.boxed()
    }
}

impl HookRecorder {
    fn of(bench: &mut Bench) -> Arc<Self> {
        let recorder = Arc::new(Self::default());
        bench.hooks = Some(recorder.clone());
        recorder
    }

    fn commands(&self) -> Vec<HookCommand> {
        self.commands.lock().unwrap().clone()
    }

    async fn wait_for_first_command(&self) {
        while self.commands().is_empty() {
            sleep(Duration::from_secs(1)).await;
        }
    }
}

fn remote(line: &str) -> HookCommand {
    HookCommand::Remote(line.to_owned())
}

impl Bench {
    fn start_with_check(&mut self, check: HookCommand) {
        Arc::make_mut(&mut self.spec).clone.check = Some(check);
    }

    fn reload_check(&self, check: HookCommand) {
        self.reload(|clone, _| clone.check = Some(check));
    }
}

/// Adds a clone, and changes the check after its first run. Returns the checks that have run.
async fn checks_around_reload(old: HookCommand, new: Option<HookCommand>) -> Vec<HookCommand> {
    let mut bench = cluster(0, "");
    let recorder = HookRecorder::of(&mut bench);
    bench.start_with_check(old);
    let reload = async {
        recorder.wait_for_first_command().await;
        bench.reload(|clone, _| clone.check = new);
    };
    tokio::join!(bench.up(), reload);
    recorder.commands()
}

#[tokio::test(start_paused = true)]
async fn a_new_check_over_ssh_applies_to_its_next_run() {
    for old in [remote("old"), local("old")] {
        let checks = checks_around_reload(old.clone(), Some(remote("new"))).await;
        assert_eq!(checks, [old, remote("new")]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_addition_keeps_its_check_on_this_machine() {
    assert_eq!(checks_around_reload(local("old"), Some(local("new"))).await, [local("old")]);
}

#[tokio::test(start_paused = true)]
async fn a_check_that_moves_to_this_machine_applies_to_its_next_run() {
    let checks = checks_around_reload(remote("old"), Some(local("new"))).await;
    assert_eq!(checks, [remote("old"), local("new")]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_fails_a_removed_check_is_not_attached() {
    for old in [remote("old"), local("old")] {
        let mut bench = cluster(0, "");
        let recorder = HookRecorder::of(&mut bench);
        bench.start_with_check(old.clone());
        bench.reload(|clone, _| clone.check = None);

        let up = bench.up().await;

        assert!(text(&up).contains("web001 did not pass old"), "{}", text(&up));
        assert_eq!(recorder.commands(), [old]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_addition_that_started_without_a_check_runs_none() {
    let mut bench = cluster(0, "");
    let recorder = HookRecorder::of(&mut bench);
    bench.reload_check(remote("new"));

    assert_eq!(text(&bench.up().await), "web001 is serving");
    assert_eq!(recorder.commands(), []);
}

#[tokio::test(start_paused = true)]
async fn a_running_controller_checks_and_drains_with_new_commands_over_ssh() {
    let mut bench = workers(1, "target.cpu = 60");
    let recorder = HookRecorder::of(&mut bench);
    bench.down().await;
    let mut controller = bench.controller();
    bench.reload(|clone, _| {
        clone.check = Some(remote("new check"));
        clone.drain = Some(remote("new drain"));
    });
    recorder.commands.lock().unwrap().clear();

    let evaluation = controller.evaluate().await.unwrap();
    controller.act(&evaluation, Arc::new(|_| {}), ready(())).await;
    sleep(MINUTE).await;

    assert_eq!(recorder.commands(), [remote("new check"), remote("new drain")]);
}

#[tokio::test(start_paused = true)]
async fn record_applies_to_a_clone_that_is_failing_its_check() {
    for records in [true, false] {
        let mut bench = cluster(0, "");
        let recorder = HookRecorder::of(&mut bench);
        bench.start_with_check(local("old"));
        bench.configure().records = !records;
        let reload = async {
            recorder.wait_for_first_command().await;
            bench.reload(|_, policy| policy.records = records);
        };

        tokio::join!(bench.up(), reload);

        assert_eq!(recorder.recorded.lock().unwrap().len(), usize::from(records));
    }
}

#[tokio::test(start_paused = true)]
async fn scale_on_errors_applies_to_the_next_decision() {
    let bench = busy_cluster(4, 20.0, "").await;
    // Each droplet gets as many requests as this learned limit allows.
    let at = EPOCH + 870;
    bench.tag_base(&format!("dropscale-full:web:{at}:{}:18:adds:s-1vcpu-2gb", at + 3600));
    let mut controller = bench.controller();
    assert_eq!(controller.evaluate().await.unwrap().decision.desired, 5);

    bench.reload(|_, policy| policy.scales_on_errors = false);

    assert_eq!(controller.evaluate().await.unwrap().decision.desired, 4);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_is_no_longer_configured_keeps_its_last_settings() {
    let mut bench = cluster(0, "");
    let recorder = HookRecorder::of(&mut bench);
    bench.start_with_check(remote("old"));
    bench.reload_check(remote("new"));
    bench.reloaded.update(&[]);

    assert_eq!(text(&bench.up().await), "web001 is serving");
    assert_eq!(recorder.commands(), [remote("new")]);
}
