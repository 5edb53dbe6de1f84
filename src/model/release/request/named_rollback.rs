//! `rollback --from NAME`: a rollback that names the snapshot to leave. Unlike a plain rollback, it
//! can be run late or twice, because it never affects another version.
//!
//! A name stands for the newest snapshot that still exists, as it does for `deploy`. If an older
//! one of that name is in use or on trial, the rollback is refused. A deleted snapshot may only be
//! known by its ID.

use crate::model::cluster::{
    Advice, ClusterSpec, Image, Observation, Release, ReleaseKind, ReleaseState, ToAdvice, Version,
    advise,
};
use crate::model::policy::Policy;
use crate::model::release::{Deployment, Rollout, rollback_command};
use crate::util::advice::{ShellCommand, dropscale};
use crate::util::suggest::did_you_mean;

/// Why `rollback --from` starts no rollback.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoRollback {
    UnknownName { name: String, suggestion: String },

    Rejected { name: String, rejection: String },
    Superseded { name: String, in_use: String },
    NotReleased { name: String },

    NamesakeServes { name: String, newest: u64, command: ShellCommand },
    ChangeWithdrawn { name: String },
    OtherHasCanary { name: String, next: String, command: ShellCommand },
    OtherRollingBack { name: String },
    NoEarlierVersion { name: String },
    EarlierRejected { name: String, previous: String, rejection: String },
    TagsLost,
}

impl ToAdvice for NoRollback {
    fn to_advice(&self) -> Advice {
        match self {
            Self::UnknownName { name, suggestion } => advise!(
                "there is no snapshot {name:?}{suggestion}. A deleted snapshot is known by its ID"
            ),
            Self::Rejected { name, rejection } => advise!("{name} was already {rejection}"),
            Self::Superseded { name, in_use } => {
                advise!("{name} was already superseded by {in_use}")
            }
            Self::NotReleased { name } => {
                advise!("{name} is neither on trial nor in use, and no release of it is recorded")
            }
            Self::NamesakeServes { name, newest, command } => advise!(
                "{name} stands for the newest snapshot (ID {newest}), but an older snapshot with \
                 that name is serving. To roll that one back, run {}",
                command
            ),
            Self::ChangeWithdrawn { name } => advise!(
                "the last renewal or resize of {name} was already rolled back, and {name} stays \
                 in use. To leave it, release another snapshot with {}",
                dropscale("deploy NAME")
            ),
            Self::OtherHasCanary { name, next, command } => advise!(
                "{name} is in use, but {next} is on trial to replace it. Wait for the verdict, or \
                 roll {next} back first with {}",
                command
            ),
            Self::OtherRollingBack { name } => {
                advise!("{name} is in use, but a rollback to it is still running. Wait for its end")
            }
            Self::NoEarlierVersion { name } => advise!(
                "{name} is in use, but no earlier version is recorded. {} releases any snapshot",
                dropscale("deploy NAME")
            ),
            Self::EarlierRejected { name, previous, rejection } => advise!(
                "{name} is in use, but the version before it, {previous}, was {rejection}. {} \
                 releases any snapshot",
                dropscale("deploy NAME")
            ),
            Self::TagsLost => advise!(
                "the base droplet has lost the tags of the release. Put them back first with {}",
                dropscale("doctor --fix")
            ),
        }
    }
}

impl NoRollback {
    /// Returns true if nothing is left to roll back, so that the request has succeeded.
    pub fn is_success(&self) -> bool {
        matches!(self, Self::Rejected { .. } | Self::Superseded { .. } | Self::NotReleased { .. })
    }
}

/// A request to roll back the newest release of one snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedRollback {
    pub image: u64,
    /// Whether the request named its ID. A name may have been meant for an older snapshot.
    is_by_id: bool,
    /// Whether a clone takes the place of a base droplet that still serves the snapshot after its
    /// rollback.
    pub retires_base: bool,
}

impl NamedRollback {
    pub fn new(
        name: &str,
        retires_base: bool,
        observation: &Observation,
    ) -> Result<Self, NoRollback> {
        let image = Self::find_image(name, observation)?;
        Ok(Self { image, is_by_id: name.parse() == Ok(image), retires_base })
    }

    /// Returns the ID of the snapshot with this name or ID. Of several with one name, it is the
    /// newest, because `deploy NAME` releases that one.
    fn find_image(name: &str, observation: &Observation) -> Result<u64, NoRollback> {
        // A droplet may still know the name of a snapshot that was deleted.
        let of_droplets = observation.members.iter().filter_map(|it| it.droplet.image.as_ref());
        let images: Vec<&Image> = observation
            .snapshots
            .iter()
            .chain(&observation.snapshot)
            .chain(&observation.other_snapshot)
            .chain(of_droplets)
            .collect();

        if let Ok(id) = name.parse()
            && (images.iter().any(|image| image.id == id) || is_recorded(id, observation))
        {
            return Ok(id);
        }
        let namesakes = images.iter().filter(|image| image.name == name);
        if let Some(newest) = namesakes.max_by_key(|image| (image.created_at, image.id)) {
            return Ok(newest.id);
        }

        let names = observation.snapshots.iter().map(|image| image.name.as_str());
        let suggestion = did_you_mean(name, names);
        Err(NoRollback::UnknownName { name: name.to_owned(), suggestion })
    }

