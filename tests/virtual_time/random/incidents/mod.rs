//! Nights with different answers. The real worker scales and records each one in virtual time, and
//! Events is opened afterwards.

mod causes;
mod checker;
mod denials;
mod frames;
mod narrator;
mod random;
mod truth;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{ClusterSpec, Nonce};
use dropscale::config::{ClusterConfig, ReloadedSettings, parse_str};
use dropscale::control::recording::{
    Incident, Playback, RecordedPeriod, Recorder, find_incidents, read_live, record_live,
    record_state,
};
use dropscale::io::hook::Processes;
use dropscale::model::release::Deployment;
use dropscale::scaling::{Change, Operation};
use dropscale::simulator::{Scenario, SharedWorld, SimulatedCloud, World};
use dropscale::tui::fixtures::{self, Fixture};
use dropscale::tui::{Options, RecordedPast};
use dropscale::worker::{AppState, ClusterSetup, ClusterState, Command, Handle, Setup, start};
use tempfile::TempDir;

use super::advice::events::find_repetition;
use crate::support::recorded_cluster::{API, HOUR_S, RETENTION, RecordedCluster};
use crate::support::simulated_account::Simulation;
use crate::tui::screen::Screen;

const MINUTE: Duration = Duration::from_secs(60);

const SCENARIO: &str = r#"
description = "four droplets and steady traffic"
cluster = { clones = 3 }
metrics = { past = "2h" }
workload = { base = 170.0, noise = 0.02 }
versions = [{ name = "web-v3", flaw = "errors" }]
"#;

const CONFIG: &str = r#"
[clusters.web]
tag = "web"
base_droplet = "web-base"
snapshot = "web-snapshot"
clone_prefix = "web"
load_balancer = "web-lb"
min = 4
max = 6
target.cpu = 60
"#;

struct Night {
    world: SharedWorld,
    cluster: ClusterSetup,
    folder: TempDir,
    service: Option<(Handle, Arc<Recorder>)>,
}

impl Night {
    /// Returns after twenty calm minutes.
    async fn start(settings: &str) -> Self {
        let night = Self::new(SCENARIO, &format!("{CONFIG}{settings}"), 1);
        night.pass(20).await;
        night
    }

    fn new(scenario: &str, config: &str, seed: u64) -> Self {
        let scenario = Scenario::parse(scenario, "night").unwrap();
        let start_s = (fixtures::now() - MINUTE * 540).as_second();
        let world = Simulation::start(&scenario, seed, start_s).world;
        let config = parse_str(config, "night").unwrap();
        let spec = Arc::new(ClusterSpec {
            timing: config.cluster().spec.timing.clone(),
            ..scenario.cluster_spec()
        });
        let cluster =
            ClusterSetup { spec, policy: Arc::clone(&config.cluster().policy), auto: true };
        let mut night =
            Self { world, cluster, folder: tempfile::tempdir().unwrap(), service: None };
        night.start_service("first");
        night
    }

    fn start_worker(&self, read_only: bool, range: Duration) -> Handle {
        let cloud =
            Arc::new(SimulatedCloud::new(self.world.clone(), Arc::clone(self.world.clock())));
        let setup =
            Setup::new(vec![self.cluster.clone()], Arc::new(|| Nonce::new(fastrand::u64(..))));
        start(
            cloud,
            Arc::new(Processes),
            Setup { read_only, range, focus: read_only.then_some(0), ..setup },
        )
    }

    fn start_service(&mut self, run: &str) {
        let (handle, recorder) = (
            self.start_worker(false, Duration::ZERO),
            Arc::new(Recorder::new(self.folder.path(), API, run, RETENTION)),
        );
        tokio::spawn(record_state(Arc::clone(&recorder), handle.state.clone()));
        self.service = Some((handle, recorder));
    }

    async fn stop_service(&mut self) {
        let Some((handle, recorder)) = self.service.take() else { return };
        handle.stop(Duration::ZERO).await;
        recorder.flush(MINUTE);
    }

