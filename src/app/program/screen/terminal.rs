//! Draws lines that are replaced by the next ones. Between two writes, the terminal has its usual
//! modes, so even a killed process leaves it usable.
//!
//! The cursor stays at the start of the first line, so no line is left behind if the terminal
//! rewraps the lines after a resize, or echoes Ctrl-C. Lines in its scrollback cannot be erased.

use std::io;

use crossterm::Command;
use crossterm::cursor::{MoveRight, MoveUp};
use crossterm::terminal::{Clear, ClearType, DisableLineWrap, EnableLineWrap};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;

use crate::app::program::printer::Stream;

#[derive(Debug, Default)]
pub struct Terminal {
    shown: Vec<String>,
}

impl Terminal {
    /// Writes output that stays, and then replaces the frame. Returns the first error.
    pub fn show(&mut self, output: &[(Stream, String)], mut frame: Vec<String>) -> io::Result<()> {
        if !frame.is_empty() && is_in_background() {
            frame.clear();
        }

        let mut result = Ok(());
        if !output.is_empty() {
            result = self.replace(Vec::new());
        }
        for (stream, text) in output {
            result = result.and(stream.write(text));
        }
        result.and(self.replace(frame))
    }

    /// Removes the frame, so that a shell can use its place.
    pub fn vacate(&mut self) -> io::Result<()> {
        if self.shown.is_empty() || !is_in_background() {
            return self.replace(Vec::new());
        }
        // The program that started this one has stopped first, so the prompt is there already.
        self.shown.clear();
        Stream::Err.write(&code(&Clear(ClearType::FromCursorDown)))
    }

    fn replace(&mut self, frame: Vec<String>) -> io::Result<()> {
        if frame == self.shown {
            return Ok(());
        }
        self.shown = frame;
        Stream::Err.write(&overwrite(&self.shown))
    }
}

/// Returns the codes that draw lines over the previous ones, since clearing first would flicker.
/// Wrapping is off, in case the terminal has just become narrower.
fn overwrite(lines: &[String]) -> String {
    let line_end = format!("{}\r\n", code(&Clear(ClearType::UntilNewLine)));
    let mut text = format!("\r{}{}", code(&DisableLineWrap), lines.join(&line_end));
    if lines.is_empty() {
        // If tmux is cleared from its top left corner, it saves the rows in its scrollback. The
        // cursor is often there after a pane has become narrower.
        text += &code(&Clear(ClearType::UntilNewLine));
        text += &code(&MoveRight(1));
    }
    text += &code(&Clear(ClearType::FromCursorDown));
    text += &code(&EnableLineWrap);

    text.push('\r');
    if let Ok(rows @ 1..) = u16::try_from(lines.len().saturating_sub(1)) {
        text += &code(&MoveUp(rows));
    }
    text
}

fn code(command: &impl Command) -> String {
    let mut code = String::new();
    let _ = command.write_ansi(&mut code);
    code
}

/// Returns true for a background job, which must not draw over the prompt of its shell.
fn is_in_background() -> bool {
    tcgetpgrp(io::stderr()).is_ok_and(|foreground| foreground != getpgrp())
}
