//! Passes input to the app, and says when the next frame may be drawn.
//!
//! Keys act at once, but what they would change waits until their `burst` is over, and is dropped if
//! that was pasted text. Frames wait, too. A script that watches the screen therefore pauses between
//! its commands, which a paste never does. `pace` limits the frames while a key repeats.

mod burst;
mod pace;

use std::collections::VecDeque;
use std::mem;
use std::time::Instant;

use burst::Burst;
use crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};
use pace::Pace;

use super::App;
use super::task::Task;
use crate::config::keymap::KeyContext;
use crate::control::scaling::Change;
use crate::control::worker::{Command, DemoCommand};
use crate::model::findings::Level;

/// Some terminals send this for Enter on the keypad.
const LINE_FEED: KeyEvent = KeyEvent::new(KeyCode::Char('j'), KeyModifiers::CONTROL);

/// The events of one read from the terminal. No frame is drawn between them, unless a dialog asks.
#[derive(Debug)]
pub struct Input {
    pub events: Vec<Event>,
    pub at: Instant,
}

#[derive(Debug, Default)]
pub struct Keyboard {
    queue: VecDeque<(Event, Instant)>,
    burst: Option<Burst>,
    /// The changes that wait for the end of the burst.
    held: Vec<Task>,
    pace: Pace,
    /// Whether a dialog has to be drawn before the next key.
    is_frame_requested: bool,
    is_after_carriage_return: bool,
}

impl Keyboard {
    pub fn receive(&mut self, input: Input) {
        let Input { events, at } = input;
        self.queue.extend(events.into_iter().map(|event| (event, at)));
    }

    /// Handles what was received, until a frame is needed. Returns what the event loop has to do.
    pub fn handle(&mut self, app: &mut App, now: Instant) -> Vec<Task> {
        let mut tasks = Vec::new();
        while let Some((event, at)) = self.queue.pop_front() {
            tasks.extend(self.handle_event(app, &event, at));
            if app.take_frame_request() && !self.burst.as_ref().is_some_and(Burst::may_be_text) {
                self.is_frame_requested = true;
                return tasks;
            }
        }
        if self.burst.as_ref().is_some_and(|burst| burst.ends_at <= now) {
            tasks.extend(self.end_burst(app));
        }
        tasks
    }

    /// Returns when [`Self::handle`] has something to do without further input.
    pub fn due_at(&self) -> Option<Instant> {
        match self.queue.front() {
            Some((_, at)) => Some(*at),
            None => self.undecided_until(),
        }
    }

    /// Returns the time for which the next frame has to wait, if it has to.
    pub fn frame_waits_until(&self, now: Instant) -> Option<Instant> {
        if self.is_frame_requested {
            return None;
        }
        self.undecided_until().max(self.pace.next_frame_at()).filter(|at| *at > now)
    }

    pub fn record_frame(&mut self, bytes: usize, at: Instant) {
        self.is_frame_requested = false;
        self.pace.record_frame(bytes, at);
    }

    fn undecided_until(&self) -> Option<Instant> {
        let burst = self.burst.as_ref()?;
        (burst.may_be_text() || !self.held.is_empty()).then_some(burst.ends_at)
    }

    fn handle_event(&mut self, app: &mut App, event: &Event, at: Instant) -> Vec<Task> {
        let Event::Key(mut key) = *event else {
            return [self.end_burst(app), app.handle_input(event)].concat();
        };

        let mut tasks = Vec::new();
        if self.burst.as_ref().is_some_and(|burst| burst.ends_at < at) {
            tasks = self.end_burst(app);
        }

        let is_enter = key.code == KeyCode::Enter;
        let is_after_carriage_return = mem::replace(&mut self.is_after_carriage_return, is_enter);
        if key == LINE_FEED && app.meaning_of(&key).1.is_none() {
            // Together, the two are one line break.
            if is_after_carriage_return && self.burst.is_some() {
                return tasks;
            }
            key = KeyCode::Enter.into();
        }

        self.pace.record_key(key, at);
        if occurs_in_text(key) {
            tasks.extend(self.handle_character(app, key, at));
        } else {
            tasks.extend(self.end_burst(app));
            tasks.extend(app.handle_input(&Event::Key(key)));
        }
        tasks
    }

    /// Returns the tasks that need not wait.
    fn handle_character(&mut self, app: &mut App, key: KeyEvent, at: Instant) -> Vec<Task> {
        let meaning = app.meaning_of(&key);
        let burst = self.burst.get_or_insert_with(|| Burst::new(key.code, at));
        if self.held.is_empty() {
            burst.add(key.code, at, meaning);
        } else {
            burst.add_after_change(key.code, at);
        }

        let mut harmless = Vec::new();
        for task in app.handle_input(&Event::Key(key)) {
            // A quit that needs a confirmation stops autoscaling or an operation.
            let is_confirmed = meaning.0 == KeyContext::Dialog;
            let quit_waits = task == Task::Quit && (is_confirmed || !self.held.is_empty());
            if quit_waits || changes_cluster(&task) {
                self.held.push(task);
            } else {
                harmless.push(task);
            }
        }
        harmless
    }

    /// Returns the changes of the burst, unless it was text.
    fn end_burst(&mut self, app: &mut App) -> Vec<Task> {
        let held = mem::take(&mut self.held);
        let Some(burst) = self.burst.take() else { return held };
        if !held.is_empty() && burst.is_text(held.iter().all(is_addition)) {
            app.toast(Level::Warning, "Ignored what looked like pasted text. Nothing was changed");
            return Vec::new();
        }
        held
    }
}

fn occurs_in_text(key: KeyEvent) -> bool {
    let is_plain = (key.modifiers - KeyModifiers::SHIFT).is_empty();
    let is_character = matches!(key.code, KeyCode::Char(_) | KeyCode::Enter | KeyCode::Tab);
    (is_plain && is_character) || key == LINE_FEED
}

/// An SSH session counts, because the rest of a paste would run on the droplet.
fn changes_cluster(task: &Task) -> bool {
    matches!(
        task,
        Task::Ssh(_)
            | Task::Send(
                Command::Auto { .. }
                    | Command::Run { .. }
                    | Command::Resize { .. }
                    | Command::Replace { .. }
                    | Command::Demo(DemoCommand::KillDroplet(_) | DemoCommand::BreakDroplet(_))
            )
    )
}

fn is_addition(task: &Task) -> bool {
    let Task::Send(Command::Resize { resize: Some(resize), .. }) = task else { return false };
    matches!(resize.change, Change::Up(_))
}
