//! Autoscale Pools, their members and their history.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::lenient::{integer, optional, to_integer, to_number};
use crate::model::cluster::{self, DropletId, Health, Metric, PoolStatus};

#[derive(Deserialize)]
pub struct Pool {
    id: String,
    #[serde(default, deserialize_with = "optional")]
    name: String,
    #[serde(default, deserialize_with = "optional")]
    status: String,
    #[serde(default)]
    config: Value,
}

impl TryFrom<Pool> for cluster::Pool {
    type Error = String;

    fn try_from(Pool { id, name, status, config }: Pool) -> Result<Self, String> {
        let status = match status.as_str() {
            "active" | "" => PoolStatus::Normal,
            "error" => PoolStatus::Error,
            _ => PoolStatus::Other(status),
        };
        Ok(Self {
            limits: parse_limits(&config),
            targets: parse_targets(&config),
            name: if name.is_empty() { id.clone() } else { name },
            id,
            status,
            ..Self::default()
        })
    }
}

/// Returns the smallest and the largest number of droplets.
fn parse_limits(config: &Value) -> Option<(usize, usize)> {
    if let Some(min) = parse_count(&config["min_instances"])
        && let Some(max) = parse_count(&config["max_instances"])
    {
        return Some((min, max));
    }
    let fixed = parse_count(&config["target_number_instances"])?;
    Some((fixed, fixed))
}

/// Parses a droplet count. The API may send 0 for a setting that does not apply to the pool.
fn parse_count(value: &Value) -> Option<usize> {
    match to_integer(value)? {
        0 => None,
        count => usize::try_from(count).ok(),
    }
}

/// Returns the target of each metric in percent.
fn parse_targets(config: &Value) -> BTreeMap<Metric, f64> {
    let keys =
        [(Metric::Cpu, "target_cpu_utilization"), (Metric::Memory, "target_memory_utilization")];

    let mut targets = BTreeMap::new();
    for (metric, key) in keys {
        if let Some(share) = to_number(&config[key])
            && share > 0.0
            && share <= 1.0
        {
            targets.insert(metric, share * 100.0);
        }
    }
    targets
}

#[derive(Deserialize)]
pub struct PoolMember {
    #[serde(deserialize_with = "integer")]
    droplet_id: u64,
    #[serde(default, deserialize_with = "optional")]
    health_status: String,
    #[serde(default, deserialize_with = "optional")]
    unhealthy_reason: String,
}

impl TryFrom<PoolMember> for (DropletId, cluster::PoolMember) {
    type Error = String;

    fn try_from(wire: PoolMember) -> Result<Self, String> {
        let health = match wire.health_status.as_str() {
            "healthy" => Health::Healthy,
            "unhealthy" => Health::Unhealthy,
            _ => Health::Unknown,
        };
        let member = cluster::PoolMember { health, unhealthy_reason: wire.unhealthy_reason };
        Ok((DropletId(wire.droplet_id), member))
    }
}

#[derive(Deserialize)]
pub struct PoolEvent {
    created_at: Timestamp,
    current_instance_count: usize,
    desired_instance_count: usize,
    #[serde(default, deserialize_with = "optional")]
    status: String,
    #[serde(default, deserialize_with = "optional")]
    error_reason: String,
}

impl TryFrom<PoolEvent> for cluster::PoolEvent {
    type Error = String;

    fn try_from(wire: PoolEvent) -> Result<Self, String> {
        Ok(Self {
            at: wire.created_at,
            from: wire.current_instance_count,
            to: wire.desired_instance_count,
            has_failed: wire.status == "error",
            error_reason: wire.error_reason,
        })
    }
}