    /// Returns the rollback to start or to continue.
    pub fn deployment(
        self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Result<Deployment, NoRollback> {
        let Some(release) = &observation.release else {
            return Err(self.explain_without_release(observation));
        };

        let running = Rollout::running(observation, spec, policy);
        if let Some(running) = &running
            && running.image_to_roll_back() == Some(self.image)
            && let Some(rollback) = Deployment::undo(observation)
        {
            return Ok(rollback);
        }
        if release.in_use.image == self.image {
            return self.leave_version_in_use(release, running.as_ref(), observation);
        }

        // The options of another release belong to the user who started it.
        let is_other_release_running = running.as_ref().is_some_and(Rollout::is_judged);
        if self.retires_base
            && !is_other_release_running
            && observation.rejected_image_of_base() == Some(self.image)
        {
            return Ok(self.keeping(&release.in_use, observation));
        }
        self.require_no_namesake(release, observation)?;
        Err(self.explain_absence(release, observation))
    }

    /// Returns the rollback that only retires the base droplet, if that still serves the snapshot
    /// after its rollback, and neither the setting nor the cluster prevents that.
    pub(crate) fn default_retirement(
        self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Option<Deployment> {
        if policy.release.retires_base == Some(false) {
            return None;
        }
        let retiring = Self { retires_base: true, ..self };
        let deployment = retiring.deployment(observation, spec, policy).ok()?;
        let preferring = Deployment { prefers_retirement: true, ..deployment };
        preferring.would_retire_base(observation, spec, policy).then_some(preferring)
    }

    /// Fails if an older snapshot with the requested name is in use or on trial.
    fn require_no_namesake(
        self,
        release: &Release,
        observation: &Observation,
    ) -> Result<(), NoRollback> {
        let name = observation.image_name(self.image);
        for image in [release.target().image, release.in_use.image] {
            if !self.is_by_id && observation.image_name(image) == name {
                let command = rollback_command(image, observation);
                return Err(NoRollback::NamesakeServes { name, newest: self.image, command });
            }
        }
        Ok(())
    }

    /// Returns a rollback to the version that is in use already. If another release comes first, it
    /// is refused like any outdated rollback.
    pub(crate) fn keeping(self, in_use: &Version, observation: &Observation) -> Deployment {
        let release = Release {
            number: observation.release.as_ref().map_or(0, |release| release.number) + 1,
            state: ReleaseState::Rejected,
            in_use: in_use.clone(),
            other: Version { image: self.image, size: in_use.size.clone() },
            has_extra: false,
        };
        Deployment::new(release, observation)
    }

    fn leave_version_in_use(
        self,
        release: &Release,
        running: Option<&Rollout<'_>>,
        observation: &Observation,
    ) -> Result<Deployment, NoRollback> {
        let name = observation.image_label(self.image);
        // The request may be about that change, and must not go back a second step.
        if observation.is_change_withdrawn(self.image) {
            return Err(NoRollback::ChangeWithdrawn { name });
        }
        if release.state == ReleaseState::Trial {
            return Err(NoRollback::OtherHasCanary {
                name,
                next: observation.image_label(release.other.image),
                command: rollback_command(release.other.image, observation),
            });
        }
        if running.is_some_and(Rollout::is_rolling_back) {
            return Err(NoRollback::OtherRollingBack { name });
        }

        let Some(rollback) = Deployment::return_to_previous(observation) else {
            return Err(NoRollback::NoEarlierVersion { name });
        };
        let previous = rollback.version().image;
        if let Some(rejection) = observation.rejection(previous) {
            return Err(NoRollback::EarlierRejected {
                name,
                previous: observation.image_label(previous),
                rejection: rejection.to_string(),
            });
        }
        Ok(rollback)
    }

    fn explain_without_release(self, observation: &Observation) -> NoRollback {
        if !observation.lost.restorable.is_empty() {
            return NoRollback::TagsLost;
        }

        let name = observation.image_label(self.image);
        let is_configured = observation.snapshot.as_ref().is_some_and(|it| it.id == self.image);
        let is_served =
            observation.serving().any(|it| observation.image_of(it) == Some(self.image));
        if is_configured || is_served {
            NoRollback::NoEarlierVersion { name }
        } else {
            NoRollback::NotReleased { name }
        }
    }

    /// Says what has become of a snapshot that is neither on trial nor in use.
    fn explain_absence(self, release: &Release, observation: &Observation) -> NoRollback {
        let name = observation.image_label(self.image);
        if let Some(rejection) = observation.rejection(self.image) {
            return NoRollback::Rejected { name, rejection: rejection.to_string() };
        }
        if is_recorded(self.image, observation) {
            let in_use = observation.image_label(release.in_use.image);
            return NoRollback::Superseded { name, in_use };
        }
        NoRollback::NotReleased { name }
    }
}

/// Returns true if the last release or a record of an earlier one names this snapshot.
fn is_recorded(image: u64, observation: &Observation) -> bool {
    let of_release = observation.release.iter().flat_map(|it| [&it.in_use, &it.other]);
    let requested = observation.release_records.iter().map(|record| &record.version);
    let previous = observation.release_records.iter().filter_map(|it| it.previous.as_ref());
    of_release.chain(requested).chain(previous).any(|version| version.image == image)
}

impl Rollout<'_> {
    /// Returns the snapshot that a rollback would leave now, or is leaving already. A repair only
    /// spreads the version in use, so it has none.
    pub(super) fn image_to_roll_back(&self) -> Option<u64> {
        if self.record.kind == ReleaseKind::Repair {
            return None;
        }
        let version = match self.release.state {
            ReleaseState::Accepted => &self.release.in_use,
            ReleaseState::Trial | ReleaseState::Rejected => &self.release.other,
        };
        Some(version.image)
    }
}
