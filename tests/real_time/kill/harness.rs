//! Runs the program against a simulated cloud on the loopback interface. The cloud's clock advances
//! only with each request and when a test says so: every run makes the same requests, and hours
//! pass in no time.

use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::cluster::Nonce;
use dropscale::io::hook::Processes;
use dropscale::simulator::{ApiFault, Call, LastingFault, SharedWorld, SimulatedCloud, World};
use dropscale::worker::{self, ClusterSetup, Handle};
use tempfile::TempDir;

use super::always::{self, Checks};
use super::settled::{leftover_tags, unsettled_droplets};
use super::setup::Setup;
use crate::launcher;
use crate::simulated_api::{Api, ManualClock};

const START: i64 = 1_780_000_000;
/// How long a request takes by the cloud's clock.
const REQUEST: Duration = Duration::from_secs(1);
/// Longer than any lock, cooldown or backoff lasts.
const EXPIRY: Duration = Duration::from_secs(700);
/// The number of runs of `auto` that may be needed to clean up.
const CLEANUP_RUNS: u32 = 6;

/// A request of one run, counted from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum At {
    /// A request that changes something.
    Change(usize),
    /// A request that does not.
    Read(usize),
}

/// What goes wrong at a request.
#[derive(Debug, Clone)]
pub enum Fault {
    /// The program is killed.
    Kill { is_carried_out: bool },
    /// It gets this answer.
    Answer(ApiFault),
    /// It and all later changes get this answer.
    AnswerAll(ApiFault),
}

/// The running program, and the fault that it is about to meet.
#[derive(Default)]
struct Interceptor {
    child: Option<Child>,
    /// Whether a control loop runs in this process, instead of the program.
    has_control_loop: bool,
    fault: Option<(At, Fault)>,
    changes: usize,
    reads: usize,
    /// The request at which the fault occurred.
    hit: Option<String>,
}

impl Interceptor {
    fn fate_of(&mut self, call: &Call) -> ApiFault {
        if self.child.is_none() && !self.has_control_loop {
            // The last request of a program that was killed.
            return ApiFault::None;
        }
        let at = if call.method == "GET" {
            self.reads += 1;
            At::Read(self.reads)
        } else {
            self.changes += 1;
            At::Change(self.changes)
        };
        let Some((_, fault)) = self.fault.take_if(|(planned, _)| *planned == at) else {
            return ApiFault::None;
        };
        self.hit.get_or_insert_with(|| format!("{} {}", call.method, call.path));
        match fault {
            Fault::Answer(fate) => fate,
            Fault::AnswerAll(fate) => {
                self.fault = Some((At::Change(self.changes + 1), Fault::AnswerAll(fate.clone())));
                fate
            }
            Fault::Kill { is_carried_out } => {
                self.child.as_mut().unwrap().kill().unwrap();
                if is_carried_out { ApiFault::ResponseLost } else { ApiFault::ConnectionLost }
            }
        }
    }
}

/// How a run of the program ended.
#[derive(Debug)]
pub struct Exit {
    /// Missing if it was killed.
    pub code: Option<i32>,
    pub output: String,
    /// The number of requests that change something.
    pub changes: usize,
    /// The number of all other requests.
    pub reads: usize,
}

impl Exit {
    /// Returns true if the program has sent fewer requests. Their number depends on the real clock, because
    /// a longer wait has more polls, and opens the lock.
    pub fn has_ended_before(&self, at: At) -> bool {
        match at {
            At::Read(number) => number > self.reads,
            At::Change(number) => number > self.changes,
        }
    }
}

/// A simulated cloud, and a folder to run the program in.
pub struct Harness<'a> {
    pub version: Version,
    setup: &'a Setup,
    api: Api,
    clock: Arc<ManualClock>,
    interceptor: Arc<Mutex<Interceptor>>,
    checks: Arc<Mutex<Checks>>,
    home: TempDir,
}

