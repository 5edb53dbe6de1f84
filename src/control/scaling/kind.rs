//! The kinds of operations, with their properties and the texts that name them.

use serde::{Serialize, Serializer};

use super::Phase;
use crate::model::policy::ScalingAction;

/// What an operation does. Some kinds are only a part or a special case of another kind: for
/// example, `StartDraining` is a part of `Down`. `==` tells those two apart, so compare the results
/// of [`Self::whole`] to treat them alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    Up,
    /// A scale-up that has ended early, so that a person's change can go first. A later operation
    /// finishes adding its clones.
    Preempted,
    Down,
    /// The first part of scaling down for queue workers, which leaves them to finish their jobs.
    StartDraining,
    /// The second part of scaling down for queue workers, which deletes them after their last jobs.
    RemoveIdle,
    /// The replacement of a clone as a whole. Its operations are a scale-up and a scale-down.
    Replacement,
    /// Like `Replacement`, for a detached clone that is deleted without a new clone in its place.
    Deletion,
    /// Finishes or undoes unfinished operations.
    Recover,
    /// Takes a droplet out of the load balancer.
    Detach,
    /// Puts a droplet back behind the load balancer.
    Attach,
    PowerOn,
    Reboot,
    PowerCycle,
    /// The start of a release or of its rollback.
    Deploy,
    /// A `Deploy` that waits to start a rollback, or was cancelled before it could.
    StartRollback,
    /// A step of a release.
    ReleaseStep,
    /// A step of a release after the new version has failed.
    RollBack,
    /// Runs a command on droplets while they get no requests.
    Roll,
    /// Sets limits for a while, or ends them.
    Limit,
    /// Forgets the limit that autoscaling has learned.
    ForgetLimit,
    Pause,
    Resume,
}

/// How the screen, the logs and the command line speak of a kind of operation.
#[derive(Debug, Clone, Copy)]
pub struct Words {
    /// The operation, at the start of a sentence: `Scale-up`.
    pub name: &'static str,
    /// What the operation is doing while it runs, such as `Scaling up`.
    pub(crate) activity: &'static str,
    /// The title of its confirmation, such as `Scale up`.
    pub title: &'static str,
    /// The button that confirms it, such as `add`.
    pub(crate) button: &'static str,
    /// What the command line asks about one droplet, and about several.
    pub(crate) questions: [&'static str; 2],
}

impl Kind {
    /// The kinds that are not a part of another one, and so have a [`Self::key`] of their own.
    const WHOLE: [Self; 15] = [
        Self::Up,
        Self::Down,
        Self::Replacement,
        Self::Recover,
        Self::Detach,
        Self::Attach,
        Self::PowerOn,
        Self::Reboot,
        Self::PowerCycle,
        Self::Deploy,
        Self::ReleaseStep,
        Self::Roll,
        Self::Limit,
        Self::Pause,
        Self::Resume,
    ];

    /// Returns the kind's name in documents, metrics and stored files. A part of another kind
    /// shares that kind's name.
    pub fn key(self) -> &'static str {
        match self {
            Self::Up | Self::Preempted => "up",
            Self::Down | Self::StartDraining | Self::RemoveIdle | Self::Deletion => "down",
            Self::Replacement => "replacement",
            Self::Recover => "recover",
            Self::Detach => "detach",
            Self::Attach => "attach",
            Self::PowerOn => "power_on",
            Self::Reboot => "reboot",
            Self::PowerCycle => "power_cycle",
            Self::Deploy | Self::StartRollback => "deploy",
            Self::ReleaseStep | Self::RollBack => "replace",
            Self::Roll => "run",
            Self::Limit | Self::ForgetLimit => "limits",
            Self::Pause => "pause",
            Self::Resume => "resume",
        }
    }

    /// Parses a key from a stored file. Returns `None` for an unknown key, which a later version of
    /// dropscale may have written.
    pub(crate) fn from_key(key: &str) -> Option<Self> {
        Self::WHOLE.into_iter().find(|kind| kind.key() == key)
    }

    /// Returns the operation that this is a part or a special case of.
    #[must_use]
    pub fn whole(self) -> Self {
        match self {
            Self::Preempted => Self::Up,
            Self::StartDraining | Self::RemoveIdle | Self::Deletion => Self::Down,
            Self::StartRollback => Self::Deploy,
            Self::RollBack => Self::ReleaseStep,
            Self::ForgetLimit => Self::Limit,
            whole => whole,
        }
    }

