//! The event loop. It owns the main thread and the terminal, draws when something has changed, and
//! otherwise waits. The control loop has its own thread, so a frozen terminal cannot block it.

#[warn(clippy::disallowed_methods)]
pub(super) mod mouse;

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use futures::future::OptionFuture;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, sleep_until};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::command::CommandParser;
use super::feeds::live_feed::{LiveFeed, LiveRequest};
use super::feeds::log_feed::{self, LogRequest};
use super::feeds::replay_feed::ReplayFeed;
use super::job::{Job, JobEnd, JobKind, JobOutput};
use super::keyboard::{Input, Keyboard};
use super::terminal::{self, Control, Multiplexer, TerminalSession, Tty, TuiError};
use super::theme::colors::Background;
use super::view::Task;
use super::{App, Appearance, Options, export};
use crate::config::Config;
use crate::control::recording::{CauseRecorder, Recorder};
use crate::control::worker::{AppState, Command, Reviews};
use crate::io::logs::{LogReader, ParsedBatch, SummaryReader};
use crate::io::ssh::retry_logins;
use crate::model::cluster::Droplet;
use crate::model::findings::Level;

/// How the interface ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TuiExit {
    Quit,
    Signal(i32),
    /// The terminal is gone.
    Hangup,
}

impl TuiExit {
    /// Returns the exit code of the process: 0, or 128 plus the number of the signal.
    pub fn code(self) -> u8 {
        match self {
            Self::Quit => 0,
            Self::Signal(number) => terminal::exit_code(number),
            Self::Hangup => terminal::HANGUP,
        }
    }
}

pub struct Closed {
    pub exit: TuiExit,
    /// The last state that the interface has seen.
    pub state: Arc<AppState>,
    /// The commands that have not reached the control loop.
    pub(crate) dropped: Vec<Command>,
    /// Whether the interface has ended with a series, so that nobody has read its result.
    pub(crate) has_awaited_series: bool,
}

pub struct TerminalSettings {
    pub options: watch::Receiver<Options>,
    /// Adapts the theme of the options to the terminal's background. Without it, the theme stays.
    pub appearance: Option<Appearance>,
}

/// Runs the interface until the user quits, a signal arrives, or the terminal is gone. Call it on
/// the main thread and outside of any runtime. A signal ends the process within two seconds, even
/// if this thread is stuck in a write.
pub fn show(
    state: watch::Receiver<Arc<AppState>>,
    reviews: watch::Receiver<Reviews>,
    config: watch::Receiver<Option<Arc<Config>>>,
    commands: mpsc::Sender<Command>,
    TerminalSettings { options, appearance }: TerminalSettings,
    recorder: Option<Arc<Recorder>>,
    parse_command: CommandParser,
) -> Result<Closed, TuiError> {
    let replay =
        recorder.clone().and_then(|recorder| ReplayFeed::start(recorder, state.clone()).ok());
    let tty = Arc::new(Tty::open(options.borrow().mouse)?);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .map_err(TuiError::Terminal)?;

    let (send_control, control) = mpsc::channel(16);
    let (send_input, mut input) = mpsc::channel(256);
    terminal::watch_signals(Arc::clone(&tty), send_control.clone()).map_err(TuiError::Terminal)?;
    let session = TerminalSession::begin(Arc::clone(&tty))?;
    terminal::watch_hangup(Arc::clone(&tty), send_control.clone()).map_err(TuiError::Terminal)?;
    terminal::read_input(tty, send_input, send_control).map_err(TuiError::Terminal)?;

    let event_loop = EventLoop::new(session, state, commands, options, parse_command);
    let mut event_loop = EventLoop { appearance, replay, recorder, ..event_loop };
    if event_loop.replay.is_some() {
        event_loop.app.expect_past();
    }
    let exit = runtime.block_on(event_loop.run(&mut input, control, reviews, config))?;
    Ok(event_loop.close(exit, &mut input))
}

/// The name of a saved file, or the error.
type Saved = Result<String, String>;

struct RunningJob {
    output: watch::Receiver<JobOutput>,
    /// Cancels the job when the next one starts, or when the interface closes.
    cancellation: DropGuard,
}

