//! What all dialogs share: a question as the title, a text that scrolls, and below it the
//! checkboxes and buttons, which stay visible. `guard` ignores an answer that comes before the user
//! can have read the dialog.

mod checkbox;
mod guard;

pub use checkbox::{BoxKind, Checkbox, tick_action};
pub use guard::{Guard, Ignored};
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Padding};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::io::cloud::ApiRequest;
use crate::tui::view::{Context, Hint, Target};
use crate::tui::widgets::{overlay_area, rows_of, scrolled_text, wrap};
use crate::util::text::capitalize;

pub const WIDTH: u16 = 76;
pub const WIDTH_WITH_REQUESTS: u16 = 100;

/// The columns of the border and the padding.
const FRAME_COLUMNS: u16 = 4;

/// The rows of the border, the padding and the buttons.
const FRAME_ROWS: u16 = 5;

/// In a terminal that leaves the text fewer rows, the boxes lose their consequences.
const MIN_TEXT_ROWS: u16 = 4;

pub fn warning(text: String, context: &Context) -> Line<'static> {
    context.highlight(vec![Span::styled("! ", context.theme().warning), text.into()])
}

/// Lists what a dry run would send.
pub fn list_requests<'a>(requests: impl IntoIterator<Item = &'a ApiRequest>) -> Vec<Line<'static>> {
    let mut lines = vec!["These API requests would be sent:".bold().into()];
    for request in requests {
        lines.push(request.to_string().into());
        if let Some(body) = &request.body {
            lines.extend(format!("{body:#}").lines().map(|line| Line::from(line.to_owned())));
        }
    }
    lines
}

pub fn count_rows(lines: &[Line], width: u16) -> usize {
    lines.iter().map(|line| wrap(line, width).len()).sum()
}

/// Returns the button that confirms and "cancel", or only "close" if nothing can be confirmed.
pub fn usual_buttons(accept: Option<&'static str>) -> Vec<Hint> {
    match accept {
        Some(label) => vec![(KeyAction::Accept, label), (KeyAction::Back, "cancel")],
        None => vec![(KeyAction::Back, "close")],
    }
}

/// A dialog as one frame shows it.
pub struct DialogFrame<'a> {
    pub border: Block<'static>,
    pub width: u16,
    pub min_height: u16,
    pub lines: &'a [Line<'static>],
    pub boxes: &'a [Checkbox],
    pub selected_box: usize,
    pub ignored: Option<Ignored>,
    /// The buttons, from the right to the left.
    pub buttons: &'a [Hint],
    pub selected_button: Option<KeyAction>,
}

/// Where a dialog has been drawn.
pub struct DialogArea {
    pub height: u16,
    pub text: Rect,
    /// Whether the text is longer than its area.
    pub has_more_text: bool,
}

impl DialogFrame<'_> {
    pub fn draw(
        &self,
        frame: &mut Frame,
        page: Rect,
        context: &Context,
        scroll: &mut u16,
    ) -> DialogArea {
        let width = self.width.min(page.width);
        let text_width = width.saturating_sub(FRAME_COLUMNS);
        let box_rows = self.box_rows(text_width, page.height.saturating_sub(FRAME_ROWS), context);
        let text_rows = u16::try_from(count_rows(self.lines, text_width)).unwrap_or(u16::MAX);
        let height = text_rows.saturating_add(rows_of(&box_rows) + FRAME_ROWS);
        let height = height.max(self.min_height).min(page.height);

        let area = overlay_area(frame, context, page, (width, height));
        let border = self.border.clone().padding(Padding::new(1, 1, 1, 0));
        let row = Constraint::Length(1);
        let rows = [Constraint::Fill(1), Constraint::Length(rows_of(&box_rows)), row, row];
        let [text, boxes, notice, buttons] = Layout::vertical(rows).areas(border.inner(area));
        frame.render_widget(border, area);

        let total = scrolled_text(frame, text, context, self.lines, scroll);
        for (place, (index, line)) in boxes.rows().zip(box_rows) {
            frame.render_widget(line, place);
            if let Some(index) = index {
                context.target(place, Target::Row(index as u64));
            }
        }
        if let Some(ignored) = self.ignored {
            let line = Line::styled(ignored.describe(), context.theme().warning);
            frame.render_widget(line.bold().right_aligned(), notice);
        }
        self.draw_buttons(frame, buttons, context);
        DialogArea { height, text, has_more_text: total > usize::from(text.height) }
    }

    /// Returns the rows below the text, each with the index of the box that a click on it ticks.
    fn box_rows(
        &self,
        width: u16,
        height: u16,
        context: &Context,
    ) -> Vec<(Option<usize>, Line<'static>)> {
        let mut rows = Vec::new();
        for (index, checkbox) in self.boxes.iter().enumerate() {
            if index == 0 {
                rows.push((None, Line::default()));
            }
            let label = checkbox.label_line(index == self.selected_box, context);
            rows.extend(wrap(&label, width).into_iter().map(|line| (Some(index), line)));
            if let Some(consequence) = checkbox.consequence_line(context) {
                rows.extend(wrap(&consequence, width).into_iter().map(|line| (None, line)));
            }
        }
        if rows_of(&rows) + MIN_TEXT_ROWS > height {
            rows.retain(|(index, _)| index.is_some());
        }
        rows
    }

    fn draw_buttons(&self, frame: &mut Frame, area: Rect, context: &Context) {
        let lacks_tick = self.boxes.iter().any(Checkbox::is_missing);
        let mut right = area.right();
        for &(action, label) in self.buttons {
            let mut label = capitalize(label);
            let key = context.first_key(KeyContext::Dialog, action);
            if action == KeyAction::Accept && lacks_tick {
                label = format!("{label} (tick first)");
            } else if action != KeyAction::Back && !key.is_empty() {
                label = format!("{label} ({key})");
            }
            // Brackets show the selected button where colours cannot.
            let span = if self.selected_button == Some(action) {
                Span::styled(format!("[ {label} ]"), context.theme().selected).bold()
            } else {
                format!("  {label}  ").bold()
            };

            let width = u16::try_from(span.width()).unwrap_or(0).min(area.width);
            let place = Rect { x: right.saturating_sub(width).max(area.x), width, ..area };
            frame.render_widget(span, place);
            context.target(place, Target::Press(action));
            right = place.x.saturating_sub(1);
        }
    }
}
