//! A person who reboots droplets, and allows that to interrupt their jobs.

use std::sync::Arc;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletId;
use dropscale::control::scaling as program;
use dropscale::observe::{MetricSelection, Observer};
use dropscale::scaling::Scaler;
use fastrand::Rng;
use tokio::time::sleep;

use super::controllers::Living;
use super::{RandomRun, lock};

/// Each reboot has a caller of its own, from this number on.
const FIRST_CALLER: u32 = 800_000;

/// About how many requests a reboot takes.
const REQUESTS: u64 = 60;

impl RandomRun {
    /// Reboots any droplet from time to time, until the faults end. Some of these commands are killed.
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
    async fn reboot(mut self) {
        let ids = self.run.world.with(|world| world.droplets().map(|droplet| droplet.id).collect::<Vec<_>>());
        let id = self.rng.choice(ids).unwrap();
        let method = if self.rng.bool() { RebootMethod::Graceful } else { RebootMethod::PowerCycle };
        lock(&self.run.checker).asks_for_reboot(&self.run.clock, self.caller, id, method);
        let cloud = self.cloud();
        let observer = Observer::new(Arc::clone(&cloud), self.spec(), MetricSelection::default());
        let scaler = Scaler::new(cloud, self.spec(), self.policy(), self.nonces());
        let requested = program::Operation::requested(program::Change::Reboot(DropletId(id), method));
        let operation = scaler.run_any(observer, requested, Arc::new(|_| {})).await;
        lock(&self.run.checker).note(&self.run.clock, operation.outcome.unwrap().text());
    }
}