    fn record_programs(&self) {
        let (handle, recorder) = self.service.as_ref().unwrap();
        let mut cluster = ClusterConfig {
            spec: Arc::clone(&self.cluster.spec),
            policy: Arc::clone(&self.cluster.policy),
            auto: true,
            settings: Vec::new(),
        };
        Arc::make_mut(&mut cluster.policy).records = true;
        let reloaded = ReloadedSettings::default();
        reloaded.update(&[cluster]);
        let source = Arc::new(self.world.clone());
        let clock = Arc::clone(self.world.clock());
        record_live(Arc::clone(recorder), handle.state.clone(), source, clock, reloaded);
    }

    async fn pass(&self, minutes: u32) {
        for _ in 0..minutes {
            tokio::time::sleep(MINUTE).await;
            self.service.iter().for_each(|(_, recorder)| recorder.flush(MINUTE));
        }
    }

    /// Changes the droplets whose names start like this, and lets some minutes pass.
    async fn change(&self, name: &str, minutes: u32, change: impl Fn(&mut World, u64)) {
        self.world.with(|world| {
            let ids: Vec<u64> =
                world.droplets().filter(|it| it.name.starts_with(name)).map(|it| it.id).collect();
            for id in ids {
                change(world, id);
            }
        });
        self.pass(minutes).await;
    }

    /// Asks the service for a change, as a person would in the interface.
    async fn request(&self, change: Change) {
        let (handle, _) = self.service.as_ref().unwrap();
        handle
            .commands
            .send(Command::Run { cluster: 0, operation: Operation::requested(change) })
            .await
            .unwrap();
    }

    /// Returns the release of a snapshot, once the service has read the cluster.
    fn release(&self, name: &str) -> Option<Change> {
        let (handle, _) = self.service.as_ref()?;
        let state = Arc::clone(&handle.state.borrow());
        let seen = state.clusters[0].observation()?;
        let in_use = seen.version_in_use(&self.cluster.spec).unwrap();
        let id =
            self.world.with(|world| world.images().iter().find(|it| it.name == name).unwrap().id);
        let image =
            dropscale::cluster::Image { id, name: name.to_owned(), ..seen.snapshot.clone()? };
        Some(Change::Deploy(Deployment::start(&image, &in_use.size.clone(), false, in_use, seen)))
    }

    async fn morning(mut self) -> Morning {
        self.stop_service().await;
        let interface = self.start_worker(true, MINUTE * 60);
        tokio::time::sleep(MINUTE / 2).await;
        let state = AppState::clone(&interface.state.borrow());
        open(
            state,
            Options { clock: Arc::clone(self.world.clock()), ..fixtures::options() },
            self.folder.path(),
            "",
        )
    }

    /// Opens Events in the process that has scaled and recorded, which has its own events, too.
    fn present(&self) -> Morning {
        let (handle, _) = self.service.as_ref().unwrap();
        let state = AppState::clone(&handle.state.borrow());
        let options = Options { clock: Arc::clone(self.world.clock()), ..fixtures::options() };
        open(state, options, self.folder.path(), "first")
    }

    /// Compares the headlines, and returns the first screen of the morning.
    async fn check(self, name: &str) -> Screen {
        compare(name, self.morning().await)
    }
}

/// The Events tab after a night.
struct Morning {
    screen: Screen,
    incidents: Arc<Vec<Incident>>,
}

impl Morning {
    /// Returns a line for each incident, or else what the tab says instead.
    fn headlines(&mut self) -> String {
        if self.incidents.is_empty() {
            self.screen.resize(400, 24);
            return self.screen.text().lines().nth(3).unwrap().trim().to_owned();
        }
        self.incidents.iter().map(Incident::headline).collect::<Vec<_>>().join("\n")
    }
}

fn open(state: AppState, options: Options, folder: &Path, own_run: &str) -> Morning {
    let (cluster, mut recording) = (&state.clusters[0], RecordedPeriod::default());
    let key = dropscale::control::recording::RecordingKey::new(API, "web", None);
    recording.read(folder, key, [0, i64::MAX]).unwrap();
    let replay = Arc::new(Playback::new(&recording, &cluster.history, own_run));
    let incidents =
        Arc::new(find_incidents(&recording, &replay, &cluster.policy, options.clock.now()));
    let live = Arc::new(read_live(&[folder.to_owned()], key, [0, i64::MAX]));
    let mut screen = Screen::with(state, options, (120, 36));
    screen.app.set_past(RecordedPast {
        cluster: 0,
        replay,
        incidents: Arc::clone(&incidents),
        live,
        problem: None,
    });
    screen.keys("e");
    Morning { screen, incidents }
}

