//! Describes how far a series has come, and why it has ended early.

use super::{Damage, DropletResult, RollingSeries, RollingWork, SeriesDroplet, TemporaryClone};
use crate::control::scaling::{OperationEnd, ServerErrors};
use crate::control::worker::DriverError;
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{Advice, Message, Observation, ToAdvice};
use crate::util::advice::{self, CommandFlags, ShellCommand};
use crate::util::text::capitalize;

impl RollingSeries {
    pub(crate) fn done_names(&self) -> Vec<&str> {
        self.done.iter().map(|droplet| droplet.name.as_str()).collect()
    }

    /// Says which reboot, or which recovery before it, has failed.
    pub(crate) fn describe_failed_reboot(&self) -> Option<Message> {
        let state = self.failed.as_ref()?;
        let start = if state.kind.is_recovery() {
            "cannot finish an earlier operation, so nothing else was started: ".to_owned()
        } else {
            format!("stopped at {}: ", self.waiting.front()?.name)
        };
        Some(state.result().after(start))
    }

    /// Says why a command has not succeeded, if that may have left its droplets outside the load
    /// balancer. Those have to be put back.
    pub(crate) fn describe_failed_command(
        &self,
        error: &DriverError,
        last_end: Option<&OperationEnd>,
    ) -> Option<Advice> {
        if self.work.command().is_none() || !self.has_started {
            return None;
        }
        match (error, last_end) {
            (DriverError::Interrupted, Some(end)) if end.has_failed_check() => {
                Some(end.state.result().to_advice())
            }
            (DriverError::Interrupted | DriverError::StepFailed(_), _) => Some(error.describe()),
            _ => None,
        }
    }

    pub(super) fn describe_skipped(&self) -> Option<String> {
        if self.skipped.is_empty() {
            return None;
        }
        let skipped = self.skipped.iter().map(|it| format!("{} {}", it.droplet.name, it.reason));
        Some(format!("Skipped: {}", skipped.collect::<Vec<_>>().join(", ")))
    }

    /// Returns the sentences about what is done and what is skipped, and about the responses.
    pub(crate) fn summarise(&self, errors: &ServerErrors) -> Vec<Message> {
        let label = if self.work.command().is_some() { "Done" } else { "Rebooted" };
        let mut messages = Vec::new();
        if !self.done.is_empty() {
            messages.push(format!("{label}: {}", self.done_names().join(", ")).into());
        } else if self.operations.is_empty() {
            messages.push(format!("{label}: none").into());
        }
        messages.extend(self.describe_skipped().map(Message::new));
        messages.extend(errors.remark().map(|remark| Message::new(capitalize(remark))));
        messages.extend(self.temporary_clone.as_ref().map(TemporaryClone::describe));
        messages
    }

    /// Returns the start of the sentence that says how to go on with the droplets that are left.
    pub(crate) fn condition_to_go_on(&self) -> &'static str {
        match self.damage {
            Some(Damage::RisenErrors) => {
                "Going on could break the next droplet. If the errors have another cause"
            }
            Some(Damage::FailedCheck) => {
                "Going on could break the next droplet. Once you have fixed the cause"
            }
            None => "To go on",
        }
    }

    /// Returns the arguments that choose the droplets that are left, also an hour later.
    fn arguments_for_rest(&self, observation: &Observation) -> Vec<String> {
        let argument = |left: &SeriesDroplet| match observation.droplet(left.id) {
            Some(droplet) => observation.argument_for(droplet),
            None => left.id.to_string(),
        };
        self.waiting.iter().map(argument).collect()
    }

    /// Returns the command line that does the same to the droplets that are left.
    pub(crate) fn command_for_rest(&self, observation: &Observation) -> ShellCommand {
        let rest = self.arguments_for_rest(observation);
        match &self.work {
            RollingWork::Reboot(method) => {
                let flag = (*method == RebootMethod::PowerCycle).then(|| "--power-cycle".into());
                advice::command(["reboot".to_owned()].into_iter().chain(rest).chain(flag))
            }
            RollingWork::Command { command, batch_size } => {
                let on = shell_words::quote(&rest.join(",")).into_owned();
                let seconds = command.limit.as_secs();
                ShellCommand::Dropscale {
                    arguments: format!(
                        "run --rolling --batch {batch_size} --timeout {seconds}s --on {on}"
                    ),
                    flags: CommandFlags::default(),
                    remote: Some(shell_words::quote(&command.line).into_owned()),
                }
            }
        }
    }

    /// Returns what the command did on each droplet on which it was started, in the cluster's order.
    pub(crate) fn results(&self) -> Vec<DropletResult> {
        let with_result = |droplet: &SeriesDroplet| {
            Some(DropletResult { droplet: droplet.clone(), result: self.results.get(droplet.id)? })
        };
        self.done.iter().chain(&self.waiting).rev().filter_map(with_result).collect()
    }
}
