//! `dropscale doctor --report` says which assumptions about the API are true, and nothing about the
//! account.

use std::process::Output;
use std::time::Duration;

use dropscale::simulator::{ApiError, ApiFault, Scenario};
use serde_json::{Value, json};

use super::{AMPLE_TIME, TOKEN};
use crate::launcher;
use crate::rewritten_api::{items, remove, rewritten};
use crate::simulated_api::Api;
use crate::support::sample::sample;

const MARKER: &str = "zzmarker";

type Change<T> = fn(&mut T);

/// An account with everything that the simulator has. Each of its names has the marker.
fn account() -> Scenario {
    let text = r#"
        description = ""
        history = "15m"
        region = "zzmarker1"
        cluster = { base = "zzmarker-base", snapshot = "zzmarker-snapshot", tag = "zzmarker", prefix = "zzmarker", clones = 2 }
        load_balancer = { name = "zzmarker-lb", tag = "zzmarker" }
        firewall = { name = "zzmarker-firewall", tag = "zzmarker" }
        droplets = [{ name = "zzmarker-api", tags = ["zzmarker:api", "pool"] }]
        workload = { base = 50.0 }
    "#;
    Scenario::parse(text, "test").unwrap()
}

/// Runs the program with nothing but a token.
fn doctor(url: &str, folder: &std::path::Path, arguments: &[&str]) -> Output {
    let mut command = launcher::dropscale(folder);
    command.env("DIGITALOCEAN_API_URL", url).env("DIGITALOCEAN_ACCESS_TOKEN", TOKEN);
    command.current_dir(folder).args(["doctor", "--report"]).args(arguments).output().unwrap()
}

/// Returns the report, and checks that neither it nor the output has the marker or the token.
fn report(url: &str) -> Value {
    let home = tempfile::tempdir().unwrap();
    let output = doctor(url, home.path(), &["report.json", "-o", "text"]);
    assert!(output.status.success(), "{output:?}");
    let text = std::fs::read_to_string(home.path().join("report.json")).unwrap();
    let all = format!("{text}{output:?}").to_lowercase();
    assert!(!all.contains(MARKER) && !all.contains(TOKEN) && !all.contains("127.0.0.1"), "{all}");
    serde_json::from_str(&text).unwrap()
}

/// Returns the IDs of the assumptions with this result.
pub fn with_result<'a>(report: &'a Value, result: &str) -> Vec<&'a str> {
    let all = report["assumptions"].as_array().unwrap().iter();
    all.filter(|it| it["result"] == result).map(|it| it["id"].as_str().unwrap()).collect()
}

pub fn seen<'a>(report: &'a Value, id: &str) -> &'a Value {
    &report["assumptions"].as_array().unwrap().iter().find(|it| it["id"] == id).unwrap()["seen"]
}

#[test]
fn the_simulator_meets_the_assumptions_and_gets_only_reads() {
    let api = Api::of(&account());
    let report = report(&api.url);
    assert_eq!(with_result(&report, "fails"), [""; 0]);
    // The invoice is empty on the first day of a month.
    let may_be_unseen = [
        "gpu",
        "late_",
        "new_",
        "rehearsal_",
        "invoice",
        "pool_history",
        "actions",
        "create_action",
        "insights",
        "tls_connections",
    ];
    let unseen = with_result(&report, "not seen");
    assert!(
        unseen.iter().all(|id| may_be_unseen.iter().any(|start| id.starts_with(start))),
        "{unseen:?}"
    );
    assert_eq!(seen(&report, "droplet_step")["seconds"], 120.0);
    assert_eq!(seen(&report, "rate_limit_headers")["ratelimit-limit"], 5000.0);
    assert_eq!(seen(&report, "health_checks")["labels"], json!(["lb_id", "server"]));
    assert_eq!(
        seen(&report, "connections")["limit"],
        json!({ "series": 1, "labels": ["lb_id"], "trends": [] })
    );
    assert_eq!(seen(&report, "snapshots")["id"], json!(["digits"]));
    let requests = api.requests();
    assert!(
        requests.len() < 47 && requests.iter().all(|request| request.starts_with("GET ")),
        "{requests:?}"
    );
    // IDs, addresses and times have longer numbers.
    let text = report.to_string();
    let is_long = |number: &str| {
        number.matches('.').count() > 2 || number.split('.').any(|digits| digits.len() > 4)
    };
    assert!(!text.split(|c: char| !c.is_ascii_digit() && c != '.').any(is_long), "{text}");
}

