//! Answers requests.

use serde_json::{Value, json};

use super::request::{NO_CONTENT, Request, Response, parse_id};
use super::{certificates, documents};
use crate::io::cloud::{NewDroplet, NewLoadBalancer, RebootMethod};
use crate::model::cluster::{DropletSeries, LoadBalancerSeries};
use crate::simulator::size::SIZES;
use crate::simulator::world::check_health_check;
use crate::simulator::{ApiError, Droplet, LabelledSamples, World};

type Result<T> = std::result::Result<T, ApiError>;

#[expect(clippy::unnecessary_wraps, reason = "most other routes can fail")]
fn ok(body: Value) -> Result<Response> {
    Ok((200, Some(body)))
}

/// Executes a request and returns its response.
pub fn respond(world: &mut World, request: &Request) -> Result<Response> {
    let region = world.scenario().region.clone();
    match (request.method, request.segments().as_slice()) {
        ("GET", ["account"]) => ok(json!({ "account": documents::account(world) })),
        ("GET", ["account", "keys"]) => {
            let keys: Vec<u32> = (0..world.scenario().account.ssh_keys).collect();
            request.page("ssh_keys", &keys, |number| documents::ssh_key(*number))
        }
        ("GET", ["customers", "my", "invoices", "preview"]) => {
            request.page("invoice_items", &world.invoice(), documents::charge)
        }
        ("GET", ["customers", "my", "invoices"]) => {
            request.page("invoices", &world.past_invoices(), documents::invoice)
        }
        ("GET", ["customers", "my", "invoices", uuid]) => past_invoice(world, request, uuid),
        (_, ["droplets", ..]) => droplet_routes(world, request),
        ("GET", ["actions"]) => {
            request.page("actions", &world.all_actions().collect::<Vec<_>>(), |action| {
                documents::action(action, world)
            })
        }
        ("GET", ["actions", id]) => {
            ok(json!({ "action": documents::action(world.action(parse_id(id)?)?, world) }))
        }
        ("GET", ["snapshots"]) => request.page("snapshots", world.images(), documents::snapshot),
        ("DELETE", ["snapshots", id]) => world.remove_snapshot(parse_id(id)?).map(|()| NO_CONTENT),
        ("GET", ["sizes"]) => request.page("sizes", &SIZES, |size| documents::size(*size, &region)),
        ("GET", ["images"]) => {
            request.page("images", world.images(), |image| documents::image(image, world))
        }
        ("GET", ["images", id]) => {
            let id = parse_id(id)?;
            let image = world.images().iter().find(|image| image.id == id);
            ok(json!({ "image": documents::image(image.ok_or_else(ApiError::not_found)?, world) }))
        }
        (_, ["load_balancers", ..]) => load_balancer_routes(world, request),
        (_, ["certificates" | "domains", ..]) => certificates::respond(world, request),
        ("GET", ["databases"]) => ok(json!({ "databases": null })),
        ("GET", ["firewalls"]) => {
            request.page("firewalls", &world.firewalls(), documents::firewall)
        }
        ("POST" | "DELETE", ["firewalls", id, "tags"]) => change_firewall_tags(world, request, id),
        ("POST", ["projects", project, "resources"]) => assign_to_project(world, request, project),
        (_, ["tags", ..]) => tag_routes(world, request),
        ("GET", ["monitoring", "metrics", "droplet", name]) => {
            droplet_metrics(world, request, name)
        }
        ("GET", ["monitoring", "metrics", "load_balancer", name]) => {
            load_balancer_metrics(world, request, name)
        }
        _ => Err(ApiError::not_found()),
    }
}

fn droplet_routes(world: &mut World, request: &Request) -> Result<Response> {
    match (request.method, request.segments().as_slice()) {
        ("GET", ["droplets"]) => list_droplets(world, request),
        ("POST", ["droplets"]) => create_droplet(world, request),
        ("GET", ["droplets", "autoscale"]) => {
            request.page("autoscale_pools", &world.pools(), |pool| documents::pool(pool, world))
        }
        ("GET", ["droplets", "autoscale", _, "history"]) => {
            request.page("history", &world.pool_history(), documents::pool_event)
        }
        ("GET", ["droplets", "autoscale", _, "members"]) => {
            request.page("droplets", &world.pool_members(), |id| documents::pool_member(*id, world))
        }
        ("GET", ["droplets", id]) => {
            ok(json!({ "droplet": documents::droplet(world.droplet(parse_id(id)?)?, world) }))
        }
        ("DELETE", ["droplets", id]) => world.delete_droplet(parse_id(id)?).map(|()| NO_CONTENT),
        ("GET", ["droplets", id, "actions"]) => {
            request.page("actions", &world.actions(parse_id(id)?)?, |action| {
                documents::action(action, world)
            })
        }
        ("POST", ["droplets", id, "actions"]) => start_action(world, request, id),
        ("GET", ["droplets", droplet, "actions", id]) => {
            let action = world.action(parse_id(id)?)?;
            if action.droplet != parse_id(droplet)? {
                return Err(ApiError::not_found());
            }
            ok(json!({ "action": documents::action(action, world) }))
        }
        _ => Err(ApiError::not_found()),
    }
}

