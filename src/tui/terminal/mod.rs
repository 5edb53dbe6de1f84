//! Uses the terminal and always restores it: after an error, a panic or a signal. `tty` is the
//! device, `screen` writes frames, `signals` receives input and signals, `input` parses keys,
//! `question` and `answer` find out the background colour, `program` lends the terminal to an
//! editor or `ssh`, and [`TerminalSession`] combines them.

mod answer;
mod clipboard;
pub mod editor;
mod input;
mod program;
mod question;
mod screen;
mod signals;
mod tty;

use std::io::{self, Write};
use std::process::{Command, ExitStatus};
use std::sync::{Arc, Mutex, PoisonError};
use std::{panic, thread};

pub use clipboard::Multiplexer;
use question::Expectation;
use ratatui::layout::Size;
use ratatui::{Frame, Terminal};
use screen::Screen;
pub use signals::{
    Control, HANGUP, exit_code, has_shell, read_input, stop_job, stop_self, watch_hangup,
    watch_signals,
};
pub use tty::{TerminalOutput, Tty};

use crate::io::ssh::SSH_FAILED;
use crate::model::cluster::{Advice, ToAdvice, advise};
use crate::util::advice::dropscale;
use crate::util::text::clean;

/// An error that prevents or ends the interface.
#[derive(Debug)]
pub enum TuiError {
    /// There is no terminal.
    NotATerminal {
        /// The stream that is not a terminal.
        stream: &'static str,
    },
    /// The terminal does not work.
    Terminal(io::Error),
    /// The control loop has ended because of a bug.
    WorkerStopped {
        /// The reason in brackets, if known.
        why: String,
    },
}

impl ToAdvice for TuiError {
    fn to_advice(&self) -> Advice {
        match self {
            Self::NotATerminal { stream } => advise!(
                "{stream} is not a terminal. Use {} or {} instead",
                dropscale("status"),
                dropscale("auto")
            ),
            Self::Terminal(why) => advise!("cannot use the terminal: {why}"),
            Self::WorkerStopped { why } => advise!(
                "internal error: the control loop stopped{why}. Start dropscale again to finish a running \
         operation"
            ),
        }
    }
}

/// Uses the terminal until it is dropped.
pub struct TerminalSession {
    tty: Arc<Tty>,
    terminal: Terminal<Screen<Arc<Tty>>>,
    panics: Panics,
}

/// The panics of other threads.
type Panics = Arc<Mutex<Vec<String>>>;

impl TerminalSession {
    /// Starts to use the terminal. A panic restores it.
    pub fn begin(tty: Arc<Tty>) -> Result<Self, TuiError> {
        let panics = Panics::default();
        restore_on_panic(Arc::clone(&tty), Arc::clone(&panics));
        tty.enter().map_err(TuiError::Terminal)?;
        match Terminal::new(Screen::new(Arc::clone(&tty))) {
            Ok(terminal) => Ok(Self { tty, terminal, panics }),
            Err(error) => {
                tty.leave();
                Err(TuiError::Terminal(error))
            }
        }
    }

    /// Draws a frame, and returns its size in bytes. If nothing has changed, nothing is written. Any
    /// error means that the terminal is gone.
    pub fn draw(&mut self, draw: impl FnOnce(&mut Frame)) -> io::Result<usize> {
        self.terminal.draw(draw)?;
        Ok(self.terminal.backend_mut().take_written_bytes())
    }

    /// Copies a text to the terminal's clipboard with the next frame.
    pub fn copy(&mut self, text: &str, multiplexer: Multiplexer) {
        self.terminal.backend_mut().send(&multiplexer.copy(text));
    }

    /// Asks for the terminal's background, unless the last answer has yet to come. It arrives as
    /// [`Control::Background`].
    pub fn ask_for_background(&self) -> io::Result<()> {
        if self.tty.question.expectation() != Expectation::None {
            return Ok(());
        }
        self.tty.question.open();
        self.tty.write_frame(question::SEQUENCE)
    }

    /// Restores the terminal until [`Self::resume`]. What was not written yet is dropped.
    pub fn suspend(&mut self) {
        self.terminal.backend_mut().forget_frame();
        self.tty.leave();
    }

    /// Uses the terminal again. The next frame is complete.
    pub fn resume(&mut self) -> io::Result<()> {
        self.tty.enter()?;
        self.terminal.backend_mut().forget_cursor();
        self.repaint()
    }

    /// Restores the terminal, runs `ssh`, and takes the terminal over again. The control loop
    /// continues meanwhile. An error means that the terminal is gone; a failure of `ssh` stays on
    /// the screen until Enter is pressed.
    pub fn run_ssh(&mut self, command: Command) -> io::Result<()> {
        self.run_program("ssh", command, |status| status.code() == Some(SSH_FAILED))
    }

    /// Like [`Self::run_ssh`], for an editor.
    pub fn run_editor(&mut self, command: Command) -> io::Result<()> {
        self.run_program("your editor", command, |status| !status.success())
    }

    fn run_program(
        &mut self,
        name: &str,
        command: Command,
        has_failed: fn(ExitStatus) -> bool,
    ) -> io::Result<()> {
        self.suspend();
        self.tty.lend(|| {
            let failure = match program::run(command, &self.tty) {
                Ok(status) if has_failed(status) => format!("{name} failed"),
                Ok(_) => return Ok(()),
                Err(error) => format!("Cannot run {name}: {error}"),
            };
            if self.tty.foreground.is_ending() {
                return Ok(());
            }
            let question =
                format!("\r\n{}. Press Enter to return to dropscale.\r\n", clean(&failure));
            self.tty.write_frame(question.as_bytes())?;
            self.tty.wait_for_enter()
        })?;
        self.resume()
    }

    /// Returns the message of the last panic on another thread.
    pub fn last_panic(&self) -> Option<String> {
        self.panics.lock().unwrap_or_else(PoisonError::into_inner).last().cloned()
    }

    /// Clears the screen, so that the next frame is complete.
    pub fn repaint(&mut self) -> io::Result<()> {
        self.terminal.clear()
    }
}

impl Drop for TerminalSession {
    fn drop(&mut self) {
        self.tty.leave();
    }
}

impl TerminalOutput for Arc<Tty> {
    fn write_frame(&self, bytes: &[u8]) -> io::Result<()> {
        self.as_ref().write_frame(bytes)
    }

    fn size(&self) -> io::Result<Size> {
        self.as_ref().size()
    }
}

/// Restores the terminal before a panic of this thread is printed. Panics of other threads are only
/// logged: the interface continues, and their messages would damage the screen.
fn restore_on_panic(tty: Arc<Tty>, panics: Panics) {
    let interface_thread = thread::current().id();
    let previous_hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if thread::current().id() == interface_thread {
            tty.leave();
            previous_hook(info);
            let _ = io::stderr().write_all(CRASHED);
        } else if tty.is_entered() {
            tracing::error!("a thread panicked: {info}");
            panics.lock().unwrap_or_else(PoisonError::into_inner).push(info.to_string());
        } else {
            previous_hook(info);
        }
    }));
}

const CRASHED: &[u8] =
    b"dropscale crashed because of an internal error. Please report the lines above.\n\
    Start dropscale again to finish a running operation.\n";
