//! Lives through a shift in virtual time, and keeps what really happened.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{
    Droplet, RETIRED_TAG, RecordedReason, Release, ReleaseState, Role, ScalingRecord,
    parse_replaces,
};
use dropscale::model::release::ReleaseProgress;
use dropscale::observe::MetricSelection;
use dropscale::scaling::{Change, Deployment, Nonces, Operation, RollingTask, Scaler};
use dropscale::simulator::{ApiFault, Flaw, SharedWorld, SimulatedCloud, World};
use dropscale::worker::Replacement;
use dropscale::worker::{ClusterSetup, Controller, Handle, ReleaseError, Setup};
use futures::FutureExt;
use tokio::time::{Instant, sleep, timeout};

use super::exceptions::{AFTERMATH, Check, Exception};
use super::old_versions::{self, Reading};
use super::shift::{Breakdown, HANGING, Patch, Shift, Task};
use crate::random::monitor::{Monitor, Violation};
use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::driving::Operate;
use crate::support::simulated_account::Simulation;

/// A sample of the metrics ends at this time.
const EPOCH_S: i64 = 1_780_000_080;
pub const TICK_S: u64 = 10;

/// The snapshot of [`Task::BreakingRelease`].
const BREAKING: &str = "breaking";

/// The number by which the simulator knows the requests of the service.
const SERVICE: u32 = 77;

const IDLE_SHARE: f64 = 0.02;

/// How busy `max` droplets are in a [`Task::Rush`].
const RUSH_PERCENT: f64 = 70.0;
const RUSH_TIME: Duration = Duration::from_mins(30);

const TIME_TO_SEE_ERRORS: Duration = Duration::from_mins(5);
const LONGEST_TASK: Duration = Duration::from_hours(6);
const PAUSE_BETWEEN_TASKS: Duration = Duration::from_secs(150);

/// The truth at one moment.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Tick {
    pub second: u64,
    pub droplets: usize,
    /// The droplets behind the load balancer, whatever their health.
    pub members: BTreeSet<u64>,
    pub serving: BTreeSet<u64>,
    /// The droplets that do not serve because overload makes them fail their check.
    pub resting: BTreeSet<u64>,
    /// How many of them are new in a release.
    pub successors: usize,
    /// How many droplets the requests would keep fully busy.
    pub demand: f64,
    /// The sums since the start.
    pub requests: f64,
    pub failed_requests: f64,
    /// Whether a droplet drops requests that it has no room for, or fails its check for that.
    pub is_overloaded: bool,
    pub is_rolled_back: bool,
    pub is_base_out: bool,
    pub is_base_retired: bool,
    /// Whether a clone serves unchecked, although another droplet can pass `clone.check`.
    pub has_needless_mark: bool,
}

impl Tick {
    /// Returns the number of droplets that count towards `max`.
    pub fn counted(&self) -> usize {
        self.droplets - usize::from(self.is_base_retired)
    }

    /// Returns true if a sample can show 90% CPU.
    pub fn is_busy(&self) -> bool {
        self.demand >= 0.86 * self.serving.len() as f64
    }
}

#[derive(Debug, Clone)]
pub struct Attempt {
    pub task: Task,
    pub from_second: u64,
    pub until_second: u64,
    /// `None` if it did not end.
    pub result: Option<Result<(), ReleaseError>>,
}

#[derive(Debug, Default)]
pub struct Outcome {
    pub ticks: Vec<Tick>,
    pub attempts: Vec<Attempt>,
    /// What the commands have said, by the second.
    pub said: Vec<(u64, String)>,
    /// The seconds in which autoscaling started a removal.
    pub removal_seconds: Vec<u64>,
    pub violations: Vec<Violation>,
    /// The IDs of the droplets that have got the patch.
    pub patched: Vec<u64>,
    /// The second in which the shift's late flaw has started.
    pub broken_second: Option<u64>,
    /// The second in which the person has started a [`Task::LateRollback`]'s rollback.
    pub rollback_second: Option<u64>,
    pub advice: Vec<Reading>,
}

