//! What the API calls each series.

use strum::VariantArray;

use crate::model::cluster::{DropletSeries, LoadBalancerSeries};

/// Returns the API's name of a series, and for bandwidth the interface and the direction.
pub fn droplet_series_name(
    series: DropletSeries,
) -> (&'static str, Option<(&'static str, &'static str)>) {
    match series {
        DropletSeries::Load1 => ("load_1", None),
        DropletSeries::Cpu => ("cpu", None),
        DropletSeries::MemoryFree => ("memory_free", None),
        DropletSeries::MemoryAvailable => ("memory_available", None),
        DropletSeries::MemoryCached => ("memory_cached", None),
        DropletSeries::MemoryTotal => ("memory_total", None),
        DropletSeries::FilesystemFree => ("filesystem_free", None),
        DropletSeries::FilesystemSize => ("filesystem_size", None),
        DropletSeries::PublicOutbound => ("bandwidth", Some(("public", "outbound"))),
        DropletSeries::PublicInbound => ("bandwidth", Some(("public", "inbound"))),
        DropletSeries::PrivateOutbound => ("bandwidth", Some(("private", "outbound"))),
        DropletSeries::PrivateInbound => ("bandwidth", Some(("private", "inbound"))),
    }
}

/// The kinds of connection for which a load balancer has a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, VariantArray)]
pub(crate) enum ConnectionKind {
    Open,
    /// New TLS connections a second.
    NewTls,
}

impl ConnectionKind {
    pub fn current_series(self) -> &'static str {
        match self {
            Self::Open => "frontend_connections_current",
            Self::NewTls => "frontend_tls_connections_current",
        }
    }

    pub fn limit_series(self) -> &'static str {
        match self {
            Self::Open => "frontend_connections_limit",
            Self::NewTls => "frontend_tls_connections_limit",
        }
    }

    /// Returns the documented limits of one node. The lower one for TLS is for a key of 4,096 bits.
    pub fn limits_of_node(self) -> &'static [f64] {
        match self {
            Self::Open => &[10_000.0],
            Self::NewTls => &[250.0, 50.0],
        }
    }
}

pub fn load_balancer_series_name(series: LoadBalancerSeries) -> &'static str {
    match series {
        LoadBalancerSeries::HealthChecks => "droplets_health_checks",
        LoadBalancerSeries::RequestsPerSecond => "frontend_http_requests_per_second",
        LoadBalancerSeries::ResponseTimeP95 => "droplets_http_response_time_95p",
        LoadBalancerSeries::Responses => "frontend_http_responses",
    }
}
