//! What has happened before a demo opens. The service scales and records it in virtual time, while
//! a clone fails.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use jiff::Timestamp;
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};
use tokio::time::sleep;

use super::HOST;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::random_nonces;
use crate::config::ReloadedSettings;
use crate::control::recording::{FinalLogs, Recorder, RecordingLimits, record_live, record_state};
use crate::control::worker::{self, ClusterSetup, Setup};
use crate::io::cloud::{Clock, SystemClock};
use crate::io::hook::{FailedClone, HookCall, HookError, Hooks, Processes};
use crate::io::logs::FetchedFinalLogs;
use crate::model::cluster::ClusterSpec;
use crate::model::policy::Policy;
use crate::simulator::{Scenario, SharedWorld, SimulatedCloud, TokioClock, World};

const MINUTE: Duration = Duration::from_secs(60);
const LIMITS: RecordingLimits = RecordingLimits { hours: 24, bytes: 20_000_000, reserve_bytes: 0 };

/// The timeline of a clone's failure before the demo opens, in ticks.
pub struct Prologue {
    tick: Duration,
    length: u32,
    /// The tick at which a program runs away on a clone. Errors and a failed health check follow.
    runaway_at: u32,
    errors_at: u32,
    unhealthy_at: u32,
    /// How long the failed clone is kept.
    replaced_after: u32,
    /// Whether the prologue is part of the scenario, or comes before the scenario's start.
    is_in_scenario: bool,
}

pub const NIGHT: Prologue = Prologue {
    tick: MINUTE,
    // The last clone of the rush has left by then.
    length: 59,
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

    pub fn recorder(&self, run: &str) -> Recorder {
        Recorder::new(self.0.path(), "demo", run, LIMITS)
    }
}

impl Prologue {
    pub fn prepare(
        self,
        scenario: &Scenario,
        seed: u64,
        cluster: ClusterSetup,
    ) -> Result<PendingPast, Failure> {
        let virtual_time = Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .map_err(|error| cannot_simulate(&error))?;
        let end = SystemClock.now();
        let world = virtual_time.block_on(async { self.create_world(scenario, seed, end) })?;
        let start = self.start_before(end, scenario);
        let clock = Arc::new(ClockAfterPrologue { start, is_running: AtomicBool::new(false) });
        Ok(PendingPast { prologue: self, virtual_time, world, cluster, end, clock })
    }

    /// Returns the world at the start of the prologue, in virtual time.
    pub(super) fn create_world(
        &self,
        scenario: &Scenario,
        seed: u64,
        end: Timestamp,
    ) -> Result<SharedWorld, Failure> {
        let start = self.start_before(end, scenario);
        let clock = Arc::new(TokioClock::starting_at(start));
        // The scenario starts with a sample, too. Otherwise a sample could show half of a jump of the
        // traffic, and the cluster would follow it in two steps.
        let scenario_start =
            if self.is_in_scenario { start } else { start + self.tick * self.length };
        Ok(SharedWorld::before_start(scenario, seed, clock, scenario_start)?)
    }

    /// Returns the prologue's start, aligned with a metrics sample so that it takes the same course
    /// at any time of day.
    fn start_before(&self, end: Timestamp, scenario: &Scenario) -> Timestamp {
        let step_s = scenario.metrics.step.as_secs().cast_signed().max(1);
        let start_s = (end - self.tick * self.length).as_second();
        Timestamp::from_second(start_s / step_s * step_s).unwrap_or(end)
    }

    /// Runs the service until `end`, and lets one clone fail meanwhile.
    pub(super) async fn serve(
        &self,
        world: &SharedWorld,
        mut cluster: ClusterSetup,
        recorder: Arc<Recorder>,
        end: Timestamp,
    ) {
        let policy = Arc::make_mut(&mut cluster.policy);
        policy.replace_unhealthy_after = Some(self.tick * self.replaced_after);
        policy.records = true;
        let hooks = Arc::new(DemoHooks { world: world.clone(), recorder: Arc::clone(&recorder) });
        let cloud = SimulatedCloud::new(world.clone(), Arc::clone(world.clock()));
        let setup = Setup {
            range: Duration::ZERO,
            host: HOST.into(),
            ..Setup::new(vec![cluster], random_nonces())
        };
        let handle = worker::start(Arc::new(cloud), hooks, setup);
        tokio::spawn(record_state(Arc::clone(&recorder), handle.state.clone()));
        record_live(
            Arc::clone(&recorder),
            handle.state.clone(),
            Arc::new(world.clone()),
            Arc::clone(world.clock()),
            ReloadedSettings::default(),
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
        }
        handle.stop(Duration::ZERO).await;
    }
}

/// A prologue that has yet to run. That takes seconds in a debug build, so the interface opens first.
pub struct PendingPast {
    prologue: Prologue,
    virtual_time: Runtime,
    world: SharedWorld,
    cluster: ClusterSetup,
    end: Timestamp,
    clock: Arc<ClockAfterPrologue>,
}

impl PendingPast {
    /// Returns the world for the demo itself.
    pub fn world(&self) -> SharedWorld {
        self.world.clone().with_clock(self.clock.clone())
    }

    pub fn skip(self) {
        self.clock.release();
    }

