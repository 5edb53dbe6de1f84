//! The certificate of the load balancer, in `status`, `doctor` and the interface.

use std::sync::{Arc, Mutex};

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::cloud::server::Server;
use crate::deploy::site::Site;
use crate::rewritten_api::{extended, items};
use crate::simulated_api::Api;
use crate::tui::terminal::pty::Pty;

pub fn certificate(kind: &str, state: &str, days: i64) -> Value {
    let not_after = Timestamp::now() + SignedDuration::from_hours(days * 24 + 1);
    json!({ "certificate": { "id": format!("{kind}-{state}-{days}"), "name": "shop", "type": kind, "state": state, "not_after": not_after } })
}

/// Gives the load balancer a certificate, and points the program at that. A number stands for the
/// status of its response.
pub fn serve(api: &mut Api, response: &Arc<Mutex<Value>>) -> Server {
    let response = Arc::clone(response);
    let proxy = extended(api, move |path, body| {
        let response = response.lock().unwrap().clone();
        if path.starts_with("certificates/") {
            *body = response;
        } else if path.starts_with("load_balancers") {
            for balancer in items(body, "load_balancers") {
                balancer["forwarding_rules"][0]["certificate_id"] =
                    response["certificate"]["id"].as_str().unwrap_or("1").into();
            }
        }
    });
    api.url.clone_from(&proxy.address);
    proxy
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn status_and_doctor_warn_if_a_person_has_to_act() {
    let (mut site, response) = (Site::new(1, ""), Arc::default());
    let _proxy = serve(&mut site.api, &response);
    for (served, expected) in [
        (certificate("custom", "verified", 40), None),
        (
            certificate("custom", "verified", 25),
            Some("warning: the certificate shop expires in 25 days"),
        ),
        (certificate("custom", "verified", -2), Some("error: the certificate shop expired on")),
        (certificate("lets_encrypt", "verified", 25), None),
        (
            certificate("lets_encrypt", "verified", 12),
            Some("shop was not renewed and expires in 12 days"),
        ),
        (certificate("lets_encrypt", "error", 28), Some("shop could not be renewed")),
    ] {
        *response.lock().unwrap() = served;
        for ended in
            [site.run("status -o text", 0), site.run("doctor -o text", expected.is_some().into())]
        {
            assert_eq!(
                ended.says(expected.unwrap_or("")).text.contains("the certificate"),
                expected.is_some()
            );
        }
    }
    assert!(
        site.run("status", 0).document["findings"].to_string().contains("could not be renewed")
    );
}

#[test]
fn the_status_of_the_account_has_its_certificates() {
    let mut site = Site::new(1, "");
    let response = Arc::new(Mutex::new(certificate("custom", "verified", -2)));
    let _proxy = serve(&mut site.api, &response);
    for line in ["status --all", "status --all -o text", "status --all --cluster lb -o text"] {
        site.run(line, 0).says("the certificate shop expired on");
    }
    *response.lock().unwrap() = json!(403);
    site.run("status --all -o text", 0).says("note: the certificate was not checked");
}

#[test]
fn the_certificates_of_domains_are_read_too() {
    let mut site = Site::new(1, "");
    let proxy = extended(&site.api, |path, body| {
        if path == "certificates/c1" {
            *body = certificate("custom", "verified", 25);
        } else if path.starts_with("load_balancers") {
            for balancer in items(body, "load_balancers") {
                balancer["domains"] = json!([{ "name": "a.example" }, { "name": "b.example", "certificate_id": "c1" }]);
            }
        }
    });
    site.api.url.clone_from(&proxy.address);
    site.run("doctor -o text", 1).says("the certificate shop expires in 25 days");
}

#[test]
fn without_the_scope_only_the_doctor_mentions_it() {
    let mut site = Site::new(1, "");
    let _proxy = serve(&mut site.api, &Arc::new(Mutex::new(json!(403))));
    assert!(!site.run("status -o text", 0).text.contains("certificate"));
    site.run("doctor -o text", 0).says("Create a token that also has certificate:read");
}

#[test]
fn the_interface_warns_until_it_is_replaced_and_reads_each_certificate_once() {
    let (mut site, response) =
        (Site::new(1, ""), Arc::new(Mutex::new(certificate("custom", "verified", 3))));
    let proxy = serve(&mut site.api, &response);
    let mut pty = Pty::run(&mut site.command("--cluster web"), (120, 36));
    pty.expect("✗ the certificate shop expires in 3 days");
    *response.lock().unwrap() = certificate("custom", "verified", 20);
    pty.expect("! the certificate shop expires in 20 days");
    assert_eq!(proxy.lines().iter().filter(|line| line.contains("/certificates/")).count(), 2);
}
