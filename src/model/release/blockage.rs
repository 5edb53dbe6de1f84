//! Why a release cannot go on, and the way out.

use std::fmt;

use super::Rollout;
use crate::model::cluster::{ClusterSpec, Member, Observation, Problem};
use crate::model::policy::{NotReleased, Refusal};
use crate::util::advice;

/// Why a release cannot go on.
#[derive(Debug, Clone, PartialEq)]
pub struct Blockage {
    pub refusal: Refusal,
    /// What to do, up to the command. Empty if the reason says it.
    advice: &'static str,
    /// The command that lets it go on or end, if dropscale has one.
    pub command: Option<String>,
}

impl Blockage {
    /// Says what to do. Empty if the reason says it.
    pub(crate) fn way_out(&self) -> String {
        match &self.command {
            Some(command) => format!("{} `{command}`", self.advice),
            None => self.advice.to_owned(),
        }
    }
}

const ROLLBACK_COMMAND: &str = "dropscale deploy --undo";

/// The advice and the command of a [`Blockage`].
#[derive(Default)]
struct WayOut {
    advice: &'static str,
    command: Option<String>,
}

impl WayOut {
    fn advise(advice: &'static str) -> Self {
        Self { advice, command: None }
    }

    fn run(advice: &'static str, command: impl Into<String>) -> Self {
        Self { advice, command: Some(command.into()) }
    }

    fn roll_back() -> Self {
        Self::run("to roll back, run", ROLLBACK_COMMAND)
    }

    fn into_blockage(self, refusal: Refusal) -> Blockage {
        Blockage { refusal, advice: self.advice, command: self.command }
    }
}

impl From<Refusal> for Blockage {
    fn from(refusal: Refusal) -> Self {
        Self { refusal, advice: "", command: None }
    }
}

impl From<Blockage> for Refusal {
    fn from(blockage: Blockage) -> Self {
        match crate::util::text::capitalize(&blockage.way_out()) {
            way_out if way_out.is_empty() => blockage.refusal,
            way_out => NotReleased::Blocked { why: Box::new(blockage.refusal), way_out }.into(),
        }
    }
}

impl fmt::Display for Blockage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Refusal::from(self.clone()).fmt(f)
    }
}

/// Returns the command that releases this snapshot, or continues its release. Unlike `--undo`, it
/// can be run at any later time.
pub(crate) fn deploy_command(image: u64, observation: &Observation) -> String {
    let name = observation.image_name(image);
    let is_name_unique = observation
        .snapshots
        .iter()
        .filter(|other| other.name == name)
        .map(|other| other.id)
        .eq([image]);
    let snapshot =
        if is_name_unique { advice::name_or_id(&name, image) } else { image.to_string() };
    advice::command(["deploy", &snapshot])
}

