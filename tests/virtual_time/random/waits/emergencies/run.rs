//! Plays a day on three machines with default timings, and notes every second what is true in the
//! simulator. Only whether a scale-up is due comes from the service's decision.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dropscale::cloud::{Clock, RebootMethod};
use dropscale::cluster::{DropletId, Lock, Metric, Nonce};
use dropscale::policy::{Refusal, ScalingAction};
use dropscale::scaling::{Change, Kind, Nonces, Operation, Resize, RollingTask, Selection};
use dropscale::simulator::{Call, Droplet, Flaw, World};
use dropscale::worker::{
    ClusterSetup, Command, ConfirmedReplacement, Controller, Handle, Replacement, Setup,
};
use futures::FutureExt;
use tokio::time::{sleep, timeout};

use super::day::{Day, Emergency, Work, Worker};
use super::law::{Facts, Obstacles};
use crate::deploy::driver::MINUTE;
use crate::random::monitor::{Monitor, Violation, has_operation, has_tag, is_leaving};
use crate::random::waits::laws::ms;
use crate::random::waits::run::{awaited_writes, give_serving_tag};
use crate::scaling::bench::Bench;
use crate::scaling::reboot::room::busy_cluster;
use crate::support::driving::{self, Drive};

const SECOND: Duration = Duration::from_secs(1);
const DROPLETS: u32 = 6;
const CALM_PERCENT: f64 = 40.0;
const NEW: &str = "new";

/// A lock opens two lags after the start of a wait, and others see that after a third.
const LAGS_TO_OPEN: u32 = 3;

/// A rush usually makes a scale-up due after this time.
const TIME_TO_SHOW: Duration = Duration::from_mins(4);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Machine {
    Server = 10,
    Laptop,
    Colleague,
}

impl Machine {
    fn host(self) -> Arc<str> {
        format!("{self:?}").to_lowercase().into()
    }

    fn has_made(self, call: &Call) -> bool {
        call.caller == self as u32
    }
}

/// One second in which the emergency has waited.
struct Wait {
    at_ms: i64,
    /// The tags of the locks that had not expired.
    locks: Vec<String>,
    is_service_releasing: bool,
}

struct Stage<'a> {
    day: &'a Day,
    bench: &'a Bench,
    nonces: Nonces,
    service: Option<Handle>,
    interface: Option<Handle>,
    /// The droplet that the routine work is about.
    subject: u64,
    killed_at_ms: Cell<Option<i64>>,
    waits: RefCell<Vec<Wait>>,
    story: RefCell<Vec<(i64, String)>>,
}

pub async fn play(day: &Day) -> (Facts, Vec<Violation>) {
    let bench = prepare(day).await;
    let monitor = bench.world.with(|world| Monitor::install(world, &setup(&bench, true)));
    let stage = Stage::new(day, &bench);
    sleep(MINUTE).await;

    let both = async { tokio::join!(Box::pin(stage.work()), Box::pin(stage.meet_emergency())).1 };
    let answer = timeout(MINUTE * 180, both).await;
    let answer = answer.unwrap_or_else(|_| panic!("a command has not ended: {day:?}"));
    // A service finishes whatever a kill or the interface has left.
    bench.world.with(|world| world.set_unhealthy(stage.subject, false));
    let _late_service =
        if day.has_service { None } else { Some(start(&bench, Machine::Server, &stage.nonces)) };
    sleep(MINUTE * 20).await;

    bench.world.with(|world| {
        let is_answered = match answer {
            Answer::Detach(id) => !is_listed(id, world),
            Answer::Addition => true,
            Answer::Nothing => false,
        };
        let waited =
            stage.waits.borrow().iter().map(|it| stage.find_obstacles(it, world.log())).collect();
        (Facts { waited, is_answered, story: stage.tell() }, monitor.lock().unwrap().finish(world))
    })
}

enum Answer {
    Detach(u64),
    Addition,
    Nothing,
}

/// Returns a cluster that neither grows nor shrinks, even without two of its droplets.
async fn prepare(day: &Day) -> Bench {
    let mut bench = busy_cluster(DROPLETS, CALM_PERCENT, &day.scenario()).await;
    let policy = bench.configure();
    policy.targets.clear();
    policy.scale_up = [(Metric::Cpu, 75.0)].into();
    policy.scale_down = [(Metric::Cpu, 15.0)].into();
    (policy.min, policy.max) = (2, 10);
    bench.world.with(|world| {
        world.add_built_image(NEW, Flaw::None);
        if day.selects_by_tag {
            give_serving_tag(world);
        }
    });
    sleep(MINUTE * 15).await;
    bench
}