fn load_balancer_routes(world: &mut World, request: &Request) -> Result<Response> {
    match (request.method, request.segments().as_slice()) {
        ("GET", ["load_balancers"]) => {
            request.page("load_balancers", world.balancers(), |balancer| {
                documents::balancer(balancer, world)
            })
        }
        ("POST", ["load_balancers"]) => create_load_balancer(world, request),
        ("GET", ["load_balancers", id]) => {
            ok(json!({ "load_balancer": documents::balancer(world.balancer(id)?, world) }))
        }
        ("POST", ["load_balancers", id, "droplets"]) => {
            world.add_members(id, &droplet_ids(request)?).map(|()| NO_CONTENT)
        }
        ("DELETE", ["load_balancers", id, "droplets"]) => {
            world.remove_members(id, &droplet_ids(request)?).map(|()| NO_CONTENT)
        }
        _ => Err(ApiError::not_found()),
    }
}

fn tag_routes(world: &mut World, request: &Request) -> Result<Response> {
    match (request.method, request.segments().as_slice()) {
        ("GET", ["tags"]) => {
            request.page("tags", &world.tags(), |(name, droplets)| documents::tag(name, *droplets))
        }
        ("POST", ["tags"]) => {
            let name = request.text("name")?;
            world.create_tag(name)?;
            Ok((201, Some(json!({ "tag": documents::tag(name, world.tag(name)?) }))))
        }
        ("GET", ["tags", tag]) => ok(json!({ "tag": documents::tag(tag, world.tag(tag)?) })),
        ("DELETE", ["tags", tag]) => world.delete_tag(tag).map(|()| NO_CONTENT),
        ("POST", ["tags", tag, "resources"]) => {
            for id in resources(request)? {
                world.tag_droplet(tag, id)?;
            }
            Ok(NO_CONTENT)
        }
        ("DELETE", ["tags", tag, "resources"]) => {
            for id in resources(request)? {
                world.untag_droplet(tag, id)?;
            }
            Ok(NO_CONTENT)
        }
        _ => Err(ApiError::not_found()),
    }
}

fn change_firewall_tags(world: &mut World, request: &Request, id: &str) -> Result<Response> {
    let wrong = || ApiError::unprocessable("tags must be a list of names");
    for tag in request.body["tags"].as_array().ok_or_else(wrong)? {
        let tag = tag.as_str().ok_or_else(wrong)?;
        if request.method == "POST" {
            world.add_firewall_tag(id, tag)?;
        } else {
            world.remove_firewall_tag(id, tag)?;
        }
    }
    Ok(NO_CONTENT)
}

fn start_action(world: &mut World, request: &Request, id: &str) -> Result<Response> {
    let id = parse_id(id)?;
    let action = match request.text("type")? {
        "shutdown" => world.shut_down(id),
        "power_off" => world.cut_power(id),
        "power_on" => world.power_on(id),
        "reboot" => world.reboot(id, RebootMethod::Graceful),
        "power_cycle" => world.reboot(id, RebootMethod::PowerCycle),
        "snapshot" => world.take_snapshot(id, request.text("name")?),
        other => Err(ApiError::unprocessable(format!(
            "the simulation does not support the action {other:?}"
        ))),
    }?;
    Ok((201, Some(json!({ "action": documents::action(&action, world) }))))
}

fn assign_to_project(world: &mut World, request: &Request, project: &str) -> Result<Response> {
    let resources = request.body["resources"]
        .as_array()
        .ok_or_else(|| ApiError::unprocessable("no resources"))?;
    for resource in resources {
        let id = resource.as_str().and_then(|urn| urn.strip_prefix("do:droplet:"));
        let id = id.ok_or_else(|| ApiError::unprocessable("only droplets can be assigned"))?;
        world.assign_to_project(project, parse_id(id)?)?;
    }
    ok(json!({ "resources": [] }))
}

