//! The real program with real `sshd`.

use std::sync::mpsc;
use std::time::Duration;
use std::{fs, thread};

use dropscale::simulator::Flaw;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::fleet::{Fleet, LATER};
use crate::launcher;
use crate::poll;
use crate::simulated_api::scenario;

/// Takes the place of `awk` in the probe. All droplets are this machine, so their real programs
/// would be the same.
fn probe(percent: u32, program: &str) -> String {
    format!(
        r#"[ "$1" = -W ] && exit; n=9000; scanned=$n
        while read -r request; do
            n=$((n + 1)); echo "uptime $n"; echo "cpu 1 $((n * {percent})) 0 0 $((n * (100 - {percent}))) 0 0 0 0"
            case $request in *p*) echo "program 1 $(((n - scanned) * {percent})) 798000 5 77 {program}"; echo programs 1; scanned=$n;; esac
            echo end; case $request in *d*) echo disks;; esac
        done"#
    )
}

fn configure(fleet: &Fleet, old: &str, new: &str) {
    let config = fs::read_to_string(fleet.path("config.toml"))
        .unwrap()
        .replace("step_poll", "drain = 0, health = '5s', step_poll");
    fleet.write("config.toml", &config.replace(old, new));
}

fn with_a_runaway() -> Fleet {
    let fleet = Fleet::start(2);
    configure(&fleet, "max = 30", "max = 3\nmin = 2\nmode = 'advise'\nrecord = true");
    for (name, percent, program) in
        [("base", 20, "puma"), ("web001", 20, "puma"), ("web002", 95, "convert")]
    {
        fleet.write_program(&format!("{name}/awk"), &probe(percent, program));
    }
    fleet
}

fn final_logs(fleet: &Fleet) -> Vec<Value> {
    let (_, out, _) = fleet.run(&["history", "--details", "-o", "json"]);
    out.lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
        .filter(|entry| entry["log"].is_array())
        .collect()
}

fn remove_as_failed(fleet: &Fleet, name: &str) -> String {
    let id = fleet.api.id(name);
    fleet.api.world.with(|world| world.set_unhealthy(id, true));
    let mut status = fleet.spawn(&["status", "--watch"]);
    status.expect("unhealthy");
    let (code, out, err) = fleet.run(&["down", name, "--yes"]);
    assert!(code == 0 && !fleet.api.droplets().contains(&name.to_owned()), "{out}{err}");
    out + &err
}

