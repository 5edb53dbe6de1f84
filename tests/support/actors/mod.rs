//! One run in virtual time, determined by its seed. `plan` chooses what happens, `chaos` lets
//! requests fail and kills controllers, `controllers` runs dropscale, `old` imitates `scale.go`,
//! `people` makes manual changes, `releases`, `reboots`, `replacements` and `interruptions` ask
//! for those, and `checker` checks each step and the end. Every fifth seed has `workers` instead of a load
//! balancer, and `jobs` keeps them busy. Some have `hooks` that run over SSH. `snapshots` gives old
//! ones other uses. In every fourth seed, a person presses `keys` in the interface.

mod chaos;
mod checker;
mod controllers;
pub mod hooks;
mod interruptions;
mod jobs;
mod keys;
mod old;
mod people;
mod plan;
pub mod queue_workers;
mod reboots;
mod releases;
mod replacements;
mod snapshots;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use chaos::Chaos;
use checker::Checker;
use dropscale::simulator::{Call, SharedWorld, SshServers, TokioClock};
pub use plan::LATE_SEEDS;
use plan::{Actor, ActorKind, Plan};
use queue_workers::{Queue, Workers};
use tokio::runtime::Builder;
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, sleep};

use crate::support::simulated_account::Simulation;
use crate::support::{promises, request_log};

/// When each run starts, in seconds since 1970.
const EPOCH: i64 = 1_780_000_000;

/// How often the final state is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// A failed run.
#[derive(Debug)]
pub struct Broken {
    /// The seed, which repeats it.
    pub seed: u64,
    /// What is wrong, and since when.
    pub what: String,
    /// The last steps before it, oldest first.
    pub steps: Vec<String>,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", describe(self.seed))?;
        for step in &self.steps {
            writeln!(f, "{step}")?;
        }
        writeln!(f, "seed {}: {}", self.seed, self.what)?;
        write!(
            f,
            "see it again: cargo run --profile dist --example torture -- --seed {}",
            self.seed
        )
    }
}

/// Counts what happened in one or more runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// Requests.
    pub calls: u64,
    /// Requests that failed.
    pub faults: u64,
    /// Controllers that were killed.
    pub deaths: u64,
    /// Manual changes.
    pub by_hand: u64,
    /// Numbers of droplets that were confirmed or withdrawn with keys.
    pub confirmed: u64,
    /// Removals that those started.
    pub removed_by_key: u64,
    /// Removals that were taken back in time.
    pub taken_back: u64,
    /// Droplets that dropscale created.
    pub created: u64,
    /// Droplets that dropscale deleted.
    pub deleted: u64,
    /// Droplets for which the drain command ran.
    pub drained: u64,
    /// Droplets that `adopt` took over.
    pub adopted: u64,
    /// Of those, workers that a person had kept from a removal.
    pub rescued: u64,
    /// Workers that a person restarted while they drained.
    pub restarted: u64,
    /// Logins that a new droplet refused.
    pub refusals: u64,
    /// Connections that dropped during a hook.
    pub drops: u64,
    /// Runs of `clone.prepare` that outlived their timeout.
    pub overruns: u64,
    /// Reboots that dropscale started.
    pub rebooted: u64,
    /// Droplets that worked again in a series of reboots.
    pub series_returned: u64,
    /// Droplets whose application did not return in such a series.
    pub series_broken: u64,
    /// Clones that `replace` has replaced.
    pub replaced: u64,
    /// Droplets that a person took out or put back, starting during an addition or another wait.
    pub interrupted: u64,
    /// Changes beside the open lock of another controller.
    pub beside_open_lock: u64,
    /// Workers that a release removed without a successor, because it had no room.
    pub made_room: u64,
    /// Clones that people took out and then removed, while no other droplet was healthy.
    pub removed_last_healthy: u64,
    /// Requests for a version that ended with it in use.
    pub released: u64,
    /// Snapshots that releases deleted.
    pub snapshots_deleted: u64,
    /// Times that the advice for a blocked release was followed.
    pub freed: u64,
    /// The longest time until everything was cleaned up after the last fault, in virtual seconds.
    pub settled_after_s: u64,
    /// A checksum of all steps.
    pub fingerprint: u64,
}

