//! The hour before the scenario `night` opens. The service scales and records it in virtual time, while a clone fails.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use jiff::Timestamp;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::random_nonces;
use crate::app::program::signals::Signals;
use crate::control::recording::{LastWords, Recorder, RecordingLimits, record_live, record_state};
use crate::control::worker::{self, ClusterSetup, Setup};
use crate::io::cloud::{Clock, SystemClock};
use crate::io::hook::{CloneHooks, FailedClone, HookCall, HookError, Hooks, Processes};
use crate::io::logs::LastLines;
use crate::model::cluster::ClusterSpec;
use crate::model::policy::Policy;
use crate::simulator::{Scenario, SharedWorld, SimulatedCloud, TokioClock, World};

pub const SCENARIO: &str = "night";

const MINUTE: Duration = Duration::from_secs(60);
const LENGTH_S: i64 = 56 * 60;
/// The night starts with a sample, so that it takes the same course at any time of day.
const METRICS_STEP_S: i64 = 120;

/// The minutes in which a program runs away on the newest clone, its requests start to fail, and its health check does.
const RUNAWAY_AT: u32 = 19;
const ERRORS_AT: u32 = 22;
const UNHEALTHY_AT: u32 = 30;

const LIMITS: RecordingLimits = RecordingLimits { hours: 24, bytes: 20_000_000, reserve_bytes: 0 };
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The recording of the night. It is deleted when this is dropped.
pub struct Night(TempDir);

impl Night {
    /// Returns the world as the night has left it, with the system's clock.
    pub fn simulate(scenario: &Scenario, seed: u64, cluster: &ClusterSetup) -> Result<(Self, SharedWorld), Failure> {
        let failure = |error| Failure::new(Exit::Failed, format!("cannot simulate the night: {error}"));
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().start_paused(true).build().map_err(failure)?.block_on(async {
            // A signal would otherwise leave the folder behind.
            let mut signals = Signals::listen()?;
            let night = Self(TempDir::with_prefix("dropscale-demo-").map_err(failure)?);
            let end = SystemClock.now();
            let start = Timestamp::from_second((end.as_second() - LENGTH_S) / METRICS_STEP_S * METRICS_STEP_S);
            let world = SharedWorld::new(scenario, seed, Arc::new(TokioClock::starting_at(start.unwrap_or(end))))?;
            let recorder = night.recorder("service");
            tokio::select! {
                () = serve(&world, cluster.clone(), Arc::clone(&recorder), end) => {}
                () = signals.receive() => {}
            }
            // A later write would create the folder again.
            recorder.flush(FLUSH_TIMEOUT);
            if signals.was_received {
                return Err(Failure::new(Exit::Failed, "stopped"));
            }
            Ok((night, world.with_clock(Arc::new(SystemClock))))
        })
    }

    pub fn recorder(&self, run: &str) -> Arc<Recorder> {
        Arc::new(Recorder::new(self.0.path(), SCENARIO, run, LIMITS))
    }
}

/// Makes the demo's policy fit DigitalOcean's speed, and lets it replace clones.
pub fn adjust(policy: &mut Policy) {
    policy.scaling_interval = MINUTE * 2;
    policy.stabilization_down = MINUTE * 5;
    policy.replace_unhealthy_after = Some(MINUTE * 3);
}

async fn serve(world: &SharedWorld, cluster: ClusterSetup, recorder: Arc<Recorder>, end: Timestamp) {
    let hooks = Arc::new(NightHooks { world: world.clone(), recorder: Arc::clone(&recorder) });
    let cloud = SimulatedCloud::new(world.clone(), Arc::clone(world.clock()));
    let handle = worker::start(Arc::new(cloud), hooks.clone(), Setup::new(vec![cluster], random_nonces()));
    tokio::spawn(record_state(Arc::clone(&recorder), handle.state.clone()));
    record_live(
        Arc::clone(&recorder),
        handle.state.clone(),
        (Arc::new(world.clone()), Arc::clone(world.clock()), hooks),
    );
    let mut clone = 0;
    for minute in (1..).take_while(|_| world.clock().now() + MINUTE <= end) {
        sleep(MINUTE).await;
        world.with(|world| match minute {
            RUNAWAY_AT => {
                clone = newest_serving(world);
                world.toggle_runaway(clone);
            }
            ERRORS_AT => world.start_errors(clone),
            UNHEALTHY_AT => world.set_unhealthy(clone, true),
            _ => {}
        });
        // The disk works in real time.
        recorder.flush(FLUSH_TIMEOUT);
    }
    handle.stop(Duration::ZERO).await;
}

fn newest_serving(world: &World) -> u64 {
    let members = world.balancers().iter().flat_map(|balancer| &balancer.members);
    members.filter(|(_, member)| member.healthy).map(|(id, _)| *id).max().unwrap_or_default()
}

/// Stands for `record = true`.
#[derive(Debug)]
struct NightHooks {
    world: SharedWorld,
    recorder: Arc<Recorder>,
}

impl Hooks for NightHooks {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        Processes.run(call)
    }

    fn of_cluster(&self, _name: &str) -> CloneHooks {
        CloneHooks { records: true, ..CloneHooks::default() }
    }

    fn keep_final_logs(&self, spec: &ClusterSpec, clone: FailedClone) -> BoxFuture<'static, ()> {
        let log = self.world.with(|world| world.last_log_lines(&clone.droplet));
        let lines = LastLines { log, cloud_init: Vec::new(), problem: None };
        self.recorder.keep_final_logs(&spec.name, &clone, &LastWords::new(&clone, lines), None);
        async {}.boxed()
    }
}
