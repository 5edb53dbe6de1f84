//! The terminal device. Its modes are saved before they are changed, and restored exactly. All
//! functions can be called from any thread, because panic hooks and signals need them.

use std::fs::OpenOptions;
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use nix::sys::select::{FdSet, select};
use nix::sys::time::{TimeVal, TimeValLike};
use ratatui::layout::Size;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::stdio::{stdin, stdout};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};

use super::TuiError;
use super::program::Foreground;
use super::question::OpenQuestion;

/// Switches to the alternate screen and clears it, because some terminals have only one.
const ENTER: &[u8] = b"\x1b[?1049h\x1b[0m\x1b[2J";

/// Hides the cursor and marks pasted text, which must not be taken for keys.
const MODES: &[u8] = b"\x1b[?25l\x1b[?2004h";

/// Reports buttons and the wheel but no movements, in the encoding for wide screens.
const MOUSE: &[u8] = b"\x1b[?1000h\x1b[?1006h";

/// Undoes [`MOUSE`].
const NO_MOUSE: &[u8] = b"\x1b[?1006l\x1b[?1000l";

/// Ends an unfinished frame and undoes [`MODES`] and [`ENTER`]. It clears the screen first, because
/// mosh and GNU screen have only one, and the prompt would appear amid the last frame.
const LEAVE: &[u8] = b"\x1b[?2026l\x1b[0m\x1b[H\x1b[J\x1b[?2004l\x1b[?25h\x1b[?1049l";

/// The size of terminals that do not report it, such as serial lines.
const UNKNOWN_SIZE: Size = Size::new(80, 24);

/// The most that is drawn. Each cell takes memory, and a terminal can report 65,535 rows and columns.
const MAX_SIZE: Size = Size::new(2000, 500);

/// The terminal on standard input and output.
pub struct Tty {
    original: Termios,
    mouse: bool,
    entered: AtomicBool,
    is_raw: AtomicBool,
    /// Held by whoever reads the input, which can be another program.
    input: Mutex<()>,
    lent: AtomicBool,
    pub foreground: Foreground,
    pub question: OpenQuestion,
}

/// How long a wait for input may take to notice that it is no longer needed.
pub const INPUT_POLL: Duration = Duration::from_millis(200);

const CTRL_C: u8 = 0x03;

impl Tty {
    /// Checks that there is a terminal and saves its modes. Changes nothing.
    pub fn open(mouse: bool) -> Result<Self, TuiError> {
        if !io::stdin().is_terminal() {
            return Err(TuiError::NotATerminal { stream: "standard input" });
        }
        if !io::stdout().is_terminal() {
            return Err(TuiError::NotATerminal { stream: "standard output" });
        }

        let original = tcgetattr(stdin()).map_err(|error| TuiError::Terminal(error.into()))?;
        Ok(Self {
            original,
            mouse,
            entered: AtomicBool::new(false),
            is_raw: AtomicBool::new(false),
            input: Mutex::default(),
            lent: AtomicBool::new(false),
            foreground: Foreground::default(),
            question: OpenQuestion::default(),
        })
    }

    /// Returns true while the alternate screen is used.
    pub fn is_entered(&self) -> bool {
        self.entered.load(Ordering::SeqCst)
    }

    /// Lets another program use the terminal, which must have been left before.
    pub fn lend<T>(&self, run: impl FnOnce() -> T) -> T {
        let _guard = self.input.lock().unwrap_or_else(PoisonError::into_inner);
        self.lent.store(true, Ordering::SeqCst);
        let result = run();
        self.lent.store(false, Ordering::SeqCst);
        result
    }

    /// Returns true while another program uses the terminal.
    pub fn is_lent(&self) -> bool {
        self.lent.load(Ordering::SeqCst)
    }

    /// Waits for Enter or Ctrl-C, or until dropscale has to exit. The terminal must be lent, and in
    /// raw mode.
    pub fn wait_for_enter(&self) -> io::Result<()> {
        while !self.foreground.is_ending() {
            let keys = Self::read_within(INPUT_POLL)?;
            if keys.iter().any(|key| matches!(*key, b'\r' | b'\n' | CTRL_C)) {
                break;
            }
        }
        Ok(())
    }

    /// Lets every key arrive at once, and none of them send a signal.
    pub fn make_raw(&self) -> io::Result<()> {
        self.is_raw.store(true, Ordering::SeqCst);
        let mut raw = self.original.clone();
        raw.make_raw();
        Ok(tcsetattr(stdin(), OptionalActions::Now, &raw)?)
    }

    fn restore_modes(&self) {
        if self.is_raw.load(Ordering::SeqCst) {
            let _ = tcsetattr(stdin(), OptionalActions::Now, &self.original);
            self.is_raw.store(false, Ordering::SeqCst);
        }
    }

