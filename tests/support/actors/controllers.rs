//! The controllers, which run the real code and are restarted when they are killed: the terminal's
//! worker, `auto` with and without `--watch`, and manual `up` and `down`.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::cluster::{ClusterSpec, DropletId, Nonce};
use dropscale::policy::Policy;
use dropscale::scaling::Origin;
use dropscale::scaling::{Change, Nonces, Operation, Selection};
use dropscale::simulator::SimulatedCloud;
use dropscale::worker::{ClusterSetup, Command, Controller, Handle, Setup};
use fastrand::Rng;
use jiff::{SignedDuration, Timestamp};
use tokio::time::sleep;

use super::plan::{Actor, ActorKind};
use super::{RandomRun, lock};
use crate::support::driving;
use crate::support::driving::Drive;

/// Callers from this number on are not dropscale.
pub const OLD: u32 = 1_000_000;

/// A person who runs `adopt`.
pub const ADOPTER: u32 = 2 * OLD;

/// The controller that cleans up after the faults have ended.
const NEXT: u32 = 900_000;

/// Returns the caller whose operation has this nonce.
pub fn caller_of(nonce: &Nonce) -> u32 {
    u32::from_str_radix(&nonce.to_string()[..8], 16).unwrap_or(u32::MAX)
}

/// A clock with an offset.
struct Skewed<C> {
    clock: C,
    by: SignedDuration,
}

impl<C: Clock> Clock for Skewed<C> {
    fn now(&self) -> Timestamp {
        self.clock.now().checked_add(self.by).unwrap_or(Timestamp::MAX)
    }
}

/// One run of a controller, until it is killed.
pub(super) struct Living {
    pub run: RandomRun,
    pub actor: Actor,
    pub caller: u32,
    pub rng: Rng,
}

impl RandomRun {
    /// Restarts a controller until the faults end. The last run continues.
    pub(super) async fn act(self, index: usize) {
        let actor = self.plan.actors[index];
        let first = u32::try_from(index).unwrap() * 1000
            + if actor.kind == ActorKind::Old { OLD } else { 0 };
        for caller in first + 1.. {
            if lock(&self.chaos).is_over() {
                return;
            }
            let died = lock(&self.chaos).born(caller, actor.fuse);
            let life = self.life(actor, caller);
            tokio::select! {
                biased;
                () = died.notified() => {}
                () = life.live() => return,
            }
            lock(&self.checker).note(&self.clock, &format!("{caller} is dead"));
            sleep(actor.rest).await;
        }
    }

    /// Starts the controller that cleans up.
    pub(super) async fn come_next(self) {
        lock(&self.checker).note(&self.clock, "the chaos is over");
        self.life(self.plan.next, NEXT).live().await;
    }

    pub(super) fn life(&self, actor: Actor, caller: u32) -> Living {
        let rng = Rng::with_seed(self.plan.seed ^ (u64::from(caller) << 20));
        Living { run: self.clone(), actor, caller, rng }
    }
}

