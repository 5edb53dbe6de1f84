//! The program with the simulated API: exit codes, messages and documents.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use dropscale::simulator::{ApiError, ApiFault, Scenario, World};
use jiff::{SignedDuration, Timestamp};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::simulated_api::{Api, scenario};

const TOKEN: &str = "dop_v1_0123456789abcdef";

/// The program with the variables of `scale.go`.
pub fn program(home: &Path, api: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dropscale"));
    let variables = [
        ("API_TOKEN", TOKEN),
        ("BASE_DROPLET", "base"),
        ("SNAPSHOT", "snap"),
        ("CLUSTER_TAG", "web"),
        ("CLONE_PREFIX", "web"),
        ("LOAD_BALANCER", "lb"),
        ("DIGITALOCEAN_API_URL", api),
    ];
    command.env_clear().env("HOME", home).envs(variables).args(arguments);
    command
}

/// Runs the program. Checks that it never prints the token, and that standard output is one JSON document.
pub fn run(api: &str, arguments: &[&str]) -> (i32, Value, String) {
    let home = tempfile::tempdir().unwrap();
    let output = program(home.path(), api, arguments).output().unwrap();
    let (out, err) = (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
    assert!(!format!("{out}{err}").contains(TOKEN), "{out}{err}");
    let document = serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error} in {out:?} ({err})"));
    (output.status.code().unwrap(), document, err)
}

#[test]
fn a_rejected_token_is_exit_code_4_for_every_operation() {
    let mut scenario = scenario(1, 0.25);
    scenario.account.token = Some("another".to_owned());
    let api = Api::of(&scenario);
    for operation in [&["status"][..], &["info"], &["up", "--yes"], &["down", "--yes"], &["auto"]] {
        let (code, document, err) = run(&api.url, operation);
        assert_eq!(code, 4, "{operation:?}");
        assert!(
            document["error"].as_str().unwrap().starts_with("DigitalOcean rejected the token (HTTP 401)"),
            "{document}"
        );
        assert!(err.contains("Create a new token"), "{err}");
    }
}

#[test]
fn a_missing_scope_is_exit_code_4_and_named() {
    let mut scenario = scenario(1, 0.25);
    scenario.account.scopes = Some(Vec::new());
    let (code, document, _) = run(&Api::of(&scenario).url, &["status"]);
    assert_eq!(code, 4);
    assert!(document["error"].as_str().unwrap().contains("lacks the scope"), "{document}");
}

#[test]
fn an_answer_that_is_not_from_the_api_is_one_message_and_exit_code_1() {
    let api = Api::new(1, 0.25);
    api.world.with(|world| world.inject(|_| ApiFault::InvalidResponse));
    let (code, document, err) = run(&api.url, &["status"]);
    assert_eq!((code, err.lines().count()), (1, 1), "{err}");
    assert!(document["error"].as_str().unwrap().contains("Check the API URL"), "{document}");
}

#[test]
fn an_unreachable_api_is_one_message_and_exit_code_1() {
    // Nothing listens on port 9.
    let (code, document, err) = run("http://127.0.0.1:9", &["info"]);
    assert_eq!((code, err.lines().count()), (1, 1), "{err}");
    assert!(document["error"].as_str().unwrap().contains("Check the network and the API URL"), "{document}");
}

fn keys(value: &Value) -> Vec<&str> {
    value.as_object().unwrap().keys().map(String::as_str).collect()
}

#[test]
fn the_variables_of_scale_go_give_its_documents() {
    let server = Api::new(1, 0.05);
    let (code, status, err) = run(&server.url, &["status"]);
    assert_eq!((code, err.as_str()), (0, ""));
    assert_eq!(keys(&status)[..4], ["dropletMetrics", "clusterMetrics", "scaleUp", "scaleDown"]);
    let droplet = &status["dropletMetrics"][1];
    assert_eq!((&droplet["ID"], &droplet["valid"]), (&json!("web001"), &json!(true)));
    for (key, range) in [("load", 0.03..=0.06), ("freeMemory", 1000.0..=2000.0), ("outboundBandwidth", 0.4..=0.6)] {
        assert!(range.contains(&droplet[key].as_f64().unwrap()), "{key}: {droplet}");
    }
    assert_eq!((&status["scaleUp"], &status["scaleDown"]), (&json!(false), &json!(true)));

    let (code, info, _) = run(&server.url, &["info"]);
    assert_eq!(code, 0);
    assert_eq!(info["config"]["LoadBalancerName"], "lb");
    assert_eq!(info["info"]["droplets"][1]["networks"]["v6"], json!([]), "the API's own objects");
    assert_eq!(info["info"]["baseDroplet"]["name"], "base");
    let image = server.world.with(|world| world.images()[0].id);
    assert_eq!(info["info"]["snapshotImageID"], image);
    let balancer = server.world.with(|world| world.balancers()[0].id.clone());
    assert_eq!(info["info"]["loadBalancerID"], balancer);
    assert_eq!(info["token"], "environment variable API_TOKEN");
    assert!(server.is_unchanged());
}

