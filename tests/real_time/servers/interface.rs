//! A patch day in the real interface, with real logins and a real editor.

use std::fs;
use std::time::Duration;

use super::fleet::Fleet;
use crate::tui::terminal::pty::Pty;

/// The least time for which the dialog of a command has to be open.
const TIME_TO_READ: Duration = Duration::from_millis(1100);

/// Enters a line into the palette, once that shows this entry.
fn enter(pty: &mut Pty, line: &str, entry: &str) {
    pty.keys(":");
    pty.expect("enter choose");
    // As a paste, the line cannot be taken for keys.
    pty.keys(&format!("\x1b[200~{line}\x1b[201~"));
    pty.expect(entry);
    pty.keys("\r");
}

fn confirm(pty: &mut Pty, question: &str) {
    pty.expect(question);
    pty.let_pass(TIME_TO_READ);
    pty.keys("y");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn commands_run_on_the_droplets_and_their_output_cannot_control_the_terminal() {
    let fleet = Fleet::start(2);
    let mut pty = fleet.in_terminal(&[]);
    pty.expect("web002");
    let line = r"run --on web001,web002 printf '%s\033]0;title\007' $DROPLET";
    enter(&mut pty, line, "Run it at once");
    confirm(&mut pty, "Run on 2 droplets at once");
    pty.expect("web002: web002");
    assert_eq!((pty.count("\x1b]0;title"), pty.count(r"\x1b")), (0, 0));

    enter(&mut pty, "hosts --format ansible", "List the addresses");
    pty.expect("ansible_host");
    enter(&mut pty, "info", "Show the settings");
    pty.expect("config.toml");
    assert!(fleet.api.is_unchanged());
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_editor_gets_no_token_and_a_mistake_can_be_edited_again() {
    let fleet = Fleet::start(1);
    let seen = fleet.path("variables");
    let edit = r#"if grep -q 'max = 30' "$2"; then new=x; else new=12; fi
sed -i "s/^max = .*/max = $new/" "$2"
if [ $new = 12 ]; then sed -i '1i read_only = true' "$2"; fi"#;
    fleet.write_program("editor", &format!("env > {}\n{edit}", seen.display()));
    let mut command = fleet.command(&[]);
    command.env("EDITOR", "editor --wait").env("COPY", format!("dop_v1_{}", "0a".repeat(32)));
    let mut pty = Pty::run(&mut command, (120, 36));
    pty.expect("web001");

    enter(&mut pty, "config", "opens your editor");
    pty.expect("config.toml:3:");
    pty.expect("enter edit again");
    pty.keys("\r");
    pty.expect("clusters.web.max: 30 → 12");
    pty.expect("restart dropscale to use the new read_only");

    let variables = fs::read_to_string(seen).unwrap();
    assert!(variables.contains("EDITOR="), "{variables}");
    assert!(!variables.contains("TOKEN") && !variables.contains("dop_v1"), "{variables}");
}
