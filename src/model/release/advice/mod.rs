//! The commands that messages about releases suggest.
//!
//! An alert, a log or the output of a command may be read an hour later, so its commands must be
//! harmless whatever has happened since. `rollback --from` is always harmless, but `deploy NAME`
//! and a plain `rollback` are not. So only outputs that show the current state suggest those two,
//! and all others point to `status`.

mod unreleased;

use jiff::civil::DateTime;

use super::{Deployment, Rollout};
use crate::model::cluster::{
    Advice, ClusterSpec, Observation, ReleaseState, Remedy, ToAdvice, advise,
};
use crate::model::policy::{Warning, WarningKind};
use crate::util::advice::{self, ShellCommand, dropscale};

/// A suggested command, and for how long it is harmless.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AdvisedCommand {
    pub line: ShellCommand,
    /// Whether the command is still harmless after other releases and rollbacks.
    pub is_lasting: bool,
    /// Whether the command does nothing but roll the release back.
    pub is_rollback: bool,
}

impl AdvisedCommand {
    pub fn lasting(line: ShellCommand) -> Self {
        Self { line, is_lasting: true, is_rollback: false }
    }

    pub fn for_now(line: ShellCommand) -> Self {
        Self { line, is_lasting: false, is_rollback: false }
    }

    pub fn with_option(self, option: &str) -> Self {
        Self { line: self.line.and(option), is_rollback: false, ..self }
    }

    pub fn remedy(&self) -> Remedy {
        let line = self.line.clone();
        match (self.is_rollback, self.is_lasting) {
            (true, true) => Remedy::RollBackFrom { line },
            (true, false) => Remedy::RollBack { line },
            (false, _) => Remedy::Command(line),
        }
    }

    /// Returns the words that follow "run" in a message that may be read later.
    pub fn for_later(&self) -> Advice {
        if self.is_lasting {
            self.line.to_advice()
        } else {
            advise!("the command that {} shows", dropscale("status"))
        }
    }
}

/// Returns the command that releases this snapshot, or continues its release. Later, it could
/// release a version that was rejected or superseded meanwhile.
pub(crate) fn deploy_command(image: u64, observation: &Observation) -> ShellCommand {
    advice::command(["deploy", &snapshot_argument(image, observation)])
}

/// Returns the command that rolls this snapshot back, and does nothing once that has happened.
pub(crate) fn rollback_command(image: u64, observation: &Observation) -> ShellCommand {
    // People give the correction of a broken snapshot the same name, but `deploy` never does.
    let snapshot = if ends_with_time(&observation.image_name(image)) {
        snapshot_argument(image, observation)
    } else {
        image.to_string()
    };
    advice::command(["rollback", "--from", &snapshot])
}

/// Returns true for a name like `web-20261228-2359`.
fn ends_with_time(name: &str) -> bool {
    let Some((rest, time)) = name.rsplit_once('-') else { return false };
    let Some((_, date)) = rest.rsplit_once('-') else { return false };
    DateTime::strptime("%Y%m%d-%H%M", format!("{date}-{time}")).is_ok()
}

/// Returns the name of a snapshot if that selects it now, and otherwise its ID.
fn snapshot_argument(image: u64, observation: &Observation) -> String {
    let name = observation.image_name(image);
    let is_name_unique = observation
        .snapshots
        .iter()
        .filter(|other| other.name == name)
        .map(|other| other.id)
        .eq([image]);
    if is_name_unique { advice::name_or_id(&name, image) } else { image.to_string() }
}

/// Returns the command that does what a plain `rollback` would do now, if there is one that stays
/// harmless.
pub(crate) fn lasting_rollback_command(observation: &Observation) -> Option<ShellCommand> {
    let release = Deployment::undo(observation)?.release;
    // Once a renewal has ended, `--from` would roll back its snapshot instead.
    let stops_renewal = release.in_use == release.other;
    if stops_renewal {
        return None;
    }
    let image = release.other.image;
    let is_running = observation.releasing.is_some();
    if !is_running && observation.is_change_withdrawn(image) {
        return None;
    }
    Some(rollback_command(image, observation))
}

