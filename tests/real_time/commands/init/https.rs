//! `init --domain` and `init --certificate`.

use std::process::Stdio;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use dropscale::simulator::{ApiError, ApiFault, SharedWorld, World};
use serde_json::{Value, json};

use super::{Home, PLAIN, account, on_terminal};
use crate::cloud::server::Asked;
use crate::poll;
use crate::rewritten_api::{forward, items, rewritten};
use crate::simulated_api::{Api, SkippingClock};
use crate::support::sample::sample;

const SHOP: [&str; 4] = ["init", "--yes", "--domain", "shop.example.com"];
const TEST: &str = "curl -iL --resolve shop.example.com:443:192.0.2.80 \
                    --resolve www.shop.example.com:443:192.0.2.80 https://shop.example.com/";

fn with<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&SHOP, more].concat()
}

fn add_certificate(api: &Api, name: &str, domains: &[&str], age_days: i64) {
    api.world
        .with(|world| world.add_certificate(name, domains, world.now_ms() - age_days * 86_400_000));
}

/// There is one load balancer with the only certificate, and DNS is unchanged.
fn assert_has_https(api: &Api) {
    api.world.with(|world| {
        assert_eq!(
            (world.certificates().len(), world.balancers().len(), world.images().len()),
            (1, 1, 1)
        );
        let tls = world.tls_settings(&world.balancers()[0].id);
        assert_eq!(tls.certificate_id.as_ref(), Some(&world.certificates()[0].id));
        assert!(tls.redirects_http && world.moved_domains().is_empty());
    });
}

fn assert_nothing_is_billed(api: &Api) {
    api.world.with(|world| assert!(world.balancers().is_empty() && world.images().is_empty()));
}

/// An account whose clock jumps with each request whose path contains this text.
fn hurried(path: &'static str, jump: Duration) -> Api {
    let scenario = account(PLAIN).world.with(|world| world.scenario().clone());
    let clock = SkippingClock::late_by(Duration::ZERO);
    let api =
        Api::serve(SharedWorld::new(&scenario, 1, Arc::<SkippingClock>::clone(&clock)).unwrap());
    api.world.with(|world| {
        world.after_each_call(move |call, _| {
            if call.path.contains(path) {
                clock.skip(jump);
            }
        });
    });
    api
}

/// Kills `init` once this many requests have followed the order. Returns the path of the last one.
fn kill_after_order(api: &Api, home: &Home, requests: u64) -> String {
    let (sender, executed) = mpsc::channel();
    let mut last = u64::MAX;
    let (path_sender, paths) = mpsc::channel();
    api.world.with(|world| {
        world.inject(move |call| {
            if call.method == "POST" && call.path == "/v2/certificates" {
                last = call.number + requests;
            }
            if call.number > last {
                return ApiFault::Hangs;
            }
            if call.number == last || call.path.contains("health_checks") {
                last = call.number;
                path_sender.send(call.path.clone()).unwrap();
                return ApiFault::CallerKilled { done: true };
            }
            ApiFault::None
        });
        world.after_each_call(move |_, _| {
            if let Ok(path) = paths.try_recv() {
                sender.send(path).unwrap();
            }
        });
    });

    let mut child =
        home.command(api, &SHOP).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let path = executed.recv_timeout(poll::PATIENCE);
    child.kill().unwrap();
    child.wait().unwrap();
    api.world.with(World::clear_injection);
    path.unwrap()
}

/// Kills a run, and checks that the next one finishes it. Returns the path at which it was killed.
fn kill_and_repeat(requests: u64) -> String {
    let api = hurried("/v2/", Duration::from_millis(500));
    let home = Home::new();
    let path = kill_after_order(&api, &home, requests);

    let (code, document, err) = home.run(&api, &SHOP);
    assert_eq!((code, &document["test"]), (0, &json!(TEST)), "{path}: {err}");
    assert!(
        document["next"].to_string().contains("point shop.example.com to 192.0.2.80"),
        "{document}"
    );
    assert!(!err.contains("warning"), "{path}: {err}");
    assert_has_https(&api);
    path
}

#[test]
fn a_run_that_is_killed_at_the_order_continues_with_the_same_certificate() {
    assert_eq!(kill_and_repeat(0), "/v2/certificates");
}

/// Nothing is created before the order, or after the health check.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_run_that_is_killed_at_any_request_continues_with_the_same_certificate() {
    let mut requests = 1;
    while !kill_and_repeat(requests).contains("health_checks") {
        requests += 1;
    }
}

#[test]
fn an_order_with_a_bad_response_is_not_repeated() {
    let cases = [
        ApiFault::ErrorAfter(ApiError::new(500, "error")),
        ApiFault::InvalidResponse,
        ApiFault::Duplicated,
    ];
    for fault in sample(3, cases) {
        let api = account(PLAIN);
        api.world.with(|world| {
            world.inject(move |call| match (call.method, call.path.as_str()) {
                ("POST", "/v2/certificates") => fault.clone(),
                _ => ApiFault::None,
            });
        });
        let (code, document, err) = Home::new().run(&api, &SHOP);
        assert_eq!((code, &document["certificate"]), (0, &json!("web-cert")), "{err}");
        assert_has_https(&api);
    }
}