impl Outcome {
    pub fn between(&self, from_second: u64, until_second: u64) -> &[Tick] {
        let index = |second: u64| usize::try_from(second / TICK_S).unwrap();
        let end = (index(until_second) + 1).min(self.ticks.len());
        &self.ticks[index(from_second).min(end)..end]
    }

    pub fn ends_by_saying(&self, attempt: &Attempt, words: &str) -> bool {
        let mut lines = self.said.iter();
        lines.any(|(second, text)| *second == attempt.until_second && text.contains(words))
    }

    pub fn failed_requests(&self) -> f64 {
        self.ticks.last().unwrap().failed_requests - self.ticks[0].failed_requests
    }

    /// Returns the number of serving droplets at the start, and after each change.
    pub fn counts(&self) -> Vec<usize> {
        let mut counts: Vec<usize> = self.ticks.iter().map(|tick| tick.serving.len()).collect();
        counts.dedup();
        counts
    }

    pub fn has_said_by(&self, last_second: u64, text: &str) -> bool {
        self.said.iter().any(|(second, line)| *second <= last_second && line.contains(text))
    }

    pub fn says(&self, text: &str) -> bool {
        self.said.iter().any(|(_, line)| line.contains(text))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = self.said.clone();
        for pair in self.ticks.windows(2).filter(|pair| pair[0].serving != pair[1].serving) {
            let Tick { second, serving, demand, failed_requests, .. } = &pair[1];
            let count = serving.len();
            let text =
                format!("[{count} serve, work for {demand:.2}, {failed_requests:.0} failed]");
            lines.push((*second, text));
        }
        for second in &self.removal_seconds {
            lines.push((*second, "[autoscaling scales down]".to_owned()));
        }
        lines.sort_by_key(|(second, _)| *second);
        for (second, text) in lines {
            writeln!(f, "{:3}m {:02}s {text}", second / 60, second % 60)?;
        }
        Ok(())
    }
}

struct Stage {
    world: SharedWorld,
    cloud: Arc<SimulatedCloud>,
    setup: ClusterSetup,
    nonces: Nonces,
    check: Option<Arc<Check>>,
    service: Mutex<Option<Handle>>,
    is_strict: bool,
    retires_base: bool,
    patch: Patch,
    started_at: Instant,
    outcome: Mutex<Outcome>,
    /// The droplets with the patch, and for how many seconds each has served with it.
    patched: Arc<Mutex<BTreeMap<u64, u64>>>,
}

pub fn run(shift: &Shift) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(async {
        let stage = Stage::new(shift);
        let monitor = stage.world.with(|world| Monitor::install(world, &stage.setup));
        *stage.service.lock().unwrap() = shift.has_service.then(|| {
            let setup = Setup::new(vec![stage.setup.clone()], stage.nonces.clone());
            driving::start(
                Arc::new(SimulatedCloud::clone(&stage.cloud).with_caller(SERVICE)),
                Setup { focus: None, range: Duration::ZERO, ..setup },
            )
        });
        tokio::select! {
            biased;
            () = stage.watch(shift) => {}
            () = stage.break_version(shift) => {}
            () = Box::pin(stage.read_advice()), if shift.reads_advice => {}
            () = Box::pin(stage.work(shift)) => {}
        }
        let removal_seconds = stage.world.with(|world| removal_seconds(world));
        let violations = stage.world.with(|world| monitor.lock().unwrap().finish(world));
        let patched = stage.patched.lock().unwrap().keys().copied().collect();
        Outcome { removal_seconds, violations, patched, ..stage.outcome.into_inner().unwrap() }
    })
}

fn removal_seconds(world: &World) -> Vec<u64> {
    let records = ScalingRecord::parse_all("web", world.tags().into_iter().map(|(tag, _)| tag));
    let is_for_load = |record: &&ScalingRecord| match &record.reason {
        RecordedReason::Word(name) => name == "forecast",
        RecordedReason::Target(..) | RecordedReason::Threshold(..) => true,
    };
    let removals = records.iter().filter(|record| record.to < record.from).filter(is_for_load);
    removals.map(|record| (record.at.as_second() - EPOCH_S).unsigned_abs()).collect()
}