#[test]
#[ignore = "needs Linux and sshd"]
fn after_the_service_is_killed_the_interface_names_the_program_and_shows_the_last_lines() {
    let fleet = with_a_runaway();
    fleet.write(
        "web002/app.log",
        "resizing upload 8841\n\x1b[31mERROR\x1b[0m out of memory \x1b]0;title\x07\n",
    );
    let mut service = fleet.spawn(&["auto", "--watch", "--every", "1s"]);
    service.expect("web002: convert 95% CPU");
    assert!(!remove_as_failed(&fleet, "web002").contains("out of memory"));
    service.expect("web002 was removed by another dropscale");
    drop(service);
    let mut pty = fleet.in_terminal(&["--read-only"]);
    pty.expect("web001");
    pty.keys("e");
    for text in [
        "convert ran away with the CPU on web002",
        "ERROR out of memory",
        "780 MB",
        "CPU of each droplet",
    ] {
        pty.expect(text);
    }
    let (_, history, _) = fleet.run(&["history", "--details"]);
    let end: Vec<&str> = history.lines().skip_while(|line| !line.is_empty()).collect();
    for text in ["convert ran away with the CPU on web002", "resizing upload 8841"] {
        assert!(end.join(" ").contains(text), "{text} is not at the end of {history}");
    }
    let table = history.lines().take_while(|line| !line.is_empty());
    assert!(
        table.map(|line| line.chars().count()).max() <= Some(140) && !history.contains('\x1b'),
        "{history}"
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn an_alert_names_the_program() {
    let fleet = with_a_runaway();
    let alerts = fleet.pipe("alerts");
    fleet.write_program("notify", &format!(r#"echo "$DROPSCALE_MESSAGE" > {}"#, alerts.display()));
    let receiver = format!(
        "[[notify]]\ncommand = '{}'\nevents = ['droplet_failing']",
        fleet.path("notify").display()
    );
    fleet.write(
        "config.toml",
        &format!("{}\n{receiver}", fs::read_to_string(fleet.path("config.toml")).unwrap()),
    );
    let mut service = fleet.spawn(&["auto", "--watch", "--every", "1s"]);
    service.expect("web002: convert 95% CPU");
    let id = fleet.api.id("web002");
    fleet.api.world.with(|world| world.set_unhealthy(id, true));
    let (sender, alert) = mpsc::channel();
    thread::spawn(move || sender.send(fs::read_to_string(alerts).unwrap()));
    let alert = alert.recv_timeout(poll::PATIENCE).unwrap();
    assert!(
        alert.contains("web002 fails") && alert.contains("Anomalies: web002: convert 95% CPU"),
        "{alert}"
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_settings_limit_the_days_and_the_size() {
    let fleet = Fleet::start(2);
    configure(&fleet, "max = 30", "max = 30\nrecord = true");
    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &format!("recording_days = 2\nrecording_mb = 10\n{config}"));
    let folder = launcher::state_folder(&fleet.path("")).join("recording/v1");
    fs::create_dir_all(&folder).unwrap();
    let add = |age_hours: i64, bytes| {
        let path = folder.join(format!(
            "{}-1-1-other.jsonl",
            jiff::Timestamp::now().as_second() / 3600 - age_hours
        ));
        fs::File::create(&path).unwrap().set_len(bytes).unwrap();
        path
    };
    let [young, old] = [add(40, 100), add(50, 100)];
    remove_as_failed(&fleet, "web002");
    assert!(young.exists() && !old.exists());
    let [first, second] = [add(2, 6_000_000), add(3, 6_000_000)];
    remove_as_failed(&fleet, "web001");
    assert!(first.exists() && !second.exists());
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_rejected_release_prints_its_errors_only_if_asked() {
    let mut account = scenario(1, 0.4);
    account.snapshot.time = Duration::ZERO;
    let fleet = Fleet::of(&account);
    configure(&fleet, "max = 30", "max = 30\nrecord = true");
    fleet.api.world.with(|world| world.add_snapshot("dead", Flaw::Dead));
    fleet.write(&format!("{LATER}/app.log"), "starting with a secret\nKeyError: 'DATABASE_URL'\n");
    let (code, out, err) = fleet.run(&["deploy", "dead", "--yes"]);
    assert!(
        code == 1 && !format!("{out}{err}").contains("KeyError") && final_logs(&fleet).len() == 1,
        "{out}{err}"
    );
    let mut pty = fleet.in_terminal(&["--read-only"]);
    pty.expect("web001");
    pty.keys("R");
    pty.expect("KeyError: 'DATABASE_URL'");
    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &config.replace("record = true", ""));
    let (code, out, err) = fleet.run(&["deploy", "dead", "--yes", "--keep-logs"]);
    assert!(
        code == 1 && err.contains("KeyError: 'DATABASE_URL'") && !err.contains("secret"),
        "{out}{err}"
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_hanging_login_and_endless_output_do_not_prevent_a_removal_and_a_healthy_clone_is_left_alone() {
    let fleet = Fleet::start(4);
    configure(&fleet, "logs.files = ['~/*.log']", "logs.command = 'yes endless'\nrecord = true");
    fleet.write("web001/hangs", "");
    assert_eq!(fleet.run(&["down", "web004", "--yes"]).0, 0);
    assert_eq!(fleet.count_connections("web004"), 0);
    remove_as_failed(&fleet, "web001");
    remove_as_failed(&fleet, "web002");
    let [hanging, endless] = &final_logs(&fleet)[..] else { panic!("{:?}", final_logs(&fleet)) };
    assert_eq!(hanging["text"], "The final logs of web001 cannot be read: no answer within 8s");
    assert_eq!(endless["log"].as_array().unwrap().len(), 100);
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_restricted_key_gives_final_logs_only_with_its_entry() {
    let fleet = Fleet::start(3);
    configure(&fleet, "max = 30", "record = true");
    for (name, entry) in [("web001", ""), ("web002", " --last-words")] {
        fleet.restrict_key(
            name,
            &format!(r#"restrict,command="/bin/sh /usr/local/bin/dropscale-dispatch{entry}" "#),
        );
        fleet.write_program(&format!("{name}/journalctl"), "echo from the journal");
        remove_as_failed(&fleet, name);
    }
    let [without, with] = &final_logs(&fleet)[..] else { panic!("{:?}", final_logs(&fleet)) };
    assert!(without["text"].as_str().unwrap().contains("the key lacks --last-words"), "{without}");
    assert_eq!(with["log"][0], "from the journal");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn keep_logs_says_why_nothing_was_kept() {
    let fleet = Fleet::start(1);
    configure(&fleet, "[clusters.web]", "journal = false\n[clusters.web]\nclone.prepare = 'false'");
    fleet.api.world.with(|world| world.add_snapshot("next", Flaw::None));
    fleet.write(&format!("{LATER}/app.log"), "ERROR no database\n");
    let (_, _, err) = fleet.run(&["deploy", "next", "--yes", "--keep-logs"]);
    assert!(
        err.contains(
            "cannot be kept: `journal = false` turns the recording off\n  ERROR no database"
        ),
        "{err}"
    );

    // While the command is frozen, the service rejects the version.
    assert_eq!(fleet.run(&["pause", "10m"]).0, 0);
    let mut deploy = fleet.spawn(&["deploy", "next", "--yes", "--keep-logs"]);
    deploy.expect("Waiting for the pause");
    let signal = |signal| kill_process(Pid::from_child(&deploy.child), signal).unwrap();
    signal(Signal::STOP);
    assert_eq!(fleet.run(&["resume"]).0, 0);
    fleet.spawn(&["auto", "--watch", "--every", "1s"]).expect("Release finished");
    signal(Signal::CONT);
    deploy.expect("no log lines were kept");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_command_keeps_the_logs_of_a_canary_that_the_service_removes() {
    let fleet = Fleet::start(1);
    let settings = format!(
        "logs.command = 'echo ERROR no such column; echo >> ~/reads'\nscale_up = {{ load = 90.0 }}\n\
         mode = 'up-only'\nclone.check = ['test', '-e', '{}']",
        fleet.path("ready").display()
    );
    configure(&fleet, "logs.files = ['~/*.log']", &settings);
    fleet.api.world.with(|world| world.add_snapshot("next", Flaw::Errors));

    let mut service = fleet.spawn(&["auto", "--watch", "--every", "1s"]);
    let mut deploy = fleet.spawn(&["deploy", "next", "--yes", "--keep-logs"]);

    // A pause keeps the canary until the command has read it.
    poll::until("the canary", || fleet.api.droplets().len() == 3);
    assert_eq!(fleet.run(&["pause", "10m"]).0, 0);
    fleet.write("ready", "");
    deploy.expect("Waiting for the pause");
    let reads = || fs::read_to_string(fleet.path(&format!("{LATER}/reads"))).unwrap_or_default();
    poll::until("a finished read", || reads().len() >= 2);

    let signal = |signal| kill_process(Pid::from_child(&deploy.child), signal).unwrap();
    signal(Signal::STOP);
    assert_eq!(fleet.run(&["resume"]).0, 0);
    service.expect("Release finished");
    signal(Signal::CONT);
    deploy.expect("next was rejected");
    deploy.expect("ERROR no such column");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "keeps a processor busy for a quarter of a minute"]
    fn a_real_program_runs_away_on_a_clone_that_the_service_then_replaces() {
        let fleet = Fleet::start(2);
        configure(
            &fleet,
            "max = 30",
            "max = 4\nmin = 3\ntarget.cpu = 90\nscaling_interval = '10s'\nreplace_unhealthy_after = \
             '60s'\nrecord = true",
        );
        for name in ["base", "web001", LATER] {
            fleet.write_program(
                &format!("{name}/grep"),
                r#"/bin/grep "$@" | /bin/grep -v '(convert)'"#,
            );
        }
        fleet.write("web002/app.log", "ERROR out of memory\n");
        let mut service = fleet.spawn(&["auto", "--watch", "--every", "1s"]);
        let id = fleet.api.id("web002");
        fleet.api.world.with(|world| world.set_unhealthy(id, true));
        service.expect("web002 fails");
        std::os::unix::fs::symlink("/bin/sh", fleet.path("convert")).unwrap();
        let mut busy = std::process::Command::new(fleet.path("convert"))
            .args(["-c", "while kill -0 $PPID; do :; done"])
            .spawn()
            .unwrap();
        service.expect("web002: convert");
        for text in ["is serving", "web002 was removed"] {
            service.expect(text);
        }
        drop(service);
        busy.kill().and_then(|()| busy.wait()).unwrap();
        let mut pty = fleet.in_terminal(&["--read-only"]);
        pty.expect("web001");
        pty.keys("e");
        pty.expect("ERROR out of memory");
        pty.expect("│ convert ");
    }
}
