//! The scopes that a token needs for each request, according to DigitalOcean's API description.

use serde_json::Value;

use super::request::Request;
use crate::simulator::Call;

/// Like [`required`], for a call, whose body is unknown. The scope of the operation comes first.
pub fn required_scopes(call: &Call) -> Vec<&'static str> {
    let (path, query) = call.path.split_once('?').unwrap_or((&call.path, ""));
    match Request::parse(call.method, path, query, &[], String::new()) {
        Ok(request) => required(&request),
        Err(_) => Vec::new(),
    }
}

/// Returns the scopes that a request needs, including those for the resources it refers to.
pub fn required(request: &Request) -> Vec<&'static str> {
    let mut scopes = for_operation(request).to_vec();
    match (request.method, request.segments().as_slice()) {
        ("GET", ["droplets"]) if request.query.contains_key("tag_name") => scopes.push("tag:read"),
        ("POST", ["droplets"]) => {
            let references = [
                ("image", "image:read"),
                ("ssh_keys", "ssh_key:read"),
                ("tags", "tag:create"),
                ("vpc_uuid", "vpc:read"),
                ("volumes", "block_storage:read"),
            ];
            for (field, scope) in references {
                if is_sent(&request.body[field]) {
                    scopes.push(scope);
                }
            }
        }
        ("POST", ["droplets", _, "actions"]) if request.body["type"] == "snapshot" => {
            scopes.push("image:create");
        }
        _ => {}
    }
    scopes
}

fn is_sent(field: &Value) -> bool {
    match field {
        Value::Null => false,
        Value::Array(list) => !list.is_empty(),
        _ => true,
    }
}

fn for_operation(request: &Request) -> &'static [&'static str] {
    match (request.method, request.segments().as_slice()) {
        ("POST", ["droplets"]) => &["droplet:create"],
        ("DELETE", ["droplets", _]) => &["droplet:delete"],
        ("POST", ["droplets", _, "actions"]) => &["droplet:update"],
        (_, ["droplets", ..]) => &["droplet:read"],
        (_, ["actions", ..]) => &["actions:read"],
        ("DELETE", ["snapshots", _]) => &["snapshot:delete", "image:delete"],
        (_, ["snapshots", ..]) => &["snapshot:read"],
        (_, ["images", ..]) => &["image:read"],
        ("POST", ["load_balancers"]) => &["load_balancer:create"],
        ("POST" | "DELETE", ["load_balancers", ..]) => &["load_balancer:update"],
        (_, ["load_balancers", ..]) => &["load_balancer:read"],
        ("POST", ["tags", _, "resources"]) => &["tag:create", "droplet:update"],
        ("DELETE", ["tags", _, "resources"]) => &["tag:delete", "droplet:update"],
        ("POST", ["tags"]) => &["tag:create"],
        ("DELETE", ["tags", _]) => &["tag:delete"],
        (_, ["tags", ..]) => &["tag:read"],
        (_, ["volumes"]) => &["block_storage:read"],
        (_, ["reserved_ips" | "reserved_ipv6"]) => &["reserved_ip:read"],
        ("POST", ["certificates"]) => &["certificate:create"],
        (_, ["certificates", ..]) => &["certificate:read"],
        (_, ["domains", ..]) => &["domain:read"],
        (_, ["vpcs"]) => &["vpc:read"],
        (_, ["databases", ..]) => &["database:read"],
        ("POST" | "DELETE", ["firewalls", _, "tags"]) => &["firewall:update"],
        (_, ["firewalls"]) => &["firewall:read"],
        ("POST", ["projects", ..]) => &["project:assign_resource"],
        (_, ["account", "keys"]) => &["ssh_key:read"],
        (_, ["customers", ..]) => &["billing:read"],
        (_, ["account"]) => &["account:read"],
        (_, ["monitoring", ..]) => &["monitoring:read"],
        _ => &[],
    }
}
