//! Starts, keys and ends. The terminal is always restored.

use portable_pty::CommandBuilder;
use rustix::process::Signal;
use tempfile::{NamedTempFile, TempPath};

use super::actor::{self, Role, UP};
use super::pty::{Pty, lines};

const SIZE: (u16, u16) = (120, 36);

fn journal() -> TempPath {
    NamedTempFile::new().unwrap().into_temp_path()
}

pub fn start(role: Role) -> (Pty, TempPath) {
    let journal = journal();
    let mut pty = Pty::start(actor::command(role, &journal), SIZE);
    pty.expect_drawn();
    (pty, journal)
}

pub fn ticks(journal: &TempPath) -> usize {
    lines(journal).iter().filter(|line| *line == "tick").count()
}

#[test]
fn quitting_restores_the_terminal() {
    let (mut pty, _journal) = start(Role::Calm);
    pty.expect("web-base");
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
}

#[test]
fn ctrl_c_restores_the_terminal() {
    let (mut pty, _journal) = start(Role::Calm);
    pty.keys("?\x03");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
}

#[test]
fn a_pasted_log_is_cut_and_ctrl_c_works_even_if_a_paste_never_ends() {
    let log = "GET /cart 200\r".repeat(10_000);
    for field in ["/", ":"] {
        let (mut pty, _journal) = start(Role::Calm);
        pty.keys(&format!("{field}\x1b[200~{log}\x1b[201~"));
        pty.expect("Kept only 1,000 characters");
        pty.keys(&format!("\x1b[200~{log}\x03"));
        assert_eq!(pty.wait_for_end(), 0);
        pty.assert_restored();
    }
}

#[test]
fn keys_that_tmux_sends_together_with_escape_all_count() {
    let (mut pty, _journal) = start(Role::Calm);
    pty.keys("/web00x\x08\r");
    pty.expect("matching \"web00\"");
    pty.keys("?\x1b\x1b");
    pty.expect("web-base");
    pty.keys("u\x1b?");
    pty.expect("This page");
    pty.keys("\x1b\x03");
    assert_eq!(pty.wait_for_end(), 0);
}

#[test]
fn signals_restore_the_terminal() {
    for (signal, code) in
        [(Signal::TERM, 143), (Signal::INT, 130), (Signal::HUP, 129), (Signal::QUIT, 131)]
    {
        let (mut pty, _journal) = start(Role::Calm);
        pty.signal(signal);
        assert_eq!(pty.wait_for_end(), code);
        pty.assert_restored();
    }
}

#[test]
fn a_panic_restores_the_terminal_and_is_printed() {
    let journal = journal();
    let mut pty = Pty::start(actor::command(Role::Panicking, &journal), SIZE);
    assert_eq!(pty.wait_for_end(), 101);
    pty.assert_restored();
    assert!(pty.count("\x1b[?1049h") == 1, "the alternate screen was used");
    pty.expect("test panic of the interface");
    pty.expect("dropscale crashed");
}

#[test]
fn an_error_restores_the_terminal_and_is_printed() {
    let (mut pty, _journal) = start(Role::Ending);
    pty.keys("r");
    assert_eq!(pty.wait_for_end(), 1);
    pty.assert_restored();
    pty.expect("the control loop stopped");
}

#[test]
fn a_panic_of_the_worker_is_printed_after_the_terminal_is_restored() {
    let (mut pty, _journal) = start(Role::Crashing);
    pty.keys("r");
    assert_eq!(pty.wait_for_end(), 1);
    pty.assert_restored();
    assert_eq!(pty.count("test panic of the worker"), 1, "printed once:\n{}", pty.text());
}

#[test]
fn without_colours_bold_and_reverse_are_kept() {
    let journal = journal();
    let mut command = actor::command(Role::Calm, &journal);
    command.env("NO_COLOR", "1");
    let mut pty = Pty::start(command, SIZE);
    pty.expect("web-base");
    pty.keys("u");
    pty.expect("Cancel");
    let codes = pty.styles();
    let is_color = |code: &u16| matches!(code, 30..=38 | 40..=48 | 90..=107);
    assert!(!codes.iter().any(is_color), "{codes:?}");
    assert!(codes.contains(&1) && codes.contains(&7), "{codes:?}");
}

#[test]
fn the_linux_console_gets_only_eight_colours() {
    let journal = journal();
    let mut command = actor::command(Role::Calm, &journal);
    command.env("TERM", "linux");
    let mut pty = Pty::start(command, SIZE);
    pty.expect("web-base");
    pty.keys("u");
    pty.expect("Cancel");
    let codes = pty.styles();
    assert!(
        codes.iter().all(|code| matches!(code, 0 | 1 | 2 | 7 | 30..=37 | 39..=47 | 49)),
        "{codes:?}"
    );
    assert!(codes.iter().any(|code| matches!(code, 31..=37)), "{codes:?}");
}

