//! A text in front of the page, which can only be read and closed.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::text::Line;

use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{PAGE_ROWS, scrolled, text_overlay};

type Writer = Box<dyn Fn(&Context) -> Vec<Line<'static>>>;

pub struct TextOverlay {
    title: String,
    /// Writes the lines for each frame, so that they follow the state.
    write: Writer,
    scroll: u16,
}

impl TextOverlay {
    pub fn new(title: String, write: impl Fn(&Context) -> Vec<Line<'static>> + 'static) -> Self {
        Self { title, write: Box::new(write), scroll: 0 }
    }
}

impl View for TextOverlay {
    fn key_context(&self) -> KeyContext {
        KeyContext::List
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![(KeyAction::Back, "close")]
    }

    fn handle_key(&mut self, action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        if action == KeyAction::Open {
            return Some(vec![Effect::Close]);
        }
        self.scroll = scrolled(self.scroll, action, PAGE_ROWS)?;
        Some(Vec::new())
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        text_overlay(frame, area, context, &self.title, &(self.write)(context), &mut self.scroll);
    }
}