#[test]
fn a_dry_run_shows_the_requests_and_sends_none() {
    let server = Api::new(1, 0.9);
    for (operation, method) in [(&["up", "--dry-run"][..], "POST"), (&["down", "--dry-run", "--yes"], "DELETE")] {
        let (code, document, _) = run(&server.url, operation);
        assert_eq!((code, &document["success"], &document["dryRun"]), (0, &json!(true), &json!(true)));
        let requests = document["plan"]["requests"].as_array().unwrap();
        assert!(requests.iter().any(|request| request["method"] == method), "{document}");
    }
    let (code, document, _) = run(&server.url, &["auto", "--dry-run"]);
    assert_eq!((code, &document["scaleUp"]["dryRun"]), (0, &json!(true)), "{document}");
    assert!(server.is_unchanged());
}

#[test]
fn a_dry_run_shows_the_body_that_is_sent() {
    let server = Api::new(1, 0.25);
    let (_, document, _) = run(&server.url, &["up", "--dry-run"]);
    let requests = document["plan"]["requests"].as_array().unwrap();
    let create = requests.iter().find(|request| request["path"] == "/v2/droplets").unwrap();
    // The API does not accept null for what is not configured.
    let body = create["body"].as_object().unwrap();
    assert!(!body.values().any(Value::is_null) && !body.contains_key("ssh_keys"), "{create}");
}

#[test]
fn names_that_do_not_exist_are_exit_code_2_with_the_closest_match() {
    let server = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    for (variable, wrong, message) in [
        ("LOAD_BALANCER", "lbb", "set `load_balancer = \"lb\"`"),
        ("SNAPSHOT", "snpa", "set `snapshot = \"snap\"`"),
        ("CLUSTER_TAG", "wbe", "no droplet has the tag \"wbe\""),
        ("BASE_DROPLET", "bsae", "there is no base droplet \"bsae\""),
    ] {
        for command in ["status", "auto"] {
            let output = program(home.path(), &server.url, &[command]).env(variable, wrong).output().unwrap();
            let document: Value = serde_json::from_slice(&output.stdout).unwrap();
            let status = if command == "auto" { &document["status"] } else { &document };
            let findings = status["findings"].as_array().unwrap();
            let is_reported = findings.iter().any(|finding| finding["text"].as_str().unwrap().contains(message));
            assert!(output.status.code() == Some(2) && is_reported, "{command} with {variable}={wrong}: {document}");
        }
    }
    assert!(server.is_unchanged());
}

