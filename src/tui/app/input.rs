//! Passes keys, text and clicks to the view in front.

use crossterm::event::{Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers, MouseEventKind};
use tui_input::InputRequest;

use super::App;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::model::findings::Level;
use crate::tui::overlays::{confirm_put_back, edit_request};
use crate::tui::tab::Tab;
use crate::tui::view::{Effect, Target, Task};
use crate::util::text::clean;

pub(super) const UNFROZEN: &str = "The display is no longer frozen";

impl App {
    /// Handles input. Returns what the event loop has to do.
    pub fn handle_input(&mut self, event: &Event) -> Vec<Task> {
        self.update_time();
        match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => self.handle_key(key),
            // Another program may have left the mouse on.
            Event::Mouse(mouse) if self.shared.options.mouse => self.handle_mouse(*mouse),
            Event::Paste(text) => {
                let requests: Vec<_> = clean(text).chars().map(InputRequest::InsertChar).collect();
                self.edit(&requests);
            }
            _ => {}
        }

        let starts_click =
            matches!(event, Event::Mouse(mouse) if matches!(mouse.kind, MouseEventKind::Down(_)));
        if !starts_click {
            // The event may have changed the screen, so clicks are ignored until the next frame.
            self.shared.targets.borrow_mut().clear();
        }
        self.drain_tasks()
    }

    /// Returns true if a frame has to be drawn before the next key is handled.
    pub(crate) fn take_frame_request(&mut self) -> bool {
        self.overlay.as_mut().is_some_and(|overlay| overlay.take_frame_request())
    }

    /// Returns where a key would be pressed now, and what it would do there.
    pub(in crate::tui) fn meaning_of(&mut self, key: &KeyEvent) -> (KeyContext, Option<KeyAction>) {
        let (view, page) = self.front();
        let context = view.key_context();
        // While the display is frozen, the key keeps its other meaning, which ends that.
        let can_mark = view.can_mark() && page.cluster.group.is_none() && !page.is_paused;
        let keys = if can_mark { KeyContext::Overview } else { context };
        let borrowed = view.borrowed_keys();
        let action_in =
            |context| self.shared.options.keymap.action_of(context, self.shared.state.demo, key);
        let of_page = action_in(KeyContext::Page).filter(|action| borrowed.contains(action));
        let of_number = action_in(KeyContext::Number)
            .filter(|action| action.is_of_some_dialogs() && borrowed.contains(action));
        match action_in(keys).or(of_page).or(of_number) {
            // Elsewhere these letters mean nothing, which is how typed text is recognised.
            Some(KeyAction::LogSummary | KeyAction::LogLines) if !self.reads_logs => {
                (context, None)
            }
            action => (context, action),
        }
    }

    /// Returns true while a confirmation is open.
    pub(in crate::tui) fn is_asking(&self) -> bool {
        let context = self.overlay.as_ref().map(|overlay| overlay.key_context());
        matches!(context, Some(KeyContext::Dialog | KeyContext::Number))
    }

    pub(in crate::tui) fn close_overlay(&mut self) {
        self.set_overlay(None);
    }

    fn handle_key(&mut self, key: &KeyEvent) {
        self.pointer.release();
        let (context, action) = self.meaning_of(key);

        if let Some(action) = action {
            if self.is_too_small {
                self.press_while_too_small(action);
            } else {
                self.press(action);
            }
        } else if context == KeyContext::Text
            && let Some(request) = edit_request(key)
        {
            self.edit(&[request]);
        } else if is_after_escape(key) {
            self.handle_key(&KeyCode::Esc.into());
            self.handle_key(&KeyEvent::new(key.code, key.modifiers - KeyModifiers::ALT));
        }
    }

    /// Ignores most keys, so that the user changes nothing that cannot be seen.
    fn press_while_too_small(&mut self, action: KeyAction) {
        match action {
            KeyAction::Quit if !self.stops_something() => self.tasks.push(Task::Quit),
            KeyAction::QuitNow | KeyAction::Suspend | KeyAction::Redraw => self.press(action),
            _ => {}
        }
    }

    fn edit(&mut self, requests: &[InputRequest]) {
        let (view, context) = self.front();
        if view.key_context() == KeyContext::Text {
            let effects = view.edit(requests, &context);
            self.apply(effects);
        }
    }

    pub(in crate::tui) fn press(&mut self, action: KeyAction) {
        let is_watched = self.page_context().cluster.group.is_some() && self.tab() != Tab::Clusters;
        if self.overlay.is_none() && action.needs_configuration() && is_watched {
            return self.offer_init();
        }
        if action.needs_confirmation() {
            // A recorded droplet may be gone, and another may have its name.
            if self.is_playing() {
                return self.toast(Level::Info, "This is a recording. Go back to change something");
            }
            self.unpause();
        }
        if action == KeyAction::Refresh && (self.reads_logs || self.shared.live.is_some()) {
            self.tasks.push(Task::RetryLogins);
        }

        if let Some(dialog) = self.offer_put_back(action) {
            return self.apply(vec![dialog]);
        }

        let is_on_page = self.overlay.is_none();
        let (view, context) = self.front();
        let effects =
            view.handle_key(action, &context).unwrap_or_else(|| self.default_effects(action));
        self.apply(effects);
        self.last_action = is_on_page.then_some(action);
    }

    /// While a removal can be taken back, the key that attaches a droplet does that on every page.
    fn offer_put_back(&self, action: KeyAction) -> Option<Effect> {
        let is_on_page = self.overlay.is_none() && self.tab() != Tab::Clusters;
        if !is_on_page || action != KeyAction::Operate(KeyOperation::Attach) {
            return None;
        }
        confirm_put_back(self.page()?.view.droplet(), &self.page_context())
    }

    pub(super) fn unpause(&mut self) {
        if self.shared.is_paused {
            self.set_paused(false);
            self.toast(Level::Info, UNFROZEN);
        }
    }

    /// Handles a click on something that the view in front has drawn.
    pub(in crate::tui) fn click(&mut self, target: Target) {
        self.last_action = None;
        let (view, context) = self.front();
        let effects = view.click(target, &context);
        self.apply(effects);
    }

    /// Returns what can be clicked at this place.
    pub(in crate::tui) fn target_at(&self, column: u16, row: u16) -> Option<Target> {
        self.shared.targets.borrow().at(column, row)
    }
}

/// Returns true for a key with alt that terminals send just like Escape and then this key.
fn is_after_escape(key: &KeyEvent) -> bool {
    key.modifiers.contains(KeyModifiers::ALT)
        && matches!(key.code, KeyCode::Char(_) | KeyCode::Enter | KeyCode::Tab)
}
