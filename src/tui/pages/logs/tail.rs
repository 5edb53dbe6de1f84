//! The newest log lines of one droplet, as a panel of another page.

use std::collections::VecDeque;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::rows::{LogColumns, caveat_lines};
use crate::io::logs::{LogLine, LogNotice, Notices, ParsedBatch, ParsedLine};
use crate::tui::live::Live;
use crate::tui::view::Context;
use crate::tui::widgets::{note, panel};

/// How many lines the panel keeps, so that the user can rewind while the display is paused.
pub const TAIL_LINES: usize = 500;

#[derive(Default)]
pub struct LogTail {
    lines: VecDeque<LogLine>,
    notices: Notices,
    columns: LogColumns,
    has_answered: bool,
}

impl LogTail {
    pub fn add(&mut self, batch: ParsedBatch) {
        self.has_answered = batch.pending == 0;
        // The panel never claims to have all lines.
        for (origin, notice) in batch.notices {
            if !matches!(notice, LogNotice::Truncated(_)) {
                self.notices.add(origin, notice);
            }
        }

        let shows_name = false;
        for ParsedLine { line, .. } in batch.lines {
            self.columns.widen(&line, shows_name);
            self.lines.push_back(line);
        }
        self.lines.drain(..self.lines.len().saturating_sub(TAIL_LINES));
    }

    /// Draws the panel. While the display is paused, the lines end at the moment of the charts.
    pub fn draw(&self, frame: &mut Frame, area: Rect, context: &Context) {
        let theme = context.theme();
        let until = if context.is_paused { context.live.and_then(Live::moment) } else { None };
        let status = if until.is_some() { "frozen" } else { "following" };
        let block = panel(theme, "Logs".bold()).title(note(Span::styled(status, theme.label)));

        let inner = block.inner(area);
        let mut lines = caveat_lines(theme, self.notices.caveats());
        let mut shown: Vec<&LogLine> = self.lines.iter().collect();
        if let Some(until) = until {
            shown.retain(|line| line.at.as_second() <= until.as_second());
        }
        let room = usize::from(inner.height).saturating_sub(lines.len());
        for line in &shown[shown.len().saturating_sub(room)..] {
            lines.push(self.columns.row(context, line, inner.width.into()));
        }

        if lines.is_empty() {
            lines.push(Line::styled(
                if self.has_answered { "No recent lines" } else { "Connecting …" },
                theme.label,
            ));
        }
        frame.render_widget(Paragraph::new(lines).block(block), area);
    }
}
