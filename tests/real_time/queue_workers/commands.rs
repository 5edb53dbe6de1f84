//! The real program on a cluster without a load balancer.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use dropscale::cluster::{Nonce, OperationTag};
use dropscale::control::doctor::SCOPES;
use dropscale::simulator::{ApiError, ApiFault, Flaw};
use jiff::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::configuration;
use crate::launcher;
use crate::simulated_api::{Api, scenario};
use crate::support::sample::sample;

pub const QUICK: &str =
    "timing = { poll = '1s', metrics_step = '1s', lock_settle = '10ms', step_poll = '100ms' }";

/// The program with the configuration in this folder.
pub fn program(home: &Path, api: &Api, arguments: &[&str]) -> Command {
    let mut command = launcher::dropscale(home);
    command.env("API_TOKEN", "dop_v1_0123");
    command.args(["--api-url", &api.url, "--config"]).arg(home.join("config.toml")).args(arguments);
    command
}

fn run(home: &Path, api: &Api, line: &str) -> (i32, Value) {
    let output = program(home, api, &line.split(' ').collect::<Vec<_>>()).output().unwrap();
    println!("$ dropscale {line}\n{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap())
}

#[test]
fn init_creates_no_load_balancer_and_doctor_asks_for_the_drain_command() {
    let mut plain = scenario(0, 0.1);
    plain.cluster.plain = true;
    plain.snapshot.time = Duration::ZERO;
    let (api, home) = (Api::of(&plain), tempfile::tempdir().unwrap());
    let (code, created) = run(home.path(), &api, "init --yes --no-load-balancer");
    assert_eq!((code, &created["load_balancer"]), (0, &Value::Null), "{created}");
    assert_eq!(api.world.with(|world| world.balancers().len()), 0);
    let (code, found) = run(home.path(), &api, "doctor");
    assert!(code == 1 && found.to_string().contains("`clone.drain` is not set"), "{found}");
    let file = home.path().join("config.toml");
    let all = fs::read_to_string(&file)
        .unwrap()
        .replace("# clone.", "clone.")
        .replace("# metrics.", "metrics.");
    fs::write(&file, &all).unwrap();
    let found = run(home.path(), &api, "doctor").1.to_string();
    assert!(
        found.contains("fails the health check") && !found.contains("not an executable file"),
        "{found}"
    );
    fs::write(&file, all.replace("{ ssh = ", "[").replace("worker\" }", "worker\"]")).unwrap();
    let found = run(home.path(), &api, "doctor").1.to_string();
    for problem in
        ["not an executable file", "cannot run `clone.check`", "cannot rely on the metric backlog"]
    {
        assert!(found.contains(problem), "{found}");
    }
}

#[test]
fn doctor_asks_for_the_scope_for_metrics_although_workers_scale_without_it() {
    let mut limited = scenario(2, 0.1);
    let scopes = SCOPES.split_whitespace().filter(|scope| *scope != "monitoring:read");
    limited.account.scopes = Some(scopes.map(str::to_owned).collect());
    let (api, home) = (Api::of(&limited), tempfile::tempdir().unwrap());
    let settings =
        format!("{QUICK}\nmetrics.backlog = {{ command = ['echo', '8'], per_droplet = 2 }}");
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();

    assert_eq!(run(home.path(), &api, "status").0, 0);
    let (code, found) = run(home.path(), &api, "doctor");
    assert!(code == 4 && found.to_string().contains("Create a token"), "{found}");
}

#[test]
fn down_waits_for_the_jobs_and_no_program_gets_the_token() {
    let (api, home) = (Api::new(2, 0.1), tempfile::tempdir().unwrap());
    // It is busy once, and fails for web001 until that is allowed.
    let drain = "env >> ~/env; test $DROPSCALE_DROPLET = web002 -o -e ~/allowed || exit 1; mkdir \
                 ~/$DROPSCALE_DROPLET && exit 75; true";
    let settings = format!(
        "{QUICK}\nclone.drain = ['sh', '-c', '{drain}']\nmetrics.backlog = {{ command = ['sh', \
         '-c', 'env >> ~/env; echo 6'], per_droplet = 2 }}"
    );
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    let run = |line| run(home.path(), &api, line);
    assert_eq!(run("status").1["clusterMetrics"]["metrics"]["backlog"]["value"], 2.0);
    let (code, removed) = run("down --yes");
    assert_eq!((code, removed["msg"].as_str()), (0, Some("web002 was removed")), "{removed}");
    let (code, failed) = run("down --yes");
    assert!(code == 1 && failed.to_string().contains("because `clone.drain` fails"), "{failed}");
    assert_eq!(api.droplets(), ["base", "web001"]);
    let history = || {
        let text = program(home.path(), &api, &["history", "-o", "text"]).output().unwrap().stdout;
        let text = String::from_utf8(text).unwrap();
        ["  down ", "left to drain"].map(|word| text.matches(word).count())
    };
    assert_eq!(history(), [2, 1]);
    fs::write(home.path().join("allowed"), "").unwrap();
    for expected in [2, 1] {
        run("doctor --fix --yes");
        assert_eq!(api.droplets().len(), expected);
    }
    assert_eq!(history(), [2, 0]);
    let variables = fs::read_to_string(home.path().join("env")).unwrap();
    assert!(
        variables.contains("DROPSCALE_DROPLET=web002") && !variables.contains("dop_v1"),
        "{variables}"
    );
    let (code, refused) = run("detach base --yes");
    assert!(code != 0 && refused.to_string().contains("the cluster has none"), "{refused}");
}

#[test]
fn doctor_names_an_idle_clone_and_removes_it() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings = format!("{QUICK}\ntarget.cpu = 60\nclone.drain = 'true'");
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    let (id, idle) =
        (api.id("web001"), OperationTag { at: Timestamp::now(), nonce: Nonce::new(1) }.draining());
    for tag in [idle.replace("draining", "finishing"), idle] {
        api.world.with(|world| {
            world.create_tag(&tag).and_then(|()| world.tag_droplet(&tag, id)).unwrap();
        });
    }
    let found = run(home.path(), &api, "doctor").1.to_string();
    assert!(found.contains("web001 has no jobs left"), "{found}");
    run(home.path(), &api, "doctor --fix --yes");
    assert_eq!(api.droplets(), ["base"]);
}

