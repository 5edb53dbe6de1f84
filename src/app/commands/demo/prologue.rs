//! What has happened before a demo opens. The service scales and records it in virtual time, while
//! a clone fails.

use std::io;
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
use crate::control::recording::{FinalLogs, Recorder, RecordingLimits, record_live, record_state};
use crate::control::worker::{self, ClusterSetup, Setup};
use crate::io::cloud::{Clock, SystemClock};
use crate::io::hook::{
    ClusterSettings, FailedClone, HookCall, HookError, Hooks, Processes, SharedSettings,
};
use crate::io::logs::FetchedFinalLogs;
use crate::model::cluster::ClusterSpec;
use crate::model::policy::Policy;
use crate::simulator::{Scenario, SharedWorld, SimulatedCloud, TokioClock, World};

const MINUTE: Duration = Duration::from_secs(60);
const LIMITS: RecordingLimits = RecordingLimits { hours: 24, bytes: 20_000_000, reserve_bytes: 0 };
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The course of a failure, in ticks.
pub struct Prologue {
    tick: Duration,
    length: u32,
    /// When a program runs away on a clone, its requests start to fail, and its health check does.
    runaway_at: u32,
    errors_at: u32,
    unhealthy_at: u32,
    /// How long the failed clone is kept.
    replaced_after: u32,
    /// Whether it is a part of the scenario, or comes before its start.
    is_in_scenario: bool,
}

pub const NIGHT: Prologue = Prologue {
    tick: MINUTE,
    length: 56,
    runaway_at: 19,
    errors_at: 22,
    unhealthy_at: 30,
    replaced_after: 3,
    is_in_scenario: true,
};

pub const SHOP: Prologue = Prologue {
    tick: Duration::from_secs(5),
    length: 30,
    runaway_at: 2,
    errors_at: 6,
    unhealthy_at: 13,
    replaced_after: 2,
    is_in_scenario: false,
};

/// The recording of a demo. It is deleted when this is dropped.
pub struct DemoRecording(TempDir);

impl DemoRecording {
    pub fn new() -> io::Result<Self> {
        TempDir::with_prefix("dropscale-demo-").map(Self)
    }

    pub fn recorder(&self, run: &str) -> Arc<Recorder> {
        Arc::new(Recorder::new(self.0.path(), "demo", run, LIMITS))
    }
}

impl Prologue {
    /// Returns the world as the prologue has left it, with the system's clock.
    pub async fn simulate(
        &self,
        scenario: &Scenario,
        seed: u64,
        mut cluster: ClusterSetup,
        recorder: Arc<Recorder>,
        signals: &mut Signals,
    ) -> Result<SharedWorld, Failure> {
        let end = SystemClock.now();
        let start = self.start_before(end, scenario);
        let clock = Arc::new(TokioClock::starting_at(start));
        let scenario_start = if self.is_in_scenario { start } else { end };
        let world = SharedWorld::before_start(scenario, seed, clock, scenario_start)?;
        Arc::make_mut(&mut cluster.policy).replace_unhealthy_after =
            Some(self.tick * self.replaced_after);

        tokio::select! {
            () = self.serve(&world, cluster, Arc::clone(&recorder), end) => {}
            () = signals.receive() => {}
        }
        // After a signal the recording's folder is deleted, and a later write would create it
        // again.
        recorder.flush(FLUSH_TIMEOUT);
        if signals.was_received {
            return Err(Failure::new(Exit::Failed, "stopped"));
        }
        Ok(world.with_clock(Arc::new(SystemClock)))
    }

    /// The prologue starts with a metrics sample, so that it takes the same course at any time of
    /// day.
    fn start_before(&self, end: Timestamp, scenario: &Scenario) -> Timestamp {
        let step_s = scenario.metrics.step.as_secs().cast_signed().max(1);
        let start_s = (end - self.tick * self.length).as_second();
        Timestamp::from_second(start_s / step_s * step_s).unwrap_or(end)
    }

    /// Runs the service until `end`, and lets one clone fail meanwhile.
    async fn serve(
        &self,
        world: &SharedWorld,
        cluster: ClusterSetup,
        recorder: Arc<Recorder>,
        end: Timestamp,
    ) {
        let hooks = Arc::new(DemoHooks { world: world.clone(), recorder: Arc::clone(&recorder) });
        let cloud = SimulatedCloud::new(world.clone(), Arc::clone(world.clock()));
        let settings = recording_settings(&cluster);
        let setup = Setup { range: Duration::ZERO, ..Setup::new(vec![cluster], random_nonces()) };
        let handle = worker::start(Arc::new(cloud), hooks, settings.clone(), setup);
        tokio::spawn(record_state(Arc::clone(&recorder), handle.state.clone()));
        record_live(
            Arc::clone(&recorder),
            handle.state.clone(),
            Arc::new(world.clone()),
            Arc::clone(world.clock()),
            settings,
        );

        // The clone is chosen at `runaway_at`, and gets worse at the two later ticks.
        let mut failing_clone = 0;
        let mut tick = 0;
        while world.clock().now() + self.tick <= end {
            sleep(self.tick).await;
            tick += 1;
            world.with(|world| {
                if tick == self.runaway_at {
                    failing_clone = oldest_clone(world);
                    world.toggle_runaway(failing_clone);
                } else if tick == self.errors_at {
                    world.set_errors(failing_clone, true);
                } else if tick == self.unhealthy_at {
                    world.set_unhealthy(failing_clone, true);
                }
            });
            // The disk works in real time.
            recorder.flush(FLUSH_TIMEOUT);
        }
        handle.stop(Duration::ZERO).await;
    }
}

/// Makes the demo's policy fit DigitalOcean's speed, and lets it replace clones.
pub fn adjust_to_night(policy: &mut Policy) {
    policy.scaling_interval = MINUTE * 2;
    policy.stabilization_down = MINUTE * 5;
    policy.replace_unhealthy_after = Some(NIGHT.tick * NIGHT.replaced_after);
}

/// Scaling down removes the newest clone, which would end the failure before it starts.
fn oldest_clone(world: &World) -> u64 {
    let clones = world.droplets().filter(|droplet| droplet.name != world.scenario().cluster.base);
    let is_member =
        |id: &u64| world.balancers().iter().any(|balancer| balancer.members.contains_key(id));
    clones.map(|clone| clone.id).filter(is_member).min().unwrap_or_default()
}

/// Returns the settings of a configuration with `record = true`.
pub fn recording_settings(cluster: &ClusterSetup) -> SharedSettings {
    let settings = ClusterSettings { records: true, ..ClusterSettings::default() };
    SharedSettings::new([(cluster.spec.name.clone(), settings)])
}

/// Reads final logs from the simulated droplets.
#[derive(Debug)]
pub struct DemoHooks {
    pub world: SharedWorld,
    pub recorder: Arc<Recorder>,
}

impl Hooks for DemoHooks {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        Processes.run(call)
    }

    fn keep_final_logs(&self, spec: &ClusterSpec, clone: FailedClone) -> BoxFuture<'static, ()> {
        let log = self.world.with(|world| world.last_log_lines(&clone.droplet));
        let lines = FetchedFinalLogs { log, cloud_init: Vec::new(), problem: None };
        self.recorder.keep_final_logs(&spec.name, &clone, &FinalLogs::new(&clone, lines), None);
        async {}.boxed()
    }
}