impl Living {
    async fn live(mut self) {
        if !self.run.plan.in_step {
            sleep(Duration::from_millis(self.rng.u64(0..3000))).await;
        }
        match self.actor.kind {
            ActorKind::Terminal => self.terminal().await,
            ActorKind::Keys => Box::pin(self.press_keys()).await,
            ActorKind::Watch => self.watch().await,
            ActorKind::Timer => self.timer().await,
            ActorKind::Hand => self.hand().await,
            ActorKind::Earlier => self.earlier().await,
            ActorKind::Releaser => Box::pin(self.releaser()).await,
            ActorKind::Old => self.old().await,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        lock(&self.run.chaos).is_over()
    }

    /// Returns the clock of this machine, which may be wrong.
    pub(super) fn clock(&self) -> impl Clock + use<> {
        Skewed { clock: self.run.clock, by: SignedDuration::from_secs(self.actor.skew_s) }
    }

    pub(super) fn cloud(&self) -> Arc<SimulatedCloud> {
        let cloud = SimulatedCloud::new(self.run.world.clone(), Arc::new(self.clock()));
        Arc::new(cloud.with_caller(self.caller).with_hooks(self.run.hooks(self.caller)))
    }

    pub(super) fn spec(&self) -> Arc<ClusterSpec> {
        Arc::new(self.run.plan.spec.clone())
    }

    pub(super) fn policy(&self) -> Arc<Policy> {
        let snapshots = self.run.plan.retention(self.caller);
        Arc::new(Policy { snapshots, ..lock(&self.run.checker).configured.clone() })
    }

    /// Nonces that contain the caller's number.
    pub(super) fn nonces(&self) -> Nonces {
        // A caller's next command must not repeat a nonce, because that lock may have been open.
        let age_s = (self.run.clock.now().as_second() - super::EPOCH).unsigned_abs();
        let (caller, count) = (u64::from(self.caller), AtomicU64::new(age_s * 1024 + 1));
        Arc::new(move || Nonce::new((caller << 32) | count.fetch_add(1, Ordering::Relaxed)))
    }

    pub(super) fn controller(&self, nonces: Nonces) -> Controller {
        driving::controller(self.cloud(), self.spec(), self.policy(), nonces)
    }

    async fn terminal(&mut self) {
        let cluster = ClusterSetup { spec: self.spec(), policy: self.policy(), auto: true };
        let setup = Setup { range: Duration::ZERO, ..Setup::new(vec![cluster], self.nonces()) };
        let handle = driving::start(self.cloud(), setup);
        loop {
            sleep(self.actor.every * self.rng.u32(1..8)).await;
            if self.is_over() {
                // The terminal stays open.
                return std::future::pending().await;
            }
            match self.rng.u8(0..5) {
                0 => drop(handle.commands.try_send(run(Change::Up(1)))),
                1 => {
                    let clones: Vec<_> = {
                        let state = handle.state.borrow();
                        let seen = state.clusters[0].observation();
                        seen.map_or_default(|seen| {
                            seen.members.iter().map(|m| m.droplet.id).collect()
                        })
                    };
                    if let Some(droplet) = self.rng.choice(clones) {
                        drop(
                            handle
                                .commands
                                .try_send(run(Change::Down(Selection::Droplets(vec![droplet])))),
                        );
                    }
                }
                2 => self.change_one(&handle),
                3 => {
                    // It quits normally and is started again.
                    lock(&self.run.checker).stops(&self.run.clock, self.caller);
                    handle.stop(Duration::from_millis(800)).await;
                    return Box::pin(self.terminal()).await;
                }
                _ => drop(handle.commands.try_send(Command::Refresh { cluster: 0 })),
            }
        }
    }

    /// Takes a droplet out of the load balancer, puts it back, or powers it on.
    fn change_one(&mut self, handle: &Handle) {
        let ids = self
            .run
            .world
            .with(|world| world.droplets().map(|droplet| droplet.id).collect::<Vec<_>>());
        let Some(id) = self.rng.choice(ids) else { return };
        let make = [Change::Detach, Change::Attach, Change::PowerOn][self.rng.usize(0..3)];
        lock(&self.run.checker).requested.insert(id);
        drop(handle.commands.try_send(run(make(DropletId(id)))));
    }

    /// Starts the worker as the service does.
    async fn watch(&mut self) {
        let mut spec = self.run.plan.spec.clone();
        spec.timing.poll = self.actor.every;
        let cluster = ClusterSetup { spec: Arc::new(spec), policy: self.policy(), auto: true };
        let setup = Setup {
            focus: None,
            range: Duration::ZERO,
            ..Setup::new(vec![cluster], self.nonces())
        };
        let _worker = driving::start(self.cloud(), setup);
        pending::<()>().await;
    }

    async fn timer(&mut self) {
        let nonces = self.nonces();
        loop {
            auto(&mut self.controller(Arc::clone(&nonces))).await;
            sleep(self.actor.every).await;
        }
    }

    async fn earlier(&mut self) {
        let nonces = self.nonces();
        loop {
            let cloud = Arc::new((*self.cloud()).clone().as_second_release());
            let (spec, policy) = (self.spec(), self.policy());
            auto(&mut driving::controller(cloud, spec, policy, Arc::clone(&nonces))).await;
            sleep(self.actor.every).await;
        }
    }

    /// Adds or removes up to four clones at a time, like a user or like autoscaling.
    async fn hand(&mut self) {
        let mut controller = self.controller(self.nonces());
        while !self.is_over() {
            let count = self.rng.usize(1..=4);
            let change = if self.rng.bool() {
                Change::Up(count)
            } else {
                Change::Down(Selection::Count(count))
            };
            let is_automatic = self.rng.u8(0..3) == 0;
            let evaluation = if is_automatic { controller.evaluate().await.ok() } else { None };
            let origin = match evaluation {
                Some(evaluation) => {
                    Origin::Autoscaling { decision: evaluation.decision, why: None }
                }
                None => Origin::Person,
            };
            controller.run(Operation { change, origin }, Arc::new(|_| {}), pending()).await;
            sleep(self.actor.every * self.rng.u32(1..6)).await;
        }
    }
}

fn run(change: Change) -> Command {
    Command::Run { cluster: 0, operation: Operation::requested(change) }
}

/// Runs `auto` once. Like the command, `act` starts a round and gives the decision to the driver.
async fn auto(controller: &mut Controller) {
    if let Ok(evaluation) = controller.evaluate().await {
        controller.act(&evaluation, Arc::new(|_| {}), pending()).await;
    }
}