fn worker_with_failing_drain() -> (Api, TempDir) {
    let home = tempfile::tempdir().unwrap();
    let settings = format!(
        "{QUICK}\ntarget.cpu = 60\nclone.drain = ['sh', '-c', 'echo no route >&2; exit 255']"
    );
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    (Api::new(1, 0.1), home)
}

#[test]
fn each_command_that_runs_a_failing_drain_shows_its_error() {
    let (api, home) = worker_with_failing_drain();
    for arguments in [&["down", "--yes"][..], &["doctor", "--fix", "--yes"], &["auto"]] {
        let errors =
            String::from_utf8(program(home.path(), &api, arguments).output().unwrap().stderr)
                .unwrap();
        assert!(
            errors.contains("`clone.drain` failed for web001: exit status: 255: no route"),
            "{arguments:?}: {errors}"
        );
    }
}

#[test]
fn down_shows_the_error_of_a_drain_although_it_has_seen_its_tag_first() {
    let (api, home) = worker_with_failing_drain();
    api.world.with(|world| {
        world.inject(|call| {
            if call.path.ends_with("/dropscale-drain-failed/resources") {
                ApiFault::ErrorAfter(ApiError::new(422, "set, but not confirmed"))
            } else {
                ApiFault::None
            }
        });
    });

    let output = program(home.path(), &api, &["down", "--yes"]).output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.contains("exit status: 255: no route"), "{errors}");
}

#[test]
fn doctor_reports_each_repair() {
    let (api, home) = (Api::new(2, 0.1), tempfile::tempdir().unwrap());
    let settings = format!("{QUICK}\ntarget.cpu = 60\nclone.drain = 'true'");
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    let draining =
        |nonce| OperationTag { at: Timestamp::now(), nonce: Nonce::new(nonce) }.draining();
    api.tag("web001", &draining(1));
    for (clone, nonce) in [("web001", 1), ("web002", 2)] {
        api.tag(clone, &draining(nonce).replace("draining", "finishing"));
    }
    let output =
        program(home.path(), &api, &["doctor", "--fix", "--yes", "-o", "text"]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(api.droplets(), ["base"], "{text}");
    assert!(
        text.contains("done: web001 was removed") && text.contains("done: web002 was removed"),
        "{text}"
    );
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn workers_that_fill_the_maximum_are_named() {
    let (api, home) = (Api::new(2, 0.1), tempfile::tempdir().unwrap());
    let settings = format!(
        "{QUICK}\nmin = 3\nmax = 3\ntarget.cpu = 60\nclone.drain = ['sh', '-c', 'exit 75']"
    );
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    for (clone, nonce) in [("web001", 1), ("web002", 2)] {
        let draining = OperationTag { at: Timestamp::now(), nonce: Nonce::new(nonce) }.draining();
        api.tag(clone, &draining.replace("draining", "finishing"));
    }
    let named = "web001, web002 take up room until they have finished their jobs";
    for line in [
        "status",
        "auto",
        "auto --dry-run",
        "up --yes",
        "scale 3 --yes",
        "scale +1",
        "doctor --rehearse",
    ] {
        let output =
            program(home.path(), &api, &["-o", "text"]).args(line.split(' ')).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains(named), "{line}: {text}");
    }
    let text = format!("Blocked: the maximum of 3 droplets is reached; {named}");
    assert_eq!(
        run(home.path(), &api, "status").1["next"],
        json!({ "state": "blocked", "text": text })
    );
}

#[test]
fn status_says_what_auto_does_next() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings = format!("{QUICK}\nmode = 'up-only'\ntarget.cpu = 60\nclone.drain = 'true'");
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    let next = || run(home.path(), &api, "status").1["next"].clone();
    let idle = OperationTag { at: Timestamp::now(), nonce: Nonce::new(1) }.draining();
    api.tag("web001", &idle.replace("draining", "finishing"));
    assert_eq!(next(), json!({ "state": "wait", "text": "Waiting for the jobs on web001" }));
    api.tag("web001", &idle);
    assert_eq!(next(), json!({ "state": "do", "text": "Removing idle queue workers" }));
    assert_eq!(run(home.path(), &api, "auto").1["recovery"]["msg"], "web001 was removed");
    assert_eq!(next(), json!({ "state": "done", "text": "Nothing to do" }));
}