fn past_invoice(world: &World, request: &Request, uuid: &str) -> Result<Response> {
    let invoice = world
        .past_invoices()
        .into_iter()
        .find(|invoice| documents::invoice_uuid(invoice.start_ms) == uuid)
        .ok_or_else(ApiError::not_found)?;
    request.page("invoice_items", &invoice.charges, documents::charge)
}

fn list_droplets(world: &World, request: &Request) -> Result<Response> {
    if request.query.get("type").is_some_and(|kind| kind == "gpus") {
        // No size of the simulation has a GPU.
        return request.page("droplets", &[], Value::clone);
    }
    let Some(tag) = request.query.get("tag_name") else {
        let droplets: Vec<&Droplet> =
            world.droplets().filter(|droplet| world.is_visible(droplet)).collect();
        return request.page("droplets", &droplets, |droplet| documents::droplet(droplet, world));
    };
    request.page("droplets", &world.droplets_tagged(tag), |droplet| {
        let mut document = documents::droplet(droplet, world);
        document["tags"] = json!(droplet.tags_at(world.listed_ms()).unwrap_or(&droplet.tags));
        document
    })
}

fn create_droplet(world: &mut World, request: &Request) -> Result<Response> {
    let (id, action) = world.create_droplet(&parse_new_droplet(request)?)?;
    let created =
        world.droplets().find(|droplet| droplet.id == id).ok_or_else(ApiError::not_found)?;
    let droplet = documents::droplet(created, world);
    let href = format!("{}/v2/actions/{}", request.origin, action.id);
    let links = json!({ "actions": [{ "id": action.id, "rel": "create", "href": href }] });
    Ok((202, Some(json!({ "droplet": droplet, "links": links }))))
}

fn parse_new_droplet(request: &Request) -> Result<NewDroplet> {
    let tags = match &request.body["tags"] {
        Value::Null => Vec::new(),
        Value::Array(tags) => tags.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        _ => return Err(ApiError::unprocessable("tags must be a list")),
    };
    let image = match &request.body["image"] {
        Value::Number(id) => id.as_u64(),
        Value::String(id) => id.parse().ok(),
        _ => None,
    };
    let keys = request.body["ssh_keys"].as_array().into_iter().flatten();
    let ssh_keys = keys.map(|key| key.as_str().map_or_else(|| key.to_string(), str::to_owned));

    Ok(NewDroplet {
        ssh_keys: ssh_keys.collect(),
        name: request.text("name")?.to_owned(),
        region: request.text("region")?.to_owned(),
        size: request.text("size")?.to_owned(),
        image: image.unwrap_or_default(),
        vpc: request.body["vpc_uuid"].as_str().map(str::to_owned),
        subnet: request.body["subnet_uuid"].as_str().map(str::to_owned),
        tags,
        monitoring: request.body["monitoring"].as_bool().unwrap_or(false),
        is_private: request.body["public_networking"] == false,
        has_ipv6: request.body["ipv6"] == true,
        ..NewDroplet::default()
    })
}

/// Only load balancers with a tag can be created.
fn create_load_balancer(world: &mut World, request: &Request) -> Result<Response> {
    let port = request
        .body
        .pointer("/forwarding_rules/0/target_port")
        .and_then(Value::as_u64)
        .and_then(|port| u16::try_from(port).ok());
    let health_path = request.body.pointer("/health_check/path").and_then(Value::as_str);
    let tls = certificates::tls_settings(request);
    let new = NewLoadBalancer {
        name: request.text("name")?.to_owned(),
        region: request.text("region")?.to_owned(),
        vpc: request.body["vpc_uuid"].as_str().map(str::to_owned),
        tag: request.text("tag")?.to_owned(),
        port: port.ok_or_else(|| ApiError::unprocessable("forwarding_rules is invalid"))?,
        health_path: health_path.unwrap_or("/").to_owned(),
        certificate_id: tls.certificate_id.clone(),
    };

    check_health_check(&request.body["health_check"])?;
    world.check_tls(&tls)?;
    let id = world.create_balancer(&new)?;
    world.set_tls(&id, tls)?;
    Ok((202, Some(json!({ "load_balancer": documents::balancer(world.balancer(&id)?, world) }))))
}

/// Returns the droplets in a request that changes a load balancer.
fn droplet_ids(request: &Request) -> Result<Vec<u64>> {
    let ids: Option<Vec<u64>> = request.body["droplet_ids"]
        .as_array()
        .and_then(|ids| ids.iter().map(Value::as_u64).collect());
    ids.filter(|ids| !ids.is_empty()).ok_or_else(|| {
        ApiError::unprocessable("need to provide either a tag or a list of droplets")
    })
}