#[test]
fn a_refusal_is_exit_code_3_and_changes_nothing() {
    let server = Api::new(4, 0.9);
    for (operation, why) in [
        (&["up", "--yes"][..], "the maximum of 5"),
        (&["down"], "Pass --yes"),
        (&["down", "--yes", "--read-only"], "--read-only"),
        (&["down", "base", "--yes"], "base is not removed: it is the base droplet"),
    ] {
        let (code, document, _) = run(&server.url, operation);
        assert_eq!(code, 3, "{operation:?}");
        assert!(document["error"].as_str().unwrap().contains(why), "{document}");
    }
    let (code, document, _) = run(&server.url, &["down", "web009", "--yes"]);
    assert_eq!(code, 2);
    assert!(document["error"].as_str().unwrap().contains("`dropscale status` lists"), "{document}");
    let server_with_room = Api::new(1, 0.9);
    let (code, document, _) = run(&server_with_room.url, &["auto", "--read-only"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (3, &json!(false)));
    assert!(document["scaleUp"]["msg"].as_str().unwrap().contains("--read-only"), "{document}");
    assert!(server.is_unchanged() && server_with_room.is_unchanged());
}

#[test]
fn auto_waits_for_the_cooldown_and_succeeds() {
    let server = Api::new(1, 0.9);
    server.tag("base", &format!("scaling-web-{}", Timestamp::now().as_second() - 30));
    let (code, document, _) = run(&server.url, &["auto"]);
    assert_eq!((code, &document["status"]["clusterMetrics"]["valid"]), (0, &json!(false)), "{document}");
    assert_eq!(document["scaleUp"], json!({ "success": false, "msg": "" }));
    // A requested operation only warns.
    let (_, document, _) = run(&server.url, &["up", "--dry-run"]);
    assert!(document["plan"]["warnings"][0].as_str().unwrap().contains("cool"), "{document}");
    assert!(server.is_unchanged());
}

#[test]
fn info_and_status_report_a_missing_base_droplet() {
    let server = Api::new(1, 0.9);
    let base = server.id("base");
    server.world.with(|world| world.rename(base, "renamed"));
    let (code, info, _) = run(&server.url, &["info"]);
    assert_eq!((code, &info["info"]["baseDroplet"], &info["info"]["dropletCount"]), (0, &Value::Null, &json!(2)));
    assert!(info["info"]["problems"][0].as_str().unwrap().contains("name another droplet as `base_droplet`"), "{info}");
    let (code, status, _) = run(&server.url, &["status"]);
    assert_eq!((code, &status["scaleUp"]), (2, &json!(false)));
    let (code, document, _) = run(&server.url, &["up", "--yes"]);
    assert_eq!(code, 2);
    assert!(document["error"].as_str().unwrap().contains("name another droplet as `base_droplet`"), "{document}");
    assert!(server.is_unchanged());
}

/// Runs the program in a terminal. Returns its exit code and the output.
pub fn in_terminal(api: &str, arguments: &[&str], typed: &str) -> (u32, String) {
    use portable_pty::{CommandBuilder, PtySize, native_pty_system};
    let home = tempfile::tempdir().unwrap();
    let pair = native_pty_system().openpty(PtySize { rows: 50, cols: 200, pixel_width: 0, pixel_height: 0 }).unwrap();
    let plain = program(home.path(), api, arguments);
    let mut command = CommandBuilder::new(plain.get_program());
    command.env_clear();
    for (name, value) in plain.get_envs() {
        command.env(name, value.unwrap());
    }
    command.args(arguments);
    let mut child = pair.slave.spawn_command(command).unwrap();
    drop(pair.slave);
    let mut reader = pair.master.try_clone_reader().unwrap();
    pair.master.take_writer().unwrap().write_all(typed.as_bytes()).unwrap();
    let mut shown = Vec::new();
    // On Linux the end of the output is an error.
    let _ = reader.read_to_end(&mut shown);
    (child.wait().unwrap().exit_code(), String::from_utf8_lossy(&shown).into_owned())
}

#[test]
fn a_terminal_shows_the_plan_and_asks_for_confirmation() {
    let server = Api::new(1, 0.9);
    let api = server.url.clone();
    let (code, shown) = in_terminal(&api, &["up"], "n\n");
    assert_eq!(code, 3, "{shown}");
    for part in [
        "Add clone web002 to cluster web: s-1vcpu-2gb in nyc3 from snapshot snap.",
        "Price: $12.00/mo. The cluster will have 3 droplets for $36.00/mo.",
        "Add it? [y/N]",
        "error: not confirmed, so nothing was changed",
    ] {
        assert!(shown.contains(part), "{part:?} is missing from\n{shown}");
    }
    assert!(server.is_unchanged());
}

#[test]
fn a_terminal_gets_coloured_text_unless_that_is_turned_off() {
    let server = Api::new(1, 0.9);
    let api = server.url.clone();
    let (code, shown) = in_terminal(&api, &["status"], "");
    assert_eq!(code, 0);
    assert!(shown.contains("\u{1b}[33mscale up: Load per vCPU 0.") && shown.contains("is above 0.35"), "{shown}");
    let api = server.url.clone();
    let never = ["status", "--color", "never", "--ascii"];
    let (_, shown) = in_terminal(&api, &never, "");
    assert!(shown.is_ascii() && !shown.contains('\u{1b}'), "{shown}");
}

fn terminate(child: &Child) {
    kill_process(Pid::from_child(child), Signal::TERM).unwrap();
}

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
            assert_eq!((&document["status"]["dropletCount"], &document["scaleUp"]["msg"]), (&json!(1), &json!("")));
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

/// An account in which new droplets never become active.
fn never_boots() -> Scenario {
    let mut scenario = scenario(1, 0.25);
    scenario.boot.stuck = 1.0;
    scenario
}

/// A configuration with short timeouts.
pub fn quick_config(home: &Path, boot: &str) -> String {
    let path = home.join("config.toml");
    let timing =
        format!("poll = '1s'\nlock_settle = '10ms'\nstep_poll = '20ms'\nboot = '{boot}'\ndrain = 0\nhealth = '5s'\n");
    let cluster = "tag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
    std::fs::write(&path, format!("[clusters.web]\n{cluster}[clusters.web.timing]\n{timing}")).unwrap();
    path.to_str().unwrap().to_owned()
}

fn quick(api: &Api, arguments: &[&str]) -> (i32, Value, String) {
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "2s");
    run(&api.url, &[&["--config", &path], arguments].concat())
}

#[test]
fn a_suggested_command_selects_the_same_cluster() {
    let server = Api::new(1, 0.25);
    let clone = server.id("web001");
    server.world.with(|world| world.power_off(clone));
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("my clusters.toml");
    let cluster = "base_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
    let text = format!("[clusters.live]\ntag = 'live'\n{cluster}[clusters.staging]\ntag = 'web'\n{cluster}");
    std::fs::write(&path, text).unwrap();
    let file = path.to_str().unwrap().to_owned();
    for command in ["status", "doctor"] {
        let mut dropscale = program(home.path(), &server.url, &["--config", &file, "--cluster", "staging", command]);
        for variable in ["BASE_DROPLET", "SNAPSHOT", "CLUSTER_TAG", "CLONE_PREFIX", "LOAD_BALANCER"] {
            dropscale.env_remove(variable);
        }
        dropscale.args(["--output", "text"]);
        let output = dropscale.output().unwrap();
        let out = String::from_utf8(output.stdout).unwrap();
        let printed = format!("`dropscale down web001 --config '{file}' --cluster staging`");
        assert!(out.contains(&printed), "{out}{}", String::from_utf8(output.stderr).unwrap());
    }
}

