//! The editor of `:config` and the `ssh` of `S`: their keys and signals reach nothing else, and the
//! interface always comes back.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use rustix::process::Signal;
use tempfile::TempDir;

use super::pty::Pty;
use crate::commands::program;
use crate::simulated_api::{Api, scenario};

const CTRL_C: &str = "\x03";
const CTRL_Z: &str = "\x1a";

/// The least time for which the dialog of a command has to be open.
const TIME_TO_READ: Duration = Duration::from_millis(1100);

/// Suspends itself like vim, like nano, and like `ssh`, and then waits for a line.
const SUSPENDS: &str = "kill -TSTP 0; kill -STOP 0; kill -TSTP $$; echo continued; read line";

struct Desk {
    pty: Pty,
    home: TempDir,
    _api: Api,
}

impl Desk {
    /// Starts the interface with this value of `VISUAL`.
    fn open(visual: &str) -> Self {
        let api = Api::of(&scenario(1, 0.25));
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join("My Editor")).unwrap();
        fs::write(home.path().join("config.toml"), "[clusters.web]\nmax = 30\n").unwrap();

        let mut command = program(home.path(), &api.url, &["--config", "config.toml"]);
        command.current_dir(home.path()).env("VISUAL", visual);
        command.env("PATH", format!("{}:/usr/bin:/bin", home.path().display()));
        let mut pty = Pty::run(&mut command, (120, 36));
        pty.expect("web001");
        Self { pty, home, _api: api }
    }

    fn install(&self, name: &str, script: &str) {
        let path = self.home.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o700)).unwrap();
    }

    /// Enters a line into the palette, once that shows this entry.
    fn enter(&mut self, line: &str, entry: &str) {
        self.pty.keys(":");
        self.pty.expect("enter choose");
        // As a paste, the line cannot be taken for keys.
        self.pty.keys(&format!("\x1b[200~{line}\x1b[201~"));
        self.pty.expect(entry);
        self.pty.keys("\r");
    }

    fn edit(&mut self, script: &str) {
        self.install("My Editor/edit", script);
        self.enter("config", "opens your editor");
    }

    /// Checks that the interface is back, reads keys, and restores the terminal.
    fn quit(mut self) {
        self.pty.expect("Overview");
        self.pty.repaint();
        self.pty.keys(CTRL_C);
        self.pty.wait_for_end();
        self.pty.assert_restored();
    }
}

#[test]
fn a_quoted_editor_opens_and_continues_however_it_is_suspended() {
    let mut desk = Desk::open(r#""./My Editor/edit" "--wait""#);
    desk.edit(&format!(r#"{SUSPENDS}; echo "got $line for $1"; read line"#));
    desk.pty.expect("continued");
    desk.pty.keys(CTRL_Z);
    desk.pty.keys("text\n");
    desk.pty.expect("got text for --wait");
    desk.pty.keys("\n");
    desk.quit();
}

#[test]
fn an_editor_behind_a_shell_survives_ctrl_z_and_ctrl_c() {
    let mut desk = Desk::open("MODE=quiet './My Editor/edit'");
    desk.edit(r#"trap '' INT; echo "is $MODE"; read line; echo "got $line"; read line"#);
    desk.pty.expect("is quiet");
    desk.pty.keys(&format!("{CTRL_Z}{CTRL_C}text\n"));
    desk.pty.expect("got text");
    desk.pty.keys("\n");
    desk.quit();
}

#[test]
fn a_signal_ends_the_editor_with_the_interface() {
    let mut desk = Desk::open("'./My Editor/edit'");
    desk.edit("trap 'echo ending; exit 1' TERM; echo editing; while :; do sleep 1; done");
    desk.pty.expect("editing");
    desk.pty.signal(Signal::TERM);
    assert_eq!(desk.pty.wait_for_end(), 143);
    assert_eq!((desk.pty.count("ending"), desk.pty.count("Press Enter")), (1, 0));
    desk.pty.assert_restored();
}

#[test]
#[ignore = "waits for a dialog"]
fn the_keys_of_ssh_do_not_reach_a_running_command() {
    let mut desk = Desk::open("");
    let script = format!(
        "case $* in
         *-G) ;;
         *BatchMode*) touch started; until [ -e may_end ]; do sleep 0.1; done; echo survived >&2 ;;
         *) {SUSPENDS} ;;
         esac"
    );
    desk.install("ssh", &script);
    desk.enter("run --on web001 true", "Run it at once");
    desk.pty.expect("Cancel");
    desk.pty.let_pass(TIME_TO_READ);
    desk.pty.keys("y");
    desk.pty.wait_for("the command", |_| desk.home.path().join("started").exists());

    // Without these pauses, the keys would count as typed text.
    desk.pty.let_pass(TIME_TO_READ);
    desk.pty.keys("i");
    desk.pty.expect("Each droplet");
    desk.pty.let_pass(TIME_TO_READ);
    desk.enter("ssh", "SSH session");
    desk.pty.expect("continued");
    desk.pty.keys(&format!("{CTRL_Z}{CTRL_C}"));
    desk.pty.expect("Overview");

    // These keys do not become signals at the question either.
    desk.install("new_ssh", "exit 255");
    fs::rename(desk.home.path().join("new_ssh"), desk.home.path().join("ssh")).unwrap();
    desk.enter("ssh", "SSH session");
    desk.pty.expect("ssh failed. Press Enter");
    desk.pty.keys(&format!("{CTRL_Z}{CTRL_C}"));
    desk.pty.expect("Overview");

    fs::write(desk.home.path().join("may_end"), "").unwrap();
    desk.enter("output", "output");
    desk.pty.expect("web001: survived");
    desk.quit();
}
