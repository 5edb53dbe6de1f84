//! Which version a cluster uses, and which of its droplets run what.

use jiff::Timestamp;

use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, Image, Member, Observation, Problem, Release, ReleaseRecord,
    ReleaseState, Role, Tag, TagValue, Version, parse_replaces,
};

impl Observation {
    /// The new droplets of a release whose predecessors still exist.
    pub fn replacements(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.replaces.is_some())
    }

    /// Returns true for a new droplet of a release until its predecessor starts to leave. Until
    /// then, both count as one droplet.
    pub(crate) fn is_extra(&self, member: &Member) -> bool {
        member.replaces.and_then(|id| self.member(id)).is_some_and(|old| !old.is_draining())
    }

    /// Returns true if it is the running release that adds or removes this droplet, and not scaling.
    pub(crate) fn is_moved_by_release(&self, member: &Member) -> bool {
        let Some(release) = &self.release else { return false };
        if member.replaces.is_some() {
            return true;
        }
        // In a full cluster, a successor only starts when its predecessor is gone.
        let is_successor = member.droplet.tags.iter().any(|tag| parse_replaces(tag).is_some());
        if is_successor && member.is_being_added() && self.releasing.is_some() {
            return true;
        }

        let is_replaced = self.replacements().any(|new| new.replaces == Some(member.droplet.id));
        match release.state {
            ReleaseState::Trial => false,
            ReleaseState::Accepted => is_replaced,
            // A bad clone can leave before it has a successor.
            ReleaseState::Rejected => {
                let is_bad = self.image_of(member) == Some(release.other.image);
                is_replaced || (is_bad && member.is_draining())
            }
        }
    }

    /// How many droplets a release may add to the maximum.
    pub(crate) fn extra_places(&self) -> usize {
        match &self.release {
            Some(release) if release.has_extra && self.releasing.is_some() => 1,
            _ => 0,
        }
    }

    /// Returns true if a release has replaced the version of this clone.
    pub(crate) fn is_outdated(&self, member: &Member, spec: &ClusterSpec) -> bool {
        let in_use = self.release.as_ref().map(|release| &release.in_use);
        member.role == Role::Clone
            && in_use.is_some_and(|version| version.is_of(&member.droplet, spec) == Some(false))
    }

    /// Returns the name of an image, or its id.
    pub(crate) fn image_name(&self, id: u64) -> String {
        let mut of_members = self.members.iter().filter_map(|member| member.droplet.image.as_ref());
        let image = self.image(id).or_else(|| of_members.find(|image| image.id == id));
        image.map_or_else(|| format!("image {id}"), |image| image.name.clone())
    }

    /// Names an image for people, with its id if another snapshot has the same name.
    pub(crate) fn image_label(&self, id: u64) -> String {
        let name = self.image_name(id);
        let is_shared = self.snapshots.iter().any(|other| other.name == name && other.id != id);
        if is_shared { format!("{name} (ID {id})") } else { name }
    }

    /// Returns the snapshots that have the name of the one in use, which includes that one.
    fn namesakes(&self) -> impl Iterator<Item = &Image> {
        let name = self.snapshot.as_ref().map(|snapshot| &snapshot.name);
        self.snapshot.iter().chain(&*self.snapshots).filter(move |image| Some(&image.name) == name)
    }

    /// Before the first release, scaling takes the newest snapshot with the configured name. If no
    /// droplet has run that one yet, this returns the one that it has taken the place of.
    pub(crate) fn superseded_image(&self) -> Option<u64> {
        let newest = self.snapshot.as_ref()?;
        let is_served = self.serving().any(|member| self.image_of(member) == Some(newest.id));
        if self.release.is_some() || is_served || self.base_image() == Some(newest.id) {
            return None;
        }

        let older = || self.namesakes().filter(|image| image.id != newest.id);
        let is_run = |image: &&Image| {
            self.members.iter().any(|member| self.image_of(member) == Some(image.id))
        };
        let last = older().max_by_key(|image| (image.created_at, image.id));
        older().find(is_run).or(last).map(|image| image.id)
    }

    /// Returns what new clones are created from.
    pub fn version_in_use(&self, spec: &ClusterSpec) -> Result<Version, Problem> {
        if let Some(release) = &self.release {
            return Ok(release.in_use.clone());
        }
        let size = spec.clone.size.as_ref().unwrap_or(&self.require_base(spec)?.droplet.size.slug);
        Ok(Version { image: self.require_snapshot(spec)?.id, size: size.clone() })
    }

    /// The size of new clones, unless it is that of the base droplet.
    pub(crate) fn clone_size<'a>(&'a self, spec: &'a ClusterSpec) -> Option<&'a String> {
        self.release.as_ref().map(|release| &release.in_use.size).or(spec.clone.size.as_ref())
    }

    /// The snapshot with this id, unless it was deleted.
    pub(crate) fn image(&self, id: u64) -> Option<&Image> {
        self.snapshot
            .iter()
            .chain(&self.other_snapshot)
            .chain(&*self.snapshots)
            .find(|image| image.id == id)
    }

    /// Names a version, with its size if the last release changes that.
    pub(crate) fn version_name(&self, version: &Version) -> String {
        let name = self.image_label(version.image);
        if self.is_resized() { format!("{name} ({})", version.size) } else { name }
    }

    /// Returns true if the versions of the last release have different sizes.
    pub(crate) fn is_resized(&self) -> bool {
        self.release.as_ref().is_some_and(|release| release.in_use.size != release.other.size)
    }

    /// The record of the last release. For one of an earlier version of dropscale, it is derived.
    pub(crate) fn release_record(&self) -> Option<ReleaseRecord> {
        let release = self.release.as_ref()?;
        let last = self.release_records.last();
        if let Some(record) = last
            && record.belongs_to(release)
        {
            return Some(record.clone());
        }

        let newest_of_base = [&release.in_use, &release.other]
            .into_iter()
            .filter_map(|version| self.image(version.image))
            .filter(|image| self.is_of_base(image))
            .max_by_key(|image| (image.created_at, image.id));
        let started_at = self.tagged_release_start().unwrap_or(self.at);
        Some(ReleaseRecord {
            origin: last.map_or(self.at, |record| record.origin),
            base_image: newest_of_base.map(|image| image.id),
            ..ReleaseRecord::implied(release, started_at)
        })
    }

    /// When the running release started, according to the base droplet's tags.
    fn tagged_release_start(&self) -> Option<Timestamp> {
        let tags = &self.base_member()?.droplet.tags;
        let starts = tags.iter().filter_map(|tag| match Tag::parse(tag)?.value {
            TagValue::Releasing(_, at) => Some(at),
            _ => None,
        });
        starts.min()
    }

    /// The version that was in use before the one that is now.
    pub(crate) fn previous_version(&self) -> Option<Version> {
        let release = self.release.as_ref()?;
        if release.state == ReleaseState::Accepted && release.other != release.in_use {
            return Some(release.other.clone());
        }
        self.release_record()?.previous.filter(|previous| *previous != release.in_use)
    }

    /// Returns true for a release at its canary whose old version is the current snapshot.
    pub(crate) fn is_first_canary(&self, release: &Release) -> bool {
        release.state == ReleaseState::Trial
            && self.snapshot.as_ref().is_some_and(|image| image.id == release.in_use.image)
    }

    pub(crate) fn is_of_base(&self, image: &Image) -> bool {
        image.droplet.is_some() && image.droplet == self.base
    }

    /// Returns true if a snapshot is the last that was taken from the base droplet, and users have
    /// never had it. After any other, the base droplet may have been updated again.
    pub(crate) fn is_update_of_base(&self, id: u64) -> bool {
        let Some(image) = self.image(id) else { return false };
        let is_newer = |other: &Image| (other.created_at, other.id) > (image.created_at, image.id);
        let is_last = self.is_of_base(image)
            && !self.snapshots.iter().any(|other| self.is_of_base(other) && is_newer(other));

        let was_accepted = self.release_records.iter().any(|record| {
            record.version.image == id && record.verdict.is_some() && !record.has_failed()
        });
        let is_behind_clones = self.snapshot.as_ref().is_some_and(is_newer);
        is_last && !was_accepted && !is_behind_clones && !self.is_released(id)
    }

    /// Returns true if a snapshot is in use, or was before the version that is.
    fn is_released(&self, id: u64) -> bool {
        let in_use = self.release.as_ref().map(|release| release.in_use.clone());
        [in_use, self.previous_version()].into_iter().flatten().any(|version| version.image == id)
    }

    /// The snapshot whose version the base droplet runs. People change it in place, so this is the
    /// newest one that was either taken from it and released, or that it was built from.
    pub(crate) fn base_image(&self) -> Option<u64> {
        let base = &self.base_member()?.droplet;
        let built_from = base.image.as_ref().and_then(|image| self.image(image.id));
        let Some(released_id) = self.image_released_from(base) else {
            return built_from.map(|image| image.id);
        };

        if let Some(built_from) = built_from
            && let Some(released) = self.image(released_id)
            && released.created_at < built_from.created_at
        {
            return Some(built_from.id);
        }
        Some(released_id)
    }

    /// The last snapshot that was taken from the base droplet and released.
    fn image_released_from(&self, base: &Droplet) -> Option<u64> {
        if let Some(record) = self.release_record() {
            let is_base_replaced = base.created_at.as_second() > record.at.as_second();
            return if is_base_replaced { None } else { record.base_image };
        }
        let of_base = self.namesakes().filter(|image| self.is_of_base(image));
        of_base.max_by_key(|image| (image.created_at, image.id)).map(|image| image.id)
    }

    /// The snapshot whose version a droplet runs, if known.
    pub(crate) fn image_of(&self, member: &Member) -> Option<u64> {
        if member.role == Role::Base {
            self.base_image()
        } else {
            Some(member.droplet.image.as_ref()?.id)
        }
    }

    /// The base droplet, if it gets requests although it does not run the version in use.
    pub(crate) fn outdated_base(&self) -> Option<&Member> {
        let in_use = self.release.as_ref()?.in_use.image;
        self.base_member().filter(|base| base.is_in_rotation() && self.base_image() != Some(in_use))
    }

    /// The clone that autoscaling keeps, because the base droplet alone would serve another
    /// version.
    pub(crate) fn kept_clone(&self, spec: &ClusterSpec) -> Option<DropletId> {
        self.outdated_base()?;
        let is_current =
            |member: &&Member| member.role == Role::Clone && !self.is_outdated(member, spec);
        // A protected clone is preferred, because it stays anyway.
        self.serving()
            .filter(is_current)
            .min_by_key(|clone| !clone.droplet.is_protected(spec))
            .map(|clone| clone.droplet.id)
    }
}
