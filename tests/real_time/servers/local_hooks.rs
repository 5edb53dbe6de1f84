//! Hooks on this machine that log in themselves.

use std::fs;
use std::process::{Command, Stdio};

use super::fleet::{Fleet, LATER, Running};
use crate::poll;

/// The hook runs `ssh` with these options.
fn fleet(options: &str) -> Fleet {
    let fleet = Fleet::start(0);
    fleet.write_program(
        "prepare",
        &format!(r#"env > ~/variables; ssh {options} "$DROPSCALE_PUBLIC_IP" 'touch ~/prepared'"#),
    );
    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &format!("{config}\nclone.prepare = './prepare'"));
    fleet
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_hook_logs_in_with_a_key_that_is_only_in_the_agent() {
    let fleet = fleet("-o StrictHostKeyChecking=accept-new");
    let (socket, mut agent) = (fleet.path("agent"), Command::new("ssh-agent"));
    agent.arg("-Da").arg(&socket);
    let _agent = Running::start(agent);
    let mut add = Command::new("ssh-add");
    add.arg(fleet.path("key")).env("SSH_AUTH_SOCK", &socket).stderr(Stdio::null());
    poll::until("agent", || add.status().unwrap().success());
    fs::remove_file(fleet.path("key")).unwrap();

    let (code, out, _) = fleet.run(&["up", "--yes"]);
    assert!(code == 1 && out.contains("Its SSH key was refused"), "{out}");
    let mut up = fleet.command(&["up", "--yes"]);
    let output = up.env("SSH_AUTH_SOCK", &socket).env("SSH_AGENT_PID", "1").output().unwrap();
    assert!(output.status.success() && fleet.path(LATER).join("prepared").exists(), "{output:?}");
    let variables = fs::read_to_string(fleet.path("variables")).unwrap();
    let names = variables.lines().filter_map(|line| Some(line.split_once('=')?.0));
    let known = ["PATH", "HOME", "SSH_AUTH_SOCK", "PWD", "SHLVL", "_"];
    assert_eq!(
        names.filter(|name| !name.starts_with("DROPSCALE_") && !known.contains(name)).count(),
        0,
        "{variables}"
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_hook_that_asks_on_the_terminal_fails_at_once() {
    let fleet = fleet("");
    let mut terminal = fleet.in_terminal(&["up", "--yes"]);
    terminal.expect("could not be prepared");
    assert_eq!(terminal.wait_for_end(), 1);
    assert!(
        terminal.since(0).replace("\r\n", " ").contains("a hook cannot ask")
            && !terminal.since(0).contains("yes/no"),
        "{}",
        terminal.text()
    );
    assert_eq!(
        (fleet.api.droplets(), fleet.api.tags("base", "dropscale:claim:")),
        (vec!["base".to_owned()], vec![])
    );
}
