//! Documents, text for terminals, and dry runs.

use serde_json::{Value, json};

use super::{AMPLE_TIME, in_terminal, keys, program, quick_config, run, written_to_terminal};
use crate::simulated_api::Api;

#[test]
fn the_variables_of_scale_go_give_its_documents() {
    let server = Api::new(1, 0.05);
    let (code, status, err) = run(&server.url, &["status"]);
    assert_eq!((code, err.as_str()), (0, ""));
    assert_eq!(keys(&status)[..4], ["dropletMetrics", "clusterMetrics", "scaleUp", "scaleDown"]);
    let droplet = &status["dropletMetrics"][1];
    assert_eq!((&droplet["ID"], &droplet["valid"]), (&json!("web001"), &json!(true)));
    for (key, range) in
        [("load", 0.03..=0.06), ("freeMemory", 1000.0..=2000.0), ("outboundBandwidth", 0.4..=0.6)]
    {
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
    for (operation, method) in
        [(&["up", "--dry-run"][..], "POST"), (&["down", "--dry-run", "--yes"], "DELETE")]
    {
        let (code, document, _) = run(&server.url, operation);
        assert_eq!(
            (code, &document["success"], &document["dryRun"]),
            (0, &json!(true), &json!(true))
        );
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
fn a_terminal_shows_the_plan_and_asks_for_confirmation() {
    let server = Api::new(1, 0.9);
    let api = server.url.clone();
    let (code, shown) = in_terminal(&api, &["up"], "n\n");
    assert_eq!(code, 3, "{shown}");
    for part in [
        "Add clone web002 to cluster web: s-1vcpu-2gb in nyc3 from snapshot snap.",
        "Price  $12.00/mo. The cluster will have 3 droplets for $36.00/mo.",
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
    let home = tempfile::tempdir().unwrap();
    let written =
        |arguments| written_to_terminal(&program(home.path(), &server.url, arguments), "", 200);
    let (code, shown) = written(&["status"]);
    assert_eq!(code, 0);
    assert!(
        shown.contains("\u{1b}[33m2 → 3: Load per vCPU 0.") && shown.contains("is above 0.35"),
        "{shown}"
    );
    assert!(!shown.contains("API requests left"), "{shown}");
    let (_, shown) = written(&["status", "--color", "never", "--ascii"]);
    assert!(shown.is_ascii() && !shown.contains('\u{1b}'), "{shown}");
}

#[test]
fn a_terminal_breaks_no_word_of_a_result() {
    let api = Api::new(1, 0.1);
    let home = tempfile::tempdir().unwrap();
    for arguments in [&["pause", "1h"][..], &["resume"], &["up", "--yes"]] {
        let mut command = program(home.path(), &api.url, arguments);
        command.args([
            "--config",
            &quick_config(home.path(), AMPLE_TIME),
            "--color",
            "never",
            "-q",
        ]);
        let (code, written) = written_to_terminal(&command, "", 40);
        assert_eq!(code, 0, "{written}");
        assert!(written.lines().count() > 1, "{written}");
        // A command stays on one line, so that it can be copied.
        let mut prose = written.lines().filter(|line| !line.starts_with('`'));
        assert!(prose.all(|line| line.chars().count() <= 40), "{written}");
    }
}

#[test]
fn the_cost_includes_deleted_droplets_if_the_token_may_read_the_invoice() {
    let api = Api::new(1, 0.1);
    let (_, document, _) = run(&api.url, &["cost"]);
    assert_eq!(
        (document["is_complete"].as_bool(), document["cluster"].as_str()),
        (Some(true), Some("web"))
    );
    assert!(
        document["forecast"].as_f64().unwrap() > document["so_far"].as_f64().unwrap(),
        "{document}"
    );
}
