//! The cursor of all charts. It is a time, so that it stays on its value while the charts move on.

use jiff::Timestamp;
use ratatui::layout::Rect;

use super::{ChartSubject, Period};
use crate::config::keymap::KeyAction;
use crate::tui::view::{Context, Target};

/// How many presses of Page Up or Page Down move the cursor across the whole chart.
const PAGE: usize = 10;

/// Moves the cursor by the columns of the chart that was drawn last.
#[derive(Debug, Clone, Copy, Default)]
pub struct TimeCursor {
    columns: usize,
}

impl TimeCursor {
    /// Returns the cursor's time after a key press, or `None` if it returns to the present.
    pub fn moved(
        self,
        action: KeyAction,
        subject: ChartSubject,
        context: &Context,
    ) -> Option<Timestamp> {
        let period = Period::new(context);
        // The present is one past the last column. It has no start, so moving there removes the
        // cursor.
        let present = self.columns;
        let cursor_column =
            context.settings.cursor.and_then(|at| period.column_of(at, self.columns));
        let here = cursor_column.unwrap_or(present);
        let page = (self.columns / PAGE).max(1);
        let column = match action {
            KeyAction::Left if here == present => period.newest_column(self.columns, context),
            KeyAction::Left => here.saturating_sub(1),
            KeyAction::Right => here + 1,
            KeyAction::PageUp => here.saturating_sub(page),
            KeyAction::PageDown => here + page,
            KeyAction::First => 0,
            _ => present,
        };
        Some(self.peak_near(period.start_of(column, self.columns)?, subject, context))
    }

    /// Returns the time of the peak that the chart of a subject shows in the column of a moment.
    pub fn peak_near(self, at: Timestamp, subject: ChartSubject, context: &Context) -> Timestamp {
        subject.peak_near(at, Period::new(context), self.columns, context)
    }

    /// Makes the times of a chart clickable, and notes how many there are.
    pub fn place(&mut self, context: &Context, values: Rect) {
        self.columns = values.width.max(1).into();
        let period = Period::new(context);
        for (column, x) in (values.left()..values.right()).enumerate() {
            if let Some(at) = period.start_of(column, self.columns) {
                context.target(Rect { x, width: 1, ..values }, Target::Time(at));
            }
        }
    }
}