/// Adds a field with the marker in its name to each object, and the marker to each text that
/// `is_changed` selects by its field.
fn plant(value: &mut Value, field: &str, is_changed: fn(&str) -> bool) {
    match value {
        Value::String(text) if is_changed(field) => text.push_str(MARKER),
        Value::Array(list) => list.iter_mut().for_each(|item| plant(item, field, is_changed)),
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(name, value)| plant(value, name, is_changed));
            fields.insert(MARKER.to_owned(), json!(MARKER));
        }
        _ => {}
    }
}

#[test]
fn a_marker_in_every_text_and_field_name_is_not_in_the_report() {
    let api = Api::of(&account());
    // The second keeps the resources readable, so that their metrics are requested.
    let selections: [fn(&str) -> bool; 2] = [
        |_| true,
        |field| {
            !["id", "status", "created_at", "values", "resultType", "tags", "tag"].contains(&field)
        },
    ];
    let [all, most] = selections.map(|is_changed| {
        report(&rewritten(&api, move |_, body| plant(body, "", is_changed)).address)
    });
    assert_eq!(seen(&all, "droplets")["failed"], json!(["created_at", "status"]));
    assert_eq!(seen(&most, "health_checks")["labels"], json!(["lb_id", "other", "server"]));
    api.world.with(|world| world.inject(|_| ApiFault::Error(ApiError::new(400, MARKER))));
    assert_eq!(with_result(&report(&api.url), "fails"), ["requests"]);
}

#[test]
fn each_assumption_that_a_scenario_breaks_fails() {
    let cases: [(Change<Scenario>, &[&str]); 5] = [
        (|it| it.metrics.step = Duration::from_secs(60), &["droplet_step", "balancer_step"]),
        (|it| it.metrics.lag = Duration::from_secs(400), &["droplet_delay", "balancer_delay"]),
        (|it| it.metrics.silent = 1.0, &["agent"]),
        (|it| it.limits.hour = 0, &["rate_limit_headers"]),
        (|it| it.limits.hour = 1200, &["hour_limit"]),
    ];
    for (change, expected) in sample(5, cases) {
        let mut scenario = account();
        change(&mut scenario);
        assert_eq!(with_result(&report(&Api::of(&scenario).url), "fails"), expected);
    }
}

