//! The real program with the simulated API. This file has what the tests share.

mod adopt;
mod advice;
mod attachments;
mod auto;
mod bad_days;
mod busy;
mod consent;
mod errors;
mod habits;
mod hosts;
mod init;
mod learned_limit;
mod looking;
mod output;
mod progress;
mod reboot;
mod refused_writes;
mod rehearse;
mod report;
mod scale;
mod series;
mod set_aside;
mod shutdown;
mod temporary_clone;
mod unconfirmed;
mod usage;
mod wait;
mod watch;

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use dropscale::simulator::Scenario;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::launcher;
use crate::simulated_api::{Api, scenario};
use crate::tui::terminal::pty;

const TOKEN: &str = "dop_v1_0123456789abcdef";

/// The program with the variables of `scale.go`.
pub fn program(home: &Path, api: &str, arguments: &[&str]) -> Command {
    let mut command = launcher::dropscale(home);
    let variables = [
        ("API_TOKEN", TOKEN),
        ("BASE_DROPLET", "base"),
        ("SNAPSHOT", "snap"),
        ("CLUSTER_TAG", "web"),
        ("CLONE_PREFIX", "web"),
        ("LOAD_BALANCER", "lb"),
        ("DIGITALOCEAN_API_URL", api),
    ];
    command.envs(variables).args(arguments);
    command
}

/// Runs the program. Checks that it never prints the token, and that standard output is one JSON
/// document.
pub fn run(api: &str, arguments: &[&str]) -> (i32, Value, String) {
    let home = tempfile::tempdir().unwrap();
    let output = program(home.path(), api, arguments).output().unwrap();
    let (out, err) =
        (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
    assert!(!format!("{out}{err}").contains(TOKEN), "{out}{err}");
    let document =
        serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error} in {out:?} ({err})"));
    (output.status.code().unwrap(), document, err)
}

fn keys(value: &Value) -> Vec<&str> {
    value.as_object().unwrap().keys().map(String::as_str).collect()
}

/// Runs the program in a terminal. Returns its exit code and the output.
pub fn in_terminal(api: &str, arguments: &[&str], typed: &str) -> (u32, String) {
    let home = tempfile::tempdir().unwrap();
    type_into(&program(home.path(), api, arguments), typed)
}

/// Returns the exit code, and what stays on a wide terminal.
pub fn type_into(plain: &Command, typed: &str) -> (u32, String) {
    answer_in_columns(plain, "", typed, 400)
}

/// Types once the program has written `prompt`. Returns the exit code and the final screen.
pub fn answer_in_columns(
    plain: &Command,
    prompt: &str,
    typed: &str,
    columns: u16,
) -> (u32, String) {
    let (code, written) = written_with_answer(plain, prompt, typed, columns);
    let mut terminal = vt100::Parser::new(ROWS.try_into().unwrap(), columns.try_into().unwrap(), 0);
    terminal.process(written.as_bytes());
    (code, terminal.screen().contents() + "\n")
}

const ROWS: u16 = 200;

/// Returns the exit code and the output, with its escape sequences.
pub fn written_to_terminal(plain: &Command, typed: &str, columns: u16) -> (u32, String) {
    written_with_answer(plain, "", typed, columns)
}

fn written_with_answer(plain: &Command, prompt: &str, typed: &str, columns: u16) -> (u32, String) {
    use portable_pty::{PtySize, native_pty_system};
    let pair = native_pty_system()
        .openpty(PtySize { rows: ROWS, cols: columns, pixel_width: 0, pixel_height: 0 })
        .unwrap();
    let mut child = pair.slave.spawn_command(pty::builder(plain)).unwrap();
    drop(pair.slave);
    let mut reader = pair.master.try_clone_reader().unwrap();

    // On Linux the end of the output is an error.
    let mut shown = Vec::new();
    let mut byte = [0];
    while !shown.ends_with(prompt.as_bytes()) && reader.read_exact(&mut byte).is_ok() {
        shown.extend(byte);
    }
    if shown.ends_with(prompt.as_bytes()) {
        pair.master.take_writer().unwrap().write_all(typed.as_bytes()).unwrap();
    }
    let _ = reader.read_to_end(&mut shown);
    (child.wait().unwrap().exit_code(), String::from_utf8_lossy(&shown).into_owned())
}

fn terminate(child: &Child) {
    kill_process(Pid::from_child(child), Signal::TERM).unwrap();
}

/// An account in which new droplets never become active.
fn never_boots() -> Scenario {
    let mut scenario = scenario(1, 0.25);
    scenario.boot.stuck = 1.0;
    scenario
}

/// The time for a boot that is meant to succeed. It is far longer than any stall of the machine.
pub const AMPLE_TIME: &str = "2m";

/// A configuration with short intervals, and this timeout for a boot.
pub fn quick_config(home: &Path, boot: &str) -> String {
    let path = home.join("config.toml");
    let timing = format!(
        "poll = '1s'\nlock_settle = '10ms'\nstep_poll = '100ms'\nboot = '{boot}'\ndrain = \
         0\nhealth = '5s'\n"
    );
    let cluster = "tag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = \
                   'web'\nload_balancer = 'lb'\n";
    std::fs::write(&path, format!("[clusters.web]\n{cluster}[clusters.web.timing]\n{timing}"))
        .unwrap();
    path.to_str().unwrap().to_owned()
}

fn quick(api: &Api, arguments: &[&str]) -> (i32, Value, String) {
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    run(&api.url, &[&["--config", &path], arguments].concat())
}

/// Runs `auto --watch` until it has logged this many messages, and returns them.
fn watch(api: &str, lines: usize) -> Vec<String> {
    let home = tempfile::tempdir().unwrap();
    let mut command = program(home.path(), api, &["auto", "--watch", "--every", "1s"]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let logged = BufReader::new(child.stderr.take().unwrap()).lines().take(lines);
    let message = |line: String| {
        serde_json::from_str::<Value>(&line).unwrap()["message"].as_str().unwrap().to_owned()
    };
    let logged = logged.map(|line| message(line.unwrap())).collect();
    terminate(&child);
    assert_eq!(child.wait().unwrap().code(), Some(0), "{logged:?}");
    logged
}

/// Runs `up` with this check of new droplets, which has this time to succeed.
fn up_with_check(api: &Api, check: &str, time: &str) -> (i32, Value) {
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let text = std::fs::read_to_string(&path)
        .unwrap()
        .replace("health = '5s'", &format!("health = '{time}'"));
    std::fs::write(
        &path,
        format!("{text}[clusters.web.clone]\ncheck = ['/bin/sh', '-c', '{check}']\n"),
    )
    .unwrap();
    let (code, document, _) = run(&api.url, &["--config", &path, "up", "--yes"]);
    (code, document)
}
