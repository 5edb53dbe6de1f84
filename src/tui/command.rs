//! The commands of the shell, as far as the interface can do them. The palette takes them, and
//! advice names them by their keys.

use std::mem;

use super::view::{Context, Effect, Task};
use crate::config::When;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::Change;
use crate::model::cluster::{Droplet, DropletId, TemporaryLimits};
use crate::model::findings::{Level, LikelyCause};
use crate::util::advice::add_flags;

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
    /// Asks whether to replace this clone.
    Replace(DropletId),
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
    if is_demo {
        return explain("The demo's droplets have no SSH server");
    }
    match droplet {
        None => explain("Select a droplet first"),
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
        Ok(count @ 1..=1000) => Ok(count),
        _ => Err(format!("{text:?} is not a number from 1 to 1000")),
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

/// Replaces the commands in a message by what does the same here: a key, or a line for the palette.
/// The others get the flags that they need in a shell.
pub fn adapt_advice(message: &str, context: &Context) -> String {
    let can_change = context.state.refusal().is_none() && context.cluster.group.is_none();
    if !can_change {
        return add_flags(message, &context.command_flags());
    }

    // Commands stand in backticks: "run `dropscale up`" becomes "press `u`".
    let mut parts: Vec<String> = Vec::new();
    let mut selection = String::new();
    for part in message.split('`') {
        if let Some(text_before) = parts.last_mut()
            && let Some(command) = part.strip_prefix("dropscale ")
            && let Some(Shortcut { verb, keys, droplet }) = find_shortcut(command, context)
        {
            if let Some(start) = text_before.strip_suffix("run ") {
                *text_before = format!("{start}{verb} ");
            }
            parts.push(keys);
            if let Some(name) = droplet {
                selection = format!(" (select {name})");
            }
        } else {
            parts.push(mem::take(&mut selection) + part);
        }
    }
    add_flags(&parts.join("`"), &context.command_flags())
}

/// How the user does here what a command does in the shell.
struct Shortcut {
    verb: &'static str,
    keys: String,
    /// The name of the droplet that has to be selected first.
    droplet: Option<String>,
}

/// Returns the key that does the same to the selected droplet.
fn key_for_droplet(request: &Request, context: &Context) -> Option<Shortcut> {
    let (action, id) = match *request {
        Request::Replace(id) => (KeyAction::Replace, id),
        Request::Operate(Change::PowerOn(id)) => (KeyAction::Operate(KeyOperation::PowerOn), id),
        Request::Operate(Change::Detach(id)) => (KeyAction::Operate(KeyOperation::Detach), id),
        Request::Operate(Change::Attach(id)) => (KeyAction::Operate(KeyOperation::Attach), id),
        _ => return None,
    };
    let keys = context.first_key(KeyContext::Page, action);
    let name = &context.current_droplet(id)?.name;
    let members = &context.cluster.observation.as_ref()?.members;
    let is_ambiguous = members.iter().any(|it| it.droplet.name == *name && it.droplet.id != id);
    if keys.is_empty() || is_ambiguous {
        return None;
    }
    Some(Shortcut { verb: "press", keys, droplet: Some(name.clone()) })
}

fn find_shortcut(command: &str, context: &Context) -> Option<Shortcut> {
    // The dialog asks for the number.
    let command = if command == LikelyCause::RAISE_MAXIMUM { "limits" } else { command };
    let parsed = (context.parse_command)(command, context);
    // A command that would be refused now counts too, so that a past event keeps its words.
    let exists_here = matches!(parsed, Ok(_) | Err(CommandError::Refused(_)));
    if !exists_here {
        return None;
    }

    if let Ok(request) = &parsed
        && let Some(shortcut) = key_for_droplet(request, context)
    {
        return Some(shortcut);
    }
    if let Ok(Request::Press(action)) = parsed {
        let keys = context.first_key(KeyContext::Page, action);
        if !keys.is_empty() {
            return Some(Shortcut { verb: "press", keys, droplet: None });
        }
    }

    let palette_key = context.first_key(KeyContext::Page, KeyAction::Palette);
    if palette_key.is_empty() {
        return None;
    }
    Some(Shortcut { verb: "type", keys: palette_key + command, droplet: None })
}
