//! A person who takes a droplet out as soon as clones are on their way or a lock may be open, and
//! puts it back soon afterwards. Some of these commands are killed.

use std::time::Duration;

use dropscale::cluster::DropletId;
use dropscale::scaling::Change;
use fastrand::Rng;
use tokio::time::sleep;

use super::controllers::Living;
use super::{RandomRun, lock};
use crate::support::driving::Drive;

/// Each command has a caller of its own, from this number on.
const FIRST_CALLER: u32 = 880_000;

/// About how many requests both commands take.
const REQUESTS: u64 = 80;

impl RandomRun {
    /// Does so in every third seed, until the faults end.
    pub(super) async fn interrupt_waits(self) {
        if !self.plan.seed.is_multiple_of(3) || self.plan.has_jobs() {
            return;
        }
        let mut rng = Rng::with_seed(self.plan.seed ^ 0xa51d);
        for caller in FIRST_CALLER.. {
            sleep(Duration::from_secs(rng.u64(1..20))).await;
            if lock(&self.chaos).is_over() {
                return;
            }
            let Some(id) = self.choose_during_wait(&mut rng) else { continue };

            lock(&self.checker).requested.insert(id);
            let died = lock(&self.chaos).born(caller, rng.bool().then_some(REQUESTS));
            let life = self.life(self.plan.next, caller);
            tokio::select! {
                biased;
                () = died.notified() => lock(&self.checker).note(&self.clock, &format!("{caller} is dead")),
                () = Box::pin(life.interrupt(DropletId(id))) => {}
            }
        }
    }

    fn choose_during_wait(&self, rng: &mut Rng) -> Option<u64> {
        self.world.with(|world| {
            let droplets = world.droplets_tagged(&self.plan.spec.tag);
            let mut tags = droplets.iter().flat_map(|droplet| &droplet.tags);
            let signs = ["dropscale:pending:", "dropscale-series:"];
            tags.find(|tag| signs.iter().any(|sign| tag.starts_with(sign)))?;
            Some(rng.choice(droplets)?.id)
        })
    }
}

impl Living {
    async fn interrupt(self, id: DropletId) {
        let mut controller = self.controller(self.nonces());
        for change in [Change::Detach(id), Change::Attach(id)] {
            let outcome = controller.request(change.clone()).await.and_then(|state| state.outcome);
            let mut checker = lock(&self.run.checker);
            checker.note(&self.run.clock, &format!("{change:?} ends: {outcome:?}"));
            checker.tally.interrupted += u64::from(outcome.is_some_and(|it| it.is_done()));
        }
    }
}
