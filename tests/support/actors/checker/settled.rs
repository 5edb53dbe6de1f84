//! The expected final state: nothing is unfinished, no operation tag remains, and every clone
//! serves unless a person changed it.

use dropscale::cluster::{OperationTag, PROTECT_TAG, RETIRED_TAG, Release, Version};
use dropscale::simulator::World;

use super::super::releases::SIZES;
use super::Checker;
use super::seen::{Seen, is_check_tag, is_operation_tag, now_of};
use crate::support::promises::{self, Breach, RemainingDroplet};

/// DigitalOcean may take this long to create a droplet.
const LONGEST_CREATION_S: i64 = 3600;

impl Checker {
    /// Returns what is wrong, if anything.
    pub fn check_settled(&mut self, world: &World) -> Result<(), String> {
        self.droplets = self.look_at(world);
        self.follow_limits(now_of(world));
        let is_being_created = |seen: &Seen| {
            let adding = seen.tags.iter().find_map(|tag| OperationTag::parse_adding(tag));
            let since_s = adding.map(|operation| world.now_ms() / 1000 - operation.at.as_second());
            seen.status == "new" && since_s.is_some_and(|seconds| seconds < LONGEST_CREATION_S)
        };
        let ours = self.droplets.iter().filter(|(id, _)| self.ours.contains(id));
        // With changing traffic, there can always be a new one.
        for (id, seen) in ours.filter(|(_, seen)| !is_being_created(seen)) {
            self.check_clone(*id, seen)
                .map_err(|why| format!("{} (droplet {id}): {why}: {seen:?}", seen.name))?;
        }
        self.check_reboots_ended()?;
        self.check_count(world)?;
        let is_used = |tag: &str| self.droplets.values().any(|d| d.tags.contains(tag));
        let is_stray = |tag: &str| {
            [
                "dropscale:claim:",
                "dropscale-series:",
                "dropscale-waiting:",
                "dropscale-busy:",
                "dropscale-returned:",
            ]
            .iter()
            .any(|start| tag.starts_with(start))
                || is_check_tag(tag)
                || (is_operation_tag(tag) && !is_used(tag))
        };
        if self
            .droplets
            .values()
            .flat_map(|seen| &seen.tags)
            .any(|tag| tag.starts_with("dropscale:deploying:"))
        {
            return Err("a release has not ended".to_owned());
        }
        match world.tags().into_iter().find(|(tag, _)| is_stray(tag)) {
            Some((tag, _)) => Err(format!("the tag {tag} is left")),
            None => Ok(()),
        }
    }

    fn check_clone(&self, id: u64, seen: &Seen) -> Result<(), Breach> {
        let was_kept = self.taken_back.contains_key(&id) && seen.tags.contains(PROTECT_TAG);
        let by_people = was_kept || self.touched.contains_key(&id) || self.requested.contains(&id);
        let is_kept_by_people = by_people && seen.tags.contains(PROTECT_TAG);
        let serves = seen.attached && seen.status == "active" && seen.tags.contains(&self.spec.tag);
        promises::check_remaining_droplet(&RemainingDroplet {
            has_operation: seen.has_operation() && !is_kept_by_people,
            is_accounted_for: serves || by_people,
        })
    }

    fn version_in_use(&self) -> Option<Version> {
        let tags = self.droplets.values().flat_map(|seen| &seen.tags);
        tags.filter_map(|tag| Release::parse(&self.spec.clone_prefix, tag))
            .max()
            .map(|release| release.in_use)
    }

    /// Returns true if the account, the spending limit and the snapshot in use allow another clone.
    fn can_add(&self, world: &World) -> bool {
        let in_use = self.version_in_use();
        let has_image = world.images().iter().any(|image| {
            in_use.as_ref().map_or(image.name == self.spec.snapshot, |v| v.image == image.id)
        });
        let price = SIZES
            .iter()
            .find(|(slug, _)| in_use.as_ref().is_none_or(|version| version.size == *slug))
            .unwrap()
            .1;
        let is_affordable =
            self.policy.max_monthly_cost.is_none_or(|limit| self.monthly_cost() + price <= limit);
        has_image
            && is_affordable
            && world.droplets().count() < world.scenario().account.droplet_limit
    }

    fn check_count(&self, world: &World) -> Result<(), String> {
        let (min, max) = (self.policy.min, self.policy.max);
        let serving = self.in_rotation(&self.droplets).filter(|d| d.answers).count();
        let describe = || {
            self.droplets.values().filter(|d| d.tags.contains(&self.spec.tag)).collect::<Vec<_>>()
        };
        let is_base = |d: &&Seen| d.name == self.spec.base_droplet;
        let clones = self
            .droplets
            .iter()
            .filter(|(id, d)| self.ours.contains(id) && !is_base(d))
            .map(|(_, d)| d);
        // A clone without the cluster's tag may still be behind a load balancer that selects by
        // another one.
        let clones: Vec<&Seen> =
            clones.filter(|d| d.is_in_rotation(true) && d.tags.contains(&self.spec.tag)).collect();
        // After a release, autoscaling keeps the only clone that runs its version.
        let is_current = |d: &Seen| {
            d.answers && self.version_in_use().is_some_and(|version| version.image == d.image)
        };
        let is_last = |d: &Seen| {
            is_current(d) && clones.iter().filter(|other| is_current(other)).count() == 1
        };
        let is_removable = clones.iter().any(|d| !d.tags.contains(PROTECT_TAG) && !is_last(d));
        let explain = |breach: Breach| format!("{breach}: {:?}", describe());
        if is_removable && serving > min {
            let is_base_replaced = self.members().any(|seen| seen.tags.contains(RETIRED_TAG));
            let beyond = promises::BeyondMaximum { has_extra: false, is_base_replaced };
            promises::check_maximum(clones.len() + 1, max, beyond).map_err(explain)?;
        }
        if self.can_add(world) && self.members().count() < max {
            promises::check_minimum(serving, min).map_err(explain)?;
        }
        Ok(())
    }
}
