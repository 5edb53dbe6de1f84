//! Makes sure that a command runs at most once on each droplet. Once the command has started on a
//! droplet, that droplet is no longer waiting, whether or not its step succeeds. It is then no
//! longer marked in the interface, and is left out of the suggested command line for continuing the
//! series.

use super::{Damage, RollingSeries, SeriesDroplet};
use crate::control::scaling::{OperationState, Outcome};
use crate::model::cluster::{DropletId, Message};

/// Why a droplet does not count as done, although the command was started on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// The command has succeeded, but the droplet is not known to serve again.
    Unchecked,
    Failed,
    /// The command has no exit code, because it was interrupted, timed out or lost its connection.
    MayHaveRun,
}

#[derive(Debug, Clone)]
pub(crate) struct DoubtfulDroplet {
    pub droplet: SeriesDroplet,
    pub doubt: Doubt,
}

impl RollingSeries {
    /// Moves the droplets on which the command was started from `waiting` to `done` or `doubtful`.
    /// If `step` is `None`, none of them is known to work, so all are doubtful.
    pub(crate) fn sort_out_started(&mut self, step: Option<&OperationState>) {
        for droplet in std::mem::take(&mut self.waiting) {
            let started = self.results.get(droplet.id).filter(|result| result.may_have_started);
            let doubt = match started.map(|result| result.exit) {
                None => {
                    self.waiting.push_back(droplet);
                    continue;
                }
                Some(Ok(0)) if step.is_some_and(|step| has_succeeded_on(step, droplet.id)) => {
                    self.done.push(droplet);
                    continue;
                }
                Some(Ok(0)) => Doubt::Unchecked,
                Some(Ok(_)) => Doubt::Failed,
                Some(Err(_)) => Doubt::MayHaveRun,
            };
            self.doubtful.push(DoubtfulDroplet { droplet, doubt });
        }
    }

    fn names_with(&self, doubt: Doubt) -> Vec<&str> {
        let droplets = self.doubtful.iter().filter(|it| it.doubt == doubt);
        droplets.map(|it| it.droplet.name.as_str()).collect()
    }

    pub(crate) fn unchecked_names(&self) -> Vec<&str> {
        self.names_with(Doubt::Unchecked)
    }

    /// Counts the droplets on which the work has succeeded, including those that are not known to
    /// serve again.
    pub(crate) fn count_succeeded(&self) -> usize {
        self.done.len() + self.unchecked_names().len()
    }

    /// Returns a message for each kind of doubt, with the names of the droplets concerned.
    pub(crate) fn describe_doubts(&self) -> Vec<Message> {
        let mut messages = Vec::new();
        for doubt in [Doubt::Unchecked, Doubt::Failed, Doubt::MayHaveRun] {
            let names = self.names_with(doubt).join(", ");
            if names.is_empty() {
                continue;
            }
            let text = match doubt {
                Doubt::Unchecked if self.damage == Some(Damage::FailedCheck) => {
                    format!("Done, but not known to work: {names}")
                }
                Doubt::Unchecked => format!("Done but unchecked: {names}"),
                Doubt::Failed => {
                    format!("The command has failed on {names}, and is not repeated there")
                }
                Doubt::MayHaveRun => {
                    format!("The command may have run on {names}, and is not repeated there")
                }
            };
            messages.push(text.into());
        }
        messages
    }
}

fn has_succeeded_on(step: &OperationState, id: DropletId) -> bool {
    let progress = step.clones.iter().find(|clone| clone.droplet == Some(id));
    progress.is_some_and(|clone| clone.outcome.as_ref().is_some_and(Outcome::is_done))
}
