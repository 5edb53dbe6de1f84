//! `doctor` finds what admits the base droplet but not its clones, and says what it could not read.

use std::process::Command;

use serde_json::{Value, json};

use crate::cloud::server::{Server, ok, with_headers};
use crate::commands::program;
use crate::rewritten_api::{extended, forward, items};
use crate::simulated_api::{Api, scenario};

/// Returns the exit code and all output.
pub fn run(command: &mut Command) -> (i32, String) {
    let output = command.output().unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

pub fn doctor(url: &str) -> (i32, String) {
    let home = tempfile::tempdir().unwrap();
    run(&mut program(home.path(), url, &["-o", "text", "doctor"]))
}

/// Gives the base droplet known addresses, and the account these firewalls.
fn with_firewalls(api: &Api, firewalls: Vec<Value>) -> Server {
    let base = api.id("base");
    extended(api, move |path, body| match path.split('?').next().unwrap() {
        "firewalls" => *body = json!({ "firewalls": firewalls }),
        "reserved_ips" => {
            let ours = json!({ "ip": "192.0.2.7", "droplet": { "id": base } });
            *body = json!({ "reserved_ips": [ours, { "ip": "192.0.2.8", "droplet": null }] });
        }
        "droplets" => {
            for droplet in items(body, "droplets") {
                droplet["networks"] = json!({
                    "v4": [
                        { "ip_address": "203.0.113.5", "type": "public" },
                        { "ip_address": "10.1.0.5", "type": "private", "netmask": "255.255.240.0" },
                    ],
                    "v6": [{ "ip_address": "2001:0DB8:0000::0005", "type": "public" }],
                });
            }
        }
        _ => {}
    })
}

fn firewall(name: &str, droplet: u64, ports: &str, peers: &Value) -> Value {
    json!({
        "id": name, "name": name, "droplet_ids": [droplet],
        "inbound_rules": [{ "protocol": "tcp", "ports": ports, "sources": peers }],
        "outbound_rules": [{ "protocol": "icmp", "ports": "0", "destinations": peers }],
    })
}

#[test]
fn rules_that_name_only_the_base_droplet_are_found_without_failing() {
    let api = Api::new(0, 0.25);
    api.tag("base", "db-access");
    let base = api.id("base");
    let cases = [
        ("id", json!({ "droplet_ids": [base] }), true),
        ("tag", json!({ "tags": ["db-access"] }), true),
        ("public", json!({ "addresses": ["203.0.113.0/24"] }), true),
        ("private", json!({ "addresses": ["10.1.0.5"] }), true),
        ("part-of-vpc", json!({ "addresses": ["10.1.0.0/24"] }), true),
        ("reserved", json!({ "addresses": ["192.0.2.7/32"] }), true),
        ("ipv6", json!({ "addresses": ["2001:db8::5"] }), true),
        ("vpc", json!({ "addresses": ["10.1.0.0/20"] }), false),
        ("cluster", json!({ "droplet_ids": [base], "tags": ["WEB"] }), false),
        ("everyone", json!({ "droplet_ids": [base], "addresses": ["0.0.0.0/0"] }), false),
        ("all-ipv6", json!({ "addresses": ["::/0"] }), false),
        ("strangers", json!({ "droplet_ids": [7], "addresses": ["192.0.2.8"] }), false),
    ];
    let firewalls = cases
        .iter()
        .zip(1..)
        .map(|((name, peers, _), droplet)| firewall(name, droplet, "5432", peers));

    let (code, text) = doctor(&with_firewalls(&api, firewalls.collect()).address);
    assert_eq!(code, 0, "{text}");
    for (name, _, is_found) in cases {
        for traffic in ["5432/tcp from base", "icmp to base"] {
            assert_eq!(
                text.contains(&format!("{name:?} allows {traffic}")),
                is_found,
                "{name}: {text}"
            );
        }
    }
    assert!(
        text.contains("add-rules id --inbound-rules protocol:tcp,ports:5432,tag:web`"),
        "{text}"
    );
}

#[test]
fn the_firewalls_of_a_droplet_add_up_port_by_port() {
    let api = Api::new(0, 0.25);
    let base = json!({ "droplet_ids": [api.id("base")] });
    let firewalls = vec![
        firewall("postgres", 1, "5432", &base),
        firewall("redis", 1, "6379", &base),
        firewall("open", 1, "5000-6000", &json!({ "tags": ["web"] })),
    ];
    let (_, text) = doctor(&with_firewalls(&api, firewalls).address);
    assert!(text.contains("6379/tcp") && !text.contains("5432/tcp"), "{text}");
}

#[test]
fn an_allow_list_and_a_database_that_name_the_reserved_ip_are_notes() {
    let api = Api::new(0, 0.25);
    let base = api.id("base");
    let server = extended(&api, move |path, body| match path.split('?').next().unwrap() {
        "reserved_ips" => {
            *body = json!({ "reserved_ips": [{ "ip": "192.0.2.7", "droplet": { "id": base } }] });
        }
        "databases" => *body = json!({ "databases": [{ "id": "d1", "name": "shop" }] }),
        "databases/d1/firewall" => {
            *body = json!({ "rules": [{ "type": "ip_addr", "value": "192.0.2.7" }] });
        }
        "load_balancers" => {
            for balancer in items(body, "load_balancers") {
                balancer["firewall"] = json!({ "allow": ["ip:192.0.2.7"] });
            }
        }
        _ => {}
    });
    let (code, text) = doctor(&server.address);
    assert!(
        code == 0 && text.contains("admits base as 192.0.2.7") && text.contains("shop trusts base"),
        "{text}"
    );
}

#[test]
fn the_token_of_the_guide_gets_one_note_about_what_it_cannot_read() {
    let mut limited = scenario(0, 0.25);
    limited.account.scopes =
        Some(dropscale::control::doctor::SCOPES.split_whitespace().map(str::to_owned).collect());
    let (code, text) = doctor(&Api::of(&limited).url);
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("may not read them: managed databases, volumes\n"), "{text}");
    assert!(text.contains("also has database:read, block_storage:read\n"), "{text}");
}

