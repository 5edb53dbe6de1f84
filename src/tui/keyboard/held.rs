//! Changes that wait for a moment, because their keys may be the start of a word: `d` and `y` also
//! begin "dynamic", and the `a` of "all" would stop autoscaling. A deliberate confirmation only
//! waits to see whether it begins a word itself.

use std::time::{Duration, Instant};

use super::burst::MAX_PAUSE;
use super::press::Press;
use super::word::WORD_PAUSE;
use crate::config::keymap::{KeyAction, KeyOperation};
use crate::control::scaling::Change;
use crate::control::worker::{Command, DemoCommand};
use crate::tui::job::{Job, JobKind};
use crate::tui::task::Task;

/// The longest that a change is delayed. A script may keep pressing keys until it sees the change.
const LONGEST_WAIT: Duration = Duration::from_secs(2);

/// What has led up to the key that makes a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lead {
    /// The key completes a command, which may also be the start of a word.
    Command,
    /// The key confirms a dialog after a pause, or a dialog that the palette opened.
    Question,
    /// The key confirms a dialog that has ignored an earlier answer, so a word may have opened it.
    IgnoredAnswer,
}

#[derive(Debug)]
pub struct Held {
    tasks: Vec<Task>,
    /// The key that has made the last change.
    cause: Press,
    lead: Lead,
    /// Whether a key such as Enter has ended the word with the change.
    has_ended_word: bool,
    /// The last key since the change.
    last: Option<Press>,
}

impl Held {
    pub fn new(tasks: Vec<Task>, cause: Press, lead: Lead) -> Self {
        Self { tasks, cause, lead, has_ended_word: !cause.edits_word(), last: None }
    }

    pub fn add_key(&mut self, press: Press) {
        self.has_ended_word |= !press.edits_word();
        self.last = Some(press);
    }

    pub fn add_echo(&mut self, press: Press) {
        self.has_ended_word |= !press.edits_word();
    }

    /// Returns true if the key has answered a question, and is not the start of a word.
    pub fn is_deliberate(&self) -> bool {
        self.lead == Lead::Question && self.last.is_none()
    }

    /// Returns true if this key shows that a deliberate confirmation begins no word.
    pub fn is_upheld_by(&self, press: Press) -> bool {
        self.is_deliberate() && (self.has_ended_word || !press.edits_word())
    }

    pub fn into_tasks(self) -> Vec<Task> {
        self.tasks
    }

    pub fn release_at(&self) -> Instant {
        let last_at = self.last.unwrap_or(self.cause).at;
        // What is typed after quitting is meant for the shell.
        let wait = if self.tasks.contains(&Task::Quit) { MAX_PAUSE } else { WORD_PAUSE };
        (last_at + wait).min(self.cause.at + LONGEST_WAIT)
    }

    pub fn quits(&self) -> bool {
        self.tasks.iter().any(|task| matches!(task, Task::Quit | Task::QuitAfterSeries))
    }

    pub fn only_adds(&self) -> bool {
        self.tasks.iter().all(is_addition)
    }

    /// Returns true for a key that belongs to the confirmation: the same key again, or Enter.
    pub fn is_echoed_by(&self, press: Press) -> bool {
        // A repeated `y` spells no word, but the `p` that pauses autoscaling spells "app".
        let may_repeat =
            self.lead == Lead::Question || self.cause.action == Some(KeyAction::Accept);
        let is_repeated = may_repeat && press.key == self.cause.key;
        self.cause.is_in_dialog() && self.last.is_none() && (is_repeated || press.is_enter())
    }

    /// Returns true if this key shows that the change was made by a letter of a word.
    pub fn is_refuted_by(&self, press: Press) -> bool {
        // After opening an SSH session or an editor, a user has no further keys for the page.
        if self.tasks.iter().any(|task| matches!(task, Task::Ssh(_) | Task::EditConfig { .. })) {
            return !press.is_enter();
        }
        self.is_continued_by(press)
    }

    /// Returns true if this key makes a longer word of the keys of the change.
    pub fn is_continued_by(&self, press: Press) -> bool {
        if self.lead == Lead::Question || self.has_ended_word || !press.edits_word() {
            return false;
        }
        // No word starts with `dyj`, `uyu` or `dyq`, so their last key is a new command. But `aya`
        // can start a word, such as "ayatollah".
        let is_next_command = self.lead == Lead::Command
            && self.cause.is_in_dialog()
            && self.is_needed_by(press)
            && press.action != Some(KeyAction::ToggleAuto);
        // Only a `y` or a key of the page may be followed by a move, because "apk" is a command.
        let may_move = !self.cause.is_in_dialog() || self.cause.action == Some(KeyAction::Accept);
        let is_move = may_move && press.is_step();
        !is_move && !is_next_command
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
            | Task::EditConfig { .. }
            | Task::QuitAfterSeries
            | Task::StartJob(Job { kind: JobKind::Run { .. }, .. })
            | Task::Send(
                Command::Auto { .. }
                    | Command::Run { .. }
                    | Command::Resize { .. }
                    | Command::Withdraw { .. }
                    | Command::WithdrawDetach { .. }
                    | Command::Replace { .. }
                    | Command::Series { .. }
                    | Command::StopSeries { .. }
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
        Task::Send(Command::Run { operation, .. }) => operation.kind().is_of_pause(),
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
