//! The footer with the keys, and short messages. Also the last step of every frame, which removes
//! characters that the terminal must not get.

use ratatui::Frame;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::Line;

use super::format::fit;
use super::status::Status;
use super::view::{Context, Hint, Target};
use super::widgets::key_hint;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::findings::Level;
use crate::util::text::{clean, is_safe, to_ascii};

/// The smallest terminal in which pages are readable.
pub const MIN_SIZE: (u16, u16) = (50, 12);

#[derive(Debug, Clone, PartialEq)]
pub struct Toast {
    /// How important it is.
    pub level: Level,
    /// One line.
    pub text: String,
    /// When it disappears.
    pub until: std::time::Instant,
}

/// Draws the keys that are useful here. Those that do not fit are left out, except for help and
/// quit.
pub fn draw_footer(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    keys: KeyContext,
    hints: &[Hint],
) {
    let general: &[Hint] = match keys {
        KeyContext::Page => &[(KeyAction::Help, "help"), (KeyAction::Quit, "quit")],
        _ => &[],
    };
    let spans = |(action, label): &Hint| {
        let key = context.key(keys, *action);
        (!key.is_empty())
            .then(|| (*action, Line::from(key_hint(context.theme(), &key, label).to_vec())))
    };
    let general: Vec<(KeyAction, Line)> = general.iter().filter_map(spans).collect();
    let mut room =
        usize::from(area.width).saturating_sub(general.iter().map(|(_, line)| line.width()).sum());
    let fits = |(_, line): &(KeyAction, Line)| {
        let left = room.checked_sub(line.width());
        left.inspect(|left| room = *left).is_some()
    };
    let mut useful: Vec<(KeyAction, Line)> =
        hints.iter().filter_map(spans).take_while(fits).collect();
    // The first of two keys with one label is useless alone.
    if hints.get(useful.len().wrapping_sub(1)).is_some_and(|(_, label)| label.is_empty()) {
        useful.pop();
    }
    let mut x = area.x;
    for (action, line) in useful.into_iter().chain(general) {
        let width = u16::try_from(line.width()).unwrap_or(u16::MAX);
        // The spaces after a hint need no room.
        if width > area.right().saturating_sub(x) + 2 {
            break;
        }
        let width = width.min(area.right().saturating_sub(x));
        let place = Rect { x, width, ..area };
        frame.render_widget(line, place);
        context.target(place, Target::Key(action));
        x += width;
    }
}

/// Draws a message in the row of the keys, where it hides no data. Returns the room that is left.
pub fn draw_toast(frame: &mut Frame, area: Rect, context: &Context, toast: &Toast) -> Rect {
    let (symbol, style) = context.theme().level(toast.level);
    let text =
        format!(" {symbol} {} ", fit(&toast.text, usize::from(area.width).saturating_sub(8)));
    let line = Line::styled(text, style).bold();
    let width = u16::try_from(line.width()).unwrap_or(u16::MAX).min(area.width);
    let place = Rect { x: area.right() - width, width, ..area };
    frame.render_widget(line, place);
    Rect { width: area.width - width, ..area }
}

/// Says that the terminal is too small, with the state of the cluster.
pub fn draw_too_small(frame: &mut Frame, context: &Context) {
    let status = Status::of_cluster(context).span(context.theme());
    let (width, height) = MIN_SIZE;
    let lines = [Line::from(status), Line::from(format!("dropscale needs {width}×{height}"))];
    for (line, row) in lines.into_iter().zip(frame.area().rows()) {
        frame.render_widget(line, row);
    }
}

/// Gives text without a colour this style.
pub fn style_text(buffer: &mut Buffer, style: Style) {
    if style == Style::new() {
        return;
    }
    for cell in buffer.content.iter_mut().filter(|cell| cell.fg == Color::Reset) {
        cell.set_style(style);
    }
}

/// Removes control and invisible characters, which may be part of names from the API. With `ascii`,
/// replaces all characters that are not ASCII.
pub fn sanitize(buffer: &mut Buffer, ascii: bool) {
    for cell in &mut buffer.content {
        let symbol = cell.symbol();
        if matches!(symbol.as_bytes(), [b' '..=b'~']) {
            continue;
        }
        if ascii {
            cell.set_char(symbol.chars().next().map_or(' ', to_ascii));
        } else if !symbol.chars().all(is_safe) {
            let cleaned = clean(symbol).into_owned();
            cell.set_symbol(if cleaned.is_empty() { " " } else { &cleaned });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_terminal_gets_no_control_characters_and_in_ascii_mode_only_ascii() {
        let mut buffer = Buffer::with_lines(["a● ▇日b"]);
        buffer.content[0].set_symbol("\u{1b}[2J");
        buffer.content[5].set_symbol("b\u{202e}");
        let text = |buffer: &Buffer| {
            buffer.content.iter().map(|cell| cell.symbol().to_owned()).collect::<Vec<_>>()
        };
        let mut ascii = buffer.clone();
        sanitize(&mut buffer, false);
        assert!(text(&buffer).concat().chars().all(crate::util::text::is_safe));
        sanitize(&mut ascii, true);
        assert_eq!(text(&ascii)[1..4], ["*", " ", "#"]);
        assert!(text(&ascii).concat().is_ascii());
    }
}
