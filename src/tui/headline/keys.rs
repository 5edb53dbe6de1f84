//! The keys at the end of a row, what they do, and the droplets on which they act.

use ratatui::text::Line;

use super::Viewpoint;
use super::row::{Part, Priority, Row, key_hint};
use crate::config::keymap::{KeyAction, KeyOperation};
use crate::control::scaling::Change;
use crate::model::cluster::{Advice, DropletId, Remedy};
use crate::model::policy::Refusal;
use crate::tui::overlays::ResizeDialog;
use crate::tui::remedy::RemedyKey;
use crate::tui::tab::Tab;
use crate::tui::view::{Context, View};

/// A key that the headline advises.
#[derive(Clone, Copy)]
pub struct NamedKey {
    pub action: KeyAction,
    pub droplet: Option<DropletId>,
}

/// The keys and the droplet that the headline names.
#[derive(Default)]
pub struct Named {
    /// The keys that the headline advises, starting with those in its first row.
    pub keys: Vec<NamedKey>,
    /// The first of the droplets that the headline is about.
    pub subject: Option<DropletId>,
}

impl Named {
    pub fn advises(&self, action: KeyAction) -> bool {
        self.keys.iter().any(|key| key.action == action)
    }

    pub fn advises_change(&self) -> bool {
        self.keys.iter().any(|key| key.action.needs_confirmation())
    }

    /// Returns the droplet for which the headline advises this key.
    pub fn droplet_for(&self, action: KeyAction) -> Option<DropletId> {
        self.keys.iter().find(|key| key.action == action)?.droplet
    }

    /// Returns the droplet on which a key acts. The headline's droplet is never selected for that,
    /// because the keys that delete or reboot would then hit it too.
    pub fn target(
        &self,
        action: KeyAction,
        view: &dyn View,
        context: &Context,
    ) -> Option<DropletId> {
        if view.shown_selection().is_some() {
            return view.droplet();
        }
        if context.follows_headline(action) {
            let named = self.droplet_for(action).or(self.subject);
            return named.or(view.droplet()).or_else(|| view.suspect(context));
        }
        let advised = if is_deletion(action) { self.droplet_for(action) } else { None };
        advised.or(view.droplet())
    }
}

/// Returns true for a key that only follows the headline if that advises this very key.
fn is_deletion(action: KeyAction) -> bool {
    matches!(action, KeyAction::Replace | KeyAction::Operate(KeyOperation::Down))
}

