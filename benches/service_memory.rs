//! Measures the memory of a worker that scales and records for a week of virtual time:
//! `cargo bench --bench service_memory`.

use std::error::Error;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{Nonce, ToAdvice};
use dropscale::config::{ReloadedSettings, parse_str};
use dropscale::control::recording::{Recorder, RecordingLimits, record_live, record_state};
use dropscale::io::hook::Processes;
use dropscale::policy::Policy;
use dropscale::simulator::{Scenario, SharedWorld, SimulatedCloud, TokioClock};
use dropscale::worker::{self, ClusterSetup, Setup};
use jiff::Timestamp;

/// About ten droplets, with two waves a day.
const SCENARIO: &str = r#"
description = "a week"
cluster = { clones = 9 }
metrics = { retention = "2h" }
workload = { base = 540.0, wave = { period = "12h", amplitude = 0.3 }, noise = 0.05 }
"#;

const CONFIG: &str = r#"
[clusters.web]
tag = "web"
base_droplet = "web-base"
snapshot = "web-snapshot"
clone_prefix = "web"
load_balancer = "web-lb"
max = 20
target.cpu = 60
"#;

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<(), Box<dyn Error>> {
    let (folder, clock) =
        (tempfile::tempdir()?, Arc::new(TokioClock::starting_at(Timestamp::now())));
    let world = SharedWorld::new(&Scenario::parse(SCENARIO, "week")?, 1, clock.clone())?;
    let config = parse_str(CONFIG, "week.toml").map_err(|errors| errors.to_advice().plain())?;
    let spec = Arc::clone(&config.cluster().spec);
    let policy = Arc::new(Policy { records: true, ..Policy::clone(&config.cluster().policy) });
    let setup = Setup::new(
        vec![ClusterSetup { spec, policy, auto: true }],
        Arc::new(|| Nonce::new(fastrand::u64(..))),
    );
    let cloud = Arc::new(SimulatedCloud::new(world.clone(), clock.clone()));
    let handle =
        worker::start(cloud, Arc::new(Processes), Setup { range: Duration::ZERO, ..setup });
    let recorder =
        Arc::new(Recorder::new(folder.path(), "api", "bench", RecordingLimits::new(7, 200)));
    tokio::spawn(record_state(Arc::clone(&recorder), handle.state.clone()));
    let reloaded = ReloadedSettings::default();
    record_live(Arc::clone(&recorder), handle.state.clone(), Arc::new(world), clock, reloaded);
    for day in 1..=7 {
        for _ in 0..24 * 60 {
            tokio::time::sleep(Duration::from_secs(60)).await;
            recorder.flush(Duration::from_secs(10));
        }
        let status = fs::read_to_string("/proc/self/status")?;
        let resident =
            status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap_or_default().trim();
        let files = fs::read_dir(folder.path().join("recording/v1"))?;
        let bytes: u64 = files.flatten().filter_map(|file| Some(file.metadata().ok()?.len())).sum();
        println!(
            "day {day}: {resident} resident with the simulated cloud, {} kB recorded",
            bytes / 1000
        );
    }
    Ok(())
}
