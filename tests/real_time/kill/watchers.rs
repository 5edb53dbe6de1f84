//! Two programs watch one cluster, twenty times as fast as usual. The load rises until they add a
//! clone, and falls until they remove one. Nothing is killed and nothing fails, so every operation
//! must hold the lock, and there is never more than one.

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use dropscale::simulator::{ApiFault, Scenario, SharedWorld, World};

use super::harness::{Version, program};
use super::settled::unsettled_droplets;
use super::{always, cases};
use crate::simulated_api::{Api, SkippingClock};
use crate::support::sample::sample;

const SCENARIO: &str = "description = \"two watchers\"
history = \"30s\"
limits = { hour = 1000000, minute = 50000 }
cluster = { clones = 1 }
load_balancer = { healthy_after = \"300ms\" }
boot = { time = \"1s\", ready_after = \"200ms\", shutdown = \"400ms\" }
metrics = { step = \"1s\", lag = \"0s\", load_smoothing = \"1s\" }
latency = { min = \"2ms\", max = \"40ms\" }
others = { droplets = 3 }
[workload]
base = 12.0
";

const CONFIG: &str = "[clusters.web]
tag = \"web\"
base_droplet = \"web-base\"
snapshot = \"web-snapshot\"
clone_prefix = \"web\"
load_balancer = \"web-lb\"
min = 1
max = 4
scaling_interval = \"10s\"
scale_up = { load = 0.5 }
scale_down = { load = 0.3 }
[clusters.web.timing]
lock_settle = \"100ms\"
step_poll = \"100ms\"
metrics_step = \"1s\"
metrics_window = \"2s\"
attach = \"45s\"
drain = \"500ms\"
backoff = \"1s\"
backoff_max = \"1s\"
";

const BOUNDS: (usize, usize) = (1, 4);

const LOCK_EXPIRY: Duration = Duration::from_mins(6);

/// Each factor of the load lasts until a request with this method reaches the droplets.
const PHASES: [(f64, &str); 2] = [(12.0, "POST"), (1.0, "DELETE")];

/// A phase usually takes ten seconds. If reads are late, a watcher can wait half a minute for a tag
/// that the other has deleted.
const PHASE_TIMEOUT: Duration = Duration::from_mins(5);

struct Seed(u64);

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "two watchers, seed {}", self.0)
    }
}

fn start(version: Version, home: &Path, url: &str, is_second: bool) -> Child {
    let mut program = program(version, home, url);
    let program = program.args(["auto", "--watch", "--every", "1s"]);
    let log = File::create(log_path(home, is_second)).unwrap();
    program.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().unwrap()
}

fn log_path(home: &Path, is_second: bool) -> PathBuf {
    home.join(if is_second { "second.log" } else { "first.log" })
}

fn stop(mut child: Child) -> Result<(), String> {
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&child),
        rustix::process::Signal::TERM,
    )
    .unwrap();
    let status = child.wait().unwrap();
    if status.success() { Ok(()) } else { Err(format!("it ended with {status}")) }
}

/// Returns the methods of the requests that create or delete a droplet.
fn creates_and_deletes(world: &mut World) -> mpsc::Receiver<String> {
    let (sender, methods) = mpsc::channel();
    world.inject(move |call| {
        let is_create = call.method == "POST" && call.path == "/v2/droplets";
        if is_create || (call.method == "DELETE" && call.path.starts_with("/v2/droplets/")) {
            let _ = sender.send(call.method.to_string());
        }
        ApiFault::None
    });
    methods
}

/// The load waits for the watchers, so that a busy machine makes them miss nothing.
fn vary_load(
    world: &SharedWorld,
    methods: &mpsc::Receiver<String>,
    phases: usize,
) -> Result<(), String> {
    for (factor, awaited) in PHASES.into_iter().cycle().take(phases) {
        world.with(|world| world.set_load_factor(factor));
        let missing = |_| format!("no {awaited} of a droplet at {factor} times the load");
        while methods.recv_timeout(PHASE_TIMEOUT).map_err(missing)? != awaited {}
    }
    Ok(())
}