struct EventLoop {
    app: App,
    session: TerminalSession,
    keyboard: Keyboard,
    state: watch::Receiver<Arc<AppState>>,
    commands: mpsc::Sender<Command>,
    /// Commands that wait until the control loop accepts them.
    unsent: VecDeque<Command>,
    options: watch::Receiver<Options>,
    appearance: Option<Appearance>,
    /// The background that the terminal last reported.
    background: Option<Background>,
    /// The folder for saved files.
    folder: PathBuf,
    send_saved: mpsc::Sender<Saved>,
    saved: mpsc::Receiver<Saved>,
    logs: Option<mpsc::Receiver<ParsedBatch>>,
    live: Option<LiveFeed>,
    replay: Option<ReplayFeed>,
    job: Option<RunningJob>,
    recorder: Option<Arc<Recorder>>,
    causes: CauseRecorder,
    /// Whether the shell has the terminal.
    is_suspended: bool,
    needs_redraw: bool,
}

impl EventLoop {
    fn new(
        session: TerminalSession,
        mut state: watch::Receiver<Arc<AppState>>,
        commands: mpsc::Sender<Command>,
        mut options: watch::Receiver<Options>,
        parse_command: CommandParser,
    ) -> Self {
        let app = App::open(
            Arc::clone(&state.borrow_and_update()),
            options.borrow_and_update().clone(),
            parse_command,
        );
        let (send_saved, saved) = mpsc::channel(1);

        Self {
            app,
            session,
            keyboard: Keyboard::default(),
            state,
            commands,
            unsent: VecDeque::new(),
            options,
            appearance: None,
            background: None,
            folder: std::env::current_dir().unwrap_or_default(),
            send_saved,
            saved,
            logs: None,
            live: None,
            replay: None,
            job: None,
            recorder: None,
            causes: CauseRecorder::default(),
            is_suspended: false,
            needs_redraw: true,
        }
    }

    async fn run(
        &mut self,
        input: &mut mpsc::Receiver<Input>,
        mut control: mpsc::Receiver<Control>,
        mut reviews: watch::Receiver<Reviews>,
        mut config: watch::Receiver<Option<Arc<Config>>>,
    ) -> Result<TuiExit, TuiError> {
        self.app.set_config(config.borrow_and_update().clone());
        if self.ask_for_background().is_err() {
            return Ok(TuiExit::Hangup);
        }

        let commands = self.commands.clone();
        while !self.app.is_due_to_quit() {
            if self.is_suspended {
                if let Some(control) = control.recv().await
                    && let Some(exit) = self.handle_control(control)
                {
                    return Ok(exit);
                }
                continue;
            }

            let frame_at = self.keyboard.frame_waits_until(Instant::now());
            // A terminal that is gone may only be noticed by this error.
            if self.needs_redraw && frame_at.is_none() && self.draw().is_err() {
                return Ok(TuiExit::Hangup);
            }
            self.request_what_is_shown();
            self.record_logged_cause();

            let redraw_after = self.app.redraw_after();
            // These yield `Some(Some(…))` if the feed exists and has not ended.
            let next_logs = OptionFuture::from(self.logs.as_mut().map(mpsc::Receiver::recv));
            let next_live = OptionFuture::from(self.live.as_mut().map(LiveFeed::next));
            let next_past = OptionFuture::from(self.replay.as_mut().map(ReplayFeed::next));
            let next_output = OptionFuture::from(self.job.as_mut().map(|it| it.output.changed()));
            tokio::select! {
                biased;
                Some(control) = control.recv() => if let Some(exit) = self.handle_control(control) {
                    return Ok(exit);
                },
                Some(()) = wait_until(self.keyboard.due_at()) => {
                    if let Some(exit) = self.handle_input(input) {
                        return Ok(exit);
                    }
                }
                Some(read) = input.recv() => {
                    self.keyboard.receive(read);
                    if let Some(exit) = self.handle_input(input) {
                        return Ok(exit);
                    }
                }
                Ok(permit) = commands.reserve(), if !self.unsent.is_empty() => {
                    if let Some(command) = self.unsent.pop_front() {
                        permit.send(command);
                    }
                }
                changed = self.state.changed() => {
                    changed.map_err(|_| self.control_loop_stopped())?;
                    let state = Arc::clone(&self.state.borrow_and_update());
                    self.needs_redraw |= self.app.show_state(state);
                }
                Ok(()) = self.options.changed() => self.apply_options(),
                Ok(()) = reviews.changed() => {
                    self.app.set_reviews(Arc::clone(&reviews.borrow_and_update()));
                    self.needs_redraw = true;
                }
                Ok(()) = config.changed() => self.app.set_config(config.borrow_and_update().clone()),
                Some(saved) = self.saved.recv() => {
                    self.report_saved(saved);
                    self.needs_redraw = true;
                }
                Some(changed) = next_output => self.show_job(changed.is_err()),
                Some(Some(batch)) = next_logs => {
                    self.app.add_parsed_logs(batch);
                    self.needs_redraw = true;
                }
                Some(Some(batches)) = next_live => {
                    self.app.add_live(batches);
                    self.needs_redraw = true;
                }
                Some(Some(past)) = next_past => {
                    self.app.set_past(past);
                    self.needs_redraw = true;
                }
                Some(()) = wait_until(frame_at) => {}
                () = sleep(redraw_after) => self.needs_redraw = true,
            }
        }
        Ok(TuiExit::Quit)
    }