#[test]
fn only_the_setting_in_our_request_keeps_the_domain_from_moving() {
    let api = account(PLAIN);
    add_certificate(&api, "shop", &["shop.example.com"], 1);
    api.tag("web-1", "dropscale-serving:web");
    let planned = |arguments: &[&str]| {
        let (_, document, _) = Home::new().run(&api, arguments);
        let mut requests = document["plan"]["requests"].as_array().unwrap().iter();
        requests.find(|request| request["path"] == "/v2/load_balancers").unwrap()["body"].clone()
    };
    assert_eq!(planned(&["init", "--dry-run"])["disable_lets_encrypt_dns_records"], true);

    let mut body = planned(&with(&["--dry-run"]));
    assert_eq!(body["disable_lets_encrypt_dns_records"].take(), true);
    let body = body.to_string();
    let headers = format!(
        "host: localhost\r\nauthorization: bearer simulated\r\ncontent-length: {}\r\n",
        body.len()
    );
    forward(
        api.url.trim_start_matches("http://"),
        &Asked { line: "POST /v2/load_balancers".to_owned(), headers, body },
    );
    api.world.with(|world| assert_eq!(world.moved_domains(), ["shop.example.com"]));
}

#[test]
fn a_certificate_is_reused_if_it_is_valid_and_covers_every_domain() {
    let api = account(PLAIN);
    add_certificate(&api, "web-cert", &["shop.example.com", "example.com"], 91);
    add_certificate(&api, "wildcard", &["*.example.com"], 1);
    for (more, ordered) in [
        ("WWW.example.com.", Value::Null),
        ("example.com,example.com", json!(["shop.example.com", "example.com"])),
        ("a.b.example.com,*.example.com", json!(["a.b.example.com", "*.example.com"])),
    ] {
        let (code, document, err) = Home::new().run(&api, &with(&["--dry-run", "--domain", more]));
        let first = &document["plan"]["requests"][0]["body"];
        assert_eq!((code, &first["dns_names"]), (0, &ordered), "{err}");
        assert_eq!(first["name"] == "web-cert-2", !ordered.is_null());
    }
    assert!(api.is_unchanged());
}

#[test]
fn an_uploaded_certificate_serves_a_domain_whose_dns_is_elsewhere() {
    let api = account(PLAIN);
    add_certificate(&api, "bought", &[], 80);
    let (code, _, err) = Home::new()
        .run(&api, &["init", "--yes", "--certificate", "bought", "--domain", "example.org"]);
    assert!(
        code == 0
            && err.contains("did not check whether bought covers")
            && err.contains("expires on"),
        "{err}"
    );
    assert_has_https(&api);
}

#[test]
fn a_wrong_domain_or_certificate_changes_nothing() {
    let api = account(PLAIN);
    add_certificate(&api, "expired", &[], 91);
    add_certificate(&api, "blog", &["blog.example.com"], 1);
    for (more, message) in [
        (["--domain", "https://example.com"], "without https://"),
        (["--domain", "notexample.com"], "notexample.com is not in this account's DNS"),
        (["--certificate", "blgo"], "did you mean \"blog\"?"),
        (["--certificate", "expired"], "has expired"),
        (["--certificate", "blog"], "does not cover shop.example.com"),
    ] {
        let (code, _, err) = Home::new().run(&api, &with(&more));
        assert!(code == 2 && err.contains(message), "{err}");
    }
    assert!(api.is_unchanged());
}

#[test]
fn a_missing_scope_costs_nothing() {
    for (more, expected, message) in [
        ("", 4, "lacks the scope certificate:read"),
        ("certificate:read", 4, "scope certificate:create or domain:read or domain:update"),
        ("certificate:read certificate:create", 1, "example.org is not managed by DigitalOcean"),
    ] {
        let scopes = format!(
            "{} image:create load_balancer:create {more}",
            dropscale::control::doctor::SCOPES
        );
        let api = account(&format!(
            "{PLAIN}\naccount.scopes = {:?}",
            scopes.split_whitespace().collect::<Vec<_>>()
        ));
        let (code, _, err) = Home::new().run(&api, &with(&["--domain", "example.org"]));
        assert!(code == expected && err.contains(message), "{code}: {err}");
        assert_nothing_is_billed(&api);
    }
}

#[test]
fn a_certificate_that_is_not_issued_costs_nothing_and_is_not_ordered_again() {
    let cases = [("error", "doctl compute certificate delete"), ("pending", "is still pending")];
    for (state, message) in sample(2, cases) {
        let api = hurried("/certificates/", Duration::from_mins(25));
        let server = rewritten(&api, move |_, body| {
            for certificate in items(body, "certificates") {
                certificate["state"] = json!(state);
            }
        });
        for _ in 0..2 {
            let (code, _, err) = Home::new().run(&api, &with(&["--api-url", &server.address]));
            assert!(code == 1 && err.contains(message), "{err}");
        }
        assert_eq!(api.world.with(|world| world.certificates().len()), 1);
        assert_nothing_is_billed(&api);
    }
}

