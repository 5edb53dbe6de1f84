//! The frame, the buttons and the lines that all confirmations share.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Padding};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::io::cloud::ApiRequest;
use crate::tui::view::{Context, Target};
use crate::tui::widgets::{overlay_area, wrap};
use crate::util::text::capitalize;

pub const WIDTH: u16 = 76;
pub const WIDTH_WITH_REQUESTS: u16 = 100;

/// The columns of the border and the padding.
const FRAME_COLUMNS: u16 = 4;

/// The rows of the border, the padding and the buttons.
const FRAME_ROWS: usize = 5;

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

/// Returns the width and the height of a dialog with these lines.
pub fn size_for(lines: &[Line], width: u16) -> (u16, u16) {
    let rows = count_rows(lines, width.saturating_sub(FRAME_COLUMNS)) + FRAME_ROWS;
    (width, u16::try_from(rows).unwrap_or(u16::MAX))
}

/// Draws the border of a dialog, and returns the areas of its text and its buttons.
pub fn draw_frame(
    frame: &mut Frame,
    page: Rect,
    context: &Context,
    border: Block,
    (width, height): (u16, u16),
) -> [Rect; 2] {
    let area = overlay_area(frame, context, page, (width, height.min(page.height)));
    let border = border.padding(Padding::new(1, 1, 1, 0));
    let rows = [Constraint::Fill(1), Constraint::Length(1), Constraint::Length(1)];
    let [text, _, buttons] = Layout::vertical(rows).areas(border.inner(area));
    frame.render_widget(border, area);
    [text, buttons]
}

/// Returns the button that confirms and "cancel", or only "close" if nothing can be confirmed.
pub fn usual_buttons(accept: Option<&str>) -> Vec<(KeyAction, &str)> {
    match accept {
        Some(label) => vec![(KeyAction::Accept, label), (KeyAction::Back, "cancel")],
        None => vec![(KeyAction::Back, "close")],
    }
}

/// Draws buttons from the right to the left.
pub fn draw_buttons(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    buttons: &[(KeyAction, &str)],
    selected: Option<KeyAction>,
) {
    let mut right = area.right();
    for &(action, label) in buttons {
        let mut label = capitalize(label);
        let key = context.first_key(KeyContext::Dialog, action);
        if action != KeyAction::Back && !key.is_empty() {
            label = format!("{label} ({key})");
        }
        // Brackets show the selected button where colours cannot.
        let span = if selected == Some(action) {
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
