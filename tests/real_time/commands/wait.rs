//! Commands that wait for DigitalOcean to create a clone, or for a clone to finish its jobs.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::mpsc;

use dropscale::cluster::{Nonce, OperationTag};
use dropscale::simulator::{ApiError, ApiFault, World};
use jiff::Timestamp;
use serde_json::Value;

use super::{program, quick_config, terminate};
use crate::poll::PATIENCE;
use crate::queue_workers;
use crate::simulated_api::{Api, SKIPPED_TIME};

/// A running command.
struct Waiting {
    child: Child,
    errors: Lines<BufReader<ChildStderr>>,
}

impl Waiting {
    /// Starts a command, and returns once it says that it waits.
    fn start(mut command: Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut waiting =
            Self { errors: BufReader::new(child.stderr.take().unwrap()).lines(), child };
        waiting.expect("Waiting for");
        waiting
    }

    fn expect(&mut self, text: &str) {
        assert!(
            self.errors.any(|line| line.unwrap().contains(text)),
            "it has ended without {text:?}"
        );
    }

    fn finish(self) -> (i32, Value) {
        let output = self.child.wait_with_output().unwrap();
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap())
    }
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
    assert!(
        code == 4 && document.to_string().contains("dropscale doctor --fix"),
        "{code} {document}"
    );
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn doctor_names_and_finishes_a_clone_that_is_still_being_created() {
    let ((api, clock), home) = (Api::with_slow_creation(1, 0.25), tempfile::tempdir().unwrap());
    let config = quick_config(home.path(), "1s");
    let command = |arguments: &[&str]| {
        program(home.path(), &api.url, &[arguments, &["--config", &config]].concat())
    };
    let up = Waiting::start(command(&["up", "--yes"]));
    terminate(&up.child);
    let (code, stopped) = up.finish();
    assert_eq!(
        (code, stopped["error"].as_str()),
        (1, Some("exited while DigitalOcean was still creating the clone"))
    );

    let found = String::from_utf8(command(&["doctor"]).output().unwrap().stdout).unwrap();
    assert!(found.contains("web002 is being created"), "{found}");
    let doctor = Waiting::start(command(&["doctor", "--fix", "--yes"]));
    clock.skip(SKIPPED_TIME);
    let (code, report) = doctor.finish();
    assert_eq!((code, report["operation"]["kind"].as_str()), (0, Some("recover")), "{report}");
    assert_eq!(api.members(), ["base", "web001", "web002"]);
}

#[test]
fn api_errors_are_reported_while_a_clone_is_created() {
    let ((api, _), home) = (Api::with_slow_creation(1, 0.25), tempfile::tempdir().unwrap());
    let config = quick_config(home.path(), "1s");
    let up = Waiting::start(program(home.path(), &api.url, &["up", "--yes", "--config", &config]));
    assert_reports_api_errors(up, &api);
}

#[test]
fn a_tag_of_a_newer_version_ends_the_wait() {
    let ((api, _), home) = (Api::with_slow_creation(1, 0.25), tempfile::tempdir().unwrap());
    let config = quick_config(home.path(), "1s");
    let up = Waiting::start(program(home.path(), &api.url, &["up", "--yes", "--config", &config]));
    api.tag("base", "dropscale:newer:web");
    let (code, document) = up.finish();
    assert!(code != 0 && document.to_string().contains("dropscale:newer:web"), "{code} {document}");
}

#[test]
fn a_signal_ends_the_wait_for_the_drain_command() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings = format!(
        "{}\ntarget.cpu = 60\nclone.drain = ['sleep', '60']",
        queue_workers::commands::QUICK
    );
    std::fs::write(home.path().join("config.toml"), queue_workers::configuration(&settings))
        .unwrap();
    for arguments in [&["down", "--yes"][..], &["doctor", "--fix", "--yes"]] {
        let waiting =
            Waiting::start(queue_workers::commands::program(home.path(), &api, arguments));
        terminate(&waiting.child);
        let (code, document) = waiting.finish();
        assert!(code == 1 && document.to_string().contains("exited before"), "{code} {document}");
    }
    assert_eq!(api.droplets(), ["base", "web001"]);
}

#[test]
fn api_errors_are_reported_while_a_clone_finishes_its_jobs() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings = format!(
        "{}\ntarget.cpu = 60\nclone.drain = ['sh', '-c', 'exit 75']",
        queue_workers::commands::QUICK
    );
    std::fs::write(home.path().join("config.toml"), queue_workers::configuration(&settings))
        .unwrap();
    let down =
        Waiting::start(queue_workers::commands::program(home.path(), &api, &["down", "--yes"]));
    assert_reports_api_errors(down, &api);
}

/// Runs a command, and terminates it while it releases the lock after the deletion of a droplet.
fn terminate_after_deletion(mut command: Command, api: &Api) -> (i32, Value) {
    let ((releases, is_releasing), (resume, may_resume)) = (mpsc::channel(), mpsc::channel::<()>());
    let mut has_deleted = false;
    api.world.with(|world| {
        world.inject(move |call| {
            has_deleted |= call.method == "DELETE" && call.path.starts_with("/v2/droplets/");
            if has_deleted
                && call.method == "DELETE"
                && call.path.starts_with("/v2/tags/dropscale:claim:")
            {
                let _ = releases.send(());
                let _ = may_resume.recv();
            }
            ApiFault::None
        });
    });
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut running =
        Waiting { errors: BufReader::new(child.stderr.take().unwrap()).lines(), child };
    is_releasing.recv_timeout(PATIENCE).unwrap();
    terminate(&running.child);
    running.expect("Stopping");
    drop(resume);
    running.finish()
}

#[test]
fn a_signal_at_the_end_of_an_operation_leads_to_a_true_result() {
    let (api, home) = (Api::new(2, 0.1), tempfile::tempdir().unwrap());
    let settings =
        format!("{}\ntarget.cpu = 60\nclone.drain = 'true'", queue_workers::commands::QUICK);
    std::fs::write(home.path().join("config.toml"), queue_workers::configuration(&settings))
        .unwrap();
    let run = |line: &str| {
        terminate_after_deletion(
            queue_workers::commands::program(home.path(), &api, &[line, "--yes"]),
            &api,
        )
    };
    let (code, document) = run("down");
    assert_eq!((code, document["msg"].as_str()), (0, Some("web002 was removed")), "{document}");

    api.world.with(World::clear_injection);
    let idle = OperationTag { at: Timestamp::now(), nonce: Nonce::new(1) }.draining();
    api.tag("web001", &idle.replace("draining", "finishing"));
    api.tag("web001", &idle);
    let (code, document) = run("up");
    assert_eq!(
        (code, document["error"].as_str()),
        (1, Some("exited before the operation started")),
        "{document}"
    );
    assert_eq!(api.droplets(), ["base"]);
}
