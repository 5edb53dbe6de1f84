//! The hooks and the key of the manual, with a real `sshd`.

use std::fs;
use std::io::Read;
use std::process::{Command, Stdio};

use super::fleet::Fleet;
use crate::queue_workers::commands::{QUICK, program};
use crate::queue_workers::configuration;
use crate::support::sample::sample;

/// The options of the probe's key in the manual of 0.2.0, which are still on droplets.
pub const RELEASED_PROBE: &str =
    r#"restrict,command="echo dropscale-ready; exec /bin/sh /usr/local/bin/dropscale-probe" "#;

pub fn key_options() -> &'static str {
    include_str!("../../../docs/hooks.md")
        .lines()
        .find_map(|line| line.strip_suffix("ssh-ed25519 AAAA…"))
        .unwrap()
}

fn hook(name: &str) -> &'static str {
    include_str!("../../../docs/workers.md")
        .lines()
        .find(|line| line.starts_with(&format!("clone.{name} = ")))
        .unwrap()
}

/// A worker whose key has these options, and whose `systemctl stop` runs this script. Its host key
/// is still unknown.
fn workers(options: &str, stop: &str) -> Fleet {
    let fleet = Fleet::start(1);
    for name in ["base", "web001"] {
        fleet.restrict_key(name, options);
        fleet.write_program(
            &format!("{name}/systemctl"),
            &format!("echo \"$@\" >> ~/asked; [ $1 != stop ] || {stop}"),
        );
    }
    let cluster =
        configuration(&format!("{QUICK}\ntarget.cpu = 60\n{}\n{}", hook("drain"), hook("check")));
    fleet.write("config.toml", &format!("ssh_user = '{}'\n{cluster}", Fleet::user()));
    fleet
}

fn run(fleet: &Fleet, arguments: &[&str]) -> String {
    let (home, mut paths) = (fleet.path(""), fleet.path("").into_os_string());
    // The `ssh` in this folder leads every address to the local server.
    paths.push(":/usr/bin:/bin");
    let mut command = program(&home, &fleet.api, arguments);
    let output = command.env("PATH", paths).env("XDG_RUNTIME_DIR", &home).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn was_asked(fleet: &Fleet, words: &str) -> bool {
    fs::read_to_string(fleet.path("web001/asked"))
        .is_ok_and(|asked| asked.lines().any(|line| line == words))
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_worker_is_checked_and_drained_with_the_restricted_key_or_any_other() {
    for options in sample(2, [key_options(), ""]) {
        let fleet = workers(options, "true");
        let output = run(&fleet, &["down", "--yes"]);
        assert!(
            was_asked(&fleet, "is-active worker") && was_asked(&fleet, "stop worker"),
            "{output}"
        );
        assert_eq!(fleet.api.droplets(), ["base"], "{output}");
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_worker_is_never_idle_without_proof() {
    let without_entry = key_options().replace("'systemctl stop worker' ", "");
    let cases = [
        (key_options(), "{ echo not loaded >&2; exit 5; }", "exit code 5: not loaded"),
        (&without_entry, "true", "the key does not allow this command"),
        (RELEASED_PROBE, "true", "no proof that the command ran"),
        (r#"command="true" "#, "true", "cannot log in"),
        // It ends the session, as a lost connection does.
        ("", "{ echo dropscale-exit 0; kill -9 0; }", "connection lost"),
    ];
    for (options, stop, error) in sample(5, cases) {
        let fleet = workers(options, stop);
        // If all checks failed, the removal would not even start.
        fleet.write(
            "config.toml",
            &fs::read_to_string(fleet.path("config.toml")).unwrap().replace(hook("check"), ""),
        );
        let output = run(&fleet, &["down", "--yes"]);
        assert_eq!(fleet.api.droplets(), ["base", "web001"], "{options}");
        assert!(output.contains(error), "{options}: {output}");
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_dispatcher_runs_nothing_that_a_request_adds() {
    let fleet = workers(
        &key_options().replace("'systemctl is-active worker'", r#"\"echo 'it''s' ok!\""#),
        "true",
    );
    let run_line = |line: &str| run(&fleet, &["run", "-o", "text", "--on", "web001", "--", line]);
    assert!(run_line("echo 'it''s' ok!").starts_with("web001: its ok!\n"));
    for added in
        ["; touch ~/ran", "\ntouch ~/ran", " $(touch ~/ran)", "' && touch ~/ran '", " ", "*"]
    {
        assert!(
            run_line(&format!("systemctl stop worker{added}")).contains("does not allow"),
            "{added}"
        );
    }
    // Requests that dropscale does not make.
    fleet.write_program("web001/printenv", "touch ~/ran");
    for request in [
        "touch ~/ran",
        "echo dropscale-ready\n# dropscale-probe\ntouch ~/ran",
        "systemctl stop worker",
        "*",
    ] {
        let mut ssh = Command::new(fleet.path("ssh"));
        let address = fleet.addresses("web001");
        ssh.args([
            "-n",
            "-o",
            "StrictHostKeyChecking=accept-new",
            address.split(' ').next().unwrap(),
            request,
        ]);
        let output = ssh.output().unwrap();
        assert_eq!(output.status.success(), request.contains("probe"), "{request}: {output:?}");
    }
    assert!(!fleet.path("web001/ran").exists() && !was_asked(&fleet, "stop worker"));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_doctor_tries_the_key_without_stopping_the_worker() {
    let without_entry = key_options().replace("'systemctl stop worker' ", "");
    let cases = [(key_options(), 0), ("", 0), (&without_entry, 1), (RELEASED_PROBE, 2)];
    for (options, failures) in sample(2, cases) {
        let fleet = workers(options, "true");
        fleet.write(
            "config.toml",
            &(fs::read_to_string(fleet.path("config.toml")).unwrap() + "fast_path = true"),
        );
        let output = run(&fleet, &["doctor", "--ssh", "-o", "text"]);
        assert_eq!(output.matches("cannot run on base").count(), failures, "{output}");
        assert_eq!(output.contains("the survey could not run"), !options.is_empty(), "{output}");
        assert!(output.contains("as you, with your keys"), "{output}");
        assert!(!fs::read_to_string(fleet.path("base/asked")).unwrap_or_default().contains("stop"));
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_doctor_notes_a_database_on_the_base_droplet() {
    let fleet = workers("", "true");
    // A process has the name of its script.
    fleet.write_program("mariadbd", "echo started; read line");
    let mut server = Command::new(fleet.path("mariadbd"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    server.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let output = run(&fleet, &["doctor", "--ssh", "-o", "text"]);
    server.wait().unwrap();
    assert!(output.contains("MariaDB runs here"), "{output}");
    let locked = workers("", "true");
    locked.refuse_key("base");
    assert!(
        run(&locked, &["doctor", "--ssh"]).contains("cannot log in to base: permission denied")
    );
}
