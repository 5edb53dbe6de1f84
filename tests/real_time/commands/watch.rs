//! `auto --watch` until it is stopped, and signals during operations.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdout, ExitStatus, Stdio};

use dropscale::simulator::{ApiError, ApiFault};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::{never_boots, program, quick_config, run, terminate, watch};
use crate::cloud::server::{Reply, Server};
use crate::poll;
use crate::simulated_api::Api;
use crate::support::sample::sample;

#[test]
fn watching_prints_each_evaluation_until_a_signal_or_a_closed_output() {
    // An idle cluster at its minimum, which needs no scaling.
    let server = Api::new(0, 0.05);
    let api = server.url.clone();
    let watch = move |end: fn(Child, BufReader<ChildStdout>) -> ExitStatus| {
        let home = tempfile::tempdir().unwrap();
        let mut command = program(home.path(), &api, &["auto", "--watch", "--every", "1s"]);
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap());
        for _ in 0..2 {
            let mut line = String::new();
            lines.read_line(&mut line).unwrap();
            let document: Value = serde_json::from_str(&line).unwrap();
            assert_eq!(
                (&document["status"]["dropletCount"], &document["scaleUp"]["msg"]),
                (&json!(1), &json!(""))
            );
        }
        end(child, lines)
    };
    let terminated = watch(|mut child, _lines| {
        terminate(&child);
        child.wait().unwrap()
    });
    let unread = watch(|mut child, lines| {
        drop(lines);
        child.wait().unwrap()
    });
    assert_eq!([terminated, unread].map(|status| status.code()), [Some(0), Some(0)]);
    assert!(server.is_unchanged());
}

#[test]
fn nohup_protects_an_operation() {
    let cloud = Api::of(&never_boots());
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "10m");
    let plain = program(home.path(), &cloud.url, &["up", "--yes", "--config", &path]);
    let mut child =
        crate::launcher::after_shell("trap '' HUP", &plain).stdout(Stdio::null()).spawn().unwrap();
    let polls = || {
        cloud.requests().iter().filter(|request| request.starts_with("GET /v2/droplets/")).count()
    };
    let wait_for_polls = |child: &mut Child, count: usize| {
        poll::until("further poll", || {
            assert_eq!(child.try_wait().unwrap(), None);
            polls() >= count
        });
    };
    wait_for_polls(&mut child, 1);
    kill_process(Pid::from_child(&child), Signal::HUP).unwrap();
    wait_for_polls(&mut child, polls() + 5);
    terminate(&child);
    assert_eq!(child.wait().unwrap().code(), Some(1));
}

#[test]
fn a_closed_output_neither_prevents_an_operation_nor_changes_its_exit_code() {
    for format in sample(2, ["text", "json"]) {
        let cloud = Api::of(&never_boots());
        let home = tempfile::tempdir().unwrap();
        let path = quick_config(home.path(), "1s");
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = program(
            home.path(),
            &cloud.url,
            &["up", "--yes", "--output", format, "--config", &path],
        );
        assert_eq!(command.stdout(writer).status().unwrap().code(), Some(1), "{format}");
        assert!(cloud.requests().contains(&"POST /v2/droplets".to_owned()), "{format}");
    }
}

#[test]
fn a_terminated_operation_releases_its_lock_and_keeps_its_tags() {
    let cloud = Api::of(&never_boots());
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "10m");
    let mut command = program(home.path(), &cloud.url, &["up", "--yes", "--config", &path]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The lock is kept until the program has seen the new droplet.
    let is_polled =
        || cloud.requests().contains(&format!("GET /v2/droplets/{}", cloud.id("web002")));
    poll::until("poll of the new clone", || cloud.droplets().len() == 3 && is_polled());
    terminate(&child);
    let mut out = String::new();
    child.stdout.take().unwrap().read_to_string(&mut out).unwrap();
    let (code, document) =
        (child.wait().unwrap().code(), serde_json::from_str::<Value>(&out).unwrap());
    assert_eq!((code, &document["success"]), (Some(1), &json!(false)), "{document}");
    assert!(document["msg"].as_str().unwrap().contains("dropscale doctor --fix"), "{document}");
    assert!(cloud.tags("base", "dropscale:claim:").is_empty(), "the lock is released");
    assert_eq!(
        cloud.tags("web002", "dropscale:pending:").len(),
        1,
        "recovery finds the clone by this tag"
    );
}

#[test]
fn the_log_goes_to_standard_error_and_does_not_contain_the_token() {
    let server = Api::new(1, 0.25);
    let (code, _, err) = run(&server.url, &["status", "-vvv"]);
    assert_eq!(code, 0);
    assert!(err.contains("/v2/droplets"), "{err}");
    assert!(!err.contains("Bearer"), "{err}");
}

#[test]
fn watching_retries_after_any_error_and_reports_it_once() {
    let error = |status, message: &str| ApiFault::Error(ApiError::new(status, message));
    let cases = [
        (ApiFault::Error(ApiError::unauthorized()), "rejected the token"),
        (ApiFault::Error(ApiError::missing_scope()), "lacks the scope"),
        (error(400, "not today"), "not today"),
        (ApiFault::InvalidResponse, "proxy"),
        (ApiFault::LoginPage, "proxy"),
    ];
    std::thread::scope(|scope| {
        for (fault, message) in cases {
            scope.spawn(move || {
                let server = Api::new(1, 0.15);
                let mut failures = 2;
                server.world.with(|world| {
                    world.inject(move |call| {
                        if failures == 0 || !call.path.starts_with("/v2/droplets") {
                            return ApiFault::None;
                        }
                        failures -= 1;
                        fault.clone()
                    });
                });
                let lines = watch(&server.url, 3);
                assert!(lines[1].contains(message), "{lines:?}");
                assert!(lines[2].starts_with("The cluster can be read again after "), "{lines:?}");
            });
        }
    });
}

#[test]
fn a_signal_stops_watching_at_once_while_the_api_does_not_answer() {
    let server = Server::start(|_, _| Reply::Hang);
    let home = tempfile::tempdir().unwrap();
    let mut child = program(home.path(), &server.address, &["auto", "--watch"]).spawn().unwrap();
    poll::until("request", || !server.lines().is_empty());
    terminate(&child);
    assert_eq!(child.wait().unwrap().code(), Some(0));

    // If it had waited for a request to time out, it would have repeated that request.
    let requests = server.lines();
    let different: BTreeSet<&String> = requests.iter().collect();
    assert_eq!(different.len(), requests.len(), "{requests:#?}");
}

#[test]
fn closing_the_terminal_stops_an_operation_and_releases_its_lock() {
    let cloud = Api::of(&never_boots());
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "10m");
    let mut command = program(home.path(), &cloud.url, &["up", "--yes", "--config", &path]);
    let mut child = command.stdout(Stdio::null()).spawn().unwrap();
    // It has got the response with the new droplet once it asks for that one.
    let is_waiting = || {
        cloud.droplets().len() == 3
            && cloud.requests().contains(&format!("GET /v2/droplets/{}", cloud.id("web002")))
    };
    poll::until("wait for the new clone", || {
        assert_eq!(child.try_wait().unwrap(), None);
        is_waiting()
    });
    kill_process(Pid::from_child(&child), Signal::HUP).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(1));
    assert_eq!(cloud.tags("base", "dropscale:claim:"), [""; 0]);
}
