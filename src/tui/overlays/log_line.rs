//! One line of a log with its full text.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::text::Line;

use crate::config::keymap::{KeyAction, KeyContext};
use crate::io::logs::LogLine;
use crate::tui::format::date;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{PAGE_ROWS, fact, scrolled, text_overlay};
use crate::util::text::clean;

pub struct LineDetails {
    line: LogLine,
    scroll: u16,
}

impl LineDetails {
    pub fn new(line: LogLine) -> Self {
        Self { line, scroll: 0 }
    }
}

impl View for LineDetails {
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
        let theme = context.theme();
        let LogLine { at, origin, source, text, .. } = &self.line;
        let mut lines = vec![
            fact(theme, "Time", date(*at, &context.options.zone)),
            fact(theme, "Droplet", &origin.name),
        ];
        if !source.is_empty() {
            lines.push(fact(theme, "Source", source));
        }
        lines.extend([Line::default(), clean(text.trim_start()).into()]);
        text_overlay(frame, area, context, "Log line", &lines, &mut self.scroll);
    }
}
