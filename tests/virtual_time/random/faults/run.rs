//! Lives through a plan in virtual time.

use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use dropscale::app::service::NotificationFeed;
use dropscale::scaling::{self, Deployment, Nonces};
use dropscale::simulator::{Flaw, SharedWorld, SimulatedCloud, World};
use dropscale::worker::ClusterState;
use dropscale::worker::{ClusterSetup, Controller, Setup};
use tokio::time::{Instant, sleep, sleep_until};

use super::fault::{Fault, newest};
use super::guard::{AUTOSCALING, Guard, PERSON};
use super::outcome::{EPOCH_S, Notification, Outcome, Tick, count_serving};
use super::plan::{ClusterKind, Driver, JOBS_PER_DROPLET, Plan, RATE_PER_DROPLET};
use crate::support::actors::queue_workers::{Queue, Workers};
use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::promises;
use crate::support::simulated_account::Simulation;

pub const TICK_S: u64 = 10;
const JOB_TIME: Duration = Duration::from_secs(90);

struct Stage<'a> {
    plan: &'a Plan,
    world: SharedWorld,
    setup: ClusterSetup,
    workers: Workers,
    guard: Arc<Mutex<Guard>>,
    started_at: Instant,
}

pub fn run(plan: &Plan) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(async {
        let stage = Stage::new(plan);
        tokio::select! {
            biased;
            () = stage.watch() => {}
            () = Box::pin(stage.scale()) => {}
            () = Box::pin(stage.release()) => {}
        }

        let mut outcome = std::mem::take(&mut stage.guard().outcome);
        let violations = stage.world.with(|world| stage.guard().monitor.finish(world));
        outcome.breaches.extend(violations.iter().map(ToString::to_string));
        if let Err(breach) = promises::check_jobs_finished(&stage.queue().killed) {
            outcome.breaches.push(breach.to_string());
        }
        outcome
    })
}

/// The simulator also gives work to queue workers that take no more jobs. Returns how much more
/// work it needs, so that the others get all of the real work.
fn loaded_per_serving(world: &World, cluster_kind: ClusterKind) -> f64 {
    let loaded = count_serving(world, ClusterKind::BalancerByTag);
    let serving = count_serving(world, cluster_kind);
    if serving == 0 { 1.0 } else { loaded as f64 / serving as f64 }
}

impl<'a> Stage<'a> {
    fn new(plan: &'a Plan) -> Self {
        let world = Simulation::start(&plan.scenario(), plan.seed, EPOCH_S).world;
        world.with(World::add_past_creations);
        let guard = world.with(|world| Guard::new(plan, world));

        let stage = Self {
            plan,
            workers: Workers::new(&world, Queue { job_time: JOB_TIME, ..Queue::default() }),
            world,
            setup: plan.setup(),
            guard: Arc::new(Mutex::new(guard)),
            started_at: Instant::now(),
        };
        stage.watch_requests();
        stage
    }

    fn watch_requests(&self) {
        let has_workers = self.plan.cluster_kind == ClusterKind::QueueWorkers;
        let queue = Arc::clone(&self.workers.queue);
        let before = Arc::clone(&self.guard);
        let after = Arc::clone(&self.guard);

        self.world.with(|world| {
            world.before_each_call(move |call, world| {
                before.lock().unwrap().before_call(call, world);
                if has_workers {
                    queue.lock().unwrap().before_call(call, world);
                }
            });
            world.after_each_call(move |call, world| after.lock().unwrap().after_call(call, world));
        });
    }

