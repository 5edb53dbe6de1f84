//! Passes input to the app, keeps accidentally typed or pasted text from triggering changes, and
//! says when the next frame may be drawn.
//!
//! Keys act at once, but they only change a cluster if they are not part of a longer `word`. A
//! change is therefore `held` for a moment, and dropped if its keys turn out to be text. `typing`
//! recognises typed lines at any speed, and `burst` recognises pasted ones. `pace` limits the frame
//! rate while a key repeats, and `flood` drops the rest of a long paste.

mod burst;
mod flood;
mod held;
mod pace;
mod press;
mod typing;
mod word;

use std::collections::VecDeque;
use std::mem;
use std::time::{Duration, Instant};

use burst::Burst;
use crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};
use flood::Flood;
use held::{Held, Lead, changes_cluster, is_put_back};
use pace::Pace;
use press::Press;
use typing::Typing;
use word::{WORD_PAUSE, Word};

use super::App;
use super::task::Task;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::model::findings::Level;

/// Some terminals send this for Enter on the keypad.
const LINE_FEED: KeyEvent = KeyEvent::new(KeyCode::Char('j'), KeyModifiers::CONTROL);

/// How long the control loop gets to publish a change before a key builds on it.
const TIME_TO_PUBLISH: Duration = Duration::from_millis(50);

const TEXT_WARNING: &str = "That looked like text and changed nothing. Wait a second or press esc";
const CHANGE_DROPPED: &str = "Your last change was not started";
const TEXT_AFTER_CHANGE: &str = "Your change stands, but the rest looked like text. Press esc";

/// The events of one read from the terminal. No frame is drawn between them, unless a dialog asks.
#[derive(Debug)]
pub struct Input {
    pub events: Vec<Event>,
    pub at: Instant,
}

/// The changes that were still held when the interface closed.
#[derive(Debug, Default)]
pub struct LastChanges {
    pub deliberate: Vec<Task>,
    /// The changes whose keys may have been text. They are not sent.
    pub doubtful: Vec<Task>,
}

#[derive(Debug, Default)]
pub struct Keyboard {
    queue: VecDeque<(Event, Instant)>,
    /// The queue is not handled before this time.
    resumes_at: Option<Instant>,
    flood: Flood,
    typing: Typing,
    word: Word,
    burst: Option<Burst>,
    held: Option<Held>,
    pace: Pace,
    /// Whether a dialog has to be drawn before the next key.
    is_frame_requested: bool,
    is_after_carriage_return: bool,
    /// Whether the open dialog has ignored an answer, so that a word may have opened it.
    has_ignored_answer: bool,
}

impl Keyboard {
    pub fn receive(&mut self, mut input: Input) {
        self.flood.limit(&mut input);
        let Input { events, at } = input;
        self.queue.extend(events.into_iter().map(|event| (event, at)));
    }

    /// Handles what was received, until a frame is needed. Returns what the event loop has to do.
    pub fn handle(&mut self, app: &mut App, now: Instant) -> Vec<Task> {
        let mut tasks = Vec::new();
        if self.resumes_at.is_some_and(|at| at > now) {
            return tasks;
        }

        while let Some((event, at)) = self.queue.pop_front() {
            tasks.extend(self.advance_to(at, app));
            let mut builds_on_held = self.builds_on_held(app, &event, at);
            if builds_on_held && self.may_continue_word(app, &event, at) {
                let next_key_by = at + WORD_PAUSE;
                if now < next_key_by {
                    self.queue.push_front((event, at));
                    self.resumes_at = Some(next_key_by);
                    return tasks;
                }
                builds_on_held = !self.is_letter_next(app, next_key_by);
            }
            if builds_on_held {
                tasks.extend(self.release(app));
                self.word = Word::default();
                self.queue.push_front((event, at));
                self.resumes_at = Some(now + TIME_TO_PUBLISH);
                return tasks;
            }

            let event_tasks = self.handle_event(app, &event, at);
            self.has_ignored_answer &= app.is_asking();
            self.dismiss_outdated_warning(&event_tasks, app);
            tasks.extend(event_tasks);
            if tasks.contains(&Task::Quit) {
                return tasks;
            }
            if app.take_frame_request() {
                self.is_frame_requested = true;
                return tasks;
            }
        }
        tasks.extend(self.advance_to(now, app));
        tasks
    }

    /// Takes the held changes, because no further key will show what they were.
    pub fn close(&mut self) -> LastChanges {
        let is_text = self.is_burst_text();
        let mut changes = LastChanges::default();
        match self.held.take() {
            Some(held) if held.is_deliberate() && !is_text => {
                changes.deliberate = held.into_tasks();
            }
            Some(held) => changes.doubtful = held.into_tasks(),
            None => {}
        }
        changes
    }

    /// Returns when [`Self::handle`] has something to do without further input.
    pub fn due_at(&self) -> Option<Instant> {
        if let Some((_, at)) = self.queue.front() {
            return self.resumes_at.max(Some(*at));
        }
        let release_at = self.held.as_ref().map(Held::release_at);
        self.undecided_until().into_iter().chain(release_at).min()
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
        burst.has_change.then_some(burst.ends_at)
    }