#[test]
fn plans_describe_what_happens_to_workers() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    api.world.with(|world| world.add_built_image("next", Flaw::None));
    let plan = |drain: &str, line: &str| {
        let settings = format!("{QUICK}\ntarget.cpu = 60\n{drain}");
        fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
        run(home.path(), &api, line).1.to_string()
    };
    let release = plan("clone.drain = 'true'", "deploy next --dry-run");
    assert!(
        release.contains("both versions get jobs") && !release.contains("can check more"),
        "{release}"
    );
    assert!(release.contains("another version") && !release.contains("--retire-base"), "{release}");
    for line in ["down --dry-run", "doctor --rehearse --dry-run"] {
        assert!(
            plan("clone.drain = 'true'", line).contains("/v2/tags/<finishing>/resources"),
            "{line}"
        );
        assert!(!plan("", line).contains("<finishing>"), "{line}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn deploy_and_a_rehearsal_succeed() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    api.world.with(|world| world.add_snapshot("next", Flaw::None));
    // An idle report in the second of the boot does not count. The few attempts of a rehearsal must
    // outlast that second.
    let timing = QUICK.replace("'100ms'", "'500ms'");
    assert_ne!(timing, QUICK);
    let settings =
        format!("{timing}\ntarget.cpu = 60\nclone = {{ drain = 'true', check = 'true' }}");
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    for line in ["deploy next --yes", "doctor --rehearse --yes"] {
        let (code, document) = run(home.path(), &api, line);
        assert_eq!(code, 0, "{line}: {document}");
        assert_eq!(api.droplets(), ["base", "web002"]);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn status_names_what_is_missing_and_history_lists_a_quick_removal_once() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings = format!(
        "{QUICK}\nclone.drain = 'true'\nmetrics.backlog = {{ command = ['sh', '-c', 'cat \
         ~/jobs'], per_droplet = 2 }}"
    );
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    let status = || {
        String::from_utf8(
            program(home.path(), &api, &["status", "-o", "text"]).output().unwrap().stdout,
        )
        .unwrap()
    };
    assert!(status().contains("unknown (no data from its source)"), "{}", status());
    fs::write(home.path().join("jobs"), "0").unwrap();
    assert!(status().contains("unknown (waiting for more samples)"), "{}", status());
    assert_eq!(run(home.path(), &api, "down --yes").0, 0);
    let history = program(home.path(), &api, &["history", "-o", "text"]).output().unwrap().stdout;
    let history = String::from_utf8(history).unwrap();
    assert_eq!(history.matches("  down ").count(), 1, "{history}");
    assert!(history.contains("done after") && !history.contains("recover"), "{history}");

    let documents = program(home.path(), &api, &["history"]).output().unwrap().stdout;
    let documents =
        serde_json::Deserializer::from_slice(&documents).into_iter::<Value>().map(Result::unwrap);
    let ends: Vec<Value> =
        documents.filter(|it| it["event"] == "ended").map(|it| it["kind"].clone()).collect();
    assert_eq!(ends, ["down", "recover"]);
    // That is how `4f3f7fc` has recorded it. Without the cloud, only the journal can tell.
    let journal = launcher::state_folder(home.path()).join("journal.jsonl");
    let old = r#""kind":"recover","reason":"an earlier operation is unfinished""#;
    let text = fs::read_to_string(&journal)
        .unwrap()
        .replace(r#""kind":"recover","reason":"no jobs are left""#, old)
        .replace("part_of", "unknown");
    fs::write(&journal, &text).unwrap();
    let history = program(home.path(), &api, &["history", "-o", "text"])
        .env_remove("API_TOKEN")
        .output()
        .unwrap();
    let history = String::from_utf8(history.stdout).unwrap();
    assert!(
        text.contains(old) && history.contains("done after") && !history.contains("left to drain"),
        "{history}"
    );
}

#[test]
fn a_worker_that_was_kept_from_a_removal_stays_after_it_is_adopted() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings =
        format!("{QUICK}\nmin = 2\ntarget.cpu = 60\nclone.drain = ['sh', '-c', 'test -e ~/idle']");
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    let (id, now, ownership) =
        (api.id("web001"), Timestamp::now().as_second(), "dropscale:clone:web:web");
    let (finishing, replaces) =
        (format!("dropscale:finishing:{now}:01"), format!("dropscale-replaces:7:{now}"));
    for tag in [&finishing, &replaces, "dropscale-drain-failed", "dropscale:leaving:web"] {
        api.tag("web001", tag);
    }
    api.world.with(|world| world.untag_droplet(ownership, id).unwrap());
    let adoption = program(home.path(), &api, &["adopt", "web001", "--yes"]).output().unwrap();
    fs::write(home.path().join("idle"), "").unwrap();
    run(home.path(), &api, "auto");
    assert_eq!(api.droplets(), ["base", "web001"]);
    assert_eq!(api.tags("web001", "dropscale"), [ownership]);
    assert!(
        String::from_utf8(adoption.stderr)
            .unwrap()
            .contains("may have stopped the workers on web001")
    );
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_dry_run_of_auto_shows_the_removal_of_a_finishing_worker_without_draining_it() {
    let idle = OperationTag { at: Timestamp::now(), nonce: Nonce::new(1) }.draining();
    let cases = [
        vec![idle.replace("draining", "finishing")],
        vec![idle.replace("draining", "finishing"), idle],
    ];
    for tags in sample(2, cases) {
        let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
        let configure = |mode: &str| {
            let settings = format!(
                "{QUICK}\n{mode}\ntarget.cpu = 60\nclone.drain = ['sh', '-c', 'touch ~/drained']"
            );
            fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
        };
        for tag in &tags {
            api.tag("web001", tag);
        }
        let deletion = format!("DELETE /v2/droplets/{}", api.id("web001"));
        let text = || {
            let output =
                program(home.path(), &api, &["auto", "--dry-run", "-o", "text"]).output().unwrap();
            String::from_utf8(output.stdout).unwrap()
        };
        configure("mode = 'advise'");
        assert!(!text().contains("DELETE"), "{}", text());
        configure("");
        assert!(text().contains(&deletion), "{}", text());
        assert_eq!(
            text().contains("A dry run does not run `clone.drain`"),
            tags.len() == 1,
            "{}",
            text()
        );
        let (code, document) = run(home.path(), &api, "auto --dry-run");
        assert_eq!(
            (code, document["recovery"]["plan"]["name"].as_str()),
            (0, Some("web001")),
            "{document}"
        );
        assert!(api.is_unchanged() && !home.path().join("drained").exists());
        run(home.path(), &api, "auto");
        assert!(api.requests().contains(&deletion));
    }
}

#[test]
fn a_dry_run_of_auto_shows_the_next_step_of_a_release() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let settings = format!("{QUICK}\nmin = 2\ntarget.cpu = 60\nclone.drain = 'true'");
    fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
    api.world.with(|world| world.add_snapshot("next", Flaw::None));
    let image = |name| {
        api.world.with(|world| world.images().iter().find(|image| image.name == name).unwrap().id)
    };
    let (old, new) = (image("snap"), image("next"));
    api.tag(
        "base",
        &format!("dropscale-release:web:1:accepted:{new}:s-1vcpu-2gb:{old}:s-1vcpu-2gb"),
    );
    api.tag("base", &format!("dropscale:deploying:web:1:{}", Timestamp::now().as_second()));
    let (_, document) = run(home.path(), &api, "auto --dry-run");
    let plan = &document["recovery"]["plan"];
    assert_eq!(
        (plan["name"].as_str(), plan["image"].as_str()),
        (Some("web002"), Some("next")),
        "{document}"
    );
    assert!(api.is_unchanged());
    assert_eq!(run(home.path(), &api, "auto").1["recovery"]["success"], true);
    assert_eq!(api.droplets(), ["base", "web001", "web002"]);
}

#[test]
fn the_arguments_of_programs_are_never_printed() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let command = "['true', '--password', 'hunter2']";
    let valid = format!(
        "clone.drain = {command}\nclone.check = {command}\nmetrics.backlog = {{ command = \
         {command}, per_droplet = 1 }}\n[[notify]]\ncommand = {command}"
    );
    for (text, expected) in [
        (configuration(&valid), "true (arguments hidden)"),
        (configuration(&valid).replace("false", "'lb'"), "clone.drain needs"),
        (configuration("clone.check = ['true', 'hunter2', 6379]"), "clone.check must be a command"),
        (
            configuration(&format!("metrics = [{{ command = {command} }}]")),
            "metrics must be a table",
        ),
    ] {
        fs::write(home.path().join("config.toml"), text).unwrap();
        for format in ["text", "json"] {
            let output =
                program(home.path(), &api, &["info", "-vv", "-o", format]).output().unwrap();
            let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(printed.contains(expected) && !printed.contains("hunter2"), "{printed}");
        }
    }
}

/// Answers every query like a server whose queue has been empty for long, with these additional
/// fields. Returns the port.
fn serve_empty_queue(fields: &'static str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let now = Timestamp::now().as_second();
            let past: Vec<Value> = (now - 60..now).map(|at| json!([at, "0"])).collect();
            let data = json!({ "resultType": "vector", "result": [{ "value": [now, "0"], "values": past }] });
            let _ = write!(
                stream,
                "HTTP/1.0 200 OK\r\n\r\n{{\"status\":\"success\",{fields},\"data\":{data}}}"
            );
        }
    });
    port
}