impl Stage {
    fn new(shift: &Shift) -> Self {
        let simulation = Simulation::start(&shift.scenario(), shift.seed, EPOCH_S);
        let check = shift.exception.map(|it| Arc::new(Check::new(simulation.world.clone(), it)));
        let mut cloud = simulation.cloud();
        if let Some(check) = &check {
            cloud = cloud.with_hooks(check.clone());
        }

        Self {
            cloud: Arc::new(cloud),
            check,
            world: simulation.world,
            setup: shift.setup(),
            nonces: simulation.nonces,
            service: Mutex::default(),
            is_strict: shift.is_strict,
            retires_base: shift.retires_base,
            patch: shift.patch,
            started_at: Instant::now(),
            outcome: Mutex::default(),
            patched: Arc::default(),
        }
    }

    fn second(&self) -> u64 {
        self.started_at.elapsed().as_secs()
    }

    fn say(&self, text: &str) {
        self.outcome.lock().unwrap().said.push((self.second(), text.to_owned()));
    }

    /// Records the truth, and starts and ends the surge, and applies the patch.
    async fn watch(&self, shift: &Shift) {
        let mut surge = shift.surge;
        let mut calm_from_second = None;
        loop {
            let mut tick = self.world.with(|world| truth(world, self.second()));
            if let Some(check) = &self.check {
                tick.has_needless_mark = self.world.with(|world| check.has_needless_mark(world));
            }
            if let Some(due) = surge.take_if(|surge| tick.successors >= surge.successors) {
                let count = tick.serving.len() as f64;
                let idle = count * IDLE_SHARE;
                let factor = (count * due.cpu_percent / 100.0 - idle) / (tick.demand - idle);
                self.world.with(|world| world.set_load_factor(factor));
                calm_from_second = Some(tick.second + u64::from(due.minutes) * 60);
            }
            if calm_from_second.is_some_and(|second| tick.second >= second) {
                self.world.with(|world| world.set_load_factor(1.0));
            }
            for (id, served_s) in self.patched.lock().unwrap().iter_mut() {
                let share = shift.patch.failing_after(*served_s);
                self.world.with(|world| world.set_error_share(*id, share));
                if tick.serving.contains(id) {
                    *served_s += TICK_S;
                }
            }
            self.outcome.lock().unwrap().ticks.push(tick);
            sleep(Duration::from_secs(TICK_S)).await;
        }
    }

    /// Starts the late flaw, and never returns.
    async fn break_version(&self, shift: &Shift) {
        let Some(flaw) = shift.late_flaw else { return pending().await };
        let has_second_batch = |world: &mut World| {
            let mut serving = world.balancers()[0].members.iter().filter(|it| it.1.healthy);
            let is_accepted =
                newest_release(world).is_some_and(|it| it.state == ReleaseState::Accepted);
            let new: Vec<u64> = world
                .droplets()
                .filter(|droplet| world.droplet_image(droplet).name == BREAKING)
                .map(|droplet| droplet.id)
                .collect();
            is_accepted && serving.any(|(id, _)| new.iter().skip(1).any(|later| later == id))
        };
        while !self.world.with(has_second_batch) {
            sleep(Duration::from_secs(TICK_S)).await;
        }
        sleep(Duration::from_secs(flaw.after_s)).await;

        let trouble = format!("snapshot = '{BREAKING}'\n{}", flaw.trouble);
        self.world.with(|world| world.add_trouble(toml::from_str(&trouble).unwrap()));
        self.say("[the version breaks]");
        self.outcome.lock().unwrap().broken_second = Some(self.second());
        pending::<()>().await;
    }

