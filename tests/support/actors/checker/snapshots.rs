//! No snapshot that is needed or foreign is ever deleted. The checker knows who took each one, and
//! reads no proof. Nor is one deleted that no confirmed plan for the released version has named.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dropscale::cluster::Release;
use dropscale::simulator::{Call, World};

use super::super::snapshots::{CONFIGURED, kept_by};
use super::Checker;
use crate::support::promises::{self, DeletedSnapshot};

/// For this long, dropscale trusts the lists that it has read for a deletion.
const LISTS_VALID_FOR: Duration = Duration::from_secs(30);

#[derive(Default)]
pub struct KnownSnapshots {
    seed: u64,
    /// Those that were ever rejected or rolled back, and may go however new they are.
    pub rejected: BTreeSet<u64>,
    /// Those that a clone has run.
    served: BTreeSet<u64>,
    /// Those that were taken before the first release, about which no record can tell.
    pub older_than_records: BTreeSet<u64>,
    /// What confirmed plans have named for deletion, by the snapshot that they release.
    named: BTreeMap<u64, BTreeSet<u64>>,
    /// Those that `deploy` took.
    pub taken: BTreeSet<u64>,
    /// When people renamed one, or another cluster released it.
    pub claimed: BTreeMap<u64, i64>,
    /// The names before the last request.
    names: BTreeMap<u64, String>,
}

impl KnownSnapshots {
    pub fn new(seed: u64) -> Self {
        Self { seed, ..Self::default() }
    }

    pub fn confirm_plan(&mut self, released: u64, named: Vec<u64>) {
        self.named.entry(released).or_default().extend(named);
    }

    /// Returns true if a snapshot has never served, and neither has a newer one.
    fn is_older_untried(&self, id: u64) -> bool {
        let is_untried =
            |id: &u64| !self.served.contains(id) && !self.older_than_records.contains(id);
        is_untried(&id) && self.taken.range(id + 1..).any(is_untried)
    }
}

impl Checker {
    pub fn remember_snapshots(&mut self, call: &Call, world: &World) {
        if call.method == "GET" {
            return;
        }
        let ours = world.droplets().filter(|droplet| self.ours.contains(&droplet.id));
        self.snapshots.served.extend(ours.map(|clone| clone.image));

        if deleted_snapshot(call).is_some() {
            self.snapshots.names =
                world.images().iter().map(|image| (image.id, image.name.clone())).collect();
        }
    }

    pub(super) fn check_deleted_snapshot(&mut self, call: &Call, world: &World) -> Option<String> {
        let id = deleted_snapshot(call)?;
        let name = self.snapshots.names.get(&id).cloned()?;
        self.tally.snapshots_deleted += 1;
        let unnoticed_ms = i64::try_from((self.grace + LISTS_VALID_FOR).as_millis()).unwrap();
        let is_known = |at_ms: i64| world.now_ms() - at_ms > unnoticed_ms;
        let is_run = world
            .droplets()
            .any(|it| it.image == id && (self.ours.contains(&it.id) || is_known(it.created_at_ms)));
        let tags = world.droplets().flat_map(|droplet| &droplet.tags);
        let release = tags.filter_map(|tag| Release::parse(&self.spec.clone_prefix, tag)).max();
        // People can erase the tag of the release during its last step.
        let is_released =
            |image: u64| release.as_ref().is_none_or(|release| release.in_use.image == image);
        let is_named = self
            .snapshots
            .named
            .iter()
            .any(|(image, named)| is_released(*image) && named.contains(&id));
        let keep = kept_by(call.caller, self.snapshots.seed);
        let newer = self.snapshots.taken.range(id + 1..).count();
        let has_place =
            !self.snapshots.rejected.contains(&id) && !self.snapshots.is_older_untried(id);
        let is_claimed = self.snapshots.claimed.get(&id).is_some_and(|at_ms| is_known(*at_ms));
        let is_in_release =
            release.is_some_and(|it| [it.in_use.image, it.other.image].contains(&id));

        if !is_named {
            return Some(format!("snapshot {id} was deleted, which no confirmed plan named"));
        }
        let snapshot = DeletedSnapshot {
            is_surplus: keep.is_some_and(|keep| newer >= keep || !has_place),
            is_taken_by_deploy: self.snapshots.taken.contains(&id),
            is_used: name == CONFIGURED || is_claimed || is_run || is_in_release,
        };
        let breach = promises::check_deleted_snapshot(&snapshot).err()?;
        Some(format!("snapshot {id} was deleted although {breach}"))
    }
}

fn deleted_snapshot(call: &Call) -> Option<u64> {
    call.path.strip_prefix("/v2/snapshots/").filter(|_| call.method == "DELETE")?.parse().ok()
}
