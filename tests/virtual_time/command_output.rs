//! What a person sees of a command's output: the last state of each line, and nothing that could
//! control the terminal.

use std::num::NonZeroU16;

use dropscale::io::ssh::RemoteResult;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

fn shown(output: &str) -> String {
    RemoteResult::ended(0, output).stdout.last_states()
}

#[test]
fn progress_and_colours_leave_only_their_text() {
    for (output, expected) in [
        ("(Reading ... \r(Reading ... 5%\r(Reading ... 7 files)\r\n", "(Reading ... 7 files)\n"),
        ("\x1b[1;32mUnpacking\x1b(B\x1b[m\x0f shop\x1b[K\r\n\x1b[0m", "Unpacking shop\n"),
        ("Receiving: 99% (of many)\rdone\x1b[K\n\nnext", "done\n\nnext\n"),
        ("0% [Working]\r            \rHit:1\n", "Hit:1\n"),
        ("waiting |\x08/\x08-\x08ok\x07", "waiting ok\n"),
        ("⠙\x1b[1G\x1b[0Kadded\n100%\x1b[1K\rok\n", "added\nok\n"),
        ("nginx\x1b[60G[ OK ]", "nginx [ OK ]\n"),
        ("\x1b]8;;https://example.com\x1b\\link\x1b]8;;\x1b\\", "link\n"),
        ("name\tstate\0größe\u{202e}", "name\tstate\\x00größe\\u{202e}\n"),
        ("error\n\x1b[1A\x1b[2Kfine\x1b[2J", "error\nfine\n"),
        ("\x1b]0;never ends\nerror\n", "\nerror\n"),
        ("", ""),
    ] {
        assert_eq!(shown(output), expected, "{output:?}");
    }
}

/// The parts of a progress display. None of them leaves a gap, which would be shortened.
const DRAWING: &[&str] = &[
    "a",
    "42%",
    "größe",
    " ",
    "\r",
    "\x08",
    "\x07",
    "\x1b[K",
    "\x1b[0J",
    "\r\x1b[2K",
    "\x1b[G",
    "\x1b[2D",
    "\x1b[1;32m",
    "\x1b[m",
    "\x1b[?25l",
    "\x1b]0;title\x07",
    "\r\n",
];

/// Whole, broken and hostile sequences.
const NOISE: &[&str] = &[
    "\x1b",
    "[",
    "]",
    "P",
    "_",
    "\\",
    "?",
    ";",
    ":",
    "1",
    "2",
    "65535",
    "m",
    "A",
    "C",
    "G",
    "J",
    "K",
    "\r",
    "\x08",
    "\x07",
    "\0",
    "\t",
    "\x18",
    "\x7f",
    "\u{9b}",
    "\u{9c}",
    "\u{202e}",
    "é",
    "日",
    "\x1b[65535C",
    "\x1b]52;c;",
    "\x1b[31m",
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn each_line_is_what_a_terminal_shows(parts in vec(select(DRAWING), 0..20)) {
        let output = parts.concat();
        let size = |cells| NonZeroU16::new(cells).unwrap();
        let mut terminal = vt100::Parser::new(size(21), size(101), 0);
        terminal.process(output.as_bytes());

        let trimmed = |text: String| {
            text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n").trim_end().to_owned()
        };
        prop_assert_eq!(trimmed(shown(&output)), trimmed(terminal.screen().contents()));
    }

    #[test]
    fn no_line_controls_the_terminal_or_changes_another(parts in vec(select(NOISE), 0..40)) {
        let noise = parts.concat();
        let text = shown(&format!("first\n{noise}\nlast"));
        let line = text.strip_prefix("first\n").and_then(|rest| rest.strip_suffix("\nlast\n"));
        prop_assert!(line.is_some(), "{text:?}");

        let line = line.unwrap();
        let controls = |c: char| c != '\t' && (c.is_control() || c == '\u{202e}');
        prop_assert!(!line.contains(controls), "{line:?}");
        prop_assert!(line.len() <= 4 * noise.len(), "{line:?}");
    }
}