    /// Returns true for a scale-down and for both of its parts.
    pub(crate) fn is_scale_down(self) -> bool {
        self.whole() == Self::Down
    }

    /// Returns true for a step of a release, in either direction.
    pub(crate) fn is_release_step(self) -> bool {
        self.whole() == Self::ReleaseStep
    }

    /// Returns true for the start and the steps of a release.
    pub(crate) fn is_of_release(self) -> bool {
        matches!(self.whole(), Self::Deploy | Self::ReleaseStep)
    }

    /// Returns true for the start and the end of a pause, which can run beside any other operation.
    pub(crate) fn is_of_pause(self) -> bool {
        matches!(self, Self::Pause | Self::Resume)
    }

    pub(crate) fn needs_no_lock(self) -> bool {
        self.is_of_pause() || self.whole() == Self::Limit
    }

    /// Returns true for the kinds that continue what earlier operations have started.
    pub(crate) fn is_recovery(self) -> bool {
        matches!(self, Self::Recover | Self::RemoveIdle)
    }

    /// Returns true for the kinds that add or remove clones. Their failures start a backoff for
    /// automatic operations, and a later operation finishes any work that they leave.
    pub(crate) fn is_scaling(self) -> bool {
        matches!(
            self.whole(),
            Self::Up | Self::Down | Self::Replacement | Self::Recover | Self::ReleaseStep
        )
    }

    /// Returns whether more or fewer droplets serve afterwards.
    pub(crate) fn direction(self) -> ScalingAction {
        match self {
            Self::Up | Self::Preempted | Self::Attach | Self::PowerOn => ScalingAction::Up,
            Self::Down | Self::StartDraining | Self::Deletion | Self::Detach | Self::RollBack => {
                ScalingAction::Down
            }
            // `RemoveIdle` only deletes queue workers that stopped serving at `StartDraining`.
            Self::RemoveIdle
            | Self::Replacement
            | Self::Recover
            | Self::Reboot
            | Self::PowerCycle
            | Self::Deploy
            | Self::StartRollback
            | Self::ReleaseStep
            | Self::Roll
            | Self::Limit
            | Self::ForgetLimit
            | Self::Pause
            | Self::Resume => ScalingAction::NoChange,
        }
    }

    /// Returns the phases in order, or none if they depend on the state of the droplets.
    pub(crate) fn phases(self) -> &'static [Phase] {
        use Phase::{
            Attach, Boot, Cleanup, Command, Create, Delete, Detach, Drain, Health, Lock, Mark,
            Shutdown,
        };

        match self {
            Self::Up | Self::Replacement => &[Lock, Create, Boot, Attach, Health, Cleanup],
            Self::Preempted => &[Lock, Create],
            Self::Down | Self::Deletion => &[Lock, Mark, Detach, Drain, Shutdown, Delete, Cleanup],
            Self::StartDraining | Self::Deploy | Self::StartRollback => &[Lock, Mark],
            Self::Detach => &[Lock, Mark, Detach],
            Self::Attach => &[Lock, Attach, Cleanup, Health],
            Self::PowerOn => &[Lock, Boot, Health],
            Self::Reboot | Self::PowerCycle => &[Lock, Detach, Drain, Boot, Attach, Health],
            Self::Roll => &[Lock, Detach, Drain, Command, Attach, Health],
            Self::Limit | Self::ForgetLimit | Self::Pause | Self::Resume => &[Cleanup],
            Self::RemoveIdle | Self::Recover | Self::ReleaseStep | Self::RollBack => &[],
        }
    }

    pub fn words(self) -> Words {
        match self {
            Self::Up | Self::Preempted => UP,
            Self::Down | Self::StartDraining => DOWN,
            Self::RemoveIdle => Words { activity: "Removing idle queue workers", ..DOWN },
            Self::Replacement => Words { name: "Replacement", ..UP },
            Self::Deletion => Words { name: "Deletion", ..DOWN },
            Self::Recover => RECOVER,
            Self::Detach => DETACH,
            Self::Attach => ATTACH,
            Self::PowerOn => POWER_ON,
            Self::Reboot => REBOOT,
            Self::PowerCycle => POWER_CYCLE,
            Self::Deploy => DEPLOY,
            Self::StartRollback => Words { name: "Rollback", ..DEPLOY },
            Self::ReleaseStep | Self::RollBack => RELEASE_STEP,
            Self::Roll => ROLL,
            Self::Limit => LIMIT,
            Self::ForgetLimit => FORGET_LIMIT,
            Self::Pause => PAUSE,
            Self::Resume => RESUME,
        }
    }

    /// Returns false if the name is a phrase, such as `Putting a droplet back`. Such kinds have no
    /// noun, because "put back" and "take out" do not form one.
    pub(crate) fn is_named_by_noun(self) -> bool {
        self.words().name != self.words().activity
    }

    /// Says what was done to an operation, such as `Scale-up refused`.
    pub(crate) fn describe_fate(self, participle: &str) -> String {
        let was = if self.is_named_by_noun() { "" } else { " was" };
        format!("{}{was} {participle}", self.words().name)
    }

    /// Says that such an operation has failed, as a part of a sentence.
    pub(crate) fn describe_failure(self) -> String {
        let article = if self.is_named_by_noun() { "a " } else { "" };
        format!("{article}{} failed", self.words().name.to_lowercase())
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.key())
    }
}

