//! Invites a visitor of the demo to one step at a time: a failing droplet, its remedy, a bad release,
//! the deletion of the droplet that was taken out, and a patch day.

use std::time::Duration;

use jiff::Timestamp;

use super::Demo;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::model::cluster::{Member, Observation, elapsed};
use crate::tui::headline::{self, Viewpoint};
use crate::tui::tab::Tab;
use crate::tui::view::Context;

/// How long the visitor watches the cluster follow the traffic before the tour starts.
const FIRST_INVITATION_AFTER: Duration = Duration::from_secs(60);

/// A crash or a broken application shows in the droplet's status within this time.
const TIME_TO_SHOW: Duration = Duration::from_secs(15);

const FAREWELL_SHOWN_FOR: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Tour {
    /// When the cluster was first on the screen.
    started_at: Option<Timestamp>,
    /// When the last step was first seen to be over.
    ended_at: Option<Timestamp>,
    /// When a key has last changed a droplet.
    pub(super) disturbed_at: Option<Timestamp>,
    /// Whether the visitor has let a droplet fail, and has released the bad version.
    pub(super) has_failed: bool,
    pub(super) has_released: bool,
    has_seen_help: bool,
}

/// A key, and what the footer says about it.
pub struct Invitation {
    /// `None` while the visitor only has to wait.
    pub action: Option<KeyAction>,
    pub text: String,
}

impl Demo {
    /// Returns the next step of the tour, if one is due and nothing covers the page.
    pub(in crate::tui) fn invitation(
        &mut self,
        viewpoint: Viewpoint<'_>,
        has_overlay: bool,
    ) -> Option<Invitation> {
        let invitation = self.next_step(viewpoint)?;
        if !has_overlay {
            return Some(invitation);
        }

        self.tour.has_seen_help |= invitation.action == Some(KeyAction::Help);
        None
    }

    /// Returns true while a fault runs, even if the visitors do not feel it.
    fn has_fault(&self, observation: &Observation, now: Timestamp) -> bool {
        let is_disturbed = |member: &Member| {
            let is_sound = member.serves() && !self.runaways.contains(&member.droplet.id);
            member.is_off() || (member.is_in_rotation() && !is_sound)
        };
        self.has_outage
            || self.is_database_stalled
            || self.has_crawler
            || self.tour.disturbed_at.is_some_and(|at| elapsed(at, now) < TIME_TO_SHOW)
            || observation.members.iter().any(is_disturbed)
    }

    fn next_step(&mut self, viewpoint: Viewpoint<'_>) -> Option<Invitation> {
        let context = viewpoint.context;
        let cluster = context.cluster;
        let may_invite =
            context.state.demo && cluster.group.is_none() && context.state.refusal().is_none();
        if !may_invite {
            return None;
        }
        let observation = cluster.observation()?;
        let started_at = *self.tour.started_at.get_or_insert(context.now);

        if let Some(failing) =
            observation.serving().find(|it| self.failing.contains(&it.droplet.id))
        {
            return remedy(failing, viewpoint);
        }

        let is_calm = context.harm().is_none() && observation.releasing.is_none();
        if !is_calm || self.has_fault(observation, context.now) {
            return None;
        }
        if !self.tour.has_failed {
            if elapsed(started_at, context.now) < FIRST_INVITATION_AFTER {
                return None;
            }
            return press(KeyAction::FailRequests, "let a droplet fail", context);
        }
        let can_release =
            !cluster.is_operating() && !context.options.demo_versions.broken.is_empty();
        if !self.tour.has_released && can_release {
            return press(KeyAction::Release { works: false }, "release a bad version", context);
        }
        if self.tour.has_released && !cluster.is_operating() && observation.release.is_some() {
            if observation.members.iter().any(|it| it.droplet.is_protected_by_detach()) {
                self.tour.ended_at = None;
                return deletion(viewpoint);
            }
            if cluster.series.as_ref().is_none_or(|series| series.end.is_none()) {
                self.tour.ended_at = None;
                return patch_day(viewpoint);
            }
            let ended_at = *self.tour.ended_at.get_or_insert(context.now);
            if elapsed(ended_at, context.now) < FAREWELL_SHOWN_FOR && !self.tour.has_seen_help {
                return press(KeyAction::Help, "see what else can go wrong", context);
            }
        }
        None
    }
}

/// Leads from the errors to the logs, and from there to the key that takes the droplet out.
fn remedy(failing: &Member, viewpoint: Viewpoint<'_>) -> Option<Invitation> {
    let Viewpoint { context, tab, selected, .. } = viewpoint;
    if context.cluster.waiting_change().is_some() || context.is_worked_on(failing.droplet.id) {
        return None;
    }

    let is_found = context.log_finding().is_some_and(|it| it.droplets == [failing.droplet.id]);
    let is_target = selected.or(context.only_suspect()) == Some(failing.droplet.id);
    if is_found && (tab == Tab::Logs || is_target) {
        let effect = format!("take {} out", failing.droplet.name);
        return press(KeyAction::Operate(KeyOperation::Detach), &effect, context);
    }
    if tab != Tab::Logs && context.harm().is_some() {
        return press(KeyAction::Logs, "find it in the logs", context);
    }
    Some(Invitation { action: None, text: "Wait until the errors show".to_owned() })
}

/// Invites to delete the clone that is still out, unless the key would act on another droplet.
fn deletion(viewpoint: Viewpoint<'_>) -> Option<Invitation> {
    let context = viewpoint.context;
    let id = headline::named(viewpoint).droplet_for(KeyAction::Replace)?;
    if viewpoint.selected.is_some_and(|selected| selected != id) {
        return None;
    }
    let purpose = format!("{} {}", context.replace_verb(id), context.current_droplet(id)?.name);
    press(KeyAction::Replace, &purpose, context)
}

/// Invites to mark two droplets, and to reboot them in turn.
fn patch_day(viewpoint: Viewpoint<'_>) -> Option<Invitation> {
    let context = viewpoint.context;
    if context.cluster.running_series().is_some() {
        return None;
    }
    if viewpoint.tab != Tab::Overview {
        return press(Tab::Overview.key_action(), "start a patch day", context);
    }
    match context.marks().len() {
        0 => press(KeyAction::Mark, "mark a droplet for a patch day", context),
        1 if viewpoint.selected.is_none_or(|id| context.marks().contains_key(&id)) => {
            let mark = context.first_key(KeyContext::Page, KeyAction::Mark);
            press(KeyAction::Down, &format!("move on, and {mark} to mark another"), context)
        }
        1 => press(KeyAction::Mark, "mark this one too", context),
        _ => press(KeyAction::Operate(KeyOperation::Reboot), "reboot them in turn", context),
    }
}

fn press(action: KeyAction, purpose: &str, context: &Context) -> Option<Invitation> {
    let key = context.options.keymap.first_key(KeyContext::Page, action)?;
    Some(Invitation { action: Some(action), text: format!("Press {key} to {purpose}") })
}
