//! A simulated account over HTTP, and a home folder in which the program is configured for it.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::Duration;

use dropscale::simulator::{Flaw, Scenario, SharedWorld};
use jiff::Timestamp;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::launcher;
use crate::simulated_api::{Api, ManualClock, scenario};
pub use crate::support::common::NAMES;

/// Makes a release of one clone take seconds.
pub const TIMING: &str = "\n[clusters.web.timing]\npoll = '1s'\nmetrics_step = '1s'\nlock_settle \
                          = '50ms'\nstep_poll = '500ms'\ndrain = 0\n";

pub struct Site {
    pub api: Api,
    pub home: TempDir,
}

/// A running command.
pub struct Running {
    pub child: Child,
    messages: BufReader<ChildStderr>,
    read: String,
}

/// How a command ended.
#[derive(Debug)]
pub struct Ended {
    pub code: Option<i32>,
    pub document: Value,
    /// Standard error, then standard output.
    pub text: String,
}

impl Site {
    /// A base droplet and clones for $12 each, and the snapshots `a` and `b`.
    pub fn new(clones: u32, settings: &str) -> Self {
        let mut account = scenario(clones, 0.4);
        account.snapshot.time = Duration::ZERO;
        Self::of(account, settings)
    }

    pub fn of(scenario: Scenario, settings: &str) -> Self {
        Self::unconfigured(scenario).with_cluster(settings)
    }

    /// Configures the cluster, and adds the snapshots `a` and `b`.
    pub fn with_cluster(self, settings: &str) -> Self {
        self.configure(&format!("{NAMES}{settings}{TIMING}"));
        for name in ["a", "b"] {
            self.api.world.with(|world| world.add_snapshot(name, Flaw::None));
        }
        self
    }

    pub fn unconfigured(mut scenario: Scenario) -> Self {
        scenario.load_balancer.starts_in = Duration::ZERO;
        Self { api: Api::of(&scenario), home: tempfile::tempdir().unwrap() }
    }

    /// An account whose clock stands still, so that it gets no new samples.
    pub fn at_one_moment(scenario: &Scenario) -> Self {
        // Steps change at whole minutes, and a client only knows the server's time roughly.
        let second = Timestamp::now().as_second() / 20 * 20 + 10;
        let clock = ManualClock::starting_at(second);
        let api = Api::serve(SharedWorld::new(scenario, 1, clock).unwrap());
        Self { api, home: tempfile::tempdir().unwrap() }
    }

    /// Appends to the configuration.
    pub fn configure(&self, text: &str) {
        let path = launcher::config_folder(self.home.path()).join("dropscale/config.toml");
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, fs::read_to_string(&path).unwrap_or_default() + text).unwrap();
    }

    /// Returns what a terminal shows, in which this is typed.
    pub fn in_terminal(&self, line: &str, typed: &str) -> String {
        crate::commands::type_into(&self.command(line), typed).1
    }

    pub fn command(&self, line: &str) -> Command {
        self.command_of(launcher::dropscale, line)
    }

    /// Like [`Self::command`], for any binary.
    pub fn command_of(&self, launch: fn(&Path) -> Command, line: &str) -> Command {
        let mut command = launch(self.home.path());
        command.env("DIGITALOCEAN_API_URL", &self.api.url);
        command.env("DIGITALOCEAN_ACCESS_TOKEN", "simulated").args(line.split(' '));
        command
    }

    pub fn start(&self, line: &str) -> Running {
        Running::start(self.command(line))
    }

    /// Runs a command, which must end with this exit code.
    #[track_caller]
    pub fn run(&self, line: &str, code: i32) -> Ended {
        let ended = self.start(line).end();
        assert_eq!(ended.code, Some(code), "{line}: {}", ended.text);
        ended
    }

    /// The snapshot of each clone.
    pub fn versions(&self) -> Vec<String> {
        self.api.world.with(|world| {
            let clones = world.droplets().filter(|droplet| droplet.name.starts_with("web0"));
            clones.map(|clone| world.droplet_image(clone).name).collect()
        })
    }
}

impl Running {
    pub fn start(mut command: Command) -> Self {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        Self { messages: BufReader::new(child.stderr.take().unwrap()), child, read: String::new() }
    }

    /// Waits for a message with this text.
    pub fn wait_for(&mut self, text: &str) {
        while !self.read.contains(text) {
            assert!(
                self.messages.read_line(&mut self.read).unwrap() > 0,
                "no {text:?} in {}",
                self.read
            );
        }
    }

    /// Closes the standard output, as the end of `tee` does.
    pub fn close_output(&mut self) {
        self.child.stdout = None;
    }

    /// Stops the command as Ctrl-C does.
    pub fn interrupt(self) -> Ended {
        kill_process(Pid::from_child(&self.child), Signal::INT).unwrap();
        self.end()
    }

    pub fn end(mut self) -> Ended {
        let mut output = String::new();
        if let Some(mut stdout) = self.child.stdout.take() {
            stdout.read_to_string(&mut output).unwrap();
        }
        self.messages.read_to_string(&mut self.read).unwrap();
        let document = serde_json::from_str(&output).unwrap_or_default();
        Ended {
            code: self.child.wait().unwrap().code(),
            document,
            text: format!("{}{output}", self.read),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Ended {
    #[track_caller]
    pub fn says(&self, text: &str) -> &Self {
        assert!(self.text.contains(text), "no {text:?} in {}", self.text);
        self
    }
}