impl Tally {
    /// Adds another tally.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            calls: self.calls + other.calls,
            faults: self.faults + other.faults,
            deaths: self.deaths + other.deaths,
            by_hand: self.by_hand + other.by_hand,
            confirmed: self.confirmed + other.confirmed,
            removed_by_key: self.removed_by_key + other.removed_by_key,
            taken_back: self.taken_back + other.taken_back,
            created: self.created + other.created,
            deleted: self.deleted + other.deleted,
            drained: self.drained + other.drained,
            adopted: self.adopted + other.adopted,
            rescued: self.rescued + other.rescued,
            restarted: self.restarted + other.restarted,
            refusals: self.refusals + other.refusals,
            drops: self.drops + other.drops,
            overruns: self.overruns + other.overruns,
            rebooted: self.rebooted + other.rebooted,
            series_returned: self.series_returned + other.series_returned,
            series_broken: self.series_broken + other.series_broken,
            replaced: self.replaced + other.replaced,
            interrupted: self.interrupted + other.interrupted,
            beside_open_lock: self.beside_open_lock + other.beside_open_lock,
            made_room: self.made_room + other.made_room,
            removed_last_healthy: self.removed_last_healthy + other.removed_last_healthy,
            released: self.released + other.released,
            snapshots_deleted: self.snapshots_deleted + other.snapshots_deleted,
            freed: self.freed + other.freed,
            settled_after_s: self.settled_after_s.max(other.settled_after_s),
            fingerprint: self.fingerprint ^ other.fingerprint,
        }
    }
}

/// Makes the run of a seed. `verbose` prints each step.
pub fn start(seed: u64, verbose: bool) -> Result<Tally, Broken> {
    follow(Plan::of(seed), verbose, RandomRun::run)
}

/// Repeats what seed 17768 once did. A seed loses such a rare situation whenever a request is
/// added.
#[allow(dead_code, reason = "the example only runs seeds")]
pub fn remove_last_healthy_clone() -> Result<Tally, Broken> {
    let plan = Plan::of(17768);
    let actors = vec![Actor { kind: ActorKind::Terminal, ..plan.next }];
    follow(Plan { actors, ..plan }, false, RandomRun::remove_last_healthy_clone)
}

fn follow(
    plan: Plan,
    verbose: bool,
    script: impl AsyncFnOnce(RandomRun) -> Result<Tally, String>,
) -> Result<Tally, Broken> {
    let (seed, plan) = (plan.seed, Arc::new(plan));
    let checker = Arc::new(Mutex::new(Checker::of(&plan, verbose)));
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    // The interface cannot move between threads.
    let ended = LocalSet::new().block_on(&runtime, async {
        let run = RandomRun::begin(plan, Arc::clone(&checker));
        let ended = script(run.clone()).await;
        run.record();
        ended
    });
    // Stop the controllers before reading the result.
    drop(runtime);
    let checker = lock(&checker);
    let broken = |what| Broken { seed, what, steps: checker.steps() };
    match checker.broken() {
        Some(what) => Err(broken(what.to_owned())),
        None => ended.map_err(broken),
    }
}

/// Describes the plan of a seed.
#[must_use]
pub fn describe(seed: u64) -> String {
    Plan::of(seed).to_string()
}

/// Locks a mutex, even if another thread has panicked.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What all parts of a run share.
#[derive(Clone)]
struct RandomRun {
    plan: Arc<Plan>,
    clock: TokioClock,
    world: SharedWorld,
    chaos: Arc<Mutex<Chaos>>,
    checker: Arc<Mutex<Checker>>,
    workers: Workers,
    servers: SshServers,
}

