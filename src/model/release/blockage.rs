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
        self.command.as_ref().map_or_else(
            || self.advice.to_owned(),
            |command| format!("{} `{command}`", self.advice),
        )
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
    let is_clear = observation
        .snapshots
        .iter()
        .filter(|other| other.name == name)
        .map(|other| other.id)
        .eq([image]);
    let snapshot = if is_clear { advice::name_or_id(&name, image) } else { image.to_string() };
    advice::command(["deploy", &snapshot])
}

/// Returns the command to which `--retire-base` has to be added, unless the base droplet cannot
/// leave.
pub(crate) fn command_to_retire_base(
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<String> {
    let release = observation
        .release
        .as_ref()
        .filter(|_| spec.has_load_balancer() && !observation.leaves_by_tag(spec))?;
    Some(deploy_command(release.target().image, observation))
}

impl Rollout<'_> {
    /// Says who continues the release if this program stops.
    pub fn continuation(&self) -> String {
        let command = deploy_command(self.target().image, self.observation);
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
        let run = |advice, command: String| (advice, Some(command));
        let undo = || run("to roll back, run", "dropscale deploy --undo".to_owned());
        let (advice, command) = match &refusal {
            Refusal::AtMaximum { .. }
                if self
                    .is_extra_enough(self.outdated().is_empty() && self.needs_lasting_clone()) =>
            {
                run("to allow one more meanwhile, run", format!("{again} --extra"))
            }
            Refusal::AtMaximum { .. } | Refusal::AtMinimum { .. } => {
                run("to make room, run", self.limits_command())
            }
            Refusal::NotReleased(NotReleased::Detached { name }) => {
                // One request can create two droplets with the same name.
                let member = self
                    .observation
                    .replacements()
                    .find(|new| new.droplet.name == *name && !new.attached);
                ("to put it back, run", member.map(|new| self.droplet_command("attach", new)))
            }
            Refusal::NotReleased(NotReleased::Untagged { id, .. }) => run(
                "to add it, run",
                format!("doctl compute droplet tag {id} --tag-name {}", self.spec.tag),
            ),
            Refusal::NotReleased(NotReleased::GaveUp { .. }) => {
                run("release another version, or try again with", again)
            }
            Refusal::NotChanged { .. } => {
                run("to let it serve, run", format!("{again} --retire-base=false"))
            }
            Refusal::Incomplete {
                problem: Problem::MetricsUnread { .. } | Problem::CheckCannotRun { .. },
            } => {
                if self.is_judged() {
                    ("its new droplets stay and are billed meanwhile. To roll back, run", undo().1)
                } else {
                    (
                        "old and new droplets stay and are billed until their health can be read",
                        None,
                    )
                }
            }
            _ if self.is_trial() => undo(),
            // Any other version needs a place, too.
            Refusal::NotReleased(NotReleased::SnapshotDeleted { .. })
                if self.observation.count() >= self.policy.max =>
            {
                run("release another one, after making room with", self.limits_command())
            }
            Refusal::NotReleased(NotReleased::SnapshotDeleted { .. }) => {
                let previous = self
                    .observation
                    .previous_version()
                    .and_then(|version| self.observation.image(version.image));
                let fresh = || {
                    run(
                        "name another snapshot, or take a new one with",
                        "dropscale deploy".to_owned(),
                    )
                };
                previous.filter(|_| self.is_judged()).map_or_else(fresh, |_| undo())
            }
            Refusal::BackingOff { .. } => run("to try again now, run", again),
            _ => return self.make_room(refusal),
        };
        Blockage { refusal, advice, command }
    }

    /// Finds the way out for a release that cannot start.
    pub(super) fn reason(&self, refusal: Refusal) -> Blockage {
        let is_lasting = self.needs_lasting_clone();
        let (advice, command) = match &refusal {
            Refusal::AtMaximum { .. } if self.is_extra_enough(is_lasting) => {
                ("to allow one more while clones are replaced, run the command with --extra", None)
            }
            Refusal::AtMaximum { .. } if is_lasting => (
                "the base droplet runs another version, so one more clone has to stay: raise \
                 `max`, or remove a clone",
                None,
            ),
            Refusal::AtMaximum { .. } => ("to make room, run", Some(self.limits_command())),
            Refusal::NotReleased(NotReleased::SnapshotDeleted { .. }) => {
                ("release another one with `dropscale deploy NAME`", None)
            }
            _ => return self.make_room(refusal),
        };
        Blockage { refusal, advice, command }
    }

    fn is_extra_enough(&self, is_lasting: bool) -> bool {
        !is_lasting && !self.release.has_extra && self.observation.count() == self.policy.max
    }

    /// Where a place or money is missing, names a clone that can be spared.
    fn make_room(&self, refusal: Refusal) -> Blockage {
        let is_spare = |clone: &&Member| {
            !clone.serves() || self.observation.can_spare(clone.droplet.id, self.policy.min)
        };
        let down = self
            .outdated()
            .into_iter()
            .find(is_spare)
            .map(|clone| self.droplet_command("down", clone));
        let (advice, command) = match (&refusal, down) {
            (Refusal::SpendingLimit { is_price_known: false, .. }, _) => {
                ("give the token the scope sizes:read", None)
            }
            (Refusal::SpendingLimit { .. }, None) => ("raise `max_monthly_cost`", None),
            (Refusal::SpendingLimit { .. }, down) => {
                ("raise `max_monthly_cost`, or make room with", down)
            }
            (Refusal::DropletLimit { .. } | Refusal::LoadBalancerFull { .. }, down @ Some(_)) => {
                ("or make room with", down)
            }
            _ => ("", None),
        };
        Blockage { refusal, advice, command }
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
