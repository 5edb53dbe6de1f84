//! The sentences at the top of a page, below the headline.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::{Line, Span};
use ratatui::widgets::Paragraph;

use super::advice::shorten_below;
use super::{indented, rows_of, wrap};
use crate::tui::view::Context;

/// The indent of every row of notes except the first.
const INDENT: u16 = 2;

/// Draws as much of the notes as fits in `rows`, and returns the rest of the page. The rows are
/// reserved even without notes, so that the page never shifts.
pub fn draw_notes(
    frame: &mut Frame,
    page: Rect,
    context: &Context,
    rows: u16,
    notes: &[Line<'static>],
) -> Rect {
    let [top, rest] = Layout::vertical([Constraint::Length(rows), Constraint::Fill(1)]).areas(page);
    let top = indented(top);
    frame.render_widget(Paragraph::new(fit_notes(notes, top, context)), top);
    rest
}

/// Like [`draw_notes`], for rare notes, which only take the rows that they need.
pub fn draw_notes_within(
    frame: &mut Frame,
    page: Rect,
    context: &Context,
    most_rows: u16,
    notes: &[Line<'static>],
) -> Rect {
    let rows = rows_of(&fit_notes(notes, Rect { height: most_rows, ..indented(page) }, context));
    draw_notes(frame, page, context, rows, notes)
}

/// Gives each item a row, and the spare rows to the first ones that are too long.
fn fit_notes(notes: &[Line<'static>], area: Rect, context: &Context) -> Vec<Line<'static>> {
    let shown = &notes[..notes.len().min(area.height.into())];
    let hidden = notes.len() - shown.len();
    let mut spare_rows = usize::from(area.height) - shown.len();

    let mut rows = Vec::new();
    for (index, item) in shown.iter().enumerate() {
        let item = &context.highlight(item.clone());
        let fits_first_row = index == 0 && item.width() <= area.width.into();
        let width = if fits_first_row { area.width } else { area.width.saturating_sub(INDENT) };
        let mut wrapped = wrap(item, width);
        let row_count = wrapped.len().min(spare_rows + 1);
        spare_rows -= row_count - 1;

        let is_last = index + 1 == shown.len();
        let more = if is_last && hidden > 0 { format!("  +{hidden} more") } else { String::new() };
        let room = usize::from(width).saturating_sub(more.len());
        let rest = join(wrapped.split_off(row_count - 1));
        let mut last = shorten_below(&rows, rest, room, context.theme());
        last.push_span(Span::styled(more, context.theme().label));
        rows.extend(wrapped);
        rows.push(last);
    }

    for row in rows.iter_mut().skip(1) {
        row.spans.insert(0, " ".repeat(INDENT.into()).into());
    }
    rows
}

/// Undoes the wrapping of some rows.
fn join(rows: Vec<Line<'static>>) -> Line<'static> {
    let mut rows = rows.into_iter();
    let mut joined = rows.next().unwrap_or_default();
    for row in rows {
        // The first span of a continued row is its indent.
        joined.spans.extend(row.spans.into_iter().skip(1));
    }
    joined
}