    /// Switches to the alternate screen. If it is already in use, only the modes are set again:
    /// they may have changed while the process was stopped.
    pub fn enter(&self) -> io::Result<()> {
        let was_entered = self.entered.swap(true, Ordering::SeqCst);
        self.make_raw()?;
        if !was_entered {
            self.write_frame(ENTER)?;
        }
        self.write_frame(&[MODES, if self.mouse { MOUSE } else { b"" }].concat())
    }

    fn restore_sequences(&self) -> Vec<u8> {
        [if self.mouse { NO_MOUSE } else { b"" }, LEAVE].concat()
    }

    /// Restores the terminal, if that is still necessary. Errors are ignored, because the terminal
    /// may be gone.
    pub fn leave(&self) {
        if self.is_entered() {
            self.question.wait_for_answer();
            let _ = self.write_frame(&self.restore_sequences());
            self.restore_modes();
            // The flag is cleared last, so that `abandon` still restores a terminal that blocks here.
            self.entered.store(false, Ordering::SeqCst);
        }
    }

    /// Like [`Self::leave`], but never waits for a terminal that does not read.
    pub fn abandon(&self) {
        self.restore_modes();
        if self.is_entered() {
            let flags = i32::try_from(OFlags::NONBLOCK.bits()).unwrap_or(0);
            // Other programs share the standard streams, so only a new handle may be non-blocking.
            if let Ok(mut tty) = OpenOptions::new().write(true).custom_flags(flags).open("/dev/tty")
            {
                let _ = tty.write_all(&self.restore_sequences());
            }
        }
    }

    /// Returns the input that arrives within this time. An error means that the terminal is gone.
    /// While the terminal is lent, this waits, because a read would take the other program's keys or
    /// stop this process.
    pub fn read(&self, timeout: Duration) -> io::Result<Vec<u8>> {
        if !Self::wait_until_readable(timeout)? {
            return Ok(Vec::new());
        }
        let _guard = self.input.lock().unwrap_or_else(PoisonError::into_inner);
        Self::read_within(Duration::ZERO)
    }

    fn read_within(timeout: Duration) -> io::Result<Vec<u8>> {
        if !Self::wait_until_readable(timeout)? {
            return Ok(Vec::new());
        }

        let mut bytes = [0; 1024];
        match rustix::io::read(stdin(), &mut bytes) {
            Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(length) => Ok(bytes[..length].to_vec()),
            Err(Errno::INTR | Errno::AGAIN) => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns false if no input has arrived in time, or a signal has ended the wait.
    fn wait_until_readable(timeout: Duration) -> io::Result<bool> {
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let mut time_left = TimeVal::milliseconds(i64::from(timeout_ms));
        let mut readable = FdSet::new();
        readable.insert(stdin());

        // On macOS, `poll` does not work with input from `/dev/tty`.
        match select(None, &mut readable, None, None, &mut time_left) {
            Ok(count) => Ok(count > 0),
            Err(nix::Error::EINTR | nix::Error::EAGAIN) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until the terminal is gone.
    pub fn wait_for_hangup() {
        loop {
            let input = stdin();
            // Without requested events, only a hang-up or an error ends the wait.
            let mut fds = [PollFd::new(&input, PollFlags::empty())];
            match poll(&mut fds, None) {
                Ok(_) if fds[0].revents().intersects(PollFlags::HUP | PollFlags::ERR) => return,
                Err(Errno::INTR) => {}
                // This system cannot report a hang-up here, so it only shows when the next write
                // fails.
                _ => std::thread::park(),
            }
        }
    }
}

/// The destination of frames.
pub trait TerminalOutput {
    /// Writes everything, however long it takes.
    fn write_frame(&self, bytes: &[u8]) -> io::Result<()>;

    fn size(&self) -> io::Result<Size>;
}

impl TerminalOutput for Tty {
    fn write_frame(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match rustix::io::write(stdout(), bytes) {
                Ok(written) => bytes = &bytes[written..],
                Err(Errno::INTR) => {}
                // Another program has made the terminal non-blocking.
                Err(Errno::AGAIN) => {
                    let output = stdout();
                    let mut fds = [PollFd::new(&output, PollFlags::OUT)];
                    let _ = poll(&mut fds, None);
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn size(&self) -> io::Result<Size> {
        let size = tcgetwinsize(stdout())?;
        Ok(usable_size(size.ws_col, size.ws_row))
    }
}

fn usable_size(columns: u16, rows: u16) -> Size {
    if columns == 0 || rows == 0 {
        return UNKNOWN_SIZE;
    }
    Size::new(columns.min(MAX_SIZE.width), rows.min(MAX_SIZE.height))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_or_impossible_size_is_replaced() {
        assert_eq!(usable_size(0, 50), UNKNOWN_SIZE);
        assert_eq!(usable_size(1280, 360), Size::new(1280, 360));
        assert_eq!(usable_size(u16::MAX, 24), Size::new(2000, 24));
        assert_eq!(usable_size(u16::MAX, u16::MAX), Size::new(2000, 500));
    }
}
