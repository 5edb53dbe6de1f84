//! The kinds of operations. Decisions use [`Kind`]. The wording comes from [`OperationKind`], which
//! is also the type that the public API uses.

use serde::{Serialize, Serializer};

use super::Phase;
use crate::model::policy::ScalingAction;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Kind {
    Up,
    /// A scale-up that has handed its clones over early, so that a person's change can go first.
    Preempted,
    Down,
    /// The first part of scaling down for queue workers, which leaves them to finish their jobs.
    StartDraining,
    /// The second part of scaling down for queue workers, which deletes them after their last jobs.
    RemoveIdle,
    Recover,
    Detach,
    Attach,
    PowerOn,
    Reboot,
    PowerCycle,
    /// The start of a release or of its rollback.
    Deploy,
    /// A step of a release.
    Replace,
    /// A step of a release after the new version has failed.
    RollBack,
    /// A rolling command.
    Roll,
    Limit,
    Pause,
    Resume,
    /// A key or an `OperationKind` that this version does not know.
    Unknown,
}

/// The `OperationKind` of each kind. Parts share their operation's key, so they come after it.
const TABLES: [(Kind, &OperationKind); 18] = [
    (Kind::Up, OperationKind::UP),
    (Kind::Preempted, OperationKind::PREEMPTED),
    (Kind::Down, OperationKind::DOWN),
    (Kind::StartDraining, OperationKind::START_DRAINING),
    (Kind::RemoveIdle, OperationKind::REMOVE_IDLE),
    (Kind::Recover, OperationKind::RECOVER),
    (Kind::Detach, OperationKind::DETACH),
    (Kind::Attach, OperationKind::ATTACH),
    (Kind::PowerOn, OperationKind::POWER_ON),
    (Kind::Reboot, OperationKind::REBOOT),
    (Kind::PowerCycle, OperationKind::POWER_CYCLE),
    (Kind::Deploy, OperationKind::DEPLOY),
    (Kind::Replace, OperationKind::REPLACE),
    (Kind::RollBack, OperationKind::ROLL_BACK),
    (Kind::Roll, OperationKind::ROLL),
    (Kind::Limit, OperationKind::LIMIT),
    (Kind::Pause, OperationKind::PAUSE),
    (Kind::Resume, OperationKind::RESUME),
];

impl Kind {
    /// Reads a key from a file. A key always stands for a whole operation.
    pub fn from_key(key: &str) -> Self {
        TABLES.iter().find(|(_, table)| table.key == key).map_or(Self::Unknown, |(kind, _)| *kind)
    }

    /// Returns the operation that this is a part of, as people see it.
    pub fn whole(self) -> Self {
        match self {
            Self::Preempted => Self::Up,
            Self::StartDraining | Self::RemoveIdle => Self::Down,
            Self::RollBack => Self::Replace,
            whole => whole,
        }
    }

    /// Returns true for a scale-down and for both of its parts.
    pub fn is_scale_down(self) -> bool {
        self.whole() == Self::Down
    }

    /// Returns true for a step of a release, in either direction.
    pub fn is_release_step(self) -> bool {
        self.whole() == Self::Replace
    }

    /// Returns true for the start and the steps of a release.
    pub fn is_of_release(self) -> bool {
        self == Self::Deploy || self.is_release_step()
    }

    /// Returns true for the start and the end of a pause, which can run beside any other operation.
    pub fn is_of_pause(self) -> bool {
        matches!(self, Self::Pause | Self::Resume)
    }

    pub(crate) fn needs_no_lock(self) -> bool {
        self.is_of_pause() || self == Self::Limit
    }

    /// Returns true for the kinds that continue what earlier operations have started.
    pub fn is_recovery(self) -> bool {
        matches!(self, Self::Recover | Self::RemoveIdle)
    }
}

/// The words and properties of a kind of operation. Screen, logs and documents take them from here.
#[derive(Debug)]
pub struct OperationKind {
    /// The name in documents, metrics, the history file and key bindings, such as `up`.
    pub key: &'static str,
    /// The operation, at the start of a sentence: `Scale-up`.
    pub name: &'static str,
    /// What the operation is doing while it runs, such as `Scaling up`.
    pub activity: &'static str,
    /// The title of its confirmation, such as `Scale up`.
    pub title: &'static str,
    /// The button that confirms it, such as `add`.
    pub button: &'static str,
    /// What the command line asks about one droplet, and about several.
    pub questions: [&'static str; 2],
    /// Whether more or fewer droplets serve afterwards.
    pub direction: ScalingAction,
    /// Whether the operation is part of scaling. If so, a failure delays automatic operations, and
    /// a later operation finishes what was left.
    pub is_scaling: bool,
    /// Its phases, in order. Those of a recovery depend on what is unfinished.
    pub phases: &'static [Phase],
}

impl OperationKind {
    /// The kinds of 0.2.0, which the service counts.
    pub const ALL: [&'static Self; 10] = [
        Self::UP,
        Self::DOWN,
        Self::RECOVER,
        Self::DETACH,
        Self::ATTACH,
        Self::POWER_ON,
        Self::DEPLOY,
        Self::REPLACE,
        Self::LIMIT,
        Self::ROLL,
    ];

