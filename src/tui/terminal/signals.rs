//! Receives input, signals and the loss of the terminal. Each has its own thread, because the main
//! thread may be stuck in a write to a terminal that does not read. In that case the process is
//! ended from here, after the terminal's modes are restored.

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, process, thread};

use nix::unistd::{getppid, getsid};
use rustix::process::{Signal, getpid, kill_current_process_group, kill_process};
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};
use tokio::sync::mpsc::Sender;

use super::Tty;
use super::answer::{AnswerFilter, Piece};
use super::input::InputParser;
use super::question::Expectation;
use super::tty::INPUT_POLL;
use crate::tui::keyboard::Input;
use crate::tui::theme::colors::Background;

/// How long the main thread may take to end the process, which includes a confirmed pause.
const GRACE_PERIOD: Duration = Duration::from_millis(1700);

/// A request to the event loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    /// End because of this signal.
    Stop(i32),
    /// End because the terminal is gone.
    Hangup,
    /// Restore the terminal and stop the process.
    Suspend,
    /// The process was stopped and continues.
    Resume,
    /// The terminal has another size.
    Resize,
    /// The terminal has named its background.
    Background(Background),
}

/// Returns the exit code after this signal, as in a shell.
pub fn exit_code(signal: i32) -> u8 {
    u8::try_from(128 + signal).unwrap_or(u8::MAX)
}

/// The exit code after the terminal is gone.
pub const HANGUP: u8 = 129;

/// Handles signals until the process ends.
pub fn watch_signals(tty: Arc<Tty>, control: Sender<Control>) -> io::Result<()> {
    let runtime = Builder::new_current_thread().enable_io().enable_time().build()?;
    let signals = {
        let _context = runtime.enter();
        TerminalSignals::listen()?
    };
    thread::Builder::new().name("signals".to_owned()).spawn(move || {
        runtime.block_on(forward_signals(signals, &tty, &control));
    })?;
    Ok(())
}

/// Passes signals to the event loop, and ends the process if the event loop fails to do so.
async fn forward_signals(mut signals: TerminalSignals, tty: &Tty, control: &Sender<Control>) {
    loop {
        let request = signals.next().await;
        let is_of_key = [Control::Stop(Signal::INT.as_raw()), Control::Suspend].contains(&request);
        if is_of_key && tty.is_lent() {
            // Ctrl-C and Ctrl-Z are meant for the other program, even before it has started.
            continue;
        }
        // Dragging a window must not fill the channel. A queued request redraws the screen, too.
        let has_queued_request = control.capacity() < control.max_capacity();
        if request == Control::Resize && has_queued_request {
            continue;
        }

        // The channel is only full if the event loop is stuck.
        let _ = control.try_send(request);
        if let Control::Stop(number) = request {
            tty.foreground.end();
            tokio::time::sleep(GRACE_PERIOD).await;
            tty.abandon();
            process::exit(exit_code(number).into());
        }
    }
}

/// Waits until the terminal is gone. Under `nohup` there is no signal for it.
pub fn watch_hangup(tty: Arc<Tty>, control: Sender<Control>) -> io::Result<()> {
    thread::Builder::new().name("hangup".to_owned()).spawn(move || {
        Tty::wait_for_hangup();
        let _ = control.try_send(Control::Hangup);
        tty.foreground.end();
        thread::sleep(GRACE_PERIOD);
        tty.abandon();
        process::exit(HANGUP.into());
    })?;
    Ok(())
}

/// Reads input, except while another program uses the terminal.
pub fn read_input(tty: Arc<Tty>, input: Sender<Input>, control: Sender<Control>) -> io::Result<()> {
    thread::Builder::new().name("input".to_owned()).spawn(move || {
        let mut filter = AnswerFilter::default();
        let mut parser = InputParser::default();
        while let Ok(bytes) = tty.read(filter.timeout().or(parser.timeout()).unwrap_or(INPUT_POLL))
        {
            let at = Instant::now();
            let mut events = Vec::new();
            for piece in filter.split(&bytes, tty.question.expectation()) {
                match piece {
                    Piece::Input(bytes) => events.extend(parser.parse(&bytes)),
                    Piece::Pause => events.extend(parser.parse(&[])),
                    Piece::Background(background) => {
                        let _ = control.try_send(Control::Background(background));
                    }
                    Piece::LastAnswer => tty.question.close(),
                }
            }

            let has_ended =
                !events.is_empty() && input.blocking_send(Input { events, at }).is_err();
            if has_ended && tty.question.expectation() == Expectation::None {
                return;
            }
        }
        tty.question.close();
        let _ = control.try_send(Control::Hangup);
    })?;
    Ok(())
}

pub fn stop_self() -> io::Result<()> {
    Ok(kill_process(getpid(), Signal::STOP)?)
}

/// Stops the whole job, as terminals do. Otherwise the shell would not notice if another program,
/// such as `cargo run`, has started this one.
pub fn stop_job() -> io::Result<()> {
    Ok(kill_current_process_group(Signal::STOP)?)
}

/// Returns true if a shell can resume this process: its parent is in the same session. In a
/// container, the ids of both may be 0, which `rustix` does not support.
pub fn has_shell() -> bool {
    let parent = getppid();
    let Ok(session) = getsid(None) else { return false };
    parent.as_raw() > 0 && getsid(Some(parent)) == Ok(session)
}

struct TerminalSignals {
    terminate: Stream,
    interrupt: Stream,
    hangup: Stream,
    quit: Stream,
    stop: Stream,
    resume: Stream,
    resize: Stream,
}

impl TerminalSignals {
    fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
            quit: signal(SignalKind::quit())?,
            stop: signal(SignalKind::from_raw(Signal::TSTP.as_raw()))?,
            resume: signal(SignalKind::from_raw(Signal::CONT.as_raw()))?,
            resize: signal(SignalKind::window_change())?,
        })
    }

    async fn next(&mut self) -> Control {
        let number = tokio::select! {
            biased;
            _ = self.terminate.recv() => Signal::TERM,
            _ = self.interrupt.recv() => Signal::INT,
            _ = self.hangup.recv() => Signal::HUP,
            _ = self.quit.recv() => Signal::QUIT,
            _ = self.stop.recv() => return Control::Suspend,
            _ = self.resume.recv() => return Control::Resume,
            _ = self.resize.recv() => return Control::Resize,
        };
        Control::Stop(number.as_raw())
    }
}