    /// Sends what the control loop can still do while it stops, and restores the terminal.
    fn close(mut self, exit: TuiExit, input: &mut mpsc::Receiver<Input>) -> Closed {
        let state = Arc::clone(&self.state.borrow());
        // A signal overtakes the keys before it. Keys after quitting are meant for the shell.
        let mut tasks = if exit == TuiExit::Quit { Vec::new() } else { self.read_keys(input) };
        let held = self.keyboard.close();
        tasks.extend(held.deliberate);

        let mut dropped: Vec<Command> = commands_in(held.doubtful).collect();
        for command in self.unsent.drain(..).chain(commands_in(tasks)) {
            if !command.outlasts_stop() {
                dropped.push(command);
            } else if let Err(error) = self.commands.try_send(command) {
                dropped.push(error.into_inner());
            }
        }
        Closed { exit, state, dropped, has_awaited_series: self.app.is_due_to_quit() }
    }

    fn ask_for_background(&self) -> io::Result<()> {
        // GNU screen types the answer into the window that has the focus, which may be another one.
        let may_lack_focus = self.options.borrow().multiplexer == Multiplexer::Screen;
        if may_lack_focus || !self.appearance.is_some_and(|it| it.follows_background()) {
            return Ok(());
        }
        self.session.ask_for_background()
    }

    /// Queries the background again, as the user may have changed colours or reattached to tmux.
    fn ask_again_for_background(&self) -> io::Result<()> {
        if self.background.is_none() || self.is_suspended {
            return Ok(());
        }
        self.ask_for_background()
    }

    fn apply_options(&mut self) {
        let mut options = self.options.borrow_and_update().clone();
        if let Some(appearance) = &self.appearance {
            options.theme = appearance.theme(self.background);
        }
        self.app.set_options(options);
        self.needs_redraw = true;
    }

    /// Requests the data that the screen needs. Call it after drawing, which decides what is visible.
    fn request_what_is_shown(&mut self) {
        let tasks = self.app.drain_tasks();
        self.run_tasks(tasks);
        if let Some(replay) = &mut self.replay {
            replay.request(self.app.replay_request());
        }
    }

    /// Only the interface reads the logs, so the control loop cannot record what they show.
    fn record_logged_cause(&mut self) {
        if let Some(recorder) = &self.recorder
            && let Some((cause, cluster)) = self.app.logged_cause()
        {
            self.causes.record(cause, cluster, recorder);
        }
    }

    fn draw(&mut self) -> io::Result<()> {
        self.needs_redraw = false;
        let bytes = self.session.draw(|frame| self.app.draw(frame))?;
        self.keyboard.record_frame(bytes, Instant::now());
        Ok(())
    }

