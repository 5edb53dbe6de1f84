//! A base droplet that a release has taken out of the load balancer is idle, so it leaves its place
//! below `max` to a clone. The spending limit and the account's limit still count it.
//!
//! It only gives up that place when its successor is created. If it did so at the start of a release,
//! autoscaling could take the place, and the old version would have to go on serving.

use super::{
    Member, Milestone, Observation, RETIRED_TAG, ReleaseKind, ReleaseRecord, ReleaseState,
};

impl Observation {
    /// Returns the base droplet if a release has taken it out of the load balancer.
    pub(crate) fn retired_base(&self) -> Option<&Member> {
        self.base_member().filter(|base| !base.attached && base.droplet.has_tag(RETIRED_TAG))
    }

    /// Returns true if a release puts the base droplet back, unless a person has said since then that
    /// it has to stay out.
    pub(crate) fn expects_base_back(&self, record: &ReleaseRecord) -> bool {
        let is_out = self.base_member().is_some_and(|base| base.stage().is_detached());
        let is_out_by_failure = record.has_failed() && self.retired_base().is_some();
        let has_left_again =
            is_out && !is_out_by_failure && self.has_reached(Milestone::BaseReturned, record);
        record.kind == ReleaseKind::Release && record.returns_base && !has_left_again
    }

    /// Returns true if the base droplet is retired, and no running release is going to put it back.
    pub(crate) fn is_base_beside_maximum(&self) -> bool {
        if self.retired_base().is_none() {
            return false;
        }
        let is_rejected =
            self.release.as_ref().is_some_and(|it| it.state == ReleaseState::Rejected);
        if self.releasing.is_none() || is_rejected {
            return true;
        }
        !self.release_record().is_some_and(|record| self.expects_base_back(&record))
    }

    /// Returns the number of droplets that run, if a retired base droplet is among them. It keeps its
    /// connections to a database, although `max` does not count it.
    pub(crate) fn count_running_with_retired_base(&self) -> Option<usize> {
        if !self.is_base_beside_maximum() || !self.retired_base()?.is_active() {
            return None;
        }
        Some(self.members.iter().filter(|member| !member.is_off()).count())
    }

    /// The number of droplets that `max` limits.
    pub(crate) fn count_for_maximum(&self) -> usize {
        self.count() - usize::from(self.is_base_beside_maximum())
    }

    /// The number of places below `max` that no new droplet can have. Unlike
    /// [`Self::count_for_maximum`], it counts the base droplet and its successor as one, unless that is
    /// still a canary. Autoscaling would fill the place with the old version, which then had no room for
    /// its own successor.
    pub(crate) fn places_taken(&self) -> usize {
        let is_canary = self.release.as_ref().is_some_and(|it| it.state == ReleaseState::Trial);
        self.count_for_maximum() - usize::from(self.is_base_place_shared() && !is_canary)
    }

    /// Returns true if the base droplet is about to leave, and its successor exists.
    pub(crate) fn is_base_place_shared(&self) -> bool {
        self.has_base_successor() && self.is_base_due_to_leave()
    }

    pub(crate) fn has_base_successor(&self) -> bool {
        self.replacements().any(|clone| clone.replaces == self.base)
    }

    /// Returns true if a person has taken the base droplet out of service after its successor was created.
    /// The release still retires it, because the successor would otherwise have no place below `max`.
    pub(crate) fn has_base_left_early(&self) -> bool {
        let is_out = |base: &Member| base.stage().is_detached() || base.is_off();
        self.base_member().is_some_and(is_out)
            && self.retired_base().is_none()
            && self.has_base_successor()
    }

    /// Returns true if the running release means to retire the base droplet.
    pub(crate) fn is_base_due_to_leave(&self) -> bool {
        if self.releasing.is_none() {
            return false;
        }
        let (Some(release), Some(record), Some(base)) =
            (&self.release, self.release_record(), self.base_member())
        else {
            return false;
        };
        let has_place_to_give = base.is_in_rotation() || self.has_base_left_early();
        if !has_place_to_give || self.base_image() == Some(release.target().image) {
            return false;
        }

        // A rollback brings no new version, so by default only a bad one is a reason then.
        let is_rollback =
            release.state == ReleaseState::Rejected && record.kind != ReleaseKind::Repair;
        record.retires_base
            || (record.prefers_retirement && (!is_rollback || self.runs_rejected(base)))
    }

    /// Returns true for a base droplet that is out, and would bring visitors another version than the
    /// one in use.
    pub(crate) fn is_out_with_other_version(&self, member: &Member) -> bool {
        let Some(release) = &self.release else { return false };
        if Some(member.droplet.id) != self.base || member.attached {
            return false;
        }
        match self.base_image() {
            Some(image) => image != release.in_use.image,
            None => self.retired_base().is_some(),
        }
    }

    /// Returns the retired base droplet if it could serve again, because it is on and was last known to
    /// run the version in use.
    pub(crate) fn idle_base(&self) -> Option<&Member> {
        let base = self.retired_base().filter(|base| base.stage().is_detached())?;
        if self.releasing.is_some() || self.is_out_with_other_version(base) {
            return None;
        }
        Some(base)
    }
}
