//! The final logs of a deleted droplet. The page logs in nowhere.

use jiff::Timestamp;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::Span;
use serde_json::json;

use crate::config::keymap::KeyAction;
use crate::control::recording::FinalLogs;
use crate::tui::export::Records;
use crate::tui::format::date;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{final_log_lines, heading, indented, scrolled, scrolled_text};

pub struct FinalLogsPage {
    logs: FinalLogs,
    scroll: u16,
    height: u16,
}

impl FinalLogsPage {
    /// Starts at the last line.
    pub fn new(logs: FinalLogs) -> Self {
        Self { logs, scroll: u16::MAX, height: 0 }
    }
}

impl View for FinalLogsPage {
    fn title(&self, _context: &Context) -> Option<String> {
        Some(self.logs.name.clone())
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        vec![(KeyAction::Up, "scroll"), (KeyAction::Down, "scroll"), KeyAction::Export.hint()]
    }

    fn handle_key(&mut self, action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        if action == KeyAction::Logs {
            return Some(vec![Effect::Close]);
        }
        self.scroll = scrolled(self.scroll, action, self.height)?;
        Some(Vec::new())
    }

    fn export(&self, _context: &Context) -> Option<(String, Records)> {
        let rows = self.logs.lines().map(|line| vec![json!(self.logs.name), json!(line)]);
        Some(("logs".to_owned(), Records::new(["droplet", "text"], rows)))
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        let at = Timestamp::from_second(self.logs.at).unwrap_or_default();
        let kept =
            Span::styled(format!(" kept at {}", date(at, &context.options.zone)), theme.label);
        let block = heading(theme, format!("Final logs of {}", self.logs.name).bold())
            .title(kept.into_right_aligned_line());
        let inner = block.inner(indented(area));
        frame.render_widget(block, indented(area));

        self.height = inner.height;
        let lines = final_log_lines(&self.logs, usize::MAX, context);
        scrolled_text(frame, inner, context, &lines, &mut self.scroll);
    }
}