#[test]
fn up_adds_a_clone_and_down_removes_it() {
    let cloud = Api::new(1, 0.25);
    let (code, document, err) = quick(&cloud, &["up", "--yes"]);
    assert_eq!((code, &document["success"]), (0, &json!(true)), "{document} {err}");
    assert!(document["msg"].as_str().unwrap().starts_with("web002 is serving"), "{document}");
    assert_eq!(cloud.droplets(), ["base", "web001", "web002"]);
    assert_eq!(cloud.members(), ["base", "web001", "web002"]);
    assert_eq!(cloud.tags("base", "scaling-web-").len(), 1, "the marker of scale.go");
    assert_eq!(cloud.tags("web002", "dropscale:"), ["dropscale:clone:web:web"], "no operation is left unfinished");

    // A requested operation only warns about the cooldown.
    let (code, document, err) = quick(&cloud, &["down", "--yes"]);
    assert_eq!((code, &document["success"]), (0, &json!(true)), "{document} {err}");
    assert!(err.contains("warning: ") && err.contains("cool"), "{err}");
    assert_eq!(cloud.droplets(), ["base", "web001"]);
    assert_eq!(keys(&document)[..2], ["success", "msg"]);
}

#[test]
fn down_removes_the_named_clone() {
    let cloud = Api::new(3, 0.25);
    let (code, document, _) = quick(&cloud, &["down", "web001", "--yes"]);
    assert_eq!(code, 0, "{document}");
    assert_eq!(cloud.droplets(), ["base", "web002", "web003"]);
}

#[test]
fn scale_adds_and_removes_clones_until_there_are_as_many_droplets() {
    let cloud = Api::new(1, 0.25);
    let (code, document, err) = quick(&cloud, &["scale", "4", "--yes"]);
    assert_eq!((code, &document["msg"]), (0, &json!("web002, web003 are serving")), "{document} {err}");
    let clones = document["operation"]["clones"].as_array().unwrap();
    assert_eq!(clones.iter().map(|clone| &clone["name"]).collect::<Vec<_>>(), ["web002", "web003"]);
    assert_eq!(document["operation"]["droplet_name"], "web002", "as before an operation could have several");
    let (code, document, _) = quick(&cloud, &["scale", "4"]);
    assert_eq!((code, &document["msg"]), (0, &json!("the cluster has 4 droplets already")));
    let (code, document, err) = quick(&cloud, &["scale", "2", "--dry-run"]);
    assert_eq!((code, &document["plan"]["count_after"]), (0, &json!(2)), "{err}");
    // They were created at the same time, so either can be the newest.
    let newest = document["plan"]["name"].as_str().unwrap();
    let other = if newest == "web003" { "web002" } else { "web003" };
    let (code, document, err) = quick(&cloud, &["scale", "2", "--yes"]);
    assert_eq!((code, &document["msg"]), (0, &json!(format!("{newest}, {other} were removed"))), "{document} {err}");
    assert_eq!(cloud.members(), ["base", "web001"]);
    for (change, count) in [("+1", 3), ("-1", 1)] {
        let (code, document, err) = quick(&cloud, &["scale", change, "--dry-run"]);
        assert_eq!((code, &document["plan"]["count_after"]), (0, &json!(count)), "{change}: {err}");
    }
    for count in ["0", "99", "+99", "-9"] {
        let (code, _, err) = quick(&cloud, &["scale", count, "--yes"]);
        assert_eq!(code, 3, "{count}: {err}");
    }
    assert_eq!(quick(&cloud, &["scale", "3"]).0, 3, "it is not confirmed");
    assert_eq!(cloud.droplets(), ["base", "web001"]);
}

#[test]
fn a_droplet_that_does_not_serve_is_removed_before_a_healthy_one() {
    let detach: fn(&mut World, u64) = World::detach_by_hand;
    let power_off: fn(&mut World, u64) = |world, id| assert!(world.power_off(id));
    for (name, break_it) in [("web001", power_off), ("web001", detach), ("web002", power_off)] {
        for arguments in [&["scale", "2", "--yes"][..], &["down", "--yes"]] {
            let cloud = Api::new(2, 0.25);
            let broken = cloud.id(name);
            cloud.world.with(|world| break_it(world, broken));
            let (code, document, err) = quick(&cloud, arguments);
            assert_eq!((code, &document["msg"]), (0, &json!(format!("{name} was removed"))), "{arguments:?}: {err}");
        }
    }
}

