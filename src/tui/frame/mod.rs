//! Draws what surrounds a page: the `header`, and the footer with its keys and short messages. Also
//! has the last step of every frame, which removes characters that must not reach the terminal.

pub(super) mod header;

use ratatui::Frame;
use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::Line;

use super::Theme;
use super::demo::Invitation;
use super::status::Status;
use super::view::{Context, Hint, Target};
use super::widgets::{key_hint, shorten};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::findings::Level;
use crate::util::text::{clean, is_safe, to_ascii};
use unicode_width::UnicodeWidthStr;

/// The smallest terminal in which pages are readable.
pub const MIN_SIZE: (u16, u16) = (50, 12);

/// The symbol of a message, and the spaces around it.
const TOAST_PADDING: usize = 4;

/// A message leaves this many columns of the footer: enough for two keys, help and quit.
const MIN_WIDTH_OF_KEYS: u16 = 40;

#[derive(Debug, Clone, PartialEq)]
pub struct Toast {
    /// The severity, which decides the message's symbol and colour.
    pub level: Level,
    /// The message, which must be a single line.
    pub text: String,
    /// When the message disappears.
    pub until: std::time::Instant,
    /// Whether the message is removed when an overlay opens or closes, which makes it outdated.
    pub is_of_dialog: bool,
    /// The event that the message reports. The message is removed once a page lists that event.
    pub event: Option<u64>,
}

/// Draws the keys that are useful here. Those that do not fit are left out, except for help and
/// quit. Help is left out, too, while the demo has `invited` to press it.
pub fn draw_footer(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    keys: KeyContext,
    hints: &[Hint],
    invited: Option<KeyAction>,
) {
    let general: &[Hint] = match keys {
        KeyContext::Page => &[KeyAction::Help.hint(), KeyAction::Quit.hint()],
        _ => &[],
    };
    let mut general = format_hints(general, keys, context);
    general.retain(|hint| Some(hint.action) != invited);
    let reserved = general.iter().map(|hint| hint.line.width()).sum();

    let mut room = usize::from(area.width).saturating_sub(reserved);
    let mut shown = Vec::new();
    for hint in format_hints(hints, keys, context) {
        if hint.line.width() > room {
            break;
        }
        room -= hint.line.width();
        shown.push(hint);
    }
    // The label of a pair is on its second key, so the first must not be the last one shown.
    shown.pop_if(|hint| hint.shares_next_label);

    shown.extend(general);
    draw_hints(frame, area, context, shown);
}

struct FooterHint {
    action: KeyAction,
    line: Line<'static>,
    shares_next_label: bool,
}

/// Leaves out the actions that have no key. Neighbours with the same label show it once.
fn format_hints(hints: &[Hint], keys: KeyContext, context: &Context) -> Vec<FooterHint> {
    let has_key = |(action, _): &&Hint| !context.first_key(keys, *action).is_empty();
    let mut hints = hints.iter().filter(has_key).peekable();
    let mut formatted = Vec::new();
    while let Some(&(action, label)) = hints.next() {
        let shares_next_label = hints.peek().is_some_and(|(_, next)| *next == label);
        let key = key_symbol(&context.first_key(keys, action), context);
        let spans = key_hint(context.theme(), &key, if shares_next_label { "" } else { label });
        formatted.push(FooterHint { action, line: spans.to_vec().into(), shares_next_label });
    }
    formatted
}

/// Shows arrow keys as arrows, because "down scroll" reads like a phrase.
fn key_symbol(key: &str, context: &Context) -> String {
    let arrow = match key {
        "up" => "↑",
        "down" => "↓",
        "left" => "←",
        "right" => "→",
        _ => return key.to_owned(),
    };
    // A plain `<` is another key.
    if context.options.ascii { format!("<{key}>") } else { arrow.to_owned() }
}

fn draw_hints(frame: &mut Frame, area: Rect, context: &Context, hints: Vec<FooterHint>) {
    const TRAILING_SPACES: u16 = 2;

    let mut x = area.x;
    for FooterHint { action, line, .. } in hints {
        let room = area.right().saturating_sub(x);
        let width = u16::try_from(line.width()).unwrap_or(u16::MAX);
        // The spaces after a hint need no room.
        let text_width = width.saturating_sub(TRAILING_SPACES);
        if text_width > room {
            break;
        }

        let width = width.min(room);
        let place = Rect { x, width, ..area };
        frame.render_widget(line, place);
        context.target(place, Target::Press(action));
        x += width;
    }
}

/// Returns true if a message needs a row above the footer, because it would take the place of the
/// important keys.
pub fn needs_own_row(toast: &Toast, width: u16) -> bool {
    let text_width = toast.text.replace('`', "").width();
    usize::from(width).saturating_sub(text_width + TOAST_PADDING) < usize::from(MIN_WIDTH_OF_KEYS)
}

/// Draws a message at the end of a row. Returns the room that is left before it.
pub fn draw_toast(frame: &mut Frame, row: Rect, context: &Context, toast: &Toast) -> Rect {
    let (symbol, style) = context.theme().level(toast.level);
    let text = context.highlight(clean(&toast.text).into_owned());
    let room = usize::from(row.width).saturating_sub(TOAST_PADDING);
    let mut line = shorten(text, room, context.theme());
    line.spans.insert(0, format!(" {symbol} ").into());
    line.push_span(" ");
    let line = line.style(style).bold();

    let width = u16::try_from(line.width()).unwrap_or(u16::MAX).min(row.width);
    frame.render_widget(line, Rect { x: row.right() - width, width, ..row });
    Rect { width: row.width - width, ..row }
}

/// Draws the next step of the demo at the start of the footer. Returns the room that is left for keys.
pub(super) fn draw_invitation(
    frame: &mut Frame,
    footer: Rect,
    context: &Context,
    invitation: &Invitation,
) -> Rect {
    let line = Line::styled(format!(" {} ", invitation.text), context.theme().selected).bold();
    let width = u16::try_from(line.width()).unwrap_or(u16::MAX).min(footer.width);
    let place = Rect { width, ..footer };
    frame.render_widget(line, place);
    if let Some(action) = invitation.action {
        context.target(place, Target::Press(action));
    }
    Rect { x: place.right(), width: footer.width - width, ..footer }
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

/// Turns an area grey, so that an overlay stands out from it. A theme whose labels look like other
/// text is meant for the highest contrast, and dims nothing.
pub fn dim(buffer: &mut Buffer, area: Rect, theme: &Theme) {
    if theme.label == theme.text {
        return;
    }
    for position in area.intersection(buffer.area).positions() {
        let cell = &mut buffer[position];
        // Not every terminal can dim text, so the colour changes too.
        let style = if Some(cell.fg) == theme.border.fg { theme.border } else { theme.label.dim() };
        cell.set_style(Style::reset()).set_style(style);
    }
}

/// Removes control and invisible characters, which may be part of names from the API. With `ascii`,
/// replaces all characters that are not ASCII.
pub fn sanitize(buffer: &mut Buffer, ascii: bool) {
    for cell in &mut buffer.content {
        let symbol = cell.symbol();
        let is_printable_ascii = matches!(symbol.as_bytes(), [b' '..=b'~']);
        if is_printable_ascii {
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
