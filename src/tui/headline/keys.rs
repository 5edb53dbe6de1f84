//! The key at the end of the first row, and what it does.

use ratatui::text::{Line, Span};

use super::Viewpoint;
use super::row::{Part, Priority, key_hint};
use crate::config::keymap::{KeyAction, KeyOperation};
use crate::model::cluster::{Advice, Remedy};
use crate::tui::remedy::RemedyKey;
use crate::tui::tab::Tab;

impl Viewpoint<'_> {
    /// Returns the key for the first remedy of some advice, if that has one.
    pub(super) fn key_of_advice(&self, advice: &Advice) -> Option<Part> {
        self.key_of_remedy(advice.first_remedy()?)
    }

    pub(super) fn key_of_remedy(&self, remedy: &Remedy) -> Option<Part> {
        let theme = self.context.theme();
        if *remedy == Remedy::SummarizeLogs {
            return Some(self.key_of_logs("shows the errors"));
        }
        let RemedyKey { action, key, droplet } = self.context.key_for(remedy)?;
        let hint = key_hint(&key, describe_effect(action)?, theme);

        let acts_on_suspect =
            matches!(action, KeyAction::Ssh | KeyAction::Operate(KeyOperation::Detach));
        let mut target = self.selected;
        if target.is_none() && acts_on_suspect {
            target = self.context.only_suspect();
        }
        let Some(droplet) = droplet.filter(|droplet| Some(droplet.id) != target) else {
            return Some(Part::new(Priority::Key, hint));
        };

        let after_selecting = |subject: &str, rest: &[Span<'static>]| {
            let mut line = Line::from(format!("select {subject}, then "));
            line.extend(rest.iter().cloned());
            line
        };
        let short = Part::new(Priority::Key, after_selecting("it", &hint.spans[..1]));
        Some(short.or_longer(Priority::Medium, after_selecting(&droplet.name, &hint.spans)))
    }

    /// Returns the key that opens the Logs tab, unless that is open.
    pub(super) fn key_of_logs(&self, effect: &str) -> Part {
        let theme = self.context.theme();
        match self.context.key_for(&Remedy::SummarizeLogs) {
            Some(RemedyKey { key, .. }) if self.tab != Tab::Logs => {
                Part::of_key(&key, "logs", theme)
                    .or_longer(Priority::Medium, key_hint(&key, effect, theme))
            }
            _ => Part::none(),
        }
    }
}

fn describe_effect(action: KeyAction) -> Option<&'static str> {
    Some(match action {
        KeyAction::Operate(KeyOperation::Up) => "adds a droplet",
        KeyAction::Operate(KeyOperation::Detach) => "takes it out",
        KeyAction::Operate(KeyOperation::Attach) => "puts it back",
        KeyAction::Operate(KeyOperation::PowerOn) => "powers it on",
        KeyAction::Replace => "replaces it",
        KeyAction::Limits => "raises the limit",
        KeyAction::RollBack => "rolls back",
        KeyAction::NewRelease => "starts a release",
        KeyAction::Ssh => "logs in",
        _ if action == Tab::Live.key_action() => "shows the programs",
        _ => return None,
    })
}
