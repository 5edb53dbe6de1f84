//! A person who reboots single droplets or all in a series, and allows that to interrupt their
//! jobs.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{DropletId, Role};
use dropscale::observe::MetricSelection;
use dropscale::scaling::{Change, Operation};
use dropscale::scaling::{Phase, Reporter, Scaler};
use fastrand::Rng;
use tokio::time::sleep;

use super::controllers::Living;
use super::{RandomRun, lock};
use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::driving::Operate;

/// Each reboot has a caller of its own, from this number on.
const FIRST_CALLER: u32 = 800_000;

/// About how many requests a reboot takes.
const REQUESTS: u64 = 60;

const FIRST_SERIES_CALLER: u32 = 850_000;

/// From nearly punctual results to those that never arrive in time.
const LAGS_S: [u64; 5] = [5, 40, 70, 150, 1000];

type BrokenDroplets = Arc<Mutex<BTreeSet<u64>>>;

impl RandomRun {
    /// In every fourth seed, reboots all droplets again and again while health results are late.
    pub(super) async fn reboot_in_series(self) {
        if self.plan.seed % 4 != 1 {
            return;
        }
        let mut rng = Rng::with_seed(self.plan.seed ^ 0x5e71);
        for caller in FIRST_SERIES_CALLER.. {
            sleep(Duration::from_secs(rng.u64(20..300))).await;
            if lock(&self.chaos).is_over() {
                return;
            }
            let broken = BrokenDroplets::default();
            let died = lock(&self.chaos).born(caller, rng.bool().then_some(REQUESTS * 10));
            self.delay_results(Duration::from_secs(rng.choice(LAGS_S).unwrap()));
            tokio::select! {
                biased;
                () = died.notified() => lock(&self.checker).note(&self.clock, &format!("{caller} is dead")),
                () = self.end_of_faults() => {}
                () = Box::pin(self.life(self.plan.next, caller).reboot_all(&broken)) => {}
            }
            self.delay_results(self.plan.scenario.metrics.lag);
            for id in lock(&broken).iter() {
                self.set_application(*id, true);
            }
        }
    }

    async fn end_of_faults(&self) {
        while !lock(&self.chaos).is_over() {
            sleep(Duration::from_secs(5)).await;
        }
    }

    fn delay_results(&self, lag: Duration) {
        self.world.with(|world| world.set_metrics_lag(lag));
        lock(&self.checker).set_late_results(&self.clock, lag > self.plan.scenario.metrics.lag);
    }

    fn set_application(&self, id: u64, is_running: bool) {
        self.world.with(|world| {
            world.set_unhealthy(id, !is_running);
            lock(&self.checker).people(
                &format!("the application of {id} runs: {is_running}"),
                id,
                world,
            );
        });
    }

    /// Reboots any droplet from time to time, until the faults end. Some of these commands are
    /// killed.
    pub(super) async fn reboot_droplets(self) {
        let Some(every) = self.plan.people_every else { return };
        let mut rng = Rng::with_seed(self.plan.seed ^ 0xb007);
        for caller in FIRST_CALLER.. {
            sleep(every.mul_f64(rng.f64() * 3.0)).await;
            if lock(&self.chaos).is_over() {
                return;
            }
            let died = lock(&self.chaos).born(caller, rng.bool().then_some(REQUESTS));
            tokio::select! {
                biased;
                () = died.notified() => lock(&self.checker).note(&self.clock, &format!("{caller} is dead")),
                () = Box::pin(self.life(self.plan.next, caller).reboot()) => {}
            }
        }
    }
}

impl Living {
    async fn reboot_all(mut self, broken: &BrokenDroplets) {
        let nonces = self.nonces();
        let mut controller = self.controller(nonces);
        let Ok(evaluation) = controller.evaluate().await else { return };
        let mut series = crate::support::driving::reboots();
        for member in
            evaluation.observation.members.iter().rev().filter(|member| member.role != Role::Guest)
        {
            series.add(member);
        }

        let method =
            if self.rng.bool() { RebootMethod::Graceful } else { RebootMethod::PowerCycle };
        let doomed = series.waiting.get(self.rng.usize(0..4)).map(|droplet| droplet.id.0);
        let report = self.watch_series(method, doomed, Arc::clone(broken));
        let end = controller.reboot_series(&mut series, method, report).await;

        let mut checker = lock(&self.run.checker);
        let failure = series.failed.and_then(|state| state.outcome);
        checker.note(&self.run.clock, &format!("the series ends: {end:?}, {failure:?}"));
        if series.waiting.is_empty() {
            checker.check_series_proven(&self.run.clock, self.caller);
        }
    }

    /// Tells the checker where a series is, and keeps the application of `doomed` from returning.
    fn watch_series(
        &self,
        method: RebootMethod,
        doomed: Option<u64>,
        broken: BrokenDroplets,
    ) -> Reporter {
        let run = self.run.clone();
        let caller = self.caller;
        let booted = Mutex::new(BTreeSet::new());
        Arc::new(move |state| {
            let Some(DropletId(id)) = state.clones.first().and_then(|clone| clone.droplet) else {
                return;
            };
            if !["reboot", "power_cycle"].contains(&state.kind.key()) {
                return;
            }
            lock(&run.checker).series_reaches(&run.clock, caller, id, method);
            if state.outcome.is_some() {
                lock(&run.checker).series_leaves(caller);
            }

            let is_returning =
                state.current().is_some_and(|it| matches!(it.phase, Phase::Attach | Phase::Health));
            if is_returning && lock(&booted).insert(id) {
                lock(&run.checker).series_awaits(caller, id);
                if doomed == Some(id) {
                    lock(&broken).insert(id);
                    lock(&run.checker).tally.series_broken += 1;
                    run.set_application(id, false);
                }
            }
        })
    }

    async fn reboot(mut self) {
        let ids = self
            .run
            .world
            .with(|world| world.droplets().map(|droplet| droplet.id).collect::<Vec<_>>());
        let id = self.rng.choice(ids).unwrap();
        let method =
            if self.rng.bool() { RebootMethod::Graceful } else { RebootMethod::PowerCycle };
        lock(&self.run.checker).asks_for_reboot(&self.run.clock, self.caller, id, method);
        let cloud = self.cloud();
        let observer =
            driving::observer(Arc::clone(&cloud), self.spec(), MetricSelection::default());
        let scaler = Scaler::new(cloud, self.spec(), self.policy(), self.nonces());
        let requested = Operation::requested(Change::Reboot(DropletId(id), method));
        let operation = scaler.operate(observer, requested, Arc::new(|_| {})).await;
        lock(&self.run.checker).note(&self.run.clock, &operation.outcome.unwrap().text().plain());
    }
}
