//! What a person can do about a problem, as a value. The interface shows a [`Remedy`] as a key, and
//! every other output as a command. An `Advice` is a sentence that names some of them.

use super::DropletId;
use crate::util::advice::{ShellCommand, dropscale};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remedy {
    SummarizeLogs,
    ShowPrograms,
    AddDroplet,
    ChangeLimits,
    RaiseMaximum,
    /// `Detach`, `Replace` and `Remove` name a clone by its ID, because a later clone can get its name.
    Detach(DropletId),
    Replace(DropletId),
    Remove(DropletId),
    /// `line` names the droplet as a shell needs it, and uses `doctl` for one that dropscale does not manage.
    PowerOn {
        droplet: DropletId,
        line: ShellCommand,
    },
    Attach {
        droplet: DropletId,
        line: ShellCommand,
    },
    LogIn {
        droplet: DropletId,
        line: ShellCommand,
    },
    /// Logs in to the droplet that looks worst.
    LogInAnywhere,
    /// Releases a new snapshot of the base droplet.
    Release,
    /// Releases a snapshot that the person chooses.
    ReleaseByName,
    /// Rolls back whatever was released last.
    RollBack {
        line: ShellCommand,
    },
    /// Only rolls back the version that `line` names.
    RollBackFrom {
        line: ShellCommand,
    },
    /// A command line for which the interface has no key.
    Command(ShellCommand),
}

impl Remedy {
    /// Returns a command without a key. Its arguments must be ready for a shell.
    pub fn command(arguments: impl Into<String>) -> Self {
        Self::Command(dropscale(arguments))
    }

    /// Returns the way to release the next version, given where the one in use was built.
    pub(crate) fn release(is_built_elsewhere: bool) -> Self {
        if is_built_elsewhere { Self::ReleaseByName } else { Self::Release }
    }

    /// Returns the rollback of one version if there is a command for that, and else a plain one.
    pub(crate) fn rollback(lasting_line: Option<&ShellCommand>) -> Self {
        match lasting_line {
            Some(line) => Self::RollBackFrom { line: line.clone() },
            None => Self::RollBack { line: dropscale("rollback") },
        }
    }

    pub(crate) fn in_shell(&self) -> ShellCommand {
        match self {
            Self::SummarizeLogs => dropscale("logs --summary"),
            Self::ShowPrograms => dropscale("top"),
            Self::AddDroplet => dropscale("up"),
            Self::ChangeLimits => dropscale("limits"),
            // A number could lower the maximum if the advice is followed later.
            Self::RaiseMaximum => dropscale("limits --max NUMBER --until 4h"),
            Self::Detach(id) => dropscale(format!("detach {id}")),
            Self::Replace(id) => dropscale(format!("replace {id}")),
            Self::Remove(id) => dropscale(format!("down {id}")),
            Self::LogInAnywhere => dropscale("ssh"),
            Self::Release => dropscale("deploy"),
            Self::ReleaseByName => dropscale("deploy NAME"),
            Self::PowerOn { line, .. }
            | Self::Attach { line, .. }
            | Self::LogIn { line, .. }
            | Self::RollBack { line }
            | Self::RollBackFrom { line }
            | Self::Command(line) => line.clone(),
        }
    }
}

/// How the interface lets a person carry out a remedy: "press" and "u".
pub struct Instruction {
    pub verb: &'static str,
    pub input: String,
    /// What follows the input, such as the droplet that has to be selected.
    pub(crate) remark: String,
}