impl RandomRun {
    fn begin(plan: Arc<Plan>, checker: Arc<Mutex<Checker>>) -> Self {
        let Simulation { world, clock, .. } = Simulation::start(&plan.scenario, plan.seed, EPOCH);
        let chaos = Arc::new(Mutex::new(Chaos::of(&plan)));
        let servers = plan.servers(&world);
        lock(&checker).servers = Some(servers.clone());
        let queue =
            Queue { unnoticed: plan.grace(), servers: Some(servers.clone()), ..Queue::default() };
        let workers = Workers::new(&world, queue);
        world.with(|world| {
            plan.set_up(world);
            if request_log::folder().is_some() {
                world.keep_log();
            }
            lock(&checker).begin(world);
            let fates = Arc::clone(&chaos);
            world.inject(move |call| lock(&fates).fate(call));
            let (listener, queue) =
                (Arc::clone(&checker), plan.has_jobs().then(|| Arc::clone(&workers.queue)));
            world.before_each_call(move |call, world| {
                lock(&listener).before_call(call);
                lock(&listener).follow_series(call, world);
                lock(&listener).remember_snapshots(call, world);
                if let Some(mut queue) = queue.as_deref().map(lock) {
                    // People or a reboot may have cured it.
                    queue
                        .frozen
                        .retain(|id| world.droplet(*id).is_ok_and(|droplet| droplet.unhealthy));
                    if !lock(&listener).is_of_reboot(call) {
                        queue.before_call(call, world);
                    }
                }
            });
            let checker = Arc::clone(&checker);
            world.after_each_call(move |call, world| lock(&checker).after_call(call, world));
        });
        Self { plan, clock, world, chaos, checker, workers, servers }
    }

    async fn run(self) -> Result<Tally, String> {
        self.add_earlier_snapshots();
        if self.plan.starts_with_undo() {
            self.release_first().await;
        }
        for index in 0..self.plan.actors.len() {
            spawn_local(self.clone().act(index));
        }
        tokio::spawn(self.clone().meddle());
        tokio::spawn(self.clone().break_health_check());
        tokio::spawn(self.clone().reboot_droplets());
        tokio::spawn(self.clone().reboot_in_series());
        tokio::spawn(self.clone().replace_droplets());
        tokio::spawn(self.clone().interrupt_waits());
        tokio::spawn(self.clone().meddle_with_snapshots());
        if self.plan.has_jobs() {
            tokio::spawn(self.clone().vary_jobs());
            tokio::spawn(self.clone().meddle_with_drains());
        }
        self.wait(self.plan.chaos).await?;
        lock(&self.chaos).end(self.plan.all_die);
        self.world.with(|world| {
            world.stop_faults();
            world.scale_load(0.05);
        });
        spawn_local(self.clone().come_next());
        tokio::spawn(self.clone().follow_advice());
        if self.plan.has_jobs() {
            tokio::spawn(self.clone().end_stuck_removals());
        }
        let begin = Instant::now();
        let mut good = 0;
        loop {
            self.wait(CHECK_INTERVAL).await?;
            let settled = self.world.with(|world| lock(&self.checker).check_settled(world));
            good = if settled.is_ok() { good + 1 } else { 0 };
            match settled {
                Ok(()) if good > 1 => return Ok(self.tally(begin.elapsed())),
                Err(what) if begin.elapsed() > self.plan.cleanup_timeout() => {
                    return Err(format!(
                        "{} s after the last fault {what}",
                        begin.elapsed().as_secs()
                    ));
                }
                _ => {}
            }
        }
    }

    fn record(&self) {
        let line = |call: &Call| {
            format!("{} {} {} {}", call.at_ms - EPOCH * 1000, call.caller, call.method, call.path)
        };
        self.world.with(|world| {
            request_log::record(&format!("seed-{}", self.plan.seed), world.log().iter().map(line));
        });
    }

    /// Waits, unless a check fails.
    async fn wait(&self, how_long: Duration) -> Result<(), String> {
        let end = Instant::now() + how_long;
        while Instant::now() < end {
            sleep(CHECK_INTERVAL.min(end - Instant::now())).await;
            if let Some(what) = lock(&self.checker).broken() {
                return Err(what.to_owned());
            }
            promises::check_jobs_finished(&lock(&self.workers.queue).killed)
                .map_err(|breach| breach.to_string())?;
        }
        Ok(())
    }

    fn tally(&self, settled_after: Duration) -> Tally {
        let drained = lock(&self.workers.queue).idle_at.len() as u64;
        let (chaos, checker, servers) =
            (lock(&self.chaos), lock(&self.checker), self.servers.log());
        Tally {
            refusals: servers.refusals,
            drops: servers.drops,
            overruns: servers.overruns,
            calls: chaos.calls,
            faults: chaos.faults,
            deaths: chaos.deaths,
            drained,
            settled_after_s: settled_after.as_secs(),
            ..checker.tally()
        }
    }
}