#[test]
fn scale_counts_the_droplets_that_serve() {
    let cloud = Api::new(3, 0.25);
    let broken = cloud.id("web001");
    cloud.world.with(|world| world.power_off(broken));
    let (code, document, err) = quick(&cloud, &["scale", "4", "--dry-run"]);
    assert_eq!((code, &document["plan"]["count_after"]), (0, &json!(5)), "{document} {err}");
    let (code, document, err) = quick(&cloud, &["scale", "2", "--yes"]);
    assert_eq!((code, cloud.droplets().len()), (0, 2), "{document} {err}");
    assert!(!cloud.droplets().contains(&"web001".to_owned()), "{document}");
}

#[test]
fn scale_does_not_remove_too_many_after_an_interrupted_operation() {
    for (count, exit, expected) in
        [("3", 3, &["base", "web001", "web002", "web003"][..]), ("2", 0, &["base", "web001"])]
    {
        let cloud = Api::new(3, 0.25);
        let (tag, droplet) = ("dropscale:draining:1000:00000001", cloud.id("web003"));
        cloud.world.with(|world| world.create_tag(tag).and_then(|()| world.tag_droplet(tag, droplet))).unwrap();
        let (_, document, _) = quick(&cloud, &["down", "--dry-run"]);
        let (after, warning) = (&document["plan"]["count_after"], document["plan"]["warnings"][0].to_string());
        assert!(*after == json!(2) && warning.contains("unfinished (web003)"), "{document}");
        let (code, document, err) = quick(&cloud, &["scale", count, "--yes"]);
        assert_eq!((code, cloud.droplets()), (exit, expected.iter().map(ToString::to_string).collect()), "{err}");
        assert_eq!(document.to_string().contains("doctor --fix"), code == 3, "{document}");
    }
}

#[test]
fn auto_scales_up_under_load() {
    let cloud = Api::new(1, 0.9);
    let (code, document, err) = quick(&cloud, &["auto"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (0, &json!(true)), "{document} {err}");
    assert_eq!((&document["status"]["scaleUp"], &document["scaleDown"]["success"]), (&json!(true), &json!(false)));
    assert_eq!(cloud.members(), ["base", "web001", "web002"]);
    let (code, document, _) = quick(&cloud, &["auto"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (0, &json!(false)), "it cools down");
    assert_eq!(cloud.droplets().len(), 3);
}

#[test]
fn a_pause_stops_autoscaling_but_not_manual_commands_until_it_ends() {
    let cloud = Api::new(1, 0.9);
    let (code, document, err) = quick(&cloud, &["pause", "2h"]);
    assert_eq!((code, &document["success"]), (0, &json!(true)), "{document} {err}");
    assert_eq!(cloud.tags("base", "dropscale:pause:web:").len(), 1);
    let (code, document, _) = quick(&cloud, &["auto"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (0, &json!(false)), "{document}");
    let recommendation = document["status"]["recommendation"].as_str().unwrap();
    assert!(recommendation.starts_with("no change: autoscaling is paused for another"), "{recommendation}");
    assert!((7100..=7200).contains(&document["status"]["pauseRemaining"].as_u64().unwrap()), "{document}");
    let (code, document, _) = quick(&cloud, &["doctor"]);
    assert!(code == 0 && document["checks"].to_string().contains("`dropscale resume --config"), "{document}");
    let (_, document, _) = quick(&cloud, &["up", "--dry-run"]);
    assert!(document["plan"]["warnings"][0].as_str().unwrap().contains("autoscaling is paused"), "{document}");

    quick(&cloud, &["pause", "1h"]);
    assert_eq!(cloud.tags("base", "dropscale:pause:web:").len(), 1, "a new pause replaces the previous one");
    let (code, document, _) = quick(&cloud, &["resume"]);
    assert_eq!((code, cloud.tags("base", "dropscale:pause:").len()), (0, 0), "{document}");
    assert_eq!(quick(&cloud, &["resume"]).1["msg"], "Autoscaling of web was not paused");
    let (_, document, _) = quick(&cloud, &["auto"]);
    assert_eq!(document["scaleUp"]["success"], true, "{document}");
}

#[test]
fn a_target_adds_as_many_clones_as_needed_at_once() {
    let cloud = Api::new(1, 0.9);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "2s");
    let text = std::fs::read_to_string(&path).unwrap();
    // The simulated account has a sample each second.
    let text = text.replace("[clusters.web]", "[clusters.web]\ntarget.cpu = 40") + "metrics_step = '1s'\n";
    std::fs::write(&path, text).unwrap();
    let (code, document, err) = run(&cloud.url, &["--config", &path, "auto"]);
    assert_eq!((code, &document["scaleUp"]["success"]), (0, &json!(true)), "{document} {err}");
    let recommendation = document["status"]["recommendation"].as_str().unwrap();
    assert!(recommendation.contains("CPU ") && recommendation.contains("target 40%, needs "), "{recommendation}");
    let mut members = cloud.members();
    members.sort();
    assert_eq!(members, ["base", "web001", "web002", "web003", "web004"]);
}

#[test]
fn advice_changes_nothing() {
    let cloud = Api::new(1, 0.9);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "2s");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text.replace("[clusters.web]", "[clusters.web]\nmode = 'advise'")).unwrap();
    cloud.tag("base", "dropscale:pause:web:1700000000");
    let (code, document, _) = run(&cloud.url, &["--config", &path, "auto"]);
    let recommendation = document["status"]["recommendation"].as_str().unwrap();
    assert!(code == 0 && recommendation.contains("would scale up"), "{recommendation}");
    assert!(cloud.is_unchanged());
}

