//! A person who replaces any droplet, whether or not that is allowed. Some of these commands are
//! killed.

use std::sync::Arc;
use std::time::Duration;

use dropscale::worker::Replacement;
use fastrand::Rng;
use tokio::time::sleep;

use super::controllers::Living;
use super::{RandomRun, lock};
use crate::support::driving::Drive;

/// Each command has a caller of its own, from this number on.
const FIRST_CALLER: u32 = 870_000;

/// About how many requests a replacement takes.
const REQUESTS: u64 = 200;

impl RandomRun {
    /// Does so in every fourth seed, until the faults end.
    pub(super) async fn replace_droplets(self) {
        if self.plan.seed % 4 != 2 {
            return;
        }
        let mut rng = Rng::with_seed(self.plan.seed ^ 0x4e91);
        for caller in FIRST_CALLER.. {
            sleep(Duration::from_secs(rng.u64(20..300))).await;
            if lock(&self.chaos).is_over() {
                return;
            }
            let died = lock(&self.chaos).born(caller, rng.bool().then_some(REQUESTS));
            tokio::select! {
                biased;
                () = died.notified() => lock(&self.checker).note(&self.clock, &format!("{caller} is dead")),
                () = Box::pin(self.life(self.plan.next, caller).replace()) => {}
            }
        }
    }
}

impl Living {
    async fn replace(mut self) {
        let mut controller = self.controller(self.nonces());
        let Ok(evaluation) = controller.evaluate().await else { return };
        let Some(member) = self.rng.choice(&evaluation.observation.members) else { return };

        let may_remove_first = self.rng.bool();
        let mut replacement = Replacement::new(member.droplet.clone(), may_remove_first);
        let end = controller.replace_clone(&mut replacement, Arc::new(|_| {})).await;

        let mut checker = lock(&self.run.checker);
        checker.note(&self.run.clock, &format!("replacing {} ends: {end:?}", member.droplet.name));
        checker.tally.replaced += u64::from(end.is_ok());
    }
}
