//! Follows the guide as a reader does: the real program runs each `console` block, with the
//! settings of the `toml` blocks before it.

mod transcript;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use dropscale::simulator::{Flaw, Scenario};
use toml::{Table, Value};

use self::transcript::{Exchange, blocks, exchanges};
use crate::commands::answer_in_columns;
use crate::deploy::site::Site;
use crate::support::common::files_in;
use crate::{launcher, poll};

/// Makes operations take seconds. A canary gets few requests in that time.
const QUICK: &str = "release.min_requests = 10\ntiming = { poll = '1s', metrics_step = '1s', \
                     metrics_window = '4s', lock_settle = '50ms', step_poll = '500ms', drain = 0 }";

fn page(name: &str) -> String {
    fs::read_to_string(format!("{}/docs/{name}.md", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// The configuration that the page on the setup shows.
fn configuration() -> String {
    blocks(&page("setup")).find(|(language, _)| *language == "toml").unwrap().1.to_owned()
}

fn merge(into: &mut Table, from: Table) {
    for (key, value) in from {
        match (into.get_mut(&key), value) {
            (Some(Value::Table(old)), Value::Table(new)) => merge(old, new),
            (_, value) => drop(into.insert(key, value)),
        }
    }
}

/// An account with these droplets. Each request per second costs a droplet 1% of its CPU.
fn account(cluster: &str, requests_per_second: u32) -> Scenario {
    let text = format!(
        "description = 'the guide'\nhistory = '10m'\ncluster = {{ size = 's-1vcpu-2gb', {cluster} \
         }}\nsnapshot.time = '0s'\nload_balancer.healthy_after = '0s'\nlimits = {{ hour = \
         1000000, minute = 50000 }}\nboot = {{ time = '0s', ready_after = '0s', shutdown = '0s' \
         }}\nmetrics = {{ step = '1s', lag = '0s', load_smoothing = '1s' }}\nworkload.base = \
         {requests_per_second}.0"
    );
    Scenario::parse(&text, "test").unwrap()
}

/// An account that the guide offers its readers, with the short times of `account`.
fn practice_account(name: &str) -> Scenario {
    let quick = account("plain = true", 0);
    let mut scenario = Scenario::named(name).unwrap();
    scenario.snapshot = quick.snapshot;
    scenario.load_balancer.healthy_after = quick.load_balancer.healthy_after;
    scenario.limits = quick.limits;
    scenario.boot = quick.boot;
    scenario.metrics = quick.metrics;
    scenario
}

fn three_droplets() -> Scenario {
    account("base = 'web-1', clones = 2", 150)
}

struct Reader(Site);

impl Reader {
    fn new(scenario: Scenario) -> Self {
        Self(Site::unconfigured(scenario))
    }

    /// A reader who has set up the cluster already.
    fn with_cluster(scenario: Scenario) -> Self {
        let reader = Self::new(scenario);
        reader.0.configure(&configuration());
        reader.edit(&format!("[clusters.web]\n{QUICK}"));
        reader
    }

    fn install(&self, program: &str, script: &str) {
        let path = self.0.home.path().join(program);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn file(&self) -> PathBuf {
        launcher::config_folder(self.0.home.path()).join("dropscale/config.toml")
    }

    fn settings(&self) -> Table {
        fs::read_to_string(self.file()).unwrap().parse().unwrap()
    }

    fn edit(&self, block: &str) {
        let mut settings = self.settings();
        merge(&mut settings, block.parse().unwrap());
        fs::write(self.file(), settings.to_string()).unwrap();
        self.0.run("info --check", 0);
    }

    fn run(&self, exchange: &Exchange<'_>) -> String {
        let mut command = self.0.command(exchange.line);
        let path = command.get_envs().find(|(name, _)| *name == "PATH").unwrap().1.unwrap();
        let path = format!("{}:{}", self.0.home.path().display(), path.display());
        command.env("PATH", path).env("NO_COLOR", "1").env("LANG", "C.UTF-8");
        let (_, printed) = answer_in_columns(&command, "[y/N] ", exchange.typed(), 200);
        printed.replace(self.file().to_str().unwrap(), "~/.config/dropscale/config.toml")
    }

    fn check(&self, exchange: &Exchange<'_>) {
        let mut printed = self.run(exchange);
        if exchange.line.starts_with("status") {
            // Metrics arrive a moment after a change.
            poll::until(&format!("output as on the page, but\n{printed}"), || {
                exchange.matches(&printed) || {
                    printed = self.run(exchange);
                    false
                }
            });
        }
        assert!(
            exchange.matches(&printed),
            "`dropscale {}` has printed:\n{printed}",
            exchange.line
        );
    }

    fn follow(&self, name: &str) {
        let mut commands = 0;
        for (language, block) in blocks(&page(name)) {
            match language {
                "console" => {
                    commands += exchanges(block).inspect(|exchange| self.check(exchange)).count();
                }
                "toml" if name != "setup" => self.edit(block),
                _ => {}
            }
        }
        assert!(commands > 0, "{name} shows no command with its output");
    }
}

#[test]
fn getting_started_and_setting_up_a_cluster() {
    let reader = Reader::new(practice_account("guide"));
    // The reader fixes the droplet after the first survey.
    let surveys = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts/surveys");
    let ssh = format!(
        "[ \"$2\" = -G ] && exit; state=stateless; mkdir ~/surveyed && state=unprepared\necho \
         dropscale-ready; cat '{surveys}'/$state.txt; echo dropscale-exit 0"
    );
    reader.install("ssh", &ssh);
    reader.follow("getting-started");
    reader.follow("setup");
    let mut settings = reader.settings();
    merge(&mut settings, configuration().parse().unwrap());
    assert_eq!(settings, reader.settings(), "the page shows settings that `init` has not written");
}

#[test]
fn monitoring_a_cluster() {
    Reader::with_cluster(three_droplets()).follow("monitoring");
}

#[test]
fn scaling_by_hand() {
    Reader::with_cluster(account("base = 'web-1', clones = 0", 50)).follow("scaling");
}

#[test]
fn how_autoscaling_decides() {
    Reader::with_cluster(practice_account("busy")).follow("autoscaling");
}

#[test]
fn running_in_production() {
    let reader = Reader::with_cluster(three_droplets());
    // The rehearsal compares this with the time of real requests, which a busy machine stretches.
    reader.edit("clusters.web.timing.lock_settle = '3s'");
    reader.follow("production");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn releasing_and_troubleshooting() {
    let reader = Reader::with_cluster(three_droplets());
    reader.0.api.world.with(|world| world.add_snapshot("web-v2", Flaw::Errors));
    reader.follow("releasing");
    reader.follow("troubleshooting");
}

#[test]
fn scaling_queue_workers() {
    let reader = Reader::new(practice_account("guide"));
    reader.install("redis-cli", "echo 6");
    reader.follow("workers");
}

#[test]
fn each_command_in_a_shell_block_of_the_manual_is_understood() {
    let pages = files_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("docs"), "md");
    let mut commands = 0;
    for page in pages.iter().map(|path| fs::read_to_string(path).unwrap()) {
        let lines = blocks(&page)
            .filter(|(language, _)| *language == "sh")
            .flat_map(|(_, block)| block.lines());
        for line in lines
            .map(|line| line.trim_start_matches("sudo "))
            .filter(|line| line.starts_with("dropscale"))
        {
            let words = shell_words::split(line).unwrap();
            let words = words.iter().take_while(|word| !["|", "<", ">"].contains(&word.as_str()));
            dropscale::app::commands::command_line()
                .try_get_matches_from(words)
                .unwrap_or_else(|error| panic!("{line}: {error}"));
            commands += 1;
        }
    }
    assert!(commands > 20, "{commands}");
}
