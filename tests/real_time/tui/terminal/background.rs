//! The question for the terminal's background. Here the test answers it, as late as it likes.

use tempfile::NamedTempFile;

use super::demo::{QUICK, demo};
use super::pty::{Pty, builder};

const QUESTION: &str = "\x1b]11;?";
const BLACK: &str = "\x1b]11;rgb:0000/0000/0000\x07\x1b[?64;1;22c";
/// As keys, its letters would open dialogs.
const PALE: &str = "\x1b]11;rgb:dada/dbdb/dddd\x1b\\\x1b[?65;1;9c";

/// Colours that only one palette has.
const MID_TONE: &str = "38;5;243m";
const ON_DARK: &str = "38;5;247m";
const DEEP_BLUE: &str = "38;5;25m";

fn start(arguments: &[&str]) -> (Pty, NamedTempFile) {
    let scenario = NamedTempFile::new().unwrap();
    std::fs::write(&scenario, QUICK).unwrap();
    let mut command = demo(arguments);
    command.arg("--scenario").arg(scenario.path());
    let mut pty = Pty::run(&mut command, (120, 36));
    pty.expect("web-base");
    (pty, scenario)
}

#[test]
fn the_colours_follow_each_answer_and_no_frame_waits_for_it() {
    let (mut pty, _scenario) = start(&[]);
    assert_eq!(pty.count(QUESTION), 1);
    assert!(pty.count(MID_TONE) > 0 && pty.count(ON_DARK) == 0);

    pty.keys(BLACK);
    pty.wait_for("the dark palette", |pty| pty.count(ON_DARK) > 0);

    pty.wait_for("another question", |pty| {
        pty.keys("\x0c");
        pty.count(QUESTION) == 2
    });
    for byte in PALE.chars() {
        pty.keys(&byte.to_string());
    }
    pty.wait_for("the light palette", |pty| pty.count(DEEP_BLUE) > 0);
    assert_eq!(pty.count("Cancel"), 0, "{}", pty.text());
}

#[test]
fn a_named_background_is_not_asked_for() {
    let (pty, _scenario) = start(&["--theme", "dark"]);
    assert!(pty.count(QUESTION) == 0 && pty.count(ON_DARK) > 0);
}

#[test]
fn a_terminal_that_never_answers_is_restored() {
    let (mut pty, _scenario) = start(&[]);
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
}

#[test]
fn gnu_screen_is_not_asked_even_from_a_shell() {
    let scenario = NamedTempFile::new().unwrap();
    std::fs::write(&scenario, QUICK).unwrap();
    let mut command = demo(&[]);
    command.env("STY", "1.test").arg("--scenario").arg(scenario.path());
    let mut in_shell = builder(&command);
    in_shell.get_argv_mut().splice(..0, ["/bin/sh", "-c", "\"$@\"; exit", "sh"].map(Into::into));

    let mut pty = Pty::start(in_shell, (120, 36));
    pty.expect("web-base");
    pty.keys("q");
    pty.wait_for_end();
    assert_eq!(pty.count(QUESTION), 0);
}