impl<'a> Harness<'a> {
    pub fn new(setup: &'a Setup) -> Self {
        let clock = ManualClock::starting_at(START);
        let world =
            SharedWorld::new(&setup.scenario(), 1, Arc::clone(&clock) as Arc<dyn Clock>).unwrap();
        world.with(|world| setup.prepare(world));
        clock.advance(EXPIRY);
        let interceptor = Arc::new(Mutex::new(Interceptor::default()));
        let (ticking, intercepting) = (Arc::clone(&clock), Arc::clone(&interceptor));
        let checks = world.with(|world| {
            world.inject(move |call| {
                ticking.advance(REQUEST);
                intercepting.lock().unwrap().fate_of(call)
            });
            always::watch(world, (setup.min, setup.max))
        });
        let home = tempfile::tempdir().unwrap();
        setup.write_config(&home.path().join("config.toml"));
        Self {
            version: Version::This,
            setup,
            api: Api::serve(world),
            clock,
            interceptor,
            checks,
            home,
        }
    }

    /// Runs the program until it ends or is killed.
    pub fn run(&self, command: &[&str]) -> Exit {
        let mut program = program(self.version, self.home.path(), &self.api.url);
        program.args(command).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let (mut stdout, mut stderr) = {
            // The first request waits for this lock, so that there is a process to kill.
            let mut interceptor = self.interceptor();
            (interceptor.changes, interceptor.reads) = (0, 0);
            let mut child = program.spawn().unwrap();
            let streams = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
            interceptor.child = Some(child);
            streams
        };
        let mut output = Vec::new();
        stdout.read_to_end(&mut output).unwrap();
        stderr.read_to_end(&mut output).unwrap();
        let child = self.interceptor().child.take();
        let code = child.unwrap().wait().unwrap().code();
        let interceptor = self.interceptor();
        let (changes, reads) = (interceptor.changes, interceptor.reads);
        Exit { code, output: String::from_utf8_lossy(&output).into_owned(), changes, reads }
    }

    /// Runs the command without any fault, and checks the result.
    pub fn run_undisturbed(&self) -> Exit {
        let exit = self.run(self.setup.command);
        assert_eq!((exit.code, self.check()), (Some(0), Ok(())), "{}: {exit:?}", self.setup.name);
        exit
    }

    /// Runs the program with a fault and returns the request that it occurred at, which the program may
    /// not have reached.
    pub fn run_with_fault(
        &self,
        command: &[&str],
        at: At,
        fault: Fault,
    ) -> Result<(String, Exit), String> {
        self.interceptor().fault = Some((at, fault));
        let exit = self.run(command);
        let mut interceptor = self.interceptor();
        interceptor.fault = None;
        match interceptor.hit.take() {
            Some(request) => Ok((request, exit)),
            None if exit.has_ended_before(at) => Ok(("no request".to_owned(), exit)),
            None => Err(format!("the fault did not occur: {exit:?}")),
        }
    }

    /// Starts the control loop of an interface in this process.
    pub fn start_control_loop(&self) -> Handle {
        let text = std::fs::read_to_string(self.home.path().join("config.toml")).unwrap();
        let config = dropscale::config::parse_str(&text, "config.toml").unwrap();
        let mut spec = Arc::clone(&config.cluster().spec);
        let timing = &mut Arc::make_mut(&mut spec).timing;
        // The requests of a refresh would advance the cloud's clock.
        timing.poll = EXPIRY;
        timing.drain = Duration::from_secs(30);
        let cluster =
            ClusterSetup { spec, policy: Arc::clone(&config.cluster().policy), auto: false };
        let setup = worker::Setup::new(vec![cluster], Arc::new(|| Nonce::new(1)));

        self.interceptor().has_control_loop = true;
        let clock = Arc::clone(&self.clock) as Arc<dyn Clock>;
        let cloud = Arc::new(SimulatedCloud::new(self.api.world.clone(), clock));
        let setup = worker::Setup { focus: None, ..setup };
        worker::start(cloud, Arc::new(Processes), setup)
    }

    /// Lets the control loop make this many more changes. For the cloud, it is dead afterwards.
    pub fn cut_off_after(&self, changes: usize) {
        let mut interceptor = self.interceptor();
        let first_lost = At::Change(interceptor.changes + changes + 1);
        interceptor.fault = Some((first_lost, Fault::AnswerAll(ApiFault::ConnectionLost)));
    }