/// Returns the command to which `--retire-base` has to be added, unless the base droplet cannot
/// leave.
pub(crate) fn command_to_retire_base(
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<ShellCommand> {
    if !spec.has_load_balancer() || observation.leaves_by_tag(spec) {
        return None;
    }
    let release = observation.release.as_ref()?;
    let lasting = lasting_command_to_retire_base(observation);
    Some(lasting.unwrap_or_else(|| deploy_command(release.target().image, observation)))
}

/// Like [`command_to_retire_base`], if there is such a command that stays harmless.
pub(crate) fn lasting_command_to_retire_base(observation: &Observation) -> Option<ShellCommand> {
    let image = observation.rejected_image_of_base()?;
    let is_rejected = observation.release.as_ref()?.state == ReleaseState::Rejected;
    let is_other_release_running = observation.releasing.is_some() && !is_rejected;
    if is_other_release_running {
        return None;
    }
    Some(rollback_command(image, observation))
}

impl Rollout<'_> {
    /// Returns the command that continues the release.
    pub(super) fn command_to_continue(&self) -> AdvisedCommand {
        if self.is_rolling_back() && !self.is_renewal() {
            return self.command_to_roll_back();
        }
        AdvisedCommand::for_now(deploy_command(self.target().image, self.observation))
    }

    /// Returns the command that rolls the release back, or continues its rollback.
    pub(crate) fn command_to_roll_back(&self) -> AdvisedCommand {
        let command = match lasting_rollback_command(self.observation) {
            Some(line) => AdvisedCommand::lasting(line),
            None => AdvisedCommand::for_now(dropscale("rollback")),
        };
        AdvisedCommand { is_rollback: true, ..command }
    }

    /// Says who continues the release if this program stops.
    pub fn continuation(&self) -> Advice {
        let command = self.command_to_continue();
        match self.observation.scaled_by() {
            Some(scaler) if command.is_lasting => {
                advise!("autoscaling on {} continues it, and so does {}", scaler.host, command.line)
            }
            Some(scaler) => advise!(
                "autoscaling on {} continues it, and {} shows its progress",
                scaler.host,
                dropscale("status")
            ),
            None if command.is_lasting => advise!(
                "{} has to continue it, because nothing scales this cluster automatically",
                command.line
            ),
            None => advise!(
                "you have to continue it, because nothing scales this cluster automatically. {} \
                 shows how",
                dropscale("status")
            ),
        }
    }

    /// Names the commands that fit the release at this moment, for `status`.
    pub(crate) fn current_advice(&self) -> Advice {
        let continuation = self.command_to_continue().line;
        let advice = advise!("If the release was interrupted, continue it with {}", continuation);
        if !self.is_judged() {
            return advice;
        }
        advise!("{}. To roll back, run {}", advice, self.command_to_roll_back().line)
    }
}

impl Deployment {
    /// Warns if a new snapshot of the base droplet replaces a version that was built elsewhere.
    pub(crate) fn warn_of_replaced_build(&self, observation: &Observation) -> Option<Warning> {
        let in_use = observation.version_built_elsewhere().filter(|_| self.is_fresh)?;
        let base = &observation.base_member()?.droplet.name;
        let of_base = observation.base_image();

        // If the last release was the base droplet's own, the new snapshot is its correction.
        let last = observation.release.as_ref()?;
        if last.state == ReleaseState::Rejected
            && observation.image(last.other.image).is_some_and(|it| observation.is_of_base(it))
            && of_base == Some(last.other.image)
        {
            return None;
        }

        let installed = match of_base {
            Some(image) => format!("last ran {}", observation.image_label(image)),
            None => "may run an older version".to_owned(),
        };
        let claim = format!(
            "this replaces {}, which was built elsewhere, by a new snapshot of {base}, which \
             {installed}",
            observation.image_label(in_use)
        );
        Some(Warning::new(WarningKind::ReplacesBuild, claim))
    }

    /// Warns if a rollback goes past a release that was rolled back already. The user may not
    /// know that yet.
    pub(crate) fn warn_of_earlier_rollback(&self, observation: &Observation) -> Option<String> {
        let last = observation.release.as_ref()?;
        let leaves_version_in_use = self.is_rollback() && *self.version() != last.in_use;
        if last.state != ReleaseState::Rejected || !leaves_version_in_use {
            return None;
        }

        let in_use = observation.image_label(last.in_use.image);
        let newest = if last.other.image == last.in_use.image {
            "a renewal or resize".to_owned()
        } else {
            observation.image_label(last.other.image)
        };
        Some(format!(
            "the newest release, {newest}, has already been rolled back. This also rolls back \
             {in_use}, which was in use before it"
        ))
    }
}
