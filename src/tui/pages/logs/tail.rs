//! The newest log lines of one droplet, as a panel of another page.

use std::collections::VecDeque;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::notices::Notices;
use super::rows::LogColumns;
use crate::io::logs::{LogBatch, LogLine, LogNotice};
use crate::tui::live::Live;
use crate::tui::view::Context;
use crate::tui::widgets::{note, panel};

/// Enough to go back for a while during a pause.
pub const TAIL_LINES: usize = 500;

#[derive(Default)]
pub struct LogTail {
    lines: VecDeque<LogLine>,
    notices: Notices,
    columns: LogColumns,
    has_answered: bool,
}

impl LogTail {
    pub fn add(&mut self, batch: LogBatch) {
        self.has_answered = batch.pending == 0;
        // The panel never claims to have all lines.
        for (origin, notice) in batch
            .notices
            .into_iter()
            .filter(|(_, notice)| !matches!(notice, LogNotice::Truncated(_)))
        {
            self.notices.add(origin, notice);
        }
        for line in batch.lines {
            self.columns.widen(&line, false);
            self.lines.push_back(line);
        }
        self.lines.drain(..self.lines.len().saturating_sub(TAIL_LINES));
    }

    /// During a pause, it ends at the moment of the charts.
    pub fn draw(&self, frame: &mut Frame, area: Rect, context: &Context) {
        let (theme, until) =
            (context.theme(), context.live.and_then(Live::moment).filter(|_| context.is_paused));
        let status = if until.is_some() { "paused" } else { "following" };
        let block = panel(theme, "Logs".bold()).title(note(Span::styled(status, theme.label)));
        let (inner, mut lines) = (block.inner(area), self.notices.lines(theme));
        let shown = self
            .lines
            .iter()
            .filter(|line| until.is_none_or(|until| line.at.as_second() <= until.as_second()));
        let newest: Vec<&LogLine> =
            shown.rev().take(usize::from(inner.height).saturating_sub(lines.len())).collect();
        lines.extend(
            newest
                .into_iter()
                .rev()
                .map(|line| self.columns.row(context, line, inner.width.into())),
        );
        if lines.is_empty() {
            lines.push(Line::styled(
                if self.has_answered { "No recent lines" } else { "Connecting …" },
                theme.label,
            ));
        }
        frame.render_widget(Paragraph::new(lines).block(block), area);
    }
}
