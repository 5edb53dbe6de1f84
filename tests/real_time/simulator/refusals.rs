//! By default, the simulator refuses what real accounts are known to refuse.

use dropscale::cloud::Cloud;
use dropscale::cloud::digitalocean::{Client, ClientOptions};
use dropscale::cloud::{CloudErrorKind, NewLoadBalancer};
use dropscale::simulator::{ApiError, ApiFault};
use serde_json::{Value, json};

use super::server::Server;

/// Sends a valid body after one change. Returns the status and the message.
async fn post(server: &Server, path: &str, mut body: Value, change: Value) -> (u16, String) {
    for (field, value) in change.as_object().unwrap() {
        body[field] = value.clone();
    }
    let answer = server.ask("POST", path, &body.to_string()).await;
    (answer.status, answer.body["message"].as_str().unwrap_or_default().to_owned())
}

#[tokio::test]
async fn a_droplet_is_refused_as_on_a_real_account() {
    for (settings, change, refusal) in [
        ("", json!({ "monitoring": true, "ipv6": true }), None),
        ("image = 'custom'", json!({}), None),
        ("image = 'custom'", json!({ "monitoring": true }), Some("Monitoring is not supported")),
        ("image = 'custom'", json!({ "ipv6": true }), Some("not compatible with ipv6")),
        ("", json!({ "ssh_keys": [289_794, 7] }), Some("7 are invalid key identifiers")),
        ("snapshot.min_disk = 50", json!({}), Some("a smaller disk than the image")),
        ("snapshot.min_disk = 50", json!({ "size": "s-1vcpu-2gb" }), None),
    ] {
        let server = Server::start(settings);
        let image = server.api.world.with(|world| world.images()[0].id);
        let valid = json!({
            "name": "web002", "region": "nyc3", "size": "s-1vcpu-1gb", "image": image,
            "ssh_keys": [289_794],
        });

        let (status, message) = post(&server, "/v2/droplets", valid, change).await;
        let expected = if refusal.is_some() { (422, 2) } else { (202, 3) };
        assert_eq!((status, server.api.droplets().len()), expected, "{settings}: {message}");
        assert!(message.contains(refusal.unwrap_or_default()), "{message}");
    }
}

#[tokio::test]
async fn a_load_balancer_is_refused_as_on_a_real_account() {
    let check = |field: &str, value: Value| {
        let mut check = json!({
            "protocol": "http", "port": 80, "path": "/", "check_interval_seconds": 10,
            "response_timeout_seconds": 5, "healthy_threshold": 3, "unhealthy_threshold": 3,
        });
        check[field] = value;
        json!({ "health_check": check })
    };
    for (change, refusal) in [
        (json!({}), None),
        (check("path", json!("/health")), None),
        (check("path", json!("health")), Some("path")),
        (check("check_interval_seconds", Value::Null), Some("check_interval_seconds")),
        (check("response_timeout_seconds", Value::Null), Some("response_timeout_seconds")),
        (check("healthy_threshold", json!(11)), Some("healthy_threshold")),
        (check("unhealthy_threshold", Value::Null), Some("unhealthy_threshold")),
        (json!({ "name": "web_lb" }), Some("name must")),
        (json!({ "name": "-web-lb" }), Some("name must")),
        (json!({ "name": "web-lb" }), Some("already a load balancer with that name")),
    ] {
        let server = Server::start("");
        let valid = json!({
            "name": "second.lb-1", "region": "nyc3", "tag": "web",
            "forwarding_rules": [{ "entry_port": 80, "target_port": 80 }],
        });

        let (status, message) = post(&server, "/v2/load_balancers", valid, change).await;
        let count = server.api.world.with(|world| world.balancers().len());
        let expected = if refusal.is_some() { (422, 1) } else { (202, 2) };
        assert_eq!((status, count), expected, "{message}");
        assert!(message.contains(refusal.unwrap_or_default()), "{message}");
    }
}

#[tokio::test]
async fn refusals_that_depend_on_the_account_can_be_injected() {
    let server = Server::start("");
    let options = ClientOptions::new(server.api.url.parse().unwrap(), "simulated".into());
    let client = Client::new(options).unwrap();
    let new = NewLoadBalancer {
        name: "second".to_owned(),
        region: "nyc3".to_owned(),
        vpc: None,
        tag: "web".to_owned(),
        port: 80,
        health_path: "/".to_owned(),
        certificate_id: None,
    };

    for (refusal, kind) in [
        (ApiError::balancer_limit(), CloudErrorKind::AccountLimit),
        (ApiError::region_closed("nyc2"), CloudErrorKind::Rejected),
        (ApiError::invalid_ssh_key_ids(), CloudErrorKind::Rejected),
    ] {
        server.inject_once(ApiFault::Error(refusal.clone()));
        let error = client.create_load_balancer(&new).await.unwrap_err();
        assert_eq!((error.kind, error.message), (kind, refusal.message));
    }
    client.create_load_balancer(&new).await.unwrap();
}
