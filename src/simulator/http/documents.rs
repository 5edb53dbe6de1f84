//! The JSON of all resources, with the fields that DigitalOcean's API description requires.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::io::cloud::ActionStatus;
use crate::model::cluster::{
    Firewall, FirewallRule, Metric, Pool, PoolEvent, RuleAction, RuleDirection, TrustedSource,
};
use crate::simulator::balancer::PROJECT;
use crate::simulator::droplet::NETMASK;
use crate::simulator::size::SIZES;
use crate::simulator::world::{Charge, POOL_TAG, PastInvoice, SNAPSHOT_GB};
use crate::simulator::{Action, Balancer, Droplet, Image, Size, TEAM_ID, World};

/// Formats a time with whole seconds.
pub fn time(ms: i64) -> String {
    Timestamp::from_second(ms.div_euclid(1000)).unwrap_or(Timestamp::UNIX_EPOCH).to_string()
}

pub fn account(world: &World) -> Value {
    json!({
        "droplet_limit": world.scenario().account.droplet_limit,
        "floating_ip_limit": 3,
        "email": "sammy@example.com",
        "name": "Sammy",
        "uuid": "b6fc48dbf6d9906cace5f3c78dc9851e757381ef",
        "email_verified": true,
        "status": "active",
        "status_message": "",
        "team": { "uuid": TEAM_ID, "name": "My Team" },
    })
}

pub fn ssh_key(number: u32) -> Value {
    let (id, fingerprint) = crate::simulator::world::ssh_key_identifiers(number);
    json!({
        "id": id,
        "name": format!("key {number}"),
        "public_key": "ssh-ed25519 AAAA sammy@example.com",
        "fingerprint": fingerprint,
    })
}

fn region(slug: &str) -> Value {
    let sizes: Vec<&str> = SIZES.iter().map(|size| size.slug).collect();
    json!({
        "name": "New York 3",
        "slug": slug,
        "available": true,
        "sizes": sizes,
        "features": ["backups", "ipv6", "metadata", "install_agent", "storage", "image_transfer"],
    })
}

pub fn size(size: Size, region: &str) -> Value {
    json!({
        "slug": size.slug,
        "memory": size.memory_mib,
        "vcpus": size.vcpus,
        "disk": size.disk_gib,
        "transfer": size.transfer_tib,
        "price_monthly": size.price_monthly,
        "price_hourly": size.price_hourly,
        "regions": [region],
        "available": true,
        "description": "Basic",
        "disk_info": disk(size),
    })
}

fn disk(size: Size) -> Value {
    json!([{ "type": "local", "size": { "amount": size.disk_gib, "unit": "gib" } }])
}

pub fn image(image: &Image, world: &World) -> Value {
    json!({
        "id": image.id,
        "name": image.name,
        "distribution": world.base_image().distribution(),
        "slug": null,
        "public": false,
        "regions": [image.region],
        "created_at": time(image.created_at_ms),
        "min_disk_size": image.min_disk_gib,
        "type": "snapshot",
        "size_gigabytes": SNAPSHOT_GB,
        "description": "",
        "tags": [],
        "status": "available",
        "error_message": "",
    })
}

pub fn snapshot(image: &Image) -> Value {
    json!({
        "id": image.id.to_string(),
        "name": image.name,
        "created_at": time(image.created_at_ms),
        "regions": [image.region],
        "resource_id": image.droplet.to_string(),
        "resource_type": "droplet",
        "min_disk_size": image.min_disk_gib,
        "size_gigabytes": SNAPSHOT_GB,
        "tags": [],
    })
}

pub fn droplet(droplet: &Droplet, world: &World) -> Value {
    json!({
        "id": droplet.id,
        "name": droplet.name,
        "memory": droplet.size.memory_mib,
        "vcpus": droplet.size.vcpus,
        "disk": droplet.size.disk_gib,
        "disk_info": disk(droplet.size),
        "locked": world.shows_as_locked(droplet),
        "status": droplet.status(),
        "kernel": null,
        "created_at": time(droplet.created_at_ms),
        "features": droplet.features(),
        "backup_ids": [],
        "next_backup_window": null,
        "snapshot_ids": [],
        "image": droplet_image(droplet, world),
        "volume_ids": [],
        "size": size(droplet.size, &droplet.region),
        "size_slug": droplet.size.slug,
        "networks": networks(droplet, world),
        "region": region(&droplet.region),
        "tags": droplet.tags,
        "vpc_uuid": droplet.vpc,
        "subnet_uuid": droplet.subnet,
    })
}

