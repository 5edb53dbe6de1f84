//! A droplet is rebooted once, and only if a person asks for that. Nothing removes it meanwhile,
//! and it comes back. A series only goes on, or succeeds, after its last droplet has worked again.

use std::collections::{BTreeMap, BTreeSet};

use dropscale::cloud::{Clock, RebootMethod};
use dropscale::simulator::{Call, World};

use super::super::plan::ActorKind;
use super::super::queue_workers::passes_check;
use super::Checker;
use super::seen::Seen;

/// What a person has asked for.
pub(super) struct Reboot {
    droplet: u64,
    /// The API's name for it, until it has been started.
    action: Option<&'static str>,
}

/// What is known about the series of reboots.
#[derive(Default)]
pub(super) struct Series {
    pub are_results_late: bool,
    /// Each caller with the droplets that it has started on.
    started: BTreeSet<(u32, u64)>,
    /// By caller, the droplet that has not worked since its reboot.
    unproven: BTreeMap<u32, u64>,
}

impl Checker {
    pub fn set_late_results(&mut self, clock: &impl Clock, are_late: bool) {
        self.note(clock, &format!("health results are late: {are_late}"));
        self.series.are_results_late = are_late;
        self.health_changed = clock.now();
    }

    /// Records that a series works on a droplet. It may reboot each one once.
    pub fn series_reaches(
        &mut self,
        clock: &impl Clock,
        caller: u32,
        droplet: u64,
        method: RebootMethod,
    ) {
        if self.series.started.insert((caller, droplet)) {
            self.check_series_proven(clock, caller);
            self.asks_for_reboot(clock, caller, droplet, method);
        }
    }

    /// Records that a droplet has booted, and is meant to work again.
    pub fn series_awaits(&mut self, caller: u32, droplet: u64) {
        self.series.unproven.insert(caller, droplet);
    }

    /// Between two reboots, a series is a controller like any other, and may finish a removal.
    pub fn series_leaves(&mut self, caller: u32) {
        self.reboots.remove(&caller);
    }

    pub fn follow_series(&mut self, call: &Call, world: &World) {
        let Some(id) = self.series.unproven.get(&call.caller) else { return };
        let Ok(droplet) = world.droplet(*id) else { return };
        let works =
            if self.has_jobs { passes_check(droplet) } else { droplet.is_ready(world.now_ms()) };
        if works {
            self.series.unproven.remove(&call.caller);
            self.tally.series_returned += 1;
        }
    }

    pub fn check_series_proven(&mut self, clock: &impl Clock, caller: u32) {
        if let Some(id) = self.series.unproven.remove(&caller) {
            self.fault(
                clock.now(),
                &format!("a series goes on although droplet {id} has not worked since its reboot"),
            );
        }
    }

    /// Records that a person has asked this caller to reboot a droplet.
    pub fn asks_for_reboot(
        &mut self,
        clock: &impl Clock,
        caller: u32,
        droplet: u64,
        method: RebootMethod,
    ) {
        let action = if method == RebootMethod::Graceful { "reboot" } else { "power_cycle" };
        self.note(clock, &format!("people: {action} {droplet}, as {caller}"));
        self.reboots.insert(caller, Reboot { droplet, action: Some(action) });
    }

    /// Returns true if a request starts an action as part of a reboot. [`Self::check_action`]
    /// decides about those.
    pub fn is_of_reboot(&self, call: &Call) -> bool {
        let is_asked =
            |id| self.reboots.get(&call.caller).is_some_and(|reboot| reboot.droplet == id);
        // An earlier version does not know the tag, and can be removing the droplet like any other.
        let is_recovered = |seen: &Seen| seen.is_rebooting() && !seen.has_operation();
        acts_on(call)
            .is_some_and(|id| is_asked(id) || self.droplets.get(&id).is_some_and(is_recovered))
    }

    pub(super) fn was_asked_to_reboot(&self, id: u64) -> bool {
        self.series.started.iter().any(|(_, droplet)| *droplet == id)
            || self.reboots.values().any(|reboot| reboot.droplet == id)
    }

    /// Only the reboot that was asked for, or the removal of a clone, may stop a droplet.
    pub(super) fn check_action(&mut self, call: &Call, world: &World) -> Option<String> {
        let id = acts_on(call)?;
        let action = world.all_actions().find(|action| action.droplet == id)?;
        let is_new = action.started_at_ms == world.now_ms()
            && !["power_on", "snapshot"].contains(&action.kind);
        let is_removal = action.kind == "shutdown" && !self.is_of_reboot(call);
        if !is_new || is_removal {
            return None;
        }
        let asked = self.reboots.get_mut(&call.caller).filter(|reboot| reboot.droplet == id);
        let is_asked = asked.and_then(|reboot| reboot.action.take()) == Some(action.kind);
        self.tally.rebooted += 1;
        (!is_asked).then(|| format!("nobody has asked for the {} of droplet {id}", action.kind))
    }

    /// A reboot starts no removal, and nothing does while it lasts. Earlier versions do not know
    /// its tag.
    pub(super) fn check_reboot_removes_nothing(
        &self,
        call: &Call,
        before: &BTreeMap<u64, Seen>,
    ) -> Option<String> {
        let is_earlier =
            self.kinds.get(usize::try_from(call.caller / 1000).ok()?) == Some(&ActorKind::Earlier);
        let is_removed = |(id, was): &(&u64, &Seen)| {
            let is_concerned =
                self.reboots.contains_key(&call.caller) || (was.is_rebooting() && !is_earlier);
            let is_deleted = call.path == format!("/v2/droplets/{id}");
            is_concerned
                && !was.has_operation()
                && self.droplets.get(id).map_or(is_deleted, Seen::has_operation)
        };
        before
            .iter()
            .find(is_removed)
            .map(|(id, _)| format!("droplet {id} is removed during a reboot"))
    }

    /// Every reboot has ended. The base droplet is back, as `check_clone` demands of the clones.
    pub(super) fn check_reboots_ended(&self) -> Result<(), String> {
        for (id, seen) in self.droplets.iter().filter(|(id, _)| self.was_asked_to_reboot(**id)) {
            let is_base = seen.name == self.spec.base_droplet;
            let by_people = self.touched.contains_key(id) || self.requested.contains(id);
            let is_out = is_base && !by_people && !seen.is_in_rotation(false);
            if is_out || (seen.is_rebooting() && (is_base || self.ours.contains(id))) {
                return Err(format!(
                    "{} (droplet {id}) is not back from its reboot: {seen:?}",
                    seen.name
                ));
            }
        }
        Ok(())
    }
}

/// Returns the droplet on which a request starts an action.
pub(super) fn acts_on(call: &Call) -> Option<u64> {
    call.path
        .strip_prefix("/v2/droplets/")?
        .strip_suffix("/actions")
        .filter(|_| call.method == "POST")?
        .parse()
        .ok()
}
