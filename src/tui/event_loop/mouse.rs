//! The mouse, if it is on. A click refers to what the last frame showed at its place. It counts if
//! the button is pressed and released on the same thing, so that nothing is clicked that has just
//! moved there.

use std::time::{Duration, Instant};

use crossterm::event::{MouseButton, MouseEvent, MouseEventKind};

use crate::config::keymap::KeyAction;
use crate::tui::app::App;
use crate::tui::view::Target;

/// A click that follows another one this quickly is part of a double click, and confirms nothing.
const DOUBLE_CLICK: Duration = Duration::from_millis(500);

/// How many rows the wheel moves.
const WHEEL_ROWS: usize = 3;

/// What the mouse did last.
#[derive(Debug, Default)]
pub struct Pointer {
    pressed: Option<Target>,
    clicked_at: Option<Instant>,
}

impl Pointer {
    /// Forgets a pressed button.
    pub fn release(&mut self) {
        self.pressed = None;
    }
}

impl App {
    /// Handles clicks and the wheel.
    pub(crate) fn handle_mouse(&mut self, event: MouseEvent) {
        let target = self.target_at(event.column, event.row);
        match event.kind {
            MouseEventKind::Down(MouseButton::Left) => self.pointer.pressed = target,
            MouseEventKind::Up(MouseButton::Left) => {
                let pressed = self.pointer.pressed.take();
                if let Some(target) = target
                    && pressed == Some(target)
                {
                    self.click_target(target);
                }
            }
            MouseEventKind::ScrollUp => self.scroll(KeyAction::Up),
            MouseEventKind::ScrollDown => self.scroll(KeyAction::Down),
            _ => {}
        }
    }

    fn scroll(&mut self, direction: KeyAction) {
        for _ in 0..WHEEL_ROWS {
            self.press(direction);
        }
    }

    fn click_target(&mut self, target: Target) {
        let now = self.instant();
        let previous = self.pointer.clicked_at.replace(now);
        let is_double = previous.is_some_and(|previous| now - previous < DOUBLE_CLICK);
        match target {
            Target::Press(KeyAction::Accept) if is_double => {}
            Target::Press(action) => self.press(action),
            Target::Tab(tab) => self.browse_to(tab),
            target => self.click(target),
        }
    }
}
