//! DigitalOcean's API enforces rules that its description omits. So each of our writes has a
//! *twin*: the same request from a client that runs on real accounts. We only send a field that a
//! twin sends, and only leave one out that a twin leaves out of the same object.
//!
//! If a test fails here, find a twin for the new write or field, and add it to [`TWINS`].

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::{ApiRequest, NewCertificate, NewDroplet, NewLoadBalancer, RebootMethod};
use crate::model::cluster::LoadBalancerId;

/// Fields of a write, and the client that sends them too.
struct Twin {
    /// The functions of [`ApiRequest`] that make the write.
    writes: &'static [&'static str],
    fields: &'static [&'static str],
    source: Source,
}

enum Source {
    Link(&'static str),
    /// No client sends these fields, so a refused request is repeated without them.
    RepeatedWithout,
}

const TWINS: &[Twin] = &[
    Twin {
        writes: &["create_load_balancer"],
        fields: &[
            "name",
            "region",
            "tag",
            "vpc_uuid",
            "forwarding_rules[].entry_protocol",
            "forwarding_rules[].entry_port",
            "forwarding_rules[].target_protocol",
            "forwarding_rules[].target_port",
            "forwarding_rules[].certificate_id",
            "redirect_http_to_https",
            "disable_lets_encrypt_dns_records",
        ],
        source: Source::Link(
            "https://github.com/digitalocean/terraform-provider-digitalocean/blob/main/digitalocean/loadbalancer/resource_loadbalancer_test.go",
        ),
    },
    Twin {
        writes: &["create_load_balancer"],
        fields: &[
            "health_check.protocol",
            "health_check.port",
            "health_check.path",
            "health_check.check_interval_seconds",
            "health_check.response_timeout_seconds",
            "health_check.healthy_threshold",
            "health_check.unhealthy_threshold",
        ],
        source: Source::Link("https://github.com/alchemy-run/alchemy/commit/eb7feddf0f"),
    },
    Twin {
        writes: &["create_droplet"],
        fields: &[
            "name",
            "region",
            "size",
            "image",
            "tags[]",
            "monitoring",
            "vpc_uuid",
            "ssh_keys[]",
            "user_data",
            "ipv6",
        ],
        source: Source::Link(
            "https://github.com/digitalocean/terraform-provider-digitalocean/blob/main/digitalocean/droplet/resource_droplet.go",
        ),
    },
    Twin {
        writes: &["create_droplet"],
        fields: &["public_networking"],
        source: Source::Link(
            "https://github.com/plantonhq/planton/blob/HEAD/catalog/digitalocean/digitaloceandroplet/e2e/profile.yaml",
        ),
    },
    Twin { writes: &["create_droplet"], fields: &["subnet_uuid"], source: Source::RepeatedWithout },
    Twin {
        writes: &["shut_down", "power_off", "power_on"],
        fields: &["type"],
        source: Source::Link(
            "https://github.com/digitalocean/ansible-collection/tree/main/tests/integration/targets",
        ),
    },
    Twin {
        writes: &["take_snapshot"],
        fields: &["type", "name"],
        source: Source::Link(
            "https://github.com/digitalocean/ansible-collection/tree/main/tests/integration/targets",
        ),
    },
    Twin {
        writes: &["reboot"],
        fields: &["type"],
        source: Source::Link("https://github.com/digitalocean/godo/blob/main/droplet_actions.go"),
    },
    Twin {
        writes: &["delete_droplet", "delete_snapshot", "delete_tag"],
        fields: &[],
        source: Source::Link("https://github.com/digitalocean/pydo/tree/main/tests/integration"),
    },
    Twin {
        writes: &["attach", "detach"],
        fields: &["droplet_ids[]"],
        source: Source::Link(
            "https://github.com/digitalocean/pydo/blob/main/tests/integration/test_load_balancers.py",
        ),
    },
    Twin {
        writes: &["order_certificate"],
        fields: &["name", "type", "dns_names[]"],
        source: Source::Link(
            "https://github.com/digitalocean/terraform-provider-digitalocean/blob/main/digitalocean/certificate/resource_certificate.go",
        ),
    },
    Twin {
        writes: &["create_tag"],
        fields: &["name"],
        source: Source::Link(
            "https://github.com/digitalocean/pydo/blob/main/tests/integration/test_tags.py",
        ),
    },
    Twin {
        writes: &["tag_droplet", "untag_droplet"],
        fields: &["resources[].resource_id", "resources[].resource_type"],
        source: Source::Link(
            "https://github.com/digitalocean/terraform-provider-digitalocean/blob/main/digitalocean/tag/tags.go",
        ),
    },
    Twin {
        writes: &["add_firewall_tag", "remove_firewall_tag"],
        fields: &["tags[]"],
        source: Source::Link("https://github.com/digitalocean/godo/blob/main/firewalls.go"),
    },
    Twin {
        writes: &["assign_to_project"],
        fields: &["resources[]"],
        source: Source::Link(
            "https://github.com/digitalocean/terraform-provider-digitalocean/blob/main/digitalocean/project/resource_project_resources_test.go",
        ),
    },
];

/// The one function whose writes have no twin, because they are invalid on purpose.
const PROBES: &str = "check_write_scopes";

/// Returns each write in every form that it can have, with the name of its function. The literals
/// name every field, so that a new one cannot be forgotten.
fn examples() -> Vec<(&'static str, ApiRequest)> {
    let text = || "example".to_owned();
    let public = NewDroplet {
        name: text(),
        region: text(),
        size: text(),
        image: 1,
        vpc: Some(text()),
        subnet: Some(text()),
        is_private: false,
        has_ipv6: true,
        ssh_keys: vec![text()],
        user_data: Some(text()),
        monitoring: true,
        tags: vec![text()],
    };
    let private = NewDroplet { is_private: true, has_ipv6: false, ..public.clone() };
    let https = NewLoadBalancer {
        name: text(),
        region: text(),
        vpc: Some(text()),
        tag: text(),
        port: 80,
        health_path: text(),
        certificate_id: Some(text()),
    };
    let http = NewLoadBalancer { vpc: None, certificate_id: None, ..https.clone() };
    let certificate = NewCertificate { name: text(), domains: vec![text()] };
    let balancer = LoadBalancerId(text());

    vec![
        ("create_droplet", ApiRequest::create_droplet(&public)),
        ("create_droplet", ApiRequest::create_droplet(&private)),
        ("create_droplet", ApiRequest::create_droplet(&NewDroplet::default())),
        ("delete_droplet", ApiRequest::delete_droplet(1)),
        ("shut_down", ApiRequest::shut_down(1)),
        ("power_off", ApiRequest::power_off(1)),
        ("power_on", ApiRequest::power_on(1)),
        ("reboot", ApiRequest::reboot(1, RebootMethod::Graceful)),
        ("reboot", ApiRequest::reboot(1, RebootMethod::PowerCycle)),
        ("take_snapshot", ApiRequest::take_snapshot(1, "name")),
        ("delete_snapshot", ApiRequest::delete_snapshot(1)),
        ("create_load_balancer", ApiRequest::create_load_balancer(&https)),
        ("create_load_balancer", ApiRequest::create_load_balancer(&http)),
        ("attach", ApiRequest::attach(&balancer, &[1])),
        ("detach", ApiRequest::detach(&balancer, &[1])),
        ("order_certificate", ApiRequest::order_certificate(&certificate)),
        ("create_tag", ApiRequest::create_tag("tag")),
        ("delete_tag", ApiRequest::delete_tag("tag")),
        ("tag_droplet", ApiRequest::tag_droplet("tag", 1)),
        ("untag_droplet", ApiRequest::untag_droplet("tag", 1)),
        ("add_firewall_tag", ApiRequest::add_firewall_tag("firewall", "tag")),
        ("remove_firewall_tag", ApiRequest::remove_firewall_tag("firewall", "tag")),
        ("assign_to_project", ApiRequest::assign_to_project("project", 1)),
    ]
}

/// Returns the path of each value in a body, such as `forwarding_rules[].entry_port`.
fn field_paths(value: &Value, path: &str) -> Vec<String> {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            let dot = if path.is_empty() { "" } else { "." };
            let nested = |(name, value)| field_paths(value, &format!("{path}{dot}{name}"));
            fields.iter().flat_map(nested).collect()
        }
        Value::Array(items) if items.is_empty() => vec![format!("{path}[]")],
        Value::Array(items) => {
            items.iter().flat_map(|item| field_paths(item, &format!("{path}[]"))).collect()
        }
        _ => vec![path.to_owned()],
    }
}