fn droplet_image(droplet: &Droplet, world: &World) -> Value {
    let mut document = image(&world.droplet_image(droplet), world);
    if !world.images().iter().any(|image| image.id == droplet.image) {
        let slug = world.base_image().slug();
        document["public"] = json!(slug.is_some());
        document["slug"] = json!(slug);
        document["type"] = json!(if slug.is_some() { "base" } else { "custom" });
    }
    document
}

fn networks(droplet: &Droplet, world: &World) -> Value {
    let mut v4 = Vec::new();
    let mut v6 = Vec::new();
    for (ip, is_public) in world.shown_addresses(droplet) {
        let kind = if is_public { "public" } else { "private" };
        if let Some((subnet, _host)) = ip.rsplit_once('.') {
            let gateway = format!("{subnet}.1");
            v4.push(
                json!({ "ip_address": ip, "netmask": NETMASK, "gateway": gateway, "type": kind }),
            );
        } else {
            let gateway = "2001:db8::1";
            v6.push(json!({ "ip_address": ip, "netmask": 64, "gateway": gateway, "type": kind }));
        }
    }
    json!({ "v4": v4, "v6": v6 })
}

pub fn action(action: &Action, world: &World) -> Value {
    let status = action.status(world.now_ms());
    let completed_at =
        if status == ActionStatus::Completed { action.completed_at_ms.map(time) } else { None };
    let slug = &world.scenario().region;
    json!({
        "id": action.id,
        "status": status,
        "type": action.kind,
        "started_at": time(action.started_at_ms),
        "completed_at": completed_at,
        "resource_id": action.droplet,
        "resource_type": "droplet",
        "region": region(slug),
        "region_slug": slug,
    })
}

pub fn firewall(firewall: &Firewall) -> Value {
    let rules = |direction| -> Vec<Value> {
        let all = firewall.rules.iter().flatten();
        all.filter(|rule| rule.direction == direction).map(firewall_rule).collect()
    };
    let status = if firewall.has_failed {
        "failed"
    } else if firewall.pending_changes.is_empty() {
        "succeeded"
    } else {
        "waiting"
    };
    let pending: Vec<Value> = firewall
        .pending_changes
        .iter()
        .map(|change| json!({ "droplet_id": change.droplet, "removing": false, "status": status }))
        .collect();
    json!({
        "id": firewall.id,
        "name": firewall.name,
        "status": status,
        "created_at": "2026-01-01T00:00:00Z",
        "inbound_rules": rules(RuleDirection::Inbound),
        "outbound_rules": rules(RuleDirection::Outbound),
        "pending_changes": pending,
        "droplet_ids": firewall.droplets,
        "tags": firewall.tags,
    })
}

/// Returns the document of a rule. A simulated rule has one source or destination.
fn firewall_rule(rule: &FirewallRule) -> Value {
    let peers = match rule.peers.first() {
        Some(TrustedSource::Tag(tag)) => json!({ "tags": [tag] }),
        Some(TrustedSource::Addresses(range)) => json!({ "addresses": [range] }),
        Some(TrustedSource::LoadBalancer(id)) => json!({ "load_balancer_uids": [id] }),
        _ => json!({}),
    };
    let peers_key = match rule.direction {
        RuleDirection::Inbound => "sources",
        RuleDirection::Outbound => "destinations",
    };
    let ports = if rule.ports == FirewallRule::ALL_PORTS { 0 } else { *rule.ports.start() };

    let mut document = json!({ "protocol": rule.protocol, "ports": ports.to_string() });
    document[peers_key] = peers;
    if rule.action == RuleAction::Deny {
        document["action"] = json!("deny");
    }
    document
}

pub fn invoice_uuid(start_ms: i64) -> String {
    format!("22737513-0ea7-4206-8ceb-{start_ms:012x}")
}

pub fn invoice(PastInvoice { start_ms, charges }: &PastInvoice) -> Value {
    let amount: f64 = charges.iter().map(|charge| (charge.amount * 100.0).round() / 100.0).sum();
    json!({
        "invoice_uuid": invoice_uuid(*start_ms),
        "invoice_id": (start_ms / 86_400_000).to_string(),
        "amount": format!("{amount:.2}"),
        "invoice_period": time(*start_ms).get(..7),
    })
}

pub fn charge(charge: &Charge) -> Value {
    json!({
        "product": if charge.droplet.is_some() { "Droplets" } else { "Load Balancers" },
        "resource_id": charge.droplet.map_or_default(|id| id.to_string()),
        "resource_uuid": charge.uuid.as_deref().unwrap_or_default(),
        "description": charge.description,
        "amount": format!("{:.2}", charge.amount),
        "duration": format!("{:.0}", charge.hours),
        "duration_unit": "Hours",
        "start_time": time(charge.from_ms),
        "end_time": time(charge.until_ms),
        "project_name": "web",
        "category": "iaas",
    })
}

