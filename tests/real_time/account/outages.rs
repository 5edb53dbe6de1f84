//! What `status` says about outages without a configuration, and what the commands advise there.

use dropscale::simulator::Scenario;
use serde_json::{Value, json};

use super::access::run;
use crate::launcher;
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::Api;

fn outages() -> Api {
    Api::of(
        &Scenario::parse(include_str!("../../virtual_time/account/outages.toml"), "outages")
            .unwrap(),
    )
}

/// Runs the program with nothing but a token. Returns the exit code and all output.
fn stranger(url: &str, arguments: &str) -> (i32, String) {
    let home = tempfile::tempdir().unwrap();
    let mut command = launcher::dropscale(home.path());
    command.env("DIGITALOCEAN_API_URL", url).env("DIGITALOCEAN_ACCESS_TOKEN", "secret");
    run(command.args(arguments.split(' ')))
}

#[test]
fn the_status_starts_with_the_server_errors_and_the_failed_pool() {
    let api = outages();
    let (code, text) = stranger(&api.url, "status -o text");
    let lines: Vec<&str> = text.lines().collect();
    assert!(code == 0 && lines[0].contains("of \"shop-lb\" are server errors"), "{text}");
    assert!(lines[1].contains("failed to scale from 3 to 4 droplets"), "{text}");
    assert!(lines[1].contains("will exceed your droplet limit"), "{text}");
    assert!(text.contains("api-2 as unhealthy (\"the droplet does not respond\")"), "{text}");
    assert!(!text.contains("health check") && !text.contains("doctl"), "{text}");

    for (arguments, errors) in [("status -o json", 2), ("status -o json --cluster pool", 1)] {
        let document: Value = serde_json::from_str(&stranger(&api.url, arguments).1).unwrap();
        let findings = document["findings"].as_array().unwrap();
        assert_eq!(findings.iter().take_while(|it| it["level"] == "error").count(), errors);
    }
}

#[test]
fn the_status_starts_with_a_load_balancer_that_is_wholly_down() {
    let api = outages();
    for (field, value, problem) in [
        ("droplet_ids", json!([]), "\"shop-lb\" has no droplets, and 3"),
        ("status", json!("errored"), "\"shop-lb\" has an error"),
    ] {
        let changed = rewritten(&api, move |_, body| {
            for balancer in items(body, "load_balancers") {
                balancer[field] = value.clone();
            }
        });
        let (_, text) = stranger(&changed.address, "status -o text");
        let (outages, _) = text.split_once("\n\n").unwrap();
        assert_eq!(outages.matches(problem).count(), 1, "{text}");

        let (_, text) = stranger(&changed.address, "status -o text --cluster shop-lb");
        assert_eq!(text.matches(problem).count(), 1, "{text}");
    }
}

#[test]
fn the_texts_of_a_pool_stay_text_and_a_failed_read_hides_no_outage() {
    let api = outages();
    let strange = format!("a\x1b[2J\n`dropscale down`\u{202e}{}", "x".repeat(5000));
    let with_texts = rewritten(&api, move |_, body| {
        for (list, field) in [("history", "error_reason"), ("droplets", "unhealthy_reason")] {
            for item in items(body, list) {
                item[field] = json!(strange);
            }
        }
    });
    let (_, text) = stranger(&with_texts.address, "status -o text");
    assert_eq!(text.matches("(\"a[2J 'dropscale down'xx").count(), 3, "{text}");
    assert!(text.len() < 4000 && !text.contains(['\x1b', '\u{202e}']), "{text}");

    let failing = rewritten(&api, |path, body| {
        if path.contains("/history") || path.contains("http_responses") {
            *body = json!(400);
        }
    });
    let (code, text) = stranger(&failing.address, "status -o text");
    assert!(code == 0 && text.starts_with("error: the Autoscale Pool \"pool\" reports"), "{text}");
    assert!(text.contains("load balancer, errors unknown"), "{text}");
}

#[test]
fn a_change_names_doctl_for_a_droplet_and_the_control_panel_for_a_pool() {
    let api = outages();
    let action = |name| format!("`doctl compute droplet-action {name} {}`", api.id("worker-1"));
    let panel = "Change the Autoscale Pool \"pool\" in DigitalOcean's control panel";
    for (arguments, advice) in [
        ("power-on worker-1", &*action("power-on")),
        ("reboot worker-1 --power-cycle", &*action("power-cycle")),
        ("power-on api-1", panel),
        ("up --cluster pool", panel),
        ("up --cluster shop-lb", "`dropscale init"),
        ("power-on nobody", "`dropscale init"),
    ] {
        let (code, text) = stranger(&api.url, &format!("{arguments} --yes -o text"));
        assert!(code == 2 && text.contains(advice), "{arguments}: {text}");
        assert_eq!(text.contains("doctl"), advice.contains("doctl"), "{arguments}: {text}");
        assert_eq!(text.contains("init"), advice.contains("init"), "{arguments}: {text}");
    }
    assert!(api.is_unchanged());
}

#[test]
fn no_doctl_command_is_advised_that_could_take_a_site_down() {
    let api = outages();
    let (_, text) = stranger(&api.url, "reboot shop000 shop001 --yes -o text");
    assert!(text.contains("one at a time"), "{text}");

    let without_pools = rewritten(&api, |path, body| {
        if path.contains("/autoscale") {
            *body = json!(400);
        }
    });
    let (code, text) = stranger(&without_pools.address, "reboot api-2 --yes -o text");
    assert!(code == 2 && !text.contains("doctl"), "{text}");
}

#[test]
fn an_account_with_only_a_pool_is_never_sent_to_init() {
    let api = outages();
    for name in api.droplets().iter().filter(|name| !name.starts_with("api")) {
        let id = api.id(name);
        api.world.with(|world| world.delete_by_hand(id));
    }

    let (_, refusal) = stranger(&api.url, "up --yes -o text");
    assert!(refusal.contains("control panel") && !refusal.contains("init"), "{refusal}");
    let (_, status) = stranger(&api.url, "status -o text");
    assert!(status.contains("has 3 droplets") && !status.contains("init"), "{status}");
}
