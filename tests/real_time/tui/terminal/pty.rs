//! Runs a program in a pseudo-terminal.

use std::io::{Read, Write};
use std::num::NonZeroU16;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use portable_pty::{Child, CommandBuilder, MasterPty, PtySize, SlavePty, native_pty_system};
use rustix::fs::{Mode, OFlags, open};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use vt100::MouseProtocolMode;

use crate::poll::PATIENCE;

/// The sequences around each frame.
pub const BEGIN: &str = "\x1b[?2026h";
pub const END: &str = "\x1b[?2026l";
/// The start of a complete frame.
pub const CLEAR: &str = "\x1b[2J";

/// What the program has written.
struct Received {
    raw: Vec<u8>,
    screen: vt100::Parser,
}

/// A program and its terminal.
pub struct Pty {
    /// `None` after [`Self::hang_up`].
    master: Option<Box<dyn MasterPty + Send>>,
    writer: Option<Box<dyn Write + Send>>,
    slave: Option<Box<dyn SlavePty + Send>>,
    child: Box<dyn Child + Send + Sync>,
    received: Arc<Mutex<Received>>,
    reading: Arc<AtomicBool>,
    reader: Option<JoinHandle<()>>,
    closing: Arc<AtomicBool>,
    /// The modes of the terminal before the program started, and after it ended.
    before: String,
    after: Option<String>,
}

/// Returns the same command for a pseudo-terminal. It inherits no variable.
pub fn builder(command: &Command) -> CommandBuilder {
    let mut builder = CommandBuilder::new(command.get_program());
    builder.args(command.get_args());
    builder.env_clear();
    // Otherwise it would be the home folder, which may not exist.
    builder.cwd(command.get_current_dir().unwrap_or(Path::new("/")));
    command
        .get_envs()
        .filter_map(|(name, value)| Some((name, value?)))
        .for_each(|(name, value)| builder.env(name, value));
    builder
}

impl Pty {
    /// Starts a command of the launcher in a terminal with colours.
    pub fn run(command: &mut Command, size: (u16, u16)) -> Self {
        Self::start(builder(command.env("TERM", "xterm-256color")), size)
    }

    /// Starts a program in a terminal of this size.
    pub fn start(command: CommandBuilder, (columns, rows): (u16, u16)) -> Self {
        let size = PtySize { rows, cols: columns, pixel_width: 0, pixel_height: 0 };
        let pair = native_pty_system().openpty(size).unwrap();
        let before = termios(pair.master.as_ref());
        let mut reader = pair.master.try_clone_reader().unwrap();
        let writer = pair.master.take_writer().unwrap();
        let child = pair.slave.spawn_command(command).unwrap();
        let parser = vt100::Parser::new(
            NonZeroU16::new(rows).unwrap(),
            NonZeroU16::new(columns).unwrap(),
            0,
        );
        let received = Arc::new(Mutex::new(Received { raw: Vec::new(), screen: parser }));
        let reading = Arc::new(AtomicBool::new(true));
        let closing = Arc::new(AtomicBool::new(false));
        let (output, may_read, must_end) =
            (Arc::clone(&received), Arc::clone(&reading), Arc::clone(&closing));
        let reader = thread::spawn(move || {
            let mut chunk = [0; 16 * 1024];
            while !must_end.load(Ordering::SeqCst) {
                while !may_read.load(Ordering::SeqCst) {
                    thread::sleep(Duration::from_millis(2));
                }
                let Ok(length @ 1..) = reader.read(&mut chunk) else { return };
                let mut output = output.lock().unwrap_or_else(PoisonError::into_inner);
                output.raw.extend_from_slice(&chunk[..length]);
                output.screen.process(&chunk[..length]);
            }
        });
        Self {
            master: Some(pair.master),
            writer: Some(writer),
            slave: Some(pair.slave),
            child,
            received,
            reading,
            reader: Some(reader),
            closing,
            before,
            after: None,
        }
    }