pub fn pool(pool: &Pool, world: &World) -> Value {
    let (min, max) = pool.limits.unwrap_or_default();
    let target = pool.targets.get(&Metric::Cpu).map(|percent| percent / 100.0);
    json!({
        "id": pool.id,
        "name": pool.name,
        "status": if world.has_pool_failed() { "error" } else { "active" },
        "config": {
            "min_instances": min,
            "max_instances": max,
            "target_cpu_utilization": target,
            "cooldown_minutes": 10,
        },
        "droplet_template": {
            "size": SIZES[0].slug,
            "region": "nyc3",
            "image": "ubuntu-24-04-x64",
            "ssh_keys": ["289794"],
            "tags": [POOL_TAG],
        },
        "created_at": "2026-01-01T00:00:00Z",
        "updated_at": "2026-01-01T00:00:00Z",
        "active_resources_count": pool.members.len(),
    })
}

pub fn pool_event(event: &PoolEvent) -> Value {
    let mut document = json!({
        "history_event_id": format!("01936530-4471-7b86-9634-{:012x}", event.at.as_second()),
        "reason": "SCALE_UP",
        "status": "success",
        "current_instance_count": event.from,
        "desired_instance_count": event.to,
        "created_at": event.at,
        "updated_at": event.at,
    });
    if event.has_failed {
        document["status"] = json!("error");
        document["error_reason"] = json!(event.error_reason);
    }
    document
}

pub fn pool_member(droplet: u64, world: &World) -> Value {
    let mut document = json!({
        "droplet_id": droplet,
        "health_status": "healthy",
        "status": "active",
        "current_utilization": {},
        "created_at": "2026-01-01T00:00:00Z",
        "updated_at": "2026-01-01T00:00:00Z",
    });
    if let Some(reason) = world.pool_unhealthy_reason(droplet) {
        document["health_status"] = json!("unhealthy");
        document["unhealthy_reason"] = json!(reason);
    }
    document
}

pub fn balancer(balancer: &Balancer, world: &World) -> Value {
    let (status, ip) = world.status_of(balancer);
    let members: Vec<u64> = balancer.members.keys().copied().collect();
    let (kind, protocol) =
        if balancer.is_network { ("REGIONAL_NETWORK", "tcp") } else { ("REGIONAL", "http") };

    let tls = world.tls_settings(&balancer.id);
    let mut rules = vec![json!({
        "entry_protocol": protocol,
        "entry_port": 80,
        "target_protocol": protocol,
        "target_port": balancer.port,
        "certificate_id": "",
        "tls_passthrough": false,
    })];
    if let Some(id) = &tls.certificate_id {
        rules.push(json!({
            "entry_protocol": "https",
            "entry_port": 443,
            "target_protocol": "http",
            "target_port": balancer.port,
            "certificate_id": id,
            "tls_passthrough": false,
        }));
    }

    json!({
        "id": balancer.id,
        "name": balancer.name,
        "ip": ip,
        "size": "lb-small",
        "size_unit": 1,
        "algorithm": "round_robin",
        "status": status,
        "created_at": time(balancer.created_at_ms),
        "forwarding_rules": rules,
        "health_check": {
            "protocol": if balancer.checks_ssh() { "tcp" } else { "http" },
            "port": balancer.health_port,
            "path": balancer.health_path,
            "check_interval_seconds": 10,
            "response_timeout_seconds": 5,
            "healthy_threshold": 5,
            "unhealthy_threshold": 3,
        },
        "sticky_sessions": { "type": "none" },
        "region": region(&balancer.region),
        "tag": balancer.tag.as_deref().unwrap_or_default(),
        "droplet_ids": members,
        "redirect_http_to_https": tls.redirects_http,
        "enable_proxy_protocol": false,
        "enable_backend_keepalive": false,
        "vpc_uuid": balancer.vpc,
        "disable_lets_encrypt_dns_records": tls.disables_dns_records,
        "project_id": PROJECT,
        "http_idle_timeout_seconds": crate::simulator::balancer::IDLE_TIMEOUT.as_secs(),
        "network": "EXTERNAL",
        "network_stack": "IPV4",
        "type": kind,
    })
}

pub fn tag(name: &str, droplets: usize) -> Value {
    json!({
        "name": name,
        "resources": {
            "count": droplets,
            "droplets": { "count": droplets },
            "images": { "count": 0 },
            "volumes": { "count": 0 },
            "volume_snapshots": { "count": 0 },
            "databases": { "count": 0 },
        },
    })
}
