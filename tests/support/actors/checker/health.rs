//! Enough healthy droplets stay, and a failing health check removes none.

use std::collections::BTreeMap;

use dropscale::cluster::{Release, ReleaseState, elapsed, parse_replaces};
use dropscale::simulator::Call;
use jiff::Timestamp;

use super::super::plan::ActorKind;
use super::Checker;
use super::reboots::acts_on;
use super::seen::Seen;
use crate::support::promises;

impl Checker {
    /// Returns true if controllers can know which droplets respond. The API reports health checks
    /// with a delay.
    fn is_health_known(&self, now: Timestamp) -> bool {
        if self.series.are_results_late {
            return false;
        }
        elapsed(self.health_changed, now)
            > self.spec.timing.metrics_step * 3 + self.spec.timing.health + self.grace
    }

    pub(super) fn check_minimum(
        &self,
        call: &Call,
        before: &BTreeMap<u64, Seen>,
        now: Timestamp,
    ) -> Option<String> {
        // A draining clone serves until it leaves the load balancer. A worker takes no more jobs as
        // soon as it is marked.
        let is_out = |d: &Seen| if self.has_jobs { d.has_operation() } else { d.is_pending() };
        let serves = |(id, d): &(&u64, &Seen)| {
            d.attached && d.answers && !(is_out(d) && self.ours.contains(id))
        };
        // The status of a droplet does not show that it reboots.
        let stopped = acts_on(call).filter(|_| self.reboots.contains_key(&call.caller));
        let had = before.iter().filter(serves).count();
        let has =
            self.droplets.iter().filter(serves).filter(|(id, _)| Some(**id) != stopped).count();
        // A change that the load balancer rejects at first is retried.
        let is_calm = elapsed(self.disturbed, now) > self.grace + self.spec.timing.attach
            && self.is_health_known(now);
        if has >= had || !is_calm {
            return None;
        }
        let breach = promises::check_minimum(has, self.policy.min).err()?;
        Some(format!("after {} {}, {breach}", call.method, call.path))
    }

    /// Nothing returns a clone to the load balancer if people have taken it out, and then confirmed
    /// its removal.
    pub(super) fn follow_confirmed_removals(&mut self, call: &Call, before: &BTreeMap<u64, Seen>) {
        let kind = usize::try_from(call.caller / 1000).ok().and_then(|actor| self.kinds.get(actor));
        if matches!(kind, Some(ActorKind::Terminal | ActorKind::Keys))
            && call.path.starts_with("/v2/tags/dropscale:draining:")
        {
            let is_taken_out =
                |id| before.get(&id).is_some_and(|was| !was.attached && !was.has_operation());
            let is_given_up = |id: &u64| {
                is_taken_out(*id) && self.droplets.get(id).is_some_and(Seen::has_operation)
            };
            self.given_up.extend(self.joined.iter().copied().filter(is_given_up));
            self.joined.retain(|id| !is_given_up(id));
        }
    }

    /// A clone that left the load balancer must serve again if the others fail before it is shut
    /// down. A drained worker cannot.
    pub(super) fn check_shutdown(
        &mut self,
        call: &Call,
        before: &BTreeMap<u64, Seen>,
        now: Timestamp,
    ) -> Option<String> {
        // A droplet that a person has taken out stays out after its reboot.
        let is_out =
            |id: &u64| self.is_of_reboot(call) && !before.get(id).is_some_and(Seen::is_rebooting);
        let id = acts_on(call).filter(|id| !is_out(id))?;
        let is_working = before.get(&id).is_some_and(|d| d.answers && d.status == "active");
        // `scale.go` takes no lock, and may have deleted the other one after the last check.
        let is_known = self.is_health_known(now) && self.is_calm(now);
        if self.has_jobs || !is_working || !is_known {
            return None;
        }

        let healthy = self.in_rotation(before).filter(|d| d.answers).count();
        let breach = promises::check_healthy_remain(healthy).err()?;
        self.tally.removed_last_healthy += u64::from(self.given_up.contains(&id));
        self.joined.contains(&id).then(|| format!("droplet {id} is shut down although {breach}"))
    }

    /// Nothing is removed automatically while most droplets fail, unless a version that is being
    /// rolled back explains that.
    pub(super) fn check_mass_failure(
        &self,
        call: &Call,
        before: &BTreeMap<u64, Seen>,
        now: Timestamp,
    ) -> Option<String> {
        let kind = self.kinds.get(usize::try_from(call.caller / 1000).ok()?);
        let is_automatic =
            matches!(kind, Some(ActorKind::Watch | ActorKind::Timer | ActorKind::Earlier));
        if !is_automatic {
            return None;
        }
        let leaving =
            if self.has_jobs { self.find_marked(before)? } else { self.find_draining(before)? };

        let checked: Vec<&Seen> = self.in_rotation(before).collect();
        let failing = checked.iter().filter(|d| !d.answers).count();
        let tags = || before.values().flat_map(|d| &d.tags);
        let release = tags()
            .filter_map(|tag| Release::parse(&self.spec.clone_prefix, tag))
            .max_by_key(|release| release.number);
        let is_running = tags().any(|tag| tag.starts_with("dropscale:deploying:"));
        let bad = release
            .filter(|release| is_running && release.state == ReleaseState::Rejected)
            .map(|release| release.other.image);
        let is_bad = |d: &Seen| Some(d.image) == bad && d.tags.contains(&self.spec.ownership_tag());
        // A rejected droplet that has replaced none yet may always leave again.
        let is_additional =
            |d: &Seen| is_bad(d) && d.tags.iter().any(|tag| parse_replaces(tag).is_some());
        // So may a failing new droplet whose predecessor is still there.
        let has_predecessor =
            |tag: &String| parse_replaces(tag).is_some_and(|(old, _)| before.contains_key(&old.0));
        let is_discarded =
            before.get(&leaving).is_some_and(|d| !d.answers && d.tags.iter().any(has_predecessor));
        let others = || checked.iter().filter(|d| !is_bad(d));
        let is_explained = is_discarded
            || before.get(&leaving).is_some_and(|d| d.is_trial)
            || before.values().any(is_additional)
            || others().filter(|d| !d.answers).count() * 2 <= others().count();
        (failing * 2 > checked.len() && !is_explained && self.is_health_known(now))
            .then(|| format!("a removal starts while {failing} of {} droplets fail", checked.len()))
    }

    /// Returns the droplet that the last request has given a draining tag.
    fn find_draining(&self, before: &BTreeMap<u64, Seen>) -> Option<u64> {
        for (id, is) in &self.droplets {
            let Some(was) = before.get(id) else { continue };
            if is.tags.difference(&was.tags).any(|tag| tag.starts_with("dropscale:draining:")) {
                return Some(*id);
            }
        }
        None
    }

    /// The droplets that should get requests.
    pub(super) fn in_rotation<'a>(
        &'a self,
        droplets: &'a BTreeMap<u64, Seen>,
    ) -> impl Iterator<Item = &'a Seen> {
        let is_in_rotation =
            |(id, seen): &(&u64, &Seen)| seen.is_in_rotation(self.ours.contains(id));
        droplets.iter().filter(is_in_rotation).map(|(_, seen)| seen)
    }
}