/// Returns the droplets in a request that adds or removes a tag. Their ids are strings here.
fn resources(request: &Request) -> Result<Vec<u64>> {
    let wrong = || ApiError::unprocessable("resources must be a list of droplets");
    let mut ids = Vec::new();
    for resource in request.body["resources"].as_array().ok_or_else(wrong)? {
        if resource["resource_type"] != "droplet" {
            return Err(wrong());
        }
        let id = resource["resource_id"].as_str().ok_or_else(wrong)?;
        ids.push(parse_id(id)?);
    }
    Ok(ids)
}

fn droplet_metrics(world: &World, request: &Request, name: &str) -> Result<Response> {
    let id = parse_id(request.parameter("host_id")?)?;
    let (start, end) = time_range(request)?;
    let series = match name {
        "bandwidth" => match (request.parameter("interface")?, request.parameter("direction")?) {
            ("public", "outbound") => DropletSeries::PublicOutbound,
            ("public", "inbound") => DropletSeries::PublicInbound,
            ("private", "outbound") => DropletSeries::PrivateOutbound,
            ("private", "inbound") => DropletSeries::PrivateInbound,
            _ => {
                return Err(ApiError::new(
                    400,
                    "interface must be public or private, direction inbound or outbound",
                ));
            }
        },
        "cpu" => DropletSeries::Cpu,
        "load_1" => DropletSeries::Load1,
        "memory_free" => DropletSeries::MemoryFree,
        "memory_available" => DropletSeries::MemoryAvailable,
        "memory_cached" => DropletSeries::MemoryCached,
        "memory_total" => DropletSeries::MemoryTotal,
        "filesystem_free" => DropletSeries::FilesystemFree,
        "filesystem_size" => DropletSeries::FilesystemSize,
        _ => return Err(ApiError::not_found()),
    };
    ok(matrix(world.droplet_series(id, series, start, end)))
}

fn load_balancer_metrics(world: &World, request: &Request, name: &str) -> Result<Response> {
    let id = request.parameter("lb_id")?;
    let (start, end) = time_range(request)?;
    if let Some(all) = connection_metrics(world, id, name, (start, end)) {
        return ok(matrix(all));
    }
    let series = match name {
        "droplets_health_checks" => LoadBalancerSeries::HealthChecks,
        "frontend_http_requests_per_second" => LoadBalancerSeries::RequestsPerSecond,
        "droplets_http_response_time_95p" => LoadBalancerSeries::ResponseTimeP95,
        "frontend_http_responses" => LoadBalancerSeries::Responses,
        _ => return Err(ApiError::not_found()),
    };
    ok(matrix(world.balancer_series(id, series, start, end)))
}

/// Derives the connections of a one-node load balancer from its requests, ignoring its limits.
fn connection_metrics(
    world: &World,
    id: &str,
    name: &str,
    (start, end): (i64, i64),
) -> Option<Vec<LabelledSamples>> {
    let has_tls = world.tls_settings(id).certificate_id.is_some();
    let of_request_rate: fn(f64) -> f64 = match name {
        "frontend_connections_current" => f64::ceil,
        "frontend_connections_limit" => |_| 10_000.0,
        "frontend_tls_connections_current" | "frontend_tls_connections_limit" if !has_tls => {
            return Some(Vec::new());
        }
        "frontend_tls_connections_current" => |rate| rate / 10.0,
        "frontend_tls_connections_limit" => |_| 250.0,
        _ => return None,
    };

    let mut all = world.balancer_series(id, LoadBalancerSeries::RequestsPerSecond, start, end);
    for (_, value) in all.iter_mut().flat_map(|(_, samples)| samples) {
        *value = of_request_rate(*value);
    }
    Some(all)
}

fn time_range(request: &Request) -> Result<(i64, i64)> {
    let start = unix_time(request, "start")?;
    let end = unix_time(request, "end")?;
    if start > end {
        return Err(ApiError::new(400, "start must not be after end"));
    }
    Ok((start, end))
}

fn unix_time(request: &Request, name: &str) -> Result<i64> {
    let invalid = |_| ApiError::new(400, format!("{name} must be a UNIX time in seconds"));
    request.parameter(name)?.parse().map_err(invalid)
}

fn matrix(all: Vec<LabelledSamples>) -> Value {
    let mut result = Vec::new();
    for (labels, samples) in all {
        // `json!` would copy the samples at each level.
        let mut series = json!({ "metric": labels });
        series["values"] =
            samples.iter().map(|(at, value)| json!([at, value.to_string()])).collect();
        result.push(series);
    }

    let mut document = json!({ "status": "success", "data": { "resultType": "matrix" } });
    document["data"]["result"] = Value::Array(result);
    document
}
