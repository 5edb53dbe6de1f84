//! A program on a terminal of its own. The waits here know control sequences and names, but none of
//! the program's words, which differ between versions.

use std::io::{Read, Write};
use std::num::NonZeroU16;
use std::process::Command;
use std::thread;

use portable_pty::{Child, CommandBuilder, MasterPty, PtySize, native_pty_system};
use tokio::sync::watch;

use crate::Result;

const COLUMNS: u16 = 100;
const ROWS: u16 = 36;

/// Ctrl-L, after which the interface clears the screen and draws a whole frame.
const REDRAW_KEY: &str = "\x0c";
const CLEAR_SCREEN: &str = "\x1b[2J";
const END_OF_FRAME: &str = "\x1b[?2026l";

const END_OF_QUESTION: &str = "[y/N]";

/// The program is killed when this is dropped.
pub struct Terminal {
    child: Box<dyn Child + Send + Sync>,
    input: Box<dyn Write + Send>,
    /// Its sender is dropped when the program has exited.
    output: watch::Receiver<Output>,
    /// Keeps the terminal open.
    _master: Box<dyn MasterPty + Send>,
}

struct Output {
    bytes: Vec<u8>,
    parser: vt100::Parser,
}

impl Output {
    fn since(&self, start: usize) -> String {
        String::from_utf8_lossy(&self.bytes[start..]).into_owned()
    }

    fn screen(&self) -> String {
        self.parser.screen().contents()
    }
}

impl Terminal {
    pub fn start(command: &Command) -> Result<Self> {
        let size = PtySize { rows: ROWS, cols: COLUMNS, pixel_width: 0, pixel_height: 0 };
        let pair = native_pty_system().openpty(size)?;
        let reader = pair.master.try_clone_reader()?;
        let input = pair.master.take_writer()?;

        let rows = NonZeroU16::try_from(ROWS)?;
        let parser = vt100::Parser::new(rows, NonZeroU16::try_from(COLUMNS)?, 0);
        let (sender, output) = watch::channel(Output { bytes: Vec::new(), parser });
        let child = pair.slave.spawn_command(for_terminal(command))?;
        thread::spawn(move || read_output(reader, &sender));
        Ok(Self { child, input, output, _master: pair.master })
    }

    pub fn screen(&self) -> String {
        self.output.borrow().screen()
    }

    /// Sends keys in one piece. Those for a program that has exited are lost.
    pub fn send(&mut self, keys: &str) {
        let _ = self.input.write_all(keys.as_bytes());
    }

    /// Sends keys, and waits until the interface has drawn their effect. Keys are handled in order,
    /// so the frame for a Ctrl-L behind them proves that, however slow the machine is.
    pub async fn send_and_wait_for_frame(&mut self, keys: &str) {
        let start = self.output.borrow().bytes.len();
        self.send(keys);
        self.send(REDRAW_KEY);
        self.wait_until(|output| {
            let text = output.since(start);
            text.split_once(CLEAR_SCREEN).is_some_and(|(_, frame)| frame.contains(END_OF_FRAME))
        })
        .await;
    }

    /// Waits until the screen shows all these texts at once.
    pub async fn wait_for_texts(&mut self, texts: &[String]) {
        self.wait_until(|output| {
            let screen = output.screen();
            texts.iter().all(|text| screen.contains(text))
        })
        .await;
    }

    /// Waits for the question with this number. Returns false if the program exits instead.
    pub async fn wait_for_question(&mut self, number: usize) -> bool {
        self.wait_until(|output| output.since(0).matches(END_OF_QUESTION).count() >= number).await
    }

    /// Returns the exit status, in the form that a command without a terminal has.
    pub async fn wait_for_exit(&mut self) -> Result<String> {
        while self.output.changed().await.is_ok() {}
        let status = self.child.wait()?;
        Ok(match status.signal() {
            Some(signal) => format!("signal: {signal}"),
            None => format!("exit status: {}", status.exit_code()),
        })
    }

    /// Returns false if the program exits before the condition holds.
    async fn wait_until(&mut self, condition: impl FnMut(&Output) -> bool) -> bool {
        self.output.wait_for(condition).await.is_ok()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}

/// Returns the same command for a terminal. It inherits no variable.
fn for_terminal(command: &Command) -> CommandBuilder {
    let mut builder = CommandBuilder::new(command.get_program());
    builder.args(command.get_args());
    if let Some(folder) = command.get_current_dir() {
        builder.cwd(folder);
    }

    builder.env_clear();
    builder.env("TERM", "xterm-256color");
    builder.env("LANG", "C.UTF-8");
    for (name, value) in command.get_envs() {
        builder.env(name, value.unwrap_or_default());
    }
    builder
}

fn read_output(mut reader: impl Read, sender: &watch::Sender<Output>) {
    let mut buffer = [0; 8192];
    while let Ok(length @ 1..) = reader.read(&mut buffer) {
        sender.send_modify(|output| {
            output.bytes.extend_from_slice(&buffer[..length]);
            output.parser.process(&buffer[..length]);
        });
    }
}
