//! `run` and `ssh`, and what all connections have in common.

use std::fs;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::fleet::{Fleet, LATER};

#[test]
#[ignore = "needs Linux and sshd"]
fn equal_results_of_twenty_droplets_are_grouped_and_each_failure_is_named() {
    let fleet = Fleet::start(19);
    fleet.hang("web004");
    fleet.refuse_key("web005");
    fleet.configure("web007", "ProxyJump bastion");
    let off = fleet.api.id("web008");
    fleet.api.world.with(|world| world.power_off(off));
    let script = r"case $DROPLET in web003) echo 1.4.1;; web006) printf '\033[2J' >&2; exit 7;; *) echo 1.4.2;; esac";
    let (code, out, err) = fleet.run(&["run", "--", script]);
    let mut lines: Vec<&str> = out.lines().collect();
    lines[2..].sort_unstable();
    assert_eq!(
        (code, &lines[..2]),
        (1, &["15 droplets: 1.4.2", "web003: 1.4.1"][..]),
        "{out}{err}"
    );
    assert!(lines[2].starts_with("web004: ") && lines[2].contains("timed out"), "{out}");
    assert!(lines[3].starts_with("web005: permission denied"), "{out}");
    assert_eq!(lines[4..], [r"web006: exit code 7: \x1b[2J", "web008: powered off"]);
    assert!(!err.contains("dropscale deploy"), "{err}");
    assert_eq!(fleet.count_connections(LATER), 1, "the jump host");
    let (code, out, _) = fleet.run(&["run", "--on", "base,web007", "--", "echo", "a  $b"]);
    assert_eq!((code, out.as_str()), (0, "base, web007: a  $b\n"));
    assert_eq!(fleet.count_connections("web007"), 1, "the connection is shared");
    assert!(fleet.api.is_unchanged());
    for (name, advice) in [
        ("base", "release the base droplet with `dropscale deploy"),
        ("web001", "make them on the base droplet"),
    ] {
        let (_, _, err) = fleet.run(&["run", "--on", name, "--stdin", "--", "cat"]);
        assert!(err.contains(advice), "{err}");
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn only_a_terminal_gets_the_last_state_of_each_line() {
    let fleet = Fleet::start(1);
    let arguments = ["run", "--", r"printf '%s 5%%\r\033[1;32mupdated\033[0m\033[K\r\n' $DROPLET"];
    let mut pty = fleet.in_terminal(&arguments);
    assert_eq!(pty.wait_for_end(), 0);
    pty.expect("base, web001: updated");

    let written = r"base 5%\r\x1b[1;32mupdated\x1b[0m\x1b[K";
    let (_, out, _) = fleet.run(&arguments);
    assert!(out.starts_with(&format!("base: {written}\nweb001: ")), "{out}");
    let (_, out, _) = fleet.run(&[&["-o", "json"], &arguments[..]].concat());
    assert_eq!(serde_json::from_str::<Value>(&out).unwrap()["droplets"][0]["stdout"], written);
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_key_that_runs_another_command_is_no_success() {
    let fleet = Fleet::start(1);
    fleet.restrict_key("web001", r#"restrict,command="echo dropscale-ready; exit 0" "#);
    let (code, out, _) = fleet.run(&["run", "--", "exit 255"]);
    let why = "no proof that the command ran. The key may be restricted to another command";
    assert_eq!((code, out), (1, format!("base: exit code 255\nweb001: {why}\n")));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn at_most_eight_connections_start_at_once() {
    let fleet = Fleet::start(11);
    fleet.api.droplets().iter().for_each(|name| fleet.hang(name));
    assert_eq!(fleet.run(&["run", "--", "true"]).0, 1);
    assert!(
        (2..=8).contains(&fleet.most_hanging_connections()),
        "{}",
        fleet.most_hanging_connections()
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_command_that_floods_or_hangs_is_limited() {
    let fleet = Fleet::start(0);
    let (code, out, _) = fleet.run(&["run", "-o", "json", "--", "yes | head -c 1000000"]);
    let document: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(
        (code, document["droplets"][0]["skipped_bytes"].as_u64()),
        (0, Some(1_000_000 - 256 * 1024))
    );
    // After a stall, the time can be over before the command has started.
    for timeout in ["1s", "10s", "5m"] {
        let (code, out, _) =
            fleet.run(&["run", "--timeout", timeout, "--", "echo started; tail -f ~/app.log"]);
        assert_eq!(code, 1, "{out}");
        if out.contains("started") {
            let message = format!("not finished after {timeout}. It may still be running");
            return assert!(out.contains(&message), "{out}");
        }
    }
    panic!("the command has never started");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_lost_connection_and_ctrl_c_are_reported() {
    let fleet = Fleet::start(1);
    for (name, expected) in [("base", "base: connection lost"), ("web001", "web001: interrupted")] {
        let pipe = fleet.path(name).join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        let mut run =
            fleet.spawn(&["run", "--on", name, "--", "yes | head -c 9000000; cat ~/pipe"]);
        let _running = fs::File::create(&pipe).unwrap();
        if name == "base" {
            fleet.disconnect(name);
        } else {
            kill_process(Pid::from_child(&run.child), Signal::INT).unwrap();
        }
        run.expect(expected);
        run.expect("more bytes");
        assert_eq!(run.child.wait().unwrap().code(), Some(1));
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn nothing_runs_on_guests_or_without_permission() {
    let fleet = Fleet::start(1);
    let guest = fleet.api.id("web001");
    fleet.api.world.with(|world| world.untag_droplet("dropscale:clone:web:web", guest)).unwrap();
    assert_eq!(fleet.run(&["run", "--read-only", "--", "true"]).0, 3);
    assert_eq!(fleet.run(&["logs", "--read-only", "--command", "true"]).0, 3);
    assert_eq!(fleet.run(&["run", "--dry-run", "--", "true"]).1, "Would run `true` on base\n");
    for names in ["base,web01", ""] {
        assert_eq!(fleet.run(&["run", "--on", names, "--", "true"]).0, 2);
    }
    assert_eq!(
        fleet.run(&["run", "--on", "unhealthy", "--", "true"]).1,
        "No droplet matches, so nothing was run\n"
    );
    assert_eq!(fleet.count_connections("base"), 0);
    let (_, out, err) = fleet.run(&["run", "--", "true"]);
    assert!(out == "base: done, no output\n" && err.contains("Skipping web001"), "{out}{err}");
    assert_eq!(fleet.run(&["run", "--on", "web001", "--", "echo $DROPLET"]).1, "web001: web001\n");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn host_keys_are_kept_by_id_and_always_checked() {
    let fleet = Fleet::start(1);
    fleet.configure("web001", "StrictHostKeyChecking yes");
    let (_, out, _) = fleet.run(&["run", "--", "echo hello"]);
    assert!(
        out.starts_with("base: hello\nweb001: the host key is unknown or has changed"),
        "{out}"
    );
    let id = fleet.api.id("base");
    let image = fleet.api.world.with(|world| world.droplet(id).unwrap().image);
    let known = fs::read_to_string(fleet.path("known_hosts")).unwrap();
    assert!(
        known.starts_with(&format!("{id}-{image} ssh-ed25519 ")) && known.lines().count() == 1,
        "{known}"
    );
    fleet.disconnect("base");
    fleet.create_key("host_key");
    let (_, out, _) = fleet.run(&["run", "--on", "base", "--", "echo hello"]);
    assert!(out.starts_with("base: the host key is unknown or has changed"), "{out}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_shell_opens_on_the_sickest_droplet() {
    let fleet = Fleet::start(3);
    let sick = fleet.api.id("web002");
    fleet.api.world.with(|world| world.set_unhealthy(sick, true));
    fleet.spawn(&["status", "--watch"]).expect("health check");
    assert_eq!(fleet.run(&["run", "--on", "unhealthy", "--", "echo hello"]).1, "web002: hello\n");
    let mut pty = fleet.in_terminal(&["ssh"]);
    pty.expect("Connecting to web002, the least healthy droplet: it fails its health check");
    pty.keys("echo on $DROPLET; exit 9\n");
    pty.expect("on web002");
    assert_eq!(pty.wait_for_end(), 9);
}

#[test]
#[ignore = "needs Linux and sshd"]
fn input_reaches_every_droplet_or_nothing_runs() {
    let fleet = Fleet::start(1);
    let text = "a line\n".repeat(100_000);
    fleet.write("new.conf", &text);
    for (flag, code) in [("--yes", 2), ("--stdin", 0)] {
        let mut command = fleet.command(&["run", flag, "--on", "all", "--", "tee ~/app.conf"]);
        let output =
            command.stdin(fs::File::open(fleet.path("new.conf")).unwrap()).output().unwrap();
        assert_eq!(output.status.code(), Some(code));
        for file in ["base/app.conf", "web001/app.conf"] {
            let written = fs::read_to_string(fleet.path(file)).ok();
            assert!(written == (code == 0).then(|| text.clone()), "{file} differs");
        }
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_rolling_command_takes_nothing_out_of_an_overloaded_cluster() {
    let fleet = Fleet::of(&crate::simulated_api::scenario(1, 0.99));
    let (code, out, err) = fleet.run(&["run", "--rolling", "--", "false"]);
    assert!(code == 1 && err.contains("too busy"), "{out}{err}");
    assert!(fleet.api.is_unchanged());
}
