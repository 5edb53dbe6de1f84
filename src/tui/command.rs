//! The commands of the shell, as far as the interface can do them. The palette takes them, and
//! advice names them by their keys.

use super::view::{Context, Effect, Task};
use crate::config::When;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::scaling::Change;
use crate::model::cluster::{Droplet, DropletId, TemporaryLimits};
use crate::model::findings::Level;
use crate::util::text::add_flags;

/// Reads a line as the command line does. That is defined above the interface, so it is passed in.
pub type CommandParser = fn(&str, &Context) -> Result<Request, CommandError>;

/// What a command does here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Press(KeyAction),
    /// Asks for confirmation.
    Operate(Change),
    /// Asks whether to change to this many droplets.
    Scale(usize),
    Logs {
        droplet: Option<DropletId>,
        filter: Option<String>,
    },
    Ssh(DropletId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandError {
    /// The line is no command.
    Unknown,
    /// It never works here.
    Unusable(String),
    /// It does not fit the cluster as it is now.
    Refused(String),
}

impl<T: Into<String>> From<T> for CommandError {
    fn from(text: T) -> Self {
        Self::Refused(text.into())
    }
}

pub fn open_ssh(droplet: Option<&Droplet>, is_demo: bool) -> Effect {
    let explain = |text: &str| Effect::Toast(Level::Info, text.to_owned());
    match droplet {
        _ if is_demo => explain("The demo's droplets have no SSH server"),
        None => explain("Select a droplet first"),
        Some(droplet) => Task::Ssh(Box::new(droplet.clone())).into(),
    }
}

/// Parses a minimum, a maximum and their end. An empty number leaves that limit open.
pub fn parse_limits(
    [min, max, until]: [&str; 3],
    context: &Context,
) -> Result<TemporaryLimits, String> {
    let count = |text: &str| {
        let open = text.is_empty().then_some(TemporaryLimits::OPEN);
        let count = text.parse().ok().filter(|count| (1..=1000).contains(count)).or(open);
        count.ok_or_else(|| format!("{text:?} is not a number from 1 to 1000"))
    };
    limits_until(count(min)?, count(max)?, &When::until(until)?, context)
}

pub fn limits_until(
    min: usize,
    max: usize,
    until: &When,
    context: &Context,
) -> Result<TemporaryLimits, String> {
    let (at, zone) = (context.now, &context.cluster.policy.schedule.time_zone);
    let until = until.resolve(at, zone).filter(|until| TemporaryLimits::allows(at, *until));
    Ok(TemporaryLimits { at, until: until.ok_or(TemporaryLimits::PERIOD)?, min, max })
}

/// Replaces the commands in a message by what does the same here: a key, or a line for the palette.
/// The others get the flags that they need in a shell.
pub fn adapt_advice(message: &str, context: &Context) -> String {
    let can_change = context.state.refusal().is_none() && context.cluster.group.is_none();
    let key = |action| Some(context.key(KeyContext::Page, action)).filter(|key| !key.is_empty());
    let mut parts: Vec<String> = message.split('`').map(str::to_owned).collect();
    for index in (1..parts.len()).filter(|_| can_change) {
        let Some(line) = parts[index].strip_prefix("dropscale ") else { continue };
        let (verb, keys) = match (context.parse_command)(line, context) {
            Ok(Request::Press(action)) if key(action).is_some() => ("press ", key(action)),
            // Also if it would be refused now, so that a past event keeps its words.
            Ok(_) | Err(CommandError::Refused(_)) => {
                ("type ", key(KeyAction::Palette).map(|palette| palette + line))
            }
            Err(_) => continue,
        };
        let Some(keys) = keys else { continue };
        parts[index] = keys;
        if let Some(start) = parts[index - 1].strip_suffix("run ") {
            parts[index - 1] = format!("{start}{verb}");
        }
    }
    add_flags(&parts.join("`"), &context.command_flags())
}
