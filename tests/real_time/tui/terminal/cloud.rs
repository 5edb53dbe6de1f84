//! The real program on a simulated cloud of the test, which shows what really happened.

use std::os::unix::fs::PermissionsExt;
use std::thread;
use std::time::{Duration, Instant};

use dropscale::cluster::{Nonce, OperationTag};
use dropscale::simulator::Scenario;
use rustix::process::Signal;
use tempfile::TempDir;

use super::pty::Pty;
use crate::launcher;
use crate::simulated_api::Api;

/// Little traffic, and droplets that boot at once.
const QUICK: &str = r#"
description = "a quick one"
history = "1m"
load_balancer = { healthy_after = "200ms" }
boot = { time = "300ms", ready_after = "100ms", shutdown = "200ms" }
metrics = { step = "1s", lag = "0s", load_smoothing = "1s" }
limits = { hour = 1000000, minute = 50000 }
workload = { base = 60.0 }
"#;

const CONFIG: &str = r#"
[clusters.web]
tag = "web"
base_droplet = "web-base"
snapshot = "web-snapshot"
clone_prefix = "web"
load_balancer = "web-lb"
max = 6
scaling_interval = "INTERVAL"
scale_up = { load = 0.8 }
[clusters.web.timing]
lock_settle = "10ms"
step_poll = "50ms"
poll = "1s"
metrics_step = "1s"
metrics_window = "4s"
"#;

struct Cloud {
    api: Api,
    home: TempDir,
}

impl Cloud {
    /// A cloud with this cooldown.
    fn new(interval: &str) -> Self {
        let scenario = Scenario::parse(QUICK, "quick").unwrap();
        let home = tempfile::tempdir().unwrap();
        std::fs::write(home.path().join("config.toml"), CONFIG.replace("INTERVAL", interval))
            .unwrap();
        Self { api: Api::of(&scenario), home }
    }

    /// Starts the interface with its own home folder.
    fn start(&self) -> Pty {
        self.start_with(&[])
    }

    fn start_with(&self, arguments: &[&str]) -> Pty {
        let mut command = launcher::dropscale(self.home.path());
        command.env("PATH", format!("{}:/usr/bin:/bin", self.home.path().display()));
        command.env("XDG_STATE_HOME", self.home.path());
        command.env("LANG", "C.UTF-8");
        command.env("DIGITALOCEAN_ACCESS_TOKEN", "simulated");
        command.env("DIGITALOCEAN_API_URL", &self.api.url);
        command.arg("--config");
        command.arg(self.home.path().join("config.toml"));
        command.args(arguments);
        Pty::run(&mut command, (120, 36))
    }