fn compare(name: &str, mut morning: Morning) -> Screen {
    let headlines = morning.headlines();
    let Morning { mut screen, incidents } = morning;
    for (width, height) in [(80, 24), (200, 60), (120, 36)] {
        screen.resize(width, height);
        println!("{name}\n{}", screen.text());
        assert_eq!(find_repetition(&screen.text()), None);
        incidents.last().inspect(|last| screen.expect(&format!(" {}", last.title)));
    }
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(format!("night_{name}"), headlines);
    });
    screen
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_runaway_program() {
    let night = Night::start("replace_unhealthy_after = '3m'").await;
    night.record_programs();
    night.pass(1).await;
    night.change("web002", 3, World::toggle_runaway).await;
    night.change("web002", 8, |world, id| world.set_errors(id, true)).await;
    night.change("web002", 14, |world, id| world.set_unhealthy(id, true)).await;
    let screen = night.check("runaway").await;
    screen.expect("only here");
    screen.expect_absent("Scale-up started");
    screen.expect_absent("Resolved");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_bad_release() {
    let night = Night::start("").await;
    night.request(night.release("web-v3").unwrap()).await;
    night.pass(30).await;
    night.check("release").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_database_outage_on_all_droplets() {
    let night = Night::start("").await;
    night.change("web", 12, |world, id| world.set_errors(id, true)).await;
    // The charts have to go back further than their hour.
    night.change("web", 70, |world, id| world.set_errors(id, false)).await;
    let screen = night.check("database").await;
    screen.expect("Mon 02:58 to 03:58");
    screen.expect("100");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_stalled_database() {
    let night = Night::start("").await;
    night.change("web-base", 12, |world, _| world.stall_database(true)).await;
    night.change("web-base", 8, |world, _| world.stall_database(false)).await;
    night.check("stall").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn every_tab_tells_why_a_stall_keeps_the_droplets() {
    let night = Night::new(SCENARIO, &CONFIG.replace("min = 4", "min = 1").replace("60", "50"), 1);
    night.change("web-base", 12, |world, _| world.stall_database(true)).await;

    let state = AppState::clone(&night.service.as_ref().unwrap().0.state.borrow());
    let options = Options { clock: Arc::clone(night.world.clock()), ..fixtures::options() };
    let mut screen = Screen::with(state, options, (120, 36));
    screen.expect("Keeping 5 droplets to see whether the newest one helps");
    for key in ["i", "w"] {
        screen.keys(key);
        screen.expect("seem to wait for something");
    }
    screen.expect("Autoscaling removes no droplet until that is over");
    screen.expect("kept during trouble");
    screen.expect("no removal while visitors suffer, until");
}

/// Returns the state of the service's cluster, and the overview that shows it.
fn overview(night: &Night) -> (ClusterState, String) {
    let state = AppState::clone(&night.service.as_ref().unwrap().0.state.borrow());
    let options = Options { clock: Arc::clone(night.world.clock()), ..fixtures::options() };
    (state.clusters[0].clone(), Screen::with(state, options, (120, 36)).text())
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_slightly_busier_droplet_is_not_the_reason_for_keeping_the_others() {
    let job = "base = 150.0, troubles = [{ kind = 'job', cpu = 0.06, droplet = 'web-base' }]";
    let scenario = SCENARIO.replace("clones = 3", "clones = 2").replace("base = 170.0", job);
    let night = Night::new(&scenario, &CONFIG.replace("min = 4", "min = 1"), 1);
    night.pass(20).await;
    night.world.with(|world| world.set_load_factor(0.55));

    let mut headlines = Vec::new();
    for _ in 0..12 {
        night.pass(1).await;
        headlines.push(overview(&night).1.lines().nth(2).unwrap().trim().to_owned());
    }
    let keeping = headlines.iter().find(|row| row.starts_with("Keeping 3 droplets  CPU "));
    let reason = "but the recent load was too high for 2 droplets";
    assert!(keeping.is_some_and(|row| row.ends_with(reason)), "{headlines:#?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_deleted_droplet_gets_no_later_news() {
    let job = "base = 170.0, troubles = [{ kind = 'job', cpu = 0.55, droplet = 'web002' }]";
    let night = Night::new(&SCENARIO.replace("base = 170.0", job), CONFIG, 1);
    night.pass(25).await;
    night.change("web002", 25, World::delete_by_hand).await;

    let (cluster, _) = overview(&night);
    let texts: Vec<String> = cluster.events.iter().map(|event| event.text().plain()).collect();
    assert!(texts.iter().any(|text| text.contains("web002 may have other work")), "{texts:#?}");
    assert!(!texts.iter().any(|text| text.contains("no longer stands out")), "{texts:#?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_headline_and_the_event_of_a_scale_up_count_serving_droplets() {
    let night = Night::start("").await;
    night.change("web002", 0, |world, id| assert!(world.power_off(id))).await;
    let mut state = night.service.as_ref().unwrap().0.state.clone();
    let is_adding = |state: &Arc<AppState>| {
        state.clusters[0].running().is_some_and(|operation| operation.droplets().next().is_some())
    };
    tokio::time::timeout(MINUTE * 15, state.wait_for(is_adding)).await.unwrap().unwrap();

    let (cluster, text) = overview(&night);
    assert!(text.contains("web002 is off") && text.contains("Droplets 3 → 4"), "{text}");
    let texts: Vec<String> = cluster.events.iter().map(|event| event.text().plain()).collect();
    let start = "Scale-up started: 3 → 4: web002 is off";
    assert!(texts.iter().any(|text| text.starts_with(start)), "{texts:#?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_wave_at_the_maximum() {
    let night = Night::start("").await;
    night.change("web-base", 24, |world, _| world.set_load_factor(4.0)).await;
    night.change("web-base", 12, |world, _| world.set_load_factor(1.0)).await;
    night.check("wave").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn two_unrelated_failures() {
    let night = Night::start("").await;
    night.change("web001", 6, |world, id| _ = world.power_off(id)).await;
    night.change("web001", 30, |world, id| _ = world.power_on(id).unwrap()).await;
    night.change("web003", 8, |world, id| world.set_unhealthy(id, true)).await;
    night.change("web003", 8, |world, id| world.set_unhealthy(id, false)).await;
    let mut screen = night.check("unrelated").await;
    screen.expect("2 incidents");
    screen.keys("G");
    screen.expect(" web001 went off");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_flapping_droplet() {
    let night = Night::start("").await;
    for _ in 0..4 {
        night.change("web002", 4, |world, id| world.set_unhealthy(id, true)).await;
        night.change("web002", 8, |world, id| world.set_unhealthy(id, false)).await;
    }
    night.check("flapping").await.expect("1 incident ");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_recorded_mean_leaves_out_a_droplet_that_is_out() {
    let night = Night::start("").await;
    let clone = night.world.with(|world| world.droplets().nth(1).unwrap().id);
    night.request(Change::Detach(dropscale::cluster::DropletId(clone))).await;
    night.change("web002", 30, World::delete_by_hand).await;

    let mut screen = night.morning().await.screen;
    let mut cpu_after = |keys: &str| -> u8 {
        screen.keys(keys);
        let text = screen.text();
        text.split_once("╭ CPU ").unwrap().1.split_once('%').unwrap().0.parse().unwrap()
    };
    let [now, earlier] = ["ic", "hhhhhhhhhh"].map(&mut cpu_after);
    assert!(now.abs_diff(earlier) <= 3, "{}", screen.text());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_gap() {
    let mut night = Night::start("").await;
    night.stop_service().await;
    night.pass(10).await;
    night.change("web002", 10, |world, id| world.set_errors(id, true)).await;
    night.change("web002", 20, |world, id| world.set_errors(id, false)).await;
    night.start_service("second");
    night.pass(6).await;
    night.check("gap").await.expect("dropscale was not recording at that time");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_quiet_week() {
    let (folder, week_s) = (tempfile::tempdir().unwrap(), 7 * 24 * HOUR_S - HOUR_S);
    RecordedCluster::new(
        3,
        fixtures::now().as_second() - week_s,
        folder.path(),
        "service",
        RETENTION,
    )
    .pass(week_s);
    compare("quiet", open(Fixture::new(3).build(), fixtures::options(), folder.path(), ""));
}