#[test]
fn a_locale_without_utf8_gets_plain_ascii() {
    let journal = journal();
    let mut command = actor::command(Role::Calm, &journal);
    command.env("LANG", "C");
    let mut pty = Pty::start(command, SIZE);
    pty.expect("web-base");
    for keys in ["?", "\x1b", "c", "c", "e", "e", "o", "o", ":", "\x1b", "x", "\x1b", "u"] {
        pty.press(keys);
    }
    pty.expect("Cancel");
    assert!(pty.is_ascii());
}

#[test]
fn a_stopped_process_restores_the_terminal_until_it_continues() {
    let (mut pty, _journal) = start(Role::Calm);
    pty.signal(Signal::TSTP);
    pty.assert_restored();
    pty.wait_for_stop();
    let frames = pty.count("\x1b[?2026h");
    pty.signal(Signal::CONT);
    pty.wait_for("a complete frame", |pty| {
        pty.is_fullscreen() && pty.count("\x1b[?2026h") > frames
    });
    pty.expect("web-base");
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
}

#[test]
fn ctrl_z_and_fg_switch_between_shell_and_interface() {
    let journal = journal();
    let mut shell = CommandBuilder::new("/bin/sh");
    shell.arg("-i");
    shell.env("PS1", "ready> ");
    let mut pty = Pty::start(shell, SIZE);
    pty.expect("ready>");
    let shell_modes = pty.modes();
    pty.keys(&format!("{}\n", actor::shell_line(Role::Calm, &journal)));
    pty.expect_drawn();
    // Keys that are sent earlier may still be read by the program.
    let is_in_shell =
        |pty: &mut Pty| !pty.is_fullscreen() && pty.text().trim_end().ends_with("ready>");
    pty.keys("\x1a");
    pty.wait_for("the shell", is_in_shell);
    assert_eq!(pty.modes(), shell_modes);
    pty.keys("fg\n");
    pty.wait_for("the interface", |pty| pty.is_fullscreen());
    pty.expect("web-base");
    assert_ne!(pty.modes(), shell_modes);
    pty.keys("q");
    pty.wait_for("the shell", is_in_shell);
    assert_eq!(pty.modes(), shell_modes);
    pty.keys("exit 7\n");
    assert_eq!(pty.wait_for_end(), 7);
}

#[test]
fn ctrl_z_does_nothing_without_a_shell() {
    let (mut pty, _journal) = start(Role::Calm);
    pty.keys("\x1a");
    pty.expect("There is no shell to return to");
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
}

#[test]
fn confirmed_changes_reach_the_worker() {
    let (mut pty, journal) = start(Role::Calm);
    pty.keys("u");
    pty.expect("Adds      web004");
    pty.keys("\r");
    pty.wait_for("the cancellation", |pty| !pty.text().contains("Adds      web004"));
    pty.keys("u");
    pty.expect("Adds      web004");
    assert!(lines(&journal).is_empty());
    pty.keys("y");
    pty.wait_for("the command", |_| lines(&journal).contains(&UP.to_owned()));
    pty.keys("d");
    pty.expect("Deletes   web003");
    pty.keys("\t\r");
    pty.wait_for("the command", |_| lines(&journal).len() == 2);
    assert!(
        lines(&journal)[1].contains("Down(Droplets([DropletId(1003)]))"),
        "{:?}",
        lines(&journal)
    );
}

#[test]
fn a_word_removes_no_clone_until_the_dialog_is_answered() {
    let (mut pty, journal) = start(Role::Calm);
    pty.keys("tidy");
    pty.expect("Not confirmed: that looked like a word");
    pty.expect("Deletes   web003");
    assert!(lines(&journal).is_empty());

    // An arrow key ends the word, as a pause does.
    pty.keys("\x1b[Cy");
    pty.wait_for("the command", |_| !lines(&journal).is_empty());
    assert!(lines(&journal)[0].contains("Down(Droplets([DropletId(1003)]))"));
}

#[test]
fn commands_are_found_by_their_names() {
    let (mut pty, journal) = start(Role::Calm);
    pty.keys(":");
    pty.expect("Command");
    pty.keys("range 12h");
    pty.expect("Show the last 12h");
    pty.keys("\r");
    pty.wait_for("the command", |_| !lines(&journal).is_empty());
    assert_eq!(lines(&journal), ["Range { cluster: 0, range: 43200s }"]);
    pty.keys(":scale_up\r");
    pty.expect("Add (y)");
    pty.keys("\r:quit\r");
    assert_eq!(pty.wait_for_end(), 0);
    assert_eq!(lines(&journal).len(), 1, "Enter has cancelled the confirmation");
}

