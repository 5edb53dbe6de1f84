//! Asks tmux and GNU screen what they pass on to the terminal. The variables inside them do not
//! say: tmux offers 256 colours even if it reduces them to eight.

use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::util::text::{is_utf8, locale};

/// How long to wait for an answer, so that a stopped tmux server cannot block the start.
const TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

const TMUX_FORMAT: &str = "#{client_utf8}|#{client_termname}|#{client_termfeatures}";

/// What tmux or screen passes on to the terminal that it runs in. The default means unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OuterTerminal {
    pub(crate) passes_utf8: Option<bool>,
    /// The `TERM` outside of tmux, unless tmux has found 256 colours whatever that name says.
    pub(crate) limiting_term: Option<String>,
}

impl OuterTerminal {
    /// Detects the outer terminal. This only runs a command inside tmux or screen.
    pub fn ask(variable: impl Fn(&str) -> Option<String>) -> Self {
        let is_set = |name| variable(name).is_some_and(|value| !value.is_empty());
        if is_set("TMUX") {
            let Some(output) = output_of("tmux", &["display-message", "-p", TMUX_FORMAT]) else {
                return Self::default();
            };
            return Self::from_tmux(&String::from_utf8_lossy(&output.stdout));
        }

        // screen only uses UTF-8 if every part of the locale is installed, and `locale` warns about
        // a missing one. `screen -Q` would flash a message.
        if is_set("STY") && locale(&variable).is_some() {
            let passes_utf8 = output_of("locale", &["charmap"])
                .map(|output| output.stdout.trim_ascii() == b"UTF-8" && output.stderr.is_empty());
            return Self { passes_utf8, limiting_term: None };
        }
        Self::default()
    }

    /// Reads the answer of tmux, whose fields are empty while no terminal is attached.
    pub fn from_tmux(answer: &str) -> Self {
        let fields: Vec<&str> = answer.trim().split('|').collect();
        let [utf8 @ ("0" | "1"), term, features] = fields[..] else { return Self::default() };

        let has_palette = features.split(',').any(|feature| matches!(feature, "256" | "RGB"));
        Self {
            passes_utf8: Some(utf8 == "1"),
            limiting_term: if has_palette { None } else { Some(term.to_owned()) },
        }
    }

    /// Returns true if characters beyond ASCII are legible.
    pub(crate) fn shows_utf8(&self, variable: impl Fn(&str) -> Option<String>) -> bool {
        if !is_utf8(&variable) {
            return false;
        }
        // Unlike most terminals, tmux and screen do not use UTF-8 without a locale.
        self.passes_utf8
            .unwrap_or_else(|| locale(&variable).is_some() || !is_multiplexed(&variable))
    }
}

/// Returns true inside tmux or screen. After `ssh` or `sudo`, only `TERM` still shows that.
pub(crate) fn is_multiplexed(variable: impl Fn(&str) -> Option<String>) -> bool {
    let is_set = |name| variable(name).is_some_and(|value| !value.is_empty());
    let term = variable("TERM").unwrap_or_default();
    is_set("TMUX") || is_set("STY") || term.starts_with("tmux") || term.starts_with("screen")
}

/// Returns the short output of a program, or `None` if it is missing, fails or hangs.
fn output_of(program: &str, arguments: &[&str]) -> Option<Output> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().ok()?;

    let start = Instant::now();
    while matches!(child.try_wait(), Ok(None)) {
        if start.elapsed() > TIMEOUT {
            // The output is not read, because a stopped tmux server keeps the pipe open.
            let _ = child.kill();
            let _ = child.wait();
            return None;
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    child.wait_with_output().ok().filter(|output| output.status.success())
}
