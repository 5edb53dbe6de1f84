//! The filter of a page. The page is filtered while the user types.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::Line;
use ratatui::widgets::{Clear, Paragraph};
use tui_input::{Input, InputRequest};

use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::findings::Level;
use crate::tui::view::{Context, Effect, Hint, View};
use crate::util::text::group_digits;

/// The longest text in a field. It is enough for typing, and keeps a pasted log from freezing the screen.
const MAX_FIELD_CHARS: usize = 1000;

/// The text field in the last row.
pub struct Filter {
    input: Input,
    previous: String,
}

impl Filter {
    /// Starts with an empty filter. Esc restores the previous one.
    pub fn new(context: &Context) -> Self {
        Self { input: Input::default(), previous: context.filter.to_owned() }
    }
}

impl View for Filter {
    fn key_context(&self) -> KeyContext {
        KeyContext::Text
    }

    fn is_part_of_page(&self) -> bool {
        true
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        Vec::new()
    }

    fn handle_key(&mut self, action: KeyAction, _context: &Context) -> Option<Vec<Effect>> {
        Some(match action {
            KeyAction::Open => vec![Effect::Close],
            KeyAction::Back => {
                vec![Effect::Close, Effect::SetFilter(std::mem::take(&mut self.previous))]
            }
            _ => return None,
        })
    }

    fn edit(&mut self, requests: &[InputRequest], _context: &Context) -> Vec<Effect> {
        let mut effects = edit_field(&mut self.input, requests);
        effects.push(Effect::SetFilter(self.input.value().to_owned()));
        effects
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let [_, row] = Layout::vertical([Constraint::Fill(1), Constraint::Length(1)]).areas(area);
        frame.render_widget(Clear, row);
        let help = Line::styled("enter apply  esc cancel ", context.theme().label).right_aligned();
        frame.render_widget(help, row);
        draw_input(frame, row, " Filter: ", &self.input);
    }
}

/// Edits a text field until it is full. Returns a warning if characters were left out.
pub fn edit_field(input: &mut Input, requests: &[InputRequest]) -> Vec<Effect> {
    for request in requests {
        let is_full = input.value().chars().count() >= MAX_FIELD_CHARS;
        if is_full && matches!(request, InputRequest::InsertChar(_)) {
            let text = format!("Kept only {} characters", group_digits(MAX_FIELD_CHARS));
            return vec![Effect::Toast(Level::Warning, text)];
        }
        input.handle(*request);
    }
    Vec::new()
}

/// Draws a text field with its label and the cursor.
pub fn draw_input(frame: &mut Frame, area: Rect, label: &'static str, input: &Input) {
    let [label_area, text] = Layout::horizontal([
        Constraint::Length(u16::try_from(label.len()).unwrap_or(0)),
        Constraint::Fill(1),
    ])
    .areas(area);
    frame.render_widget(label.bold(), label_area);

    let scroll = input.visual_scroll(usize::from(text.width).saturating_sub(1));
    let column = u16::try_from(input.visual_cursor().saturating_sub(scroll)).unwrap_or(0);
    let used = Rect { width: text.width.min(column + 1), ..text };
    frame.render_widget(Clear, used);

    let scroll = u16::try_from(scroll).unwrap_or(0);
    frame.render_widget(Paragraph::new(input.value()).scroll((0, scroll)), text);
    frame.set_cursor_position((text.x + column.min(text.width.saturating_sub(1)), text.y));
}

/// Returns what a key without an action does in a text field.
pub fn edit_request(key: &KeyEvent) -> Option<InputRequest> {
    let is_control = key.modifiers.contains(KeyModifiers::CONTROL);
    let is_alt = key.modifiers.contains(KeyModifiers::ALT);
    Some(match key.code {
        KeyCode::Char('u') if is_control => InputRequest::DeleteLine,
        KeyCode::Char('w') if is_control => InputRequest::DeletePrevWord,
        KeyCode::Backspace if is_alt => InputRequest::DeletePrevWord,
        // On a Mac, home, end and the arrows with option often send the keys of the shell.
        KeyCode::Char('a') if is_control => InputRequest::GoToStart,
        KeyCode::Char('e') if is_control => InputRequest::GoToEnd,
        KeyCode::Char('b') if is_alt => InputRequest::GoToPrevWord,
        KeyCode::Char('f') if is_alt => InputRequest::GoToNextWord,
        KeyCode::Char(c) if !is_control && !is_alt => InputRequest::InsertChar(c),
        KeyCode::Backspace => InputRequest::DeletePrevChar,
        KeyCode::Delete => InputRequest::DeleteNextChar,
        KeyCode::Left => InputRequest::GoToPrevChar,
        KeyCode::Right => InputRequest::GoToNextChar,
        KeyCode::Home => InputRequest::GoToStart,
        KeyCode::End => InputRequest::GoToEnd,
        _ => return None,
    })
}