    /// Keeps what a person would be advised to do, and never returns.
    async fn read_advice(&self) {
        let mut controller = self.controller();
        loop {
            let evaluation = controller.evaluate().await.unwrap();
            let read =
                |world: &mut World| Reading::new(self.second(), &evaluation, &self.setup, world);
            let reading = self.world.with(read);
            self.outcome.lock().unwrap().advice.push(reading);
            sleep(old_versions::INTERVAL).await;
        }
    }

    async fn work(&self, shift: &Shift) {
        sleep(shift.delay).await;
        for &task in &shift.tasks {
            sleep(PAUSE_BETWEEN_TASKS).await;
            let from_second = self.second();
            self.say(&format!("$ {task:?}"));
            let result = timeout(LONGEST_TASK, Box::pin(self.carry_out(task, shift))).await.ok();
            self.say(&format!("{result:?}"));

            let attempt = Attempt { task, from_second, until_second: self.second(), result };
            self.outcome.lock().unwrap().attempts.push(attempt);
        }
        if let Some(check) = &self.check {
            sleep(PAUSE_BETWEEN_TASKS).await;
            check.end_rush();
            self.world.with(|world| world.set_load_factor(1.0));
            sleep(AFTERMATH).await;
        }
        sleep(PAUSE_BETWEEN_TASKS).await;
    }

    fn controller(&self) -> Controller {
        let ClusterSetup { spec, policy, .. } = self.setup.clone();
        driving::controller(self.cloud.clone(), spec, policy, self.nonces.clone())
    }

    async fn carry_out(&self, task: Task, shift: &Shift) -> Result<(), ReleaseError> {
        match task {
            Task::Release
            | Task::ReleaseWithExtra
            | Task::BadRelease
            | Task::HangingRelease
            | Task::BreakingRelease
            | Task::CostlyRelease => self.release(task).await,
            Task::ReleaseOfBase => self.release_base(false).await,
            Task::Rollback => self.roll_back().await,
            Task::LateRollback(breakdown) => self.roll_back_late(breakdown, shift.max).await,
            Task::RebootAll => self.reboot_all().await,
            Task::RollingPatch => self.roll_patch().await,
            Task::Update => self.update().await,
            Task::Replace => self.replace(Duration::ZERO).await,
            Task::ReplaceTwice(seconds) => {
                let later = Box::pin(self.replace(Duration::from_secs(seconds)));
                let (first, second) = tokio::join!(Box::pin(self.replace(Duration::ZERO)), later);
                first.and(second)
            }
            Task::Rush => {
                let mut rate = shift.max as f64 * RUSH_PERCENT;
                if let Some(check) = &self.check {
                    check.start_rush(shift);
                }
                if shift.exception.is_some_and(|it| it.lacks_connections) {
                    rate = Exception::rate_with_spare(shift.max);
                }
                self.world.with(|world| world.set_load_factor(rate / shift.rate()));
                sleep(RUSH_TIME).await;
                Ok(())
            }
        }
    }

    async fn release(&self, task: Task) -> Result<(), ReleaseError> {
        let name = match task {
            Task::HangingRelease => "hanging".to_owned(),
            Task::CostlyRelease => "costly".to_owned(),
            Task::BreakingRelease => BREAKING.to_owned(),
            _ => format!("v{}", self.second()),
        };
        let flaw = if task == Task::BadRelease { Flaw::Errors } else { Flaw::None };
        let has_extra = task == Task::ReleaseWithExtra;
        let id = self.world.with(|world| world.add_built_image(&name, flaw));
        // Late reads need this long to show it.
        sleep(Duration::from_secs(60)).await;
        let seen = self.controller().read_for_release().await.unwrap();
        let image = seen.snapshots.iter().find(|image| image.id == id).unwrap();
        let deployment = Deployment::of(image, None, &seen, &self.setup.spec).unwrap();
        let deployment = Deployment { is_strict: self.is_strict, ..deployment };
        self.deploy(deployment.with_options(has_extra, None)).await
    }

