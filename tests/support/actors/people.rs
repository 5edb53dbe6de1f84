//! Manual changes to the cluster.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::{Cloud, NewDroplet};
use dropscale::cluster::{DropletId, PROTECT_TAG};
use dropscale::observe::MetricSelection;
use dropscale::scaling::{Change, Operation, Selection, adopt};
use dropscale::simulator::{Droplet, World};
use fastrand::Rng;
use tokio::time::sleep;

use super::controllers::ADOPTER;
use super::{RandomRun, Tally, lock};
use crate::support::driving;
use crate::support::driving::Drive;

impl RandomRun {
    /// Makes manual changes from time to time, until the faults end.
    pub(super) async fn meddle(self) {
        let Some(every) = self.plan.people_every else { return };
        let mut rng = Rng::with_seed(self.plan.seed ^ 0xbeef);
        loop {
            sleep(every.mul_f64(0.2 + rng.f64() * 1.6)).await;
            if lock(&self.chaos).is_over() {
                return;
            }
            self.world.with(|world| {
                if let Some((what, droplet)) = self.do_something(&mut rng, world) {
                    lock(&self.checker).people(&what, droplet, world);
                }
            });
        }
    }

    /// People take a clone out of the load balancer, all other droplets fall sick, and people
    /// confirm the removal of the first.
    pub(super) async fn remove_last_healthy_clone(self) -> Result<Tally, String> {
        lock(&self.chaos).end(false);
        self.world.with(World::stop_faults);
        let person = self.life(self.plan.actors[0], 1);
        let controller = person.controller(person.nonces());
        let run = async |change| {
            controller.run(Operation::requested(change), Arc::new(|_| {}), pending()).await
        };
        run(Change::Up(1)).await;
        let clone = self.world.with(|world| {
            let is_clone =
                |droplet: &&Droplet| droplet.tags.contains(&self.plan.spec.ownership_tag());
            let clone = world.droplets().find(is_clone).unwrap().id;
            let members =
                world.droplets().filter(|droplet| droplet.tags.contains(&self.plan.spec.tag));
            for id in members.map(|droplet| droplet.id).collect::<Vec<_>>() {
                world.set_unhealthy(id, id != clone);
            }
            world.detach_by_hand(clone);
            lock(&self.checker).people("detach one, and make the others sick", clone, world);
            clone
        });
        self.wait(Duration::from_mins(30)).await?;
        run(Change::Down(Selection::Droplets(vec![DropletId(clone)]))).await;
        Ok(self.tally(Duration::ZERO))
    }

    /// In one web cluster of seven, every droplet fails the health check until the faults end,
    /// including those that are added.
    pub(super) async fn break_health_check(self) {
        if self.plan.seed % 7 != 5 || self.plan.has_jobs() {
            return;
        }
        sleep(self.plan.chaos / 10).await;

        let mut failing = BTreeSet::new();
        while !lock(&self.chaos).is_over() {
            self.world.with(|world| {
                let members =
                    world.droplets().filter(|droplet| droplet.tags.contains(&self.plan.spec.tag));
                let passing: Vec<u64> = members
                    .filter(|droplet| !droplet.unhealthy)
                    .map(|droplet| droplet.id)
                    .collect();
                for id in passing {
                    failing.insert(id);
                    world.set_unhealthy(id, true);
                    lock(&self.checker).people(
                        &format!("break the health check of {id}"),
                        id,
                        world,
                    );
                }
            });
            sleep(self.plan.spec.timing.step_poll).await;
        }

        self.world.with(|world| {
            for id in failing {
                world.set_unhealthy(id, false);
                lock(&self.checker).people(&format!("correct the health check of {id}"), id, world);
            }
        });
    }