    /// Runs the prologue on a thread of its own, until it ends or `stop` resolves.
    pub fn simulate(
        self,
        recording: &DemoRecording,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<JoinHandle<()>, Failure> {
        let Self { prologue, virtual_time, world, cluster, end, clock } = self;
        let recorder = Arc::new(recording.recorder("service").lossless());
        let run = move || {
            virtual_time.block_on(async {
                tokio::select! {
                    () = prologue.serve(&world, cluster, Arc::clone(&recorder), end) => {}
                    () = stop => {}
                }
            });
            // If the demo has ended, its folder is deleted, and a later write would create it again.
            recorder.finish();
            clock.release();
        };
        thread::Builder::new()
            .name("prologue".to_owned())
            .spawn(run)
            .map_err(|error| cannot_simulate(&error))
    }
}

/// The system's clock. It stays in the past during the prologue, so that reading the world does not
/// advance it to the present.
struct ClockAfterPrologue {
    start: Timestamp,
    is_running: AtomicBool,
}

impl ClockAfterPrologue {
    fn release(&self) {
        self.is_running.store(true, Ordering::SeqCst);
    }
}

impl Clock for ClockAfterPrologue {
    fn now(&self) -> Timestamp {
        if self.is_running.load(Ordering::SeqCst) { SystemClock.now() } else { self.start }
    }
}

pub fn cannot_simulate(error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot simulate the past: {error}"))
}

/// Makes the demo's policy fit DigitalOcean's speed, and lets it replace clones.
pub fn adjust_to_night(policy: &mut Policy) {
    policy.scaling_interval = MINUTE * 2;
    policy.stabilization_down = MINUTE * 5;
    policy.replace_unhealthy_after = Some(NIGHT.tick * NIGHT.replaced_after);
}

/// Chooses the clone that fails. Scaling down would remove the newest before its failure starts.
fn oldest_clone(world: &World) -> u64 {
    let clones = world.droplets().filter(|droplet| droplet.name != world.scenario().cluster.base);
    let is_member =
        |id: &u64| world.balancers().iter().any(|balancer| balancer.members.contains_key(id));
    clones.map(|clone| clone.id).filter(is_member).min().unwrap_or_default()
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

#[cfg(test)]
mod tests {
    use crossterm::event::{Event, KeyCode};
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::*;
    use crate::app::commands::start::demo::{DEFAULT_SCENARIO, FAST_RANGE, cluster};
    use crate::control::recording::{Playback, RecordedPeriod, find_incidents, read_live};
    use crate::control::worker::ClusterState;
    use crate::tui::{App, Options, RecordedPast, fixtures};

    fn read_past(recorder: &Recorder, cluster: &ClusterState, now: Timestamp) -> RecordedPast {
        let folder = recorder.state_folder();
        let account = cluster.observation().unwrap().account_id.as_deref();
        let key = recorder.key(&cluster.spec.name, account);
        let mut recording = RecordedPeriod::default();
        recording.read(folder, key, [0, i64::MAX]).unwrap();

        let replay = Playback::new(&recording, &cluster.history, "interface");
        RecordedPast {
            incidents: Arc::new(find_incidents(&recording, &replay, &cluster.policy, now)),
            replay: Arc::new(replay),
            live: Arc::new(read_live(&[folder.to_owned()], key, [0, i64::MAX])),
            ..RecordedPast::default()
        }
    }

    /// Returns the page of events of the default demo, if it opens at this time.
    async fn draw_events(opens_at: Timestamp) -> String {
        let scenario = Scenario::named(DEFAULT_SCENARIO).unwrap();
        let cluster = cluster(&scenario, super::super::CONFIG).unwrap();
        let recording = DemoRecording::new().unwrap();
        let recorder = Arc::new(recording.recorder("service").lossless());
        let world = SHOP.create_world(&scenario, 1, opens_at).unwrap();
        SHOP.serve(&world, cluster.clone(), Arc::clone(&recorder), opens_at).await;
        recorder.finish();

        let clock = Arc::clone(world.clock());
        let cloud = Arc::new(SimulatedCloud::new(world, Arc::clone(&clock)));
        let setup = Setup {
            read_only: true,
            host: HOST.into(),
            range: FAST_RANGE,
            focus: Some(0),
            ..Setup::new(vec![cluster], random_nonces())
        };
        let interface = worker::start(cloud, Arc::new(Processes), setup);
        sleep(Duration::from_secs(2)).await;
        let state = Arc::clone(&interface.state.borrow());

        let past = read_past(&recorder, &state.clusters[0], clock.now());
        let mut app = App::open(
            state,
            Options { clock, range: FAST_RANGE, ..fixtures::options() },
            crate::app::commands::parse_palette,
        );
        app.set_past(past);
        app.handle_input(&Event::Key(KeyCode::Char('e').into()));
        let Ok(mut terminal) = Terminal::new(TestBackend::new(120, 36));
        let Ok(_) = terminal.draw(|frame| app.draw(frame));
        terminal.backend().to_string()
    }

    #[tokio::test(start_paused = true)]
    #[ignore = "slow: .ci/run runs it"]
    async fn the_default_demo_has_an_incident_with_lanes_and_log_lines() {
        // The demo can open in any second between two samples.
        for second in 0..3 {
            let screen = draw_events(fixtures::now() + Duration::from_secs(second)).await;
            for text in ["convert ran away with the CPU on web001", "│ web001    ░", "FINAL LOGS"]
            {
                assert!(screen.contains(text), "second {second} lacks {text:?}:\n{screen}");
            }
        }
    }
}
