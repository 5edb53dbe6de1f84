//! Carries out a remedy in the interface: with a key, or else with a line for the palette.

use super::command::{CommandError, Request};
use super::tab::Tab;
use super::view::Context;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::Change;
use crate::model::cluster::{Advice, Droplet, DropletId, Instruction, Remedy};

/// A key that does the same as a remedy.
pub struct RemedyKey<'a> {
    pub action: KeyAction,
    pub key: String,
    /// The droplet that the key has to act on.
    pub droplet: Option<&'a Droplet>,
}

impl<'a> Context<'a> {
    /// Writes advice with what works here. What only works in a shell gets the flags that it needs.
    pub(crate) fn advise(&self, advice: &Advice) -> String {
        self.complete(&advice.render(|remedy| self.instruct(remedy)))
    }

    fn instruct(&self, remedy: &Remedy) -> Instruction {
        if let Some(RemedyKey { key, droplet, .. }) = self.key_for(remedy) {
            let remark = droplet.map(|it| format!(" (select {})", it.name)).unwrap_or_default();
            return Instruction { verb: "press", input: key, remark };
        }
        match self.palette_line(remedy) {
            Some(input) => Instruction { verb: "type", input, remark: String::new() },
            None => Instruction::in_shell(remedy),
        }
    }

    pub(super) fn key_for(&self, remedy: &Remedy) -> Option<RemedyKey<'a>> {
        let (action, id) = self.action_for(remedy)?;
        let only_shows = matches!(remedy, Remedy::SummarizeLogs | Remedy::ShowPrograms);
        let key = self.first_key(KeyContext::Page, action);
        if key.is_empty() || !(only_shows || self.can_change()) {
            return None;
        }

        let droplet = match id {
            Some(id) => Some(self.unambiguous_droplet(id)?),
            None => None,
        };
        Some(RemedyKey { action, key, droplet })
    }

    fn action_for(&self, remedy: &Remedy) -> Option<(KeyAction, Option<DropletId>)> {
        Some(match remedy {
            Remedy::SummarizeLogs => (Tab::Logs.key_action(), None),
            Remedy::ShowPrograms => (Tab::Live.key_action(), None),
            Remedy::AddDroplet => (KeyAction::Operate(KeyOperation::Up), None),
            Remedy::ChangeLimits | Remedy::RaiseMaximum => (KeyAction::Limits, None),
            Remedy::Detach(id) => (KeyAction::Operate(KeyOperation::Detach), Some(*id)),
            Remedy::Replace(id) => (KeyAction::Replace, Some(*id)),
            Remedy::Command(line) => match (self.parse_command)(own_command(line)?, self).ok()? {
                Request::Press(action) => (action, None),
                Request::Operate(Change::PowerOn(id)) => {
                    (KeyAction::Operate(KeyOperation::PowerOn), Some(id))
                }
                Request::Ssh(id) => (KeyAction::Ssh, Some(id)),
                Request::Replace(id) => (KeyAction::Replace, Some(id)),
                Request::Operate(Change::Detach(id)) => {
                    (KeyAction::Operate(KeyOperation::Detach), Some(id))
                }
                Request::Operate(Change::Attach(id)) => {
                    (KeyAction::Operate(KeyOperation::Attach), Some(id))
                }
                _ => return None,
            },
        })
    }

    fn palette_line(&self, remedy: &Remedy) -> Option<String> {
        let line = remedy.to_string();
        let command = own_command(&line)?;
        let key = self.first_key(KeyContext::Page, KeyAction::Palette);
        if key.is_empty() || !self.can_change() {
            return None;
        }
        // The palette says why a command is refused at the moment.
        match (self.parse_command)(command, self) {
            Ok(_) | Err(CommandError::Refused(_)) => Some(key + command),
            Err(CommandError::Unknown | CommandError::Unusable(_)) => None,
        }
    }

    fn can_change(&self) -> bool {
        self.state.refusal().is_none() && self.cluster.group.is_none()
    }

    /// Returns a droplet that a person can select by its name.
    fn unambiguous_droplet(&self, id: DropletId) -> Option<&'a Droplet> {
        let droplet = self.current_droplet(id)?;
        let members = &self.cluster.observation.as_ref()?.members;
        let has_namesake = droplet.shares_name(members.iter().map(|member| &member.droplet));
        if has_namesake { None } else { Some(droplet) }
    }
}

/// Returns the arguments of a command line, unless it runs another program.
fn own_command(line: &str) -> Option<&str> {
    line.strip_prefix("dropscale ")
}
