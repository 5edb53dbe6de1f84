//! Plays a day: the person starts a rolling command, and after each disturbance does exactly what
//! dropscale says to go on.

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::app::unfinished;
use dropscale::cloud::Clock;
use dropscale::cluster::{DropletId, Lock, Nonce};
use dropscale::io::ssh::RemoteCommand;
use dropscale::scaling::Change;
use dropscale::simulator::{ApiError, ApiFault, Call, Scenario, SimulatedCloud};
use dropscale::tui::task::Task;
use dropscale::tui::{Options, fixtures};
use dropscale::worker::series::{ExtraClones, RollingSeries, RollingWork, SeriesDroplet};
use dropscale::worker::{AppState, ClusterSetup, Command, Controller, Driver, Handle, Setup};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::day::{Day, Disturbance};
use super::droplets::{Shell, Truth};
use crate::random::monitor::Monitor;
use crate::support::driving::{self, Drive};
use crate::support::simulated_account::Simulation;
use crate::tui::screen::Screen;

const EPOCH_S: i64 = 1_780_000_080;
const TICK: Duration = Duration::from_secs(2);
const GLANCE: Duration = Duration::from_secs(2);
const OUTAGE: Duration = Duration::from_mins(4);
/// The time that the person takes before going on. Any lock of a dead process expires within it.
const BREAK: Duration = Duration::from_mins(7);
const LONGEST_ATTEMPT: Duration = Duration::from_hours(2);
/// How long the interface waits for its control loop when it exits.
const EXIT_TIME: Duration = Duration::from_millis(1500);
const MAX_ATTEMPTS: usize = 6;

/// What an attempt leaves the person with.
enum WayOn {
    /// The `:run` line, which uses the marks if there are any.
    Palette,
    /// A line for a shell, with these droplets.
    Line(Vec<u64>),
    NothingLeft,
    /// The process could say nothing.
    Lost,
}

struct Interface {
    caller: u32,
    control_loop: Handle,
    screen: Screen,
    now: std::time::Instant,
}

impl Interface {
    fn state(&self) -> Arc<AppState> {
        Arc::clone(&self.control_loop.state.borrow())
    }

    async fn glance(&mut self) {
        sleep(GLANCE).await;
        self.now += Duration::from_mins(1);
        self.screen.app.stop_time_at(self.now);
        self.screen.app.show_state(self.state());
        self.screen.draw();
    }

    /// Types keys, in which a line break is Enter. Returns true if that has started a series.
    async fn keys(&mut self, keys: &str) -> bool {
        self.glance().await;
        let mut has_started = false;
        for key in keys.chars() {
            let code = if key == '\n' { KeyCode::Enter } else { KeyCode::Char(key) };
            for task in self.screen.press(code) {
                if let Task::Send(command) = task {
                    has_started |= matches!(command, Command::Series { .. });
                    self.control_loop.commands.send(command).await.unwrap();
                }
            }
        }
        has_started
    }

    async fn wait_for_end(&self) {
        loop {
            sleep(TICK).await;
            if self.state().clusters[0].series.as_ref().is_some_and(|it| it.end.is_some()) {
                return;
            }
        }
    }
}

struct Site<'a> {
    day: &'a Day,
    simulation: Simulation,
    setup: ClusterSetup,
    truth: Arc<Mutex<Truth>>,
    last_caller: u32,
    interface: Option<Interface>,
}

/// Returns the breaches of laws and promises.
pub async fn play(day: &Day) -> Vec<String> {
    let mut site = Site::new(day);
    let world = site.simulation.world.clone();
    sleep(Duration::from_mins(10)).await;
    let monitor = world.with(|world| Monitor::install(world, &site.setup));
    let mut confirmed: Vec<u64> = world.with(|world| world.droplets().map(|it| it.id).collect());
    confirmed.reverse();

    let truth = Arc::clone(&site.truth);
    let watch = async {
        loop {
            world.with(|world| truth.lock().unwrap().watch(world, day));
            sleep(TICK).await;
        }
    };
    let is_complete = tokio::select! {
        biased;
        () = watch => unreachable!(),
        is_complete = Box::pin(site.patch(&confirmed)) => is_complete,
    };

    world.with(|world| {
        let mut truth = truth.lock().unwrap();
        truth.check_runs(world, &confirmed, is_complete);
        let violations = monitor.lock().unwrap().finish(world);
        truth.faults.iter().cloned().chain(violations.iter().map(ToString::to_string)).collect()
    })
}

fn configure(day: &Day, min: usize) -> ClusterSetup {
    let text = format!(
        "[clusters.web]\ntag = 'web'\nbase_droplet = 'web-base'\nsnapshot = 'web-snapshot'\n\
         clone_prefix = 'web'\nload_balancer = 'web-lb'\nmin = {min}\nmax = 10\n\
         scale_up.cpu = 95\nscale_down.cpu = 1\ntiming.poll = '30s'"
    );
    let config = dropscale::config::parse_str(&text, "patch day").unwrap();
    let cluster = config.cluster();
    let (spec, policy) = (cluster.spec.clone(), cluster.policy.clone());
    ClusterSetup { spec, policy, auto: day.is_autoscaling }
}

