//! Commands that wait for DigitalOcean to create a clone, or for a clone to finish its jobs.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use dropscale::simulator::{ApiError, ApiFault, SharedWorld};
use serde_json::Value;

use super::{program, quick_config, terminate};
use crate::jobs;
use crate::simulated_api::{Api, SkippingClock, scenario};

const CREATION_TIME: Duration = Duration::from_secs(600);

/// A running command.
struct Waiting {
    child: Child,
    errors: Lines<BufReader<ChildStderr>>,
}

impl Waiting {
    /// Starts a command, and returns once it says that it waits.
    fn start(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut waiting = Self { errors: BufReader::new(child.stderr.take().unwrap()).lines(), child };
        waiting.expect("Waiting for");
        waiting
    }

    fn expect(&mut self, text: &str) {
        assert!(self.errors.any(|line| line.unwrap().contains(text)), "it has ended without {text:?}");
    }

    fn finish(self) -> (i32, Value) {
        let output = self.child.wait_with_output().unwrap();
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap())
    }
}

fn slow_account() -> (Api, Arc<SkippingClock>) {
    let (mut scenario, clock) = (scenario(1, 0.25), SkippingClock::late_by(CREATION_TIME));
    scenario.boot.time = CREATION_TIME;
    (Api::serve(SharedWorld::new(&scenario, 1, clock.clone()).unwrap()), clock)
}

fn answer_with(api: &Api, status: u16) {
    api.world.with(|world| world.inject(move |_| ApiFault::Error(ApiError::new(status, "no"))));
}

/// Lets the API fail for a while, and then revokes the token.
fn assert_reports_api_errors(mut waiting: Waiting, api: &Api) {
    answer_with(api, 500);
    waiting.expect("Retrying");
    answer_with(api, 401);
    let (code, document) = waiting.finish();
    assert!(code == 4 && document.to_string().contains("dropscale doctor --fix"), "{code} {document}");
}

#[test]
fn doctor_names_and_finishes_a_clone_that_is_still_being_created() {
    let ((api, clock), home) = (slow_account(), tempfile::tempdir().unwrap());
    let config = quick_config(home.path(), "1s");
    let command = |arguments: &[&str]| program(home.path(), &api.url, &[arguments, &["--config", &config]].concat());
    let up = Waiting::start(command(&["up", "--yes"]));
    terminate(&up.child);
    let (code, stopped) = up.finish();
    assert_eq!((code, stopped["error"].as_str()), (1, Some("exited while DigitalOcean was still creating the clone")));

    let found = String::from_utf8(command(&["doctor"]).output().unwrap().stdout).unwrap();
    assert!(found.contains("web002 is being created"), "{found}");
    let doctor = Waiting::start(command(&["doctor", "--fix", "--yes"]));
    clock.skip(CREATION_TIME);
    let (code, report) = doctor.finish();
    assert_eq!((code, report["operation"]["kind"].as_str()), (0, Some("recover")), "{report}");
    assert_eq!(api.members(), ["base", "web001", "web002"]);
}

#[test]
fn api_errors_are_reported_while_a_clone_is_created() {
    let ((api, _), home) = (slow_account(), tempfile::tempdir().unwrap());
    let config = quick_config(home.path(), "1s");
    let up = Waiting::start(program(home.path(), &api.url, &["up", "--yes", "--config", &config]));
    assert_reports_api_errors(up, &api);
}

#[test]
fn a_tag_of_a_newer_version_ends_the_wait() {
    let ((api, _), home) = (slow_account(), tempfile::tempdir().unwrap());
    let config = quick_config(home.path(), "1s");
    let up = Waiting::start(program(home.path(), &api.url, &["up", "--yes", "--config", &config]));
    api.tag("base", "dropscale:newer:web");
    let (code, document) = up.finish();
    assert!(code != 0 && document.to_string().contains("dropscale:newer:web"), "{code} {document}");
}

#[test]
fn a_signal_ends_the_wait_for_the_drain_command() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings = format!("{}\ntarget.cpu = 60\nclone.drain = ['sleep', '60']", jobs::commands::QUICK);
    std::fs::write(home.path().join("config.toml"), jobs::configuration(&settings)).unwrap();
    for arguments in [&["down", "--yes"][..], &["doctor", "--fix", "--yes"]] {
        let waiting = Waiting::start(jobs::commands::program(home.path(), &api, arguments));
        terminate(&waiting.child);
        let (code, document) = waiting.finish();
        assert!(code == 1 && document.to_string().contains("exited before"), "{code} {document}");
    }
    assert_eq!(api.droplets(), ["base", "web001"]);
}

#[test]
fn api_errors_are_reported_while_a_clone_finishes_its_jobs() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings = format!("{}\ntarget.cpu = 60\nclone.drain = ['sh', '-c', 'exit 75']", jobs::commands::QUICK);
    std::fs::write(home.path().join("config.toml"), jobs::configuration(&settings)).unwrap();
    let down = Waiting::start(jobs::commands::program(home.path(), &api, &["down", "--yes"]));
    assert_reports_api_errors(down, &api);
}