#[test]
fn copied_text_reaches_the_terminal_through_tmux() {
    let (mut pty, _journal) = start(Role::Calm);
    pty.press("e");
    pty.keys("y");
    pty.wait_for("the clipboard", |pty| pty.count("\x1b]52;c;") == 1);
    let journal = journal();
    let mut command = actor::command(Role::Calm, &journal);
    command.env("TMUX", "/tmp/tmux-0/default,1,0");
    let mut pty = Pty::start(command, SIZE);
    pty.expect_drawn();
    pty.keys("y");
    pty.wait_for("the clipboard", |pty| pty.count("\x1bPtmux;\x1b\x1b]52;c;") == 1);
    pty.expect("if your terminal allows it");
}

#[test]
fn pages_are_saved_in_new_files() {
    let (journal, folder) = (journal(), tempfile::tempdir().unwrap());
    let mut command = actor::command(Role::Calm, &journal);
    command.cwd(folder.path());
    let mut pty = Pty::start(command, SIZE);
    pty.expect_drawn();
    let files = [("x", "droplets", "", 5), ("x", "droplets", "-2", 5), ("ex", "events", "", 7)];
    for (keys, page, number, lines) in files {
        pty.keys(keys);
        pty.expect("Save in the current folder as");
        pty.keys("\r");
        let name = format!("dropscale-web-{page}-20251124T120000Z{number}.csv");
        pty.expect(&format!("Saved {name} in "));
        let text = std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!(text.lines().count(), lines, "{text}");
    }
}

#[test]
fn pasted_text_is_never_a_key() {
    let (mut pty, journal) = start(Role::Calm);
    pty.keys("\x1b[200~u\ry\x1b[201~");
    pty.keys("r");
    pty.wait_for("the key after it", |_| !lines(&journal).is_empty());
    assert_eq!(lines(&journal), ["Refresh { cluster: 0 }"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_terminal_that_does_not_read_blocks_neither_the_worker_nor_signals() {
    let (mut pty, journal) = start(Role::Restless);
    pty.read(false);
    // Fills the buffers of the system, until no key is handled any more.
    let handled = |journal: &TempPath| {
        lines(journal).iter().filter(|line| line.starts_with("Refresh")).count()
    };
    let mut sent = (0, 0);
    pty.wait_for("a stuck write", |pty| {
        if handled(&journal) > sent.0 || sent.1 == 0 {
            sent = (handled(&journal), ticks(&journal));
            pty.keys("r");
        }
        ticks(&journal) > sent.1 + 100
    });
    pty.signal(Signal::TERM);
    let code = pty.wait_for_end();
    assert_eq!(code, 143);
    pty.assert_modes_restored();
}

#[test]
fn the_program_ends_after_the_terminal_is_gone() {
    let (mut pty, _journal) = start(Role::Restless);
    pty.hang_up();
    let code = pty.wait_for_end();
    assert_eq!(code, 129);
}

#[test]
fn the_program_ends_without_a_signal_after_the_terminal_is_gone() {
    // Only the shell gets the signal, and ignores it.
    let journal = journal();
    let mut shell = CommandBuilder::new("/bin/sh");
    shell.arg("-c");
    shell.arg(format!(
        "trap '' HUP; {}; echo ended $? >> '{}'",
        actor::shell_line(Role::Calm, &journal),
        journal.display()
    ));
    let mut pty = Pty::start(shell, SIZE);
    pty.expect_drawn();
    pty.hang_up();
    pty.wait_for("the end", |_| lines(&journal).iter().any(|line| line == "ended 129"));
}

#[test]
fn without_a_terminal_there_is_an_error() {
    let journal = journal();
    let mut command = std::process::Command::new("/bin/sh");
    command.arg("-c").arg(format!("{} </dev/null", actor::shell_line(Role::Calm, &journal)));
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        stderr.contains("standard input is not a terminal") && stderr.contains("dropscale status"),
        "{stderr}"
    );
    assert!(!String::from_utf8_lossy(&output.stdout).contains('\x1b'));
}

#[test]
fn enter_on_the_keypad_may_be_a_line_feed() {
    let (mut pty, journal) = start(Role::Calm);
    pty.keys(":refresh\n");
    pty.wait_for("the command", |_| !lines(&journal).is_empty());
    assert_eq!(lines(&journal), ["Refresh { cluster: 0 }"]);
}
