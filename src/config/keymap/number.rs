//! The keys of the dialog for the number of droplets. It borrows most of them from other contexts,
//! so that they follow the user's bindings and cannot conflict with them.

use crossterm::event::KeyCode;

use super::{Binding, Key, KeyAction, KeyContext, KeyOperation};

impl Binding {
    pub(super) fn applies_in(&self, context: KeyContext) -> bool {
        self.contexts.contains(&context)
            || (context == KeyContext::Number && self.is_borrowed())
            || (context == KeyContext::Overview && self.contexts.contains(&KeyContext::Page))
    }

    /// Returns true if this key should change the droplet count instead of scrolling. That applies
    /// to the up and down arrows, unless the user has bound them.
    pub(super) fn gives_way_to_number(&self, key: Key) -> bool {
        !self.is_custom && matches!(key.code, KeyCode::Up | KeyCode::Down)
    }

    fn is_borrowed(&self) -> bool {
        (self.contexts.contains(&KeyContext::Dialog) && self.action != KeyAction::PauseAuto)
            || matches!(
                self.action,
                KeyAction::Operate(KeyOperation::Up | KeyOperation::Down) | KeyAction::Limits
            )
    }
}

/// Returns what a key without a binding does to the number.
pub(super) fn typing_action(key: Key) -> Option<KeyAction> {
    match key.code {
        KeyCode::Backspace => Some(KeyAction::EraseDigit),
        KeyCode::Up => Some(KeyAction::Increase),
        KeyCode::Down => Some(KeyAction::Decrease),
        KeyCode::Char('+' | '=') if key.is_text() => Some(KeyAction::Increase),
        KeyCode::Char('-') if key.is_text() => Some(KeyAction::Decrease),
        KeyCode::Char(character) if key.is_text() => {
            Some(KeyAction::Digit(character.to_digit(10)? as usize))
        }
        _ => None,
    }
}