#[test]
fn a_certificate_that_is_issued_at_the_last_attempt_is_waited_for() {
    let api = hurried("/certificates/", Duration::from_mins(20));
    let reads = AtomicU32::new(0);
    let server = rewritten(&api, move |path, body| {
        if path.starts_with("certificates/") && reads.fetch_add(1, Ordering::Relaxed) < 3 {
            body["certificate"]["state"] = json!("pending");
        }
    });
    let (code, _, err) = Home::new().run(&api, &with(&["--api-url", &server.address]));
    assert!(code == 0 && err.contains("retries every 20 minutes"), "{err}");
    assert_has_https(&api);
}

#[test]
fn an_existing_load_balancer_stays_as_it_is() {
    let api = account("cluster = { clones = 1 }");
    let home = Home::new();
    for _ in 0..2 {
        let (code, document, err) = home.run(&api, &SHOP);
        assert!(code == 0 && err.contains("changes no existing load balancer"), "{err}");
        assert!(err.contains("/settings, add an HTTPS rule"), "{err}");
        assert!(document["certificate"].is_null());
    }
    assert!(api.is_unchanged());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_repeated_run_names_each_flag_that_the_load_balancer_does_not_match() {
    let api = account(PLAIN);
    let configured = Home::new();
    let same = with(&["--health-path", "/up", "--port", "80"]);
    assert_eq!(configured.run(&api, &same).0, 0);

    let other = with(&["--health-path", "/health", "--port", "81", "--domain", "www.example.com"]);
    for has_configuration in [true, false] {
        let run = |arguments: &[&str]| {
            if has_configuration {
                configured.run(&api, arguments)
            } else {
                Home::new().run(&api, arguments)
            }
        };
        let (code, _, err) = run(&same);
        assert!(code == 0 && !err.contains("warning"), "{err}");

        let (code, _, err) = run(&other);
        assert_eq!((code, err.matches("/settings").count()), (0, 3), "{err}");
        for part in ["still checks /up", "requests to port 80", "give its HTTPS rule"] {
            assert!(err.contains(part), "{part:?} is missing from\n{err}");
        }
    }
    assert_has_https(&api);
}

#[test]
fn the_move_is_not_advised_while_the_droplet_is_unhealthy() {
    let api = hurried("health_checks", Duration::from_secs(300));
    let id = api.id("web-1");
    api.world.with(|world| world.set_unhealthy(id, true));
    // The second run finds the load balancer, as after an interruption.
    for _ in 0..2 {
        let (code, document, err) = Home::new().run(&api, &SHOP);
        assert_eq!((code, &document["msg"]), (0, &json!("The cluster web is set up")), "{err}");
        let next = document["next"].to_string();
        assert!(next.contains("Leave your DNS") && !next.contains("A record"), "{next}");
        assert!(next.contains("ufw and your cloud firewalls"), "{next}");
    }
}

#[test]
fn a_terminal_asks_until_the_domain_can_get_a_certificate() {
    let api = account(PLAIN);
    let shown = on_terminal(
        &Home::new().command(&api, &["init"]),
        "\nshop\nexample.org\nshop.example.com\n\ny\n",
    );
    for part in
        ["Invalid domain", "is not in this account's DNS", "Order a free certificate", TEST, "AAAA"]
    {
        assert!(shown.contains(part), "{part:?} is missing from\n{shown}");
    }
    assert_has_https(&api);
}

#[test]
fn the_test_sends_every_name_of_the_certificate_to_the_load_balancer() {
    let api = account(PLAIN);
    add_certificate(&api, "all", &["*.example.com", "example.com"], 1);
    let (_, document, err) = Home::new().run(&api, &["init", "--yes", "--certificate", "all"]);
    let resolve = "--resolve example.com:443:192.0.2.80 --resolve www.example.com:443:192.0.2.80";
    let urls = "https://example.com/ https://www.example.com/";
    assert_eq!(document["test"], format!("curl -iL --fail-early {resolve} {urls}"), "{err}");
}

#[test]
fn the_name_of_a_certificate_cannot_control_the_terminal() {
    let (api, home) = (account(PLAIN), Home::new());
    add_certificate(&api, "shop", &["a\u{1b}[2j.example.com"], 1);
    let (code, document, err) = home.run(&api, &with(&["--certificate", "shop"]));
    assert_eq!(code, 2, "{err}");
    assert!(err.contains(r"a\u001b[2j") && !err.contains('\u{1b}'), "{err:?}");
    assert!(document["error"].as_str().unwrap().contains("a\u{1b}[2j"), "{document}");
}