    /// Ends what has timed out, and returns the changes that have waited long enough.
    fn advance_to(&mut self, time: Instant, app: &mut App) -> Vec<Task> {
        if self.burst.as_ref().is_some_and(|burst| burst.ends_at <= time) {
            self.end_burst(app);
        }
        self.typing.advance_to(time);
        if self.held.as_ref().is_some_and(|held| held.release_at() <= time) {
            return self.release(app);
        }
        Vec::new()
    }

    /// Returns true for the first key of a further command, if that has to see the held changes.
    fn builds_on_held(&self, app: &mut App, event: &Event, at: Instant) -> bool {
        let (Some(held), Event::Key(key)) = (&self.held, event) else { return false };
        let may_be_text =
            self.typing.has_ended_word || self.burst.as_ref().is_some_and(|burst| burst.has_change);
        let press = Press::new(*key, at, app);
        !may_be_text && held.is_needed_by(press) && !held.is_continued_by(press)
    }

    /// Returns true for the `a` of "yarn". Only the next key tells it from a further command.
    fn may_continue_word(&self, app: &mut App, event: &Event, at: Instant) -> bool {
        let (Some(held), Event::Key(key)) = (&self.held, event) else { return false };
        let press = Press::new(*key, at, app);
        press.action == Some(KeyAction::ToggleAuto)
            && held.is_deliberate()
            && !held.is_upheld_by(press)
    }

    fn is_letter_next(&self, app: &mut App, before: Instant) -> bool {
        let Some((Event::Key(key), at)) = self.queue.front() else { return false };
        *at < before && Press::new(*key, *at, app).edits_word()
    }

    /// Removes the warning that text changed nothing, once a later key starts a change.
    fn dismiss_outdated_warning(&self, tasks: &[Task], app: &mut App) {
        if self.held.is_some() || app.is_asking() || tasks.iter().any(changes_cluster) {
            app.dismiss_toast(TEXT_WARNING);
        }
    }

    fn handle_event(&mut self, app: &mut App, event: &Event, at: Instant) -> Vec<Task> {
        let Event::Key(key) = *event else {
            let released = self.release(app);
            if event.is_mouse() {
                self.typing = Typing::default();
                self.word = Word::default();
            }
            return [released, app.handle_input(event)].concat();
        };

        let mut press = Press::new(key, at, app);
        let is_enter = key.code == KeyCode::Enter;
        let is_after_carriage_return = mem::replace(&mut self.is_after_carriage_return, is_enter);
        if key == LINE_FEED && press.action.is_none() {
            // Together, the two are one line break.
            if is_after_carriage_return && self.burst.is_some() {
                return Vec::new();
            }
            press = Press::new(KeyCode::Enter.into(), at, app);
        }

        self.pace.record_key(press.key, at);
        if press.occurs_in_text() {
            return self.handle_text_key(app, press);
        }
        if press.action == Some(KeyAction::QuitNow) {
            return self.interrupt(app, event);
        }

        let released = self.release(app);
        if press.is_escape() {
            self.typing = Typing::default();
            app.dismiss_toast(TEXT_WARNING);
            app.dismiss_toast(TEXT_AFTER_CHANGE);
        }
        let tasks = app.handle_input(&Event::Key(press.key));
        // A command from the palette stays deliberate for as long as its dialog is open.
        if !self.word.is_entered_command() || !app.is_asking() {
            self.word = Word::default();
        }
        [released, tasks].concat()
    }

    /// Handles Ctrl-C. It also cancels a line in a shell, so it must not start a change that is
    /// being held back, whether or not it quits.
    fn interrupt(&mut self, app: &mut App, event: &Event) -> Vec<Task> {
        if self.held.as_ref().is_some_and(Held::quits) {
            return vec![Task::Quit];
        }
        let mut tasks = app.handle_input(event);
        if tasks.contains(&Task::Quit) {
            return tasks;
        }

        let LastChanges { deliberate, doubtful } = self.close();
        let outlasts_quit =
            |task: &Task| matches!(task, Task::Send(command) if command.outlasts_stop());
        let (kept, dropped): (Vec<Task>, Vec<Task>) =
            deliberate.into_iter().partition(outlasts_quit);
        if !dropped.is_empty() || !doubtful.is_empty() {
            app.toast(Level::Warning, CHANGE_DROPPED);
        }
        self.typing = Typing::default();
        self.word = Word::default();
        tasks.extend(kept);
        tasks
    }

    /// Handles a key that could be part of typed text. Returns the tasks that can run now,
    /// including a held change that this key shows to be deliberate.
    fn handle_text_key(&mut self, app: &mut App, press: Press) -> Vec<Task> {
        let Some(held) = &mut self.held else { return self.handle_character(app, press) };
        if held.is_echoed_by(press) {
            held.add_echo(press);
            if let Some(burst) = &mut self.burst {
                burst.prolong(press.at);
            }
            return Vec::new();
        }

        let is_pasted = self.burst.is_some() && press.character().is_some();
        let mut tasks = Vec::new();
        if held.is_upheld_by(press) && !is_pasted {
            tasks = self.release(app);
        }
        tasks.extend(self.handle_character(app, press));
        tasks
    }

