//! Droplets.

use std::net::Ipv4Addr;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::lenient::{integer, null_is_empty, optional, optional_integer, price};
use super::resources::{Image, complete_price};
use crate::model::cluster::{self, Address, DropletId, DropletStatus};

#[derive(Deserialize)]
pub struct Droplet {
    #[serde(deserialize_with = "integer")]
    id: u64,
    name: String,
    status: String,
    locked: bool,
    created_at: Timestamp,
    #[serde(default, deserialize_with = "optional")]
    size: Size,
    #[serde(default, deserialize_with = "optional")]
    size_slug: Option<String>,
    #[serde(default, deserialize_with = "optional_integer")]
    vcpus: Option<u64>,
    #[serde(default, deserialize_with = "optional_integer")]
    memory: Option<u64>,
    #[serde(default, deserialize_with = "optional_integer")]
    disk: Option<u64>,
    region: Region,
    #[serde(default, deserialize_with = "optional")]
    image: Value,
    #[serde(default, deserialize_with = "optional")]
    vpc_uuid: Option<String>,
    #[serde(default, deserialize_with = "optional")]
    subnet_uuid: Option<String>,
    // Required: a token without `tag:read` gets droplets without tags, and their locks must not
    // seem absent.
    #[serde(deserialize_with = "null_is_empty")]
    tags: Vec<String>,
    #[serde(default, deserialize_with = "optional")]
    networks: Networks,
    #[serde(default, deserialize_with = "optional")]
    features: Vec<String>,
    #[serde(default, deserialize_with = "optional")]
    volume_ids: Vec<String>,
}

#[derive(Deserialize)]
struct Region {
    slug: String,
}

#[derive(Deserialize, Default)]
struct Networks {
    #[serde(default, deserialize_with = "optional")]
    v4: Vec<Network>,
    #[serde(default, deserialize_with = "optional")]
    v6: Vec<Network>,
}

#[derive(Deserialize)]
struct Network {
    ip_address: String,
    #[serde(default, rename = "type", deserialize_with = "optional")]
    kind: String,
    #[serde(default, deserialize_with = "optional")]
    netmask: Option<Ipv4Addr>,
}

impl From<Network> for Address {
    fn from(network: Network) -> Self {
        let public = network.kind == "public";
        let netmask = if public { None } else { network.netmask };
        Self { ip: network.ip_address, public, netmask }
    }
}

/// The size as it is sold today. The droplet's own values may be those of an older edition.
#[derive(Deserialize, Default)]
struct Size {
    #[serde(default, deserialize_with = "optional")]
    slug: Option<String>,
    #[serde(default, deserialize_with = "price")]
    price_hourly: Option<f64>,
    #[serde(default, deserialize_with = "price")]
    price_monthly: Option<f64>,
}

/// Recognises Marketplace images, which are public and have names such as `LEMP on Ubuntu 24.04`.
fn is_from_marketplace(image: &Value) -> bool {
    let is_application = image["type"] == "snapshot"
        || image["name"].as_str().is_some_and(|name| name.contains(" on "));
    image["type"] == "application" || (image["public"] == true && is_application)
}

impl TryFrom<Droplet> for cluster::Droplet {
    type Error = String;

    fn try_from(wire: Droplet) -> Result<Self, String> {
        let status = match wire.status.as_str() {
            "new" => DropletStatus::New,
            "active" => DropletStatus::Active,
            "off" => DropletStatus::Off,
            "archive" => DropletStatus::Archive,
            _ => DropletStatus::Unknown,
        };

        let slug = wire.size_slug.or(wire.size.slug).filter(|slug| !slug.is_empty());
        let size = cluster::Size {
            slug: slug.ok_or("size_slug is missing")?,
            vcpus: u32::try_from(require_positive(wire.vcpus, "vcpus")?)
                .map_err(|_| "vcpus is too large")?,
            memory_mib: require_positive(wire.memory, "memory")?,
            disk_gib: require_positive(wire.disk, "disk")?,
            price: complete_price(wire.size.price_hourly, wire.size.price_monthly),
        };

        let networks = wire.networks.v4.into_iter().chain(wire.networks.v6);
        Ok(Self {
            id: DropletId(wire.id),
            name: wire.name,
            status,
            locked: wire.locked,
            created_at: wire.created_at,
            size,
            region: wire.region.slug,
            has_volumes: !wire.volume_ids.is_empty(),
            is_from_marketplace: is_from_marketplace(&wire.image),
            image: serde_json::from_value::<Image>(wire.image)
                .ok()
                .and_then(|image| image.try_into().ok()),
            vpc: wire.vpc_uuid.filter(|vpc| !vpc.is_empty()),
            subnet: wire.subnet_uuid.filter(|subnet| !subnet.is_empty()),
            tags: wire.tags,
            addresses: networks.map(Address::from).collect(),
            features: wire.features,
        })
    }
}

fn require_positive(value: Option<u64>, field: &str) -> Result<u64, String> {
    match value {
        None | Some(0) => Err(format!("{field} is missing or 0")),
        Some(value) => Ok(value),
    }
}
