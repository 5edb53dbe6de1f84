//! A clone to which a person has given a reserved IP or a volume.

use serde_json::{Value, json};

use super::{AMPLE_TIME, quick_config, run};
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::Api;

/// Runs a command while the API shows the newest of two clones with this change. Returns the
/// document and the warnings.
fn run_with(change: fn(&mut Value), line: &str) -> (Value, String) {
    let api = Api::new(2, 0.05);
    let server = rewritten(&api, move |_, body| {
        if body["droplet"]["name"] == "web002" {
            change(&mut body["droplet"]);
        }
        for droplet in items(body, "droplets") {
            if droplet["name"] == "web002" {
                change(droplet);
            }
        }
    });

    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let arguments: Vec<&str> = line.split(' ').chain(["--config", &path]).collect();
    let (code, document, err) = run(&server.address, &arguments);
    assert_eq!(code, 0, "{document} {err}");
    (document, err)
}

fn add_address(droplet: &mut Value, family: &str, ip: &str, kind: &str) {
    let addresses = droplet["networks"][family].as_array_mut().unwrap();
    addresses.push(json!({ "ip_address": ip, "type": kind }));
}

fn add_reserved_ip(droplet: &mut Value) {
    add_address(droplet, "v4", "192.0.2.7", "public");
}

#[test]
fn a_clone_with_a_reserved_ip_goes_last() {
    let (document, _) = run_with(add_reserved_ip, "down --dry-run");
    assert_eq!(document["plan"]["name"], "web001");
    assert!(!document.to_string().contains("reserved"), "{document}");
}

#[test]
fn autoscaling_removes_another_clone_first() {
    let (document, _) = run_with(add_reserved_ip, "auto --dry-run");
    assert_eq!(document["scaleDown"]["plan"]["name"], "web001", "{document}");
}

#[test]
fn other_addresses_are_no_reserved_ip() {
    let add_others = |droplet: &mut Value| {
        add_address(droplet, "v4", "10.9.0.7", "private");
        add_address(droplet, "v6", "2001:db8::7", "public");
    };
    assert_eq!(run_with(add_others, "down --dry-run").0["plan"]["name"], "web002");
}

#[test]
fn the_plan_and_the_result_name_what_is_left_behind() {
    let add_both = |droplet: &mut Value| {
        add_reserved_ip(droplet);
        droplet["volume_ids"] = json!(["506f78a4"]);
    };
    let (document, err) = run_with(add_both, "down web002 --yes");
    assert!(err.contains("web002 has a reserved IP and a volume, which will be left"), "{err}");
    let result = document["msg"].as_str().unwrap();
    assert!(result.contains("it has left a reserved IP and a volume"), "{result}");
}
