//! What only applies to workers. `Queue` checks that no request interrupts a job.

use std::collections::BTreeMap;

use dropscale::cluster::{OperationTag, elapsed, parse_replaces};
use dropscale::simulator::{Call, World};
use jiff::Timestamp;

use super::super::plan::ActorKind;
use super::super::releases::HELPER;
use super::Checker;
use super::seen::{Seen, is_finishing_tag, is_operation_tag, now_of};

fn nonce(tag: &str) -> String {
    tag.rsplit(':').next().unwrap().to_owned()
}

impl Checker {
    /// Records whether `clone.check` fails everywhere.
    pub fn set_check_broken(&mut self, is_broken: bool, world: &World) {
        if is_broken != self.is_check_broken {
            self.step(
                now_of(world),
                if is_broken { "the check is broken" } else { "the check works again" },
            );
            (self.is_check_broken, self.health_changed) = (is_broken, now_of(world));
            self.droplets = self.look_at(world);
        }
    }

    pub(super) fn follow_drains(&mut self) {
        for (id, seen) in &self.droplets {
            self.asked.extend(
                seen.tags.iter().filter(|tag| is_finishing_tag(tag)).map(|tag| (*id, nonce(tag))),
            );
        }
    }

    /// Returns true for the tag that reports a worker idle. It needs no lock.
    pub(super) fn is_report(&self, id: u64, tag: &str) -> bool {
        OperationTag::parse_draining(tag).is_some() && self.asked.contains(&(id, nonce(tag)))
    }

    /// Returns the worker whose removal the last request has started.
    pub(super) fn find_marked(&self, before: &BTreeMap<u64, Seen>) -> Option<u64> {
        let is_marked = |id: &u64, is: &Seen| {
            let was_free = before.get(id).is_some_and(|was| !was.has_operation());
            was_free && is.tags.iter().any(|tag| is_operation_tag(tag) && !self.is_report(*id, tag))
        };
        self.droplets.iter().find(|(id, is)| self.has_jobs && is_marked(id, is)).map(|(id, _)| *id)
    }

    /// A release that has no room removes one worker without a successor, and no other one while
    /// that still has jobs.
    pub(super) fn check_room(
        &mut self,
        call: &Call,
        before: &BTreeMap<u64, Seen>,
        now: Timestamp,
    ) -> Option<String> {
        // The removals of other controllers can also be those of scaling.
        let kind = self.kinds.get(usize::try_from(call.caller / 1000).ok()?);
        let is_release = kind == Some(&ActorKind::Releaser) || call.caller == HELPER;
        let id =
            self.find_marked(before).filter(|id| is_release && !self.requested.contains(id))?;
        let replaced = |seen: &Seen| {
            seen.tags.iter().find_map(|tag| parse_replaces(tag)).map(|(old, _)| old.0)
        };
        let is_paired = replaced(&before[&id]).is_some()
            || before.values().any(|new| replaced(new) == Some(id));
        let is_calm = elapsed(self.disturbed, now) > self.grace + self.spec.timing.attach;
        if is_paired || self.members().count() < self.policy.max || !is_calm {
            return None;
        }
        self.tally.made_room += 1;
        let other = self.made_room.replace(id).filter(|other| self.ours.contains(other))?;
        // One whose deletion keeps failing has no jobs left, and must not block a rollback.
        let names_it = |tag: &String| {
            tag.starts_with("dropscale-failed:") && tag.contains(&format!(":delete:{other}"))
        };
        let is_stuck = before.values().flat_map(|seen| &seen.tags).any(names_it);
        let is_busy = before.get(&other)?.is_finishing() && !is_stuck;
        is_busy.then(|| {
            format!(
                "droplet {id} drains without a successor, although droplet {other} makes room \
                 already"
            )
        })
    }
}