    /// Handles all input that has arrived, so that it needs only one frame.
    fn handle_input(&mut self, input: &mut mpsc::Receiver<Input>) -> Option<TuiExit> {
        let tasks = self.read_keys(input);
        self.needs_redraw = true;
        self.run_tasks(tasks)
    }

    fn read_keys(&mut self, input: &mut mpsc::Receiver<Input>) -> Vec<Task> {
        // The time comes first, so that no input from before it is missed.
        let now = Instant::now();
        while let Ok(read) = input.try_recv() {
            self.keyboard.receive(read);
        }
        self.keyboard.handle(&mut self.app, now)
    }

    fn report_saved(&mut self, saved: Saved) {
        match saved {
            Ok(name) => {
                self.app.toast(Level::Done, format!("Saved {name} in {}", self.folder.display()));
            }
            Err(error) => self.app.toast(Level::Error, error),
        }
    }

    fn control_loop_stopped(&self) -> TuiError {
        let panic =
            self.session.last_panic().map(|text| format!(" ({})", text.replace('\n', ": ")));
        TuiError::WorkerStopped { why: panic.unwrap_or_default() }
    }

    fn handle_control(&mut self, control: Control) -> Option<TuiExit> {
        let result = match control {
            Control::Stop(number) => return Some(TuiExit::Signal(number)),
            Control::Hangup => return Some(TuiExit::Hangup),
            Control::Suspend => self.suspend(terminal::stop_self),
            Control::Resize => {
                self.needs_redraw = true;
                self.ask_again_for_background()
            }
            Control::Background(background) => {
                self.background = Some(background);
                self.apply_options();
                Ok(())
            }
            Control::Resume => {
                self.is_suspended = false;
                self.needs_redraw = true;
                self.session.resume()
            }
        };
        if result.is_err() { Some(TuiExit::Hangup) } else { None }
    }

    /// Restores the terminal and stops the process. This thread may continue for a moment after the
    /// signal, so the terminal stays restored until the process is resumed.
    fn suspend(&mut self, stop: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.session.suspend();
        self.is_suspended = true;
        stop()
    }

    fn run_tasks(&mut self, tasks: Vec<Task>) -> Option<TuiExit> {
        for task in tasks {
            let result = match task {
                Task::Quit => return Some(TuiExit::Quit),
                Task::QuitAfterSeries => {
                    self.app.quit_after_series();
                    Ok(())
                }
                Task::Send(command) => {
                    self.app.forget_withdrawn(&command);
                    self.unsent.push_back(command);
                    Ok(())
                }
                Task::Copy(text) => {
                    self.session.copy(&text, self.options.borrow().multiplexer);
                    Ok(())
                }
                Task::Save { name, text } => {
                    self.save(name, text);
                    Ok(())
                }
                Task::Redraw => {
                    self.session.repaint().and_then(|()| self.ask_again_for_background())
                }
                Task::Suspend if terminal::has_shell() => self.suspend(terminal::stop_job),
                Task::Suspend => {
                    self.app.toast(Level::Info, "There is no shell to return to");
                    Ok(())
                }
                Task::Ssh(droplet) => self.open_shell(&droplet),
                Task::EditConfig { editor, file } => self.edit_config(&editor, &file),
                Task::StartJob(job) => {
                    self.start_job(job);
                    Ok(())
                }
                Task::CancelJob => {
                    self.job.iter().for_each(|job| job.cancellation.token().cancel());
                    Ok(())
                }
                Task::ReadLive(request) => {
                    self.read_live(request);
                    Ok(())
                }
                Task::RetryLogins => {
                    retry_logins();
                    Ok(())
                }
                Task::ReadLogs(request) => {
                    self.logs = request.and_then(|request| self.read_logs(request));
                    Ok(())
                }
            };
            if result.is_err() {
                return Some(TuiExit::Hangup);
            }
        }
        None
    }

    fn start_job(&mut self, job: Job) {
        let Some(runner) = self.options.borrow().jobs.clone() else { return };
        let scope = self.app.open_job(&job);
        let (sender, output) = watch::channel(JobOutput::default());
        let cancelled = CancellationToken::new();
        runner.start(job, scope, sender, cancelled.clone());
        self.job = Some(RunningJob { output, cancellation: cancelled.drop_guard() });
        self.needs_redraw = true;
    }