    pub fn is_cut_off(&self) -> bool {
        self.interceptor().hit.is_some()
    }

    /// Call this when the control loop has ended.
    pub fn forget_control_loop(&self) {
        *self.interceptor() = Interceptor::default();
    }

    /// Lets all locks, cooldowns and backoffs expire.
    pub fn expire(&self) {
        self.clock.advance(EXPIRY);
    }

    /// Runs the command again at once and after all locks have expired. Then `auto` has to clean
    /// up.
    pub fn recover(&self) -> Result<(), String> {
        self.run(self.setup.command);
        self.expire();
        self.run(self.setup.command);
        for run in 0..CLEANUP_RUNS {
            if run > 0 {
                self.expire();
            }
            let exit = self.run(&["auto"]);
            if exit.code.is_none() {
                return Err(format!("auto: {exit:?}"));
            }
            if self.unsettled().is_empty() {
                if self.has_expected_clones() {
                    break;
                }
                // A person asks for it again.
                self.expire();
                self.run(self.setup.command);
            }
        }
        self.check()
    }

    /// Lets `auto` alone finish what is left, and checks the result.
    pub fn finish(&self) -> Result<(), String> {
        for _ in 0..CLEANUP_RUNS * 2 {
            self.expire();
            self.run(&["auto"]);
            if self.unsettled().is_empty() && self.has_expected_clones() {
                break;
            }
        }
        self.check()
    }

    /// Starts a fault that keeps a clone stuck.
    pub fn start_fault(&self, fault: LastingFault) {
        self.checks.lock().unwrap().has_stuck_clone = true;
        self.by_hand(|world| world.start_lasting_fault(fault));
    }

    /// Does something by hand, without the program.
    pub fn by_hand<T>(&self, action: impl FnOnce(&mut World) -> T) -> T {
        self.api.world.with(action)
    }

    /// What did not hold at some request.
    pub fn violations(&self) -> Vec<String> {
        self.checks.lock().unwrap().violations()
    }

    fn interceptor(&self) -> MutexGuard<'_, Interceptor> {
        self.interceptor.lock().unwrap()
    }

    fn unsettled(&self) -> Vec<String> {
        let clones = self.checks.lock().unwrap().clones();
        self.api
            .world
            .with(|world| [unsettled_droplets(world, &clones), leftover_tags(world)].concat())
    }

    /// The names of the clones.
    fn clones(&self) -> Vec<String> {
        let clones = self.checks.lock().unwrap().clones();
        let is_clone = |droplet: &&dropscale::simulator::Droplet| clones.contains(&droplet.id);
        let mut names: Vec<String> = self
            .api
            .world
            .with(|world| world.droplets().filter(is_clone).map(|d| d.name.clone()).collect());
        names.sort();
        names
    }

    fn has_expected_clones(&self) -> bool {
        let clones = self.clones();
        self.setup.expected.iter().any(|expected| *expected == clones)
    }

    /// Checks the result, and what was found at each request.
    fn check(&self) -> Result<(), String> {
        let mut problems = self.unsettled();
        if !self.has_expected_clones() {
            problems.push(format!("the clones are {:?}", self.clones()));
        }
        problems.extend(self.violations());
        if problems.is_empty() { Ok(()) } else { Err(problems.join("\n  ")) }
    }
}

/// Which binary runs.
#[derive(Debug, Clone, Copy)]
pub enum Version {
    This,
    /// The last release.
    Earlier,
}

/// The program with this API address, the configuration in this folder, and no other settings.
pub fn program(version: Version, home: &Path, url: &str) -> Command {
    let mut program = match version {
        Version::This => launcher::dropscale(home),
        Version::Earlier => launcher::last_release(home),
    };
    program
        .env("DIGITALOCEAN_ACCESS_TOKEN", "simulated")
        .env("DIGITALOCEAN_API_URL", url)
        .arg("--config")
        .arg(home.join("config.toml"));
    program
}