fn setup(bench: &Bench, auto: bool) -> ClusterSetup {
    ClusterSetup { spec: bench.spec.clone(), policy: bench.policy.clone(), auto }
}

fn start(bench: &Bench, machine: Machine, nonces: &Nonces) -> Handle {
    let cluster = setup(bench, machine == Machine::Server);
    let setup = Setup { host: machine.host(), ..Setup::new(vec![cluster], nonces.clone()) };
    driving::start(bench.cloud(machine as u32), setup)
}

fn is_listed(id: u64, world: &World) -> bool {
    world.balancers().last().unwrap().members.contains_key(&id)
}

impl<'a> Stage<'a> {
    fn new(day: &'a Day, bench: &'a Bench) -> Self {
        let counter = AtomicU64::new(1);
        let nonces: Nonces =
            Arc::new(move || Nonce::new(counter.fetch_add(1, Ordering::Relaxed) << 20));
        let has_interface = day.emergency == Emergency::Key || day.worker == Worker::Interface;
        Self {
            day,
            bench,
            service: day.has_service.then(|| start(bench, Machine::Server, &nonces)),
            interface: has_interface.then(|| start(bench, Machine::Laptop, &nonces)),
            nonces,
            subject: bench.world.with(|world| world.droplets().last().unwrap().id),
            killed_at_ms: Cell::new(None),
            waits: RefCell::default(),
            story: RefCell::default(),
        }
    }

    fn controller(&self, machine: Machine) -> Controller {
        let ClusterSetup { spec, policy, .. } = setup(self.bench, false);
        let cloud = self.bench.cloud(machine as u32);
        driving::controller(cloud, spec, policy, self.nonces.clone()).with_host(machine.host())
    }

    fn now_ms(&self) -> i64 {
        self.bench.clock.now().as_millisecond()
    }

    fn note(&self, text: impl Into<String>) {
        self.story.borrow_mut().push((self.now_ms(), text.into()));
    }

    async fn send(&self, command: Command) {
        self.interface.as_ref().unwrap().commands.send(command).await.unwrap();
    }

    /// Returns how long the work and the emergency wait before they start.
    fn delays(&self) -> (Duration, Duration) {
        let Day { emergency, work, moment, .. } = *self.day;
        if emergency == Emergency::Rush && work != Work::AutomaticDown {
            return (TIME_TO_SHOW.saturating_sub(moment), moment.saturating_sub(TIME_TO_SHOW));
        }
        (Duration::ZERO, moment)
    }

    async fn work(&self) {
        if self.day.work == Work::AutomaticDown {
            return;
        }
        sleep(self.delays().0).await;
        self.note("the work starts");
        let work = async {
            match self.day.worker {
                Worker::Interface => self.send(self.confirmation().await).await,
                Worker::Colleague => Box::pin(self.run_command()).await,
                Worker::KilledColleague(after) => {
                    if timeout(after, Box::pin(self.run_command())).await.is_err() {
                        self.killed_at_ms.set(Some(self.now_ms()));
                        self.note("the command is killed");
                    }
                }
            }
        };
        tokio::join!(work, self.break_subject());
    }

    /// Lets the application fail once its droplet has left for the reboot.
    async fn break_subject(&self) {
        if self.day.work == Work::FailedReboot {
            self.wait_until(|world| !is_listed(self.subject, world)).await;
            self.bench.world.with(|world| world.set_unhealthy(self.subject, true));
        }
    }

    /// Gives up after 20 minutes.
    async fn wait_until(&self, is_reached: impl Fn(&World) -> bool) {
        let end_ms = self.now_ms() + ms(MINUTE * 20);
        while !self.bench.world.with(|world| is_reached(world)) && self.now_ms() < end_ms {
            sleep(SECOND).await;
        }
    }