const UP: Words = Words {
    name: "Scale-up",
    activity: "Scaling up",
    title: "Scale up",
    button: "add",
    questions: ["Add it?", "Add them?"],
};

const DOWN: Words = Words {
    name: "Scale-down",
    activity: "Scaling down",
    title: "Scale down",
    button: "remove",
    questions: ["Remove it?", "Remove them?"],
};

const RECOVER: Words = Words {
    name: "Recovery",
    activity: "Resuming an earlier operation",
    title: "Finish interrupted operations",
    button: "finish",
    questions: ["Finish it?", "Finish them?"],
};

const DETACH: Words = Words {
    name: "Taking a droplet out",
    activity: "Taking a droplet out",
    title: "Take out of the load balancer",
    button: "take out",
    questions: ["Take it out?"; 2],
};

const ATTACH: Words = Words {
    name: "Putting a droplet back",
    activity: "Putting a droplet back",
    title: "Put back behind the load balancer",
    button: "put back",
    questions: ["Put it back?", "Put them back?"],
};

const POWER_ON: Words = Words {
    name: "Power-on",
    activity: "Powering a droplet on",
    title: "Power on",
    button: "power on",
    questions: ["Power it on?"; 2],
};

const REBOOT: Words = Words {
    name: "Reboot",
    activity: "Rebooting a droplet",
    title: "Reboot",
    button: "reboot",
    questions: ["Reboot it?"; 2],
};

const POWER_CYCLE: Words = Words {
    name: "Power cycle",
    activity: "Power-cycling a droplet",
    title: "Power-cycle",
    button: "power-cycle",
    questions: ["Cut its power?"; 2],
};

const DEPLOY: Words = Words {
    name: "Release",
    activity: "Starting a release",
    title: "Release",
    button: "start",
    questions: ["Release it?"; 2],
};

const RELEASE_STEP: Words = Words {
    name: "Release step",
    activity: "Releasing a new version",
    title: "Continue the release",
    button: "continue",
    questions: ["Continue?"; 2],
};

const ROLL: Words = Words {
    name: "Rolling command",
    activity: "Running a command",
    title: "Run a command",
    button: "run",
    questions: ["Run it?"; 2],
};

const LIMIT: Words = Words {
    name: "Change of the limits",
    activity: "Changing the limits",
    title: "Change the limits",
    button: "change",
    questions: ["Change them?"; 2],
};

const FORGET_LIMIT: Words = Words {
    activity: "Forgetting the learned limit",
    title: "Forget the learned limit",
    button: "forget",
    questions: ["Forget it?"; 2],
    ..LIMIT
};

const PAUSE: Words = Words {
    name: "Pause",
    activity: "Pausing autoscaling",
    title: "Pause autoscaling",
    button: "pause",
    questions: ["Pause it?"; 2],
};

const RESUME: Words = Words {
    name: "End of the pause",
    activity: "Ending the pause",
    title: "End the pause",
    button: "end it",
    questions: ["End it?"; 2],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_as_the_whole_operation() {
        let parts = [
            Kind::Preempted,
            Kind::StartDraining,
            Kind::RemoveIdle,
            Kind::Deletion,
            Kind::StartRollback,
            Kind::RollBack,
            Kind::ForgetLimit,
        ];
        for kind in Kind::WHOLE.into_iter().chain(parts) {
            assert_eq!(Kind::from_key(kind.key()), Some(kind.whole()));
        }
        assert_eq!(Kind::from_key("of_a_later_version"), None);
    }
}