#[test]
fn a_partial_answer_prevents_scaling_down_and_a_note_does_not() {
    let cases = [
        (r#""isPartial":true"#, "hold"),
        (r#""isPartial":false"#, "down"),
        (r#""warnings":["PromQL info: metric might not be a counter"]"#, "down"),
        (r#""infos":["PromQL info: metric might not be a counter"]"#, "down"),
        (r#""warnings":["PromQL info: metric might not be a counter","a store is down"]"#, "hold"),
    ];
    for (fields, action) in sample(5, cases) {
        let (api, home, port) =
            (Api::new(3, 0.1), tempfile::tempdir().unwrap(), serve_empty_queue(fields));
        let settings = format!(
            "{QUICK}\nscale_down_after = '10s'\nclone.drain = 'true'\n\
             metrics.backlog = {{ prometheus = 'http://127.0.0.1:{port}', query = 'sum(jobs)', per_droplet = 4 }}"
        );
        fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();
        let decision = &run(home.path(), &api, "status").1["decision"];
        assert_eq!(decision["action"], action, "{fields}: {decision}");
    }
}

#[test]
fn up_says_that_a_worker_without_a_check_may_not_work() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    fs::write(home.path().join("config.toml"), configuration(&format!("{QUICK}\ntarget.cpu = 60")))
        .unwrap();
    let (code, document) = run(home.path(), &api, "up --yes");
    assert_eq!(code, 0);
    assert!(document.to_string().contains("its health is unknown"), "{document}");
}

#[test]
fn power_on_ends_when_the_worker_is_on() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    fs::write(home.path().join("config.toml"), configuration(&format!("{QUICK}\ntarget.cpu = 60")))
        .unwrap();
    let id = api.id("web001");
    api.world.with(|world| world.power_off(id));
    let (code, document) = run(home.path(), &api, "power-on web001 --yes");
    assert_eq!(
        (code, &document["msg"]),
        (0, &json!("web001 is on (without `clone.check`, its health is unknown)"))
    );
}

#[test]
fn the_tenant_and_the_prefix_reach_the_server() {
    let answer = r#"{"status":"success","data":{"resultType":"scalar","result":[1,"7"]}}"#;
    let (api, home, server) = (
        Api::new(0, 0.1),
        tempfile::tempdir().unwrap(),
        crate::cloud::server::Server::always(200, answer),
    );
    let metric = format!(
        "prometheus = '{}/api/v1/proxy/', query = 'up', per_droplet = 1, tenant = 'shop'",
        server.address
    );
    fs::write(
        home.path().join("config.toml"),
        configuration(&format!("metrics.jobs = {{ {metric} }}")),
    )
    .unwrap();
    assert_eq!(run(home.path(), &api, "status").0, 0);
    let asked = &server.asked()[0];
    assert!(
        asked.line.starts_with("GET /api/v1/proxy/api/v1/query?")
            && asked.headers.contains("x-scope-orgid: shop")
    );
}
