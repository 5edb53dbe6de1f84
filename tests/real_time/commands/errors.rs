//! Each kind of error is one message and its exit code.

use dropscale::simulator::{ApiError, ApiFault};
use serde_json::{Value, json};

use super::{program, quick, run, written_to_terminal};
use crate::simulated_api::{Api, scenario};
use crate::support::sample::sample;

#[test]
fn a_rejected_token_is_exit_code_4_for_every_operation() {
    let mut scenario = scenario(1, 0.25);
    scenario.account.token = Some("another".to_owned());
    let api = Api::of(&scenario);
    for operation in [&["status"][..], &["info"], &["up", "--yes"], &["down", "--yes"], &["auto"]] {
        let (code, document, err) = run(&api.url, operation);
        assert_eq!(code, 4, "{operation:?}");
        assert!(
            document["error"]
                .as_str()
                .unwrap()
                .starts_with("DigitalOcean rejected the token (HTTP 401)"),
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
fn a_token_that_only_reads_is_exit_code_4_for_every_operation() {
    let mut scenario = scenario(2, 8.0);
    let scopes = dropscale::control::doctor::SCOPES
        .split_whitespace()
        .filter(|scope| scope.ends_with(":read"));
    scenario.account.scopes = Some(scopes.map(str::to_owned).collect());
    let api = Api::of(&scenario);

    let cases = [
        "up --yes",
        "down --yes",
        "scale +1 --yes",
        "detach web001 --yes",
        "reboot web001 --yes",
        "limits --min 2 --until 1h",
        "pause 1h",
        "deploy --renew --yes",
        "auto",
        "doctor --rehearse --yes",
    ];
    for line in sample(7, cases) {
        let arguments: Vec<&str> = line.split(' ').collect();
        let (code, document, _) = quick(&api, &arguments);
        assert_eq!(code, 4, "{line}: {document}");
        assert!(document.to_string().contains("lacks the scope"), "{line}: {document}");
    }
}

#[test]
fn a_scope_that_is_missed_halfway_is_exit_code_4() {
    let cases = [
        ("droplet:create", "up --yes"),
        ("droplet:create", "deploy --renew --yes"),
        ("droplet:delete", "down --yes"),
        ("droplet:update", "reboot web001 --yes"),
        ("tag:create", "reboot --all --yes"),
    ];
    for (missing, line) in sample(5, cases) {
        let mut scenario = scenario(2, 0.25);
        let scopes =
            dropscale::control::doctor::SCOPES.split_whitespace().filter(|scope| *scope != missing);
        scenario.account.scopes = Some(scopes.map(str::to_owned).collect());

        let arguments: Vec<&str> = line.split(' ').collect();
        let (code, document, _) = quick(&Api::of(&scenario), &arguments);
        assert_eq!(code, 4, "{line}: {document}");
    }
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
    assert!(
        document["error"].as_str().unwrap().contains("Check the network and the API URL"),
        "{document}"
    );
}

#[test]
fn someone_with_only_variables_is_never_sent_to_a_configuration() {
    let server = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    for command in [&["status"][..], &["up", "--dry-run"]] {
        let mut dropscale = program(home.path(), &server.url, command);
        let output = dropscale.args(["-o", "text"]).env("LOAD_BALANCER", "nope").output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains("the variable LOAD_BALANCER to \"lb\""), "{text}");
        assert!(!text.contains("configuration") && !text.contains("detached"), "{text}");
    }
}

#[test]
fn a_test_of_notifications_without_a_receiver_asks_the_api_nothing() {
    let home = tempfile::tempdir().unwrap();
    // This listener never answers, so a request would fail with another code.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let output = program(home.path(), &url, &["doctor", "--notify"]).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
}

#[test]
fn a_dry_run_without_requests_says_so() {
    let server = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let command = ["resume", "--dry-run", "-o", "text"];
    let output = program(home.path(), &server.url, &command).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("Nothing would change in the account"), "{text}");
}

#[test]
fn names_that_do_not_exist_are_exit_code_2_with_the_closest_match() {
    let server = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    for (variable, wrong, message) in [
        ("LOAD_BALANCER", "lbb", "set the variable LOAD_BALANCER to \"lb\""),
        ("SNAPSHOT", "snpa", "set the variable SNAPSHOT to \"snap\""),
        ("CLUSTER_TAG", "wbe", "no droplet has the tag \"wbe\""),
        ("BASE_DROPLET", "bsae", "there is no base droplet \"bsae\""),
    ] {
        for command in ["status", "auto"] {
            let output = program(home.path(), &server.url, &[command])
                .env(variable, wrong)
                .output()
                .unwrap();
            let document: Value = serde_json::from_slice(&output.stdout).unwrap();
            let status = if command == "auto" { &document["status"] } else { &document };
            let findings = status["findings"].as_array().unwrap();
            let is_reported =
                findings.iter().any(|finding| finding["text"].as_str().unwrap().contains(message));
            assert!(
                output.status.code() == Some(2) && is_reported,
                "{command} with {variable}={wrong}: {document}"
            );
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
fn info_and_status_report_a_missing_base_droplet() {
    let server = Api::new(1, 0.9);
    let base = server.id("base");
    server.world.with(|world| world.rename(base, "renamed"));
    let (code, info, _) = run(&server.url, &["info"]);
    assert_eq!(
        (code, &info["info"]["baseDroplet"], &info["info"]["dropletCount"]),
        (0, &Value::Null, &json!(2))
    );
    assert!(
        info["info"]["problems"][0]
            .as_str()
            .unwrap()
            .contains("name another droplet as `base_droplet`"),
        "{info}"
    );
    let (code, status, _) = run(&server.url, &["status"]);
    assert_eq!((code, &status["scaleUp"]), (2, &json!(false)));
    let (code, document, _) = run(&server.url, &["up", "--yes"]);
    assert_eq!(code, 2);
    assert!(
        document["error"]
            .as_str()
            .unwrap()
            .contains("name another droplet as the variable BASE_DROPLET"),
        "{document}"
    );
    assert!(server.is_unchanged());
}

#[test]
fn a_suggested_command_selects_the_same_cluster() {
    let server = Api::new(1, 0.25);
    let clone = server.id("web001");
    server.world.with(|world| world.power_off(clone));
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("my clusters.toml");
    let cluster =
        "base_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";
    let text = format!(
        "[clusters.live]\ntag = 'live'\n{cluster}[clusters.staging]\ntag = 'web'\n{cluster}"
    );
    std::fs::write(&path, text).unwrap();
    let file = path.to_str().unwrap().to_owned();
    for command in ["status", "doctor"] {
        let mut dropscale = program(
            home.path(),
            &server.url,
            &["--config", &file, "--cluster", "staging", command],
        );
        for variable in ["BASE_DROPLET", "SNAPSHOT", "CLUSTER_TAG", "CLONE_PREFIX", "LOAD_BALANCER"]
        {
            dropscale.env_remove(variable);
        }
        dropscale.args(["--output", "text"]);
        let output = dropscale.output().unwrap();
        let out = String::from_utf8(output.stdout).unwrap();
        let printed = format!("`dropscale down {clone} --config '{file}' --cluster staging`");
        assert!(out.contains(&printed), "{out}{}", String::from_utf8(output.stderr).unwrap());
    }
}

#[test]
fn a_part_that_cannot_be_read_does_not_void_the_rest() {
    let api = Api::new(1, 0.1);
    api.tag(
        "base",
        &dropscale::cluster::ScalingRecord::new(
            jiff::Timestamp::now(),
            (1, 2),
            dropscale::cluster::RecordedReason::word("manual"),
            "elsewhere",
        )
        .tag("web"),
    );
    let is_broken = |path: &str| path.starts_with("/v2/actions") || path.contains("invoices");
    api.world.with(|world| {
        world.inject(move |call| {
            if is_broken(&call.path) {
                ApiFault::Error(ApiError::new(422, "no"))
            } else {
                ApiFault::None
            }
        });
    });
    assert_eq!(run(&api.url, &["cost"]).1["is_complete"], false);
    assert!(
        run(&api.url, &["history", "--since", "1 hour ago"]).1.to_string().contains("elsewhere")
    );
}

const CONTROLLING_NAME: &str = "web\u{1b}]0;x\u{7}\u{1b}[31m\r\u{9b}2J\u{202e}";

#[test]
fn a_name_in_a_refusal_cannot_control_the_terminal() {
    let api = Api::new(0, 0.25);
    let id = api.id("base");
    api.world.with(|world| world.rename(id, CONTROLLING_NAME));
    let home = tempfile::tempdir().unwrap();
    let id = id.to_string();

    for arguments in [&["detach", &id, "--yes"][..], &[CONTROLLING_NAME]] {
        for format in ["text", "json"] {
            let mut command = program(home.path(), &api.url, arguments);
            command.env("BASE_DROPLET", &id).args(["-o", format]);
            let (code, written) = written_to_terminal(&command, "", 200);
            assert!(code != 0 && written.contains("web"), "{written:?}");
            for part in ["\u{1b}]", "\u{7}", "\u{1b}[31m\r", "\u{9b}", "\u{202e}"] {
                assert!(!written.contains(part), "{written:?}");
            }
        }
    }
}
