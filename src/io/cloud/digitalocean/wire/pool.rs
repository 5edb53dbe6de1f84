//! Autoscale Pools, their members and their history.

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::lenient::{integer, optional, to_integer, to_number};
use crate::model::cluster::{self, DropletId, Health, Metric};

#[derive(Deserialize)]
pub struct Pool {
    id: String,
    #[serde(default, deserialize_with = "optional")]
    name: String,
    #[serde(default)]
    config: Value,
}

impl TryFrom<Pool> for cluster::Pool {
    type Error = String;

    fn try_from(Pool { id, name, config }: Pool) -> Result<Self, String> {
        // What does not apply to its kind of pool may be 0.
        let count = |key: &str| {
            to_integer(&config[key])
                .and_then(|count| usize::try_from(count).ok())
                .filter(|count| *count > 0)
        };
        let fixed = count("target_number_instances").map(|count| (count, count));
        let target = |(metric, key): (Metric, &str)| {
            to_number(&config[key])
                .filter(|share| *share > 0.0 && *share <= 1.0)
                .map(|share| (metric, share * 100.0))
        };
        let targets = [
            (Metric::Cpu, "target_cpu_utilization"),
            (Metric::Memory, "target_memory_utilization"),
        ];
        Ok(Self {
            limits: count("min_instances").zip(count("max_instances")).or(fixed),
            targets: targets.into_iter().filter_map(target).collect(),
            name: if name.is_empty() { id.clone() } else { name },
            id,
            members: [].into(),
        })
    }
}

#[derive(Deserialize)]
pub struct PoolMember {
    #[serde(deserialize_with = "integer")]
    droplet_id: u64,
    #[serde(default, deserialize_with = "optional")]
    health_status: String,
}

impl TryFrom<PoolMember> for (DropletId, Health) {
    type Error = String;

    fn try_from(wire: PoolMember) -> Result<Self, String> {
        let health = match wire.health_status.as_str() {
            "healthy" => Health::Healthy,
            "unhealthy" => Health::Unhealthy,
            _ => Health::Unknown,
        };
        Ok((DropletId(wire.droplet_id), health))
    }
}

#[derive(Deserialize)]
pub struct PoolEvent {
    created_at: Timestamp,
    current_instance_count: usize,
    desired_instance_count: usize,
    #[serde(default, deserialize_with = "optional")]
    status: String,
}

impl TryFrom<PoolEvent> for cluster::PoolEvent {
    type Error = String;

    fn try_from(wire: PoolEvent) -> Result<Self, String> {
        let (from, to) = (wire.current_instance_count, wire.desired_instance_count);
        Ok(Self { at: wire.created_at, from, to, has_failed: wire.status == "error" })
    }
}
