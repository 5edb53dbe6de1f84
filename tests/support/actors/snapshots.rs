//! `release.keep_snapshots` in the runs with releases, while people and another cluster take an
//! interest in the same snapshots.

use std::time::Duration;

use dropscale::cloud::NewDroplet;
use dropscale::cluster::{Release, ReleaseState, Version};
use dropscale::policy::SnapshotRetention;
use dropscale::simulator::{Flaw, World};
use fastrand::Rng;
use tokio::time::sleep;

use super::plan::Plan;
use super::{RandomRun, lock};

/// The name of the snapshots that `deploy` takes, and of some that people take.
pub const FRESH: &str = "fresh";

/// The snapshot in the configuration of the other cluster.
pub const CONFIGURED: &str = "api-snapshot";

/// Returns `release.keep_snapshots`. Each process has its own, and a few have none.
pub fn kept_by(caller: u32, seed: u64) -> Option<usize> {
    let mut rng = Rng::with_seed(seed ^ (u64::from(caller) << 32));
    rng.choice([None, Some(1), Some(1), Some(1), Some(2), Some(3), Some(5)]).unwrap()
}

impl Plan {
    pub(super) fn retention(&self, caller: u32) -> SnapshotRetention {
        let keep = if self.has_releases() { kept_by(caller, self.seed) } else { None };
        SnapshotRetention { keep, configured: vec![CONFIGURED.to_owned()] }
    }
}

impl RandomRun {
    /// Adds the snapshot that `deploy` takes without an argument, and returns its ID.
    pub(super) fn take_snapshot_for_release(&self, rng: &mut Rng) -> u64 {
        let name = if rng.u8(0..8) == 0 { CONFIGURED } else { FRESH };
        let id = self.world.with(|world| world.add_snapshot(name, Flaw::None));
        lock(&self.checker).snapshots.taken.insert(id);
        id
    }

    /// Leaves the snapshots of earlier releases, so that most runs have something to delete.
    pub(super) fn add_earlier_snapshots(&self) {
        let mut rng = Rng::with_seed(self.plan.seed ^ 0x5a);
        for _ in 0..if self.plan.has_releases() { 6 } else { 0 } {
            let id = self.take_snapshot_for_release(&mut rng);
            lock(&self.checker).snapshots.older_than_records.insert(id);
            self.world.with(|world| {
                let image = world.images().iter().find(|image| image.id == id).unwrap();
                let mut checksum = fnv::FnvHasher::default();
                std::hash::Hasher::write(&mut checksum, image.name.as_bytes());
                let checksum = std::hash::Hasher::finish(&checksum);
                world
                    .create_tag(&format!(
                        "dropscale-snapshot:web:{}:{id}:{checksum:016x}",
                        image.droplet
                    ))
                    .unwrap();
            });
        }
    }

    pub(super) async fn meddle_with_snapshots(self) {
        let mut rng = Rng::with_seed(self.plan.seed ^ 0x5a5a);
        for number in 1..=if self.plan.has_releases() { 8 } else { 0 } {
            sleep(Duration::from_secs(rng.u64(0..400))).await;
            if lock(&self.chaos).is_over() {
                return;
            }
            self.world.with(|world| self.use_a_snapshot(world, number, &mut rng));
        }
    }

    fn use_a_snapshot(&self, world: &mut World, number: u32, rng: &mut Rng) {
        let others = world.images().iter().filter(|image| image.name != self.plan.spec.snapshot);
        let Some(image) = rng.choice(others.map(|image| image.id).collect::<Vec<_>>()) else {
            return;
        };
        let version = Version { image, size: "s-1vcpu-2gb".to_owned() };
        let what = match rng.u8(0..5) {
            0 => {
                world.add_snapshot(FRESH, Flaw::None);
                return;
            }
            1 => {
                world.rename_snapshot(image, &format!("kept-{number}"));
                "renames"
            }
            2 => {
                let release = Release {
                    number,
                    state: ReleaseState::Trial,
                    in_use: version.clone(),
                    other: version,
                    has_extra: false,
                };
                world.create_tag(&release.tag("api")).unwrap();
                "releases to another cluster"
            }
            3 => {
                let record = format!(
                    "dropscale-deploy:api:1700000000:{number}:{number}:1700000000:release:{image}:\
                     s:::::3::ci"
                );
                world.create_tag(&record).unwrap();
                "has released to another cluster"
            }
            _ => {
                let (name, region) = (format!("staging-{number}"), world.scenario().region.clone());
                let has_room = world.droplets().count() + self.plan.policy.max + 4
                    < world.scenario().account.droplet_limit;
                let new =
                    NewDroplet { name, region, size: version.size, image, ..NewDroplet::default() };
                if !has_room || world.create_droplet(&new).is_err() {
                    return;
                }
                // The checker sees it running.
                return lock(&self.checker)
                    .account_changed(&format!("creates a droplet from snapshot {image}"), world);
            }
        };
        let mut checker = lock(&self.checker);
        checker.snapshots.claimed.entry(image).or_insert(world.now_ms());
        checker.account_changed(&format!("{what} snapshot {image}"), world);
    }
}
