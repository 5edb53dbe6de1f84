//! Changes that wait for a moment, because their keys may be the start of a word: `d` and `y` also
//! begin "dynamic", and the `a` in "cat" would stop autoscaling. A deliberate confirmation only
//! waits to see whether it begins a word itself.

use std::time::{Duration, Instant};

use crossterm::event::KeyCode;

use super::burst::MAX_PAUSE;
use super::press::Press;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::Change;
use crate::control::worker::{Command, DemoCommand};
use crate::tui::task::Task;

/// How long a change waits for a further letter: twice the gap at 40 words a minute.
pub const WAIT_FOR_NEXT_KEY: Duration = Duration::from_millis(600);

/// The longest that a change is delayed. A script may keep pressing keys until it sees the change.
const LONGEST_WAIT: Duration = Duration::from_secs(2);

/// What has led up to the key that makes a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lead {
    Nothing,
    /// Other keys came just before it.
    Keys,
    /// The key confirms a dialog after a pause, or a dialog that the palette opened.
    Question,
}

#[derive(Debug)]
pub struct Held {
    tasks: Vec<Task>,
    /// The key that has made the last change.
    cause: Press,
    lead: Lead,
    /// Whether Enter has followed that key at once, so that it begins no word.
    has_ended_line: bool,
    /// The last key since then.
    last: Option<Press>,
}

impl Held {
    pub fn new(tasks: Vec<Task>, cause: Press, lead: Lead) -> Self {
        Self { tasks, cause, lead, has_ended_line: false, last: None }
    }

    pub fn add_key(&mut self, press: Press) {
        self.last = Some(press);
    }

    pub fn add_echo(&mut self, press: Press) {
        self.has_ended_line |= press.is_enter();
    }

    /// Returns true if the key has answered a question, and is not the start of a word.
    pub fn is_deliberate(&self) -> bool {
        self.lead == Lead::Question && self.last.is_none()
    }

    /// Returns true if this key shows that a deliberate confirmation begins no word.
    pub fn is_upheld_by(&self, press: Press) -> bool {
        let is_complete = self.has_ended_line || self.cause.is_enter();
        self.is_deliberate() && (is_complete || !press.edits_word())
    }

    pub fn into_tasks(self) -> Vec<Task> {
        self.tasks
    }

    pub fn release_at(&self) -> Instant {
        let last_at = self.last.unwrap_or(self.cause).at;
        // What is typed after quitting is meant for the shell.
        let wait = if self.tasks.contains(&Task::Quit) { MAX_PAUSE } else { WAIT_FOR_NEXT_KEY };
        (last_at + wait).min(self.cause.at + LONGEST_WAIT)
    }

    pub fn only_adds(&self) -> bool {
        self.tasks.iter().all(is_addition)
    }

    /// Returns true for a key that belongs to the confirmation: the same key again, or Enter.
    pub fn is_echoed_by(&self, press: Press) -> bool {
        self.cause.is_in_dialog()
            && self.last.is_none()
            && (press.key == self.cause.key || press.is_enter())
    }

    /// Returns true if this key shows that the change was made by a letter of a word.
    pub fn is_refuted_by(&self, press: Press) -> bool {
        if press.is_enter() {
            return press.context != KeyContext::Text && self.is_inside_word();
        }
        // After opening an SSH session, a user has no further keys for the page.
        self.tasks.iter().any(|task| matches!(task, Task::Ssh(_)))
    }

    /// Returns true for a key that needs no confirmation and stands between letters, as in "clear".
    fn is_inside_word(&self) -> bool {
        let Some(last) = self.last else { return false };
        let is_letter = matches!(last.key.code, KeyCode::Char(_));
        let selects_row = matches!(last.action, Some(KeyAction::Up | KeyAction::Down));
        self.cause.context == KeyContext::Page
            && self.lead == Lead::Keys
            && is_letter
            && !selects_row
    }

    /// Returns true if a key does something else once these changes have been made.
    pub fn is_needed_by(&self, press: Press) -> bool {
        use KeyOperation::{Attach, Down, Up};

        match press.action {
            Some(KeyAction::Quit | KeyAction::Palette) => true,
            Some(KeyAction::ToggleAuto) => self.tasks.iter().any(is_about_autoscaling),
            Some(KeyAction::Operate(Up | Down | Attach)) => self.tasks.iter().any(is_resize),
            _ => false,
        }
    }
}

/// Returns true for a task that text must not trigger. SSH would run the rest on the droplet.
pub fn changes_cluster(task: &Task) -> bool {
    matches!(
        task,
        Task::Ssh(_)
            | Task::Send(
                Command::Auto { .. }
                    | Command::Run { .. }
                    | Command::Resize { .. }
                    | Command::Withdraw { .. }
                    | Command::Replace { .. }
                    | Command::PutBack { .. }
                    | Command::Demo(DemoCommand::KillDroplet(_) | DemoCommand::BreakDroplet(_))
            )
    )
}

pub fn is_put_back(task: &Task) -> bool {
    matches!(task, Task::Send(Command::PutBack { .. }))
}

fn is_about_autoscaling(task: &Task) -> bool {
    match task {
        Task::Send(Command::Auto { .. }) => true,
        Task::Send(Command::Run { operation, .. }) => operation.kind().id().is_of_pause(),
        _ => false,
    }
}

fn is_resize(task: &Task) -> bool {
    matches!(task, Task::Send(Command::Resize { .. }))
}

fn is_addition(task: &Task) -> bool {
    let Task::Send(Command::Resize { resize: Some(resize), .. }) = task else { return false };
    matches!(resize.change, Change::Up(_))
}