fn scale(body: &mut Value, factor: f64) {
    for series in items(&mut body["data"], "result") {
        for sample in items(series, "values") {
            sample[1] = json!(sample[1].as_str().unwrap().parse::<f64>().unwrap() * factor);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn each_assumption_that_a_response_breaks_fails() {
    let cases: [(&str, Change<Value>, &str); 21] = [
        ("firewalls", |body| remove(body, "firewalls"), "list_keys"),
        ("sizes", |body| remove(body, "meta"), "list_totals"),
        ("sizes", |body| body["sizes"][0]["price_hourly"] = json!(1.0), "prices"),
        ("tags?", |body| body["tags"][0]["resources"] = json!({}), "tags"),
        ("tags/", |body| body["tag"]["resources"]["droplets"]["count"] = json!(9), "tag_count"),
        ("tags/dropscale", |body| *body = json!(400), "requests"),
        ("tag_name=", |body| *body = json!({ "meta": { "total": 0 } }), "list_by_tag"),
        ("&page=2", |body| remove(body, "links"), "pages"),
        (
            "type=gpus",
            |body| {
                *body = json!({ "droplets": [crate::cloud::calls::droplet(1)], "meta": { "total": 1 } });
            },
            "gpu_list",
        ),
        ("/actions", |body| body["actions"] = json!([{ "type": "create" }]), "create_action"),
        ("images", |body| body["images"][0]["id"] = json!(1), "snapshot_ids"),
        (
            "load_balancers",
            |body| body["load_balancers"][0]["droplet_ids"] = json!([1]),
            "members_by_tag",
        ),
        (
            "load_balancers",
            |body| body["load_balancers"][0]["status"] = json!("resizing"),
            "load_balancers",
        ),
        ("droplet/cpu", |body| scale(body, 1000.0), "cpu"),
        ("memory_total", |body| scale(body, 0.001), "memory_total"),
        ("filesystem_size", |body| scale(body, 0.001), "disk"),
        ("connections_current", |body| scale(body, 1e5), "connections"),
        ("time_95p", |body| scale(body, 1000.0), "response_times"),
        ("http_responses", |body| scale(body, 120.0), "response_rates"),
        (
            "http_responses",
            |body| body["data"]["result"][0]["metric"] = json!({}),
            "response_classes",
        ),
        ("health_checks", |body| body["data"]["result"] = json!([]), "health_checks"),
    ];
    for (part, change, id) in sample(3, cases) {
        let api = Api::of(&account());
        let server = rewritten(&api, move |path, body| {
            if path.contains(part) {
                change(body);
            }
        });
        let report = report(&server.address);
        assert!(
            with_result(&report, "fails").contains(&id),
            "{id}: {:?}",
            with_result(&report, "fails")
        );
    }
}

#[test]
fn what_the_token_may_not_read_is_not_seen() {
    let mut scenario = account();
    scenario.account.scopes = Some(vec!["droplet:read".to_owned()]);
    let report = report(&Api::of(&scenario).url);
    assert_eq!(with_result(&report, "fails"), [""; 0]);
    assert!(
        ["cpu", "load_balancers", "tag_count"]
            .iter()
            .all(|id| with_result(&report, "not seen").contains(id))
    );
    assert!(report["missing_scopes"].as_array().unwrap().contains(&json!("monitoring:read")));
}

#[test]
fn only_an_earlier_report_is_overwritten_and_none_is_written_without_a_valid_token() {
    let (api, home) = (Api::new(1, 0.25), tempfile::tempdir().unwrap());
    let code = |url, arguments: &[&str]| doctor(url, home.path(), arguments).status.code().unwrap();
    let config = super::quick_config(home.path(), AMPLE_TIME);
    for arguments in
        [&["config.toml"][..], &["-"], &["new", "--fix"], &["new", "--config", "missing.toml"]]
    {
        assert_eq!(code(&api.url, arguments), 2, "{arguments:?}");
    }
    assert!(api.requests().is_empty());
    assert_eq!(
        [code(&api.url, &["report"]), code(&api.url, &["report", "--config", &config])],
        [0, 0]
    );
    assert_eq!(code(&api.url, &["missing/report", "--rehearse", "--yes", "--config", &config]), 1);
    assert!(api.requests().iter().all(|request| request.starts_with("GET ")));
    let rejecting = crate::cloud::server::Server::always(401, "{}");
    assert!(code(&rejecting.address, &["new"]) == 4 && !home.path().join("new").exists());
}

#[test]
fn it_says_what_insights_answers_without_any_name_of_the_account() {
    let api = Api::of(&account());
    let unavailable = report(&api.url);
    assert!(
        with_result(&unavailable, "not seen").contains(&"insights")
            && seen(&unavailable, "insights")["status"] == 404
    );
    let ids = ["zzmarker-base", "zzmarker001"].map(|name| api.id(name));
    let proxy = crate::rewritten_api::extended(&api, move |path, body| {
        if path.starts_with(
            "insights/query/zzmarker1/prom/api/v1/query_range?query=do.droplets.cpu_utilization&",
        ) {
            let now = jiff::Timestamp::now().as_second();
            let values = json!([[now - 400, "1"], [now - 200, "2"], [now - 5, "2"]]);
            let labels = |id| json!({ "resource_urn": format!("do:droplet:{id}"), "resource_name": MARKER, MARKER: "x" });
            *body = json!({ "data": { "result": ids.map(|id| json!({ "metric": labels(id), "values": values })) } });
        }
    });
    let found = report(&proxy.address);
    for id in ["insights", "insights_labels", "insights_age", "insights_limit"] {
        assert!(with_result(&found, "holds").contains(&id), "{id} in {found}");
    }
    assert_eq!(
        seen(&found, "insights_labels"),
        &json!({ "labels": ["other", "resource_name", "resource_urn"], "other_labels": 1 })
    );
    assert_eq!(seen(&found, "insights_droplets")["share"], 0.5);
    assert!((200..260).contains(&seen(&found, "insights_age")["oldest_seconds"].as_i64().unwrap()));
}
