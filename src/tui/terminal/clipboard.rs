//! Copies text with an OSC 52 sequence, which works over SSH as well. Terminals may ignore it
//! without an answer. tmux and screen only pass it on inside their own sequences.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The program between this one and the terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Multiplexer {
    /// Nothing.
    #[default]
    None,
    Tmux,
    /// GNU screen.
    Screen,
}

/// The most bytes in one wrapped sequence, because GNU screen cuts off longer ones.
const MAX_CHUNK: usize = 240;

impl Multiplexer {
    /// Detects it from the environment. tmux also sets `TERM` to `screen`, so its own variable
    /// comes first, unless screen has inherited that.
    pub fn detect(variable: impl Fn(&str) -> Option<String>) -> Self {
        let is_set = |name: &str| variable(name).is_some_and(|value| !value.is_empty());
        let term = variable("TERM").unwrap_or_default();
        // screen repeats the name that it gives the terminal. A tmux inside of it only changes `TERM`.
        let termcap = variable("TERMCAP").unwrap_or_default();
        let is_named_by_screen = termcap.starts_with(&format!("SC|{term}|"));

        if is_set("TMUX") && !is_named_by_screen {
            Self::Tmux
        } else if is_set("STY") || term == "screen" || term.starts_with("screen.") {
            Self::Screen
        } else {
            Self::None
        }
    }

    pub fn copy(self, text: &str) -> String {
        let plain = format!("\x1b]52;c;{}\x07", STANDARD.encode(text));
        match self {
            Self::None => plain,
            // tmux accepts the plain sequence with `set-clipboard on`, and the wrapped one with
            // `allow-passthrough on`.
            Self::Tmux => format!("{plain}\x1bPtmux;{}\x1b\\", plain.replace('\x1b', "\x1b\x1b")),
            Self::Screen => {
                let mut wrapped = String::with_capacity(plain.len() * 2);
                let mut rest = plain.as_str();
                while !rest.is_empty() {
                    let (chunk, after) = rest.split_at(rest.len().min(MAX_CHUNK));
                    let _ = write!(wrapped, "\x1bP{chunk}\x1b\\");
                    rest = after;
                }
                wrapped
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn each_multiplexer_gets_its_own_sequence() {
        assert_eq!(Multiplexer::None.copy("203.0.113.7"), "\x1b]52;c;MjAzLjAuMTEzLjc=\x07");
        assert_eq!(
            Multiplexer::Tmux.copy("web"),
            "\x1b]52;c;d2Vi\x07\x1bPtmux;\x1b\x1b]52;c;d2Vi\x07\x1b\\"
        );
        assert_eq!(Multiplexer::Screen.copy("web"), "\x1bP\x1b]52;c;d2Vi\x07\x1b\\");
    }

    #[test]
    fn the_multiplexer_is_detected_from_the_environment() {
        let detect = |variables: &[(&str, &str)]| {
            Multiplexer::detect(|name| {
                variables.iter().find(|(n, _)| *n == name).map(|(_, v)| (*v).to_owned())
            })
        };
        assert_eq!(detect(&[("TERM", "xterm-256color")]), Multiplexer::None);
        assert_eq!(
            detect(&[("TERM", "screen-256color"), ("TMUX", "/run/tmux,1,0")]),
            Multiplexer::Tmux
        );
        assert_eq!(detect(&[("TERM", "screen.xterm-256color")]), Multiplexer::Screen);
        assert_eq!(detect(&[("TERM", "xterm"), ("STY", "1.pts")]), Multiplexer::Screen);

        let detect_nested = |term| {
            let termcap = ("TERMCAP", "SC|screen-bce|VT 100");
            detect(&[("TERM", term), termcap, ("STY", "1.pts"), ("TMUX", "/run/tmux,1,0")])
        };
        assert_eq!(detect_nested("screen-bce"), Multiplexer::Screen);
        assert_eq!(detect_nested("screen"), Multiplexer::Tmux);
    }

    proptest! {
        #[test]
        fn screen_never_gets_a_sequence_that_it_would_cut_off(text in ".{0,900}") {
            let copied = Multiplexer::Screen.copy(&text);
            let pieces: Vec<&str> = copied
                .split_terminator("\x1b\\")
                .map(|piece| piece.strip_prefix("\x1bP").unwrap())
                .collect();
            prop_assert!(pieces.iter().all(|piece| piece.len() <= MAX_CHUNK));
            prop_assert_eq!(pieces.concat(), Multiplexer::None.copy(&text));
            prop_assert!(copied.is_ascii());
        }
    }
}
