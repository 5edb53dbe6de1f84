//! `top` and the live page, with the real `/proc`.

use std::fs::{self, File};
use std::io::read_to_string;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::fleet::{Fleet, Running};

fn droplets(document: &str) -> Vec<Value> {
    serde_json::from_str::<Value>(document).unwrap()["droplets"].as_array().unwrap().clone()
}

/// Returns the numbers in the second line that a program prints.
fn numbers(command: &str) -> Vec<f64> {
    let output = Command::new("sh").args(["-c", command]).output().unwrap().stdout;
    String::from_utf8(output)
        .unwrap()
        .lines()
        .nth(1)
        .unwrap()
        .split_whitespace()
        .flat_map(str::parse)
        .collect()
}

fn memory_percent() -> f64 {
    let memory = numbers("free -k");
    (1.0 - memory[5] / memory[0]) * 100.0
}

#[test]
#[ignore = "needs Linux, sshd, gawk, mawk, busybox and free"]
fn every_awk_finds_a_busy_loop_and_agrees_with_free_and_df() {
    let fleet = Fleet::start(2);
    for (name, program, arguments) in
        [("base", "mawk", ""), ("web001", "gawk", ""), ("web002", "busybox", "awk")]
    {
        fleet.write_program(&format!("{name}/awk"), &format!("exec {program} {arguments} \"$@\""));
    }
    let spinner = fleet.path("a) b\x1b[2J");
    symlink("/bin/sh", &spinner).unwrap();
    // It ends with this test, too.
    let script = "while kill -0 $PPID; do :; done # secret";
    let mut busy =
        Command::new(spinner).args(["-c", script]).stderr(Stdio::null()).spawn().unwrap();
    let memory_before = memory_percent();
    let (code, out, err) = fleet.run(&["top", "-o", "json"]);
    let memory_after = memory_percent();
    busy.kill().and_then(|()| busy.wait()).unwrap();
    assert!(code == 0 && !out.contains("secret"), "{out}{err}");
    // Other programs change the memory and the disk meanwhile.
    let memory = memory_before.min(memory_after) - 5.0..memory_before.max(memory_after) + 5.0;
    let disk = numbers("df -Pk /");
    assert_eq!(droplets(&out).len(), 3);
    for droplet in droplets(&out) {
        let program =
            droplet["programs"].as_array().unwrap().iter().find(|it| it["name"] == r"a) b\x1b[2J");
        let program = program.unwrap_or_else(|| panic!("{droplet:#}"));
        assert!(
            program["pid"] == busy.id() && program["cpu_percent"].as_f64() > Some(0.0),
            "{program}"
        );
        assert!(
            droplet["cpu_percent"].as_f64() >= program["cpu_percent"].as_f64().map(|it| it / 2.0),
            "{droplet:#}"
        );
        assert!(
            memory.contains(&droplet["memory_percent"].as_f64().unwrap()),
            "{droplet:#} {memory:?}"
        );
        let root = &droplet["disks"][0];
        assert!(
            (root["used_bytes"].as_f64().unwrap() / 1024.0 - disk[1]).abs() < disk[0] * 0.05,
            "{root} {disk:?}"
        );
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn droplets_that_cannot_be_read_are_unknown_and_say_why() {
    let fleet = Fleet::start(6);
    fleet.hang("web001");
    fleet.refuse_key("web002");
    fleet.write_program("web003/awk", "printf 'awk: \\033[2Jnot found\\n'; exit 127");
    fleet.write_program("web004/awk", "case $* in *version) exit;; esac; exec cat /dev/zero");
    fleet.write_program("web005/awk", "case $* in *version) exit;; esac; exec yes end");
    let off = fleet.api.id("web006");
    fleet.api.world.with(|world| world.power_off(off));
    let (code, out, _) = fleet.run(&["top", "-o", "json"]);
    let all = droplets(&out);
    assert!(code == 1 && all[0]["error"].is_null() && all[0]["cpu_percent"].is_number(), "{out}");
    let reasons = [
        "timed out",
        "permission denied",
        r"awk: \x1b[2Jnot found",
        "too long",
        "cannot read /proc",
        "powered off",
    ];
    assert_eq!(all.len(), reasons.len() + 1);
    for (droplet, reason) in all[1..].iter().zip(reasons) {
        assert!(droplet["error"].as_str().unwrap().contains(reason), "{droplet:#}");
        assert!(droplet["cpu_percent"].is_null() && droplet["programs"].is_null(), "{droplet:#}");
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn watching_survives_a_lost_connection_and_leaves_nothing_behind_after_a_kill() {
    let fleet = Fleet::start(1);
    let pipe = fleet.path("base/alive");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    fleet.write_program(
        "base/awk",
        "case $* in *version) ;; *) exec 9>~/alive;; esac; exec /usr/bin/awk \"$@\"",
    );
    let mut top = fleet.spawn(&["top", "--watch", "-o", "json"]);
    let alive = File::open(pipe).unwrap();
    let expect_both = |top: &mut Running| {
        let has_both = |_| {
            top.seen.clear();
            top.expect("cpu_percent");
            droplets(top.seen.last().unwrap())
                .iter()
                .all(|droplet| droplet["cpu_percent"].is_number())
        };
        assert!((0..60).any(has_both), "{:?}", top.seen);
    };
    expect_both(&mut top);
    fleet.disconnect("web001");
    top.expect("connection lost");
    expect_both(&mut top);
    top.child.kill().unwrap();
    assert_eq!(
        read_to_string(alive).unwrap(),
        "",
        "the pipe closes when the probe and its children have exited"
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_page_logs_in_when_it_is_opened_and_shares_that_with_the_logs() {
    let fleet = Fleet::start(2);
    fleet.refuse_key("web002");
    fleet.write("base/app.log", "hello\n");
    let mut pty = fleet.in_terminal(&[]);
    pty.expect("web002");
    assert_eq!(fleet.count_connections("base"), 0);
    pty.keys("p");
    pty.expect("live: 2 of 3");
    pty.expect("web002  no live metrics: permission denied");
    pty.keys("pT");
    pty.expect("hello");
    pty.expect("web002: permission denied");
    assert_eq!(["base", "web002"].map(|name| fleet.count_connections(name)), [1, 1]);
    fs::copy(fleet.path("key.pub"), fleet.path("web002/keys")).unwrap();
    pty.keys("Tpr");
    pty.expect("all 3");
    pty.keys("\x03");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
}

#[test]
#[ignore = "needs Linux and sshd"]
fn in_a_terminal_top_opens_the_page_and_does_not_scale() {
    let fleet = Fleet::start(0);
    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &format!("{config}\nauto = true"));
    let mut pty = fleet.in_terminal(&["top"]);
    pty.expect("CPU EACH");
    pty.expect("auto off");
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
}
