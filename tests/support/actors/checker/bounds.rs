//! The limits that apply at each moment, the maximum, and how many droplets a release may create.

use dropscale::cloud::Clock;
use dropscale::cluster::{TemporaryLimits, elapsed, parse_replaces};
use dropscale::simulator::World;
use jiff::Timestamp;

use super::Checker;
use super::seen::{Seen, now_of};
use crate::support::promises::{self, BeyondMaximum};

impl Checker {
    /// Records that a person has run a command.
    pub fn asks(&mut self, clock: &impl Clock, line: &str) {
        self.note(clock, &format!("people: {line}"));
        self.replacements = 0;
    }

    /// Records a change that excuses nothing, unless it changes the limits or erases the tags of a
    /// reboot.
    pub fn account_changed(&mut self, what: &str, world: &World) {
        self.step(now_of(world), &format!("people: {what}"));
        let had_extra = self.has_extra();
        let before = std::mem::take(&mut self.droplets);
        self.droplets = self.look_at(world);
        // Without its tags, nothing leads to a droplet that is out for a reboot.
        for (id, _) in before.iter().filter(|(_, was)| was.is_rebooting()) {
            if !self.droplets.get(id).is_some_and(Seen::is_rebooting) {
                self.requested.insert(*id);
            }
        }
        if had_extra && !self.has_extra() {
            self.disturbed = now_of(world);
        }
        self.follow_limits(now_of(world));
        self.follow_rejections(now_of(world));
    }

    /// Returns true if a release may have one droplet more than the maximum.
    pub(super) fn has_extra(&self) -> bool {
        self.droplets.values().flat_map(|seen| &seen.tags).any(|tag| promises::is_extra_tag(tag))
    }

    /// Applies temporary limits. Controllers learn about a change a little later.
    pub(super) fn follow_limits(&mut self, now: Timestamp) {
        let all = TemporaryLimits::parse_all(
            &self.spec.clone_prefix,
            self.droplets.values().flat_map(|seen| &seen.tags),
        );
        let current = all.last().filter(|limits| !elapsed(now, limits.until).is_zero());
        let limits = current
            .map_or((self.configured.min, self.configured.max), |limits| (limits.min, limits.max));
        if limits != (self.policy.min, self.policy.max) {
            (self.policy.min, self.policy.max) = limits;
            self.disturbed = now;
        }
    }

    /// The droplets that count towards the maximum.
    pub(super) fn members(&self) -> impl Iterator<Item = &Seen> {
        let is_member = |(id, seen): &(&u64, &Seen)| {
            seen.tags.contains(&self.spec.tag) || self.ours.contains(id)
        };
        self.droplets.iter().filter(is_member).map(|(_, seen)| seen)
    }

    pub(super) fn check_maximum(&self, now: Timestamp) -> Option<String> {
        if !self.is_calm(now) || !self.are_new_found {
            return None;
        }
        let base = self.droplets.iter().find(|(_, seen)| seen.name == self.spec.base_droplet);
        let tags = self.members().flat_map(|seen| &seen.tags);
        let beyond = BeyondMaximum {
            has_extra: self.has_extra(),
            ..BeyondMaximum::new(base.map(|(id, _)| *id), tags)
        };
        let count = promises::check_maximum(self.members().count(), self.policy.max, beyond);
        let prices = self.members().map(|seen| (f64::from(seen.monthly), &seen.tags));
        let cost = promises::check_spending(prices, self.configured.max_monthly_cost);
        count.and(cost).err().map(|breach| breach.to_string())
    }

    pub(super) fn monthly_cost(&self) -> u32 {
        self.members().map(|seen| seen.monthly).sum()
    }

    /// One request replaces each clone at most twice, forth and back, and may fail three times.
    pub(super) fn count_replacement(&mut self, new: &Seen) -> Option<String> {
        self.replacements += usize::from(new.tags.iter().any(|tag| parse_replaces(tag).is_some()));
        let most = 2 * self.configured.max.max(self.members().count()) + 6;
        (self.replacements > most)
            .then(|| format!("one release has created {} droplets", self.replacements))
    }
}