    fn handle_character(&mut self, app: &mut App, press: Press) -> Vec<Task> {
        let follows_pause = self.typing.last_key_at().is_none_or(|at| at + WORD_PAUSE <= press.at);
        let may_change = self.word.add(press);
        let is_space_in_text = self.typing.is_space_in_text(press);
        self.typing.add(press);
        self.burst.get_or_insert_with(|| Burst::new(press.at)).add_key(press.at);
        // The space after a word ticks no box of the dialog that the word has opened.
        let is_stray_tick = press.is_tick() && !may_change;
        if press.means_nothing() || is_stray_tick {
            app.close_overlay();
            self.refuse_text(app);
            return Vec::new();
        }
        if let Some(held) = &mut self.held {
            if held.is_refuted_by(press) {
                self.refuse_text(app);
            } else {
                held.add_key(press);
            }
        }
        if press.is_answer() && !may_change && !self.typing.is_text {
            self.ignore_answer(app, press);
            return Vec::new();
        }

        let tasks =
            if is_space_in_text { Vec::new() } else { app.handle_input(&Event::Key(press.key)) };
        if self.typing.is_text || (!may_change && tasks.iter().any(changes_cluster)) {
            return self.keep_harmless(tasks, app);
        }
        if press.context == KeyContext::Text && app.is_asking() {
            self.word.enter_command();
        }
        let lead = self.lead_of(press, follows_pause);
        self.hold_changes(tasks, press, lead)
    }

    /// Leaves the dialog open, because its keys may also be those of somebody in a hurry.
    fn ignore_answer(&mut self, app: &mut App, press: Press) {
        self.has_ignored_answer = true;
        let key = press.key.code;
        app.warn_in_dialog(format!(
            "Not confirmed: that looked like a word. Wait a second and press {key}"
        ));
    }

    fn lead_of(&self, press: Press, follows_pause: bool) -> Lead {
        if self.has_ignored_answer {
            return Lead::IgnoredAnswer;
        }
        let is_answer = press.is_in_dialog() && (follows_pause || self.word.is_entered_command());
        // An answer does not vouch for an earlier change that is still held.
        if is_answer && self.held.is_none() { Lead::Question } else { Lead::Command }
    }

    /// Delays the tasks that change something, and returns those that can run at once.
    fn hold_changes(&mut self, tasks: Vec<Task>, press: Press, lead: Lead) -> Vec<Task> {
        // A quit that needs a confirmation stops autoscaling or an operation.
        let quit_waits = press.context == KeyContext::Dialog || self.held.is_some();
        let waits = |task: &Task| changes_cluster(task) || (quit_waits && *task == Task::Quit);
        let (changes, harmless): (Vec<Task>, Vec<Task>) = tasks.into_iter().partition(waits);
        if changes.is_empty() {
            return harmless;
        }

        let earlier = self.held.take().map_or_default(Held::into_tasks);
        let changes = [earlier, changes].concat();
        // Dropping this change would delete a clone, so it gets the benefit of the doubt.
        let lead = if changes.iter().all(is_put_back) { Lead::Question } else { lead };
        self.held = Some(Held::new(changes, press, lead));
        if let Some(burst) = &mut self.burst {
            burst.has_change = true;
        }
        harmless
    }

    /// Lets a key of a text move around, but neither ask nor change anything.
    fn keep_harmless(&mut self, tasks: Vec<Task>, app: &mut App) -> Vec<Task> {
        let is_harmful = |task: &Task| changes_cluster(task) || matches!(task, Task::Save { .. });
        let (harmful, harmless): (Vec<Task>, Vec<Task>) = tasks.into_iter().partition(is_harmful);

        let is_refused = app.is_asking() || self.held.is_some() || !harmful.is_empty();
        // The warning is repeated, because the message of a harmless key would replace it.
        if is_refused || self.typing.was_refused {
            self.refuse_text(app);
        }
        harmless
    }

    fn refuse_text(&mut self, app: &mut App) {
        if self.held.take().is_some() {
            self.typing.has_sent_change = false;
        }
        self.typing.is_text = true;
        self.typing.was_refused = true;
        if app.is_asking() {
            app.close_overlay();
        }
        let warning = if self.typing.has_sent_change { TEXT_AFTER_CHANGE } else { TEXT_WARNING };
        app.toast(Level::Warning, warning);
    }

    fn is_burst_text(&self) -> bool {
        let (Some(burst), Some(held)) = (&self.burst, &self.held) else { return false };
        burst.has_changed_as_text(held.only_adds())
    }

    fn end_burst(&mut self, app: &mut App) {
        if self.is_burst_text() {
            self.refuse_text(app);
        }
        self.burst = None;
    }

    /// Returns the held changes, unless their burst was text.
    fn release(&mut self, app: &mut App) -> Vec<Task> {
        self.end_burst(app);
        let Some(held) = self.held.take() else { return Vec::new() };
        self.typing.has_sent_change = self.typing.last_key_at().is_some();
        held.into_tasks()
    }
}
