//! The verb and the task of each kind of operation.

use super::{Kind, OperationState};
use crate::model::cluster::{Task, Verb, short_list};

impl Kind {
    /// Returns the verb of an operation that does one thing to all of its droplets.
    pub(crate) fn verb(self) -> Option<Verb> {
        Some(self.task()?.verb())
    }

    /// Returns what this kind of operation does to each of its droplets, if that is always the
    /// same.
    pub(crate) fn task(self) -> Option<Task> {
        Some(match self.whole() {
            Self::Up => Task::Add,
            Self::Down => Task::Remove,
            Self::Detach => Task::Detach,
            Self::Attach => Task::Attach,
            Self::PowerOn => Task::PowerOn,
            Self::Reboot => Task::Reboot,
            Self::PowerCycle => Task::PowerCycle,
            Self::Roll => Task::Command,
            _ => return None,
        })
    }
}

impl From<Task> for Kind {
    fn from(task: Task) -> Self {
        match task {
            Task::Add => Self::Up,
            Task::Remove => Self::Down,
            Task::Detach => Self::Detach,
            Task::Attach => Self::Attach,
            Task::PowerOn => Self::PowerOn,
            Task::Reboot => Self::Reboot,
            Task::PowerCycle => Self::PowerCycle,
            Task::Command => Self::Roll,
            Task::Recover => Self::Recover,
            Task::Pause => Self::Pause,
            Task::Resume => Self::Resume,
            Task::SetLimits | Task::EndLimits => Self::Limit,
            Task::ForgetLimit => Self::ForgetLimit,
        }
    }
}

impl OperationState {
    /// Says what the operation does, such as `putting web001 back`.
    pub(crate) fn describe_work(&self) -> String {
        let names = self.names();
        let activity = self.kind.words().activity.to_lowercase();
        // Name no droplet for the start of a release, because it only writes tags to the base
        // droplet.
        if names.is_empty() || self.kind == Kind::Deploy {
            return activity;
        }

        let names = short_list(&names, |name| *name);
        match self.kind.verb() {
            Some(verb) => verb.ongoing(&names),
            None => format!("{activity} on {names}"),
        }
    }
}