    pub fn find(key: &str) -> Option<&'static Self> {
        Self::ALL.into_iter().find(|kind| kind.key == key)
    }

    /// Also finds the kinds that were added later and that recordings hold.
    pub(crate) fn find_any(key: &str) -> Option<&'static Self> {
        let later = [Self::REBOOT, Self::POWER_CYCLE];
        Self::ALL.into_iter().chain(later).find(|kind| kind.key == key)
    }

    /// Returns false if the name is a phrase, such as `Putting a droplet back`. A noun for that
    /// action would need another verb than the one that all other texts use.
    pub(crate) fn is_named_by_noun(&self) -> bool {
        self.name != self.activity
    }

    /// Says what was done to an operation, such as `Scale-up refused`.
    pub(crate) fn describe_fate(&self, participle: &str) -> String {
        let was = if self.is_named_by_noun() { "" } else { " was" };
        format!("{}{was} {participle}", self.name)
    }

    /// Says that such an operation has failed, as a part of a sentence.
    pub(crate) fn describe_failure(&self) -> String {
        let article = if self.is_named_by_noun() { "a " } else { "" };
        format!("{article}{} failed", self.name.to_lowercase())
    }

    /// Returns the kind that this table describes.
    pub(crate) fn id(&self) -> Kind {
        // The parts of an operation share its key, and differ in their direction or their phases.
        for (kind, table) in TABLES {
            if self.key == table.key
                && self.direction == table.direction
                && self.phases == table.phases
            {
                return kind;
            }
        }
        Kind::from_key(self.key)
    }
}

/// Compares the keys, so the parts of an operation are equal to the whole.
impl PartialEq for OperationKind {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl Eq for OperationKind {}

impl Serialize for OperationKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.key)
    }
}

