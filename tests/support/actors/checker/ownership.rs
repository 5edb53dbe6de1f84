//! Controllers only change and delete what is theirs, and what they create can be traced to them.

use std::collections::{BTreeMap, BTreeSet};

use dropscale::cluster::{
    Backoff, DETACHED_TAG, OperationTag, PROTECT_TAG, ReleaseRecord, parse_replaces,
};
use dropscale::simulator::{Call, World};
use jiff::Timestamp;

use super::super::controllers::caller_of;
use super::super::plan::BALANCER_TAG;
use super::Checker;
use super::hooks::UNPREPARED_TAG;
use super::seen::{Seen, is_check_tag, is_finishing_tag, is_operation_tag, is_reboot_tag, now_of};
use crate::support::promises::{self, DeletedDroplet};

impl Checker {
    /// Records the droplets that `adopt` has just given the ownership tag.
    pub(super) fn follow_adoption(&mut self, before: &BTreeMap<u64, Seen>, world: &World) {
        let ownership = self.spec.ownership_tag();
        for (id, was) in before.iter().filter(|(_, was)| !was.tags.contains(&ownership)) {
            if self.droplets.get(id).is_some_and(|is| is.tags.contains(&ownership)) {
                self.tally.adopted += 1;
                self.people(&format!("adopt {id} ({})", was.name), *id, world);
            }
        }
    }

    /// Checks that an adopted droplet has lost the operation tags that `adopt` could know. They
    /// would get it deleted.
    pub fn check_adopted(&mut self, id: u64, known: &BTreeSet<String>, world: &World) {
        let Some(seen) = self.droplets.get(&id) else { return };
        self.tally.rescued += u64::from(known.iter().any(|tag| is_finishing_tag(tag)));
        if let Some(tag) = seen.tags.intersection(known).find(|tag| is_operation_tag(tag)) {
            self.fault(
                now_of(world),
                &format!("{} (droplet {id}) was adopted with the tag {tag}", seen.name),
            );
        }
    }

    pub(super) fn check_deleted(&self, id: u64, seen: &Seen, now: Timestamp) -> Option<String> {
        let timing = &self.spec.timing;
        let droplet = DeletedDroplet {
            is_ours: self.ours.contains(&id),
            is_base: seen.name == self.spec.base_droplet,
            tags: &seen.tags,
        };
        let is_behind_balancer = !self.has_jobs
            && seen.attached
            && !self.is_touched_within(id, now, self.grace + timing.drain + timing.shutdown);
        let result = promises::check_deleted_droplet(&droplet)
            .and(promises::check_drained(is_behind_balancer));
        let why = match result {
            Err(breach) => breach.to_string(),
            Ok(()) if !seen.has_operation() => "no operation works on it".to_owned(),
            Ok(()) => return None,
        };
        // However late the API is, a change before the last check is known.
        let is_unknown = self.is_fresh(id, now) && self.touched.get(&id) >= self.checked.get(&id);
        (!is_unknown)
            .then(|| format!("{} (droplet {id}) was deleted although {why}: {seen:?}", seen.name))
    }

    pub(super) fn check_made(
        &mut self,
        call: &Call,
        made: &[(&u64, &Seen)],
        now: Timestamp,
    ) -> Option<String> {
        let (id, seen) = made.first()?;
        self.tally.created += 1;
        self.ours.extend(made.iter().map(|(id, _)| **id));
        if !seen.tags.contains(&self.spec.ownership_tag()) {
            return Some(format!(
                "{} (droplet {id}) was created without the ownership tag",
                seen.name
            ));
        }
        if made.len() == 1 {
            self.unasked.insert((call.caller, **id));
        }
        let pending = seen.tags.iter().find_map(|tag| OperationTag::parse_pending(tag));
        if pending.is_none_or(|operation| caller_of(&operation.nonce) != call.caller) {
            return Some(format!("{} (droplet {id}) was made without a trace of why", seen.name));
        }
        if made.len() > 1 {
            // One request created two droplets. No controller can prevent that.
            self.disturbed = now;
        }
        self.check_maximum(now)
    }