fn watch(seed: u64, phases: usize, second: Version) -> Result<(), String> {
    let mut scenario = Scenario::parse(SCENARIO, "two watchers").unwrap();
    scenario.consistency.lag = Duration::from_millis(if seed.is_multiple_of(4) { 300 } else { 0 });
    let clock = SkippingClock::late_by(Duration::ZERO);
    let world = SharedWorld::new(&scenario, seed, clock.clone()).unwrap();
    let (methods, checks) =
        world.with(|world| (creates_and_deletes(world), always::watch(world, BOUNDS)));
    checks.lock().unwrap().has_no_crashes = true;
    let api = Api::serve(world.clone());
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("config.toml"), CONFIG).unwrap();
    let watchers = [(Version::This, false), (second, true)]
        .map(|(it, is_second)| start(it, home.path(), &api.url, is_second));
    let mut problems: Vec<String> = vary_load(&world, &methods, phases).err().into_iter().collect();
    // A watcher that is stopped may leave an operation without a lock.
    checks.lock().unwrap().has_no_crashes = false;
    problems.extend(watchers.map(stop).into_iter().filter_map(Result::err));
    let unsettled = || {
        let clones = checks.lock().unwrap().clones();
        world.with(|world| unsettled_droplets(world, &clones))
    };
    for _ in 0..3 {
        if unsettled().is_empty() {
            break;
        }
        program(Version::This, home.path(), &api.url).arg("auto").output().unwrap();
        // A watcher that was stopped while it requested a droplet leaves its lock until that
        // expires.
        clock.skip(LOCK_EXPIRY);
    }
    problems.extend(unsettled());
    problems.extend(checks.lock().unwrap().violations());
    if problems.is_empty() {
        return Ok(());
    }
    let requests = world.with(|world| changes(world));
    let (problems, requests) = (problems.join("\n  "), requests.join("\n  "));
    let [first, second] =
        [false, true].map(|it| std::fs::read_to_string(log_path(home.path(), it)).unwrap());
    Err(format!(
        "{problems}\n  all changes:\n  {requests}\n  the first watcher:\n{first}\n  the \
         second:\n{second}"
    ))
}

/// The requests that changed something.
fn changes(world: &World) -> Vec<String> {
    let start_ms = world.log().first().map_or(0, |call| call.at_ms);
    let changes = world.log().iter().filter(|call| call.method != "GET");
    changes
        .map(|c| format!("{:>6} ms  {:>4} {} {}", c.at_ms - start_ms, c.number, c.method, c.path))
        .collect()
}

/// Every other run is stopped while it adds a clone, and the others while they remove one.
fn watch_many(seeds: impl Iterator<Item = u64>, parallel: usize, second: Version) {
    let seeds: Vec<Seed> = seeds.map(Seed).collect();
    cases::run_all("two watchers", parallel, &seeds, |seed| {
        watch(seed.0, 2 + usize::from(seed.0 % 2 == 1), second)
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn two_watchers_of_one_cluster_never_operate_at_once() {
    watch_many(sample(4, 1..=4), 4, Version::This);
}

mod nightly {
    use super::*;

    /// `DROPSCALE_TEST_CASES=all cargo test -- --ignored --nocapture two_hundred`
    #[test]
    #[ignore = "takes minutes"]
    fn two_watchers_never_operate_at_once_in_two_hundred_runs() {
        watch_many(sample(21, 1..=200), 10, Version::This);
    }

    /// `DROPSCALE_TEST_EARLIER=BINARY cargo test -- --ignored --nocapture last_release`
    #[test]
    #[ignore = "takes minutes, and needs the last release"]
    fn a_watcher_of_the_last_release_never_operates_at_once_with_this_one() {
        watch_many(sample(21, 1..=200), 10, Version::Earlier);
    }
}