impl<'a> Site<'a> {
    fn new(day: &'a Day) -> Self {
        let scenario = Scenario::parse(&day.scenario(), "patch day").unwrap();
        let simulation = Simulation::start(&scenario, day.seed, EPOCH_S);
        if day.selects_by_tag {
            simulation.world.with(|world| {
                world.create_tag("serving").unwrap();
                for id in world.droplets().map(|droplet| droplet.id).collect::<Vec<_>>() {
                    world.tag_droplet("serving", id).unwrap();
                }
            });
        }
        let truth = Arc::new(Mutex::new(Truth::default()));

        let shared = Arc::clone(&truth);
        let fault = move |call: &Call| {
            let truth = shared.lock().unwrap();
            if truth.dead.contains(&call.caller) {
                ApiFault::CallerKilled { done: false }
            } else if truth.outage_until.is_some_and(|until| Instant::now() < until) {
                ApiFault::Error(ApiError::new(500, "outage"))
            } else {
                ApiFault::None
            }
        };
        simulation.world.with(|world| world.inject(fault));
        let setup = configure(day, day.min);
        Self { day, simulation, setup, truth, last_caller: 0, interface: None }
    }

    fn truth(&self) -> MutexGuard<'_, Truth> {
        self.truth.lock().unwrap()
    }

    /// Returns true if the person was told how to go on each time.
    async fn patch(&mut self, confirmed: &[u64]) -> bool {
        let mut way_on = WayOn::Line(confirmed.to_vec());
        if !self.day.starts_in_shell {
            self.open_interface().await;
            way_on = WayOn::Palette;
        }
        if self.day.is_locked {
            self.lock_as_colleague(*confirmed.last().unwrap());
        }

        for number in 0..MAX_ATTEMPTS {
            way_on = match way_on {
                WayOn::Palette => Box::pin(self.run_in_interface(number)).await,
                WayOn::Line(droplets) => Box::pin(self.run_in_shell(&droplets, number)).await,
                WayOn::NothingLeft | WayOn::Lost => break,
            };
            sleep(BREAK).await;
            self.truth().stopped_at = None;
        }

        // This is what `doctor --fix` does.
        Box::pin(self.start_command().request(Change::Recover)).await;
        !matches!(way_on, WayOn::Lost)
    }

    fn lock_as_colleague(&self, base: u64) {
        let lock = Lock::new(self.simulation.clock.now(), Nonce::new(9999)).with_host("bastion");
        let tag = lock.tag("web");
        let world = &self.simulation.world;
        world.with(|world| world.create_tag(&tag).and(world.tag_droplet(&tag, base))).unwrap();
    }

    fn start_process(&mut self) -> (Arc<SimulatedCloud>, Arc<Shell>) {
        self.last_caller += 1;
        let caller = self.last_caller;
        let shell = Shell { truth: Arc::clone(&self.truth), day: self.day.clone(), caller };
        (Arc::new(self.simulation.cloud().with_caller(caller)), Arc::new(shell))
    }

    fn start_command(&mut self) -> Controller {
        let (cloud, shell) = self.start_process();
        let ClusterSetup { spec, policy, .. } = self.setup.clone();
        let mut controller =
            driving::controller(cloud, spec, policy, self.simulation.nonces.clone());
        controller.shell = shell;
        controller
    }

    async fn open_interface(&mut self) {
        let (cloud, shell) = self.start_process();
        let setup = Setup::new(vec![self.setup.clone()], self.simulation.nonces.clone());
        let setup = Setup { shell, focus: None, range: Duration::ZERO, ..setup };
        let control_loop = driving::start(cloud, setup);
        sleep(Duration::from_secs(20)).await;

        let clock = self.simulation.world.clock().clone();
        let state = AppState::clone(&control_loop.state.borrow());
        let screen =
            Screen::of_published(state, Options { clock, ..fixtures::options() }, (160, 30));
        let now = std::time::Instant::now();
        self.interface = Some(Interface { caller: self.last_caller, control_loop, screen, now });
    }

    /// Waits for the incident of an attempt. Never returns if there is none, or its stage does not come.
    async fn wait_for_incident(&self, attempt: usize) -> Disturbance {
        let earlier_runs = self.truth().count_runs();
        let stage = || self.simulation.world.with(|it| self.truth().stage(it, earlier_runs));
        loop {
            if let Some(incident) = self.day.incidents.get(attempt)
                && stage() == incident.stage
            {
                sleep(incident.delay).await;
                return incident.disturbance;
            }
            sleep(TICK).await;
        }
    }

    fn give_up(&self, fault: String) -> WayOn {
        self.truth().faults.push(fault);
        WayOn::Lost
    }

    async fn run_in_interface(&mut self, attempt: usize) -> WayOn {
        let mut interface = self.interface.take().unwrap();
        interface.keys(&format!(":run --rolling --batch {} update\n", self.day.batch)).await;
        if !interface.keys("y").await {
            return self.give_up(format!("law 4: no way on\n{}", interface.screen.text()));
        }

        let disturbance = tokio::select! {
            biased;
            () = interface.wait_for_end() => None,
            disturbance = self.wait_for_incident(attempt) => Some(disturbance),
        };
        let commands = &interface.control_loop.commands;
        match disturbance {
            None => {}
            Some(Disturbance::Stop) => {
                self.truth().stopped_at = Some(Instant::now());
                commands.send(Command::StopSeries { cluster: 0 }).await.unwrap();
            }
            Some(Disturbance::Outage) => self.truth().outage_until = Some(Instant::now() + OUTAGE),
            Some(Disturbance::Reload) => {
                self.setup = configure(self.day, self.day.droplets);
                self.truth().raised_min = Some((self.day.droplets, Instant::now()));
                let setup = self.setup.clone();
                commands
                    .send(Command::Configure { cluster: 0, setup, waiting: [].into() })
                    .await
                    .unwrap();
            }
            Some(exit @ (Disturbance::Quit | Disturbance::HangUp | Disturbance::Kill)) => {
                return Box::pin(self.exit(interface, exit)).await;
            }
        }

        if timeout(LONGEST_ATTEMPT, interface.wait_for_end()).await.is_err() {
            return self.give_up("law 4: the series does not end".to_owned());
        }
        interface.glance().await;
        let has_rest = interface.screen.text().contains("repeat the :run line");
        self.interface = Some(interface);
        if has_rest { WayOn::Palette } else { WayOn::NothingLeft }
    }

    async fn exit(&self, interface: Interface, how: Disturbance) -> WayOn {
        let before = interface.state();
        self.truth().stopped_at = Some(Instant::now());
        if how != Disturbance::Kill {
            interface.control_loop.stop(EXIT_TIME).await;
        }
        self.truth().dead.insert(interface.caller);
        // A series that has just ended by itself says the rest on the screen, which is gone now.
        let has_ended = before.clusters[0].series.as_ref().is_none_or(|it| it.end.is_some());
        if how != Disturbance::Quit || has_ended {
            return WayOn::Lost;
        }

        for line in unfinished(&before, &interface.state()) {
            if let Some((_, rest)) = line.plain().split_once(" --on ") {
                let names = rest.split(' ').next().unwrap().split(',');
                return WayOn::Line(names.map(|name| self.find_droplet(name)).collect());
            }
        }
        WayOn::NothingLeft
    }

    fn find_droplet(&self, argument: &str) -> u64 {
        self.simulation.world.with(|world| {
            let mut droplets = world.droplets();
            droplets.find(|it| it.name == argument || it.id.to_string() == argument).unwrap().id
        })
    }

    /// Returns the series of a line, with the clones that a terminal would offer.
    fn line_up(&self, droplets: &[u64]) -> RollingSeries {
        let limit = Duration::from_mins(5);
        let command = RemoteCommand { line: "update".to_owned(), input: Arc::default(), limit };
        let batch_size = self.day.batch.try_into().unwrap();
        let mut series = RollingSeries::new(RollingWork::Command { command, batch_size });
        let droplet = |id: &u64| SeriesDroplet { id: DropletId(*id), name: id.to_string() };
        series.waiting = droplets.iter().map(droplet).collect();

        let serving = self.simulation.world.with(|it| it.balancers().last().unwrap().members.len());
        let missing = (self.setup.policy.min + self.day.batch).saturating_sub(serving);
        series.extra_clones = (missing > 0).then_some(ExtraClones::Lasting(missing));
        series
    }

    async fn run_in_shell(&mut self, droplets: &[u64], attempt: usize) -> WayOn {
        let mut series = self.line_up(droplets);
        let mut controller = self.start_command();
        let stop = CancellationToken::new();
        {
            let mut driver = Driver::new(&mut controller, &|_| {}, Arc::new(|_| {}), stop.clone());
            let work = Box::pin(driver.run_series(&mut series, &|_| {}));
            let mut work = pin!(timeout(LONGEST_ATTEMPT, work));
            let end = tokio::select! {
                biased;
                end = &mut work => end,
                disturbance = self.wait_for_incident(attempt) => {
                    if !self.disturb_command(disturbance, &stop) {
                        return WayOn::Lost;
                    }
                    work.await
                }
            };
            if end.is_err() {
                return self.give_up("law 4: the series does not end".to_owned());
            }
        }
        let rest: Vec<u64> = series.waiting.iter().map(|droplet| droplet.id.0).collect();
        if rest.is_empty() { WayOn::NothingLeft } else { WayOn::Line(rest) }
    }

    /// Returns false if the command does not survive the disturbance.
    fn disturb_command(&self, disturbance: Disturbance, stop: &CancellationToken) -> bool {
        match disturbance {
            Disturbance::Stop | Disturbance::Quit | Disturbance::HangUp => {
                self.truth().stopped_at = Some(Instant::now());
                stop.cancel();
            }
            Disturbance::Outage => self.truth().outage_until = Some(Instant::now() + OUTAGE),
            Disturbance::Reload => {}
            Disturbance::Kill => return false,
        }
        true
    }
}
