//! A renewal replaces the clones by new ones of the version in use, for example to spread new SSH
//! keys. It is a release whose two versions are the same, so its start tells old clones from new
//! ones.

use crate::model::cluster::{
    Member, Observation, Release, ReleaseKind, ReleaseRecord, ReleaseState,
};
use crate::model::release::{Deployment, Rollout};

impl Deployment {
    /// Asks for a renewal if its version is in use. Any other version replaces all clones anyway.
    #[must_use]
    pub fn renewing(self) -> Self {
        if self.is_rollback() || self.is_resumed || self.release.in_use != self.release.other {
            return self;
        }
        // A renewal names the accepted release with which it ends.
        Self {
            release: Release { state: ReleaseState::Accepted, ..self.release },
            is_from_base: false,
            ..self
        }
    }

    pub(crate) fn is_renewal(&self) -> bool {
        self.release.state == ReleaseState::Accepted && self.release.in_use == self.release.other
    }
}

impl Observation {
    /// Returns the record of the last release if that is a renewal, also one that has failed or was
    /// cancelled.
    pub(crate) fn renewal(&self) -> Option<ReleaseRecord> {
        let release = self.release.as_ref().filter(|release| release.in_use == release.other)?;
        self.release_record().filter(|record| is_renewal(release, record))
    }
}

fn is_renewal(release: &Release, record: &ReleaseRecord) -> bool {
    release.in_use == release.other
        && matches!(record.kind, ReleaseKind::Release | ReleaseKind::Cancel)
}

impl Rollout<'_> {
    pub fn is_renewal(&self) -> bool {
        is_renewal(self.release, &self.record)
    }

    /// Returns true if a renewal removes this clone. A stopped renewal only removes new clones that
    /// have not replaced an old one yet, because any successor would be created like them.
    pub(crate) fn is_dropped_by_renewal(&self, clone: &Member) -> bool {
        if !self.is_renewal() {
            return false;
        }
        let is_successor = clone.replaces.is_some();
        let is_older = clone.droplet.created_at.as_second() < self.record.at.as_second();
        if self.only_removes_version() { is_successor } else { is_older && !is_successor }
    }
}
