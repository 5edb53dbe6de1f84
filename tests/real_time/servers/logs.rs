//! `logs` and the log page.

use std::fs::{File, OpenOptions};
use std::io::{Write, read_to_string};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::fleet::{Fleet, LATER, Running};
use crate::launcher;

fn append(fleet: &Fleet, name: &str, text: &str) {
    let mut file = OpenOptions::new().append(true).open(fleet.path(name).join("app.log")).unwrap();
    file.write_all(format!("{} {text}\n", Timestamp::now()).as_bytes()).unwrap();
}

#[test]
#[ignore = "needs Linux and sshd"]
fn files_in_different_time_zones_are_merged_by_utc() {
    let fleet = Fleet::start(1);
    let line = |seconds, hours, text| {
        let at = Timestamp::now() - SignedDuration::from_secs(seconds);
        format!("{} {text}\n", at.display_with_offset(Offset::constant(hours)))
    };
    fleet.write(
        "base/app.log",
        &(line(900, 9, "old") + &line(40, 9, "one") + &line(10, 9, "four\x1b]0;")),
    );
    fleet.write("web001/app.log", &line(20, -5, "three"));
    fleet.write("web001/it's $new.log", &(line(30, 0, "ERROR two") + "  at main\n"));
    // The first lines only wait a second for a login. So neither droplet reads its log before the
    // other has logged in.
    for (name, other) in [("base", "web001"), ("web001", "base")] {
        let wait = format!("touch ~/is-in; until [ -e ~/../{other}/is-in ]; do sleep 0.05; done");
        fleet.write_program(
            &format!("{name}/tail"),
            &format!("{wait}; PATH=/usr/bin:/bin exec tail \"$@\""),
        );
    }
    let (code, out, err) = fleet.run(&["logs"]);
    let lines: Vec<&str> = out.lines().map(|line| line.split_once("Z ").unwrap().1).collect();
    let expected = [
        "base   app.log: one",
        "web001 it's $new.log: ERROR two",
        "web001 it's $new.log:   at main",
        "web001 app.log: three",
        r"base   app.log: four\x1b]0;",
    ];
    assert_eq!((code, &lines[..], err.as_str()), (0, &expected[..], ""));
    assert!(fleet.run(&["logs", "--since", "1h", "--grep", "OLD"]).1.ends_with("app.log: old\n"));
    let (code, out, err) =
        fleet.run(&["logs", "-o", "json", "--file", "~/it's $new.log", "--grep", "two"]);
    let document: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(
        (code, &document["droplet"], &document["level"]),
        (1, &json!("web001"), &json!("error"))
    );
    assert!(err.contains("base: tail: cannot open"), "{err}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_journal_that_the_user_may_not_read_is_reported() {
    let fleet = Fleet::start(1);
    let at = Timestamp::now().as_microsecond().to_string();
    let entry =
        json!({ "__REALTIME_TIMESTAMP": at, "MESSAGE": "started", "SYSLOG_IDENTIFIER": "shop" });
    fleet.write_program(
        "base/journalctl",
        &format!("case $* in *--system*|*--unit=shop*) echo '{entry}';; esac"),
    );
    fleet.write_program("web001/journalctl", "exit 0");
    let (code, out, err) = fleet.run(&["logs", "--unit", "shop"]);
    assert!(code == 1 && out.ends_with("base   shop: started\n"), "{out}{err}");
    assert_eq!(
        err,
        "web001: cannot read the systemd journal. Add the SSH user to the group systemd-journal\n"
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn twenty_droplets_are_followed_while_some_hang_refuse_flood_disappear_and_join() {
    let fleet = Fleet::start(19);
    fleet.hang("web001");
    fleet.refuse_key("web002");
    for name in fleet.api.droplets() {
        append(&fleet, &name, "hello");
    }
    append(&fleet, LATER, "from the snapshot");
    let flood = "for second in $(seq 60); do yes flood | head -n 100000; sleep 1; done";
    let command = format!("if [ $DROPLET = web003 ]; then {flood}; else tail -f ~/app.log; fi");
    let mut logs = fleet.spawn(&["logs", "-f", "--command", &command]);
    (4..20).for_each(|number| logs.expect(&format!("web{number:03} hello")));
    for text in ["timed out", "web002: permission denied", "web003 flood", "web003: skipped "] {
        logs.expect(text);
    }

    fleet.disconnect("web005");
    logs.expect("web005: connection lost");
    append(&fleet, "web005", "meanwhile");
    let gone = fleet.api.id("web004");
    fleet.api.world.with(|world| world.delete_by_hand(gone));
    fleet.disconnect("web004");
    // The new clone gets the same name.
    let (code, _, err) = fleet.run(&["up", "--yes"]);
    assert_eq!(code, 0, "{err}");
    append(&fleet, LATER, "a new clone");
    append(&fleet, "web019", "still here");
    for text in [
        "web004 a new clone",
        "web004: removed, so its logs are gone",
        "web005 meanwhile",
        "web019 still here",
    ] {
        logs.expect(text);
    }
    assert_eq!(logs.seen.iter().filter(|line| line.contains("web005 hello")).count(), 1);
    assert!(!logs.seen.iter().any(|line| line.contains("from the snapshot")));
    assert_eq!(fleet.count_connections("web002"), 1, "a refused key is not tried again soon");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn nothing_keeps_running_on_a_droplet_after_the_program_is_killed() {
    let fleet = Fleet::start(0);
    assert!(
        std::process::Command::new("mkfifo")
            .arg(fleet.path("base/pipe"))
            .status()
            .unwrap()
            .success()
    );
    let mut logs = fleet.spawn(&[
        "logs",
        "-f",
        "--command",
        "echo started; exec >~/pipe; sleep 120; echo survived",
    ]);
    logs.expect("started");
    let pipe = File::open(fleet.path("base/pipe")).unwrap();
    drop(logs);
    assert_eq!(read_to_string(pipe).unwrap(), "");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_interface_shows_the_configured_logs() {
    let fleet = Fleet::start(2);
    fleet.refuse_key("web002");
    append(&fleet, "base", "hello");
    let mut pty = fleet.in_terminal(&[]);
    pty.expect("web001");
    pty.keys("T");
    pty.expect("hello");
    pty.expect("web002: permission denied");
    append(&fleet, "web001", "fatal \x1b[2J");
    pty.expect(r"✗ fatal \x1b[2J");
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_program_may_log_in_another_zone_than_its_droplet() {
    let fleet = Fleet::start(0);
    for hours in [-6, 9] {
        let at = |minutes: i64| {
            (Timestamp::now() + SignedDuration::from_mins(hours * 60 - minutes)).strftime("%F %T")
        };
        fleet.write("base/app.log", &format!("{} old\n{} fresh\n", at(20), at(0)));
        let (code, out, err) = fleet.run(&["logs"]);
        assert!(
            code == 0 && out.ends_with("app.log: fresh\n") && out.lines().count() == 1,
            "{out}{err}"
        );
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn new_files_are_followed_but_no_compressed_or_rotated_ones() {
    let fleet = Fleet::start(0);
    fleet.write("base/day-0.log.gz", "garbage\n");
    fleet.write("base/day-1.log", "today\n");
    let mut logs = fleet.spawn(&["logs", "-f", "--file", "~/day-*"]);
    logs.expect("day-1.log: today");
    logs.expect("day-0.log.gz, which is compressed");
    fleet.write("base/day-1.log.1", "garbage\n");
    fleet.write("base/day-2.log", "tomorrow\n");
    logs.expect("day-2.log: tomorrow");
    assert!(!logs.seen.iter().any(|line| line.contains("garbage")));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_rotated_file_is_named_if_it_has_lines_of_the_period() {
    let fleet = Fleet::start(0);
    let line = |seconds| {
        let at = (Timestamp::now() - SignedDuration::from_secs(seconds)).strftime("%d/%b/%Y:%T %z");
        format!("10.0.0.2 - - [{at}] \"GET / HTTP/1.1\" 500 5\n")
    };
    for (log, first_s) in [("new", Some(30)), ("empty", None), ("long", Some(900))] {
        fleet.write(&format!("base/{log}.log"), &first_s.map_or_default(line));
        fleet.write(&format!("base/{log}.log.1"), &line(90));
    }
    for (log, rotated) in [("packed", "1.gz"), ("quiet", "1"), ("both", "1")] {
        fleet.write(&format!("base/{log}.log"), &line(30));
        fleet.write(&format!("base/{log}.log.{rotated}"), &line(90));
    }
    fleet.write("base/new.log.2.gz", &line(120));
    let older = File::options().write(true).open(fleet.path("base/new.log.2.gz")).unwrap();
    older.set_modified(SystemTime::now() - Duration::from_secs(100)).unwrap();
    let quiet = File::options().write(true).open(fleet.path("base/quiet.log.1")).unwrap();
    quiet.set_modified(UNIX_EPOCH).unwrap();

    let (code, _, err) = fleet.run(&["logs", "--file", "~/*.log", "--file", "~/both.log.1"]);
    assert_eq!((code, err.matches("was rotated").count()), (0, 3), "{err}");
    for words in ["new.log.1 too", "empty.log.1 too", "packed.log.1.gz, which is compressed"] {
        assert!(err.contains(words), "{err}");
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_journal_that_fails_is_no_success() {
    let fleet = Fleet::start(0);
    fleet.write_program(
        "base/journalctl",
        "case $* in *--since*) echo damaged >&2; exit 4;; *) echo x;; esac",
    );
    let (code, _, err) = fleet.run(&["logs", "--unit", "shop"]);
    assert!(code == 1 && err.contains("damaged") && err.contains("exit code 4"), "{err}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn more_droplets_are_followed_than_the_soft_limit_of_open_files_allows() {
    let fleet = Fleet::start(7);
    for name in fleet.api.droplets() {
        append(&fleet, &name, &format!("hello from {name}"));
    }
    let mut logs = Running::start(launcher::after_shell(
        "ulimit -Sn 24",
        &fleet.command(&["logs", "--follow"]),
    ));
    fleet.api.droplets().iter().for_each(|name| logs.expect(&format!("hello from {name}")));
    assert!(!logs.seen.concat().contains("open files"), "{:#?}", logs.seen);
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_search_finds_an_id_after_a_long_stack_trace() {
    let fleet = Fleet::start(0);
    let entry = json!({
        "@timestamp": Timestamp::now(), "level": "ERROR", "message": "no stock",
        "stack_trace": "\tat shop.Cart.add(Cart.java:7)\n".repeat(300), "trace_id": "7F3A9C",
    });
    fleet.write("base/app.log", &format!("{entry}\n"));

    let (code, out, err) = fleet.run(&["logs", "--grep", "7f3a9c"]);
    assert_eq!((code, err.as_str()), (0, ""));
    assert!(out.contains("no stock") && out.ends_with("\"trace_id\":\"7F3A9C\"}\n"), "{out}");
    for (id, is_counted) in [("7f3a9c", true), ("7f3a9d", false)] {
        let (_, out, _) = fleet.run(&["logs", "--summary", "--grep", id]);
        assert_eq!(out.contains("no stock"), is_counted, "{out}");
    }
}