#[test]
fn a_token_that_scales_must_see_the_firewalls() {
    let mut limited = scenario(0, 0.25);
    let scopes =
        dropscale::control::doctor::SCOPES.split_whitespace().filter(|it| *it != "firewall:read");
    limited.account.scopes = Some(scopes.map(str::to_owned).collect());
    let api = Api::of(&limited);
    let (code, text) = doctor(&api.url);
    assert!(code == 4 && text.contains("error: the token lacks the scope firewall:read"), "{text}");

    let home = tempfile::tempdir().unwrap();
    let (code, text) = run(&mut program(home.path(), &api.url, &["doctor", "--read-only"]));
    assert!(code == 0 && text.contains("may not read them: firewalls"), "{text}");
}

#[test]
fn every_status_says_that_the_firewalls_of_clones_are_unknown() {
    let mut limited = scenario(1, 0.25);
    let scopes =
        dropscale::control::doctor::SCOPES.split_whitespace().filter(|it| *it != "firewall:read");
    limited.account.scopes = Some(scopes.map(str::to_owned).collect());
    let api = Api::of(&limited);

    // The second command has the cache of the first.
    let home = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        let (code, text) = run(&mut program(home.path(), &api.url, &["status"]));
        assert!(code == 0 && text.contains("firewall:read"), "{text}");
    }
}

#[test]
fn a_failed_read_is_a_note_that_quotes_no_password() {
    let api = Api::new(0, 0.25);
    for status in [200, 400] {
        let url = api.url.clone();
        let server = Server::start(move |asked, _| {
            match asked.line.split_once("/v2/").unwrap().1.split('?').next() {
                Some("databases") => {
                    ok(status, br#"{"databases":[{"connection":{"password":"hunter2""#)
                }
                Some("firewalls" | "account" | "sizes") => ok(status, b"garbage"),
                _ => {
                    let (status, headers, body) = forward(url.trim_start_matches("http://"), asked);
                    with_headers(status, &headers, body.as_bytes())
                }
            }
        });
        let (code, text) = doctor(&server.address);
        assert!(code == 0 && !text.contains("hunter2"), "{text}");
        for part in ["firewalls", "managed databases", "the account's status", "droplet sizes"] {
            assert!(text.contains(&format!("not checked: {part}")), "{text}");
        }
    }
}