    async fn confirmation(&self) -> Command {
        let subject = DropletId(self.subject);
        let run = |change| Command::Run { cluster: 0, operation: Operation::requested(change) };
        let resize = |count: u32, change| {
            let resize = Resize { count: count as usize, change, keep: None };
            Command::Resize { cluster: 0, resize: Some(resize) }
        };
        match self.day.work {
            Work::Reboot | Work::FailedReboot => {
                run(Change::Reboot(subject, RebootMethod::Graceful))
            }
            Work::Up => resize(DROPLETS + 1, Change::Up(1)),
            Work::Down => resize(DROPLETS - 1, Change::Down(Selection::Droplets(vec![subject]))),
            Work::Replace => {
                Command::Replace { cluster: 0, confirmed: ConfirmedReplacement::of(subject) }
            }
            Work::Release => run(Change::Deploy(self.bench.request(NEW).await)),
            Work::RebootAll | Work::Command | Work::AutomaticDown => unreachable!(),
        }
    }

    async fn run_command(&self) {
        let mut controller = self.controller(Machine::Colleague);
        let members = self.bench.look().await.members;
        let subject = DropletId(self.subject);
        let report = Arc::new(|_: &_| {});
        let change = match self.day.work {
            Work::Reboot | Work::FailedReboot => Change::Reboot(subject, RebootMethod::Graceful),
            Work::Down => Change::Down(Selection::Droplets(vec![subject])),
            Work::Up => {
                let operations = Box::pin(controller.add_clones(1)).await;
                return self.note(format!("up: {:?}", operations.last().map(|it| &it.outcome)));
            }
            Work::RebootAll => {
                let mut series = crate::support::driving::reboots();
                for member in members.iter().rev() {
                    series.add(member);
                }
                let end = controller.reboot_series(&mut series, RebootMethod::Graceful, report);
                return self.note(format!("the series: {:?}", Box::pin(end).await));
            }
            Work::Command => {
                let batches = [4, 3].map(|index| RollingTask {
                    droplets: vec![members[index].droplet.id],
                    run: Arc::new(|_| sleep(MINUTE * 5).map(|()| true).boxed()),
                });
                let end = Box::pin(controller.roll_series(&batches, report)).await;
                return self.note(format!("the series: {end:?}"));
            }
            Work::Replace => {
                let old = members.iter().find(|it| it.droplet.id == subject).unwrap();
                let mut replacement = Replacement::new(old.droplet.clone(), false);
                let end = Box::pin(controller.replace_clone(&mut replacement, report)).await;
                return self.note(format!("replace: {end:?}"));
            }
            Work::Release => {
                let deployment = self.bench.request(NEW).await;
                let end =
                    Box::pin(controller.deploy(&deployment, &|_| {}, report, pending())).await;
                return self.note(format!("deploy: {:?}", end.result));
            }
            Work::AutomaticDown => unreachable!(),
        };
        let operation = Box::pin(controller.request(change)).await;
        self.note(format!("the command: {:?}", operation.map(|it| it.outcome)));
    }

    async fn meet_emergency(&self) -> Answer {
        if self.day.work == Work::AutomaticDown {
            self.bench.set_cpu(DROPLETS, 10.0);
            self.wait_until(|world| world.droplets().any(is_leaving)).await;
            self.bench.set_cpu(DROPLETS, CALM_PERCENT);
        }
        sleep(self.delays().1).await;
        self.note("the emergency starts");
        let answer = match self.day.emergency {
            Emergency::Rush => self.rush().await,
            Emergency::Detach | Emergency::Key => Box::pin(self.detach()).await,
        };
        self.note("the emergency has ended");
        answer
    }

    /// Takes out the oldest clone that gets requests, and that no work has touched yet.
    async fn detach(&self) -> Answer {
        let victim = self.bench.world.with(|world| {
            let is_untouched =
                |it: &&Droplet| !has_operation(it) && !has_tag(it, &["dropscale-rolling"]);
            let mut clones = world.droplets().skip(1).filter(is_untouched);
            clones.find(|clone| is_listed(clone.id, world)).unwrap().id
        });
        let change = Change::Detach(DropletId(victim));
        let person = async {
            if self.day.emergency == Emergency::Key {
                let operation = Operation::requested(change);
                return self.send(Command::Run { cluster: 0, operation }).await;
            }
            let mut controller = self.controller(Machine::Laptop);
            let operation = Box::pin(controller.request(change)).await;
            self.note(format!("detach: {:?}", operation.map(|it| it.outcome)));
        };
        let watcher = self.wait_until(|world| {
            if is_listed(victim, world) {
                self.note_wait(world);
            }
            !is_listed(victim, world)
        });
        tokio::join!(person, watcher);
        Answer::Detach(victim)
    }