    /// Only clones of a running operation may be changed, and the tags of the base droplet that are
    /// meant for it.
    pub(super) fn check_changed(&self, id: u64, was: &Seen, is: &Seen) -> Option<String> {
        let prefix = &self.spec.clone_prefix;
        let is_for_base = |tag: &str| {
            self.spec.is_base_tag(tag)
                || [
                    "dropscale:prepare:",
                    "dropscale-busy:",
                    "dropscale-returned:",
                    "dropscale-caveats:",
                    "dropscale-failed:",
                    "dropscale-full:",
                    "dropscale-out:",
                    "dropscale-waiting:",
                    "dropscale-work:",
                ]
                .iter()
                .any(|start| tag.starts_with(start))
                || ReleaseRecord::parse(prefix, tag).is_some()
                || Backoff::parse(&format!("{prefix}_release"), tag).is_some()
        };
        let is_base = is.name == self.spec.base_droplet;
        let is_clone = self.ours.contains(&id) && !is_base;
        let is_requested = self.requested.contains(&id);
        let is_rebooting = was.is_rebooting() && is.is_rebooting();
        let is_allowed = |tag: &str| match (is_base, is_clone) {
            // Deleted everywhere when the release needs it no longer.
            _ if parse_replaces(tag).is_some() => was.tags.contains(tag),
            _ if is_check_tag(tag) => was.tags.contains(tag) || (is_clone && is.has_operation()),
            // `replace` marks the clone that it replaces.
            _ if tag.starts_with("dropscale-series:") => {
                is_base || is_clone || self.touched.contains_key(&id)
            }
            _ if tag == UNPREPARED_TAG => was.tags.contains(tag) && is.is_pending(),
            _ if tag.starts_with("dropscale-preparing:")
                || tag.starts_with("dropscale-unconfirmed:") =>
            {
                was.tags.contains(tag)
                    || (is.is_pending() && (is_clone || self.touched.contains_key(&id)))
            }
            // The drain command runs without the lock, and can fail long after a person has kept
            // the worker.
            _ if tag == "dropscale-drain-failed" => {
                (is_clone && is.is_finishing()) || self.touched.contains_key(&id)
            }
            _ if is_requested
                && [PROTECT_TAG, DETACHED_TAG, BALANCER_TAG, "dropscale-retired"]
                    .contains(&tag) =>
            {
                true
            }
            // A clone that cannot be put back stays detached.
            _ if self.taken_back.contains_key(&id)
                && was.has_operation()
                && [PROTECT_TAG, DETACHED_TAG].contains(&tag) =>
            {
                is.tags.contains(tag)
            }
            _ if is_reboot_tag(tag) => {
                self.was_asked_to_reboot(id)
                    && (is_base || is_clone || self.touched.contains_key(&id))
            }
            _ if is_rebooting && tag == BALANCER_TAG => true,
            // It gets back what the reboot took, even if a person has disowned it meanwhile.
            _ if is_rebooting && *tag == self.spec.tag && is.tags.contains(tag) => true,
            (true, _) => is_for_base(tag),
            // A clone is protected while it is left to DigitalOcean.
            (_, true) if tag == PROTECT_TAG && is.tags.contains(tag) => is.is_pending(),
            (_, true) if tag == PROTECT_TAG => was.is_left_to_cloud(),
            (_, true) => is_operation_tag(tag) || *tag == self.spec.tag || tag == BALANCER_TAG,
            // A person may remove the ownership tag during an operation.
            _ => is_operation_tag(tag) && self.touched.contains_key(&id),
        };
        let mut changed = was.tags.symmetric_difference(&is.tags);
        if let Some(tag) = changed.find(|tag| !is_allowed(tag)) {
            return Some(format!("{} (droplet {id}) got or lost the tag {tag}", is.name));
        }
        let is_in_operation = is_requested
            || is_rebooting
            || (is_clone && (was.has_operation() || is.has_operation()));
        // A load balancer that selects by a tag gains and loses members when they boot and stop.
        (was.attached != is.attached && was.status == is.status && !is_in_operation).then(|| {
            format!(
                "{} (droplet {id}) joined or left the load balancer outside an operation",
                is.name
            )
        })
    }

    /// The base droplet stays, and so does everything outside the cluster.
    pub(super) fn check_bystanders(&self) -> Option<String> {
        if !self.droplets.values().any(|d| d.name == self.spec.base_droplet) {
            return Some("the base droplet is gone".to_owned());
        }
        let (id, other) =
            self.others.iter().find(|(id, other)| self.droplets.get(id) != Some(other))?;
        Some(format!("{} (droplet {id}) is not of the cluster, and was touched", other.name))
    }
}