#[test]
fn the_spending_limit_counts_the_price_of_the_new_clone() {
    // Two droplets for $12 each. A clone of the configured size costs $24.
    let cloud = Api::new(1, 0.9);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "2s");
    let text = std::fs::read_to_string(&path).unwrap();
    let auto = |limit: u32| {
        let settings = format!("[clusters.web]\nmax_monthly_cost = {limit}\nclone.size = 's-2vcpu-4gb'");
        std::fs::write(&path, text.replace("[clusters.web]", &settings)).unwrap();
        run(&cloud.url, &["--config", &path, "auto", "--dry-run"]).1
    };
    let refused = auto(47);
    let recommendation = refused["status"]["recommendation"].as_str().unwrap();
    assert!(recommendation.contains("another droplet would exceed the spending limit of $47/mo"), "{recommendation}");
    let planned = auto(48);
    assert_eq!(planned["scaleUp"]["plan"]["price"]["monthly"], 24.0, "{planned}");
}

#[test]
fn status_shows_the_limits_of_the_schedule() {
    let cloud = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "2s");
    let text = std::fs::read_to_string(&path).unwrap();
    // One entry began an hour ago, and the other one begins in an hour.
    let at = |hours: i64| (Timestamp::now() + SignedDuration::from_hours(hours)).strftime("%H:%M").to_string();
    let entries = format!("{{ at = '{}', min = 2, max = 7 }}, {{ at = '{}', max = 3 }}", at(-1), at(1));
    let settings = format!("[clusters.web]\nschedule = [{entries}]");
    std::fs::write(&path, text.replace("[clusters.web]", &settings)).unwrap();
    let (_, status, _) = run(&cloud.url, &["--config", &path, "status"]);
    assert_eq!((&status["nextLimits"]["min"], &status["nextLimits"]["max"]), (&json!(1), &json!(3)), "{status}");
    let mut command = program(home.path(), &cloud.url, &["--config", &path, "status", "--output", "text"]);
    let shown = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert!(shown.contains("(min 2, max 7)") && shown.contains("Next limits: min 1, max 3 from "), "{shown}");
}

#[test]
fn pausing_respects_dry_run_and_read_only() {
    let cloud = Api::new(1, 0.25);
    let (code, document, _) = run(&cloud.url, &["pause", "2h", "--dry-run"]);
    assert_eq!((code, &document["plan"]["requests"][0]["path"]), (0, &json!("/v2/tags")), "{document}");
    assert_eq!(run(&cloud.url, &["pause", "2h", "--read-only"]).0, 3);
    assert_eq!(run(&cloud.url, &["resume", "--read-only"]).0, 3);
    assert!(cloud.is_unchanged());
}

#[test]
fn a_clone_that_does_not_boot_is_deleted_with_exit_code_1() {
    let cloud = Api::of(&never_boots());
    let (code, document, _) = quick(&cloud, &["up", "--yes"]);
    assert_eq!((code, &document["success"]), (1, &json!(false)), "{document}");
    assert!(!document["msg"].as_str().unwrap().is_empty());
    assert_eq!(cloud.droplets(), ["base", "web001"], "no orphan");
    assert!(cloud.tags("base", "dropscale:claim:").is_empty(), "the lock is released");
}

#[test]
fn up_waits_for_a_slow_creation_without_the_lock() {
    let mut scenario = scenario(1, 0.25);
    scenario.boot.time = Duration::from_secs(6);
    let cloud = Api::of(&scenario);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "1s");
    let mut command = program(home.path(), &cloud.url, &["up", "--yes", "--config", &path]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    while cloud.droplets().len() < 3 || cloud.tags("web002", "dropscale:adding:").is_empty() {
        assert_eq!(child.try_wait().unwrap(), None);
    }
    let output = child.wait_with_output().unwrap();
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &document["msg"]), (Some(0), &json!("web002 is serving")), "{document}");
    assert_eq!(cloud.tags("web002", "dropscale:"), ["dropscale:clone:web:web"]);
}