    fn guard(&self) -> MutexGuard<'_, Guard> {
        self.guard.lock().unwrap()
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.workers.queue.lock().unwrap()
    }

    fn second(&self) -> u64 {
        self.started_at.elapsed().as_secs()
    }

    fn say(&self, text: &str) {
        self.guard().outcome.said.push((self.second(), text.to_owned()));
    }

    fn note_result(&self, result: &scaling::Outcome) {
        if matches!(result, scaling::Outcome::Failed(_)) {
            self.guard().outcome.failures.push(self.second());
        }
        self.say(&format!("{result:?}"));
    }

    fn cloud(&self, caller: u32) -> Arc<SimulatedCloud> {
        let cloud = SimulatedCloud::new(self.world.clone(), Arc::clone(self.world.clock()));
        Arc::new(cloud.with_caller(caller).with_hooks(Arc::new(self.workers.clone())))
    }

    fn nonces(&self, caller: u32) -> Nonces {
        let guard = Arc::clone(&self.guard);
        Arc::new(move || guard.lock().unwrap().draw_nonce(caller))
    }

    fn controller(&self, caller: u32) -> Controller {
        let ClusterSetup { spec, policy, .. } = self.setup.clone();
        driving::controller(self.cloud(caller), spec, policy, self.nonces(caller))
    }

    /// Changes the traffic, starts and ends the fault, and records the truth.
    async fn watch(&self) {
        let mut has_fault = false;
        while self.second() < self.plan.end_s() {
            self.set_traffic();

            let should_have_fault = self.plan.has_fault_at(self.second());
            if should_have_fault && !has_fault {
                has_fault = self.start_fault();
            } else if has_fault && !should_have_fault {
                self.end_fault();
                has_fault = false;
            }
            if has_fault && self.plan.fault == Fault::BacklogFails {
                self.guard().outcome.encounters.push(self.second());
            }

            let tick = self.world.with(|world| Tick::of(world, self.plan.cluster_kind));
            self.guard().outcome.ticks.push(tick);
            sleep(Duration::from_secs(TICK_S)).await;
        }
    }

    fn set_traffic(&self) {
        let factor = self.plan.factor_at(self.second());
        self.world.with(|world| {
            world.set_load_factor(factor * loaded_per_serving(world, self.plan.cluster_kind));
        });

        let jobs = self.plan.rate * factor / RATE_PER_DROPLET * JOBS_PER_DROPLET;
        self.queue().backlog = format!("{jobs:.0}");
    }

    fn start_fault(&self) -> bool {
        let fault = self.plan.fault;
        if !self.world.with(|world| fault.start(world)) {
            return false;
        }

        if fault == Fault::BacklogFails {
            self.queue().broken = vec!["count"];
        }
        if fault == Fault::Locked {
            let locked = self.world.with(|world| newest(world).map(|droplet| droplet.id));
            self.guard().locked = locked;
        }
        self.say("[the fault starts]");
        true
    }

    fn end_fault(&self) {
        self.world.with(|world| self.plan.fault.end(world));
        self.queue().broken.clear();
        self.guard().locked = None;
        self.say("[the fault ends]");
    }

    async fn scale(&self) {
        match self.plan.driver {
            Driver::Service => self.run_service().await,
            Driver::Timer { every_s } => self.run_timer(Duration::from_secs(every_s)).await,
        }
    }

    async fn run_service(&self) {
        let setup = Setup::new(vec![self.setup.clone()], self.nonces(AUTOSCALING));
        let setup = Setup { focus: None, range: Duration::ZERO, ..setup };
        let cloud = self.cloud(AUTOSCALING);
        let handle = driving::start(Arc::clone(&cloud), setup);

        let mut feed = NotificationFeed::default();
        let mut last_result = None;
        loop {
            sleep(Duration::from_secs(TICK_S)).await;
            let state = Arc::clone(&handle.state.borrow());
            self.collect_notifications(&mut feed, &state.clusters[0]);

            let operation = state.clusters[0].operation.as_ref();
            let result = operation.and_then(|it| Some((it.nonce.clone(), it.outcome.clone()?)));
            if let Some((_, outcome)) = &result
                && result != last_result
            {
                self.note_result(outcome);
                last_result = result;
            }
        }
    }

    fn collect_notifications(&self, feed: &mut NotificationFeed, cluster: &ClusterState) {
        for body in feed.update(cluster, self.world.clock().now()) {
            let text = |key: &str| body[key].as_str().map(str::to_owned);
            let notification = Notification {
                second: self.second(),
                event: text("event").unwrap(),
                resolved: text("resolved"),
                message: text("message").unwrap(),
            };
            self.guard().outcome.notifications.push(notification);
        }
    }

    /// Like a timer of systemd, this starts no run while the previous one goes on.
    async fn run_timer(&self, interval: Duration) {
        loop {
            let next_run_at = Instant::now() + interval;
            let mut controller = self.controller(AUTOSCALING);
            match controller.evaluate().await {
                Ok(evaluation) => {
                    let operation = controller.act(&evaluation, Arc::new(|_| {}), pending()).await;
                    if let Some(outcome) = operation.and_then(|operation| operation.outcome) {
                        self.note_result(&outcome);
                    }
                }
                Err(error) => self.say(&error.to_string()),
            }
            sleep_until(next_run_at).await;
        }
    }

    /// A person runs `deploy`. If it gives up, autoscaling does the rest, unless that needs a person.
    async fn release(&self) {
        if let Some(at_s) = self.plan.release_at_s {
            let image = self.world.with(|world| world.add_built_image("v2", Flaw::None));
            sleep(Duration::from_secs(at_s)).await;
            let result = Box::pin(self.deploy(image)).await;
            self.say(&format!("deploy: {result}"));

            if self.plan.fault.refuses_clones() {
                sleep_until(self.started_at + Duration::from_secs(self.plan.until_s + TICK_S))
                    .await;
                let result = Box::pin(self.deploy(image)).await;
                self.say(&format!("deploy again: {result}"));
            }
        }
        pending::<()>().await;
    }

    async fn deploy(&self, image: u64) -> String {
        let mut controller = self.controller(PERSON);
        let seen = match controller.read_for_release().await {
            Ok(seen) => seen,
            Err(error) => return error.to_string(),
        };
        let Some(image) = seen.snapshots.iter().find(|snapshot| snapshot.id == image) else {
            return "the snapshot is not listed".to_owned();
        };

        let deployment = Deployment::of(image, None, &seen, &self.setup.spec).unwrap();
        let end = controller.deploy(&deployment, &|_| {}, Arc::new(|_| {}), pending()).await;
        format!("{:?}", end.result)
    }
}
