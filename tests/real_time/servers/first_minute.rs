//! Hooks on workers whose first minute is rough, with each kind of key.

use std::fs;
use std::process::Command;

use dropscale::simulator::Flaw;

use super::drain::key_options;
use super::fleet::{Fleet, LATER, Running};
use crate::poll;
use crate::queue_workers::commands::{QUICK, program};
use crate::queue_workers::configuration;
use crate::support::sample::sample;

const PREPARE: &str = "clone.prepare = { ssh = 'prepare' }";
const CHECK: &str = "clone.check = { ssh = 'check' }";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Key {
    Unrestricted,
    Dispatcher,
    ReleasedDispatcher,
}

/// Runs a test for each kind of key, side by side.
fn for_each_key(test: impl Fn(Key) + Sync) {
    std::thread::scope(|scope| {
        for key in [Key::Unrestricted, Key::Dispatcher, Key::ReleasedDispatcher] {
            let test = &test;
            std::thread::Builder::new()
                .name(format!("{key:?}"))
                .spawn_scoped(scope, move || test(key))
                .unwrap();
        }
    });
}

/// Workers whose hooks `prepare`, `check` and `drain` write their name to `~/ran`, and succeed.
struct Workers(Fleet);

impl Workers {
    fn start(clones: u32, key: Key, settings: &str) -> Self {
        let workers = Self(Fleet::start(clones));
        let options = key_options()
            .replace("'systemctl stop worker' 'systemctl is-active worker'", "prepare check drain");
        for name in workers.0.api.droplets().iter().map(String::as_str).chain([LATER]) {
            workers.0.restrict_key(name, if key == Key::Unrestricted { "" } else { &options });
            for hook in ["prepare", "check", "drain"] {
                workers.hook(name, hook, "");
            }
        }
        if key == Key::ReleasedDispatcher {
            workers.0.write(
                "dropscale-dispatch",
                include_str!("../../fixtures/versions/67e2b675/dispatch.sh"),
            );
        }
        workers.configure(&Fleet::user(), settings);
        workers
    }

    fn configure(&self, user: &str, settings: &str) {
        let cluster = configuration(&format!(
            "{QUICK}\nscale_up.cpu = 99\nclone.drain = {{ ssh = 'drain' }}\n{settings}"
        ));
        self.0.write("config.toml", &format!("ssh_user = '{user}'\n{cluster}"));
    }

    fn hook(&self, droplet: &str, name: &str, script: &str) {
        self.0.write_program(
            &format!("{droplet}/{name}"),
            &format!("{script}\necho {name} >> ~/ran"),
        );
    }

    fn ran(&self, droplet: &str) -> String {
        fs::read_to_string(self.0.path(&format!("{droplet}/ran")))
            .unwrap_or_default()
            .replace('\n', " ")
    }

    fn command(&self, line: &str) -> Command {
        let home = self.0.path("");
        let mut command = program(&home, &self.0.api, &["-o", "text"]);
        // The `ssh` in this folder leads every address to the local server.
        command
            .env("PATH", format!("{}:/usr/bin:/bin", home.display()))
            .env("XDG_RUNTIME_DIR", &home);
        command.args(line.split(' '));
        command
    }