    fn received<T>(&self, read: impl FnOnce(&Received) -> T) -> T {
        read(&self.received.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the text on the screen.
    pub fn text(&self) -> String {
        self.received(|r| r.screen.screen().contents())
    }

    /// Returns the number of written bytes.
    pub fn bytes(&self) -> usize {
        self.received(|r| r.raw.len())
    }

    /// Returns how many times this was written.
    pub fn count(&self, bytes: &str) -> usize {
        self.received(|r| r.raw.windows(bytes.len()).filter(|w| *w == bytes.as_bytes()).count())
    }

    /// Returns what was written after this many bytes.
    pub fn since(&self, byte: usize) -> String {
        self.received(|r| String::from_utf8_lossy(&r.raw[byte..]).into_owned())
    }

    /// Returns true if only ASCII was written.
    pub fn is_ascii(&self) -> bool {
        self.received(|r| r.raw.is_ascii())
    }

    /// Returns the codes of all styles.
    pub fn styles(&self) -> Vec<u16> {
        let text = self.received(|r| String::from_utf8_lossy(&r.raw).into_owned());
        let sequences = text.split("\x1b[").skip(1).filter_map(|rest| {
            let end = rest.find(|c: char| !(c.is_ascii_digit() || c == ';'))?;
            rest[end..].starts_with('m').then(|| rest[..end].to_owned())
        });
        sequences
            .flat_map(|codes| {
                codes.split(';').filter_map(|code| code.parse().ok()).collect::<Vec<_>>()
            })
            .collect()
    }

    /// Returns true while the alternate screen is used.
    pub fn is_fullscreen(&self) -> bool {
        self.received(|r| r.screen.screen().alternate_screen())
    }

    /// Waits until the screen shows this text.
    pub fn expect(&mut self, text: &str) {
        self.wait_for(text, |pty| pty.text().contains(text));
    }

    /// Waits for the end of a scale-up, and for the refresh after it. That refresh would change an
    /// open dialog, which then ignores a confirmation for a second.
    pub fn expect_new_clone(&mut self, name: &str) {
        self.expect(&format!("Added {name}"));
        self.wait_for("the refresh after the operation", |pty| {
            let text = pty.text();
            let shows_steps = text.contains("✓ created");
            !shows_steps && text.lines().any(|line| line.contains(name) && line.contains("healthy"))
        });
    }

    /// Waits for the first frame.
    pub fn expect_drawn(&mut self) {
        self.wait_for("the first frame", |pty| pty.is_fullscreen() && pty.count(END) > 0);
    }

    /// Waits for a condition.
    pub fn wait_for(&mut self, what: &str, mut condition: impl FnMut(&mut Self) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !condition(self) {
            assert!(
                Instant::now() < deadline,
                "timeout: waited for {what}. The screen shows:\n{}",
                self.text()
            );
            thread::sleep(Duration::from_millis(3));
        }
    }

    /// Waits until the program has handled all input so far: Ctrl-L comes after it, and repaints
    /// the screen.
    pub fn repaint(&mut self) {
        let before = self.bytes();
        self.keys("\x0c");
        self.wait_for("the screen to be repainted", |pty| {
            pty.since(before).contains(CLEAR) && pty.frame().is_some()
        });
    }

    /// Sends a key, and waits until it has changed the screen.
    pub fn press(&mut self, key: &str) {
        // The rest of a half-read frame would look like the effect of the key.
        let mut before = None;
        self.wait_for("a complete frame", |pty| {
            before = pty.frame();
            before.is_some()
        });
        self.keys(key);
        self.wait_for("the screen to change", |pty| {
            pty.frame().is_some_and(|text| Some(text) != before)
        });
    }

    /// Returns the text on the screen, unless a frame is incomplete.
    fn frame(&self) -> Option<String> {
        self.received(|r| r.raw.ends_with(END.as_bytes()).then(|| r.screen.screen().contents()))
    }

    /// Waits until a signal has stopped the program.
    pub fn wait_for_stop(&mut self) {
        self.wait_for("the program to stop", |pty| {
            let status =
                waitpid(Some(pty.pid()), WaitOptions::UNTRACED | WaitOptions::NOHANG).unwrap();
            status.is_some_and(|(_, status)| status.stopped())
        });
    }

    /// Sends keys as terminals do.
    pub fn keys(&mut self, keys: &str) {
        let writer = self.writer.as_mut().unwrap();
        writer.write_all(keys.as_bytes()).unwrap();
        writer.flush().unwrap();
    }

    /// Clicks on the first occurrence of this text.
    pub fn click(&mut self, text: &str) {
        let click = self.click_on(text);
        self.keys(&click);
    }

    /// Returns the sequence for a click on the first occurrence of this text.
    pub fn click_on(&mut self, text: &str) -> String {
        self.expect(text);
        let screen = self.text();
        let find = |(row, line): (usize, &str)| {
            Some((line[..line.find(text)?].chars().count() + 1, row + 1))
        };
        let (column, row) = screen.lines().enumerate().find_map(find).unwrap();
        let place = format!("{column};{row}");
        format!("\x1b[<0;{place}M\x1b[<0;{place}m")
    }

    /// Returns true if mouse reporting is on.
    pub fn uses_the_mouse(&self) -> bool {
        self.received(|r| r.screen.screen().mouse_protocol_mode() != MouseProtocolMode::None)
    }

    /// Changes the size.
    pub fn resize(&mut self, columns: u16, rows: u16) {
        let size = PtySize { rows, cols: columns, pixel_width: 0, pixel_height: 0 };
        let mut received = self.received.lock().unwrap_or_else(PoisonError::into_inner);
        let (rows, columns) = (NonZeroU16::new(rows).unwrap(), NonZeroU16::new(columns).unwrap());
        received.screen.screen_mut().set_size(rows, columns);
        drop(received);
        self.master.as_ref().unwrap().resize(size).unwrap();
    }

    /// Pauses or continues reading, like a frozen connection.
    pub fn read(&self, reading: bool) {
        self.reading.store(reading, Ordering::SeqCst);
    }

    /// Fills the system's buffers for the terminal, so that the program's next output blocks unless
    /// it is read.
    pub fn fill(&self) {
        let path = self.master.as_ref().unwrap().tty_name().unwrap();
        let terminal =
            open(path, OFlags::WRONLY | OFlags::NONBLOCK | OFlags::NOCTTY, Mode::empty()).unwrap();
        while rustix::io::write(&terminal, &[0; 256]).is_ok() {}
    }

    /// Closes the terminal, like a lost connection.
    pub fn hang_up(&mut self) {
        // The reading thread also has the terminal open. It ends after its next read, which this
        // key causes.
        self.closing.store(true, Ordering::SeqCst);
        self.keys("\x0c");
        self.reader.take().unwrap().join().unwrap();
        self.writer = None;
        self.slave = None;
        self.master = None;
    }

    pub fn pid(&self) -> Pid {
        Pid::from_raw(i32::try_from(self.child.process_id().unwrap()).unwrap()).unwrap()
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).unwrap();
    }

    /// Waits for this long.
    pub fn let_pass(&mut self, time: Duration) {
        let started_at = Instant::now();
        self.wait_for("time to pass", |_| started_at.elapsed() > time);
    }

    /// Waits until the program has ended. Returns its exit code.
    pub fn wait_for_end(&mut self) -> u32 {
        let mut code = None;
        self.wait_for("the end of the program", |pty| {
            code = pty.child.try_wait().unwrap();
            code.is_some()
        });
        self.drain();
        code.unwrap().exit_code()
    }

    /// Returns true if Ctrl-C has ended the program, which a shell shows as exit code 130.
    pub fn is_interrupted(&mut self) -> bool {
        let status = self.child.try_wait().unwrap();
        status.is_some_and(|status| {
            status.signal().is_some_and(|signal| signal.starts_with("Interrupt"))
        })
    }

    /// Reads the rest of the output, unless reading is paused.
    pub fn drain(&mut self) {
        if !self.reading.load(Ordering::SeqCst) || self.reader.is_none() {
            return;
        }
        self.after = Some(self.modes());
        self.slave = None;
        self.wait_for("the rest of the output", |pty| {
            pty.reader.as_ref().is_none_or(JoinHandle::is_finished)
        });
        self.reader.take().unwrap().join().unwrap();
    }

    /// Checks that the terminal is restored.
    pub fn assert_restored(&mut self) {
        self.wait_for("the screen to be restored", |pty| !pty.is_fullscreen());
        self.received(|r| {
            assert!(!r.screen.screen().hide_cursor(), "the cursor is hidden");
            assert!(!r.screen.screen().bracketed_paste(), "bracketed paste is on");
            assert_eq!(
                r.screen.screen().mouse_protocol_mode(),
                MouseProtocolMode::None,
                "the mouse is on"
            );
        });
        self.assert_modes_restored();
    }

    /// Checks that the modes of the terminal are restored.
    pub fn assert_modes_restored(&self) {
        assert_eq!(self.before, self.modes());
    }

    /// Returns the modes of the terminal. After the end of the program, they do not change any
    /// more.
    pub fn modes(&self) -> String {
        self.after.clone().unwrap_or_else(|| termios(self.master.as_ref().unwrap().as_ref()))
    }

    /// Returns the number of write calls of the thread with this name. Only Linux counts them.
    #[cfg(target_os = "linux")]
    pub fn writes_of(&self, thread: &str) -> usize {
        const NAME_BYTES_KEPT: usize = 15;
        let name = thread.get(..NAME_BYTES_KEPT).unwrap_or(thread);
        let read = |task: &Path, file| std::fs::read_to_string(task.join(file));
        let has_name = |task: &Path| read(task, "comm").is_ok_and(|comm| comm.trim() == name);

        let tasks = std::fs::read_dir(format!("/proc/{}/task", self.pid().as_raw_pid())).unwrap();
        let task = tasks
            .flatten()
            .map(|task| task.path())
            .find(|task| has_name(task))
            .expect("no such thread");

        let counters = read(&task, "io").unwrap();
        counters.lines().find_map(|line| line.strip_prefix("syscw: ")).unwrap().parse().unwrap()
    }
}

impl Drop for Pty {
    fn drop(&mut self) {
        self.read(true);
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn termios(master: &dyn MasterPty) -> String {
    format!("{:?}", master.get_termios().unwrap())
}

/// Returns the complete lines of a file that another process writes.
pub fn lines(file: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.split_inclusive('\n')
        .filter_map(|line| line.strip_suffix('\n'))
        .map(ToOwned::to_owned)
        .collect()
}
