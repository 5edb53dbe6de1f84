//! The keys that scroll a text. They are the same on every page and in every overlay.

use crate::config::keymap::KeyAction;

/// The rows of a page, for a text that does not know its height.
pub const PAGE_ROWS: u16 = 10;

/// Returns the first visible row after a key, or `None` if the key does not scroll. The result can
/// lie beyond the end, so the text limits it when it is drawn.
pub fn scrolled(first_row: u16, action: KeyAction, page_rows: u16) -> Option<u16> {
    Some(match action {
        KeyAction::Up => first_row.saturating_sub(1),
        KeyAction::Down => first_row.saturating_add(1),
        KeyAction::PageUp => first_row.saturating_sub(page_rows),
        KeyAction::PageDown => first_row.saturating_add(page_rows),
        KeyAction::First => 0,
        KeyAction::Last => u16::MAX,
        _ => return None,
    })
}
