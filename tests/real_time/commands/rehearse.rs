//! `dropscale doctor --rehearse` adds a clone, removes exactly this one again, and reports how long
//! that took.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use dropscale::config::parse_str;
use dropscale::simulator::{ApiError, ApiFault, Call, LastingFault, Scenario};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::commands::report::{seen, with_result};
use crate::commands::{program, quick_config};
use crate::poll;
use crate::simulated_api::{Api, SKIPPED_TIME, scenario};

/// A configuration for an account that has a sample each second.
fn config(home: &Path, boot: &str) -> String {
    let path = quick_config(home, boot);
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, text + "metrics_step = '1s'\n").unwrap();
    path
}

/// Runs the rehearsal with these flags. Returns the exit code, standard output and standard error.
fn rehearse(api: &Api, boot: &str, flags: &[&str]) -> (i32, String, String) {
    let home = tempfile::tempdir().unwrap();
    rehearse_with(api, &config(home.path(), boot), flags)
}

fn rehearse_with(api: &Api, config: &str, flags: &[&str]) -> (i32, String, String) {
    let home = tempfile::tempdir().unwrap();
    let arguments = [&["doctor", "--rehearse", "--config", config], flags].concat();
    let output = program(home.path(), &api.url, &arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Returns the report and its steps with their seconds.
fn report(out: &str) -> (Value, Vec<(String, f64)>) {
    let report: Value = serde_json::from_str(out).unwrap_or_else(|error| panic!("{error}: {out}"));
    let step = |step: &Value| {
        (step["step"].as_str().unwrap().to_owned(), step["seconds"].as_f64().unwrap())
    };
    let steps = report["steps"].as_array().unwrap().iter().map(step).collect();
    (report, steps)
}

/// Checks that the report has nothing that identifies the account.
fn assert_anonymous(out: &str, api: &Api, ids: &[u64]) {
    let mut secrets = vec![
        "web".to_owned(),
        "base".to_owned(),
        "snap\"".to_owned(),
        "nyc3".to_owned(),
        "s-1vcpu".to_owned(),
    ];
    secrets.push(api.world.with(|world| world.balancers()[0].id.clone()));
    secrets.extend(ids.iter().map(ToString::to_string));
    for secret in secrets {
        assert!(!out.contains(&secret), "{secret} is in {out}");
    }
    let is_address =
        |word: &str| word.split('.').filter(|part| part.parse::<u8>().is_ok()).count() == 4;
    assert!(!out.split([' ', '"', '\n']).any(is_address), "{out}");
}

/// Checks that only the droplets from before exist, and that no operation is unfinished.
fn assert_restored(api: &Api, context: &str) {
    assert_eq!(api.droplets(), ["base", "web001"], "{context}");
    let tags: Vec<String> =
        api.world.with(|world| world.tags().iter().map(|(tag, _)| (*tag).to_owned()).collect());
    let is_left = |tag: &&String| {
        ["claim", "pending", "adding", "draining", "rehearsal"]
            .iter()
            .any(|kind| tag.contains(kind))
    };
    assert_eq!(tags.iter().filter(is_left).collect::<Vec<_>>(), Vec::<&String>::new(), "{context}");
}

/// Lets this many reads miss a new droplet. The program pauses between them, so that takes time
/// however late it starts to read.
fn hide_new_droplet(api: &Api, mut reads: u32) {
    api.world.with(|world| {
        let newest = world.droplets().map(|droplet| droplet.id).max();
        world.inject(move |call| {
            let id = call.path.strip_prefix("/v2/droplets/").and_then(|id| id.parse().ok());
            if reads == 0 || id <= newest {
                return ApiFault::None;
            }
            reads -= 1;
            ApiFault::Error(ApiError::not_found())
        });
    });
}

#[test]
fn a_clone_is_added_and_removed_and_each_step_is_measured() {
    let mut scenario = scenario(1, 0.25);
    scenario.boot.time = Duration::from_secs(2);
    scenario.boot.shutdown = Duration::from_secs(1);
    let api = Api::of(&scenario);
    hide_new_droplet(&api, 8);
    let ids = [api.id("base"), api.id("web001")];
    let (code, out, err) = rehearse(&api, "5m", &["--yes"]);
    let (report, steps) = report(&out);
    assert_eq!(
        (code, &report["success"], &report["failed_in"]),
        (0, &json!(true), &Value::Null),
        "{out} {err}"
    );
    let names: Vec<&str> = steps.iter().map(|(name, _)| name.as_str()).collect();
    let expected = [
        "tag_readable",
        "tag_listed",
        "droplet_readable",
        "droplet_listed",
        "restore",
        "boot",
        "attach",
        "health",
        "detach",
        "shutdown",
        "delete",
    ];
    assert_eq!(names, expected);
    let seconds = |name: &str| steps.iter().find(|(step, _)| step == name).unwrap().1;
    assert!(seconds("restore") >= 1.0 && seconds("droplet_readable") >= 0.5, "{steps:?}");
    assert_eq!(report["tags"], json!({ "needed": 12, "reached": 12 }));
    assert_eq!(report["refused_writes"], json!([]));
    assert_anonymous(&out, &api, &ids);
    assert_restored(&api, &err);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_text_has_settings_to_paste() {
    let mut scenario = scenario(1, 0.25);
    // Longer than `lock_settle` in the configuration.
    let latency = Duration::from_millis(30);
    (scenario.latency.min, scenario.latency.max) = (latency, latency);
    let api = Api::of(&scenario);
    let ids = [api.id("base"), api.id("web001")];
    let (code, out, err) = rehearse(&api, "5m", &["--yes", "--output", "text"]);
    assert_eq!(code, 0, "{out} {err}");
    assert!(
        err.contains("Add clone web002 to cluster web") && err.contains("costs about $0.02"),
        "{err}"
    );
    assert_anonymous(&out, &api, &ids);
    let (_, settings) =
        out.split_once("Better timeouts for the section [clusters.NAME.timing]:\n").unwrap();
    let cluster = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
                   'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n[clusters.web.timing]\n";
    let config = parse_str(&format!("{cluster}{settings}"), "config.toml").unwrap();
    assert!(config.cluster().spec.timing.lock_settle > latency, "{settings}");
}

#[test]
fn it_is_refused_like_up() {
    let api = Api::new(1, 0.25);
    let full = Api::new(4, 0.25);
    for (api, flags, why) in [
        (&api, &[][..], "Pass --yes"),
        (&api, &["--yes", "--read-only"], "--read-only"),
        (&full, &["--yes"], "the maximum of 5"),
    ] {
        let (code, out, err) = rehearse(api, "2s", flags);
        assert!(code == 3 && err.contains(why), "{flags:?}: {out} {err}");
    }
    let home = tempfile::tempdir().unwrap();
    let config = config(home.path(), "2s");
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(
        &config,
        text.replace("[clusters.web]", "[clusters.web]\nmax_monthly_cost = 30"),
    )
    .unwrap();
    let arguments = ["doctor", "--rehearse", "--yes", "--config", &config];
    let output = program(home.path(), &api.url, &arguments).output().unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.code() == Some(3) && err.contains("the spending limit of $30/mo"),
        "{err}"
    );
    let (code, out, _) = rehearse(&api, "2s", &["--dry-run"]);
    let document: Value = serde_json::from_str(&out).unwrap();
    let requests = document["plan"]["requests"].to_string();
    assert!(code == 0 && requests.contains("/v2/droplets/<clone>"), "{document}");
    assert!(api.is_unchanged() && full.is_unchanged());
}

#[test]
fn a_clone_that_does_not_boot_is_removed_and_reported_without_its_name() {
    let mut scenario = scenario(1, 0.25);
    scenario.boot.stuck = 1.0;
    let api = Api::of(&scenario);
    let (code, out, err) = rehearse(&api, "2s", &["--yes"]);
    let (report, _) = report(&out);
    assert_eq!(
        (code, &report["success"], &report["failed_in"]),
        (1, &json!(false), &json!("boot")),
        "{out} {err}"
    );
    assert!(err.contains("error: web002 was not active within 2s. "), "{err}");
    assert!(err.contains("`timing.boot`") && err.contains(". web002 was removed\n"), "{err}");
    assert_anonymous(&out, &api, &[]);
    assert_restored(&api, &err);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_slow_creation_is_waited_for() {
    let (api, clock) = Api::with_slow_creation(1, 0.25);
    let (code, out, err) = std::thread::scope(|scope| {
        let rehearsal = scope.spawn(|| rehearse(&api, "1s", &["--yes"]));
        api.wait_for_handover("web002");
        clock.skip(SKIPPED_TIME);
        rehearsal.join().unwrap()
    });
    let (_, steps) = report(&out);
    assert!(
        code == 0 && steps.iter().any(|(step, seconds)| step == "restore" && *seconds >= 299.0),
        "{out} {err}"
    );
    assert!(err.contains("still being created"), "{err}");
    assert_restored(&api, &err);
}

#[test]
fn only_the_new_clone_is_removed_even_if_that_fails_at_first() {
    let api = Api::new(1, 0.25);
    let mut failures = 2;
    api.world.with(|world| {
        world.inject(move |call| {
            if failures == 0 || call.method != "DELETE" || !call.path.starts_with("/v2/droplets/") {
                return ApiFault::None;
            }
            failures -= 1;
            ApiFault::Error(ApiError::new(400, "not now"))
        });
    });
    let (code, out, err) = rehearse(&api, "2s", &["--yes"]);
    let (report, _) = report(&out);
    assert_eq!((code, report["success"].as_bool()), (0, Some(true)), "{out} {err}");
    let refusal =
        json!({ "write": "DELETE /v2/droplets/ID", "status": 400, "result": "accepted_later" });
    assert_eq!(report["refused_writes"], json!([refusal]));
    assert_restored(&api, &err);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn after_a_signal_it_names_the_command_that_removes_the_clone() {
    let (api, clock) = Api::with_slow_creation(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let config = config(home.path(), "10m");
    let arguments = ["doctor", "--rehearse", "--yes", "--config", &config];
    let mut command = program(home.path(), &api.url, &arguments);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let is_polled = || api.requests().contains(&format!("GET /v2/droplets/{}", api.id("web002")));
    poll::until("poll of the new clone", || api.droplets().len() == 3 && is_polled());
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    let output = child.wait_with_output().unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{err}");
    let id = api.id("web002").to_string();
    let remove = format!(
        "To remove the clone web002 after that, run `dropscale down {id} --config {config}`"
    );
    assert!(err.contains(&remove), "{err}");
    clock.skip(SKIPPED_TIME);
    let removal = program(home.path(), &api.url, &["down", &id, "--yes", "--config", &config])
        .output()
        .unwrap();
    assert!(removal.status.success(), "{}", String::from_utf8_lossy(&removal.stdout));
    assert_eq!(api.droplets(), ["base", "web001"]);
}

/// Runs another command with a configuration. Returns the exit code and all output.
fn run(api: &Api, config: &str, command: &[&str]) -> (i32, String) {
    let home = tempfile::tempdir().unwrap();
    let arguments = [command, &["--config", config]].concat();
    let output = program(home.path(), &api.url, &arguments).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

fn account_with_tag_limit(limit: usize) -> Api {
    let api = Api::new(1, 0.25);
    api.world.with(|world| world.start_lasting_fault(LastingFault::TagLimit(limit)));
    api
}

fn refuse(api: &Api, is_refused: fn(&Call) -> bool, fault: ApiFault) {
    api.world.with(|world| {
        world.inject(move |call| if is_refused(call) { fault.clone() } else { ApiFault::None });
    });
}

fn is_filling(call: &Call) -> bool {
    call.method == "POST" && call.path.starts_with("/v2/tags/dropscale-rehearsal-fill")
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn if_the_rehearsal_succeeds_so_do_the_next_up_and_down() {
    let check = |limit: usize, user_tags: usize, is_enough: bool| {
        let (api, home) = (account_with_tag_limit(limit), tempfile::tempdir().unwrap());
        for number in 0..user_tags {
            api.tag("base", &format!("own-{number}"));
        }
        let config = config(home.path(), "5m");

        let (code, out, err) = rehearse_with(&api, &config, &["--yes"]);
        let (report, _) = report(&out);
        let expected = (i32::from(!is_enough), &json!(is_enough));
        assert_eq!((code, &report["success"]), expected, "{limit}: {out} {err}");
        assert_eq!(report["tags"], json!({ "needed": 12 + user_tags, "reached": limit }));
        assert_restored(&api, &err);

        if is_enough {
            for command in ["up", "down"] {
                let (code, text) = run(&api, &config, &[command, "--yes"]);
                assert_eq!(code, 0, "{limit}, {command}: {text}");
            }
        }
    };
    std::thread::scope(|scope| {
        for (limit, user_tags, is_enough) in
            [(6, 0, false), (11, 0, false), (12, 0, true), (12, 6, false), (18, 6, true)]
        {
            scope.spawn(move || check(limit, user_tags, is_enough));
        }
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_limit_on_tags_is_reported_without_names_and_the_tags_go_before_the_removal() {
    let (api, folder) = (account_with_tag_limit(6), tempfile::tempdir().unwrap());
    let path = folder.path().join("report.json");
    let flags = ["--yes", "--output", "text", "--report", path.to_str().unwrap()];
    let (code, out, err) = rehearse(&api, "5m", &flags);
    assert!(code == 1 && err.contains("A droplet can only have 6 tags"), "{out} {err}");
    assert!(err.contains("Request ID") && err.contains("To go on"), "{err}");
    assert!(out.contains("6 of the 12 tags") && out.contains("stays refused"), "{out}");

    let text = std::fs::read_to_string(path).unwrap();
    let report: Value = serde_json::from_str(&text).unwrap();
    let failed = with_result(&report, "fails");
    assert!(failed.contains(&"rehearsal_tags") && failed.contains(&"rehearsal_writes"), "{text}");
    let refused = &seen(&report, "rehearsal_writes")["stays_refused"];
    assert_eq!(refused, &json!({ "POST /v2/tags/NAME/resources": 422 }));
    for published in [&out, &text] {
        assert_anonymous(published, &api, &[api.id("base")]);
        assert!(!published.contains("can only have"), "{published}");
    }

    let requests = api.requests();
    let last_fill = requests.iter().rposition(|request| request.contains("rehearsal-fill"));
    let first_draining = requests.iter().position(|request| request.contains("draining"));
    assert!(last_fill.unwrap() < first_draining.unwrap());
    assert_restored(&api, &err);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_write_that_stays_refused_fails_the_rehearsal_unless_it_is_optional() {
    let check = |is_refused: fn(&Call) -> bool,
                 error: ApiError,
                 expected_code: i32,
                 result: &str| {
        let api = Api::new(1, 0.25);
        refuse(&api, is_refused, ApiFault::Error(error));
        let (code, out, err) = rehearse(&api, "5m", &["--yes"]);
        let (report, _) = report(&out);
        assert_eq!((code, &report["success"]), (expected_code, &json!(code == 0)), "{out} {err}");
        assert_eq!(report["refused_writes"][0]["result"], result, "{out}");
        assert_eq!(api.droplets(), ["base", "web001"]);
    };
    let is_project: fn(&Call) -> bool = |call| call.path.starts_with("/v2/projects");
    let is_shutdown: fn(&Call) -> bool =
        |call| call.method == "POST" && call.path.ends_with("/actions");
    // The removal itself does without the deletion of its draining tag.
    let is_clean_up: fn(&Call) -> bool =
        |call| call.method == "DELETE" && call.path.contains("dropscale:draining");
    std::thread::scope(|scope| {
        scope.spawn(|| check(is_project, ApiError::missing_scope(), 0, "optional"));
        scope.spawn(|| check(is_shutdown, ApiError::unprocessable("no"), 0, "optional"));
        scope.spawn(|| check(is_clean_up, ApiError::unprocessable("no"), 1, "stays_refused"));
        scope.spawn(|| check(is_filling, ApiError::missing_scope(), 4, "stays_refused"));
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn tags_that_are_accepted_but_never_shown_fail_the_rehearsal() {
    let (api, home) = (Api::new(1, 0.25), tempfile::tempdir().unwrap());
    let proxy = crate::rewritten_api::rewritten(&api, |_, body| {
        if let Some(tags) = body.pointer_mut("/droplet/tags").and_then(Value::as_array_mut) {
            tags.retain(|tag| !tag.to_string().contains("rehearsal"));
        }
    });
    let config = config(home.path(), "5m");
    std::fs::write(
        &config,
        std::fs::read_to_string(&config).unwrap()
            + "attach = '3s'
",
    )
    .unwrap();

    let arguments = ["doctor", "--rehearse", "--yes", "--config", &config];
    let output = program(home.path(), &proxy.address, &arguments).output().unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(1) && err.contains("did not show"), "{err}");
    assert_restored(&api, &err);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_clean_up_deletes_the_tags_of_a_killed_run_but_not_of_a_running_one() {
    let (api, clock) = Api::with_late_clock(&scenario(1, 0.25));
    api.world.with(|world| world.start_lasting_fault(LastingFault::TagLimit(8)));
    // The tag that exceeds the limit is created, but its request for the clone gets no response.
    let is_last: fn(&Call) -> bool = |call| is_filling(call) && call.path.ends_with(":5/resources");
    refuse(&api, is_last, ApiFault::Hangs);
    let home = tempfile::tempdir().unwrap();
    let config = config(home.path(), "5m");
    let fill_tags = || {
        let is_fill = |(tag, _): &&(&str, usize)| tag.starts_with("dropscale-rehearsal");
        api.world.with(|world| world.tags().iter().filter(is_fill).count())
    };

    let arguments = ["doctor", "--rehearse", "--yes", "--config", &config];
    let mut command = program(home.path(), &api.url, &arguments);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    poll::until("full clone", || fill_tags() == 6);
    assert_eq!(api.tags("web002", "").len(), 8);
    run(&api, &config, &["doctor", "--fix", "--yes"]);
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(fill_tags(), 6);

    clock.skip(SKIPPED_TIME);
    let (code, text) = run(&api, &config, &["down", "web002", "--yes"]);
    assert_eq!(code, 0, "{text}");
    assert_restored(&api, &text);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn it_says_whether_errors_rose_during_the_removal() {
    let check = |load: f64, fails_requests: bool, expected: &str| {
        let (api, home) = (Api::new(1, load), tempfile::tempdir().unwrap());
        let config = config(home.path(), "5m");
        let text = std::fs::read_to_string(&config).unwrap().replace("drain = 0", "drain = '3s'");
        std::fs::write(&config, text).unwrap();

        let (code, out, err) = std::thread::scope(|scope| {
            let rehearsal = scope.spawn(|| rehearse_with(&api, &config, &["--yes"]));
            let is_detach = |request: &String| request.starts_with("DELETE /v2/load_balancers");
            poll::until("removal", || api.requests().iter().any(is_detach));
            api.world.with(|world| world.stall_database(fails_requests));
            rehearsal.join().unwrap()
        });
        assert_eq!((code, &report(&out).0["removal_errors"]), (0, &json!(expected)), "{out} {err}");
        assert_eq!(err.contains("warning: server errors rose"), fails_requests, "{err}");
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check(0.4, false, "not_risen"));
        scope.spawn(|| check(0.4, true, "risen"));
        scope.spawn(|| check(0.021, false, "too_few_requests"));
    });
}

/// Rehearses with `--report`, and returns that file.
fn api_report(scenario: &Scenario) -> Value {
    let (api, folder) = (Api::of(scenario), tempfile::tempdir().unwrap());
    let (path, ids) = (folder.path().join("report.json"), [api.id("base"), api.id("web001")]);
    // Faster polling or more metrics would use up the requests of a minute.
    let config = config(folder.path(), "5m");
    let text = std::fs::read_to_string(&config).unwrap().replace("'20ms'", "'1s'");
    std::fs::write(&config, text + "[clusters.web.target]\nrequests = 100\n").unwrap();
    let (code, out, err) =
        rehearse_with(&api, &config, &["--yes", "--report", path.to_str().unwrap()]);
    assert_eq!((code, &report(&out).0["success"]), (0, &json!(true)), "{out} {err}");
    assert_restored(&api, &err);
    assert!(api.world.with(|world| world.tag("dropscale-rehearsal").is_err()));
    let text = std::fs::read_to_string(path).unwrap();
    assert_anonymous(&text, &api, &ids);
    serde_json::from_str(&text).unwrap()
}

/// The values of `late_reads` in a scenario, with their assumptions.
const KINDS_OF_READS: [(&str, &str); 5] = [
    ("tags", "late_tag_counts"),
    ("by_id", "late_by_id"),
    ("lists", "late_lists"),
    ("actions", "late_actions"),
    ("load_balancers", "late_load_balancer"),
];

fn assert_only_late(reads: &str, balancer: &str) {
    let text = format!(
        r#"
        description = ""
        history = "1m"
        cluster = {{ base = "base", snapshot = "snap", clones = 1 }}
        load_balancer = {{ name = "lb", healthy_after = "0s"{balancer} }}
        boot = {{ time = "0s", ready_after = "0s", shutdown = "0s" }}
        metrics = {{ step = "1s", lag = "0s" }}
        consistency = {{ lag = "1s", late_reads = "{reads}" }}
        workload = {{ base = 40.0 }}
        "#
    );
    let report = api_report(&Scenario::parse(&text, "test").unwrap());
    for (kind, id) in KINDS_OF_READS {
        let seen = seen(&report, id);
        assert!(with_result(&report, "holds").contains(&id), "{reads}, {id}: {seen}");
        assert_eq!(seen["outdated_answers"] != 0, kind == reads, "{reads}, {id}: {seen}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_report_on_the_api_says_which_kind_of_read_was_late() {
    assert_only_late("tags", ", tag = 'web'");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "waits a minute for the request limit"]
    fn the_report_on_the_api_tells_all_kinds_of_late_reads_apart() {
        std::thread::scope(|scope| {
            for (reads, _) in KINDS_OF_READS {
                scope.spawn(move || assert_only_late(reads, ""));
            }
        });
    }
}