/// Returns the command to which `--retire-base` has to be added, unless the base droplet cannot
/// leave.
pub(crate) fn command_to_retire_base(
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<String> {
    if !spec.has_load_balancer() || observation.leaves_by_tag(spec) {
        return None;
    }
    let release = observation.release.as_ref()?;
    Some(deploy_command(release.target().image, observation))
}

impl Rollout<'_> {
    /// Says who continues the release if this program stops.
    pub fn continuation(&self) -> String {
        self.continuation_by(&deploy_command(self.target().image, self.observation))
    }

    /// Like [`Self::continuation`], with this command for a person.
    pub fn continuation_by(&self, command: &str) -> String {
        match self.observation.scaled_by() {
            Some(scaler) => {
                format!("autoscaling on {} continues it, and so does `{command}`", scaler.host)
            }
            None => format!(
                "`{command}` has to continue it, because nothing scales this cluster automatically"
            ),
        }
    }

    /// Finds the way out for a running release.
    pub(super) fn blockage(&self, refusal: Refusal) -> Blockage {
        let again = deploy_command(self.target().image, self.observation);
        let is_lasting = self.outdated().is_empty() && self.needs_lasting_clone();

        let way_out = match &refusal {
            Refusal::AtMaximum { .. } if self.is_extra_enough(is_lasting) => {
                WayOut::run("to allow one more meanwhile, run", format!("{again} --extra"))
            }
            Refusal::AtMaximum { .. } | Refusal::AtMinimum { .. } => {
                WayOut::run("to make room, run", self.limits_command())
            }
            Refusal::NotReleased(NotReleased::Detached { name }) => self.advise_on_detached(name),
            Refusal::NotReleased(NotReleased::Untagged { id, .. }) => WayOut::run(
                "to add it, run",
                format!("doctl compute droplet tag {id} --tag-name {}", self.spec.tag),
            ),
            Refusal::NotReleased(NotReleased::GaveUp { .. }) => {
                WayOut::run("release another version, or try again with", again)
            }
            Refusal::NotChanged { .. } => {
                WayOut::run("to let it serve, run", format!("{again} --retire-base=false"))
            }
            Refusal::Incomplete {
                problem: Problem::MetricsUnread { .. } | Problem::CheckCannotRun { .. },
            } => self.advise_on_unread_health(),
            // During the canary, a rollback is the way out of all the rest.
            _ if self.is_trial() => WayOut::roll_back(),
            Refusal::NotReleased(NotReleased::SnapshotDeleted { .. }) => {
                self.advise_on_deleted_snapshot()
            }
            Refusal::BackingOff { .. } => WayOut::run("to try again now, run", again),
            _ => self.make_room(&refusal),
        };
        way_out.into_blockage(refusal)
    }

    fn advise_on_detached(&self, name: &str) -> WayOut {
        // One request can create two droplets with the same name.
        let detached = self
            .observation
            .replacements()
            .find(|clone| clone.droplet.name == name && !clone.attached);
        let command = detached.map(|clone| self.droplet_command("attach", clone));
        WayOut { advice: "to put it back, run", command }
    }

    fn advise_on_unread_health(&self) -> WayOut {
        if self.is_judged() {
            WayOut::run(
                "its new droplets stay and are billed meanwhile. To roll back, run",
                ROLLBACK_COMMAND,
            )
        } else {
            WayOut::advise(
                "old and new droplets stay and are billed until their health can be read",
            )
        }
    }

    fn advise_on_deleted_snapshot(&self) -> WayOut {
        // Any other version needs a place, too.
        if self.observation.count() >= self.policy.max {
            return WayOut::run(
                "release another one, after making room with",
                self.limits_command(),
            );
        }
        if self.is_judged()
            && let Some(previous) = self.observation.previous_version()
            && self.observation.image(previous.image).is_some()
        {
            return WayOut::roll_back();
        }
        WayOut::run("name another snapshot, or take a new one with", "dropscale deploy")
    }

    /// Finds the way out for a release that cannot start.
    pub(super) fn reason(&self, refusal: Refusal) -> Blockage {
        let is_lasting = self.needs_lasting_clone();
        let way_out = match &refusal {
            Refusal::AtMaximum { .. } if self.is_extra_enough(is_lasting) => WayOut::advise(
                "to allow one more while clones are replaced, run the command with --extra",
            ),
            Refusal::AtMaximum { .. } if is_lasting => WayOut::advise(
                "the base droplet runs another version, so one more clone has to stay: raise \
                 `max`, or remove a clone",
            ),
            Refusal::AtMaximum { .. } => WayOut::run("to make room, run", self.limits_command()),
            Refusal::NotReleased(NotReleased::SnapshotDeleted { .. }) => {
                WayOut::advise("release another one with `dropscale deploy NAME`")
            }
            _ => self.make_room(&refusal),
        };
        way_out.into_blockage(refusal)
    }

    fn is_extra_enough(&self, is_lasting: bool) -> bool {
        !is_lasting && !self.release.has_extra && self.observation.count() == self.policy.max
    }

    /// Where a place or money is missing, names a clone that can be spared.
    fn make_room(&self, refusal: &Refusal) -> WayOut {
        let spare = self.outdated().into_iter().find(|clone| {
            !clone.serves() || self.observation.can_spare(clone.droplet.id, self.policy.min)
        });
        let removal = spare.map(|clone| self.droplet_command("down", clone));

        match (refusal, removal) {
            (Refusal::SpendingLimit { is_price_known: false, .. }, _) => {
                WayOut::advise("give the token the scope sizes:read")
            }
            (Refusal::SpendingLimit { .. }, None) => WayOut::advise("raise `max_monthly_cost`"),
            (Refusal::SpendingLimit { .. }, Some(removal)) => {
                WayOut::run("raise `max_monthly_cost`, or make room with", removal)
            }
            (Refusal::DropletLimit { .. } | Refusal::LoadBalancerFull { .. }, Some(removal)) => {
                WayOut::run("or make room with", removal)
            }
            _ => WayOut::default(),
        }
    }

    /// The command that allows one more droplet than there is, and those that the minimum lacks.
    fn limits_command(&self) -> String {
        let missing = self.policy.min.saturating_sub(self.observation.serving().count());
        format!(
            "dropscale limits --max {} --until 6h",
            self.policy.max.max(self.observation.count() + missing + 1)
        )
    }

    fn droplet_command(&self, command: &str, member: &Member) -> String {
        self.observation.command_for(command, &member.droplet)
    }
}
