//! Clones that are *on their way*: DigitalOcean is still creating them, or the load balancer has not
//! confirmed them. Either can take longer than others should wait for the lock, so the operation
//! *hands the clone over* with a tag, and ends. Once the outcome is known, a recovery on any machine
//! finishes the addition or undoes it. An operation also hands its clones over when a person needs the
//! lock.

use jiff::Timestamp;

use super::stuck::BATCH_TIME;
use super::{
    Droplet, DropletId, Health, Member, Observation, OperationTag, Stage, Timing, elapsed,
};

/// What has become of a new clone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrival {
    Pending,
    Complete,
    /// It is gone, is being removed, or is set aside without serving.
    Failed,
}

/// Where a clone stands between its handover and the end of its addition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handover {
    /// No operation has handed the clone over, or its addition has ended.
    None,
    /// The load balancer can still confirm the clone in time.
    Unconfirmed,
    /// A recovery finishes or undoes the addition, as soon as the droplet exists.
    Due,
    /// A recovery has failed on the clone, which is now set aside.
    Failed,
}

impl Handover {
    pub fn is_open(self) -> bool {
        matches!(self, Self::Unconfirmed | Self::Due)
    }
}

impl Droplet {
    /// Returns the end of the wait for the load balancer, if an operation has left it to a later one.
    pub(crate) fn unconfirmed_until(&self) -> Option<Timestamp> {
        self.tags
            .iter()
            .filter_map(|tag| OperationTag::parse_unconfirmed(tag))
            .map(|it| it.at)
            .min()
    }

    /// Returns true if an operation has ended while the droplet was on its way.
    pub(crate) fn has_handover_tag(&self) -> bool {
        self.unconfirmed_until().is_some()
            || self.tags.iter().any(|tag| OperationTag::parse_adding(tag).is_some())
    }

    /// Returns the time from which a failed health check counts against an unconfirmed clone.
    /// Earlier samples can include its start, however late they arrive.
    pub(crate) fn expected_healthy_at(&self, timing: &Timing) -> Option<Timestamp> {
        let joined_at = self.unconfirmed_until()?.checked_sub(timing.longest_joining()).ok()?;
        joined_at.checked_add(timing.health + timing.metrics_step).ok()
    }
}

impl Member {
    /// Returns true if the droplet's addition is neither complete nor being undone.
    pub(crate) fn is_being_added(&self) -> bool {
        matches!(self.stage(), Stage::Creating | Stage::Joining)
    }

    /// Returns true if the clone was left to the load balancer and is not known to be healthy. That
    /// also holds after its time is over, unlike [`Handover::Unconfirmed`].
    pub(crate) fn lacks_confirmation(&self) -> bool {
        self.stage() == Stage::Joining
            && self.droplet.unconfirmed_until().is_some()
            && self.health != Health::Healthy
    }
}

impl Observation {
    pub(crate) fn arrival(&self, id: DropletId) -> Arrival {
        let Some(clone) = self.member(id) else { return Arrival::Failed };
        if clone.is_draining() {
            return Arrival::Failed;
        }
        if !clone.is_pending() || self.serves_while_stuck(clone) {
            return Arrival::Complete;
        }
        if self.is_set_aside(clone) { Arrival::Failed } else { Arrival::Pending }
    }

    pub(crate) fn handover(&self, member: &Member) -> Handover {
        if !member.is_being_added() || !member.droplet.has_handover_tag() {
            Handover::None
        } else if self.awaits_balancer(member) {
            Handover::Unconfirmed
        } else if self.is_set_aside(member) {
            Handover::Failed
        } else {
            Handover::Due
        }
    }

    /// Returns true while a clone that was handed over waits for the load balancer to confirm it.
    pub(super) fn awaits_balancer(&self, member: &Member) -> bool {
        let Some(balancer) = &self.load_balancer else { return false };
        let is_waiting = member.stage() == Stage::Joining
            && member.droplet.unconfirmed_until().is_some_and(|until| self.at < until);
        if !is_waiting || !member.attached || !member.is_active() || self.may_run_rejected(member) {
            return false;
        }

        let is_health_reported = self.members.iter().any(|it| it.health != Health::Unknown);
        !balancer.has(member.droplet.id) || (is_health_reported && member.health != Health::Healthy)
    }

    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| self.handover(member) == Handover::Unconfirmed)
    }

    /// The clones that were handed over during their creation, and that a recovery has yet to attach.
    pub(crate) fn left_to_attach(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|it| !it.attached && self.handover(it) == Handover::Due)
    }

    /// The clones that were handed over and have booted, so that a recovery can attach them now.
    pub(crate) fn ready_to_attach(&self) -> impl Iterator<Item = &Member> {
        self.left_to_attach().filter(|clone| clone.stage() == Stage::Joining)
    }

    /// The clones that wait for DigitalOcean, before their creation or after it.
    pub(crate) fn on_their_way(&self) -> impl Iterator<Item = &Member> {
        self.being_created().chain(self.unconfirmed())
    }

    /// Returns true while the outcome of any addition is open.
    pub(crate) fn is_trying_clone(&self) -> bool {
        self.members.iter().any(|member| member.is_pending() && !self.is_set_aside(member))
    }

    /// Returns true if the next recovery only has clones that were handed over. It is the second
    /// half of their addition, so neither a pause nor the failure of another addition delays it.
    pub(crate) fn is_arrival_due(&self) -> bool {
        let clones = self.next_to_recover();
        !clones.is_empty() && clones.iter().all(|clone| self.handover(clone).is_open())
    }

    /// Returns true if removing these clones leaves nothing for the next recovery. That would only
    /// remove them as well.
    pub(crate) fn replaces_recovery(&self, removed: &[DropletId]) -> bool {
        let is_removed = |it: &&Member| it.lacks_confirmation() && removed.contains(&it.droplet.id);
        self.next_to_recover().iter().all(is_removed)
    }

    /// Returns true for a clone that is being added, and counts as capacity already.
    pub(crate) fn is_expected(&self, member: &Member) -> bool {
        member.is_pending() && !self.is_stuck_addition(member) && !self.needs_substitute(member)
    }

    /// Returns true for an unconfirmed clone that fails its health check. Only the oldest batch
    /// counts, so that clones don't pile up behind a slow load balancer or a broken snapshot.
    pub(crate) fn needs_substitute(&self, member: &Member) -> bool {
        let fails =
            |clone: &Member| clone.health == Health::Unhealthy && clone.lacks_confirmation();
        if !fails(member) {
            return false;
        }
        let oldest = self.members.iter().find(|it| fails(it) && !self.is_set_aside(it));
        oldest.is_some_and(|it| {
            elapsed(it.droplet.created_at, member.droplet.created_at) < BATCH_TIME
        })
    }
}
