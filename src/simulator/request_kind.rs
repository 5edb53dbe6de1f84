//! The kinds of requests that a lasting fault can tell apart.

use super::Call;
use crate::model::cluster::{DropletSeries, LoadBalancerSeries};

/// The names of each series in a path: in memory, and over HTTP.
const DROPLET_SERIES: [(DropletSeries, [&str; 2]); 8] = [
    (DropletSeries::Cpu, ["Cpu", "cpu"]),
    (DropletSeries::Load1, ["Load1", "load_1"]),
    (DropletSeries::MemoryFree, ["MemoryFree", "memory_free"]),
    (DropletSeries::MemoryAvailable, ["MemoryAvailable", "memory_available"]),
    (DropletSeries::MemoryCached, ["MemoryCached", "memory_cached"]),
    (DropletSeries::MemoryTotal, ["MemoryTotal", "memory_total"]),
    (DropletSeries::FilesystemFree, ["FilesystemFree", "filesystem_free"]),
    (DropletSeries::FilesystemSize, ["FilesystemSize", "filesystem_size"]),
];
const BALANCER_SERIES: [(LoadBalancerSeries, [&str; 2]); 4] = [
    (LoadBalancerSeries::HealthChecks, ["HealthChecks", "droplets_health_checks"]),
    (
        LoadBalancerSeries::RequestsPerSecond,
        ["RequestsPerSecond", "frontend_http_requests_per_second"],
    ),
    (LoadBalancerSeries::ResponseTimeP95, ["ResponseTimeP95", "droplets_http_response_time_95p"]),
    (LoadBalancerSeries::Responses, ["Responses", "frontend_http_responses"]),
];

/// The kind of an API request, by which a lasting fault selects the requests that fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    ListDroplets,
    ReadDroplet,
    CreateDroplet,
    DeleteDroplet,
    /// A shutdown, a reboot, a snapshot or a change of power.
    StartAction,
    ReadActions,
    ReadSnapshots,
    ReadBalancer,
    Attach,
    Detach,
    ReadTags,
    CreateTag,
    DeleteTag,
    Tag,
    Untag,
    ReadAccount,
    DropletMetric(DropletSeries),
    BalancerMetric(LoadBalancerSeries),
}

impl RequestKind {
    /// Returns `None` for a request that has no kind, such as one for an invoice.
    pub fn of(call: &Call) -> Option<Self> {
        let kind = match (call.method, segments(call).as_slice()) {
            ("GET", ["droplets", "autoscale", ..]) => return None,
            ("GET", ["droplets"]) => Self::ListDroplets,
            ("GET", ["droplets", _]) => Self::ReadDroplet,
            ("POST", ["droplets"]) => Self::CreateDroplet,
            ("DELETE", ["droplets", _]) => Self::DeleteDroplet,
            ("POST", ["droplets", _, "actions"]) => Self::StartAction,
            ("GET", ["droplets", _, "actions", ..] | ["actions", ..]) => Self::ReadActions,
            ("GET", ["snapshots" | "images", ..]) => Self::ReadSnapshots,
            ("GET", ["load_balancers", ..]) => Self::ReadBalancer,
            ("POST", ["load_balancers", _, "droplets"]) => Self::Attach,
            ("DELETE", ["load_balancers", _, "droplets"]) => Self::Detach,
            ("GET", ["tags", ..]) => Self::ReadTags,
            ("POST", ["tags"]) => Self::CreateTag,
            ("DELETE", ["tags", _]) => Self::DeleteTag,
            ("POST", ["tags", _, "resources"]) => Self::Tag,
            ("DELETE", ["tags", _, "resources"]) => Self::Untag,
            ("GET", ["account"]) => Self::ReadAccount,
            ("GET", ["monitoring", "metrics", "droplet", name]) => {
                Self::DropletMetric(find_series(&DROPLET_SERIES, name)?)
            }
            ("GET", ["monitoring", "metrics", "load_balancer", name]) => {
                Self::BalancerMetric(find_series(&BALANCER_SERIES, name)?)
            }
            _ => return None,
        };
        Some(kind)
    }
}

/// Returns the ID of the droplet that a request names in its path.
pub fn named_droplet(call: &Call) -> Option<u64> {
    match segments(call).as_slice() {
        ["droplets", id, ..] => id.parse().ok(),
        _ => None,
    }
}

/// Returns the parts of the path after `/v2/`.
fn segments(call: &Call) -> Vec<&str> {
    let path = call.path.split('?').next().unwrap_or_default();
    path.trim_start_matches("/v2/").split('/').collect()
}

fn find_series<T: Copy>(table: &[(T, [&str; 2])], name: &str) -> Option<T> {
    table.iter().find(|(_, names)| names.contains(&name)).map(|(series, _)| *series)
}