    async fn update(&self) -> Result<(), ReleaseError> {
        let ClusterSetup { spec, policy, .. } = self.setup.clone();
        let base = self.controller().read_for_release().await.unwrap().base.unwrap();
        let observer =
            driving::observer(self.cloud.clone(), spec.clone(), MetricSelection::default());
        let scaler = Scaler::new(self.cloud.clone(), spec, policy, self.nonces.clone());
        scaler
            .operate(observer, Operation::requested(Change::Detach(base)), Arc::new(|_| {}))
            .await;
        self.release_base(true).await
    }

    async fn release_base(&self, retires_base: bool) -> Result<(), ReleaseError> {
        let name = format!("v{}", self.second());
        self.world.with(|world| world.add_snapshot(&name, Flaw::None));
        sleep(Duration::from_secs(60)).await;
        let seen = self.controller().read_for_release().await.unwrap();
        let image = seen.snapshots.iter().find(|image| image.name == name).unwrap();
        let deployment = Deployment::of(image, None, &seen, &self.setup.spec).unwrap();
        let deployment = Deployment { is_fresh: true, ..deployment };
        self.deploy(deployment.with_options(false, Some(retires_base))).await
    }

    async fn roll_back(&self) -> Result<(), ReleaseError> {
        let seen = self.controller().read_for_release().await.unwrap();
        match Deployment::undo(&seen) {
            Some(deployment) => self.deploy(deployment).await,
            None => Ok(()),
        }
    }

    /// Adds the clones that the service would try over many hours.
    async fn fill(&self, max: usize) {
        let ClusterSetup { spec, policy, .. } = self.setup.clone();
        let scaler = Scaler::new(self.cloud.clone(), spec.clone(), policy, self.nonces.clone());
        loop {
            // The service removes no clone once it has seen the errors.
            sleep(TIME_TO_SEE_ERRORS).await;
            let count = self.world.with(|world| truth(world, self.second())).counted();
            if count >= max {
                return;
            }
            let observer =
                driving::observer(self.cloud.clone(), spec.clone(), MetricSelection::default());
            let addition = Operation::requested(Change::Up(max - count));
            scaler.operate(observer, addition, Arc::new(|_| {})).await;
        }
    }

    async fn roll_back_late(&self, breakdown: Breakdown, max: usize) -> Result<(), ReleaseError> {
        let trouble = format!("snapshot = '{BREAKING}'\n{}", breakdown.trouble);
        self.world.with(|world| world.add_trouble(toml::from_str(&trouble).unwrap()));
        if breakdown.fills_maximum {
            Box::pin(self.fill(max)).await;
        }
        sleep(Duration::from_secs(breakdown.service_s)).await;

        let service = self.service.lock().unwrap().take().unwrap();
        if !breakdown.is_killed {
            service.stop(Duration::from_secs(30)).await;
        }
        self.world.with(|world| {
            world.inject(|call| {
                if call.caller == SERVICE { ApiFault::ConnectionLost } else { ApiFault::None }
            });
        });
        drop(service);

        self.say("[the service has stopped]");
        self.outcome.lock().unwrap().rollback_second = Some(self.second());
        let seen = self.controller().read_for_release().await.unwrap();
        let rollback = Deployment::undo(&seen).unwrap();
        self.deploy(rollback.with_options(breakdown.has_extra, None)).await
    }

    /// If scaling has taken the last place, the person follows the advice to allow one more.
    async fn deploy(&self, deployment: Deployment) -> Result<(), ReleaseError> {
        match self.follow(&deployment).await {
            Err(stop @ (ReleaseError::Refused(_) | ReleaseError::Blocked(_))) => {
                self.say(&format!("$ again with --extra, after {stop:?}"));
                self.follow(&deployment.with_options(true, None)).await
            }
            result => result,
        }
    }

    async fn follow(&self, deployment: &Deployment) -> Result<(), ReleaseError> {
        let say = |text: &str| self.say(text);
        let mut controller = self.controller();
        let mut deployment = deployment.clone();
        if self.retires_base {
            let seen = controller.read_for_release().await.unwrap();
            deployment =
                deployment.with_default_retirement(&seen, &self.setup.spec, &self.setup.policy);
        }
        let end = Box::pin(controller.deploy(&deployment, &say, Arc::new(|_| {}), pending())).await;
        if let Some(seen) = &end.observation {
            self.say(
                &ReleaseProgress::new(seen, &self.setup.spec, &self.setup.policy).text.plain(),
            );
        }
        end.result
    }

