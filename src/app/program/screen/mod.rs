//! Shows the progress of long-running work below a command's output, and updates it in place.
//! `board` has the steps, `layout` turns them into lines, `terminal` draws those, and `suspension`
//! handles Ctrl-Z.
//!
//! A separate thread does the drawing. Once a command has started to change something, that thread
//! also writes the command's output, so that a frozen terminal never blocks an operation.

mod board;
mod layout;
mod suspension;
mod terminal;

use std::collections::BTreeMap;
use std::io;
use std::mem;
use std::sync::{Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

pub use board::{Board, Gauge, Row, StepEnd};
use tokio::sync::oneshot;

use super::capture::Capture;

use self::layout::Layout;
use self::terminal::Terminal;
use super::console::Style;
use super::printer::Stream;

const FRAME_TIME: Duration = Duration::from_millis(250);

/// How long a wait for the API must last before the screen shows it.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(2);

/// How long a request must take before a log mentions it. A few retries are not worth a line.
const WAIT_WORTH_A_LINE: Duration = Duration::from_secs(10);

/// The longest gap between two requests that still counts as one wait.
const SAME_WAIT: Duration = Duration::from_millis(300);

const WAITING_FOR_API: &str = "Waiting for DigitalOcean to answer";

#[derive(Debug)]
pub struct Screen {
    style: Style,
    /// Whether lines can be changed in place.
    pub is_live: bool,
    /// The output and the progress to show. This is never locked during a write, which may block.
    state: Mutex<State>,
    terminal: Mutex<Terminal>,
    has_output: Condvar,
    thread: Once,
}

#[derive(Debug, Default)]
struct State {
    /// Output that has yet to be written.
    queue: Vec<(Stream, String)>,
    /// Whether output is left to the thread.
    is_detached: bool,
    /// Senders that are dropped once the queue has been written, which wakes their receivers.
    waiters: Vec<oneshot::Sender<()>>,
    board: Option<Board>,
    /// What is going on, by the number of its [`Activity`]. The last one is shown.
    activities: BTreeMap<u64, Wait>,
    next_number: u64,
    requests: Requests,
}

/// A line on the screen that shows ongoing work, and how long that work has taken.
#[derive(Debug, Clone)]
struct Wait {
    text: String,
    since: Instant,
    expected: Option<Duration>,
}

/// The API requests that have no answer yet.
#[derive(Debug, Default)]
struct Requests {
    started_at: BTreeMap<u64, Instant>,
    /// Since when one request has followed another, without any output.
    busy_since: Option<Instant>,
    last_answer_at: Option<Instant>,
    /// Whether the slow API has been mentioned. Without live progress, that happens only once.
    was_mentioned: bool,
}

/// A guard for a line about ongoing work. The line is shown until the guard is dropped.
#[must_use]
pub struct Activity(Option<ActivityPlace>);

#[derive(Clone, Copy)]
enum ActivityPlace {
    Screen(&'static Screen, u64),
    Pane(&'static Capture),
}

/// A guard for an API request, which counts as unanswered until the guard is dropped.
pub struct PendingRequest(&'static Screen, u64);

impl Screen {
    /// Returns a screen that lasts until the process ends.
    pub fn new(style: Style, is_live: bool) -> &'static Self {
        Box::leak(Box::new(Self {
            style,
            is_live,
            state: Mutex::default(),
            terminal: Mutex::default(),
            has_output: Condvar::new(),
            thread: Once::new(),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn terminal(&self) -> MutexGuard<'_, Terminal> {
        self.terminal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes text above what changes in place.
    pub fn print(&self, stream: Stream, text: String) -> io::Result<()> {
        let mut state = self.state();
        state.queue.push((stream, text));
        state.requests.busy_since = None;
        if state.is_detached {
            self.has_output.notify_one();
            return Ok(());
        }
        drop(state);
        self.draw()
    }

    /// From now on, printing never waits for the terminal.
    pub fn detach(&'static self) {
        self.start_thread();
        self.state().is_detached = true;
    }

    /// Records what is still shown. Returns a receiver that resolves when all is written, unless
    /// that is the case already.
    pub fn finish(&self) -> Option<oneshot::Receiver<()>> {
        self.close_board(StepEnd::Failed);
        let mut state = self.state();
        state.requests = Requests::default();
        if !state.is_detached {
            drop(state);
            let _ = self.draw();
            return None;
        }

        let (written, is_written) = oneshot::channel();
        state.waiters.push(written);
        self.has_output.notify_one();
        Some(is_written)
    }

    /// Changes the board, which is opened for that if necessary.
    pub fn update_board(&'static self, change: impl FnOnce(&mut Board)) {
        self.detach();
        let now = Instant::now();
        let mut state = self.state();
        let board = state.board.get_or_insert_with(|| Board::new(now));
        board.now = now;
        change(board);
    }

    pub fn has_board(&self) -> bool {
        self.state().board.is_some()
    }

    /// Replaces the live board by its final lines. A step that is still running gets `end`.
    pub fn close_board(&self, end: StepEnd) {
        let mut state = self.state();
        let Some(mut board) = state.board.take() else { return };
        board.now = Instant::now();
        board.end_step(end);

        let lines = Layout::of_terminal(self.style).record(&board);
        if !lines.is_empty() {
            state.queue.push((Stream::Err, format!("\n{}\n\n", lines.join("\n"))));
        }
        self.has_output.notify_one();
    }

    pub fn start_activity(&'static self, text: &str, expected: Option<Duration>) -> Activity {
        self.start_thread();
        let mut state = self.state();
        let number = state.take_number();
        let wait = Wait { text: text.to_owned(), since: Instant::now(), expected };
        state.activities.insert(number, wait);
        Activity(Some(ActivityPlace::Screen(self, number)))
    }

    pub fn start_request(&'static self) -> PendingRequest {
        self.start_thread();
        let mut state = self.state();
        let number = state.take_number();
        state.requests.start(number, Instant::now());
        PendingRequest(self, number)
    }

    fn start_thread(&'static self) {
        self.thread.call_once(|| {
            if self.is_live {
                // A lack of threads or files must not end the command.
                let _ = suspension::watch(self);
            }
            // Without the thread, progress is not animated.
            let _ = thread::Builder::new().name("screen".to_owned()).spawn(|| self.keep_drawing());
        });
    }

    fn keep_drawing(&self) {
        loop {
            let is_idle = |state: &mut State| state.queue.is_empty() && state.waiters.is_empty();
            drop(self.has_output.wait_timeout_while(self.state(), FRAME_TIME, is_idle));
            // A closed terminal must not end the command.
            let _ = self.draw();
        }
    }

    /// Writes the queue and the current frame.
    fn draw(&self) -> io::Result<()> {
        let mut terminal = self.terminal();
        let mut state = self.state();
        let now = Instant::now();

        let mut frame = Vec::new();
        if self.is_live {
            frame = state.frame(&Layout::of_terminal(self.style), now);
        } else if state.requests.needs_mention(now) {
            state.queue.push((Stream::Err, format!("{WAITING_FOR_API}\n")));
        }
        let queue = mem::take(&mut state.queue);
        let _waiters = mem::take(&mut state.waiters);
        drop(state);

        terminal.show(&queue, frame)
    }
}

impl State {
    fn take_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    fn frame(&mut self, layout: &Layout, now: Instant) -> Vec<String> {
        let activity = self.activities.values().next_back().cloned();
        let slow_request = self.requests.slow_since(now).map(Wait::for_api);

        if let Some(board) = &mut self.board {
            board.now = now;
            return layout.frame(board, slow_request.or(activity).as_ref());
        }
        let many_requests = self.requests.long_busy_since(now).map(Wait::for_api);
        let wait = slow_request.or(activity).or(many_requests);
        wait.iter().map(|wait| layout.wait(wait, now)).collect()
    }
}

impl Wait {
    fn for_api(since: Instant) -> Self {
        Self { text: WAITING_FOR_API.to_owned(), since, expected: None }
    }
}

impl Requests {
    fn start(&mut self, number: u64, now: Instant) {
        if !self.is_busy(now) || self.busy_since.is_none() {
            self.busy_since = Some(now);
        }
        self.started_at.insert(number, now);
    }

    fn is_busy(&self, now: Instant) -> bool {
        !self.started_at.is_empty() || self.last_answer_at.is_some_and(|at| now - at < SAME_WAIT)
    }

    /// Returns the start of the oldest request, if that takes long.
    fn slow_since(&self, now: Instant) -> Option<Instant> {
        let oldest = *self.started_at.values().next()?;
        (now - oldest >= NOTICEABLE_WAIT).then_some(oldest)
    }

    fn long_busy_since(&self, now: Instant) -> Option<Instant> {
        let since = self.busy_since?;
        (self.is_busy(now) && now - since >= NOTICEABLE_WAIT).then_some(since)
    }

    fn needs_mention(&mut self, now: Instant) -> bool {
        let is_very_slow =
            self.slow_since(now).is_some_and(|since| now - since >= WAIT_WORTH_A_LINE);
        let needs_mention = is_very_slow && !self.was_mentioned;
        self.was_mentioned |= needs_mention;
        needs_mention
    }
}

impl Activity {
    pub fn hidden() -> Self {
        Self(None)
    }

    pub fn captured(capture: &'static Capture, text: &str) -> Self {
        capture.set_progress(Some(text));
        Self(Some(ActivityPlace::Pane(capture)))
    }

    pub fn set_text(&self, text: &str) {
        match self.0 {
            Some(ActivityPlace::Screen(screen, number)) => {
                if let Some(wait) = screen.state().activities.get_mut(&number) {
                    text.clone_into(&mut wait.text);
                }
            }
            Some(ActivityPlace::Pane(capture)) => capture.set_progress(Some(text)),
            None => {}
        }
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        match self.0 {
            Some(ActivityPlace::Screen(screen, number)) => {
                screen.state().activities.remove(&number);
            }
            Some(ActivityPlace::Pane(capture)) => capture.set_progress(None),
            None => {}
        }
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        let requests = &mut self.0.state().requests;
        requests.started_at.remove(&self.1);
        requests.last_answer_at = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_named_after_two_seconds_and_in_a_log_once_after_ten() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut requests = Requests::default();

        requests.start(1, start);
        assert_eq!([1900, 2000].map(|ms| requests.slow_since(at(ms))), [None, Some(start)]);
        assert_eq!(
            [9000, 10_000, 11_000].map(|ms| requests.needs_mention(at(ms))),
            [false, true, false]
        );
    }

    #[test]
    fn quick_requests_add_up_to_one_wait() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut requests = Requests::default();

        for number in 0..10 {
            requests.start(number, at(number * 250));
            requests.started_at.clear();
            requests.last_answer_at = Some(at(number * 250 + 200));
        }
        assert_eq!([2500, 3000].map(|ms| requests.long_busy_since(at(ms))), [Some(start), None]);
    }
}
