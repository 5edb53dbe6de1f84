//! Checks a user's request to release a version or to roll back. The request is checked before any
//! snapshot or tag is created, and again under the lock.
//!
//! `named_rollback` decides what `rollback --from` does, and `renewal` replaces the clones with new
//! ones of the same version. `retirement` decides what happens to a base droplet that would keep
//! serving another version, and `extra` finds out whether a rollback would be faster with one more
//! droplet.

mod check;
mod extra;
mod feasible;
pub(super) mod named_rollback;
mod renewal;
mod retirement;

pub(crate) use check::ReleaseStart;

use super::{Rollout, is_replaceable};
use crate::model::cluster::{
    ClusterSpec, Image, Member, Observation, Release, ReleaseKind, ReleaseState, Role, Version,
};
use crate::model::policy::Refusal;
use crate::util::advice::{self, ShellCommand};

/// A release that a person starts.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Deployment {
    /// The release as the person saw it. Its number can be outdated when it starts.
    pub release: Release,
    /// The name of the snapshot that will be in use if all goes well.
    pub snapshot: String,
    /// Whether the snapshot was taken from the base droplet.
    pub is_from_base: bool,
    /// Whether the snapshot was taken for this release.
    pub is_fresh: bool,
    /// Whether a version that cannot be checked is refused.
    pub is_strict: bool,
    /// Whether the request only continues the running release.
    pub is_resumed: bool,
    /// Whether the base droplet leaves if it runs another version. `None` means as in the running
    /// release, or as configured.
    pub retires_base: Option<bool>,
    /// Whether the base droplet leaves by default. Unlike `retires_base`, that never blocks a release.
    pub prefers_retirement: bool,
    /// Whether a rollback has `--extra` only because the release before it had.
    pub inherits_extra: bool,
}

/// The ID of a snapshot that does not exist yet.
pub(crate) const NOT_TAKEN: u64 = 0;

