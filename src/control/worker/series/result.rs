//! Describes how far a series has come, and why it has ended early.

use std::slice;

use super::{Damage, DropletResult, RollingSeries, RollingWork, SeriesDroplet, TemporaryClone};
use crate::control::scaling::{OperationEnd, ServerErrors};
use crate::control::worker::DriverError;
use crate::io::cloud::RebootMethod;
use crate::io::ssh::RemoteCommand;
use crate::model::cluster::{Advice, Message, Observation, ToAdvice, advise};
use crate::util::advice::{self, CommandFlags, ShellCommand};
use crate::util::text::capitalize;

impl RollingSeries {
    pub(crate) fn done_names(&self) -> Vec<&str> {
        self.done.iter().map(|droplet| droplet.name.as_str()).collect()
    }

    /// Describes the failed reboot that has ended the series, or the failed recovery before it.
    pub(crate) fn describe_failed_reboot(&self) -> Option<Message> {
        let state = self.failed.as_ref()?;
        let start = if state.kind.is_recovery() {
            "cannot finish an earlier operation, so nothing else was started: ".to_owned()
        } else {
            format!("stopped at {}: ", self.waiting.front()?.name)
        };
        Some(state.result().after(start))
    }

    /// Describes why a command has failed. Returns `None` unless the failure may have left droplets
    /// out of the load balancer, which the caller then has to put back.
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

    /// Returns the sentences that sum up the series: which droplets are done or skipped, what is
    /// known about server errors, and what became of a temporary clone.
    pub(crate) fn summarise(&self, errors: &ServerErrors) -> Vec<Message> {
        let label = if self.work.command().is_some() { "Done" } else { "Rebooted" };
        let mut messages = Vec::new();
        if !self.done.is_empty() {
            messages.push(format!("{label}: {}", self.done_names().join(", ")).into());
        } else if self.operations.is_empty() && self.count_succeeded() == 0 {
            messages.push(format!("{label}: none").into());
        }
        messages.extend(self.describe_doubts());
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

    /// Returns command line arguments that select the remaining droplets, and still select the same
    /// ones if the user runs the command later.
    fn arguments_for_rest(&self, observation: &Observation) -> Vec<String> {
        let argument = |left: &SeriesDroplet| match observation.droplet(left.id) {
            Some(droplet) => observation.argument_for(droplet),
            None => left.id.to_string(),
        };
        self.waiting.iter().map(argument).collect()
    }

    /// Returns the command line that continues the series on the remaining droplets.
    pub(crate) fn command_for_rest(&self, observation: &Observation) -> ShellCommand {
        let rest = self.arguments_for_rest(observation);
        match &self.work {
            RollingWork::Reboot(method) => {
                let flag = (*method == RebootMethod::PowerCycle).then(|| "--power-cycle".into());
                advice::command(["reboot".to_owned()].into_iter().chain(rest).chain(flag))
            }
            RollingWork::Command { command, batch_size } => {
                rolling_command(command, batch_size.get(), &rest)
            }
        }
    }

    /// Says how to go on with the droplets that are left, if there are any.
    pub(crate) fn advise_on_rest(&self, observation: &Observation) -> Option<Advice> {
        if self.waiting.is_empty() {
            return None;
        }
        let condition = self.condition_to_go_on();
        let line = self.command_for_rest(observation);
        Some(advise!(
            "{condition}, {}",
            self.advise_line(&line, &self.arguments_for_rest(observation))
        ))
    }

    /// Returns the temporary clone if it stays in the cluster although the command has not run on
    /// it, with a command line that runs the command there. That line can safely use the clone's
    /// name instead of its ID, because the command would not have run on a later clone of that name
    /// either.
    pub(crate) fn find_missed_clone(&self) -> Option<(&TemporaryClone, ShellCommand)> {
        let clone = self.temporary_clone.as_ref().filter(|clone| !clone.is_removed())?;
        let command = self.work.command()?;
        if self.count_succeeded() == 0 {
            return None;
        }
        Some((clone, rolling_command(command, 1, slice::from_ref(&clone.name))))
    }

    pub(crate) fn describe_missed_clone(&self) -> Option<Advice> {
        let (TemporaryClone { name, .. }, line) = self.find_missed_clone()?;
        let how = self.advise_line(&line, slice::from_ref(name));
        Some(advise!("The command has not run on {name}. To catch up, {}", how))
    }

    /// Suggests a command line if the user can copy it. Otherwise, tells the user how to adapt
    /// their own line, because control characters and standard input cannot be printed for copying.
    fn advise_line(&self, line: &ShellCommand, droplets: &[String]) -> Advice {
        let is_incomplete =
            |it: &RemoteCommand| !it.input.is_empty() || it.line.contains(char::is_control);
        if self.work.command().is_some_and(is_incomplete) {
            let on = shell_words::quote(&droplets.join(",")).into_owned();
            return advise!("repeat your line with --on {on} as its only choice of droplets");
        }
        advise!("run {}", line)
    }

    /// Returns what the command did on each droplet on which it was started, in the cluster's
    /// order.
    pub(crate) fn results(&self) -> Vec<DropletResult> {
        let with_result = |droplet: &SeriesDroplet| {
            Some(DropletResult { droplet: droplet.clone(), result: self.results.get(droplet.id)? })
        };
        let doubtful = self.doubtful.iter().map(|it| &it.droplet);
        self.done
            .iter()
            .chain(doubtful)
            .chain(&self.waiting)
            .rev()
            .filter_map(with_result)
            .collect()
    }
}

fn rolling_command(
    command: &RemoteCommand,
    batch_size: usize,
    droplets: &[String],
) -> ShellCommand {
    let on = shell_words::quote(&droplets.join(",")).into_owned();
    let seconds = command.limit.as_secs();
    let stdin = if command.input.is_empty() { "" } else { " --stdin" };
    ShellCommand::Dropscale {
        arguments: format!(
            "run --rolling --batch {batch_size} --timeout {seconds}s{stdin} --on {on}"
        ),
        flags: CommandFlags::default(),
        remote: Some(shell_words::quote(&command.line).into_owned()),
    }
}