#[test]
fn nohup_protects_an_operation() {
    let cloud = Api::of(&never_boots());
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "10m");
    let plain = program(home.path(), &cloud.url, &["up", "--yes", "--config", &path]);
    let mut command = Command::new("/bin/sh");
    command.env_clear().envs(plain.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command.args(["-c", "trap '' HUP; exec \"$@\"", "sh"]).arg(plain.get_program()).args(plain.get_args());
    let mut child = command.stdout(Stdio::null()).spawn().unwrap();
    let polls = || cloud.requests().iter().filter(|request| request.starts_with("GET /v2/droplets/")).count();
    let wait_for_polls = |child: &mut Child, count: usize| {
        while polls() < count {
            assert_eq!(child.try_wait().unwrap(), None);
            std::thread::yield_now();
        }
    };
    wait_for_polls(&mut child, 1);
    kill_process(Pid::from_child(&child), Signal::HUP).unwrap();
    wait_for_polls(&mut child, polls() + 5);
    terminate(&child);
    assert_eq!(child.wait().unwrap().code(), Some(1));
}

#[test]
fn a_closed_output_neither_prevents_an_operation_nor_changes_its_exit_code() {
    for format in ["text", "json"] {
        let cloud = Api::of(&never_boots());
        let home = tempfile::tempdir().unwrap();
        let path = quick_config(home.path(), "1s");
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = program(home.path(), &cloud.url, &["up", "--yes", "--output", format, "--config", &path]);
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
    let is_polled = || cloud.requests().contains(&format!("GET /v2/droplets/{}", cloud.id("web002")));
    while !(cloud.droplets().len() == 3 && is_polled()) {
        std::thread::yield_now();
    }
    terminate(&child);
    let mut out = String::new();
    child.stdout.take().unwrap().read_to_string(&mut out).unwrap();
    let (code, document) = (child.wait().unwrap().code(), serde_json::from_str::<Value>(&out).unwrap());
    assert_eq!((code, &document["success"]), (Some(1), &json!(false)), "{document}");
    assert!(document["msg"].as_str().unwrap().contains("dropscale doctor --fix"), "{document}");
    assert!(cloud.tags("base", "dropscale:claim:").is_empty(), "the lock is released");
    assert_eq!(cloud.tags("web002", "dropscale:pending:").len(), 1, "recovery finds the clone by this tag");
}

#[test]
fn the_log_goes_to_standard_error_and_does_not_contain_the_token() {
    let server = Api::new(1, 0.25);
    let (code, _, err) = run(&server.url, &["status", "-vvv"]);
    assert_eq!(code, 0);
    assert!(err.contains("/v2/droplets"), "{err}");
    assert!(!err.contains("Bearer"), "{err}");
}

/// Runs `auto --watch` until it has logged this many messages, and returns them.
fn watch(api: &str, lines: usize) -> Vec<String> {
    let home = tempfile::tempdir().unwrap();
    let mut command = program(home.path(), api, &["auto", "--watch", "--every", "1s"]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let logged = BufReader::new(child.stderr.take().unwrap()).lines().take(lines);
    let message = |line: String| serde_json::from_str::<Value>(&line).unwrap()["message"].as_str().unwrap().to_owned();
    let logged = logged.map(|line| message(line.unwrap())).collect();
    terminate(&child);
    assert_eq!(child.wait().unwrap().code(), Some(0), "{logged:?}");
    logged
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
    let server = Api::new(1, 0.25);
    server.world.with(|world| world.inject(|_| ApiFault::Hangs));
    let home = tempfile::tempdir().unwrap();
    let mut child = program(home.path(), &server.url, &["auto", "--watch"]).spawn().unwrap();
    while server.requests().is_empty() {
        std::thread::yield_now();
    }
    let signalled_at = Instant::now();
    terminate(&child);
    let (code, time) = (child.wait().unwrap().code(), signalled_at.elapsed());
    // A request without a response times out after 20 seconds.
    assert!(code == Some(0) && time < Duration::from_secs(8), "{code:?} after {time:?}");
}

#[test]
fn a_running_release_is_only_continued_after_confirmation_and_never_with_read_only() {
    let cloud = Api::new(1, 0.25);
    let tag = "dropscale:releasing:web:1:1780000000";
    cloud.world.with(|world| {
        let base = world.droplets().find(|droplet| droplet.name == "base").unwrap().id;
        world.create_tag(tag).unwrap();
        world.tag_droplet(tag, base).unwrap();
    });
    let is_running = || cloud.world.with(|world| world.tags().into_iter().any(|(known, _)| known == tag));
    for arguments in [&["deploy"][..], &["deploy", "--yes", "--read-only"]] {
        let (code, document, _) = run(&cloud.url, arguments);
        assert!(code == 3 && is_running(), "{arguments:?}: {document}");
    }
}

/// Runs `up` with this check of new droplets.
fn up_with_check(api: &Api, check: &str) -> (i32, Value) {
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "2s");
    let text = std::fs::read_to_string(&path).unwrap().replace("health = '5s'", "health = '2s'");
    std::fs::write(&path, format!("{text}[clusters.web.clone]\ncheck = ['/bin/sh', '-c', '{check}']\n")).unwrap();
    let (code, document, _) = run(&api.url, &["--config", &path, "up", "--yes"]);
    (code, document)
}

#[test]
fn a_new_droplet_gets_requests_only_after_the_users_check() {
    let by_tag = || {
        let mut scenario = scenario(1, 0.25);
        scenario.load_balancer.tag = Some("web".to_owned());
        Api::of(&scenario)
    };
    for api in [Api::new(1, 0.25), by_tag()] {
        let is_attached = || api.world.with(|world| world.balancers().last().unwrap().members.len() > 2);
        let was_attached = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&was_attached);
        api.world.with(|world| {
            world.after_each_call(move |_, world| {
                seen.fetch_or(world.balancers().last().unwrap().members.len() > 2, Ordering::Relaxed);
            });
        });
        let (code, document) = up_with_check(&api, "exit 7");
        assert_eq!((code, api.droplets().len()), (1, 2), "{document}");
        assert!(
            document["msg"].as_str().unwrap().contains("did not pass /bin/sh within 2s (exit status: 7)"),
            "{document}"
        );
        assert!(!was_attached.load(Ordering::Relaxed), "it never got requests");
        let (code, document) = up_with_check(&api, "test $DROPSCALE_DROPLET = web002 -a -n \"$DROPSCALE_PRIVATE_IP\"");
        assert!(code == 0 && is_attached(), "{document}");
    }
}

