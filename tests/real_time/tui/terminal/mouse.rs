//! The mouse: off by default, always restored, and what clicks do.

use std::time::Duration;

use portable_pty::CommandBuilder;
use rustix::process::Signal;
use tempfile::{NamedTempFile, TempPath};

use super::actor::{self, Role, UP};
use super::pty::{Pty, lines};

const ON: &str = "\x1b[?1000h\x1b[?1006h";
const OFF: &str = "\x1b[?1006l\x1b[?1000l";
/// All modes of mouse reporting.
const MODES: [u16; 8] = [9, 1000, 1001, 1002, 1003, 1005, 1006, 1015];
/// A little more than the longest double click.
const DOUBLE_CLICK: Duration = Duration::from_millis(550);
const WHEEL_DOWN: &str = "\x1b[<65;40;12M";
const WHEEL_UP: &str = "\x1b[<64;40;12M";

fn command(role: Role, journal: &TempPath) -> CommandBuilder {
    let mut command = actor::command(role, journal);
    command.env(actor::MOUSE, "1");
    command
}

fn journal() -> TempPath {
    NamedTempFile::new().unwrap().into_temp_path()
}

fn start(size: (u16, u16)) -> (Pty, TempPath) {
    let journal = journal();
    let mut pty = Pty::start(command(Role::Calm, &journal), size);
    pty.expect_drawn();
    pty.expect("web-base");
    (pty, journal)
}

/// Checks that the mouse was turned on and off this many times.
fn assert_toggled(pty: &Pty, times: usize) {
    assert_eq!((pty.count(ON), pty.count(OFF)), (times, times));
    for mode in MODES {
        let expected = if matches!(mode, 1000 | 1006) { times } else { 0 };
        let toggled =
            [format!("\x1b[?{mode}h"), format!("\x1b[?{mode}l")].map(|bytes| pty.count(&bytes));
        assert_eq!(toggled, [expected; 2], "mode {mode}");
    }
}

#[test]
fn the_mouse_is_off_by_default() {
    let journal = journal();
    let mut pty = Pty::start(actor::command(Role::Calm, &journal), (120, 36));
    pty.expect("web002");
    // Another program may have left it on.
    pty.click("web002");
    pty.click("q quit");
    pty.keys(WHEEL_DOWN);
    pty.keys("\r");
    pty.wait_for("the key after it", |_| !lines(&journal).is_empty());
    assert_eq!(
        lines(&journal),
        ["Inspect { cluster: 0, droplet: Some(DropletId(1000)) }"],
        "the first row is selected"
    );
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
    assert_toggled(&pty, 0);
}

#[test]
fn the_mouse_is_turned_off_after_quitting_and_after_signals() {
    let (mut pty, _journal) = start((120, 36));
    assert!(pty.uses_the_mouse());
    pty.click("q quit");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
    assert_toggled(&pty, 1);
    for (signal, code) in
        [(Signal::TERM, 143), (Signal::INT, 130), (Signal::HUP, 129), (Signal::QUIT, 131)]
    {
        let (mut pty, _journal) = start((120, 36));
        pty.signal(signal);
        assert_eq!(pty.wait_for_end(), code);
        pty.assert_restored();
        assert_toggled(&pty, 1);
    }
}

#[test]
fn the_mouse_is_turned_off_after_panics_and_errors() {
    for (role, code) in [(Role::Panicking, 101), (Role::Ending, 1), (Role::Crashing, 1)] {
        let journal = journal();
        let mut pty = Pty::start(command(role, &journal), (120, 36));
        pty.keys("r");
        assert_eq!(pty.wait_for_end(), code, "{role:?}");
        pty.assert_restored();
        assert_toggled(&pty, 1);
    }
}

#[test]
fn the_mouse_is_off_between_ctrl_z_and_fg() {
    let journal = journal();
    let mut shell = CommandBuilder::new("/bin/sh");
    shell.arg("-i");
    shell.env("PS1", "ready> ");
    shell.env(actor::MOUSE, "1");
    let mut pty = Pty::start(shell, (120, 36));
    pty.expect("ready>");
    pty.keys(&format!("{}\n", actor::shell_line(Role::Calm, &journal)));
    pty.expect_drawn();
    let is_in_shell =
        |pty: &mut Pty| !pty.is_fullscreen() && pty.text().trim_end().ends_with("ready>");
    pty.keys("\x1a");
    pty.wait_for("the shell", is_in_shell);
    assert!(!pty.uses_the_mouse());
    assert_toggled(&pty, 1);
    pty.keys("fg\n");
    pty.wait_for("the interface", |pty| pty.is_fullscreen() && pty.uses_the_mouse());
    pty.expect("web-base");
    pty.keys("q");
    pty.wait_for("the shell", is_in_shell);
    assert!(!pty.uses_the_mouse());
    assert_toggled(&pty, 2);
    pty.keys("exit 7\n");
    assert_eq!(pty.wait_for_end(), 7);
}