    /// Changes a droplet other than the base. Returns the change and the droplet.
    fn do_something(&self, rng: &mut Rng, world: &mut World) -> Option<(String, u64)> {
        let spec = &self.plan.spec;
        if rng.u8(0..9) == 0 {
            world.scale_load(if rng.bool() { 2.5 } else { 0.4 });
            return None;
        }
        if rng.u8(0..9) == 0 {
            let name = if rng.bool() {
                format!("{}{:03}", spec.clone_prefix, rng.u8(1..9))
            } else {
                "db-1".to_owned()
            };
            return Self::create(world, &name, &spec.tag);
        }
        let candidates: Vec<(u64, String)> = world
            .droplets()
            .filter(|d| d.name != spec.base_droplet && d.name.starts_with(&spec.clone_prefix))
            .map(|d| (d.id, d.name.clone()))
            .collect();
        let (id, name) = rng.choice(candidates)?;
        let ownership = spec.ownership_tag();
        let what = match rng.u8(0..13) {
            0 | 1 => {
                world.delete_by_hand(id);
                "delete"
            }
            2 => {
                world.rename(id, if rng.bool() { "old-web" } else { "web007" });
                "rename"
            }
            3 => {
                world.untag_droplet(&spec.tag, id).ok()?;
                "untag"
            }
            4 | 5 => {
                world.detach_by_hand(id);
                "detach"
            }
            6 => {
                world.create_tag(PROTECT_TAG).ok()?;
                world.tag_droplet(PROTECT_TAG, id).ok()?;
                "protect"
            }
            7 => {
                world.power_off(id);
                "power off"
            }
            8 if self.plan.has_jobs() => {
                world.set_unhealthy(id, true);
                lock(&self.workers.queue).frozen.push(id);
                "freeze"
            }
            8 | 9 => {
                world.set_unhealthy(id, true);
                "make sick"
            }
            10 => {
                world.set_unhealthy(id, false);
                "cure"
            }
            11 if rng.bool() => {
                tokio::spawn(self.clone().adopt(id, rng.bool()));
                return None;
            }
            11 => {
                world.untag_droplet(&ownership, id).ok()?;
                if rng.bool() {
                    tokio::spawn(self.clone().adopt(id, rng.bool()));
                }
                "disown"
            }
            _ => {
                world.set_agent(id, false);
                "silence"
            }
        };
        Some((format!("{what} {id} ({name})"), id))
    }

    /// Runs `adopt` for a droplet, and tries again a few times. A patient person first waits until
    /// the API shows everything.
    pub(super) async fn adopt(self, id: u64, is_patient: bool) {
        let mut known = BTreeSet::new();
        if is_patient {
            known = self
                .world
                .with(|world| world.droplet(id).map(|droplet| droplet.tags.clone()))
                .unwrap_or_default();
            sleep(self.plan.grace()).await;
        }
        for _ in 0..5 {
            if lock(&self.chaos).is_over() {
                return;
            }
            if self.try_to_adopt(DropletId(id)).await.is_some() {
                return self.world.with(|world| {
                    lock(&self.workers.queue).start_again(id, world);
                    lock(&self.checker).check_adopted(id, &known, world);
                });
            }
            sleep(Duration::from_secs(30)).await;
        }
    }

    /// Makes the requests of the command, which refuses while an operation runs.
    async fn try_to_adopt(&self, id: DropletId) -> Option<()> {
        let (cloud, spec) =
            (self.life(self.plan.next, ADOPTER).cloud(), Arc::new(self.plan.spec.clone()));
        let seen =
            driving::observer(Arc::clone(&cloud), Arc::clone(&spec), MetricSelection::default())
                .read()
                .await
                .ok()?;
        seen.require_base(&spec)
            .and(seen.require_known_tags())
            .ok()
            .filter(|()| seen.lock().is_none())?;
        cloud.create_tag(&spec.ownership_tag()).await.ok()?;
        adopt(&*cloud, &spec, &seen, id).await.ok()
    }

    fn create(world: &mut World, name: &str, tag: &str) -> Option<(String, u64)> {
        let image = world.images().last()?.id;
        let new = NewDroplet {
            name: name.to_owned(),
            region: world.scenario().region.clone(),
            size: "s-1vcpu-1gb".to_owned(),
            image,
            tags: vec![tag.to_owned()],
            monitoring: true,
            ..NewDroplet::default()
        };
        let (id, _) = world.create_droplet(&new).ok()?;
        Some((format!("create {id} ({name})"), id))
    }
}