#[test]
fn the_cost_includes_deleted_droplets_if_the_token_may_read_the_invoice() {
    let api = Api::new(1, 0.1);
    let (_, document, _) = run(&api.url, &["cost"]);
    assert_eq!((document["is_complete"].as_bool(), document["cluster"].as_str()), (Some(true), Some("web")));
    assert!(document["forecast"].as_f64().unwrap() > document["so_far"].as_f64().unwrap(), "{document}");
}

#[test]
fn the_next_command_knows_the_requests_of_two_weeks() {
    let mut scenario = scenario(2, 0.3);
    scenario.metrics.step = Duration::from_secs(120);
    scenario.metrics.past = Duration::from_secs(15 * 86_400);
    let api = Api::of(&scenario);
    let home = tempfile::tempdir().unwrap();
    let config = home.path().join("config.toml");
    let cluster = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
    std::fs::write(&config, format!("{cluster}target.cpu = 60\nforecast = 'full'\n")).unwrap();
    let count =
        || api.requests().iter().filter(|request| request.contains("frontend_http_requests_per_second")).count();
    let mut read = Vec::new();
    for _ in 0..2 {
        let before = count();
        let status =
            program(home.path(), &api.url, &["status", "--config", config.to_str().unwrap()]).output().unwrap();
        assert!(status.status.success(), "{status:?}");
        read.push(count() - before);
    }
    assert!(read[0] >= 26 && read[1] <= 2, "{read:?}");
}

#[test]
fn a_limit_that_is_not_named_follows_the_schedule() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let config = home.path().join("config.toml");
    let [from, until] = [1, 2].map(|hours| jiff::Timestamp::now() + Duration::from_secs(hours * 3600));
    let cluster = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
    std::fs::write(&config, format!("{cluster}schedule = [{{ at = '{from}', until = '{until}', min = 4 }}]")).unwrap();
    let limits = |flags: &[&str]| {
        let output = program(home.path(), &api.url, &["limits", "-o", "text"])
            .arg("--config")
            .arg(&config)
            .args(flags)
            .output()
            .unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let set = limits(&["--max", "200", "--until", "2d", "--yes"]);
    assert!(set.contains("the account allows only") && set.contains("lb takes only"), "{set}");
    let shown = limits(&[]);
    assert!(shown.starts_with("min 1, max 200") && shown.contains("min 4, max 200"), "{shown}");
}

#[test]
fn a_part_that_cannot_be_read_does_not_void_the_rest() {
    let api = Api::new(1, 0.1);
    api.tag(
        "base",
        &dropscale::cluster::LogEntry::new(
            jiff::Timestamp::now(),
            (1, 2),
            dropscale::cluster::LoggedReason::word("manual"),
            "elsewhere",
        )
        .tag("web"),
    );
    let is_broken = |path: &str| path.starts_with("/v2/actions") || path.contains("invoices");
    api.world.with(|world| {
        world.inject(
            move |call| if is_broken(&call.path) { ApiFault::Error(ApiError::new(422, "no")) } else { ApiFault::None },
        );
    });
    assert_eq!(run(&api.url, &["cost"]).1["is_complete"], false);
    assert!(run(&api.url, &["history", "--since", "1 hour ago"]).1.to_string().contains("elsewhere"));
}