#[test]
fn the_mouse_is_off_while_the_process_is_stopped() {
    let (mut pty, _journal) = start((120, 36));
    pty.signal(Signal::TSTP);
    pty.assert_restored();
    pty.wait_for_stop();
    pty.signal(Signal::CONT);
    pty.wait_for("the interface", |pty| pty.is_fullscreen() && pty.uses_the_mouse());
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
    assert_toggled(&pty, 2);
}

#[test]
fn a_click_selects_a_row_and_one_more_opens_it() {
    let (mut pty, journal) = start((120, 36));
    pty.click("web002");
    pty.repaint();
    assert!(lines(&journal).is_empty());
    pty.click("web002");
    pty.wait_for("the command", |_| !lines(&journal).is_empty());
    assert_eq!(lines(&journal), ["Inspect { cluster: 0, droplet: Some(DropletId(1002)) }"]);
    pty.expect("esc back");
    pty.click("esc back");
    pty.click("LOAD");
    pty.expect("LOAD▼");
    pty.click("LOAD▼");
    pty.expect("LOAD▲");
}

#[test]
fn a_click_opens_a_confirmation_and_another_one_confirms_it() {
    let (mut pty, journal) = start((80, 24));
    pty.click("u scale up");
    pty.expect("Adds      web004");
    pty.click("[ Cancel ]");
    pty.wait_for("the confirmation to close", |pty| !pty.text().contains("Cancel"));
    // A slow connection delivers several clicks at once. None of them confirms what was not drawn
    // yet.
    let place = "\x1b[<0;2;24M\x1b[<0;2;24m";
    pty.keys(&place.repeat(5));
    pty.expect("Adds      web004");
    pty.repaint();
    assert!(lines(&journal).is_empty());
    let click = pty.click_on("Add (y)");
    pty.wait_for("the command", |pty| {
        // A click that follows another one too soon is part of a double click.
        pty.let_pass(DOUBLE_CLICK);
        pty.keys(&click);
        pty.repaint();
        !lines(&journal).is_empty()
    });
    assert_eq!(lines(&journal)[0], UP);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_click_on_a_paused_display_selects_a_row() {
    let journal = journal();
    // A changing recommendation would add a warning to the confirmation, and move its buttons.
    let mut pty = Pty::start(command(Role::Drifting, &journal), (120, 36));
    pty.expect_drawn();
    pty.keys("Z");
    pty.expect("FROZEN");
    pty.click("web002");
    pty.repaint();
    pty.expect("FROZEN");
    pty.click("u scale up");
    pty.expect("[ Cancel ]");
    assert!(!pty.text().contains("FROZEN"), "{}", pty.text());
    pty.click("[ Cancel ]");
    pty.wait_for("the confirmation to close", |pty| !pty.text().contains("Cancel"));
    assert!(lines(&journal).iter().all(|line| line == "tick"));
}

#[test]
fn the_wheel_scrolls_what_is_in_front() {
    let journal = journal();
    let mut pty = Pty::start(command(Role::Many, &journal), (80, 24));
    pty.expect("web-base");
    pty.keys(&WHEEL_DOWN.repeat(10));
    pty.wait_for("the droplets to scroll", |pty| !pty.text().contains("web-base"));
    pty.keys(&WHEEL_UP.repeat(10));
    pty.expect("web-base");
    // The mouse is below the smaller screen.
    pty.resize(80, 16);
    pty.wait_for("the smaller screen", |pty| {
        pty.text().lines().nth(15).is_some_and(|line| line.contains("q quit"))
    });
    pty.keys("\x1b[<0;40;20M\x1b[<0;40;20m");
    pty.repaint();
    pty.expect("NAME");
    pty.keys("?");
    pty.expect("This page");
    pty.keys(WHEEL_DOWN);
    pty.wait_for("the help to scroll", |pty| !pty.text().contains("This page"));
    pty.keys(WHEEL_UP);
    pty.expect("This page");
    pty.keys("\x1b");
    pty.wait_for("the help to close", |pty| !pty.text().contains("This page"));
}

#[test]
fn the_rest_of_a_report_that_arrives_late_presses_no_keys() {
    let (mut pty, _journal) = start((120, 36));
    // As keys, the rest would change the tab. The click itself would quit.
    let click = pty.click_on("q quit");
    for (start, rest) in [click.split_at(1), click.split_at(2)] {
        pty.keys("?");
        pty.expect("This page");
        pty.keys(start);
        pty.wait_for("the start to count as escape", |pty| !pty.text().contains("This page"));
        pty.keys(rest);
        pty.repaint();
        pty.keys("u");
        pty.expect("[ Cancel ]");
        pty.keys("n");
        pty.wait_for("the confirmation to close", |pty| !pty.text().contains("[ Cancel ]"));
        pty.expect("NAME");
    }
}
