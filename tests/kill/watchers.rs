//! Two programs watch one cluster through bursts of load, twenty times as fast as usual: half a minute stands for ten
//! minutes. Nothing is killed and nothing fails, so every operation must hold the lock, and there is never more than one.

use std::fmt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use dropscale::simulator::{ApiFault, Call, Scenario, SharedWorld, World};

use super::harness::{Version, program};
use super::settled::unsettled_droplets;
use super::{always, cases};
use crate::simulated_api::{Api, SkippingClock};

const SCENARIO: &str = "description = \"bursts\"
history = \"30s\"
limits = { hour = 0, minute = 0 }
cluster = { clones = 1 }
load_balancer = { healthy_after = \"300ms\" }
boot = { time = \"1s\", ready_after = \"200ms\", shutdown = \"400ms\" }
metrics = { step = \"1s\", lag = \"0s\", load_smoothing = \"1s\" }
latency = { min = \"2ms\", max = \"40ms\" }
others = { droplets = 3 }
[workload]
base = 12.0
bursts = { every = \"10s\", length = \"5s\", factor = 12.0 }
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
drain = \"500ms\"
backoff = \"1s\"
backoff_max = \"1s\"
";

const BOUNDS: (usize, usize) = (1, 4);

const LOCK_EXPIRY: Duration = Duration::from_secs(6 * 60);

struct Seed(u64);

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "two watchers, seed {}", self.0)
    }
}

/// What was requested in all runs.
#[derive(Default)]
struct Totals {
    locks: AtomicUsize,
    created: AtomicUsize,
    deleted: AtomicUsize,
}

impl Totals {
    fn add(&self, log: &[Call]) {
        let count = |method, path: &str| log.iter().filter(|c| c.method == method && c.path.starts_with(path)).count();
        self.locks.fetch_add(count("POST", "/v2/tags/dropscale:claim:"), Ordering::Relaxed);
        let creates = log.iter().filter(|call| call.method == "POST" && call.path == "/v2/droplets").count();
        self.created.fetch_add(creates, Ordering::Relaxed);
        self.deleted.fetch_add(count("DELETE", "/v2/droplets/"), Ordering::Relaxed);
    }
}

fn start(home: &Path, url: &str, is_second: bool) -> Child {
    let mut program = program(if is_second { Version::Earlier } else { Version::This }, home, url);
    let program = program.args(["auto", "--watch", "--every", "1s"]);
    program.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
}

fn stop(mut child: Child) -> Result<(), String> {
    rustix::process::kill_process(rustix::process::Pid::from_child(&child), rustix::process::Signal::TERM).unwrap();
    let status = child.wait().unwrap();
    if status.success() { Ok(()) } else { Err(format!("it ended with {status}")) }
}

fn watch(seed: u64, seconds: i64, totals: &Totals) -> Result<(), String> {
    let mut scenario = Scenario::parse(SCENARIO, "bursts").unwrap();
    scenario.consistency.lag = Duration::from_millis(if seed.is_multiple_of(4) { 300 } else { 0 });
    let clock = SkippingClock::late_by(Duration::ZERO);
    let world = SharedWorld::new(&scenario, seed, clock.clone()).unwrap();
    let (time_is_up, end) = mpsc::channel();
    let checks = world.with(|world| {
        let end_ms = world.now_ms() + seconds * 1000;
        let mut has_created = false;
        world.inject(move |call| {
            // On a busy machine, the watchers can miss all bursts of that time.
            has_created |= call.method == "POST" && call.path == "/v2/droplets";
            if call.at_ms >= end_ms + if has_created { 0 } else { seconds * 2000 } {
                // Only the first of these has a receiver.
                let _ = time_is_up.send(());
            }
            ApiFault::None
        });
        always::watch(world, BOUNDS)
    });
    checks.lock().unwrap().has_no_crashes = true;
    let api = Api::serve(world.clone());
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("config.toml"), CONFIG).unwrap();
    let watchers = [false, true].map(|is_second| start(home.path(), &api.url, is_second));
    end.recv().unwrap();
    // A watcher that is stopped may leave an operation without a lock.
    checks.lock().unwrap().has_no_crashes = false;
    for watcher in watchers {
        stop(watcher)?;
    }
    let unsettled = || {
        let clones = checks.lock().unwrap().clones();
        world.with(|world| unsettled_droplets(world, &clones))
    };
    for _ in 0..3 {
        if unsettled().is_empty() {
            break;
        }
        program(Version::This, home.path(), &api.url).arg("auto").output().unwrap();
        // A watcher that was stopped while it requested a droplet leaves its lock until that expires.
        clock.skip(LOCK_EXPIRY);
    }
    let mut problems = unsettled();
    problems.extend(checks.lock().unwrap().violations());
    world.with(|world| totals.add(world.log()));
    if problems.is_empty() {
        return Ok(());
    }
    let requests = world.with(|world| changes(world));
    let (problems, requests) = (problems.join("\n  "), requests.join("\n  "));
    Err(format!("{problems}\n  all changes:\n  {requests}\n  the journal:\n{}", journal(home.path())))
}

/// The requests that changed something.
fn changes(world: &World) -> Vec<String> {
    let start_ms = world.log().first().map_or(0, |call| call.at_ms);
    let changes = world.log().iter().filter(|call| call.method != "GET");
    changes.map(|c| format!("{:>6} ms  {:>4} {} {}", c.at_ms - start_ms, c.number, c.method, c.path)).collect()
}

fn journal(home: &Path) -> String {
    let history =
        program(Version::This, home, "http://127.0.0.1:1").args(["history", "--output", "json"]).output().unwrap();
    String::from_utf8_lossy(&history.stdout).into_owned()
}

fn watch_many(runs: u64, seconds: i64, parallel: usize) {
    let totals = Totals::default();
    let seeds: Vec<Seed> = (1..=runs).map(Seed).collect();
    cases::run_all("two watchers", parallel, &seeds, |seed| watch(seed.0, seconds, &totals));
    let (created, deleted) = (totals.created.into_inner(), totals.deleted.into_inner());
    println!("{} locks written, {created} clones created, {deleted} deleted", totals.locks.into_inner());
    assert!(created * 2 >= seeds.len() && deleted >= 1, "too little happened: {created} created, {deleted} deleted");
}

#[test]
fn two_watchers_of_one_cluster_never_operate_at_once() {
    watch_many(4, 20, 4);
}

/// `cargo test --test main -- --ignored --nocapture two_hundred`
#[test]
#[ignore = "takes minutes"]
fn two_watchers_never_operate_at_once_in_two_hundred_runs() {
    watch_many(200, 30, 20);
}