    async fn reboot_all(&self) -> Result<(), ReleaseError> {
        let mut controller = self.controller();
        let observation = controller.evaluate().await.unwrap().observation;
        let mut series = crate::support::driving::reboots();
        for member in observation.members.iter().rev() {
            series.add(member);
        }
        controller.reboot_series(&mut series, RebootMethod::Graceful, Arc::new(|_| {})).await?;
        match series.failed {
            Some(state) => Err(ReleaseError::Blocked(state.outcome.unwrap().text().clone())),
            None => Ok(()),
        }
    }

    async fn roll_patch(&self) -> Result<(), ReleaseError> {
        let mut controller = self.controller();
        let observation = controller.evaluate().await.unwrap().observation;
        let mut batches = Vec::new();
        for member in observation.members.iter().rev().filter(|member| member.serves()) {
            let (id, patched) = (member.droplet.id, Arc::clone(&self.patched));
            let (world, hangs) = (self.world.clone(), self.patch.hangs);
            let install = move |droplet: Droplet| {
                if hangs {
                    let trouble = format!("droplet = '{}'\n{HANGING}", droplet.name);
                    world.with(|world| world.add_trouble(toml::from_str(&trouble).unwrap()));
                }
                patched.lock().unwrap().insert(id.0, 0);
                sleep(Duration::from_secs(20)).map(|()| true).boxed()
            };
            batches.push(RollingTask { droplets: vec![id], run: Arc::new(install) });
        }
        controller.roll_series(&batches, Arc::new(|_| {})).await
    }

    async fn replace(&self, time_to_confirm: Duration) -> Result<(), ReleaseError> {
        let mut controller = self.controller();
        let observation = controller.evaluate().await.unwrap().observation;
        let Some(clone) = observation.serving().find(|member| member.role == Role::Clone) else {
            return Ok(());
        };
        sleep(time_to_confirm).await;
        let may_remove_first = true;
        let mut replacement = Replacement::new(clone.droplet.clone(), may_remove_first);
        controller.replace_clone(&mut replacement, Arc::new(|_| {})).await
    }
}

pub fn newest_release(world: &World) -> Option<Release> {
    let releases = world.tags().into_iter().filter_map(|(tag, _)| Release::parse("web", tag));
    releases.max_by_key(|release| release.number)
}

fn truth(world: &World, second: u64) -> Tick {
    let members = &world.balancers().last().unwrap().members;
    let serving: Vec<_> =
        world.droplets().filter(|it| members.get(&it.id).is_some_and(|it| it.healthy)).collect();
    let release = newest_release(world);
    Tick {
        second,
        droplets: world.droplets().count(),
        members: members.keys().copied().collect(),
        serving: serving.iter().map(|droplet| droplet.id).collect(),
        resting: world
            .droplets()
            .filter(|it| members.get(&it.id).is_some_and(|member| !member.healthy))
            .filter(|droplet| droplet.machine.is_overloaded())
            .map(|droplet| droplet.id)
            .collect(),
        successors: serving
            .iter()
            .filter(|droplet| droplet.tags.iter().any(|tag| parse_replaces(tag).is_some()))
            .count(),
        demand: serving.iter().map(|droplet| droplet.machine.demand()).sum(),
        requests: world.totals().requests,
        failed_requests: world.totals().failed_requests,
        is_overloaded: world.droplets().any(|droplet| droplet.machine.is_overloaded()),
        is_base_out: !world
            .droplets()
            .any(|it| it.name == "web-base" && members.contains_key(&it.id)),
        is_base_retired: world.droplets().any(|droplet| droplet.tags.contains(RETIRED_TAG)),
        has_needless_mark: false,
        is_rolled_back: release.is_some_and(|release| release.state == ReleaseState::Rejected),
    }
}
