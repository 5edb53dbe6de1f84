//! The selected row of a list. It is kept by id, so that a new row never moves it.

use std::ops::Range;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Modifier;

use super::scrollbar;
use crate::config::keymap::KeyAction;
use crate::tui::Theme;
use crate::tui::theme::colors::Shades;
use crate::tui::view::{Context, Target};

/// The selected row of a list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RowSelection {
    id: Option<u64>,
    /// The last known index of the selected row. If that row disappears, the next one is selected.
    row: usize,
    /// The first visible row.
    offset: usize,
    visible: usize,
    visible_ids: Vec<u64>,
}

impl RowSelection {
    pub fn new(id: u64) -> Self {
        Self { id: Some(id), ..Self::default() }
    }

    pub fn id(&self) -> Option<u64> {
        self.id
    }

    /// Selects a row. Returns true if it was already selected.
    pub fn select(&mut self, id: u64) -> bool {
        self.id.replace(id) == Some(id)
    }

    /// Finds the selected row among the current ones.
    pub fn update(&mut self, ids: &[u64]) {
        let row = ids.iter().position(|id| Some(*id) == self.id);
        self.row = row.unwrap_or(self.row.min(ids.len().saturating_sub(1)));
        self.id = ids.get(self.row).copied();
    }

    /// Moves the selection. Returns false if the key is not a navigation key.
    pub fn handle_key(&mut self, action: KeyAction, ids: &[u64]) -> bool {
        self.update(ids);
        let page = self.visible.max(1);
        let row = match action {
            KeyAction::Up => self.row.saturating_sub(1),
            KeyAction::Down => self.row + 1,
            KeyAction::PageUp => self.row.saturating_sub(page),
            KeyAction::PageDown => self.row + page,
            KeyAction::First => 0,
            KeyAction::Last => usize::MAX,
            _ => return false,
        };
        self.row = row.min(ids.len().saturating_sub(1));
        self.id = ids.get(self.row).copied();
        true
    }

    /// Scrolls the selected row into view, and returns the range of at most `visible` rows to draw.
    pub fn visible_rows(&mut self, ids: &[u64], visible: usize) -> Range<usize> {
        self.update(ids);
        self.visible = visible;

        let last_offset = ids.len().saturating_sub(visible);
        let first = (self.row + 1).saturating_sub(visible);
        self.offset = self.offset.clamp(first, self.row.max(first)).min(last_offset);

        let rows = self.offset..(self.offset + visible).min(ids.len());
        self.visible_ids = ids.get(rows.clone()).unwrap_or_default().to_vec();
        rows
    }

    /// Returns the visible rows of a list with their indices. Makes them clickable, and draws the
    /// scrollbar.
    pub fn place(
        &mut self,
        frame: &mut Frame,
        area: Rect,
        context: &Context,
        ids: &[u64],
    ) -> Vec<(Rect, usize)> {
        let visible = self.visible_rows(ids, area.height.into());
        scrollbar(frame, context.theme(), area, visible.start, visible.len(), ids.len());

        let rows: Vec<(Rect, usize)> = area.rows().zip(visible).collect();
        for &(row, index) in &rows {
            context.target(row, Target::Row(ids[index]));
        }
        rows
    }

    /// Returns the ids of the rows that were last drawn.
    pub fn visible_ids(&self) -> &[u64] {
        &self.visible_ids
    }
}

/// Highlights a table row, and its name most strongly. Values keep their status colours if the
/// theme allows it.
pub fn highlight_row(frame: &mut Frame, theme: &Theme, row: Rect, name: Rect) {
    let shades = Shades::of(theme);
    let is_reversed = theme.selected.add_modifier.contains(Modifier::REVERSED);

    for position in row.intersection(frame.area()).positions() {
        let cell = &mut frame.buffer_mut()[position];
        if let Some(background) = shades.row
            && !name.contains(position)
        {
            cell.bg = background;
            cell.fg = shades.find(cell.fg).map_or(cell.fg, |shade| shade.on_row);
            continue;
        }

        // A reversed bar would show the opposite of its value.
        let is_bar = cell.symbol().starts_with(|symbol| ('▁'..='█').contains(&symbol));
        if !(is_reversed && is_bar) {
            cell.modifier.remove(Modifier::DIM);
            cell.set_style(theme.selected);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_selection_stays_on_its_row_when_others_come_and_go() {
        let mut selection = RowSelection::default();
        selection.update(&[1, 2, 3]);
        selection.handle_key(KeyAction::Down, &[1, 2, 3]);
        assert_eq!(selection.id(), Some(2));
        selection.update(&[9, 1, 2, 3]);
        assert_eq!(selection.id(), Some(2));
        selection.update(&[9, 1, 3]);
        assert_eq!(selection.id(), Some(3), "the next one takes its place");
        selection.update(&[9, 1]);
        assert_eq!(selection.id(), Some(1));
        selection.update(&[]);
        assert_eq!(selection.id(), None);
    }

    #[test]
    fn the_selected_row_is_always_visible() {
        let ids: Vec<u64> = (0..100).collect();
        let mut selection = RowSelection::default();
        assert_eq!(selection.visible_rows(&ids, 10), 0..10);
        selection.handle_key(KeyAction::Last, &ids);
        assert_eq!(selection.visible_rows(&ids, 10), 90..100);
        selection.handle_key(KeyAction::PageUp, &ids);
        assert_eq!(selection.visible_rows(&ids, 10), 89..99);
        assert_eq!(selection.visible_rows(&ids, 0), 90..90);
        assert_eq!(selection.visible_rows(&ids[..5], 10), 0..5);
    }
}