    /// Keeps every droplet nearly full, however many the work adds, until the service requests one.
    async fn rush(&self) -> Answer {
        let started_at_ms = self.now_ms();
        let is_addition = |droplet: &Droplet| {
            droplet.created_at_ms >= started_at_ms && self.is_added_by_autoscaling(droplet.id)
        };
        let mut answer = Answer::Nothing;
        while self.now_ms() < started_at_ms + ms(MINUTE * 30) {
            if self.bench.world.with(|world| world.droplets().any(is_addition)) {
                answer = Answer::Addition;
                break;
            }
            let serving = self.bench.world.with(|it| it.balancers().last().unwrap().members.len());
            self.bench.set_cpu(serving.try_into().unwrap(), 88.0);
            if self.is_scale_up_due() {
                self.bench.world.with(|world| self.note_wait(world));
            }
            sleep(SECOND).await;
        }
        self.bench.set_cpu(DROPLETS, CALM_PERCENT);
        answer
    }

    fn is_added_by_autoscaling(&self, id: u64) -> bool {
        let state = self.service.as_ref().unwrap().state.borrow();
        let operation = state.clusters[0].operation.as_ref();
        let addition = operation.filter(|it| it.kind.key() == "up");
        addition
            .is_some_and(|it| it.clones.iter().any(|clone| clone.droplet == Some(DropletId(id))))
    }

    /// Returns true if the service wants more droplets, and at most a lock is in its way.
    fn is_scale_up_due(&self) -> bool {
        let state = self.service.as_ref().unwrap().state.borrow();
        let Some(decision) = state.clusters[0].decision() else { return false };
        let is_lock = |refusal: &Refusal| matches!(refusal, Refusal::Locked(_) | Refusal::Busy);
        decision.wanted == ScalingAction::Up && decision.blocked_by.iter().all(is_lock)
    }

    fn note_wait(&self, world: &World) {
        let now = self.bench.clock.now();
        let is_live = |tag: &&String| Lock::parse("web", tag).is_some_and(|it| !it.is_expired(now));
        let base = world.droplets().next().unwrap();
        let is_service_releasing = self.service.as_ref().is_some_and(|service| {
            service.state.borrow().clusters[0]
                .running()
                .is_some_and(|it| it.kind == Kind::ReleaseStep)
        });
        if self.waits.borrow().is_empty() {
            self.note("the wait starts");
        }
        self.waits.borrow_mut().push(Wait {
            at_ms: now.as_millisecond(),
            locks: base.tags.iter().filter(is_live).cloned().collect(),
            is_service_releasing,
        });
    }

    fn find_obstacles(&self, wait: &Wait, log: &[Call]) -> Obstacles {
        let is_of_colleague = |lock: &String| {
            let mut writes = log.iter().filter(|call| call.method == "POST");
            writes.any(|call| call.path.contains(lock) && Machine::Colleague.has_made(call))
        };
        let is_killed = self.killed_at_ms.get().is_some_and(|at_ms| at_ms <= wait.at_ms);
        let is_kept_back = |at_ms: &i64| {
            (*at_ms..at_ms + ms(self.day.read_lag * LAGS_TO_OPEN)).contains(&wait.at_ms)
        };
        Obstacles {
            has_dead_lock: is_killed && wait.locks.iter().any(is_of_colleague),
            has_late_read: !self.day.read_lag.is_zero()
                && awaited_writes(log).iter().any(is_kept_back),
            is_service_releasing: wait.is_service_releasing,
        }
    }

    /// Returns what the commands have answered and the control loops have reported, in order.
    fn tell(&self) -> Vec<String> {
        let mut lines = self.story.borrow().clone();
        let zero_ms = lines[0].0;
        for (machine, handle) in
            [(Machine::Server, &self.service), (Machine::Laptop, &self.interface)]
        {
            let Some(handle) = handle else { continue };
            for event in handle.state.borrow().clusters[0].events.iter() {
                lines.push((
                    event.at.as_millisecond(),
                    format!("{machine:?}: {}", event.text().plain()),
                ));
            }
        }
        lines.sort_by_key(|(at_ms, _)| *at_ms);
        lines
            .iter()
            .map(|(at_ms, text)| format!("{:5} s  {text}", (at_ms - zero_ms) / 1000))
            .collect()
    }
}