    fn show_job(&mut self, is_runner_gone: bool) {
        let Some(job) = &mut self.job else { return };
        let mut output = job.output.borrow_and_update().clone();
        if is_runner_gone && output.end.is_none() {
            Arc::make_mut(&mut output.text).push_str("\nAn internal error has ended the command\n");
            output.end = Some(JobEnd::Failed);
        }
        if output.end.is_some() {
            self.job = None;
        }
        self.app.show_job(output);
        self.needs_redraw = true;
    }

    fn edit_config(&mut self, editor: &str, file: &Path) -> io::Result<()> {
        self.send_unsent();
        self.session.run_editor(terminal::editor::command(editor, file))?;
        // The app still has the configuration from before the editor, which the job compares with.
        self.start_job(Job::new("config", JobKind::ConfigChanges));
        Ok(())
    }

    /// Sends the confirmed changes, which must not wait until another program returns the terminal.
    fn send_unsent(&mut self) {
        while let Ok(permit) = self.commands.try_reserve()
            && let Some(command) = self.unsent.pop_front()
        {
            permit.send(command);
        }
    }

    fn open_shell(&mut self, droplet: &Droplet) -> io::Result<()> {
        self.send_unsent();
        let ssh = self.options.borrow().ssh.clone();
        match ssh.shell(droplet) {
            Ok(command) => self.session.run_ssh(command)?,
            Err(error) => self.app.toast(Level::Warning, format!("{}: {error}", droplet.name)),
        }
        Ok(())
    }

    fn read_logs(&mut self, request: LogRequest) -> Option<mpsc::Receiver<ParsedBatch>> {
        let options = self.options.borrow();
        let reader: Arc<dyn LogReader> = match &options.demo_logs {
            Some(demo) => Arc::clone(demo),
            None if self.app.summarises_logs() => Arc::new(SummaryReader(options.ssh.clone())),
            None => Arc::new(options.ssh.clone()),
        };
        match log_feed::start(reader, request, self.state.clone()) {
            Ok(logs) => Some(logs),
            Err(error) => {
                self.app.toast(Level::Error, format!("Cannot read logs: {error}"));
                None
            }
        }
    }

    fn read_live(&mut self, request: Option<LiveRequest>) {
        let Some(request) = request else {
            self.live = None;
            return;
        };
        if let Some(feed) = &self.live {
            let has_taken_request = feed.update(&request);
            if has_taken_request {
                return;
            }
        }

        // A feed serves one cluster. The old one ends before the new one starts.
        self.live = None;
        let started = LiveFeed::start(request, &self.options.borrow(), self.state.clone());
        match started {
            Ok(feed) => self.live = Some(feed),
            Err(error) => {
                self.app.toast(Level::Error, format!("Cannot read live metrics: {error}"));
            }
        }
    }

    /// Writes a file on another thread, so that a slow disk stops nothing.
    fn save(&mut self, name: String, text: String) {
        let folder = self.folder.clone();
        let sender = self.send_saved.clone();
        let write = move || drop(sender.blocking_send(export::save(&folder, &name, &text)));
        if let Err(error) = std::thread::Builder::new().name("save".to_owned()).spawn(write) {
            self.app
                .toast(Level::Error, format!("Cannot start a thread to save the file: {error}"));
        }
    }
}

fn commands_in(tasks: Vec<Task>) -> impl Iterator<Item = Command> {
    tasks.into_iter().filter_map(|task| match task {
        Task::Send(command) => Some(command),
        _ => None,
    })
}

/// Returns `None` at once if there is nothing to wait for.
async fn wait_until(at: Option<Instant>) -> Option<()> {
    let at = at?;
    // Even a timer that is due may take a tick.
    if at > Instant::now() {
        sleep_until(at.into()).await;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_contains_the_signal() {
        assert_eq!(
            [TuiExit::Quit, TuiExit::Signal(15), TuiExit::Hangup].map(TuiExit::code),
            [0, 143, 129]
        );
    }
}