impl Viewpoint<'_> {
    /// Returns the key for the first remedy of some advice, if that has one.
    pub(super) fn key_of_advice(&self, advice: &Advice, row: &Row) -> Option<Part> {
        let advice = self.context.cluster.without_second_substitute(advice);
        self.key_of_remedy(advice.first_remedy()?, row)
    }

    /// Returns the key for the end of this row.
    pub(super) fn key_of_remedy(&self, remedy: &Remedy, row: &Row) -> Option<Part> {
        if *remedy == Remedy::SummarizeLogs {
            return Some(self.key_of_logs("shows the errors"));
        }

        if *remedy == Remedy::RaiseMaximum && self.context.limit_beyond_maximum().is_some() {
            return None;
        }

        // At the maximum, the dialog for another droplet would only refuse.
        if *remedy == Remedy::AddDroplet
            && let Some(Refusal::AtMaximum { .. }) = ResizeDialog::refusal_of_addition(self.context)
        {
            return self.key_of_remedy(&Remedy::RaiseMaximum, row);
        }
        if let Remedy::Detach(id) = *remedy
            && !self.context.is_worked_on(id)
            && self.is_needed_for_minimum(id)
        {
            return self.key_before_detach(row);
        }
        self.offer(&[self.context.key_for(remedy)?], row)
    }

    /// Returns true if the dialog that takes this droplet out would refuse because of the minimum.
    fn is_needed_for_minimum(&self, id: DropletId) -> bool {
        let change = Change::Detach(id);
        let Some(at_start) = self.context.cluster.at_start_of(&change) else { return false };
        matches!(at_start.plan(&change), Err(Refusal::AtMinimum { .. }))
    }

    /// Returns the key that makes up for a droplet which should be taken out.
    fn key_before_detach(&self, row: &Row) -> Option<Part> {
        // A confirmed change may make up for it already, but a reboot never does.
        let mut waiting = self.context.cluster.waiting_operations();
        if waiting.any(|change| !matches!(change, Change::Reboot(..))) {
            return None;
        }
        match ResizeDialog::refusal_of_addition(self.context) {
            Some(Refusal::AtMaximum { .. }) => {
                return self.key_of_remedy(&Remedy::RaiseMaximum, row);
            }
            Some(_) => return None,
            None => {}
        }

        let RemedyKey { action, key, .. } = self.context.key_for(&Remedy::AddDroplet)?;
        let theme = self.context.theme();
        let reason = key_hint(&key, "adds a droplet, so that one can be taken out", theme);
        let part = Part::of_key(&key, "adds a droplet first", theme);
        Some(part.or_longer(Priority::Medium, reason).advising(action, None))
    }

    /// Returns the part for keys that all act on the same droplet, or on none.
    pub(super) fn offer(&self, keys: &[RemedyKey<'_>], row: &Row) -> Option<Part> {
        let first = keys.first()?;
        let id = first.droplet.map(|droplet| droplet.id);
        if id.is_some_and(|id| self.context.is_worked_on(id)) {
            return None;
        }
        let name = first.droplet.map_or("it", |droplet| &droplet.name);
        let needs_selection = id.is_some_and(|id| !self.reaches(first.action, id));

        let is_only_subject = id.is_some_and(|id| row.droplets == [id]);
        let mut object = if needs_selection || is_only_subject { "it" } else { name };
        let mut hints = Line::default();
        for RemedyKey { action, key, .. } in keys {
            if !hints.spans.is_empty() {
                hints.push_span(", ");
            }
            let effect = self.describe_effect(*action, id, object)?;
            hints.extend(key_hint(key, &effect, self.context.theme()));
            object = "it";
        }

        let mut part = if needs_selection {
            let mut short = Line::from("select it, then press ");
            short.extend(hints.spans.first().cloned());
            let mut long = Line::from(format!("select {name}, then "));
            long.extend(hints);
            Part::new(Priority::Key, short).or_longer(Priority::Medium, long)
        } else {
            Part::new(Priority::Key, hints)
        };
        for key in keys {
            part = part.advising(key.action, id);
        }
        Some(part)
    }

    /// Returns true if the key acts on this droplet once the headline advises that.
    fn reaches(&self, action: KeyAction, id: DropletId) -> bool {
        match self.selected {
            Some(selected) => selected == id,
            None => self.context.follows_headline(action) || is_deletion(action),
        }
    }

    /// Says what a key does. `object` is the word that stands for the droplet in that text.
    fn describe_effect(
        &self,
        action: KeyAction,
        droplet: Option<DropletId>,
        object: &str,
    ) -> Option<String> {
        Some(match action {
            KeyAction::Operate(KeyOperation::Up) => "adds a droplet".to_owned(),
            KeyAction::Operate(KeyOperation::Down) => format!("removes {object}"),
            KeyAction::Operate(KeyOperation::Detach) => format!("takes {object} out"),
            KeyAction::Operate(KeyOperation::Attach) => format!("puts {object} back"),
            KeyAction::Operate(KeyOperation::PowerOn) => format!("powers {object} on"),
            KeyAction::Replace => format!("{}s {object}", self.context.replace_verb(droplet?)),
            KeyAction::Limits => "raises the limit".to_owned(),
            KeyAction::RollBack => "rolls back".to_owned(),
            KeyAction::NewRelease => "starts a release".to_owned(),
            KeyAction::Ssh => "logs in".to_owned(),
            _ if action == Tab::Live.key_action() => "shows the programs".to_owned(),
            _ => return None,
        })
    }

    /// Returns the key that opens the Logs tab, unless that is open.
    pub(super) fn key_of_logs(&self, effect: &str) -> Part {
        let theme = self.context.theme();
        match self.context.key_for(&Remedy::SummarizeLogs) {
            Some(RemedyKey { action, key, .. }) if self.tab != Tab::Logs => {
                Part::of_key(&key, "logs", theme)
                    .or_longer(Priority::Medium, key_hint(&key, effect, theme))
                    .advising(action, None)
            }
            _ => Part::none(),
        }
    }
}