/// Adds the name of each function in a folder's code that makes a request other than a GET.
fn find_writes(folder: &Path, found: &mut BTreeSet<String>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy();
        if path.is_dir() {
            find_writes(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs")
            && !name.starts_with('.')
            && !name.ends_with("tests.rs")
        {
            found.extend(writes_in(&std::fs::read_to_string(&path).unwrap()));
        }
    }
}

fn writes_in(source: &str) -> Vec<String> {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let mut signs = vec!["ApiRequest::post(", "ApiRequest::delete("];
    if code.contains("impl ApiRequest") {
        signs.extend(["Self::post(", "Self::delete(", "Self::droplet_action("]);
    }
    if code.contains("ApiRequest {") {
        signs.extend(["Method::POST,", "Method::DELETE,", "Method::PUT", "Method::PATCH"]);
    }

    let functions = code.split("fn ").skip(1);
    let writes = functions.filter(|function| signs.iter().any(|sign| function.contains(sign)));
    let names = writes.map(|function| function.split(['(', '<']).next().unwrap());
    let is_building_block = |name: &&str| ["post", "delete", "droplet_action"].contains(name);
    names.filter(|name| !is_building_block(name)).map(str::to_owned).collect()
}

#[test]
fn every_write_and_each_of_its_fields_has_a_twin() {
    let mut listed_writes = BTreeSet::new();
    let mut listed_fields = BTreeSet::new();
    for Twin { writes, fields, source } in TWINS {
        match source {
            Source::Link(link) => assert!(link.starts_with("https://github.com/"), "{writes:?}"),
            Source::RepeatedWithout => assert_eq!(*fields, ["subnet_uuid"]),
        }
        for write in *writes {
            listed_writes.insert((*write).to_owned());
            listed_fields.extend(fields.iter().map(|field| format!("{write}: {field}")));
        }
    }

    let mut example_writes = BTreeSet::new();
    let mut sent_fields = BTreeSet::new();
    for (write, request) in examples() {
        example_writes.insert(write.to_owned());
        assert_eq!(request.query, [], "{write} has parameters");
        let paths = request.body.iter().flat_map(|body| field_paths(body, ""));
        sent_fields.extend(paths.map(|path| format!("{write}: {path}")));
    }

    let mut writes_in_code = BTreeSet::new();
    find_writes(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut writes_in_code);
    assert!(writes_in_code.remove(PROBES));

    assert_eq!(writes_in_code, listed_writes, "a write lacks a twin");
    assert_eq!(writes_in_code, example_writes, "a write lacks an example");
    assert_eq!(sent_fields, listed_fields, "a field lacks a twin, or is no longer sent");
}

#[test]
fn a_new_write_and_a_nested_field_are_noticed() {
    let source = "impl ApiRequest {\n fn read() { Self::get(a) }\n fn resize() { Self::post(a) }\n \
                  fn rename() { Self::new(Method::PUT, a) } }";
    assert_eq!(writes_in(source), ["resize", "rename"]);

    let body = serde_json::json!({ "rules": [{ "port": 1 }, { "tls": { "id": 2 } }] });
    assert_eq!(field_paths(&body, ""), ["rules[].port", "rules[].tls.id"]);
}