    /// Returns the journal.
    fn journal(&self) -> Vec<serde_json::Value> {
        let text = std::fs::read_to_string(self.home.path().join("dropscale/journal.jsonl"))
            .unwrap_or_default();
        assert!(!text.contains("simulated"), "the journal contains the token");
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Returns the number of droplets behind the load balancer.
    fn members(&self) -> usize {
        self.api.world.with(|world| world.balancers().last().unwrap().members.len())
    }
}

/// The terminal does not read for this long. Meanwhile, autoscaling adds this many clones. Then a
/// signal ends the program.
fn autoscaling_continues(unread: Duration, clones: usize) {
    let cloud = Cloud::new("10s");
    let before = cloud.members();
    let mut pty = cloud.start();
    pty.expect("web001");
    pty.keys("a");
    pty.expect("Cancel");
    pty.keys("y");
    pty.expect("AUTO ON");
    pty.read(false);
    let started_at = Instant::now();
    pty.fill();
    // This key writes a complete frame.
    pty.keys("\x0c");
    assert_eq!(cloud.members(), before, "the load was low until now");
    cloud.api.world.with(|world| world.scale_load(20.0));
    thread::sleep(unread.saturating_sub(started_at.elapsed()));
    pty.wait_for("the clones", |pty| {
        // The reader may have taken one more part.
        pty.fill();
        cloud.members() >= before + clones
    });
    pty.signal(Signal::TERM);
    let code = pty.wait_for_end();
    assert_eq!(code, 143);
    pty.assert_modes_restored();
    pty.read(true);
    pty.drain();
    assert!(
        !pty.text().contains("web002"),
        "the terminal was full, so it shows no progress: {}",
        pty.text()
    );
}

#[test]
fn scaling_continues_while_the_terminal_does_not_read() {
    autoscaling_continues(Duration::from_secs(1), 1);
}

#[test]
fn auto_watch_continues_while_the_terminal_is_stopped() {
    const CTRL_S: &str = "\x13";
    let cloud = Cloud::new("10s");
    let before = cloud.members();
    let mut pty = cloud.start_with(&["auto", "--watch", "--every", "1s", "-v"]);
    pty.expect("2 of 2 serving");
    pty.keys(CTRL_S);
    cloud.api.world.with(|world| world.scale_load(20.0));
    pty.wait_for("a clone", |_| cloud.members() > before);
    assert!(!pty.text().contains("web002"), "the terminal is stopped, so it shows no progress");
    pty.signal(Signal::TERM);
    let code = pty.wait_for_end();
    assert_eq!(code, 0);
}

/// A cloud on which new droplets never become active, and an interface that is adding one.
fn scaling_up(start: impl FnOnce(&Cloud) -> Pty) -> (Cloud, Pty) {
    let mut scenario = Scenario::parse(QUICK, "quick").unwrap();
    scenario.boot.stuck = 1.0;
    let cloud = Cloud { api: Api::of(&scenario), ..Cloud::new("10s") };
    let mut pty = start(&cloud);
    // The lock is kept until the program has seen the new droplet.
    pty.wait_for("the new droplet", |_| {
        let api = &cloud.api;
        api.droplets().len() == 3
            && api.requests().contains(&format!("GET /v2/droplets/{}", api.id("web002")))
    });
    (cloud, pty)
}

#[test]
fn a_manual_operation_releases_its_lock_after_the_terminal_is_gone() {
    let (cloud, mut pty) = scaling_up(|cloud| cloud.start_with(&["up", "--yes"]));
    pty.hang_up();
    pty.wait_for_end();
    assert_eq!(cloud.api.tags("web-base", "dropscale:claim:"), [""; 0]);
}

#[test]
fn ssh_gets_no_token_and_the_lock_is_released_if_the_terminal_is_gone_meanwhile() {
    let (cloud, mut pty) = scaling_up(|cloud| {
        let mut pty = cloud.start();
        pty.expect("web001");
        pty.keys("u");
        pty.expect("Cancel");
        pty.keys("y");
        pty
    });
    let ssh = cloud.home.path().join("ssh");
    std::fs::write(&ssh, "#!/bin/sh\nenv\necho connected to $1\nread line\nexit 255\n").unwrap();
    std::fs::set_permissions(&ssh, std::fs::Permissions::from_mode(0o700)).unwrap();
    let before = pty.bytes();
    pty.keys("S");
    pty.expect("connected to root@");
    let written = pty.since(before);
    assert!(written.contains("HOME=") && !written.contains("simulated"), "{written}");
    pty.hang_up();
    assert_eq!(pty.wait_for_end(), 129);
    assert_eq!(cloud.api.tags("web-base", "dropscale:claim:"), [""; 0]);
}

#[test]
fn ctrl_c_at_a_confirmation_changes_nothing() {
    let cloud = Cloud::new("10s");
    cloud.api.tag("web-base", "scaling-web-1700000000");
    let tags = || {
        cloud
            .api
            .world
            .with(|world| world.tags().iter().map(|(tag, _)| (*tag).to_owned()).collect::<Vec<_>>())
    };
    let before = tags();
    for command in [&["up"][..], &["down"], &["doctor", "--fix"]] {
        let mut pty = cloud.start_with(command);
        pty.expect("[y/N]");
        pty.keys("\x03");
        pty.wait_for_end();
        assert!(pty.is_interrupted(), "{command:?}");
        pty.assert_modes_restored();
    }
    assert_eq!((cloud.members(), tags()), (2, before));
}

#[test]
fn a_confirmed_command_runs_although_another_controller_has_finished_the_recovery() {
    let cloud = Cloud::new("10s");
    let started = OperationTag { at: jiff::Timestamp::now(), nonce: Nonce::new(1) }.pending();
    cloud.api.world.with(|world| {
        let clone = world.droplets().find(|droplet| droplet.name == "web001").unwrap().id;
        world.create_tag(&started).unwrap();
        world.tag_droplet(&started, clone).unwrap();
    });
    let mut pty = cloud.start_with(&["up"]);
    pty.expect("an earlier operation is unfinished");
    pty.expect("[y/N]");
    cloud.api.world.with(|world| world.delete_tag(&started).unwrap());
    pty.keys("y\n");
    pty.expect("web002 is serving");
    assert_eq!(pty.wait_for_end(), 0);

    let journal = cloud.journal();
    let ended = journal.iter().filter(|record| record["event"] == "ended");
    let kinds: Vec<_> = ended.map(|record| record["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["recover", "up"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn operations_of_the_interface_are_in_the_journal_and_in_the_log() {
    let cloud = Cloud::new("20m");
    let log_file = cloud.home.path().join("dropscale.log");
    let mut pty = cloud.start_with(&["--log-file", log_file.to_str().unwrap()]);
    pty.expect("web001");
    // Far too much for two droplets.
    cloud.api.world.with(|world| world.scale_load(20.0));
    for (key, clone) in [("a", "web002"), ("u", "web003")] {
        pty.keys(key);
        pty.expect("Cancel");
        pty.keys("y");
        pty.expect_new_clone(clone);
    }
    pty.keys("q");
    pty.expect("Autoscaling stops");
    pty.keys("y");
    pty.wait_for_end();
    let log = std::fs::read_to_string(log_file).unwrap();
    assert!(log.matches("Scale-up finished").count() == 2 && !log.contains("simulated"), "{log}");
    let journal = cloud.journal();
    let requested = journal.iter().rfind(|record| record["event"] == "ended").unwrap();
    let fields =
        ["kind", "outcome", "reason", "droplet_name"].map(|key| requested[key].as_str().unwrap());
    assert_eq!(fields, ["up", "done", "requested by hand", "web003"]);
    let requests = journal.iter().filter_map(|record| record["requests"].as_array()).flatten();
    assert!(
        requests.into_iter().any(|request| request["request"] == "POST /v2/droplets"),
        "{journal:#?}"
    );
    let evaluation = journal.iter().find(|record| record["event"] == "evaluation").unwrap();
    assert!(evaluation["decision"]["rules"][0]["value"].as_f64().unwrap() > 0.8, "{evaluation:#?}");
}

/// Confirms a command and quits in the same read. Returns what is left on the screen.
fn confirm_and_quit(command: &str, cloud: &Cloud) -> String {
    let mut pty = cloud.start_with(&["--theme", "dark"]);
    pty.expect("web001");
    pty.keys(command);
    pty.expect("Cancel");
    pty.keys("y\x03");
    assert_eq!(pty.wait_for_end(), 0);
    pty.drain();
    pty.text()
}

#[test]
fn leaving_sends_a_confirmed_pause() {
    let cloud = Cloud::new("10s");
    let text = confirm_and_quit(":pause 2h\r", &cloud);
    let is_paused = cloud
        .api
        .world
        .with(|world| world.tags().into_iter().any(|(tag, _)| tag.contains("pause")));
    // A machine that stalls may run out of time.
    assert!(is_paused || text.contains("ause of web"), "{text}");
    assert!(!text.contains("Not started"), "{text}");
}

#[test]
fn leaving_names_the_change_that_it_drops() {
    let text = confirm_and_quit("u", &Cloud::new("10s"));
    assert!(text.contains("Not started in web: scale-up"), "{text}");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "half a minute of real time: cargo test -- --ignored half_a_minute"]
    fn scaling_continues_while_the_terminal_does_not_read_for_half_a_minute() {
        autoscaling_continues(Duration::from_secs(30), 2);
    }

    #[test]
    #[ignore = "three minutes of real time: cargo test -- --ignored --nocapture impatient"]
    fn an_impatient_operator_gets_five_droplets_at_the_speed_of_the_real_cloud() {
        let scenario =
            Scenario::parse("description = 'real timings'\nworkload = { base = 60.0 }", "real")
                .unwrap();
        let cloud = Cloud { api: Api::of(&scenario), ..Cloud::new("2m") };
        let (limits, _) = CONFIG.split_once("[clusters.web.timing]").unwrap();
        let config = limits.replace("INTERVAL", "2m").replace("max = 6", "max = 9");
        std::fs::write(cloud.home.path().join("config.toml"), config).unwrap();
        let mut pty = cloud.start();
        pty.expect("web001");

        for (presses, total) in [("uuu", 5), ("uu", 7)] {
            pty.keys(presses);
            pty.expect(&format!("→  {total} "));
            pty.keys("y");
            let confirmed_at = Instant::now();
            pty.wait_for("the requests", |_| cloud.api.droplets().len() == total);
            println!("{total} droplets exist after {:.1?}", confirmed_at.elapsed());
            assert!(!pty.text().contains("Added "), "it has waited for the first ones");
            pty.let_pass(Duration::from_secs(20).saturating_sub(confirmed_at.elapsed()));
        }
        pty.expect(" 7 serving ");
    }
}
