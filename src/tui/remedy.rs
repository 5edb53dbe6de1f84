//! Carries out a remedy in the interface: with a key, or else with a line for the palette.

use super::command::CommandError;
use super::status::removal::OwnRemoval;
use super::tab::Tab;
use super::view::Context;
use super::widgets::RunningOperation;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::is_spare;
use crate::control::worker::ExpectedCluster;
use crate::model::cluster::{Advice, Droplet, DropletId, Instruction, Remedy, Reservation, Role};
use crate::model::policy::Refusal;
use crate::model::release::lasting_rollback_command;
use crate::util::advice::ShellCommand;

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
        self.advise_within_reach(advice, |_| None)
    }

    /// Like [`Self::advise`]. `target_of` returns the droplet on which a key acts without a selection.
    pub(super) fn advise_within_reach(
        &self,
        advice: &Advice,
        target_of: impl Fn(KeyAction) -> Option<DropletId>,
    ) -> String {
        let advice = self.cluster.without_second_substitute(advice);
        self.complete(advice.instruct(|remedy| self.instruct(remedy, &target_of)))
    }

    fn instruct(
        &self,
        remedy: &Remedy,
        target_of: impl Fn(KeyAction) -> Option<DropletId>,
    ) -> Option<Instruction> {
        if let Some(RemedyKey { action, key, droplet }) = self.key_for(remedy) {
            let unreached = droplet.filter(|it| target_of(action) != Some(it.id));
            let remark = unreached.map_or_default(|it| format!(" (select {})", it.name));
            return Some(Instruction { verb: "press", input: key, remark });
        }
        Some(Instruction { verb: "type", input: self.palette_line(remedy)?, remark: String::new() })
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

    /// Returns true for a key that acts on the headline's droplet while the person has selected none.
    /// No key that deletes or reboots does that.
    pub(super) fn follows_headline(&self, action: KeyAction) -> bool {
        match action {
            KeyAction::Ssh | KeyAction::Operate(KeyOperation::Detach | KeyOperation::PowerOn) => {
                true
            }
            // During a removal, this key cancels the removal instead.
            KeyAction::Operate(KeyOperation::Attach) => {
                let is_removal = |it: RunningOperation| it.state.kind.is_scale_down();
                OwnRemoval::find(self).is_none()
                    && !RunningOperation::find(self).is_some_and(is_removal)
            }
            _ => false,
        }
    }

    /// Returns true if an operation works on a droplet, or a confirmed change is about to.
    pub(super) fn is_worked_on(&self, id: DropletId) -> bool {
        if self.cluster.current_target() == Some(id) {
            return true;
        }
        let has_droplet = |it: RunningOperation| it.state.droplets().any(|other| other == id);
        if self.cluster.has_waiting_change_of(id)
            || RunningOperation::find(self).is_some_and(has_droplet)
        {
            return true;
        }
        if self.cluster.being_replaced == Some(id) || self.may_be_worked_on_elsewhere(id) {
            return true;
        }

        // While its successor is added, only a hold shows that a clone is being replaced.
        self.is_held(id)
    }

    /// Returns true if `attach`, `power-on` or `replace` has left its hold on a clone.
    pub(super) fn is_held(&self, id: DropletId) -> bool {
        let Some(clone) = self.member(id).filter(|it| it.role == Role::Clone) else { return false };
        Reservation::of_droplet(&clone.droplet, &self.cluster.spec).any(|it| it.applies(self.now))
    }

    /// Returns true if another machine may be bringing this droplet back. A lock without a work
    /// record counts for every droplet that does not serve.
    fn may_be_worked_on_elsewhere(&self, id: DropletId) -> bool {
        let Some(observation) = self.cluster.observation() else { return false };
        let Some(member) = observation.member(id) else { return false };
        // A series also holds the base droplet, so that hold only counts if the droplet does not serve.
        let mut holds = Reservation::of_droplet(&member.droplet, &self.cluster.spec);
        if !member.serves() && holds.any(|hold| hold.applies(self.now)) {
            return true;
        }
        if !RunningOperation::find(self).is_some_and(|running| running.is_unexplained()) {
            return false;
        }
        if observation.activity().is_some() {
            return member.is_rolling();
        }

        let has_other_purpose = observation.releasing.is_some()
            || observation.is_autoscaling_adding(&self.cluster.spec);
        !has_other_purpose && !member.serves()
    }

    /// Says what the key that replaces a clone would do to this one.
    pub(super) fn replace_verb(&self, id: DropletId) -> &'static str {
        match self.cluster.observation() {
            Some(observation) if is_spare(id, observation, &self.cluster.policy) => "delete",
            _ => "replace",
        }
    }

    pub(super) fn limit_beyond_maximum(&self) -> Option<Refusal> {
        ExpectedCluster::of(self.cluster)?.limit_beyond_maximum()
    }

    fn action_for(&self, remedy: &Remedy) -> Option<(KeyAction, Option<DropletId>)> {
        Some(match remedy {
            Remedy::SummarizeLogs => (Tab::Logs.key_action(), None),
            Remedy::ShowPrograms => (Tab::Live.key_action(), None),
            Remedy::AddDroplet => (KeyAction::Operate(KeyOperation::Up), None),
            Remedy::ChangeLimits | Remedy::RaiseMaximum => (KeyAction::Limits, None),
            Remedy::Detach(id) => (KeyAction::Operate(KeyOperation::Detach), Some(*id)),
            Remedy::Replace(id) => (KeyAction::Replace, Some(*id)),
            Remedy::Remove(id) => (KeyAction::Operate(KeyOperation::Down), Some(*id)),
            Remedy::PowerOn { droplet, .. } if self.manages(*droplet) => {
                (KeyAction::Operate(KeyOperation::PowerOn), Some(*droplet))
            }
            Remedy::Attach { droplet, .. }
                if self.manages(*droplet) && self.cluster.spec.has_load_balancer() =>
            {
                (KeyAction::Operate(KeyOperation::Attach), Some(*droplet))
            }
            Remedy::LogIn { droplet, .. } => (KeyAction::Ssh, Some(*droplet)),
            Remedy::LogInAnywhere => (KeyAction::Ssh, None),
            Remedy::Release | Remedy::ReleaseByName => (KeyAction::NewRelease, None),
            Remedy::RollBack { .. } => (KeyAction::RollBack, None),
            Remedy::RollBackFrom { line } if self.is_rollback_of_key(line) => {
                (KeyAction::RollBack, None)
            }
            Remedy::PowerOn { .. }
            | Remedy::Attach { .. }
            | Remedy::RollBackFrom { .. }
            | Remedy::Command(_) => return None,
        })
    }

    fn manages(&self, id: DropletId) -> bool {
        self.member(id).is_some_and(|member| member.role != Role::Guest)
    }

    /// Returns true while the key would roll back the same version as this command.
    fn is_rollback_of_key(&self, line: &ShellCommand) -> bool {
        let of_key = self.cluster.observation().and_then(lasting_rollback_command);
        self.cluster.release_after_snapshot().is_none() && of_key.as_ref() == Some(line)
    }

    fn palette_line(&self, remedy: &Remedy) -> Option<String> {
        let command = &remedy.in_shell().arguments()?;
        let key = self.palette_key()?;
        // The palette says why a command is refused at the moment.
        match (self.parse_command)(command, self) {
            Ok(_) | Err(CommandError::Refused(_) | CommandError::UnknownSnapshot(_)) => {
                Some(key + command)
            }
            Err(CommandError::Unknown | CommandError::Unusable(_)) => None,
        }
    }

    /// Returns the key of the palette, if commands that change the cluster can be typed there.
    pub(super) fn palette_key(&self) -> Option<String> {
        let key = self.first_key(KeyContext::Page, KeyAction::Palette);
        if key.is_empty() || !self.can_change() { None } else { Some(key) }
    }

    fn can_change(&self) -> bool {
        self.state.refusal().is_none() && self.cluster.group.is_none()
    }

    /// Returns a droplet that a person can select by its name.
    fn unambiguous_droplet(&self, id: DropletId) -> Option<&'a Droplet> {
        let droplet = self.current_droplet(id)?;
        let members = &self.cluster.observation()?.members;
        let has_namesake = droplet.shares_name(members.iter().map(|member| &member.droplet));
        if has_namesake { None } else { Some(droplet) }
    }
}