/// Returns the snapshot of the base droplet as it will be, except for its ID.
fn expected_snapshot(
    name: String,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Result<Image, Refusal> {
    let base = &observation.require_base(spec)?.droplet;
    Ok(Image {
        id: NOT_TAKEN,
        name,
        created_at: Some(observation.at),
        regions: vec![base.region.clone()],
        min_disk_gib: base.size.disk_gib,
        droplet: Some(base.id),
        ..Image::default()
    })
}

impl Deployment {
    /// Tries a snapshot, and replaces all clones if it works.
    pub fn start(
        image: &Image,
        size: &str,
        has_extra: bool,
        in_use: Version,
        observation: &Observation,
    ) -> Self {
        let number = observation.release.as_ref().map_or(0, |release| release.number) + 1;
        let other = Version { image: image.id, size: size.to_owned() };
        let release = Release { number, state: ReleaseState::Trial, in_use, other, has_extra };
        Self {
            snapshot: image.name.clone(),
            is_from_base: observation.is_of_base(image),
            ..Self::new(release, observation)
        }
    }

    /// Like [`Self::start`]. Without a size, it is that of the running release of this snapshot, or
    /// the one in use.
    pub fn of(
        image: &Image,
        size: Option<&str>,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<Self, Refusal> {
        let in_use = observation.version_in_use(spec)?;
        let default_size = match &observation.release {
            Some(release) if release.target().image == image.id => &release.target().size,
            _ => &in_use.size,
        };
        let size = size.unwrap_or(default_size).to_owned();
        let has_extra = false;
        Ok(Self::start(image, &size, has_extra, in_use, observation))
    }

    /// Releases a snapshot of the base droplet that has yet to be taken.
    pub(crate) fn of_new_snapshot(
        size: Option<&str>,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Result<Self, Refusal> {
        let stem = format!("{}-{}", spec.clone_prefix, observation.at.strftime("%Y%m%d-%H%M"));
        let mut name = stem.clone();
        let mut number = 1;
        while observation.snapshots.iter().any(|image| image.name == name) {
            number += 1;
            name = format!("{stem}-{number}");
        }

        let image = expected_snapshot(name, observation, spec)?;
        let deployment = Self::of(&image, size, observation, spec)?;
        Ok(Self { is_fresh: true, ..deployment })
    }

    /// Returns the command that asks for the same once its new snapshot exists.
    pub(crate) fn command(&self) -> ShellCommand {
        let mut arguments = vec!["deploy", &self.snapshot];
        let size = &self.release.other.size;
        if *size != self.release.in_use.size {
            arguments.extend(["--size", size]);
        }
        if self.release.has_extra {
            arguments.push("--extra");
        }
        if self.is_strict {
            arguments.push("--strict");
        }
        if let Some(retires_base) = self.retires_base {
            arguments.push(if retires_base { "--retire-base" } else { "--retire-base=false" });
        }
        advice::command(arguments)
    }

    pub(crate) fn lacks_snapshot(&self) -> bool {
        self.is_fresh && self.release.other.image == NOT_TAKEN
    }

    /// Rolls back to the previous version, or continues a rollback. `None` if a person has done
    /// that already.
    pub fn undo(observation: &Observation) -> Option<Self> {
        let current = observation.release.as_ref()?;
        let is_running = observation.releasing.is_some_and(|started| started <= current.number);
        let kind = observation.release_record()?.kind;

        // In these cases, `in_use` already names the version to roll back to.
        let is_rejecting_enough = match current.state {
            ReleaseState::Trial => true,
            ReleaseState::Accepted => is_running && observation.renewal().is_some(),
            ReleaseState::Rejected => is_running && kind != ReleaseKind::Repair,
        };
        if is_rejecting_enough {
            return Some(Self::new(current.rejected(), observation));
        }
        if matches!(kind, ReleaseKind::Cancel | ReleaseKind::Undo) {
            return None;
        }
        Self::return_to_previous(observation)
    }

    /// Leaves the version in use for the one before it, whatever has been rolled back already.
    pub(super) fn return_to_previous(observation: &Observation) -> Option<Self> {
        let current = observation.release.as_ref()?;
        let previous = observation.previous_version()?;
        let release =
            Release { in_use: previous, other: current.in_use.clone(), ..current.rejected() };
        Some(Self::new(release, observation))
    }

    /// Returns true if a rollback is possible, and does not lead to a rejected version.
    pub(crate) fn is_rollback_advisable(observation: &Observation) -> bool {
        Self::undo(observation)
            .is_some_and(|undo| observation.rejection(undo.version().image).is_none())
    }

    /// Continues the running release, unless its snapshot is gone. It asks for the new version,
    /// also if that is being rolled back.
    pub fn resume(observation: &Observation) -> Option<Self> {
        let started = observation.releasing?;
        let current = observation.release.as_ref().filter(|release| release.number >= started)?;
        observation.image(current.target().image)?;

        let is_rolled_back = current.state == ReleaseState::Rejected
            && observation.release_record()?.kind != ReleaseKind::Repair;
        let wanted = if is_rolled_back { &current.other } else { current.target() };
        let release =
            Release { state: ReleaseState::Trial, other: wanted.clone(), ..current.clone() };
        Some(Self { is_resumed: true, ..Self::new(release, observation) })
    }

    pub(super) fn new(release: Release, observation: &Observation) -> Self {
        let snapshot = observation.image_name(release.target().image);
        let inherits_extra = release.has_extra && release.state == ReleaseState::Rejected;
        Self {
            release,
            snapshot,
            is_from_base: false,
            is_fresh: false,
            is_strict: false,
            is_resumed: false,
            retires_base: None,
            prefers_retirement: false,
            inherits_extra,
        }
    }

    /// Allows one droplet more than the maximum if `has_extra` is set, and says what happens to the
    /// base droplet.
    #[must_use]
    pub fn with_options(mut self, has_extra: bool, retires_base: Option<bool>) -> Self {
        self.release.has_extra |= has_extra;
        self.inherits_extra &= !has_extra;
        Self { retires_base, ..self }
    }

    pub fn version(&self) -> &Version {
        self.release.target()
    }

    pub(crate) fn is_rollback(&self) -> bool {
        self.release.state == ReleaseState::Rejected
    }

    /// Returns true if a release leads to this version, or rolls it back because it has failed.
    pub(crate) fn is_part_of(&self, rollout: &Rollout<'_>) -> bool {
        let is_rolled_back = rollout.release.state == ReleaseState::Rejected
            && rollout.release.other == *self.version();
        let follows_rollback =
            self.is_resumed || (rollout.record.has_failed() && !self.is_rollback());
        rollout.target() == self.version() || (is_rolled_back && follows_rollback)
    }

    /// Returns true if users get the version: it is in use, a droplet serves it, and no clone is
    /// left to replace.
    pub(crate) fn is_fulfilled(&self, observation: &Observation, spec: &ClusterSpec) -> bool {
        let is_in_use =
            observation.version_in_use(spec).is_ok_and(|in_use| in_use == *self.version());
        if !is_in_use {
            return false;
        }

        if let Some(record) = observation.release_record()
            && (record.kind == ReleaseKind::Cancel || record.has_failed())
        {
            // A stopped renewal leaves the version in use, but only a rollback has asked for that.
            return self.is_rollback() || observation.renewal().is_none();
        }

        let is_served = observation
            .serving()
            .any(|member| observation.image_of(member) == Some(self.version().image));
        let is_clone_left = observation.members.iter().any(|member| {
            is_replaceable(member, spec)
                && member.replaces.is_none()
                && observation.is_outdated(member, spec)
        });
        is_served && !is_clone_left
    }
}

/// Returns another version than this one that clones run, if its snapshot still exists.
fn version_of_clones(
    version: &Version,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<Version> {
    let is_other = |clone: &&Member| {
        clone.role == Role::Clone && version.is_of(&clone.droplet, spec) == Some(false)
    };
    observation.serving().filter(is_other).find_map(|clone| {
        let image = observation.image(observation.image_of(clone)?)?.id;
        Some(Version { image, size: clone.droplet.size.slug.clone() })
    })
}