    fn run(&self, line: &str) -> String {
        let output = self.command(line).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    fn spawn(&self, line: &str) -> Running {
        Running::start(self.command(line))
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_hook_that_outlives_its_timeout_keeps_its_worker_from_draining() {
    for_each_key(|key| {
        let workers = Workers::start(0, key, &format!("{PREPARE}\nclone.prepare_timeout = '15s'"));
        let pipe = workers.0.pipe("later/pipe");
        workers.hook(LATER, "prepare", "cat ~/pipe");
        let mut up = workers.spawn("up --yes");
        let running = up.wait_for_reader(&pipe);
        up.expect("it did not end within 15s");
        drop(up);
        let output = workers.run("doctor --fix --yes");
        assert_eq!(
            (workers.ran(LATER), workers.0.api.droplets().len()),
            (String::new(), 2),
            "{output}"
        );
        drop(running);
        // The failure has paused the cluster for a minute.
        let backoff = workers.0.api.tags("base", "dropscale:backoff:").remove(0);
        workers.0.api.world.with(|world| world.delete_tag(&backoff)).unwrap();
        workers.spawn("auto --watch --every 1s").expect("web001 was removed");
        // A refresh that began before the worker was reported idle asks it again.
        let ran = workers.ran(LATER);
        assert!(ran.starts_with("prepare drain ") && ran.matches("prepare").count() == 1, "{ran}");
    });
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_busy_worker_is_not_idle_because_printenv_fails() {
    for key in sample(2, [Key::Unrestricted, Key::Dispatcher, Key::ReleasedDispatcher]) {
        let workers = Workers::start(1, key, "");
        workers.0.write_program("web001/printenv", "exit 1");
        workers.hook("web001", "drain", "echo still busy >&2; exit 4");
        let output = workers.run("down --yes");
        assert!(
            output.contains("exit code 4: still busy") && workers.0.api.droplets().len() == 2,
            "{output}"
        );
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn an_outdated_dispatcher_runs_no_hook_and_has_to_be_installed_again() {
    let workers = Workers::start(1, Key::Dispatcher, PREPARE);
    workers
        .0
        .write("dropscale-dispatch", include_str!("../../fixtures/versions/1e8ab29/dispatch.sh"));

    let diagnosis = workers.run("doctor --ssh");
    assert!(diagnosis.contains("base has the dispatcher of 0.3.0"), "{diagnosis}");
    for line in ["run --yes -- check", "down --yes", "up --yes"] {
        let output = workers.run(line);
        let words: Vec<&str> = output.split_whitespace().collect();
        assert!(words.join(" ").contains("is outdated: install it again"), "{line}: {output}");
    }
    assert_eq!(["base", "web001", LATER].map(|name| workers.ran(name)), ["", "", ""]);
    assert!(workers.0.api.droplets().contains(&"web001".to_owned()));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_doctor_names_only_an_outdated_dispatcher() {
    for_each_key(|key| {
        let workers = Workers::start(0, key, PREPARE);
        let is_named = || workers.run("doctor --ssh").contains("base has the dispatcher of 0.3.0");
        assert!(!is_named());
        if key == Key::Unrestricted {
            // Only the service's key is restricted.
            fs::create_dir(workers.0.path("base/.ssh")).unwrap();
            let script =
                concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/versions/1e8ab29/dispatch.sh");
            workers.0.write(
                "base/.ssh/authorized_keys",
                &format!("restrict,command=\"/bin/sh {script} drain\" ssh-ed25519 A"),
            );
            assert!(is_named());
        }
        assert_eq!(workers.ran("base"), "");
    });
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_clone_that_refuses_the_key_once_serves_soon() {
    for_each_key(|key| {
        let workers =
            Workers::start(0, key, if key == Key::Unrestricted { PREPARE } else { CHECK });
        workers.0.refuse_once(LATER);
        workers.spawn("up --yes").expect("web001 is serving");
        assert_eq!(workers.0.count_connections(LATER), 2);
    });
}

#[test]
#[ignore = "needs Linux and sshd"]
fn hooks_wait_for_cloud_init() {
    for (settings, hook) in [(PREPARE, "prepare"), (CHECK, "check")] {
        for key in [Key::Unrestricted, Key::Dispatcher, Key::ReleasedDispatcher] {
            let workers = Workers::start(0, key, settings);
            workers.0.write_program("later/cloud-init", r#"echo "cloud-init $*" >> ~/ran; exit 2"#);
            workers.spawn("up --yes").expect("web001 is serving");
            assert!(
                workers.ran(LATER).starts_with(&format!("cloud-init status --wait {hook} ")),
                "{}",
                workers.ran(LATER)
            );
        }
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_preparation_is_repeated_after_a_lost_connection() {
    for_each_key(|key| {
        let workers = Workers::start(0, key, PREPARE);
        let pipe = workers.0.pipe("later/pipe");
        workers.hook(LATER, "prepare", "[ ! -p ~/pipe ] || cat ~/pipe");
        let mut up = workers.spawn("up --yes");
        let running = up.wait_for_reader(&pipe);
        fs::remove_file(pipe).unwrap();
        workers.0.disconnect(LATER);
        drop(running);
        up.expect("web001 is serving");
        assert_eq!(
            (workers.ran(LATER), workers.0.api.tags("web001", "dropscale-prep")),
            ("prepare prepare ".to_owned(), vec![])
        );
    });
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_dropped_connection_rejects_no_release() {
    for_each_key(|key| {
        let workers = Workers::start(0, key, CHECK);
        workers.0.api.world.with(|world| world.add_snapshot("new", Flaw::None));
        // The first check lets it join. The second one loses its connection, and the next login is
        // refused.
        let pipe = workers.0.pipe("later/pipe");
        workers.hook(LATER, "check", "[ ! -f ~/ran ] || [ ! -p ~/pipe ] || cat ~/pipe");
        let mut deploy = workers.spawn("deploy new --yes");
        let _running = deploy.wait_for_reader(&pipe);
        fs::remove_file(pipe).unwrap();
        workers.0.refuse_once(LATER);
        workers.0.disconnect(LATER);
        deploy.expect("is in use now");
    });
}

#[test]
#[ignore = "needs Linux and sshd"]
fn what_ssh_says_is_not_the_output_of_a_command() {
    let workers = Workers::start(0, Key::Unrestricted, "");
    // Without a shared connection, `ssh` itself reports the loss. Its output is copied, which shows
    // when the login has finished.
    let start =
        "echo banner >&2; mkfifo ~/$$; tee -a ~/received < ~/$$ & exec > ~/$$ /usr/bin/ssh -S none";
    workers.0.write(
        "ssh",
        &fs::read_to_string(workers.0.path("ssh")).unwrap().replace("exec /usr/bin/ssh", start),
    );
    let pipe = workers.0.pipe("base/pipe");
    workers.hook("base", "check", "cat ~/pipe");
    let mut run = workers.spawn("run -- check");
    let _running = run.wait_for_reader(&pipe);
    poll::until("login", || {
        fs::read_to_string(workers.0.path("received")).unwrap().contains("dropscale-ready")
    });
    workers.0.disconnect("base");
    run.expect("connection lost");
    run.child.wait().unwrap();
    let all = run.stop();
    assert!(
        !all.contains("banner") && !all.contains("127.0.0.1") && !all.contains("client_loop"),
        "{all}"
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_recording_follows_a_new_user_and_pauses_no_hook() {
    for_each_key(|key| {
        let settings = format!("{CHECK}\nrecord = true");
        let workers = Workers::start(0, key, &settings);
        workers.configure("locked-out", "record = true");
        let mut service = workers.spawn("auto --watch --every 1s");
        service.expect("are not recorded: permission denied");
        // This is the probe.
        workers.0.write_program("base/awk", r#"touch ~/probed; exec /usr/bin/awk "$@""#);
        workers.configure(&Fleet::user(), &settings);
        service.expect("The changed configuration applies now");
        poll::until("checks and samples", || {
            workers.ran("base").contains("check") && workers.0.path("base/probed").exists()
        });
        assert!(!service.stop().contains("`clone.check` fails"));
    });
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_worker_that_never_passes_its_check_has_final_logs() {
    let workers = Workers::start(
        0,
        Key::Unrestricted,
        &format!("{CHECK}\nrecord = true\nlogs.files = ['~/*.log']"),
    );
    let config = fs::read_to_string(workers.0.path("config.toml")).unwrap();
    workers.0.write("config.toml", &config.replace("step_poll", "health = '2s', step_poll"));
    workers.hook(LATER, "check", "exit 1");
    workers.0.write("later/app.log", "ERROR no queue\n");
    let output = workers.run("up --yes") + &workers.run("doctor --fix --yes");
    assert!(workers.run("history --details").contains("ERROR no queue"), "{output}");
}