impl OperationKind {
    pub const UP: &'static Self = &Self {
        key: "up",
        name: "Scale-up",
        activity: "Scaling up",
        title: "Scale up",
        button: "add",
        questions: ["Add it?", "Add them?"],
        direction: ScalingAction::Up,
        is_scaling: true,
        phases: &[
            Phase::Lock,
            Phase::Create,
            Phase::Boot,
            Phase::Attach,
            Phase::Health,
            Phase::Cleanup,
        ],
    };

    pub(crate) const PREEMPTED: &'static Self =
        &Self { phases: &[Phase::Lock, Phase::Create], ..*Self::UP };

    pub const DOWN: &'static Self = &Self {
        key: "down",
        name: "Scale-down",
        activity: "Scaling down",
        title: "Scale down",
        button: "remove",
        questions: ["Remove it?", "Remove them?"],
        direction: ScalingAction::Down,
        is_scaling: true,
        phases: &[
            Phase::Lock,
            Phase::Mark,
            Phase::Detach,
            Phase::Drain,
            Phase::Shutdown,
            Phase::Delete,
            Phase::Cleanup,
        ],
    };

    pub(crate) const START_DRAINING: &'static Self =
        &Self { phases: &[Phase::Lock, Phase::Mark], ..*Self::DOWN };

    pub(crate) const REMOVE_IDLE: &'static Self = &Self {
        activity: "Removing idle queue workers",
        // The first part has changed the number of droplets that serve.
        direction: ScalingAction::NoChange,
        phases: &[],
        ..*Self::DOWN
    };

    /// The wording for the replacement of a clone that has not started. Once it has, it consists of
    /// a scale-up and a scale-down.
    pub(crate) const REPLACEMENT: &'static Self = &Self {
        key: "replacement",
        name: "Replacement",
        direction: ScalingAction::NoChange,
        ..*Self::UP
    };

    /// Like `REPLACEMENT`, for a clone that is out and gets no successor.
    pub(crate) const DELETION: &'static Self = &Self { name: "Deletion", ..*Self::DOWN };

    /// Finishes or undoes unfinished operations.
    pub const RECOVER: &'static Self = &Self {
        key: "recover",
        name: "Recovery",
        activity: "Resuming an earlier operation",
        title: "Finish interrupted operations",
        button: "finish",
        questions: ["Finish it?", "Finish them?"],
        direction: ScalingAction::NoChange,
        is_scaling: true,
        phases: &[],
    };

    /// Takes a droplet out of the load balancer.
    pub const DETACH: &'static Self = &Self {
        key: "detach",
        name: "Taking a droplet out",
        activity: "Taking a droplet out",
        title: "Take out of the load balancer",
        button: "take out",
        questions: ["Take it out?"; 2],
        direction: ScalingAction::Down,
        is_scaling: false,
        phases: &[Phase::Lock, Phase::Mark, Phase::Detach],
    };

    /// Puts a droplet back behind the load balancer.
    pub const ATTACH: &'static Self = &Self {
        key: "attach",
        name: "Putting a droplet back",
        activity: "Putting a droplet back",
        title: "Put back behind the load balancer",
        button: "put back",
        questions: ["Put it back?", "Put them back?"],
        direction: ScalingAction::Up,
        is_scaling: false,
        phases: &[Phase::Lock, Phase::Attach, Phase::Cleanup, Phase::Health],
    };

    pub const POWER_ON: &'static Self = &Self {
        key: "power_on",
        name: "Power-on",
        activity: "Powering a droplet on",
        title: "Power on",
        button: "power on",
        questions: ["Power it on?"; 2],
        direction: ScalingAction::Up,
        is_scaling: false,
        phases: &[Phase::Lock, Phase::Boot, Phase::Health],
    };

    pub(crate) const REBOOT: &'static Self = &Self {
        key: "reboot",
        name: "Reboot",
        activity: "Rebooting a droplet",
        title: "Reboot",
        button: "reboot",
        questions: ["Reboot it?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: false,
        phases: &[
            Phase::Lock,
            Phase::Detach,
            Phase::Drain,
            Phase::Boot,
            Phase::Attach,
            Phase::Health,
        ],
    };

    pub(crate) const POWER_CYCLE: &'static Self = &Self {
        key: "power_cycle",
        name: "Power cycle",
        activity: "Power-cycling a droplet",
        title: "Power-cycle",
        button: "power-cycle",
        questions: ["Cut its power?"; 2],
        ..*Self::REBOOT
    };

    /// Starts a release, or rolls it back.
    pub const DEPLOY: &'static Self = &Self {
        key: "deploy",
        name: "Release",
        activity: "Starting a release",
        title: "Release",
        button: "start",
        questions: ["Release it?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: false,
        phases: &[Phase::Lock, Phase::Mark],
    };

    /// The wording for a `DEPLOY` that would have started a rollback.
    pub(crate) const START_ROLLBACK: &'static Self = &Self { name: "Rollback", ..*Self::DEPLOY };

    /// Makes the next step of a release.
    pub const REPLACE: &'static Self = &Self {
        key: "replace",
        name: "Release step",
        activity: "Releasing a new version",
        title: "Continue the release",
        button: "continue",
        questions: ["Continue?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: true,
        phases: &[],
    };

    pub(crate) const ROLL_BACK: &'static Self =
        &Self { direction: ScalingAction::Down, ..*Self::REPLACE };

    /// Runs a command on droplets while they get no requests.
    pub const ROLL: &'static Self = &Self {
        key: "run",
        name: "Rolling command",
        activity: "Running a command",
        title: "Run a command",
        button: "run",
        questions: ["Run it?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: false,
        phases: &[
            Phase::Lock,
            Phase::Detach,
            Phase::Drain,
            Phase::Command,
            Phase::Attach,
            Phase::Health,
        ],
    };

    /// Sets limits for a while, or ends them.
    pub const LIMIT: &'static Self = &Self {
        key: "limits",
        name: "Change of the limits",
        activity: "Changing the limits",
        title: "Change the limits",
        button: "change",
        questions: ["Change them?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: false,
        phases: &[Phase::Cleanup],
    };

    pub(crate) const FORGET_LIMIT: &'static Self = &Self {
        activity: "Forgetting the learned limit",
        title: "Forget the learned limit",
        button: "forget",
        questions: ["Forget it?"; 2],
        ..*Self::LIMIT
    };

    pub(crate) const PAUSE: &'static Self = &Self {
        key: "pause",
        name: "Pause",
        activity: "Pausing autoscaling",
        title: "Pause autoscaling",
        button: "pause",
        questions: ["Pause it?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: false,
        phases: &[Phase::Cleanup],
    };

    pub(crate) const RESUME: &'static Self = &Self {
        key: "resume",
        name: "End of the pause",
        activity: "Ending the pause",
        title: "End the pause",
        button: "end it",
        questions: ["End it?"; 2],
        ..*Self::PAUSE
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_table_has_its_own_kind_and_the_key_of_the_whole() {
        for (kind, table) in TABLES {
            assert_eq!(table.id(), kind);
            assert_eq!(Kind::from_key(table.key), kind.whole());
        }
    }
}
