//! The boxes of a dialog: its options, and what a person has to accept before confirming.

use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::view::Context;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BoxKind {
    InterruptJobs,
    RunOnAll,
    EndProtection,
    NewWarning,
    ExtraDroplet,
    RetireBase,
    InTurn,
    AwaitStep,
    KeepDroplets,
}

#[derive(Clone)]
pub struct Checkbox {
    pub kind: BoxKind,
    label: String,
    /// What follows from its present state. It may be empty.
    consequence: String,
    pub is_ticked: bool,
    /// Whether the dialog can only be confirmed once it is ticked.
    pub is_required: bool,
}

impl Checkbox {
    pub fn option(kind: BoxKind, label: impl Into<String>, is_ticked: bool) -> Self {
        let label = label.into();
        Self { kind, label, consequence: String::new(), is_ticked, is_required: false }
    }

    /// Returns a required box, which starts empty.
    pub fn required(kind: BoxKind, label: &str) -> Self {
        Self { is_required: true, ..Self::option(kind, format!("Required: {label}"), false) }
    }

    pub fn for_jobs() -> Self {
        Self::required(BoxKind::InterruptJobs, "running jobs may be interrupted")
    }

    #[must_use]
    pub fn with_consequence(self, consequence: impl Into<String>) -> Self {
        Self { consequence: consequence.into(), ..self }
    }

    pub fn is_missing(&self) -> bool {
        self.is_required && !self.is_ticked
    }

    pub(super) fn label_line(&self, is_selected: bool, context: &Context) -> Line<'static> {
        let cursor = if is_selected { '›' } else { ' ' };
        let tick = if self.is_ticked { 'x' } else { ' ' };
        let theme = context.theme();
        let style = if self.is_missing() { theme.warning } else { theme.text };
        let mut line = Line::from(Span::styled(format!("{cursor} [{tick}] "), style).bold());
        line.push_span(self.label.clone());
        if is_selected {
            let key = context.first_key(KeyContext::Dialog, tick_action(context));
            line.push_span(format!(" ({key})"));
        }
        line
    }

    pub(super) fn consequence_line(&self, context: &Context) -> Option<Line<'static>> {
        if self.consequence.is_empty() {
            return None;
        }
        let text = Span::styled(self.consequence.clone(), context.theme().label);
        Some(context.highlight(vec!["      ".into(), text]))
    }
}

/// Returns the action that ticks a box. Enter does so if the configuration leaves that no key,
/// because a required box would otherwise block its change.
pub fn tick_action(context: &Context) -> KeyAction {
    let has_key = !context.first_key(KeyContext::Dialog, KeyAction::Tick).is_empty();
    if has_key { KeyAction::Tick } else { KeyAction::Open }
}
