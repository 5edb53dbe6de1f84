//! The CLI commands that can also be typed into the command palette.

use super::overlays::{RunRequest, SeriesRequest};
use super::view::{Context, Effect, Task};
use crate::config::When;
use crate::config::keymap::KeyAction;
use crate::control::scaling::Change;
use crate::model::cluster::{Droplet, DropletId, TemporaryLimits};

pub const HIGHEST_LIMIT: usize = 1000;

/// Parses a line as the CLI does. The CLI is a higher layer, so its parser is passed in.
pub type CommandParser = fn(&str, &Context) -> Result<Request, CommandError>;

/// What a command does here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Press(KeyAction),
    /// Asks for confirmation.
    Operate(Change),
    /// Asks whether to scale to the given droplet count.
    Scale(usize),
    /// Asks whether to replace this clone.
    Replace(DropletId),
    Logs {
        droplet: Option<DropletId>,
        filter: Option<String>,
    },
    Ssh(DropletId),
    /// Asks whether to reboot droplets, or to run a command on them, in turn.
    Series(SeriesRequest),
    /// Asks whether to run a command on droplets at once.
    Run(RunRequest),
    /// Shows the text of a command that only reads, given the words of its line.
    Show(Vec<String>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandError {
    /// The line is no command.
    Unknown,
    /// The command is never available in the interface, for this reason.
    Unusable(String),
    /// The command is refused in the cluster's current state, for this reason.
    Refused(String),
    /// The line names a snapshot that is not among the known ones, as this text says.
    UnknownSnapshot(String),
}

impl<T: Into<String>> From<T> for CommandError {
    fn from(text: T) -> Self {
        Self::Refused(text.into())
    }
}

pub fn open_ssh(droplet: Option<&Droplet>, is_demo: bool) -> Effect {
    if is_demo {
        return Effect::info("The demo's droplets have no SSH server");
    }
    match droplet {
        None => Effect::info("Select a droplet first"),
        Some(droplet) => Task::Ssh(Box::new(droplet.clone())).into(),
    }
}

/// Parses a minimum, a maximum and their end. An empty number leaves that limit open.
pub fn parse_limits(
    [min, max, until]: [&str; 3],
    context: &Context,
) -> Result<TemporaryLimits, String> {
    limits_until(parse_limit(min)?, parse_limit(max)?, &When::until(until)?, context)
}

pub fn parse_limit(text: &str) -> Result<usize, String> {
    if text.is_empty() {
        return Ok(TemporaryLimits::OPEN);
    }
    match text.parse() {
        Ok(count @ 1..=HIGHEST_LIMIT) => Ok(count),
        _ => Err(format!("{text:?} is not a number from 1 to {HIGHEST_LIMIT}")),
    }
}

pub fn limits_until(
    min: usize,
    max: usize,
    until: &When,
    context: &Context,
) -> Result<TemporaryLimits, String> {
    let at = context.now;
    match until.resolve(at, &context.cluster.policy.schedule.time_zone) {
        Some(until) if TemporaryLimits::allows(at, until) => {
            Ok(TemporaryLimits { at, until, min, max })
        }
        _ => Err(TemporaryLimits::PERIOD.into()),
    }
}
